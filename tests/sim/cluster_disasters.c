/* The trial "disasters". While a writer goes on, the store is copied at any moment, and a drill
 * tries to take the copy over with the volume's safekeepers, and writes to it. Then most of them
 * lose their disks, and later the store is rolled back. Each time the volume is recovered.
 *
 * The rules are the usual ones: what a drill does must fence nobody, and must never be seen in the
 * volume. The faults leave each commit somewhere, so the recovery must lose none. */
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/epoch.h"
#include "base/path.h"
#include "fs/repair/recover.h"
#include "fs/volume/branch/branches.h"
#include "tests/sim/cluster_world.h"

enum { WRITER = FIRST_CLIENT, OTHER, OPERATOR };

/* The director sets these before it starts the operator's process. */
static struct {
    const char
        *cwd; /* another machine's directory, where the same URL leads to the copy; or NULL */
    const char *url;
    enum pfs_recover_as as;
} task;

/* A bucket has no time of creation, and the real one would differ between two runs of a seed. */
WRAP(uint64_t, pfs_birth_time_us, const char *path)
{
    (void)path;
    return 0;
}

/* --- the operator ----------------------------------------------------------------------------- */

static struct pfs_path safekeepers_option(void)
{
    struct pfs_path list = {"safekeepers="};

    for (unsigned id = FIRST_KEEPER; world->members >> id & 1; id++)
        list =
            pfs_path("%s%s" OS_HOST ":%d", list.s, id == FIRST_KEEPER ? "" : "+", id, KEEPER_PORT);
    return list;
}

static void say_lost(void *unused, const char *text)
{
    (void)unused;
    os_say("LOST: %s", text);
}

/* Only where safekeepers are gone may it doubt that it has everything. */
static void recover(void)
{
    const struct pfs_recover how = {.as = task.as,
                                    .takeover = task.as == PFS_RECOVER_IN_PLACE,
                                    .accept_loss = task.as == PFS_RECOVER_IN_PLACE,
                                    .lost = say_lost};
    struct pfs_objstore *store;
    struct pfs_recovered out;

    if (pfs_objstore_open(task.url, NULL, &store) || pfs_recover_store(store, &how, &out))
        os_fail("error: recovering %s: %s", task.url, pfs_err_message());
    pfs_objstore_close(store);
    os_say("has recovered %s%s", task.url, out.whole ? ", which was whole" : "");
    if (*out.no_quorum || !(out.whole || (out.done && out.detached)))
        model_broken("progress: %s isn't recovered", task.url);
}

static int open_copy(struct pfs_mount_options *opt, struct pfs_node **node)
{
    static const struct pfs_trees_config trees;
    const struct pfs_node_config config = {.opt = opt, .trees = &trees};
    int err = pfs_node_open(&config, PFS_NODE_CLOSED, node);

    if (err)
        os_fail("error: %s", pfs_err_message());
    err = pfs_node_become(*node, PFS_NODE_EMBEDDED);
    if (err) {
        os_say("can't mount the copy: %s", pfs_err_message());
        (void)pfs_node_close(*node);
    }
    return err;
}

/* Replace the users' file by bytes that the model doesn't know, and enough of them for a layer. */
static int scribble(struct pfs_node *node)
{
    static unsigned char bytes[16 << 10];
    struct pfs_handle *handle = NULL;
    struct pfs_tree *tree;
    struct pfs_attr attr;
    uint32_t id;
    int err = files_find(node, 0, &id);

    memset(bytes, 0xdd, sizeof(bytes));
    pfs_epoch_begin();
    if (!err)
        err = pfs_branches_tree_to_change(node->volume, id, &tree);
    if (!err)
        err = pfs_tree_create(tree, PFS_ROOT_INO, "f", S_IFREG | 0600, O_RDWR,
                              &(struct pfs_cred){0}, &attr, &handle);
    for (size_t at = 0; !err && at <= world->flush_bytes; at += sizeof(bytes))
        err = pfs_file_write(tree, handle, bytes, sizeof(bytes), at, 0);
    if (!err)
        err = pfs_file_sync(tree, handle, true);
    if (handle) {
        pfs_tree_forget(tree, attr.ino, 1);
        pfs_tree_release(tree, handle);
    }
    pfs_epoch_end();
    return err;
}

static void drill(void)
{
    const char *name = os->machines[OPERATOR].name;
    struct pfs_mount_options opt;
    struct pfs_node *node;
    int err;

    if (task.cwd && chdir(task.cwd) != 0)
        os_fail("limit: there is no directory %s", task.cwd);
    (void)mkdir(name, 0700);
    this_host()->asked = UINT64_MAX;
    node_options(&opt, pfs_path("takeover,cache_size=4M,%s", safekeepers_option().s).s);
    opt.home = strdup(task.url);
    opt.mountpoint = strdup("/mnt");
    opt.cache_dir = strdup(pfs_path(OS_ROOT "%s/cache", name).s);
    opt.volume = strdup(pfs_path(OS_ROOT "%s/volume", name).s);
    err = open_copy(&opt, &node);
    if (err == PFS_ESTALE) {
        recover();
        err = open_copy(&opt, &node);
    }
    if (!err)
        err = scribble(node);
    if (err)
        os_fail("error: the drill: %s", pfs_err_message());
    os_sleep(os_span(MS, 8 * SEC));
    if (pfs_node_close(node))
        os_fail("error: the drill's end: %s", pfs_err_message());
}

/* --- the director's means --------------------------------------------------------------------- */

static bool has_operator_ended(void)
{
    return !os->machines[OPERATOR].pid;
}

static void start_operator(void (*run)(void), const char *url, enum pfs_recover_as as)
{
    task.url = url;
    task.as = as;
    os_spawn(OPERATOR, run);
}

