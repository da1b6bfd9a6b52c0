/* Quiesces the source for a cut-over, and verifies that it hasn't changed since. */
#include <poll.h>
#include <string.h>

#include "apps/follow/cutover/cutover_impl.h"
#include "base/clock.h"
#include "base/embed.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "pg/logical/subscriber.h"
#include "pg/sql/sql_states.h"

#define POLL_MS    20
#define SLOT_TRIES 500 /* while the slot's sender ends */
#define NAMED_MAX  10

PFS_EMBED(cutover_clients_sql, "apps/follow/cutover/source_clients.sql");
PFS_EMBED(cutover_late_changes_sql, "apps/follow/cutover/late_changes.sql");

/* The first few of some names, for a message. */
struct few_names {
    unsigned n;
    struct pfs_path text;
};

static void add_name(struct few_names *names, const char *name)
{
    if (names->n < NAMED_MAX)
        names->text = pfs_path("%s%s%.200s", names->text.s, names->n ? ", " : "", pfs_shown(name));
    else if (names->n == NAMED_MAX)
        names->text = pfs_path("%s and others", names->text.s);
    names->n++;
}

static struct few_names names_in(const struct pfs_pg_session *s)
{
    struct few_names names = {0};

    for (int i = 0; i < pfs_pg_sql_rows(s); i++)
        add_name(&names, pfs_pg_sql_value(s, i, 0));
    return names;
}

/* --- clients ---------------------------------------------------------------------------------- */

int pfs_cutover_await_none(const struct pfs_cutover *c, const char *condition)
{
    const uint64_t began_ns = pfs_mono_ns();

    for (bool is_first = true;; is_first = false) {
        const int err =
            pfs_pg_sql_runf(c->source, "%s table writers union select name from clients where %s",
                            cutover_clients_sql, condition);

        if (err || pfs_pg_sql_rows(c->source) == 0)
            return err;
        if (pfs_mono_ns() - began_ns >= c->order->wait_ns)
            return pfs_fail(PFS_EBUSY, "the source is still in use, by %s: stop its clients%s",
                            names_in(c->source).text.s,
                            c->order->fences ? "" : ", or give --fence");
        if (is_first && !c->order->fences)
            pfs_notice("ready: waiting for the source's clients to disconnect");
        (void)poll(NULL, 0, POLL_MS);
    }
}

int pfs_cutover_await_clients(struct pfs_cutover *c)
{
    const int err = pfs_cutover_await_none(c, "not is_providers");

    c->quiet_ms = pfs_mono_ms();
    return err;
}

int pfs_cutover_end_clients(struct pfs_pg_session *source)
{
    return pfs_pg_sql_runf(
        source,
        "%s select set_config('pagefs.ended', coalesce(array_agg(pid), '{}')::text, false), "
        "count(case when may_end then pg_terminate_backend(pid) end) "
        "from clients where not is_providers",
        cutover_clients_sql);
}

int pfs_cutover_check_fence(const struct pfs_cutover *c)
{
    const int err = pfs_pg_sql_runf(
        c->source,
        "%s select format('GRANT %%s TO %%I', datdba::regrole, current_user) from pg_database "
        "where datname = current_database() and not pg_has_role(datdba, 'usage') "
        "union select format('GRANT pg_signal_backend TO %%I', current_user) from clients "
        "where not may_end and not is_providers",
        cutover_clients_sql);

    if (err || pfs_pg_sql_rows(c->source) == 0)
        return err;
    return pfs_fail(PFS_EACCES,
                    "--fence needs a role that owns the database and may end its sessions. Stop "
                    "the clients yourself, or run on the source: %s",
                    names_in(c->source).text.s);
}

/* --- the audit -------------------------------------------------------------------------------- */

/* Only flushed WAL is decoded, but an asynchronous commit is acknowledged earlier. An empty commit
 * has the WAL writer flush all that is before it. */
static int await_flush(struct pfs_pg_session *source)
{
    int err = pfs_pg_sql_runf(source, "select inserted - '0/0', case when inserted > "
                                      "pg_current_wal_flush_lsn() then txid_current() end "
                                      "from pg_current_wal_insert_lsn() inserted");
    const pfs_lsn inserted = pfs_pg_sql_number(source, 0);

    while (!err) {
        err = pfs_pg_sql_runf(source, "select pg_current_wal_flush_lsn() - '0/0'");
        if (err || pfs_pg_sql_number(source, 0) >= inserted)
            break;
        (void)poll(NULL, 0, POLL_MS);
    }
    return err;
}

