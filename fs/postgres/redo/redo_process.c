#include "fs/postgres/redo/redo_process.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/remove_tree.h"
#include "fs/postgres/redo/page_record.h"
#include "fs/postgres/redo/record_kinds.h"

#define PREFIX         "pagefs-redo-"
#define MIN_FREE_BYTES ((uint64_t)512 << 20) /* servers need the shared memory more */
#define SEGMENT_BYTES  (1 << 20)
#define WAKE_MS        10

/* --- its directory ---------------------------------------------------------------------------- */

/* Remove what killed workers have left. A worker locks its directory before it fills it. */
static void remove_orphans(const char *parent)
{
    glob_t found = {0};
    struct stat st;

    (void)glob(pfs_path("%s/" PREFIX "??????", parent).s, GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const int fd = open(found.gl_pathv[i], O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

        if (fd < 0)
            continue;
        if (fstat(fd, &st) == 0 && st.st_uid == geteuid() &&
            faccessat(fd, "standby.signal", F_OK, 0) == 0 && flock(fd, LOCK_EX | LOCK_NB) == 0)
            (void)!pfs_remove_tree(found.gl_pathv[i]);
        close(fd);
    }
    globfree(&found);
}

static int enter_new_dir(struct pfs_redo_process *p)
{
    struct statvfs fs;
    const bool has_memory = access("/dev/shm", W_OK) == 0 && statvfs("/dev/shm", &fs) == 0 &&
                            (uint64_t)fs.f_bavail * fs.f_frsize >= MIN_FREE_BYTES;
    const char *parent = has_memory ? "/dev/shm" : "/tmp";

    remove_orphans(parent);
    snprintf(p->dir, sizeof(p->dir), "%s/" PREFIX "XXXXXX", parent);
    if (!mkdtemp(p->dir)) {
        *p->dir = '\0';
        return pfs_fail_errno(errno, "creating a directory in %s", parent);
    }
    p->dir_fd = open(p->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (p->dir_fd < 0 || flock(p->dir_fd, LOCK_EX) != 0 || fchdir(p->dir_fd) != 0)
        return pfs_fail_errno(errno, "%s", p->dir);
    return 0;
}

static int make_file(const char *name, const void *bytes, size_t len, uint64_t size_bytes)
{
    const int fd = open(name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    const bool is_made =
        fd >= 0 && write(fd, bytes, len) == (ssize_t)len && ftruncate(fd, (off_t)size_bytes) == 0;
    const int err = is_made ? 0 : pfs_fail_errno(errno, "the redo process's %s", name);

    if (fd >= 0)
        close(fd);
    return err;
}

static int make_text(const char *name, const char *text)
{
    return make_file(name, text, strlen(text), strlen(text));
}

static int make_dirs(void)
{
    static const char *const dirs[] = {"base",
                                       "base/1",
                                       "global",
                                       "pg_commit_ts",
                                       "pg_dynshmem",
                                       "pg_logical",
                                       "pg_logical/mappings",
                                       "pg_logical/snapshots",
                                       "pg_multixact",
                                       "pg_multixact/members",
                                       "pg_multixact/offsets",
                                       "pg_notify",
                                       "pg_replslot",
                                       "pg_serial",
                                       "pg_snapshots",
                                       "pg_stat",
                                       "pg_stat_tmp",
                                       "pg_subtrans",
                                       "pg_tblspc",
                                       "pg_twophase",
                                       "pg_wal",
                                       "pg_xact"};

    for (size_t i = 0; i < sizeof(dirs) / sizeof(*dirs); i++)
        if (mkdir(dirs[i], 0700) != 0)
            return pfs_fail_errno(errno, "the redo process's %s", dirs[i]);
    return 0;
}

/* Postgres remembers the sizes of files, and would fill a gap with zeros. So all are made now. */
static int make_relation(uint32_t number, uint32_t blocks)
{
    int err = 0;

    for (unsigned fork = 0; fork < PFS_FORKS; fork++) {
        const uint32_t last = fork == PFS_FORK_MAIN ? blocks / PFS_FILE_BLOCKS : 0;

        for (uint32_t nth = 0; nth <= last && !err; nth++)
            err = make_file(pfs_fork_name(PFS_REDO_DATABASE, number, fork, nth).s, "", 0,
                            PFS_FILE_BLOCKS * PFS_REDO_PAGE);
    }
    return err;
}

static struct pfs_path settings_of(const struct pfs_redo_setup *setup, const char *dir)
{
    return pfs_path("cluster_name = 'pagefs redo'\n"
                    "listen_addresses = ''\n"
                    "unix_socket_directories = '%s'\n"
                    "hot_standby = off\n"
                    "restart_after_crash = off\n"
                    "fsync = off\n"
                    "shared_buffers = 2MB\n"
                    "huge_pages = off\n"
                    "dynamic_shared_memory_type = mmap\n"
                    "max_connections = 5\n"
                    "max_wal_senders = 0\n"
                    "max_worker_processes = 0\n"
                    "max_logical_replication_workers = 0\n"
                    "max_wal_size = 1TB\n"
                    "bgwriter_lru_maxpages = 0\n"
                    "update_process_title = off\n"
                    "lc_messages = 'C'\n"
                    "log_line_prefix = '%%p %%b '\n"
                    "wal_log_hints = %d\n"
                    "%s%s",
                    dir, setup->logs_hints,
                    atoi(setup->version) >= 15 ? "recovery_prefetch = off\n" : "",
                    atoi(setup->version) >= 18 ? "io_method = sync\n" : "");
}

static int make_cluster(const struct pfs_redo_setup *setup, struct pfs_redo_process *p)
{
    struct pfs_control_image control = setup->offer.control;
    int err = make_text("standby.signal", "");

    pfs_control_image_for_redo(&control, PFS_REDO_FIRST_LSN + sizeof(p->wal.model), SEGMENT_BYTES);
    if (!err)
        err = make_dirs();
    if (!err)
        err = make_file("global/pg_control", &control, sizeof(control), PFS_REDO_PAGE);
    if (!err)
        err = make_text("PG_VERSION", setup->version);
    if (!err)
        err = make_text("postgresql.conf", settings_of(setup, p->dir).s);
    if (!err)
        err = make_text("pg_hba.conf", "local all all reject\n");
    for (uint32_t number = PFS_REDO_WANTED; number <= PFS_REDO_APPLIED && !err; number++)
        err = make_relation(number, setup->offer.blocks_max);
    if (!err)
        err = pfs_wal_writer_add_data(&p->wal, XLOG_CHECKPOINT_ONLINE,
                                      control.bytes + PFS_CHECKPOINT_AT,
                                      pfs_control_image_checkpoint_bytes(&control));
    return err;
}

/* --- its WAL ---------------------------------------------------------------------------------- */

static struct pfs_path segment_path(pfs_lsn lsn)
{
    return pfs_path("pg_wal/%s", pfs_pg_segment_name(1, lsn, SEGMENT_BYTES).s);
}

static void close_if_open(int *fd)
{
    if (*fd > 0)
        close(*fd);
    *fd = 0;
}

/* A standby that sees half of a write tries again. */
static int write_wal(void *process, pfs_lsn lsn, const unsigned char *page)
{
    struct pfs_redo_process *p = process;
    const pfs_lsn segment = lsn - lsn % SEGMENT_BYTES;

    if (segment != p->segment) {
        close_if_open(&p->segment_fd);
        p->segment = segment;
        p->segment_fd = open(segment_path(lsn).s, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    }
    if (p->segment_fd < 0 || pwrite(p->segment_fd, page, PFS_REDO_PAGE, (off_t)(lsn - segment)) !=
                                 (ssize_t)PFS_REDO_PAGE)
        return pfs_fail_errno(errno, "writing WAL in %s", p->dir);
    return 0;
}

/* To copy a database, Postgres writes all its buffers and then makes the new directory, which we
 * can watch for. The source is in a tablespace where it has no files, so nothing is copied. */
static int ask_for_pages(struct pfs_redo_process *p)
{
    enum { COPY = 2, EMPTY_TABLESPACE = 7 };
    static const uint32_t oids[] = {COPY, PFS_TABLESPACE_DEFAULT, PFS_REDO_DATABASE,
                                    EMPTY_TABLESPACE};
    const int err =
        pfs_wal_writer_add_data(&p->wal, XLOG_DBASE_CREATE_FILE_COPY, oids, sizeof(oids));

    return err ? err : pfs_wal_writer_flush(&p->wal);
}

/* --- the process ------------------------------------------------------------------------------ */

static struct pfs_path read_log(const struct pfs_redo_process *p)
{
    struct pfs_path log = {""};

    (void)!pread(p->log_fd, log.s, sizeof(log.s) - 1, 0);
    return log;
}

static int fail_with_log(const struct pfs_redo_process *p, const char *what)
{
    const struct pfs_path log = read_log(p);
    const char *reason = strstr(log.s, "PANIC");

    reason = reason ? reason : strstr(log.s, "FATAL");
    return pfs_fail(PFS_EIO, "the redo process %s: %.600s", what, reason ? reason : log.s);
}

/* The signal asks for a promotion. Without a file named `promote`, it only wakes the process. */
static int await_pages(struct pfs_redo_process *p)
{
    struct pollfd fds[] = {{.fd = p->watch_fd, .events = POLLIN},
                           {.fd = PFS_REDO_WORKER_FD, .events = POLLRDHUP}};
    char event[256];

    while (!fds[1].revents) {
        if (pfs_child_has_ended(p->server))
            return fail_with_log(p, "has ended");
        if (p->startup)
            kill(p->startup, SIGUSR2);
        if (poll(fds, 2, WAKE_MS) > 0 && fds[0].revents &&
            read(p->watch_fd, event, sizeof(event)) > 0)
            return 0;
    }
    return fail_with_log(p, "is no longer needed");
}

int pfs_redo_process_replay(struct pfs_redo_process *p)
{
    int err = ask_for_pages(p);

    if (err || (err = await_pages(p)))
        return err;
    for (; p->oldest_segment + SEGMENT_BYTES < p->segment; p->oldest_segment += SEGMENT_BYTES)
        (void)unlink(segment_path(p->oldest_segment).s);
    (void)!ftruncate(p->log_fd, 0); /* it reports each end of its WAL */
    return 0;
}

static int spawn(const struct pfs_redo_setup *setup, struct pfs_redo_process *p)
{
    const struct pfs_path program = pfs_path("%s/postgres", setup->bindir);
    struct pfs_child child = {.args = PFS_ARGS(program.s, "-D", p->dir),
                              .in = PFS_CHILD_NULL,
                              .group = PFS_CHILD_OWN_GROUP,
                              .death_signal = SIGQUIT};
    int err;

    p->watch_fd = inotify_init1(IN_CLOEXEC);
    if (p->watch_fd < 0 || inotify_add_watch(p->watch_fd, "base", IN_CREATE) < 0)
        return pfs_fail_errno(errno, "watching %s", p->dir);
    p->log_fd = open("log", O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (p->log_fd < 0)
        return pfs_fail_errno(errno, "%s/log", p->dir);
    child.out = child.err = p->log_fd;
    err = pfs_child_start(&child);
    p->server = err ? 0 : child.pid;
    return err;
}

/* Each line of the log begins with a pid and the type of its process. */
static int find_startup(struct pfs_redo_process *p)
{
    struct pfs_path log = read_log(p);

    for (char *rest = log.s, *line; (line = strsep(&rest, "\n"));)
        if (strncmp(line + strcspn(line, " "), " startup ", strlen(" startup ")) == 0)
            p->startup = atoi(line);
    return p->startup > 0 ? 0 : fail_with_log(p, "doesn't name its startup process");
}

int pfs_redo_process_start(const struct pfs_redo_setup *setup, struct pfs_redo_process *out)
{
    const struct pfs_pg_segment_header model = {
        .page = {.magic = (uint16_t)setup->offer.magic, .timeline = 1},
        .system_id = pfs_get64(setup->offer.control.bytes),
        .segment_bytes = SEGMENT_BYTES,
        .page_bytes = PFS_REDO_PAGE};
    int err;

    *out = (struct pfs_redo_process){
        .wal = {.model = model, .at = PFS_REDO_FIRST_LSN, .emit = write_wal, .ctx = out},
        .oldest_segment = PFS_REDO_FIRST_LSN};
    err = enter_new_dir(out);
    if (!err)
        err = make_cluster(setup, out);
    if (!err)
        err = ask_for_pages(out);
    if (!err)
        err = spawn(setup, out);
    if (!err)
        err = await_pages(out);
    return err ? err : find_startup(out);
}

void pfs_redo_process_stop(struct pfs_redo_process *p)
{
    if (p->server && pfs_child_stop(p->server, SIGQUIT, 10))
        (void)!pfs_child_stop(p->server, SIGKILL, 10);
    p->server = p->startup = 0;
    if (*p->dir)
        (void)!pfs_remove_tree(p->dir);
    *p->dir = '\0';
    close_if_open(&p->segment_fd);
    close_if_open(&p->watch_fd);
    close_if_open(&p->log_fd);
    close_if_open(&p->dir_fd);
}
