/* Mounts: a node in the role compute, opened as mount.pagefs and fs/mount do it. Instead of the
 * kernel's requests, it has a job. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/path.h"
#include "fs/api/api.h"
#include "fs/node/node_impl.h"
#include "fs/volume/branch/branch_names.h"
#include "fs/volume/branch/branches.h"
#include "tests/sim/cluster_world.h"

static struct {
    struct pfs_mount_options opt;
    struct pfs_node *node;
    uint32_t root, branch; /* of a mount of one branch: its tree, and the branch */
    struct known before;
    uint64_t since_ns, until_ns;
} mount;

/* --- mounting --------------------------------------------------------------------------------- */

static int find_newest_state(struct pfs_volume *vol)
{
    struct pfs_store *store;
    uint32_t generation;
    uint64_t prev;
    pfs_lsn end;
    int err = pfs_volume_head(vol, mount.branch, true, &store, &end, &prev);

    if (err)
        return err;
    err =
        pfs_branches_view(vol, &(struct pfs_point){.branch = mount.branch, .lsn = end},
                          (struct pfs_view_name){.kind = PFS_VIEW_ROOT}, &mount.root, &generation);
    pfs_volume_put(vol, store);
    return err ? err : pfs_served_volume_keep(mount.node->served, mount.branch, end);
}

static int attach(void *unused)
{
    struct pfs_volume *vol = mount.node->volume;
    struct pfs_tree *tree;
    int err;

    (void)unused;
    if (!mount.opt.branch)
        return 0;
    err = files_find(mount.node, this_host()->name, &mount.branch);
    mount.root = mount.branch;
    if (!err && mount.opt.readonly)
        err = find_newest_state(vol);
    else
        this_host()->asked = UINT64_C(1) << mount.branch;
    if (err)
        return err;
    pfs_branch_note_name(vol, mount.branch, mount.opt.branch);
    pfs_branches_hold(vol, mount.root, mount.opt.mountpoint);
    if (mount.opt.readonly)
        return pfs_branches_tree(vol, mount.root, &tree);
    return pfs_branch_acquire(vol, mount.root,
                              mount.opt.takeover ? PFS_ACQUIRE_TAKEOVER : PFS_ACQUIRE_IF_FREE);
}

static uint32_t root(void *unused)
{
    (void)unused;
    return mount.root;
}

static void keep_journal(uint32_t branch, uint64_t term, pfs_lsn from)
{
    if (term)
        this_host()->journals[branch].from = from;
    this_host()->journals[branch].term = term;
}

/* As the supervisor would hand it over. */
static struct pfs_node_handover handover(void)
{
    struct pfs_node_handover h = {.keep_journal = keep_journal,
                                  .lock_fd = -1,
                                  .journals = this_host()->journals,
                                  .n_journals = MODEL_BRANCHES};

    if (this_host()->resumes)
        h.lock_fd = open(pfs_path("%s/lock", this_host()->dir).s, O_RDWR | O_CLOEXEC);
    return h;
}

static int open_mount(const char *options)
{
    static struct pfs_frontend frontend;
    static struct pfs_trees_config trees;
    const struct pfs_node_config config = {.opt = &mount.opt,
                                           .frontend = &frontend,
                                           .trees = &trees,
                                           .request = pfs_api_serve,
                                           .change = pfs_api_change,
                                           .handover = handover()};
    const char *name = os->machines[os_self->machine].name;
    const unsigned first = (unsigned)os_below(2);
    int err = 0;

    frontend = pfs_no_frontend;
    frontend.attach = attach;
    frontend.root = root;
    node_options(&mount.opt, options);
    if (world->trial->disk_mib && !world->trial->in_directory) /* it goes on without an owner */
        mount.opt.flush_journal_bytes = 0;
    trees = (struct pfs_trees_config){.atime = mount.opt.atime, .idle_s = mount.opt.idle_s};
    mount.opt.mountpoint = strdup("/mnt");
    mount.opt.served =
        strdup(pfs_path(PFS_SERVED_SCHEME OS_HOST ":%d+" OS_HOST ":%d", FIRST_SERVER + first,
                        SERVER_PORT, FIRST_SERVER + !first, SERVER_PORT)
                   .s);
    mount.opt.cache_dir = strdup(pfs_path(OS_ROOT "%s/cache", name).s);
    mount.opt.cache_bytes = 4 << 20;
    mount.root = mount.branch = 0;
    mount.before = world->model.known;
    mount.since_ns = os->now_ns;
    (void)mkdir(name, 0700);
    os_say("mounts with %s", options);
    mount.opt.resumes = this_host()->resumes;
    if (mount.opt.resumes)
        mount.opt.volume = strdup(this_host()->dir);
    else
        err = pfs_served_volume_fetch(&(struct pfs_served_volume_config){.url = mount.opt.served},
                                      pfs_path(OS_ROOT "%s/volume", name).s, &mount.opt.volume);
    if (!err)
        snprintf(this_host()->dir, sizeof(this_host()->dir), "%s", mount.opt.volume);
    if (!err)
        err = pfs_mount_options_check(&mount.opt);
    if (!err)
        err = pfs_node_open(&config, PFS_NODE_CLOSED, &mount.node);
    if (!err)
        err = pfs_node_become(mount.node, PFS_NODE_COMPUTE);
    if (err)
        os_say("can't mount: %s: %s", pfs_err_name(err), pfs_err_message());
    else
        files_watch(mount.node);
    return err;
}

