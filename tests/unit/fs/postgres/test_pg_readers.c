/* The readers of pg_control and of the WAL, on samples of each version of Postgres. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include <cmocka.h>

#include "fs/postgres/pg_recovery.h"
#include "tests/lib/pg_sample.h"

#define SEGMENT (1 << 20)
#define CRC_18  292

static void assert_printed(unsigned version, const char *name, FILE *f, char **text)
{
    char expected[4096] = "";

    pg_sample_read(version, name, expected, sizeof(expected) - 1);
    assert_int_equal(fclose(f), 0);
    assert_string_equal(*text, expected);
    free(*text);
}

static struct pfs_pg_control decode(const unsigned char *bytes, enum pfs_pg_control_part need)
{
    struct pfs_pg_control c;

    if (pfs_pg_control_decode(bytes, PFS_PG_CONTROL_BYTES, need, &c))
        fail_msg("%s", pfs_err_message());
    return c;
}

static void assert_refused(const unsigned char *bytes, enum pfs_pg_control_part need, int err,
                           const char *words)
{
    struct pfs_pg_control c;

    assert_int_equal(pfs_pg_control_decode(bytes, PFS_PG_CONTROL_BYTES, need, &c), err);
    assert_non_null(strstr(pfs_err_message(), words));
    assert_true(c.checkpoint == 0);
}

/* As a later version might have it: the checkpoint's record is 8 bytes longer. */
static void control_of_the_future(unsigned char *bytes)
{
    pg_sample_control(18, bytes);
    memmove(bytes + 136, bytes + 128, CRC_18 - 128);
    pg_sample_set(bytes, 8, 1900, CRC_18 + 8);
}

/* A data directory with the sample's WAL, which begins in the segment of `redo`. */
static void unpack(unsigned version, pfs_lsn redo, char *dir)
{
    static unsigned char packed[1 << 16], wal[2 * SEGMENT];
    const size_t len = ZSTD_decompress(wal, sizeof(wal), packed,
                                       pg_sample_read(version, "wal.zst", packed, sizeof(packed)));
    char name[64];

    assert_in_range(len, SEGMENT + 1, sizeof(wal));
    pg_dir_make(dir);
    for (unsigned i = 0; i < 2; i++) {
        snprintf(name, sizeof(name), "pg_wal/00000001%016X", (unsigned)(redo / SEGMENT) + i);
        pg_dir_put(dir, name, wal + i * SEGMENT, i ? len - SEGMENT : SEGMENT);
    }
}

static int count_tablespace(void *n, const char *location)
{
    assert_non_null(strstr(location, "/spaces/"));
    ++*(unsigned *)n;
    return 0;
}

static void assert_wal(unsigned version, const struct pfs_pg_control *c)
{
    char dir[256], wal[300], *text;
    unsigned tablespaces = 0;
    size_t len;
    FILE *f = open_memstream(&text, &len);

    unpack(version, c->redo, dir);
    snprintf(wal, sizeof(wal), "%s/pg_wal", dir);
    assert_int_equal(pfs_pg_wal_walk(wal, c, c->timeline, c->redo, pg_print_record, f), 0);
    assert_printed(version, "records", f, &text);
    assert_int_equal(pfs_pg_recovery_tablespaces(dir, c, count_tablespace, &tablespaces), 0);
    assert_int_equal(tablespaces, 1);
    pg_dir_remove(dir);
}

static void test_pg_readers__control_as_pg_controldata(void **state)
{
    unsigned char bytes[PFS_PG_CONTROL_BYTES];

    (void)state;
    for (unsigned version = 10; version <= 19; version++) {
        struct pfs_pg_control c;
        char *text;
        size_t len;
        FILE *f = open_memstream(&text, &len);

        pg_sample_control(version, bytes);
        c = decode(bytes, PFS_PG_CONTROL_ALL);
        assert_int_equal(c.block_bytes, 8192);
        if (version >= 12) { /* the samples are of new clusters */
            assert_in_range(c.oldest_xid, 400, 1000);
            assert_in_range(c.next_xid, c.oldest_xid, 1000);
            assert_in_range(c.checkpoint_s, c.written_s - 60, c.written_s);
        }
        pg_print_control(f, &c);
        assert_printed(version, "fields", f, &text);
    }
}

static void test_pg_readers__wal_as_pg_waldump(void **state)
{
    unsigned char bytes[PFS_PG_CONTROL_BYTES];

    (void)state;
    for (unsigned version = 13; version <= 19; version++) {
        struct pfs_pg_control c;

        pg_sample_control(version, bytes);
        c = decode(bytes, PFS_PG_CONTROL_ALL);
        assert_wal(version, &c);
    }
}

static void test_pg_readers__damaged_control(void **state)
{
    unsigned char bytes[PFS_PG_CONTROL_BYTES];
    struct pfs_pg_control c;

    (void)state;
    pg_sample_control(18, bytes);
    for (size_t at = 0; at < CRC_18 + 4; at++) {
        bytes[at] ^= 0x10;
        assert_refused(bytes, PFS_PG_CONTROL_HEAD, PFS_ECORRUPT, "checksum");
        bytes[at] ^= 0x10;
    }
    assert_int_equal(pfs_pg_control_decode(bytes, 300, PFS_PG_CONTROL_ALL, &c), PFS_ECORRUPT);
    pg_sample_set(bytes, 228, 3 << 20, CRC_18);
    assert_refused(bytes, PFS_PG_CONTROL_ALL, PFS_ECORRUPT, "impossible");
}

static void test_pg_readers__unknown_versions(void **state)
{
    unsigned char bytes[PFS_PG_CONTROL_BYTES];
    struct pfs_pg_control known, c;
    char dir[256];

    (void)state;
    pg_sample_control(10, bytes);
    pg_sample_set(bytes, 8, 960, 256);
    assert_refused(bytes, PFS_PG_CONTROL_HEAD, PFS_ENOTSUP, "version 960");

    pg_sample_control(18, bytes);
    known = decode(bytes, PFS_PG_CONTROL_ALL);
    control_of_the_future(bytes);
    assert_refused(bytes, PFS_PG_CONTROL_ALL, PFS_ENOTSUP, "1900, and pagefs knows those of");
    c = decode(bytes, PFS_PG_CONTROL_HEAD);
    assert_true(c.system_id == known.system_id && c.checkpoint == known.checkpoint);
    assert_true(c.state == PFS_PG_IN_PRODUCTION && c.limits[0].value == 0);
    assert_true(c.next_xid == 0 && c.oldest_xid == 0 && c.block_bytes == 0);
    assert_int_equal(pfs_pg_version_check(18, &known), 0);
    assert_int_equal(pfs_pg_version_check(99, &known), PFS_ENOTSUP);
    assert_int_equal(pfs_pg_version_check(19, &c), PFS_ENOTSUP);
    assert_wal(18, &c);

    unpack(17, c.redo, dir); /* that of another cluster tells nothing */
    assert_int_equal(pfs_pg_recovery_tablespaces(dir, &c, NULL, NULL), PFS_ENOTSUP);
    pg_dir_remove(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pg_readers__control_as_pg_controldata),
        cmocka_unit_test(test_pg_readers__wal_as_pg_waldump),
        cmocka_unit_test(test_pg_readers__damaged_control),
        cmocka_unit_test(test_pg_readers__unknown_versions),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
