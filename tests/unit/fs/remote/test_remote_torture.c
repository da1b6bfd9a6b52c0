/* A volume in object storage, machines that write it one after the other and are lost at any time,
 * and a store that fails. After each step all that the root names is there, and who reads it finds
 * of each branch the state of one moment, no earlier than what he may rely on. SEED=n replays one,
 * SEEDS=n runs so many, STEPS says how long each is. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/backup/clone.h"
#include "fs/layout/home.h"
#include "fs/remote/remote.h"
#include "fs/repair/recover.h"
#include "fs/volume/catalog/catalog_file.h"
#include "tests/lib/envnum.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/remote_machine.h"
#include "tests/lib/remote_model.h"
#include "tests/lib/remote_objects.h"

#define MACHINES 3
#define FAULTS   25 /* one request in so many fails, while any do */

/* --- the world -------------------------------------------------------------------------------- */

static struct world {
    char top[64];
    struct pfs_objstore *store; /* without faults */
    struct remote_model model;
    uint64_t random, values;
    bool threads, verbose, faults;
    bool offline;    /* who mounts does without the store if it doesn't answer */
    bool keeps;      /* its journal stays in the store */
    bool quiet;      /* nobody writes while something is sent */
    uint64_t now_ns; /* without threads */
} w;

static struct machine machines[MACHINES], *writer;

#define FIRST_SEED 1000

/* Without threads time passes between steps alone, so that a seed decides the journal's marks. */
int clock_gettime(clockid_t id, struct timespec *ts)
{
    if (w.now_ns == 0)
        return (int)syscall(SYS_clock_gettime, id, ts);
    ts->tv_sec = (time_t)(w.now_ns / PFS_NS_PER_S);
    ts->tv_nsec = (long)(w.now_ns % PFS_NS_PER_S);
    return 0;
}

static unsigned below(unsigned n)
{
    w.random ^= w.random << 13;
    w.random ^= w.random >> 7;
    w.random ^= w.random << 17;
    return (unsigned)((w.random >> 11) % n);
}

static void must(int err)
{
    if (err)
        fail_msg("%s", pfs_err_message());
}

/* --- machines --------------------------------------------------------------------------------- */

static int try_mount(struct machine *m, struct pfs_objstore *store, bool readonly, bool takeover)
{
    char cache[96];
    const struct pfs_remote_config config = {.url = w.store->url,
                                             .store = store,
                                             .cache_dir = cache,
                                             .cache_bytes = 1 << 20,
                                             .interval_ns = w.threads ? 2000000 : UINT64_MAX,
                                             .readonly = readonly,
                                             .offline = w.offline,
                                             .takeover = takeover};

    snprintf(cache, sizeof(cache), "%s/cache", w.top);
    return machine_start(m, &config);
}

/* What somebody else finds, who only reads. */
static void verify_from_elsewhere(bool whole)
{
    struct machine reader = {0};

    snprintf(reader.dir, sizeof(reader.dir), "%s/reader", w.top);
    must(try_mount(&reader, w.store, true, false));
    remote_model_check(&w.model, reader.volume, whole);
    machine_leave(&reader);
}

/* What the new writer finds is what counts. */
static void forget_unsent(void)
{
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;

    must(pfs_root_get(w.store, NULL, &root, etag));
    remote_model_forget_unsent(&w.model, &root);
    pfs_root_release(&root);
}

static void mount_on(struct machine *m, bool takeover)
{
    int err = try_mount(m, m->store, false, takeover);

    for (unsigned i = 0; err && i < 100; i++) /* as long as the store fails */
        err = try_mount(m, m->store, false, takeover);
    must(err);
    writer = m;
}

static bool all_was_sent(const struct machine *m)
{
    struct pfs_home home;
    bool settled;

    must(pfs_home_find(m->dir, &home));
    settled = home.settled;
    pfs_home_release(&home);
    return settled;
}

/* --- steps ------------------------------------------------------------------------------------ */

static uint32_t any_branch(void)
{
    const struct pfs_catalog *c = pfs_volume_catalog(writer->volume);
    const uint32_t id = c->branches[below(c->n_branches)].id;

    pfs_volume_catalog_put(writer->volume, c);
    return id;
}

