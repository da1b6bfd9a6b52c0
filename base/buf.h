/* A growable byte buffer with a hard maximum. */
#ifndef PFS_BASE_BUF_H
#define PFS_BASE_BUF_H

#include <stddef.h>

#include "base/err.h"

struct pfs_buf {
    unsigned char *data;
    size_t len;
    size_t cap;
    size_t max; /* growing past this fails with PFS_ENOMEM */
};

/* An empty buffer; nothing is allocated yet. */
void pfs_buf_init(struct pfs_buf *buf, size_t max_bytes);
void pfs_buf_release(struct pfs_buf *buf);

/* Ensure capacity for `len` more bytes. Errors: PFS_ENOMEM. */
int pfs_buf_reserve(struct pfs_buf *buf, size_t len) PFS_MUST_USE;

/* Append len bytes. Errors: PFS_ENOMEM. */
int pfs_buf_add(struct pfs_buf *buf, const void *data, size_t len) PFS_MUST_USE;

/* Append len zero bytes. Returns a pointer to them, or NULL if there is no memory. */
void *pfs_buf_extend(struct pfs_buf *buf, size_t len);

/* Return a copy of `len` bytes with a '\0' appended, which the caller frees; NULL if out of memory.
 * Use this for unterminated text inside a message or a page, where strndup() might read on in
 * search of a '\0'. */
char *pfs_text_of(const void *bytes, size_t len);

#endif
