/* Branch 0. golden/volume_log_v1.bin holds its records fast (WRITE_GOLDEN=1 replaces it, for a new
 * version). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/volume/volume_log.h"
#include "tests/lib/golden.h"
#include "tests/lib/memio.h"
#include "tests/lib/memquorum.h"
#include "wal/journal.h"
#include "wal/reader.h"

#define GOLDEN  "volume_log_v1.bin"
#define SEGMENT (64 << 10)

struct fixture {
    struct memquorum *q;
    struct memquorum_machine *machine;
    struct pfs_io *io;
    struct pfs_volume_log *log;
};

static int open_log(struct fixture *x, bool fresh)
{
    const struct pfs_volume_log_config config = {.io = x->io,
                                                 .uuid = "0123456789abcde",
                                                 .replication = memquorum_replication(x->machine),
                                                 .segment_bytes = SEGMENT,
                                                 .fresh = fresh};

    return pfs_volume_log_open(&config, &x->log);
}

static int setup(void **state)
{
    struct fixture *x = calloc(1, sizeof(*x));

    x->q = memquorum_create();
    x->machine = memquorum_machine(x->q);
    x->io = memio_create();
    *state = x;
    return open_log(x, true);
}

static int teardown(void **state)
{
    struct fixture *x = *state;

    pfs_volume_log_close(x->log);
    memquorum_machine_close(x->machine);
    memquorum_destroy(x->q);
    x->io->ops->destroy(x->io);
    free(x);
    return 0;
}

static void reopen(struct fixture *x)
{
    pfs_volume_log_close(x->log);
    x->log = NULL;
    if (open_log(x, false))
        fail_msg("open: %s", pfs_err_message());
}

/* This is what it says to who opens it next. */
static void expect(struct fixture *x, const char *volume, const char *refs, const char *writer)
{
    const struct pfs_volume_texts *last;

    reopen(x);
    last = pfs_volume_log_last(x->log);
    assert_non_null(last);
    assert_string_equal(last->volume, volume);
    assert_string_equal(last->refs, refs);
    assert_string_equal(last->writer, writer);
    assert_int_equal(last->refs_len, strlen(refs));
}

static void said(const char *words)
{
    if (!strstr(pfs_err_message(), words))
        fail_msg("no \"%s\" in: %s", words, pfs_err_message());
}

static struct pfs_volume_texts texts(const char *volume, const char *refs, const char *writer)
{
    return (struct pfs_volume_texts){volume,         refs,         writer,
                                     strlen(volume), strlen(refs), strlen(writer)};
}

static void append(struct fixture *x, const char *volume, const char *refs, const char *writer)
{
    const struct pfs_volume_texts t = texts(volume, refs, writer);

    if (pfs_volume_log_append(x->log, &t))
        fail_msg("append: %s", pfs_err_message());
}

