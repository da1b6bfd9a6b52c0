#include "fs/publish/publish.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/publish/publish_impl.h"

#define INTERVAL_NS (5 * PFS_NS_PER_S)
#define PATIENCE_NS (20 * PFS_NS_PER_S) /* without progress; then a failure is reported */
#define LAG_ROUNDS  4                   /* at least so many rounds begin within max_lag_ns */

/* --- branches --------------------------------------------------------------------------------- */

struct pub_branch *pfs_pub_branches(struct pfs_publisher *p)
{
    struct pub_branch *first;

    pthread_mutex_lock(&p->mu);
    first = p->branches;
    pthread_mutex_unlock(&p->mu);
    return first;
}

struct pub_branch *pfs_pub_branch(struct pfs_publisher *p, uint32_t id)
{
    struct pub_branch *b;

    pthread_mutex_lock(&p->mu);
    for (b = p->by_id[id % PUB_BUCKETS]; b && b->id != id; b = b->next_in_bucket)
        continue;
    if (!b && (b = calloc(1, sizeof(*b))) != NULL) {
        b->id = id;
        pthread_mutex_init(&b->layers_mu, NULL);
        pfs_pub_tail_init(&b->tail);
        b->next = p->branches;
        p->branches = b;
        b->next_in_bucket = p->by_id[id % PUB_BUCKETS];
        p->by_id[id % PUB_BUCKETS] = b;
    }
    pthread_mutex_unlock(&p->mu);
    return b;
}

