/* The time that decides when history is dropped: for retention windows and expiry. If the clock
 * leaps ahead, history looks old, and what is deleted then can't be brought back when the clock is
 * corrected. So this time never advances by more than the time for which the volume has been open,
 * whatever the clock says. A clock that is set back only makes things live longer.
 *
 * When the volume is opened, a clock that is a year ahead looks like a year in which it was closed.
 * So a closed volume ages by at most a day, and the rest is a *pause*. The catalog records the
 * pauses, and when the volume was last open: with each change, and otherwise about once a day.
 *
 *     last open       a day later                          opened
 *     ----|---------------|- - - - - - - pause - - - - - - - -|---------->  wall clock
 *
 * - The change that records a pause also postpones all expiry times by its length. So they are
 *   always times of the wall clock, and later ones need no correction.
 * - A retention window leaves pauses out. Those that the catalog has no room for count again.
 * - If the clock is set back to within a pause or the day before it, it was wrong. The pause then
 *   ends there, and expiry times move back.
 *
 * What is created while the clock is behind would expire as soon as the clock is corrected. So when
 * the clock is set ahead again, the expiry of everything that was created since it was set back is
 * postponed. */
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/log.h"
#include "base/timetext.h"
#include "fs/store/marks/clock_steps.h"
#include "fs/volume/volume_impl.h"

/* Tolerated: corrections by some seconds, and a clock that is made to run faster by 1 in 2,000. */
#define SLACK_NS       (60 * PFS_NS_PER_S)
#define SLACK_PART     1000
#define LEAP_LOGGED_NS (3600 * PFS_NS_PER_S)
#define WHILE_OPEN_ID  CLOCK_BOOTTIME /* also counts while the machine sleeps */

#define HOUR_NS         (3600 * PFS_NS_PER_S)
#define CLOSED_MAX_NS   (24 * HOUR_NS)
#define RECORD_EVERY_NS (20 * HOUR_NS) /* so a restart within four hours is never a pause */
#define RETRY_NS        (60 * PFS_NS_PER_S)

static uint64_t open_for_ns(const struct pfs_volume *vol)
{
    return pfs_clock_ns(WHILE_OPEN_ID) - vol->opened_boot_ns;
}

/* The latest time that pfs_volume_now() may return. */
static uint64_t bound(const struct pfs_volume *vol)
{
    const uint64_t open_ns = open_for_ns(vol);

    return vol->opened_wall_ns + open_ns + open_ns / SLACK_PART + SLACK_NS;
}

uint64_t pfs_volume_now(const struct pfs_volume *vol)
{
    const uint64_t wall = pfs_wall_ns(), most = bound(vol);

    return wall < most ? wall : most;
}

void pfs_volume_clock_watch(struct pfs_volume *vol)
{
    const uint64_t wall = pfs_wall_ns(), most = bound(vol);
    const bool leapt = wall > most && wall - most > LEAP_LOGGED_NS;

    if (leapt && !vol->leapt)
        pfs_log_warn("volume",
                     "the clock jumped ahead by %s while the volume was open: history and expiry "
                     "follow the time that really passed; if the clock is now correct, unmount the "
                     "volume and mount it again",
                     pfs_duration_print((wall - most) / PFS_NS_PER_S * PFS_NS_PER_S).s);
    vol->leapt = leapt;
}

/* --- pauses ----------------------------------------------------------------------------------- */

/* Returns its length. */
static uint64_t add_pause(struct pfs_clock_record *clock, uint64_t from_ns, uint64_t to_ns)
{
    if (clock->n_pauses == PFS_PAUSES_MAX)
        memmove(clock->pauses, clock->pauses + 1, --clock->n_pauses * sizeof(*clock->pauses));
    clock->pauses[clock->n_pauses++] = (struct pfs_pause){from_ns, to_ns};
    return to_ns - from_ns;
}

/* Remove what a corrected clock shows to lie in the future, and return its length. A clock that is
 * at any other earlier time, such as 1970, is wrong itself. */
static uint64_t take_pauses_back(struct pfs_clock_record *clock, uint64_t now_ns)
{
    const unsigned n = clock->n_pauses;
    uint64_t sum_ns = 0;
    unsigned i = 0;

    while (i < n && clock->pauses[i].to_ns <= now_ns + PFS_CLOCK_STEP_NS)
        i++;
    if (i == n || now_ns + CLOSED_MAX_NS + SLACK_NS < clock->pauses[i].from_ns)
        return 0;
    for (unsigned k = i; k < n; k++)
        sum_ns += clock->pauses[k].to_ns - clock->pauses[k].from_ns;
    clock->n_pauses = i;
    clock->open_ns = now_ns;
    if (now_ns > clock->pauses[i].from_ns)
        sum_ns -= add_pause(clock, clock->pauses[i].from_ns, now_ns);
    return sum_ns;
}

