/* The catalog of a volume: its branches and snapshots, their names, where each branch was forked
 * from its parent, and how much history is kept. It is one file (VOLUME/refs, catalog_file.h), so
 * creating, renaming, resetting and deleting are atomic, whatever the size of the data.
 *
 * A catalog that is in use is immutable: a change alters a private copy, the *draft*
 * (pfs_volume_edit()), writes it, and then makes it the current catalog. Only the differences are
 * written and sent (catalog_change.h).
 *
 * Invariants, checked after reading and before writing:
 * - ids are unique and never used again (next_id only grows); names are unique among branches and
 *   snapshots together, so that a name is never ambiguous;
 * - no two branches have the same slot (wal/branch_id.h);
 * - a parent's id is smaller than its child's, and the parent exists: a branch that is deleted
 *   while it has children stays without a name until the last of them is deleted;
 * - start >= fork: LSNs go on growing from parent to child;
 * - a branch is replicated only if the volume has safekeepers, which it then keeps having. */
#ifndef PFS_FS_VOLUME_CATALOG_CATALOG_H
#define PFS_FS_VOLUME_CATALOG_CATALOG_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/io.h"
#include "consensus/members.h"
#include "fs/tree/cut.h"
#include "fs/volume/catalog/archive_record.h"
#include "fs/volume/catalog/branch_role.h"
#include "fs/volume/catalog/purpose.h"
#include "fs/volume/grants.h"
#include "fs/volume/volume_settings.h"
#include "wal/branch_id.h"
#include "wal/lsn.h"

#define PFS_REF_NAME_MAX         255   /* bytes of a branch's or snapshot's name */
#define PFS_BRANCHES_MAX         65536 /* per volume, at any time */
#define PFS_SNAPSHOTS_MAX        65536
#define PFS_HOLD_NAME_MAX        63
#define PFS_HOLDS_MAX            16
#define PFS_PAUSES_MAX           16
#define PFS_RETENTION_NS_DEFAULT (UINT64_C(7) * 86400 * 1000000000)

/* The options that the user has given to `pagefs pg keep-warm`. When the branch's name passes to
 * another branch, so do these options. */
struct pfs_warm_setting {
    char pgdata[64];      /* the cluster, as "/data"; "": never requested */
    uint64_t limit_bytes; /* 0: it was turned off */
};

struct pfs_branch_ref {
    uint32_t id;
    char name[PFS_REF_NAME_MAX + 1]; /* "": deleted, but it still has children */
    uint64_t created_ns;             /* wall clock */
    uint32_t parent;                 /* id; 0: it has no parent */
    pfs_lsn fork;                    /* the parent is visible up to here; 0 without a parent */
    struct pfs_cut cut;              /* the cut of the state at the fork, if any */
    /* The LSN at which the branch's own journal begins; always the first byte of a segment. */
    pfs_lsn start;
    uint64_t first_ino; /* its own inode numbers begin here */
    bool made;          /* its directory was created: it has been opened once */
    /* The branch has replaced its parent (promote, restore). The parent may then be deleted; the
     * data that is still needed from the parent stays. */
    bool succeeds;
    /* Its journal was started on the safekeepers, which are authoritative from now on. */
    bool replicated;
    /* The branch was forked from a snapshot or a past state, or is a copy of a branch that was. */
    bool of_past;
    bool protect;          /* refuse to delete, reset or restore it */
    uint64_t expires_ns;   /* wall clock time of its automatic deletion; 0: never */
    uint64_t retention_ns; /* its own retention; both 0: use the volume's */
    uint64_t retention_bytes;
    /* The branch's name refers to an older state than before, and its Postgres clusters aren't
     * prepared for that yet (fs/postgres/timeline.h). */
    bool rewound;
    /* With `rewound`: id of the branch that had the newer states; may be deleted. */
    uint32_t before;
    uint32_t timeline; /* the latest Postgres timeline used in these states; or 0 */
    /* If a fail-over gave this branch its name: the id of the branch that had the name before (may
     * be deleted), and the time of the fail-over. Earlier points in time under this name are found
     * in that branch. 0: there was no fail-over. */
    uint32_t replaced;
    uint64_t replaced_ns;
    /* The id of the branch (may be deleted) to which the parent's name has passed since the fork.
     * 0: the name hasn't moved. */
    uint32_t upstream;

