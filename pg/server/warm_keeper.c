#include "pg/server/warm_keeper.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "pg/server/keep_warm.h"

#define BUSY_MS 30 /* between two looks while the WAL grows */
#define IDLE_MS 500
#define SLOT    "'" PFS_PG_WARM_SLOT "' || pg_backend_pid()"

static uint64_t number_at(const struct pfs_pg_keeper *k, int column)
{
    return strtoull(pfs_pg_sql_value(k->session, 0, column), NULL, 10);
}

static bool is_true_at(const struct pfs_pg_keeper *k, int column)
{
    return *pfs_pg_sql_value(k->session, 0, column) == 't';
}

/* --- opening ---------------------------------------------------------------------------------- */

/* If the keeper hangs, the server ends its session, and so the slot. */
static int set_up_session(struct pfs_pg_keeper *k)
{
    if (!pfs_pg_sql_is_superuser(k->session))
        return pfs_fail(PFS_EACCES, "the role %s is no superuser, and may not make checkpoints",
                        pfs_pg_sql_user(k->session));
    return pfs_pg_sql(k->session,
                      "select set_config(name, value, false) from pg_settings join (values "
                      "('application_name', 'pagefs pg keep-warm'), ('log_statement', 'none'), "
                      "('log_duration', 'off'), ('log_min_duration_statement', '-1'), "
                      "('idle_session_timeout', '1min')) ours (name, value) using (name)",
                      NULL, NULL, 0);
}

/* The slot keeps up to two steps, which must stay within both limits. */
static int read_settings(struct pfs_pg_keeper *k)
{
    const int err =
        pfs_pg_sql(k->session,
                   "select pg_backend_pid(), pg_is_in_recovery(), "
                   "current_setting('max_wal_senders') <> '0', "
                   "pg_size_bytes(current_setting('wal_segment_size')), "
                   "(select setting from pg_settings where name = 'checkpoint_timeout'), "
                   "(select min(setting::bigint) from pg_settings "
                   "where name in ('max_wal_size', 'max_slot_wal_keep_size') and setting <> '-1')",
                   NULL, NULL, 0);

    if (err)
        return err;
    if (is_true_at(k, 1))
        return pfs_fail(PFS_EINVAL, "the server is a standby, which can't make checkpoints of its "
                                    "own: keep its primary warm");
    k->backend = (pid_t)number_at(k, 0);
    k->has_slot = is_true_at(k, 2);
    k->pace.segment_bytes = pfs_max64(number_at(k, 3), 1);
    k->pace.step_ms = number_at(k, 4) * 1000;
    k->pace.step_bytes = (number_at(k, 5) << 20) / 2;
    return 0;
}

int pfs_pg_keeper_open(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                       uint64_t limit_bytes, struct pfs_pg_keeper *out)
{
    int err;

    *out = (struct pfs_pg_keeper){.pace.limit_bytes = limit_bytes};
    if ((err = pfs_pg_sql_open_local(c, server, &out->session)) || (err = set_up_session(out)) ||
        (err = read_settings(out)) || !out->has_slot)
        return err;
    err =
        pfs_pg_sql(out->session, "select pg_create_physical_replication_slot(" SLOT ", true, true)",
                   NULL, NULL, 0);
    return err ? pfs_context(err, "it takes a replication slot (see max_replication_slots)") : 0;
}

/* --- a step ----------------------------------------------------------------------------------- */

/* The server reads postmaster.pid for us: the keeper must have no file open on the volume. */
static int look(struct pfs_pg_keeper *k, pfs_lsn *end)
{
    const int err = pfs_pg_sql(k->session,
                               "select pg_current_wal_lsn() - '0/0', "
                               "current_setting('full_page_writes') = 'on', "
                               "position(E'\\nstopping' in pg_read_binary_file('postmaster.pid'))",
                               NULL, NULL, 0);

    if (err)
        return err;
    *end = number_at(k, 0);
    if (is_true_at(k, 1))
        return pfs_fail(PFS_EINVAL,
                        "the server has full_page_writes on, so frequent checkpoints would "
                        "multiply its WAL: `pagefs pg tune` shows whether that can be turned off");
    return number_at(k, 2) ? pfs_fail(PFS_EAGAIN, "the server is shutting down") : 0;
}

static int checkpoint(struct pfs_pg_keeper *k)
{
    char images[32] = "0";
    int err = 0;

    if (pfs_pg_sql_version(k->session) >= 14)
        err =
            pfs_pg_sql(k->session, "select wal_fpi from pg_stat_wal", NULL, images, sizeof(images));
    if (!err && !(err = pfs_pg_sql(k->session, "checkpoint", NULL, NULL, 0)))
        pfs_pg_pace_done(&k->pace, strtoull(images, NULL, 10), pfs_mono_ms());
    return err;
}

int pfs_pg_keeper_step(struct pfs_pg_keeper *k)
{
    pfs_lsn end, released;
    bool is_due;
    int err = look(k, &end);

    if (err)
        return err;
    k->wait_ms = end != k->pace.end ? BUSY_MS : (unsigned)pfs_min64(2 * k->wait_ms, IDLE_MS);
    is_due = pfs_pg_pace_is_due(&k->pace, end, pfs_mono_ms());
    released = pfs_pg_pace_release(&k->pace, pfs_mono_ms());
    if (released && k->has_slot)
        err = pfs_pg_sql(k->session, "select pg_replication_slot_advance(" SLOT ", $1)",
                         pfs_lsn_print(released).s, NULL, 0);
    return err || !is_due ? err : checkpoint(k);
}
