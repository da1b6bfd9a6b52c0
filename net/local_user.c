#include "net/local_user.h"

#include <unistd.h>

#include "net/proc_sockets.h"

int pfs_local_user(int fd, uid_t *out)
{
    struct pfs_tcp_socket peer;

    if (access("/proc/net/tcp", R_OK) != 0)
        return pfs_fail(PFS_EIO, "/proc/net/tcp can't be read");
    if (!pfs_tcp_find_peer(fd, &peer))
        return pfs_fail(PFS_ENOENT, "the connection is closed, or comes from another machine");
    *out = peer.uid;
    return 0;
}