    enum pfs_purpose purpose;
    enum pfs_named_role role; /* see pfs_catalog_role() */
    /* If a name was passed from branch to branch: the id of the first branch that had it. 0: this
     * branch is the first. */
    uint32_t line;
    struct pfs_warm_setting warm;
    uint32_t port; /* the port that `pagefs pg start` has chosen for this name; 0: none */

    /* The user who created the branch under a grant; "": the volume's owner. */
    char owner[PFS_USER_NAME_MAX + 1];
    uint64_t quota_bytes; /* 0: the volume's branch_quota_bytes */
    bool over_quota;      /* over its own quota or the volume's: writes are refused */
    bool quota_trims;     /* near the quota, history is deleted before its retention ends */
    bool quota_waits;     /* with over_quota: space is being freed, and writes are only delayed */
    /* Limit on the size of its live files (fs/tree/capacity.h); 0: no limit. */
    uint64_t capacity_bytes;
    struct pfs_archive_record archived; /* see pfs_branch_archive_record() */
};

struct pfs_snapshot_ref {
    char name[PFS_REF_NAME_MAX + 1];
    uint32_t branch; /* id */
    pfs_lsn lsn;
    struct pfs_cut cut;
    uint64_t created_ns;
    uint64_t expires_ns;
    unsigned n_holds; /* if there are any, it can't be deleted */
    char holds[PFS_HOLDS_MAX][PFS_HOLD_NAME_MAX + 1];
};

/* When the volume was in use, by the wall clock (fs/volume/retention/volume_clock.c). */
struct pfs_clock_record {
    uint64_t open_ns; /* it was open at this time; 0: not recorded */
    unsigned n_pauses;
    struct pfs_pause { /* a time that doesn't count for retention and expiry */
        uint64_t from_ns, to_ns;
    } pauses[PFS_PAUSES_MAX]; /* the latest ones, oldest first */
};

/* Unused elements at both ends of an array. */
struct pfs_catalog_slack {
    unsigned before, after;
};

struct pfs_catalog {
    /* The head: the volume-wide fields, which each stored change contains in full. */
    uint64_t generation; /* incremented by each change */
    uint32_t next_id;
    uint32_t default_branch; /* used by mkdir branches/x and by a bare @-5min: main */
#define PFS_SETTING_FIELD(type, field, name, unit, help) type field;
    PFS_VOLUME_SETTINGS(PFS_SETTING_FIELD)
    /* Wall clock, to within an hour: when history was last given up for space; 0: never. */
    uint64_t trimmed_ns;
    struct pfs_members safekeepers; /* of a replicated volume; otherwise n is 0 */
    /* While the branches move to other safekeepers: the new set. Otherwise n is 0. */
    struct pfs_members next_safekeepers;
    /* The incarnation of the journals on the safekeepers (fs/layout/binding.h); 0 without
     * safekeepers. */
    uint32_t incarnation;
    struct pfs_grants grants;
    struct pfs_clock_record clock;
    /* An old release has made the volume, and no owner has migrated it (migrate/fs/volume). */
    bool needs_migration;

    /* The entries. */
    unsigned n_branches, n_snapshots;
    struct pfs_branch_ref *branches;    /* sorted by id */
    struct pfs_snapshot_ref *snapshots; /* sorted by name */
    struct pfs_catalog_slack branch_slack, snapshot_slack;
    /* An open volume's catalog has an index (catalog_index.c). NULL: queries scan all entries. */
    struct pfs_catalog_index *index;
};

/* Create the first catalog of a volume, with one branch "main", id 1. Ownership: the caller
 * releases it. */
int pfs_catalog_init(struct pfs_catalog *c, uint64_t now_ns) PFS_MUST_USE;
int pfs_catalog_copy(const struct pfs_catalog *from, struct pfs_catalog *to) PFS_MUST_USE;
void pfs_catalog_release(struct pfs_catalog *c);
/* Convert a catalog into that of a volume without safekeepers. The catalog must not be in use. */
void pfs_catalog_drop_safekeepers(struct pfs_catalog *c);
/* Mark all branches that have a name as rewound. Afterwards none of them has the purpose
 * PFS_FOR_FOLLOWER. */
