/* Volumes that share trunks to real safekeepers. */
#include <dirent.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/path.h"
#include "base/uuid.h"
#include "consensus/client/follower.h"
#include "consensus/client/safekeeper_reports.h"
#include "consensus/link/conn_greeting.h"
#include "consensus/link/trunks.h"
#include "net/address.h"
#include "tests/lib/conn_pair.h"
#include "tests/lib/qmachine.h"
#include "tests/lib/sknodes.h"
#include "tests/lib/skprocs.h"

#define VOLUMES 8

struct volume {
    struct qworld world;
    struct qmachine writer;
    struct pfs_follower *follower;
    pfs_lsn followed;
};

static struct skprocs nodes;
static struct pfs_members members;
static struct pfs_trunks *trunks;
static struct volume volumes[VOLUMES];

static int setup(void **state)
{
    (void)state;
    skprocs_begin(&nodes);
    for (unsigned id = 1; id <= 3; id++)
        skproc_start(&nodes, id);
    members = skprocs_members(&nodes, 1, 3);
    return pfs_trunks_create(NULL, &trunks);
}

static int teardown(void **state)
{
    (void)state;
    pfs_trunks_destroy(trunks);
    skprocs_end(&nodes);
    return 0;
}

static struct volume *open_volume(unsigned i)
{
    struct pfs_follower_config config = {
        .members = members, .trunks = trunks, .buffer_bytes = 1 << 20};
    struct volume *v = &volumes[i];
    char name[16];

    qworld_init(&v->world, 1);
    v->world.uuid[0] = (uint8_t)i;
    snprintf(name, sizeof(name), "v%u", i);
    qmachine_init(&v->writer, &v->world, nodes.top, name, &members);
    v->writer.trunks = trunks;
    qmachine_up(&v->writer);
    assert_int_equal(qmachine_acquire(&v->writer), 0);
    memcpy(config.uuid, v->world.uuid, 16);
    assert_int_equal(pfs_follower_create(&config, &v->follower), 0);
    v->followed = PFS_LSN_FIRST;
    assert_int_equal(pfs_follower_add(v->follower, 1, v->followed), 0);
    return v;
}

static void close_volume(struct volume *v)
{
    pfs_follower_destroy(v->follower);
    qmachine_down(&v->writer);
}

static void write_and_follow(struct volume *v, uint32_t len)
{
    qmachine_write(&v->writer, len);
    while (v->followed < v->writer.end) {
        const struct pfs_followed *piece;

        assert_int_equal(pfs_follower_next(v->follower, 60000, &piece), 0);
        assert_int_equal(piece->begin, v->followed);
        v->followed = piece->end;
        pfs_follower_done(v->follower, piece);
    }
}

/* How many descriptors of this process are of a kind, such as "socket". */
static unsigned count_descriptors(const char *kind)
{
    DIR *dir = opendir("/proc/self/fd");
    unsigned n = 0;

    for (const struct dirent *e; (e = readdir(dir));) {
        char target[64] = "";

        if (readlinkat(dirfd(dir), e->d_name, target, sizeof(target) - 1) > 0)
            n += strstr(target, kind) != NULL;
    }
    closedir(dir);
    return n;
}

struct expected {
    const char *state;
    uint64_t channels;
};

static bool all_trunks_are(void *ctx)
{
    const struct expected *want = ctx;
    json_t *list = pfs_trunks_status(trunks);
    bool so = json_array_size(list) == members.n;

    for (size_t i = 0; i < json_array_size(list); i++)
        so = so && strcmp(pfs_json_string(json_array_get(list, i), "state"), want->state) == 0 &&
             pfs_json_uint(json_array_get(list, i), "channels") == want->channels;
    json_decref(list);
    return so;
}

static void until_trunks(const char *state, uint64_t channels)
{
    qmachine_until(all_trunks_are, &(struct expected){state, channels}, state);
}

