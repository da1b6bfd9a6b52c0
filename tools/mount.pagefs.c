/* mount.pagefs: called by mount(8) for `mount -t pagefs VOLUME DIR`, or directly.
 *
 * Exit codes are those of mount(8): 1 wrong usage or permissions, 2 the system, 8 interrupted, 32
 * the mount failed. Once the mount is in the background, nobody receives its exit code; later
 * errors are in its log. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <malloc.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/daemon.h"
#include "base/durable.h"
#include "base/err.h"
#include "base/human_text.h"
#include "base/log.h"
#include "base/log_file.h"
#include "base/log_volume.h"
#include "base/notice.h"
#include "base/options.h"
#include "base/path.h"
#include "base/process.h"
#include "base/start_dir.h"
#include "fs/client/locate.h"
#include "fs/layout/home.h"
#include "fs/mount/handover.h"
#include "fs/mount/handover_dir.h"
#include "fs/mount/session.h"
#include "fs/mount/store_trial.h"
#include "fs/mount/supervisor.h"
#include "fs/mount/unmounting.h"
#include "fs/node/client_conf.h"
#include "fs/node/mount_options.h"
#include "fs/node/mountpoint.h"
#include "fs/node/wait_notice.h"
#include "fs/postgres/redo/redo_ahead.h"
#include "fs/postgres/redo/redo_worker.h"
#include "fs/serve/served_volume.h"
#include "fs/volume/scratch_dir.h"
#include "objstore/bucket_url.h"
#include "objstore/objstore.h"
#include "pg/instance/timeline_recovery.h"

#define EXIT_USAGE     1
#define EXIT_SYSTEM    2
#define EXIT_INTERRUPT 8
#define EXIT_MOUNT     32
#define LISTS_MAX      256       /* how often -o may be given */
#define LARGE_BYTES    (4 << 20) /* larger blocks of memory are returned to the system at once */

struct command {
    struct pfs_mount_options opt;
    const char *volume, *mountpoint; /* as given */
    char *local;                     /* local directory of a volume in object storage */
    const char *namespace;           /* -N, or NULL */
    const char *handover;            /* --handover, or NULL */
    bool foreground, verbose, continues;
    struct pfs_daemon daemon;
    int log_fd; /* -1: no log= option */
    bool ready;
};

static const char help[] =
    "Mount VOLUME on the directory DIR: a directory or s3://BUCKET/PREFIX created by\n"
    "mkfs.pagefs, or pagefs://HOST:PORT[/NAME], which a pagefs-pageserver serves.\n"
    "Buckets of Azure and Google begin with az:// and gs://.\n"
    "Also called as: mount -t pagefs VOLUME DIR [-o OPTION,...]\n"
    "\n"
    "Mount options:\n"
    "  branch=NAME           mount this branch instead of the whole volume\n"
    "  lsn=LSN, time=TIME    the branch as it was at that point, read-only (also time=-5min)\n"
    "  snapshot=NAME         mount this snapshot, read-only\n"
    "  ro, rw                read-only or writable (default)\n"
    "  isolate               .pagefs/ leads to no other branch, and not to the past\n"
    "  refuse_unseen         refuse writes by programs whose pages might be torn\n"
    "  supervise             a crash or an upgrade is a pause, not an unmount\n"
    "  safekeepers=HOST:PORT+...   replicate the journal to these; an unreplicated volume\n"
    "                        becomes replicated, an empty VOLUME is fetched\n"
    "  safekeepers=none      take the volume off its safekeepers\n"
    "  ca=FILE, cert=FILE, key=FILE   TLS to the safekeepers; insecure: plain TCP\n"
    "  listen=HOST:PORT      serve snapshots and past states to other machines\n"
    "  takeover              fence another mount that writes to the volume\n"
    "  ignore=loss           take over even if that may lose commits\n"
    "  ignore=moved          write to the old place of a moved volume, if the new one is lost\n"
    "  writer=NAME, takeover_from=NAME+...   fence only a mount with such a name\n"
    "  volume-uuid=UUID      which of the safekeepers' volumes\n"
    "  store_NAME=VALUE      for a volume in object storage: endpoint, region, profile, ...\n"
    "  local=DIR             its local directory (default: below /var/lib/pagefs)\n"
    "  cache_dir=DIR, cache_size=MIB   its local cache (default: a tenth of the disk)\n"
    "  nodiskcache           keep no pages of a served volume there\n"
    "  offline               mount it even if the store doesn't answer, if it was last here;\n"
    "                        with ro: a directory, even if its safekeepers don't answer\n"
    "  nowarm                don't prefetch its most-read data\n"
    "  journal_upload_interval=S   how often to upload what was written (default 5)\n"
    "  max_upload_lag=SPAN   fsync doesn't wait for the store, which may then lack this much\n"
    "                        of production's commits (never: any amount)\n"
    "  _netdev               wait for a store or pageservers that are away, however long\n"
    "  archive_after=SPAN    archive branches unused for this long (default 7d; never)\n"
    "  verify_every=SPAN     how often to verify all stored data (default 7d; never)\n"
    "  verify_rate=SIZE      how much that may read in a second (default 4M)\n"
    "  cache=kernel|direct   let the kernel cache files (default), or not\n"
    "  noatime, relatime, strictatime   when a read updates the access time\n"
    "  noxattr               no extended attributes or ACLs: fewer requests\n"
    "  scratch_size=SIZE     the most that Postgres's temporary files may take here\n"
    "  noscratch             keep them in the history, like all other files\n"
    "  redo_cache=SIZE       memory for the recovered pages that copies of Postgres share\n"
    "  noredo_ahead          don't run postgres in the background to prepare for copies\n"
    "  allow_other, noallow_other, allow_root   who else may use it (if root mounts it: all)\n"
    "  metrics=HOST:PORT     serve /metrics for Prometheus, and /health\n"
    "  log=FILE              append the log to FILE instead of sending it to syslog\n"
    "  threads=N, spin=US, idle=S, memtable=MIB, block_cache=MIB, flush_journal=MIB,\n"
    "  noawake, nopriority, nouring, pool=MIN-MAX, pool_idle=S   see mount.pagefs(8)\n"
    "        and those of mount(8): dev, suid, exec, sync, dirsync, their opposites, ...\n";

