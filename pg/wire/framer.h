/* Finds where messages begin and end: in a buffer, or in bytes that are passed on without being
 * kept. It does no I/O, and copies no message. */
#ifndef PFS_PG_WIRE_FRAMER_H
#define PFS_PG_WIRE_FRAMER_H

#include <stdbool.h>

#include "pg/wire/protocol.h"

struct pfs_pg_message {
    char type;
    const char *body; /* points into the bytes that were framed, just after the header */
    size_t len;       /* of the body */
};

/* The size of a message in bytes, including its header. */
static inline size_t pfs_pg_message_size(const struct pfs_pg_message *m)
{
    return PFS_PG_HEADER_BYTES + m->len;
}

enum pfs_pg_frame_result {
    PFS_FRAME_PARTIAL_HEADER,
    PFS_FRAME_PARTIAL_BODY, /* the type and length are known, but the body must not be read */
    PFS_FRAME_COMPLETE,     /* more messages may follow it */
    PFS_FRAME_INVALID,      /* its length is less than that of the length field */
};

/* Find the message that these bytes begin with. */
enum pfs_pg_frame_result pfs_pg_frame(const unsigned char *bytes, size_t len,
                                      struct pfs_pg_message *out);

/* A position in a stream of messages. Zeroed at first. */
struct pfs_pg_framer {
    /* The first bytes of the latest message: enough to tell the Authentication messages apart. */
    unsigned char prefix[PFS_PG_HEADER_BYTES + sizeof(uint32_t)];
    size_t prefix_len;
    uint64_t offset; /* within the current message */
};

/* Consume some of the stream's next bytes, and return how many: at least one, and none beyond the
 * current message. A message with an invalid length counts as one without a body. */
size_t pfs_pg_framer_advance(struct pfs_pg_framer *f, const unsigned char *bytes, size_t len);

/* Only between two messages can a relay insert one of its own. */
static inline bool pfs_pg_framer_at_boundary(const struct pfs_pg_framer *f)
{
    return f->offset == 0;
}

#endif
