#include "fs/mount/redo_tokens.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/blocking.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "base/log.h"
#include "fs/api/status.h"
#include "fs/mount/fuse_node.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/handover.h"
#include "fs/mount/parking.h"
#include "fs/postgres/data_page.h"
#include "fs/postgres/pgfiles.h"
#include "fs/postgres/redo/lazy_recovery.h"
#include "fs/postgres/redo/page_redo.h"
#include "fs/postgres/redo/page_versions.h"
#include "fs/postgres/redo/summary_cache.h"
#include "fs/postgres/redo/summary_task.h"
#include "fs/store/stats_json.h"
#include "fs/tree/named_files.h"

#define THREADS_MIN 16 /* fewer are needed for production, and have few notes (parking.c) */
#define PATIENCE_S  60 /* for the kernel and a starting server */

struct pfs_redo_token {
    struct pfs_mount *mount;
    uint32_t branch;
    struct pfs_lazy_recovery *recovery; /* NULL: it was lost with an earlier process */
    uint64_t fh;                        /* 0: its mark stays as it is; guarded by mu */
    char *buffer;                       /* in which parked requests are resumed */
    atomic_bool was_claimed;
    struct pfs_redo_token *next; /* guarded by mu */
    unsigned n_users;            /* guarded by mu */
};

/* --- the tokens that requests must heed: at most one for each branch -------------------------- */

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER; /* before that of the handles */
static pthread_cond_t unused = PTHREAD_COND_INITIALIZER;
static struct pfs_redo_token *tokens; /* guarded by mu */
static bool is_stopping;              /* guarded by mu */
static atomic_uint n_tokens, n_lost;

/* The caller holds mu. Branch 0 finds any token that has a recovery. */
static struct pfs_redo_token **place_of(uint32_t branch)
{
    struct pfs_redo_token **at = &tokens;

    while (*at && (branch ? (*at)->branch != branch : !(*at)->recovery))
        at = &(*at)->next;
    return at;
}

static bool enlist(struct pfs_redo_token *t)
{
    bool is_first;

    pthread_mutex_lock(&mu);
    is_first = !*place_of(t->branch) && !is_stopping;
    if (is_first) {
        *place_of(t->branch) = t;
        n_tokens++;
    }
    pthread_mutex_unlock(&mu);
    return is_first;
}

static void leave(void *token)
{
    struct pfs_redo_token *t = token;

    pthread_mutex_lock(&mu);
    if (*place_of(t->branch) == t) {
        *place_of(t->branch) = t->next;
        n_tokens--;
    }
    if (t->fh)
        pfs_handles_mark(&t->mount->handles, t->fh, false);
    t->fh = 0;
    while (t->n_users > 0)
        pthread_cond_wait(&unused, &mu);
    pthread_mutex_unlock(&mu);
}

static struct pfs_redo_token *get(uint32_t branch)
{
    struct pfs_redo_token *t;

    if (n_tokens == 0)
        return NULL;
    pthread_mutex_lock(&mu);
    t = *place_of(branch);
    if (t)
        t->n_users++;
    pthread_mutex_unlock(&mu);
    return t;
}

/* Returns `result`. */
static int put(struct pfs_redo_token *t, int result)
{
    pthread_mutex_lock(&mu);
    if (--t->n_users == 0)
        pthread_cond_broadcast(&unused);
    pthread_mutex_unlock(&mu);
    return result;
}

/* --- beginning and end ------------------------------------------------------------------------ */

static void forget(void *token, uint64_t ino)
{
    struct pfs_redo_token *t = token;

    pfs_notifier_forget_range(&t->mount->notifier, pfs_tree_st_ino(t->branch, ino), 0, PFS_FILE_MAX,
                              0);
}

static int await_forgotten(void *token)
{
    struct pfs_redo_token *t = token;

    if (pfs_notifier_wait_for(&t->mount->notifier, PATIENCE_S * PFS_NS_PER_S))
        return 0;
    return pfs_fail(PFS_EIO, "the kernel hasn't dropped its cached pages");
}

static void *park(void *token)
{
    (void)token;
    return pfs_request_park();
}

static void resume(void *token, void *request)
{
    pfs_request_resume(request, ((struct pfs_redo_token *)token)->buffer);
}

static int connect_to(const struct pfs_redo_options *options, uid_t caller, int *out)
{
    struct ucred peer;
    int fd;

    if (options->address_bytes > sizeof(options->address) || options->address.sun_path[0] != '\0')
        return PFS_EINVAL;
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || !pfs_redo_make_cancelable(fd) ||
        connect(fd, (const struct sockaddr *)&options->address, options->address_bytes) != 0 ||
        getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof(peer)}) != 0 ||
        peer.uid != caller) {
        pfs_close_quietly(fd);
        return PFS_ENOTSUP;
    }
    *out = fd;
    return 0;
}

