/* Normalizes the URL of an endpoint. Private to objstore. */
#ifndef PFS_OBJSTORE_CLOUD_ENDPOINT_TEXT_H
#define PFS_OBJSTORE_CLOUD_ENDPOINT_TEXT_H

#include <string.h>

#include "base/path.h"

/* An endpoint without the slashes at its end, which the clouds' tools ignore. */
static inline struct pfs_path pfs_endpoint_trim(const char *endpoint)
{
    size_t len = strlen(endpoint);

    while (len > 0 && endpoint[len - 1] == '/')
        len--;
    return pfs_path("%.*s", (int)len, endpoint);
}

#endif
