#include "apps/dev/git/commit_log.h"

#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"

int pfs_commit_log_add(struct pfs_commit_log *log, struct pfs_git_move move)
{
    int err;

    if (log->n > 0) /* the clock may have been set back */
        move.time_ns = pfs_max64(move.time_ns, log->entries[log->n - 1].time_ns);
    if (log->n == PFS_COMMIT_LOG_MAX) {
        log->n--;
        memmove(log->entries, log->entries + 1, log->n * sizeof(move));
    }
    err = pfs_array_grow(&log->entries, log->n, 1, sizeof(move));
    if (!err)
        log->entries[log->n++] = move;
    return err;
}

const char *pfs_commit_log_last(const struct pfs_commit_log *log)
{
    return log->n > 0 ? log->entries[log->n - 1].commit : "";
}

/* git's times are whole seconds, so within the entry's own second, its commit marks the place. */
static size_t first_move_after(const struct pfs_git_moves *moves, const struct pfs_git_move *entry)
{
    const uint64_t entry_s = entry->time_ns / PFS_NS_PER_S;

    for (size_t i = moves->n; i-- > 0;) {
        const struct pfs_git_move *move = &moves->items[i];
        const uint64_t move_s = move->time_ns / PFS_NS_PER_S;

        if (move_s < entry_s || (move_s == entry_s && strcmp(move->commit, entry->commit) == 0))
            return i + 1;
    }
    return 0;
}

/* The move that was in effect at a time; or else the first. */
static size_t move_at(const struct pfs_git_moves *moves, uint64_t time_ns)
{
    size_t i = moves->n - 1;

    while (i > 0 && moves->items[i].time_ns > time_ns)
        i--;
    return i;
}

int pfs_commit_log_catch_up(struct pfs_commit_log *log, const struct pfs_git_moves *moves,
                            uint64_t begin_ns)
{
    size_t first;
    int err = 0;

    if (moves->n == 0)
        return 0;
    if (log->n > 0)
        first = first_move_after(moves, &log->entries[log->n - 1]);
    else
        first = move_at(moves, begin_ns);
    /* The last move is the present, whatever its time says. */
    for (size_t i = pfs_min64(first, moves->n - 1); !err && i < moves->n; i++) {
        struct pfs_git_move move = moves->items[i];

        move.time_ns = pfs_max64(move.time_ns, begin_ns);
        if (strcmp(move.commit, pfs_commit_log_last(log)) != 0)
            err = pfs_commit_log_add(log, move);
    }
    return err;
}

size_t pfs_commit_distance(const struct pfs_text_list *ancestors, const char *commit)
{
    for (size_t i = 0; i < ancestors->n; i++)
        if (strcmp(ancestors->items[i], commit) == 0)
            return i;
    return SIZE_MAX;
}

const struct pfs_git_move *pfs_commit_log_fit(const struct pfs_commit_log *log,
                                              const struct pfs_text_list *ancestors)
{
    const struct pfs_git_move *best = NULL;
    size_t nearest = SIZE_MAX;

    for (size_t i = log->n; i-- > 0;) {
        const size_t distance = pfs_commit_distance(ancestors, log->entries[i].commit);

        if (distance < nearest) {
            best = &log->entries[i];
            nearest = distance;
        }
    }
    return best;
}