void pfs_catalog_rewind_all(struct pfs_catalog *c);
/* The same, but with `spares_production` only for the other branches, and for followers. */
void pfs_catalog_rewind(struct pfs_catalog *c, bool spares_production);
/* Whether a branch is the default one, or protected. */
bool pfs_catalog_is_production(const struct pfs_catalog *c, const struct pfs_branch_ref *ref);

/* Read or replace VOLUME/refs. Reading: PFS_ENOENT, PFS_ECORRUPT, PFS_EVERSION. Writing asserts the
 * invariants, and is durable on return; after an error it isn't known which catalog is on disk. */
int pfs_catalog_read(struct pfs_io *io, struct pfs_catalog *c) PFS_MUST_USE;
int pfs_catalog_write(struct pfs_io *io, const struct pfs_catalog *c) PFS_MUST_USE;
/* Encode the whole catalog as a text, which the caller frees. pfs_catalog_parse() decodes such a
 * text, and applies any changes that follow it. */
int pfs_catalog_text(const struct pfs_catalog *c, char **text_out, size_t *len_out) PFS_MUST_USE;
/* Encode or decode only the fields that say where the journals are: the safekeepers and the
 * incarnation. Errors: PFS_ENOMEM; PFS_ECORRUPT. */
int pfs_catalog_journals_to_json(const struct pfs_catalog *c, json_t *doc) PFS_MUST_USE;
int pfs_catalog_journals_from_json(const json_t *doc, struct pfs_catalog *c) PFS_MUST_USE;
int pfs_catalog_parse(const void *text, size_t len, struct pfs_catalog *c) PFS_MUST_USE;
/* Replace VOLUME/refs by an encoded catalog (see pfs_catalog_text()). */
int pfs_catalog_write_text(struct pfs_io *io, const char *text, size_t len) PFS_MUST_USE;

/* Find by id (including nameless branches) or by name; NULL if there is none. Borrowed from c. */
const struct pfs_branch_ref *pfs_catalog_branch(const struct pfs_catalog *c, uint32_t id);
const struct pfs_branch_ref *pfs_catalog_find_branch(const struct pfs_catalog *c, const char *name);
const struct pfs_snapshot_ref *pfs_catalog_find_snapshot(const struct pfs_catalog *c,
                                                         const char *name);

/* Like pfs_catalog_find_branch() and pfs_catalog_find_snapshot(), but an unknown name gives
 * PFS_ENOENT, and a message with the existing names and the most similar one. */
int pfs_catalog_get_branch(const struct pfs_catalog *c, const char *name,
                           const struct pfs_branch_ref **out) PFS_MUST_USE;
int pfs_catalog_get_snapshot(const struct pfs_catalog *c, const char *name,
                             const struct pfs_snapshot_ref **out) PFS_MUST_USE;
/* pfs_catalog_no_name() fails with PFS_ENOENT, and a message that lists the existing names of these
 * `kinds` and the one most similar to `name`. */
enum pfs_ref_kind { PFS_REF_BRANCH = 1, PFS_REF_SNAPSHOT = 2, PFS_REF_ANY = 3 };
int pfs_catalog_no_name(const struct pfs_catalog *c, unsigned kinds, const char *name);

/* The branch that has replaced this one by a fail-over, or NULL. */
const struct pfs_branch_ref *pfs_catalog_successor(const struct pfs_catalog *c, uint32_t id);
/* Follow the chain of branches that `ref` has replaced, and return the earliest; `ref` itself if it
 * has replaced none. */
const struct pfs_branch_ref *pfs_catalog_first_predecessor(const struct pfs_catalog *c,
                                                           const struct pfs_branch_ref *ref);
/* The id of the branch that users know as this one's parent, and to which it is reset by default.
 * A restore, promotion or fail-over of either of the two doesn't change that relation, although it
 * gives the name to another branch. 0: there is none. */
