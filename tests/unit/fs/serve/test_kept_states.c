/* The states that a pageserver keeps for other machines: also across its end, when the history
 * before them is no longer kept. Time stands still unless a test lets it pass. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/json.h"
#include "fs/serve/answers.h"
#include "fs/serve/kept_states.h"
#include "fs/serve/served_layers.h"
#include "fs/store/store_impl.h"
#include "fs/store/store_mirror.h"
#include "fs/volume/branch/branches.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/history_fixture.h"

static _Atomic uint64_t now_ns;

int clock_gettime(clockid_t id, struct timespec *ts)
{
    (void)id;
    *ts = pfs_timespec_of_ns(now_ns);
    return 0;
}

static struct pfs_kept_states *kept;

static void serve(struct hist *x)
{
    assert_int_equal(pfs_kept_states_create(x->volume, &kept), 0);
}

/* The process is killed, and another one begins. */
static void restart(struct hist *x)
{
    pfs_kept_states_destroy(kept);
    hist_abandon(x);
    hist_open(x);
    serve(x);
}

static int setup(void **state)
{
    now_ns = UINT64_C(1700000000) * PFS_NS_PER_S;
    if (hist_setup(state))
        return -1;
    serve(*state);
    return pfs_volume_set_retention(((struct hist *)*state)->volume, 0, 0);
}

static int teardown(void **state)
{
    pfs_kept_states_destroy(kept);
    return hist_teardown(state);
}

static struct pfs_served_state told;

/* A mount requests a state. */
static int request(pfs_lsn lsn)
{
    const struct pfs_call call = {.kind = PFS_CALL_STATE, .lsn = lsn};
    struct pfs_answer answer;
    struct pfs_buf bytes;
    int err;

    pfs_buf_init(&bytes, 4096);
    err = pfs_kept_states_ask(kept, 1, &call, 0, &bytes);
    if (!err) {
        assert_int_equal(pfs_answer_read(bytes.data, bytes.len, &answer), 0);
        assert_int_equal(pfs_served_state_read(&answer, &told), 0);
    }
    pfs_buf_release(&bytes);
    return err;
}

/* Mounts that are there have requested their states again by then. */
static void time_passes(void)
{
    now_ns += (PFS_SERVED_KEEP_S + 1) * PFS_NS_PER_S;
}

static void collect(struct hist *x)
{
    pfs_kept_states_expire(kept);
    assert_int_equal(pfs_volume_gc(x->volume, false, NULL, NULL), 0);
}

static void test_kept_states__outlast_the_pageserver(void **state)
{
    struct hist *x = *state;
    pfs_lsn lsn;

    hist_write(x, 1, 5, 1);
    lsn = hist_head(x, 1);
    time_passes();
    assert_int_equal(request(lsn), 0);
    for (uint64_t i = 2; i < 5; i++) {
        hist_write(x, 1, 5, i);
        collect(x);
        restart(x);
        collect(x); /* somebody wants it right now */
        assert_int_equal(request(lsn), 0);
        hist_check_at(x, 1, lsn, 5, 1);
        now_ns += PFS_SERVED_KEEP_S * PFS_NS_PER_S / 2;
        assert_int_equal(request(lsn), 0);
        now_ns += PFS_SERVED_KEEP_S * PFS_NS_PER_S / 2;
    }
    time_passes();
    collect(x);
    assert_int_equal(request(lsn), PFS_ERANGE);
}

/* Write twice, collect, and ask for the state in between. */
static int request_overwritten(struct hist *x, uint32_t branch)
{
    struct pfs_store *view;
    pfs_lsn lsn;
    int err;

    hist_write(x, branch, 5, 1);
    lsn = hist_head(x, branch);
    hist_write(x, branch, 5, 2);
    collect(x);
    if (!(err = pfs_volume_at(x->volume, branch, lsn, &view)))
        pfs_volume_put(x->volume, view);
    return err;
}

static void test_kept_states__nobody_is_awaited_for_a_new_branch(void **state)
{
    struct hist *x = *state;

    assert_int_equal(request_overwritten(x, 1), PFS_ERANGE);
    hist_check_at(x, 1, PFS_LSN_FIRST, 5,
                  0); /* the only state that an earlier process may have kept */
    assert_int_equal(hist_create(x, "new", "main"), 0);
    restart(x);
    assert_int_equal(request_overwritten(x, hist_id(x, "new")), PFS_ERANGE);
    assert_int_equal(request_overwritten(x, 1), 0);
    restart(x);
    assert_int_equal(request_overwritten(x, hist_id(x, "new")), 0);
}

