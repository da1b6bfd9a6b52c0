/* Finds what several mistakes (transactions to undo) did to a table that other transactions wrote
 * to in between.
 *
 * Comparing the states before and after can't separate the mistakes from the other work, so each
 * row's versions are replayed without the mistakes. Other work keeps its changes. The row is
 * *contested* if that work has written a column after a mistake did, and neither `--on-conflict
 * keep` nor --counter settles that. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/array.h"
#include "base/embed.h"
#include "base/json.h"
#include "fs/postgres/pg_heap_page.h"
#include "pg/history/scratch_table.h"
#include "pg/sql/sql_states.h"

PFS_EMBED(changes_replay_sql, "apps/undo/changes/changes_replay.sql");

#define STATEMENT_BYTES (1 << 20)
#define ROW_MAX_BYTES   ((size_t)256 << 20)

enum { TABLE_HEAP, TOAST_HEAP };
enum { CHUNK_ID, CHUNK_NUMBER, CHUNK_DATA };

struct toast_chunk {
    uint32_t id, number, version;
};

enum counter_kind { NO_COUNTER, INTEGER_COUNTER, OTHER_COUNTER };

struct row_replay {
    struct pfs_undo_job *job;
    struct pfs_row_versions versions;
    const struct pfs_row_layout *layout;
    size_t n_chunks;
    struct toast_chunk *chunks;        /* sorted */
    struct pfs_scratch_table *decoded; /* undo_decoded */
    struct pfs_buf statement, chunk, rows[2];
    struct pfs_datum values[2][PFS_ROW_COLUMNS_MAX];
    enum counter_kind counters[PFS_ROW_COLUMNS_MAX];
    struct {
        uint64_t rows;
        size_t last; /* the first version of the row that was counted last, plus one */
        bool is_no_flag;
    } clashes[PFS_ROW_COLUMNS_MAX];
    size_t dropped_at[PFS_ROW_COLUMNS_MAX]; /* so many versions are older than a column's drop */
    /* Of the current row: the columns that a mistake has changed, and their values before that. */
    bool is_wrong[PFS_ROW_COLUMNS_MAX];
    struct pfs_buf right[PFS_ROW_COLUMNS_MAX], untoasted[PFS_ROW_COLUMNS_MAX];
};

/* --- values that were toasted after the earlier side ------------------------------------------ */

static int by_chunk(const void *a, const void *b)
{
    const struct toast_chunk *x = a, *y = b;

    return x->id != y->id ? (x->id > y->id) - (x->id < y->id)
                          : (x->number > y->number) - (x->number < y->number);
}

static int get_chunk(struct row_replay *r, size_t version, struct pfs_datum fields[3])
{
    const int err =
        pfs_row_versions_get(&r->versions, &r->versions.all[version], &r->chunk, fields);

    if (!err &&
        (fields[CHUNK_ID].len != 4 || fields[CHUNK_NUMBER].len != 4 || !fields[CHUNK_DATA].len))
        return pfs_fail(PFS_ECORRUPT, "a chunk of a long value is damaged");
    return err;
}

static int list_chunks(struct row_replay *r)
{
    for (size_t i = 0; i < r->versions.n; i++) {
        struct pfs_datum fields[PFS_ROW_COLUMNS_MAX];
        int err;

        if (r->versions.all[i].heap != TOAST_HEAP || r->versions.all[i].in_base)
            continue;
        if ((err = get_chunk(r, i, fields)) ||
            (err = pfs_array_grow(&r->chunks, r->n_chunks, 1, sizeof(*r->chunks))))
            return err;
        r->chunks[r->n_chunks++] =
            (struct toast_chunk){pfs_pg_uint32(fields[CHUNK_ID].bytes),
                                 pfs_pg_uint32(fields[CHUNK_NUMBER].bytes), (uint32_t)i};
    }
    if (r->n_chunks)
        qsort(r->chunks, r->n_chunks, sizeof(*r->chunks), by_chunk);
    return 0;
}

/* After two bytes, a pointer has the value's plain size with a header, its stored size, and its id.
 * One whose chunks aren't in the WAL stays, since the side has them. */
