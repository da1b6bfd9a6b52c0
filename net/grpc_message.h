/* Decodes the messages of requests (protobuf-c), in bounded memory. */
#ifndef PFS_NET_GRPC_MESSAGE_H
#define PFS_NET_GRPC_MESSAGE_H

#include <protobuf-c/protobuf-c.h>

#include "base/err.h"

/* Decode a message. A string that contains '\0' is refused: C code would see only its beginning, so
 * a client that controls one key of a map could make it look like another key. The type must not be
 * recursive.
 * Errors: PFS_EINVAL; the error message reveals none of the data. */
int pfs_grpc_message_decode(const ProtobufCMessageDescriptor *type, const uint8_t *data, size_t len,
                            ProtobufCMessage **out) PFS_MUST_USE;
/* Wipe and free a decoded message, which may hold secrets. `message` may be NULL. */
void pfs_grpc_message_free(ProtobufCMessage *message);

#endif
