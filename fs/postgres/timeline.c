#include "fs/postgres/timeline.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/blocking.h"
#include "base/buf.h"
#include "base/embed.h"
#include "base/log.h"
#include "fs/postgres/cluster_role.h"
#include "fs/postgres/cluster_state.h"
#include "fs/postgres/data_page.h"
#include "fs/postgres/divergence.h"
#include "fs/postgres/exclusive_backup.h"
#include "fs/postgres/map_repair.h"
#include "fs/postgres/pg_control.h"
#include "fs/postgres/pgfiles.h"
#include "fs/postgres/wal/pg_segments.h"
#include "fs/tree/named_files.h"
#include "fs/tree/stand_ins.h"

#define CLUSTERS_MAX 1024
#define NAMES_BYTES  ((size_t)64 << 20)
#define AUTO_CONF    "postgresql.auto.conf"
#define LAYOUT_MIN   1201 /* of pg_control: Postgres 12 has brought recovery.signal */
#define OURS         PFS_TIMELINE_MARK
#define DISOWN       PFS_PG_DIVERGED_FILE

PFS_EMBED(pfs_disown_wal, "fs/postgres/disown_wal.sh");

static const char settings[] =
    "hot_standby = off" OURS "\n" /* accept no connections before recovery has ended */
    "recovery_target = ''" OURS "\n"
    "recovery_target_lsn = ''" OURS "\n"
    "recovery_target_name = ''" OURS "\n"
    "recovery_target_time = ''" OURS "\n"
    "recovery_target_xid = ''" OURS "\n"
    "recovery_target_timeline = 'current'" OURS "\n"
    "recovery_min_apply_delay = 0" OURS "\n"
    "restore_command = 'false'" OURS "\n"
    "archive_cleanup_command = ''" OURS "\n"
    "recovery_end_command = 'test ! -e " DISOWN " || sh " DISOWN " || exit 126; "
    "sed -i \"/" OURS "$/d\" " AUTO_CONF "'" OURS "\n";

struct cluster {
    uint64_t data, wal; /* directories; wal is 0 if it isn't in the branch */
    uint64_t system;    /* system identifier */
    uint32_t timeline;  /* the latest one used */
    bool begins;        /* it can be prepared */
    bool is_primary;    /* it isn't a standby, which would replay the same WAL again */
    bool was_cut_short; /* we have prepared it, and its recovery has begun but not ended */
    bool own_label;     /* its server was making an exclusive backup */
    struct pfs_cred owner;
    uint32_t mode;           /* of its files */
    pfs_renewed_cb *renewed; /* NULL: changes are only shown */
    void *ctx;
};

/* --- files ------------------------------------------------------------------------------------ */

static int write_file(struct pfs_tree *tree, const struct cluster *c, uint64_t dir,
                      const char *name, const void *data, size_t len)
{
    struct pfs_handle *handle;
    struct pfs_attr attr;
    int err;

    if (!c->renewed)
        return pfs_stand_in_add(tree, dir, name, c->mode, &c->owner, len ? data : "", len);
    err = pfs_tree_create(tree, dir, name, c->mode, O_WRONLY | O_TRUNC, &c->owner, &attr, &handle);
    if (err)
        return pfs_context(err, "making %s", name);
    if (len)
        err = pfs_file_write(tree, handle, data, len, 0, false);
    pfs_tree_release(tree, handle);
    pfs_tree_forget(tree, attr.ino, 1);
    c->renewed(c->ctx, dir, name, attr.ino);
    return err;
}

/* --- clusters --------------------------------------------------------------------------------- */

/* Whether the cluster is prepared for recovery, and whether by us. */
static int is_prepared(struct pfs_tree *tree, uint64_t data, bool *signal, bool *ours)
{
    struct pfs_attr attr;
    size_t len = PFS_IO_MAX;
    char *text;
    int err = pfs_named_has(tree, data, "recovery.signal", signal);

    if (err || !*signal)
        return err;
    text = malloc(len + 1);
    if (!text)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_named_read(tree, data, AUTO_CONF, text, &len, &attr);
    text[len] = '\0';
    *ours = strstr(text, OURS) != NULL;
    free(text);
    return err;
}

/* Returns whether the cluster needs a new timeline, as far as its control file tells. One whose
 * file is damaged does: it must not go on in an old timeline after a repair. */
