#include "fs/store/delta.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"

#define PAGE_MAX     65536
#define RANGE_HEADER 4
#define GAP          16 /* this many equal bytes end a range */
#define MOVES_MARK   0xffff
#define MOVE_BYTES   6
#define MOVE_MIN     48 /* shorter matches are left to compression */
#define SHORT_DELTA  96 /* moves wouldn't make it much shorter */
#define WINDOW       16 /* bytes that are hashed */
#define STRIDE       32 /* between attempts to find a move */
#define TABLE_BITS   12

/* --- ranges ----------------------------------------------------------------------------------- */

/* The first difference at or after `at`; the page's size if there is none. */
static size_t differs_at(const unsigned char *x, const unsigned char *y, size_t at, size_t size)
{
    while (at + 256 <= size && pfs_get64(x + at) == pfs_get64(y + at) &&
           memcmp(x + at, y + at, 256) == 0)
        at += 256;
    while (at + 8 <= size && pfs_get64(x + at) == pfs_get64(y + at))
        at += 8;
    while (at < size && x[at] == y[at])
        at++;
    return at;
}

/* The end of the range whose first difference is at `at`: GAP equal bytes follow it, or the page
 * ends. */
static size_t range_end(const unsigned char *x, const unsigned char *y, size_t at, size_t size)
{
    size_t end = at + 1;

    for (;;) {
        size_t next;

        while (end < size && x[end] != y[end])
            end++;
        next = differs_at(x, y, end, size);
        if (next == size || next - end >= GAP)
            return end;
        end = next + 1;
    }
}

static size_t encode_ranges(const unsigned char *x, const unsigned char *y, size_t page_size,
                            unsigned char *o, size_t cap)
{
    size_t len = 0;
    size_t at = differs_at(x, y, 0, page_size);

    if (at == page_size) {
        if (cap < RANGE_HEADER)
            return 0;
        memset(o, 0, RANGE_HEADER);
        return RANGE_HEADER;
    }
    while (at < page_size) {
        /* A range that is cut short here exceeds cap anyway. */
        size_t end = range_end(x, y, at, pfs_min64(page_size, at + cap + GAP));

        if (end - at > UINT16_MAX || cap - len < RANGE_HEADER ||
            cap - len - RANGE_HEADER < end - at)
            return 0;
        pfs_put16(o + len, (uint16_t)at);
        pfs_put16(o + len + 2, (uint16_t)(end - at));
        memcpy(o + len + RANGE_HEADER, y + at, end - at);
        len += RANGE_HEADER + (end - at);
        at = differs_at(x, y, end, page_size);
    }
    return len;
}

/* --- moves ------------------------------------------------------------------------------------ */

struct move {
    size_t to, from, len;
};

/* Finds pieces of the new page y in the old page x, as rsync does: x is hashed at each multiple of
 * 8, and y is looked up at eight successive offsets. */
struct matcher {
    const unsigned char *x, *y;
    size_t size;
    bool has_table;
    uint16_t table[1 << TABLE_BITS]; /* offsets in x */
};

static unsigned hash_window(const unsigned char *p)
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);

    return (unsigned)((pfs_get64(p) * odd + pfs_get64(p + 8)) * odd >> (64 - TABLE_BITS));
}

static size_t look_up(struct matcher *m, size_t to)
{
    if (!m->has_table) {
        memset(m->table, 0, sizeof(m->table));
        for (size_t at = 0; at + WINDOW <= m->size; at += 8)
            m->table[hash_window(m->x + at)] = (uint16_t)at;
        m->has_table = true;
    }
    return m->table[hash_window(m->y + to)];
}

/* Whether y at `to` and x at `from` lie in a match that is worth a move. It begins at `floor` in y,
 * or later. */
static bool match(const struct matcher *m, size_t floor, size_t to, size_t from, struct move *out)
{
    const size_t last = pfs_max64(to, from);
    size_t len;

    if (to == from || last + WINDOW > m->size || memcmp(m->x + from, m->y + to, WINDOW) != 0)
        return false;
    len = differs_at(m->x + from, m->y + to, WINDOW, m->size - last);
    for (; to > floor && from > 0 && m->x[from - 1] == m->y[to - 1]; len++)
        to--, from--;
    *out = (struct move){to, from, len};
    return len >= MOVE_MIN;
}

