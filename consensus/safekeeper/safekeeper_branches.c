/* Manages a safekeeper's acceptors, one for each branch: opens them on demand, passes messages to
 * them, and closes them when they are idle or have failed. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "consensus/safekeeper/safekeeper_impl.h"

/* --- opening and closing ---------------------------------------------------------------------- */

static void send_cb(void *ctx, struct pfs_disk_acceptor *hosted, const struct pfs_message *m)
{
    struct sk_branch *b = ctx;
    struct pfs_message full = *m;

    (void)hosted;
    sk_presence_describe(b, &full);
    sk_send(b->sk, b, &full);
}

#define AHEAD_PART 16 /* the next segments are made once 1/16 of one is written */

static void upkeep_job(struct sk_job *job)
{
    struct sk_branch *b = (struct sk_branch *)((char *)job - offsetof(struct sk_branch, upkeep));

    /* The reserved disk space isn't for segments that are only made ahead. */
    if (!b->sk->disk_full && pfs_disk_acceptor_upkeep(b->hosted))
        pfs_log_warn("safekeeper", "%s: can't prepare the next segments: %s", b->dir,
                     pfs_err_message());
}

/* Once a segment is partly written, have the next ones made. Most branches get only a few bytes. */
static void prepare_segments(struct sk_branch *b)
{
    const pfs_lsn write = pfs_disk_acceptor_core(b->hosted)->write;
    const pfs_lsn segment = pfs_segment_start(&b->whose, write);

    if (write - segment >= pfs_segment_size(&b->whose) / AHEAD_PART && segment != b->prepared &&
        sk_work_add(&b->sk->work, SK_UPKEEP, &b->upkeep))
        b->prepared = segment;
}

void sk_branch_close(struct sk_branch *b)
{
    if (!b->hosted)
        return;
    sk_work_cancel(&b->sk->work, SK_UPKEEP, &b->upkeep);
    b->left_write = pfs_disk_acceptor_core(b->hosted)->write;
    b->left_flush = pfs_disk_acceptor_core(b->hosted)->flush;
    pfs_disk_acceptor_close(b->hosted);
    b->hosted = NULL;
    b->prepared = 0;
    b->sk->n_open--;
}

static const char *advice(int err)
{
    switch (err) {
    case PFS_ECORRUPT:
        return ". If its files can't be repaired, empty this safekeeper and put it back as a new "
               "one: see pagefs-safekeeper(8), LOST AND DAMAGED DISKS";
    case PFS_EVERSION:
        return ". It was written by a newer pagefs-safekeeper: use that version";
    default:
        return "";
    }
}

void sk_branch_give_up(struct sk_branch *b, int err, const char *why)
{
    struct pfs_safekeeper *sk = b->sk;
    bool lasting = err == PFS_ECORRUPT || err == PFS_EVERSION;
    char *copy = strdup(why);

    sk_branch_close(b);
    if (b->err != err || sk->now_ms - b->logged_ms >= SK_LOG_AGAIN_MS) {
        pfs_log_error("safekeeper", "volume %s, branch %u is out of service: %s%s", b->volume->text,
                      b->whose.branch, why, advice(err));
        b->logged_ms = sk->now_ms;
    }
    b->err = err;
    b->retry_ms = sk->now_ms + (lasting ? SK_DAMAGED_RETRY_MS : SK_FAILED_RETRY_MS);
    if (err == PFS_EIO)
        sk->failing = sk->bad = true;
    free(b->why);
    b->why = copy;
}

/* Create the volume's directory durably, before anything is created in it. */
static int make_volume_dir(struct pfs_safekeeper *sk, const struct sk_volume *volume)
{
    char dir[64];
    int err;

    snprintf(dir, sizeof(dir), "volumes/%s", volume->text);
    err = sk->io->ops->mkdir(sk->io, dir);
    if (err && err != PFS_EEXIST)
        return err;
    return sk->io->ops->sync_dir(sk->io, "volumes");
}

/* The branch's directory exists durably now. Record this, so that its loss will be noticed. */
static int put_made_file(struct sk_branch *b)
{
    struct pfs_io *io = b->sk->io;
    struct pfs_file *file;
    char dir[64];
    int err = PFS_FAILPOINT("safekeeper-made");

    snprintf(dir, sizeof(dir), "volumes/%s", b->volume->text);
    if (!err)
        err = io->ops->sync_dir(io, dir);
    if (!err)
        err = io->ops->open(io, b->made_file, PFS_IO_RDWR | PFS_IO_CREATE, &file);
    if (!err)
        io->ops->close(file);
    if (!err || err == PFS_EEXIST)
        err = io->ops->sync_dir(io, "made");
    b->has_made_file = !err;
    return err;
}