static bool is_there(uint32_t id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(writer->volume);
    const bool there = pfs_catalog_branch(c, id) != NULL;

    pfs_volume_catalog_put(writer->volume, c);
    return there;
}

static const char *name_of(uint32_t id)
{
    static char name[PFS_REF_NAME_MAX + 1];
    const struct pfs_catalog *c = pfs_volume_catalog(writer->volume);

    snprintf(name, sizeof(name), "%s", pfs_catalog_branch(c, id)->name);
    pfs_volume_catalog_put(writer->volume, c);
    return name;
}

static void write_some(uint32_t id)
{
    unsigned char bytes[4096] = {0};
    struct pfs_store *store;

    if (pfs_volume_branch(writer->volume, id, &store)) /* it couldn't be fetched */
        return;
    for (unsigned n = 1 + below(30); n > 0; n--) {
        const uint32_t key = below(REMOTE_MODEL_KEYS);
        struct pfs_entry entry = {.key = remote_model_key(key),
                                  .kind = PFS_KIND_VALUE,
                                  .len = 8 + below(sizeof(bytes) - 8),
                                  .data = bytes};
        pfs_lsn lsn;

        pfs_put64(bytes, ++w.values);
        must(pfs_store_commit(store, PFS_OP_WRITE, &entry, 1, &lsn));
        remote_model_note(&w.model, id, key, lsn, w.values);
    }
    pfs_volume_put(writer->volume, store);
}

static void flush(uint32_t id)
{
    struct pfs_store *store;

    if (pfs_volume_branch(writer->volume, id, &store))
        return;
    must(pfs_store_flush(store));
    if (below(3) == 0) /* fails if it can't read a layer */
        (void)!pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL);
    pfs_volume_put(writer->volume, store);
}

static void change_names(void)
{
    struct pfs_volume *vol = writer->volume;
    struct pfs_point point = {.branch = any_branch(), .lsn = PFS_LSN_MAX};
    char name[32];

    snprintf(name, sizeof(name), "%c%u", below(2) ? 'b' : 's', below(6));
    if (below(2))
        (void)!(*name == 'b' ? pfs_branch_delete(vol, name) : pfs_snapshot_delete(vol, name));
    else if (*name == 'b' &&
             hist_id(&(struct hist){.volume = vol}, "main") < REMOTE_MODEL_BRANCHES - 2)
        (void)!(below(3) ? pfs_branch_create(vol, name, &point, NULL)
                         : pfs_branch_reset(vol, name, &point, NULL, 0, NULL));
    else
        (void)!pfs_snapshot_create(vol, name, &point, 0);
}

static void send(uint32_t id)
{
    struct pfs_remote_branches *remote_branches = pfs_remote_branches(writer->remote);
    struct pfs_store *store;
    pfs_lsn head;

    if (pfs_volume_branch(writer->volume, id, &store))
        return;
    head = pfs_store_head(store);
    pfs_volume_put(writer->volume, store);
    if (remote_branches->settle(remote_branches, id) ||
        !is_there(id)) /* it may have been deleted meanwhile */
        return;
    if (remote_branches->has(remote_branches, id) < head)
        fail_msg("branch %u was sent, but for all behind %s", id,
                 pfs_lsn_print(remote_branches->has(remote_branches, id)).s);
    w.model.sent[id] = head;
}

static void collect(void)
{
    struct pfs_remote_branches *remote_branches = pfs_remote_branches(writer->remote);

    if (w.faults || below(2)) { /* what is late may come after it, and what is being read stays */
        (void)!remote_branches->collect(remote_branches, true, NULL);
        return;
    }
    machine_crash(writer);
    mount_on(writer, false);
    remote_branches = pfs_remote_branches(writer->remote);
    for (unsigned i = 0; i < MACHINES; i++)
        faultstore_settle(machines[i].store);
    w.quiet = true;
    must(remote_branches->collect(remote_branches, true, NULL));
    w.quiet = false;
    if (!w.threads)
        objects_check_only_named(w.store);
}

