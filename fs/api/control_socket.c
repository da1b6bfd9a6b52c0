#include "fs/api/control_socket.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/idle_sockets.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/api/control_peer.h"
#include "fs/api/delegation.h"
#include "net/task_sockets.h"

#define LINGER_MS 1000 /* of a thread that listens for one of many volumes, after its last client */

struct client {
    struct pfs_control *control;
    struct client *next; /* guarded by the control's mu */
    int fd;
    struct pfs_idle_socket socket;
    atomic_bool gone; /* the client has left, or the mount ends: cancel its request */
};

struct pfs_control {
    struct pfs_node *node;
    pthread_t thread;
    bool has_thread; /* to be joined */
    /* Where many volumes are open, this task starts the thread only when a client knocks. */
    struct pfs_task starter;
    struct pfs_task_socket listen_socket;
    int listen_fd;
    bool delegated;               /* for users who don't own the volume */
    int news_fd;                  /* readable when fields guarded by mu have changed */
    struct pfs_idle_sockets idle; /* clients that haven't sent their line */
    sem_t turns;                  /* how many more may be answered now */
    pthread_mutex_t mu;
    pthread_cond_t none;    /* no client is left */
    struct client *clients; /* guarded by mu, like all below */
    unsigned n_clients;
    bool quit;
};

bool pfs_control_is_word(const char *op)
{
    return strcmp(op, "status") == 0 || strcmp(op, "restart") == 0;
}

/* --- one client ------------------------------------------------------------------------------ */

static int parse(const char *line, json_t **request)
{
    json_error_t error;

    if (pfs_control_is_word(line))
        *request = json_pack("{s:s}", "op", line);
    else if (line[0] != '{')
        return pfs_fail(PFS_EINVAL, "unknown command '%.64s'; expected status or a JSON request",
                        line);
    else if (!(*request = json_loads(line, JSON_REJECT_DUPLICATES, &error)))
        return pfs_fail(PFS_EINVAL, "the request is not JSON: %.64s", error.text);
    return 0;
}

static json_t *answer(const struct client *client, const char *line,
                      const struct pfs_api_list *list)
{
    struct pfs_node *node = client->control->node;
    const bool delegated = client->control->delegated;
    json_t *request = NULL, *reply = NULL;
    const struct pfs_operation *op;
    struct pfs_user user = {0};
    const struct pfs_principal other = {.user = &user};
    int err = parse(line, &request);

    if (!err && delegated)
        err = pfs_delegation_identify(node, client->fd, &user);
    if (!err)
        err = pfs_api_stream(node, delegated ? &other : NULL, request, list, &reply);
    reply = pfs_api_answer(err, reply);
    op = pfs_operation_find(pfs_json_string(request, "op"));
    if (!op || op->place < PFS_AT_DAEMON) /* a status must come even while the kernel hangs */
        node->frontend->settle(node->frontend_ctx);
    json_decref(user.identity);
    json_decref(request);
    return reply;
}

static void answer_client(const struct client *client, const char *line)
{
    const struct pfs_control *c = client->control;
    struct pfs_control_peer peer;
    struct pfs_api_list list;
    json_t *json = NULL;

    pfs_cancel_by(&client->gone);
    pfs_peer_init(&peer, client->fd);
    list = pfs_peer_list(&peer);
    if (c->delegated || !c->node->frontend->takes_request(c->node->frontend_ctx, line, client->fd))
        json = answer(client, line, &list);
    if (json)
        pfs_peer_end(&peer, json);
    json_decref(json);
}

static void serve_client(struct client *client)
{
    struct pfs_control *c = client->control;
    char *line = malloc(PFS_CONTROL_LINE_MAX);

    if (line && pfs_peer_read_line(client->fd, line) &&
        pfs_idle_remove(&c->idle, &client->socket)) {
        while (sem_wait(&c->turns) != 0)
            continue; /* a signal */
        answer_client(client, line);
        sem_post(&c->turns);
    }
    free(line);
}

static void wake_listener(struct pfs_control *c)
{
    const uint64_t one = 1;

    if (write(c->news_fd, &one, sizeof(one)) != sizeof(one))
        pfs_log_error("mount", "eventfd: %s", strerror(errno));
}

static void end_client(struct client *client)
{
    struct pfs_control *c = client->control;
    struct client **at;

    (void)pfs_idle_remove(&c->idle, &client->socket);
    pthread_mutex_lock(&c->mu);
    for (at = &c->clients; *at != client; at = &(*at)->next)
        continue;
    *at = client->next;
    close(client->fd);
    wake_listener(c); /* the connection stays open for as long as the other thread polls it */
    if (--c->n_clients == 0)
        pthread_cond_signal(&c->none);
    pthread_mutex_unlock(&c->mu);
    free(client);
}