static bool has_other_obeyed(void)
{
    return !world->hosts[OTHER].order;
}

static bool has_writer_obeyed(void)
{
    return !world->hosts[WRITER].order;
}

static void give(unsigned machine, order_fn *order, uint64_t amount)
{
    struct host *h = &world->hosts[machine];

    h->job = JOB_OBEY;
    h->order = order;
    h->amount = amount;
    if (!os->machines[machine].pid)
        world_start(machine);
    os_wake(machine, &h->order, true);
}

static void see_done(unsigned machine, order_fn *order)
{
    give(machine, order, 0);
    world_await(machine == WRITER ? has_writer_obeyed : has_other_obeyed,
                "a mount doesn't carry out its order");
}

static const char *copy_to;

static int copy_one(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
    const struct pfs_path name = pfs_path("%s%s", copy_to, path + strlen("store"));
    int from, to;
    bool copied;

    (void)ftw;
    if (kind == FTW_D)
        return mkdir(name.s, 0700);
    from = open(path, O_RDONLY | O_CLOEXEC);
    to = open(name.s, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    copied = sendfile(to, from, NULL, (size_t)st->st_size) == st->st_size &&
             futimens(to, (struct timespec[]){st->st_mtim, st->st_mtim}) == 0;
    close(from);
    close(to);
    return copied ? 0 : -1;
}

/* Copy the store in one step, and return when the safekeepers have heard of a later root. */
static void copy_store(const char *to)
{
    os_say("FAULT the store is copied to %s", to);
    copy_to = to;
    os_atomic = true;
    if (nftw("store", copy_one, 16, FTW_PHYS) != 0)
        os_fail("limit: the store can't be copied");
    os_atomic = false;
    see_done(OTHER, order_snapshot);
    world_pass(8 * SEC);
}

/* Until they are started again, as for a new volume: with the option that names safekeepers. */
static void lose_all_but_safekeepers(void)
{
    os_say("FAULT the mounts and pageservers are lost");
    for (unsigned i = FIRST_SERVER; i < OPERATOR; i++) {
        if (os->machines[i].pid)
            faults_kill(i, 0);
        os_disk_wipe(i);
        world->hosts[i].start_ns = NEVER;
    }
    world->served = false;
}

static bool is_served_again(void)
{
    return world->served;
}

/* The first attempt may be interrupted at any step. */
static void recover_volume(enum pfs_recover_as as)
{
    struct os_machine *m = &os->machines[OPERATOR];

    if (os_one_in(2)) {
        start_operator(recover, STORE_URL, as);
        m->trap = (unsigned)os_span(16, 2000);
        while (m->stalled_ns != NEVER && !m->ended)
            os_wait(os, os->now_ns + SEC);
        os_say("FAULT %s is killed", m->name);
        m->trap = 0;
        faults_kill(OPERATOR, 0);
        world_pass(SEC);
    }
    start_operator(recover, STORE_URL, as);
    world_await(has_operator_ended, "the recovery doesn't end");
    for (unsigned i = FIRST_SERVER; i < FIRST_CLIENT; i++)
        world->hosts[i].start_ns = os->now_ns;
    world_await(is_served_again, "the recovered volume isn't served");
}

/* --- the disasters ---------------------------------------------------------------------------- */

static void run_drill(bool same_url)
{
    task.cwd = same_url ? "elsewhere" : NULL;
    if (same_url && mkdir(task.cwd, 0700) != 0)
        os_fail("limit: there is no room for a copy");
    world_pass(os_span(MS, 8 * SEC));
    copy_store(same_url ? "elsewhere/store" : "copy");
    start_operator(drill, same_url ? STORE_URL : "file://" OS_ROOT "copy", PFS_RECOVER_COPY);
    world_await(has_operator_ended, "the drill doesn't end");
}

/* Too little is written for a layer, so the safekeepers keep all that the copy lacks. */
static void roll_back(void)
{
    copy_store("earlier");
    see_done(WRITER, order_append);
    lose_all_but_safekeepers();
    os_say("FAULT the store is rolled back");
    os_remove_tree("store");
    if (rename("earlier", "store") != 0)
        os_fail("limit: the store can't be replaced");
    recover_volume(PFS_RECOVER_MOVED);
}

/* The first safekeeper survives. It has all commits, since the last ones couldn't do without it. */
static void lose_disks(void)
{
    const unsigned n = (unsigned)__builtin_popcount(world->members), last = FIRST_KEEPER + n - 1;

    for (unsigned i = 0; i < (n - 1) / 2; i++) {
        os_say("FAULT %s is killed", os->machines[last - i].name);
        faults_kill(last - i, 3600 * SEC);
    }
    see_done(OTHER, order_snapshot);
    see_done(WRITER, order_append);
    give(WRITER, order_append, 3600 * SEC);
    world_pass(os_span(MS, 8 * SEC));
    lose_all_but_safekeepers();
    for (unsigned id = FIRST_KEEPER + 1; id <= last; id++) {
        world->hosts[id].wipe = true;
        world->hosts[id].start_ns = 0;
    }
    world_pass(2 * SEC);
    recover_volume(PFS_RECOVER_IN_PLACE);
}

void trial_disasters(void)
{
    const bool same_url = os_one_in(2);

    see_done(WRITER, order_append);
    give(WRITER, order_append, 40 * SEC);
    run_drill(same_url);
    run_drill(!same_url);
    world_await(has_writer_obeyed, "the writer doesn't end");
    world->flush_bytes = 16 << 20; /* for the processes that start from now on */
    lose_disks();
    see_done(WRITER, order_append);
    roll_back();
    see_done(OTHER, order_read);
}
