#include "fs/client/mount_launch.h"

#include <assert.h>

#include "fs/node/tls_files.h"

#define ARGS_MAX 16

struct pfs_path pfs_mount_program(void)
{
    struct pfs_path path;

    return pfs_program_find("mount.pagefs", path.s, sizeof(path.s))
               ? path
               : pfs_path("/sbin/mount.pagefs");
}

int pfs_mount_add_certificate(struct pfs_path *options)
{
    struct pfs_tls_files files = {0};
    const int err = pfs_tls_files_from_environment(&files);

    if (!err && files.ca)
        *options = pfs_path("%s,ca=%s,cert=%s,key=%s", options->s, pfs_escaped(files.ca, ',').s,
                            pfs_escaped(files.cert, ',').s, pfs_escaped(files.key, ',').s);
    pfs_tls_files_release(&files);
    return err;
}

int pfs_mount_launch(const char *const *args, const char *volume, const char *dir,
                     struct pfs_child *child)
{
    const struct pfs_path program = pfs_mount_program();
    const char *line[ARGS_MAX + 4] = {"mount.pagefs"};
    unsigned n = 1;
    int err;

    while (*args) {
        assert(n < ARGS_MAX);
        line[n++] = *args++;
    }
    line[n++] = "--";
    line[n++] = volume;
    line[n] = dir;
    child->args = line;
    child->program = program.s;
    child->in = PFS_CHILD_NULL;
    child->group = PFS_CHILD_OWN_SESSION;
    err = pfs_child_start(child);
    child->args = NULL;
    child->program = "mount.pagefs"; /* for the messages of pfs_child_wait() */
    return err ? PFS_EIO : 0;        /* PFS_ENOENT would be taken to mean the volume */
}
