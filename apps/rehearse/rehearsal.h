/* Observes what a migration does to a copy of a database (docs/design/rehearsal.md). It needs only
 * connection strings, and no privilege. Threads: only one thread calls these functions; the
 * rehearsal starts threads of its own. */
#ifndef PFS_APPS_REHEARSE_REHEARSAL_H
#define PFS_APPS_REHEARSE_REHEARSAL_H

#include "apps/rehearse/production_traffic.h"
#include "base/path.h"

struct pfs_rehearsal;

struct pfs_rehearsal_config {
    const char *conninfo; /* of the copy */
    /* The conninfo of a second copy of the same state, which isn't migrated. */
    const char *baseline;
    const char *no_baseline; /* if there is no baseline: the reason */
    bool needs_baseline;     /* keep retrying to connect to the baseline */
    struct pfs_copy_traits copy;
    uint64_t lock_timeout_ms; /* with which the migration's sessions begin; 0: their own */
    const char *warm;         /* a regular expression: the tables to read first; NULL: all */
    const char *ignore;       /* a regular expression: the tables not to observe; NULL: none */
    bool hides_values;        /* report no literals and no error messages */
    /* Fail if the copy has foreign servers: it could reach them, and the user hasn't allowed
     * that. */
    bool refuses_foreign_servers;
    const struct pfs_production_traffic *traffic;
    /* Called periodically while the tables are read; returning false cancels the rehearsal. */
    bool (*go_on)(void *ctx);
    void *ctx;
};

/* Read the copy's tables, and listen on loopback. The config is borrowed until
 * pfs_rehearsal_finish().
 * Errors: PFS_EIO; PFS_ECANCELED; PFS_EPERM the copy has a foreign server. *out is NULL after an
 * error. */
int pfs_rehearsal_create(const struct pfs_rehearsal_config *config,
                         struct pfs_rehearsal **out) PFS_MUST_USE;
/* The URL of the rehearsal's proxy, to which the migration must connect. */
struct pfs_path pfs_rehearsal_url(const struct pfs_rehearsal *r);
/* The port of that URL, at 127.0.0.1. */
unsigned pfs_rehearsal_port(const struct pfs_rehearsal *r);
/* Begin to accept connections. The environment must not change from now on. */
int pfs_rehearsal_start(struct pfs_rehearsal *r) PFS_MUST_USE;
/* Admit the next client that connects from this port without a password, since it is known to be
 * the migration. Call this before that client sends anything. Threads: any. */
void pfs_rehearsal_admit(struct pfs_rehearsal *r, unsigned client_port);
/* Close all connections, survey what is left of the tables, and free r. Returns the observations
 * (facts.h), which the caller releases. */
struct pfs_rehearsal_facts pfs_rehearsal_finish(struct pfs_rehearsal *r);

#endif