static bool take_control(const unsigned char *bytes, struct cluster *c)
{
    struct pfs_pg_control control;

    if (pfs_pg_control_decode(bytes, PFS_PG_CONTROL_BYTES, PFS_PG_CONTROL_HEAD, &control)) {
        pfs_log_warn("tree", "a cluster's pg_control doesn't give its timeline: %s",
                     pfs_err_message());
        c->timeline = 1;
        return true;
    }
    c->system = control.system_id;
    c->timeline = pfs_pg_control_timeline(&control);
    c->was_cut_short = control.state == PFS_PG_IN_ARCHIVE_RECOVERY ||
                       control.state == PFS_PG_SHUT_DOWN_IN_RECOVERY;
    return control.wal_level != PFS_PG_WAL_MINIMAL;
}

/* c->timeline is 0 if this isn't a cluster. */
static int inspect_cluster(struct pfs_tree *tree, uint64_t data, struct cluster *c)
{
    unsigned char control[PFS_PG_CONTROL_BYTES];
    bool standby = false, sealed = false, other = false, signal = false, ours = false, is_fit;
    size_t len = sizeof(control);
    struct pfs_attr global, attr;
    int err = pfs_named_find(tree, data, "global", &global);

    *c = (struct cluster){.data = data};
    if (err || !global.ino)
        return err;
    err = pfs_named_read(tree, global.ino, "pg_control", control, &len, &attr);
    if (err || len < sizeof(control) || pfs_pg_control_layout(control) < LAYOUT_MIN)
        return err;
    is_fit = take_control(control, c);
    c->owner = (struct pfs_cred){.uid = attr.uid, .gid = attr.gid};
    c->mode = attr.mode & 0777;
    if ((err = pfs_named_has(tree, data, "standby.signal", &standby)) ||
        (err = pfs_named_has(tree, data, PFS_SEAL_NAME, &sealed)) ||
        (err = pfs_named_has(tree, data, "backup_label", &other)) ||
        (err = pfs_exclusive_backup_in_tree(tree, data, &c->own_label)) ||
        (err = is_prepared(tree, data, &signal, &ours)))
        return err;
    c->is_primary = !standby || sealed;
    c->begins = is_fit && c->is_primary && (!other || c->own_label) && signal == ours;
    c->was_cut_short &= ours;
    return pfs_pg_find_wal(tree, data, &c->wal);
}

struct dirs {
    unsigned n;
    uint64_t all[CLUSTERS_MAX];
};

static int note_dir(void *ctx, uint64_t dir)
{
    struct dirs *dirs = ctx;

    if (dirs->n < CLUSTERS_MAX && (dirs->n == 0 || dir != PFS_ROOT_INO))
        dirs->all[dirs->n++] = dir;
    return 0;
}

int pfs_timelines_scan(struct pfs_tree *tree, struct pfs_timelines *out)
{
    struct dirs dirs = {0};
    struct cluster c;
    int err = pfs_pgfiles_each_dir(tree, note_dir, &dirs);

    *out = (struct pfs_timelines){0};
    for (unsigned i = 0; i < dirs.n && !err; i++) {
        err = inspect_cluster(tree, dirs.all[i], &c);
        out->n += c.begins;
        out->n_primaries += c.is_primary;
        if (c.timeline > out->latest)
            out->latest = c.timeline;
    }
    return err;
}

/* --- preparation ------------------------------------------------------------------------------ */

/* Create history files for the timelines that were used after this state. Their contents don't
 * matter. */
static int add_histories(struct pfs_tree *tree, const struct cluster *c, uint32_t latest)
{
    static const char text[] = "# abandoned: the data directory has gone back in time\n";
    int err = 0;

    for (uint32_t timeline = c->timeline; timeline < latest && !err;) {
        bool there = false;
        char name[32];

        snprintf(name, sizeof(name), "%08X.history", ++timeline);
        err = pfs_named_has(tree, c->wal, name, &there);
        if (!err && !there)
            err = write_file(tree, c, c->wal, name, text, sizeof(text) - 1);
    }
    return err;
}

/* Find the archive status of the cluster's WAL in the newer state that was replaced; 0: it has
 * none. */
static int status_before(struct pfs_tree *before, const struct cluster *c, uint64_t *out)
{
    struct pfs_attr status = {0};
    struct cluster was = {0};
    int err = before ? inspect_cluster(before, c->data, &was) : 0;

    if (!err && was.system == c->system && was.wal)
        err = pfs_named_find(before, was.wal, "archive_status", &status);
    *out = status.ino;
    return err;
}

/* Mark a segment as archived if it was still to be archived in this state, but no longer in the
 * newer one. */
static int mark_ready(struct pfs_tree *tree, const struct cluster *c, uint64_t status,
                      struct pfs_tree *before, uint64_t was, const char *name)
{
    const size_t len = strlen(name), end = strlen(".ready");
    bool still = len <= end || strcmp(name + len - end, ".ready") != 0;
    char done[PFS_NAME_MAX + 1];
    int err = still ? 0 : pfs_named_has(before, was, name, &still);