static const struct pfs_usage usage = {
    .program = "mount.pagefs",
    .title = "mount.pagefs",
    .synopsis = "VOLUME DIR [-fnsv] [-N NAMESPACE] [-o OPTION,...] [-t TYPE]",
    .help = help,
    .exit_codes = "0 mounted, 1 wrong usage, 2 system error, 8 interrupted, 32 the mount failed",
    .code = EXIT_USAGE,
};

static int try_store(const char *dir)
{
    if (pfs_store_trial_answer(dir) == 0)
        return 0;
    puts(pfs_err_message());
    return EXIT_MOUNT;
}

/* Returns an exit code, or -1 to continue. */
static int parse(struct command *c, int argc, char **argv)
{
    const char *lists[LISTS_MAX + 1] = {0}, *format = NULL, *tried_dir = NULL, *type;
    bool sloppy = false, no_mtab;
    const struct pfs_option options[] = {
        {NULL, 'f', NULL,
         "stay in the foreground and log to stderr (not the same as -f of mount(8))",
         .flag = &c->foreground},
        {NULL, 'n', NULL, "accepted; /etc/mtab is never written", .flag = &no_mtab},
        {NULL, 's', NULL, "ignore unknown options", .flag = &sloppy},
        {NULL, 'v', NULL, "print what is done", .flag = &c->verbose},
        {NULL, 'N', "NAMESPACE", "mount in another mount namespace: its process id or its file",
         .text = &c->namespace},
        {NULL, 'o', "OPTION,...", "mount options; repeatable", .texts = lists, .max = LISTS_MAX},
        {NULL, 't', .text = &type},
        {NULL, 'V', .version = true},
        {"handover", 0, "DIR", "for pagefs-csi: let another supervisor take over through DIR",
         .text = &c->handover},
        {"continue", 0, NULL, "replace the supervisor that has that directory",
         .flag = &c->continues},
        {"can-resume", .text = &format},   /* asked by running mounts */
        {"try-store", .text = &tried_dir}, /* likewise */
        {0},
    };
    const int code = pfs_options_parse(&usage, options, argc, argv);

    if (code >= 0)
        return code;
    if (tried_dir)
        return try_store(tried_dir);
    if (format)
        return atoi(format) >= PFS_HANDOVER_FORMAT && atoi(format) <= PFS_HANDOVER_NEWEST
                   ? 0
                   : EXIT_USAGE;
    for (unsigned i = 0; lists[i]; i++)
        if (pfs_mount_options_add(&c->opt, lists[i], sloppy))
            return pfs_usage_error(&usage, "%s", pfs_err_message());
    if (argc - optind != 2)
        return pfs_usage_error(&usage, argc - optind < 2 ? "a volume and a directory are needed"
                                                         : "too many arguments");
    if (pfs_mount_options_check(&c->opt))
        return pfs_usage_error(&usage, "%s", pfs_err_message());
    if ((c->handover || c->continues) &&
        !(c->handover && *c->handover == '/' && c->foreground && c->opt.supervise && !c->namespace))
        return pfs_usage_error(&usage, "--handover takes an absolute path, and needs -f and "
                                       "-o supervise, but no -N; --continue needs --handover");
    c->volume = argv[optind];
    c->mountpoint = argv[optind + 1];
    if (!c->opt.zone && pfs_served_is_url(c->volume))
        c->opt.zone = pfs_client_conf_zone();
    return -1;
}

