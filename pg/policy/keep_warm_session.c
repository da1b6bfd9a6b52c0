#include "pg/policy/keep_warm_session.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/postgres/wal/pg_segments.h"
#include "pg/policy/keep_warm.h"

#define BUSY_MS  30 /* poll interval while the WAL grows */
#define IDLE_MS  500
#define LOCKS_MS 1000 /* DROP DATABASE waits five seconds for other sessions */
#define SLOT     "'" PFS_PG_WARM_SLOT "' || pg_backend_pid()"

static uint64_t number_at(const struct pfs_pg_keeper *k, int column)
{
    return strtoull(pfs_pg_sql_value(k->session, 0, column), NULL, 10);
}

static bool is_true_at(const struct pfs_pg_keeper *k, int column)
{
    return *pfs_pg_sql_value(k->session, 0, column) == 't';
}

/* --- reading the WAL -------------------------------------------------------------------------- */

/* The server reads all files for us: the keeper must have none open on the volume. */
static int read_wal(void *keeper, pfs_lsn lsn, void *buf, size_t size, size_t *got)
{
    struct pfs_pg_keeper *k = keeper;
    /* Some versions take the first LSN of a segment for the end of the one before. */
    const struct pfs_path sql = pfs_path(
        "select pg_read_binary_file('pg_wal/' || pg_walfile_name('%s'), %" PRIu64 ", %zu, true)",
        pfs_lsn_print(lsn + 1).s, lsn % k->wal.shape.segment_bytes, size);

    *got = 0;
    return lsn < k->end ? pfs_pg_sql_bytes(k->session, sql.s, buf, size, got) : 0;
}

static int count_record(void *keeper, const struct pfs_pg_record *record)
{
    struct pfs_pg_keeper *k = keeper;
    struct pfs_pg_record_parts parts;

    if (pfs_pg_record_parts_decode(record, &parts))
        parts.n_blocks = 0;
    pfs_pg_pace_count(&k->pace, (uint32_t)(record->end - record->lsn), parts.blocks, parts.n_blocks,
                      k->now_ms);
    k->counted = record->next;
    return 0;
}

/* No branch recovers what lies before the last checkpoint. */
static int skip_to_checkpoint(struct pfs_pg_keeper *k)
{
    const int err = pfs_pg_sql(k->session, "select redo_lsn - '0/0' from pg_control_checkpoint()",
                               NULL, NULL, 0);

    if (!err)
        k->counted = pfs_max64(k->counted, number_at(k, 0));
    return err;
}

/* Without a slot, a checkpoint may have removed WAL that wasn't counted yet. */
static int count_wal(struct pfs_pg_keeper *k)
{
    const pfs_lsn from = k->counted;
    int err;

    if (k->end <= from ||
        k->end - from + k->pace.own_bytes + k->pace.extra_bytes < k->pace.limit_bytes)
        return 0;
    err = pfs_pg_wal_read(&k->wal, from, count_record, k);
    return err || k->counted != from ? err : skip_to_checkpoint(k);
}

/* --- opening ---------------------------------------------------------------------------------- */

/* If the keeper hangs, the server ends its session, and so the slot. */
static int set_up_session(struct pfs_pg_keeper *k)
{
    if (!pfs_pg_sql_is_superuser(k->session))
        return pfs_fail(PFS_EACCES, "the role %s isn't a superuser, and can't run checkpoints",
                        pfs_pg_sql_user(k->session));
    return pfs_pg_sql(k->session,
                      "select set_config(name, value, false) from pg_settings join (values "
                      "('application_name', 'pagefs pg keep-warm'), ('log_statement', 'none'), "
                      "('log_duration', 'off'), ('log_min_duration_statement', '-1'), "
                      "('log_min_duration_sample', '-1'), ('log_transaction_sample_rate', '0'), "
                      "('idle_session_timeout', '1min')) ours (name, value) using (name)",
                      NULL, NULL, 0);
}

/* The slot retains two steps of WAL (warm_pace.h), plus what is written between two polls. The
 * server would terminate this session at max_slot_wal_keep_size. */
