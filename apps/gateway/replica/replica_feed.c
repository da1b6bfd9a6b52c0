#include "apps/gateway/replica/replica_feed.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/thread.h"
#include "pg/sql/sql_raw.h"
#include "pg/wire/message_build.h"
#include "pg/wire/wal_stream.h"

#define WAIT_MS     200 /* between two checks of `stopping` */
#define GREETING_MS 5000

struct pfs_db_replica_feed {
    pfs_feed_connect_fn *connect;
    void *ctx;
    int listener;
    pthread_t thread;
    atomic_bool stopping; /* the thread ends; the listener stays until the feed is stopped */
};

/* --- one connection --------------------------------------------------------------------------- */

/* libpq sends its startup packet with one write. */
static bool asks_for_replication(int fd)
{
    unsigned char packet[PFS_STARTUP_MAX];
    const char *name, *value;

    (void)poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, GREETING_MS);
    const ssize_t len = recv(fd, packet, sizeof(packet), 0);

    if (len <= 0)
        return false;
    struct pfs_startup s = pfs_startup_decode(packet, (size_t)len);

    while (s.kind == PFS_STARTUP_MESSAGE && pfs_startup_next_parameter(&s, &name, &value))
        if (strcmp(name, "replication") == 0)
            return strcmp(value, "true") == 0;
    return false;
}

static bool is_standbys_command(const struct pfs_pg_message *m)
{
    static const char *const allowed[] = {"IDENTIFY_SYSTEM", "TIMELINE_HISTORY ",
                                          "START_REPLICATION ", NULL};

    if (!m->len || m->body[m->len - 1] != '\0' || strcasestr(m->body, "slot"))
        return false;
    for (const char *const *command = allowed; *command; command++)
        if (strncmp(m->body, *command, strlen(*command)) == 0)
            return true;
    return false;
}

/* False: the connection must end. */
static bool pass_to_primary(struct pfs_pg_end *primary, const struct pfs_pg_message *m)
{
    unsigned char copy[PFS_PG_HEADER_BYTES + PFS_WAL_STREAM_STATUS_BYTES];

    if (m->type == PFS_FE_COPY_DONE || (m->type == PFS_FE_QUERY && is_standbys_command(m))) {
        pfs_pg_forward(primary, m);
        return true;
    }
    if (m->type != PFS_FE_COPY_DATA || pfs_pg_message_size(m) > sizeof(copy))
        return false;
    memcpy(copy, m->body - PFS_PG_HEADER_BYTES, pfs_pg_message_size(m));
    pfs_wal_stream_confirm_nothing(copy + PFS_PG_HEADER_BYTES, m->len);
    return pfs_pg_end_put(primary, copy, pfs_pg_message_size(m));
}

static ssize_t receive_wal(void *session, void *buf, size_t size)
{
    return pfs_pg_raw_receive(session, buf, size);
}

static ssize_t send_reply(void *session, const void *bytes, size_t len)
{
    return pfs_pg_raw_send(session, bytes, len);
}

static void relay(struct pfs_db_replica_feed *f, struct pfs_pg_link *link)
{
    struct pfs_pg_message m;

    while (!f->stopping && !link->client.at_eof && !link->server.at_eof) {
        if (!pfs_pg_link_transfer(link, true))
            (void)pfs_pg_link_wait(link, true, WAIT_MS);
        while (pfs_pg_end_take(&link->server, &m))
            pfs_pg_forward(&link->client, &m);
        while (pfs_pg_end_take(&link->client, &m))
            if (!pass_to_primary(&link->server, &m))
                return;
    }
}

static void serve_standby(struct pfs_db_replica_feed *f, int fd)
{
    struct pfs_pg_session *primary = NULL;
    struct pfs_pg_link link;

    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    pfs_pg_link_init(&link, fd);
    if (f->connect(f->ctx, &primary)) {
        pfs_pg_send_fatal(&link.client, PFS_SQLSTATE_CANNOT_CONNECT_NOW, pfs_err_message(),
                          PFS_PG_REFUSAL_MAX);
    } else {
        link.server.fd = pfs_pg_sql_socket(primary);
        link.server.transport = (struct pfs_pg_transport){receive_wal, send_reply, primary};
        pfs_pg_send_authentication(&link.client, PFS_AUTHENTICATION_OK, "");
        pfs_pg_send_parameter_status(&link.client, "server_version",
                                     pfs_path("%d.0", pfs_pg_sql_version(primary)).s);
        pfs_pg_send_ready_for_query(&link.client, PFS_PG_STATUS_IDLE);
        relay(f, &link);
    }
    (void)pfs_pg_end_flush(&link.client);
    pfs_pg_link_release(&link);
    pfs_pg_sql_close(&primary);
}

/* --- the thread ------------------------------------------------------------------------------- */

/* One connection at a time, so a feed takes at most one of the primary's WAL senders. */
static void *feed_main(void *arg)
{
    struct pfs_db_replica_feed *f = arg;

    while (!f->stopping) {
        const int fd = accept4(f->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd < 0)
            pfs_pg_pause();
        else if (!f->stopping && asks_for_replication(fd))
            serve_standby(f, fd);
        pfs_close_quietly(fd);
    }
    return NULL;
}

/* A thread of its own, since it ends up in the namespace. It replaces the namespace's descriptor by
 * a socket in there, or by -errno. */
static void *make_socket_inside(void *arg)
{
    int *fd = arg;

    *fd = setns(*fd, CLONE_NEWNET) == 0 ? socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0) : -1;
    if (*fd < 0)
        *fd = -errno;
    return NULL;
}

static int listen_inside(int network_fd, int *listener)
{
    const struct sockaddr_in at = {.sin_family = AF_INET,
                                   .sin_port = htons((uint16_t)atoi(PFS_FEED_PORT)),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    pthread_t thread;
    int fd = network_fd;
    const int err = pfs_thread_start(&thread, "replica-feed", make_socket_inside, &fd);

    if (err)
        return err;
    pthread_join(thread, NULL);
    if (fd < 0)
        return pfs_fail_errno(-fd, "making a socket in the replica's network namespace");
    *listener = fd;
    if (bind(fd, (const struct sockaddr *)&at, sizeof(at)) != 0 || listen(fd, 4) != 0)
        return pfs_fail_errno(errno, "listening in the replica's network namespace");
    return 0;
}

int pfs_db_replica_feed_start(int network_fd, pfs_feed_connect_fn *connect, void *ctx,
                              struct pfs_db_replica_feed **out)
{
    struct pfs_db_replica_feed *f = malloc(sizeof(*f));
    int err;

    if (!f)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *f = (struct pfs_db_replica_feed){.connect = connect, .ctx = ctx, .listener = -1};
    err = listen_inside(network_fd, &f->listener);
    if (!err)
        err = pfs_thread_start(&f->thread, "replica-feed", feed_main, f);
    if (err) {
        pfs_close_quietly(f->listener);
        free(f);
        return err;
    }
    *out = f;
    return 0;
}

/* The standby's next connection waits in the listener's queue. If that were refused, the standby
 * would log an error twice a second. */
void pfs_db_replica_feed_cut(struct pfs_db_replica_feed *f)
{
    f->stopping = true;
}

void pfs_db_replica_feed_stop(struct pfs_db_replica_feed *f)
{
    if (!f)
        return;
    f->stopping = true;
    (void)shutdown(f->listener, SHUT_RDWR); /* ends accept() */
    pthread_join(f->thread, NULL);
    close(f->listener);
    free(f);
}
