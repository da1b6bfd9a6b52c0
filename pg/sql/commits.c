#include "pg/sql/commits.h"

#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/peer_error.h"
#include "base/progress.h"

#define POLL_MS 100
#define SPACE   " \t\n\r\f\v"

/* --- synchronous_standby_names: LIST, or [FIRST | ANY] NUMBER (LIST) -------------------------- */

/* Returns where the list begins. */
static const char *skip_count(const char *names, unsigned *count)
{
    const char *at = names + strspn(names, SPACE);
    const size_t word = !strncasecmp(at, "first", 5) ? 5 : !strncasecmp(at, "any", 3) ? 3 : 0;
    const char *number = at + word + strspn(at + word, SPACE);
    const char *end = number + strspn(number, "0123456789");

    end += strspn(end, SPACE);
    *count = *end == '(' ? (unsigned)strtoul(number, NULL, 10) : *at != '\0';
    return *end == '(' ? end + 1 : at;
}

unsigned pfs_pg_standby_names_count(const char *names)
{
    unsigned count;

    skip_count(names, &count);
    return count;
}

/* Take the name at *at. In double quotes, two of them stand for one. */
static struct pfs_path take_name(const char **at)
{
    struct pfs_path name;
    bool quoted = false;
    size_t len = 0;
    const char *p;

    for (p = *at; *p && (quoted || !strchr(SPACE ",)", *p)); p++) {
        if (*p == '"' && !(quoted && p[1] == '"')) {
            quoted = !quoted;
            continue;
        }
        p += *p == '"';
        if (len < sizeof(name.s) - 1)
            name.s[len++] = *p;
    }
    name.s[len] = '\0';
    *at = p;
    return name;
}

bool pfs_pg_standby_names_match(const char *names, const char *standby)
{
    const char *at = skip_count(names, &(unsigned){0});

    while (*(at += strspn(at, SPACE ",)"))) {
        const struct pfs_path name = take_name(&at);

        if (strcmp(name.s, "*") == 0 || strcasecmp(name.s, standby) == 0)
            return true;
    }
    return false;
}

unsigned pfs_pg_standby_names_others(const char *names, const char *standby)
{
    const char *at = skip_count(names, &(unsigned){0});
    unsigned n = 0;

    while (*(at += strspn(at, SPACE ",)"))) {
        const struct pfs_path name = take_name(&at);

        if (strcmp(name.s, "*") == 0)
            return UINT_MAX;
        n += strcasecmp(name.s, standby) != 0;
    }
    return n;
}

/* --- asking a server -------------------------------------------------------------------------- */

/* If the session's role or database has a synchronous_commit of its own, only the files tell that
 * of the server. */
static const char synchrony_sql[] =
    "select lower(case when exists (select from pg_db_role_setting, unnest(setconfig) c where "
    "c like 'synchronous\\_commit=%' and (setrole <> 0 or setdatabase <> 0) and "
    "setrole in (0, (select oid from pg_roles where rolname = session_user)) and "
    "setdatabase in (0, (select oid from pg_database where datname = current_database()))) "
    "then coalesce((select setting from pg_file_settings where lower(name) = 'synchronous_commit' "
    "order by seqno desc limit 1), 'on') "
    "else (select reset_val from pg_settings where name = 'synchronous_commit') end) "
    "in ('local', 'off', 'false', 'no', '0'), "
    "(select count(*) from pg_stat_replication where sync_priority > 0 and flush_lsn is not null "
    "and state in ('streaming', 'stopping') and ($1 = '' or application_name <> $1))";

int pfs_pg_commits_synchrony(struct pfs_pg_session *s, const char *without,
                             struct pfs_pg_synchrony *out)
{
    int err;

    *out = (struct pfs_pg_synchrony){0};
    err = pfs_pg_sql(s,
                     "select current_setting('synchronous_standby_names') "
                     "where current_setting('max_wal_senders') <> '0'",
                     NULL, out->names.s, sizeof(out->names.s));
    if (err || !*out->names.s ||
        (err = pfs_pg_sql(s, synchrony_sql, without ? without : "", NULL, 0)))
        return err;
    if (*pfs_pg_sql_value(s, 0, 0) != 't')
        out->needed = pfs_pg_standby_names_count(out->names.s);
    out->streaming = (unsigned)atoi(pfs_pg_sql_value(s, 0, 1));
    return 0;
}

/* Postgres keeps the last three million transaction ids in reserve; before 14, one million. */
int pfs_pg_commits_check(struct pfs_pg_session *s)
{
    struct pfs_pg_synchrony sync;
    int err = pfs_pg_sql(s,
                         "select pg_is_in_recovery(), (select min(datname) from pg_database where "
                         "age(datfrozenxid) >= 2147483647 - $1::int)",
                         pfs_pg_sql_version(s) < 14 ? "1000000" : "3000000", NULL, 0);

    if (err)
        return err;
    if (*pfs_pg_sql_value(s, 0, 0) == 't')
        return pfs_fail(PFS_EROFS, "the server is in recovery");
    if (*pfs_pg_sql_value(s, 0, 1))
        return pfs_fail(PFS_EROFS, "the server has run out of transaction ids: VACUUM database %s",
                        pfs_pg_sql_value(s, 0, 1));
    if ((err = pfs_pg_commits_synchrony(s, NULL, &sync)) || sync.streaming >= sync.needed)
        return err;
    pfs_fail(PFS_EAGAIN,
             PFS_SAYS_COMMITS_WAIT
             ", of which %u of %u are there "
             "(synchronous_standby_names = '%.200s'): connect one, or run ALTER SYSTEM SET "
             "synchronous_standby_names = '' and SELECT pg_reload_conf()",
             sync.streaming, sync.needed, sync.names.s);
    return pfs_because(PFS_REASON_COMMITS_WAIT, "", PFS_EAGAIN);
}

int pfs_pg_commits_await(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                         uint64_t patience_ms)
{
    const uint64_t until_ms = pfs_mono_ms() + patience_ms;
    struct pfs_progress progress;
    struct pfs_pg_session *s;
    int err = pfs_pg_sql_open_local(c, server, &s);

    if (err)
        return err;
    pfs_progress_start(&progress, true);
    while ((err = pfs_pg_commits_check(s)) == PFS_EAGAIN && pfs_mono_ms() < until_ms &&
           !pfs_is_canceled()) {
        pfs_progress_waiting(&progress, "the synchronous standbys");
        (void)poll(NULL, 0, POLL_MS);
    }
    pfs_progress_clear(&progress);
    pfs_pg_sql_close(&s);
    return err;
}