static int read_settings(struct pfs_pg_keeper *k)
{
    const int err = pfs_pg_sql(
        k->session,
        "select pg_backend_pid(), pg_is_in_recovery(), current_setting('max_wal_senders') <> '0', "
        "pg_size_bytes(current_setting('wal_segment_size')), current_setting('wal_block_size'), "
        "(select setting from pg_settings where name = 'checkpoint_timeout'), "
        "floor(wal / (1 + current_setting('checkpoint_completion_target')::numeric)), "
        "least(wal / 2, (select setting::bigint * 1024 * 1024 / 3 from pg_settings "
        "where name = 'max_slot_wal_keep_size' and setting <> '-1')) "
        "from pg_size_bytes(current_setting('max_wal_size')) wal",
        NULL, NULL, 0);

    if (err)
        return err;
    if (is_true_at(k, 1))
        return pfs_fail(PFS_EINVAL, "the server is a standby, which can't run checkpoints of its "
                                    "own: keep its primary warm");
    k->backend = (pid_t)number_at(k, 0);
    k->has_slot = is_true_at(k, 2);
    k->wal = (struct pfs_pg_wal_source){{(uint32_t)number_at(k, 3), (uint32_t)number_at(k, 4),
                                         _Alignof(struct pfs_pg_segment_header)},
                                        read_wal,
                                        k};
    k->pace.cycle_ms = number_at(k, 5) * 1000;
    k->pace.cycle_bytes = number_at(k, 6);
    k->pace.step_bytes = number_at(k, 7);
    return pfs_pg_wal_shape_is_valid(&k->wal.shape)
               ? 0
               : pfs_fail(PFS_EINVAL, "the server's WAL has a format that pagefs doesn't know");
}

int pfs_pg_keeper_open(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                       uint64_t limit_bytes, struct pfs_pg_keeper *out)
{
    int err;

    memset(out, 0, sizeof(*out));
    out->pace.limit_bytes = limit_bytes;
    if ((err = pfs_pg_sql_open_local(c, server, &out->session)) || (err = set_up_session(out)) ||
        (err = read_settings(out)))
        return err;
    if (out->has_slot &&
        (err = pfs_pg_sql(out->session,
                          "select pg_create_physical_replication_slot(" SLOT ", true, true)", NULL,
                          NULL, 0)))
        return pfs_context(err, "it needs a replication slot (see max_replication_slots)");
    err = pfs_pg_sql(out->session, "checkpoint", NULL, NULL, 0);
    return err ? err : skip_to_checkpoint(out);
}

/* --- a step ----------------------------------------------------------------------------------- */

static int poll_server(struct pfs_pg_keeper *k)
{
    const int err = pfs_pg_sql(k->session,
                               "select pg_current_wal_lsn() - '0/0', "
                               "position(E'\\nstopping' in pg_read_binary_file('postmaster.pid'))",
                               NULL, NULL, 0);

    if (err)
        return err;
    k->wait_ms = number_at(k, 0) != k->end ? BUSY_MS : (unsigned)pfs_min64(2 * k->wait_ms, IDLE_MS);
    k->end = number_at(k, 0);
    k->now_ms = pfs_mono_ms();
    return number_at(k, 1) ? pfs_fail(PFS_EAGAIN, "the server is shutting down") : 0;
}

/* A statement that drops, renames, moves or copies a database locks it, and then waits for its
 * sessions to end. The next login waits for that lock. */
static int make_way(struct pfs_pg_keeper *k)
{
    int err;

    if (k->now_ms < k->locks_ms)
        return 0;
    k->locks_ms = k->now_ms + LOCKS_MS;
    err = pfs_pg_sql(k->session,
                     "select from pg_locks join pg_database d on classid = d.tableoid and objid = "
                     "d.oid where locktype = 'object' and datname = current_database() "
                     "and mode in ('AccessExclusiveLock', 'ShareLock')",
                     NULL, NULL, 0);
    if (!err && pfs_pg_sql_rows(k->session))
        return pfs_fail(PFS_EAGAIN,
                        "another session needs exclusive access to the database; try again");
    return err;
}

int pfs_pg_keeper_step(struct pfs_pg_keeper *k)
{
    pfs_lsn released;
    int err;

    if ((err = poll_server(k)) || (err = make_way(k)) || (err = count_wal(k)))
        return err;
    released = pfs_pg_pace_release(&k->pace, k->end, k->now_ms);
    if (released && k->has_slot)
        err = pfs_pg_sql(k->session, "select pg_replication_slot_advance(" SLOT ", $1)",
                         pfs_lsn_print(released).s, NULL, 0);
    if (err || !pfs_pg_pace_take_due(&k->pace))
        return err;
    return pfs_pg_sql(k->session, "checkpoint", NULL, NULL, 0);
}
