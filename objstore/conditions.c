#include "objstore/conditions.h"

#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/parallel.h"

#define UNKNOWN_TRIES 3

struct step {
    const char *text; /* NULL: the end. Each has another length, so a size tells which one it is */
    enum pfs_obj_if cond;
    bool stale; /* use the etag of the version before */
    int want;
};

/* Two sequences of conditional puts. Each uses its own object, so they can run in parallel. */
#define TRIALS 2
static const struct step trials[TRIALS][4] = {
    {
        {"1", PFS_OBJ_IF_ABSENT, false, 0},
        {"22", PFS_OBJ_IF_ABSENT, false, PFS_EEXIST},
    },
    {
        {"1", PFS_OBJ_IF_ABSENT, false, 0},
        {"333", PFS_OBJ_IF_MATCH, false, 0},
        {"4444", PFS_OBJ_IF_MATCH, true, PFS_ECHANGED},
    },
};

struct conditions_check {
    struct pfs_objstore *store;
    const struct pfs_obj_call *call;
    char names[TRIALS][sizeof(PFS_OBJ_SCRATCH) + 32];
};

/* Repeat a put that must not succeed if its outcome is unknown. */
static int put(const struct conditions_check *check, const char *name, const struct step *step,
               const char *etag, struct pfs_obj_info *info)
{
    int err = PFS_EUNKNOWN;

    for (unsigned i = 0; i < UNKNOWN_TRIES && err == PFS_EUNKNOWN; i++)
        err = pfs_obj_put(check->store, check->call, name, step->text, strlen(step->text),
                          step->cond, step->cond == PFS_OBJ_IF_MATCH ? etag : NULL, info);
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

static int run_trial(void *ctx, unsigned i)
{
    const struct conditions_check *check = ctx;
    char old[PFS_OBJ_ETAG_MAX] = "";
    struct pfs_obj_info info = {0};
    int err = 0;

    for (const struct step *step = trials[i]; step->text && !err; step++) {
        struct pfs_obj_info now = {0};

        err = put(check, check->names[i], step, step->stale ? old : info.etag, &now);
        err = judge(check->store, err, step->want);
        if (step->want == 0) {
            memcpy(old, info.etag, sizeof(old));
            info = now;
        }
    }
    return err;
}

int pfs_obj_check_conditions(struct pfs_objstore *store, const struct pfs_obj_call *call)
{
    struct conditions_check check = {.store = store, .call = call};
    const char *names[TRIALS];
    char why[1024];
    int err;

    for (unsigned i = 0; i < TRIALS; i++) {
        snprintf(check.names[i], sizeof(check.names[i]), PFS_OBJ_SCRATCH "%016llx",
                 (unsigned long long)pfs_random_id());
        names[i] = check.names[i];
    }
    err = pfs_parallel(TRIALS, TRIALS, run_trial, &check);
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    (void)!pfs_obj_remove(store, call, names, TRIALS); /* if they stay, they do no harm */
    return err ? pfs_fail(err, "%s", why) : 0;
}