    if (err || still)
        return err;
    snprintf(done, sizeof(done), "%.*s.done", (int)(len - end), name);
    err = pfs_tree_rename(tree, status, name, status, done, 0, NULL);
    c->renewed(c->ctx, status, name, 0);
    c->renewed(c->ctx, status, done, 0);
    return err;
}

/* Mark a segment as archived, unless it is still to be archived. */
static int mark_segment(struct pfs_tree *tree, const struct cluster *c, uint64_t status,
                        const char *name)
{
    char ready[32], done[32];
    bool there = !pfs_pg_is_segment_name(name);
    int err;

    if (there)
        return 0;
    snprintf(ready, sizeof(ready), "%s.ready", name);
    snprintf(done, sizeof(done), "%s.done", name);
    err = pfs_named_has(tree, status, ready, &there);
    if (!err)
        err = pfs_named_has(tree, status, done, &there);
    return err || there ? err : write_file(tree, c, status, done, NULL, 0);
}

static int mark_archived(struct pfs_tree *tree, const struct cluster *c, struct pfs_tree *before)
{
    struct pfs_buf marks, segments;
    struct pfs_attr status;
    uint64_t was;
    int err = pfs_named_find(tree, c->wal, "archive_status", &status);

    pfs_buf_init(&marks, NAMES_BYTES);
    pfs_buf_init(&segments, NAMES_BYTES);
    if (!err)
        err = status_before(before, c, &was);
    if (!err && was)
        err = pfs_named_list(tree, status.ino, &marks);
    for (size_t at = 0; at < marks.len && !err; at += strlen((char *)marks.data + at) + 1)
        err = mark_ready(tree, c, status.ino, before, was, (char *)marks.data + at);
    if (!err)
        err = pfs_named_list(tree, c->wal, &segments);
    for (size_t at = 0; at < segments.len && !err; at += strlen((char *)segments.data + at) + 1)
        err = mark_segment(tree, c, status.ino, (char *)segments.data + at);
    pfs_buf_release(&marks);
    pfs_buf_release(&segments);
    return err;
}

/* Copy all lines except ours, with their line ends. */
static int keep_lines(const char *text, struct pfs_buf *out)
{
    int err = 0;

    while (*text && !err) {
        const size_t len = strcspn(text, "\n"), ours = strlen(OURS);

        if (len < ours || memcmp(text + len - ours, OURS, ours) != 0) {
            err = pfs_buf_add(out, text, len);
            if (!err)
                err = pfs_buf_add(out, "\n", 1);
        }
        text += len + (text[len] == '\n');
    }
    return err;
}

static int add_settings(struct pfs_tree *tree, const struct cluster *c)
{
    char *text = malloc(PFS_IO_MAX + 1);
    size_t len = PFS_IO_MAX;
    struct pfs_attr attr;
    struct pfs_buf all;
    int err = text ? pfs_named_read(tree, c->data, AUTO_CONF, text, &len, &attr)
                   : pfs_fail(PFS_ENOMEM, "out of memory");

    pfs_buf_init(&all, PFS_IO_MAX);
    if (!err) {
        text[len] = '\0';
        err = keep_lines(text, &all);
    }
    if (!err)
        err = pfs_buf_add(&all, settings, sizeof(settings) - 1);
    if (!err)
        err = write_file(tree, c, c->data, AUTO_CONF, all.data, all.len);
    pfs_buf_release(&all);
    free(text);
    return err;
}

static int remove_file(struct pfs_tree *tree, const struct cluster *c, const char *name)
{
    int err;

    if (!c->renewed)
        return pfs_stand_in_add(tree, c->data, name, 0, &c->owner, NULL, 0);
    err = pfs_tree_unlink(tree, c->data, name);
    if (!err)
        c->renewed(c->ctx, c->data, name, 0);
    return err == PFS_ENOENT ? 0 : err;
}

/* Most recoveries need no repair, so the others are left to report that it is missing. */
static void repair_maps(struct pfs_tree *tree, const struct cluster *c)
{
    struct pfs_map_repair repair = {0};

    if (pfs_pg_wal_read_in(tree, c->data, PFS_REDO_PAGE, pfs_map_repair_note_record, &repair) ||
        pfs_map_repair_in_tree(&repair, tree, c->data, c->renewed, c->ctx))
        pfs_log_warn("tree", "a cluster's visibility maps can't be prepared for its recovery: %s",
                     pfs_err_message());
    pfs_map_repair_release(&repair);
}

