#include "base/start_dir.h"

#include <string.h>
#include <unistd.h>

static struct pfs_path start_dir; /* without links; "": unknown */
static bool is_below_mount;

void pfs_start_dir_note(void)
{
    if (!getcwd(start_dir.s, sizeof(start_dir.s)))
        start_dir.s[0] = '\0';
}

/* A leading ".." is resolved here, so that the path survives the removal of the directory. */
struct pfs_path pfs_absolute(const char *path)
{
    struct pfs_path dir = start_dir;
    size_t len;

    if (!*path || *path == '/' || (!*dir.s && !getcwd(dir.s, sizeof(dir.s))))
        return pfs_path("%s", path);
    len = strcmp(dir.s, "/") == 0 ? 0 : strlen(dir.s);
    while (strncmp(path, "./", 2) == 0 || strncmp(path, "../", 3) == 0) {
        if (path[1] == '.' && len > 0)
            len = (size_t)((const char *)memrchr(dir.s, '/', len) - dir.s);
        path += strspn(path, ".");
        path += strspn(path, "/");
    }
    return pfs_path("%.*s/%s", (int)len, dir.s, path);
}

void pfs_start_dir_note_mount(const char *mountpoint)
{
    is_below_mount = pfs_path_is_within(start_dir.s, mountpoint);
}

const char *pfs_start_dir_for_child(void)
{
    return !is_below_mount && access(start_dir.s, X_OK) == 0 ? start_dir.s : "/";
}

bool pfs_path_is_within(const char *path, const char *dir)
{
    const size_t len = strlen(dir);

    return strncmp(path, dir, len) == 0 && (!path[len] || path[len] == '/' || len == 1);
}
