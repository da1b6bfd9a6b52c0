/* The registry lists the volumes below a prefix, which is the URL of a store or a directory.
 *
 *     PREFIX/.registry/volumes   the list of volumes (registry_text.h), replaced by
 *                                compare-and-swap, so any number of processes may change it
 *     PREFIX/.registry/deleted/  a mark for each deleted volume (registry_deletion.c)
 *     PREFIX/.registry/keyring   if the store's options name a key. Each volume has its own ring
 *     PREFIX/NAME/               an ordinary volume
 *     PREFIX/NAME/purged         the tombstone of a purged volume
 *     PREFIX/NAME.UUID/          a later volume of that name
 *
 * A volume's *place* is its location, PREFIX/NAME or PREFIX/NAME.UUID. Each struct pfs_registry
 * caches the list in memory; this cache is called "the copy".
 *
 * A volume goes through these states. Any process can complete what another has begun.
 *
 *     creating ──▶ live ◀──▶ deleted ──▶ purging ──▶ (no entry)
 *
 * Rules:
 *  1. No two entries have the same uuid or place. Only one entry per name is creating or live.
 *  2. Files are created only for an existing entry, and removed only for an entry that is purging.
 *  3. A place is never reused, since a removal may take effect at any later time (objstore.h).
 *     So even a late purge can't affect another volume. A purge also skips subdirectories that
 *     aren't part of a volume's layout, since other volumes may be stored there.
 *  4. A purge begins only when it is due by the clocks of both this machine and the store.
 *  5. A missing list is rebuilt, in one step, from the copy and from what is stored below the
 *     prefix. So no process ever reads a partly rebuilt list.
 *  6. A list that is older than the copy gets the copy's live volumes back (registry_rollback.c).
 *
 * Functions that read the copy send no request.
 * Errors of all others, besides those named: those of the store; PFS_ECORRUPT, PFS_EVERSION.
 * Threads: any. Waits for the store end when the thread is canceled (base/cancel.h). */
#ifndef PFS_REGISTRY_REGISTRY_H
#define PFS_REGISTRY_REGISTRY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/path.h"
#include "base/uuid.h"
#include "consensus/members.h"
#include "fs/layout/binding.h"
#include "objstore/objstore.h"

#define PFS_VOLUME_NAME_MAX 63
#define PFS_REGISTRY_MAX    10000                 /* entries */
#define PFS_REGISTRY_NEVER  ((uint64_t)INT64_MAX) /* a value of `purge_ns`: never purge */

enum pfs_registry_state {
    PFS_REGISTRY_CREATING,
    PFS_REGISTRY_LIVE, /* only these may be opened */
    PFS_REGISTRY_DELETED,
    PFS_REGISTRY_PURGING,
};

struct pfs_registry_entry {
    char name[PFS_VOLUME_NAME_MAX + 1];
    uint8_t uuid[16];
    enum pfs_registry_state state;
    bool is_later; /* its place is NAME.UUID */
    uint32_t page_size;
    uint64_t created_ns;           /* wall clock, like the next two */
    uint64_t deleted_ns, purge_ns; /* if it is deleted: since when, and when it will be purged */
};

struct pfs_registry;

const char *pfs_registry_state_name(enum pfs_registry_state state); /* "live" */

/* Check a volume's name: letters, digits and ._-, beginning with a letter or digit, and not ending
 * with a UUID, or being one without its dashes. Errors: PFS_EINVAL. */
int pfs_volume_name_check(const char *name) PFS_MUST_USE;

/* Open the registry and read the list, or create it. options: of the store, or NULL.
 * problems: borrowed, or NULL. Errors: PFS_EEXIST the prefix is itself a volume; those of
 * pfs_objstore_open(). */
int pfs_registry_open(const char *prefix, const char *options, struct pfs_problems *problems,
                      struct pfs_registry **out) PFS_MUST_USE;
void pfs_registry_close(struct pfs_registry *r); /* r may be NULL */

/* Whether a store has a list of volumes. False also if that can't be found out. */
bool pfs_registry_is_at(const char *url, const char *options);

/* The object store at PREFIX/.registry, borrowed. Other modules may store objects in subdirectories
 * of it. */
struct pfs_objstore *pfs_registry_store(struct pfs_registry *r);
/* The prefix's URL or directory, borrowed. */
const char *pfs_registry_prefix(const struct pfs_registry *r);
/* Where a volume is: its directory, or its URL if the prefix is one. */
struct pfs_path pfs_registry_place(const struct pfs_registry *r,
                                   const struct pfs_registry_entry *entry);

/* Find out whether a volume was purged at the entry's place, which then is never used again. */
int pfs_registry_has_tombstone(const struct pfs_registry *r, const struct pfs_registry_entry *entry,
                               bool *out) PFS_MUST_USE;

/* Prepare a volume's place to receive a backup: create its directory and its key ring, if it needs
 * them. */
int pfs_registry_make_place(const struct pfs_registry *r,
                            const struct pfs_registry_entry *entry) PFS_MUST_USE;

/* Bring the copy up to date: on return it has all changes that were complete before the call. One
 * request if nothing has changed. */
