#include "fs/volume/room_grants.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/store/reserve.h"
#include "fs/store/sealed.h"
#include "fs/volume/room_ledger.h"
#include "fs/volume/volume_follow.h"
#include "fs/volume/volume_impl.h"

#define NAME    "granted"
#define MAGIC   "pagefs-granted"
#define VERSION 1
#define LSN_MAX (UINT64_C(1) << 62) /* in a request, so that sums fit JSON's integers */

struct pfs_room_grants {
    struct pfs_volume *vol;
    pthread_mutex_t mu;            /* held while a request is decided and saved; outermost lock */
    struct pfs_room_ledger ledger; /* guarded by mu */
    bool unsaved;                  /* guarded by mu: the file has more than is promised */
    bool failed;                   /* guarded by mu: saving has, and that was logged */
};

static bool has_limit(const struct pfs_volume *vol)
{
    return vol->config.role == PFS_AS_OWNER && !vol->config.remote_branches;
}

/* --- the file --------------------------------------------------------------------------------- */

/* Without the file, each writer still says what it holds when it asks the next time. */
static int load(struct pfs_room_grants *g)
{
    const json_t *j;
    json_t *doc;
    int err = pfs_sealed_read(g->vol->io, NAME, MAGIC, VERSION, &doc);

    if (err && err != PFS_ENOENT)
        pfs_log_warn("volume", "the room granted to writers isn't known: %s", pfs_err_message());
    if (err)
        return 0;
    for (size_t i = 0; !err && (j = json_array_get(json_object_get(doc, "branches"), i)); i++) {
        struct pfs_promise *p;

        err = pfs_room_ledger_get(&g->ledger, (uint32_t)pfs_json_uint(j, "id"),
                                  pfs_json_uint(j, "applied"), &p);
        if (!err)
            p->until = p->saved = pfs_json_uint(j, "until");
    }
    json_decref(doc);
    return err;
}

static int write_file(struct pfs_room_grants *g)
{
    json_t *list = json_array(), *doc;
    int err = 0;

    for (size_t i = 0; i < g->ledger.n && !err; i++) {
        const struct pfs_promise *p = &g->ledger.at[i];

        err = json_array_append_new(list, json_pack("{s:I, s:I, s:I}", "id", (json_int_t)p->branch,
                                                    "applied", (json_int_t)p->applied, "until",
                                                    (json_int_t)p->until));
    }
    doc = json_pack("{s:o}", "branches", list);
    err = err || !doc ? pfs_fail(PFS_ENOMEM, "out of memory")
                      : pfs_sealed_write(g->vol->io, ".", NAME, MAGIC, VERSION, doc);
    json_decref(doc);
    return err;
}

/* Put the promises on disk. The caller holds mu. */
static int save(struct pfs_room_grants *g)
{
    const int err = write_file(g);

    if (err && !g->failed)
        pfs_log_error("volume", "no more room can be granted to writers: %s", pfs_err_message());
    for (size_t i = 0; i < g->ledger.n; i++) { /* after an error, either file may be there */
        struct pfs_promise *p = &g->ledger.at[i];

        p->saved = err ? pfs_min64(p->saved, p->until) : p->until;
    }
    g->failed = g->unsaved = err != 0;
    return err;
}

/* --- requests --------------------------------------------------------------------------------- */

static bool exists(struct pfs_volume *vol, uint32_t branch)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, branch);
    const bool yes = ref && *ref->name;

    pfs_volume_catalog_put(vol, c);
    return yes;
}

/* Find out how far branches are applied: those that are known to be behind, or all. If that fails,
 * more stays counted than is necessary. The caller holds mu. */
static void update(struct pfs_room_grants *g, bool all)
{
    for (size_t i = 0; i < g->ledger.n; i++) {
        struct pfs_promise *p = &g->ledger.at[i];
        struct pfs_followed_lsns lsns;

        if (!exists(g->vol, p->branch))
            p->until = 0;
        else if ((all || p->applied < p->committed) &&
                 pfs_volume_followed(g->vol, p->branch, &lsns) == 0)
            p->applied = pfs_max64(p->applied, lsns.applied);
    }
    pfs_room_ledger_tidy(&g->ledger);
}

/* Set the sizes of the disk, as if nothing were promised. */
static void measure(struct pfs_volume *vol, struct pfs_room *out)
{
    *out = (struct pfs_room){.until = PFS_LSN_MAX};
    if (vol->config.remote_branches ||
        vol->io->ops->space(vol->io, &out->free_bytes, &out->total_bytes))
        out->total_bytes = out->free_bytes = out->room_bytes = PFS_ROOM_UNLIMITED;
    else
        out->room_bytes =
            pfs_min64(pfs_reserve_room(pfs_volume_dir_reserve(vol->config.volume_dir), vol->io),
                      out->free_bytes);
}

