/* Compares a database's schema with its initial schema. Both are dumped from temporary copies:
 * these have the same role, no secrets of the original, and no client that holds a lock. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/database/database_impl.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/roles.h"
#include "pg/cluster/run_tool.h"
#include "pg/history/schema_diff.h"

static struct pfs_path conninfo_of(const struct pfs_db_login *l, const char *database)
{
    struct pfs_path conninfo = {""};

    pfs_pg_conninfo_add(&conninfo, "host", l->socket_dir.s);
    pfs_pg_conninfo_add(&conninfo, "port", l->port);
    pfs_pg_conninfo_add(&conninfo, "user", pfs_pg_role_choose(&l->cluster, true).name);
    pfs_pg_conninfo_add(&conninfo, "dbname", database);
    pfs_pg_conninfo_add(
        &conninfo, "options",
        pfs_path("-c role=none -c search_path= -c local_preload_libraries= -c statement_timeout=0 "
                 "-c TimeZone=UTC%s",
                 atoi(l->cluster.version) >= 17 ? " -c event_triggers=off" : "")
            .s);
    return conninfo;
}

static int dump(const struct pfs_db_login *l, const char *database, void *ctx)
{
    const struct pfs_path program = pfs_path("%s/pg_dump", l->cluster.bindir);
    const struct pfs_path conninfo = conninfo_of(l, database);
    struct pfs_child child = {.args = PFS_ARGS(program.s, "-Fc", "-Z0", "-s", "-w", "-EUTF8",
                                               "--no-subscriptions", "-d", conninfo.s),
                              .dir = "/",
                              .in = PFS_CHILD_NULL,
                              .err = PFS_CHILD_CAPTURE,
                              .death_signal = SIGTERM};
    struct pfs_pg_schema *schema = ctx;
    FILE *archive = tmpfile();
    int err;

    if (!archive)
        return pfs_fail_errno(errno, "a temporary file");
    child.out = fileno(archive);
    if (!(err = pfs_pg_owner_start(&l->cluster, NULL, &child)) && !(err = pfs_child_wait(&child))) {
        rewind(archive);
        err = child.status ? pfs_fail_lines(PFS_EIO, "pg_dump failed:", child.err_text)
                           : pfs_pg_schema_decode(archive, schema);
        pfs_pg_tool_release("pg_dump", &child);
    }
    fclose(archive);
    return err;
}

/* The branch's own history may have been trimmed, but a parent with a name keeps the state at the
 * fork. After a reset to the database's own past, that state lasts only as long as its history. */
int pfs_db_diff(struct pfs_db *db, const struct pfs_db_caller *caller,
                const struct pfs_db_view *view, const char *database, char **text)
{
    const json_t *lineage = json_object_get(view->answer, "lineage");
    const char *fork = pfs_json_string(json_array_get(lineage, 0), "fork");
    const char *parent = pfs_json_string(json_array_get(lineage, 1), "name");
    const bool is_root = caller->subtree && strcmp(caller->subtree, db->branch) == 0;
    const struct pfs_path begin =
        pfs_path("%s@%s", *parent && !is_root ? parent : db->branch, fork);
    struct pfs_pg_schema old = {0}, now = {0};
    int err = pfs_db_inspect(caller, db, begin.s, database, dump, &old);

    if (err == PFS_ERANGE)
        err = pfs_fail(err,
                       "the state that the database was reset to is no longer kept. To compare "
                       "with a later one, run this beside the volume: pagefs pg diff %s@TIME %s",
                       db->branch, db->branch);
    if (!err && !(err = pfs_db_inspect(caller, db, db->branch, database, dump, &now)))
        err = pfs_pg_schema_diff(&old, &now, text);
    pfs_pg_schema_release(&old);
    pfs_pg_schema_release(&now);
    return err;
}