static int prepare(struct pfs_tree *tree, const struct cluster *c, const struct pfs_rewind *r)
{
    const bool changes_wal = c->wal && c->renewed;
    int err = changes_wal ? add_histories(tree, c, r->timeline) : 0;

    if (!err && changes_wal)
        repair_maps(tree, c);
    if (!err && changes_wal)
        err = mark_archived(tree, c, r->before);
    if (!err && changes_wal && r->each_fork && pfs_pg_has_diverged(tree, c->data, c->system, r))
        err = write_file(tree, c, c->data, DISOWN, pfs_disown_wal, strlen(pfs_disown_wal));
    if (!err)
        err = add_settings(tree, c);
    if (!err && c->own_label && (err = remove_file(tree, c, "tablespace_map")) == 0)
        err = remove_file(tree, c, "backup_label");
    if (!err) /* a clone has that of its source's server, which may still run */
        err = remove_file(tree, c, "postmaster.pid");
    if (!err)
        err = remove_file(tree, c, "standby.signal");
    if (!err)
        err = remove_file(tree, c, PFS_SEAL_NAME);
    return err ? err : write_file(tree, c, c->data, "recovery.signal", NULL, 0);
}

/* The role isn't a part of the state that is restored, so the cluster gets the role file if and
 * only if the replaced state had one. */
static int keep_role(struct pfs_tree *tree, const struct cluster *c, struct pfs_tree *before)
{
    struct cluster was;
    bool had_file, has_file;
    int err;

    /* If the replaced state can't be read, the restore goes on, and the role file stays as it
     * is. */
    if (inspect_cluster(before, c->data, &was) || !was.timeline ||
        pfs_cluster_has_role_file(before, c->data, &had_file))
        return 0;
    if ((err = pfs_cluster_has_role_file(tree, c->data, &has_file)) || had_file == has_file)
        return err;
    if (had_file)
        return write_file(tree, c, c->data, PFS_PG_ROLE_FILE, NULL, 0);
    err = remove_file(tree, c, PFS_PG_ROLE_FILE);
    return err ? err : remove_file(tree, c, PFS_PG_SOURCE_FILE);
}

/* A restored backup has the branch ids of its source. So the mark gets the id 0, and what a copy
 * has made its own in the source counts as inherited. */
static int disown_copy_mark(struct pfs_tree *tree, const struct cluster *c)
{
    char mark[32] = "";
    size_t len = sizeof(mark) - 1;
    struct pfs_attr attr;
    const int err = pfs_named_read(tree, c->data, PFS_PG_MARK_COPY, mark, &len, &attr);
    const struct pfs_path disowned = pfs_path("0%s", mark + strcspn(mark, " "));

    if (err || !attr.ino)
        return err;
    return write_file(tree, c, c->data, PFS_PG_MARK_COPY, disowned.s, strlen(disowned.s));
}

/* A publisher doesn't send again what the newer state has received. */
static int mark_rewound(struct pfs_tree *tree, const struct cluster *c, struct pfs_tree *before)
{
    const int err = before ? keep_role(tree, c, before) : disown_copy_mark(tree, c);

    return err ? err : write_file(tree, c, c->data, PFS_PG_REWOUND_MARK, NULL, 0);
}

int pfs_timelines_begin(struct pfs_tree *tree, const struct pfs_rewind *r, unsigned *n_out)
{
    struct dirs dirs = {0};
    struct cluster c;
    unsigned n = 0;
    int err = pfs_pgfiles_each_dir(tree, note_dir, &dirs);

    for (unsigned i = 0; i < dirs.n && !err; i++) {
        err = inspect_cluster(tree, dirs.all[i], &c);
        c.renewed = r->renewed;
        c.ctx = r->ctx;
        if (!err && c.is_primary)
            err = mark_rewound(tree, &c, r->before);
        if (!err && c.begins)
            err = prepare(tree, &c, r);
        n += c.begins;
    }
    *n_out = n;
    return err ? pfs_context(err, "preparing a cluster for a new timeline") : 0;
}

int pfs_timelines_show(struct pfs_tree *tree)
{
    unsigned n;

    return pfs_timelines_begin(tree, &(struct pfs_rewind){0}, &n);
}

void pfs_timeline_before_start(struct pfs_tree *tree, uint64_t data, pfs_renewed_cb *renewed,
                               void *ctx)
{
    struct cluster c;

    if (inspect_cluster(tree, data, &c) || !c.was_cut_short || !c.wal)
        return;
    pfs_blocking();
    c.renewed = renewed;
    c.ctx = ctx;
    repair_maps(tree, &c);
}