static struct pfs_disk_acceptor_config config_of(struct sk_branch *b, bool create)
{
    const struct pfs_safekeeper *sk = b->sk;

    return (struct pfs_disk_acceptor_config){.io = sk->io,
                                             .dir = b->dir,
                                             .whose = b->whose,
                                             .node = sk->node,
                                             .create = create && !b->has_made_file,
                                             /* In branch 0, only the last record ever counts. */
                                             .keep_all =
                                                 sk->config.keep_all && b->whose.branch != 0,
                                             .send = send_cb,
                                             .may_grow = sk_space_may_grow,
                                             .ctx = b};
}

int sk_branch_peek(struct sk_branch *b, struct pfs_acceptor *out)
{
    const struct pfs_disk_acceptor_config config = config_of(b, false);
    int err = pfs_disk_acceptor_peek(&config, out);

    if (!err && b->left_write) {
        out->write = b->left_write;
        out->flush = b->left_flush;
    }
    return err;
}

static int open_hosted(struct sk_branch *b, bool create)
{
    struct pfs_safekeeper *sk = b->sk;
    const struct pfs_disk_acceptor_config config = config_of(b, create);
    int err = config.create ? make_volume_dir(sk, b->volume) : 0;

    if (!err)
        err = pfs_disk_acceptor_open(&config, &b->hosted);
    if (err == PFS_ENOENT && b->has_made_file)
        return pfs_context(PFS_ECORRUPT, "it was created here, as %s shows, but is gone",
                           b->made_file);
    if (err)
        return err;
    sk->n_open++;
    b->opened_end = pfs_disk_acceptor_core(b->hosted)->write;
    b->upkeep.run = upkeep_job;
    b->sync.run = sk_sync_job;
    return b->has_made_file ? 0 : put_made_file(b);
}

int sk_branch_open(struct sk_branch *b, bool create)
{
    int err;

    if (b->hosted)
        return 0;
    if (b->err && b->sk->now_ms < b->retry_ms)
        return pfs_fail(b->err, "%s is out of service", b->dir);
    err = open_hosted(b, create);
    if (err == PFS_ENOENT) /* a crash left it half created */
        return err;
    if (err) {
        sk_branch_give_up(b, err, pfs_err_message());
        return err;
    }
    if (b->err)
        pfs_log_info("safekeeper", "volume %s, branch %u is back in service", b->volume->text,
                     b->whose.branch);
    b->err = 0;
    b->used_ms = b->sk->now_ms;
    sk_space_measure(b);
    return 0;
}

/* --- serving ---------------------------------------------------------------------------------- */

static void learn_route(struct sk_branch *b, struct pfs_peer_id node, struct sk_client *client)
{
    struct sk_route *chosen = &b->routes[0];

    for (unsigned i = 0; i < SK_ROUTES; i++) {
        struct sk_route *r = &b->routes[i];

        if (r->client && pfs_peer_id_same(r->node, node)) {
            chosen = r;
            break;
        }
        if (chosen->client && (!r->client || r->used_ms < chosen->used_ms))
            chosen = r;
    }
    *chosen = (struct sk_route){.node = node, .client = client, .used_ms = b->sk->now_ms};
    client->routed = true;
}

static void note(struct sk_branch *b, const struct sk_client *client, const struct pfs_message *m)
{
    struct sk_counts *counts = &b->sk->counts;

    if (m->type == PFS_MSG_APPEND && m->end > m->begin) {
        counts->appends++;
        counts->append_bytes += m->data_len;
    }
    sk_presence_after(b, client, m);
}