static void *serve_in_thread(void *arg)
{
    struct client *client = arg;

    serve_client(client);
    end_client(client);
    return NULL;
}

/* Takes over fd, and closes it if there is no memory or thread for the client. */
static void start_client(struct pfs_control *c, int fd)
{
    struct client *client = calloc(1, sizeof(*client));

    if (!client) {
        close(fd);
        return;
    }
    client->control = c;
    client->fd = fd;
    pfs_idle_add(&c->idle, &client->socket, fd);
    pthread_mutex_lock(&c->mu);
    client->next = c->clients;
    c->clients = client;
    c->n_clients++;
    pthread_mutex_unlock(&c->mu);
    if (pfs_thread_start(NULL, "control-client", serve_in_thread, client)) {
        pfs_log_warn("mount", "out of memory for a client of the control socket");
        end_client(client);
    }
}

/* --- the thread that listens ----------------------------------------------------------------- */

/* Fill in what to poll: news, new clients unless there are too many, and each client, which may
 * hang up. Returns the number of entries; 0: the thread is to end. */
static nfds_t watch(struct pfs_control *c, struct pollfd *p)
{
    const unsigned max = PFS_CONTROL_CLIENTS_MAX + pfs_idle_slots(&c->idle);
    nfds_t n = 2;

    pthread_mutex_lock(&c->mu);
    p[0] = (struct pollfd){.fd = c->news_fd, .events = POLLIN};
    p[1] = (struct pollfd){.fd = c->n_clients < max ? c->listen_fd : -1, .events = POLLIN};
    for (const struct client *client = c->clients; client; client = client->next)
        if (!client->gone)
            p[n++] = (struct pollfd){.fd = client->fd};
    if (c->quit)
        n = 0;
    pthread_mutex_unlock(&c->mu);
    return n;
}

/* An interrupted command has closed its connection: cancel its request. */
static void note_gone(struct pfs_control *c, const struct pollfd *p, nfds_t n)
{
    pthread_mutex_lock(&c->mu);
    for (nfds_t i = 0; i < n; i++)
        for (struct client *client = c->clients; client && p[i].revents; client = client->next)
            if (client->fd == p[i].fd)
                client->gone = true;
    pthread_mutex_unlock(&c->mu);
}

static bool has_clients(struct pfs_control *c)
{
    bool any;

    pthread_mutex_lock(&c->mu);
    any = c->n_clients > 0;
    pthread_mutex_unlock(&c->mu);
    return any;
}

static void *serve_clients(void *arg)
{
    struct pollfd p[2 + PFS_CONTROL_CLIENTS_MAX + PFS_IDLE_SLOTS_MAX];
    struct pfs_control *c = arg;
    uint64_t news;
    nfds_t n;
    int fd;

    while ((n = watch(c, p)) > 0) {
        const int ready = poll(p, n, c->listen_socket.task ? LINGER_MS : -1);

        if (ready == 0 && !has_clients(c) && pfs_task_socket_await(&c->listen_socket, EPOLLIN))
            break;
        if (ready <= 0)
            continue;
        note_gone(c, p + 2, n - 2);
        if (p[0].revents)
            (void)!read(c->news_fd, &news, sizeof(news));
        if (!p[1].revents)
            continue;
        fd = accept4(c->listen_fd, NULL, NULL, SOCK_CLOEXEC);
        if (fd >= 0) {
            start_client(c, fd);
        } else if (errno == EMFILE || errno == ENFILE || errno == ENOMEM) {
            /* The client stays in the queue. Try again when a descriptor may have been closed. */
            poll(&p[0], 1, 1000);
        }
    }
    return NULL;
}

static int start_thread(struct pfs_control *c)
{
    int err;

    if (c->has_thread)
        pthread_join(c->thread, NULL);
    err = pfs_thread_start(&c->thread, "control", serve_clients, c);
    c->has_thread = !err;
    return err;
}

static uint64_t on_connection(void *arg)
{
    struct pfs_control *c = arg;

    return start_thread(c) ? pfs_mono_ns() + PFS_NS_PER_S : PFS_NEVER;
}

static int await_connection(struct pfs_control *c)
{
    const struct pfs_task_config config = {c->node->config.workers, PFS_LANE_VOLUME, on_connection,
                                           c, 0};
    int err = pfs_task_start(&c->starter, &config, PFS_NEVER);

    if (!err)
        err = pfs_task_socket_add(&c->listen_socket, c->listen_fd, &c->starter);
    if (!err && !pfs_task_socket_await(&c->listen_socket, EPOLLIN))
        err = pfs_fail_errno(errno, "control socket");
    return err;
}

