/* Defines the settings of pagefs' own SQL sessions, and detects connection poolers, through which
 * it isn't safe to set them.
 *
 * A proxy may pass the settings on, refuse them, or drop them. It may reserve one server process
 * for us, or lend that process to the application between our transactions. Only queries to the
 * server can distinguish these cases, and nothing is set in the session until they have run.
 *
 * The queries qualify all functions and operators, since the application's search_path may have
 * others of the same name. */
#include <stdlib.h>

#include "pg/sql/sql_impl.h"

#define ROUNDS 4 /* a busy pool may give out the same process again by chance */

/* What a session needs, whatever the server, the database and the role have set for applications.
 * The database's users may have made functions with the names that we call. */
static const struct setting {
    const char *name, *value;
    int since; /* the first major version that has it */
} settings[] = {
    {"statement_timeout", "0", 1},
    {"lock_timeout", "0", 1},
    {"idle_in_transaction_session_timeout", "0", 1},
    {"search_path", "", 1},
    {"role", "none", 1},
    {"exit_on_error", "off", 1},
    {"standard_conforming_strings", "on", 1},
    {"default_transaction_read_only", "off", 1},
    {"default_transaction_isolation", "read committed", 1},
    {"DateStyle", "ISO", 1},
    {"IntervalStyle", "postgres", 1},
    {"wal_sender_timeout", "2min", 12},
    {"idle_session_timeout", "0", 14},
    {"transaction_timeout", "0", 17},
    {0},
};

struct pfs_path pfs_pg_sql_options(int version)
{
    struct pfs_path all = {""};

    for (const struct setting *s = settings; s->name && s->since <= version; s++)
        all = pfs_path("%s%s-c %s=%s", all.s, *all.s ? " " : "", s->name,
                       pfs_escaped(s->value, ' ').s);
    return all;
}

/* Run a query that gives a number. */
static int ask(PGconn *conn, const char *sql, int *number)
{
    PGresult *result = PQexec(conn, sql);
    const bool has_row = PQresultStatus(result) == PGRES_TUPLES_OK && PQntuples(result) == 1;

    *number = has_row ? atoi(PQgetvalue(result, 0, 0)) : 0;
    PQclear(result);
    return has_row ? 0 : fail(conn);
}

static int ask_process(PGconn *conn, int *pid)
{
    return ask(conn, "select pg_catalog.pg_backend_pid()", pid);
}

int pfs_pg_sql_probe_session(PGconn *conn, bool *has_options, bool *is_direct)
{
    int count, pid = 0;
    int err = ask(conn,
                  "select pg_catalog.count(*) from pg_catalog.pg_settings "
                  "where name operator(pg_catalog.=) 'exit_on_error' "
                  "and source operator(pg_catalog.=) 'client'",
                  &count);

    *has_options = count == 1;
    if (!err && *has_options)
        err = ask_process(conn, &pid);
    /* A pooler has no process yet when it greets its client, so it makes up a number. */
    *is_direct = *has_options && pid == PQbackendPID(conn);
    return err;
}

/* Each connection asks twice in a row. A pool that prefers the process that it has used last then
 * gives both the same one, and a pool that takes them in turn gives each of them several. */
int pfs_pg_sql_is_shared(PGconn *one, PGconn *other, bool *is_shared)
{
    PGconn *const conns[] = {one, other};
    int first[] = {0, 0}, err = 0;

    *is_shared = false;
    for (int i = 0; !err && !*is_shared && i < 4 * ROUNDS; i++) {
        const int who = i / 2 % 2;
        int pid;

        err = ask_process(conns[who], &pid);
        if (!first[who])
            first[who] = pid;
        *is_shared = !err && (pid != first[who] || pid == first[!who]);
    }
    return err;
}

int pfs_pg_sql_set_options(PGconn *conn)
{
    struct pfs_path sql = {"select 0"};

    for (const struct setting *s = settings; s->name && s->since <= PQserverVersion(conn) / 10000;
         s++)
        sql = pfs_path("%s, pg_catalog.set_config('%s', '%s', false)", sql.s, s->name, s->value);
    return ask(conn, sql.s, &(int){0});
}
