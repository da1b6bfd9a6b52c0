/* Connects a follower to its source server, checks that the source can be followed safely, and
 * manages the follower's replication slot there. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/follow/follow.h"
#include "base/embed.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "pg/config/prerequisites.h"
#include "pg/logical/subscriber.h"
#include "pg/sql/collations.h"
#include "pg/sql/commits.h"

#define LIMIT_ADVICE "set max_slot_wal_keep_size on the source, or give --unbounded-slot"

PFS_EMBED(pfs_source_facts_sql, "apps/follow/source_facts.sql");
PFS_EMBED(pfs_missing_standbys_sql, "apps/follow/missing_standbys.sql");

enum fact { WAL_LEVEL, SLOT_LIMIT, STANDBY_NAMES, IN_RECOVERY, SYSTEM, EFFECTIVE_WAL_LEVEL };

static const char *fact(const struct pfs_pg_session *s, enum fact which)
{
    return pfs_pg_sql_value(s, 0, (int)which);
}

static const char *name_of(const struct pfs_follow *f)
{
    return f->settings.name;
}

static int refuse_cluster(const struct pfs_follow *f, const struct pfs_pg_session *s)
{
    return pfs_fail(
        PFS_ECHANGED,
        "that is a different cluster, of Postgres %d, from the one that %s has followed",
        pfs_pg_sql_version(s), f->dir.s);
}

static int ask_facts(const struct pfs_follow *f, struct pfs_pg_session *s)
{
    const char *system = f->settings.system;
    const int err = pfs_pg_sql_run(s, pfs_source_facts_sql, 0, NULL);

    if (!err && *system && strcmp(system, fact(s, SYSTEM)) != 0)
        return refuse_cluster(f, s);
    return err;
}

static bool may_keep_slot(const struct pfs_follow *f, const struct pfs_pg_session *facts)
{
    return strcmp(fact(facts, SLOT_LIMIT), "-1") != 0 || f->settings.unbounded;
}

/* PGPORT stays: a stored string always has a port, and a promoted server listens on that one. */
static bool is_libpq_variable(const char *entry)
{
    static const char *const beginnings[] = {
        "PGHOST",        "PGUSER",     "PGPASS",     "PGDATABASE", "PGSERVICE", "PGOPTIONS",
        "PGSSL",         "PGGSS",      "PGKRB",      "PGREQUIRE",  "PGCHANNEL", "PGTARGET",
        "PGLOADBALANCE", "PGMINPROTO", "PGMAXPROTO", NULL};

    for (const char *const *b = beginnings; *b; b++)
        if (strncmp(entry, *b, strlen(*b)) == 0)
            return strchr(entry, '=') != NULL;
    return false;
}

void pfs_follow_clear_environment(void)
{
    for (size_t i = 0; environ[i];) {
        const char *entry = environ[i];

        if (is_libpq_variable(entry))
            unsetenv(pfs_path("%.*s", (int)strcspn(entry, "="), entry).s);
        if (environ[i] == entry) /* otherwise the next one has taken its place */
            i++;
    }
}

int pfs_follow_check_cluster(const struct pfs_follow *f, const struct pfs_pg_cluster *c,
                             struct pfs_pg_session *s)
{
    struct pfs_pg_control control;
    int err = ask_facts(f, s);

    /* The settings don't have an archive's identifier, but its copy does. */
    if (err || f->kind != PFS_FOLLOW_ARCHIVE ||
        (err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control)))
        return err;
    return pfs_pg_sql_number(s, SYSTEM) == control.system_id ? 0 : refuse_cluster(f, s);
}

int pfs_follow_check_database(const struct pfs_follow *f, struct pfs_pg_session *s)
{
    struct pfs_path part = {""};

    pfs_pg_conninfo_add(&part, "dbname", pfs_pg_sql_database(s));
    if (f->kind != PFS_FOLLOW_LOGICAL || !f->settings.copied || strstr(f->settings.source, part.s))
        return 0;
    return pfs_fail(PFS_EINVAL,
                    "%s doesn't follow the database %s: name the one that it follows in the URL",
                    f->dir.s, pfs_shown(pfs_pg_sql_database(s)));
}

