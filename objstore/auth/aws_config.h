/* Reads Amazon's two configuration files: ~/.aws/credentials and ~/.aws/config, or those named by
 * $AWS_SHARED_CREDENTIALS_FILE and $AWS_CONFIG_FILE. Private to objstore.
 *
 *     [default]                      [NAME] in credentials
 *     [profile NAME]                 in config; NAME may be in quotes
 *     key = value                    or key: value; keys in any letter case, the last one wins
 *     key =
 *       other = value                indented deeper than its key: "key.other"
 *     services = NAME                the section [services NAME] applies, too
 *     # comment                      or ; comment. After a value it needs a blank before it, as
 *                                    in Amazon's SDKs; credential_process takes no such comment
 *
 * A line that can't be parsed is an error, which names the line: ignoring it could mean acting
 * under somebody else's identity. */
#ifndef PFS_OBJSTORE_AUTH_AWS_CONFIG_H
#define PFS_OBJSTORE_AUTH_AWS_CONFIG_H

#include <stdbool.h>

#include "base/buf.h"
#include "base/err.h"

struct pfs_aws_section {
    bool found;
    struct pfs_buf settings; /* "key\0value\0", and so on */
};

struct pfs_aws_profile {
    struct pfs_aws_section credentials, config; /* the profile's section in either file */
    struct pfs_aws_section services;            /* the section that `services` names */
};

/* Read the profile `name` from both files. A missing file counts as empty. Ownership: the caller
 * releases *out, also after an error. Errors: PFS_EACCES a file can't be read; PFS_EINVAL a file
 * can't be parsed; PFS_ENOMEM. */
int pfs_aws_profile_read(const char *name, struct pfs_aws_profile *out) PFS_MUST_USE;
void pfs_aws_profile_release(struct pfs_aws_profile *profile);
/* Return a setting of the profile, or NULL. A setting for S3 ("s3.KEY") takes precedence, and after
 * that a setting in the credentials file. */
const char *pfs_aws_profile_get(const struct pfs_aws_profile *profile, const char *key);

/* Collect the sections "[kind name]" of a file's text; with kind "", and always for the profile
 * "default", also "[name]". path is for messages. The caller releases *out, also after an error. */
int pfs_aws_section_parse(const char *path, const char *text, const char *kind, const char *name,
                          struct pfs_aws_section *out) PFS_MUST_USE;
void pfs_aws_section_release(struct pfs_aws_section *section);
/* Return the value of `key` in the section, or NULL if the key isn't set. */
const char *pfs_aws_section_get(const struct pfs_aws_section *section, const char *key);

#endif
