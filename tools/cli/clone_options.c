#include "tools/cli/clone_options.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int cmd_clone_add_environment(char *options, size_t size)
{
    static const struct {
        const char *variable, *option;
        bool key; /* one of several that must come from the same source */
    } from[] = {
        {"AWS_ENDPOINT_URL_S3", "endpoint", false},
        {"AWS_ENDPOINT_URL", "endpoint", false},
        {"AWS_REGION", "region", false},
        {"AWS_DEFAULT_REGION", "region", false},
        {"AWS_PROFILE", "profile", true},
        {"AWS_ACCESS_KEY_ID", "access_key_id", true},
        {"AWS_SESSION_TOKEN", "session_token", true},
        {"AWS_SECRET_ACCESS_KEY", "secret_access_key", true},
    };
    /* Don't combine a part of one user's keys with another's. */
    const bool keys_named = strstr(options, "profile=") || strstr(options, "access_key_id=") ||
                            strstr(options, "secret_access_key=") ||
                            strstr(options, "session_token=");
    size_t len = strlen(options);

    for (unsigned i = 0; i < sizeof(from) / sizeof(from[0]); i++) {
        const char *value = getenv(from[i].variable);
        char key[40];

        snprintf(key, sizeof(key), "%s=", from[i].option);
        if (keys_named && from[i].key)
            continue;
        if (!value || !*value || strstr(options, key))
            continue;
        if (strchr(value, ','))
            return pfs_fail(PFS_EINVAL, "$%s contains a comma", from[i].variable);
        len += (size_t)snprintf(options + len, size - len, "%s%s%s", len ? "," : "", key, value);
        if (len >= size)
            return pfs_fail(PFS_EINVAL, "the options are too long");
    }
    return 0;
}

struct pfs_path cmd_clone_full_path(const char *to)
{
    char here[PATH_MAX];

    if (strncmp(to, "file://", 7) != 0 || to[7] == '/')
        return pfs_path("%s", to);
    return getcwd(here, sizeof(here)) ? pfs_path("file://%s/%s", here, to + 7)
                                      : (struct pfs_path){""};
}

int cmd_clone_full_options(const char *options, char *out, size_t size)
{
    static const char *const files[] = {"ca=", "key_file=", "passphrase_file="};
    char here[PATH_MAX];
    size_t len = 0;

    if (!getcwd(here, sizeof(here)))
        return pfs_fail(PFS_EINVAL, "the current directory was deleted");
    for (out[0] = '\0'; *options && len < size; options += *options == ',') {
        const size_t n = strcspn(options, ",");
        const char *base = "";
        size_t key = 0;

        for (unsigned i = 0; i < sizeof(files) / sizeof(files[0]); i++)
            if (strncmp(options, files[i], strlen(files[i])) == 0)
                key = strlen(files[i]);
        if (key && key < n && options[key] != '/')
            base = here;
        if (*base && strchr(here, ','))
            return pfs_fail(PFS_EINVAL,
                            "the current directory's name has a comma: use absolute paths");
        len += (size_t)snprintf(out + len, size - len, "%s%.*s%s%s%.*s", len ? "," : "", (int)key,
                                options, base, *base ? "/" : "", (int)(n - key), options + key);
        options += n;
    }
    return len < size ? 0 : pfs_fail(PFS_EINVAL, "the options are too long");
}
