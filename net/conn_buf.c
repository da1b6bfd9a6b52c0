#include "net/conn_buf.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Just enough for a heartbeat: thousands of channels may each queue one at once. */
#define FIRST_BYTES 256

bool pfs_conn_buf_reserve(struct pfs_conn_buf *b, size_t n)
{
    size_t len = pfs_conn_buf_len(b), cap = b->cap ? b->cap : FIRST_BYTES;
    unsigned char *grown;

    if (b->cap - b->end >= n)
        return true;
    while (cap < len + n)
        cap *= 2;
    if (cap == b->cap) {
        memmove(b->data, b->data + b->begin, len);
    } else {
        grown = malloc(cap);
        if (!grown)
            return false;
        if (len > 0)
            memcpy(grown, b->data + b->begin, len);
        free(b->data);
        b->data = grown;
        b->cap = cap;
    }
    b->begin = 0;
    b->end = len;
    return true;
}

bool pfs_conn_buf_put(struct pfs_conn_buf *b, const void *data, size_t n)
{
    if (!pfs_conn_buf_reserve(b, n))
        return false;
    if (n > 0)
        memcpy(b->data + b->end, data, n);
    b->end += n;
    return true;
}

void pfs_conn_buf_drop(struct pfs_conn_buf *b, size_t n)
{
    size_t len = pfs_conn_buf_len(b);

    assert(n <= len);
    if (len > b->peak)
        b->peak = len;
    b->begin += n;
    if (b->begin == b->end)
        b->begin = b->end = 0;
}

void pfs_conn_buf_tidy(struct pfs_conn_buf *b)
{
    if (pfs_conn_buf_len(b) == 0 && b->cap > PFS_CONN_BUF_KEEP && b->peak < b->cap / 4)
        pfs_conn_buf_free(b);
    b->peak = 0;
}

void pfs_conn_buf_free(struct pfs_conn_buf *b)
{
    free(b->data);
    *b = (struct pfs_conn_buf){0};
}