int pfs_follow_connect(const struct pfs_follow *f, struct pfs_pg_session **out)
{
    struct pfs_pg_cluster owner = {0};
    int err;

    *out = NULL;
    if ((err = pfs_pg_import_owner(&owner)) ||
        (err = pfs_pg_sql_open(&owner, f->settings.source, out)) || (err = ask_facts(f, *out)))
        pfs_pg_sql_close(out);
    return err;
}

/* libpq takes the first host that answers, and after a failover that may be a standby. This is left
 * out of a first connection, which lacks our setting of default_transaction_read_only. */
void pfs_follow_seek_primary(struct pfs_follow *f)
{
    struct pfs_path source = pfs_path("%s", f->settings.source);
    const bool may_list_hosts = strchr(source.s, ',') != NULL;

    if (f->kind != PFS_FOLLOW_LOGICAL || !may_list_hosts ||
        strstr(source.s, "target_session_attrs="))
        return;
    pfs_pg_conninfo_add(&source, "target_session_attrs", "read-write");
    PFS_SET_TEXT(f->settings.source, source.s);
}

/* --- checks ----------------------------------------------------------------------------------- */

static int check_not_synchronous(const struct pfs_follow *f, const struct pfs_pg_session *s)
{
    if (!pfs_pg_standby_names_match(fact(s, STANDBY_NAMES), name_of(f)))
        return 0;
    return pfs_fail(
        PFS_EPERM,
        "the source's commits would wait for the follower, since it has synchronous_standby_names "
        "= '%.200s': list its standbys by name there, or follow one of them",
        fact(s, STANDBY_NAMES));
}

static bool slot_raises_wal_level(const struct pfs_pg_session *s)
{
    return strcmp(fact(s, WAL_LEVEL), "replica") == 0 && *fact(s, EFFECTIVE_WAL_LEVEL);
}

static int check_facts(const struct pfs_follow *f, const struct pfs_pg_session *s)
{
    const bool is_logical = f->kind == PFS_FOLLOW_LOGICAL,
               is_standby = *fact(s, IN_RECOVERY) == 't';
    const bool can_decode = strcmp(fact(s, WAL_LEVEL), "logical") == 0 || slot_raises_wal_level(s);

    if (pfs_pg_sql_version(s) < 13)
        return pfs_fail(PFS_ENOTSUP, "following needs Postgres 13 or later on the source");
    if (is_logical && (is_standby || !can_decode))
        return pfs_fail(
            PFS_ENOTSUP,
            "--logical needs a primary with wal_level = logical (since Postgres 19, "
            "replica is enough); `pagefs import --logical` copies a database without that");
    return is_standby ? 0 : check_not_synchronous(f, s);
}

static int open_replication(const struct pfs_follow *f, const struct pfs_pg_cluster *c,
                            struct pfs_pg_session **out)
{
    const bool is_logical = f->kind == PFS_FOLLOW_LOGICAL;
    const int err = pfs_pg_sql_open(
        c, pfs_path("%s replication=%s", f->settings.source, is_logical ? "database" : "true").s,
        out);

    return err ? pfs_context(err, "the role needs REPLICATION%s",
                             is_logical ? ""
                                        : " and a `replication` line in pg_hba.conf (a managed "
                                          "service needs --logical)")
               : 0;
}

