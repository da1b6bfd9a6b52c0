/* What a follower keeps on its source: its slot, and the spool's during a base backup. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "apps/follow/follow.h"
#include "base/thread.h"
#include "tests/lib/pg/sql_mock.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))

#define SQL_FACTS    "pg_control_system" /* wal_level|slots' limit|standbys|in recovery|system */
#define SQL_CAPACITY "max_wal_senders"   /* bytes of a segment|enough senders and slots */
#define SQL_NAMES    "application_name"  /* synchronous standbys|the spool's name */

static const struct sql_rule rules[] = {{"pg_drop_replication_slot", "drop", ""},
                                        {"pg_create_physical", "create", ""},
                                        {SQL_CAPACITY, NULL, "1048576|t"},
                                        {"IDENTIFY_SYSTEM", NULL, "7|2|0/100010"},
                                        {"confirm 0/", SQL_AS_IS, ""},
                                        {0}};

static struct pfs_path root;

static int set_up(void **state)
{
    (void)state;
    root = pfs_path("%s/pagefs-spool.XXXXXX", getenv("TMPDIR") ? getenv("TMPDIR") : "/tmp");
    return mkdtemp(root.s) ? 0 : -1;
}

static int tear_down(void **state)
{
    (void)state;
    return rmdir(root.s);
}

/* --- the slot --------------------------------------------------------------------------------- */

static void test_follow_source__a_slot_is_permanent_only_with_a_limit(void **state)
{
    static const struct {
        const char *facts, *is_lost; /* "": there is no slot */
        bool is_logical, is_unbounded;
        int result;
        const char *trace;
    } cases[] = {
        {"replica|1GB||f|7", "", false, false, 0, "create"},
        {"replica|1GB||f|7", "f", false, false, 0, ""},
        {"replica|1GB||f|7", "t", false, false, 0, "drop, create"},
        {"replica|-1||f|7", "", false, false, 0, ""},
        {"replica|-1||f|7", "f", false, false, 0, "drop"},
        {"replica|-1||f|7", "", false, true, 0, "create"},
        {"replica|1GB||f|8", "", false, false, PFS_ECHANGED, ""},
        /* Its commits must not wait for the follower. */
        {"replica|1GB|other|f|7", "f", false, false, 0, ""},
        {"replica|1GB|other, f|f|7", "", false, false, PFS_EPERM, ""},
        {"replica|1GB|*|t|7", "f", false, false, 0, ""},
        /* A new logical slot would skip changes. */
        {"logical|1GB||f|7", "t", true, false, 0, ""},
        {"replica|1GB||f|7", "f", true, false, PFS_ENOTSUP, ""},
        {"replica|1GB||f|7|replica", "f", true, false, 0, ""}, /* Postgres 19 */
        {"minimal|1GB||f|7|minimal", "f", true, false, PFS_ENOTSUP, ""},
        {"logical|1GB||t|7", "f", true, false, PFS_ENOTSUP, ""},
    };
    static struct pfs_follow f = {.settings = {.name = "f", .system = "7"}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct pfs_follow_slot slot = {0};
        struct pfs_pg_session *s;

        sql_mock_begin(rules, NULL);
        sql_mock_answer(SQL_FACTS, cases[i].facts);
        sql_mock_answer("wal_status", cases[i].is_lost);
        f.kind = cases[i].is_logical ? PFS_FOLLOW_LOGICAL : PFS_FOLLOW_STREAMING;
        f.settings.unbounded = cases[i].is_unbounded;
        assert_int_equal(pfs_pg_sql_open(NULL, "", &s), 0);
        assert_int_equal(pfs_follow_keep_slot(&f, s, &slot), cases[i].result);
        assert_string_equal(sql_mock_trace().s, cases[i].trace);
        assert_int_equal(slot.is_unbounded, strstr(cases[i].facts, "-1") != NULL);
        pfs_pg_sql_close(&s);
    }
}

/* --- the spool -------------------------------------------------------------------------------- */

#define MB (1 << 20)

static void *idle(void *arg)
{
    return arg;
}

/* The spool's thread runs until its stream ends, before its start returns. */
WRAP(int, pfs_thread_start, pthread_t *thread, const char *name, void *(*run)(void *), void *arg)
{
    run(arg);
    return __real_pfs_thread_start(thread, name, idle, NULL);
}

