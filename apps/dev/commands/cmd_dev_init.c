/* pagefs dev init: loads a dump. The user's options are remembered with the import, so that
 * loading a newer dump needs none. */
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "apps/dev/commands/dev_init_options.h"
#include "apps/dev/config/dev_post_import.h"
#include "apps/dev/config/dev_postgresql_conf.h"
#include "apps/dev/dev_space.h"
#include "apps/servers/cmd_pg.h"
#include "base/beneath.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/import/import.h"

static const char empty_dump[] = "-- PostgreSQL database dump\n"
                                 "SET client_encoding = 'UTF8';\n"
                                 "-- PostgreSQL database dump complete\n";

/* --- without a dump --------------------------------------------------------------------------- */

/* The repository's name, in a form that SQL needn't quote: My-Shop becomes my_shop. */
static struct pfs_path name_for_database(const struct dev_project *p)
{
    const char *dir = basename(p->dir.s);
    const char *hash = strrchr(dir, '-');
    struct pfs_path name = pfs_path("%.*s", hash ? (int)(hash - dir) : NAME_MAX, dir);

    name.s[63] = '\0'; /* Postgres' limit for a name */
    for (char *c = name.s; *c; c++)
        *c = isalnum((unsigned char)*c) ? (char)tolower(*c) : '_';
    return name;
}

static int write_empty_dump(const struct dev_project *p, const struct pfs_dev_spec *d,
                            struct pfs_dev_metadata *metadata, struct pfs_path *path)
{
    struct pfs_dev_options *options = pfs_dev_metadata_options(metadata);
    const bool has_own_data =
        pfs_dev_spec_has_data(d, pfs_dev_spec_database(d)) || pfs_dev_initdb_program();
    FILE *f;

    if (pfs_dev_metadata_has_dump(metadata) && !has_own_data)
        return pfs_fail(PFS_EEXIST, "a dump was loaded already: name the one that is to replace "
                                    "it. `pagefs dev up` prints the URL");
    if (!*options->database && !*pfs_dev_spec_database(d))
        pfs_set_text(options->database, sizeof(options->database), name_for_database(p).s);
    *path = pfs_path("%s/empty.sql", p->dir.s);
    f = fopen(path->s, "we");
    if (f)
        fputs(empty_dump, f);
    return f && fclose(f) == 0 ? 0 : pfs_fail_errno(errno, "%s", path->s);
}

/* --- loading ---------------------------------------------------------------------------------- */

/* Whether the import loads a dump, from the command line or from the files. */
static bool has_any_dump(const struct pfs_dev_metadata *metadata, const struct pfs_dev_spec *d)
{
    return metadata->source != PFS_DEV_SOURCE_EMPTY || pfs_dev_spec_find(d, PFS_DEV_KEY_DUMP, NULL);
}

static bool has_last_import(const struct dev_project *p)
{
    return strcmp(pfs_dev_import_point(&p->catalog), PFS_DEV_LAST_IMPORT) == 0;
}

/* Before the first import there is nothing to keep, and after a failed one it is kept already. */
static int keep_last_import(struct dev_project *p, const struct pfs_dev_metadata *metadata)
{
    if (!*metadata->secret || has_last_import(p))
        return 0;
    return dev_volume_snapshot(p, PFS_DEV_LAST_IMPORT, PFS_DEV_IMPORTED);
}

/* Storing the metadata completes the import. The secret stays, and with it every password. */
static int publish(struct dev_project *p, struct pfs_dev_metadata *metadata,
                   const struct pfs_dev_post_import *setup, const char *bindir)
{
    int err;

    if (!*metadata->secret) {
        struct pfs_pg_password secret;

        err = pfs_pg_password_make(&secret);
        if (err)
            return err;
        PFS_SET_TEXT(metadata->secret, secret.s);
    }
    PFS_SET_TEXT(metadata->bindir, bindir ? bindir : "");
    PFS_SET_TEXT(metadata->role, metadata->options.role);
    PFS_SET_TEXT(metadata->database, setup->found.s);
    metadata->has_own_jobs = !has_any_dump(metadata, setup->files);
    /* A dump that only psql can load keeps its subscriptions, which are production's. */
    metadata->is_unclaimed = metadata->source == PFS_DEV_SOURCE_EMPTY;
    err = pfs_dev_metadata_save(dev_root(p, PFS_DEV_IMPORTED).s, metadata);
    if (!err && has_last_import(p))
        err = dev_volume_delete_snapshot(p, PFS_DEV_LAST_IMPORT);
    return err ? err : dev_history_adapt(p);
}

/* Check the files' settings, and give them to the server that loads the data: an extension may need
 * its library. */