static void test_trunks__one_connection_to_each_safekeeper(void **state)
{
    const unsigned sockets = count_descriptors("socket"), pollers = count_descriptors("eventpoll");
    struct pfs_reports reports;

    (void)state;
    for (unsigned i = 0; i < VOLUMES; i++)
        write_and_follow(open_volume(i), 100);
    until_trunks("open", 2 * VOLUMES);
    assert_int_equal(count_descriptors("socket"), sockets + 3);
    assert_int_equal(count_descriptors("eventpoll"), pollers);

    assert_int_equal(
        pfs_reports_ask_by(&members, NULL, trunks, volumes[1].world.uuid, 60000, &reports), 0);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(json_array_size(json_object_get(reports.at[i].doc, "volumes")), 1);
    pfs_reports_release(&reports);

    /* The trunk to the first is cut, and it is needed again once the second has gone. */
    skproc_kill(&nodes, 1);
    write_and_follow(&volumes[0], 100);
    skproc_start(&nodes, 1);
    skproc_kill(&nodes, 2);
    for (unsigned i = 0; i < VOLUMES; i++) {
        write_and_follow(&volumes[i], 100);
        close_volume(&volumes[i]);
    }
}

static bool has_much_waiting(void *follower)
{
    json_t *status = pfs_follower_status(follower);
    const bool much = pfs_json_uint(status, "queued_bytes") >= 1 << 20;

    json_decref(status);
    return much;
}

static void test_trunks__a_paused_follower_holds_up_no_other(void **state)
{
    struct volume *paused = open_volume(0), *other = open_volume(1);

    (void)state;
    for (unsigned i = 0; i < 6; i++)
        qmachine_write(&paused->writer, 1000000);
    qmachine_until(has_much_waiting, paused->follower, "a full buffer");
    for (unsigned i = 0; i < 6; i++)
        write_and_follow(other, 500000);
    write_and_follow(paused, 1);
    assert_int_equal(pfs_trunks_shared(trunks)->followed_bytes, 0);
    close_volume(paused);
    close_volume(other);
}

static bool is_fenced(void *machine)
{
    return qmachine_lost(machine) == PFS_EFENCED;
}

/* Both writers use the same trunks, so only their channels tell them apart. */
static void test_trunks__a_channel_is_a_writer_of_its_own(void **state)
{
    struct volume *v = open_volume(0), *other = open_volume(1);
    struct qmachine second;

    (void)state;
    write_and_follow(v, 100);
    qmachine_init(&second, &v->world, nodes.top, "second", &members);
    second.trunks = trunks;
    qmachine_up(&second);
    second.mode = PFS_ACQUIRE_IF_FREE;
    assert_int_equal(qmachine_acquire(&second), PFS_EBUSY);
    second.mode = PFS_ACQUIRE_TAKEOVER;
    assert_int_equal(qmachine_acquire(&second), 0);
    qmachine_until(is_fenced, &v->writer, "the first writer is told");
    close_volume(v);
    qmachine_write(&second, 100);
    qmachine_down(&second);
    write_and_follow(other, 100);
    close_volume(other);
    until_trunks("open", 0);
}

static uint64_t sent_to_first(struct volume *v, const char **state)
{
    static char text[16];
    json_t *status = pfs_quorum_status(v->writer.quorum);
    const json_t *first = json_array_get(json_object_get(status, "safekeepers"), 0);
    const uint64_t sent = pfs_json_uint(first, "sent_bytes");

    snprintf(text, sizeof(text), "%s", pfs_json_string(first, "state"));
    *state = text;
    json_decref(status);
    return sent;
}

static bool finds_first_silent(void *volume)
{
    const char *state;

    (void)sent_to_first(volume, &state);
    return strcmp(state, "silent") == 0;
}

/* Has the volume said nothing for a while, although the first safekeeper has heard it since? */
static bool is_heard_in_silence(void *volume)
{
    static uint64_t sent, since_ms;
    struct volume *v = volume;
    struct pfs_reports reports;
    const json_t *heard;
    const char *state;
    bool so;

    if (sent_to_first(v, &state) != sent) {
        sent = sent_to_first(v, &state);
        since_ms = pfs_mono_ms();
    }
    if (pfs_mono_ms() < since_ms + 2500)
        return false;
    assert_int_equal(pfs_reports_ask(&members, NULL, v->world.uuid, 60000, &reports), 0);
    heard = json_object_get(pfs_report_branch_of(&reports.at[0], v->world.uuid, 1), "heard_ms");
    so = json_is_integer(heard) && json_integer_value(heard) < 1000;
    pfs_reports_release(&reports);
    return so && sent_to_first(v, &state) == sent;
}

