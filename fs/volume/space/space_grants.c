#include "fs/volume/space/space_grants.h"

#include <errno.h>
#include <stdlib.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "base/path.h"
#include "fs/store/sealed.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/space/space_ledger.h"
#include "fs/volume/volume_follow.h"
#include "fs/volume/volume_impl.h"

#define NAME    "granted"
#define MAGIC   "pagefs-granted"
#define VERSION 1
#define LSN_MAX (UINT64_C(1) << 62) /* in a request, so that sums fit JSON's integers */

#define LEAVE_PART 16 /* a volume on a shared disk leaves this part of its own size to others */
#define SIZE_NS    PFS_NS_PER_S /* that size is measured at most so often */
#define DEPTH_MAX  4            /* of its directories: branches/ID/layers/NAME */

struct pfs_space_grants {
    struct pfs_space_grants *next; /* among reserve->grantors */
    struct pfs_volume *vol;
    struct pfs_reserve *reserve;
    const char *dir;
    uint64_t size_bytes, sized_ns;  /* guarded by mu: of the volume's files, and when measured */
    pthread_mutex_t mu;             /* held while a request is decided and saved */
    struct pfs_space_ledger ledger; /* guarded by mu */
    bool unsaved;                   /* guarded by mu: the file has more than is promised */
    atomic_bool is_full;            /* a record was refused, and nothing was granted since */
    bool failed;                    /* guarded by mu: saving has, and that was logged */
};

static bool has_limit(const struct pfs_volume *vol)
{
    return vol->config.role == PFS_AS_OWNER && !vol->config.remote_branches;
}

/* --- the file --------------------------------------------------------------------------------- */

/* Without the file, each writer still says what it holds when it asks the next time. */
static int load(struct pfs_io *io, const char *name, struct pfs_space_ledger *ledger)
{
    const json_t *j;
    json_t *doc;
    int err = pfs_sealed_read(io, name, MAGIC, VERSION, &doc);

    if (err && err != PFS_ENOENT && err != PFS_ENOTDIR)
        pfs_log_warn("volume", "the room granted to writers isn't known: %s", pfs_err_message());
    if (err)
        return 0;
    for (size_t i = 0; !err && (j = json_array_get(json_object_get(doc, "branches"), i)); i++) {
        struct pfs_promise *p;

        err = pfs_space_ledger_get(ledger, (uint32_t)pfs_json_uint(j, "id"),
                                   pfs_json_uint(j, "applied"), &p);
        if (!err)
            p->until = p->saved = pfs_json_uint(j, "until");
    }
    json_decref(doc);
    return err;
}

static int write_file(struct pfs_space_grants *g)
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
static int save(struct pfs_space_grants *g)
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

/* --- the other volumes on the disk ------------------------------------------------------------ */

static int count_one(void *ctx, const char *dir)
{
    struct pfs_reserve *r = ctx;
    struct pfs_space_ledger ledger = {0};
    int err = load(r->parent, pfs_path("%s/" NAME, dir).s, &ledger);

    if (!err)
        err = pfs_disk_accounts_set(&r->promised, dir, pfs_space_ledger_balance(&ledger));
    free(ledger.at);
    return err;
}

int pfs_space_grants_count_all(struct pfs_reserve *reserve)
{
    return reserve->parent->ops->list(reserve->parent, ".", count_one, reserve);
}

/* Forget the promises of volumes whose files were removed. The caller holds promised.mu. */
static void forget_removed(struct pfs_reserve *r)
{
    for (size_t i = r->promised.n; r->parent && i-- > 0;) {
        const char *dir = r->promised.at[i].name;
        struct stat st;

        if (fstatat(pfs_io_posix_dirfd(r->parent), dir, &st, 0) != 0 && errno == ENOENT)
            (void)!pfs_disk_accounts_set(&r->promised, dir, (struct pfs_disk_balance){0});
    }
}

/* Tell the others what is promised here. The caller holds mu and promised.mu. */
static int declare(struct pfs_space_grants *g)
{
    return pfs_disk_accounts_set(&g->reserve->promised, g->dir,
                                 pfs_space_ledger_balance(&g->ledger));
}

static int lock_and_declare(struct pfs_space_grants *g)
{
    int err;

    pthread_mutex_lock(&g->reserve->promised.mu);
    err = declare(g);
    pthread_mutex_unlock(&g->reserve->promised.mu);
    return err;
}