static int settings_for_load(const struct pfs_pg_cluster *programs, const struct pfs_dev_spec *d,
                             bool has_dump, struct pfs_pg_settings *out)
{
    int err = 0;

    for (const struct pfs_dev_entry *e = d->entries; !err && e; e = e->next) {
        if (e->key != PFS_DEV_KEY_SETTING)
            continue;
        err = pfs_dev_setting_check(programs, e);
        if (!err)
            err = pfs_pg_settings_add(out, "%s=%s", e->subject, e->value);
    }
    if (!err) /* these are off in every server of a project */
        err = pfs_pg_settings_add_list(
            out,
            PFS_ARGS("archive_mode=off", "synchronous_standby_names=", "logging_collector=off"));
    /* Without background workers, none of a dump's jobs runs, and no worker's session keeps a
     * database from being renamed. */
    if (!err && has_dump)
        err = pfs_pg_settings_add(out, "max_worker_processes=0");
    return err;
}

/* A dump on the command line becomes the files' first database. */
static struct pfs_dev_post_import setup_for(const struct cmd_pg_options *o,
                                            const struct pfs_dev_metadata *metadata,
                                            const struct pfs_dev_spec *d)
{
    const char *database = pfs_dev_spec_database(d);
    const char *role = pfs_dev_spec_role(d, database);

    return (struct pfs_dev_post_import){.database = *database ? database : o->database,
                                        .role = *role ? role : o->role,
                                        .options = &metadata->options,
                                        .files = d,
                                        .has_dump = metadata->source != PFS_DEV_SOURCE_EMPTY,
                                        .is_described =
                                            *database && metadata->source == PFS_DEV_SOURCE_EMPTY};
}

/* Meanwhile the project is closed, and new databases begin with the last import. */
static int load(struct dev_project *p, struct cmd_pg_options *o, const char *source,
                const struct pfs_dev_spec *d, struct pfs_dev_metadata *metadata)
{
    struct pfs_dev_post_import setup = setup_for(o, metadata, d);
    int err = dev_project_close(p, keep_last_import(p, metadata));

    o->initdb = pfs_dev_initdb_program() ? pfs_dev_post_import_initdb : NULL;
    o->adjust = pfs_dev_post_import_run;
    o->adjust_ctx = &setup;
    if (!err)
        err = cmd_import_quietly(o, source, p->volume.s);
    o->adjust_ctx = NULL;
    pfs_dev_post_import_release(&setup);
    if (err && setup.has_failed_entry) /* the dump's name would only mislead */
        pfs_err_restore(err, &setup.why);
    if (err && dev_disk_is_full(p))
        return pfs_context(err, DEV_FULL_DISK);
    if (err == PFS_EIO && metadata->source == PFS_DEV_SOURCE_EMPTY && !setup.has_started &&
        !setup.has_failed_entry)
        return pfs_dev_pgconf_blame(err, d);
    if (!err)
        err = dev_project_open(p, false);
    return err ? err : publish(p, metadata, &setup, o->pg.bindir);
}

/* The same, with the programs and the settings that the files ask for. */
static int load_described(struct dev_project *p, struct cmd_pg_options *o, const char *source,
                          const struct dev_gathered_spec *described,
                          struct pfs_dev_metadata *metadata)
{
    struct pfs_pg_settings settings = {0};
    struct pfs_pg_cluster programs = {0};
    int err = pfs_dev_metadata_set_conf(metadata, described->text);

    if (!err && described->has_file)
        err = dev_gathered_spec_programs(described, o->pg.bindir, &programs);
    if (!err)
        err = settings_for_load(&programs, &described->all, has_any_dump(metadata, &described->all),
                                &settings);
    if (*programs.version)
        o->pg.bindir = programs.bindir;
    o->load_settings = &settings;
    if (!err)
        err = load(p, o, source, &described->all, metadata);
    o->load_settings = NULL;
    o->pg.bindir = NULL;
    pfs_pg_settings_release(&settings);
    return err;
}

/* A project has one import, so a second service's dump would replace the first one's. */
static int check_database(const struct cmd_pg_options *o, const struct pfs_dev_spec *d,
                          struct pfs_dev_metadata *last)
{
    const char *described = pfs_dev_spec_database(d);
    const char *known = pfs_dev_metadata_options(last)->database;

    if (!o->database)
        return 0;
    if (*described && strcmp(described, o->database) != 0)
        return pfs_fail(PFS_EINVAL,
                        "this would load the first database of " PFS_CONF_FILE
                        ", %s: name the dump in its section [database %s], and run `pagefs dev up`",
                        described, o->database);
    if (*described || o->force || o->forget || !pfs_dev_metadata_has_dump(last))
        return 0;
    if (!*known || strcmp(known, o->database) == 0)
        return 0;
    return pfs_fail(
        PFS_EEXIST,
        "this would replace the import of %s. To have both, write the sections [database %s] and "
        "[database %s] into " PFS_CONF_FILE
        ", each with `dump = FILE`, and run `pagefs dev up`. To replace it, add --force",
        known, known, o->database);
}

