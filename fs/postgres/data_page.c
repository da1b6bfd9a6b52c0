#include "fs/postgres/data_page.h"

#include <assert.h>
#include <stdio.h>

#include "base/bytes.h"

enum { CHECKSUM_AT = 8, LOWER_AT = 12, UPPER_AT = 14, SPECIAL_AT = 16, SIZE_AT = 18 };
enum { HEADER_BYTES = 24, LAYOUT_VERSION = 4 };

#define LANES     32
#define FNV_PRIME 16777619u

/* A page of the free space map is a binary heap of bytes, each the maximum of its children. */
#define NODES_AT    28
#define INNER_NODES 4095u

struct pfs_fork_name pfs_fork_name(uint32_t database, uint32_t number, unsigned fork, uint32_t nth)
{
    static const char suffixes[PFS_FORKS][5] = {"", "_fsm", "_vm"};
    char dir[16] = "global", part[12] = "";
    struct pfs_fork_name name;

    assert(fork < PFS_FORKS);
    if (database)
        snprintf(dir, sizeof(dir), "base/%u", database);
    if (nth)
        snprintf(part, sizeof(part), ".%u", nth);
    snprintf(name.s, sizeof(name.s), "%s/%u%.4s%s", dir, number, suffixes[fork], part);
    return name;
}

pfs_lsn pfs_data_page_lsn(const unsigned char *at)
{
    return (pfs_lsn)pfs_get32(at) << 32 | pfs_get32(at + 4);
}

void pfs_data_page_set_lsn(unsigned char *at, pfs_lsn lsn)
{
    pfs_put32(at, (uint32_t)(lsn >> 32));
    pfs_put32(at + 4, (uint32_t)lsn);
}

void pfs_data_page_init(unsigned char *page)
{
    memset(page, 0, PFS_REDO_PAGE);
    pfs_put16(page + LOWER_AT, HEADER_BYTES);
    pfs_put16(page + UPPER_AT, PFS_REDO_PAGE);
    pfs_put16(page + SPECIAL_AT, PFS_REDO_PAGE);
    pfs_put16(page + SIZE_AT, PFS_REDO_PAGE | LAYOUT_VERSION);
}

bool pfs_data_page_is_new(const unsigned char *page)
{
    return pfs_get16(page + UPPER_AT) == 0;
}

static void mix(uint32_t *restrict lanes, const unsigned char *restrict row)
{
    for (size_t i = 0; i < LANES; i++) {
        const uint32_t value = lanes[i] ^ pfs_get32(row + 4 * i);

        lanes[i] = value * FNV_PRIME ^ value >> 17;
    }
}

/* Postgres' checksum is a variant of FNV-1a in 32 lanes. The seeds are a part of its format. */
static uint16_t checksum_of(const unsigned char *page, uint32_t block)
{
    uint32_t lanes[LANES] = {0x5B1F36E9, 0xB8525960, 0x02AB50AA, 0x1DE66D2A, 0x79FF467A, 0x9BB9F8A3,
                             0x217E7CD2, 0x83E13D2C, 0xF8D4474F, 0xE39EB970, 0x42C6AE16, 0x993216FA,
                             0x7B093B5D, 0x98DAFF3C, 0xF718902A, 0x0B1C9CDB, 0xE58F764B, 0x187636BC,
                             0x5D7B3BB1, 0xE73DE7DE, 0x92BEC979, 0xCCA6C0B2, 0x304A0979, 0x85AA43D4,
                             0x783125BB, 0x6CA8EAA2, 0xE407EAC6, 0x4B5CFC3E, 0x9FBF8C76, 0x15CA20BE,
                             0xF2CA9FD3, 0x959BD756};
    static const unsigned char zeros[sizeof(lanes)];
    uint32_t sum = block;

    lanes[CHECKSUM_AT / 4] ^= pfs_get16(page + CHECKSUM_AT); /* so that it counts as zero */
    for (size_t at = 0; at < PFS_REDO_PAGE; at += sizeof(lanes))
        mix(lanes, page + at);
    mix(lanes, zeros);
    mix(lanes, zeros);
    for (unsigned i = 0; i < LANES; i++)
        sum ^= lanes[i];
    return (uint16_t)(sum % UINT16_MAX + 1);
}

void pfs_data_page_set_checksum(unsigned char *page, uint32_t block)
{
    if (!pfs_data_page_is_new(page))
        pfs_put16(page + CHECKSUM_AT, checksum_of(page, block));
}

bool pfs_data_page_checksum_ok(const unsigned char *page, uint32_t block)
{
    return pfs_data_page_is_new(page) || pfs_get16(page + CHECKSUM_AT) == checksum_of(page, block);
}

/* The map has three levels, in depth-first order: the root, a parent, its leaves, a parent... */
uint32_t pfs_space_leaf_of(uint32_t block)
{
    const uint32_t nth = block / PFS_SPACE_BLOCKS;

    return 2 + nth + nth / PFS_SPACE_BLOCKS;
}

uint32_t pfs_space_first_of(uint32_t leaf)
{
    return (leaf - 2 - (leaf - 2) / (PFS_SPACE_BLOCKS + 1)) * PFS_SPACE_BLOCKS;
}

void pfs_space_set_full(unsigned char *leaf, uint32_t block)
{
    unsigned char *nodes = leaf + NODES_AT;
    size_t node = INNER_NODES + block % PFS_SPACE_BLOCKS;

    nodes[node] = 0;
    while (node > 0) {
        const size_t left = (node - 1) | 1;
        const bool has_right = left + 1 < INNER_NODES + PFS_SPACE_BLOCKS;

        node = left / 2;
        nodes[node] = (unsigned char)pfs_max64(nodes[left], has_right ? nodes[left + 1] : 0);
    }
}
