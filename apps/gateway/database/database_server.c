/* Starts and stops a database's server. The server outlives the gateway, which finds it again by
 * its socket:
 *
 *     RUN/ROLE.hba   its pg_hba.conf
 *     RUN/ROLE/      has its socket. It belongs to the cluster's owner until the server is
 *                    admitted, and then to root. So nobody but the gateway reaches the socket, and
 *                    the owner can't put a link to another one in its place.
 *
 * RUN is the gateway's run directory, ROLE is the database's login role, and *admitted* means
 * opened to clients. The server sees nothing else of RUN, nor of the other directories of
 * pagefs. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "apps/cli/managers.h"
#include "apps/gateway/database/database_impl.h"
#include "apps/gateway/replica/replica_set.h"
#include "apps/gateway/start_settings.h"
#include "base/beneath.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/api/delegation.h"
#include "fs/client/compute_mount.h"
#include "fs/client/locate.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/instance/instance.h"
#include "pg/policy/quick_recovery.h"
#include "pg/replica/pg_replica.h"
#include "pg/sandbox/isolation.h"
#include "pg/sandbox/sandbox.h"
#include "pg/wake/activity.h"

#define BY_PIDFD  ((idtype_t)3) /* P_PIDFD, which older headers lack */
#define STOP_MS   60000         /* for each signal */
#define NAMES_MAX 512

/* The texts of the original's statements, which may have passwords. */
#define STATEMENTS "pg_stat/pg_stat_statements.stat"

/* --- the process ------------------------------------------------------------------------------ */

struct pfs_path pfs_db_socket_dir(const struct pfs_db *db)
{
    return pfs_path("%s/%s", db->all->config.run_dir, db->role);
}

struct pfs_path pfs_db_socket(const struct pfs_db *db)
{
    return pfs_path("%s/%s/.s.PGSQL." PFS_DB_PORT, db->all->config.run_dir, db->role);
}

static struct pfs_path hba_of(const struct pfs_db *db)
{
    return pfs_path("%s/%s.hba", db->all->config.run_dir, db->role);
}

void pfs_db_server_signal(const struct pfs_db *db, int signal)
{
    if (db->pidfd >= 0)
        (void)syscall(SYS_pidfd_send_signal, db->pidfd, signal, NULL, 0);
}

bool pfs_db_server_has_ended(const struct pfs_db *db)
{
    return db->pidfd < 0 || poll(&(struct pollfd){.fd = db->pidfd, .events = POLLIN}, 1, 0) > 0;
}

static void set_state(struct pfs_db *db, enum pfs_db_server state)
{
    pthread_mutex_lock(&db->all->mu);
    db->server = state;
    db->used_ns = pfs_mono_ns();
    if (state == PFS_DB_RUNNING)
        db->failed_err = 0;
    pthread_cond_broadcast(&db->all->changed);
    pthread_mutex_unlock(&db->all->mu);
}

static int set_process(struct pfs_db *db, pid_t pid)
{
    const int fd = (int)syscall(SYS_pidfd_open, pid, 0);

    if (fd < 0)
        return pfs_fail_errno(errno, "watching process %d", (int)pid);
    pthread_mutex_lock(&db->all->mu);
    db->pid = pid;
    db->pidfd = fd;
    if (db->all->canceled)
        pfs_db_server_signal(db, SIGQUIT);
    pthread_mutex_unlock(&db->all->mu);
    return 0;
}

static void remove_files(const struct pfs_db *db)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    (void)unlink(hba_of(db).s);
    if (pfs_io_remove_tree(db->all->run, db->role))
        pfs_db_fail_again(PFS_EIO, why);
}

/* Change how much of the gateway's spare buffers the server has. Returns what it got. */
static uint64_t borrow_buffers(struct pfs_db *db, uint64_t wanted_bytes)
{
    struct pfs_databases *d = db->all;

    pthread_mutex_lock(&d->mu);
    d->spare_buffer_bytes += db->buffer_bytes;
    db->buffer_bytes = pfs_min64(wanted_bytes, d->spare_buffer_bytes);
    d->spare_buffer_bytes -= db->buffer_bytes;
    pthread_mutex_unlock(&d->mu);
    return db->buffer_bytes;
}

/* Whether all sessions and workers have ended, so that a shutdown only waits for storage. */
static bool is_only_saving(pid_t server)
{
    const struct pfs_pg_activity activity = pfs_pg_activity_sample(server, 0);

    for (int kind = 0; kind < PFS_PG_PROCESS_KINDS; kind++)
        if (kind != PFS_PG_PROCESS_SERVICE && activity.n[kind])
            return false;
    return true;
}

