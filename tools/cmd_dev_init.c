/* pagefs dev init: loads a dump. The import's dev.json has, in "options", what the user has said so
 * far, and beside that what databases go by: secret, bindir, database and role. */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/beneath.h"
#include "base/notice.h"
#include "pg/dev/dev_setup.h"
#include "tools/cmd_dev.h"
#include "tools/cmd_pg.h"

static const char empty_dump[] = "-- PostgreSQL database dump\n"
                                 "SET client_encoding = 'UTF8';\n"
                                 "-- PostgreSQL database dump complete\n";

/* --- remembered options ----------------------------------------------------------------------- */

static const char *text_or_null(const json_t *options, const char *field)
{
    return json_string_value(json_object_get(options, field));
}

static void remember_text(json_t *options, const char *field, const char *text)
{
    if (text && *text)
        pfs_json_set_text(options, field, text);
}

/* An earlier release has only recorded these three, and no guesses beside them. */
static json_t *options_in(json_t *choices)
{
    const bool is_old = !json_object_get(choices, "options");
    json_t *options = dev_section(choices, "options");

    for (const char *const *field = PFS_ARGS("bindir", "database", "role"); is_old && *field;
         field++)
        remember_text(options, *field, text_or_null(choices, *field));
    return options;
}

static int remember(json_t *options, const struct cmd_pg_options *o)
{
    char real[PATH_MAX];

    if (o->pg.bindir && !realpath(o->pg.bindir, real))
        return pfs_fail_errno(errno, "%s/postgres", o->pg.bindir);
    if (o->forget)
        json_object_clear(options);
    remember_text(options, "bindir", o->pg.bindir ? real : NULL);
    remember_text(options, "database", o->database);
    remember_text(options, "role", o->role);
    remember_text(options, "locale", o->locale);
    remember_text(options, "excluded_schemas", o->excluded_schemas.s);
    remember_text(options, "excluded_extensions", o->excluded_extensions.s);
    if (o->superuser)
        pfs_json_set_bool(options, "superuser", true);
    if (o->keep_going)
        pfs_json_set_bool(options, "keep-going", true);
    for (unsigned i = 0; i < o->pg.settings.n; i++) {
        const char *setting = o->pg.settings.all[i], *equals = strchr(setting, '=');

        pfs_json_set_text(dev_section(options, "settings"),
                          pfs_path("%.*s", (int)(equals - setting), setting).s, equals + 1);
    }
    return 0;
}

/* *o then borrows from the options. */
static int recall(const json_t *options, struct cmd_pg_options *o)
{
    const json_t *value;
    const char *name;
    int err = 0;

    o->pg.bindir = text_or_null(options, "bindir");
    o->database = text_or_null(options, "database");
    o->role = text_or_null(options, "role");
    o->locale = text_or_null(options, "locale");
    o->excluded_schemas = pfs_path("%s", pfs_json_string(options, "excluded_schemas"));
    o->excluded_extensions = pfs_path("%s", pfs_json_string(options, "excluded_extensions"));
    o->superuser = pfs_json_bool(options, "superuser");
    o->keep_going = pfs_json_bool(options, "keep-going");
    pfs_pg_settings_release(&o->pg.settings);
    o->pg.settings.n = 0;
    json_object_foreach(json_object_get(options, "settings"), name, value) {
        if (!err)
            err = pfs_pg_settings_add(&o->pg.settings, "%s=%s", name, json_string_value(value));
    }
    return err;
}

int dev_call_keep_names(const struct dev_call *c)
{
    json_t *choices = dev_choices_load(&c->project, PFS_DEV_IMPORTED),
           *options = options_in(choices);
    const size_t n_before = json_object_size(options);
    int err = 0;

    if (!json_object_get(options, "database"))
        remember_text(options, "database", c->db.database.s);
    if (!json_object_get(options, "role"))
        remember_text(options, "role", c->db.role.s);
    if (json_object_size(options) > n_before)
        err = dev_choices_save(&c->project, PFS_DEV_IMPORTED, choices);
    json_decref(choices);
    return err;
}

/* --- without a dump --------------------------------------------------------------------------- */

/* The repository's name, so that SQL needn't quote it. */
static struct pfs_path name_for_database(const struct dev_project *p)
{
    const char *dir = basename(p->dir.s);
    struct pfs_path name = pfs_path("%.*s", (int)(strrchr(dir, '-') - dir), dir);

    name.s[63] = '\0';
    for (char *c = name.s; *c; c++)
        *c = isalnum((unsigned char)*c) ? (char)tolower(*c) : '_';
    return name;
}

static int write_empty_dump(const struct dev_project *p, json_t *choices, struct pfs_path *path)
{
    json_t *options = options_in(choices);
    FILE *f;

    if (json_object_get(choices, "secret") && !pfs_json_bool(choices, "empty"))
        return pfs_fail(PFS_EEXIST, "a dump was loaded already: name the one that is to replace "
                                    "it. `pagefs dev up` prints the URL");
    if (!json_object_get(options, "database"))
        remember_text(options, "database", name_for_database(p).s);
    *path = pfs_path("%s/empty.sql", p->dir.s);
    f = fopen(path->s, "we");
    if (f)
        fputs(empty_dump, f);
    return f && fclose(f) == 0 ? 0 : pfs_fail_errno(errno, "%s", path->s);
}