struct walk {
    struct pfs_io *io;
    const char *dir;
    unsigned depth;
    uint64_t bytes;
};

static int add_size(void *ctx, const char *name)
{
    struct walk *w = ctx;
    const struct pfs_path path = pfs_path("%s/%s", w->dir, name);
    struct walk below = {w->io, path.s, w->depth + 1, 0};
    struct stat st;

    if (pfs_beneath_stat(pfs_io_posix_dirfd(w->io), path.s, &st) != 0)
        return 0;
    if (S_ISDIR(st.st_mode) && below.depth < DEPTH_MAX)
        (void)!w->io->ops->list(w->io, path.s, add_size, &below);
    w->bytes += below.bytes + (uint64_t)st.st_blocks * 512;
    return 0;
}

/* How much free space this volume leaves to other volumes. That matters only when space is low, so
 * the volume's files are measured only then. The caller holds mu. */
static uint64_t left_to_others(struct pfs_space_grants *g)
{
    struct walk w = {.io = g->vol->io, .dir = "."};
    uint64_t have, total;

    if (!g->reserve->parent || !has_limit(g->vol) || w.io->ops->space(w.io, &have, &total) ||
        have > total / 4 + pfs_reserve_bytes(total))
        return 0;
    if (!g->sized_ns || pfs_mono_ns() - g->sized_ns >= SIZE_NS) {
        (void)!w.io->ops->list(w.io, w.dir, add_size, &w);
        g->size_bytes = w.bytes;
        g->sized_ns = pfs_mono_ns();
    }
    return g->size_bytes / LEAVE_PART;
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
static void update(struct pfs_space_grants *g, bool all)
{
    const uint64_t before = pfs_space_ledger_balance(&g->ledger).bytes;

    for (size_t i = 0; i < g->ledger.n; i++) {
        struct pfs_promise *p = &g->ledger.at[i];

        if (!exists(g->vol, p->branch))
            p->until = 0;
        else if (all || p->applied < p->committed)
            p->applied = pfs_max64(p->applied, pfs_volume_applied(g->vol, p->branch));
    }
    pfs_space_ledger_tidy(&g->ledger);
    g->unsaved |= pfs_space_ledger_balance(&g->ledger).bytes < before;
}

/* Stop counting the journal that has been applied since the last request. It is on the disk now, so
 * it would count twice. The caller holds mu. */
static void settle(struct pfs_space_grants *g)
{
    update(g, true);
    (void)lock_and_declare(g); /* an account that shrinks needs no memory */
}

/* The writers of the other volumes may not ask again for a long time, or ever. A volume that is
 * busy with a request is waited for: that request may settle only a part of its account, or none.
 * The caller doesn't hold mu. */
static void settle_neighbours(struct pfs_space_grants *g)
{
    pthread_mutex_lock(&g->reserve->grantors_mu);
    for (struct pfs_space_grants *other = g->reserve->grantors; other; other = other->next) {
        if (other == g)
            continue;
        pthread_mutex_lock(&other->mu);
        settle(other);
        pthread_mutex_unlock(&other->mu);
    }
    pthread_mutex_unlock(&g->reserve->grantors_mu);
}

/* Set the sizes of the disk, as if nothing were promised, and check what others have promised. The
 * caller holds mu and promised.mu. */
static void measure(struct pfs_space_grants *g, uint64_t leave_bytes, struct pfs_space *out)
{
    struct pfs_io *io = g->vol->io;

    g->ledger.elsewhere = pfs_disk_accounts_others(&g->reserve->promised, g->dir);
    *out = (struct pfs_space){.until = PFS_LSN_MAX};
    if (g->vol->config.remote_branches || io->ops->space(io, &out->free_bytes, &out->total_bytes))
        out->total_bytes = out->free_bytes = out->available_bytes = PFS_SPACE_UNLIMITED;
    else
        out->available_bytes = pfs_min64(pfs_reserve_available(g->reserve, io), out->free_bytes);
    out->available_bytes -= pfs_min64(out->available_bytes, leave_bytes);
}

/* Volumes decide one at a time, so that no two of them promise the same space. The caller holds
 * mu. */
static int decide(struct pfs_space_grants *g, struct pfs_promise *p,
                  const struct pfs_space_request *request, bool thorough, struct pfs_space *out)
{
    const uint64_t leave_bytes = left_to_others(g) + pfs_branch_headroom(g->vol, p->branch);
    int err;

    pthread_mutex_lock(&g->reserve->promised.mu);
    if (thorough)
        forget_removed(g->reserve);
    measure(g, leave_bytes, out);
    pfs_space_ledger_offer(&g->ledger, p, request, out->available_bytes, out);
    out->available_bytes = pfs_space_ledger_left(&g->ledger, p->branch, out->available_bytes);
    pfs_space_ledger_note(p, request, out->until);
    err = declare(g);
    pthread_mutex_unlock(&g->reserve->promised.mu);
    return err;
}

/* The caller holds mu. */
static int grant(struct pfs_space_grants *g, uint32_t branch,
                 const struct pfs_space_request *request, bool thorough, struct pfs_space *out)
{
    struct pfs_followed_lsns lsns;
    struct pfs_promise *p;
    int err;

    update(g, thorough);
    err = pfs_space_ledger_get(&g->ledger, branch, 0, &p);
    if (err)
        return err;
    if (pfs_volume_followed(g->vol, branch, &lsns) == 0)
        p->applied = pfs_max64(p->applied, lsns.applied);
    else if (!p->applied)
        p->applied = request->since;
    err = decide(g, p, request, thorough, out);
    if (err)
        return err;
    g->unsaved |= p->until < p->saved;
    if (out->until > pfs_max64(request->head, p->saved) && (err = save(g)) != 0) {
        /* After any other error the writer waits: Postgres panics on ENOSPC. */
        out->until = pfs_max64(request->head, p->saved);
        out->full = err == PFS_ENOSPC && request->head + request->needs_bytes > out->until;
    }
    if (out->until > pfs_max64(request->head, request->holds))
        g->is_full = false;
    if (out->until > request->head + request->needs_bytes)
        p->reclaim_ticket = 0;
    return 0;
}

/* The waiting writer relies on it that backlogs shrink, but that of a writer that has died may only
 * arrive when somebody asks for it. */
static void apply_backlog(struct pfs_space_grants *g, uint32_t except)
{
    struct pfs_promise *p, lagging = {0};

    pthread_mutex_lock(&g->mu);
    if ((p = pfs_space_ledger_lagging(&g->ledger, except)) != NULL)
        lagging = *p;
    pthread_mutex_unlock(&g->mu);
    if (!p || pfs_volume_reach(g->vol, lagging.branch, lagging.committed) == 0)
        return;
    pthread_mutex_lock(&g->mu);
    if (pfs_space_ledger_get(&g->ledger, lagging.branch, 0, &p) == 0)
        p->committed = 0; /* it stays counted, but nobody waits for it */
    pthread_mutex_unlock(&g->mu);
}

static void free_space(struct pfs_space_grants *g, uint32_t branch)
{
    struct pfs_store *store;

    if (pfs_mirror_borrow(g->vol, branch, NULL, &store) == 0 && store) {
        pfs_store_free_space(store);
        pfs_mirror_borrow_end(g->vol, store);
    }
    if (!g->is_full || !g->reserve->parent) /* any merge on the disk may have taken the space */
        (void)pfs_reserve_claim(g->reserve);
}

/* Whether the writer of a record that doesn't fit should wait while space is reclaimed. The caller
 * holds mu. */
static bool awaits_reclaim(struct pfs_space_grants *g, uint32_t branch)
{
    struct pfs_promise *p;

    return pfs_space_ledger_get(&g->ledger, branch, 0, &p) == 0 &&
           pfs_reclaim_may_help(g->vol, branch, &p->reclaim_ticket);
}

uint64_t pfs_space_grants_unpromised(struct pfs_volume *vol, uint64_t volume_bytes)
{
    struct pfs_reserve *reserve = pfs_volume_dir_reserve(vol->config.volume_dir);
    const uint64_t available = pfs_reserve_available(reserve, vol->io);
    struct pfs_space_ledger all = {0};
    uint64_t left;

    pthread_mutex_lock(&reserve->promised.mu);
    all.elsewhere = pfs_disk_accounts_others(&reserve->promised, "");
    pthread_mutex_unlock(&reserve->promised.mu);
    left = has_limit(vol) ? pfs_space_ledger_left(&all, 0, available) : available;
    return left - pfs_min64(left, reserve->parent ? volume_bytes / LEAVE_PART : 0);
}

static void get_sizes(struct pfs_space_grants *g, uint32_t branch, struct pfs_space *out)
{
    uint64_t leave_bytes;

    pthread_mutex_lock(&g->mu);
    update(g, false);
    leave_bytes = left_to_others(g);
    if (!g->vol->config.remote_branches) /* otherwise space is unlimited */
        leave_bytes += pfs_branch_headroom(g->vol, branch);
    pthread_mutex_lock(&g->reserve->promised.mu);
    measure(g, leave_bytes, out);
    pthread_mutex_unlock(&g->reserve->promised.mu);
    out->available_bytes = pfs_space_ledger_left(&g->ledger, branch, out->available_bytes);
    pthread_mutex_unlock(&g->mu);
    pfs_quota_limit_space(g->vol, branch, out);
}

int pfs_space_grants_ask(struct pfs_space_grants *g, uint32_t branch,
                         const struct pfs_space_request *request, struct pfs_space *out)
{
    int err;

    if (g->reserve->scarce) /* df and fallocate go by the sizes in the answer */
        settle_neighbours(g);
    if (!request->head || !has_limit(g->vol)) {
        get_sizes(g, branch, out);
        return 0;
    }
    if (pfs_max64(request->since, pfs_max64(request->head, request->holds)) > LSN_MAX)
        return pfs_fail(PFS_EINVAL, "a request for room at an impossible LSN");
    if (!exists(g->vol, branch))
        return pfs_fail(PFS_ENOENT, "the volume has no branch with number %u", branch);
    /* A backlog that is applied just after space was freed takes twice its size until it is
     * flushed. So the disk is full only if it was so both before and after freeing, and not
     * while removed files are still open. */
    for (bool thorough = false, was_full = false;; thorough = true, was_full = out->full) {
        const bool is_freeing = pfs_reserve_is_freeing(g->reserve);

        pthread_mutex_lock(&g->mu);
        err = grant(g, branch, request, thorough, out);
        if (!err && is_freeing)
            out->full = false;
        if (!err && was_full && out->full) {
            g->is_full = true;
            out->full = !awaits_reclaim(g, branch);
        }
        pthread_mutex_unlock(&g->mu);
        if (err || request->head + request->needs_bytes <= out->until ||
            (thorough && (was_full || !out->full)))
            return err;
        apply_backlog(g, branch);
        free_space(g, branch);
        settle_neighbours(g);
    }
}

/* --- the object ------------------------------------------------------------------------------- */

static void join_grantors(struct pfs_space_grants *g)
{
    pthread_mutex_lock(&g->reserve->grantors_mu);
    g->next = g->reserve->grantors;
    g->reserve->grantors = g;
    pthread_mutex_unlock(&g->reserve->grantors_mu);
}

static void leave_grantors(struct pfs_space_grants *g)
{
    struct pfs_space_grants **link = &g->reserve->grantors;

    pthread_mutex_lock(&g->reserve->grantors_mu);
    while (*link != g)
        link = &(*link)->next;
    *link = g->next;
    pthread_mutex_unlock(&g->reserve->grantors_mu);
}

static void release(struct pfs_space_grants *g)
{
    pthread_mutex_destroy(&g->mu);
    free(g->ledger.at);
    free(g);
}

int pfs_space_grants_create(struct pfs_volume *vol, struct pfs_space_grants **out)
{
    struct pfs_space_grants *g = calloc(1, sizeof(*g));
    int err;

    if (!g)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    g->vol = vol;
    g->reserve = pfs_volume_dir_reserve(vol->config.volume_dir);
    g->dir = pfs_volume_dir_path(vol->config.volume_dir);
    pthread_mutex_init(&g->mu, NULL);
    err = has_limit(vol) ? load(vol->io, NAME, &g->ledger) : 0;
    if (!err) {
        update(g, true);
        err = lock_and_declare(g);
    }
    if (err) {
        release(g);
        return err;
    }
    join_grantors(g);
    *out = g;
    return 0;
}

void pfs_space_grants_destroy(struct pfs_space_grants *g)
{
    if (!g)
        return;
    leave_grantors(g);
    settle(g); /* nobody can while the volume is closed */
    if (g->unsaved)
        (void)save(g);
    release(g);
}
