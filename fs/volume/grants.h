/* Grants: what users and groups may do with the branches of a volume that isn't theirs. Grants are
 * stored in the volume's catalog by user or group name, since uids and gids differ between
 * machines. */
#ifndef PFS_VOLUME_GRANTS_H
#define PFS_VOLUME_GRANTS_H

#include <jansson.h>

#include "base/err.h"

#define PFS_USER_GRANTS_MAX 64
#define PFS_USER_NAME_MAX   63

enum pfs_granted {
    PFS_GRANT_LIST = 1,
    PFS_GRANT_CREATE = 2,
    PFS_GRANT_RESET = 4, /* RESET, DELETE and START apply to branches that the user has created */
    PFS_GRANT_DELETE = 8,
    PFS_GRANT_START = 16,
    PFS_GRANT_OTHERS = 32, /* extends those three rights to branches that others have created */
    PFS_GRANT_USUAL = PFS_GRANT_OTHERS - 1,
};

struct pfs_grants {
    unsigned n;
    struct pfs_user_grant {
        char who[PFS_USER_NAME_MAX + 1]; /* a user, or @group */
        unsigned rights;                 /* a bitmask of enum pfs_granted; never 0 */
    } at[PFS_USER_GRANTS_MAX];
};

struct pfs_granted_str {
    char s[64];
};

/* Convert rights from and to "list,create". Errors: PFS_EINVAL. */
int pfs_granted_parse(const char *text, unsigned *rights) PFS_MUST_USE;
struct pfs_granted_str pfs_granted_print(unsigned rights);

/* Grant the rights in `give`, and revoke those in `take`. Errors: PFS_EINVAL the name is invalid;
 * PFS_ENOSPC there are too many grants. */
int pfs_grants_change(struct pfs_grants *g, const char *who, unsigned give,
                      unsigned take) PFS_MUST_USE;

/* Convert grants to and from [{"who": "@dev", "rights": "list,create"}]. Encoding returns NULL if
 * out of memory. Decoding takes a NULL `list` as no grants. Errors: PFS_ECORRUPT. */
json_t *pfs_grants_json(const struct pfs_grants *g);
int pfs_grants_from_json(const json_t *list, struct pfs_grants *g) PFS_MUST_USE;

#endif
