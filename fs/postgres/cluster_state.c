#include "fs/postgres/cluster_state.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/postgres/markers.h"
#include "fs/postgres/pg_data_dir.h"
#include "fs/postgres/timeline.h"
#include "fs/postgres/wal/pg_segments.h"
#include "fs/tree/named_files.h"

#define XIDS_PER_BYTE   4 /* in pg_xact */
#define BLOCKS_PER_FILE 32
#define TIMELINES_MAX   4096 /* that are looked for beyond the control file's */

/* --- paths ------------------------------------------------------------------------------------ */

/* In a cluster with scratch databases, the others are no longer in `base`. */
static int find_name(struct pfs_tree *tree, uint64_t dir, const char *name, struct pfs_attr *attr)
{
    struct pfs_attr own;
    int err = pfs_named_find(tree, dir, name, attr);

    if (err || !attr->ino || !S_ISLNK(attr->mode) || strcmp(name, "base") != 0)
        return err;
    err = pfs_named_find(tree, dir, PFS_PG_OWN_BASE, &own);
    if (!err && own.ino)
        *attr = own;
    return err;
}

int pfs_pg_find_path(struct pfs_tree *tree, uint64_t from, const char *path, uint64_t *out)
{
    char *copy = strdup(path), *rest = NULL;
    struct pfs_attr attr = {.ino = from};
    int err = copy ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    for (char *name = err ? NULL : strtok_r(copy, "/", &rest); name && attr.ino && !err;
         name = strtok_r(NULL, "/", &rest))
        err = find_name(tree, attr.ino, name, &attr);
    free(copy);
    *out = err ? 0 : attr.ino;
    return err;
}

/* Follow a path to a WAL directory. *out is 0 if it doesn't lead to one. */
static int find_wal_at(struct pfs_tree *tree, uint64_t from, const char *path, uint64_t *out)
{
    bool is_wal = false;
    int err = pfs_pg_find_path(tree, from, path, out);

    if (*out)
        err = pfs_named_has(tree, *out, "archive_status", &is_wal);
    if (!is_wal)
        *out = 0;
    return err;
}

int pfs_pg_find_wal(struct pfs_tree *tree, uint64_t data, uint64_t *out)
{
    char target[PFS_SYMLINK_MAX + 1];
    struct pfs_attr attr;
    int err = pfs_named_find(tree, data, "pg_wal", &attr);

    *out = 0;
    if (err || !attr.ino || !S_ISLNK(attr.mode))
        return err ? err : find_wal_at(tree, data, "pg_wal", out);
    err = pfs_tree_readlink(tree, attr.ino, target);
    if (!err && *target != '/')
        return find_wal_at(tree, data, target, out);
    for (const char *path = target; path && !*out && !err; path = strchr(path + 1, '/'))
        err = find_wal_at(tree, PFS_ROOT_INO, path, out);
    return err;
}

/* Open a regular file. *out is NULL if there is none. */
static int open_file(struct pfs_tree *tree, uint64_t dir, const char *name, uint64_t *ino,
                     struct pfs_handle **out)
{
    struct pfs_attr attr = {0};
    const int err = dir ? pfs_named_find(tree, dir, name, &attr) : 0;

    *out = NULL;
    *ino = attr.ino;
    if (err || !attr.ino || !S_ISREG(attr.mode))
        return err;
    return pfs_tree_open_file(tree, attr.ino, O_RDONLY | O_NOATIME, out);
}

/* Read from a file in a subdirectory of the cluster. *got is 0 if there is none. */
static int read_file(struct pfs_pg_cluster_state *s, const char *dir, const char *name,
                     uint64_t off, void *buf, size_t size, size_t *got)
{
    struct pfs_handle *file = NULL;
    uint64_t ino;
    int err = pfs_pg_find_path(s->tree, s->of->data, dir, &ino);

    *got = 0;
    if (!err)
        err = open_file(s->tree, ino, name, &ino, &file);
    if (file) {
        err = pfs_file_read(s->tree, file, buf, size, off, got);
        pfs_tree_release(s->tree, file);
    }
    return err;
}

/* --- WAL -------------------------------------------------------------------------------------- */

static void close_segment(struct pfs_pg_cluster_state *s)
{
    if (s->file)
        pfs_tree_release(s->tree, s->file);
    s->file = NULL;
}

/* Open a timeline's file for the segment that has lsn, if it has been begun: it may also be new, or
 * recycled. */
static int try_segment(struct pfs_pg_cluster_state *s, uint32_t timeline, pfs_lsn lsn,
                       struct pfs_pg_segment_header *header)
{
    const uint32_t segment_bytes = s->wal.shape.segment_bytes;
    size_t got = 0;
    int err = open_file(s->tree, s->wal_dir, pfs_pg_segment_name(timeline, lsn, segment_bytes).s,
                        &s->file_ino, &s->file);

