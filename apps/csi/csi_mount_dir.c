#include "apps/csi/csi_mount_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/replace_file.h"
#include "fs/layout/home.h"
#include "fs/node/mountpoint.h"
#include "fs/volume/scratch_dir.h"

#define TURN_POLL_NS (PFS_NS_PER_S / 100)

static struct pfs_path root;

/* Several drivers that keep their own mounts may run on one machine, each as another node. */
int csi_mount_root_open(const struct csi_driver *driver)
{
    const unsigned long long node = pfs_checksum(driver->node_id, strlen(driver->node_id));
    int err;

    root = driver->roles == CSI_ROLE_ALL ? pfs_path("%s/node-%016llx", driver->state_dir, node)
                                         : pfs_path("%s", driver->state_dir);
    err = pfs_home_make_dir(pfs_path("%s/mounts", root.s).s);
    if (!err)
        err = pfs_home_make_dir(pfs_path("%s/keepers", root.s).s);
    return err ? pfs_context(err, "--state-dir") : 0;
}

/* --- mounts ----------------------------------------------------------------------------------- */

struct pfs_path csi_mount_dir_of(const char *target)
{
    size_t len = strlen(target);

    while (len > 1 && target[len - 1] == '/')
        len--;
    return pfs_path("%s/mounts/%016llx", root.s, (unsigned long long)pfs_checksum(target, len));
}

int csi_mount_dirs(int (*cb)(void *ctx, const char *dir), void *ctx)
{
    const struct pfs_path mounts = pfs_path("%s/mounts", root.s);
    DIR *list = opendir(mounts.s);
    const struct dirent *entry;
    int err = 0;

    if (!list)
        return pfs_fail_errno(errno, "%s", mounts.s);
    while (!err && (entry = readdir(list)) != NULL)
        if (entry->d_name[0] != '.')
            err = cb(ctx, pfs_path("%s/%s", mounts.s, entry->d_name).s);
    closedir(list);
    return err;
}

int csi_mount_record_read(const char *dir, json_t **out)
{
    FILE *f = fopen(pfs_path("%s/record", dir).s, "re");
    int err = 0;

    *out = f ? json_loadf(f, 0, NULL) : NULL;
    if (!f || ferror(f))
        err = pfs_fail_errno(errno, "%s/record", dir);
    else if (!*out)
        err = pfs_fail(PFS_ENOENT, "%s/record is incomplete", dir);
    if (f)
        fclose(f);
    return err;
}

int csi_mount_record_write(const char *dir, const json_t *record)
{
    /* No sync is needed: a power cut ends the mount, and an incomplete record counts as none. */
    const struct pfs_replace_options options = {.access.mode = 0666, .skips_sync = true};

    return pfs_replace_json_file(dir, "record", record, 0, &options);
}

static int try_turn(const char *dir, int *fd)
{
    struct stat locked, named;
    int err = 0;

    *fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*fd < 0)
        return pfs_fail_errno(errno, "%s", dir);
    if (flock(*fd, LOCK_EX | LOCK_NB) != 0)
        err = pfs_fail(PFS_EBUSY, "%s is being changed", dir);
    else if (fstat(*fd, &locked) != 0 || stat(dir, &named) != 0 || locked.st_ino != named.st_ino)
        err = pfs_fail(PFS_ENOENT, "%s has been removed", dir);
    if (err)
        close(*fd);
    return err;
}

int csi_mount_turn(const char *dir, bool wait, int *fd)
{
    for (;;) {
        int err = wait ? pfs_home_make_dir(dir) : 0;

        if (!err) /* the keeper may remove an empty directory at either step */
            err = try_turn(dir, fd);
        if (!wait || (err != PFS_EBUSY && err != PFS_ENOENT))
            return err;
        if ((err = pfs_cancel_sleep(TURN_POLL_NS)))
            return err;
    }
}

struct stack_walk {
    const char *mountpoint;
    struct csi_mount_stack *stack;
};

static int note_mount(void *ctx, const struct pfs_mount_entry *entry)
{
    const struct stack_walk *walk = ctx;
    struct csi_mount_stack *stack = walk->stack;

    if (strcmp(entry->dir, walk->mountpoint) != 0)
        return 0;
    stack->top = strcmp(entry->type, PFS_MOUNT_TYPE) == 0 ? CSI_TOP_PAGEFS
                 : strcmp(entry->source, CSI_COVER) == 0  ? CSI_TOP_COVER
                                                          : CSI_TOP_OTHER;
    stack->has_cover |= stack->top == CSI_TOP_COVER;
    snprintf(stack->device, sizeof(stack->device), "%s", entry->device);
    return 0;
}

int csi_mount_stack(const char *mountpoint, struct csi_mount_stack *out)
{
    *out = (struct csi_mount_stack){.top = CSI_TOP_NOTHING};
    return pfs_mounts_walk(note_mount, &(struct stack_walk){mountpoint, out});
}

/* --- keepers ---------------------------------------------------------------------------------- */

struct pfs_path csi_keeper_dir(unsigned number)
{
    return pfs_path("%s/keepers/%u", root.s, number);
}

static bool keeper_lives(unsigned number)
{
    const int fd = open(csi_keeper_dir(number).s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool lives = fd < 0 ? errno != ENOENT : flock(fd, LOCK_SH | LOCK_NB) != 0;

    pfs_close_quietly(fd);
    return lives;
}

static unsigned list_keepers(DIR *list, bool tidy, unsigned numbers[CSI_KEEPERS_MAX])
{
    const struct dirent *entry;
    unsigned n = 0;

    while (n < CSI_KEEPERS_MAX && (entry = readdir(list)) != NULL) {
        const unsigned number = (unsigned)strtoul(entry->d_name, NULL, 10);
        unsigned at = n;

        if (number && keeper_lives(number)) {
            for (n++; at > 0 && numbers[at - 1] < number; at--)
                numbers[at] = numbers[at - 1];
            numbers[at] = number;
        } else if (number && tidy) {
            pfs_scratch_dir_remove(csi_keeper_dir(number).s);
        }
    }
    return n;
}

unsigned csi_keepers(unsigned numbers[CSI_KEEPERS_MAX])
{
    DIR *list = opendir(pfs_path("%s/keepers", root.s).s);
    const unsigned n = list ? list_keepers(list, false, numbers) : 0;

    if (list)
        closedir(list);
    return n;
}

int csi_keeper_enter(unsigned *number, int *fd)
{
    DIR *list = opendir(pfs_path("%s/keepers", root.s).s);
    unsigned numbers[CSI_KEEPERS_MAX], n;
    struct pfs_path dir;
    int err = 0;

    if (!list)
        return pfs_fail_errno(errno, "%s/keepers", root.s);
    (void)flock(dirfd(list), LOCK_EX); /* against others that enter */
    n = list_keepers(list, true, numbers);
    *number = n ? numbers[0] + 1 : 1;
    dir = csi_keeper_dir(*number);
    if (n == CSI_KEEPERS_MAX)
        err = pfs_fail(PFS_EBUSY, "%u processes already keep the mounts of %s", n, root.s);
    else if (mkdir(dir.s, 0700) != 0 ||
             (*fd = open(dir.s, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0 ||
             flock(*fd, LOCK_EX) != 0)
        err = pfs_fail_errno(errno, "%s", dir.s);
    closedir(list);
    return err;
}