static int import(struct dev_project *p, struct cmd_pg_options *o, const char *source,
                  const struct dev_gathered_spec *described)
{
    struct pfs_dev_metadata metadata;
    struct pfs_path empty;
    int lock_fd, err = dev_lock_take(p->dir.s, DEV_LOAD_LOCK, &lock_fd);

    if (err == PFS_EBUSY)
        pfs_fail(err, "another `pagefs dev init` is loading a dump: wait for that");
    if (err)
        return err;
    err = pfs_dev_metadata_read(dev_root(p, PFS_DEV_IMPORTED).s, &metadata);
    if (!err)
        err = check_database(o, &described->all, &metadata);
    if (!err)
        err = dev_options_remember(pfs_dev_metadata_options(&metadata), o);
    if (o->superuser && !*metadata.options.role) /* so that no later file decides who that is */
        PFS_SET_TEXT(metadata.options.role,
                     pfs_dev_spec_role(&described->all, pfs_dev_spec_database(&described->all)));
    if (!err && !source)
        err = write_empty_dump(p, &described->all, &metadata, &empty);
    metadata.source = source ? PFS_DEV_SOURCE_DUMP : PFS_DEV_SOURCE_EMPTY;
    if (!err)
        err = dev_options_recall(&metadata.options, o);
    if (!err)
        err = load_described(p, o, source ? source : empty.s, described, &metadata);
    o->pg.bindir = o->database = o->role = o->locale = NULL; /* they were borrowed */
    pfs_dev_metadata_release(&metadata);
    pfs_close_quietly(lock_fd);
    return err;
}

int dev_import_described(struct dev_project *p, const struct dev_gathered_spec *described)
{
    struct cmd_pg_options o = {.logical = true, .replace = true};
    const int err = import(p, &o, NULL, described);

    pfs_pg_settings_release(&o.pg.settings);
    return err;
}

/* --- the command ------------------------------------------------------------------------------ */

/* The names that were given for the new import may not be in its data. */
static int print_existing(struct dev_call *c)
{
    pfs_notice("existing databases keep their data: `pagefs dev reset` gives one the new import");
    if ((c->database || c->role) && dev_call_start(c))
        c->database = c->role = NULL;
    return dev_call_print_url(c);
}

static int import_and_start(struct dev_call *c, struct cmd_pg_options *o, const char *source)
{
    struct dev_project *p = &c->project;
    struct dev_gathered_spec described;
    int err = dev_spec_of_worktree(p, &described);

    if (!err)
        err = import(p, o, source, &described);
    dev_gathered_spec_release(&described);
    if (!err)
        err = dev_follow_git(p);
    if (!err)
        err = dev_target_find(p, NULL, &c->target);
    if (!err)
        err = c->target.exists ? print_existing(c) : dev_call_print_url(c);
    if (!err && !p->state.goes_by_identity && isatty(STDOUT_FILENO))
        pfs_notice("that URL leads only to this branch; `pagefs dev up` replaces it by one that "
                   "follows git");
    return err;
}

static int init(struct dev_call *c, struct cmd_pg_options *o, const char *source)
{
    struct dev_project *p = &c->project;
    struct pfs_dev_metadata before = {0};
    int err = source ? pfs_pg_import_check_exists(source) : 0;

    if (!err)
        err = dev_project_open(p, true);
    if (!err && !source && dev_options_need_no_load(o) && !dev_is_loading(p))
        err = pfs_dev_metadata_read(dev_root(p, PFS_DEV_IMPORTED).s, &before);
    if (!err)
        err = pfs_dev_metadata_has_dump(&before) ? dev_options_change(c, o, &before)
                                                 : import_and_start(c, o, source);
    pfs_dev_metadata_release(&before);
    return err;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct cmd_pg_options o = {
        .logical = true, .replace = true, .operand_is_optional = true, .takes_more_dumps = true};
    int code = cmd_pg_read_options(cmd, argc, argv, 1, &o);
    struct dev_call c = {
        .database = o.database, .role = o.role, .json = o.json, .db.applies = true};
    struct pfs_path source;

    if (code < 0) {
        const char *given = cmd_hide_argument(optind < argc ? argv[optind] : NULL, &source);

        code = dev_call_end(&c, argv, dev_encode_url, init(&c, &o, given));
        if (code == CMD_OK && o.has_failures)
            code = CMD_IMPORT_INCOMPLETE;
    }
    pfs_pg_settings_release(&o.pg.settings);
    return code;
}

const struct cmd cmd_dev_init = {
    .name = "dev init",
    .from = CMD_FIRST_OPERAND,
    .summary = "load a dump, start a database and print its URL",
    .usage = "[DUMP...|URL] [OPTION...]",
    .help = "Load a dump, or the database at a URL, into a volume for this git repository;\n"
            "without either, begin with an empty database. Then start a copy for the current\n"
            "git branch, and print its URL. It needs no root. Run it again to load newer\n"
            "data: the options are remembered, and existing databases keep their data.\n"
            "Several files are loaded in the order given, such as a schema and its data.\n"
            "--database renames the dump's database, and --role creates a role that it lacks.\n"
            "--superuser, --role and --set need no dump, and also reach existing databases.\n"
            "With a pagefs.conf, `pagefs dev up` is enough; this loads its dumps again.\n",
    .shared_options = "database role superuser forget exclude-schema exclude-extension locale "
                      "keep-going force pg-bindir set json",
    .run = run,
};
