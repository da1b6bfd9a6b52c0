/* Decodes and invalidates replication slots. A slot is the file pg_replslot/NAME/state, in the
 * machine's byte order:
 *
 *       0  u32  magic
 *       4  u32  CRC-32C of all that follows
 *       8  u32  version
 *      12  u32  length of all that follows
 *      80  u32  database; 0: a physical slot
 *      84  u32  0: persistent. Postgres removes any other slot when it starts
 *      96  u64  restart_lsn; 0 in an invalid slot
 *     104  u64  since Postgres 13, where it was invalidated; since 16 a u32 that says why
 *
 * A slot from before Postgres 13 can't be invalid, and later layouts are unknown. Postgres is made
 * to remove such slots instead. */
#include "fs/postgres/logical_slots.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/postgres/crc32c.h"
#include "fs/postgres/pgfiles.h"
#include "fs/tree/named_files.h"

#define MAGIC         0x1051CA1
#define CHECKED_FROM  8
#define HEADER_BYTES  16
#define LENGTH_OF_12  160
#define VERSION_OF_18 5
#define EPHEMERAL     1
#define WAL_REMOVED   1

struct state {
    uint32_t magic, crc, version, length;
    char name[64];
    uint32_t database, persistency, xmin, catalog_xmin;
    uint64_t restart_lsn;
    uint32_t invalidated;
    unsigned char rest[PFS_SLOT_STATE_BYTES - 108];
};
_Static_assert(offsetof(struct state, invalidated) == 104, "as in the file");

struct walk {
    struct pfs_tree *tree;
    pfs_renewed_cb *renewed; /* NULL: only list them */
    void *ctx;
    struct pfs_buf *names;
};

static uint32_t checksum(const struct state *s)
{
    return pfs_crc32c(0, (const char *)s + CHECKED_FROM, HEADER_BYTES - CHECKED_FROM + s->length);
}

bool pfs_slot_decode(const void *bytes, size_t len_bytes, struct pfs_slot *out)
{
    struct state s;

    *out = (struct pfs_slot){0};
    if (len_bytes < HEADER_BYTES + LENGTH_OF_12 || len_bytes > sizeof(s))
        return false;
    memcpy(&s, bytes, len_bytes);
    if (s.magic != MAGIC || s.length != len_bytes - HEADER_BYTES || s.crc != checksum(&s))
        return false;
    *out = (struct pfs_slot){s.persistency == 0, s.database != 0, s.restart_lsn};
    return true;
}

/* A damaged file must not get a new checksum: Postgres refuses to start with it. */
static bool is_valid_logical(const struct state *s, size_t len)
{
    struct pfs_slot slot;

    return pfs_slot_decode(s, len, &slot) && slot.logical && slot.persistent && slot.restart_lsn;
}

static int invalidate(struct pfs_tree *tree, uint64_t ino, struct state *s)
{
    struct pfs_handle *handle;
    int err = pfs_tree_open_file(tree, ino, O_WRONLY, &handle);

    if (err)
        return err;
    if (s->length > LENGTH_OF_12 && s->version <= VERSION_OF_18) {
        s->restart_lsn = 0;
        s->invalidated = WAL_REMOVED;
    } else {
        s->persistency = EPHEMERAL;
    }
    s->crc = checksum(s);
    err = pfs_file_write(tree, handle, s, HEADER_BYTES + s->length, 0, false);
    pfs_tree_release(tree, handle);
    return err;
}

static int add_once(struct pfs_buf *names, const char *name)
{
    for (size_t at = 0; at < names->len; at += strlen((char *)names->data + at) + 1)
        if (strcmp((char *)names->data + at, name) == 0)
            return 0;
    return pfs_buf_add(names, name, strlen(name) + 1);
}

static int visit_slot(const struct walk *w, uint64_t slots, const char *name)
{
    struct pfs_attr dir, file;
    struct state s;
    size_t len = sizeof(s);
    int err;

    if (name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_")]) /* such as NAME.tmp */
        return 0;
    err = pfs_named_find(w->tree, slots, name, &dir);
    if (err || !dir.ino)
        return err;
    err = pfs_named_read(w->tree, dir.ino, "state", &s, &len, &file);
    if (err || !is_valid_logical(&s, len))
        return err;
    if (w->renewed) {
        err = invalidate(w->tree, file.ino, &s);
        w->renewed(w->ctx, dir.ino, "state", file.ino);
    }
    return err ? pfs_context(err, "invalidating the slot %s", name) : add_once(w->names, name);
}

static int visit_cluster(void *ctx, uint64_t data)
{
    const struct walk *w = ctx;
    bool standby = false, sealed = false;
    struct pfs_attr slots;
    struct pfs_buf all;
    int err = pfs_named_find(w->tree, data, "pg_replslot", &slots);

    if (err || !slots.ino || !S_ISDIR(slots.mode) ||
        (err = pfs_named_has(w->tree, data, "standby.signal", &standby)) ||
        (err = pfs_named_has(w->tree, data, PFS_SEAL_NAME, &sealed)) || (standby && !sealed))
        return err;
    pfs_buf_init(&all, PFS_SLOT_NAMES_BYTES);
    err = pfs_named_list(w->tree, slots.ino, &all);
    for (size_t at = 0; at < all.len && !err; at += strlen((char *)all.data + at) + 1)
        err = visit_slot(w, slots.ino, (char *)all.data + at);
    pfs_buf_release(&all);
    return err;
}

int pfs_logical_slots_list(struct pfs_tree *tree, struct pfs_buf *names)
{
    return pfs_pgfiles_each_dir(tree, visit_cluster, &(struct walk){.tree = tree, .names = names});
}

int pfs_logical_slots_invalidate(struct pfs_tree *tree, pfs_renewed_cb *renewed, void *ctx,
                                 struct pfs_buf *names)
{
    return pfs_pgfiles_each_dir(tree, visit_cluster, &(struct walk){tree, renewed, ctx, names});
}