void sk_branch_receive(struct sk_branch *b, struct sk_client *client, const struct pfs_message *m)
{
    const struct pfs_acceptor *core = pfs_disk_acceptor_core(b->hosted);
    const pfs_lsn first = core->state.first, write = core->write;
    struct pfs_message judged = *m;
    int err;

    b->used_ms = b->sk->now_ms;
    /* These are answered at once, so they don't take one of the routes, which the writer needs. */
    if (m->type == PFS_MSG_HELLO || m->type == PFS_MSG_PROBE || m->type == PFS_MSG_READ)
        b->asker = (struct sk_route){.node = m->from, .client = client};
    else if (client)
        learn_route(b, m->from, client);
    sk_presence_before(b, client, &judged);
    err = pfs_disk_acceptor_receive(
        b->hosted, &judged,
        client && pfs_rights_allow(pfs_conn_rights(client->conn), PFS_MAY_OWN, b->whose.uuid, 0));
    b->asker.client = NULL;
    if (err) {
        sk_branch_give_up(b, err, pfs_err_message());
        return;
    }
    if (client)
        note(b, client, m);
    sk_feeds_moved(b);
    sk_space_measure(b);
    sk_sync_later(b);
    b->shrink_due |= core->write != write || core->state.first != first;
    if (core->write != write)
        prepare_segments(b);
}

struct live_list {
    const uint8_t *uuid;
    const struct pfs_message *m;
};

static bool is_listed(const struct pfs_message *m, uint32_t id)
{
    const unsigned char *ids = m->data;
    uint32_t low = 0, high = m->data_len / 4;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2, at = pfs_get32(ids + (size_t)middle * 4);

        if (at == id)
            return true;
        if (at < id)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}

static void mark_deleted(struct sk_branch *b)
{
    b->deleted = b->sk->deleted = true;
    b->retry_ms = 0;
}

static void mark_unlisted(void *ctx, struct sk_branch *b)
{
    const struct live_list *live_list = ctx;
    uint32_t id = b->whose.branch;
    const bool is_purge = live_list->m->end == PFS_LIVE_NOTHING && live_list->m->data_len == 0;

    if ((id != 0 || is_purge) && id < live_list->m->end &&
        memcmp(b->whose.uuid, live_list->uuid, 16) == 0 && !is_listed(live_list->m, id))
        mark_deleted(b);
}

void sk_branches_live(struct pfs_safekeeper *sk, const struct pfs_segment_id *whose,
                      const struct pfs_message *m)
{
    struct live_list live_list = {whose->uuid, m};
    struct sk_branch *b;

    if (m->end > 0)
        sk_volume_each(sk, whose->uuid, mark_unlisted, &live_list);
    else if (whose->branch != 0 && (b = sk_table_find(sk, whose)) != NULL)
        mark_deleted(b);
}

int sk_branch_remove(struct sk_branch *b)
{
    struct pfs_io *io = b->sk->io;
    int err;

    assert(b->deleted && !b->dirty);
    sk_branch_close(b);
    err = io->ops->unlink(io, b->made_file);
    if (err == PFS_ENOENT)
        err = 0;
    if (!err)
        err = io->ops->sync_dir(io, "made");
    if (!err)
        err = PFS_FAILPOINT("safekeeper-unmarked");
    if (!err)
        err = pfs_io_remove_tree(io, b->dir);
    return err == PFS_ENOENT ? 0 : err;
}

static void tick(void *ctx, struct sk_branch *b)
{
    struct pfs_safekeeper *sk = ctx;
    uint64_t idle_ms = sk->n_open > SK_OPEN_MAX ? SK_IDLE_FULL_MS : SK_IDLE_MS;
    bool closes, rests = false;
    int err;

    if (b->deleted)
        return;
    /* Find out whether the disk works again, even if nobody asks for the branch. */
    if (b->err == PFS_EIO && !b->hosted && sk_branch_open(b, false))
        sk->bad = true;
    if (!b->hosted)
        return;
    closes = sk->now_ms - b->used_ms > idle_ms && !b->dirty && !b->heard_on;
    err = pfs_disk_acceptor_tick(b->hosted, &rests);
    /* Settle only a few branches per tick, since all else waits. The others follow later, and stay
     * open until then. */
    if (rests && sk->settling == 0)
        closes = rests = false;
    sk->settling -= rests;
    if (!err && (rests || closes))
        err = pfs_disk_acceptor_settle(b->hosted);
    if (err)
        sk_branch_give_up(b, err, pfs_err_message());
    else if (closes)
        sk_branch_close(b);
    else
        sk_sync_later(b);
}

void sk_branches_tick(struct pfs_safekeeper *sk)
{
    sk->settling = SK_SETTLING_MAX;
    sk_table_each(sk, tick, sk);
    sk_table_remove_deleted(sk);
}
