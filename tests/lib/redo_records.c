#include "tests/lib/redo_records.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "fs/postgres/redo/record_kinds.h"
#include "fs/postgres/redo/wal_writer.h"

enum { HAS_IMAGE = 0x10, IS_NEW = 0x40, IMAGE_HAS_HOLE = 0x01, IMAGE_BYTES = 32 };

static unsigned char *put_header(unsigned char *at, const struct redo_ref *ref, unsigned position)
{
    const uint32_t database = ref->is_shared ? 0 : REDO_DATABASE;
    const uint32_t place[] = {ref->tablespace ? ref->tablespace : pfs_usual_tablespace(database),
                              database, ref->number, ref->block};

    *at++ = (unsigned char)(ref->id ? ref->id : position);
    *at++ = ref->fork | (ref->has_image ? HAS_IMAGE : 0) | (ref->is_new ? IS_NEW : 0);
    at += sizeof(uint16_t); /* it has no data */
    if (ref->has_image) {
        pfs_put16(at, IMAGE_BYTES);
        pfs_put16(at + 2, IMAGE_BYTES); /* the rest is its hole */
        at[4] = IMAGE_HAS_HOLE;
        at += 5;
    }
    return mempcpy(at, place, sizeof(place));
}

static unsigned char *put_image(unsigned char *at, const struct redo_ref *ref)
{
    unsigned char page[PFS_REDO_PAGE];

    pfs_data_page_init(page);
    page[REDO_TEXT_AT] = (unsigned char)('I' + ref->block + 4u * ref->fork);
    if (ref->is_zeros)
        memset(page, 0, sizeof(page));
    return mempcpy(at, page, IMAGE_BYTES);
}

struct pfs_pg_record redo_encode(const struct redo_record *r, unsigned char *bytes)
{
    const uint32_t main_bytes = r->main_bytes ? r->main_bytes : sizeof(struct pfs_pg_truncation);
    unsigned char *at = bytes + PFS_RECORD_HEAD;
    uint32_t len_bytes;
    unsigned n = 0;

    memset(bytes, 0, REDO_RECORD_MAX);
    for (; n < 4 && r->refs[n].number; n++)
        at = put_header(at, &r->refs[n], n);
    *at++ = PFS_TAG_LONG_DATA;
    at = mempcpy(at, &main_bytes, sizeof(main_bytes));
    for (unsigned i = 0; i < n; i++)
        if (r->refs[i].has_image)
            at = put_image(at, &r->refs[i]);
    memcpy(at, r->main, pfs_min64(main_bytes, sizeof(r->main)));
    len_bytes = (uint32_t)(at - bytes) + main_bytes;
    pfs_put32(bytes, len_bytes);
    pfs_put32(bytes + PFS_RECORD_XID_AT, r->xid);
    pfs_put16(bytes + PFS_RECORD_TYPE_AT, (uint16_t)r->type);
    return (struct pfs_pg_record){.len_bytes = len_bytes,
                                  .type = r->type & ~PFS_RECORD_FLAGS,
                                  .magic = REDO_MAGIC,
                                  .bytes = bytes,
                                  .kept_bytes = len_bytes};
}

struct pfs_pg_record_parts redo_parts(const struct redo_record *r, unsigned char *bytes)
{
    const struct pfs_pg_record record = redo_encode(r, bytes);
    struct pfs_pg_record_parts parts;

    if (pfs_pg_record_parts_decode(&record, &parts))
        abort();
    return parts;
}
