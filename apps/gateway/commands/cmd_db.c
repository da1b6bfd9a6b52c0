/* pagefs db: manages a gateway's databases through its HTTP API. These commands need no root, FUSE
 * or mount. */
#include "apps/gateway/commands/cmd_db.h"

#include <string.h>

#include "apps/cli/db_command.h"
#include "apps/cli/moment.h"
#include "apps/cli/table.h"
#include "apps/gateway/commands/gateway_client.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/path.h"
#include "base/quote.h"
#include "base/textfile.h"
#include "base/timetext.h"

#define SCRIPT_MAX ((size_t)8 << 20)

struct db_call {
    const char *op;
    int operands; /* a name, and a file */
    int (*print)(const char *name, const json_t *reply, bool script);
};

/* --- requests --------------------------------------------------------------------------------- */

static int set_text(json_t *request, const char *field, const char *text)
{
    if (text && json_object_set_new(request, field, json_string(text)))
        return pfs_fail(PFS_EINVAL, "the %s is not UTF-8", field);
    return 0;
}

static int set_file(json_t *request, const char *field, const char *file)
{
    struct pfs_buf text;
    int err;

    if (!file)
        return 0;
    pfs_buf_init(&text, SCRIPT_MAX);
    err = pfs_textfile_read(strcmp(file, "-") == 0 ? "/dev/stdin" : file, &text);
    if (!err)
        err = set_text(request, field, (const char *)text.data);
    pfs_buf_release(&text);
    return err;
}

/* A span counts by the gateway's clock, since ours may be wrong. */
static int set_expiry(json_t *request, const char *when)
{
    uint64_t ns = 0;
    bool is_span;
    int err;

    if (!when)
        return 0;
    is_span = pfs_duration_parse(when, 0, &ns) == 0 && ns > 0;
    err = is_span ? 0 : pfs_parse_until(when, pfs_wall_ns(), &ns);
    pfs_json_set_uint(request, is_span ? "ttl_ns" : "expires_ns", ns);
    return err;
}

static int set_settings(json_t *request, const struct cmd_db_fields *f)
{
    if (f->read_only && f->read_write)
        return pfs_fail(PFS_EINVAL, "--read-only and --read-write exclude each other");
    if (f->read_only || f->read_write)
        pfs_json_set_bool(request, "read_only", f->read_only);
    if (f->settings[0])
        json_object_set_new(request, "settings", json_object());
    for (const char *const *given = f->settings; *given; given++) {
        const size_t len = strcspn(*given, "=");
        const struct pfs_path name = pfs_path("%.*s", (int)len, *given);

        if (!(*given)[len])
            return pfs_fail(PFS_EINVAL, "--set needs NAME=VALUE, such as shared_buffers=1GB");
        if (set_text(json_object_get(request, "settings"), name.s, *given + len + 1))
            return PFS_EINVAL;
    }
    return 0;
}

int cmd_db_request(const char *op, const struct cmd_db_fields *f, json_t **request)
{
    json_t *r = *request = json_pack("{s:s}", "op", op);
    int err;

    if (f->superuser)
        pfs_json_set_bool(r, "superuser", true);
    if (f->replicas)
        pfs_json_set_uint(r, "replicas", f->replicas);
    if (f->checkpoint)
        pfs_json_set_bool(r, "checkpoint", true);
    if ((err = set_text(r, "max_age_ns", f->max_age)) || (err = set_text(r, "name", f->name)) ||
        (err = set_text(r, "from", f->from)) || (err = set_text(r, "to", f->to)) ||
        (err = set_text(r, "database", f->database)) || (err = set_text(r, "role", f->role)) ||
        (err = set_expiry(r, f->expires)) || (err = set_file(r, "mask", f->mask)))
        return err;
    if ((err = set_settings(r, f)) || (err = set_text(r, "max_lag_ns", f->max_lag)))
        return err;
    return set_file(r, "script", f->script);
}

/* --- answers ---------------------------------------------------------------------------------- */