static void test_trunks__one_heartbeat_for_all_at_rest(void **state)
{
    struct volume *v = open_volume(0);

    (void)state;
    write_and_follow(v, 100);
    qmachine_until(is_heard_in_silence, v, "the trunk's heartbeat is enough");
    skproc_freeze(&nodes, 1, true);
    qmachine_until(finds_first_silent, v, "a safekeeper that hangs is noticed");
    skproc_freeze(&nodes, 1, false);
    write_and_follow(v, 100);
    close_volume(v);
}

static bool is_refused(void *volume)
{
    const char *state;

    (void)sent_to_first(volume, &state);
    return strcmp(state, "full") == 0;
}

static void test_trunks__a_full_or_damaged_volume_holds_up_no_other(void **state)
{
    struct volume *full, *damaged, *other;
    struct sknodes one;
    char uuid[PFS_UUID_TEXT];

    (void)state;
    sknodes_begin(&one);
    one.at[1].config.quota_bytes = 1 << 20;
    sknode_start(&one, 1);
    members.n = 1;
    snprintf(members.at[0].address, PFS_ADDRESS_MAX, "%s", one.at[1].address);
    full = open_volume(0);
    damaged = open_volume(1);
    other = open_volume(2);
    sknode_stop(&one, 1);
    pfs_uuid_print(damaged->world.uuid, uuid);
    assert_int_equal(truncate(pfs_path("%s/volumes/%s/1/control", one.at[1].dir, uuid).s, 9), 0);
    sknode_start(&one, 1);
    for (unsigned i = 0; i < 4; i++) {
        assert_int_equal(qmachine_append(&full->writer, 1000000), 0);
        assert_int_equal(qmachine_append(&damaged->writer, 1000000), 0);
    }
    qmachine_until(is_refused, full, "the quota is used up");
    for (unsigned i = 0; i < 10; i++)
        write_and_follow(other, 1000);
    assert_false(pfs_quorum_is_missing(other->writer.quorum));
    for (unsigned i = 0; i < 3; i++)
        close_volume(&volumes[i]);
    sknodes_end(&one);
}

/* --- a disk that hangs ------------------------------------------------------------------------ */

enum { DISK_WORKS, DISK_WILL_HANG, DISK_HANGS };

static struct {
    const struct pfs_io_ops *real;
    struct pfs_io_ops ops;
    atomic_int state;
} disk;

static bool disk_is(void *state)
{
    return disk.state == *(int *)state;
}

static int disk_pread(struct pfs_file *file, void *buf, size_t len, uint64_t off)
{
    if (atomic_compare_exchange_strong(&disk.state, &(int){DISK_WILL_HANG}, DISK_HANGS))
        qmachine_until(disk_is, &(int){DISK_WORKS}, "others go on while a read hangs");
    return disk.real->pread(file, buf, len, off);
}

static int disk_open(struct pfs_io *io, const char *name, int flags, struct pfs_file **out)
{
    const int err = disk.real->open(io, name, flags, out);

    if (!err)
        (*out)->ops = &disk.ops;
    return err;
}

static void test_trunks__a_read_that_hangs_holds_up_no_other(void **state)
{
    struct volume *v = open_volume(0), *other = open_volume(1);

    (void)state;
    qmachine_release(&v->writer);
    disk.real = v->writer.io->ops;
    disk.ops = *disk.real;
    disk.ops.open = disk_open;
    disk.ops.pread = disk_pread;
    v->writer.io->ops = &disk.ops;
    assert_int_equal(qmachine_acquire(&v->writer), 0);
    skproc_kill(&nodes, 3);
    for (unsigned i = 0; i < 3; i++)
        qmachine_write(&v->writer, 300000);

    disk.state = DISK_WILL_HANG;
    skproc_start(&nodes, 3);
    qmachine_until(disk_is, &(int){DISK_HANGS}, "old journal is read for the third safekeeper");
    write_and_follow(other, 100);
    disk.state = DISK_WORKS;
    skproc_kill(&nodes, 1);
    write_and_follow(v, 100);
    close_volume(v);
    close_volume(other);
}

