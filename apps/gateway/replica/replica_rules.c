#include "apps/gateway/replica/replica_rules.h"

#include "base/bytes.h"
#include "fs/postgres/wal/pg_segments.h"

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

uint64_t pfs_pg_wal_header_bytes(const struct pfs_pg_wal_shape *c, uint64_t lsn)
{
    if (lsn % c->segment_bytes == 0)
        return sizeof(struct pfs_pg_segment_header);
    return lsn % c->page_bytes == 0 ? sizeof(struct pfs_pg_page_header) : 0;
}

uint64_t pfs_pg_wal_record_end(const struct pfs_pg_wal_shape *c, uint64_t start, uint32_t len_bytes)
{
    uint64_t at = start;

    for (uint64_t left = len_bytes; left > 0;) {
        at += pfs_pg_wal_header_bytes(c, at);
        const uint64_t in_page = pfs_min64(left, c->page_bytes - at % c->page_bytes);

        at += in_page;
        left -= in_page;
    }
    return at;
}

/* --- the next step ---------------------------------------------------------------------------- */

static bool is_useless(const struct pfs_db_replica_state *r)
{
    if (r->sessions || r->phase == PFS_REPLICA_ENDING)
        return false;
    return r->phase == PFS_REPLICA_DRAINING || r->health >= PFS_REPLICA_STUCK;
}

static bool should_go_before(const struct pfs_db_replica_state *a,
                             const struct pfs_db_replica_state *b)
{
    return a->health != b->health ? a->health > b->health : a->sessions < b->sessions;
}

struct pfs_db_replica_step pfs_db_replica_next_step(const struct pfs_db_replica_state *all,
                                                    unsigned n, unsigned wanted)
{
    unsigned serving = 0, starting = 0, worst = 0;

    for (unsigned i = 0; i < n; i++) {
        if (is_useless(&all[i]))
            return (struct pfs_db_replica_step){PFS_STEP_END, i};
        starting += all[i].phase == PFS_REPLICA_STARTING;
        if (all[i].phase != PFS_REPLICA_SERVING)
            continue;
        if (!serving || should_go_before(&all[i], &all[worst]))
            worst = i;
        serving++;
    }
    const enum pfs_db_replica_health health = serving ? all[worst].health : PFS_REPLICA_SOUND;

    /* Only an obsolete replica is drained before its replacement serves. */
    if (serving > wanted || health == PFS_REPLICA_OBSOLETE)
        return (struct pfs_db_replica_step){PFS_STEP_DRAIN, worst};
    if (serving + starting < wanted)
        return (struct pfs_db_replica_step){PFS_STEP_ADD, 0};
    /* Replace one at a time, and don't let endless transactions pile up drained servers. */
    if (health != PFS_REPLICA_SOUND && !starting && n <= 2 * wanted)
        return (struct pfs_db_replica_step){PFS_STEP_ADD, 0};
    return (struct pfs_db_replica_step){PFS_STEP_NONE, 0};
}
