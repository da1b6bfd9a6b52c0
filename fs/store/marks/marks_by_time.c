/* Finds the LSN of a branch's state at a given time, from its time marks (marks.h). clock_steps.h
 * corrects for steps of the clock. */
#include <string.h>

#include "base/bytes.h"
#include "fs/store/marks/clock_steps.h"

/* Find the state at a time that the clock showed in this stretch, or between it and the next. */
static int find_in(struct pfs_store *s, const struct pfs_clock_stretch *stretch, uint64_t shown_ns,
                   pfs_lsn *lsn_out, struct pfs_time_mark *first)
{
    struct pfs_time_mark m, older;
    int err = pfs_marks_at_lsn(s, stretch->to, &m);

    *lsn_out = stretch->to;
    if (err || m.time_ns <= shown_ns)
        return err;
    err = pfs_marks_search(s, stretch->from, pfs_mark_is_later, shown_ns, &m);
    if (!err)
        err = pfs_marks_at_lsn(s, m.lsn - 1, &older);
    if (err == PFS_ENOENT)
        *first = m;
    *lsn_out = m.before;
    return err;
}

enum reading { RIGHT, AS_SHOWN, YOUNG };

static int find(struct pfs_store *s, uint64_t time_ns, enum reading how, pfs_lsn *lsn_out,
                struct pfs_time_mark *first)
{
    int64_t ns = (int64_t)pfs_min64(time_ns, INT64_MAX / 2);
    const struct pfs_clock_stretch *stretch;
    struct pfs_clock_steps steps;
    pfs_lsn from = 0, to = 0;
    int err;

    memset(first, 0, sizeof(*first));
    pfs_clock_steps_init(&steps, s);
    for (unsigned i = 0; (err = pfs_clock_steps_get(&steps, i, &stretch)) == 0; i++) {
        const int64_t shown_ns = how == AS_SHOWN ? ns : ns + stretch->wrong_ns;

        if (stretch->first_ns <= shown_ns) {
            err = find_in(s, stretch, (uint64_t)shown_ns, lsn_out, first);
            break;
        }
        from = stretch->from;
        to = stretch->to;
        if (how == YOUNG && stretch->exact && stretch->set_ns > 0 && stretch->wrong_ns == 0)
            ns -= stretch->set_ns;
    }
    pfs_clock_steps_release(&steps);
    if (err != PFS_ENOENT || first->lsn || !to)
        return err;
    err = pfs_marks_at_lsn(s, to, first);
    if (!err)
        err = pfs_marks_search(s, from, pfs_mark_is_at, from + 1, first);
    return err ? err : PFS_ENOENT;
}

int pfs_marks_lsn_of_time(struct pfs_store *s, uint64_t time_ns, pfs_lsn *lsn_out,
                          struct pfs_time_mark *first)
{
    return find(s, time_ns, RIGHT, lsn_out, first);
}

int pfs_marks_lsn_as_shown(struct pfs_store *s, uint64_t time_ns, pfs_lsn *lsn_out,
                           struct pfs_time_mark *first)
{
    return find(s, time_ns, AS_SHOWN, lsn_out, first);
}

/* Some marks are damaged. Only an intact one of the newest epoch proves that history has expired,
 * so the result stands still until the time has passed the damage. */
static int find_beside_damage(struct pfs_store *s, uint64_t time_ns, pfs_lsn *lsn_out)
{
    struct pfs_time_mark newest, m;
    int err = pfs_marks_at_lsn(s, PFS_LSN_MAX, &newest);

    if (err)
        return err == PFS_ECORRUPT ? PFS_ENOENT : err;
    *lsn_out = 0;
    for (pfs_lsn low = newest.epoch_lsn, high = newest.lsn + 1; low + 1 < high;) {
        const pfs_lsn middle = low + (high - low) / 2;
        bool counts;

        err = pfs_marks_at_lsn(s, middle, &m);
        if (err && err != PFS_ENOENT && err != PFS_ECORRUPT)
            return err;
        counts = !err && m.lsn > newest.epoch_lsn;
        if (counts && m.time_ns > time_ns) {
            high = middle;
        } else {
            low = middle;
            *lsn_out = counts ? m.lsn : *lsn_out;
        }
    }
    return *lsn_out ? 0 : PFS_ENOENT;
}

int pfs_marks_lsn_to_keep(struct pfs_store *s, uint64_t time_ns, pfs_lsn *lsn_out)
{
    struct pfs_time_mark first;
    const int err = find(s, time_ns, YOUNG, lsn_out, &first);

    return err == PFS_ECORRUPT ? find_beside_damage(s, time_ns, lsn_out) : err;
}

int pfs_marks_correct_times(struct pfs_store *s, struct pfs_time_mark *marks, unsigned n)
{
    const struct pfs_clock_stretch *stretch;
    struct pfs_clock_steps steps;
    int err = 0;

    pfs_clock_steps_init(&steps, s);
    for (unsigned i = 0; n > 0 && !err; i++) {
        err = pfs_clock_steps_get(&steps, i, &stretch);
        for (; !err && n > 0 && marks[n - 1].lsn > stretch->from; n--)
            marks[n - 1].time_ns -= (uint64_t)stretch->wrong_ns;
    }
    pfs_clock_steps_release(&steps);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_marks_corrected_at_lsn(struct pfs_store *s, pfs_lsn lsn, struct pfs_time_mark *out)
{
    int err = pfs_marks_at_lsn(s, lsn, out);

    return err ? err : pfs_marks_correct_times(s, out, 1);
}

int pfs_marks_corrected_after(struct pfs_store *s, pfs_lsn lsn, struct pfs_time_mark *out)
{
    int err = pfs_marks_at_lsn(s, PFS_LSN_MAX, out);

    if (!err)
        err = out->lsn > lsn ? pfs_marks_search(s, lsn, pfs_mark_is_at, lsn + 1, out) : PFS_ENOENT;
    return err ? err : pfs_marks_correct_times(s, out, 1);
}
