/* Clusters of Postgres are prepared for a new timeline, and lose their logical slots; others are
 * left as they are. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "fs/postgres/crc32c.h"
#include "fs/postgres/logical_slots.h"
#include "fs/postgres/timeline.h"
#include "tests/lib/pg_sample.h"
#include "tests/lib/tree_calls.h"

#define ROOT PFS_ROOT_INO

enum { MINIMAL, REPLICA };

static void put(struct calls *c, uint64_t dir, const char *name, const void *data, size_t len)
{
    uint64_t ino = calls_find(c, dir, name);
    struct pfs_handle *h = calls_open(c, ino ? ino : calls_file(c, dir, name));

    calls_write(c, h, data, len, 0);
    pfs_tree_release(c->tree, h);
}

static void get(struct calls *c, uint64_t dir, const char *name, char *text, size_t size)
{
    struct pfs_handle *h = calls_open(c, calls_find(c, dir, name));
    size_t len;

    assert_int_equal(pfs_file_read(c->tree, h, text, size - 1, 0, &len), 0);
    text[len] = '\0';
    pfs_tree_release(c->tree, h);
}

/* The control file of Postgres 15, with these changes. */
static void control(struct calls *c, uint64_t data, uint32_t timeline, uint32_t wal_level)
{
    unsigned char bytes[8192] = {0};

    pg_sample_control(15, bytes);
    pg_sample_set(bytes, 48, timeline, 288);
    pg_sample_set(bytes, 172, wal_level, 288);
    put(c, calls_find(c, data, "global"), "pg_control", bytes, sizeof(bytes));
}

/* In timeline 1, with a segment that is being written and one that is still to be archived. */
static uint64_t cluster(struct calls *c, const char *name, uint32_t wal_level)
{
    uint64_t data = calls_dir(c, ROOT, name), wal = calls_dir(c, data, "pg_wal");
    uint64_t status = calls_dir(c, wal, "archive_status");

    calls_dir(c, data, "global");
    control(c, data, 1, wal_level);
    calls_file(c, data, "postmaster.pid");
    put(c, data, "postgresql.auto.conf", "work_mem = 1", 12);
    calls_file(c, wal, "000000010000000000000001");
    calls_file(c, wal, "000000010000000000000002");
    calls_file(c, status, "000000010000000000000001.ready");
    return data;
}

/* What leads elsewhere than before is told. */
static void renewed(void *ctx, uint64_t dir, const char *name, uint64_t ino)
{
    struct calls *c = ctx;

    assert_true(ino == 0 || calls_find(c, dir, name) == ino);
}

static unsigned begin(struct calls *c, uint32_t latest)
{
    unsigned n;

    assert_int_equal(
        pfs_timelines_begin(
            c->tree, &(struct pfs_rewind){.timeline = latest, .renewed = renewed, .ctx = c}, &n),
        0);
    return n;
}

static void test_tree_timeline__prepares(void **state)
{
    struct calls *c = *state;
    uint64_t data = cluster(c, "pg", REPLICA), wal = calls_find(c, data, "pg_wal");
    uint64_t status = calls_find(c, wal, "archive_status");
    char once[4096], twice[4096];
    struct pfs_timelines found;

    calls_file(c, wal, "00000002.history");
    assert_int_equal(pfs_timelines_scan(c->tree, &found), 0);
    assert_int_equal(found.latest, 1);
    assert_int_equal(found.n, 1);
    assert_int_equal(begin(c, 3), 1);
    assert_true(calls_find(c, data, "recovery.signal"));
    assert_int_equal(calls_attr(c, calls_find(c, wal, "00000002.history")).size, 0); /* as it was */
    assert_true(calls_attr(c, calls_find(c, wal, "00000003.history")).size > 0);
    assert_false(calls_find(c, wal, "00000004.history"));
    assert_true(calls_find(c, status, "000000010000000000000001.ready"));
    assert_false(calls_find(c, status, "000000010000000000000001.done"));
    assert_true(calls_find(c, status, "000000010000000000000002.done"));
    get(c, data, "postgresql.auto.conf", once, sizeof(once));
    assert_true(strncmp(once, "work_mem = 1\nhot_standby = off", 30) == 0);

    assert_int_equal(begin(c, 3), 1); /* again, before it was started */
    get(c, data, "postgresql.auto.conf", twice, sizeof(twice));
    assert_string_equal(once, twice);
}

static void test_tree_timeline__leaves_others_alone(void **state)
{
    static const char *const signs[] = {"standby.signal", "recovery.signal", "backup_label"};
    struct calls *c = *state;
    uint64_t data[4], beside = calls_dir(c, ROOT, "beside");

    for (unsigned i = 0; i < 3; i++) {
        data[i] = cluster(c, signs[i], REPLICA);
        calls_file(c, data[i], signs[i]);
    }
    data[3] = cluster(c, "minimal", MINIMAL);
    calls_file(c, beside, "postmaster.pid");
    assert_int_equal(begin(c, 9), 0);
    for (unsigned i = 0; i < 4; i++) {
        assert_int_equal(calls_find(c, data[i], "recovery.signal") != 0, i == 1);
        assert_int_equal(calls_attr(c, calls_find(c, data[i], "postgresql.auto.conf")).size, 12);
        assert_false(calls_find(c, calls_find(c, data[i], "pg_wal"), "00000002.history"));
    }
    assert_false(calls_find(c, beside, "recovery.signal"));
}

