#include "pg/replica/replica_lag.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/bytes.h"
#include "fs/postgres/wal/pg_segments.h"
#include "pg/cluster/owner.h"
#include "pg/sql/admission.h"

/* --- asking the replica ----------------------------------------------------------------------- */

/* A WAL receiver asks a quiet primary for a reply after half of its timeout. If it has had none
 * for the whole timeout and still runs, the receiver itself hangs. Asking for the pause is an error
 * once a promotion is done, and a promotion ends the receiver first. */
static const char progress_sql[] =
    "select r.status = 'streaming' and (timeout = '0' or last_msg_receipt_time > now() - timeout), "
    "  case when r.pid is null then wait_event = 'RecoveryPause' "
    "    else pg_is_wal_replay_paused() end, "
    "  wait_event like 'RecoveryConflict%' or wait_event_type in ('Lock', 'BufferPin', 'Buffer'), "
    "  wait_event in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream'), "
    "  wait_event = 'RecoveryApplyDelay', " PFS_PG_FREE_CONNECTIONS " <= 0, "
    "  (extract(epoch from current_setting('recovery_min_apply_delay')::interval) * 1000)::bigint, "
    "  latest_end_lsn - '0/0', pg_last_wal_receive_lsn() - '0/0', "
    "  pg_last_wal_replay_lsn() - '0/0', received_tli, "
    "  pg_size_bytes(current_setting('wal_segment_size')), current_setting('wal_block_size') "
    "from cast(current_setting('wal_receiver_timeout') as interval) timeout "
    "  left join pg_stat_wal_receiver r on true "
    "  left join pg_stat_activity a on a.backend_type = 'startup' "
    "where pg_is_in_recovery()";
enum {
    STREAMING,
    PAUSED,
    BLOCKED,
    LACKS_WAL,
    HOLDS_BACK,
    FULL,
    DELAY,
    ANNOUNCED,
    RECEIVED,
    REPLAYED,
    TIMELINE,
    SEGMENT_BYTES,
    PAGE_BYTES
};

static bool flag(const struct pfs_pg_session *s, int column)
{
    return *pfs_pg_sql_value(s, 0, column) == 't';
}

static uint64_t number(const struct pfs_pg_session *s, int column)
{
    return strtoull(pfs_pg_sql_value(s, 0, column), NULL, 10);
}

/* The size of the page header at this LSN; 0 if no page begins there. */
static uint64_t header_bytes(const struct pfs_pg_wal_shape *c, uint64_t lsn)
{
    if (lsn % c->segment_bytes == 0)
        return sizeof(struct pfs_pg_segment_header);
    return lsn % c->page_bytes == 0 ? sizeof(struct pfs_pg_page_header) : 0;
}

uint64_t pfs_pg_wal_record_end(const struct pfs_pg_wal_shape *c, uint64_t start, uint32_t len_bytes)
{
    uint64_t at = start;

    for (uint64_t left = len_bytes; left > 0;) {
        at += header_bytes(c, at);
        const uint64_t in_page = pfs_min64(left, c->page_bytes - at % c->page_bytes);

        at += in_page;
        left -= in_page;
    }
    return at;
}

/* Whether the record after the last replayed one has arrived only in part. Postgres flushes whole
 * pages, so its WAL may end like that for as long as it is quiet. If in doubt, the answer is no. */
static bool is_next_record_cut(const struct pfs_pg_session *s, const char *data,
                               const struct pfs_pg_progress *p)
{
    const struct pfs_pg_wal_shape c = {.segment_bytes = (uint32_t)number(s, SEGMENT_BYTES),
                                       .page_bytes = (uint32_t)number(s, PAGE_BYTES)};
    const pfs_lsn start = p->replayed + header_bytes(&c, p->replayed);
    const struct pfs_path file =
        pfs_pg_segment_name((uint32_t)number(s, TIMELINE), start, c.segment_bytes);
    uint32_t len_bytes; /* a record begins with its length */
    bool is_read;
    int fd;

    if (p->received <= start || p->received % c.page_bytes != 0 ||
        pfs_pg_open_as_owner(data, pfs_path("pg_wal/%s", file.s).s, O_RDONLY, &fd))
        return false;
    is_read = pread(fd, &len_bytes, sizeof(len_bytes), (off_t)(start % c.segment_bytes)) ==
              sizeof(len_bytes);
    close(fd);
    return is_read && pfs_pg_wal_record_end(&c, start, len_bytes) > p->received;
}

