/* The mounts of the scenario "bucket": embedded nodes with two users each. One changes files,
 * branches and snapshots. The other syncs and reads the status meanwhile. */
#include <string.h>
#include <sys/stat.h>

#include "base/json.h"
#include "base/thread.h"
#include "fs/api/api.h"
#include "fs/volume/branch/branches.h"
#include "fs/volume/unsent/unsent.h"
#include "tests/sim/cluster_bucket.h"

static struct {
    struct pfs_node *node;
    struct bucket_host *host;
    struct contents written; /* including what no fsync has covered */
    bool commits_wait;       /* it has no max_upload_lag */
    bool is_closing;         /* the key of os_wake() */
} mount;

/* url may be NULL. */
static int open_node(const char *url, const char *options, enum pfs_node_role role,
                     struct pfs_node **out)
{
    static struct pfs_mount_options opt;
    static struct pfs_trees_config trees;
    const char *name = os->machines[os_self->machine].name;
    int err;

    os_say("mounts with %s", options);
    node_options(&opt, options);
    trees = (struct pfs_trees_config){.atime = opt.atime, .idle_s = opt.idle_s};
    opt.mountpoint = strdup("/mnt");
    opt.home = url ? strdup(url) : NULL;
    opt.volume = strdup(pfs_path(OS_ROOT "%s/volume", name).s);
    opt.cache_dir = strdup(pfs_path(OS_ROOT "%s/cache", name).s);
    opt.cache_bytes = (bucket->has_rollbacks ? 256 : 4) << 20; /* what is evicted can be lost */
    (void)mkdir(name, 0700);
    err = pfs_mount_options_check(&opt);
    return err ? err
               : pfs_node_open(&(struct pfs_node_config){.opt = &opt, .trees = &trees}, role, out);
}

int bucket_open(const char *options, enum pfs_node_role role, struct pfs_node **out)
{
    return open_node(STORE_URL, options, role, out);
}

int bucket_open_dir(struct pfs_node **out)
{
    return open_node(NULL, "ro", PFS_NODE_READER, out);
}

/* Something that began at since_ns has failed, which needs a reason. */
static void check_failure(int err, uint64_t since_ns, const char *rule, const char *what)
{
    const uint64_t lost_reply_ns = os->machines[os_self->machine].lost_reply_ns;
    const bool is_fenced =
        err == PFS_EFENCED || (mount.node && pfs_mirror_is_fenced(mount.node->volume));

    os_say("%s fails: %s: %s", what, pfs_err_name(err), pfs_err_message());
    world->counts[FENCED] += is_fenced;
    if (!is_fenced && mount.host->outage_ns < since_ns && lost_reply_ns < since_ns)
        model_broken("%s: %s fails without an outage: %s", rule, what, pfs_err_message());
}

static int ask(json_t *request)
{
    uint32_t id;

    return admin_call(mount.node, request, &id);
}

static json_t *get_status(void)
{
    json_t *request = json_pack("{s:s}", "op", "status"), *status;

    if (pfs_api_call(mount.node, NULL, request, &status))
        os_fail("error: there is no status: %s", pfs_err_message());
    json_decref(request);
    return status;
}

/* --- the user who changes things -------------------------------------------------------------- */

static bool is_for_users(const struct pfs_branch_ref *ref)
{
    return bucket_name(ref) > 0 || strcmp(ref->name, "main") == 0;
}

static struct pfs_branch_ref choose_branch(void)
{
    const struct pfs_catalog *c = pfs_volume_catalog(mount.node->volume);
    struct pfs_branch_ref ref = *pfs_catalog_find_branch(c, "main");
    const bool takes_main = os_one_in(4);

    for (unsigned i = 0, n = 0; i < c->n_branches && !takes_main; i++)
        if (is_for_users(&c->branches[i]) && os_one_in(++n))
            ref = c->branches[i];
    pfs_volume_catalog_put(mount.node->volume, c);
    return ref;
}

/* A change of the catalog is durable when it returns. */
static void note_catalog(void)
{
    const struct pfs_catalog *c = pfs_volume_catalog(mount.node->volume);

    for (unsigned i = 0; i < c->n_branches; i++) {
        const unsigned branch = bucket_branch(&c->branches[i]);
        struct branch_contents *written = &mount.written.branches[branch];
        struct branch_contents *acked = &mount.host->acked.branches[branch];

        written->exists = acked->exists = is_for_users(&c->branches[i]);
        written->name = acked->name = bucket_name(&c->branches[i]);
    }
    for (unsigned i = 0; i < bucket->n_snapshots; i++)
        for (enum snapshot_stage stage = SNAPSHOT_MADE; stage <= SNAPSHOT_RENAMED; stage++)
            if (pfs_catalog_find_snapshot(c, bucket_snapshot_name(i, stage).s))
                mount.written.snapshots[i] = mount.host->acked.snapshots[i] = stage;
    pfs_volume_catalog_put(mount.node->volume, c);
}

