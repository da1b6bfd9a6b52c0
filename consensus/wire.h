/* The wire format of messages.
 *
 *   header, 80 bytes
 *   off size  field
 *     0    8  checksum  XXH3-64 of bytes 8 to the end of the body
 *     8    8  magic "pfsmsg\n\0"
 *    16    1  version of this format: 1
 *    17    1  type, enum pfs_message_type
 *    18    2  length of the body, a multiple of 8
 *    20    4  length of the data after the body
 *    24    8  checksum of the data, XXH3-64; 0 for none
 *    32   16  uuid of the volume
 *    48    4  branch id
 *    52    4  length of the data on the wire if they are compressed; 0: they aren't
 *    56    8  from: id       64   8  from: incarnation
 *    72    8  to: id
 *
 *   body: to: incarnation, then the fields of the type (message.h) in the order of
 *   enum pfs_message_field:
 *     numbers, flags and reason 8 bytes each; configuration and history as in codec.h
 *
 *   data: journal bytes. If they are compressed (pack.h), length and checksum above are those of
 *     the uncompressed data
 *
 * A receiver reads PFS_WIRE_HEADER bytes, gets the length of the rest from
 * pfs_wire_decode_header(), which enforces limits, reads that, and decodes the whole message. The
 * data have a checksum of their own, so that a sender computes it once for all acceptors and a
 * relay needn't read the data. The records in the data keep their own checksums, which go to disk
 * with them. */
#ifndef PFS_CONSENSUS_WIRE_H
#define PFS_CONSENSUS_WIRE_H

#include "consensus/codec.h"
#include "consensus/message.h"
#include "consensus/pack.h"
#include "wal/segment.h"

#define PFS_WIRE_VERSION 1
#define PFS_WIRE_HEADER  80
#define PFS_WIRE_BODY_MAX                                                                          \
    (8 + 8 * (PFS_FIELD_NUMBERS + 2) + PFS_CODEC_CONFIG_MAX + PFS_CODEC_HISTORY_MAX)
/* Maximum length of header and body. */
#define PFS_WIRE_HEAD_MAX (PFS_WIRE_HEADER + PFS_WIRE_BODY_MAX)

struct pfs_wire_header {
    uint64_t checksum;
    uint64_t data_checksum;
    uint32_t body_len;
    uint32_t data_len;
    uint32_t packed_len; /* 0: the data aren't compressed */
    uint8_t type;
    struct pfs_segment_id whose; /* volume and branch */
};

/* Storage for what a decoded message points to, except data that came uncompressed. Must be zeroed
 * before its first use. */
struct pfs_wire_storage {
    struct pfs_config config;
    struct pfs_terms history;
    struct pfs_packer unpacker; /* the caller frees it */
};

/* Encode header and body of m, a message about the journal `whose`, into buf. Returns their length.
 * The data (m->data, m->data_len) follow them unchanged. */
size_t pfs_wire_encode(const struct pfs_message *m, const struct pfs_segment_id *whose,
                       unsigned char buf[PFS_WIRE_HEAD_MAX]);

/* Update the encoded `head` of len bytes: the data that follow were compressed by pfs_pack() to
 * packed_len bytes. */
void pfs_wire_say_packed(unsigned char *head, size_t len, uint32_t packed_len);

/* Decode a header from PFS_WIRE_HEADER bytes. Checks only that its lengths are within limits; the
 * rest isn't verified yet. Errors: PFS_ECORRUPT it isn't a pagefs message; PFS_EVERSION it is from
 * a newer program. After an error the connection must be closed, since message boundaries are
 * lost. */
int pfs_wire_decode_header(const unsigned char buf[PFS_WIRE_HEADER],
                           struct pfs_wire_header *out) PFS_MUST_USE;
/* The length of the whole message on the wire. */
static inline size_t pfs_wire_len(const struct pfs_wire_header *header)
{
    return PFS_WIRE_HEADER + header->body_len +
           (size_t)(header->packed_len > 0 ? header->packed_len : header->data_len);
}

/* Decode a whole message: buf holds header, body and data. On success m has passed
 * pfs_message_check(), and points into `storage` and `buf`. Errors: PFS_ECORRUPT, PFS_ENOMEM. */
int pfs_wire_decode(const unsigned char *buf, const struct pfs_wire_header *header,
                    struct pfs_wire_storage *storage, struct pfs_message *m) PFS_MUST_USE;

#endif