/* An immediate shutdown empties unlogged tables, so slow storage is no reason for one. But a
 * client's session must not be able to keep its server running. */
static int shut_down(const struct pfs_db *db, int signal)
{
    int err;

    if (signal == SIGQUIT)
        return pfs_pg_server_end(db->pid, SIGQUIT, STOP_MS / 1000);
    while ((err = pfs_pg_server_stop(db->pid, signal, STOP_MS / 1000)) == PFS_EBUSY &&
           is_only_saving(db->pid))
        pfs_log_warn("db", "the server of database '%s' is still saving its data",
                     pfs_db_decode(db->branch).s);
    if (err != PFS_EBUSY)
        return err;
    pfs_log_warn("db",
                 "a session of database '%s' won't end: stopping its server in immediate mode, "
                 "which empties unlogged tables",
                 pfs_db_decode(db->branch).s);
    return pfs_pg_server_end(db->pid, SIGQUIT, STOP_MS / 1000);
}

/* Its place stays taken. */
static void end_process(struct pfs_db *db, int signal)
{
    siginfo_t info;

    set_state(db, PFS_DB_STOPPING);
    if (!pfs_db_server_has_ended(db) && shut_down(db, signal))
        pfs_log_error("db", "process %d won't exit: is its mount hung?", (int)db->pid);
    if (db->pidfd >= 0) /* it is no child if an earlier gateway has started it */
        (void)waitid(BY_PIDFD, (id_t)db->pidfd, &info, WEXITED | WNOHANG);
    remove_files(db);
    borrow_buffers(db, 0);
    pthread_mutex_lock(&db->all->mu);
    pfs_close_quietly(db->pidfd);
    db->pidfd = -1;
    db->pid = 0;
    pthread_mutex_unlock(&db->all->mu);
}

void pfs_db_server_stop(struct pfs_db *db, int signal)
{
    struct pfs_databases *d = db->all;

    if (db->server == PFS_DB_SLEEPING)
        return;
    end_process(db, signal);
    pthread_mutex_lock(&d->mu);
    db->server = PFS_DB_SLEEPING;
    d->servers--;
    pthread_cond_broadcast(&d->changed);
    pthread_mutex_unlock(&d->mu);
}

void pfs_db_server_pass(struct pfs_db *from, struct pfs_db *to)
{
    end_process(from, SIGINT);
    pthread_mutex_lock(&from->all->mu);
    from->server = PFS_DB_SLEEPING;
    to->server = PFS_DB_STARTING;
    pthread_mutex_unlock(&from->all->mu);
}

/* --- who gets in ------------------------------------------------------------------------------ */

/* The roles come first, so they need their passwords at all times. One of them may be a superuser
 * in a cluster that is yet to be prepared; no client reaches that. */
static struct pfs_path hba_text(const struct pfs_db *db, bool others)
{
    const bool has_clients = !others || db->server == PFS_DB_RUNNING;
    struct pfs_path names = pfs_path("%s", pfs_db_login_role(db)), role;

    if (db->replica && !others)
        return pfs_path("local \"%s\" \"%s\" scram-sha-256\n", db->record.database,
                        db->record.roles);
    for (const char *list = db->record.roles; has_clients && pfs_role_list_next(&list, &role);)
        names = pfs_path("%s,\"%s\"", names.s, role.s);
    return pfs_path("local all %s scram-sha-256\n%s", names.s,
                    others ? "local all all trust\n" : "");
}

/* The file is changed in place, since it is mounted in the server's sandbox. */
static int write_hba(const struct pfs_db *db, bool others)
{
    const struct pfs_path path = hba_of(db), text = hba_text(db, others);
    const ssize_t len = (ssize_t)strlen(text.s);
    const int fd = open(path.s, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644);
    const bool written = fd >= 0 && fchmod(fd, 0644) == 0 &&
                         write(fd, text.s, (size_t)len) == len && ftruncate(fd, len) == 0;

    pfs_close_quietly(fd);
    return written ? 0 : pfs_fail_errno(errno, "%s", path.s);
}

static int make_socket_dir(const struct pfs_db *db, const struct pfs_pg_cluster *c)
{
    const struct pfs_path dir = pfs_db_socket_dir(db);

    remove_files(db);
    if (mkdir(dir.s, 0700) != 0 || chown(dir.s, c->uid, c->gid) != 0)
        return pfs_fail_errno(errno, "%s", dir.s);
    return 0;
}