/* A socket's name is limited to 107 bytes, so use the volume's descriptor and not its path. */
static struct sockaddr_un address(struct pfs_node *node)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};

    snprintf(a.sun_path, sizeof(a.sun_path), "/proc/self/fd/%d/%s",
             pfs_volume_dir_fd(node->volume_dir), PFS_CONTROL_NAME);
    return a;
}

static int listen_on(struct pfs_control *c)
{
    struct sockaddr_un a = address(c->node);

    c->listen_fd = c->node->frontend->inherited_control(c->node->frontend_ctx);
    if (c->listen_fd >= 0)
        return 0;
    c->listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (c->listen_fd < 0)
        return pfs_fail_errno(errno, "control socket");
    /* The file gets its mode from the socket, so there is no moment at which others can connect. */
    if (fchmod(c->listen_fd, 0600) != 0)
        return pfs_fail_errno(errno, "control socket");
    unlinkat(pfs_volume_dir_fd(c->node->volume_dir), PFS_CONTROL_NAME, 0);
    if (bind(c->listen_fd, (struct sockaddr *)&a, sizeof(a)) != 0 ||
        listen(c->listen_fd, SOMAXCONN) != 0)
        return pfs_fail_errno(errno, "%s/%s", pfs_volume_dir_path(c->node->volume_dir),
                              PFS_CONTROL_NAME);
    return 0;
}

/* The name is never removed at the end: by then another mount may have the device's number. */
static int listen_for_all(struct pfs_control *c, const char *device)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};

    snprintf(a.sun_path, sizeof(a.sun_path), PFS_DELEGATION_DIR "/%s", device);
    if (mkdir(PFS_DELEGATION_DIR, 0755) == 0)
        (void)chmod(PFS_DELEGATION_DIR, 0755);
    unlink(a.sun_path);
    c->delegated = true;
    c->listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (c->listen_fd < 0 || bind(c->listen_fd, (struct sockaddr *)&a, sizeof(a)) != 0 ||
        chmod(a.sun_path, 0666) != 0 || listen(c->listen_fd, SOMAXCONN) != 0)
        return pfs_fail_errno(errno, "%s", a.sun_path);
    return 0;
}

static void close_all(struct pfs_control *c)
{
    pfs_task_stop(&c->starter);
    if (c->listen_socket.task)
        pfs_task_socket_remove(&c->listen_socket);
    if (c->listen_fd >= 0)
        close(c->listen_fd);
    if (c->news_fd >= 0)
        close(c->news_fd);
    pfs_idle_release(&c->idle);
    sem_destroy(&c->turns);
    pthread_mutex_destroy(&c->mu);
    pthread_cond_destroy(&c->none);
    free(c);
}

int pfs_control_start(struct pfs_node *node, const char *device, struct pfs_control **out)
{
    struct pfs_control *c = malloc(sizeof(*c));
    int err;

    if (!c)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *c = (struct pfs_control){.node = node, .listen_fd = -1, .news_fd = eventfd(0, EFD_CLOEXEC)};
    pfs_idle_init(&c->idle);
    sem_init(&c->turns, 0, PFS_CONTROL_CLIENTS_MAX);
    pthread_mutex_init(&c->mu, NULL);
    pthread_cond_init(&c->none, NULL);
    err = c->news_fd < 0 ? pfs_fail_errno(errno, "eventfd")
          : device       ? listen_for_all(c, device)
                         : listen_on(c);
    if (!err)
        err = node->config.resources ? await_connection(c) : start_thread(c);
    if (err)
        close_all(c);
    else
        *out = c;
    return err;
}

int pfs_control_fd(const struct pfs_control *c)
{
    return c ? c->listen_fd : -1;
}

void pfs_control_stop(struct pfs_control *c)
{
    if (!c)
        return;
    pfs_task_stop(&c->starter);
    pthread_mutex_lock(&c->mu);
    c->quit = true;
    for (struct client *client = c->clients; client; client = client->next)
        client->gone = true; /* its request might take hours */
    wake_listener(c);
    pthread_mutex_unlock(&c->mu);
    if (c->has_thread)
        pthread_join(c->thread, NULL);
    pthread_mutex_lock(&c->mu);
    while (c->n_clients > 0)
        pthread_cond_wait(&c->none, &c->mu);
    pthread_mutex_unlock(&c->mu);
    if (!c->delegated)
        unlinkat(pfs_volume_dir_fd(c->node->volume_dir), PFS_CONTROL_NAME, 0);
    close_all(c);
}
