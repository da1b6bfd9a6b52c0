#include "pg/policy/import_source.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/notice.h"
#include "fs/client/compute_mount.h"
#include "fs/postgres/crc32c.h"
#include "fs/postgres/timeline.h"
#include "net/address.h"
#include "pg/cluster/owner.h"
#include "pg/policy/follower_gaps.h"

#define ANSWER_MS 10000

static struct pfs_path this_host(void)
{
    struct pfs_path name = {""};

    (void)gethostname(name.s, HOST_NAME_MAX + 1);
    return name;
}

/* The address, not the name: after a move, that may lead to the new server. */
static struct pfs_path peer_of(int fd)
{
    struct sockaddr_un peer = {0};
    socklen_t len = sizeof(peer);
    char address[96];

    if (getpeername(fd, (struct sockaddr *)&peer, &len) == 0 && peer.sun_family == AF_UNIX)
        return pfs_path("socket %s%.107s", *peer.sun_path ? "" : "@",
                        peer.sun_path + !*peer.sun_path);
    pfs_address_print(fd, true, address, sizeof(address));
    return pfs_path("address %s", address);
}

struct pfs_path pfs_pg_source_describe(const char *data, const struct pfs_pg_session *session)
{
    const struct pfs_path place = *data ? pfs_path("%s %s", session ? "running" : "stopped", data)
                                        : peer_of(pfs_pg_sql_socket(session));

    return pfs_path("%s\n%s\n", this_host().s, place.s);
}

/* --- looking ---------------------------------------------------------------------------------- */

/* A lock file without a server may be that of a crash, or of a server in a container. */
static enum pfs_pg_source_state probe_directory(const char *data)
{
    struct pfs_pg_server server;
    bool is_locked;

    pfs_pg_server_inspect(data, &server);
    if (server.pid)
        return PFS_PG_SOURCE_RUNS;
    return pfs_check_exists(data, "postmaster.pid", &is_locked) || is_locked ? PFS_PG_SOURCE_UNKNOWN
                                                                             : PFS_PG_SOURCE_GONE;
}

static enum pfs_pg_source_state probe_socket(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    const size_t len = strnlen(path, sizeof(address.sun_path) - 1);
    int errnum = 0;

    if (fd < 0)
        return PFS_PG_SOURCE_UNKNOWN;
    memcpy(address.sun_path, path, len);
    if (*path == '@')
        address.sun_path[0] = '\0';
    if (connect(fd, (struct sockaddr *)&address,
                (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)) != 0)
        errnum = errno;
    close(fd);
    return !errnum                                      ? PFS_PG_SOURCE_RUNS
           : errnum == ENOENT || errnum == ECONNREFUSED ? PFS_PG_SOURCE_GONE
                                                        : PFS_PG_SOURCE_UNKNOWN;
}

static enum pfs_pg_source_state probe_address(const char *address)
{
    const uint64_t until_ms = pfs_mono_ms() + ANSWER_MS;
    struct pfs_dial dial;
    int result;

    if (pfs_dial_begin(address, &dial))
        return PFS_PG_SOURCE_UNKNOWN;
    while ((result = pfs_dial_step(&dial, pfs_mono_ms())) == 0 && pfs_mono_ms() < until_ms)
        (void)poll(&(struct pollfd){.fd = dial.fd, .events = POLLOUT}, 1, 100);
    close(dial.fd);
    return result > 0                                  ? PFS_PG_SOURCE_RUNS
           : result < 0 && dial.errnum == ECONNREFUSED ? PFS_PG_SOURCE_GONE
                                                       : PFS_PG_SOURCE_UNKNOWN;
}

/* What only the importing machine could see stays as it was, if it was stopped. */
static enum pfs_pg_source_state probe_source(const char *host, const char *kind, const char *place)
{
    const bool is_address = strcmp(kind, "address") == 0, was_stopped = !strcmp(kind, "stopped");

    if (strcmp(host, this_host().s) != 0 && (!is_address || pfs_address_is_loopback(place)))
        return was_stopped ? PFS_PG_SOURCE_GONE : PFS_PG_SOURCE_UNKNOWN;
    if (is_address)
        return probe_address(place);
    if (was_stopped || strcmp(kind, "running") == 0)
        return probe_directory(place);
    return strcmp(kind, "socket") == 0 ? probe_socket(place) : PFS_PG_SOURCE_UNKNOWN;
}

/* The user has made the import a standby since. pagefs numbers inodes in the order of creation. */
static bool was_made_standby(const char *data)
{
    struct stat signal, source;

    return lstat(pfs_path("%s/standby.signal", data).s, &signal) == 0 &&
           lstat(pfs_path("%s/" PFS_PG_SOURCE_FILE, data).s, &source) == 0 &&
           signal.st_ino > source.st_ino && !pfs_exists(data, PFS_REPLICA_NAME) &&
           !pfs_exists(data, PFS_SEAL_NAME);
}

int pfs_pg_source_probe(const struct pfs_pg_cluster *c, enum pfs_pg_source_state *state,
                        struct pfs_path *place)
{
    char host[256], kind[16];
    struct pfs_pg_spec last;
    bool is_whole;
    FILE *f;
    int err = pfs_pg_last_spec(c->data, &last);

    *state = PFS_PG_SOURCE_GONE;
    /* pg_ctl leaves the file there. */
    if (err || last.role == PFS_PG_ORIGINAL || was_made_standby(c->data))
        return err;
    if ((err = pfs_pg_read_as_owner(c->data, PFS_PG_SOURCE_FILE, &f)))
        return err == PFS_ENOENT ? 0 : err;
    is_whole = fscanf(f, "%255[^\n] %15s %4095[^\n]", host, kind, place->s) == 3;
    fclose(f);
    *state = is_whole ? probe_source(host, kind, place->s) : PFS_PG_SOURCE_UNKNOWN;
    if (!is_whole)
        *place = pfs_path("see " PFS_PG_SOURCE_FILE);
    return 0;
}

int pfs_pg_source_mark(const char *data, const char *name, struct pfs_follow_mark *out)
{
    char line[128] = "";
    FILE *f;
    int err = pfs_pg_read_as_owner(data, name, &f);

    if (!err) {
        if (!fgets(line, sizeof(line), f) && ferror(f))
            err = pfs_fail_errno(errno, "%s/%s", data, name);
        fclose(f);
    }
    pfs_follow_mark_parse(line, out);
    return err == PFS_ENOENT ? 0 : err;
}

/* One command may start many servers. */
static void warn_of_gaps(const char *data)
{
    static _Thread_local uint32_t last;
    const struct pfs_path warning = pfs_pg_gaps_warning(data);
    const uint32_t hash = pfs_crc32c(0, warning.s, strlen(warning.s));

    if (*warning.s && hash != last)
        pfs_notice("warning: %s", warning.s);
    last = hash;
}

int pfs_pg_source_leave(const struct pfs_pg_cluster *c)
{
    struct pfs_follow_mark mark;
    int err = pfs_pg_source_mark(c->data, PFS_PG_FOLLOWER_MARK, &mark);

    if (err || !mark.as_of_ns)
        return err;
    if (mark.branch && mark.branch == pfs_client_branch_id(c->data))
        return pfs_fail(
            PFS_EBUSY,
            "this branch follows another server, so no other may run on it: create a branch of it, "
            "or stop following with `pagefs pg promote` or `pagefs unfollow`");
    warn_of_gaps(c->data);
    err = pfs_pg_replace_as_owner(c, PFS_PG_FOLLOWED_MARK, pfs_follow_mark_print(&mark).s);
    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_FOLLOWER_MARK);
}
