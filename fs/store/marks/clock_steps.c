#include "fs/store/marks/clock_steps.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/clock.h"

#define STEP_NS ((int64_t)PFS_CLOCK_STEP_NS)

/* Look at no more than this many steps for the one that corrected a wrong clock. */
#define STEPS_MAX 32

void pfs_clock_steps_init(struct pfs_clock_steps *c, struct pfs_store *store)
{
    *c = (struct pfs_clock_steps){.store = store};
}

void pfs_clock_steps_release(struct pfs_clock_steps *c)
{
    free(c->v);
}

/* --- reading the stretches from marks --------------------------------------------------------- */

static int push(struct pfs_clock_steps *c, const struct pfs_clock_stretch *stretch)
{
    if (pfs_array_grow(&c->v, c->n, 1, sizeof(*c->v)))
        return PFS_ENOMEM;
    c->v[c->n++] = *stretch;
    return 0;
}

/* The clock was set back by back_ns. If ns falls into a gap of at least that length in the last
 * stretch, the clock may have been set ahead there, so divide the stretch. */
static int divide(struct pfs_clock_steps *c, int64_t ns, int64_t back_ns)
{
    struct pfs_clock_stretch *last = &c->v[c->n - 1], older = *last;
    struct pfs_time_mark m, before;
    int err;

    if (last->first_ns > ns || last->last_ns <= ns)
        return 0;
    err = pfs_marks_at_lsn(c->store, last->to, &m);
    if (!err)
        err = pfs_marks_search(c->store, last->from, pfs_mark_is_later, (uint64_t)ns, &m);
    if (!err)
        err = pfs_marks_at_lsn(c->store, m.before, &before);
    if (err || before.lsn <= last->from || (int64_t)(m.time_ns - before.time_ns) < back_ns)
        return err == PFS_ENOENT ? 0 : err;
    last->from = older.to = m.before;
    last->first_ns = (int64_t)m.time_ns;
    last->set_ns = (int64_t)(m.time_ns - before.time_ns);
    last->exact = false;
    last->perhaps = true;
    older.last_ns = (int64_t)before.time_ns;
    return push(c, &older);
}

/* The last stretch begins with a step of the clock from `from_ns`. Its first mark, if it still
 * exists, tells whether the step is exact. */
static int note_step(struct pfs_clock_steps *c, int64_t from_ns)
{
    struct pfs_clock_stretch *last = &c->v[c->n - 1];
    struct pfs_time_mark m;
    int err;

    last->set_ns = last->first_ns - from_ns;
    if (llabs(last->set_ns) < STEP_NS)
        return 0;
    err = pfs_marks_at_lsn(c->store, last->to, &m);
    if (!err)
        err = pfs_marks_search(c->store, last->from, pfs_mark_is_at, last->from + 1, &m);
    last->exact = !err && m.before == last->from && (int64_t)m.time_ns > last->first_ns;
    return err;
}

/* Load the next older stretch. PFS_ENOENT: there is none. */
static int load(struct pfs_clock_steps *c)
{
    const struct pfs_clock_stretch *newer = c->n ? &c->v[c->n - 1] : NULL;
    const int64_t began_ns = newer ? newer->first_ns : INT64_MAX;
    struct pfs_clock_stretch stretch = {.to = newer ? newer->from : pfs_store_head(c->store)};
    struct pfs_time_mark m;
    int64_t back_ns;
    int err = pfs_marks_at_lsn(c->store, stretch.to, &m);

    if (err)
        return err;
    stretch.from = m.epoch_lsn;
    stretch.first_ns = (int64_t)m.epoch_ns;
    stretch.last_ns = (int64_t)m.time_ns;
    back_ns = stretch.last_ns - began_ns;
    if (newer)
        err = note_step(c, stretch.last_ns);
    if (!err && back_ns >= STEP_NS)
        err = divide(c, stretch.last_ns, back_ns);
    if (!err)
        err = push(c, &stretch);
    if (!err && back_ns >= STEP_NS)
        err = divide(c, began_ns, back_ns);
    return err;
}

/* Load all stretches up to the i-th, and the next older one if it exists: until that is loaded, the
 * i-th may still be divided. */
