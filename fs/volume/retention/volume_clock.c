/* The time that decides when history is dropped: for retention windows and expiry. If the clock
 * leaps ahead, history looks old, and what is deleted then can't be brought back when the clock is
 * corrected. So this time never advances by more than the time for which the volume has been open,
 * whatever the clock says. A clock that is set back only makes things live longer. When the volume
 * is opened, the clock is believed, because the volume may have been closed for years.
 *
 * What is created while the clock is behind would expire as soon as the clock is corrected. So when
 * the clock is set ahead again, the expiry of everything that was created since it was set back is
 * postponed. */
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/timetext.h"
#include "fs/store/marks/clock_steps.h"
#include "fs/volume/volume_impl.h"

/* Tolerated: corrections by some seconds, and a clock that is made to run faster by 1 in 2,000. */
#define SLACK_NS       (60 * PFS_NS_PER_S)
#define SLACK_PART     1000
#define LEAP_LOGGED_NS (3600 * PFS_NS_PER_S)
#define WHILE_OPEN_ID  CLOCK_BOOTTIME /* also counts while the machine sleeps */

void pfs_volume_clock_start(struct pfs_volume *vol)
{
    vol->opened_wall_ns = vol->seen_wall_ns = pfs_wall_ns();
    vol->opened_boot_ns = vol->seen_boot_ns = pfs_clock_ns(WHILE_OPEN_ID);
}

/* The latest time that pfs_volume_now() may return. */
static uint64_t bound(const struct pfs_volume *vol)
{
    const uint64_t open_ns = pfs_clock_ns(WHILE_OPEN_ID) - vol->opened_boot_ns;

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

/* --- expiry ----------------------------------------------------------------------------------- */

/* Postpone by by_ns the expiry of everything that was created between the moment when the clock was
 * set back and until_ns, both as shown by that clock. */
static int put_off(struct pfs_volume *vol, uint64_t until_ns, uint64_t by_ns)
{
    struct pfs_catalog draft;
    unsigned n = 0;
    int err = pfs_volume_edit(vol, &draft);

    if (err)
        return err;
    for (unsigned i = 0; i < draft.n_branches; i++) {
        const struct pfs_branch_ref *ref = &draft.branches[i];

        if (ref->expires_ns && ref->created_ns >= vol->set_wall_ns && ref->created_ns <= until_ns) {
            pfs_catalog_edit_branch(&draft, ref->id)->expires_ns += by_ns;
            n++;
        }
    }
    for (unsigned i = 0; i < draft.n_snapshots; i++) {
        const struct pfs_snapshot_ref *ref = &draft.snapshots[i];

        if (ref->expires_ns && ref->created_ns >= vol->set_wall_ns && ref->created_ns <= until_ns) {
            pfs_catalog_edit_snapshot(&draft, ref->name)->expires_ns += by_ns;
            n++;
        }
    }
    return n ? pfs_volume_finish(vol, &draft, 0) : pfs_volume_abort(vol, &draft, 0);
}

int pfs_volume_clock_follow(struct pfs_volume *vol)
{
    uint64_t wall, boot, passed, undisturbed;
    int err = 0;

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