static int change_file(const struct pfs_branch_ref *ref, enum file_change change, uint64_t times)
{
    const unsigned branch = bucket_branch(ref);
    uint32_t *written = &mount.written.branches[branch].state;
    struct bucket_file f;
    int err = bucket_file_open(mount.node, ref->id, true, &f);

    if (!err && !model_contains(f.state, *written))
        model_broken("content: %s has gone from state %u to %u", ref->name, *written, f.state);
    for (uint64_t i = 0; i < times && !err; i++) {
        err = bucket_file_change(&f, branch, os_one_in(6) ? TRUNCATE : change);
        if (!err)
            *written = f.state;
    }
    if (!err)
        os_say("has written %s (branch %u) up to state %u", ref->name, ref->id, f.state);
    if (!err && !os_one_in(4)) {
        err = bucket_file_sync(&f);
        if (!err)
            mount.host->acked.branches[branch].state = f.state;
        if (!err && mount.commits_wait && strcmp(ref->name, "main") == 0)
            bucket_note_commit(branch, f.state);
    }
    bucket_file_close(&f);
    return err;
}

static int commit(const struct pfs_branch_ref *ref)
{
    return change_file(ref, WRITE_LITTLE, 1 + os_below(3));
}

/* Production's commits follow each other, so a takeover meets a tail that grows. */
static int commit_often(const struct pfs_branch_ref *unused)
{
    const struct pfs_catalog *c = pfs_volume_catalog(mount.node->volume);
    const struct pfs_branch_ref ref = *pfs_catalog_find_branch(c, "main");
    int err = 0;

    (void)unused;
    pfs_volume_catalog_put(mount.node->volume, c);
    for (uint64_t left = os_span(4, 24); left > 0 && !err; left--) {
        err = change_file(&ref, WRITE_LITTLE, 1);
        os_sleep(os_span(MS, 500 * MS));
    }
    return err;
}

/* Up to 5 MiB, which take several slices on a slow link. */
static int load(const struct pfs_branch_ref *ref)
{
    return change_file(ref, WRITE_MUCH, os_span(4, 28));
}

static int merge(const struct pfs_branch_ref *ref)
{
    struct pfs_store *store;
    int err = pfs_volume_branch(mount.node->volume, ref->id, &store);

    if (err)
        return err;
    os_say("merges %s", ref->name);
    err = pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL);
    pfs_volume_put(mount.node->volume, store);
    return err;
}

static bool has_names_left(void)
{
    return bucket->n_names + 1 < BUCKET_NAMES;
}

static struct pfs_path new_name(void)
{
    return pfs_path("b%u", ++bucket->n_names);
}

static int create_branch(const struct pfs_branch_ref *ref)
{
    if (!has_names_left())
        return 0;
    return ask(json_pack("{s:s, s:s, s:s}", "op", "branch.create", "name", new_name().s, "from",
                         ref->name));
}

static int rename_branch(const struct pfs_branch_ref *ref)
{
    const unsigned branch = bucket_branch(ref);
    struct pfs_path to;

    if (!has_names_left() || bucket_name(ref) == 0)
        return 0;
    to = new_name();
    bucket->renamings[bucket->n_names] =
        (struct named_state){branch, mount.host->acked.branches[branch].state};
    return ask(json_pack("{s:s, s:s, s:s}", "op", "branch.rename", "name", ref->name, "to", to.s));
}

/* As an import does it. */
static int fill_and_rename(const struct pfs_branch_ref *parent)
{
    const struct pfs_path name = pfs_path("b%u", bucket->n_names + 1);
    const struct pfs_catalog *c;
    struct pfs_branch_ref ref;
    int err;

    if (!has_names_left())
        return 0;
    err = create_branch(parent);
    if (err)
        return err;
    note_catalog();
    c = pfs_volume_catalog(mount.node->volume);
    ref = *pfs_catalog_find_branch(c, name.s);
    pfs_volume_catalog_put(mount.node->volume, c);
    err = load(&ref);
    return err ? err : rename_branch(&ref);
}

