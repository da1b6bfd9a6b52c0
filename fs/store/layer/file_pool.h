/* Limits the number of open files, with LRU eviction: a volume may have thousands of layers, but a
 * process has only so many descriptors. Private to fs/store. */
#ifndef PFS_FS_STORE_LAYER_FILE_POOL_H
#define PFS_FS_STORE_LAYER_FILE_POOL_H

#include "base/err.h"
#include "base/io.h"

struct pfs_file_pool;

/* A file that is opened when it is used. The file of a given name must never change. */
struct pfs_pooled_file {
    struct pfs_io *io; /* borrowed, like the name */
    const char *name;
    /* the remaining fields belong to the pool */
    struct pfs_file *file;               /* guarded by the pool's mu; NULL: currently closed */
    unsigned users;                      /* guarded by mu */
    bool retired;                        /* guarded by mu: must not be opened again */
    struct pfs_pooled_file *prev, *next; /* guarded by mu: newest first */
};

/* Create a pool of at most `max_open` open files; 0 means a quarter of the process's descriptor
 * limit. */
int pfs_file_pool_create(unsigned max_open, struct pfs_file_pool **out) PFS_MUST_USE;
/* Free the pool. Asserts that pfs_file_pool_forget() was called for all files. */
void pfs_file_pool_destroy(struct pfs_file_pool *pool);

/* Get the file, open until pfs_file_pool_put(). The maximum is exceeded only while more files are
 * in use at once. Errors: those of open. Threads: any. */
int pfs_file_pool_get(struct pfs_file_pool *pool, struct pfs_pooled_file *f,
                      struct pfs_file **out) PFS_MUST_USE;
void pfs_file_pool_put(struct pfs_file_pool *pool, struct pfs_pooled_file *f);

/* Close the file once nobody uses it. Later requests for it get PFS_ENOENT. */
void pfs_file_pool_retire(struct pfs_file_pool *pool, struct pfs_pooled_file *f);

/* Close the file if it is open. Nobody may be using it. */
void pfs_file_pool_forget(struct pfs_file_pool *pool, struct pfs_pooled_file *f);

unsigned pfs_file_pool_open(struct pfs_file_pool *pool); /* number of open files */

#endif
