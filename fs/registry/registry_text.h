/* The list of the volumes below a prefix (registry.h), as it is stored. Sealed JSON with the magic
 * "pagefs-registry":
 *
 *     sequence              grows with each replacement
 *     change          hex   random, so that no two writers put the same bytes
 *     volumes               array, by name and then created_ns:
 *         name, uuid
 *         state             "creating", "live", "deleted" or "purging"
 *         later             true: its place is NAME.UUID; otherwise omitted
 *         page_size
 *         created_ns
 *         deleted_ns, purge_ns    only if it is deleted or purging
 *
 * One object has all volumes, so that listing them takes one request, and a change can check that
 * a name is free in the same step. */
#ifndef PFS_REGISTRY_REGISTRY_TEXT_H
#define PFS_REGISTRY_REGISTRY_TEXT_H

#include "fs/registry/registry.h"

#define PFS_REGISTRY_MAGIC "pagefs-registry"

struct pfs_volume_list {
    uint64_t sequence;
    unsigned n;
    struct pfs_registry_entry *entries; /* heap */
};

/* Encode the list as text, which the caller frees. Errors: PFS_ENOMEM. */
int pfs_volume_list_text(const struct pfs_volume_list *list, uint64_t change, char **text,
                         size_t *len) PFS_MUST_USE;
/* Decode a list, and check that its entries are unique (rule 1 of registry.h). `name` is for
 * messages. The caller frees out->entries after success. Errors: PFS_ECORRUPT, PFS_EVERSION,
 * PFS_ENOMEM. */
int pfs_volume_list_parse(const char *name, const void *text, size_t len,
                          struct pfs_volume_list *out) PFS_MUST_USE;

/* Insert an entry at its sorted position. The array must have capacity for it. */
void pfs_volume_list_insert(struct pfs_volume_list *list, const struct pfs_registry_entry *entry);
/* Remove `entry`, which points into the list. */
void pfs_volume_list_remove(struct pfs_volume_list *list, struct pfs_registry_entry *entry);

/* Find an entry, as pfs_registry_by_uuid() and pfs_registry_by_name() do. pfs_volume_list_at()
 * finds the volume that is stored at PREFIX/NAME. All return NULL if there is none. */
struct pfs_registry_entry *pfs_volume_list_by_uuid(const struct pfs_volume_list *list,
                                                   const uint8_t uuid[16]);
struct pfs_registry_entry *pfs_volume_list_by_name(const struct pfs_volume_list *list,
                                                   const char *name);
struct pfs_registry_entry *pfs_volume_list_at(const struct pfs_volume_list *list, const char *name);

#endif
