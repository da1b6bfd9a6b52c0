#include "fs/node/mountpoint.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/child.h"
#include "base/log.h"
#include "base/proc_files.h"
#include "base/start_dir.h"
#include "base/textfile.h"
#include "fs/layout/home.h"
#include "fs/serve/served_volume.h"
#include "objstore/bucket_url.h"
#include "objstore/objstore.h"

#define LOCK_FILE_MAX ((size_t)64 << 10)

/* --- the table of mounts --------------------------------------------------------------------- */

/* The kernel writes blanks and backslashes as \ooo. */
static void unescape(char *text)
{
    char *to = text;

    for (const char *from = text; *from; to++) {
        if (from[0] == '\\' && from[1] >= '0' && from[1] <= '3' && from[2] >= '0' &&
            from[2] <= '7' && from[3] >= '0' && from[3] <= '7') {
            *to = (char)((from[1] - '0') << 6 | (from[2] - '0') << 3 | (from[3] - '0'));
            from += 4;
        } else {
            *to = *from++;
        }
    }
    *to = '\0';
}

/* 36 35 98:0 /root /dir options [optional fields] - type source options */
bool pfs_mounts_parse(char *line, struct pfs_mount_entry *out)
{
    char *save, *field[6], *dir, *word, *type, *source;
    bool slave = false;

    field[0] = strtok_r(line, " \n", &save);
    for (int i = 1; i < 6; i++)
        field[i] = field[i - 1] ? strtok_r(NULL, " \n", &save) : NULL;
    dir = field[4];
    do {
        word = field[5] ? strtok_r(NULL, " \n", &save) : NULL;
        slave |= word && strncmp(word, "master:", strlen("master:")) == 0;
    } while (word && strcmp(word, "-") != 0);
    type = word ? strtok_r(NULL, " \n", &save) : NULL;
    source = type ? strtok_r(NULL, " \n", &save) : NULL;
    if (!source)
        return false;
    word = strtok_r(NULL, " \n", &save);
    word = word ? strstr(word, ",user_id=") : NULL;
    unescape(dir);
    unescape(type);
    unescape(source);
    *out =
        (struct pfs_mount_entry){.device = field[2],
                                 .dir = dir,
                                 .readonly = strncmp(field[5], "ro", strcspn(field[5], ",")) == 0,
                                 .slave = slave,
                                 .type = type,
                                 .source = source};
    if (word)
        out->user = (unsigned)strtoul(word + strlen(",user_id="), NULL, 10);
    return true;
}

int pfs_mounts_walk(pfs_mounts_cb *cb, void *ctx)
{
    static const char path[] = "/proc/thread-self/mountinfo";
    struct pfs_proc_file table = pfs_proc_open(path, '\n');
    struct pfs_mount_entry entry;
    int err = 0;

    for (char *line; !err && (line = pfs_proc_next(&table));)
        if (pfs_mounts_parse(line, &entry))
            err = cb(ctx, &entry);
    if (!err && (!table.f || ferror(table.f)))
        err = pfs_fail_errno(errno, "%s", path);
    pfs_proc_close(&table);
    return err;
}

/* Another mount may hide the directory, so the link counts only if it is on the same device. */
static bool read_local(const struct pfs_mount_entry *entry, const char *below, char *out,
                       size_t size)
{
    char link[PATH_MAX + 32], device[32];
    struct stat st;
    ssize_t len;

    snprintf(link, sizeof(link), "%s%s/%s", entry->dir, below, PFS_LOCAL_NAME);
    if (lstat(link, &st) != 0)
        return false;
    snprintf(device, sizeof(device), "%u:%u", major(st.st_dev), minor(st.st_dev));
    len = readlink(link, out, size - 1);
    out[len > 0 ? len : 0] = '\0';
    return len > 0 && strcmp(device, entry->device) == 0;
}

/* Whether a local directory's last writer made this mount, according to its lock file. */
static bool was_mounted_as(const char *dir, const struct pfs_mount_entry *entry)
{
    char device[32] = "", *line = NULL;
    struct pfs_buf text;

    pfs_buf_init(&text, LOCK_FILE_MAX);
    if (pfs_textfile_read_verbatim(dir, "lock", &text) == 0)
        line = strstr((char *)text.data, "\nmount=");
    if (line && !strstr(line, "\nleaving=")) {
        line += strlen("\nmount=");
        line[strcspn(line, "\n")] = '\0';
        (void)pfs_mountpoint_device(line, device, sizeof(device));
    }
    pfs_buf_release(&text);
    return strcmp(device, entry->device) == 0;
}

struct dead_mount {
    const struct pfs_mount_entry *entry;
    struct pfs_path dir;
    unsigned n_dirs;
};

static void note_dir(void *ctx, const char *dir)
{
    struct dead_mount *dead = ctx;
    struct pfs_home home;

    if (pfs_home_find(dir, &home))
        return;
    if (strcmp(home.url, dead->entry->source) == 0 && was_mounted_as(dir, dead->entry)) {
        dead->dir = pfs_path("%s", dir);
        dead->n_dirs++;
    }
    pfs_home_release(&home);
}

