#include "pg/replica/slot_handover.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/remove_tree.h"
#include "fs/postgres/logical_slots.h"
#include "fs/postgres/markers.h"
#include "fs/postgres/wal/pg_segments.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/replica/pg_replica.h"

#define EARLY       PFS_PG_SLOTS_STAGE "/early" /* segments copied while the primary ran */
#define SPARE_SLOTS 10                          /* the default of max_replication_slots */

/* A guess: replay costs four times as much as copying, and a cold start as much as 16 segments. */
#define REPLAY_COST   4
#define COLD_SEGMENTS 16

/* In the order in which they are installed. */
enum part { STATUS, WAL, MAPPINGS, SNAPSHOTS, SLOTS, PARTS };

static const struct {
    const char *place, *staged;
} parts[PARTS] = {{"pg_wal/archive_status", "status"},
                  {"pg_wal", "wal"},
                  {"pg_logical/mappings", "mappings"},
                  {"pg_logical/snapshots", "snapshots"},
                  {"pg_replslot", "slots"}};

struct job {
    const struct pfs_pg_cluster *c; /* has the stage */
    struct pfs_path places[PARTS];  /* of the cluster that files come from, or go to */
    enum part part;                 /* the one that is being worked on */

    const struct pfs_pg_handover *h;
    struct pfs_path first, last; /* names of segments: the oldest that is needed; the current one */
    mode_t mode; /* of directories, which the cluster's group may be allowed to read */

    /* What count_slot() has found. */
    unsigned n_slots;
    bool any_logical;
    pfs_lsn oldest; /* restart_lsn; 0: none keeps WAL */
};

/* --- files, with the owner's rights ----------------------------------------------------------- */

static struct pfs_path staged(const struct job *j, enum part part, const char *name)
{
    return pfs_path("%s/" PFS_PG_SLOTS_STAGE "/%s/%s", j->c->data, parts[part].staged, name);
}

static struct pfs_path placed(const struct job *j, enum part part, const char *name)
{
    return pfs_path("%s/%s", j->places[part].s, name);
}

/* Files that end with .tmp are unfinished. */
static int is_finished(const struct dirent *entry)
{
    return entry->d_name[0] != '.' && !strstr(entry->d_name, ".tmp");
}

static int each_name(struct job *j, const char *dir, int (*cb)(struct job *j, const char *name))
{
    struct dirent **names;
    const int n = scandir(dir, &names, is_finished, NULL);
    int err = 0;

    if (n < 0)
        return pfs_fail_errno(errno, "%s", dir);
    for (int i = 0; i < n; i++) {
        if (!err)
            err = cb(j, names[i]->d_name);
        free(names[i]);
    }
    free(names);
    return err;
}

static int make_dir(const struct job *j, const char *path)
{
    return mkdir(path, 0700) == 0 && chmod(path, j->mode) == 0 ? 0
                                                               : pfs_fail_errno(errno, "%s", path);
}

/* from: NULL makes an empty file. */
static int write_file(const struct job *j, const char *path, FILE *from)
{
    static char chunk[1 << 18];
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ssize_t n = 0;
    int err;

    if (fd < 0)
        return pfs_fail_errno(errno, "%s", path);
    (void)fchmod(fd, j->mode & 0640);
    errno = ENOSPC; /* a short write sets none */
    while (from && (n = read(fileno(from), chunk, sizeof(chunk))) > 0 &&
           write(fd, chunk, (size_t)n) == n)
        if (j->h->stuck_ms)
            *j->h->stuck_ms = 0;
    err = n ? pfs_fail_errno(errno, "copying to %s", path) : 0;
    close(fd);
    return err;
}

static int copy_file(struct job *j, const char *name, const char *to)
{
    FILE *from;
    int err = pfs_pg_file_open(j->places[j->part].s, name, &from);

    if (err)
        return err;
    err = write_file(j, to, from);
    fclose(from);
    return err;
}

static int stage_file(struct job *j, const char *name)
{
    return copy_file(j, name, staged(j, j->part, name).s);
}

static struct pfs_path early(const struct job *j, const char *name)
{
    return pfs_path("%s/" EARLY "/%s", j->c->data, name);
}