static int restore_branch(const struct pfs_branch_ref *ref)
{
    const unsigned number = (unsigned)os_below(BUCKET_SNAPSHOTS);
    const enum snapshot_stage stage = mount.written.snapshots[number];
    const bool is_own = bucket->snapshots[number].branch == bucket_branch(ref);

    if (!has_names_left() || stage == SNAPSHOT_ABSENT)
        return 0;
    return ask(json_pack("{s:s, s:s, s:s, s:s}", "op", is_own ? "branch.restore" : "branch.reset",
                         "name", ref->name, "to", bucket_snapshot_name(number, stage).s, "keep_as",
                         new_name().s));
}

static int create_or_rename_snapshot(const struct pfs_branch_ref *ref)
{
    unsigned number = (unsigned)os_below(BUCKET_SNAPSHOTS);
    int err;

    if (mount.written.snapshots[number] == SNAPSHOT_MADE)
        return ask(json_pack("{s:s, s:s, s:s}", "op", "snapshot.rename", "name",
                             bucket_snapshot_name(number, SNAPSHOT_MADE).s, "to",
                             bucket_snapshot_name(number, SNAPSHOT_RENAMED).s));
    if (bucket->n_snapshots == BUCKET_SNAPSHOTS)
        return 0;
    number = bucket->n_snapshots++;
    bucket->snapshots[number].branch = bucket_branch(ref);
    err = bucket_file_read(mount.node, ref->id, &bucket->snapshots[number].state);
    if (err)
        return err;
    return ask(json_pack("{s:s, s:s, s:s}", "op", "snapshot.create", "name",
                         bucket_snapshot_name(number, SNAPSHOT_MADE).s, "of", ref->name));
}

static int change_things(void)
{
    static int (*const actions[])(const struct pfs_branch_ref *ref) = {
        commit,         load,
        merge,          create_branch,
        rename_branch,  fill_and_rename,
        restore_branch, create_or_rename_snapshot,
        commit_often};
    static const unsigned weights[] = {16, 3, 1, 2, 2, 1, 2, 2, 4};

    for (uint64_t left = os_span(2, 32); left > 0 && !world->calm; left--) {
        struct pfs_branch_ref ref;
        int err;

        os_sleep(os_span(50 * MS, 6 * SEC));
        ref = choose_branch();
        err = actions[world_choose(weights, sizeof(weights) / sizeof(weights[0]))](&ref);
        if (err)
            return err;
        note_catalog();
    }
    return 0;
}

/* --- the user who wants to know what is saved ------------------------------------------------- */

static void read_lag(void)
{
    const struct contents covered = mount.written;
    json_t *status = get_status();

    if (pfs_json_uint(json_object_get(status, "home"), "lag_bytes") == 0)
        bucket_note_saved(&covered, "a status", 0);
    json_decref(status);
}

/* A sync of one branch covers the whole catalog, too. */
static void sync_to_bucket(bool all)
{
    const struct pfs_branch_ref ref = choose_branch();
    const uint64_t since_ns = os->now_ns;
    struct contents covered = mount.written;
    int err;

    if (all) {
        err = ask(json_pack("{s:s}", "op", "sync"));
    } else {
        const unsigned i = bucket_branch(&ref);

        /* That covers neither snapshots nor the names of other branches. */
        covered = (struct contents){0};
        covered.branches[i] = mount.written.branches[i];
        os_say("syncs branch %u", ref.id);
        err = pfs_remote_sync(mount.node->remote, ref.id); /* its name may change meanwhile */
    }
    if (err)
        check_failure(err, since_ns, "patience", "a sync");
    else
        bucket_note_saved(&covered, "a sync", since_ns);
}

static void *watch_uploads(void *unused)
{
    const bool syncs = os_one_in(2);

    while (!mount.is_closing) {
        if (syncs && os_one_in(3))
            sync_to_bucket(os_one_in(2));
        else
            read_lag();
        if (!mount.is_closing)
            os_wait(&mount.is_closing, os->now_ns + os_span(200 * MS, 8 * SEC));
    }
    return unused;
}

/* --- a mount ---------------------------------------------------------------------------------- */

static void prepend_name(void *names, const char *name)
{
    json_array_insert_new(names, 0, json_string(name));
}

