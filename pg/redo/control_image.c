#include "pg/redo/control_image.h"

#include "base/bytes.h"
#include "pg/files/crc32c.h"
#include "pg/files/data_page.h"

enum offset {
    LAYOUT = 8,
    STATE = 16,
    CHECKPOINT = 32,
    REDO = PFS_CHECKPOINT_AT,
    TIMELINE = 48,
    PREVIOUS_TIMELINE = 52,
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
};

static uint32_t field(const struct pfs_control_image *c, enum offset at)
{
    return pfs_get32(c->bytes + at);
}

static void seal(struct pfs_control_image *c)
{
    const size_t len = field(c, LAYOUT) < 1800 ? 288 : 292;

    pfs_put32(c->bytes + len, pfs_crc32c(0, c->bytes, len));
}

bool pfs_control_image_is_usual(const struct pfs_control_image *c)
{
    const uint32_t layout = field(c, LAYOUT);
    const bool has_default_sizes =
        field(c, BLOCK_BYTES) == PFS_REDO_PAGE && field(c, WAL_PAGE_BYTES) == PFS_REDO_PAGE &&
        field(c, FILE_BLOCKS) == PFS_FILE_BLOCKS && field(c, ALIGN_BYTES) == 8;

    return (layout == 1300 || layout == 1700 || layout == 1800) && has_default_sizes &&
           pfs_get64(c->bytes + BACKUP_START) == 0;
}

bool pfs_control_image_has_checksums(const struct pfs_control_image *c)
{
    return field(c, CHECKSUMS) != 0;
}

bool pfs_control_image_logs_hints(const struct pfs_control_image *c)
{
    return pfs_control_image_has_checksums(c) || c->bytes[LOGS_HINTS];
}

bool pfs_control_image_tracks_commits(const struct pfs_control_image *c)
{
    return c->bytes[TRACKS_COMMITS];
}

void pfs_control_image_set_minimum(struct pfs_control_image *c, pfs_lsn lsn, uint32_t timeline)
{
    pfs_put64(c->bytes + MINIMUM, lsn);
    pfs_put32(c->bytes + MINIMUM_TIMELINE, timeline);
    seal(c);
}

void pfs_control_image_hold_back(struct pfs_control_image *c, const struct pfs_control_image *old)
{
    /* Postgres wants the byte before the minimum to be on the new timeline. */
    const pfs_lsn within_checkpoint = pfs_get64(c->bytes + CHECKPOINT) + 8;

    if (field(c, STATE) == PFS_PG_SHUT_DOWN || field(c, STATE) == PFS_PG_SHUTTING_DOWN)
        pfs_put32(c->bytes + STATE, PFS_PG_IN_PRODUCTION);
    if (field(c, TIMELINE) != field(old, TIMELINE))
        pfs_control_image_set_minimum(c, within_checkpoint, field(c, TIMELINE));
    memcpy(c->bytes + CHECKPOINT, old->bytes + CHECKPOINT, sizeof(pfs_lsn) + PFS_CHECKPOINT_BYTES);
    seal(c);
}

void pfs_control_image_for_redo(struct pfs_control_image *c, pfs_lsn checkpoint,
                                uint32_t segment_bytes)
{
    pfs_put32(c->bytes + STATE, PFS_PG_IN_ARCHIVE_RECOVERY);
    pfs_put64(c->bytes + CHECKPOINT, checkpoint);
    pfs_put64(c->bytes + REDO, checkpoint);
    pfs_put32(c->bytes + TIMELINE, 1);
    pfs_put32(c->bytes + PREVIOUS_TIMELINE, 1);
    pfs_put32(c->bytes + WAL_LEVEL, PFS_PG_WAL_REPLICA);
    pfs_put32(c->bytes + SEGMENT_BYTES, segment_bytes);
    pfs_put32(c->bytes + CHECKSUMS, 0);
    c->bytes[TRACKS_COMMITS] = 0;
    pfs_control_image_set_minimum(c, INT64_MAX, 1);
}