/* Take the directory from the cluster's owner, and check what it has left there. */
static int seal(const struct pfs_db *db, uid_t *owner)
{
    const struct pfs_path dir = pfs_db_socket_dir(db), path = pfs_db_socket(db);
    struct stat st;

    if (chown(dir.s, 0, 0) != 0 || chmod(dir.s, 0700) != 0 || lstat(path.s, &st) != 0)
        return pfs_fail_errno(errno, "%s", path.s);
    *owner = st.st_uid;
    if (!S_ISSOCK(st.st_mode) || st.st_nlink != 1 || st.st_uid == 0)
        return pfs_fail(PFS_EPERM, "%s is not the server's socket", path.s);
    return 0;
}

/* A postmaster handles a signal before it accepts a connection that was made later. */
int pfs_db_server_admit(struct pfs_db *db)
{
    uid_t owner;
    int err = write_hba(db, false);

    if (!err)
        pfs_db_server_signal(db, SIGHUP);
    if (!err && !(err = seal(db, &owner)))
        set_state(db, PFS_DB_RUNNING);
    return err;
}

/* The process that listens on the socket; 0: none. */
static pid_t listener(const struct pfs_db *db)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    struct ucred peer = {0};
    socklen_t len = sizeof(peer);
    uid_t owner = 0;

    snprintf(address.sun_path, sizeof(address.sun_path), "%.107s", pfs_db_socket(db).s);
    if (seal(db, &owner) || connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0 ||
        getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) != 0 || peer.uid != owner)
        peer.pid = 0;
    pfs_close_quietly(fd);
    return peer.pid;
}

void pfs_db_server_adopt(struct pfs_db *db)
{
    struct stat dir;
    pid_t pid;

    if (lstat(pfs_db_socket_dir(db).s, &dir) != 0)
        return;
    db->server = PFS_DB_STARTING;
    db->all->servers++;
    if ((pid = listener(db)) <= 0 || set_process(db, pid) || dir.st_uid != 0 ||
        db->record.stage != PFS_DB_READY || db->record.has_old_passwords || pfs_db_server_admit(db))
        pfs_db_server_stop(db, SIGQUIT);
}

/* --- starting --------------------------------------------------------------------------------- */

/* The branches whose paths the cluster may know: its own, the default one, and its ancestors. */
static void list_ancestors(const struct pfs_db *db, const json_t *answer,
                           const char *names[NAMES_MAX])
{
    const json_t *lineage = json_object_get(answer, "lineage");
    size_t n = 0;

    names[n++] = db->branch;
    for (size_t i = 0; i <= 2 * json_array_size(lineage) && n < NAMES_MAX - 1; i++) {
        const char *name =
            i ? pfs_json_string(json_array_get(lineage, (i - 1) / 2), i % 2 ? "name" : "upstream")
              : pfs_json_string(answer, "default");

        if (*name && strcmp(name, db->branch) != 0)
            names[n++] = name;
    }
    names[n] = NULL;
}

/* One of ours is left if a gateway was killed just after it had started it. */
static int end_other_server(const struct pfs_db *db, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_server server;
    const int err = pfs_pg_server_inspect(c->data, &server);

    if (!server.pid)
        return err;
    if (strcmp(server.sockets, pfs_db_socket_dir(db).s) == 0)
        return pfs_pg_server_stop(server.pid, SIGQUIT, STOP_MS / 1000);
    return pfs_fail(PFS_EBUSY,
                    "a server that the gateway didn't start is running on the database's branch: "
                    "stop it with `pagefs pg stop %s`",
                    pfs_shell_word(db->branch).s);
}

static bool has_ended(void *databases)
{
    struct pfs_databases *all = databases;
    bool canceled;

    pthread_mutex_lock(&all->mu);
    canceled = all->canceled;
    pthread_mutex_unlock(&all->mu);
    return canceled;
}