    s->file_lsn = lsn - lsn % segment_bytes;
    if (s->file)
        err = pfs_file_read(s->tree, s->file, header, sizeof(*header), 0, &got);
    if (got < sizeof(*header) || header->page.lsn != s->file_lsn ||
        header->system_id != s->control.system_id || header->segment_bytes != segment_bytes)
        close_segment(s);
    return err;
}

/* Take the file of the newest timeline that has the segment. */
static int open_segment(struct pfs_pg_cluster_state *s, pfs_lsn lsn)
{
    struct pfs_pg_segment_header header;
    const uint32_t own = s->control.timeline;
    uint32_t timeline = s->newest_timeline;
    int err = 0;

    if (s->file && lsn - s->file_lsn < s->wal.shape.segment_bytes)
        return 0;
    close_segment(s);
    for (; !err && !s->file && timeline > 0; timeline--) {
        if (timeline < own && (lsn > s->control.redo || own - timeline > TIMELINES_MAX))
            break;
        if (s->newest_timeline - timeline > TIMELINES_MAX && timeline > own)
            timeline = own;
        err = try_segment(s, timeline, lsn, &header);
    }
    if (!err && !s->file)
        return pfs_fail(PFS_ENOENT, "pg_wal has no segment with %s", pfs_lsn_print(lsn).s);
    return err;
}

static int read_wal(void *state, pfs_lsn lsn, void *buf, size_t size, size_t *got)
{
    struct pfs_pg_cluster_state *s = state;
    const int err = open_segment(s, lsn);

    *got = 0;
    return err ? err : pfs_file_read(s->tree, s->file, buf, size, lsn - s->file_lsn, got);
}

int pfs_pg_cluster_state_segment(struct pfs_pg_cluster_state *s, pfs_lsn lsn, uint64_t *ino)
{
    const int err = open_segment(s, lsn);

    *ino = s->file_ino;
    return err;
}

/* A server may be in a later timeline than its control file says, but has its history by then. */
static int find_newest_timeline(struct pfs_pg_cluster_state *s)
{
    s->newest_timeline = pfs_pg_control_timeline(&s->control);
    for (unsigned i = 0; i < TIMELINES_MAX; i++, s->newest_timeline++) {
        bool there = false;
        const int err = pfs_named_has(s->tree, s->wal_dir,
                                      pfs_path("%08X.history", s->newest_timeline + 1).s, &there);

        if (err || !there)
            return err;
    }
    return 0;
}

/* Open the segment in which recovery would begin. Where the control file doesn't tell the shape of
 * the WAL, that segment does. */
static int open_first_segment(struct pfs_pg_cluster_state *s)
{
    struct pfs_pg_wal_shape *shape = &s->wal.shape;
    struct pfs_pg_segment_header header = {0};
    int err = 0;

    s->wal = (struct pfs_pg_wal_source){s->control.shape, read_wal, s};
    if (shape->segment_bytes) {
        err = open_segment(s, s->control.redo);
        return err == PFS_ENOENT ? 0 : err;
    }
    for (unsigned bits = 20; bits <= 30 && !err && !s->file; bits++) {
        shape->segment_bytes = 1u << bits;
        err = try_segment(s, s->control.timeline, s->control.redo, &header);
    }
    shape->page_bytes = header.page_bytes;
    shape->align_bytes = _Alignof(struct pfs_pg_segment_header);
    if (!pfs_pg_wal_shape_is_valid(shape))
        close_segment(s);
    return err;
}

/* --- the cluster ------------------------------------------------------------------------------ */

int pfs_pg_cluster_state_check_version(const struct pfs_pg_cluster_state *s)
{
    unsigned major;
    const int err = pfs_pg_data_dir_version(s->tree, s->of->data, &major);

    return err ? err : pfs_pg_version_check(major, &s->control);
}

static int read_state(struct pfs_pg_cluster_state *s)
{
    const struct pfs_pg_lifetime *of = s->of;
    unsigned char control[PFS_PG_CONTROL_BYTES];
    bool is_backup = false;
    size_t len;
    int err = read_file(s, "global", "pg_control", 0, control, sizeof(control), &len);

    if (err || pfs_pg_control_decode(control, len, PFS_PG_CONTROL_HEAD, &s->control) ||
        (of->system_id && of->system_id != s->control.system_id))
        return err;
    s->next_xid = s->control.next_xid;
    s->block_bytes = s->control.block_bytes;
    err = pfs_pg_find_wal(s->tree, of->data, &s->wal_dir);
    if (!err && !s->wal_dir)
        return pfs_named_has(s->tree, of->data, "postmaster.pid", &s->lacks_wal);
    if (err || (err = find_newest_timeline(s)) || (err = open_first_segment(s)) ||
        (err = pfs_named_has(s->tree, of->data, "postmaster.pid", &s->runs)) ||
        (err = pfs_named_has(s->tree, of->data, "backup_label", &is_backup)))
        return err;
    s->exists = s->file != NULL;
    /* Until Postgres 14, a running server has a label during an exclusive backup. */
    s->runs &= !is_backup || s->control.state == PFS_PG_IN_PRODUCTION;
    return 0;
}

