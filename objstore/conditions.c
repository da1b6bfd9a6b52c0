#include "objstore/conditions.h"

#include <stdio.h>
#include <string.h>

#include "base/backoff.h"

#define UNKNOWN_TRIES 3

/* Each put has another length, so the size alone tells which one a reader sees. */
static const struct {
    const char *text;
    enum pfs_obj_if cond;
    bool stale; /* use the etag of the version before */
    int want;
} steps[] = {
    {"1", PFS_OBJ_IF_ABSENT, false, 0},
    {"22", PFS_OBJ_IF_ABSENT, false, PFS_EEXIST},
    {"333", PFS_OBJ_IF_MATCH, false, 0},
    {"4444", PFS_OBJ_IF_MATCH, true, PFS_ECHANGED},
};

/* Repeat a put that must not succeed if its outcome is unknown. */
static int put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
               unsigned step, const char *etag, struct pfs_obj_info *info)
{
    int err = PFS_EUNKNOWN;

    for (unsigned i = 0; i < UNKNOWN_TRIES && err == PFS_EUNKNOWN; i++)
        err =
            pfs_obj_put(store, call, name, steps[step].text, strlen(steps[step].text),
                        steps[step].cond, steps[step].cond == PFS_OBJ_IF_MATCH ? etag : NULL, info);
    return err;
}

static int refuse(const struct pfs_objstore *store, const char *what)
{
    return pfs_fail(PFS_ENOTSUP,
                    "%s: the store %s, so two writers of a volume could overwrite each other's "
                    "data, and no volume can be written there. One that it holds can be mounted "
                    "with option ro, and backed up to another store",
                    store->url, what);
}

/* Compare the result of a put with the expected one. */
static int judge(const struct pfs_objstore *store, int err, int want)
{
    char what[900];

    if (err == want)
        return 0;
    if (err == 0)
        return refuse(store, "ignores the conditions of writes (If-None-Match, If-Match)");
    if (err == PFS_ECHANGED)
        return refuse(store, "refuses writes whose condition If-Match holds");
    if (err != PFS_ENOTSUP)
        return err;
    snprintf(what, sizeof(what), "has no conditional writes (%s)", pfs_err_message());
    return refuse(store, what);
}

int pfs_obj_check_conditions(struct pfs_objstore *store, const struct pfs_obj_call *call)
{
    char name[sizeof(PFS_OBJ_SCRATCH) + 32], old[PFS_OBJ_ETAG_MAX] = "", why[1024];
    const char *const names[] = {name};
    struct pfs_obj_info info = {0};
    int err = 0;

    snprintf(name, sizeof(name), PFS_OBJ_SCRATCH "%016llx", (unsigned long long)pfs_random_id());
    for (unsigned i = 0; i < sizeof(steps) / sizeof(steps[0]) && !err; i++) {
        struct pfs_obj_info now = {0};

        err = put(store, call, name, i, steps[i].stale ? old : info.etag, &now);
        err = judge(store, err, steps[i].want);
        if (steps[i].want == 0) {
            memcpy(old, info.etag, sizeof(old));
            info = now;
        }
    }
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    (void)!pfs_obj_remove(store, call, names, 1); /* if it stays, it does no harm */
    return err ? pfs_fail(err, "%s", why) : 0;
}
