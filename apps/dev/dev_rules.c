#include "apps/dev/dev_rules.h"

#include <assert.h>

enum pfs_dev_action pfs_dev_action_for(const struct pfs_dev_facts *facts)
{
    assert(facts->same_name_exists || !facts->same_name_has_record);

    /* Any other git branch with the record is a copy of this one. The state lags behind git if a
     * command was killed after it had written the record. */
    if (facts->same_name_has_record)
        return facts->tie == PFS_DEV_TIED ? PFS_DEV_LEAVE : PFS_DEV_MARK_TIED;
    if (facts->other_has_record)
        return PFS_DEV_RENAME;

    if (!facts->same_name_exists && facts->tie == PFS_DEV_UNTIED && facts->tie_failed)
        return PFS_DEV_ORPHAN;
    /* No git branch has the record. A database that the user has named never had one. */
    if (!facts->same_name_exists)
        return facts->tie == PFS_DEV_TIED ? PFS_DEV_ORPHAN : PFS_DEV_LEAVE;
    /* The database is new, or the project goes by names alone. */
    if (facts->tie == PFS_DEV_UNTIED || !facts->goes_by_identity)
        return PFS_DEV_TIE;
    /* Its git branch was deleted, and an unrelated one has taken the name. */
    return PFS_DEV_SET_ASIDE;
}