/* --- loading ---------------------------------------------------------------------------------- */

static int keep_last_import(struct dev_project *p, const json_t *choices)
{
    if (!json_object_get(choices, "secret") || strcmp(dev_import_point(p), PFS_DEV_IMPORTED) != 0)
        return 0;
    return dev_change(p, json_pack("{s:s, s:s, s:s}", "op", "snapshot.create", "name",
                                   DEV_LAST_IMPORT, "of", PFS_DEV_IMPORTED));
}

static int publish(struct dev_project *p, json_t *choices, const struct pfs_dev_setup *setup)
{
    const json_t *options = options_in(choices);
    struct pfs_pg_password secret;
    int err = 0;

    if (!json_object_get(choices, "secret") && !(err = pfs_pg_password_make(&secret)))
        remember_text(choices, "secret", secret.s);
    json_object_del(choices, "bindir");
    json_object_del(choices, "role");
    remember_text(choices, "bindir", text_or_null(options, "bindir"));
    remember_text(choices, "role", setup->role);
    remember_text(choices, "database", setup->found.s);
    if (!err)
        err = dev_choices_save(p, PFS_DEV_IMPORTED, choices);
    if (!err && strcmp(dev_import_point(p), DEV_LAST_IMPORT) == 0)
        err = dev_change(p,
                         json_pack("{s:s, s:s}", "op", "snapshot.delete", "name", DEV_LAST_IMPORT));
    return err;
}

/* Meanwhile the project is closed, and new databases begin with the last import. */
static int load(struct dev_project *p, struct cmd_pg_options *o, const char *source,
                json_t *choices)
{
    struct pfs_dev_setup setup = {o->database, o->role, o->superuser, {""}};
    int err = dev_project_close(p, keep_last_import(p, choices));

    o->adjust = pfs_dev_set_up;
    o->adjust_ctx = &setup;
    if (!err)
        err = cmd_import_quietly(o, source, p->volume.s);
    o->adjust_ctx = NULL;
    if (err)
        return dev_disk_is_full(p) ? pfs_context(err, DEV_FULL_DISK) : err;
    err = dev_project_open(p, false);
    return err ? err : publish(p, choices, &setup);
}

static int import(struct dev_project *p, struct cmd_pg_options *o, const char *source)
{
    json_t *old = dev_choices_load(p, PFS_DEV_IMPORTED), *choices = old ? old : json_object();
    struct pfs_path empty;
    int lock_fd, err = dev_lock_take(p->dir.s, "load", &lock_fd);

    if (err == PFS_EBUSY)
        pfs_fail(err, "another `pagefs dev init` is loading a dump: wait for that");
    if (!err)
        err = remember(options_in(choices), o);
    if (!err && !source)
        err = write_empty_dump(p, choices, &empty);
    pfs_json_set_bool(choices, "empty", !source);
    if (!err)
        err = recall(options_in(choices), o);
    if (!err)
        err = load(p, o, source ? source : empty.s, choices);
    pfs_close_quietly(lock_fd);
    json_decref(choices);
    return err;
}

/* The names that were given for the new import may not be in its data. */
static int print_existing(struct dev_call *c)
{
    pfs_notice("existing databases keep their data: `pagefs dev reset` gives one the new import");
    if ((c->database || c->role) && dev_call_start(c))
        c->database = c->role = NULL;
    return dev_call_print_url(c);
}

static int init(struct dev_call *c, struct cmd_pg_options *o, const char *source)
{
    struct dev_project *p = &c->project;
    int err = dev_project_open(p, true);

    if (!err)
        err = import(p, o, source);
    if (!err)
        err = dev_follow_git(p);
    if (!err)
        err = dev_target_find(p, NULL, &c->target);
    if (!err)
        err = c->target.exists ? print_existing(c) : dev_call_print_url(c);
    if (!err && !dev_goes_by_identity(p) && isatty(STDOUT_FILENO))
        pfs_notice("that URL leads only to this branch; `pagefs dev up` replaces it by one that "
                   "follows git");
    return err;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct cmd_pg_options o = {.logical = true, .replace = true, .operand_is_optional = true};
    int code = cmd_pg_read_options(cmd, argc, argv, 1, &o);
    struct dev_call c = {.database = o.database, .role = o.role, .json = o.json};
    struct pfs_path source;

    if (code < 0) {
        const char *given = cmd_hide_argument(optind < argc ? argv[optind] : NULL, &source);

        c.answer = json_object();
        code = dev_call_end(&c, argv, init(&c, &o, given));
        if (code == CMD_OK && o.has_failures)
            code = CMD_IMPORT_INCOMPLETE;
    }
    pfs_pg_settings_release(&o.pg.settings);
    return code;
}

const struct cmd cmd_dev_init = {
    .name = "dev init",
    .summary = "load a dump, start a database and print its URL",
    .usage = "[DUMP|URL] [OPTION...]",
    .help = "Load a dump, or the database at a URL, into a volume for this git repository;\n"
            "without either, begin with an empty database. Then start a copy for the current\n"
            "git branch, and print its URL. It needs no root. Run it again to load newer\n"
            "data: the options are remembered, and existing databases keep their data.\n"
            "--database renames the dump's database, and --role creates a role that it lacks.\n",
    .shared_options = "database role superuser forget exclude-schema exclude-extension locale "
                      "keep-going force pg-bindir set json",
    .run = run,
};
