#include "objstore/auth/auth_profile.h"

#include <stdio.h>

#include "objstore/auth/auth_keys.h"
#include "objstore/auth/auth_process.h"
#include "objstore/auth/auth_remote.h"
#include "objstore/auth/aws_config.h"

/* All three settings must come from the same file: those of the other one may belong to somebody
 * else. */
static int given(const char *name, const struct pfs_aws_section *section,
                 struct pfs_auth_keys *keys)
{
    char where[300];

    snprintf(where, sizeof(where), "profile '%.200s'", name);
    return pfs_auth_keys_set(where, pfs_aws_section_get(section, "aws_access_key_id"),
                             pfs_aws_section_get(section, "aws_secret_access_key"),
                             pfs_aws_section_get(section, "aws_session_token"), keys);
}

/* Refuse a profile with an unsupported setting. Ignoring the setting could mean to act under
 * somebody else's identity. */
static int refuse(const char *name, const char *setting, const char *what)
{
    return pfs_fail(
        PFS_EACCES,
        "profile '%s' %s (%s), which pagefs leaves to Amazon's tools: name a profile that "
        "has 'credential_process = aws configure export-credentials --profile %s'",
        name, what, setting, name);
}

static int sign_in(const char *name, const struct pfs_aws_profile *profile)
{
    static const char *const settings[] = {"sso_session", "sso_start_url", "sso_account_id",
                                           "login_session"};

    for (unsigned i = 0; i < sizeof(settings) / sizeof(settings[0]); i++)
        if (pfs_aws_profile_get(profile, settings[i]))
            return refuse(name, settings[i], "needs an interactive sign-in");
    return PFS_ENOENT;
}

/* Amazon's tools sign in for such a profile, and ignore the long-term keys that it had before.
 * Those belong to another identity. Keys with a session token are different: helpers write them
 * into the profile after each sign-in. */
static int check_not_superseded(const char *name, const struct pfs_aws_profile *profile,
                                const struct pfs_auth_keys *keys)
{
    const char *setting =
        pfs_aws_profile_get(profile, "sso_account_id") ? "sso_account_id" : "sso_role_name";

    if (*keys->session_token || !pfs_aws_profile_get(profile, setting))
        return 0;
    return refuse(name, setting,
                  "has long-term keys that Amazon's tools ignore, since it uses SSO");
}

static int find(struct pfs_http *http, const char *name, const struct pfs_aws_profile *profile,
                const char *region, uint64_t deadline_ns, struct pfs_auth_keys *keys)
{
    const struct pfs_web_identity identity = {
        .token_file = pfs_aws_profile_get(profile, "web_identity_token_file"),
        .role = pfs_aws_profile_get(profile, "role_arn"),
        .session = pfs_aws_profile_get(profile, "role_session_name")};
    const char *command = pfs_aws_profile_get(profile, "credential_process");
    int err;

    if (identity.role && !identity.token_file)
        return refuse(name, "role_arn", "assumes a role");
    err = given(name, &profile->credentials, keys);
    if (err == PFS_ENOENT)
        err = given(name, &profile->config, keys);
    if (err != PFS_ENOENT)
        return err ? err : check_not_superseded(name, profile, keys);
    if (identity.token_file && !identity.role)
        return pfs_fail(PFS_EACCES, "profile '%s' has web_identity_token_file, but no role_arn",
                        name);
    if (identity.token_file)
        return pfs_auth_web_identity(http, &identity, profile, region, deadline_ns, keys);
    err = sign_in(name, profile);
    return err == PFS_ENOENT && command ? pfs_auth_process(command, deadline_ns, keys) : err;
}

int pfs_auth_profile(struct pfs_http *http, const char *name, bool named, const char *region,
                     uint64_t deadline_ns, struct pfs_auth_keys *keys)
{
    struct pfs_aws_profile profile;
    int err = pfs_aws_profile_read(name, &profile);

    if (!err && named && !profile.credentials.found && !profile.config.found)
        err = pfs_fail(PFS_EACCES,
                       "there is no profile '%s' in Amazon's files (~/.aws/credentials and "
                       "~/.aws/config, or $AWS_SHARED_CREDENTIALS_FILE and $AWS_CONFIG_FILE)",
                       name);
    if (!err)
        err = find(http, name, &profile, region, deadline_ns, keys);
    pfs_aws_profile_release(&profile);
    return err;
}