static int spawn(struct pfs_db *db, const struct pfs_db_view *view, const char *root,
                 enum pfs_db_purpose purpose, struct pfs_pg_cluster *c, struct pfs_pg_child *child)
{
    struct pfs_pg_settings given = {0};
    const struct pfs_path sockets = pfs_db_socket_dir(db), hba = hba_of(db);
    const struct pfs_databases_config *config = &db->all->config;
    const char *const hidden[] = {config->run_dir,
                                  config->state_dir,
                                  PFS_DELEGATION_DIR,
                                  "/etc/pagefs",
                                  "/var/lib/pagefs",
                                  "/var/cache/pagefs",
                                  NULL};
    const char *const kept[] = {sockets.s, hba.s, NULL};
    const bool prepares = purpose != PFS_DB_TO_SERVE && purpose != PFS_DB_TO_READ;
    const char *ancestors[NAMES_MAX];
    const struct pfs_pg_confinement confinement = {ancestors, hidden, kept};
    const enum pfs_pg_mode mode = db->replica ? PFS_PG_STANDBY : PFS_PG_PRIMARY;
    struct pfs_pg_instance i = {
        .spec = {.role = PFS_PG_COPY, .mode = mode},
        /* A replica gets its WAL from the gateway, and is of no use without that. */
        .needs = {.manager = PFS_PG_BY_GATEWAY,
                  .is_private = true,
                  .is_confined = true,
                  .dies_with_parent = db->replica != NULL},
        .cluster = c,
        .root = root,
        .given = &given,
        .confinement = &confinement,
        .may_be_lazy = purpose == PFS_DB_TO_PREPARE,
        .recovery_bytes = borrow_buffers(db, pfs_pg_recovery_budget())};
    int err;

    list_ancestors(db, view->answer, ancestors);
    pfs_cancel_if(has_ended, db->all); /* a lazy start is waited for before its process is known */
    if (!(err = pfs_db_choose_settings(db, purpose, c, hba.s, &given)) &&
        !(err = pfs_pg_cluster_find_config(c, &given, true)) && !(err = end_other_server(db, c)) &&
        !(err = make_socket_dir(db, c)) && !(err = write_hba(db, prepares)) &&
        !(err = pfs_pg_instance_prepare(&i)) && !(err = pfs_pg_instance_configure(&i)) && prepares)
        err = pfs_pg_remove_as_owner(c, STATEMENTS);
    if (!err && !db->replica) /* a copy of a replica has inherited its record */
        err = pfs_pg_remove_as_owner(c, PFS_PG_MARK_REPLICA);
    if (!err)
        err = pfs_db_restore_limits(db, &i);
    if (!err && db->record.settings.read_only)
        err = pfs_db_allow_standby(c, &i.settings);
    if (!err && purpose == PFS_DB_TO_READ)
        err = pfs_db_stand_by(c, &i.settings);
    if (!err && db->replica)
        err = pfs_db_replica_attach(db->replica, c, &i.settings);
    if (!err)
        err = pfs_pg_instance_spawn(&i, c->data, child);
    pfs_cancel_if(NULL, NULL);
    borrow_buffers(db, err ? 0 : i.recovery_bytes);
    pfs_pg_instance_release(&i);
    pfs_pg_settings_release(&given);
    if (!err && (err = set_process(db, child->pid))) {
        close(child->log_fd);
        (void)!pfs_pg_server_stop(child->pid, SIGQUIT, STOP_MS / 1000);
    }
    return err;
}

int pfs_db_root(const struct pfs_db *db, const char *volume, struct pfs_path *out)
{
    char *mount;
    const int err = pfs_find_mount(volume, &mount);

    if (err)
        return err;
    *out = pfs_path("%s/branches/%s", mount, db->branch);
    free(mount);
    return 0;
}

static int open_cluster(const struct pfs_db *db, const struct pfs_db_view *view,
                        struct pfs_path *root, struct pfs_pg_cluster *c)
{
    const struct pfs_databases_config *config = &db->all->config;
    const int err = pfs_db_root(db, view->volume, root);

    return err ? err : pfs_pg_cluster_open(root->s, config->pgdata, config->bindir, c);
}

/* Only root reaches the socket, and the port passes on no other roles than those of the record. */
int pfs_db_server_enter(struct pfs_db *db, const struct pfs_db_view *view, struct pfs_pg_cluster *c)
{
    struct pfs_path root;
    int err = open_cluster(db, view, &root, c);

    if (!err && !(err = write_hba(db, true)))
        pfs_db_server_signal(db, SIGHUP);
    return err;
}

static int start(struct pfs_db *db, const struct pfs_db_view *view, enum pfs_db_purpose purpose,
                 struct pfs_pg_cluster *c)
{
    struct pfs_pg_server server;
    struct pfs_pg_child child;
    struct pfs_path root;
    int lock = -1, err = open_cluster(db, view, &root, c);