static int untoast(struct row_replay *r, struct pfs_datum *value, struct pfs_buf *out)
{
    const uint32_t size = (pfs_pg_uint32(value->bytes + 6) & 0x3FFFFFFF) + 4;
    const uint32_t header = size << 2 | (size < pfs_pg_uint32(value->bytes + 2) ? 2 : 0);
    const struct toast_chunk first = {.id = pfs_pg_uint32(value->bytes + 10)};
    const struct toast_chunk *c =
        r->n_chunks ? bsearch(&first, r->chunks, r->n_chunks, sizeof(first), by_chunk) : NULL;
    int err;

    if (!c)
        return 0;
    out->len = 0;
    err = pfs_buf_add(out, &header, sizeof(header));
    for (; !err && c < r->chunks + r->n_chunks && c->id == first.id; c++) {
        struct pfs_datum fields[PFS_ROW_COLUMNS_MAX];

        if (!(err = get_chunk(r, c->version, fields))) {
            const struct pfs_datum data = pfs_datum_content(fields[CHUNK_DATA]);

            err = pfs_buf_add(out, data.bytes, data.len);
        }
    }
    *value = (struct pfs_datum){out->data, out->len};
    return err || out->len == size ? err : pfs_fail(PFS_ECORRUPT, "a long value is incomplete");
}

/* --- sending rows to the side ----------------------------------------------------------------- */

static int add_text(struct row_replay *r, const char *text)
{
    return pfs_buf_add(&r->statement, text, strlen(text));
}

static int add_row(struct row_replay *r, struct pfs_datum *values)
{
    int err = 0;

    if (!values)
        return add_text(r, "NULL,");
    for (unsigned i = 0; i < r->layout->n && !err; i++)
        if (r->layout->columns[i].len < 0 && values[i].bytes && *values[i].bytes == 1)
            err = untoast(r, &values[i], &r->untoasted[i]);
    if (!err)
        err = pfs_scratch_table_add(r->decoded, values, &r->statement);
    return err ? err : add_text(r, ",");
}

static int send_rows(struct row_replay *r)
{
    if (r->statement.len == 0)
        return 0;
    r->statement.data[r->statement.len - 1] = '\0'; /* the last comma */
    r->statement.len = 0;
    return pfs_pg_sql_run(r->versions.base->sql, (const char *)r->statement.data, 0, NULL);
}

static int add_change(struct row_replay *r, size_t id, struct pfs_datum *before,
                      struct pfs_datum *after, bool contested)
{
    int err = r->statement.len ? 0 : add_text(r, "INSERT INTO pg_temp.undo_replayed VALUES ");

    if (err || (err = add_text(r, pfs_path("(%zu,", id).s)) || (err = add_row(r, before)) ||
        (err = add_row(r, after)) || (err = add_text(r, contested ? "true)," : "false),")))
        return err;
    return r->statement.len < STATEMENT_BYTES ? 0 : send_rows(r);
}

/* --- one row ---------------------------------------------------------------------------------- */

static bool is_mistake(const struct row_replay *r, uint32_t xid)
{
    return xid && pfs_xid_set_has(&r->job->own, xid);
}

/* Returns 1 if an update has changed a column. A row that is older than the column gets its default
 * with the first update, which may compress that or move it to the TOAST table. */
static int has_changed(struct row_replay *r, const struct pfs_row_attribute *c,
                       struct pfs_datum old, struct pfs_datum new)
{
    bool is_equal = false;

    if (pfs_datum_is_same(c, old, new))
        return 0;
    if (old.bytes != c->missing.bytes || !pfs_datum_may_be_equal(c, old, new))
        return 1;
    int err = *new.bytes == 1 ? untoast(r, &new, &r->untoasted[0]) : 0;

    if (!err)
        err = pfs_datum_compare_unpacked(old, new, &is_equal);
    return err ? err : !is_equal;
}

static int note_mistake(struct row_replay *r, const struct pfs_datum *old,
                        const struct pfs_datum *new)
{
    int err = 0;

    for (unsigned i = 0; i < r->layout->n && !err; i++) {
        if (r->is_wrong[i])
            continue;
        const int changed = has_changed(r, &r->layout->columns[i], old[i], new[i]);

        if (changed < 0)
            return changed;
        if (!changed)
            continue;
        r->is_wrong[i] = true;
        r->right[i].len = 0;
        if (old[i].bytes)
            err = pfs_buf_add(&r->right[i], old[i].bytes, old[i].len);
    }
    return err;
}

