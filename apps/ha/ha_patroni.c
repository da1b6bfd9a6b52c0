/* Lets a cluster manager such as Patroni replace the `pagefs ha` agent. This file provides the two
 * steps that concern the volume: mounting a host's branch, and letting a replica take the place of
 * the primary's branch. Patroni makes a new replica whenever its data directory is empty, so a
 * mount that has become useless removes itself. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#include "apps/ha/ha.h"
#include "apps/ha/writer_liveness.h"
#include "base/clock.h"
#include "base/detach.h"
#include "fs/client/locate.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/succession.h"

#define POLL_MS 200
#define LOG     "/var/log/pagefs.log"

/* --- mount ------------------------------------------------------------------------------------ */

static int ask_about_writer(struct pfs_ha *ha, struct pfs_writer_liveness *out)
{
    const struct pfs_report_wait wait = pfs_ha_report_wait(ha);
    struct pfs_reports reports;
    uint8_t journals[16];
    uint32_t named;
    int err = pfs_ha_refresh(ha, &named);

    if (err)
        return err;
    pfs_served_volume_journals(ha->pageservers, &ha->catalog, journals);
    err = pfs_reports_await(&ha->catalog.safekeepers, ha->tls, journals, &wait, &reports);
    if (err)
        return err;
    pfs_writer_judge(&reports, journals, named, ha->timeout_ms, out);
    pfs_reports_release(&reports);
    return out->state == PFS_WRITER_UNKNOWN
               ? pfs_fail(PFS_EAGAIN, "no quorum of safekeepers answers")
               : 0;
}

/* A writer may just be connecting again. */
static int wait_for_writer(struct pfs_ha *ha, struct pfs_writer_liveness *out)
{
    const uint64_t until_ms = pfs_mono_ms() + ha->timeout_ms;
    int err;

    while ((err = ask_about_writer(ha, out)) == 0 && out->state != PFS_WRITER_HEARD &&
           pfs_mono_ms() < until_ms)
        (void)poll(NULL, 0, POLL_MS);
    return err;
}

/* Complete a succession that was interrupted, and check that the branch still has the name. */
static int check_named(struct pfs_ha *ha)
{
    struct pfs_path seal;
    uint32_t named;
    int err = pfs_pg_mark_read(&ha->cluster, PFS_PG_MARK_SEAL, &seal);

    if (!err && *seal.s)
        err = pfs_pg_succession_resume(ha->own.volume.s, &ha->cluster);
    if (!err)
        err = pfs_ha_refresh(ha, &named);
    if (!err && named != ha->own.branch)
        err = pfs_fail(PFS_EAGAIN, "a fail-over was under way: try again");
    return err;
}

static int mount_one(struct pfs_ha *ha)
{
    struct pfs_writer_liveness writer;
    int err = pfs_ha_connect(ha);

    if (err || (err = wait_for_writer(ha, &writer)))
        return err;
    if (*pfs_served_url(ha->dir.s).s &&
        pfs_pg_cluster_find(ha->dir.s, ha->pgdata, &ha->cluster) == PFS_ENOENT)
        (void)umount2(ha->dir.s, MNT_DETACH); /* `patronictl reinit` has emptied it */
    if (writer.state == PFS_WRITER_HEARD)
        return pfs_ha_copy(ha);
    err = pfs_ha_take(ha);
    return err ? err : check_named(ha);
}

/* In a process that stays. It writes an error to fd, or "\n" when the mount is ready. */
static void keep_mounted(struct pfs_ha *ha, int fd)
{
    const int log = open(LOG, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
    int err;

    dup2(log, STDOUT_FILENO);
    dup2(log, STDERR_FILENO);
    err = mount_one(ha);
    if (err)
        pfs_compute_end(&ha->own, SIGKILL);
    dprintf(fd, "%s", err ? pfs_err_message() : "\n");
    close(fd);
    (void)!chdir("/");
    while (!err && !pfs_compute_is_lost(&ha->own))
        (void)poll(NULL, 0, POLL_MS);
    pfs_compute_end(&ha->own, SIGTERM);
    _exit(0);
}

int pfs_ha_mount(struct pfs_ha *ha)
{
    char said[2048] = "";
    int ends[2];
    pid_t child;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return pfs_fail_errno(errno, "a pipe");
    child = pfs_detach(&(struct pfs_detach){.what = "starting the process that keeps the mount",
                                            .inherit = PFS_INHERIT_ALL});
    if (child == 0)
        keep_mounted(ha, ends[1]);
    close(ends[1]);
    (void)!read(ends[0], said, sizeof(said) - 1);
    close(ends[0]);
    if (child < 0)
        return child;
    return *said == '\n' ? 0
                         : pfs_fail(PFS_EIO, "%s (the log is " LOG ")",
                                    *said ? said : "its process has died");
}

/* --- claim ------------------------------------------------------------------------------------ */

static int claim(struct pfs_ha *ha, const char *volume, const char *url)
{
    struct pfs_compute fence = {0};
    struct pfs_pg_succession s = {.volume = volume,
                                  .name = ha->branch,
                                  .root = ha->dir.s,
                                  .replica = &ha->cluster,
                                  .url = url,
                                  .fence = &fence,
                                  .patience_ms = 2 * ha->timeout_ms,
                                  .own_config = true};
    struct pfs_pg_server server;
    uint32_t named;
    int err = pfs_pg_branch_named(volume, ha->branch, &named);

    if (!err && named != pfs_client_branch_id(ha->dir.s))
        err = pfs_pg_succession_run(&s);
    if (!s.unfit)
        return err ? err : pfs_pg_mark_write(&ha->cluster, PFS_PG_MARK_REPLICA, NULL);
    pfs_pg_server_inspect(ha->cluster.data, &server);
    pfs_pg_server_shut_down(server.pid, SIGQUIT);
    (void)umount2(ha->dir.s, MNT_DETACH);
    return pfs_context(
        err, "the replica was abandoned; the next `pagefs ha mount` mounts the branch itself");
}

int pfs_ha_claim(struct pfs_ha *ha)
{
    const struct pfs_path url = pfs_served_url(ha->dir.s);
    char *volume = NULL;
    int err = *url.s ? pfs_find_volume(ha->dir.s, &volume)
                     : pfs_fail(PFS_ENOENT, "no served volume is mounted on %s", ha->dir.s);

    if (!err)
        err = pfs_pg_cluster_open(ha->dir.s, ha->pgdata, ha->bindir, &ha->cluster);
    if (!err)
        err = claim(ha, volume, url.s);
    free(volume);
    return err;
}