int pfs_registry_refresh(struct pfs_registry *r) PFS_MUST_USE;
/* The number of the copy's version, which grows with each change. */
uint64_t pfs_registry_sequence(struct pfs_registry *r);
/* All entries of the copy, sorted by name and then by creation time. The caller frees *out. Errors:
 * PFS_ENOMEM. */
int pfs_registry_list(struct pfs_registry *r, struct pfs_registry_entry **out,
                      unsigned *n) PFS_MUST_USE;
/* Find an entry in the copy, in any state. If several entries have the name, pfs_registry_by_name()
 * returns the one that is creating or live, or else the one that was deleted last. */
bool pfs_registry_by_uuid(struct pfs_registry *r, const uint8_t uuid[16],
                          struct pfs_registry_entry *out);
bool pfs_registry_by_name(struct pfs_registry *r, const char *name, struct pfs_registry_entry *out);

/* Add the volume that another command has created at PREFIX/NAME, unless the copy has that name or
 * place. Errors: PFS_ENOENT there is no volume; PFS_EEXIST the volume is a clone of a listed
 * volume. */
int pfs_registry_adopt(struct pfs_registry *r, const char *name) PFS_MUST_USE;
/* Adopt all unlisted volumes below the prefix, including those at NAME.UUID. Volumes that can't be
 * added are logged. If several new volumes have the same uuid, none of them is added. A volume
 * whose name is in doubt, or that has a deletion mark, is added as deleted, and is never purged. */
int pfs_registry_scan(struct pfs_registry *r) PFS_MUST_USE;

/* Create a volume, or complete its creation. *made is set if the volume didn't exist when the call
 * began. A `page_size` of 0 means the default, or the existing volume's page size. Errors:
 * PFS_EINVAL; PFS_EEXIST it exists with another page size; PFS_ENOSPC the list is full. */
int pfs_registry_create(struct pfs_registry *r, const char *name, uint32_t page_size,
                        struct pfs_registry_entry *out, bool *made) PFS_MUST_USE;

/* Complete the creation of an entry. Errors: PFS_EEXIST something else has taken its place, so the
 * entry was removed. */
int pfs_registry_complete(struct pfs_registry *r, struct pfs_registry_entry *entry) PFS_MUST_USE;

/* Whether the journals that a volume's files refer to belong to that volume (binding.h). */
enum pfs_journal_claim {
    PFS_JOURNALS_UNKNOWN, /* it can't be found out */
    /* No place is recorded: an older program wrote the root, or the volume is in a directory. */
    PFS_JOURNALS_UNBOUND,
    PFS_JOURNALS_OWN,
    /* The volume is a copy, so struct pfs_registry_facts lists no safekeepers. */
    PFS_JOURNALS_FOREIGN,
};

struct pfs_registry_facts {
    uint64_t retention_ns; /* the longest of the volume and its branches */
    struct pfs_members safekeepers;
    uint8_t journals[16]; /* the uuid of its journals on the safekeepers */
    enum pfs_journal_claim claim;
    bool has_root;
    /* The root object's field `vouched`: the root sequence that the safekeepers are told
     * (root.h). */
    uint64_t vouched;
    /* The place to which the volume's journals belong, from its root object. */
    struct pfs_binding binding;
    char mount[512]; /* describes a mount that writes it without a pageserver; or "" */
};
/* Read a volume's facts from its files, without opening the volume. After an error, *out has the
 * defaults, or the values from the root object. */
int pfs_registry_inspect(struct pfs_registry *r, const struct pfs_registry_entry *entry,
                         struct pfs_registry_facts *out) PFS_MUST_USE;

/* Mark a volume deleted until purge_ns, unless it is deleted already. Errors: PFS_ENOENT. */
int pfs_registry_delete(struct pfs_registry *r, const uint8_t uuid[16], uint64_t purge_ns,
                        struct pfs_registry_entry *out) PFS_MUST_USE;
/* Move a deleted volume's purge to the earlier time purge_ns, and update *entry. Errors: PFS_EBUSY
 * the volume was undeleted meanwhile. */
int pfs_registry_advance_purge(struct pfs_registry *r, struct pfs_registry_entry *entry,
                               uint64_t purge_ns) PFS_MUST_USE;
/* Make a deleted volume live again. Errors: PFS_ENOENT also if it is purging; PFS_EEXIST its name
 * is taken. */
int pfs_registry_undelete(struct pfs_registry *r, const uint8_t uuid[16],
                          struct pfs_registry_entry *out) PFS_MUST_USE;

/* Purge a deleted volume if that is due at now_ns, or resume its purge. `forget` removes what the
 * volume has elsewhere. It is called once the purge is irreversible, and the catalog is kept until
 * `forget` has succeeded. Errors: PFS_EAGAIN the purge isn't due; those of `forget`. */
typedef int pfs_registry_forget_fn(void *ctx, const struct pfs_registry_entry *entry);
int pfs_registry_purge(struct pfs_registry *r, const uint8_t uuid[16], uint64_t now_ns,
                       pfs_registry_forget_fn *forget, void *ctx) PFS_MUST_USE;
/* Whether the URL is a place below the prefix at which this volume was purged. False also if that
 * can't be determined. */
bool pfs_registry_was_purged(struct pfs_registry *r, const char *url, const uint8_t uuid[16]);

#endif