int pfs_pg_progress_read(struct pfs_pg_session *s, const char *data, struct pfs_pg_progress *out)
{
    const int err = pfs_pg_sql(s, progress_sql, NULL, NULL, 0);

    *out = (struct pfs_pg_progress){0};
    if (err || pfs_pg_sql_rows(s) == 0)
        return err;
    *out = (struct pfs_pg_progress){.is_standby = true,
                                    .is_streaming = flag(s, STREAMING),
                                    .is_paused = flag(s, PAUSED),
                                    .is_blocked = flag(s, BLOCKED),
                                    .lacks_wal = flag(s, LACKS_WAL),
                                    .holds_back = flag(s, HOLDS_BACK),
                                    .is_full = flag(s, FULL),
                                    .delay_ms = number(s, DELAY),
                                    .announced = number(s, ANNOUNCED),
                                    .received = number(s, RECEIVED),
                                    .replayed = number(s, REPLAYED)};
    out->reached = is_next_record_cut(s, data, out) ? out->received : out->replayed;
    return 0;
}

/* --- lag -------------------------------------------------------------------------------------- */

/* age 0 is the newest. */
static const struct pfs_pg_wal_sample *sample_at(const struct pfs_pg_wal_samples *s, uint64_t age)
{
    return &s->ring[(s->n - 1 - age) % PFS_PG_WAL_SAMPLES];
}

void pfs_pg_wal_samples_add(struct pfs_pg_wal_samples *s, struct pfs_pg_wal_sample sample,
                            uint64_t span_ns)
{
    const uint64_t spacing_ns = span_ns / (PFS_PG_WAL_SAMPLES / 2);

    if (s->n >= 2 && sample_at(s, 0)->asked_ns - sample_at(s, 1)->asked_ns < spacing_ns)
        s->n--;
    s->ring[s->n++ % PFS_PG_WAL_SAMPLES] = sample;
}

uint64_t pfs_pg_wal_samples_time_of(const struct pfs_pg_wal_samples *s, uint64_t lsn)
{
    for (uint64_t age = 0; age < s->n && age < PFS_PG_WAL_SAMPLES; age++)
        if (sample_at(s, age)->lsn <= lsn)
            return sample_at(s, age)->asked_ns;
    return 0;
}

static uint64_t stale_ns(const struct pfs_pg_progress *p)
{
    return PFS_PG_STALE_NS + p->delay_ms * (PFS_NS_PER_S / 1000);
}

uint64_t pfs_pg_progress_lag_ns(const struct pfs_pg_progress *p, struct pfs_pg_wal_samples *s,
                                uint64_t now_ns)
{
    uint64_t lag_ns = 0;

    pfs_pg_wal_samples_add(
        s, (struct pfs_pg_wal_sample){now_ns, pfs_max64(p->announced, p->received)}, stale_ns(p));
    for (uint64_t age = 0; age < s->n && age < PFS_PG_WAL_SAMPLES; age++)
        if (sample_at(s, age)->lsn > p->reached)
            lag_ns = now_ns - sample_at(s, age)->asked_ns;
    return lag_ns;
}

const char *pfs_pg_progress_problem(const struct pfs_pg_progress *p, uint64_t lag_ns)
{
    if (!p->is_standby)
        return "it was promoted, and has left its primary's history";
    if (p->is_paused)
        return "its replay is paused; if a raised limit has caused that, stop and start it";
    /* After an interruption, a delayed replica streams again only when it has used up its WAL. */
    if (!p->is_streaming && (!p->delay_ms || p->lacks_wal))
        return "it isn't streaming from its primary";
    if (lag_ns <= stale_ns(p))
        return NULL;
    return p->is_blocked ? "a query has held up its replay, so it is over a minute behind"
                         : "it replays too slowly, and is over a minute behind";
}