uint32_t pfs_catalog_upstream(const struct pfs_catalog *c, const struct pfs_branch_ref *ref);

/* Find the branch that wrote the state which branch `id` has at *lsn. That is `id` itself or an
 * ancestor; for an ancestor, *lsn is lowered to the fork's LSN if it is higher. Returns 0 if there
 * is no such branch. */
uint32_t pfs_catalog_origin(const struct pfs_catalog *c, uint32_t id, pfs_lsn *lsn);
/* The last LSN in the common history of two states: branch `a` at `a_lsn`, and branch `b` at
 * `b_lsn`. 0: they have none. */
pfs_lsn pfs_catalog_common(const struct pfs_catalog *c, uint32_t a, pfs_lsn a_lsn, uint32_t b,
                           pfs_lsn b_lsn);
/* The last LSN of a branch to which a snapshot or a fork refers, and which therefore was durable;
 * 0: there is none. */
pfs_lsn pfs_catalog_reach(const struct pfs_catalog *c, uint32_t id);
/* Add a pin to the retention rule for each state of branch `id` to which a snapshot or a fork
 * refers. Errors: PFS_ENOMEM. */
struct pfs_retain;
int pfs_catalog_pin_states(const struct pfs_catalog *c, uint32_t id,
                           struct pfs_retain *rule) PFS_MUST_USE;
bool pfs_catalog_has_child(const struct pfs_catalog *c, uint32_t id);

/* What refers to a branch. */
struct pfs_branch_uses {
    unsigned children;
    unsigned forks; /* children that haven't replaced this branch (see `succeeds`) */
    /* Branches whose `upstream` is this branch, or a deleted branch with the same slot. */
    unsigned followers;
    unsigned snapshots;
};
struct pfs_branch_uses pfs_catalog_uses(const struct pfs_catalog *c, uint32_t id);

/* How many branches have a name or a property. */
struct pfs_catalog_counts {
    unsigned named, replicated, with_quota, over_quota, with_capacity;
    unsigned expiring; /* includes snapshots */
};
struct pfs_catalog_counts pfs_catalog_counts(const struct pfs_catalog *c);

/* Get an entry in order to alter it, except for a branch's id and a snapshot's name. NULL if there
 * is none. Entries of a draft must not be altered in any other way. */
struct pfs_branch_ref *pfs_catalog_edit_branch(struct pfs_catalog *c, uint32_t id);
struct pfs_snapshot_ref *pfs_catalog_edit_snapshot(struct pfs_catalog *c, const char *name);

/* Take the id for a new branch. Errors: PFS_ENOSPC all have been used. */
int pfs_catalog_take_id(struct pfs_catalog *c, uint32_t *out) PFS_MUST_USE;
/* Whether the catalog has ever allocated a wide id (wal/branch_id.h). */
bool pfs_catalog_has_wide_ids(const struct pfs_catalog *c);

/* Add a copy of ref; pointers to other entries become invalid. The name must be unused. Errors:
 * PFS_ENOMEM; PFS_ENOSPC there are too many. */
int pfs_catalog_add_branch(struct pfs_catalog *c, const struct pfs_branch_ref *ref) PFS_MUST_USE;
int pfs_catalog_add_snapshot(struct pfs_catalog *c,
                             const struct pfs_snapshot_ref *ref) PFS_MUST_USE;
void pfs_catalog_remove_branch(struct pfs_catalog *c, uint32_t id);
void pfs_catalog_remove_snapshot(struct pfs_catalog *c, const char *name);

/* Check a name for a branch or snapshot: 1 to 255 bytes of UTF-8 without '/', '@', ':' and control
 * characters, not beginning with '-' or '.', without blanks at either end. Errors: PFS_EINVAL; the
 * message says what is wrong; PFS_ENAMETOOLONG. */
int pfs_ref_name_check(const char *name) PFS_MUST_USE;
/* Like pfs_ref_name_check(), but for the tag of a hold on a snapshot, which has 1 to 63 bytes. */
int pfs_hold_name_check(const char *name) PFS_MUST_USE;

#endif
