#include "pg/sql/sql.h"

#include <libpq-fe.h>
#include <pthread.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/thread.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/roles.h"
#include "pg/sql/sql_impl.h"

#define CANCEL_WAIT_S 10

/* --- opening ---------------------------------------------------------------------------------- */

/* What may be between us and the server. */
enum route { LOCAL, OWN_SESSION, ANY_SESSION };

struct login {
    const struct pfs_pg_cluster *cluster;
    const char *conninfo;
    const char *role;     /* for a connection string that names none; "" leaves that to libpq */
    const char *database; /* instead of that of the connection string, unless it is "" */
    const char *options;  /* the same */
    bool omits_options;   /* a proxy may refuse ours */
};

/* libpq looks for .pgpass, .pg_service.conf and certificates in $HOME, which is root's. Without
 * that variable it finds the owner's by itself. Changing a variable that exists leaves the
 * environment valid for other threads. */
void pfs_pg_sql_use_home(const struct pfs_pg_cluster *c, bool begin)
{
    static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
    static struct pfs_path own; /* guarded by mu */
    static unsigned users;      /* guarded by mu */
    struct passwd user, *found;
    char scratch[16384];

    if (getuid() != 0 || !getenv("HOME") ||
        getpwuid_r(c->uid, &user, scratch, sizeof(scratch), &found) != 0)
        found = NULL;
    pthread_mutex_lock(&mu);
    if (begin && users++ == 0)
        own = pfs_path("%s", found ? getenv("HOME") : "");
    if (begin && *own.s && found)
        setenv("HOME", user.pw_dir, 1);
    if (!begin && --users == 0 && *own.s)
        setenv("HOME", own.s, 1);
    pthread_mutex_unlock(&mu);
}

/* The encoding SQL_ASCII turns conversions off, so that no name or path is refused or changed. */
static PGconn *connect_once(const struct login *l)
{
    static const char *const keys[] = {"connect_timeout", "keepalives_idle", "user",
                                       "options",         "dbname",          "dbname",
                                       "options",         "client_encoding", NULL};
    const struct pfs_path options =
        pfs_pg_sql_options(l->omits_options ? 0 : atoi(l->cluster->version));
    const char *const values[] = {"30",        "10",       l->role,     options.s, l->conninfo,
                                  l->database, l->options, "SQL_ASCII", NULL};
    PGconn *conn;

    pfs_pg_sql_use_home(l->cluster, true);
    pfs_pg_owner_begin(l->cluster);
    conn = PQconnectdbParams(keys, values, 1);
    pfs_pg_owner_end();
    pfs_pg_sql_use_home(l->cluster, false);
    return conn;
}

/* Try another login, and if that works, go on with it. */
static void try_instead(PGconn **conn, struct login *l, struct login other)
{
    PGconn *second = connect_once(&other);
    const bool works = PQstatus(second) == CONNECTION_OK;

    PQfinish(works ? *conn : second);
    if (works) {
        *conn = second;
        *l = other;
    }
}

/* What the other side has said, if it has refused the login; or NULL. libpq gives no SQLSTATE for
 * that, but in any language it puts a colon and two spaces before a message that isn't its own. */
static const char *refusal(const PGconn *conn)
{
    return PQstatus(conn) == CONNECTION_OK ? NULL : strstr(PQerrorMessage(conn), ":  ");
}

/* Trying other databases after each refusal would repeat a wrong password several times. */
static bool refuses_database(const PGconn *conn)
{
    return refusal(conn) && PQdb(conn) && strstr(refusal(conn), PQdb(conn));
}

/* A session in template1 would make CREATE DATABASE fail. */
static void leave_template(PGconn **conn, struct login *l, struct pfs_path *name)
{
    PGresult *found = PQexec(*conn, "select datname from pg_catalog.pg_database where datallowconn "
                                    "and not datistemplate order by oid");
    struct login other = *l;

    other.database = name->s;
    for (int i = 0; i < PQntuples(found) && l->database != name->s; i++) {
        *name = pfs_path("%s", PQgetvalue(found, i, 0));
        try_instead(conn, l, other);
    }
    PQclear(found);
}

/* All that we do concerns the whole cluster, so any database will do. name: a buffer for the
 * database's name. */
static PGconn *connect_anywhere(struct login *l, struct pfs_path *name)
{
    PGconn *conn = connect_once(l);
    struct login other = *l;

    other.database = "postgres";
    if (refuses_database(conn) && strcmp(PQdb(conn), other.database) != 0)
        try_instead(&conn, l, other);
    if (!refuses_database(conn))
        return conn;
    other.database = "template1";
    try_instead(&conn, l, other);
    if (PQstatus(conn) == CONNECTION_OK)
        leave_template(&conn, l, name);
    return conn;
}

