#include "fs/volume/space/history_trim.h"

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "base/timetext.h"
#include "fs/volume/volume_impl.h"

#define FLOOR_PART  64
#define STEP_PART   8                   /* of the layers */
#define SHORTEST_NS (PFS_NS_PER_S / 20) /* below the distance of time marks */
#define N_OCTAVES   32                  /* from there to years */
#define AGE_PART    16                  /* an age is found to this part of itself, or better */
#define SLACK_PART  4                   /* of the floor: an estimate is no more precise */
#define RECORD_NS   (3600 * PFS_NS_PER_S)

/* Old versions lie all over the layers, so freeing any of them rewrites most layers. Larger steps
 * make that rare: an eighth of the layers, unless that is more than half of the history. */
uint64_t pfs_history_trim_bytes(uint64_t short_bytes, uint64_t history_bytes, uint64_t floor_bytes,
                                uint64_t layer_bytes)
{
    const uint64_t step_bytes = pfs_min64(layer_bytes / STEP_PART, history_bytes / 2);

    if (history_bytes <= floor_bytes)
        return 0;
    return pfs_min64(pfs_max64(short_bytes, step_bytes), history_bytes - floor_bytes);
}

/* Estimate the garbage that there would be with a window (NULL: with the retention). A branch that
 * can't be read counts with nothing, and the rounds that free space report it. */
static uint64_t garbage_with(struct pfs_round *last, const struct pfs_short_window *window)
{
    struct pfs_round round = {.vol = last->vol,
                              .mode = PFS_ROUND_SAMPLE,
                              .effort = last->effort,
                              .branch = last->branch,
                              .opens = last->opens,
                              .shorter = window,
                              .layer_bytes = last->layer_bytes};

    if (pfs_round_run(&round))
        pfs_log_debug("volume", "the size of the history isn't known: %s", pfs_err_message());
    last->awaits_readers |= round.awaits_readers;
    return round.freed_bytes;
}

static bool applies_to_any(struct pfs_volume *vol, const struct pfs_short_window *window)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    bool applies = false;

    for (unsigned i = 0; i < c->n_branches && !applies; i++)
        applies = pfs_short_window_applies(window, c, &c->branches[i]);
    pfs_volume_catalog_put(vol, c);
    return applies;
}

/* Halfway between two ages, in octaves while they are far apart. */
static uint64_t middle_of(uint64_t low_ns, uint64_t high_ns)
{
    const uint64_t least_ns = pfs_max64(low_ns, SHORTEST_NS / 2);
    const int octaves = __builtin_clzll(least_ns) - __builtin_clzll(high_ns);

    return octaves > 1 ? least_ns << octaves / 2 : low_ns + (high_ns - low_ns) / 2;
}

/* The scale is logarithmic, since the last second may have as much history as the week before it.
 * A burst of writes may lie anywhere, so the search also goes on until the bytes are right. */
uint64_t pfs_history_trim_age(uint64_t (*bytes_older_than)(void *ctx, uint64_t age_ns), void *ctx,
                              uint64_t trim_bytes, uint64_t slack_bytes)
{
    uint64_t enough_ns = 0, enough_bytes = UINT64_MAX, too_long_ns = SHORTEST_NS << N_OCTAVES;

    while (too_long_ns - enough_ns > SHORTEST_NS &&
           (too_long_ns - enough_ns > enough_ns / AGE_PART ||
            enough_bytes > trim_bytes + slack_bytes)) {
        const uint64_t middle_ns = middle_of(enough_ns, too_long_ns);
        const uint64_t bytes = bytes_older_than(ctx, middle_ns);

        if (bytes >= trim_bytes) {
            enough_ns = middle_ns;
            enough_bytes = bytes;
        } else {
            too_long_ns = middle_ns;
        }
    }
    return enough_ns;
}

struct estimate {
    struct pfs_round *last;
    struct pfs_short_window *window;
    uint64_t now_ns;        /* ages count from one moment, however long the estimates take */
    uint64_t garbage_bytes; /* with the whole retention */
};

static void set_age(const struct estimate *e, uint64_t age_ns)
{
    e->window->begin_ns = age_ns ? e->now_ns - pfs_min64(age_ns, e->now_ns - 1) : 0;
}

static uint64_t estimate_older_than(void *ctx, uint64_t age_ns)
{
    const struct estimate *e = ctx;
    uint64_t bytes;

    set_age(e, age_ns);
    bytes = garbage_with(e->last, e->window);
    return bytes - pfs_min64(bytes, e->garbage_bytes);
}

bool pfs_history_trim_choose(struct pfs_round *last, const struct pfs_shortage *shortage,
                             struct pfs_short_window *window)
{
    const uint64_t floor_bytes = shortage->room_bytes / FLOOR_PART;
    const uint64_t short_bytes =
        window->of_production ? shortage->production_bytes : shortage->bytes;
    struct estimate e = {last, window, pfs_volume_now(last->vol), 0};
    uint64_t history_bytes, trim_bytes;

    if (short_bytes == 0 || !applies_to_any(last->vol, window))
        return false;
    e.garbage_bytes = garbage_with(last, NULL);
    history_bytes = estimate_older_than(&e, 0);
    trim_bytes = pfs_history_trim_bytes(short_bytes, history_bytes, floor_bytes, last->layer_bytes);
    /* While writers can go on, a small gain isn't worth rewriting the layers. */
    if (trim_bytes == 0 || (trim_bytes < floor_bytes && !shortage->is_full))
        return false;
    set_age(&e,
            pfs_history_trim_age(estimate_older_than, &e, trim_bytes, floor_bytes / SLACK_PART));
    return !pfs_is_canceled(); /* an estimate that was interrupted is too low */
}

void pfs_history_trim_report(struct pfs_volume *vol, const struct pfs_short_window *window)
{
    const uint64_t now = pfs_volume_now(vol);
    const uint64_t age_ns = window->begin_ns ? now - pfs_min64(window->begin_ns, now) : 0;

    /* The search ends at years if other garbage has appeared meanwhile, as after a change of the
     * retention. Such a window gives up no history, so there is nothing to report. */
    if (age_ns > SHORTEST_NS << (N_OCTAVES - 1))
        return;
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, window->at_quota);
    const bool is_recorded = c->trimmed_ns + RECORD_NS > now;
    struct pfs_catalog draft;
    int err;

    pfs_log_warn("volume", "space is short, so %s gave up the history that is older than %s",
                 ref                     ? pfs_path("branch %s", ref->name).s
                 : window->of_production ? "the branches"
                                         : "the copies",
                 pfs_duration_print(age_ns - age_ns % PFS_NS_PER_S).s);
    pfs_volume_catalog_put(vol, c);
    if (is_recorded)
        return;
    err = pfs_volume_edit(vol, &draft);
    if (!err) {
        draft.trimmed_ns = now;
        err = pfs_volume_finish(vol, &draft, 0);
    }
    if (err)
        pfs_log_warn("volume", "that can't be recorded: %s", pfs_err_message());
}
