#include "apps/ha/maintenance.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/progress.h"

#define PATIENCE_MS 600000

int pfs_ha_maintenance_open(const struct pfs_ha *ha, int *fd)
{
    const struct pfs_path path = pfs_runtime_path("maintenance", ha->dir.s);

    *fd = open(path.s, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    return *fd < 0 ? pfs_fail_errno(errno, "%s", path.s) : 0;
}

bool pfs_ha_maintenance_is_wanted(int fd)
{
    return lockf(fd, F_TEST, 0) != 0 && (errno == EACCES || errno == EAGAIN);
}

int pfs_ha_maintenance_check(const json_t *status)
{
    const char *writer = pfs_json_string(status, "writer");

    if (pfs_json_bool(status, "maintenance"))
        return pfs_fail(PFS_EINVAL, "another command has stopped the primary: wait for that");
    if (!pfs_ha_has_role(status, "primary"))
        return pfs_fail(PFS_EINVAL, "this host isn't the primary: run this there (%s)",
                        *writer ? writer : "see `pagefs ha status`");
    return 0;
}

/* These return 1 if the agent's status says so, 0 if not yet, or an error. */
static int has_stopped(const json_t *status)
{
    if (pfs_json_bool(status, "maintenance"))
        return 1;
    if (pfs_ha_has_role(status, "spare") || pfs_ha_has_role(status, "standby"))
        return pfs_fail(PFS_EAGAIN, "this host is no longer the primary: see `pagefs ha status`");
    return 0;
}

static int has_started(const json_t *status)
{
    if (pfs_ha_has_role(status, "primary"))
        return 1;
    if (pfs_json_bool(status, "bad_configuration"))
        return pfs_fail(PFS_EAGAIN, "%s", pfs_json_string(status, "problem"));
    if (pfs_ha_has_handed_over(status))
        return pfs_fail(PFS_EAGAIN, "another host has become the primary: see `pagefs ha status`");
    return 0;
}

static int await(const struct pfs_ha *ha, int (*is_done)(const json_t *status), const char *what)
{
    const uint64_t until_ms = pfs_mono_ms() + PATIENCE_MS;
    struct pfs_progress progress;
    json_t *status = NULL;
    int result = 0;

    pfs_progress_start(&progress, true);
    while (result == 0) {
        pfs_progress_waiting(&progress, what);
        pfs_pg_pause();
        result = pfs_ha_status(ha, &status);
        if (result == 0)
            result = is_done(status);
        if (result == 0 && pfs_mono_ms() > until_ms)
            result =
                pfs_fail(PFS_EAGAIN, "waited ten minutes for %s: see `pagefs ha status`", what);
    }
    pfs_progress_clear(&progress);
    json_decref(status);
    return result < 0 ? result : 0;
}

int pfs_ha_maintenance_begin(const struct pfs_ha *ha, int *fd)
{
    int err = pfs_ha_maintenance_open(ha, fd);

    if (err)
        return err;
    if (lockf(*fd, F_TLOCK, 0) != 0)
        err = pfs_fail(PFS_EBUSY, "another command is stopping the primary: wait for that");
    else
        err = await(ha, has_stopped, "the primary to stop");
    if (err) {
        close(*fd);
        *fd = -1;
    }
    return err;
}

int pfs_ha_maintenance_end(const struct pfs_ha *ha, int fd)
{
    close(fd);
    return await(ha, has_started, "the primary to start");
}