static int exit_code_of(int err)
{
    switch (err) {
    case PFS_EINVAL:
    case PFS_EACCES:
    case PFS_EPERM:
        return EXIT_USAGE;
    case PFS_ENOMEM:
        return EXIT_SYSTEM;
    case PFS_ECANCELED:
        return EXIT_INTERRUPT;
    default:
        return EXIT_MOUNT;
    }
}

static int enter_namespace(const char *name)
{
    const bool is_pid = name[0] && strspn(name, "0123456789") == strlen(name);
    char path[PATH_MAX];
    int fd, err = 0;

    snprintf(path, sizeof(path), is_pid ? "/proc/%s/ns/mnt" : "%s", name);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return pfs_fail_errno(errno, "namespace %s", path);
    if (setns(fd, CLONE_NEWNS) != 0)
        err = pfs_fail_errno(errno, "entering namespace %s", path);
    close(fd);
    return err;
}

/* Create a temporary local directory for a mount of a volume that pageservers serve. */
static int find_served(struct command *c)
{
    const struct pfs_served_volume_config config = {
        .url = c->volume, .ca_file = c->opt.ca, .cert_file = c->opt.cert, .key_file = c->opt.key};
    struct pfs_wait_notice notice;
    char *base = NULL;
    int err;

    c->opt.served = strdup(c->volume);
    err = c->opt.served ? pfs_make_local_dir(c->volume, NULL, c->opt.local, false, &base)
                        : pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_wait_notice_start(&notice, pfs_daemon_tell);
    if (!err)
        err = pfs_served_volume_fetch(&config, base, &c->local);
    while (err == PFS_EIO && base && c->opt.netdev && pfs_cancel_sleep(PFS_NS_PER_S) == 0)
        err = pfs_served_volume_fetch(&config, base, &c->local);
    pfs_wait_notice_stop(&notice);
    c->volume = c->local;
    if (base && !c->opt.local)
        (void)rmdir(base); /* base was only needed to choose a place */
    free(base);
    return err;
}

/* Find the local directory of a volume in object storage. */
static int find_local(struct command *c)
{
    int err;

    if (pfs_served_is_url(c->volume)) {
        err = c->opt.insecure
                  ? 0
                  : pfs_client_conf_complete(c->volume, &c->opt.ca, &c->opt.cert, &c->opt.key);
        return err ? err : find_served(c);
    }
    if (!pfs_objstore_is_url(c->volume))
        return c->opt.local || c->opt.home_options
                   ? pfs_fail(PFS_EINVAL, "options local and store_…: %s is a directory", c->volume)
                   : 0;
    err = pfs_home_full_url(c->volume, &c->opt.home);
    if (!err)
        err = pfs_make_local_dir(c->opt.home, c->opt.home_options, c->opt.local, !c->opt.readonly,
                                 &c->local);
    c->volume = c->local;
    return err;
}

/* Open the log file. In another user's directory, a link might lead to any file, and a pipe would
 * hang. */
