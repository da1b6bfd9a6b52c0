#include "fs/client/prefix_options.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/node/mount_options.h"
#include "fs/serve/served_volume.h"

int pfs_prefix_options_url(const char *given, struct pfs_path *url)
{
    const char *hosts = pfs_served_is_url(given) ? given + strlen(PFS_SERVED_SCHEME) : "";
    const size_t len = strcspn(hosts, "/");

    if (len == 0 || strlen(hosts + len) > 1)
        return pfs_fail(PFS_EINVAL, "--volumes takes pagefs://HOSTS, without a volume's name");
    *url = pfs_path(PFS_SERVED_SCHEME "%.*s", (int)len, hosts);
    return 0;
}

int pfs_prefix_options_use(const char *mount_options)
{
    struct pfs_mount_options opt;
    int err;

    pfs_mount_options_init(&opt);
    err = pfs_mount_options_add(&opt, mount_options, false);
    if (!err && ((opt.ca && setenv("PAGEFS_CA", opt.ca, 1)) ||
                 (opt.cert && setenv("PAGEFS_CERT", opt.cert, 1)) ||
                 (opt.key && setenv("PAGEFS_KEY", opt.key, 1))))
        err = pfs_fail_errno(errno, "setting the environment");
    pfs_mount_options_release(&opt);
    return err;
}
