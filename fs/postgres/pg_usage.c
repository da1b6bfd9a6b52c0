/* Attributes the space of files to tables. The catalogs of the last state name the files that are
 * still in use. To name the other files, the catalogs are read from a state before the first of
 * these files was emptied, and then followed through the WAL. */
#include "fs/postgres/pg_usage.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "fs/postgres/pg_data_dir.h"
#include "fs/postgres/pg_state_files.h"

#define CHECKPOINT_BYTES 256 /* its record is shorter, and the WAL of a DROP longer */
#define TRIES_MAX        8   /* to find a state whose catalogs know a file */

struct summing {
    const struct pfs_history *history;
    struct pfs_pg_state_files *state;
    struct pfs_pg_usage *out;
    struct pfs_oid_map seen_dirs; /* those that are gone, and have been looked for */
    struct placed {
        const struct pfs_file_usage *file;
        const struct pfs_pg_state_dir *dir;
        bool is_tried;
    } * places; /* for each row */
};

void pfs_pg_usage_add(struct pfs_space_used *sum, const struct pfs_space_used *more)
{
    sum->size_bytes += more->size_bytes;
    sum->history_bytes += more->history_bytes;
    sum->writes += more->writes;
}

static bool is_unused(const struct pfs_space_used *u)
{
    return !u->size_bytes && !u->history_bytes && !u->writes;
}

/* --- files ------------------------------------------------------------------------------------ */

/* The directory of a dropped database is found in the last state that had the file. */
static int find_dir(struct summing *s, const struct pfs_file_usage *file,
                    const struct pfs_pg_state_dir **out)
{
    struct pfs_tree *tree;
    char *mark;
    int err = pfs_pg_state_files_dir(s->state, file->parent, out);

    if (err || *out || file->removed == PFS_LSN_MAX || pfs_oid_map_get(&s->seen_dirs, file->parent))
        return err;
    if ((err = pfs_oid_map_put(&s->seen_dirs, file->parent, 1, &mark)) ||
        (err = pfs_history_open(s->history, file->removed - 1, &tree)))
        return err;
    err = pfs_pg_state_files_add_dirs(s->state, tree);
    pfs_history_close(s->history, tree);
    return err ? err : pfs_pg_state_files_dir(s->state, file->parent, out);
}

static void take_name(struct pfs_pg_usage_row *row)
{
    if (row->relation.oid) {
        row->kind = row->relation.is_system ? PFS_PG_USAGE_CATALOGS : PFS_PG_USAGE_TABLE;
        row->number = row->relation.is_system ? 0 : row->relation.table_oid;
    }
}

static int add_row(struct summing *s, const struct pfs_file_usage *file)
{
    const struct pfs_oid_map *clusters = &s->state->clusters;
    const uint32_t number = pfs_pg_data_dir_file_number(file->name);
    struct placed *place = &s->places[s->out->n_rows];
    struct pfs_pg_usage_row *row = &s->out->rows[s->out->n_rows];
    int err = number ? find_dir(s, file, &place->dir) : 0;

    *row = (struct pfs_pg_usage_row){.kind = PFS_PG_USAGE_OTHER, .usage = file->usage};
    for (size_t i = 0; i < clusters->n_slots; i++) {
        const struct pfs_pg_state_cluster *cluster = clusters->slots[i].value;

        if (cluster && cluster->wal.last.wal_dir == file->parent) {
            row->kind = PFS_PG_USAGE_WAL;
            row->cluster = cluster->wal.life.data;
        }
    }
    if (!err && place->dir) {
        row->kind = PFS_PG_USAGE_FILE;
        row->cluster = place->dir->cluster->wal.life.data;
        row->number = number;
        err = pfs_pg_state_files_find(place->dir, number, &row->relation);
        take_name(row);
    }
    place->file = file;
    s->out->n_rows++;
    return err;
}

/* --- names that are gone ---------------------------------------------------------------------- */

static int apply(void *names, const struct pfs_pg_record *record)
{
    return pfs_pg_names_apply(names, record);
}

/* Postgres empties a file after the commit that drops it, so go back to the checkpoint before. */
static int follow_names(struct pfs_pg_wal_history *w, pfs_lsn emptied, struct pfs_pg_names **out)
{
    struct pfs_pg_cluster_state s;
    pfs_lsn state = 0;
    int err = pfs_pg_cluster_state_open(&w->life, emptied - 1, &s);

    if (!err && s.exists)
        err = pfs_pg_wal_history_first(w, pfs_pg_wal_history_has,
                                       s.control.checkpoint + CHECKPOINT_BYTES, &state);
    pfs_pg_cluster_state_close(&s);
    if (err || !state)
        return err;
    state = pfs_min64(state, emptied);
    err = pfs_pg_names_create(w, state - (state > w->life.history.first), out);
    return err ? err : pfs_pg_wal_read(&w->wal, pfs_pg_names_position(*out), apply, *out);
}

