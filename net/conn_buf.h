/* A byte queue that grows with its contents and returns unused memory. */
#ifndef PFS_NET_CONN_BUF_H
#define PFS_NET_CONN_BUF_H

#include <stdbool.h>
#include <stddef.h>

/* An empty queue may keep this much memory. */
#define PFS_CONN_BUF_KEEP ((size_t)512 << 10)

struct pfs_conn_buf {
    unsigned char *data;
    size_t cap, begin, end; /* the contents are [begin, end) */
    size_t peak;            /* maximum length since the last pfs_conn_buf_tidy() */
};

static inline size_t pfs_conn_buf_len(const struct pfs_conn_buf *b)
{
    return b->end - b->begin;
}

/* Ensure capacity for n more bytes at the end; this may move the contents. Returns false if there
 * is no memory. */
bool pfs_conn_buf_reserve(struct pfs_conn_buf *b, size_t n);
/* Append n bytes. Returns false if there is no memory. */
bool pfs_conn_buf_put(struct pfs_conn_buf *b, const void *data, size_t n);
/* Remove the first n bytes. */
void pfs_conn_buf_drop(struct pfs_conn_buf *b, size_t n);
/* Return memory that wasn't needed since the last call. Call this about once a second. */
void pfs_conn_buf_tidy(struct pfs_conn_buf *b);
void pfs_conn_buf_free(struct pfs_conn_buf *b);

#endif