/* --- slots ------------------------------------------------------------------------------------ */

/* Postgres wouldn't start with a damaged slot, so a fail-over goes on without it. */
static int read_slot(const struct job *j, const char *name, struct pfs_slot *out)
{
    unsigned char bytes[PFS_SLOT_STATE_BYTES];
    size_t len;
    FILE *f;
    int err;

    *out = (struct pfs_slot){0};
    if (j->h && strcmp(name, j->h->own_slot) == 0)
        return 0;
    err = pfs_pg_file_open(placed(j, SLOTS, name).s, "state", &f);
    if (err)
        return err == PFS_ENOENT || err == PFS_ENOTDIR ? 0 : err;
    len = fread(bytes, 1, sizeof(bytes), f);
    if (ferror(f))
        err = pfs_fail_errno(errno, "%s/state", placed(j, SLOTS, name).s);
    else if (!pfs_slot_decode(bytes, len, out) && j->h && j->part != SLOTS)
        pfs_log_error("ha", "the replication slot %s is damaged, and is left behind", name);
    fclose(f);
    return err;
}

static int count_slot(struct job *j, const char *name)
{
    struct pfs_slot slot;
    const int err = read_slot(j, name, &slot);

    if (err || !slot.persistent)
        return err;
    j->n_slots++;
    j->any_logical |= slot.logical;
    if (slot.restart_lsn && (!j->oldest || slot.restart_lsn < j->oldest))
        j->oldest = slot.restart_lsn;
    return 0;
}

static void find_own_places(struct job *j)
{
    for (enum part p = 0; p < PARTS; p++)
        j->places[p] = pfs_path("%s/%s", j->c->data, parts[p].place);
}

int pfs_pg_slots_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c)
{
    struct job j = {.c = c};
    char value[32];
    int err;

    find_own_places(&j);
    pfs_pg_owner_begin(c);
    err = each_name(&j, j.places[SLOTS].s, count_slot);
    pfs_pg_owner_end();
    if (err || !j.n_slots)
        return err == PFS_ENOENT ? 0 : err;
    err = pfs_pg_cluster_setting(c, "max_replication_slots", value, sizeof(value));
    if (!err && strtoul(value, NULL, 10) < j.n_slots)
        err = pfs_pg_settings_add(s, "max_replication_slots=%u", j.n_slots + SPARE_SLOTS);
    if (err || !j.any_logical ||
        (err = pfs_pg_cluster_setting(c, "wal_level", value, sizeof(value))))
        return err;
    return strcmp(value, "logical") == 0 ? 0 : pfs_pg_settings_add(s, "wal_level=logical");
}

/* --- installing ------------------------------------------------------------------------------- */

/* A segment that the cluster still has stays, and so does what it knows of its archiving. A slot of
 * its own gives way to the primary's of that name. */
static int install_one(struct job *j, const char *name)
{
    const struct pfs_path to = placed(j, j->part, name);
    bool is_here = false;
    int err = 0;

    if (j->part == STATUS || j->part == WAL)
        err = pfs_check_exists(j->places[WAL].s, pfs_path("%.24s", name).s, &is_here);
    else if (j->part == SLOTS)
        err = pfs_remove_tree(to.s);
    if (err || is_here)
        return err;
    if (rename(staged(j, j->part, name).s, to.s) != 0)
        return pfs_fail_errno(errno, "installing %s", to.s);
    return PFS_FAILPOINT("ha-installing");
}

static int clear_stage(const struct pfs_pg_cluster *c)
{
    int err = pfs_pg_remove_as_owner(c, PFS_PG_SLOTS_MARK);

    pfs_pg_owner_begin(c);
    if (!err)
        err = pfs_remove_tree(pfs_path("%s/" PFS_PG_SLOTS_STAGE, c->data).s);
    pfs_pg_owner_end();
    return err;
}

int pfs_pg_slots_are_staged(const struct pfs_pg_cluster *c, bool *out)
{
    struct pfs_path mark;
    const int err = pfs_pg_mark_read(c, PFS_PG_SLOTS_MARK, &mark);

    *out = !err && *mark.s;
    return err;
}