static int check_slot_unmoved(const struct pfs_follow *f, struct pfs_pg_session *source)
{
    const int err = pfs_pg_sql_runf(source,
                                    "select from pg_replication_slots where slot_name = '%s' and "
                                    "wal_status <> 'lost' and confirmed_flush_lsn <= '%s'",
                                    f->settings.name, pfs_lsn_print(f->settings.final_lsn).s);

    if (err || pfs_pg_sql_rows(source) > 0)
        return err;
    return pfs_fail(PFS_ESTALE, "the slot %s was dropped, moved or lost", f->settings.name);
}

static int find_late_rows(const struct pfs_follow *f, struct pfs_pg_session *source,
                          struct few_names *changed)
{
    int err = await_flush(source);

    if (!err)
        err = check_slot_unmoved(f, source);
    if (err)
        return err;
    for (unsigned tries = 0; tries < SLOT_TRIES; tries++) {
        err = pfs_pg_sql_runf(source, "set local pagefs.position = '%s'; %s %s",
                              pfs_lsn_print(f->settings.final_lsn).s, pfs_scope_sql,
                              cutover_late_changes_sql);
        if (!PFS_PG_FAILED_WITH(source, err, PFS_SQL_OBJECT_IN_USE))
            break;
        (void)poll(NULL, 0, POLL_MS);
    }
    for (int i = 0; !err && i < pfs_pg_sql_rows(source); i++)
        add_name(changed, pfs_pg_sql_value(source, i, 0));
    return err;
}

/* A part that has come or gone shows as a change of the schema. */
static int find_late_parts(const struct pfs_follow *f, struct pfs_pg_session *source,
                           struct few_names *changed)
{
    json_error_t error;
    json_t *then = json_load_file(pfs_path("%s/checksums", f->state.s).s, 0, &error);
    json_t *now = json_object(), *checksum;
    const char *name;
    const int err = then ? pfs_unstreamed_checksums(source, now)
                         : pfs_fail(PFS_ECORRUPT, "%s/checksums: %s", f->state.s, error.text);

    json_object_foreach(now, name, checksum) {
        if (!json_equal(checksum, json_object_get(then, name)))
            add_name(changed, name);
    }
    json_decref(then);
    json_decref(now);
    return err;
}

/* Open transactions come first: one that commits meanwhile is found by the later steps. */
static int find_changes(const struct pfs_follow *f, struct pfs_pg_session *source,
                        struct few_names *changed)
{
    struct pfs_path definitions;
    int err = pfs_pg_sql_runf(source, "%s select 'uncommitted work in ' || name from writers",
                              cutover_clients_sql);

    if (err)
        return err;
    *changed = names_in(source);
    if (changed->n) /* it may hold locks that we would wait for */
        return find_late_rows(f, source, changed);
    err = find_late_parts(f, source, changed);
    if (!err)
        err = pfs_subscriber_fingerprint(source, &definitions);
    if (!err && strcmp(definitions.s, f->settings.final_definitions) != 0)
        add_name(changed, "the schema or roles");
    return err ? err : find_late_rows(f, source, changed);
}

int pfs_cutover_audit(const struct pfs_follow *f)
{
    struct pfs_pg_cluster owner = {0};
    const struct pfs_logical_scope scope = pfs_follow_scope(f, &owner);
    struct pfs_pg_session *source = NULL;
    struct few_names changed = {0};
    int err = pfs_pg_import_owner(&owner);

    pfs_follow_clear_environment();
    if (!err)
        err = pfs_follow_connect(f, &source);
    if (!err)
        err = pfs_logical_prepare(&scope, source);
    if (!err)
        err = find_changes(f, source, &changed);
    pfs_pg_sql_close(&source);
    if (err)
        return pfs_context(err, "can't find out whether the source was written to");
    if (!changed.n)
        return 0;
    return pfs_fail(PFS_ECHANGED, "the source was written to %s the cut-over: %s",
                    f->has_taken_over ? "after" : "during", changed.text.s);
}
