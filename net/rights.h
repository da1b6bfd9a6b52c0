/* The access rights of a certificate's holder, given by URIs in its subjectAltName:
 *
 *     pagefs:safekeeper                 to be a safekeeper, which may fetch any branch from others
 *     pagefs:volume:VOLUME              everything with this volume: to be its owner
 *     pagefs:writer:VOLUME[:BRANCH]     like compute, and to manage the volume: its default branch,
 *                                       protection, snapshots, retention, quotas and grants
 *     pagefs:compute:VOLUME[:BRANCH]    to write all branches and make more, or to write only the
 *                                       one with this number
 *     pagefs:reader:VOLUME[:BRANCH]     to read them
 *
 * VOLUME is a UUID, or '*' for all. A certificate may have several. The owner is whoever leads the
 * volume's own journal, branch 0: a mount of the volume's files, or its pageserver. It declares
 * branches deleted, lets safekeepers drop journal, and changes the volume's safekeepers.
 *
 * A program ignores the kinds of URIs that are newer than itself, so it refuses a certificate that
 * has only such URIs. The first release knows only the first two kinds; compute is the newest. */
#ifndef PFS_NET_RIGHTS_H
#define PFS_NET_RIGHTS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

#define PFS_SAFEKEEPER_URI "pagefs:safekeeper"
#define PFS_GRANTS_MAX     16
#define PFS_ANY_BRANCH     UINT32_MAX
#define PFS_GRANT_URI      80

enum pfs_right {                   /* each right includes the lower ones */
                 PFS_MAY_READ = 1, /* the role reader */
                 PFS_MAY_WRITE,    /* compute */
                 PFS_MAY_MANAGE,   /* writer */
                 PFS_MAY_OWN,      /* owner */
};

struct pfs_grant {
    enum pfs_right right;
    bool all_volumes;
    uint8_t volume[16];
    uint32_t branch; /* 0: all, and the volume as a whole */
};

struct pfs_rights {
    bool safekeeper;
    unsigned n;
    struct pfs_grant grants[PFS_GRANTS_MAX];
};

/* Whether `rights` include `right` on a branch of the volume. Branch 0 means the volume as a whole,
 * and PFS_ANY_BRANCH means at least one of its branches. */
bool pfs_rights_allow(const struct pfs_rights *rights, enum pfs_right right,
                      const uint8_t volume[16], uint32_t branch);
/* Like pfs_rights_allow(), but fails with PFS_EACCES if the right is missing. The message names the
 * right, and the command that creates a certificate with it. */
int pfs_rights_check(const struct pfs_rights *rights, enum pfs_right right,
                     const uint8_t volume[16], uint32_t branch) PFS_MUST_USE;

const char *pfs_right_role(enum pfs_right right); /* "owner", "writer", "compute", "reader" */

/* Add what a URI allows. Unknown ones allow nothing. */
void pfs_rights_add(struct pfs_rights *rights, const char *uri);
/* Parse "VOLUME" or "VOLUME:BRANCH". The caller must have set out->right. Errors: PFS_EINVAL. */
int pfs_grant_parse(const char *text, struct pfs_grant *out) PFS_MUST_USE;
void pfs_grant_print(const struct pfs_grant *grant, char uri[PFS_GRANT_URI]);

#endif