/* A mounted snapshot doesn't hold up the horizon. */
static void test_kept_states__snapshots_are_kept_alone(void **state)
{
    struct hist *x = *state;
    pfs_lsn lsn, next;

    hist_write(x, 1, 5, 1);
    lsn = hist_head(x, 1);
    assert_int_equal(hist_snapshot(x, "old", "main"), 0);
    hist_write(x, 1, 5, 2);
    next = hist_head(x, 1);
    hist_write(x, 1, 5, 3);
    time_passes();
    assert_int_equal(request(lsn), 0);
    collect(x);
    assert_int_equal(request(next), PFS_ERANGE);
    restart(x);
    assert_int_equal(request(lsn), 0);
    hist_check_at(x, 1, lsn, 5, 1);
}

static void test_kept_states__tell_what_is_published(void **state)
{
    struct hist *x = *state;
    struct pfs_store *store;

    hist_write(x, 1, 5, 1);
    assert_int_equal(request(PFS_LSN_MAX), 0);
    assert_int_equal(told.end, hist_head(x, 1));
    assert_int_equal(told.published, 0);
    assert_int_equal(pfs_volume_branch(x->volume, 1, &store), 0);
    pfs_store_note_published(store, told.end);
    pfs_volume_put(x->volume, store);
    assert_int_equal(request(PFS_LSN_MAX), 0);
    assert_int_equal(told.published, told.end);
}

/* --- a mount on another machine --------------------------------------------------------------- */

struct mount {
    struct pfs_caller caller; /* first */
    struct pfs_served served;
    struct hist *pageserver;
    struct pfs_volume *volume;
    struct pfs_pageserver_config config;
    struct pfs_answerer connection;
};

static void connect_mount(struct mount *m)
{
    static const struct pfs_rights all = {.n = 1,
                                          .grants = {{.all_volumes = true, .right = PFS_MAY_OWN}}};

    m->config = (struct pfs_pageserver_config){.volume = m->pageserver->volume};
    pfs_answerer_init(&m->connection, &m->config, kept, NULL, &all);
}

static int call_pageserver(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                           struct pfs_reply *reply)
{
    struct mount *m = (struct mount *)caller;
    const struct pfs_buf *answer = &m->connection.answer;
    unsigned char bytes[1024];
    int err;

    pfs_call_encode(call, bytes);
    if (call->text_len)
        memcpy(bytes + PFS_CALL_BYTES, call->text, call->text_len);
    (void)pfs_answerer_call(&m->connection, branch, bytes, PFS_CALL_BYTES + call->text_len);
    pfs_answerer_unpin(&m->connection);
    pfs_buf_init(&reply->bytes, 1 << 20);
    assert_int_equal(pfs_buf_add(&reply->bytes, answer->data, answer->len), 0);
    err = pfs_answer_read(reply->bytes.data, reply->bytes.len, &reply->answer);
    if (err)
        pfs_buf_release(&reply->bytes);
    return err;
}

static void mount_open(struct mount *m, struct hist *x, enum pfs_volume_role role)
{
    const struct pfs_volume_config config = {
        .volume_dir = x->volume_dir, .role = role, .server = &m->served.base};

    *m = (struct mount){.caller.call = call_pageserver, .pageserver = x};
    connect_mount(m);
    assert_int_equal(pfs_served_init(&m->served, &m->caller), 0);
    assert_int_equal(pfs_volume_open(&config, &m->volume), 0);
}

static void mount_begin(struct mount *m, struct hist *x)
{
    mount_open(m, x, PFS_AS_COMPUTE_READER);
    pfs_state_lease_begin(&m->served.lease, m->volume);
}

static void mount_end(struct mount *m)
{
    assert_int_equal(pfs_volume_close(m->volume), 0);
    pfs_served_release(&m->served);
    pfs_answerer_release(&m->connection);
}

/* For two minutes main is overwritten, and the mount does what its threads would. Returns how far
 * the pageserver has collected then. */
static pfs_lsn stay_mounted(struct mount *m)
{
    struct pfs_store *store = pfs_volume_peek(m->volume, 1);
    pfs_lsn horizon;

    for (unsigned i = 0; i < 8; i++) {
        pfs_store_renew_served(store);
        (void)pfs_state_lease_renew(&m->served.lease);
        hist_write(m->pageserver, 1, 5, 100 + i);
        now_ns += 15 * PFS_NS_PER_S;
        collect(m->pageserver);
    }
    pfs_volume_put(m->volume, store);
    assert_int_equal(pfs_volume_horizon(m->pageserver->volume, 1, &horizon), 0);
    return horizon;
}

