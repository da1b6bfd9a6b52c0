/* The marks of deleted volumes: objects deleted/UUID.DELETED_NS in the registry's store. The store
 * reports a mark's age by its own clock, so no wrong clock of a pageserver can bring a purge
 * forward. If the list is lost, the marks also show which volumes were deleted. */
#include "fs/registry/registry_impl.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/human_text.h"

#define SLACK_NS (60 * PFS_NS_PER_S) /* clocks may differ this much without any delay */

static struct pfs_path marks_of(const uint8_t uuid[16])
{
    char text[PFS_UUID_TEXT];

    pfs_uuid_print(uuid, text);
    return pfs_path("deleted/%s.", text);
}

static struct pfs_path mark_of(const struct pfs_registry_entry *e)
{
    return pfs_path("%s%" PRIu64, marks_of(e->uuid).s, e->deleted_ns);
}

int pfs_deletion_mark(struct pfs_registry *r, const struct pfs_registry_entry *e)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    const int err =
        pfs_obj_put(r->store, &call, mark_of(e).s, "\n", 1, PFS_OBJ_IF_ABSENT, NULL, NULL);

    return err == PFS_EEXIST ? 0 : err;
}

int pfs_deletion_unmark(struct pfs_registry *r, const struct pfs_registry_entry *e)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    const struct pfs_path mark = mark_of(e);

    return pfs_obj_remove(r->store, &call, (const char *const[]){mark.s}, 1);
}

static int note_time(void *deleted_ns, const char *name, const struct pfs_obj_info *info)
{
    (void)info;
    *(uint64_t *)deleted_ns = pfs_min64(strtoull(strrchr(name, '.') + 1, NULL, 10), INT64_MAX);
    return 0;
}

int pfs_deletion_find(struct pfs_registry *r, const uint8_t uuid[16], uint64_t *deleted_ns)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};

    *deleted_ns = 0;
    return pfs_obj_list(r->store, &call, marks_of(uuid).s, "", note_time, deleted_ns);
}

int pfs_deletion_check_age(struct pfs_registry *r, const struct pfs_registry_entry *e)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_obj_info info;
    uint64_t age_ns = 0;
    int err;

    if (e->purge_ns <= e->deleted_ns + SLACK_NS)
        return 0;
    err = pfs_obj_head(r->store, &call, mark_of(e).s, &info);
    if (!err && info.modified_ns)
        age_ns = pfs_max64(pfs_wall_ns(), info.modified_ns) - info.modified_ns;
    if (err == PFS_ENOENT) /* its time begins anew */
        err = pfs_deletion_mark(r, e);
    if (err || age_ns + SLACK_NS >= e->purge_ns - e->deleted_ns)
        return err;
    return pfs_fail(PFS_EAGAIN,
                    "according to the store, it was deleted only %s ago; check the clocks of the "
                    "pageservers",
                    pfs_rough_span(age_ns).s);
}