/* The caller holds mu. */
static int grant(struct pfs_room_grants *g, uint32_t branch, const struct pfs_room_request *request,
                 bool thorough, struct pfs_room *out)
{
    struct pfs_followed_lsns lsns;
    struct pfs_promise *p;
    int err;

    update(g, thorough);
    err = pfs_room_ledger_get(&g->ledger, branch, 0, &p);
    if (err)
        return err;
    if (pfs_volume_followed(g->vol, branch, &lsns) == 0)
        p->applied = pfs_max64(p->applied, lsns.applied);
    else if (!p->applied)
        p->applied = request->since;
    measure(g->vol, out);
    pfs_room_ledger_offer(&g->ledger, p, request, out->room_bytes, out);
    out->room_bytes = pfs_room_ledger_left(&g->ledger, branch, out->room_bytes);
    pfs_room_ledger_note(p, request, out->until);
    g->unsaved |= p->until < p->saved;
    if (out->until > pfs_max64(request->head, p->saved) && (err = save(g)) != 0) {
        /* After any other error the writer waits: Postgres panics on ENOSPC. */
        out->until = pfs_max64(request->head, p->saved);
        out->full = err == PFS_ENOSPC && request->head + request->needs_bytes > out->until;
    }
    return 0;
}

/* The waiting writer relies on it that backlogs shrink, but that of a writer that has died may only
 * arrive when somebody asks for it. */
static void apply_backlog(struct pfs_room_grants *g, uint32_t except)
{
    struct pfs_promise *p, lagging = {0};

    pthread_mutex_lock(&g->mu);
    if ((p = pfs_room_ledger_lagging(&g->ledger, except)) != NULL)
        lagging = *p;
    pthread_mutex_unlock(&g->mu);
    if (!p || pfs_volume_reach(g->vol, lagging.branch, lagging.committed) == 0)
        return;
    pthread_mutex_lock(&g->mu);
    if (pfs_room_ledger_get(&g->ledger, lagging.branch, 0, &p) == 0)
        p->committed = 0; /* it stays counted, but nobody waits for it */
    pthread_mutex_unlock(&g->mu);
}

static void free_space(struct pfs_volume *vol, uint32_t branch)
{
    struct pfs_store *store;

    if (pfs_mirror_look(vol, branch, NULL, &store) == 0 && store) {
        pfs_store_free_space(store);
        pfs_mirror_look_end(vol, store);
    } else { /* merges of other branches may have taken the room */
        (void)pfs_reserve_claim(pfs_volume_dir_reserve(vol->config.volume_dir));
    }
}

static void look(struct pfs_room_grants *g, uint32_t branch, struct pfs_room *out)
{
    pthread_mutex_lock(&g->mu);
    update(g, false);
    measure(g->vol, out);
    out->room_bytes = pfs_room_ledger_left(&g->ledger, branch, out->room_bytes);
    pthread_mutex_unlock(&g->mu);
    pfs_quota_limit_room(g->vol, branch, out);
}

int pfs_room_grants_ask(struct pfs_room_grants *g, uint32_t branch,
                        const struct pfs_room_request *request, struct pfs_room *out)
{
    int err;

    if (!request->head || !has_limit(g->vol)) {
        look(g, branch, out);
        return 0;
    }
    if (pfs_max64(request->since, pfs_max64(request->head, request->holds)) > LSN_MAX)
        return pfs_fail(PFS_EINVAL, "a request for room at an impossible LSN");
    if (!exists(g->vol, branch))
        return pfs_fail(PFS_ENOENT, "the volume has no branch with number %u", branch);
    for (bool thorough = false;; thorough = true) {
        pthread_mutex_lock(&g->mu);
        err = grant(g, branch, request, thorough, out);
        pthread_mutex_unlock(&g->mu);
        if (err || thorough || request->head + request->needs_bytes <= out->until)
            return err;
        apply_backlog(g, branch);
        free_space(g->vol, branch);
    }
}

/* --- the object ------------------------------------------------------------------------------- */

int pfs_room_grants_create(struct pfs_volume *vol, struct pfs_room_grants **out)
{
    struct pfs_room_grants *g = calloc(1, sizeof(*g));
    int err;

    if (!g)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    g->vol = vol;
    pthread_mutex_init(&g->mu, NULL);
    err = has_limit(vol) ? load(g) : 0;
    if (err) {
        pfs_room_grants_destroy(g);
        return err;
    }
    update(g, true);
    *out = g;
    return 0;
}

void pfs_room_grants_destroy(struct pfs_room_grants *g)
{
    if (!g)
        return;
    if (g->unsaved)
        (void)save(g);
    pthread_mutex_destroy(&g->mu);
    free(g->ledger.at);
    free(g);
}