static bool may_name_database(const char *conninfo)
{
    PQconninfoOption *all = PQconninfoParse(conninfo, NULL);
    bool named = getenv("PGDATABASE") || getenv("PGSERVICE");

    for (const PQconninfoOption *o = all; o && o->keyword; o++)
        named |= o->val && (!strcmp(o->keyword, "dbname") || !strcmp(o->keyword, "service"));
    PQconninfoFree(all);
    return named;
}

/* Ours are still missing if the server's version wasn't known, if the user has given options, or
 * after a refusal, which may have had another reason. If they are refused now, go on without. */
static PGconn *add_options(PGconn *conn, const struct login *l)
{
    const struct pfs_path ours = pfs_pg_sql_options(PQserverVersion(conn) / 10000);
    const struct pfs_path all = pfs_path("%s %s", PQoptions(conn), ours.s);
    struct login again = *l;

    if (strstr(PQoptions(conn), ours.s))
        return conn;
    PQfinish(conn);
    again.options = all.s;
    conn = connect_once(&again);
    if (!refusal(conn))
        return conn;
    PQfinish(conn);
    return connect_once(l);
}

/* A login trigger may refuse us, and one that writes refuses everybody on a standby. Only a
 * superuser may turn them off, so this isn't the first attempt. options: a buffer for the new
 * connection options. */
static void try_without_triggers(PGconn **conn, struct login *l, struct pfs_path *options)
{
    const int version = atoi(l->cluster->version);
    struct login other = *l;

    if (version < 17 || !refusal(*conn))
        return;
    *options = pfs_path("%s -c event_triggers=off", pfs_pg_sql_options(version).s);
    other.options = options->s;
    try_instead(conn, l, other);
}

/* Such a connection takes no SQL, so nothing can be asked or set in it. */
static bool is_physical_replication(PGconn *conn)
{
    PQconninfoOption *all = PQconninfo(conn);
    bool is = false;

    for (const PQconninfoOption *o = all; o && o->keyword; o++)
        is |= o->val && !strcmp(o->keyword, "replication") && !strcmp(o->val, "true");
    PQconninfoFree(all);
    return is;
}

static int try_sharing(PGconn *conn, const struct login *l, bool *is_shared)
{
    PGconn *other = connect_once(l);
    const int err = PQstatus(other) == CONNECTION_OK ? pfs_pg_sql_is_shared(conn, other, is_shared)
                                                     : fail(other);

    PQfinish(other);
    return err ? pfs_context(err, "a second connection, to find out whether this is a pooler") : 0;
}

/* Make sure that the session is ours alone and has our settings, or note that it isn't so. */
static int claim(struct pfs_pg_session *s, const struct login *l, enum route route)
{
    bool has_options, is_direct, is_shared = false;
    int err;

    if (route == LOCAL || is_physical_replication(s->conn))
        return 0;
    if ((err = pfs_pg_sql_probe_session(s->conn, &has_options, &is_direct)) || is_direct)
        return err;
    if (has_options || route == OWN_SESSION)
        err = try_sharing(s->conn, l, &is_shared);
    if (err || route == ANY_SESSION) {
        s->is_pooled = is_shared || !has_options;
        return err;
    }
    if (is_shared)
        return pfs_fail(PFS_EIO,
                        "%s, port %s, is a pooler that passes its sessions from client to client, "
                        "so our settings would reach the application: give the server's own "
                        "address, or that of a pool in session mode",
                        PQhost(s->conn), PQport(s->conn));
    return has_options ? 0 : pfs_pg_sql_set_options(s->conn);
}

static int fail_login(const PGconn *conn, const char *conninfo)
{
    const int err = fail(conn);

    if (pfs_pg_conninfo_spills_password(conninfo))
        return pfs_fail(err, "the connection string isn't valid. Check its spelling, and give the "
                             "password in PGPASSWORD; in a URL, its @, / and %% must be written "
                             "as %%40, %%2F and %%25");
    if (PQlibVersion() < 140000 && conn) /* its message names the server only in later lines */
        return pfs_context(err, "%s, port %s", PQhost(conn), PQport(conn));
    return err;
}

