/* Finds the TLS files of a volume: those named by the options, else by the environment (PAGEFS_CA,
 * PAGEFS_CERT, PAGEFS_KEY), else those of the last mount, recorded in VOLUME/tls:
 *
 *     ca=/etc/pagefs/ca.pem
 *     cert=/etc/pagefs/volume.pem
 *     key=/etc/pagefs/volume.key
 *     insecure                      TLS is deliberately off
 *
 * VOLUME/tls belongs to this machine, and is not a part of the volume. */
#ifndef PFS_NODE_TLS_FILES_H
#define PFS_NODE_TLS_FILES_H

#include <stdbool.h>

#include "consensus/members.h"
#include "fs/node/mount_options.h"
#include "net/tls.h"

struct pfs_tls_files {
    char *ca, *cert, *key; /* absolute paths, heap; NULL: no TLS */
    bool insecure;         /* no TLS, even to other machines */
    bool given;            /* from the options or the environment, and not yet recorded */
};

/* Find the paths of the TLS files. dir: the volume's directory, which may not exist yet. Both may
 * be NULL. Ownership: the caller releases *out, also after an error. Errors: PFS_EINVAL, PFS_EIO,
 * PFS_ENOMEM. Only pfs_tls_files_load() reports missing files. */
int pfs_tls_files_find(const struct pfs_mount_options *opt, const char *dir,
                       struct pfs_tls_files *out) PFS_MUST_USE;
/* Like pfs_tls_files_find(), but use only the environment. */
int pfs_tls_files_from_environment(struct pfs_tls_files *out) PFS_MUST_USE;
void pfs_tls_files_release(struct pfs_tls_files *files);

/* Load the files; *out is NULL if there are none. Errors: those of pfs_tls_load(); PFS_EACCES there
 * are no TLS files, and one of the members is on another machine. */
int pfs_tls_files_load(const struct pfs_tls_files *files, const struct pfs_members *members,
                       struct pfs_tls **out) PFS_MUST_USE;

/* Record the paths in VOLUME/tls, if files->given is set. A failure is only logged. */
void pfs_tls_files_save(const struct pfs_tls_files *files, const char *dir);

#endif