static void unmount(bool elsewhere)
{
    struct machine *m = writer;

    writer = NULL; /* nobody writes any more */
    machine_leave(m);
    if (all_was_sent(m)) {
        verify_from_elsewhere(true);
        mount_on(elsewhere ? &machines[below(MACHINES)] : m, false);
    } else {
        mount_on(m, false);
    }
}

/* Another machine takes over, while the writer lives on for a while, or not. */
static void take_over(void)
{
    struct machine *old = writer;
    const bool lives = below(2);
    struct pfs_remote_branches *remote_branches = pfs_remote_branches(old->remote);
    int err = 0;

    if (!lives)
        machine_crash(old);
    while (writer == old)
        writer = &machines[below(MACHINES)];
    mount_on(writer, true);
    forget_unsent();
    if (!lives)
        return;
    for (unsigned i = 0; i < 100 && err != PFS_EFENCED; i++)
        err = below(2) ? remote_branches->settle(remote_branches, 1)
                       : remote_branches->collect(remote_branches, true, NULL);
    if (err != PFS_EFENCED)
        fail_msg("who was put out isn't told: %s", err ? pfs_err_message() : "all is well");
    objects_check_named(w.store);
    machine_crash(old);
}

static void faults(bool on)
{
    for (unsigned i = 0; i < MACHINES; i++)
        faultstore_often(machines[i].store, on ? FAULTS : 0);
}

/* It has all that was written. */
static void check_writer(void)
{
    faults(false);
    remote_model_check(&w.model, writer->volume, true);
    faults(w.faults);
}

/* He goes on where he was, though the store doesn't answer; it does later, or after a crash. */
static void go_on_offline(void)
{
    struct pfs_remote_branches *remote_branches;
    int err;

    below(2) ? machine_crash(writer) : machine_leave(writer);
    faultstore_cut(writer->store, true);
    w.offline = true;
    must(try_mount(writer, writer->store, false, false));
    w.offline = false;
    for (unsigned n = below(4); n > 0; n--)
        write_some(any_branch());
    flush(any_branch());
    remote_branches = pfs_remote_branches(writer->remote);
    assert_int_equal(remote_branches->settle(remote_branches, 1), PFS_EIO);
    if (below(3) == 0) {
        machine_crash(writer);
        mount_on(writer, false);
        return;
    }
    faultstore_cut(writer->store, false);
    for (unsigned i = 0; (err = remote_branches->settle(remote_branches, 1)) && i < 100; i++)
        ; /* as long as the store fails */
    must(err);
}

/* --- objects are lost ------------------------------------------------------------------------- */

static void on_lost(void *ctx, const char *text)
{
    (void)ctx;
    if (w.verbose)
        print_message("lost: %s\n", text);
}

/* The root, and if the journal is there all layers, or manifests too: what was sent is found all
 * the same. */
static void lose_root(void)
{
    struct pfs_recover how = {
        .accept_loss = true, .segment_bytes = MACHINE_SEGMENT, .lost = on_lost};
    const char *root = PFS_OBJECT_ROOT;
    struct pfs_recovered out;
    struct pfs_home home;

    machine_crash(writer);
    for (unsigned i = 0; i < MACHINES; i++)
        faultstore_settle(machines[i].store);
    must(pfs_obj_remove(w.store, NULL, &root, 1));
    if (w.keeps && below(2))
        objects_lose_layers(w.store, below(2));
    must(pfs_home_find(writer->dir, &home));
    how.writer_id = home.writer_id;
    pfs_home_release(&home);
    must(pfs_recover_store(w.store, &how, &out));
    if (!out.goes_on)
        forget_unsent();
    mount_on(out.goes_on ? writer : &machines[below(MACHINES)], false);
    check_writer();
}

/* While something is sent the volume is in use. */
static void meanwhile(void *ctx, const char *what, const char *name)
{
    static bool within;

    (void)ctx;
    (void)name;
    if (within || w.quiet || !writer || !writer->volume || strcmp(what, "put") != 0 ||
        below(4) != 0)
        return;
    within = true;
    switch (below(4)) {
    case 0:
        flush(any_branch());
        break;
    case 1:
        change_names();
        break;
    default:
        write_some(any_branch());
    }
    within = false;
}

static void check_kept(void)
{
    const struct pfs_catalog *c = pfs_volume_catalog(writer->volume);

    objects_check_kept(w.store, c);
    pfs_volume_catalog_put(writer->volume, c);
}

