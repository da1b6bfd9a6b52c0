/* The encrypting store over a directory, and what stands in that. Failures are cmocka's. */
#ifndef PFS_TESTS_LIB_CRYPTDIR_H
#define PFS_TESTS_LIB_CRYPTDIR_H

#include "objstore/crypt/crypt.h"
#include "objstore/crypt/crypt_object.h"

#define BLOCK PFS_CRYPT_BLOCK
#define FRAME PFS_CRYPT_FRAME
#define MIB   ((size_t)1 << 20)

struct cryptdir {
    char dir[64];
    struct pfs_objstore *store, *inner; /* the first owns the second */
    unsigned char *data;                /* 1 MiB, no two blocks of it alike */
};

extern const struct pfs_volume_key cryptdir_key;

int cryptdir_setup(void **state);
int cryptdir_teardown(void **state);

/* One more store that encrypts with the key; *inner_out (or NULL) what it stands in. */
struct pfs_objstore *cryptdir_open(const char *dir, const struct pfs_volume_key *key,
                                   struct pfs_objstore **inner_out);
void cryptdir_put(struct pfs_objstore *store, const char *name, const void *data, size_t len);
/* All of it, in a new buffer that the caller releases. */
void cryptdir_get(struct pfs_objstore *store, const char *name, struct pfs_buf *out);

/* A get of the range gives what it should of an object that has the first `size` bytes of data, in
 * one request, or in two past its end. */
void cryptdir_range_is(struct cryptdir *f, const char *name, size_t size, uint64_t off,
                       uint64_t len);

#endif