/* A recovery takes the mount's memory and a thread, so not everybody may ask for one. If it fails,
 * its whole branch does for a moment, so that is never the default one. */
static int check_options(fuse_req_t req, uint32_t branch, const struct pfs_redo_options *options)
{
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    const struct pfs_mount *m = pfs_mount_of(req);
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    const bool is_default = branch == c->default_branch;

    pfs_volume_catalog_put(m->node->volume, c);
    if (caller->uid != 0 && caller->uid != m->owner_uid)
        return PFS_EPERM;
    if (pfs_st_ino_branch(options->data_st_ino) != branch || pfs_id_is_view(branch))
        return PFS_EINVAL;
    if (is_default || caller->pid != options->thread || m->node->opt->threads < THREADS_MIN)
        return PFS_ENOTSUP;
    return 0;
}

static int ask(fuse_req_t req, struct pfs_open_handle *open, uint64_t fh,
               const struct pfs_redo_options *options)
{
    struct pfs_redo_token *t;
    struct pfs_fuse_node node;
    int fd,
        err = open->token ? PFS_EBUSY : pfs_fuse_node_find(pfs_mount_of(req), open->nodeid, &node);

    if (err || (err = check_options(req, node.branch, options)) ||
        (err = pfs_fuse_node_acquire(pfs_mount_of(req), &node)))
        return err;
    if (!(t = calloc(1, sizeof(*t))))
        return PFS_ENOMEM;
    t->mount = pfs_mount_of(req);
    t->branch = node.branch;
    t->fh = fh;
    t->buffer = malloc(PFS_REQUEST_BYTES);
    err = t->buffer ? connect_to(options, fuse_req_ctx(req)->uid, &fd) : PFS_ENOMEM;
    if (!err)
        err = pfs_lazy_recovery_create(t->mount->node->volume, node.tree,
                                       pfs_st_ino_inode(options->data_st_ino), options, fd,
                                       &t->recovery);
    if (err) {
        free(t->buffer);
        free(t);
        return err;
    }
    open->token = t;
    if (!enlist(t)) {
        pfs_redo_close(open);
        return PFS_EBUSY;
    }
    return pfs_lazy_recovery_start(
        t->recovery, &(struct pfs_lazy_host){forget, await_forgotten, park, resume, leave, t});
}

/* A claim keeps its thread until the worker has started, so claims get at most half of them. */
static int claim(const struct pfs_open_handle *open, pid_t server)
{
    static atomic_uint n_claims;
    struct pfs_redo_token *t = open->token ? get(open->token->branch) : NULL;
    int err = PFS_EBUSY;

    if (!t)
        return PFS_ENOTSUP;
    if (t != open->token || !t->recovery)
        return put(t, PFS_ENOTSUP);
    pthread_mutex_lock(&mu);
    if (t->fh)
        pfs_handles_mark(&t->mount->handles, t->fh, true);
    pthread_mutex_unlock(&mu);
    pfs_epoch_pause();
    if (++n_claims <= t->mount->node->opt->threads / 2)
        err = pfs_lazy_recovery_claim(t->recovery, server);
    n_claims--;
    pfs_epoch_resume();
    t->was_claimed = !err;
    return put(t, err);
}

static int check_unused(const struct pfs_open_handle *open)
{
    const struct pfs_redo_token *t = open->token;

    return t && t->recovery && !pfs_lazy_recovery_has_redone(t->recovery) ? 0 : PFS_ENOTSUP;
}

static int check_over(uint32_t branch)
{
    struct pfs_redo_token *t = get(branch);

    return t ? put(t, PFS_EBUSY) : 0;
}