const char *cmd_db_url(const json_t *reply)
{
    const char *url = pfs_json_string(reply, "url");

    if (strncmp(url, "postgresql://", 13) == 0 && !pfs_has_control(url))
        return url;
    (void)pfs_fail(PFS_EIO, "the gateway's answer has no URL");
    return NULL;
}

static int print_url(const char *name, const json_t *reply, bool script)
{
    const char *url = cmd_db_url(reply);

    (void)name, (void)script;
    if (url)
        puts(url);
    return url ? 0 : PFS_EIO;
}

static int print_created(const char *name, const json_t *reply, bool script)
{
    const uint64_t ns = pfs_json_uint(reply, "expires_ns");
    const int err = print_url(name, reply, script);

    if (!err && isatty(STDERR_FILENO))
        fprintf(stderr,
                pfs_json_bool(reply, "created") ? "Created database %s. It %s%s.\n"
                                                : "Database %s already exists. It %s%s.\n",
                name, ns ? "expires " : "doesn't expire", ns ? pfs_when(ns, pfs_wall_ns()).s : "");
    if (!err && isatty(STDERR_FILENO) && pfs_json_uint(reply, "replicas"))
        fputs("Log in with the password that the role has on the primary.\n", stderr);
    return err;
}

static int print_list(const char *name, const json_t *reply, bool script)
{
    static const struct cmd_column columns[] = {{"NAME", cmd_table_text_of, "name"},
                                                {"PARENT", cmd_table_text_of, "parent"},
                                                {"STATE", cmd_table_text_of, "state"},
                                                {">CLIENTS", cmd_table_number_of, "clients"},
                                                {"MADE", cmd_table_when_of, "created_ns"},
                                                {"BY", cmd_table_text_of, "created_by"},
                                                {"EXPIRES", cmd_table_when_of, "expires_ns"},
                                                {"ERROR", cmd_table_text_of, "error"},
                                                {0}};

    (void)name;
    cmd_table_list(json_object_get(reply, "databases"), columns, script);
    return 0;
}

static int print_reset(const char *name, const json_t *reply, bool script)
{
    (void)reply, (void)script;
    printf("Reset database %s. Its URL is the same as before.\n", name);
    return 0;
}

static int print_masked(const char *name, const json_t *reply, bool script)
{
    (void)reply, (void)script;
    printf("Reset and masked database %s.\n", name);
    return 0;
}

static int print_deleted(const char *name, const json_t *reply, bool script)
{
    (void)script;
    printf(pfs_json_bool(reply, "deleted") ? "Deleted database %s.\n"
                                           : "There is no database %s.\n",
           name);
    return 0;
}

static int print_state(const char *name, const json_t *reply, bool script)
{
    char state[64];

    (void)script;
    pfs_quote(pfs_json_string(reply, "state"), false, state, sizeof(state));
    printf("Database %s is %s.\n", name, state);
    return 0;
}

static int print_settings(const char *name, const json_t *reply, bool script)
{
    json_t *settings = json_object_get(reply, "settings"), *value;
    const char *setting;
    char shown[128];

    (void)script;
    printf("Database %s is %s.\n", name,
           pfs_json_bool(reply, "read_only") ? "read-only" : "writable");
    if (pfs_json_uint(reply, "replicas"))
        printf("Replicas: %u\n", (unsigned)pfs_json_uint(reply, "replicas"));
    json_object_foreach(settings, setting, value) {
        pfs_quote(pfs_path("%s=%s", setting, pfs_json_string(settings, setting)).s, false, shown,
                  sizeof(shown));
        puts(shown);
    }
    return 0;
}

static int print_text(const char *name, const json_t *reply, bool script)
{
    (void)name, (void)script;
    cmd_print_schema_text(pfs_json_string(reply, "text"));
    return 0;
}

static void print_warning(const json_t *database)
{
    const struct pfs_path text = pfs_path("database %s: %s", pfs_json_string(database, "name"),
                                          pfs_json_string(database, "warning"));
    struct pfs_path shown;

    pfs_quote(text.s, false, shown.s, sizeof(shown.s));
    if (*pfs_json_string(database, "warning"))
        fprintf(stderr, "Warning: %s\n", shown.s);
}

