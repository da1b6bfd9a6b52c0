/* The input is a script from which this target writes Postgres' WAL, with right checksums, across
 * the end of a segment. If the script damages nothing, the reader finds exactly those records;
 * otherwise it at least stays within its buffers and comes to an end.
 *
 *     byte 0    bit 0: align to 4 bytes; bit 1: the reader has to find the shape itself
 *     then      steps, each a byte that chooses it, and its arguments */
#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "fs/postgres/crc32c.h"
#include "fs/postgres/pg_recovery.h"
#include "fs/postgres/wal/pg_wal_reader.h"
#include "fs/postgres/wal/pg_xact_record.h"

#define SEGMENT     (1u << 20)
#define PAGE        1024u
#define FIRST_BYTES (2 * PAGE) /* the part of the WAL in the first segment */
#define START       (2 * SEGMENT - FIRST_BYTES)
#define WAL_BYTES   (64 * PAGE)
#define RECORD_MAX  (16 * PAGE)
#define RECORDS_MAX 64
#define SYSTEM_ID   7

enum step { RECORD, LONG_RECORD, ABANDONED_RECORD, DAMAGE, HISTORY, LABEL, STEPS };

struct script {
    const uint8_t *at, *end;
    struct pfs_pg_control control;
    uint8_t wal[WAL_BYTES];
    size_t len;
    bool damaged, overwrites;
    struct pfs_pg_record records[RECORDS_MAX];
    unsigned n, n_seen;
};

enum file { FIRST, SECOND, HISTORY_FILE, LABEL_FILE, FILES };
static const char *const names[FILES] = {"pg_wal/000000010000000000000001",
                                         "pg_wal/000000010000000000000002",
                                         "pg_wal/00000002.history", "backup_label"};
static char dir[256], wal_dir[300];
static int dir_fd = -1;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void remove_files(void)
{
    for (unsigned i = 0; i < FILES; i++)
        unlinkat(dir_fd, names[i], 0);
}

static void remove_dir(void)
{
    remove_files();
    rmdir(wal_dir);
    rmdir(dir);
}

static void make_dir(void)
{
    snprintf(dir, sizeof(dir), "%s/pagefs-fuzz.XXXXXX", getenv("TMPDIR") ?: "/tmp");
    if (!mkdtemp(dir) || (dir_fd = open(dir, O_PATH)) < 0 || mkdirat(dir_fd, "pg_wal", 0700) != 0)
        abort();
    snprintf(wal_dir, sizeof(wal_dir), "%s/pg_wal", dir);
    atexit(remove_dir);
}

static void put_file(enum file file, const void *bytes, size_t len, off_t at)
{
    const int fd = openat(dir_fd, names[file], O_WRONLY | O_CREAT, 0600);

    if (fd < 0 || pwrite(fd, bytes, len, at) != (ssize_t)len || close(fd) != 0)
        abort();
}

static unsigned take(struct script *s)
{
    return s->at < s->end ? *s->at++ : 0;
}

/* Take as many bytes as the next one says. Returns how many there are. */
static size_t take_bytes(struct script *s, const uint8_t **out)
{
    const size_t wanted = take(s), len = pfs_min64(wanted, (size_t)(s->end - s->at));

    *out = s->at;
    s->at += len;
    return len;
}

static void put_number(uint8_t *at, uint64_t value, size_t len)
{
    const uint16_t two = (uint16_t)value;
    const uint32_t four = (uint32_t)value;

    memcpy(at, len == 2 ? (const void *)&two : len == 4 ? (const void *)&four : &value, len);
}

/* At the start of a page, write its header. rest: what is left of the record. */
static void begin_page(struct script *s, size_t rest)
{
    uint8_t *page = s->wal + s->len;

    if (s->len % PAGE != 0)
        return;
    put_number(page, 0xD118, 2);
    put_number(page + 2, (rest ? 1u : 0u) | (s->overwrites ? 8u : 0u), 2);
    put_number(page + 8, START + s->len, 8);
    put_number(page + 16, rest, 4);
    s->overwrites = false;
    s->len += pfs_round_up(20, s->control.shape.align_bytes);
    if (page != s->wal + FIRST_BYTES)
        return;
    put_number(s->wal + s->len, SYSTEM_ID, 8);
    put_number(s->wal + s->len + 8, SEGMENT, 4);
    put_number(s->wal + s->len + 12, PAGE, 4);
    s->len += 16;
}