static void step(unsigned i)
{
    const unsigned what = below(100);

    if (w.verbose)
        print_message("%u: %u\n", i, what);
    if (what < 33)
        write_some(any_branch());
    else if (what < 35)
        lose_root();
    else if (what < 45)
        flush(any_branch());
    else if (what < 55)
        change_names();
    else if (what < 58)
        (void)!pfs_volume_gc(writer->volume, false, NULL, NULL);
    else if (what < 73)
        send(any_branch());
    else if (what < 78)
        collect();
    else if (what < 82)
        (void)!pfs_branch_archive(writer->volume, name_of(any_branch()));
    else if (what < 86)
        unmount(below(2));
    else if (what < 90)
        take_over();
    else if (what < 95) {
        if (below(2)) {
            go_on_offline();
        } else {
            machine_crash(writer);
            mount_on(writer, false);
        }
        check_writer();
    } else
        faults(w.faults = what & 1);
    if (!w.threads)
        w.now_ns += PFS_NS_PER_S * below(10) / 10;
    objects_check_named(w.store);
    check_kept();
    if (below(3) == 0)
        verify_from_elsewhere(false);
}

/* --- a run ------------------------------------------------------------------------------------ */

static void begin(uint64_t seed)
{
    char name[96];

    free(w.model.v);
    w = (struct world){.random = seed + 1, .threads = w.threads, .verbose = w.verbose};
    w.now_ns = w.threads ? 0 : UINT64_C(1700000000) * PFS_NS_PER_S;
    snprintf(w.top, sizeof(w.top), "%s/pagefs-remote.XXXXXX",
             access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    assert_non_null(mkdtemp(w.top));
    snprintf(name, sizeof(name), "%s/store", w.top);
    assert_int_equal(mkdir(name, 0700), 0);
    must(pfs_objstore_open(name, NULL, &w.store));
    w.keeps = seed & 1;
    setenv(PFS_CATALOG_SMALL_VARIABLE, seed & 2 ? "2" : "", 1); /* uploaded as changes, or whole */
    machine_make_volume(w.store, w.keeps);
    for (unsigned i = 0; i < MACHINES; i++) {
        snprintf(machines[i].dir, sizeof(machines[i].dir), "%s/%u", w.top, i);
        machines[i].store = faultstore_create(w.store, seed + i);
        if (!w.threads)
            faultstore_on_request(machines[i].store, meanwhile, NULL);
    }
    mount_on(&machines[0], false);
}

static void finish(void)
{
    char command[128];

    faults(w.faults = false);
    unmount(true);
    check_writer();
    collect();
    unmount(false);
    machine_crash(writer);
    for (unsigned i = 0; i < MACHINES; i++)
        pfs_objstore_close(machines[i].store);
    pfs_objstore_close(w.store);
    snprintf(command, sizeof(command), "rm -rf %s", w.top);
    assert_int_equal(system(command), 0);
}

static void run(unsigned long seeds, unsigned long steps)
{
    /* The same ones each time. If it is said how many, that is a search, and begins anywhere. */
    const unsigned long any = (unsigned long)(pfs_wall_ns() / 1000 % 1000000);
    unsigned long seed = number_of("SEED", getenv("SEEDS") ? any : FIRST_SEED);

    w.verbose = getenv("SEED") != NULL;
    for (unsigned long i = 0; i < (w.verbose ? 1 : number_of("SEEDS", seeds)); i++, seed++) {
        print_message("SEED=%lu\n", seed);
        begin(seed);
        for (unsigned k = 0; k < number_of("STEPS", steps); k++)
            step(k);
        finish();
        w.now_ns = 0;
    }
}

static void test_remote_torture__one_after_the_other(void **state)
{
    const char *san = getenv("SAN");

    (void)state;
    w.threads = false;
    run(san && *san ? 5 : 20, 100);
}

static void test_remote_torture__in_the_background(void **state)
{
    (void)state;
    w.threads = true;
    run(5, 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_remote_torture__one_after_the_other),
        cmocka_unit_test(test_remote_torture__in_the_background),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests_name("remote torture", tests, NULL, NULL);
}