static void test_kept_states__a_mount_holds_only_what_it_reads(void **state)
{
    struct hist *x = *state;
    struct pfs_store *view;
    struct mount m;
    pfs_lsn past, mounted;

    hist_write(x, 1, 5, 1);
    past = hist_head(x, 1);
    hist_write(x, 1, 5, 2);
    mounted = hist_head(x, 1);
    mount_begin(&m, x);
    assert_int_equal(pfs_volume_at(m.volume, 1, past, &view), 0);
    assert_true(stay_mounted(&m) == past);
    hist_expect(view, 5, 1);
    pfs_volume_put(m.volume, view);
    assert_true(stay_mounted(&m) > mounted);
    mount_end(&m);
}

/* A mount begins to read a past state, in which block 5 is 1. */
static struct pfs_store *read_the_past(struct mount *m, struct hist *x, pfs_lsn *past)
{
    struct pfs_store *view;

    hist_write(x, 1, 5, 1);
    *past = hist_head(x, 1);
    hist_write(x, 1, 5, 2);
    mount_begin(m, x);
    assert_int_equal(pfs_volume_at(m->volume, 1, *past, &view), 0);
    (void)pfs_state_lease_renew(&m->served.lease);
    return view;
}

static void pause_mount(struct hist *x)
{
    time_passes();
    hist_write(x, 1, 5, 3);
    time_passes();
    collect(x);
}

static void test_kept_states__a_paused_mount_keeps_its_states(void **state)
{
    struct hist *x = *state;
    struct mount m;
    pfs_lsn past;
    struct pfs_store *view = read_the_past(&m, x, &past);
    json_t *holders;

    pause_mount(x);
    hist_expect(view, 5, 1);
    holders = pfs_kept_states_holders(kept);
    assert_int_equal(json_array_size(holders), 1);
    assert_true(pfs_json_bool(json_array_get(holders, 0), "holds_back"));
    assert_non_null(strstr(pfs_json_string(json_array_get(holders, 0), "mount"), "process "));
    json_decref(holders);

    /* What it releases is released at once. */
    pfs_volume_put(m.volume, view);
    (void)pfs_state_lease_renew(&m.served.lease);
    collect(x);
    assert_int_equal(request(past), PFS_ERANGE);
    mount_end(&m);
}

static void test_kept_states__a_store_that_moves_on_leaves_nothing_behind(void **state)
{
    struct hist *x = *state;
    struct pfs_store *store;
    struct mount m;
    pfs_lsn left = 0;

    hist_write(x, 1, 5, 1);
    mount_begin(&m, x);
    assert_int_equal(pfs_volume_branch(m.volume, 1, &store), 0);
    time_passes();
    for (uint64_t i = 2; i < 4; i++) {
        left = hist_head(x, 1);
        hist_write(x, 1, 5, i);
        now_ns += 11 * PFS_NS_PER_S;
        pfs_store_renew_served(store);
        (void)pfs_state_lease_renew(&m.served.lease);
    }
    collect(x);
    assert_int_equal(request(left), PFS_ERANGE);
    hist_expect(store, 5, 3);
    pfs_volume_put(m.volume, store);
    mount_end(&m);
}

static void test_kept_states__a_lease_is_restored_or_expires(void **state)
{
    struct hist *x = *state;
    struct mount m;
    pfs_lsn past;
    struct pfs_store *view = read_the_past(&m, x, &past);

    pfs_answerer_release(&m.connection);
    restart(x);
    connect_mount(&m);
    now_ns += PFS_SERVED_KEEP_S * PFS_NS_PER_S / 2;
    (void)pfs_state_lease_renew(&m.served.lease);
    pause_mount(x);
    hist_expect(view, 5, 1);

    pfs_answerer_release(&m.connection);
    pause_mount(x);
    assert_int_equal(pfs_kept_states_count(kept), 0);
    connect_mount(&m);
    (void)pfs_state_lease_renew(&m.served.lease);
    assert_true(m.served.lease.lost > 0);
    assert_int_equal(request(past), PFS_ERANGE);
    pfs_volume_put(m.volume, view);
    mount_end(&m);
}