/* A program that knows no stage may have promoted the cluster. Since then it has kept nothing for
 * these slots, so they are of no use. */
static int install(struct job *j)
{
    struct pfs_pg_control control;
    bool is_staged;
    int err = pfs_pg_slots_are_staged(j->c, &is_staged);

    if (!is_staged || (err = pfs_pg_cluster_control(j->c, PFS_PG_CONTROL_HEAD, &control)))
        return err;
    pfs_pg_owner_begin(j->c);
    if (control.state == PFS_PG_IN_ARCHIVE_RECOVERY ||
        control.state == PFS_PG_SHUT_DOWN_IN_RECOVERY)
        for (j->part = 0; j->part < PARTS && !err; j->part++)
            err = each_name(j, staged(j, j->part, "").s, install_one);
    pfs_pg_owner_end();
    return err ? err : clear_stage(j->c);
}

int pfs_pg_slots_install(const struct pfs_pg_cluster *c)
{
    struct job j = {.c = c};

    find_own_places(&j);
    return install(&j);
}

/* --- staging ---------------------------------------------------------------------------------- */

/* Any of these directories may be a link within the branch, whose path resolves to the successor's
 * directory instead of the primary's. */
static int find_primarys_places(struct job *j)
{
    char root[PATH_MAX], real[PATH_MAX];

    if (!realpath(j->h->successor_root, root))
        return pfs_fail_errno(errno, "%s", j->h->successor_root);
    for (enum part p = 0; p < PARTS; p++) {
        if (!realpath(pfs_path("%s/%s", j->h->successor->data, parts[p].place).s, real))
            return pfs_fail_errno(errno, "%s/%s", j->h->successor->data, parts[p].place);
        if (strncmp(real, root, strlen(root)) != 0)
            return pfs_fail(PFS_EINVAL, "%s is not in the branch", real);
        j->places[p] = pfs_path("%s%s", j->h->primary_root, real + strlen(root));
    }
    return 0;
}

static int stage_slot(struct job *j, const char *name)
{
    struct pfs_slot slot;
    int err = read_slot(j, name, &slot);

    if (err || !slot.persistent || (err = make_dir(j, staged(j, SLOTS, name).s)))
        return err;
    return stage_file(j, pfs_path("%s/state", name).s);
}

static bool is_before(const char *segment, const struct pfs_path *other)
{
    const size_t place = 8; /* behind the timeline */

    return strcmp(segment + place, other->s + place) < 0;
}

/* Segments of all timelines. The successor's shutdown may remove any but the last, even those that
 * it is to archive. Postgres archives a segment without a status again, which most archives
 * refuse. */
static int stage_segment(struct job *j, const char *name)
{
    bool is_done = true;
    int err = 0;

    if (!pfs_pg_is_segment_name(name) || !is_before(name, &j->last))
        return 0;
    if (j->h->archives)
        err = pfs_check_exists(j->places[STATUS].s, pfs_path("%s.done", name).s, &is_done);
    if (err || (is_done && is_before(name, &j->first)))
        return err;
    err = write_file(j, staged(j, STATUS, pfs_path("%s.%s", name, is_done ? "done" : "ready").s).s,
                     NULL);
    if (err || (j->h->is_prepared && rename(early(j, name).s, staged(j, WAL, name).s) == 0))
        return err;
    return stage_file(j, name);
}

static int find_mode(struct job *j)
{
    struct stat st;

    if (stat(j->c->data, &st) != 0)
        return pfs_fail_errno(errno, "%s", j->c->data);
    j->mode = st.st_mode & 0750;
    return 0;
}

static int stage_all(struct job *j)
{
    int err = find_mode(j);

    if (!err && !j->h->is_prepared)
        err = make_dir(j, pfs_path("%s/" PFS_PG_SLOTS_STAGE, j->c->data).s);
    for (j->part = 0; j->part < PARTS && !err; j->part++) {
        err = make_dir(j, staged(j, j->part, "").s);
        if (!err && j->part != STATUS)
            err = each_name(j, j->places[j->part].s,
                            j->part == WAL     ? stage_segment
                            : j->part == SLOTS ? stage_slot
                                               : stage_file);
    }
    return err;
}