static void print_warnings(const json_t *reply)
{
    const json_t *listed = json_object_get(reply, "databases");

    print_warning(reply);
    for (size_t i = 0; i < json_array_size(listed); i++)
        print_warning(json_array_get(listed, i));
}

/* If the gateway was killed during a reset, another one has the same result. */
static int ask(const json_t *request, json_t **reply)
{
    const int err = cmd_gateway_ask(request, NULL, reply);

    return err == PFS_EUNKNOWN ? cmd_gateway_ask(request, NULL, reply) : err;
}

/* --- the commands ----------------------------------------------------------------------------- */

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const struct db_call *db = cmd->data;
    struct cmd_db_fields f = {0};
    bool json = false, script = false;
    const struct pfs_option options[] = {
        CMD_JSON(&json),
        CMD_SCRIPT(&script),
        CMD_DB_OPTIONS(&f),
        {"to", 't', "POINT", "default: what it was made from, as that is now", .text = &f.to},
        {"expires", 'e', "WHEN", "when to delete it automatically: 2h, 3d, 2026-11-23T10:00:00Z",
         .text = &f.expires},
        {"read-write", 0, NULL, "let clients change its data again", .flag = &f.read_write},
        {"replicas", 0, "N", "serve it from this many replicas of a running branch; needs --role",
         .number = &f.replicas, .min = 1, .max = 1000},
        {"max-lag", 0, "SPAN", "leave out replicas that lag by more (default 10s)",
         .text = &f.max_lag},
        {"mask", 'm', "FILE", "mask its data by these rules or this SQL", .text = &f.mask},
        {0}};
    json_t *request, *reply = NULL;
    int code = cmd_options_and_operands(cmd, argc, argv, options, db->operands, db->operands,
                                        db->operands > 1 ? "give a database's name and a file"
                                                         : "the database's name is missing");

    if (code >= 0)
        return code;
    f.name = db->operands > 0 ? argv[optind] : NULL;
    f.script = db->operands > 1 ? argv[optind + 1] : NULL;
    if (cmd_db_request(db->op, &f, &request))
        code = cmd_usage_error(cmd, argv, "%s", pfs_err_message());
    else if (ask(request, &reply))
        code = cmd_fail(argv, CMD_FAILED);
    else if (json)
        code = cmd_print_json(argv, json_incref(reply), false);
    else
        code = db->print(f.name, reply, script) ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
    if (!json && !script)
        print_warnings(reply);
    json_decref(request);
    json_decref(reply);
    return code;
}

static const struct cmd create = {
    .name = "db create",
    .summary = "create a database on a gateway, and print its URL",
    .usage = "NAME [--from POINT] [--expires WHEN] [OPTION...]",
    .help = "Create a database: a branch with a role and a password of its own, whose server\n"
            "runs while it is needed. Only its URL is printed on standard output. If the\n"
            "database exists, it keeps its data and its URL, and gets the new expiry.\n"
            "\n"
            "The role owns the data, and is not a superuser. To keep it so, event triggers\n"
            "are disabled in the copy, and no function runs as a superuser: see pagefs-db(8).\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json from expires database role max-age checkpoint set read-only superuser "
                      "mask replicas max-lag",
    .run = run,
    .data = &(const struct db_call){"db.create", 1, print_created},
};

static const struct cmd reset = {
    .name = "db reset",
    .from = "to",
    .summary = "give a database fresh data, under the same URL",
    .usage = "NAME [--to POINT]",
    .help = "Discard all changes to a database, without asking. Its clients are disconnected.\n"
            "It serves its old data until the new data is ready, and keeps it if the reset\n"
            "fails.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json to",
    .run = run,
    .data = &(const struct db_call){"db.reset", 1, print_reset},
};