static int open_log(const char *path, int *out)
{
    const char *slash = strrchr(path, '/');
    const int dir_len = slash ? (int)(slash - path) + 1 : 0;
    char dir[PATH_MAX];
    struct stat st;
    bool others;
    int fd;

    snprintf(dir, sizeof(dir), "%.*s.", dir_len, path);
    others = stat(dir, &st) == 0 && st.st_uid != 0 && st.st_uid != geteuid();
    fd = open(path,
              O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | (others ? O_NOFOLLOW | O_NONBLOCK : 0),
              0640);
    if (fd < 0)
        return pfs_fail_errno(errno, "log file %s", path);
    if (others && (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode) || st.st_nlink != 1)) {
        close(fd);
        return pfs_fail(PFS_EINVAL,
                        "log file %s: it is in another user's directory, and isn't a regular file "
                        "or has other hard links",
                        path);
    }
    *out = fd;
    return 0;
}

static bool names_volume(const char *operand)
{
    return pfs_objstore_is_url(operand) || pfs_served_is_url(operand) ||
           (pfs_exists(operand, "volume") && pfs_exists(operand, "branches"));
}

/* With safekeepers, an empty directory is a volume, too. */
static int check_order(const struct command *c)
{
    if (c->opt.safekeepers || names_volume(c->volume) || !names_volume(c->mountpoint))
        return 0;
    return pfs_fail(PFS_ENOENT,
                    "%s isn't a volume, but %s is: the arguments are swapped. The volume comes "
                    "first: mount -t pagefs %s %s",
                    c->volume, c->mountpoint, c->mountpoint, c->volume);
}

/* Check everything that can be checked while errors can still be printed on the terminal. */
static int prepare(struct command *c)
{
    int err = c->namespace ? enter_namespace(c->namespace) : 0;

    if (!err && c->opt.supervise && pfs_mountpoint_is_fd(c->mountpoint))
        err = pfs_fail(PFS_EINVAL, "option supervise: the mountpoint must be a directory");
    if (!err && c->opt.supervise && c->opt.readonly && !pfs_served_is_url(c->volume))
        err = pfs_fail(PFS_EINVAL, "option supervise: a read-only mount must use a pagefs:// URL");
    if (!err)
        err = check_order(c);
    if (!err)
        err = find_local(c);
    if (!err && c->opt.safekeepers && pfs_mkdir_durably(c->volume, 0700) != 0 && errno != EEXIST)
        err = pfs_fail_errno(errno, "volume %s", c->volume);
    if (!err)
        err = pfs_volume_resolve(c->volume, &c->opt.volume);
    if (!err)
        err = pfs_mountpoint_resolve(c->mountpoint, c->opt.volume,
                                     pfs_mount_options_source(&c->opt), &c->opt.mountpoint);
    if (!err)
        pfs_start_dir_note_mount(c->opt.mountpoint);
    if (err || !c->opt.log_file)
        return err;
    pfs_log_add_time();
    return open_log(c->opt.log_file, &c->log_fd);
}

static void on_ready(void *ctx)
{
    struct command *c = ctx;
    char options[1024];

    c->ready = true;
    if (c->verbose) {
        pfs_mount_options_print(&c->opt, options, sizeof(options));
        printf("%s: %s is mounted on %s (%s), served by process %d\n",
               program_invocation_short_name, pfs_shown(c->opt.volume),
               pfs_shown(c->opt.mountpoint), pfs_shown(options), (int)getpid());
        fflush(stdout);
    }
    if (!c->foreground)
        pfs_daemon_ready(&c->daemon);
}

static int run(struct command *c)
{
    int err = pfs_mount_run(&c->opt, on_ready, c);

    if (!err)
        return 0;
    pfs_supervisor_failed(err);
    if (c->local && !c->opt.local) /* remove it if nothing was stored in it */
        (void)rmdir(c->local);
    if (c->ready) {
        pfs_log_error("mount", "%s: %s", c->opt.volume, pfs_err_message());
        return EXIT_SYSTEM;
    }
    if (c->foreground)
        fprintf(stderr, "%s: %s\n", program_invocation_short_name, pfs_err_message());
    else
        pfs_daemon_failed(&c->daemon, exit_code_of(err), pfs_err_message());
    return exit_code_of(err);
}

static void on_mounted(void *ctx, const char *unrecovered)
{
    const struct command *c = ctx;
    char root[PATH_MAX];

    pfs_unmounting_note(&c->opt);
    if (!*unrecovered || pfs_mountpoint_is_fd(c->opt.mountpoint))
        return;
    snprintf(root, sizeof(root), "%s%s%s", c->opt.mountpoint, c->opt.branch ? "" : "/branches/",
             c->opt.branch ? "" : unrecovered);
    pfs_pg_timelines_recover_soon(root);
}

