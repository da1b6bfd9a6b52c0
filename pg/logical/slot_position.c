#include "pg/logical/slot_position.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"

int pfs_slot_position_load(const struct pfs_pg_cluster *c, struct pfs_slot_position *out)
{
    FILE *f;
    const int err = pfs_pg_read_as_owner(c->data, PFS_PG_POSITION_FILE, &f);

    *out = (struct pfs_slot_position){0};
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    if (fscanf(f, "%" SCNu32 " %" SCNx64 " %" SCNx64 " %63[^\n]", &out->timeline, &out->confirmed,
               &out->commit, out->commit_time) < 3)
        *out = (struct pfs_slot_position){.confirmed = 1, .commit = PFS_LSN_MAX};
    fclose(f);
    return 0;
}

int pfs_slot_position_store(const struct pfs_pg_cluster *c, const struct pfs_slot_position *p)
{
    const struct pfs_path text = pfs_path("%" PRIu32 " %" PRIX64 " %" PRIX64 " %s\n", p->timeline,
                                          p->confirmed, p->commit, p->commit_time);

    return pfs_pg_replace_durably_as_owner(c, PFS_PG_POSITION_FILE, text.s);
}

int pfs_slot_refuse_rewound(pfs_lsn commit)
{
    return pfs_fail(PFS_ECHANGED,
                    "the source has gone back in time: it no longer has the commit at %s, which "
                    "the follower has",
                    pfs_lsn_print(commit).s);
}

/* A slot may be behind, since the source saves it only now and then. The stream then has to repeat
 * the follower's last commit (change_stream.c). */
int pfs_slot_position_check(const struct pfs_slot_position *p, pfs_lsn applied,
                            const struct pfs_slot_facts *slot)
{
    const pfs_lsn accounted = pfs_max64(p->confirmed, applied);

    if (slot->inserted < applied)
        return pfs_slot_refuse_rewound(applied);
    if (!slot->is_usable)
        return pfs_fail(PFS_ESTALE, "its replication slot on the source is lost");
    if (!p->confirmed)
        return 0;
    if (applied < p->commit)
        return pfs_fail(PFS_ESTALE, "its tables don't match the position that it has stored");
    if (slot->timeline != p->timeline && pfs_max64(slot->confirmed, applied) > slot->fork)
        return pfs_fail(PFS_ESTALE, "the source has a new timeline, and its replication slot "
                                    "doesn't continue where the follower is");
    if (slot->confirmed > accounted)
        return pfs_fail(PFS_ESTALE,
                        "its replication slot on the source was moved from %s to %s, and has "
                        "skipped the changes between them",
                        pfs_lsn_print(accounted).s, pfs_lsn_print(slot->confirmed).s);
    return 0;
}