/* Delete what earlier attempts have made of a directory, children first. */
static int delete_results(const char *dir)
{
    const struct pfs_catalog *c;
    json_t *names = json_array();
    int err = 0;

    (void)!pfs_unsent_rescue(mount.node->volume, dir, prepend_name, names); /* it fails again */
    c = pfs_volume_catalog(mount.node->volume);
    for (unsigned i = 0; i < c->n_branches; i++)
        if (strstr(c->branches[i].name, ".partial"))
            prepend_name(names, c->branches[i].name);
    pfs_volume_catalog_put(mount.node->volume, c);
    for (size_t i = 0; i < json_array_size(names) && !err; i++)
        err = ask(json_pack("{s:s, s:O}", "op", "branch.delete", "name", json_array_get(names, i)));
    json_decref(names);
    return err;
}

static int ask_for_rescue(const char *dir)
{
    return ask(json_pack("{s:s, s:s}", "op", "branch.rescue", "directory", dir));
}

/* A rescue that was interrupted between a parent and its child can't be continued. The user then
 * does what the error says. */
static int rescue(const char *dir)
{
    int err = ask_for_rescue(dir);

    if (!err || !strstr(pfs_err_message(), "delete its result"))
        return err;
    err = delete_results(dir);
    return err ? err : ask_for_rescue(dir);
}

/* Mounting rescues only what it has just set aside. The status names what earlier mounts left. */
static int rescue_directories(void)
{
    json_t *status = get_status();
    const json_t *unsent = json_object_get(status, "unsent");
    int err = 0;

    for (size_t i = 0; i < json_array_size(unsent) && !err; i++) {
        const char *dir = pfs_json_string(json_array_get(unsent, i), "directory");

        if (*dir)
            err = rescue(dir);
    }
    json_decref(status);
    return err;
}

/* If nobody has had the volume in between, this mount answers for the last one's writes. */
static void inherit_writes(void)
{
    struct pfs_remote_stats stats;

    (void)pfs_remote_stats(mount.node->remote, &stats);
    if (!bucket->has_rollbacks && stats.published.generation != mount.host->generation + 1)
        mount.host->acked = (struct contents){0};
    /* A mount that uploads again keeps the generation, but a power cut may have dropped writes. */
    for (uint32_t i = 1; bucket->has_rollbacks && i <= world->model.n_entries; i++)
        bucket->states[i].generation = 0;
    mount.host->generation = stats.published.generation;
    mount.written = mount.host->acked;
    note_catalog();
}

static int use_mount(void)
{
    pthread_t watcher;
    int err = 0;

    inherit_writes();
    if (pfs_thread_start(&watcher, "watcher", watch_uploads, NULL))
        os_fail("limit: %s", pfs_err_message());
    /* The check opens all branches, but those that nobody opens must be uploaded, too. */
    if (world->calm || os_one_in(2)) {
        err = rescue_directories();
        if (!err && os_one_in(2))
            err = bucket_check_unsent(mount.node, os_self->machine);
    }
    if (!err)
        err = change_things();
    mount.is_closing = true;
    os_wake(os_self->machine, &mount.is_closing, true);
    pthread_join(watcher, NULL);
    return err;
}

static int unmount(void)
{
    const uint64_t since_ns = os->now_ns;
    int err;

    os_say("unmounts");
    err = pfs_node_close(mount.node);
    mount.node = NULL;
    if (err)
        check_failure(err, since_ns, "patience", "a close");
    else
        bucket_note_saved(&mount.written, "a close", since_ns);
    return err;
}

void bucket_run_mount(void)
{
    const uint64_t since_ns = os->now_ns;
    const char *takeover =
        bucket->allows_lag || bucket->has_rollbacks ? "takeover,ignore=loss" : "takeover";
    const char *lag = os_one_in(3) ? "10s" : "never";
    const bool waits = !bucket->allows_lag || os_one_in(2);
    const struct pfs_path options = pfs_path("%s,journal_upload_interval=%us,max_upload_lag=%s",
                                             this_host()->takeover ? takeover : "rw",
                                             (unsigned)os_span(1, 8), waits ? "0" : lag);
    int err = bucket_open(options.s, PFS_NODE_EMBEDDED, &mount.node);

    mount.host = &bucket->hosts[os_self->machine];
    mount.commits_wait = waits;
    if (err) {
        mount.node = NULL;
        if (err == PFS_EBUSY && !this_host()->takeover)
            os_say("can't mount: %s", pfs_err_message());
        else if (err == PFS_ENOTSUP && bucket->rolled_back_ns >= since_ns)
            os_say("the test of the store's conditional writes has lost its object");
        else
            check_failure(err, since_ns, "error", "mounting");
        return;
    }
    err = use_mount();
    if (err)
        check_failure(err, since_ns, "error", "a user's call");
    this_host()->succeeded = unmount() == 0 && !err;
}