static int open_branch(const char *more)
{
    return open_mount(pfs_path("branch=%s,%s", model_names[this_host()->name], more).s);
}

static int unmount(void)
{
    int err;

    os_say("unmounts");
    err = pfs_node_close(mount.node);
    if (err)
        os_say("has unmounted: %s", pfs_err_message());
    return err;
}

/* --- jobs ------------------------------------------------------------------------------------- */

static void write_branch(void)
{
    if (open_branch(this_host()->takeover ? "takeover" : "rw"))
        return;
    (void)files_append(mount.node, this_host()->name, mount.root, mount.since_ns, mount.until_ns);
    (void)unmount();
}

static void view_branch(void)
{
    struct reading r;

    if (open_branch("ro"))
        return;
    if (files_read(mount.node, mount.root, false, &r) == 0) {
        os_say("sees entry %u in branch %u", r.last, mount.branch);
        model_named(&mount.before, this_host()->name, mount.branch, "a read-only mount");
        model_now(r.last, mount.before.acked[mount.branch], "a read-only mount");
        model_durable(mount.branch, r.last, "in a read-only mount");
    }
    (void)unmount();
}

static void use_path(bool writes)
{
    const unsigned name = (unsigned)os_below(world->scenario->names);
    const uint64_t since_ns = os->now_ns;
    struct reading r;
    uint32_t id;

    if (files_look_up(mount.node, name, &id))
        return;
    if (writes) {
        /* The mount may be the branch's writer since an earlier call. */
        (void)files_append(mount.node, name, id, this_host()->asked ? mount.since_ns : since_ns,
                           os->now_ns + os_span(MS, SEC));
    } else if (files_read(mount.node, id, false, &r) == 0) {
        os_say("reads entry %u in %s (branch %u)", r.last, model_names[name], id);
        model_now(r.last, mount.before.acked[id], "a branch in a new mount");
        if (!(this_host()->asked >> id & 1)) /* or it may see what isn't synced */
            model_durable(id, r.last, "for a reader");
    }
}

static void use_volume(enum job job)
{
    if (open_mount(job == JOB_MONITOR && os_one_in(4) ? "ro" : "rw"))
        return;
    while (os->now_ns < mount.until_ns && !world->calm) {
        if (job == JOB_ADMIN)
            admin_request(mount.node, world_choose(world->scenario->requests, REQUESTS));
        else if (os_one_in(8) && world->model.n_snapshots > 0)
            admin_check_snapshot(mount.node, (unsigned)os_below(world->model.n_snapshots), false);
        else
            use_path(job == JOB_MIXED && !os_one_in(3));
        os_sleep(os_span(job == JOB_ADMIN ? 100 * MS : 20 * MS, 2 * SEC));
    }
    (void)unmount();
}

static void obey(void)
{
    struct host *h = this_host();

    if (open_mount("rw"))
        model_broken("error: a mount is refused: %s", pfs_err_message());
    while (h->order || !h->stop) {
        if (h->order)
            h->order(mount.node);
        h->order = NULL;
        os_wake(OS_CONTROL, os, true);
        if (!h->stop)
            os_wait(&h->order, NEVER);
    }
    (void)unmount();
}

/* Everything is there, and works. */
static bool verify(void)
{
    bool good = true;
    uint32_t id;

    /* The first catalog may be that of an owner that doesn't know yet that it was replaced. */
    if (open_mount("rw") || pfs_served_volume_confirm(mount.node->served, mount.node->volume))
        return false;
    if (world->change.leaves || world->change.joins)
        admin_request(mount.node, MEMBERS);
    if (world->change.leaves || world->change.joins)
        return false;
    for (unsigned i = 0; i < world->model.n_snapshots; i++)
        admin_check_snapshot(mount.node, i, i % 8 == 0);
    for (unsigned name = 0; name < MODEL_NAMES; name++) {
        const struct known *known = &world->model.known;

        if (files_look_up(mount.node, name, &id) == 0)
            good &= files_append(mount.node, name, id, mount.since_ns, 0);
        else if (known->had[name] & ~known->lost[name] && !world->model.in_doubt[name])
            model_broken("lost: there is no branch %s", model_names[name]);
    }
    return unmount() == 0 && good;
}

void run_mount(void)
{
    const enum job job = this_host()->job;

    mount.until_ns = os->now_ns + os_span(2 * SEC, 32 * SEC);
    if (job == JOB_WRITE)
        write_branch();
    else if (job == JOB_VIEW)
        view_branch();
    else if (job == JOB_OBEY)
        obey();
    else if (job == JOB_VERIFY)
        this_host()->succeeded = verify();
    else
        use_volume(job);
}