static bool lacks_name(const struct summing *s, size_t i)
{
    return s->out->rows[i].kind == PFS_PG_USAGE_FILE && s->places[i].file->emptied != PFS_LSN_MAX;
}

/* Follow the names from the oldest file that lacks one. *done: there is none to try. */
static int find_former_names(struct summing *s, bool *done)
{
    struct pfs_pg_names *names = NULL;
    struct placed *oldest = NULL;
    bool has_followed;
    int err;

    for (size_t i = 0; i < s->out->n_rows; i++)
        if (lacks_name(s, i) && !s->places[i].is_tried &&
            (!oldest || s->places[i].file->emptied < oldest->file->emptied))
            oldest = &s->places[i];
    *done = !oldest;
    if (*done)
        return 0;
    oldest->is_tried = true;
    err = oldest->dir->cluster->wal.last.exists
              ? follow_names(&oldest->dir->cluster->wal, oldest->file->emptied, &names)
              : 0;
    has_followed =
        !err && names &&
        pfs_pg_names_position(names) == pfs_pg_names_position(oldest->dir->cluster->names);
    for (size_t i = 0; i < s->out->n_rows && has_followed; i++) {
        const struct pfs_pg_state_dir *dir = s->places[i].dir;
        struct pfs_pg_usage_row *row = &s->out->rows[i];

        if (!lacks_name(s, i) || dir->cluster != oldest->dir->cluster)
            continue;
        s->places[i].is_tried = true;
        (void)pfs_pg_names_find(names, dir->tablespace, dir->database, row->number, &row->relation);
        take_name(row);
    }
    pfs_pg_names_destroy(names);
    return pfs_target_is_unreadable(err) ? 0 : err;
}

/* --- sums ------------------------------------------------------------------------------------- */

static int by_identity(const void *x, const void *y)
{
    const struct pfs_pg_usage_row *a = x, *b = y;
    const uint64_t keys[][2] = {{a->cluster, b->cluster},
                                {a->kind, b->kind},
                                {a->relation.database_oid, b->relation.database_oid},
                                {a->number, b->number}};

    for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++)
        if (keys[i][0] != keys[i][1])
            return keys[i][0] < keys[i][1] ? -1 : 1;
    return 0;
}

static int by_size(const void *x, const void *y)
{
    const struct pfs_pg_usage_row *a = x, *b = y;
    const uint64_t of_a = a->usage.size_bytes + a->usage.history_bytes;
    const uint64_t of_b = b->usage.size_bytes + b->usage.history_bytes;

    return of_a == of_b ? by_identity(a, b) : of_a > of_b ? -1 : 1;
}

static void merge_rows(struct pfs_pg_usage *u)
{
    size_t kept = 0;

    qsort(u->rows, u->n_rows, sizeof(*u->rows), by_identity);
    for (size_t i = 0; i < u->n_rows; i++) {
        if (kept && by_identity(&u->rows[kept - 1], &u->rows[i]) == 0)
            pfs_pg_usage_add(&u->rows[kept - 1].usage, &u->rows[i].usage);
        else
            u->rows[kept++] = u->rows[i];
    }
    u->n_rows = kept;
    qsort(u->rows, u->n_rows, sizeof(*u->rows), by_size);
}

static int sum_up(struct summing *s)
{
    struct pfs_pg_usage *out = s->out;
    bool done = false;
    int err = 0;

    out->rows = calloc(out->files.n + 1, sizeof(*out->rows));
    s->places = calloc(out->files.n + 1, sizeof(*s->places));
    if (!out->rows || !s->places)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; i < out->files.n && !err; i++)
        if (!is_unused(&out->files.files[i].usage) && !(err = pfs_canceled()))
            err = add_row(s, &out->files.files[i]);
    for (size_t i = 0; i < TRIES_MAX * s->state->clusters.n && !done && !err; i++)
        err = find_former_names(s, &done);
    merge_rows(out);
    return err;
}

int pfs_pg_usage_measure(const struct pfs_history *h, struct pfs_store *view,
                         const struct pfs_usage_range *range, struct pfs_pg_usage *out)
{
    struct summing s = {.history = h, .out = out};
    int err = pfs_pg_state_files_create(h, &s.state);

    *out = (struct pfs_pg_usage){0};
    if (!err && !s.state->clusters.n)
        err =
            pfs_fail(PFS_ENOENT, "it has no Postgres cluster; `pagefs sizes` shows its disk usage");
    if (!err)
        err = pfs_file_usages_measure(view, range, &out->files);
    if (!err)
        err = sum_up(&s);
    free(s.places);
    pfs_oid_map_release(&s.seen_dirs, free);
    pfs_pg_state_files_destroy(s.state);
    return err;
}

void pfs_pg_usage_release(struct pfs_pg_usage *usage)
{
    pfs_file_usages_release(&usage->files);
    free(usage->rows);
    *usage = (struct pfs_pg_usage){0};
}
