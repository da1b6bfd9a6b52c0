#include "pg/dev/dev_rules.h"

enum pfs_dev_fate pfs_dev_fate_of(const struct pfs_dev_facts *facts)
{
    if (facts->namesake_has_it) /* any other branch that has it is a copy of this one */
        return facts->tie == PFS_DEV_TIED ? PFS_DEV_STAYS : PFS_DEV_IS_CLAIMED;
    if (facts->another_has_it)
        return PFS_DEV_IS_RENAMED;
    if (!facts->has_namesake)
        return facts->tie == PFS_DEV_TIED ? PFS_DEV_IS_ORPHANED : PFS_DEV_STAYS;
    if (facts->tie == PFS_DEV_UNTIED || !facts->goes_by_identity)
        return PFS_DEV_GETS_RECORD;
    return PFS_DEV_IS_SET_ASIDE;
}

int pfs_dev_era_at(const struct pfs_dev_era *eras, size_t n, uint64_t ns)
{
    bool has_first = false;
    int latest = -1;

    for (size_t i = 0; i < n; i++) {
        has_first |= eras[i].is_first;
        if (eras[i].begin_ns <= ns && (latest < 0 || eras[i].begin_ns > eras[latest].begin_ns))
            latest = (int)i;
    }
    if (latest < 0)
        return has_first ? PFS_DEV_BEFORE_ALL : PFS_DEV_NOT_KEPT;
    return eras[latest].end_ns && eras[latest].end_ns <= ns ? PFS_DEV_NOT_KEPT : latest;
}
