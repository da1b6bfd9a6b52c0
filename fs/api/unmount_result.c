#include "fs/api/unmount_result.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fs/api/api.h"

void pfs_unmount_result_init(struct pfs_unmount_result *o)
{
    pthread_mutex_init(&o->mu, NULL);
    o->n = 0;
}

/* Forget clients that have left: umount(8) may fail, and be tried often. Called with mu. */
static void forget_gone(struct pfs_unmount_result *o)
{
    unsigned left = 0;

    for (unsigned i = 0; i < o->n; i++) {
        struct pollfd p = {.fd = o->clients[i]};

        if (poll(&p, 1, 0) == 1 && (p.revents & POLLHUP))
            close(o->clients[i]);
        else
            o->clients[left++] = o->clients[i];
    }
    o->n = left;
}

bool pfs_unmount_result_promise(struct pfs_unmount_result *o, const char *line, int fd)
{
    int kept = -1;

    if (strcmp(line, PFS_UNMOUNT_RESULT_REQUEST) != 0)
        return false;
    pthread_mutex_lock(&o->mu);
    forget_gone(o);
    if (o->n < PFS_UNMOUNT_RESULT_CLIENTS_MAX)
        kept = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (kept >= 0)
        o->clients[o->n++] = kept;
    pthread_mutex_unlock(&o->mu);
    if (kept >= 0)
        (void)!send(kept, "\n", 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    return kept >= 0;
}

void pfs_unmount_result_send(struct pfs_unmount_result *o, int err)
{
    json_t *answer = pfs_api_answer(err, json_object());
    char *text = answer ? json_dumps(answer, JSON_COMPACT) : NULL;

    for (unsigned i = 0; i < o->n; i++) {
        if (text)
            (void)!send(o->clients[i], text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT);
        close(o->clients[i]);
    }
    free(text);
    json_decref(answer);
    pthread_mutex_destroy(&o->mu);
}
