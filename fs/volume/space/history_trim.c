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
#define PER_OCTAVE  16                  /* windows to choose from, between one and its double */
#define N_WINDOWS   (32 * PER_OCTAVE)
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

/* The windows to choose from, from none to years. The scale is logarithmic, since the last second
 * may have as much history as the week before it. */
static uint64_t window_ns(unsigned i)
{
    return i ? SHORTEST_NS / PER_OCTAVE * (PER_OCTAVE + i % PER_OCTAVE) << i / PER_OCTAVE : 0;
}

bool pfs_history_trim_choose(struct pfs_round *last, const struct pfs_shortage *shortage,
                             struct pfs_short_window *window)
{
    const uint64_t floor_bytes = shortage->room_bytes / FLOOR_PART;
    const uint64_t short_bytes =
        window->of_production ? shortage->production_bytes : shortage->bytes;
    unsigned enough = 0, too_long = N_WINDOWS;
    uint64_t garbage_bytes, history_bytes, trim_bytes;

    if (short_bytes == 0 || !applies_to_any(last->vol, window))
        return false;
    window->ns = 0;
    garbage_bytes = garbage_with(last, NULL);
    history_bytes = garbage_with(last, window);
    history_bytes -= pfs_min64(history_bytes, garbage_bytes);
    trim_bytes = pfs_history_trim_bytes(short_bytes, history_bytes, floor_bytes, last->layer_bytes);
    /* While writers can go on, a small gain isn't worth rewriting the layers. */
    if (trim_bytes == 0 || (trim_bytes < floor_bytes && !shortage->is_full))
        return false;
    while (enough + 1 < too_long) {
        const unsigned middle = (enough + too_long) / 2;

        window->ns = window_ns(middle);
        if (garbage_with(last, window) >= garbage_bytes + trim_bytes)
            enough = middle;
        else
            too_long = middle;
    }
    window->ns = window_ns(enough);
    return !pfs_is_canceled(); /* an estimate that was interrupted is too low */
}

void pfs_history_trim_report(struct pfs_volume *vol, const struct pfs_short_window *window)
{
    const uint64_t now = pfs_volume_now(vol);
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, window->at_quota);
    const bool is_recorded = c->trimmed_ns + RECORD_NS > now;
    struct pfs_catalog draft;
    int err;

    pfs_log_warn("volume", "space is short, so %s gave up the history that is older than %s",
                 ref                     ? pfs_path("branch %s", ref->name).s
                 : window->of_production ? "the branches"
                                         : "the copies",
                 pfs_duration_print(window->ns - window->ns % PFS_NS_PER_S).s);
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