/* Extend a move over the small changes after it, such as hint bits, which ranges then correct. */
static void extend(const struct matcher *m, struct move *move)
{
    struct move more;

    for (size_t gap = 8; gap <= STRIDE; gap += 8) {
        const size_t at = move->len + gap;

        if (match(m, move->to + move->len, move->to + at, move->from + at, &more)) {
            move->len = more.to + more.len - move->to;
            gap = 0;
        }
    }
}

/* Replace *move by the next one. Bytes that fill zeros are probably new, as in a log, so no search
 * begins there. */
static bool next_move(struct matcher *m, struct move *move)
{
    const size_t floor = move->to + move->len;

    for (size_t at = floor; (at = differs_at(m->x, m->y, at, m->size)) + STRIDE <= m->size;
         at += STRIDE) {
        if ((pfs_get64(m->x + at) | pfs_get64(m->x + at + 8)) == 0)
            continue;
        for (size_t to = at; to < at + 8; to++)
            if (match(m, floor, to, look_up(m, to), move)) {
                extend(m, move);
                return true;
            }
    }
    return false;
}

/* Returns 0 if there is nothing to move, too. */
static size_t encode_with_moves(const unsigned char *x, const unsigned char *y, size_t page_size,
                                unsigned char *o, size_t cap)
{
    unsigned char moved[PAGE_MAX];
    size_t len = RANGE_HEADER, rest;
    struct move move = {0};
    struct matcher m; /* its table is filled only if it is needed */

    m.x = x;
    m.y = y;
    m.size = page_size;
    m.has_table = false;
    for (; len + MOVE_BYTES <= cap && next_move(&m, &move); len += MOVE_BYTES) {
        if (len == RANGE_HEADER)
            memcpy(moved, x, page_size);
        memcpy(moved + move.to, x + move.from, move.len);
        pfs_put16(o + len, (uint16_t)move.to);
        pfs_put16(o + len + 2, (uint16_t)move.from);
        pfs_put16(o + len + 4, (uint16_t)move.len);
    }
    if (len == RANGE_HEADER)
        return 0;
    pfs_put16(o, MOVES_MARK);
    pfs_put16(o + 2, (uint16_t)(len - RANGE_HEADER));
    rest = encode_ranges(moved, y, page_size, o + len, cap - len);
    return rest ? len + rest : 0;
}

static bool apply_moves(unsigned char *page, size_t page_size, const unsigned char *d, size_t len)
{
    unsigned char before[PAGE_MAX];

    memcpy(before, page, page_size);
    for (; len >= MOVE_BYTES; d += MOVE_BYTES, len -= MOVE_BYTES) {
        const struct move move = {pfs_get16(d), pfs_get16(d + 2), pfs_get16(d + 4)};

        if (pfs_max64(move.to, move.from) + move.len > page_size)
            return false;
        memcpy(page + move.to, before + move.from, move.len);
    }
    return len == 0;
}

/* --- deltas ----------------------------------------------------------------------------------- */

size_t pfs_delta_encode(const void *old_page, const void *new_page, size_t page_size, void *out,
                        size_t cap)
{
    size_t len;

    assert(page_size <= PAGE_MAX);
    len = encode_ranges(old_page, new_page, page_size, out, pfs_min64(cap, SHORT_DELTA));
    if (!len)
        len = encode_with_moves(old_page, new_page, page_size, out, cap);
    return len ? len : encode_ranges(old_page, new_page, page_size, out, cap);
}

int pfs_delta_apply(void *page, size_t page_size, const void *delta, size_t len)
{
    const unsigned char *d = delta;

    assert(page_size <= PAGE_MAX);
    while (len > 0) {
        size_t off, n;

        if (len < RANGE_HEADER || (n = pfs_get16(d + 2)) > len - RANGE_HEADER)
            return pfs_fail(PFS_ECORRUPT, "a page delta ends inside a range");
        off = pfs_get16(d);
        if (off + n <= page_size)
            memcpy((unsigned char *)page + off, d + RANGE_HEADER, n);
        else if (off != MOVES_MARK || !apply_moves(page, page_size, d + RANGE_HEADER, n))
            return pfs_fail(PFS_ECORRUPT, "a page delta reaches outside its page");
        d += RANGE_HEADER + n;
        len -= RANGE_HEADER + n;
    }
    return 0;
}
