#include "objstore/option_files.h"

#include <stdlib.h>
#include <string.h>

#include "base/start_dir.h"

static const char *const file_keys[] = {"ca", "credentials_file", "key_file", "passphrase_file"};

#define N_FILE_KEYS (sizeof(file_keys) / sizeof(*file_keys))

bool pfs_obj_option_names_file(const char *key, const char *value)
{
    for (size_t i = 0; i < N_FILE_KEYS; i++)
        if (strcmp(key, file_keys[i]) == 0)
            return !strstr(value, "-----BEGIN "); /* ca= may be the certificates themselves */
    return false;
}

/* Append one option, which this function may change. Returns the new end, or NULL for an error. */
static char *append(char *end, char *option)
{
    char *value = strchr(option, '=');

    if (!value)
        return stpcpy(end, option);
    *value++ = '\0';
    end = stpcpy(stpcpy(end, option), "=");
    if (!pfs_obj_option_names_file(option, value))
        return stpcpy(end, value);
    const struct pfs_path path = pfs_absolute(value);

    return strchr(path.s, ',') ? NULL : stpcpy(end, path.s);
}

int pfs_obj_options_absolute(const char *options, char **out)
{
    const size_t len = strlen(options);
    char *copy = strdup(options), *rest = copy, *end;
    size_t size = len + PATH_MAX;

    for (const char *comma = options; (comma = strchr(comma, ',')); comma++)
        size += PATH_MAX;
    *out = end = copy ? calloc(1, size) : NULL;
    if (!*out) {
        free(copy);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    while (end && rest) {
        end = append(end, strsep(&rest, ","));
        if (end && rest)
            *end++ = ',';
    }
    explicit_bzero(copy, len); /* options may have secrets */
    free(copy);
    if (end)
        return 0;
    explicit_bzero(*out, size);
    free(*out);
    *out = NULL;
    return pfs_fail(PFS_EINVAL, "the current directory's name has a comma: use absolute paths");
}
