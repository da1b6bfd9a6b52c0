#include "apps/csi/csi_mount_server.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "apps/csi/csi_mount_steps.h"
#include "base/beneath.h"
#include "base/cancel.h"
#include "base/json.h"
#include "base/path.h"
#include "base/thread.h"
#include "fs/api/control_peer.h"
#include "fs/api/control_socket.h"

#define CLIENTS_MAX 256 /* others wait */
#define PAUSE_MS    10
#define STOP_MS     5000

struct client {
    struct pfs_control_peer peer;
    bool mounts;
    char line[PFS_CONTROL_LINE_MAX];
};

static struct {
    const char *options;
    const atomic_bool *leaving;
    int listener;
    pthread_t thread;
    atomic_uint clients;
    atomic_bool stops, is_blind;
} server = {.listener = -1};

void csi_mount_server_init(const char *options, const atomic_bool *leaving)
{
    server.options = options ? options : "";
    server.leaving = leaving;
}

bool csi_mount_server_is_blind(void)
{
    return server.is_blind;
}

static bool gives_up(void *ctx)
{
    const struct client *c = ctx;

    return server.stops || (c->mounts && *server.leaving) ||
           poll(&(struct pollfd){.fd = c->peer.fd}, 1, 0) == 1;
}

static int carry_out(struct client *c, const json_t *request)
{
    const struct csi_mount mount = {.target = pfs_json_string(request, "target"),
                                    .url = pfs_json_string(request, "url"),
                                    .options = pfs_json_string(request, "options"),
                                    .note = json_object_get(request, "note")};
    const struct pfs_path shared =
        pfs_path("%s,%s", server.options, pfs_json_string(request, "shared"));
    const char *op = pfs_json_string(request, "op");
    int err;

    c->mounts = strcmp(op, "start") == 0;
    if (!c->mounts && strcmp(op, "end") != 0)
        return pfs_fail(PFS_ENOTSUP,
                        "the pod with --role mounts doesn't support the request '%.64s'", op);
    if ((err = pfs_canceled()))
        return err;
    return c->mounts ? csi_step_start(&mount, shared.s) : csi_step_end(mount.target);
}

/* A request that was canceled gets no answer, so its client asks the next keeper. */
static void *serve(void *arg)
{
    struct client *c = arg;
    json_t *request = NULL, *answer = NULL;
    int err = PFS_ECANCELED;

    pfs_cancel_if(gives_up, c);
    if (pfs_peer_read_line(c->peer.fd, c->line)) {
        request = json_loads(c->line, 0, NULL);
        err = carry_out(c, request);
    }
    if (err != PFS_ECANCELED && (answer = pfs_api_answer(err, json_object())) != NULL)
        pfs_peer_end(&c->peer, answer);
    json_decref(answer);
    json_decref(request);
    close(c->peer.fd);
    free(c);
    server.clients--;
    return NULL;
}

static void start_client(int fd)
{
    struct client *c = calloc(1, sizeof(*c));
    struct ucred peer;

    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof(peer)}) == 0 &&
        peer.pid == 0)
        server.is_blind = true;
    server.clients++;
    if (c)
        pfs_peer_init(&c->peer, fd);
    if (!c || pfs_thread_start(NULL, "keeper-client", serve, c)) {
        server.clients--;
        close(fd);
        free(c);
    }
}

static void *accept_clients(void *arg)
{
    while (!server.stops) {
        const int fd =
            server.clients < CLIENTS_MAX ? accept4(server.listener, NULL, NULL, SOCK_CLOEXEC) : -1;

        if (fd >= 0)
            start_client(fd);
        else
            (void)poll(NULL, 0, PAUSE_MS);
    }
    return arg;
}

int csi_mount_server_listen(int dir)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    int err;

    snprintf(a.sun_path, sizeof(a.sun_path), "/proc/self/fd/%d/" PFS_CONTROL_NAME, dir);
    (void)unlink(a.sun_path);
    server.listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (server.listener < 0 || fchmod(server.listener, 0600) != 0 ||
        bind(server.listener, (struct sockaddr *)&a, sizeof(a)) != 0 ||
        listen(server.listener, SOMAXCONN) != 0)
        err = pfs_fail_errno(errno, "a socket in the state directory");
    else
        err = pfs_thread_start(&server.thread, "keeper-accept", accept_clients, NULL);
    if (err) {
        pfs_close_quietly(server.listener);
        server.listener = -1;
    }
    return err;
}

void csi_mount_server_stop(void)
{
    if (server.listener < 0)
        return;
    server.stops = true;
    shutdown(server.listener, SHUT_RDWR);
    pthread_join(server.thread, NULL);
    close(server.listener);
    for (int ms = 0; server.clients > 0 && ms < STOP_MS; ms += PAUSE_MS)
        (void)poll(NULL, 0, PAUSE_MS);
}
