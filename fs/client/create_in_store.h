/* Creates a volume in object storage, by way of a temporary directory. */
#ifndef PFS_FS_CLIENT_CREATE_IN_STORE_H
#define PFS_FS_CLIENT_CREATE_IN_STORE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_new_volume {
    uint32_t page_size;
    bool keep_journal; /* only in object storage */
};

/* Create a volume in a temporary directory and copy it to the store at url. options are those of
 * the store, or NULL. Errors: PFS_EEXIST there is a volume already; those of the store. */
int pfs_create_in_store(const char *url, const char *options,
                        const struct pfs_new_volume *how) PFS_MUST_USE;

#endif
