/* What lazy redo writes to pg_control, in each version's layout. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/postgres/redo/control_image.h"
#include "tests/lib/pg_sample.h"
#include "tests/lib/redo_fixture.h"

/* From catalog/pg_control.h of each version. */
struct control_places {
    size_t checkpoint_bytes, log_hints, track_commits, checksums;
};

static struct control_places places_in(unsigned version)
{
    return version < 19 ? (struct control_places){88, 176, 200, 252}
                        : (struct control_places){96, 184, 208, 268};
}

static struct pfs_control_image sample(unsigned version)
{
    struct pfs_control_image image;

    pg_sample_control(version, image.bytes);
    return image;
}

/* This also verifies the checksum. */
static struct pfs_pg_control decode(const struct pfs_control_image *image)
{
    struct pfs_pg_control control;

    assert_int_equal(pfs_pg_control_decode(image, sizeof(*image), PFS_PG_CONTROL_ALL, &control), 0);
    return control;
}

static void test_control_image__only_known_layouts_and_default_sizes_are_usual(void **state)
{
    static const enum redo_field fields[] = {CONTROL_BACKUP_START, CONTROL_ALIGN,
                                             CONTROL_BLOCK,        CONTROL_FILE_BLOCKS,
                                             CONTROL_WAL_PAGE,     CONTROL_CHECKSUMS};

    (void)state;
    for (unsigned version = 12; version <= 19; version++) {
        const struct pfs_control_image image = sample(version);

        assert_int_equal(pfs_control_image_is_usual(&image), version >= 13);
    }
    EACH_ROW(i, fields) {
        struct pfs_control_image image = sample(15);

        pfs_put32(image.bytes + fields[i], 4);
        assert_false(pfs_control_image_is_usual(&image));
    }
}

static void test_control_image__settings_are_read(void **state)
{
    static const struct {
        uint8_t checksums, log_hints, track_commits;
        bool logs_hints;
    } rows[] = {{0, 0, 0, false}, {1, 0, 0, true}, {0, 1, 0, true}, {0, 0, 1, false}};

    (void)state;
    for (unsigned version = 14; version <= 19; version++) {
        EACH_ROW(i, rows) {
            struct pfs_control_image image = sample(version);

            image.bytes[places_in(version).checksums] = rows[i].checksums;
            image.bytes[places_in(version).log_hints] = rows[i].log_hints;
            image.bytes[places_in(version).track_commits] = rows[i].track_commits;
            assert_int_equal(pfs_control_image_logs_hints(&image), rows[i].logs_hints);
            assert_int_equal(pfs_control_image_tracks_commits(&image), rows[i].track_commits);
        }
    }
}

static void test_control_image__a_new_checkpoint_is_held_back(void **state)
{
    static const struct {
        enum pfs_pg_state written, stored;
        uint32_t timeline;
    } rows[] = {
        {PFS_PG_IN_CRASH_RECOVERY, PFS_PG_IN_CRASH_RECOVERY, 1},
        {PFS_PG_SHUTTING_DOWN, PFS_PG_IN_PRODUCTION, 1},
        {PFS_PG_SHUT_DOWN, PFS_PG_IN_PRODUCTION, 1},
        {PFS_PG_IN_PRODUCTION, PFS_PG_IN_PRODUCTION, 2},
    };
    enum { NEW = 0x70000000 };

    (void)state;
    for (unsigned version = 14; version <= 19; version++) {
        EACH_ROW(i, rows) {
            struct pfs_control_image old = sample(version), new = old;
            struct pfs_pg_control stored;

            pfs_put32(old.bytes + CONTROL_TIMELINE, 1);
            pfs_put32(new.bytes + CONTROL_STATE, rows[i].written);
            pfs_put64(new.bytes + CONTROL_CHECKPOINT, NEW);
            memset(new.bytes + PFS_CHECKPOINT_AT, 1, places_in(version).checkpoint_bytes);
            pfs_put32(new.bytes + CONTROL_TIMELINE, rows[i].timeline);
            pfs_control_image_hold_back(&new, &old);
            stored = decode(&new);
            assert_int_equal(stored.state, rows[i].stored);
            assert_memory_equal(new.bytes + CONTROL_CHECKPOINT, old.bytes + CONTROL_CHECKPOINT,
                                sizeof(pfs_lsn) + places_in(version).checkpoint_bytes);
            assert_int_equal(pfs_pg_control_timeline(&stored), rows[i].timeline);
            assert_int_equal(stored.min_recovery, rows[i].timeline > 1 ? NEW + 8 : 0);
        }
    }
}

static void test_control_image__the_redo_process_never_becomes_consistent(void **state)
{
    (void)state;
    for (unsigned version = 14; version <= 19; version++) {
        struct pfs_control_image image = sample(version);
        struct pfs_pg_control control;

        pfs_put32(image.bytes + places_in(version).checksums, 1);
        image.bytes[places_in(version).track_commits] = 1;
        assert_true(pfs_control_image_has_checksums(&image));
        pfs_control_image_for_redo(&image, 4096, 2 << 20);
        control = decode(&image);
        assert_false(pfs_control_image_has_checksums(&image));
        assert_false(pfs_control_image_tracks_commits(&image));
        assert_int_equal(pfs_control_image_checkpoint_bytes(&image),
                         places_in(version).checkpoint_bytes);
        assert_int_equal(control.wal_level, PFS_PG_WAL_REPLICA);
        assert_int_equal(control.state, PFS_PG_IN_ARCHIVE_RECOVERY);
        assert_int_equal(control.redo, 4096);
        assert_int_equal(control.checkpoint, 4096);
        assert_int_equal(control.shape.segment_bytes, 2 << 20);
        assert_int_equal(control.min_recovery, INT64_MAX);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_control_image__only_known_layouts_and_default_sizes_are_usual),
        cmocka_unit_test(test_control_image__settings_are_read),
        cmocka_unit_test(test_control_image__a_new_checkpoint_is_held_back),
        cmocka_unit_test(test_control_image__the_redo_process_never_becomes_consistent),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