static int open_session(const struct pfs_pg_cluster *c, const char *conninfo, enum route route,
                        struct pfs_pg_session **out)
{
    const struct pfs_pg_role role = pfs_pg_role_choose(c, true);
    const bool is_other = !getenv("PGUSER") && strcmp(role.name, c->user) != 0;
    const struct login as_owner = {c,  conninfo, "", may_name_database(conninfo) ? "" : "postgres",
                                   "", false};
    struct pfs_pg_session *s = *out = calloc(1, sizeof(*s));
    struct login l = as_owner;
    struct pfs_path database, options;
    int err;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    l.role = is_other ? role.name : "";
    s->conn = connect_anywhere(&l, &database);
    if (route != LOCAL && refusal(s->conn) && atoi(c->version)) {
        PQfinish(s->conn);
        l.omits_options = true;
        s->conn = connect_anywhere(&l, &database);
    }
    if (PQstatus(s->conn) != CONNECTION_OK)
        try_without_triggers(&s->conn, &l, &options);
    if (is_other && PQstatus(s->conn) != CONNECTION_OK) /* pg_hba.conf may admit only the owner */
        try_instead(&s->conn, &l, as_owner);
    if (PQstatus(s->conn) == CONNECTION_OK)
        s->conn = add_options(s->conn, &l);
    err = PQstatus(s->conn) == CONNECTION_OK ? claim(s, &l, route) : fail_login(s->conn, conninfo);
    if (err)
        pfs_pg_sql_close(out);
    return err;
}

int pfs_pg_sql_open(const struct pfs_pg_cluster *c, const char *conninfo,
                    struct pfs_pg_session **out)
{
    return open_session(c, conninfo, OWN_SESSION, out);
}

int pfs_pg_sql_open_pooled(const struct pfs_pg_cluster *c, const char *conninfo,
                           struct pfs_pg_session **out)
{
    return open_session(c, conninfo, ANY_SESSION, out);
}

bool pfs_pg_sql_is_pooled(const struct pfs_pg_session *s)
{
    return s->is_pooled;
}

/* The environment must neither lead to another server, nor ask for one of another kind. */
struct pfs_path pfs_pg_sql_local_conninfo(const struct pfs_pg_server *server, const char *more)
{
    return pfs_path("%s hostaddr='' target_session_attrs=any %s", pfs_pg_conninfo_local(server).s,
                    more);
}

int pfs_pg_sql_open_local_with(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                               const char *more, struct pfs_pg_session **out)
{
    return open_session(c, pfs_pg_sql_local_conninfo(server, more).s, LOCAL, out);
}

int pfs_pg_sql_open_local(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                          struct pfs_pg_session **out)
{
    return pfs_pg_sql_open_local_with(c, server, "", out);
}

int pfs_pg_sql_open_as(const struct pfs_pg_cluster *c, const char *dir, const char *port,
                       const char *role, const char *password, const char *database,
                       struct pfs_pg_session **out)
{
    /* Only the first dbname is expanded. It keeps PGHOSTADDR from leading to another server. */
    static const char *const keys[] = {
        "dbname", "host", "port", "user", "password", "dbname", "options", "client_encoding", NULL};
    const int version = atoi(c->version);
    const struct pfs_path options =
        password ? pfs_path("-c statement_timeout=0 -c default_transaction_read_only=off%s",
                            version >= 17 ? " -c transaction_timeout=0" : "")
                 : pfs_path("%s -c jit=off -c local_preload_libraries= "
                            "-c max_parallel_workers_per_gather=0%s",
                            pfs_pg_sql_options(version).s,
                            version >= 17 ? " -c event_triggers=off" : "");
    const char *const values[] = {
        "hostaddr=''", dir,      port,      role,
        password,      database, options.s, password ? "UTF8" : "SQL_ASCII",
        NULL};
    struct pfs_pg_session *s = *out = calloc(1, sizeof(*s));
    int err;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_pg_owner_begin(c);
    s->conn = PQconnectdbParams(keys, values, 1);
    pfs_pg_owner_end();
    PQsetNoticeProcessor(s->conn, drop_notice, NULL);
    if (PQstatus(s->conn) == CONNECTION_OK)
        return 0;
    err = fail(s->conn);
    pfs_pg_sql_close(out);
    return err;
}

int pfs_pg_sql_hold_wal(const struct pfs_pg_cluster *c, const char *conninfo,
                        struct pfs_pg_session **out)
{
    const struct pfs_path create =
        pfs_path("CREATE_REPLICATION_SLOT pagefs_%llx TEMPORARY PHYSICAL RESERVE_WAL",
                 (unsigned long long)pfs_wall_ns());
    int err = pfs_pg_sql_open(c, pfs_path("%s replication=true", conninfo).s, out);

    if (!*out)
        return err;
    PQclear(PQexec((*out)->conn, create.s));
    if (!*PQerrorMessage((*out)->conn))
        return 0;
    err = fail((*out)->conn);
    pfs_pg_sql_close(out);
    return err;
}

void pfs_pg_sql_close(struct pfs_pg_session **s)
{
    if (!*s)
        return;
    PQclear((*s)->result);
    PQfreemem((*s)->message);
    PQfinish((*s)->conn);
    free(*s);
    *s = NULL;
}

const char *pfs_pg_sql_user(const struct pfs_pg_session *s)
{
    return PQuser(s->conn);
}

struct pfs_path pfs_pg_sql_default_database(const struct pfs_pg_cluster *c)
{
    struct pfs_path name = {"postgres"};
    struct pfs_pg_session *s = NULL;
    struct pfs_pg_server server;

