#include "fs/layout/dir_place.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/path.h"
#include "base/replace_file.h"
#include "fs/layout/home.h"

#define DIR  "branches/0"
#define NAME DIR "/place"

/* Returns the recorded time; 0: there is no record. */
static uint64_t read_record(struct pfs_volume_dir *dir, struct pfs_path *path)
{
    uint64_t born_us;
    char *rest;
    void *text;
    size_t len;

    if (pfs_io_read_file(pfs_volume_dir_io(dir), NAME, sizeof(path->s), &text, &len))
        return 0;
    *path = pfs_path("%.*s", len ? (int)len - 1 : 0, (const char *)text);
    free(text);
    born_us = strtoull(path->s, &rest, 10);
    *path = pfs_path("%s", rest + (*rest == ' '));
    return born_us;
}

void pfs_dir_place_record(struct pfs_volume_dir *dir)
{
    const struct pfs_path here = pfs_home_real_name(pfs_volume_dir_path(dir));
    const uint64_t born_us = pfs_birth_time_us(here.s);
    struct pfs_path text;

    if (!born_us || (read_record(dir, &text) == born_us && strcmp(text.s, here.s) == 0))
        return;
    text = pfs_path("%" PRIu64 " %s\n", born_us, here.s);
    if (pfs_io_replace_file(pfs_volume_dir_io(dir), DIR, NAME, text.s, strlen(text.s)))
        pfs_log_warn("volume", "%s: %s", NAME, pfs_err_message());
}

int pfs_dir_place_check(struct pfs_volume_dir *dir)
{
    const char *here = pfs_volume_dir_path(dir);
    struct pfs_path there;
    const uint64_t born_us = read_record(dir, &there);

    /* The directory itself may have stayed, as the mount point of a disk does. */
    if (!born_us || pfs_birth_time_us(here) == born_us || pfs_birth_time_us(there.s) != born_us ||
        !pfs_exists(there.s, "volume"))
        return 0;
    return pfs_fail(PFS_ESTALE,
                    "%s is a copy of %s, and would write to its journals. To move the volume, "
                    "remove or rename the original; for an independent volume, use `pagefs backup "
                    "create` and `pagefs backup restore`",
                    here, there.s);
}