int pfs_pg_cluster_state_open(const struct pfs_pg_lifetime *of, pfs_lsn lsn,
                              struct pfs_pg_cluster_state *out)
{
    int err;

    *out = (struct pfs_pg_cluster_state){.of = of};
    err = pfs_history_open(&of->history, lsn, &out->tree);
    if (!err)
        err = read_state(out);
    return err == PFS_ENOENT || err == PFS_ERANGE || err == PFS_ENAMETOOLONG ? 0 : err;
}

void pfs_pg_cluster_state_close(struct pfs_pg_cluster_state *s)
{
    close_segment(s);
    if (s->tree)
        pfs_history_close(&s->of->history, s->tree);
    s->tree = NULL;
    s->exists = false;
}

int pfs_pg_wal_end_in(struct pfs_tree *tree, uint64_t data, uint64_t system_id, pfs_lsn *end,
                      uint32_t *timeline)
{
    const struct pfs_pg_lifetime of = {.data = data, .system_id = system_id};
    struct pfs_pg_cluster_state s = {.of = &of, .tree = tree};
    int err = read_state(&s);

    *end = 0;
    *timeline = s.exists ? pfs_pg_control_timeline(&s.control) : 0;
    if (!err && s.exists)
        err = pfs_pg_wal_end(&s.wal, s.control.redo, end);
    close_segment(&s);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_pg_wal_read_in(struct pfs_tree *tree, uint64_t data, uint32_t block_bytes,
                       pfs_pg_record_cb *cb, void *ctx)
{
    const struct pfs_pg_lifetime of = {.data = data};
    struct pfs_pg_cluster_state s = {.of = &of, .tree = tree};
    int err = read_state(&s);

    if (!err && s.exists && s.block_bytes == block_bytes)
        err = pfs_pg_wal_read(&s.wal, s.control.redo, cb, ctx);
    close_segment(&s);
    return err;
}

int pfs_pg_cluster_state_follows(struct pfs_pg_cluster_state *s, bool *follows,
                                 struct pfs_follow_mark *mark)
{
    bool is_standby = false, is_ours = false;
    char text[128] = "";
    size_t len;
    int err = read_file(s, "", PFS_PG_FOLLOWER_MARK, 0, text, sizeof(text) - 1, &len);

    *follows = pfs_follow_mark_parse(text, mark);
    if (err || *follows ||
        (err = pfs_named_has(s->tree, s->of->data, "standby.signal", &is_standby)) ||
        (err = pfs_named_has(s->tree, s->of->data, PFS_REPLICA_NAME, &is_ours)) ||
        (err = pfs_named_has(s->tree, s->of->data, PFS_SEAL_NAME, &is_ours)))
        return err;
    *follows = is_standby && !is_ours;
    return 0;
}

int pfs_pg_cluster_state_is_copying(struct pfs_pg_cluster_state *s, bool *out)
{
    char kind = 0;
    size_t len;
    const int err = read_file(s, "", PFS_PG_GAPS_FILE, 0, &kind, 1, &len);

    *out = kind == '*';
    return err;
}

int pfs_pg_cluster_state_check_xid(struct pfs_pg_cluster_state *s, uint64_t xid)
{
    struct pfs_follow_mark mark;
    char text[128] = "";
    size_t len;
    int err;

    if (xid + INT32_MAX >= s->next_xid && xid <= s->next_xid + INT32_MAX)
        return 0;
    err = read_file(s, "", PFS_PG_FOLLOWER_MARK, 0, text, sizeof(text) - 1, &len);
    if (!err && !*text)
        err = read_file(s, "", PFS_PG_FOLLOWED_MARK, 0, text, sizeof(text) - 1, &len);
    if (err || !pfs_follow_mark_parse(text, &mark) || !mark.is_logical)
        return err;
    return pfs_fail(
        PFS_ERANGE,
        "%" PRIu64 " isn't an XID of this cluster: logical replication doesn't keep "
        "production's XIDs, and a new cluster assigns new ones. Look the transaction up "
        "with `pagefs pg log`",
        xid);
}

int pfs_pg_cluster_state_has_ended(struct pfs_pg_cluster_state *s, uint64_t xid, bool *out)
{
    enum { COMMITTED = 1, ABORTED = 2 };
    const uint32_t per_file = s->block_bytes * XIDS_PER_BYTE * BLOCKS_PER_FILE, low = (uint32_t)xid;
    const uint32_t kept = (uint32_t)s->next_xid - s->control.oldest_xid;
    unsigned char byte = 0;
    size_t got;
    int err;

    /* pg_xact goes round, and what is older than the oldest has been removed from it. */
    *out = xid < s->next_xid && s->next_xid - xid > kept;
    if (*out || xid >= s->next_xid)
        return 0;
    err = read_file(s, "pg_xact", pfs_path("%04X", low / per_file).s,
                    low % per_file / XIDS_PER_BYTE, &byte, 1, &got);
    byte = byte >> low % XIDS_PER_BYTE * 2 & 3;
    *out = byte == COMMITTED || byte == ABORTED;
    return err;
}