static void announce(const struct pfs_follow *f, const struct pfs_pg_session *s)
{
    if (f->settings.event_trigger)
        pfs_notice(
            "on the source: the schema %s, with two event triggers. Its dumps will contain "
            "them, even with --exclude-schema, and a role that may not create event triggers "
            "gets errors when it restores those. Leave out the lines with %s from the list "
            "for `pg_restore --use-list`",
            name_of(f), name_of(f));
    if (f->kind == PFS_FOLLOW_LOGICAL && slot_raises_wal_level(s))
        pfs_notice(
            "on the source: while the slot exists, WAL is written as with wal_level = logical");
    if (!may_keep_slot(f, s))
        pfs_notice(
            "on the source: a temporary replication slot, which can't fill its disk. After an "
            "outage, the follower may have to copy the source again. For a permanent "
            "slot, " LIMIT_ADVICE);
    else if (strcmp(fact(s, SLOT_LIMIT), "-1") == 0)
        pfs_notice("on the source: the replication slot %s, which fills its disk if the follower "
                   "stops. Monitor it",
                   name_of(f));
    else
        pfs_notice("on the source: the replication slot %s, which keeps at most %s of WAL",
                   name_of(f), fact(s, SLOT_LIMIT));
}

static int check_readable(const struct pfs_follow *f, const struct pfs_pg_import *im)
{
    const struct pfs_logical_scope scope = pfs_follow_scope(f, &im->from);
    int err = pfs_logical_prepare(&scope, im->conn);

    if (!err)
        err =
            pfs_pg_sql_runf(im->conn,
                            "%s select name, nspname, is_readable from relations where relkind in "
                            "('r', 'p') and not is_of_extension "
                            "and (not is_readable or row_security_active(oid)) order by 1 limit 1",
                            pfs_scope_sql);
    if (err || pfs_pg_sql_rows(im->conn) == 0)
        return err;
    return pfs_fail(PFS_EACCES,
                    "permission denied for table %s: give the role %s, or leave the table's schema "
                    "out with --exclude-schema %s",
                    pfs_pg_sql_value(im->conn, 0, 0),
                    pfs_pg_sql_is_true(im->conn, 2) ? "BYPASSRLS"
                                                    : "SELECT on it and USAGE on its schema",
                    pfs_shell_word(pfs_pg_sql_value(im->conn, 0, 1)).s);
}

int pfs_follow_note_collations(struct pfs_follow *f, struct pfs_pg_session *s)
{
    struct pfs_path sample;
    const int err = pfs_pg_collations_sample(s, &sample);

    if (err || strcmp(sample.s, f->settings.collations) == 0)
        return err;
    PFS_SET_TEXT(f->settings.collations, sample.s);
    return 1;
}

/* A logical follower builds its own indexes, so only the order of results differs there. The
 * agent's own copy goes on as well: it keeps the history, and servers on it are refused. */
static int check_collations(const struct pfs_follow *f)
{
    if (!pfs_pg_collations_check(f->settings.collations))
        return 0;
    if (f->kind != PFS_FOLLOW_LOGICAL && !f->settings.is_copying)
        return pfs_consent_require(&f->settings.consent, "collations", "%s" PFS_PG_COLLATION_ADVICE,
                                   pfs_err_message());
    pfs_notice("warning: %s", pfs_err_message());
    return 0;
}

/* Replay doesn't need the extensions. After the first copy, what is missing becomes a gap. */
static int check_contents(struct pfs_follow *f, const struct pfs_pg_import *im)
{
    const bool is_logical = f->kind == PFS_FOLLOW_LOGICAL,
               is_strict = is_logical && !f->settings.copied;
    int err = pfs_pg_check_extensions(&im->from, im->conn,
                                      is_logical ? f->settings.excluded_extensions : NULL);

    if (err == PFS_ENOENT && !is_strict) {
        pfs_notice("warning: %s", pfs_err_message());
        err = 0;
    }
    if (!err && is_strict)
        err = check_readable(f, im);
    if (err || (err = pfs_pg_check_locales(im->conn, !is_logical)) ||
        (err = pfs_follow_note_collations(f, im->conn)) < 0)
        return err;
    return check_collations(f);
}

/* Up to 0.8, a follower created its publication without consent. A new copy replaces that
 * publication, and must not stop a follower that has been working with it. */