/* Add to a counter's right value what other work has added to the wrong one. False: it can't be. */
static bool add_step(struct pfs_buf *right, struct pfs_datum old, struct pfs_datum new)
{
    const unsigned char *const terms[] = {right->data, old.bytes, new.bytes};
    const size_t len = right->len;
    int64_t n[3] = {0}, sum;

    if (!len || len > sizeof(sum) || !old.bytes || !new.bytes)
        return false;
    /* In the high bytes, an integer of any width keeps its sign, and overflows when it should. */
    for (unsigned i = 0; i < 3; i++)
        memcpy((char *)&n[i] + sizeof(sum) - len, terms[i], len);
    if (__builtin_sub_overflow(n[2], n[1], &sum) || __builtin_add_overflow(sum, n[0], &sum))
        return false;
    memcpy(right->data, (char *)&sum + sizeof(sum) - len, len);
    return true;
}

/* Other work has stored another value in a wrong column. Returns 1 if that contests the row. */
static int settle_clash(struct row_replay *r, unsigned i, struct pfs_datum old,
                        struct pfs_datum new)
{
    const struct pfs_row_attribute *c = &r->layout->columns[i];
    int err;

    if (r->counters[i] != NO_COUNTER)
        return r->counters[i] != INTEGER_COUNTER || !add_step(&r->right[i], old, new);
    if (!r->job->u->keep)
        return 1;
    if (!pfs_datum_may_be_equal(c, old, new)) {
        r->is_wrong[i] = false;
        return 0;
    }
    /* A save of all columns toasts a long value again. */
    if ((*old.bytes == 1 && (err = untoast(r, &old, &r->untoasted[0]))) ||
        (*new.bytes == 1 && (err = untoast(r, &new, &r->untoasted[1]))))
        return err;
    return !pfs_datum_is_same(c, old, new);
}

static bool is_zero_or_one(struct pfs_datum d)
{
    uint64_t value = 0;

    if (!d.bytes || d.len > sizeof(value))
        return false;
    memcpy(&value, d.bytes, d.len);
    return value <= 1;
}

/* An update by other work, of the row that begins with `first`. Returns 1 if it contests that. */
static int note_other_work(struct row_replay *r, size_t first, const struct pfs_datum *old,
                           const struct pfs_datum *new)
{
    bool any_wrong = false, any_changed = false, contested = false;

    for (unsigned i = 0; i < r->layout->n; i++) {
        const struct pfs_row_attribute *c = &r->layout->columns[i];
        const bool changed = !c->generated && !pfs_datum_is_same(c, old[i], new[i]);

        any_wrong |= r->is_wrong[i];
        any_changed |= changed;
        contested |= r->is_wrong[i] && c->key;
        if (!r->is_wrong[i] || !changed || c->key)
            continue;
        r->clashes[i].is_no_flag |= !is_zero_or_one(old[i]) || !is_zero_or_one(new[i]);
        const int unsettled = settle_clash(r, i, old[i], new[i]);

        if (unsettled < 0)
            return unsettled;
        contested |= unsettled > 0;
        r->clashes[i].rows += r->clashes[i].last != first + 1;
        r->clashes[i].last = first + 1;
    }
    return contested || (any_wrong && !any_changed && !r->job->u->keep);
}

static struct pfs_datum right_value(const struct row_replay *r, unsigned i)
{
    return (struct pfs_datum){r->right[i].len ? r->right[i].data : NULL, r->right[i].len};
}