bool pfs_redo_ioctl(fuse_req_t req, fuse_ino_t nodeid, uint64_t fh, unsigned cmd, const void *in,
                    size_t in_size)
{
    const bool asks = cmd == PFS_IOCTL_REDO_ASK && in_size == sizeof(struct pfs_redo_options);
    const bool is_query = cmd == PFS_IOCTL_REDO_WAS_CLAIMED || cmd == PFS_IOCTL_REDO_IS_UNUSED ||
                          cmd == PFS_IOCTL_REDO_IS_OVER;
    struct pfs_open_handle *open;
    struct pfs_redo_options options;
    int err;

    if (!pfs_st_ino_branch(nodeid) || (!asks && !is_query && cmd != PFS_IOCTL_REDO_CLAIM))
        return false;
    if (!(open = pfs_handles_get(req, fh)))
        return true;
    pfs_blocking();
    if (asks)
        err = ask(req, open, fh, memcpy(&options, in, sizeof(options)));
    else if (cmd == PFS_IOCTL_REDO_CLAIM)
        err = claim(open, fuse_req_ctx(req)->pid);
    else if (cmd == PFS_IOCTL_REDO_IS_UNUSED)
        err = check_unused(open);
    else if (cmd == PFS_IOCTL_REDO_IS_OVER)
        err = check_over(pfs_st_ino_branch(nodeid));
    else
        err = open->token && open->token->was_claimed ? 0 : PFS_ENOTSUP;
    if (err)
        fuse_reply_err(req, pfs_err_errno(err));
    else
        fuse_reply_ioctl(req, 0, NULL, 0);
    return true;
}

/* Without an open file nothing releases the token, and the branch stays closed until an unmount. */
void pfs_redo_resume(uint64_t nodeid, struct pfs_open_handle *open)
{
    struct pfs_redo_token *t;

    if (!(t = calloc(1, sizeof(*t))))
        abort(); /* the supervisor tries again */
    t->branch = pfs_st_ino_branch(nodeid);
    pfs_log_warn("redo", "a lazy recovery was interrupted, which stops its server: start it again");
    if (!enlist(t))
        free(t);
    else if (open)
        open->token = t;
}

void pfs_redo_close(struct pfs_open_handle *open)
{
    struct pfs_redo_token *t = open->token;

    /* A recovering copy has only WAL that is summarized already, and little that is new. */
    if (open->tree && pfs_pgfiles_is_segment(open->handle) && !check_over(pfs_tree_id(open->tree)))
        pfs_summary_task_nudge(pfs_tree_id(open->tree));
    if (!t)
        return;
    pthread_mutex_lock(&mu);
    t->fh = 0; /* if this process is ending, the next one must find the mark */
    pthread_mutex_unlock(&mu);
    pfs_blocking();
    pfs_epoch_pause();
    if (t->recovery)
        pfs_lazy_recovery_abandon(t->recovery);
    leave(t);
    pfs_epoch_resume();
    n_lost += !t->recovery || pfs_lazy_recovery_progress(t->recovery).is_lost;
    if (t->recovery)
        pfs_lazy_recovery_destroy(t->recovery);
    free(t->buffer);
    free(t);
    open->token = NULL;
}

/* --- requests. The token keeps their tree open, so they may wait outside their epoch ---------- */

static int fail_as_lost(void)
{
    return pfs_fail(PFS_EIO, "a lazy recovery was interrupted, and its server hasn't stopped yet");
}

/* A file that is shorter than a page is never pending. postmaster.pid has to stay readable. */
static bool is_short(struct pfs_tree *tree, uint64_t ino)
{
    struct pfs_attr attr;

    return pfs_tree_getattr(tree, ino, &attr) == 0 && attr.size < PFS_REDO_PAGE;
}

static int settle(struct pfs_tree *tree, uint64_t ino, uint64_t off, uint64_t len, void *out)
{
    struct pfs_redo_token *t = get(pfs_tree_id(tree));
    int err;

    if (!t)
        return 0;
    pfs_epoch_pause();
    err = t->recovery ? pfs_lazy_recovery_settle(t->recovery, ino, off, len, out) : fail_as_lost();
    pfs_epoch_resume();
    return put(t, err);
}

int pfs_redo_before_access(struct pfs_tree *tree, uint64_t ino, uint64_t off, uint64_t len)
{
    return settle(tree, ino, off, len, NULL);
}

int pfs_redo_before_open(struct pfs_tree *tree, uint64_t ino, int flags,
                         struct pfs_open_handle *open)
{
    enum pfs_lazy_content content = PFS_LAZY_STORED;
    int err = flags & O_TRUNC ? pfs_redo_before_access(tree, ino, 0, PFS_FILE_MAX) : 0;
    struct pfs_redo_token *t = err ? NULL : get(pfs_tree_id(tree));

    if (t && t->recovery)
        err = pfs_lazy_recovery_open(t->recovery, ino, flags, (pid_t)pfs_wire_request()->pid,
                                     &content);
    open->content = content;
    return t ? put(t, err) : err;
}