/* The primary may itself be a successor that exited before it had installed its slots. */
static int find_slots(struct job *j)
{
    int err = find_primarys_places(j);

    j->c = j->h->primary;
    if (!err)
        err = install(j);
    j->c = j->h->successor;
    j->part = 0;
    return err ? err : each_name(j, j->places[SLOTS].s, count_slot);
}

/* A segment that the primary removes or recycles meanwhile isn't staged later. */
static int copy_early(struct job *j, const char *name)
{
    int err = 0;

    if (pfs_pg_is_segment_name(name) && !is_before(name, &j->first) && is_before(name, &j->last))
        err = copy_file(j, name, early(j, name).s);
    return err == PFS_ENOENT ? 0 : err;
}

static int copy_all_early(struct job *j, const struct pfs_pg_control *control)
{
    int err;

    if ((err = find_mode(j)) ||
        (err = make_dir(j, pfs_path("%s/" PFS_PG_SLOTS_STAGE, j->c->data).s)) ||
        (err = make_dir(j, early(j, "").s)) || (err = find_primarys_places(j)) ||
        (err = each_name(j, j->places[SLOTS].s, count_slot)) || !j->oldest)
        return err;
    j->first = pfs_pg_segment_name(0, j->oldest, control->shape.segment_bytes);
    j->last = pfs_pg_segment_name(0, control->redo, control->shape.segment_bytes);
    j->part = WAL;
    return each_name(j, j->places[WAL].s, copy_early);
}

int pfs_pg_slots_prepare(struct pfs_pg_handover *h)
{
    struct job j = {.h = h, .c = h->successor, .part = SLOTS};
    struct pfs_pg_control control;
    bool is_staged; /* by an earlier attempt, which may have sealed the primary */
    int err = pfs_pg_slots_are_staged(h->successor, &is_staged);

    if (err || is_staged || (err = clear_stage(h->successor)) ||
        (err = pfs_pg_cluster_control(h->primary, PFS_PG_CONTROL_ALL, &control)))
        return err;
    pfs_pg_owner_begin(h->successor);
    err = copy_all_early(&j, &control);
    pfs_pg_owner_end();
    h->is_prepared = !err;
    if (!err)
        return pfs_pg_cluster_sync(h->successor);
    (void)!clear_stage(h->successor);
    return pfs_context(err, "copying the WAL of the replication slots");
}

static bool is_recovery_faster(const struct job *j, const struct pfs_pg_control *primary)
{
    const uint64_t replay_bytes = j->h->end - pfs_min64(primary->redo, j->h->end);

    return j->oldest && j->oldest + REPLAY_COST * replay_bytes +
                                (uint64_t)COLD_SEGMENTS * primary->shape.segment_bytes <
                            j->h->end;
}

int pfs_pg_slots_stage(const struct pfs_pg_handover *h, bool *declined)
{
    struct job j = {.h = h};
    struct pfs_pg_control control;
    int err = h->is_prepared ? 0 : clear_stage(h->successor);

    *declined = false;
    pfs_pg_owner_begin(h->successor);
    if (!err)
        err = find_slots(&j);
    pfs_pg_owner_end();
    if (!err && !j.n_slots)
        return h->is_prepared ? clear_stage(h->successor) : 0;
    if (err || (err = pfs_pg_cluster_control(h->primary, PFS_PG_CONTROL_ALL, &control)))
        return err;
    *declined = h->may_decline && is_recovery_faster(&j, &control);
    if (*declined)
        return 0;
    j.last = pfs_pg_segment_name(0, h->end - 1, control.shape.segment_bytes);
    j.first = j.oldest ? pfs_pg_segment_name(0, j.oldest, control.shape.segment_bytes) : j.last;
    pfs_log_info("ha", "handing over %u replication slots, with %llu MiB of WAL", j.n_slots,
                 j.oldest && j.oldest < h->end ? (unsigned long long)(h->end - j.oldest) >> 20 : 0);
    pfs_pg_owner_begin(h->successor);
    err = stage_all(&j);
    pfs_pg_owner_end();
    return err ? pfs_context(err, "handing over the replication slots")
               : pfs_pg_mark_write(h->successor, PFS_PG_SLOTS_MARK, "staged");
}