static int replay_row(struct row_replay *r, size_t first)
{
    const struct pfs_row_version *all = r->versions.all, *v = &all[first];
    const bool was_added = !v->in_base && is_mistake(r, v->xmin);
    bool contested = false;
    unsigned now = 0;
    int err;

    while (!was_added && !is_mistake(r, v->xmax)) {
        if (!v->next)
            return 0;
        v = &all[v->next];
    }
    memset(r->is_wrong, 0, r->layout->n);
    err = pfs_row_versions_get(&r->versions, v, &r->rows[now], r->values[now]);
    while (!err && v->next) {
        v = &all[v->next];
        now = !now;
        if ((err = pfs_row_versions_get(&r->versions, v, &r->rows[now], r->values[now])))
            break;
        if (is_mistake(r, v->xmin))
            err = note_mistake(r, r->values[!now], r->values[now]);
        else
            err = was_added ? 1 : note_other_work(r, first, r->values[!now], r->values[now]);
        contested |= err > 0;
        err = err > 0 ? 0 : err;
    }
    const bool was_removed = is_mistake(r, v->xmax);

    if (err || (was_added && was_removed && !(contested && v->leaves_partition)) ||
        (v->xmax && !was_added && !was_removed && !v->leaves_partition))
        return err;
    /* An added row that other work has deleted may have stood for one that a mistake removed. */
    contested |= v->xmax && !was_removed;
    if (v->leaves_partition && (!was_removed || contested || r->job->u->where))
        return pfs_fail(PFS_ENOTSUP,
                        "a row has moved to another partition, and can't be followed there");
    for (unsigned i = 0; i < r->layout->n; i++)
        r->values[!now][i] = r->is_wrong[i] ? right_value(r, i) : r->values[now][i];
    if (!was_removed && !is_mistake(r, v->xmin) &&
        (err = pfs_undo_add_xid(r->job, &r->job->writers, v->xmin)))
        return err;
    return add_change(r, first, was_added ? NULL : r->values[!now],
                      was_removed ? NULL : r->values[now], contested);
}

/* The row as other work has left it, for undo_make_spared(). is_wrong marks the dropped columns.
 * Returns 1 if a mistake has written it, too, or it has left its partition. */
static int carry_row(struct row_replay *r, size_t first)
{
    const struct pfs_row_version *all = r->versions.all, *v = &all[first];
    struct pfs_datum *values = r->values[0];
    int err = v->in_base ? add_change(r, v->tid, NULL, NULL, false) : 0;

    for (; !err; v = &all[v->next]) {
        if (is_mistake(r, v->xmin) || is_mistake(r, v->xmax) || v->leaves_partition)
            return 1;
        err = pfs_row_versions_get(&r->versions, v, &r->rows[0], values);
        for (unsigned i = 0; i < r->layout->n && !err; i++) {
            if (!r->is_wrong[i] || (!v->is_first && (size_t)(v - all) >= r->dropped_at[i]))
                continue;
            r->right[i].len = 0;
            if (values[i].bytes)
                err = pfs_buf_add(&r->right[i], values[i].bytes, values[i].len);
        }
        if (!v->next)
            break;
    }
    if (err || v->xmax)
        return err;
    for (unsigned i = 0; i < r->layout->n; i++)
        if (r->is_wrong[i])
            values[i] = right_value(r, i);
    return add_change(r, all[first].in_base ? 0 : first + 1, values, NULL, false);
}

/* Each write that a mistake has made to a row, with the writer as its id. */
static int list_writes(struct row_replay *r, size_t first)
{
    const struct pfs_row_version *all = r->versions.all, *v = &all[first];
    int err = 0;

    if (!v->in_base && is_mistake(r, v->xmin)) {
        err = pfs_row_versions_get(&r->versions, v, &r->rows[0], r->values[0]);
        if (!err)
            err = add_change(r, v->xmin, NULL, r->values[0], false);
    }
    for (; !err && v; v = v->next ? &all[v->next] : NULL) {
        if (!is_mistake(r, v->xmax))
            continue;
        err = pfs_row_versions_get(&r->versions, v, &r->rows[0], r->values[0]);
        if (!err && v->next)
            err = pfs_row_versions_get(&r->versions, &all[v->next], &r->rows[1], r->values[1]);
        if (!err)
            err = add_change(r, v->xmax, r->values[0], v->next ? r->values[1] : NULL, false);
    }
    return err;
}

/* --- the table -------------------------------------------------------------------------------- */