/* Add a branch as described by the root. */
static int take_branch(struct pfs_publisher *p, const struct pfs_root_branch *ref)
{
    struct pub_branch *b = pfs_pub_branch(p, ref->id);

    if (!b || pfs_array_grow(&b->pieces, 0, ref->n_pieces, sizeof(*b->pieces)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    strcpy(b->sent.tag, ref->manifest);
    b->sent.flushed = ref->flushed;
    b->n_pieces = ref->n_pieces;
    if (ref->n_pieces)
        memcpy(b->pieces, ref->pieces, ref->n_pieces * sizeof(*b->pieces));
    b->end = b->journal = pfs_root_branch_end(ref);
    b->generation = ref->generation;
    b->dated = b->end;
    b->dated_ns = ref->newest_ns;
    return 0;
}

int pfs_pub_tolerate_damage(struct pfs_publisher *p, struct pub_branch *b, int err)
{
    bool known;

    if (err != PFS_ECORRUPT || p->config.hold == PFS_HOLD_CLONE)
        return err;
    pthread_mutex_lock(&p->mu);
    known = b->damage[0];
    snprintf(b->damage, sizeof(b->damage), "branch number %u: %s", (unsigned)b->id,
             pfs_err_message());
    pfs_problem_set(pfs_volume_problems(p->config.volume), PFS_PROBLEM_DAMAGE, b, 0, "%s",
                    b->damage);
    if (!known)
        pfs_log_error("remote",
                      "%s: one branch is damaged here, so only the others are uploaded: %s",
                      p->config.store->url, b->damage);
    pthread_mutex_unlock(&p->mu);
    return 0;
}

int pfs_pub_borrow(struct pfs_publisher *p, struct pub_branch *b, const struct pfs_mirrored *have,
                   struct pfs_store **out)
{
    int err = pfs_mirror_borrow(p->config.volume, b->id, have, out);
    const bool gone = err == PFS_ENOENT;
    bool damaged;

    err = pfs_volume_unless_deleted(p->config.volume, b->id, err);
    damaged = err == PFS_ECORRUPT || err == PFS_EIO;
    if (!err && *out && b->unseen)
        pfs_pub_forget_damage(p, b);
    if (damaged || *out || gone)
        b->unseen = damaged;
    if (damaged && p->config.hold != PFS_HOLD_CLONE)
        err = PFS_ECORRUPT; /* the various errors of a failing disk */
    return err ? pfs_pub_tolerate_damage(p, b, err) : 0;
}

bool pfs_pub_is_damaged(struct pfs_publisher *p, const struct pub_branch *b)
{
    bool yes;

    pthread_mutex_lock(&p->mu);
    yes = b->damage[0];
    pthread_mutex_unlock(&p->mu);
    return yes;
}

void pfs_pub_forget_damage(struct pfs_publisher *p, struct pub_branch *b)
{
    pthread_mutex_lock(&p->mu);
    b->damage[0] = '\0';
    pfs_problem_clear(pfs_volume_problems(p->config.volume), PFS_PROBLEM_DAMAGE, b);
    pthread_mutex_unlock(&p->mu);
}

/* --- branches to check ------------------------------------------------------------------------ */

struct ids {
    uint32_t *at;
    unsigned n;
};

static int add_id(struct ids *ids, uint32_t id)
{
    if (pfs_array_grow(&ids->at, ids->n, 1, sizeof(*ids->at)))
        return PFS_ENOMEM;
    ids->at[ids->n++] = id;
    return 0;
}

static int add_dir(void *ctx, const char *name)
{
    const unsigned long id = strtoul(name, NULL, 10);

    return id > 0 && id <= PFS_BRANCH_ID_MAX ? add_id(ctx, (uint32_t)id) : 0;
}

static int add_opened(struct pfs_volume *vol, struct ids *ids)
{
    uint32_t *opened;
    unsigned n;
    int err = pfs_mirror_opened(vol, &opened, &n);

    for (unsigned i = 0; i < n && !err; i++)
        err = add_id(ids, opened[i]);
    free(opened);
    return err;
}

/* Add branches that couldn't be opened: that may be temporary. */
static int add_unseen(struct pfs_publisher *p, struct ids *ids)
{
    int err = 0;

    for (const struct pub_branch *b = pfs_pub_branches(p); b && !err; b = b->next)
        err = b->unseen ? add_id(ids, b->id) : 0;
    return err;
}

static int add_made(struct pfs_volume *vol, struct ids *ids)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    int err = 0;

    for (unsigned i = 0; i < c->n_branches && !err; i++)
        err = c->branches[i].made ? add_id(ids, c->branches[i].id) : 0;
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int cmp_id(const void *a, const void *b)
{
    const uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return (x > y) - (x < y);
}

int pfs_pub_busy(struct pfs_publisher *p, uint32_t **out, unsigned *n)
{
    struct pfs_volume *vol = p->config.volume;
    struct pfs_io *io = pfs_volume_dir_io(pfs_volume_get_dir(vol));
    struct ids ids = {0};
    int err = add_opened(vol, &ids);

    if (!err)
        err = add_unseen(p, &ids);
    if (!err && p->config.hold == PFS_HOLD_CLONE)
        err = add_made(vol, &ids);
    else if (!err && !p->settled)
        err = io->ops->list(io, "branches", add_dir, &ids);
    if (err) {
        free(ids.at);
        return err;
    }
    if (ids.n > 1)
        qsort(ids.at, ids.n, sizeof(*ids.at), cmp_id);
    *out = ids.at;
    *n = 0;
    for (unsigned i = 0; i < ids.n; i++)
        if (i == 0 || ids.at[i] != ids.at[i - 1])
            ids.at[(*n)++] = ids.at[i];
    return 0;
}

/* --- requests --------------------------------------------------------------------------------- */

struct pfs_obj_call pfs_pub_call(struct pfs_publisher *p)
{
    const atomic_bool *asked = pfs_cancel_flag(); /* of a command, which may be interrupted */
    struct pfs_obj_call call = {.cancel = asked ? asked : &p->canceled};

    pthread_mutex_lock(&p->mu);
    call.deadline_ns = p->until_ns;
    pthread_mutex_unlock(&p->mu);
    if (!call.deadline_ns)
        call.patience_ns = p->is_awaited ? p->config.store->timeout_ns : PATIENCE_NS;
    return call;
}

/* --- creation and destruction ----------------------------------------------------------------- */

int pfs_publisher_create(const struct pfs_publisher_config *config, struct pfs_publisher **out)
{
    struct pfs_publisher *p = calloc(1, sizeof(*p));
    struct pfs_root intact;
    int err;

    if (!p)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    p->config = *config;
    p->writer_id = config->root->writer_id;
    p->settled = config->settled;
    if (!p->config.interval_ns)
        p->config.interval_ns = INTERVAL_NS;
    if (config->max_lag_ns)
        p->config.interval_ns = pfs_min64(p->config.interval_ns, config->max_lag_ns / LAG_ROUNDS);
    strcpy(p->etag, config->etag);
    pthread_mutex_init(&p->round_mu, NULL);
    pthread_mutex_init(&p->first_mu, NULL);
    pthread_mutex_init(&p->mu, NULL);
    pfs_pub_init_speed(p);
    err = pfs_root_copy(config->root, &p->root);
    for (unsigned i = 0; i < p->root.n_branches && !err; i++)
        err = take_branch(p, &p->root.branches[i]);
    p->stats.generation = p->root.generation;
    p->stats.sequence = p->first_sequence = p->root.sequence;
    p->stats.catalog = p->root.catalog;
    p->inherited_ns = p->root.modified_ns;
    if (!err && config->intact && (err = pfs_root_copy(config->intact, &intact)) == 0)
        pfs_pub_begin_resend(p, &intact);
    p->config.root = p->config.intact = NULL;
    p->config.etag = NULL;
    if (err)
        pfs_publisher_destroy(p);
    else
        *out = p;
    return err;
}

void pfs_publisher_destroy(struct pfs_publisher *p)
{
    while (p->branches) {
        struct pub_branch *b = p->branches;

        p->branches = b->next;
        if (b->damage[0]) /* its problem must not outlive its address */
            pfs_pub_forget_damage(p, b);
        pthread_mutex_destroy(&b->layers_mu);
        if (b->tail.is_reported)
            pfs_problem_clear(pfs_volume_problems(p->config.volume), PFS_PROBLEM_UPLOAD, &b->tail);
        pfs_pub_tail_release(&b->tail);
        free(b->sent.layers.at);
        free(b->others.at);
        free(b->pieces);
        free(b);
    }
    if (p->is_overdue)
        pfs_problem_clear(pfs_volume_problems(p->config.volume), PFS_PROBLEM_UPLOAD, p);
    pfs_pub_end_resend(p);
    pfs_pub_forget_objects(p);
    pfs_root_release(&p->root);
    pthread_mutex_destroy(&p->round_mu);
    pthread_mutex_destroy(&p->first_mu);
    pthread_mutex_destroy(&p->mu);
    free(p);
}