    /* An open directory keeps the branch from being replaced. */
    if (!err && !(err = pfs_pg_server_lock(c, &lock)) &&
        pfs_client_branch_id(pfs_path("/proc/self/fd/%d", lock).s) != view->id)
        err = pfs_fail(PFS_ESTALE, "the database's branch was replaced in the meantime");
    if (!err && db->replica)
        err = pfs_db_replica_prepare(db, c);
    if (!err && !(err = spawn(db, view, root.s, purpose, c, &child)))
        err = pfs_pg_server_wait_fully(c, &child, &server);
    pfs_close_quietly(lock);
    return err;
}

/* A standby also refuses to start with lower limits than its last primary had. A short run as a
 * primary, which no client reaches, records the present ones and leaves a clean state. */
static int start_read_only(struct pfs_db *db, const struct pfs_db_view *view,
                           struct pfs_pg_cluster *c)
{
    struct pfs_path root;
    int err = open_cluster(db, view, &root, c);

    if (err)
        return err;
    if (pfs_db_can_stand_by(c) && start(db, view, PFS_DB_TO_READ, c) == 0)
        return pfs_db_check_standby(c);
    pfs_db_server_pass(db, db);
    if ((err = start(db, view, PFS_DB_TO_SERVE, c)))
        return err;
    pfs_db_server_pass(db, db);
    err = start(db, view, PFS_DB_TO_READ, c);
    return err ? err : pfs_db_check_standby(c);
}

int pfs_db_server_start(struct pfs_db *db, const struct pfs_db_view *view,
                        enum pfs_db_purpose purpose, struct pfs_pg_cluster *c)
{
    const bool only_reads = purpose == PFS_DB_TO_SERVE && db->record.settings.read_only;
    const int err = only_reads ? start_read_only(db, view, c) : start(db, view, purpose, c);

    pthread_mutex_lock(&db->all->mu);
    db->all->starts++;
    db->all->start_failures += err != 0;
    pthread_mutex_unlock(&db->all->mu);
    return err;
}

static int serve(struct pfs_db *db, const struct pfs_db_view *view)
{
    struct pfs_pg_cluster c;
    int err;

    if (db->record.has_old_passwords)
        return pfs_db_set_passwords(db, view, NULL);
    err = pfs_db_server_start(db, view, PFS_DB_TO_SERVE, &c);
    return err ? err : pfs_db_server_admit(db);
}

int pfs_db_server_open(struct pfs_db *db, const struct pfs_db_view *view)
{
    if (!db->record.settings.read_only)
        return pfs_db_server_admit(db);
    pfs_db_server_pass(db, db);
    return serve(db, view);
}

int pfs_db_server_wake(struct pfs_db *db, const struct pfs_db_view *view,
                       enum pfs_db_slot_wait patience)
{
    int err;

    if (pfs_db_has_expired(view))
        return pfs_fail(PFS_ENOENT, "the database has expired");
    if (!pfs_db_server_has_ended(db))
        return 0;
    if ((err = pfs_db_server_reserve(db, patience)) || (err = serve(db, view)))
        pfs_db_server_stop(db, SIGQUIT);
    return err;
}

/* --- other settings --------------------------------------------------------------------------- */

static int save_settings(struct pfs_db *db, const struct pfs_db_settings *settings)
{
    struct pfs_db_record r = db->record;

    r.settings = *settings;
    return pfs_db_save(db, &r);
}

int pfs_db_server_configure(struct pfs_db *db, const struct pfs_db_view *view,
                            const struct pfs_db_settings *settings)
{
    const struct pfs_db_settings old = db->record.settings;
    const bool becomes_read_only = settings->read_only && !old.read_only;
    struct pfs_pg_cluster c;
    struct pfs_path root, why;
    int err = open_cluster(db, view, &root, &c);

    if (err || (becomes_read_only && (err = pfs_db_check_no_unlogged_rows(&c))))
        return err;
    err = pfs_db_server_reserve(db, PFS_DB_IN_TURN);
    if (!err && becomes_read_only) /* clients could write until now */
        err = pfs_db_check_no_unlogged_rows(&c);
    if (!err)
        err = save_settings(db, settings);
    db->old_settings = &old;
    if (!err)
        err = serve(db, view);
    db->old_settings = NULL;
    if (!err)
        return 0;
    why = pfs_path("the database keeps its earlier settings: %s", pfs_err_message());
    pfs_db_server_stop(db, SIGINT);
    return save_settings(db, &old) ? PFS_EIO : pfs_db_fail_again(err, why);
}