static void test_kept_states__a_mounted_snapshot_holds_nothing_else(void **state)
{
    struct hist *x = *state;
    struct pfs_store *view;
    struct mount m;
    pfs_lsn snapshot, mounted;

    hist_write(x, 1, 5, 1);
    snapshot = hist_head(x, 1);
    assert_int_equal(hist_snapshot(x, "old", "main"), 0);
    hist_write(x, 1, 5, 2);
    mounted = hist_head(x, 1);
    mount_begin(&m, x);
    assert_int_equal(pfs_volume_at(m.volume, 1, snapshot, &view), 0);
    assert_true(stay_mounted(&m) > mounted);
    hist_expect(view, 5, 1);
    pfs_volume_put(m.volume, view);
    mount_end(&m);
}

/* Such a call waits while the branch is being deleted, and the deletion would wait for the pin. */
static void test_kept_states__asking_for_a_state_ends_the_last_read(void **state)
{
    struct mount m = {.pageserver = *state};
    unsigned char bytes[PFS_CALL_BYTES];

    hist_write(m.pageserver, 1, 5, 1);
    connect_mount(&m);
    for (unsigned reads = 2; reads-- > 0;) {
        const struct pfs_call call = {.kind = reads ? PFS_CALL_ROUND : PFS_CALL_STATE,
                                      .lsn = hist_head(m.pageserver, 1)};

        pfs_call_encode(&call, bytes);
        assert_int_equal(pfs_answerer_call(&m.connection, 1, bytes, sizeof(bytes)), 0);
        assert_int_equal(m.connection.store != NULL, reads);
    }
    pfs_answerer_release(&m.connection);
}

/* A writable mount opens its branch before it begins to renew its lease. */
static void test_kept_states__a_new_mount_leaves_nothing_behind(void **state)
{
    struct hist *x = *state;
    struct pfs_branch_entry *entry;
    struct mount m;
    pfs_lsn mounted;

    hist_write(x, 1, 5, 1);
    mounted = hist_head(x, 1);
    mount_open(&m, x, PFS_AS_COMPUTE);
    pfs_branches_hold(m.volume, 1, NULL);
    assert_int_equal(pfs_entry_acquire(m.volume, 1, &entry), 0);
    pfs_state_lease_begin(&m.served.lease, m.volume);
    hist_write(x, 1, 5, 2);
    (void)pfs_state_lease_renew(&m.served.lease);
    collect(x);
    hist_expect(entry->store, 5, 1);

    now_ns += PFS_SERVED_KEEP_S * PFS_NS_PER_S / 4;
    pfs_store_renew_served(entry->store);
    (void)pfs_state_lease_renew(&m.served.lease);
    collect(x);
    assert_int_equal(request(mounted), PFS_ERANGE);
    pfs_entry_put(m.volume, entry);
    mount_end(&m);
}

/* After a recovery, the same LSN means other data. */
static void test_kept_states__a_read_of_other_journals_is_refused(void **state)
{
    static const struct pfs_rights all = {.n = 1, .grants = {{PFS_MAY_OWN, .all_volumes = true}}};
    struct hist *x = *state;
    const struct pfs_pageserver_config config = {.volume = x->volume};
    struct pfs_call call = {.kind = PFS_CALL_ROUND};
    unsigned char bytes[PFS_CALL_BYTES];
    struct pfs_answerer a;

    hist_write(x, 1, 5, 1);
    call.lsn = hist_head(x, 1);
    pfs_answerer_init(&a, &config, kept, NULL, &all);
    for (uint32_t incarnation = 0; incarnation < 2; incarnation++) {
        call.journals = pfs_call_journals(incarnation);
        pfs_call_encode(&call, bytes);
        assert_int_equal(pfs_answerer_call(&a, 1, bytes, sizeof(bytes)),
                         incarnation ? PFS_EAGAIN : 0);
    }
    pfs_answerer_release(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_kept_states__outlast_the_pageserver, setup, teardown),
        cmocka_unit_test_setup_teardown(test_kept_states__nobody_is_awaited_for_a_new_branch, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_kept_states__a_new_mount_leaves_nothing_behind, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_kept_states__snapshots_are_kept_alone, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_kept_states__tell_what_is_published, setup, teardown),
        cmocka_unit_test_setup_teardown(test_kept_states__a_mount_holds_only_what_it_reads, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_kept_states__a_mounted_snapshot_holds_nothing_else,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_kept_states__a_paused_mount_keeps_its_states, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_kept_states__a_lease_is_restored_or_expires, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            test_kept_states__a_store_that_moves_on_leaves_nothing_behind, setup, teardown),
        cmocka_unit_test_setup_teardown(test_kept_states__asking_for_a_state_ends_the_last_read,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_kept_states__a_read_of_other_journals_is_refused,
                                        setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
