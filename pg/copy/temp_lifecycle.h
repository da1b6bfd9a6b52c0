/* The life cycle of a temporary branch that pagefs creates for a command, a gateway or a follower.
 *
 *  1. One request creates the branch with its purpose (fs/volume/catalog/purpose.h) and an expiry
 *     time. So it is removed even if its creator is killed.
 *  2. Its user extends the expiry time for as long as the branch is needed.
 *  3. It is deleted. If files may still be open or it may have children, it is *retired* instead:
 *     left to be deleted as soon as nothing uses it.
 *
 * Threads: any. */
#ifndef PFS_PG_COPY_TEMP_LIFECYCLE_H
#define PFS_PG_COPY_TEMP_LIFECYCLE_H

#include <jansson.h>
#include <stdint.h>

#include "fs/volume/catalog/purpose.h"

struct pfs_temp_name {
    char s[32];
};

/* A random name. Nothing depends on its form. */
struct pfs_temp_name pfs_temp_name(enum pfs_purpose purpose);

/* The request that creates a temporary branch; NULL if a name isn't UTF-8. expires_ns: by the wall
 * clock. */
json_t *pfs_temp_request(const char *name, const char *from, enum pfs_purpose purpose,
                         uint64_t expires_ns);
/* Send a request from pfs_temp_request(), as pfs_client_ask_new() does. If the caller may not give
 * the request's purpose, the branch is created as an ordinary user branch. */
int pfs_temp_send(const char *volume, json_t *request, json_t **reply) PFS_MUST_USE;

/* Keep the branch for life_ns from now. Errors: those of branch.set. */
int pfs_temp_renew(const char *volume, const char *name, uint64_t life_ns) PFS_MUST_USE;
/* Have the branch deleted as soon as nothing uses it. A failure is logged. */
void pfs_temp_retire(const char *volume, const char *name);
/* Delete the branch, or else retire it. Keeps this thread's error message. */
void pfs_temp_discard(const char *volume, const char *name);

#endif
