/* Finds a cluster's roles without logging in, by reading the file of the table pg_authid. Numbers
 * are in the machine's byte order. The fields used, by byte offset:
 *
 *     global/pg_filenode.map   8: pairs of u32, a table's oid and the name of its file
 *     a page                  12: u16, the end of its line pointers; 24: the pointers, a u32 each
 *     a row                    4: u32, the transaction that has deleted it; 20: u16, flags;
 *                             22: u8, where its columns begin
 *     its columns                 u32 oid (before Postgres 12: in front of them), the name in 64
 *                                 bytes, then a byte each: rolsuper, three others, rolcanlogin */
#include "pg/cluster/roles.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/path.h"
#include "pg/cluster/owner.h"

#define AUTHID_OID 1260
#define PAGE_BYTES 8192
#define NAME_BYTES 64
#define ROW_HEADER 23
#define CAN_LOGIN  (NAME_BYTES + 4)

/* Flags of a row. */
#define ONLY_LOCKED    0x0080
#define INSERT_STATE   0x0300
#define INSERT_ABORTED 0x0200
#define NOT_DELETED    0x0800

struct choice {
    const struct pfs_pg_cluster *cluster;
    bool superuser;
    struct pfs_pg_role role;
    uint32_t rank; /* of that role; the lowest wins */
};

static uint32_t u32_at(const unsigned char *at)
{
    uint32_t value;

    memcpy(&value, at, sizeof(value));
    return value;
}

static unsigned u16_at(const unsigned char *at)
{
    uint16_t value;

    memcpy(&value, at, sizeof(value));
    return value;
}

static bool is_current(const unsigned char *row)
{
    const unsigned flags = u16_at(row + 20);

    return (flags & INSERT_STATE) != INSERT_ABORTED &&
           (u32_at(row + 4) == 0 || (flags & (NOT_DELETED | ONLY_LOCKED)));
}

static void consider_row(struct choice *ch, const unsigned char *row, unsigned len)
{
    const unsigned name_at = row[22] + (atoi(ch->cluster->version) >= 12 ? 4U : 0U);
    const char *name = (const char *)row + name_at;
    uint32_t rank;
    bool is_owner;

    if (name_at < ROW_HEADER || name_at + CAN_LOGIN >= len || !is_current(row) ||
        name[NAME_BYTES - 1] || !name[CAN_LOGIN])
        return;
    is_owner = strcmp(name, ch->cluster->user) == 0;
    rank = is_owner ? 0 : u32_at(row + name_at - 4);
    if (rank < ch->rank && (name[NAME_BYTES] || (is_owner && !ch->superuser))) {
        ch->rank = rank;
        memcpy(ch->role.name, name, NAME_BYTES);
    }
}

static void consider_page(struct choice *ch, const unsigned char *page)
{
    for (unsigned at = 24; at + 4 <= u16_at(page + 12) && at + 4 <= PAGE_BYTES; at += 4) {
        const uint32_t pointer = u32_at(page + at);
        const unsigned offset = pointer & 0x7fff, len = pointer >> 17;
        const bool is_used = (pointer >> 15 & 3) == 1;

        if (is_used && len >= ROW_HEADER && offset + len <= PAGE_BYTES)
            consider_row(ch, page + offset, len);
    }
}

/* VACUUM FULL gives the table another file. */
static uint32_t file_number(const char *global)
{
    uint32_t pair[2], number = AUTHID_OID;
    FILE *f;

    if (pfs_pg_read_as_owner(global, "pg_filenode.map", &f))
        return number;
    for (unsigned i = 0; i <= 64 && fread(pair, sizeof(pair), 1, f) == 1; i++)
        if (pair[0] == AUTHID_OID && pair[1])
            number = pair[1];
    fclose(f);
    return number;
}

struct pfs_pg_role pfs_pg_role_choose(const struct pfs_pg_cluster *c, bool superuser)
{
    const struct pfs_path global = pfs_path("%s/global", c->data);
    struct choice ch = {.cluster = c, .superuser = superuser, .rank = UINT32_MAX};
    unsigned char page[PAGE_BYTES];
    FILE *f;
    bool found;

    snprintf(ch.role.name, sizeof(ch.role.name), "%s", c->user);
    pfs_pg_owner_begin(c);
    found =
        *c->data && !pfs_pg_read_as_owner(global.s, pfs_path("%u", file_number(global.s)).s, &f);
    pfs_pg_owner_end();
    if (!found)
        return ch.role;
    while (ch.rank > 0 && fread(page, sizeof(page), 1, f) == 1)
        consider_page(&ch, page);
    fclose(f);
    return ch.role;
}
