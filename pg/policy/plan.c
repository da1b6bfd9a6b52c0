#include "pg/policy/plan.h"

#include <assert.h>

struct pfs_pg_plan pfs_pg_plan(const struct pfs_pg_spec *spec, const struct pfs_pg_needs *needs,
                               const struct pfs_pg_plan_facts *f)
{
    const bool copy = spec->role == PFS_PG_COPY, standby = spec->mode == PFS_PG_STANDBY;
    const bool fails_over = needs->fails_over;
    const bool is_alone = copy && !standby && !fails_over;
    const bool stays_standby =
        is_alone && f->is_own_standby && !needs->is_private && !needs->is_delegated;
    const bool detach = is_alone && !stays_standby;
    const bool sandbox = is_alone || needs->is_confined;
    /* A failover gives a copy another branch, so slots count as its own if any copy has made
     * them. */
    const bool has_own_slots =
        f->ran_here || (f->ran_as_copy && fails_over) || (f->keeps & PFS_PG_KEEPS_SLOTS);

    assert(spec->role != PFS_PG_NO_ROLE);
    /* A follower's links were made with its files. */
    if (needs->follows)
        return (struct pfs_pg_plan){.follows = true,
                                    .apart = true,
                                    .may_stand_by = true,
                                    .restores = true,
                                    .listening = PFS_PG_LISTEN_PRIVATE};
    return (struct pfs_pg_plan){
        .resumes_promotion = !standby && !detach && (fails_over || spec->mode == PFS_PG_PROMOTING),
        .resumes_timeline = !standby && !detach,
        .sandbox = sandbox,
        .own_links = copy && !standby,
        .detach = detach,
        .attach = fails_over || (!copy && !standby),
        .drops_slots = copy && !standby && !has_own_slots,
        .installs_slots = !standby,
        .owns_catalogs = !standby,
        .apart = copy,
        .runs_jobs = detach && (f->keeps & PFS_PG_KEEPS_JOBS),
        .may_stand_by = fails_over || stays_standby || (spec->mode != PFS_PG_PRIMARY && !detach),
        .restores = stays_standby,
        .sized = is_alone && !needs->is_private,
        .small = sandbox && needs->is_private,
        .own_port = !fails_over && (copy || standby),
        .listening = needs->is_private     ? PFS_PG_LISTEN_PRIVATE
                     : copy && !fails_over ? PFS_PG_LISTEN_LOOPBACK
                                           : PFS_PG_LISTEN_CONFIGURED,
    };
}
