/* Gets AWS credentials ("keys") from network services. Private to objstore (auth.h). All functions
 * return PFS_EIO or PFS_EACCES if the service fails. */
#ifndef PFS_OBJSTORE_AUTH_AUTH_REMOTE_H
#define PFS_OBJSTORE_AUTH_AUTH_REMOTE_H

#include "objstore/auth/auth.h"
#include "objstore/auth/aws_config.h"

/* An identity issued elsewhere (a token), and the role that it wants to assume. */
struct pfs_web_identity {
    const char *token_file, *role;
    const char *session; /* a name for the session, or NULL */
};

/* Read a token from a file, without the blanks around it. */
int pfs_auth_read_token(const char *path, char *out, size_t size) PFS_MUST_USE;

/* Exchange the token for keys, at the token service that the environment or the profile names.
 * region: NULL if not set. */
int pfs_auth_web_identity(struct pfs_http *http, const struct pfs_web_identity *identity,
                          const struct pfs_aws_profile *profile, const char *region,
                          uint64_t deadline_ns, struct pfs_auth_keys *keys) PFS_MUST_USE;

/* Get keys from Amazon's services for containers (ECS, EKS), or from the one that
 * $AWS_CONTAINER_CREDENTIALS_… names. PFS_ENOENT, without a message: this isn't such a
 * container. */
int pfs_auth_container(struct pfs_http *http, uint64_t deadline_ns,
                       struct pfs_auth_keys *keys) PFS_MUST_USE;
/* Get the URL of the container's credentials service. Errors: PFS_ENOENT; PFS_EACCES the URL isn't
 * a trusted source of keys. */
int pfs_auth_container_url(char *url, size_t size) PFS_MUST_USE;

/* Get the machine's keys from its metadata service. PFS_ENOENT, without a message: the service is
 * missing or disabled, or the machine has no role. */
int pfs_auth_metadata(struct pfs_http *http, uint64_t deadline_ns,
                      struct pfs_auth_keys *keys) PFS_MUST_USE;

#endif