/* Text that doesn't pack to much less than `len` bytes / 2. */
static char *noise(size_t len)
{
    char *text = malloc(len + 1);
    uint64_t random = 88172645463325252;

    for (size_t i = 0; i < len; i++) {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        text[i] = (char)('a' + random % 16);
    }
    text[len] = '\0';
    return text;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_volume_log__the_last_record_counts(void **state)
{
    struct fixture *x = *state;

    assert_null(pfs_volume_log_last(x->log));
    append(x, "v", "one", "{}");
    append(x, "v", "two", "{}");
    expect(x, "v", "two", "{}");
    expect(x, "v", "two", "{}");
    append(x, "v", "three", "{\"host\": \"a\"}");
    expect(x, "v", "three", "{\"host\": \"a\"}");
}

static void test_volume_log__another_machine_reads_it(void **state)
{
    struct fixture *x = *state;

    append(x, "v", "one", "{}");
    pfs_volume_log_close(x->log);
    x->log = NULL;
    x->io->ops->destroy(x->io);
    x->io = memio_create();
    expect(x, "v", "one", "{}");
}

/* A packed one comes back; one that is too long even so changes nothing. */
static void test_volume_log__long_files_are_packed(void **state)
{
    struct fixture *x = *state;
    struct pfs_volume_texts t;
    char *text = noise(100000), *longer = noise(200000);

    append(x, "v", text, "{}");
    expect(x, "v", text, "{}");
    t = texts("v", longer, "{}"); /* of a segment of 64 KiB */
    assert_int_not_equal(pfs_volume_log_append(x->log, &t), 0);
    expect(x, "v", text, "{}");
    append(x, "v", "short", "{}");
    expect(x, "v", "short", "{}");
    free(text);
    free(longer);
}

static void test_volume_log__too_long_for_a_record(void **state)
{
    struct fixture *x = *state;
    char *text = noise(8 << 20);
    struct pfs_volume_texts t = texts("v", text, "{}");

    append(x, "v", "before", "{}");
    assert_int_equal(pfs_volume_log_append(x->log, &t), PFS_ENOSPC);
    said("delete some");
    expect(x, "v", "before", "{}");
    append(x, "v", "after", "{}");
    free(text);
}

/* What isn't needed any more goes, and an open finds its way all the same. */
static void test_volume_log__old_segments_go(void **state)
{
    struct fixture *x = *state;
    char *text = noise(15000), name[64];

    for (unsigned i = 0; i < 400; i++) {
        char refs[32];

        append(x, "v", text, "{}");
        snprintf(refs, sizeof(refs), "refs %u", i);
        append(x, text, refs, "{}");
        if (i % 37 == 0)
            expect(x, text, refs, "{}");
    }
    snprintf(name, sizeof(name), "branches/0/journal/%016llx.seg", 0x1000000ull);
    assert_false(memio_has(x->io, name));
    free(text);
}

/* The safekeepers have let go of the journal's beginning: whoever lacks more than they have begins
 * where they do, with an empty directory or an old one. */
static void test_volume_log__begins_where_the_quorum_does(void **state)
{
    struct fixture *x = *state;
    struct pfs_io *old = x->io, *newest;
    struct pfs_acquire how = {.dir = "branches/0/journal",
                              .id = {.uuid = "0123456789abcde", .size = SEGMENT},
                              .first = PFS_LSN_FIRST,
                              .from = PFS_LSN_FIRST};
    struct pfs_replication *all = memquorum_replication(x->machine);
    struct pfs_replica *replica;
    char *text = noise(15000);
    pfs_lsn first = 0;

    append(x, "v", "old", "{}");
    pfs_volume_log_close(x->log);
    x->log = NULL;
    x->io = newest = memio_create();
    expect(x, "v", "old", "{}");
    for (unsigned i = 0; i < 40; i++)
        append(x, "v", text, "{}");
    append(x, "v", "new", "{}");
    how.io = newest;
    assert_int_equal(all->ops->acquire(all, &how, &replica, &first), PFS_ENOENT);
    assert_true(first > PFS_LSN_FIRST + 4 * SEGMENT);
    pfs_volume_log_close(x->log);
    x->log = NULL;
    x->io = memio_create();
    expect(x, "v", "new", "{}");
    append(x, "v", "newer", "{}");
    pfs_volume_log_close(x->log);
    x->log = NULL;
    x->io->ops->destroy(x->io);
    x->io = old;
    expect(x, "v", "newer", "{}");
    expect(x, "v", "newer", "{}");
    newest->ops->destroy(newest);
    free(text);
}

static void test_volume_log__holds_nothing(void **state)
{
    struct fixture *x = *state;

    pfs_volume_log_close(x->log);
    x->log = NULL;
    assert_int_equal(open_log(x, false), PFS_ENOENT);
    said("have nothing of the volume's own journal");
    assert_int_equal(open_log(x, true), 0);
    assert_null(pfs_volume_log_last(x->log));
}

/* Its writer may have had no quorum, so a later one might not find it. */
static void test_volume_log__an_inherited_record_needs_a_quorum(void **state)
{
    struct fixture *x = *state;

    append(x, "v", "one", "{}");
    pfs_volume_log_close(x->log);
    x->log = NULL;
    memquorum_inherit(x->q);
    memquorum_fail_at(x->q, 1, PFS_ECANCELED, false);
    assert_int_equal(open_log(x, false), PFS_ECANCELED);
    expect(x, "v", "one", "{}");
}

static void test_volume_log__not_committed(void **state)
{
    struct fixture *x = *state;
    struct pfs_volume_texts t = texts("v", "two", "{}");

    append(x, "v", "one", "{}");
    memquorum_fail_at(x->q, 1, PFS_ECANCELED, false);
    assert_int_equal(pfs_volume_log_append(x->log, &t), PFS_ECANCELED);
    expect(x, "v", "one", "{}");
}

/* Records that this program doesn't understand, or that have no place here. */
static void test_volume_log__strange_records(void **state)
{
    static const struct {
        enum pfs_op op;
        uint8_t type, kind;
        uint64_t a, b;
        int err;
        const char *words;
    } cases[] = {
        {PFS_OP_WRITE, PFS_KEY_INODE, PFS_KIND_VALUE, 1, 0, PFS_ECORRUPT, "doesn't belong"},
        {PFS_OP_VOLUME, PFS_KEY_INODE, PFS_KIND_VALUE, 1, 0, PFS_ECORRUPT, "isn't a file"},
        {PFS_OP_VOLUME, PFS_KEY_VOLUME, PFS_KIND_DELETE, 1, 0, PFS_ECORRUPT, "isn't a file"},
        {PFS_OP_VOLUME, PFS_KEY_VOLUME, PFS_KIND_VALUE, 1, 2, PFS_EVERSION, "newer"},
        {PFS_OP_VOLUME, PFS_KEY_VOLUME, PFS_KIND_VALUE, 1, 1, PFS_ECORRUPT, "compressed"},
        {PFS_OP_VOLUME, PFS_KEY_VOLUME, PFS_KIND_VALUE, 1, 0, PFS_ECORRUPT, "without"},
        {PFS_OP_VOLUME, PFS_KEY_VOLUME, PFS_KIND_VALUE, 9, 0, PFS_ECORRUPT, "without"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct pfs_entry e = {.key = {cases[i].type, cases[i].a, cases[i].b},
                              .kind = cases[i].kind,
                              .len = 5,
                              .data = "bytes"};
        struct pfs_acquire how = {.dir = "branches/0/journal",
                                  .id = {.uuid = "0123456789abcde", .size = SEGMENT},
                                  .first = PFS_LSN_FIRST,
                                  .from = PFS_LSN_FIRST};
        struct pfs_journal_open open = {.dir = how.dir,
                                        .id = how.id,
                                        .first = PFS_LSN_FIRST,
                                        .start = PFS_LSN_FIRST,
                                        .durable = PFS_LSN_FIRST};
        struct pfs_journal *journal;
        struct pfs_replication *all;
        struct fixture *y;
        void *own;
        pfs_lsn end;

        assert_int_equal(setup(&own), 0);
        y = own;
        pfs_volume_log_close(y->log);
        y->log = NULL;
        how.io = open.io = y->io;
        all = memquorum_replication(y->machine);
        assert_int_equal(all->ops->acquire(all, &how, &open.replica, &open.end), 0);
        assert_int_equal(
            pfs_reader_find_prev(y->io, how.dir, &how.id, PFS_LSN_FIRST, 0, open.end, &open.prev),
            0);
        assert_int_equal(pfs_journal_open(&open, &journal), 0);
        pfs_journal_attach(journal);
        pfs_record_seal_payloads(&e, 1);
        assert_int_equal(pfs_journal_append(journal, cases[i].op, &e, 1, &end), 0);
        assert_int_equal(pfs_journal_sync(journal, end), 0);
        open.replica->ops->release(open.replica);
        pfs_journal_close(journal);
        assert_int_equal(open_log(y, false), cases[i].err);
        said(cases[i].words);
        teardown(&own);
    }
}

/* The record as it stands in the journal; its time, and what depends on it, is not looked at. */
static void test_volume_log__golden(void **state)
{
    struct fixture *x = *state;
    unsigned char golden[4096], now[4096], *bytes;
    char *text = malloc(20001);
    struct pfs_record rec;
    struct pfs_entry entries[3];
    size_t len, n;

    memset(text, 'r', 20000);
    text[20000] = '\0';
    append(x, "the volume file\n", text, "{\"host\": \"a\", \"pid\": 1, \"mount\": \"/mnt\"}");
    bytes = memio_bytes(x->io, "branches/0/journal/0000000001000000.seg", &len);
    assert_non_null(bytes);
    bytes += PFS_SEGMENT_HEADER + PFS_RECORD_HEADER; /* behind the pad of a new life */
    assert_int_equal(pfs_record_decode_header(bytes, PFS_LSN_FIRST + PFS_RECORD_HEADER, &rec), 0);
    n = rec.len - PFS_RECORD_HEADER;
    memcpy(now, bytes + PFS_RECORD_HEADER, n);
    if (getenv("WRITE_GOLDEN"))
        assert_int_equal(golden_write(GOLDEN, now, n), 0);
    assert_int_equal(golden_read(GOLDEN, golden, sizeof(golden)), n);
    /* How zstd packs is its own matter, but for the frame's head: what it was is still read. */
    memcpy(bytes + PFS_RECORD_HEADER, golden, n);
    assert_int_equal(rec.n_entries, 3);
    assert_int_equal(pfs_record_decode(bytes, &rec, entries), 0);
    assert_int_equal(entries[0].key.a, 1);
    assert_int_equal(entries[1].key.b, 1);
    expect(x, "the volume file\n", text, "{\"host\": \"a\", \"pid\": 1, \"mount\": \"/mnt\"}");
    free(text);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_volume_log__the_last_record_counts),
        TEST(test_volume_log__another_machine_reads_it),
        TEST(test_volume_log__long_files_are_packed),
        TEST(test_volume_log__too_long_for_a_record),
        TEST(test_volume_log__old_segments_go),
        TEST(test_volume_log__begins_where_the_quorum_does),
        TEST(test_volume_log__holds_nothing),
        TEST(test_volume_log__an_inherited_record_needs_a_quorum),
        TEST(test_volume_log__not_committed),
        cmocka_unit_test(test_volume_log__strange_records),
        TEST(test_volume_log__golden),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