static const struct cmd list = {
    .name = "db list",
    .summary = "list a gateway's databases",
    .usage = "[OPTION...]",
    .help = "List the databases that your token can see.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json script",
    .run = run,
    .data = &(const struct db_call){"db.list", 0, print_list},
};

static const struct cmd delete_command = {
    .name = "db delete",
    .summary = "delete a database and its branch",
    .usage = "NAME",
    .help = "Delete a database at once, without asking. Succeeds if it doesn't exist.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json",
    .run = run,
    .data = &(const struct db_call){"db.delete", 1, print_deleted},
};

static const struct cmd url = {
    .name = "db url",
    .summary = "print a database's URL",
    .usage = "NAME [--database NAME] [--role NAME]",
    .help = "Print the URL of a database, with its password.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json database role",
    .run = run,
    .data = &(const struct db_call){"db.url", 1, print_url},
};

static const struct cmd rotate = {
    .name = "db rotate",
    .summary = "give a database a new password, and print its URL",
    .usage = "NAME",
    .help = "Give a database a new password, as after its URL has leaked. Its clients are\n"
            "disconnected, and its data stays. The new URL is printed.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json role",
    .run = run,
    .data = &(const struct db_call){"db.rotate", 1, print_url},
};

static const struct cmd set = {
    .name = "db set",
    .summary = "size a database's server, or make it read-only",
    .usage = "NAME [--set NAME=VALUE]... [--read-only | --read-write] [OPTION...]",
    .help = "Change a database's settings, and print them. A change restarts its server, which\n"
            "disconnects its clients. The value `default` removes a setting.\n"
            "Replicas are replaced one by one instead.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json set read-only read-write replicas max-lag",
    .run = run,
    .data = &(const struct db_call){"db.set", 1, print_settings},
};

static const struct cmd start = {
    .name = "db start",
    .summary = "wake a database's server",
    .usage = "NAME",
    .help = "Start a database's server now, so that its next client needn't wait.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json",
    .run = run,
    .data = &(const struct db_call){"db.start", 1, print_state},
};

static const struct cmd stop = {
    .name = "db stop",
    .summary = "put a database's server to sleep",
    .usage = "NAME",
    .help = "Stop a database's server, and disconnect its clients. The next client wakes it.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json",
    .run = run,
    .data = &(const struct db_call){"db.stop", 1, print_state},
};

static const struct cmd mask = {
    .name = "db mask",
    .summary = "set the rules or the script that mask a database's data",
    .usage = "NAME FILE",
    .help = "Set the mask that is applied at each reset, and reset the database now. FILE has\n"
            "rules, as `pagefs db draft-mask` prints them, or SQL; it may be -. If the mask\n"
            "fails, has a line marked DECIDE, or leaves original values that it doesn't accept,\n"
            "the last masked data keeps serving; if there is none, nobody gets in.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json",
    .run = run,
    .data = &(const struct db_call){"db.mask", 2, print_masked},
};

static const struct cmd draft_mask = {
    .name = "db draft-mask",
    .summary = "print a first draft of a mask's rules",
    .usage = "[--from POINT] [--database NAME]",
    .help = "Print a rule for each column, guessed from its name and values. Settle the lines at\n"
            "the top that are marked DECIDE, which quote real values, review the others, and give\n"
            "the file to `pagefs db create --mask`.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json from database",
    .run = run,
    .data = &(const struct db_call){"db.draft_mask", 0, print_text},
};

static const struct cmd diff = {
    .name = "db diff",
    .summary = "show how a database's schema differs from its parent's",
    .usage = "NAME [--database NAME]",
    .help = "Show how a database's schema has changed since it was made or reset, in the\n"
            "style of diff -u. Nothing is printed if it is the same.\n"
            "\n" CMD_GATEWAY_HELP,
    .shared_options = "json database",
    .run = run,
    .data = &(const struct db_call){"db.diff", 1, print_text},
};

const struct cmd *const cmd_db[] = {&create, &reset, &list, &delete_command, &url,  &rotate, &set,
                                    &start,  &stop,  &mask, &draft_mask,     &diff, NULL};