static void add_record(struct script *s, enum step step)
{
    static uint8_t bytes[RECORD_MAX + 512];
    const size_t padding = step == RECORD ? 0 : PAGE + take(s) * 56u;
    const uint8_t *body;
    size_t len;

    memset(bytes, 0, 24 + 256 + padding);
    bytes[16] = (uint8_t)take(s);
    bytes[17] = (uint8_t)take(s);
    len = take_bytes(s, &body);
    memcpy(bytes + 24, body, len);
    len += 24 + padding;
    put_number(bytes, len, 4);
    put_number(bytes + 8, s->n ? s->records[s->n - 1].lsn : 0, 8);
    put_number(bytes + 20, pfs_crc32c(pfs_crc32c(0, bytes + 24, len - 24), bytes, 20), 4);
    begin_page(s, 0);
    s->records[s->n] =
        (struct pfs_pg_record){.lsn = START + s->len,
                               .len_bytes = (uint32_t)len,
                               .type = (unsigned)bytes[17] << 8 | (bytes[16] & 0xF0u)};
    for (size_t done = 0, n; done < len; done += n, s->len += n) {
        if (done && step == ABANDONED_RECORD) {
            s->overwrites = true;
            return;
        }
        begin_page(s, len - done);
        n = pfs_min64(len - done, PAGE - s->len % PAGE);
        memcpy(s->wal + s->len, bytes + done, n);
    }
    s->len = pfs_round_up(s->len, s->control.shape.align_bytes);
    if (s->records[s->n++].type != PFS_PG_SWITCH)
        return;
    if (s->len > FIRST_BYTES)
        s->at = s->end;
    else
        s->len = FIRST_BYTES;
}

static void run_step(struct script *s)
{
    const enum step step = take(s) % STEPS;
    const uint8_t *text;
    size_t n;

    if (step == DAMAGE) {
        n = (size_t)take(s) << 8;
        n = (n | take(s)) % (s->len + 32);
        s->wal[n] ^= (uint8_t)take(s);
        s->damaged = true;
    } else if (step == HISTORY || step == LABEL) {
        n = take_bytes(s, &text);
        put_file(step == HISTORY ? HISTORY_FILE : LABEL_FILE, text, n, 0);
    } else {
        add_record(s, step);
    }
}

static int see_record(void *ctx, const struct pfs_pg_record *r)
{
    struct script *s = ctx;
    const struct pfs_pg_record *made = &s->records[s->n_seen++];
    struct pfs_pg_xact xact;

    assert(s->n_seen <= s->n && r->data_bytes < r->len_bytes);
    assert(s->damaged ||
           (r->lsn == made->lsn && r->len_bytes == made->len_bytes && r->type == made->type));
    (void)pfs_crc32c(0, r->data, r->data_bytes);
    if (pfs_pg_xact_decode(r, r->len_bytes % 2 ? 1300 : 1800, &xact) == 0)
        (void)pfs_pg_xact_has(&xact, 0);
    return 0;
}

static int see_tablespace(void *ctx, const char *location)
{
    (void)ctx;
    assert(strlen(location) < 8192);
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct script s;
    unsigned how;
    int err;

    if (dir_fd < 0)
        make_dir();
    s = (struct script){.at = data, .end = data + size};
    how = take(&s);
    s.control = (struct pfs_pg_control){.system_id = SYSTEM_ID,
                                        .redo = START,
                                        .timeline = 1,
                                        .shape = {SEGMENT, PAGE, how & 1 ? 4 : 8}};
    while (s.at < s.end && s.n < RECORDS_MAX && s.len < WAL_BYTES - 2 * RECORD_MAX)
        run_step(&s);
    put_file(FIRST, s.wal, FIRST_BYTES, SEGMENT - FIRST_BYTES);
    if (s.len > FIRST_BYTES)
        put_file(SECOND, s.wal + FIRST_BYTES, pfs_round_up(s.len, PAGE) - FIRST_BYTES, 0);
    if ((how & 3) == 2 && s.len > FIRST_BYTES)
        s.control.shape = (struct pfs_pg_wal_shape){0};
    s.control.checkpoint = s.records[0].lsn;
    err = pfs_pg_wal_walk(wal_dir, &s.control, 1, START, see_record, &s);
    assert(s.damaged || (s.n_seen == s.n && (!err || (err == PFS_ENOENT && s.n == 0))));
    (void)!pfs_pg_recovery_tablespaces(dir, &s.control, see_tablespace, NULL);
    remove_files();
    return 0;
}