int pfs_redo_before_read(const struct pfs_open_handle *open, void *buf, size_t len, uint64_t off)
{
    const uint64_t ino = pfs_st_ino_inode(open->nodeid);
    struct pfs_redo_token *t;
    int err;

    if (open->content != PFS_LAZY_SKELETON) {
        err = settle(open->tree, ino, off, len, buf);
        return err < 0 && !pfs_request_is_parked() && is_short(open->tree, ino) ? 0 : err;
    }
    if (!(t = get(pfs_tree_id(open->tree))))
        return fail_as_lost();
    err = pfs_lazy_recovery_read_skeleton(t->recovery, ino, buf, len, off);
    return put(t, err ? err : 1);
}

int pfs_redo_before_write(const struct pfs_open_handle *open, const void *bytes, size_t len,
                          uint64_t off)
{
    struct pfs_redo_token *t = get(pfs_tree_id(open->tree));
    int result;

    if (!t)
        return 0;
    if (!t->recovery)
        return put(t, fail_as_lost());
    pfs_epoch_pause(); /* a checkpoint waits for all pages */
    result = pfs_lazy_recovery_write(t->recovery, pfs_st_ino_inode(open->nodeid), bytes, len, off,
                                     (pid_t)pfs_wire_request()->pid);
    pfs_epoch_resume();
    return put(t, result);
}

int pfs_redo_before_rename(struct pfs_tree *tree, uint64_t ino, const char *name)
{
    struct pfs_redo_token *t = get(pfs_tree_id(tree));
    struct pfs_attr attr = {.ino = ino};
    int err;

    if (!t)
        return 0;
    err = name ? pfs_named_find(tree, ino, name, &attr) : 0;
    if (!err && attr.ino)
        err = t->recovery ? pfs_lazy_recovery_rename(t->recovery, attr.ino) : fail_as_lost();
    return put(t, err);
}

/* --- all of them ------------------------------------------------------------------------------ */

/* One that is over leaves the list a moment later; one that is lost, when its server has ended. */
int pfs_redo_finish_all(void)
{
    enum { POLLS_PER_S = 100 };
    struct pfs_redo_token *t;
    int err = 0;

    for (unsigned polls = 0; !err && (t = get(0)); polls++) {
        err = put(t, pfs_lazy_recovery_finish(t->recovery));
        if (polls == PATIENCE_S * POLLS_PER_S && !err)
            err = pfs_fail(PFS_EBUSY, "more copies keep starting");
        if (polls < PATIENCE_S * POLLS_PER_S && (!err || err == PFS_EBUSY || err == PFS_EIO))
            err = pfs_cancel_sleep(PFS_NS_PER_S / POLLS_PER_S);
    }
    return err ? pfs_context(err, "a copy's lazy recovery can't be finished") : 0;
}

void pfs_redo_stop(void)
{
    pthread_mutex_lock(&mu);
    is_stopping = true;
    for (struct pfs_redo_token *t = tokens; t; t = t->next)
        if (t->recovery)
            pfs_lazy_recovery_interrupt(t->recovery);
    pthread_mutex_unlock(&mu);
}

void pfs_redo_status(const struct pfs_mount *m, json_t *status)
{
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    const struct pfs_summary_stats summaries = pfs_summary_cache_stats();
    const struct pfs_page_versions_stats versions = pfs_page_versions_stats();
    const struct pfs_redo_stats stats = {.cache_bytes = summaries.disk_bytes,
                                         .summarized_bytes = summaries.summarized_bytes,
                                         .lost = n_lost,
                                         .waiting_requests = pfs_parking_count(),
                                         .version_bytes = versions.bytes,
                                         .versions_used = versions.used,
                                         .replayed_records = pfs_page_redo_replayed()};
    json_t *all = json_array();

    pthread_mutex_lock(&mu);
    for (const struct pfs_redo_token *t = tokens; t; t = t->next) {
        const struct pfs_branch_ref *ref = pfs_catalog_branch(c, t->branch);
        const struct pfs_lazy_progress p = t->recovery
                                               ? pfs_lazy_recovery_progress(t->recovery)
                                               : (struct pfs_lazy_progress){.is_lost = true};

        json_array_append_new(all, json_pack("{s:s, s:I, s:I, s:b}", "branch", ref ? ref->name : "",
                                             "pages", (json_int_t)p.pages, "pending_pages",
                                             (json_int_t)p.pending_pages, "lost", p.is_lost));
    }
    pthread_mutex_unlock(&mu);
    pfs_volume_catalog_put(m->node->volume, c);
    if (json_array_size(all) > 0)
        json_object_set(status, "lazy_redo", all);
    json_decref(all);
    json_object_set_new(status, "redo", json_object());
    pfs_json_set_metrics(json_object_get(status, "redo"), pfs_redo_metrics, &stats);
}
