/* A network with a delay, for kernels without netem: a relay that passes everything on after a
 * while.
 *
 *     slowwire MICROSECONDS[,MB_PER_SECOND] PORT:TARGET...
 *
 * It listens at each PORT of 127.0.0.1, and connects to TARGET: a port there, or a socket's path.
 * Bytes arrive that much later in each direction, and at most at that rate on each connection. As
 * many as fit into QUEUE chunks are under way. Prints "ready". */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"

#define QUEUE 64
#define CHUNK 65536

static uint64_t delay_ns;
static uint64_t mb_per_s; /* 0: no limit */

struct chunk {
    uint64_t due_ns;
    size_t len;
    unsigned char data[CHUNK];
};

/* One direction of a connection. */
struct wire {
    int from, to;
    atomic_uint *users; /* of the two sockets: this direction and the other one */
    unsigned first, n;  /* of the chunks that are under way */
    uint64_t last_due_ns;
    struct chunk chunks[QUEUE];
};

static void __attribute__((noreturn)) die(const char *what)
{
    fprintf(stderr, "slowwire: %s: %s\n", what, strerror(errno));
    exit(1);
}

static int send_all(int fd, const unsigned char *data, size_t len)
{
    while (len > 0) {
        const ssize_t n = send(fd, data, len, MSG_NOSIGNAL);

        if (n < 0)
            return -1;
        data += n;
        len -= (size_t)n;
    }
    return 0;
}

static int take(struct wire *w)
{
    struct chunk *c = &w->chunks[(w->first + w->n) % QUEUE];
    const ssize_t n = recv(w->from, c->data, CHUNK, 0);

    if (n <= 0)
        return -1;
    c->len = (size_t)n;
    c->due_ns = pfs_mono_ns() + delay_ns;
    if (mb_per_s)
        c->due_ns = pfs_max64(c->due_ns, w->last_due_ns) + c->len * 1000 / mb_per_s;
    w->last_due_ns = c->due_ns;
    w->n++;
    return 0;
}

static int deliver(struct wire *w)
{
    while (w->n > 0 && w->chunks[w->first].due_ns <= pfs_mono_ns()) {
        const struct chunk *c = &w->chunks[w->first];

        if (send_all(w->to, c->data, c->len))
            return -1;
        w->first = (w->first + 1) % QUEUE;
        w->n--;
    }
    return 0;
}

/* Returns whether there is something to take. */
static bool wait_for_work(const struct wire *w, bool open)
{
    struct pollfd fd = {.fd = open && w->n < QUEUE ? w->from : -1, .events = POLLIN};
    const uint64_t now_ns = pfs_mono_ns(), due_ns = w->n ? w->chunks[w->first].due_ns : 0;
    struct timespec ts = {.tv_nsec = due_ns > now_ns ? (long)(due_ns - now_ns) : 0};

    return ppoll(&fd, 1, w->n ? &ts : NULL, NULL) > 0 && fd.revents;
}

static void *carry(void *arg)
{
    struct wire *w = arg;
    bool open = true;

    prctl(PR_SET_TIMERSLACK, 1);
    while (open || w->n > 0) {
        if (wait_for_work(w, open))
            open = take(w) == 0;
        if (deliver(w))
            break;
    }
    shutdown(w->from, SHUT_RD);
    shutdown(w->to, SHUT_WR);
    if (atomic_fetch_sub(w->users, 1) == 1) {
        close(w->from);
        close(w->to);
        free(w->users);
    }
    free(w);
    return NULL;
}

static void begin(int from, int to, atomic_uint *users)
{
    struct wire *w = calloc(1, sizeof(*w));
    const int one = 1;
    pthread_t thread;

    if (!w)
        die("memory");
    w->from = from;
    w->to = to;
    w->users = users;
    setsockopt(to, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    if ((errno = pthread_create(&thread, NULL, carry, w)) != 0)
        die("pthread_create");
    pthread_detach(thread);
}

static struct sockaddr_in at(int port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)port),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static int connect_to(const char *target)
{
    const struct sockaddr_in port = at(atoi(target));
    struct sockaddr_un path = {.sun_family = AF_UNIX};
    const bool is_path = target[0] == '/';
    const int fd = socket(is_path ? AF_UNIX : AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    snprintf(path.sun_path, sizeof(path.sun_path), "%s", target);
    if (fd < 0)
        die("socket");
    if (is_path ? connect(fd, (const struct sockaddr *)&path, sizeof(path))
                : connect(fd, (const struct sockaddr *)&port, sizeof(port))) {
        close(fd);
        return -1;
    }
    return fd;
}

static void connect_through(int client, const char *target)
{
    const int server = connect_to(target);
    atomic_uint *users = malloc(sizeof(*users));

    if (!users)
        die("memory");
    if (server < 0) {
        close(client);
        free(users);
        return;
    }
    atomic_init(users, 2);
    begin(client, server, users);
    begin(server, client, users);
}

static int listen_at(int port)
{
    const struct sockaddr_in address = at(port);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1;

    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
    if (fd < 0 || bind(fd, (const struct sockaddr *)&address, sizeof(address)) || listen(fd, 64))
        die("listen");
    return fd;
}

int main(int argc, char **argv)
{
    struct pollfd *fds = calloc((size_t)argc, sizeof(*fds));
    const char **targets = calloc((size_t)argc, sizeof(*targets));
    const int n = argc - 2;
    char *rate;

    if (n < 1 || !fds || !targets) {
        fprintf(stderr, "Usage: slowwire MICROSECONDS[,MB_PER_SECOND] PORT:TARGET...\n");
        return 2;
    }
    delay_ns = strtoull(argv[1], &rate, 10) * 1000;
    mb_per_s = *rate == ',' ? strtoull(rate + 1, NULL, 10) : 0;
    for (int i = 0; i < n; i++) {
        const char *colon = strchr(argv[i + 2], ':');

        if (!colon)
            die(argv[i + 2]);
        targets[i] = colon + 1;
        fds[i] = (struct pollfd){.fd = listen_at(atoi(argv[i + 2])), .events = POLLIN};
    }
    printf("ready\n");
    fflush(stdout);
    while (poll(fds, (nfds_t)n, -1) > 0)
        for (int i = 0; i < n; i++)
            if (fds[i].revents)
                connect_through(accept(fds[i].fd, NULL, NULL), targets[i]);
    return 0;
}
