#include "fs/repair/scrub.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/registry/registry_impl.h"
#include "fs/repair/object_check.h"

#define TEXT_MAX 32

bool pfs_scrub_is_due(const struct pfs_scrub *scrub)
{
    return pfs_wall_ns() >= scrub->verified_ns + scrub->every_ns ||
           pfs_problem_exists(scrub->problems, PFS_PROBLEM_DAMAGE, scrub->problems);
}

/* A time that can't be read, or lies in the future, doesn't count. */
static int read_time(struct pfs_scrub *scrub, struct pfs_objstore *store)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_obj_info created;
    struct pfs_buf text;
    uint64_t s = 0;
    int err;

    pfs_buf_init(&text, TEXT_MAX);
    err = pfs_obj_get(store, &call, PFS_OBJECT_VERIFIED, 0, UINT64_MAX, &text, NULL);
    if (!err && text.len > 0) {
        text.data[text.len - 1] = '\0';
        s = strtoull((const char *)text.data, NULL, 10);
    }
    pfs_buf_release(&text);
    if (err == PFS_ECANCELED || err == PFS_EIO)
        return err;
    if (s > 0 && s <= pfs_wall_ns() / PFS_NS_PER_S) {
        scrub->verified_ns = pfs_max64(scrub->verified_ns, s * PFS_NS_PER_S);
        return 0;
    }
    err = pfs_obj_head(store, &call, PFS_OBJECT_VOLUME, &created);
    if (!err)
        scrub->verified_ns = pfs_max64(scrub->verified_ns, created.modified_ns);
    return err == PFS_ENOENT ? 0 : err; /* the pass reports that */
}

static int write_time(struct pfs_scrub *scrub, struct pfs_objstore *store)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char text[TEXT_MAX];
    int len;

    scrub->verified_ns = pfs_wall_ns();
    len = snprintf(text, sizeof(text), "%" PRIu64 "\n", scrub->verified_ns / PFS_NS_PER_S);
    return pfs_obj_put(store, &call, PFS_OBJECT_VERIFIED, text, (size_t)len, PFS_OBJ_ALWAYS, NULL,
                       NULL);
}

static void note_fault(void *ctx, enum pfs_object_fault fault, const char *name, const char *text)
{
    struct pfs_scrub *scrub = ctx;

    if (fault != PFS_OBJECT_MISSING && fault != PFS_OBJECT_DAMAGED)
        return;
    if (!*scrub->faulty)
        snprintf(scrub->faulty, sizeof(scrub->faulty), "%s", name);
    pfs_log_error("remote", "verifying the object %s: %s", name, text);
    pfs_problem_set(scrub->problems, PFS_PROBLEM_DAMAGE, scrub->problems, 0, "%s%s%s",
                    strstr(text, name) ? "" : name, strstr(text, name) ? "" : ": ", text);
}

static int note_version(void *out, const char *name, const struct pfs_obj_info *info)
{
    const uint64_t version =
        *info->etag ? pfs_checksum(info->etag, strlen(info->etag)) : info->modified_ns;

    *(uint64_t *)out = pfs_hash(name, strlen(name), version) | 1;
    return 1;
}

/* It is listed, because a directory reads a whole object for its etag. */
static int version_of(struct pfs_objstore *store, const char *name, uint64_t *out)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    int result;

    *out = 0;
    result = pfs_obj_list(store, &call, name, "", note_version, out);
    return result < 0 ? result : 0;
}

/* Whether the fault of the last pass is still there, without reading layers or journal. An object
 * that is no longer needed is removed soon, which changes its version. */
static int fault_remains(const struct pfs_scrub *scrub, struct pfs_objstore *store, bool *remains)
{
    struct pfs_object_check_result found;
    uint64_t version;
    int err;

    *remains = pfs_wall_ns() < scrub->failed_ns + scrub->every_ns;
    if (!*remains)
        return 0;
    err = version_of(store, scrub->faulty, &version);
    *remains = version == scrub->faulty_version;
    if (err || !*remains || version)
        return err;
    err = pfs_check_objects(store, &(struct pfs_object_check){0}, &found);
    *remains = err || found.missing + found.damaged > 0;
    return err == PFS_ECORRUPT || err == PFS_ENOENT ? 0 : err;
}

static int scrub_store(struct pfs_scrub *scrub, struct pfs_objstore *store)
{
    const struct pfs_object_check how = {
        .read_all = true, .bytes_per_s = scrub->bytes_per_s, .fault = note_fault, .ctx = scrub};
    struct pfs_object_check_result found;
    bool remains;
    int err = read_time(scrub, store); /* another machine may have made a pass meanwhile */

    if (err || !pfs_scrub_is_due(scrub))
        return err;
    err = fault_remains(scrub, store, &remains);
    if (err || remains)
        return err;
    scrub->failed_ns = 0;
    scrub->faulty[0] = '\0';
    err = pfs_check_objects(store, &how, &found);
    if (err == PFS_ECORRUPT || err == PFS_ENOENT)
        note_fault(scrub, PFS_OBJECT_DAMAGED, PFS_OBJECT_ROOT, pfs_err_message());
    else if (err)
        return err;
    if (*scrub->faulty) {
        scrub->failed_ns = pfs_wall_ns();
        return version_of(store, scrub->faulty, &scrub->faulty_version);
    }
    pfs_problem_clear(scrub->problems, PFS_PROBLEM_DAMAGE, scrub->problems);
    pfs_log_info("remote", "%s: all %" PRIu64 " objects are intact", store->url, found.objects);
    return write_time(scrub, store);
}

int pfs_scrub_objects(struct pfs_scrub *scrub, struct pfs_objstore *store)
{
    return pfs_scrub_is_due(scrub) ? scrub_store(scrub, store) : 0;
}

int pfs_scrub_registered(struct pfs_scrub *scrub, struct pfs_registry *registry,
                         const struct pfs_registry_entry *entry)
{
    struct pfs_objstore *store;
    int err;

    if (!pfs_scrub_is_due(scrub))
        return 0;
    err = pfs_place_open(registry, pfs_registry_place(registry, entry).s, false, &store);
    if (err)
        return err;
    err = scrub_store(scrub, store);
    pfs_objstore_close(store);
    return err;
}
