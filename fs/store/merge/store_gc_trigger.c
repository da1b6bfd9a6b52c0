/* Frees expired history even if the disk isn't short of space. Merges would do that only when the
 * branch has grown several times over, which a branch of steady size never does.
 *
 * The compactor estimates how much of the layers is garbage (store_sample.c). If it is a third or
 * more, the compactor collects it in steps (store_gc_rewrite.c), and runs merges between the
 * steps. So it writes at most about two bytes for each byte that it frees, and needs the space of
 * one layer. */
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/merge/low_priority.h"
#include "fs/store/merge/store_merge.h"
#include "fs/store/merge/store_sample.h"

#define WORTH_PERCENT  33
#define URGENT_PERCENT 50                   /* from here on, it is collected at normal priority */
#define LEAST_BYTES    (UINT64_C(16) << 20) /* smaller stores are left to their merges */
#define RETRY_NS       (60 * PFS_NS_PER_S)

/* The pause after a sample is the sum of these. */
#define PAUSE_NS          (5 * PFS_NS_PER_S)
#define PAUSE_PART        20 /* times as long as it took */
#define PAUSE_NS_PER_BYTE 10 /* of layers: 10 s for each GB */

static uint64_t layer_bytes(struct pfs_store *s)
{
    struct pfs_source_set *sources = pfs_store_sources(s);
    uint64_t bytes = 0;

    for (unsigned i = 0; i < sources->n_runs; i++)
        bytes += sources->runs[i]->size_bytes;
    pfs_source_set_put(sources);
    return bytes;
}

/* A number that changes whenever there may be more garbage; 0: all history is kept. */
static uint64_t garbage_version(struct pfs_store *s)
{
    const pfs_lsn expired = pfs_min64(s->flushed, s->horizon);
    uint64_t version = 0;

    if (expired <= s->config.start)
        return 0;
    pfs_merge_lock_manifest(s);
    if (s->retain.horizon)
        version = pfs_hash(&expired, sizeof(expired), pfs_retain_hash(&s->retain));
    pfs_merge_unlock_manifest(s);
    return version;
}

uint64_t pfs_store_garbage_due_ns(struct pfs_store *s)
{
    return garbage_version(s) == s->garbage.sampled ? PFS_NEVER : s->garbage.sample_ns;
}

/* Begin a collection if it is worth it. The caller holds compact_mu. */
static int check_garbage(struct pfs_store *s)
{
    const uint64_t began_ns = pfs_mono_ns(), bytes = layer_bytes(s);
    unsigned percent = 0;
    int err;

    s->garbage.sampled = garbage_version(s);
    pfs_low_priority_pause(); /* or a busy machine would make the pause much longer */
    err = bytes < LEAST_BYTES ? 0 : pfs_store_sample_garbage(s, NULL, WORTH_PERCENT, &percent);
    pfs_low_priority_resume();
    s->garbage.sample_ns = pfs_mono_ns() + PAUSE_NS + PAUSE_PART * (pfs_mono_ns() - began_ns) +
                           PAUSE_NS_PER_BYTE * bytes;
    if (percent >= WORTH_PERCENT) {
        /* If the last collection was in vain, its samples of cold layers have missed something. */
        const bool was_in_vain =
            s->garbage.began_bytes && bytes >= s->garbage.began_bytes * 15 / 16;

        s->garbage.collection =
            (struct pfs_collection){.to = PFS_LSN_MAX, .spares_cold = !was_in_vain};
    }
    s->garbage.began_bytes = percent >= WORTH_PERCENT ? bytes : 0;
    s->garbage.is_urgent = percent >= URGENT_PERCENT;
    s->garbage.urgent_bytes = bytes + bytes / 4;
    return err;
}

uint64_t pfs_store_garbage_step(struct pfs_store *s)
{
    struct pfs_collection *collection = &s->garbage.collection;
    int err;

    if (!collection->to && pfs_mono_ns() < pfs_store_garbage_due_ns(s))
        return pfs_store_garbage_due_ns(s);
    pthread_mutex_lock(&s->compact_mu);
    if (s->manifest.merge)
        err = pfs_fail(PFS_EBUSY, "a merge is unfinished");
    else
        err = collection->to ? pfs_store_collect_piece(s, collection) : check_garbage(s);
    pthread_mutex_unlock(&s->compact_mu);
    if (err) {
        pfs_log(err == PFS_EBUSY || err == PFS_ECANCELED ? PFS_LOG_DEBUG : PFS_LOG_WARN, "store",
                "%s: expired history can't be removed yet: %s", s->dir, pfs_err_message());
        collection->to = 0;
        s->garbage.sampled = 0;
        s->garbage.sample_ns = pfs_max64(s->garbage.sample_ns, pfs_mono_ns() + RETRY_NS);
    }
    s->garbage.is_urgent =
        collection->to && (s->garbage.is_urgent || layer_bytes(s) > s->garbage.urgent_bytes);
    return collection->to ? 0 : pfs_store_garbage_due_ns(s);
}