/* The directory that is named after a bucket's URL may be that of another account. */
static struct pfs_path dir_of_dead_mount(const struct pfs_mount_entry *entry)
{
    struct dead_mount dead = {.entry = entry};

    pfs_home_each_default_dir(note_dir, &dead);
    return dead.n_dirs == 1 ? dead.dir : pfs_path("%s", entry->dir);
}

int pfs_mounts_volume(const struct pfs_mount_entry *entry, char **out)
{
    char local[PATH_MAX];

    if (!pfs_objstore_is_url(entry->source) && !pfs_served_is_url(entry->source))
        *out = strdup(entry->source);
    else if (read_local(entry, "/" PFS_HIDDEN_NAME, local, sizeof(local)) ||
             read_local(entry, "", local, sizeof(local)))
        *out = strdup(local);
    else if (errno == EACCES) /* somebody else's: any name will do that finds this mount again */
        *out = strdup(entry->dir);
    else if (pfs_served_is_url(entry->source))
        return pfs_fail(PFS_ENOENT, "%s: the mount on it doesn't answer", entry->dir);
    else if (pfs_cloud_of(entry->source) != PFS_CLOUD_NONE)
        *out = strdup(dir_of_dead_mount(entry).s);
    else
        return pfs_home_default_dir(entry->source, out);
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int refuse_reader(void *volume, const struct pfs_mount_entry *entry)
{
    bool fits;
    char *dir;

    if (strcmp(entry->type, PFS_MOUNT_TYPE) != 0 || !entry->readonly)
        return 0;
    if (!pfs_objstore_is_url(entry->source) || pfs_mounts_volume(entry, &dir))
        return 0;
    fits = strcmp(dir, volume) == 0;
    free(dir);
    if (!fits)
        return 0;
    return pfs_fail(PFS_EROFS,
                    "%s is a read-only mount, which answers no commands: name its volume as %s, "
                    "with the same endpoint and keys in the environment",
                    entry->dir, entry->source);
}

int pfs_mounts_explain_no_volume(int err, const char *volume)
{
    const struct pfs_error why = pfs_err_save();
    struct pfs_path dir = pfs_path("%s", volume);

    if (err != PFS_ENOENT || pfs_exists(volume, "volume"))
        return err;
    if (pfs_mounts_walk(refuse_reader, dir.s) == PFS_EROFS)
        return err;
    return pfs_err_restore(err, &why);
}

/* Only names are compared, since a mount may not answer. A mount that only reads a volume in object
 * storage has its own directory. */
struct names {
    const char *volume, *url;
};

static int is_of_volume(void *ctx, const struct pfs_mount_entry *entry)
{
    const struct names *names = ctx;

    if (strcmp(entry->type, PFS_MOUNT_TYPE) != 0)
        return false;
    if (!names->url || strcmp(entry->source, names->url) != 0 || entry->readonly)
        return strcmp(entry->source, names->volume) == 0;
    return pfs_cloud_of(names->url) == PFS_CLOUD_NONE || was_mounted_as(names->volume, entry);
}

bool pfs_volume_is_mounted(const char *volume)
{
    struct names names = {.volume = volume};
    struct pfs_home home;
    bool mounted;

    if (pfs_home_find(volume, &home) == 0)
        names.url = home.url;
    mounted = pfs_mounts_walk(is_of_volume, &names) == 1;
    pfs_home_release(&home);
    return mounted;
}

/* The last mount on a directory hides those before it. */
struct topmost {
    const char *dir;
    bool found;
    char device[32], type[64], source[PATH_MAX];
};

static int note_topmost(void *ctx, const struct pfs_mount_entry *entry)
{
    struct topmost *top = ctx;

    if (strcmp(entry->dir, top->dir) == 0) {
        top->found = true;
        snprintf(top->device, sizeof(top->device), "%s", entry->device);
        snprintf(top->type, sizeof(top->type), "%s", entry->type);
        snprintf(top->source, sizeof(top->source), "%s", entry->source);
    }
    return 0;
}

static bool find_topmost(const char *dir, struct topmost *top)
{
    *top = (struct topmost){.dir = dir};
    return pfs_mounts_walk(note_topmost, top) == 0 && top->found;
}

bool pfs_mountpoint_device(const char *mountpoint, char *device, size_t size)
{
    struct topmost top;

    if (!find_topmost(mountpoint, &top))
        return false;
    snprintf(device, size, "%s", top.device);
    return true;
}

/* A daemon that was killed leaves its mount behind. Don't use stat(): the kernel may remember an
 * earlier answer of the daemon. */
static bool is_dead(const char *dir)
{
    struct statfs sf;

    return statfs(dir, &sf) != 0 && errno == ENOTCONN;
}

static bool succeeds(const char *const *args)
{
    struct pfs_child child = {
        .args = args, .in = PFS_CHILD_NULL, .out = PFS_CHILD_NULL, .err = PFS_CHILD_NULL};

    return pfs_child_run(&child) == 0 && child.status == 0;
}

/* Only root may call umount2(), so other users unmount through a setuid program. That is usually
 * fusermount3. Because fusermount3 fails on a system without /etc/mtab, umount(8) is tried next. */
bool pfs_mountpoint_detach(const char *mountpoint)
{
    if (umount2(mountpoint, MNT_DETACH | UMOUNT_NOFOLLOW) == 0)
        return true;
    return errno == EPERM && (succeeds(PFS_ARGS("fusermount3", "-uz", mountpoint)) ||
                              succeeds(PFS_ARGS("umount", "-il", mountpoint)));
}

void pfs_mountpoint_detach_dead(const char *mountpoint, const char *device)
{
    struct topmost top;

    if (!is_dead(mountpoint))
        return;
    if (find_topmost(mountpoint, &top) && strcmp(top.device, device) == 0)
        (void)pfs_mountpoint_detach(mountpoint);
}

/* --- the volume and the mountpoint ----------------------------------------------------------- */

int pfs_volume_resolve(const char *volume, char **out)
{
    *out = realpath(volume, NULL);
    if (*out)
        return 0;
    if (errno == ENOENT)
        return pfs_fail(PFS_ENOENT, "volume %s does not exist (mkfs.pagefs %s creates one)", volume,
                        volume);
    return pfs_fail_errno(errno, "volume %s", volume);
}

bool pfs_mountpoint_is_fd(const char *mountpoint)
{
    int fd, len = 0;

    return sscanf(mountpoint, "/dev/fd/%d%n", &fd, &len) == 1 && mountpoint[len] == '\0';
}

/* Like realpath(), for a directory whose own inode can't be reached. */
static char *realpath_of_dead(const char *dir)
{
    char *copy = strdup(dir), *slash, *parent = NULL, *out = NULL;

    if (!copy)
        return NULL;
    for (slash = copy + strlen(copy); slash > copy + 1 && slash[-1] == '/'; slash--)
        slash[-1] = '\0';
    slash = strrchr(copy, '/');
    if (slash)
        *slash = '\0';
    parent = realpath(!slash ? "." : *copy ? copy : "/", NULL);
    if (parent && asprintf(&out, "%s/%s", strcmp(parent, "/") == 0 ? "" : parent,
                           slash ? slash + 1 : copy) < 0)
        out = NULL;
    free(parent);
    free(copy);
    return out;
}

static char *realpath_of_mount(const char *dir)
{
    char *path = realpath(dir, NULL);

    return !path && errno == ENOTCONN ? realpath_of_dead(dir) : path;
}

static int take_away_dead(const char *dir, const char *source)
{
    struct topmost top;

    if (!find_topmost(dir, &top))
        return pfs_fail(PFS_EBUSY, "mountpoint %s does not answer (%s)", dir, strerror(ENOTCONN));
    if (strcmp(top.type, PFS_MOUNT_TYPE) != 0 || strcmp(top.source, source) != 0)
        return pfs_fail(
            PFS_EBUSY,
            "mountpoint %s is in use by a dead mount of %s (%s); unmount it first: umount %s", dir,
            top.source, top.type, dir);
    if (umount2(dir, MNT_DETACH | UMOUNT_NOFOLLOW) != 0)
        return pfs_fail_errno(errno, "mountpoint %s has a dead mount of this volume; umount", dir);
    pfs_log_warn("mount", "removed the dead mount on %s left by an earlier daemon", dir);
    return 0;
}

static int check_mountpoint(const char *dir, const char *volume)
{
    struct topmost top;
    struct stat st;

    if (stat(dir, &st) != 0)
        return pfs_fail_errno(errno, "mountpoint %s", dir);
    if (!S_ISDIR(st.st_mode))
        return pfs_fail(PFS_ENOTDIR, "mountpoint %s is not a directory", dir);
    if (find_topmost(dir, &top) && strncmp(top.type, "fuse", 4) == 0)
        return pfs_fail(PFS_EBUSY,
                        "mountpoint %s is in use: %s (%s) is mounted there; unmount it first "
                        "(umount %s) or choose another directory",
                        dir, top.source, top.type, dir);
    if (pfs_path_is_within(volume, dir))
        return pfs_fail(PFS_EINVAL,
                        "mountpoint %s would hide the volume %s; choose another directory", dir,
                        volume);
    if (pfs_path_is_within(dir, volume))
        return pfs_fail(PFS_EINVAL,
                        "mountpoint %s is inside %s, which is to be mounted on it; choose another "
                        "directory",
                        dir, volume);
    return 0;
}

int pfs_mountpoint_resolve(const char *dir, const char *volume, const char *source, char **out)
{
    char *path;
    int err = 0;

    if (pfs_mountpoint_is_fd(dir)) {
        *out = strdup(dir);
        return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
    }
    path = realpath_of_mount(dir);
    if (!path && errno == ENOENT)
        return pfs_fail(PFS_ENOENT, "mountpoint %s does not exist; create it first: mkdir %s", dir,
                        dir);
    if (!path)
        return pfs_fail_errno(errno, "mountpoint %s", dir);
    if (is_dead(path))
        err = take_away_dead(path, source);
    if (!err)
        err = check_mountpoint(path, volume);
    if (err)
        free(path);
    else
        *out = path;
    return err;
}