/* What a change of the catalog would record now. */
struct reading {
    struct pfs_clock_record clock;
    uint64_t now_ns;
    uint64_t last_open_ns; /* when the volume was last known to be open */
    int64_t shift_ns;      /* by how much expiry times move */
};

static struct reading read_clock(const struct pfs_volume *vol, const struct pfs_catalog *c)
{
    const bool is_unchanged = c->generation == vol->opened_generation;
    const uint64_t opened_ns = vol->opened_wall_ns;
    struct reading r = {.clock = c->clock,
                        .now_ns = pfs_volume_now(vol),
                        .last_open_ns = is_unchanged ? vol->last_open_ns : c->clock.open_ns};

    if (is_unchanged && opened_ns > r.last_open_ns + CLOSED_MAX_NS)
        r.shift_ns = (int64_t)add_pause(&r.clock, r.last_open_ns + CLOSED_MAX_NS, opened_ns);
    r.clock.open_ns = pfs_max64(r.last_open_ns, r.now_ns);
    if (r.clock.n_pauses > 0) /* the next pause must begin after this one */
        r.clock.open_ns = pfs_max64(r.clock.open_ns, r.clock.pauses[r.clock.n_pauses - 1].to_ns);
    r.shift_ns -= (int64_t)take_pauses_back(&r.clock, r.now_ns);
    return r;
}

static struct reading read_current(struct pfs_volume *vol)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct reading r = read_clock(vol, c);

    pfs_volume_catalog_put(vol, c);
    return r;
}

static bool is_due(const struct reading *r)
{
    return r->shift_ns != 0 || r->now_ns >= r->last_open_ns + RECORD_EVERY_NS;
}

/* The result stays an expiry time: it is neither 0 nor beyond what the catalog can store. */
static uint64_t shifted(uint64_t expires_ns, int64_t by_ns)
{
    if (by_ns < 0)
        return expires_ns - pfs_min64((uint64_t)-by_ns, expires_ns - 1);
    return pfs_min64(expires_ns + (uint64_t)by_ns, INT64_MAX);
}

/* Move the expiry of everything that was created from from_ns to until_ns. Returns their number. */
static unsigned shift_expiry(struct pfs_catalog *c, uint64_t from_ns, uint64_t until_ns,
                             int64_t by_ns)
{
    unsigned n = 0;

    for (const struct pfs_branch_ref *b = c->branches; b < c->branches + c->n_branches; b++)
        if (b->expires_ns && b->created_ns >= from_ns && b->created_ns <= until_ns) {
            pfs_catalog_edit_branch(c, b->id)->expires_ns = shifted(b->expires_ns, by_ns);
            n++;
        }
    for (const struct pfs_snapshot_ref *s = c->snapshots; s < c->snapshots + c->n_snapshots; s++)
        if (s->expires_ns && s->created_ns >= from_ns && s->created_ns <= until_ns) {
            pfs_catalog_edit_snapshot(c, s->name)->expires_ns = shifted(s->expires_ns, by_ns);
            n++;
        }
    return n;
}

/* A new catalog, or one that a release up to 0.8 has written, has no record. */
static uint64_t last_known_open(const struct pfs_catalog *c)
{
    uint64_t ns = c->clock.open_ns;

    for (unsigned i = 0; !c->clock.open_ns && i < c->n_branches; i++)
        ns = pfs_max64(ns, c->branches[i].created_ns);
    for (unsigned i = 0; !c->clock.open_ns && i < c->n_snapshots; i++)
        ns = pfs_max64(ns, c->snapshots[i].created_ns);
    return ns;
}

/* Without a record, the default branch's last write may show that the volume was open later. */
static void consider_last_write(struct pfs_volume *vol)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    struct pfs_time_mark mark;
    struct pfs_store *store;
    pfs_lsn lsn;

    if (!c->clock.open_ns && read_clock(vol, c).shift_ns > 0 &&
        vol->role->open_marks(vol, pfs_catalog_branch(c, c->default_branch), &store) == 0) {
        if (pfs_marks_lsn_of_time(store, vol->opened_wall_ns, &lsn, &mark) == 0 &&
            pfs_marks_corrected_at_lsn(store, lsn, &mark) == 0)
            vol->last_open_ns = pfs_max64(vol->last_open_ns, mark.time_ns);
        pfs_volume_put(vol, store);
    }
    pfs_volume_catalog_put(vol, c);
}

void pfs_volume_clock_start(struct pfs_volume *vol, struct pfs_catalog *catalog)
{
    struct reading r;

    vol->opened_wall_ns = vol->seen_wall_ns = pfs_wall_ns();
    vol->opened_boot_ns = vol->seen_boot_ns = pfs_clock_ns(WHILE_OPEN_ID);
    vol->opened_generation = catalog->generation;
    vol->last_open_ns = last_known_open(catalog);
    r = read_clock(vol, catalog);
    /* A backup stores a reader's catalog, so the record must fit the expiry times. */
    if (vol->config.role == PFS_AS_READER && r.shift_ns &&
        shift_expiry(catalog, 0, UINT64_MAX, r.shift_ns) > 0) {
        catalog->clock = r.clock;
        vol->last_open_ns = r.clock.open_ns;
    }
}