/* point: where to stop; NULL: after the last mistake. */
static int read_versions(struct row_replay *r, uint32_t oid, const char *point)
{
    struct pfs_row_versions *v = &r->versions;

    pfs_row_versions_release(v);
    v->base = &r->job->sides[PFS_UNDO_BEFORE];
    v->committed = &r->job->window;
    int err = pfs_row_versions_watch(v, v->base->sql, oid, NULL);
    const uint32_t toast = err ? 0 : (uint32_t)pfs_json_uint(v->heaps[TABLE_HEAP].file, "toast");

    if (err || (toast && (err = pfs_row_versions_watch(v, v->base->sql, toast, NULL))))
        return err;
    r->layout = &v->heaps[TABLE_HEAP].layout;
    return pfs_undo_read_window(r->job, point, v);
}

/* Fill undo_replayed with what `replay` makes of each row. */
static int replay_all(struct row_replay *r, uint32_t oid,
                      int (*replay)(struct row_replay *, size_t))
{
    int err = read_versions(r, oid, NULL);

    if (!err && !(err = list_chunks(r)))
        err = pfs_pg_sql_run(r->versions.base->sql, changes_replay_sql, 0, NULL);
    if (!err)
        err =
            pfs_scratch_table_create(r->versions.base, "undo_decoded", oid, r->layout, &r->decoded);
    for (size_t i = 0; i < r->versions.n && !err; i++)
        if (r->versions.all[i].is_first && r->versions.all[i].heap == TABLE_HEAP)
            err = replay(r, i);
    if (!err)
        err = send_rows(r);
    return err ? err : pfs_scratch_table_publish(r->decoded);
}

static int find_counters(struct row_replay *r, const struct pfs_pg_table *t)
{
    struct pfs_pg_session *now = r->job->sides[PFS_UNDO_NOW].sql;
    const int err = pfs_pg_sql_run(
        now,
        "select attnum, attname from pg_temp.undo_named_columns(pg_temp.undo_words($1)) "
        "where attrelid in ($2::oid, to_regclass($3))",
        3, PFS_ARGS(pfs_undo_typed(r->job, "counters"), pfs_path("%u", t->oid).s, t->name));

    for (int i = 0; !err && i < pfs_pg_sql_rows(now); i++) {
        for (const struct pfs_pg_column *c = t->columns; c < t->columns + t->n_columns; c++) {
            const bool is_integer =
                strstr(",smallint,integer,bigint,", pfs_path(",%s,", c->type).s) != NULL;

            if (c->number == atoi(pfs_pg_sql_value(now, i, 0)) ||
                strcmp(c->name, pfs_pg_sql_value(now, i, 1)) == 0)
                r->counters[c->number - 1] = is_integer ? INTEGER_COUNTER : OTHER_COUNTER;
        }
    }
    return err;
}

static void put_clashes(const struct row_replay *r, const struct pfs_pg_table *t)
{
    for (unsigned i = 0; i < t->n_columns; i++) {
        const int k = t->columns[i].number - 1;

        if (r->clashes[k].rows)
            fprintf(r->job->script, "CALL pg_temp.undo_clashed_between(%u, %" PRIu64 ", '%d');\n",
                    i + 1, r->clashes[k].rows, !r->clashes[k].is_no_flag);
    }
}