    pfs_pg_server_inspect(c->data, &server);
    if (server.pid && !getenv("PGDATABASE") && pfs_pg_sql_open_local(c, &server, &s) == 0)
        name = pfs_path("%s", PQdb(s->conn));
    pfs_pg_sql_close(&s);
    return name;
}

bool pfs_pg_sql_is_superuser(const struct pfs_pg_session *s)
{
    const char *value = PQparameterStatus(s->conn, "is_superuser");

    return value && strcmp(value, "on") == 0;
}

const char *pfs_pg_sql_host(const struct pfs_pg_session *s)
{
    return PQhost(s->conn);
}

const char *pfs_pg_sql_port(const struct pfs_pg_session *s)
{
    return PQport(s->conn);
}

int pfs_pg_sql_socket(const struct pfs_pg_session *s)
{
    return PQsocket(s->conn);
}

int pfs_pg_sql_version(const struct pfs_pg_session *s)
{
    return PQserverVersion(s->conn) / 10000;
}

/* --- statements ------------------------------------------------------------------------------- */

int pfs_pg_sql(struct pfs_pg_session *s, const char *sql, const char *arg, char *value, size_t size)
{
    ExecStatusType status;

    if (pfs_path_check(sql) || (arg && pfs_path_check(arg)))
        return PFS_ENAMETOOLONG;
    PQclear(s->result);
    s->result = PQexecParams(s->conn, sql, arg != NULL, NULL, &arg, NULL, NULL, 0);
    status = PQresultStatus(s->result);
    if (size)
        snprintf(value, size, "%s", pfs_pg_sql_value(s, 0, 0));
    return status == PGRES_TUPLES_OK || status == PGRES_COMMAND_OK ? 0 : fail(s->conn);
}

int pfs_pg_sql_bytes(struct pfs_pg_session *s, const char *sql, void *buf, size_t size, size_t *got)
{
    PQclear(s->result);
    s->result = PQexecParams(s->conn, sql, 0, NULL, NULL, NULL, NULL, 1);
    if (PQresultStatus(s->result) != PGRES_TUPLES_OK)
        return fail(s->conn);
    *got = pfs_min64((size_t)PQgetlength(s->result, 0, 0), size);
    memcpy(buf, pfs_pg_sql_value(s, 0, 0), *got);
    return 0;
}

int pfs_pg_sql_once(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                    const char *sql, char *value, size_t size)
{
    struct pfs_pg_session *s;
    int err = pfs_pg_sql_open_local(c, server, &s);

    if (s)
        err = pfs_pg_sql(s, sql, NULL, value, size);
    pfs_pg_sql_close(&s);
    return err;
}

int pfs_pg_sql_rows(const struct pfs_pg_session *s)
{
    return PQntuples(s->result);
}

const char *pfs_pg_sql_value(const struct pfs_pg_session *s, int row, int column)
{
    return row < PQntuples(s->result) && column < PQnfields(s->result)
               ? PQgetvalue(s->result, row, column)
               : "";
}

const char *pfs_pg_sql_state(const struct pfs_pg_session *s)
{
    const char *state = PQresultErrorField(s->result, PG_DIAG_SQLSTATE);

    return state ? state : "";
}

const char *pfs_pg_sql_primary_message(const struct pfs_pg_session *s)
{
    const char *message = PQresultErrorField(s->result, PG_DIAG_MESSAGE_PRIMARY);

    return message ? message : "";
}

const char *pfs_pg_sql_detail(const struct pfs_pg_session *s)
{
    const char *detail = PQresultErrorField(s->result, PG_DIAG_MESSAGE_DETAIL);

    return detail ? detail : "";
}

void pfs_pg_sql_send(struct pfs_pg_session *s, const char *sql)
{
    (void)PQsendQuery(s->conn, sql);
}

bool pfs_pg_sql_is_busy(struct pfs_pg_session *s)
{
    return PQconsumeInput(s->conn) && PQisBusy(s->conn);
}

static void *send_cancel(void *request)
{
    char why[256];

    (void)PQcancel(request, why, sizeof(why));
    PQfreeCancel(request);
    return NULL;
}

/* PQcancel() has no time limit, so it runs in a thread that can be left behind. */
void pfs_pg_sql_cancel(struct pfs_pg_session *s)
{
    const struct timespec until = {.tv_sec = time(NULL) + CANCEL_WAIT_S};
    PGcancel *request = PQgetCancel(s->conn);
    pthread_t thread;

    if (pfs_thread_start(&thread, "cancel", send_cancel, request)) {
        send_cancel(request);
    } else if (pthread_timedjoin_np(thread, NULL, &until) != 0) {
        pthread_detach(thread);
        (void)shutdown(PQsocket(s->conn), SHUT_RDWR);
    }
}
