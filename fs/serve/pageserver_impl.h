/* A pageserver's internal state, which the listener (listener.h) uses, too. Private to fs/serve. */
#ifndef PFS_SERVE_PAGESERVER_IMPL_H
#define PFS_SERVE_PAGESERVER_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "fs/serve/pageserver.h"

#define PFS_VOLUME_CONNECTIONS_MAX 1024 /* limit on connections that have their own thread */

struct pfs_pageserver {
    struct pfs_pageserver_config config; /* without the strings, which aren't copied */
    struct pfs_listener *own_listener;   /* NULL: the shared config.listener is used */
    int stop_fd;                         /* becomes readable when the connections must close */
    struct pfs_kept_states *kept;
    struct pfs_catalog_push *push; /* notifies mounts of changes; NULL on a standby */
    struct pfs_space_grants *grants;
    _Atomic uint64_t calls, refused_calls, bytes_out;

    pthread_mutex_t mu;
    pthread_cond_t none;
    unsigned n_connections; /* guarded by mu */
};

#endif
