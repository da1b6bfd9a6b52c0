/* Decodes the messages of requests (protobuf-c), in bounded memory. */
#ifndef PFS_NET_GRPC_MESSAGE_H
#define PFS_NET_GRPC_MESSAGE_H

#include <protobuf-c/protobuf-c.h>

#include "base/err.h"

/* A string that contains '\0' is refused. C would see only its beginning, so whoever may choose one
 * key of a map could pass it off as another. The type must not be recursive.
 * Errors: PFS_EINVAL; the message shows nothing of the data. */
int pfs_grpc_message_decode(const ProtobufCMessageDescriptor *type, const uint8_t *data, size_t len,
                            ProtobufCMessage **out) PFS_MUST_USE;
/* Overwrite and free it: it may hold secrets. message may be NULL. */
void pfs_grpc_message_free(ProtobufCMessage *message);

#endif
