#include "objstore/auth/auth_aws.h"

#include <stdlib.h>
#include <string.h>

#include "objstore/auth/auth_keys.h"
#include "objstore/auth/auth_profile.h"
#include "objstore/auth/auth_remote.h"
#include "objstore/auth/aws_config.h"
#include "objstore/store_variables.h"

static const char *profile_of(const struct pfs_obj_options *o)
{
    const char *variable = pfs_store_variable("AWS_PROFILE");

    if (!variable)
        variable = pfs_store_variable("AWS_DEFAULT_PROFILE");
    if (o->profile)
        return o->profile;
    return variable ? variable : "default";
}

int pfs_auth_setting(const struct pfs_obj_options *o, const char *option,
                     const char *const *variables, const char *key, char **out)
{
    struct pfs_aws_profile profile = {0};
    const char *found = option;
    int err = 0;

    *out = NULL;
    for (; !found && *variables; variables++)
        found = pfs_store_variable(*variables);
    if (!found)
        err = pfs_aws_profile_read(profile_of(o), &profile);
    if (!err && !found)
        found = pfs_aws_profile_get(&profile, key);
    if (!err && found && *found)
        *out = strdup(found);
    if (!err && found && *found && !*out)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_aws_profile_release(&profile);
    return err;
}

int pfs_auth_region(const struct pfs_obj_options *o, char **out)
{
    static const char *const variables[] = {"AWS_REGION", "AWS_DEFAULT_REGION", NULL};

    int err = pfs_auth_setting(o, o->region, variables, "region", out);

    if (err || !*out || !strpbrk(*out, "\"' \t#;/"))
        return err;
    err = pfs_fail(PFS_EINVAL,
                   "region [%s]: a region name can't contain quotes, spaces or comments", *out);
    free(*out);
    *out = NULL;
    return err;
}

static int from_environment(const struct pfs_auth_search *s, const char *region,
                            struct pfs_auth_keys *keys)
{
    const struct pfs_web_identity identity = {
        .token_file = pfs_store_variable("AWS_WEB_IDENTITY_TOKEN_FILE"),
        .role = pfs_store_variable("AWS_ROLE_ARN"),
        .session = pfs_store_variable("AWS_ROLE_SESSION_NAME")};
    struct pfs_aws_profile profile;
    int err = pfs_auth_keys_set("the environment", pfs_store_variable("AWS_ACCESS_KEY_ID"),
                                pfs_store_variable("AWS_SECRET_ACCESS_KEY"),
                                pfs_store_variable("AWS_SESSION_TOKEN"), keys);

    if (err != PFS_ENOENT || !identity.token_file)
        return err;
    if (!identity.role)
        return pfs_fail(PFS_EACCES, "$AWS_WEB_IDENTITY_TOKEN_FILE is set, but $AWS_ROLE_ARN isn't");
    /* The identity doesn't depend on the profile, so one that can't be read names no endpoint. */
    if (pfs_aws_profile_read(profile_of(s->options), &profile)) {
        pfs_aws_profile_release(&profile);
        profile = (struct pfs_aws_profile){0};
    }
    err = pfs_auth_web_identity(s->http, &identity, &profile, region, s->deadline_ns, keys);
    pfs_aws_profile_release(&profile);
    return err;
}

static int find_in_order(const struct pfs_auth_search *s, const char *region,
                         struct pfs_auth_keys *keys)
{
    const struct pfs_obj_options *o = s->options;
    const char *profile = profile_of(o);
    const bool named = strcmp(profile, "default") != 0;
    int err = pfs_auth_keys_set("the options", o->access_key_id, o->secret_access_key,
                                o->session_token, keys);

    if (err == PFS_ENOENT && !o->profile)
        err = from_environment(s, region, keys);
    if (err == PFS_ENOENT)
        err = pfs_auth_profile(s->http, profile, named, region, s->deadline_ns, keys);
    if (err == PFS_ENOENT)
        err = pfs_auth_container(s->http, s->deadline_ns, keys);
    if (err == PFS_ENOENT)
        err = pfs_auth_metadata(s->http, s->deadline_ns, keys);
    if (err != PFS_ENOENT)
        return err;
    return pfs_fail(PFS_ENOENT,
                    "no keys for S3: there are none in the options, $AWS_ACCESS_KEY_ID and "
                    "$AWS_SECRET_ACCESS_KEY, for profile '%s' in ~/.aws, nor from a metadata "
                    "service",
                    profile);
}

int pfs_auth_find_aws(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    char *region;
    int err = pfs_auth_region(s->options, &region);

    if (!err)
        err = find_in_order(s, region, keys);
    free(region);
    return err;
}
