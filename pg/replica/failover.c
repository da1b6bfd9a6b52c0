#include "pg/replica/failover.h"

#include "base/err.h"

static enum pfs_failover_action as_primary(const struct pfs_failover_facts *f)
{
    if (f->server == PFS_SERVER_NONE)
        return PFS_FAILOVER_START;
    return f->server == PFS_SERVER_PRIMARY ? PFS_FAILOVER_WAIT : PFS_FAILOVER_PROMOTE;
}

static enum pfs_failover_action as_standby(const struct pfs_failover_facts *f)
{
    if (f->server == PFS_SERVER_PRIMARY) /* promoted by hand */
        return PFS_FAILOVER_DROP;
    if (f->vacant)
        return f->server == PFS_SERVER_STANDBY ? PFS_FAILOVER_SUCCEED : PFS_FAILOVER_DROP;
    return f->written ? PFS_FAILOVER_FOLLOW : PFS_FAILOVER_WAIT;
}

enum pfs_failover_action pfs_failover_choose(const struct pfs_failover_facts *f)
{
    if (!f->own && f->vacant)
        return PFS_FAILOVER_TAKE;
    if (!f->own)
        return f->written && f->warm ? PFS_FAILOVER_COPY : PFS_FAILOVER_WAIT;
    if (f->lost)
        return PFS_FAILOVER_DROP;
    if (f->own == f->named)
        return f->sealed ? PFS_FAILOVER_RESUME : as_primary(f);
    return f->replica ? as_standby(f) : PFS_FAILOVER_DROP;
}

enum pfs_succession_step pfs_succession_next(enum pfs_succession_step step, int err, bool sealed)
{
    if (step == PFS_SUCCESSION_RENAME && err == PFS_ENOENT)
        return PFS_SUCCESSION_UNSEAL;
    if (err)
        return PFS_SUCCESSION_END;
    switch (step) {
    case PFS_SUCCESSION_FENCE:
        return sealed ? PFS_SUCCESSION_RENAME : PFS_SUCCESSION_CATCH_UP;
    case PFS_SUCCESSION_CATCH_UP:
        return PFS_SUCCESSION_SEAL;
    case PFS_SUCCESSION_SEAL:
        return PFS_SUCCESSION_RENAME;
    default:
        return PFS_SUCCESSION_END;
    }
}
