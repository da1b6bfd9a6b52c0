/* A set of transactions, stored as runs of consecutive xids. A zeroed struct is an empty set. */
#ifndef PFS_FS_POSTGRES_WAL_XID_SET_H
#define PFS_FS_POSTGRES_WAL_XID_SET_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_xid_set {
    size_t n;
    struct pfs_xid_run {
        uint64_t first, last; /* with their epoch */
    } * runs;
};

/* Add transactions, in any order. Errors: PFS_ENOMEM. */
int pfs_xid_set_add(struct pfs_xid_set *s, uint64_t first, uint64_t last) PFS_MUST_USE;
/* Add [[first, last], ...], and sort the set. Numbers without an epoch get that of `near`.
 * Errors: PFS_EINVAL `runs` isn't such a list; PFS_ENOMEM. */
int pfs_xid_set_add_json(struct pfs_xid_set *s, const json_t *runs, uint64_t near) PFS_MUST_USE;
/* The set as [[first, last], ...]. Ownership: the caller's. */
json_t *pfs_xid_set_json(const struct pfs_xid_set *s);
/* A sorted set as compact text, which pfs_xid_set_add_json() also reads. "+N" adds the xid N above
 * the previous one, and "-N" the next N xids: "+7421+2-3" is 7421, and 7423 to 7426. NULL: out of
 * memory. */
json_t *pfs_xid_set_text(const struct pfs_xid_set *s);
/* Add what a user has typed, "7421,7423" or the form of pfs_xid_set_text(), and sort the set.
 * Errors: PFS_EINVAL; PFS_ENOMEM. */
int pfs_xid_set_parse(struct pfs_xid_set *s, const char *text) PFS_MUST_USE;
/* Add another set, and sort this one. Errors: PFS_ENOMEM. */
int pfs_xid_set_add_all(struct pfs_xid_set *s, const struct pfs_xid_set *more) PFS_MUST_USE;
/* Remove the xids in `unwanted` from `s`. Both sets must be sorted. Errors: PFS_ENOMEM; `s` is then
 * unchanged. */
int pfs_xid_set_remove(struct pfs_xid_set *s, const struct pfs_xid_set *unwanted) PFS_MUST_USE;
/* Sort and join the runs. */
void pfs_xid_set_sort(struct pfs_xid_set *s);
/* Whether a sorted set has this transaction. */
bool pfs_xid_set_has(const struct pfs_xid_set *s, uint32_t xid);
/* The number of transactions in a sorted set. */
uint64_t pfs_xid_set_count(const struct pfs_xid_set *s);
/* Free the set's memory, and leave it empty. */
void pfs_xid_set_release(struct pfs_xid_set *s);

#endif