static void on_resumed(void *ctx)
{
    (void)ctx;
    (void)!chdir("/");
}

/* Continue the mount of an earlier process, if a supervisor wants that. Otherwise returns -1. */
static int resume(struct command *c)
{
    int err = pfs_supervisor_join(&c->opt);

    if (!err && !c->opt.resumes)
        return -1;
    if (!err)
        err = pfs_mount_run(&c->opt, on_resumed, NULL);
    if (!err)
        return 0;
    pfs_supervisor_failed(err);
    pfs_log_error("mount", "%s: %s", c->volume, pfs_err_message());
    return EXIT_SYSTEM;
}

/* Such mounts share the log of the program that has started them. */
static void use_handover_dir(const struct command *c)
{
    const char *slash = strrchr(c->volume, '/');
    struct pfs_path name = pfs_path("%s", slash ? slash + 1 : c->volume);

    if (c->opt.branch)
        name = pfs_path("%s/%s", name.s, c->opt.branch);
    name.s[strcspn(name.s, " \"\t\n")] = '\0';
    pfs_log_all_about(name.s);
    pfs_supervisor_use_dir(c->handover);
}

/* Become the one supervisor of the handover directory. With --continue, returns only errors. */
static int enter_handover_dir(struct command *c, char **argv)
{
    int lock, err = 0;

    if (!c->continues)
        return pfs_handover_lock(c->handover, "supervisor", false, &lock);
    if (pfs_served_is_url(c->volume) && !c->opt.insecure)
        err = pfs_client_conf_complete(c->volume, &c->opt.ca, &c->opt.cert, &c->opt.key);
    if (!err)
        err = pfs_supervisor_continue(&c->opt, argv);
    return pfs_context(err, "can't continue the mount on %s", c->mountpoint);
}

static int mount_volume(struct command *c, char **argv)
{
    int keep_fd = -1, err = c->handover ? enter_handover_dir(c, argv) : 0;

    if (!err)
        err = prepare(c);
    if (!err && c->foreground && c->log_fd >= 0 && dup2(c->log_fd, STDERR_FILENO) < 0)
        err = pfs_fail_errno(errno, "log file %s", c->opt.log_file);
    if (!err && !c->foreground) {
        if (pfs_mountpoint_is_fd(c->opt.mountpoint))
            keep_fd = atoi(c->opt.mountpoint + strlen("/dev/fd/"));
        c->daemon = (struct pfs_daemon){.mounted = on_mounted, .ctx = c};
        err = pfs_daemon_start(&c->daemon, c->log_fd, keep_fd);
    }
    if (!err && c->opt.supervise)
        err = pfs_supervisor_start(&c->opt, argv, c->foreground ? NULL : &c->daemon);
    if (err) {
        pfs_supervisor_failed(err);
        fprintf(stderr, "%s: %s\n", program_invocation_short_name, pfs_err_message());
        return exit_code_of(err);
    }
    return run(c);
}

int main(int argc, char **argv)
{
    struct command c = {.log_fd = -1};
    int code;

    if (argc > 0 && strcmp(argv[0], PFS_REDO_WORKER_NAME) == 0)
        pfs_redo_ahead_work();
    pfs_process_begin();
    pfs_notices_to(stderr);
    if (pfs_bucket_url_check_words(argc, argv)) {
        fprintf(stderr, "mount.pagefs: %s\n", pfs_err_message());
        return EXIT_USAGE;
    }
    /* Many threads answer requests and allocate little, so an arena for each would only fragment
     * the memory. Blocks as large as the segments that are read when opening a branch are returned
     * to the system at once; by default glibc would keep them after the first time. */
    mallopt(M_ARENA_MAX, 4);
    mallopt(M_MMAP_THRESHOLD, LARGE_BYTES);
    mallopt(M_TRIM_THRESHOLD, LARGE_BYTES);
    pfs_mount_options_init(&c.opt);
    code = parse(&c, argc, argv);
    if (code < 0 && c.opt.log_file)
        pfs_log_bound_stderr();
    if (code < 0 && c.handover)
        use_handover_dir(&c);
    if (code < 0)
        code = resume(&c);
    if (code < 0)
        code = mount_volume(&c, argv);
    if (c.opt.served && c.local) /* also if the mount never came to use it */
        pfs_scratch_dir_remove(c.local);
    pfs_mount_options_release(&c.opt);
    free(c.local);
    return code;
}
