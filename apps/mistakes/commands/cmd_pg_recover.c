/* pagefs pg recover: brings a table, a schema or a database back beside the present one. */
#include <stdlib.h>
#include <string.h>

#include "apps/cli/moment.h"
#include "apps/cli/server_options.h"
#include "apps/cli/target.h"
#include "apps/mistakes/recover_object.h"
#include "base/cancel.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/locate.h"

#define NAME_MAX_BYTES 63

static void print_result(const json_t *result, bool is_database, bool on_source)
{
    const json_t *notes = json_object_get(result, "notes");

    for (size_t i = 0; i < json_array_size(notes); i++)
        fprintf(stderr, "Note: %s\n", pfs_shown(json_string_value(json_array_get(notes, i))));
    printf("Recovered the %s as %s", pfs_json_string(result, "kind"),
           pfs_shown(pfs_json_string(result, "name")));
    if (!is_database)
        printf(" in database %s", pfs_shown(pfs_json_string(result, "database")));
    printf(" on %s%s.\n", on_source ? "the source of " : "", pfs_json_string(result, "branch"));
}

/* In a project, a time before a reset is on another branch than the one that gets the object. */
static int find_target(const char *typed, struct pfs_object_recovery *r, struct pfs_path *point,
                       struct pfs_path *branch)
{
    const char *named = r->branch || !strchr(typed, '@') ? r->branch : typed, *own = NULL;
    const struct cmd_target target = {&named, .bindir = &r->pg.bindir, .branch = &own,
                                      .needs_server = true};
    int err = cmd_target_complete(r->volume, target);

    if (!err)
        err = cmd_point(r->volume, typed, r->branch ? named : "", false, point);
    if (err)
        return err;
    r->point = point->s;
    *branch = pfs_path("%.*s", (int)strcspn(point->s, "@"), point->s);
    if (r->branch)
        r->branch = named;
    else if (own)
        r->branch = own;
    else if (*branch->s && strchr(point->s, '@'))
        r->branch = branch->s;
    return 0;
}

static int recover(char **argv, struct pfs_object_recovery r, bool json)
{
    struct pfs_path point, branch;
    json_t *result;
    int err = find_target(argv[optind], &r, &point, &branch);

    if (err)
        return cmd_fail(argv, CMD_FAILED);
    result = json_object();
    pfs_cancel_on_signals();
    err = pfs_recover_object(&r, result);
    if (!err && json)
        return cmd_print_json(argv, result, false);
    if (!err)
        print_result(result, !r.table && !r.schema, r.on);
    json_decref(result);
    return err ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct pfs_object_recovery r = {0};
    const char *given = NULL;
    bool json = false;
    const struct pfs_option options[] = {
        {"table", 't', "NAME", "this table's rows and primary key", .text = &r.table},
        {"schema", 'n', "NAME", "this schema, with all that is in it", .text = &r.schema},
        {"database", 'd', "NAME", "the database that has it; alone: the whole database",
         .text = &r.database},
        {"as", 0, "NAME", "its new name (default: the old one)", .text = &r.name},
        {"branch", 'b', "BRANCH", "whose server gets it (default: the branch before the @)",
         .text = &r.branch},
        {"on", 0, "URL", "the server, if it runs elsewhere; or a follower's source", .text = &r.on},
        CMD_JSON(&json),
        CMD_PGDATA(&r.pg.pgdata),
        CMD_PG_BINDIR(&r.pg.bindir),
        CMD_VOLUME(&given),
        {0},
    };
    int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 1,
                                        "POINT is missing: main@before-xid:7421, for example");
    struct pfs_path url;
    char *volume;
    int err;

    r.on = cmd_hide_argument(r.on, &url);
    if (code >= 0)
        return code;
    if (r.table ? r.schema != NULL : !r.schema && !r.database)
        return cmd_usage_error(cmd, argv, "name one --table, one --schema, or a --database");
    if (r.name && (!*r.name || strlen(r.name) > NAME_MAX_BYTES))
        return cmd_usage_error(cmd, argv, "--as takes a name of 1 to %d bytes", NAME_MAX_BYTES);
    if ((err = pfs_find_volume(given, &volume)))
        return cmd_no_volume(cmd, argv, err);
    r.volume = volume;
    code = recover(argv, r, json);
    free(volume);
    return code;
}

const struct cmd cmd_pg_recover = {
    .name = "pg recover",
    .from = CMD_FIRST_OPERAND,
    .points_are_operands = true,
    .summary = "bring back a table, schema or database beside today's",
    .usage = "[OPTION...] POINT",
    .help = "Copy a table, a schema or a database from a point in history to the running\n"
            "server, with pg_dump and pg_restore. Nothing that exists there is replaced.\n"
            "\n"
            "  pagefs pg recover main@before-xid:7421 --table orders --as orders_before\n",
    .takes_url = true,
    .run = run,
};
