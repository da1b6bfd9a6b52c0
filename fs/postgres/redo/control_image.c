#include "fs/postgres/redo/control_image.h"

#include "base/bytes.h"
#include "fs/postgres/crc32c.h"
#include "fs/postgres/data_page.h"

enum { LAYOUT_13 = 1300, LAYOUT_17 = 1700, LAYOUT_18 = 1800, LAYOUT_19 = 1905 };

/* In the layouts of Postgres 13 to 17. */
enum offset {
    LAYOUT = 8,
    STATE = 16,
    CHECKPOINT = 32,
    REDO = PFS_CHECKPOINT_AT,
    TIMELINE = 48,
    PREVIOUS_TIMELINE = 52,
    CHECKPOINT_END = 128,
    MINIMUM = 136,
    MINIMUM_TIMELINE = 144,
    BACKUP_START = 152,
    WAL_LEVEL = 172,
    LOGS_HINTS = 176,
    TRACKS_COMMITS = 200,
    ALIGN_BYTES = 204,
    BLOCK_BYTES = 216,
    FILE_BLOCKS = 220,
    WAL_PAGE_BYTES = 224,
    SEGMENT_BYTES = 228,
    CHECKSUMS = 252,
    CRC = 288,
};

/* What later layouts have inserted before a field. */
static const struct {
    uint32_t since;
    enum offset before;
    unsigned bytes;
} insertions[] = {
    {LAYOUT_18, CRC, 4},            /* whether a char is signed */
    {LAYOUT_19, CHECKPOINT_END, 8}, /* the state of logical decoding; wider multixact offsets */
    {LAYOUT_19, WAL_PAGE_BYTES, 4}, /* the size of an SLRU segment */
    {LAYOUT_19, CHECKSUMS, 4},      /* whether initdb turned checksums on */
};

static size_t place(const struct pfs_control_image *c, enum offset field)
{
    size_t at = field;

    for (size_t i = 0; i < sizeof(insertions) / sizeof(*insertions); i++)
        if (pfs_get32(c->bytes + LAYOUT) >= insertions[i].since && field >= insertions[i].before)
            at += insertions[i].bytes;
    return at;
}

static uint32_t field(const struct pfs_control_image *c, enum offset at)
{
    return pfs_get32(c->bytes + place(c, at));
}

static void set_field(struct pfs_control_image *c, enum offset at, uint32_t value)
{
    pfs_put32(c->bytes + place(c, at), value);
}

static void seal(struct pfs_control_image *c)
{
    set_field(c, CRC, pfs_crc32c(0, c->bytes, place(c, CRC)));
}

bool pfs_control_image_is_usual(const struct pfs_control_image *c)
{
    const uint32_t layout = field(c, LAYOUT);
    const bool is_known =
        layout == LAYOUT_13 || layout == LAYOUT_17 || layout == LAYOUT_18 || layout == LAYOUT_19;
    const bool has_default_sizes =
        field(c, BLOCK_BYTES) == PFS_REDO_PAGE && field(c, WAL_PAGE_BYTES) == PFS_REDO_PAGE &&
        field(c, FILE_BLOCKS) == PFS_FILE_BLOCKS && field(c, ALIGN_BYTES) == 8;
    const bool checksums_are_on_or_off = field(c, CHECKSUMS) <= 1;

    return is_known && has_default_sizes && checksums_are_on_or_off &&
           pfs_get64(c->bytes + place(c, BACKUP_START)) == 0;
}

size_t pfs_control_image_checkpoint_bytes(const struct pfs_control_image *c)
{
    return place(c, CHECKPOINT_END) - PFS_CHECKPOINT_AT;
}

bool pfs_control_image_has_checksums(const struct pfs_control_image *c)
{
    return field(c, CHECKSUMS) != 0;
}

bool pfs_control_image_logs_hints(const struct pfs_control_image *c)
{
    return pfs_control_image_has_checksums(c) || c->bytes[place(c, LOGS_HINTS)];
}

bool pfs_control_image_tracks_commits(const struct pfs_control_image *c)
{
    return c->bytes[place(c, TRACKS_COMMITS)];
}

void pfs_control_image_set_minimum(struct pfs_control_image *c, pfs_lsn lsn, uint32_t timeline)
{
    pfs_put64(c->bytes + place(c, MINIMUM), lsn);
    set_field(c, MINIMUM_TIMELINE, timeline);
    seal(c);
}

void pfs_control_image_hold_back(struct pfs_control_image *c, const struct pfs_control_image *old)
{
    /* Postgres wants the byte before the minimum to be on the new timeline. */
    const pfs_lsn within_checkpoint = pfs_get64(c->bytes + CHECKPOINT) + 8;

    if (field(c, STATE) == PFS_PG_SHUT_DOWN || field(c, STATE) == PFS_PG_SHUTTING_DOWN)
        set_field(c, STATE, PFS_PG_IN_PRODUCTION);
    if (field(c, TIMELINE) != field(old, TIMELINE))
        pfs_control_image_set_minimum(c, within_checkpoint, field(c, TIMELINE));
    memcpy(c->bytes + CHECKPOINT, old->bytes + CHECKPOINT, place(old, CHECKPOINT_END) - CHECKPOINT);
    seal(c);
}

void pfs_control_image_for_redo(struct pfs_control_image *c, pfs_lsn checkpoint,
                                uint32_t segment_bytes)
{
    set_field(c, STATE, PFS_PG_IN_ARCHIVE_RECOVERY);
    pfs_put64(c->bytes + CHECKPOINT, checkpoint);
    pfs_put64(c->bytes + REDO, checkpoint);
    set_field(c, TIMELINE, 1);
    set_field(c, PREVIOUS_TIMELINE, 1);
    set_field(c, WAL_LEVEL, PFS_PG_WAL_REPLICA);
    set_field(c, SEGMENT_BYTES, segment_bytes);
    set_field(c, CHECKSUMS, 0);
    c->bytes[place(c, TRACKS_COMMITS)] = 0;
    pfs_control_image_set_minimum(c, INT64_MAX, 1);
}
