/* Maps the names of directory entries and extended attributes to keys. Private to fs/tree.
 *
 * A name hashes to a group of four slots, and gets the first free one; the slot's number is the
 * field `b` of the name's key (wal/key.h). Two names share a group with a probability of 2^-61, so
 * nearly always one get finds a name or shows that it doesn't exist. A slot is emptied only if the
 * next one is empty; otherwise a placeholder (child 0, no name) keeps the chain intact.
 *
 *   value of an entry:      child u64 | type u8 (mode >> 12) | name
 *   value of an attribute:  name length u8 | name | value */
#ifndef PFS_TREE_NAME_H
#define PFS_TREE_NAME_H

#include "base/buf.h"
#include "fs/tree/inode.h"

#define PFS_SLOTS        4
#define PFS_COOKIE_MIN   16 /* readdir positions below this are for "." and ".." */
#define PFS_DENTRY_FIXED 9
#define PFS_DENTRY_MAX   (PFS_DENTRY_FIXED + PFS_NAME_MAX)

struct pfs_dentry {
    uint64_t child; /* 0: a placeholder */
    uint8_t type;   /* mode >> 12 */
    uint8_t name_len;
    const char *name; /* not terminated; borrowed from the value */
};

/* Decode the value of a directory entry. Errors: PFS_ECORRUPT. */
int pfs_dentry_decode(const void *data, size_t len, struct pfs_dentry *out) PFS_MUST_USE;

/* The slot of a name, or a free slot for it. */
struct pfs_name_slot {
    struct pfs_key key;
    uint64_t child;
    uint8_t type;
};

/* Look up `name` in the directory `parent`, as of `lsn`. Errors: PFS_ENOENT the name doesn't
 * exist. */
int pfs_dentry_find(struct pfs_tree *tree, uint64_t parent, const char *name, pfs_lsn lsn,
                    struct pfs_name_slot *out) PFS_MUST_USE;
/* Find a free slot for a new name. Errors: PFS_EEXIST the name exists (at *out); PFS_ENOSPC all
 * four slots are taken. */
int pfs_dentry_free_slot(struct pfs_tree *tree, uint64_t parent, const char *name,
                         struct pfs_name_slot *out) PFS_MUST_USE;

/* The journal entry that stores a name in a slot. bytes (PFS_DENTRY_MAX) must outlive it. */
struct pfs_entry pfs_dentry_put_entry(const struct pfs_key *key, const char *name, uint64_t child,
                                      uint32_t mode, unsigned char *bytes);
/* The journal entry that empties the slot of a directory entry or an attribute. */
int pfs_slot_clear_entry(struct pfs_tree *tree, const struct pfs_key *key, unsigned char *bytes,
                         struct pfs_entry *out) PFS_MUST_USE;

/* Change a journal entry so that it turns its slot into a placeholder. */
void pfs_slot_placeholder(struct pfs_entry *entry, unsigned char *bytes);
bool pfs_slot_same_group(const struct pfs_key *x, const struct pfs_key *y);

/* Validate a file name. Errors: PFS_ENAMETOOLONG; PFS_EINVAL the name is empty or has a slash. */
int pfs_name_check(const char *name) PFS_MUST_USE;

/* The first slot of a name's group. */
uint64_t pfs_name_slot(uint64_t name_seed, const char *name, size_t len);

#endif