void pfs_volume_clock_stamp(struct pfs_volume *vol, struct pfs_catalog *draft)
{
    const struct reading r = read_clock(vol, draft);

    draft->clock = r.clock;
    if (r.shift_ns != 0)
        (void)shift_expiry(draft, 0, UINT64_MAX, r.shift_ns);
    if (r.shift_ns > 0)
        pfs_log_info("volume",
                     "the volume was last known to be open at %s. Only a day of the time since "
                     "counts, so history, branches and snapshots expire %s later",
                     pfs_time(r.last_open_ns).s, pfs_rough_span((uint64_t)r.shift_ns).s);
    if (r.shift_ns >= 0)
        return;
    /* If the clock returns to where it was, that must count as a leap. */
    vol->opened_wall_ns = r.now_ns - pfs_min64(open_for_ns(vol), r.now_ns);
    pfs_log_info("volume",
                 "the clock was set back, so the volume wasn't closed for as long as it seemed: "
                 "branches and snapshots expire %s earlier again",
                 pfs_rough_span((uint64_t)-r.shift_ns).s);
}

int pfs_volume_clock_record(struct pfs_volume *vol)
{
    const struct reading r = read_current(vol);
    struct pfs_catalog draft;
    int err;

    if (!vol->role->manages || !is_due(&r))
        return 0;
    err = pfs_volume_edit(vol, &draft);
    if (!err)
        err = pfs_volume_finish(vol, &draft, 0);
    return r.shift_ns ? err : 0;
}

uint64_t pfs_volume_clock_due_in(struct pfs_volume *vol)
{
    const struct reading r = read_current(vol);

    if (is_due(&r))
        return RETRY_NS;
    return pfs_min64(r.last_open_ns + RECORD_EVERY_NS - r.now_ns, RECORD_EVERY_NS);
}

uint64_t pfs_volume_resumed_ns(struct pfs_volume *vol)
{
    const struct reading r = read_current(vol);

    return r.clock.n_pauses ? r.clock.pauses[r.clock.n_pauses - 1].to_ns : 0;
}

uint64_t pfs_volume_time_before(struct pfs_volume *vol, uint64_t span_ns)
{
    const struct reading r = read_current(vol);
    uint64_t ns = r.now_ns - pfs_min64(span_ns, r.now_ns);

    for (unsigned i = r.clock.n_pauses; i-- > 0;) {
        const struct pfs_pause *p = &r.clock.pauses[i];

        if (p->to_ns > ns && p->from_ns < r.now_ns)
            ns -= pfs_min64(p->to_ns - p->from_ns, ns);
    }
    return ns;
}

/* --- a clock that was behind ------------------------------------------------------------------ */

/* Postpone by by_ns the expiry of everything that was created between the moment when the clock was
 * set back and until_ns, both as shown by that clock. */
static int put_off(struct pfs_volume *vol, uint64_t until_ns, uint64_t by_ns)
{
    struct pfs_catalog draft;
    const int err = pfs_volume_edit(vol, &draft);

    if (err)
        return err;
    if (shift_expiry(&draft, vol->set_wall_ns, until_ns, (int64_t)by_ns) == 0)
        return pfs_volume_abort(vol, &draft, 0);
    return pfs_volume_finish(vol, &draft, 0);
}

int pfs_volume_clock_follow(struct pfs_volume *vol)
{
    uint64_t wall, boot, passed, undisturbed;
    int err;

    consider_last_write(vol);
    err = pfs_volume_clock_record(vol);
    if (err)
        return err;
    pthread_mutex_lock(&vol->clock_mu);
    wall = pfs_wall_ns();
    boot = pfs_clock_ns(WHILE_OPEN_ID);
    passed = boot - vol->seen_boot_ns;
    undisturbed = vol->seen_wall_ns + passed;
    if (wall + PFS_CLOCK_STEP_NS < undisturbed) {
        vol->set_wall_ns = wall - pfs_min64(passed, wall);
        vol->set_back_ns = undisturbed - wall;
    } else if (wall > undisturbed + PFS_CLOCK_STEP_NS && vol->set_back_ns) {
        err = put_off(vol, undisturbed, pfs_min64(vol->set_back_ns, wall - undisturbed));
        if (!err)
            vol->set_back_ns = 0;
    }
    if (!err) {
        vol->seen_wall_ns = wall;
        vol->seen_boot_ns = boot;
    }
    pthread_mutex_unlock(&vol->clock_mu);
    return err;
}