static int have(struct pfs_clock_steps *c, unsigned i)
{
    int err = 0;

    while (!err && c->n <= i + 1)
        err = load(c);
    return err == PFS_ENOENT && c->n > i ? 0 : err;
}

/* --- where the clock was wrong ---------------------------------------------------------------- */

/* Whether a sum of steps is about zero, compared with the largest error in between. It may be below
 * zero by the time that passed between two marks while the clock was set. */
static bool is_nothing(int64_t sum_ns, int64_t most_ns, bool perhaps)
{
    return sum_ns <= most_ns / 16 && sum_ns >= -most_ns / (perhaps ? 16 : 2);
}

/* The steps between two right stretches add up to rest_ns instead of zero, because some of them
 * aren't exact. Spread rest_ns over those. */
static void share(struct pfs_clock_steps *c, unsigned newer, unsigned older)
{
    const int64_t loose = c->v[older].loose, rest_ns = c->v[older].wrong_ns;

    for (unsigned i = newer + 1; i < older && loose; i++)
        c->v[i].wrong_ns -= rest_ns / loose * c->v[i].loose;
}

/* No older stretch was found up to which the steps add up to zero. Was the clock wrong in all older
 * history? If it was ahead, that history has times after the correction. If it was behind, that
 * history is short compared with the correction. */
static bool was_never_right(const struct pfs_clock_steps *c, unsigned right)
{
    const struct pfs_clock_stretch *oldest = &c->v[c->n - 1];
    int64_t length_ns = 0;

    if (oldest->wrong_ns > 0)
        return oldest->first_ns > c->v[right].first_ns;
    for (unsigned i = right + 1; i < c->n; i++)
        length_ns += c->v[i].last_ns - c->v[i].first_ns;
    return length_ns < -oldest->wrong_ns / 16;
}

/* Add up the steps from a stretch in which the clock was right to the older one where they add up
 * to zero. *back is that one, or the next older stretch if there is none. */
static int add_up(struct pfs_clock_steps *c, unsigned right, unsigned *back)
{
    int64_t sum_ns = 0, most_ns = 0, least_ns = INT64_MAX;
    unsigned loose = 0, idle = 0;
    bool perhaps = false;
    int err = 0;

    *back = right + 1;
    for (unsigned i = right; i < right + STEPS_MAX; i++) {
        const bool ahead = sum_ns > 0;

        err = have(c, i + 1);
        if (err)
            break;
        sum_ns -= c->v[i].set_ns;
        most_ns = llabs(sum_ns) > most_ns ? llabs(sum_ns) : most_ns;
        perhaps |= c->v[i].perhaps;
        loose += !c->v[i].exact;
        c->v[i + 1].wrong_ns = sum_ns;
        c->v[i + 1].loose = loose;
        if (most_ns < STEP_NS)
            return 0;
        if (llabs(sum_ns) < least_ns && is_nothing(sum_ns, most_ns, perhaps)) {
            least_ns = llabs(sum_ns);
            *back = i + 1;
        }
        if (!idle && ahead && sum_ns < 0 && c->v[i].perhaps)
            idle = i + 1;
    }
    if (err && (err != PFS_ENOENT || c->n == right + 1))
        return err;
    if (least_ns < INT64_MAX) {
        share(c, right, *back);
    } else if (idle) { /* the clock was set ahead after a while in which nothing was written */
        *back = idle;
    } else if (err && was_never_right(c, right)) {
        *back = c->n;
    }
    return 0;
}

/* Continue from the last stretch in which the clock is known to have been right to the next such
 * one. */
static int go_on(struct pfs_clock_steps *c)
{
    unsigned back;
    int err = add_up(c, c->n_known - 1, &back);

    if (err)
        return err;
    if (back < c->n)
        c->v[back].wrong_ns = 0;
    c->n_known = back < c->n ? back + 1 : c->n;
    return 0;
}

int pfs_clock_steps_get(struct pfs_clock_steps *c, unsigned i, const struct pfs_clock_stretch **out)
{
    int err = have(c, i);

    if (!err && c->n_known == 0)
        c->n_known = 1;
    while (!err && c->n_known <= i)
        err = go_on(c);
    if (!err)
        *out = &c->v[i];
    return err;
}
