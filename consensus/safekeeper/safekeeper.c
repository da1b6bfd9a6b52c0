#include "consensus/safekeeper/safekeeper.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/clock.h"
#include "base/create_at.h"
#include "base/durable.h"
#include "consensus/safekeeper/identity.h"
#include "consensus/safekeeper/safekeeper_impl.h"
#include "net/address.h"

#define FILES_WANTED 1048576

/* --- set-up ----------------------------------------------------------------------------------- */

static int take_lock(struct pfs_safekeeper *sk)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    char pid[32] = "";
    int len;

    sk->lock_fd = pfs_create_at(pfs_io_posix_dirfd(sk->io), "lock", O_RDWR);
    if (sk->lock_fd < 0)
        return pfs_beneath_fail(errno, "%s/lock", sk->config.data_dir);
    if (fcntl(sk->lock_fd, F_OFD_SETLK, &lock) != 0) {
        (void)!pread(sk->lock_fd, pid, sizeof(pid) - 1, 0);
        pid[strcspn(pid, "\n")] = '\0';
        return pfs_fail(PFS_EBUSY, "%s is in use by another safekeeper (process %s)",
                        sk->config.data_dir, pid[0] ? pid : "?");
    }
    len = snprintf(pid, sizeof(pid), "%d\n", (int)getpid());
    if (ftruncate(sk->lock_fd, 0) != 0 || pwrite(sk->lock_fd, pid, (size_t)len, 0) != len)
        return pfs_fail_errno(errno, "%s/lock", sk->config.data_dir);
    return 0;
}

static int load_tls(struct pfs_safekeeper *sk)
{
    const struct pfs_safekeeper_config *c = &sk->config;
    char host[PFS_HOST_MAX], port[8];
    int err = pfs_address_split(c->listen, host, port);

    if (err)
        return err;
    if (!c->ca_file && !c->cert_file && !c->key_file) {
        if (!c->insecure && !pfs_address_is_loopback(c->listen))
            return pfs_fail(PFS_EINVAL,
                            "listening at %s without TLS would let anyone write: give --ca, "
                            "--cert and --key (pagefs cert makes them), or --insecure",
                            c->listen);
        return 0;
    }
    if (!c->ca_file || !c->cert_file || !c->key_file)
        return pfs_fail(PFS_EINVAL, "TLS needs all of --ca, --cert and --key");
    return pfs_tls_load(c->ca_file, c->cert_file, c->key_file, &sk->tls);
}

static int start_listening(struct pfs_safekeeper *sk)
{
    int err = pfs_address_listen(sk->config.listen, &sk->listen_fd);

    if (err)
        return err;
    pfs_address_print(sk->listen_fd, false, sk->address, sizeof(sk->address));
    sk_peers_init(sk);
    return pfs_poller_init(&sk->poller);
}

/* Each segment that is kept takes a file descriptor. */
static void raise_file_limit(void)
{
    struct rlimit limit = {.rlim_cur = FILES_WANTED, .rlim_max = FILES_WANTED};

    if (setrlimit(RLIMIT_NOFILE, &limit) == 0 || getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
}

int pfs_safekeeper_create(const struct pfs_safekeeper_config *config, struct pfs_safekeeper **out)
{
    struct pfs_safekeeper *sk = calloc(1, sizeof(*sk));
    int err;

    if (!sk)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    sk->config = *config;
    sk->lock_fd = sk->listen_fd = -1;
    sk->poller = PFS_POLLER_CLOSED;
    sk_work_init(&sk->work);
    pthread_mutex_init(&sk->send_mu, NULL);
    pthread_mutex_init(&sk->metrics_mu, NULL);
    raise_file_limit();
    pfs_idle_init(&sk->idle);
    if (pfs_mkdir_durably(config->data_dir, 0700) != 0 && errno != EEXIST)
        err = pfs_fail_errno(errno, "%s", config->data_dir);
    else
        err = pfs_io_posix_create(config->data_dir, &sk->io);
    if (!err)
        err = take_lock(sk);
    if (!err)
        err = pfs_identity_open(sk->io, config->id, &sk->node);
    if (err)
        err = pfs_context(err, "%s", config->data_dir);
    if (!err)
        err = load_tls(sk);
    if (!err)
        err = sk_table_scan(sk);
    if (!err)
        err = start_listening(sk);
    if (err) {
        pfs_safekeeper_destroy(sk);
        return err;
    }
    sk_space_check(sk);
    sk->why_unready = SK_JUST_STARTED;
    sk->metrics = sk_metrics_make(sk); /* for a request that comes before the first turn */
    *out = sk;
    return 0;
}

static void close_fd(int fd)
{
    if (fd >= 0)
        close(fd);
}

int pfs_safekeeper_destroy(struct pfs_safekeeper *sk)
{
    const int err = sk_table_release(sk);

    sk_feeds_release(sk);
    pfs_links_release(&sk->peers);
    sk_channels_release(sk);
    while (sk->clients) {
        struct sk_client *client = sk->clients;

        sk->clients = client->next;
        pfs_conn_free(client->conn);
        free(client);
    }
    pfs_idle_release(&sk->idle);
    pfs_tls_free(sk->tls);
    close_fd(sk->listen_fd);
    pfs_poller_release(&sk->poller);
    if (sk->io)
        sk->io->ops->destroy(sk->io);
    close_fd(sk->lock_fd);
    sk_work_release(&sk->work);
    pthread_mutex_destroy(&sk->send_mu);
    pthread_mutex_destroy(&sk->metrics_mu);
    free(sk->metrics);
    free(sk);
    return err;
}

const char *pfs_safekeeper_address(const struct pfs_safekeeper *sk)
{
    return sk->address;
}

void pfs_safekeeper_stop(struct pfs_safekeeper *sk)
{
    sk->stop = true;
    pfs_poller_wake(&sk->poller);
}

void pfs_safekeeper_reload(struct pfs_safekeeper *sk)
{
    sk->reload = true;
    pfs_poller_wake(&sk->poller);
}

char *pfs_safekeeper_metrics(struct pfs_safekeeper *sk)
{
    char *copy;

    pthread_mutex_lock(&sk->metrics_mu);
    copy = strdup(sk->metrics ? sk->metrics : "");
    pthread_mutex_unlock(&sk->metrics_mu);
    return copy;
}

bool pfs_safekeeper_runs(struct pfs_safekeeper *sk)
{
    return pfs_mono_ms() - sk->turn_ms < 10000;
}

bool pfs_safekeeper_healthy(struct pfs_safekeeper *sk)
{
    return pfs_safekeeper_runs(sk) && !sk->failing;
}

const char *pfs_safekeeper_why_unready(struct pfs_safekeeper *sk)
{
    return sk->why_unready;
}