/* A damaged file tells no timeline, but its cluster gets a new one, as does a later version. */
static void test_tree_timeline__unknown_control_files(void **state)
{
    struct calls *c = *state;
    const uint64_t newer = cluster(c, "newer", REPLICA), damaged = cluster(c, "damaged", REPLICA);
    unsigned char bytes[PFS_PG_CONTROL_BYTES];
    struct pfs_timelines found;

    pg_sample_control(18, bytes);
    pg_sample_set(bytes, 48, 5, 292);
    pg_sample_set(bytes, 8, 1900, 292);
    put(c, calls_find(c, newer, "global"), "pg_control", bytes, sizeof(bytes));
    bytes[50] = 1;
    put(c, calls_find(c, damaged, "global"), "pg_control", bytes, sizeof(bytes));
    assert_int_equal(pfs_timelines_scan(c->tree, &found), 0);
    assert_int_equal(found.latest, 5);
    assert_int_equal(begin(c, 9), 2);
    assert_true(calls_find(c, newer, "recovery.signal") &&
                calls_find(c, damaged, "recovery.signal"));

    pg_sample_control(18, bytes);
    pg_sample_set(bytes, 172, PFS_PG_WAL_MINIMAL, 292);
    pg_sample_set(bytes, 188, 0, 292); /* max_wal_senders */
    memmove(bytes + 136, bytes + 128, 292 - 128);
    pg_sample_set(bytes, 8, 1900, 300);
    put(c, calls_find(c, newer, "global"), "pg_control", bytes, sizeof(bytes));
    assert_int_equal(begin(c, 9), 1);
}

/* By a path that begins where the volume is mounted. */
static void test_tree_timeline__log_beside(void **state)
{
    static const struct pfs_cred cred = {0};
    struct calls *c = *state;
    uint64_t data = cluster(c, "pg", REPLICA), logs = calls_dir(c, ROOT, "logs");
    struct pfs_attr attr;

    assert_int_equal(pfs_tree_rename(c->tree, data, "pg_wal", logs, "wal", 0, NULL), 0);
    assert_int_equal(pfs_tree_symlink(c->tree, data, "pg_wal", "/srv/logs/logs/wal", &cred, &attr),
                     0);
    assert_int_equal(begin(c, 2), 1);
    assert_true(calls_find(c, calls_find(c, logs, "wal"), "00000002.history"));
}

/* The words of a slot's state. */
enum {
    MAGIC,
    CRC,
    VERSION,
    LENGTH,
    DATABASE = 20,
    EPHEMERAL,
    RESTART = 24,
    INVALID = 26,
    WORDS = 50
};

static uint64_t slot(struct calls *c, uint64_t slots, const char *name, uint32_t version,
                     uint32_t length, uint32_t database)
{
    uint32_t s[WORDS] = {0x1051CA1, 0, version, length, [DATABASE] = database, [RESTART] = 4096};
    const uint64_t dir = calls_dir(c, slots, name);

    s[CRC] = pfs_crc32c(0, &s[VERSION], length + 8);
    put(c, dir, "state", s, length + 16);
    return dir;
}

static uint32_t slot_word(struct calls *c, uint64_t dir, unsigned word)
{
    uint32_t s[WORDS + 1];

    get(c, dir, "state", (char *)s, sizeof(s));
    assert_int_equal(s[CRC], pfs_crc32c(0, &s[VERSION], s[LENGTH] + 8));
    return s[word];
}

static void test_tree_timeline__invalidates_slots(void **state)
{
    struct calls *c = *state;
    const uint64_t slots = calls_dir(c, cluster(c, "pg", REPLICA), "pg_replslot");
    const uint64_t standby = cluster(c, "standby", REPLICA);
    const uint64_t usual = slot(c, slots, "usual", 5, 184, 5);
    const uint64_t of_12 = slot(c, slots, "of_12", 2, 160, 5);
    const uint64_t later = slot(c, slots, "later", 6, 184, 5);
    const uint64_t physical = slot(c, slots, "physical", 5, 184, 0);
    const uint64_t follows = slot(c, calls_dir(c, standby, "pg_replslot"), "follows", 5, 184, 5);
    const uint64_t damaged = slot(c, slots, "damaged", 5, 184, 5);
    struct pfs_handle *h = calls_open(c, calls_find(c, damaged, "state"));
    struct pfs_buf names;

    calls_write(c, h, "x", 1, 20);
    pfs_tree_release(c->tree, h);
    calls_file(c, standby, "standby.signal");
    pfs_buf_init(&names, PFS_SLOT_NAMES_BYTES);
    assert_int_equal(pfs_logical_slots_invalidate(c->tree, renewed, c, &names), 0);
    assert_int_equal(names.len, sizeof("usual of_12 later"));
    assert_int_equal(slot_word(c, usual, RESTART), 0);
    assert_int_equal(slot_word(c, usual, INVALID), 1);
    assert_int_equal(slot_word(c, usual, EPHEMERAL), 0);
    assert_int_equal(slot_word(c, of_12, EPHEMERAL), 1);
    assert_int_equal(slot_word(c, later, EPHEMERAL), 1);
    assert_int_equal(slot_word(c, physical, RESTART), 4096);
    assert_int_equal(slot_word(c, follows, RESTART), 4096);

    names.len = 0;
    assert_int_equal(pfs_logical_slots_list(c->tree, &names), 0);
    assert_int_equal(names.len, 0);
    pfs_buf_release(&names);
}

#define TEST(name)                                                                                 \
    cmocka_unit_test_setup_teardown(test_tree_timeline__##name, calls_setup, calls_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(prepares),   TEST(leaves_others_alone), TEST(unknown_control_files),
        TEST(log_beside), TEST(invalidates_slots),
    };

    return cmocka_run_group_tests_name("timeline", tests, NULL, NULL);
}
