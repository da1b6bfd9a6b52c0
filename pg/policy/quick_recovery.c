#include "pg/policy/quick_recovery.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/cpu_limit.h"
#include "base/progress.h"
#include "fs/postgres/redo_pages.h"
#include "pg/cluster/owner.h"
#include "pg/policy/copy_settings.h"

#define BUDGET_PART        16 /* of the memory: an undo runs five servers, beside production */
#define BUDGET_MAX         (UINT64_C(2) << 30)
#define SEGMENT_BYTES      (UINT64_C(1) << 30)
#define DEFAULT_TABLESPACE 1663
#define READS_MIN          1024 /* fewer aren't worth sorting */
#define STEPS_PER_CHECK    1024 /* for an interrupt */

struct redo_survey {
    const char *data;
    uint64_t steps;
    bool is_canceled;
    uint64_t block_bytes, pages_max;
    struct pfs_redo_pages pages;
    pfs_lsn wal_end;
    struct pfs_progress progress;
    char open_name[64]; /* the file that is being prefetched */
    int fd;
};

uint64_t pfs_pg_recovery_budget(void)
{
    const uint64_t kb = pfs_min64(pfs_memory_limit_bytes("") / 1024, pfs_pg_available_kb());

    return pfs_min64(kb / BUDGET_PART * 1024, BUDGET_MAX);
}

static bool is_canceled(struct redo_survey *s)
{
    if (++s->steps % STEPS_PER_CHECK == 0) {
        s->is_canceled |= pfs_is_canceled();
        pfs_progress_waiting(&s->progress, "the WAL and the pages that Postgres needs to recover");
    }
    return s->is_canceled;
}

/* Returns 1 to end the walk. Beyond pages_max, prefetched pages would only displace each other. */
static int count_record(void *survey, const struct pfs_pg_record *record)
{
    struct redo_survey *s = survey;
    struct pfs_pg_record_parts parts;
    int err;

    s->wal_end = record->end;
    if (s->pages.n_changed >= s->pages_max)
        return is_canceled(s);
    err = pfs_pg_record_parts_decode(record, &parts);
    for (unsigned i = 0; !err && i < parts.n_blocks; i++)
        err = pfs_redo_pages_add(&s->pages, &parts.blocks[i]);
    return err || is_canceled(s);
}

/* Outside the server's sandbox, the link of a tablespace may lead to the original's files. */
static void prefetch(void *survey, const struct pfs_pg_file_id *file, uint32_t block, unsigned n)
{
    struct redo_survey *s = survey;
    const uint64_t offset = block * s->block_bytes;
    char name[sizeof(s->open_name)];
    const int len = snprintf(name, sizeof(name), "base/%u/%u", file->database, file->number);

    if (file->tablespace != DEFAULT_TABLESPACE || is_canceled(s))
        return;
    if (offset >= SEGMENT_BYTES)
        snprintf(name + len, sizeof(name) - (size_t)len, ".%u", (unsigned)(offset / SEGMENT_BYTES));
    if (strcmp(name, s->open_name) != 0) {
        pfs_close_quietly(s->fd);
        strcpy(s->open_name, name);
        if (pfs_pg_open_as_owner(s->data, name, O_RDONLY, &s->fd))
            s->fd = -1;
    }
    if (s->fd >= 0)
        (void)posix_fadvise(s->fd, (off_t)(offset % SEGMENT_BYTES), (off_t)(n * s->block_bytes),
                            POSIX_FADV_WILLNEED);
}

uint64_t pfs_pg_recovery_prepare(const struct pfs_pg_cluster *c, uint64_t budget_bytes,
                                 struct pfs_pg_replay *replay)
{
    struct redo_survey s = {.data = c->data, .fd = -1};
    struct pfs_pg_control control;
    uint64_t needed_bytes;

    *replay = (struct pfs_pg_replay){0};
    if (pfs_pg_cluster_control(c, PFS_PG_CONTROL_ALL, &control) ||
        control.state == PFS_PG_SHUT_DOWN || !control.block_bytes)
        return 0;
    s.block_bytes = control.block_bytes;
    s.pages_max = (PFS_PG_SMALL_BUFFERS + budget_bytes) / s.block_bytes;
    pfs_progress_start(&s.progress, true);
    pfs_pg_owner_begin(c);
    (void)!pfs_pg_wal_walk(pfs_path("%s/pg_wal", c->data).s, &control,
                           pfs_pg_control_timeline(&control), control.redo, count_record, &s);
    if (s.pages.n_read >= READS_MIN)
        (void)!pfs_redo_pages_each_run(&s.pages, prefetch, &s);
    pfs_pg_owner_end();
    pfs_progress_clear(&s.progress);
    pfs_close_quietly(s.fd);
    *replay = (struct pfs_pg_replay){control.redo, s.wal_end, control.shape.segment_bytes};
    needed_bytes = s.pages.n_changed * s.block_bytes;
    pfs_redo_pages_release(&s.pages);
    /* Half of the small buffers stays for maps, catalogs and the first queries. */
    needed_bytes -= pfs_min64(needed_bytes, PFS_PG_SMALL_BUFFERS / 2);
    return pfs_min64(needed_bytes, budget_bytes);
}

bool pfs_pg_recovery_has_user_settings(const struct pfs_pg_settings *given)
{
    static const char *const prefixes[] = {"recovery",     "restore",       "primary", "hot",
                                           "archive_mode", "wal_log_hints", NULL};

    for (unsigned i = 0; i < given->n; i++)
        for (const char *const *prefix = prefixes; *prefix; prefix++)
            if (strncasecmp(given->all[i], *prefix, strlen(*prefix)) == 0)
                return true;
    return false;
}

/* A standby panics at a tablespace that isn't a link, which a recovery after a crash accepts. */
static bool tablespaces_are_links(const struct pfs_pg_cluster *c)
{
    const struct dirent *entry;
    bool are_links = true;
    DIR *dir;

    pfs_pg_owner_begin(c);
    dir = opendir(pfs_path("%s/pg_tblspc", c->data).s);
    pfs_pg_owner_end();
    if (!dir)
        return false;
    while ((entry = readdir(dir)))
        are_links &= entry->d_name[0] == '.' || entry->d_type == DT_LNK;
    closedir(dir);
    return are_links;
}

/* A standby replays all that is in pg_wal before it heeds a request for promotion. */
int pfs_pg_recovery_skip_checkpoint(const struct pfs_pg_cluster *c, struct pfs_pg_settings *s,
                                    bool *out)
{
    struct pfs_pg_control control;
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    *out = !err && atoi(c->version) >= 13 && control.wal_level != PFS_PG_WAL_MINIMAL &&
           control.state != PFS_PG_SHUT_DOWN && tablespaces_are_links(c);
    /* A standby would trust the minimum of a promoted server, which has moved on since. */
    if (control.state == PFS_PG_IN_PRODUCTION && control.min_recovery)
        *out = false;
    if (!*out)
        return err;
    if (pfs_exists(c->data, "recovery.signal"))
        err = pfs_pg_remove_as_owner(c, "recovery.signal");
    else /* a recovery after a crash follows no later timeline */
        err = pfs_pg_settings_add(s, "recovery_target_timeline=current");
    return err ? err : pfs_pg_append_as_owner(c, "standby.signal", "");
}