/* --- certificates ----------------------------------------------------------------------------- */

static void use_certs(const struct pair_certs *certs, const char *link)
{
    pfs_tls_free(pair_tls_safekeeper(certs, "sk", "127.0.0.1"));
    assert_int_equal(symlink(certs->dir, pfs_path("%s.new", link).s), 0);
    assert_int_equal(rename(pfs_path("%s.new", link).s, link), 0);
}

static bool has_trunks(void *n)
{
    json_t *list = pfs_trunks_status(trunks);
    const bool so = json_array_size(list) == *(size_t *)n;

    json_decref(list);
    return so;
}

static void test_trunks__a_channel_has_the_rights_of_a_new_connection(void **state)
{
    char uuids[2][PFS_UUID_TEXT];
    const char *const both[] = {uuids[0], uuids[1], NULL};
    struct pair_certs certs, later;
    struct pfs_path link, files[3];
    struct pfs_reports reports;
    struct pfs_tls *tls;
    struct sknodes one;

    (void)state;
    for (uint8_t i = 0; i < 2; i++) {
        qworld_init(&volumes[i].world, 1);
        volumes[i].world.uuid[0] = i;
        pfs_uuid_print(volumes[i].world.uuid, uuids[i]);
    }
    pair_certs_begin(&certs);
    pair_certs_begin(&later);
    sknodes_begin(&one);
    link = pfs_path("%s/certs", certs.dir);
    use_certs(&certs, link.s);
    files[0] = pfs_path("%s/ca.pem", link.s);
    files[1] = pfs_path("%s/sk.pem", link.s);
    files[2] = pfs_path("%s/sk.key", link.s);
    one.at[1].config.ca_file = files[0].s;
    one.at[1].config.cert_file = files[1].s;
    one.at[1].config.key_file = files[2].s;
    sknode_start(&one, 1);
    members.n = 1;
    snprintf(members.at[0].address, PFS_ADDRESS_MAX, "%s", one.at[1].address);
    tls = pair_tls_writer(&certs, "writer", uuids[0]);
    pfs_trunks_destroy(trunks);
    assert_int_equal(pfs_trunks_create(tls, &trunks), 0);
    write_and_follow(open_volume(0), 100);

    /* A renewed certificate gives access to another volume. */
    assert_int_equal(pfs_cert_make(certs.dir, &(struct pfs_cert_request){.name = "writer",
                                                                         .volumes = both,
                                                                         .replace = true}),
                     0);
    write_and_follow(open_volume(1), 100);
    write_and_follow(&volumes[0], 100);
    assert_true(has_trunks(&(size_t){2}));
    close_volume(&volumes[0]);
    qmachine_until(has_trunks, &(size_t){1}, "the old trunk ends with its last channel");

    /* The safekeeper trusts another CA: what is open stays, and nothing else is admitted. */
    use_certs(&later, link.s);
    assert_int_equal(
        pfs_reports_ask_by(&members, tls, trunks, volumes[0].world.uuid, 60000, &reports), 0);
    assert_null(reports.at[0].doc);
    pfs_reports_release(&reports);
    write_and_follow(&volumes[1], 100);
    close_volume(&volumes[1]);

    pfs_trunks_destroy(trunks);
    trunks = NULL;
    pfs_tls_free(tls);
    sknodes_end(&one);
    assert_int_equal(unlink(link.s), 0);
    pair_certs_end(&certs);
    pair_certs_end(&later);
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_trunks__##name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(one_connection_to_each_safekeeper),
        TEST(a_paused_follower_holds_up_no_other),
        TEST(a_channel_is_a_writer_of_its_own),
        TEST(one_heartbeat_for_all_at_rest),
        TEST(a_full_or_damaged_volume_holds_up_no_other),
        TEST(a_read_that_hangs_holds_up_no_other),
        TEST(a_channel_has_the_rights_of_a_new_connection),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
