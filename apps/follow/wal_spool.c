#include "apps/follow/wal_spool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "apps/follow/follow.h"
#include "base/backoff.h"
#include "base/beneath.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/notice.h"
#include "base/remove_tree.h"
#include "base/thread.h"
#include "fs/postgres/wal/pg_segments.h"
#include "pg/sql/commits.h"
#include "pg/sql/sql_bulk.h"

#define OVERLAP_BYTES (64 << 20) /* stay on the source, for the standby's change to streaming */
#define CONFIRM_MS    1000
#define PARTIAL       "partial"

struct pfs_wal_spool {
    struct pfs_pg_session *stream, *sentinel;
    struct pfs_path dir;
    int dir_fd, file_fd;
    uint32_t timeline, segment_bytes;
    pfs_lsn first, end;
    pthread_t thread;
    bool has_thread;
    atomic_bool stops;
};

/* A segment gets its name when it is complete. */
static int store(struct pfs_wal_spool *s, const char *data, size_t len_bytes)
{
    while (len_bytes > 0) {
        if (s->file_fd < 0)
            s->file_fd = openat(s->dir_fd, PARTIAL, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
        const ssize_t n = write(s->file_fd, data,
                                pfs_min64(len_bytes, s->segment_bytes - s->end % s->segment_bytes));

        if (n < 0)
            return pfs_fail_errno(errno, "%s", s->dir.s);
        data += n;
        len_bytes -= (size_t)n;
        s->end += (size_t)n;
        if (s->end % s->segment_bytes != 0)
            continue;
        if (fchmod(s->file_fd, 0644) != 0 || fdatasync(s->file_fd) != 0 ||
            renameat(s->dir_fd, PARTIAL, s->dir_fd,
                     pfs_pg_segment_name(s->timeline, s->end - 1, s->segment_bytes).s) != 0)
            return pfs_fail_errno(errno, "%s", s->dir.s);
        close(s->file_fd);
        s->file_fd = -1;
    }
    return 0;
}

/* The spool never confirms all WAL, so it must leave before the source waits for that: in a commit,
 * or in a shutdown, which ends the ordinary session first. It takes half of the free space at
 * most. */
static int check_harmless(const struct pfs_wal_spool *s)
{
    struct statvfs disk;
    const int err = pfs_pg_sql_runf(
        s->sentinel, "select current_setting('synchronous_standby_names'), "
                     "current_setting('application_name') where not pg_is_in_recovery()");

    if (err)
        return err;
    if (pfs_pg_standby_names_match(pfs_pg_sql_value(s->sentinel, 0, 0),
                                   pfs_pg_sql_value(s->sentinel, 0, 1)))
        return pfs_fail(PFS_EPERM, "the source's commits would wait for it");
    if (fstatvfs(s->dir_fd, &disk) == 0 &&
        (uint64_t)disk.f_bavail * disk.f_frsize < s->end - s->first)
        return pfs_fail(PFS_ENOSPC, "%s has too little free space", s->dir.s);
    return 0;
}

static void *receive(void *spool)
{
    struct pfs_wal_spool *s = spool;
    uint64_t confirmed_ms = 0;
    int err = 0;

    pfs_cancel_restore(0); /* a Ctrl-C ends this thread, too */
    while (err >= 0 && !s->stops) {
        struct pfs_pg_wal_message m = {0};

        err = pfs_pg_sql_receive(s->stream, true, &m);
        if (m.data)
            err =
                m.lsn == s->end ? store(s, m.data, m.len_bytes) : pfs_fail(PFS_EIO, "it has a gap");
        if (err < 0 || pfs_mono_ms() < confirmed_ms + CONFIRM_MS)
            continue;
        confirmed_ms = pfs_mono_ms();
        err = pfs_pg_sql_confirm(s->stream, s->end - pfs_min64(s->end - s->first, OVERLAP_BYTES));
        if (!err)
            err = check_harmless(s);
    }
    if (err < 0 && err != PFS_ECANCELED)
        pfs_notice("warning: WAL is no longer received during the copy: %s", pfs_err_message());
    pfs_pg_sql_close(&s->stream); /* with its slot */
    return NULL;
}

/* pg_basebackup needs two more senders and a slot. */
static int start_stream(struct pfs_wal_spool *s, const struct pfs_pg_cluster *owner,
                        const char *conninfo)
{
    const struct pfs_path slot = pfs_path("pagefs_spool_%08x", (unsigned)pfs_random_id());
    int err =
        pfs_pg_sql_runf(s->sentinel, "select pg_size_bytes(current_setting('wal_segment_size')), "
                                     "current_setting('max_wal_senders')::int - (select count(*) "
                                     "from pg_stat_replication) >= 3 and "
                                     "current_setting('max_replication_slots')::int - (select "
                                     "count(*) from pg_replication_slots) >= 2");

    s->segment_bytes = (uint32_t)pfs_pg_sql_number(s->sentinel, 0);
    if (!err && !pfs_pg_sql_is_true(s->sentinel, 1))
        return pfs_fail(PFS_EBUSY, "the source has too few free WAL senders or replication slots");
    if (!err)
        err = pfs_pg_sql_open(owner, pfs_path("%s replication=true", conninfo).s, &s->stream);
    if (!err)
        err = pfs_pg_sql_runf(s->stream,
                              "CREATE_REPLICATION_SLOT %s TEMPORARY PHYSICAL RESERVE_WAL", slot.s);
    if (!err)
        err = pfs_pg_sql_runf(s->stream, "IDENTIFY_SYSTEM");
    if (err || (err = pfs_lsn_parse(pfs_pg_sql_value(s->stream, 0, 2), &s->first)))
        return err;
    s->timeline = (uint32_t)pfs_pg_sql_number(s->stream, 1);
    s->end = s->first -= s->first % s->segment_bytes;
    return pfs_pg_sql_runf(s->stream, "START_REPLICATION SLOT %s %s TIMELINE %u", slot.s,
                           pfs_lsn_print(s->first).s, s->timeline);
}

int pfs_wal_spool_start(const struct pfs_pg_cluster *owner, const char *conninfo, const char *dir,
                        struct pfs_wal_spool **out)
{
    struct pfs_wal_spool *s = *out = calloc(1, sizeof(*s));
    int err;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->dir = pfs_path("%s", dir);
    s->file_fd = -1;
    (void)!pfs_remove_tree(dir);
    (void)mkdir(dir, 0700);
    s->dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (s->dir_fd < 0 || fchmod(s->dir_fd, 0755) != 0)
        return pfs_fail_errno(errno, "%s", dir);
    if ((err = pfs_pg_sql_open(owner, conninfo, &s->sentinel)) ||
        (err = start_stream(s, owner, conninfo)))
        return err;
    err = pfs_thread_start(&s->thread, "wal-spool", receive, s);
    s->has_thread = !err;
    return err;
}

void pfs_wal_spool_stop(struct pfs_wal_spool **spool)
{
    struct pfs_wal_spool *s = *spool;

    if (!s)
        return;
    s->stops = true;
    if (s->has_thread)
        pthread_join(s->thread, NULL);
    pfs_pg_sql_close(&s->stream);
    pfs_pg_sql_close(&s->sentinel);
    pfs_close_quietly(s->file_fd);
    pfs_close_quietly(s->dir_fd);
    (void)!pfs_remove_tree(s->dir.s);
    free(s);
    *spool = NULL;
}