static int accept_existing_publication(struct pfs_follow *f, struct pfs_pg_session *s)
{
    const int err =
        pfs_pg_sql(s, "select from pg_publication where pubname = $1", name_of(f), NULL, 0);

    if (err || pfs_pg_sql_rows(s) == 0)
        return err;
    return pfs_consent_give(&f->settings.consent, "publication");
}

int pfs_follow_check(struct pfs_follow *f, const struct pfs_pg_import *im)
{
    struct pfs_pg_session *s = im->conn, *replication = NULL;
    int err = ask_facts(f, s);

    if (err || (err = check_facts(f, s)))
        return err;
    if (f->kind == PFS_FOLLOW_LOGICAL && !may_keep_slot(f, s))
        return pfs_fail(PFS_EPERM, "if the follower stopped, its replication slot would fill the "
                                   "source's disk: " LIMIT_ADVICE);
    if (f->kind == PFS_FOLLOW_LOGICAL && (err = accept_existing_publication(f, s)))
        return err;
    if ((err = check_contents(f, im)) || (err = ask_facts(f, s)) ||
        (err = open_replication(f, &im->from, &replication)))
        return err;
    pfs_pg_sql_close(&replication);
    PFS_SET_TEXT(f->settings.system, fact(s, SYSTEM));
    announce(f, s);
    return 0;
}

int pfs_follow_keep_slot(const struct pfs_follow *f, struct pfs_pg_session *s,
                         struct pfs_follow_slot *out)
{
    int err = ask_facts(f, s);

    if (err)
        return err;
    out->is_permanent = may_keep_slot(f, s) && f->kind == PFS_FOLLOW_STREAMING;
    out->is_unbounded = strcmp(fact(s, SLOT_LIMIT), "-1") == 0;
    if ((err = check_facts(f, s)) ||
        f->kind == PFS_FOLLOW_LOGICAL) /* a new slot would skip changes */
        return err;
    err = pfs_pg_sql(s, "select wal_status = 'lost' from pg_replication_slots where slot_name = $1",
                     name_of(f), NULL, 0);
    const bool exists = pfs_pg_sql_rows(s) > 0, is_lost = pfs_pg_sql_is_true(s, 0);

    if (!err && exists && (is_lost || !out->is_permanent))
        err = pfs_subscriber_drop_slot(s, name_of(f));
    if (!err && out->is_permanent && (is_lost || !exists))
        err = pfs_pg_sql(s, "select pg_create_physical_replication_slot($1, true)", name_of(f),
                         NULL, 0);
    return err;
}

/* --- a logical slot and the source's standbys ------------------------------------------------- */

/* Only a replication connection can alter a slot, and it would wait for one that is in use. */
int pfs_follow_allow_failover(const struct pfs_follow *f, const struct pfs_pg_cluster *c,
                              struct pfs_pg_session *s)
{
    struct pfs_pg_session *replication = NULL;
    int err;

    if (pfs_pg_sql_version(s) < 17)
        return 0;
    err = pfs_pg_sql(s,
                     "select from pg_replication_slots where slot_name = $1 and not failover "
                     "and not active and wal_status <> 'lost'",
                     name_of(f), NULL, 0);
    if (err || pfs_pg_sql_rows(s) == 0 || (err = open_replication(f, c, &replication)))
        return err;
    err = pfs_pg_sql_runf(replication, "ALTER_REPLICATION_SLOT %s (FAILOVER true)", name_of(f));
    pfs_pg_sql_close(&replication);
    return err;
}

struct pfs_path pfs_follow_missing_standbys(const struct pfs_follow *f)
{
    const struct pfs_error why = pfs_err_save();
    struct pfs_path names = {""};
    struct pfs_pg_session *s;

    if (pfs_follow_connect(f, &s) ||
        pfs_pg_sql(s, pfs_missing_standbys_sql, name_of(f), names.s, sizeof(names.s)))
        names.s[0] = '\0';
    pfs_pg_sql_close(&s);
    pfs_err_restore(0, &why);
    return names;
}