static int decode(struct pfs_undo_job *job, const struct pfs_pg_table *t, pfs_pg_row_cb *cb,
                  void *ctx)
{
    struct pfs_pg_session *sql = job->sides[PFS_UNDO_BEFORE].sql;
    const char *values[2 * PFS_ROW_COLUMNS_MAX];
    char *query;
    int err = pfs_pg_sql_run(sql, "select pg_temp.undo_replayed_query($1, pg_temp.undo_typed($2))",
                             2, PFS_ARGS(t->name, pfs_undo_typed(job, "where")));

    if (err)
        return job->u->where ? pfs_context(err, "--where") : err;
    if (!(query = strdup(pfs_pg_sql_value(sql, 0, 0))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_pg_sql_stream(sql, query);
    while (!err && (err = pfs_pg_sql_next(sql)) == 1) {
        const struct pfs_pg_row_change change = {
            .contested = *pfs_pg_sql_value(sql, 0, 0) == 't',
            .is_other_row = *pfs_pg_sql_value(sql, 0, 3) == 't',
            .old_row = *pfs_pg_sql_value(sql, 0, 1) == 't' ? values : NULL,
            .new_row = *pfs_pg_sql_value(sql, 0, 2) == 't' ? values + t->n_columns : NULL};

        for (unsigned i = 0; i < 2 * t->n_columns && i < 2 * PFS_ROW_COLUMNS_MAX; i++)
            values[i] = pfs_pg_sql_nullable(sql, 0, 4 + (int)i);
        if ((err = cb(ctx, &change)))
            pfs_pg_sql_abandon(sql);
    }
    free(query);
    if (PFS_PG_FAILED_WITH(sql, err, PFS_SQL_INVALID_BINARY)) {
        pfs_undo_advise_separately(job);
        return pfs_fail(
            PFS_ENOTSUP,
            "its rows have a value that can't be read as of the first transaction, such as an "
            "enum's newer label (%s); take them back one by one, newest first",
            pfs_pg_sql_primary_message(sql));
    }
    return err;
}

static void for_buffers(struct row_replay *r, void (*work)(struct pfs_buf *))
{
    work(&r->statement);
    work(&r->chunk);
    work(&r->rows[0]);
    work(&r->rows[1]);
    for (unsigned i = 0; i < PFS_ROW_COLUMNS_MAX; i++) {
        work(&r->right[i]);
        work(&r->untoasted[i]);
    }
}

static void init_buffer(struct pfs_buf *b)
{
    pfs_buf_init(b, ROW_MAX_BYTES);
}

static struct row_replay *create_replay(struct pfs_undo_job *job)
{
    struct row_replay *r = calloc(1, sizeof(*r));

    if (r) {
        r->job = job;
        for_buffers(r, init_buffer);
    }
    return r;
}

static void destroy_replay(struct row_replay *r)
{
    pfs_scratch_table_destroy(r->decoded);
    pfs_row_versions_release(&r->versions);
    for_buffers(r, pfs_buf_release);
    free(r->chunks);
    free(r);
}

int pfs_undo_replay(struct pfs_undo_job *job, const struct pfs_pg_table *t, pfs_pg_row_cb *cb,
                    void *ctx)
{
    struct row_replay *r = create_replay(job);
    int err;

    if (!r)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (!(err = find_counters(r, t)))
        err = replay_all(r, t->oid, replay_row);
    put_clashes(r, t);
    destroy_replay(r);
    if (!err)
        err = decode(job, t, cb, ctx);
    return err && err != PFS_ECANCELED ? pfs_context(err, "%s", t->name) : err;
}

int pfs_undo_replay_others(struct pfs_undo_job *job, const struct pfs_pg_table *t, json_t *drops)
{
    struct row_replay *r = create_replay(job);
    int err = 0;

    if (!r)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (void *i = json_object_iter(drops); i && !err; i = json_object_iter_next(drops, i)) {
        const int column = atoi(json_object_iter_key(i)) - 1;

        err = read_versions(r, t->oid, json_string_value(json_object_iter_value(i)));
        r->is_wrong[column] = true;
        r->dropped_at[column] = r->versions.n;
        json_object_iter_set_new(drops, i, json_integer((json_int_t)r->versions.n));
    }
    if (!err)
        err = replay_all(r, t->oid, carry_row);
    destroy_replay(r);
    return err;
}

int pfs_undo_replay_writers(struct pfs_undo_job *job, uint32_t oid, const char *condition,
                            struct pfs_xid_set *out)
{
    struct pfs_pg_session *sql = job->sides[PFS_UNDO_BEFORE].sql;
    struct row_replay *r = create_replay(job);
    int err;

    if (!r)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = replay_all(r, oid, list_writes);
    destroy_replay(r);
    if (!err)
        err = pfs_pg_sql_run(sql, "select pg_temp.undo_replayed_writers($1, $2)", 2,
                             PFS_ARGS(pfs_path("%u", oid).s, condition));
    for (int i = 0; !err && i < pfs_pg_sql_rows(sql); i++)
        err = pfs_undo_add_xid(job, out, strtoull(pfs_pg_sql_value(sql, i, 0), NULL, 10));
    return err;
}
