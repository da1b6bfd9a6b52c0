/* The *spec* of a running Postgres server: its role (original or copy), its mode (primary or
 * standby), and the label of its manager, who starts and stops it.
 *
 * Each server that pagefs starts has them in one setting on its command line:
 *
 *     postgres -D ... -c hot_standby=off ... -c pagefs.instance=copy,primary,user -c work_mem=8MB
 *
 * pagefs has chosen the settings before it (plan.h), and the user those after it. The spec only
 * describes that server. The role of the next one comes from the data (cluster_role.h). */
#ifndef PFS_PG_CLUSTER_SPEC_H
#define PFS_PG_CLUSTER_SPEC_H

#include <stdbool.h>

#include "base/path.h"

#define PFS_PG_SPEC_SETTING "pagefs.instance"

enum pfs_pg_instance_role {
    PFS_PG_NO_ROLE, /* not known, or not given */
    PFS_PG_ORIGINAL,
    PFS_PG_COPY,
};

enum pfs_pg_mode {
    PFS_PG_PRIMARY,
    PFS_PG_STANDBY,   /* on a replica's branch */
    PFS_PG_PROMOTING, /* a standby whose branch has got its primary's name; recorded as a primary */
    PFS_PG_MODES,
};

/* The labels of the servers that pg/ starts by itself. An app brings its own label. */
#define PFS_PG_BY_USER       "user"
#define PFS_PG_BY_GRANT      "grant" /* a user with a grant (pagefs-team(8)), through the mount */
#define PFS_PG_BY_ON_REQUEST "on-request"
#define PFS_PG_BY_COMMAND    "command" /* for a while, as by `pagefs psql` */

#define PFS_PG_LABEL_BYTES 16

/* What a server's manager needs from its start. Zeros are the needs of a user's `pagefs pg
 * start`. */
struct pfs_pg_needs {
    const char *manager;   /* the label; NULL: PFS_PG_BY_USER */
    bool is_private;       /* only the manager connects to it, and it has few buffers */
    bool is_temporary;     /* its branch is deleted after this start */
    bool is_confined;      /* it has a sandbox even as a standby */
    bool is_relayed;       /* its clients come through a relay, which may be on another address */
    bool is_delegated;     /* it is started for a user who doesn't own its files */
    bool dies_with_parent; /* it exits with the process that has started it */
    /* It moves between hosts: it is promoted without a restart, is reached at its configured
     * addresses, and its mount must end when it is fenced, which a sandbox would prevent. */
    bool fails_over;
    bool follows; /* it replicates a server outside the volume */
};

/* The needs of a server that a command starts for its own use. */
#define PFS_PG_COMMAND_NEEDS                                                                       \
    {                                                                                              \
        .manager = PFS_PG_BY_COMMAND, .is_private = true, .is_temporary = true,                    \
        .dies_with_parent = true                                                                   \
    }

/* What a copy may go on using, although it has inherited it. The start's caller must know that it
 * doesn't belong to an original. These are flags. */
enum pfs_pg_kept {
    PFS_PG_KEEPS_JOBS = 1,
    PFS_PG_KEEPS_SLOTS = 2,
    PFS_PG_KEEPS_SUBSCRIPTIONS = 4,
    PFS_PG_KEEPS_FOREIGN_SERVERS = 8,
    /* Only those that were created after an ancestor had turned off the original's. */
    PFS_PG_KEEPS_NEWER_FOREIGN_SERVERS = 16,
};

struct pfs_pg_spec {
    enum pfs_pg_instance_role role;
    enum pfs_pg_mode mode;
    char manager[PFS_PG_LABEL_BYTES]; /* "": PFS_PG_BY_USER */
    bool is_recorded; /* the server was found with a recorded spec, so pagefs started it */
};

/* Format a spec as its command-line setting, "NAME=VALUE". */
struct pfs_path pfs_pg_spec_setting(const struct pfs_pg_spec *spec);

/* Find the spec of a server from the arguments of its command line: begin with zeros, and pass each
 * setting in turn. A server without a record is a user's primary, and has no role. */
void pfs_pg_spec_read(struct pfs_pg_spec *spec, const char *setting);

/* The label of a server's manager, and whether it is this one. */
const char *pfs_pg_spec_manager(const struct pfs_pg_spec *spec);
bool pfs_pg_spec_is_by(const struct pfs_pg_spec *spec, const char *manager);

/* Whether a command that has stopped this server starts it again. Otherwise its manager does. */
bool pfs_pg_spec_is_restarted(const struct pfs_pg_spec *spec);

/* The needs of a server that a user starts, with a grant or as the volume's owner. */
struct pfs_pg_needs pfs_pg_user_needs(bool by_grant);

#endif
