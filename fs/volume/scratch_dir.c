#include "fs/volume/scratch_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/log.h"
#include "base/remove_tree.h"

#define MAKING_S 3600 /* a new directory is locked within this time */

/* Whether nobody has locked the directory, and it isn't just being created. */
static bool is_abandoned(const char *dir)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    struct stat st;
    bool yes;
    int fd;

    if (lstat(dir, &st) != 0 || !S_ISDIR(st.st_mode) || time(NULL) - st.st_mtime < MAKING_S)
        return false;
    fd = pfs_beneath_open_in(dir, "lock", O_RDWR);
    if (fd < 0)
        return errno == ENOENT;
    yes = fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_UNLCK;
    close(fd);
    return yes;
}

void pfs_scratch_dir_remove(const char *dir)
{
    (void)!pfs_remove_contents(dir);
    (void)rmdir(dir);
}

static void remove_abandoned(const char *base)
{
    char *pattern;
    glob_t found;

    if (strpbrk(base, "*?[\\") || asprintf(&pattern, "%s.ro-??????", base) < 0)
        return;
    if (glob(pattern, GLOB_NOSORT, NULL, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++) {
            if (!is_abandoned(found.gl_pathv[i]))
                continue;
            pfs_log_info("volume", "removing %s, whose mount was killed", found.gl_pathv[i]);
            pfs_scratch_dir_remove(found.gl_pathv[i]);
        }
        globfree(&found);
    }
    free(pattern);
}

int pfs_scratch_dir_make(const char *base, char **out)
{
    char *dir;

    remove_abandoned(base);
    if (asprintf(&dir, "%s.ro-XXXXXX", base) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (!mkdtemp(dir)) {
        int err = pfs_fail_errno(errno, "cannot create directory %s", dir);

        free(dir);
        return err;
    }
    *out = dir;
    return 0;
}
