/* Builds and parses libpq connection strings, and pings the servers that they name. sql.h declares
 * these functions. */
#include <errno.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/hide_secrets.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/sql/sql_impl.h"

/* In a URL, libpq ends the password at its first '@', and takes one with a '/' for a port. */
static bool is_piece_of_password(const PQconninfoOption *o)
{
    if (strcmp(o->keyword, "port") == 0)
        return o->val[strspn(o->val, "0123456789, ")] != '\0';
    if (strcmp(o->keyword, "host") == 0) /* the names of sockets begin with '/' or '@' */
        return *o->val && *o->val != '/' && strchr(o->val + 1, '@');
    if (strcmp(o->keyword, "dbname") == 0) /* it has the real host and database */
        return strchr(o->val, '@') && strchr(strchr(o->val, '@'), '/');
    return false;
}

bool pfs_pg_conninfo_spills_password(const char *conninfo)
{
    struct pfs_path copy = pfs_path("%s", conninfo);
    PQconninfoOption *all = PQconninfoParse(conninfo, NULL);
    bool spills = !all && pfs_hide_secrets(copy.s);

    for (const PQconninfoOption *o = all; o && o->keyword; o++)
        spills |= o->val && is_piece_of_password(o);
    PQconninfoFree(all);
    return spills;
}

void pfs_pg_conninfo_add(struct pfs_path *conninfo, const char *key, const char *value)
{
    *conninfo = pfs_path("%s%s%s='%s'", conninfo->s, *conninfo->s ? " " : "", key,
                         pfs_escaped(value, '\'').s);
}

struct pfs_path pfs_pg_conninfo_local(const struct pfs_pg_server *server)
{
    return pfs_path("host='%s' port=%u",
                    pfs_escaped(*server->sockets ? server->sockets : "localhost", '\'').s,
                    server->port);
}

bool pfs_pg_conninfo_merge(struct pfs_path *conninfo, const char *given)
{
    PQconninfoOption *all = PQconninfoParse(given, NULL);

    if (!all)
        return false;
    for (const PQconninfoOption *o = all; o->keyword; o++)
        if (o->val)
            pfs_pg_conninfo_add(conninfo, o->keyword, o->val);
    PQconninfoFree(all);
    return true;
}

int pfs_pg_conninfo_of(struct pfs_pg_session *s, const char *dir, struct pfs_path *out)
{
    const struct pfs_path passfile = pfs_path("%s/" PFS_PG_PASSWORD_FILE, dir ? dir : "");
    PQconninfoOption *all = PQconninfo(s->conn);
    int err;

    out->s[0] = '\0';
    for (const PQconninfoOption *o = all; o && o->keyword; o++)
        if (o->val && *o->val && *o->dispchar != '*' && strcmp(o->keyword, "passfile") != 0 &&
            strcmp(o->keyword, "service") != 0 &&
            (!o->compiled || strcmp(o->val, o->compiled) != 0))
            pfs_pg_conninfo_add(out, o->keyword, o->val);
    PQconninfoFree(all);
    if (!strstr(out->s, " port=")) /* there may be a list of them */
        pfs_pg_conninfo_add(out, "port", PQport(s->conn));
    if (!dir || !*PQpass(s->conn))
        return 0;
    pfs_pg_conninfo_add(out, "passfile", passfile.s);
    (void)unlink(passfile.s);
    err = pfs_pg_append_in(dir, PFS_PG_PASSWORD_FILE,
                           pfs_path("*:*:*:*:%s\n", pfs_escaped(PQpass(s->conn), ':').s).s);
    /* A follower has no other copy. On NFS root may not read it, but closing it has synced it. */
    if (!err && pfs_sync_file(dir, PFS_PG_PASSWORD_FILE) != 0 && errno != EACCES)
        err = pfs_fail_errno(errno, "syncing %s", passfile.s);
    return err;
}

bool pfs_pg_conninfo_answers(const char *conninfo)
{
    return PQping(conninfo) != PQPING_NO_RESPONSE;
}

bool pfs_pg_conninfo_is_ready(const char *conninfo)
{
    return PQping(conninfo) == PQPING_OK;
}