WRAP(int, fdatasync, int fd)
{
    sql_mock_note("sync %s", pfs_exists(root.s, "wal/partial") && fd >= 0 ? "partial" : "named");
    return 0;
}

/* Only the length counts, which spares the disk. */
WRAP(ssize_t, write, int fd, const void *data, size_t len)
{
    if (len < MB / 4)
        return __real_write(fd, data, len);
    return ftruncate(fd, lseek(fd, (off_t)len, SEEK_CUR)) == 0 ? (ssize_t)len : -1;
}

/* Returns the sizes of the first three segments that have their names. */
static struct pfs_path spool(const struct sql_message *stream, int result)
{
    struct pfs_wal_spool *s;
    struct pfs_path sizes = {""};
    struct stat st;

    sql_mock.stream = stream;
    assert_int_equal(pfs_wal_spool_start(NULL, "", pfs_path("%s/wal", root.s).s, &s), result);
    for (unsigned i = 1; i <= 3; i++)
        if (stat(pfs_path("%s/wal/00000002%016X", root.s, i).s, &st) == 0)
            sizes = pfs_path("%s %u:%lld", sizes.s, i, (long long)st.st_size);
    pfs_wal_spool_stop(&s);
    assert_int_equal(sql_mock.n_sessions, 0);
    return sizes;
}

static char wal[MB];

/* clang-format off */
#define WAL(at, len) {.lsn = (at), .data = wal, .len_bytes = (len)}
#define ENDS         {.data = "!"}
/* clang-format on */

static void test_follow_source__the_spool_names_only_whole_segments(void **state)
{
    static const struct {
        struct sql_message stream[5];
        const char *names, *sizes, *trace;
    } cases[] = {
        {{WAL(MB, MB - 1), ENDS}, "", "", "confirm 0/100000"},
        {{WAL(MB, MB - 1), WAL(2 * MB - 1, 1), ENDS},
         "",
         " 1:1048576",
         "confirm 0/100000, sync partial"},
        {{WAL(MB, 1), {.lsn = 1}, WAL(MB + 1, MB), WAL(2 * MB + 1, MB), ENDS},
         "",
         " 1:1048576 2:1048576",
         "confirm 0/100000, sync partial, sync partial"},
        /* It ends at a gap, and before the source's commits would wait for it. */
        {{WAL(MB, 1), WAL(MB + 2, MB), ENDS}, "", "", "confirm 0/100000"},
        {{WAL(MB, 1), WAL(MB + 1, MB), ENDS}, "*|spool", "", "confirm 0/100000"},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        sql_mock_begin(rules, NULL);
        sql_mock_answer(SQL_NAMES, cases[i].names);
        assert_string_equal(spool(cases[i].stream, 0).s, cases[i].sizes);
        assert_string_equal(sql_mock_trace().s, cases[i].trace);
        assert_int_equal(sql_mock_count(" 0/100000 TIMELINE 2"), 1);
    }
    sql_mock_begin(rules, NULL);
    sql_mock_answer(SQL_CAPACITY, "1048576|f");
    assert_string_equal(spool(NULL, PFS_EBUSY).s, "");
}

static void test_follow_source__the_spool_leaves_64_mb_on_the_source(void **state)
{
    static struct sql_message stream[68];

    (void)state;
    for (unsigned i = 0; i < 66; i++)
        stream[i] = (struct sql_message)WAL((1 + i) * MB, MB);
    stream[66] = (struct sql_message)ENDS;
    sql_mock_begin(rules, NULL);
    sql_mock.message_ms = 1000;
    spool(stream, 0);
    assert_int_equal(sql_mock_count("=confirm 0/100000"), 64);
    assert_int_equal(sql_mock_count("=confirm 0/200000"), 1);
    assert_int_equal(sql_mock_count("=confirm 0/300000"), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_follow_source__a_slot_is_permanent_only_with_a_limit),
        cmocka_unit_test(test_follow_source__the_spool_names_only_whole_segments),
        cmocka_unit_test(test_follow_source__the_spool_leaves_64_mb_on_the_source),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
