#include "apps/undo/lost_keys.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/embed.h"
#include "base/json.h"
#include "fs/postgres/wal/pg_xact_record.h"
#include "pg/history/changed_rows.h"

PFS_EMBED(lost_keys_sql, "apps/undo/lost_keys.sql");

#define ROWS_MAX  10000     /* in a statement of the list */
#define RAW_BYTES (1 << 20) /* in one for the base */

static int file_error(void)
{
    return pfs_fail_errno(errno, "a temporary file in /tmp");
}

int pfs_lost_keys_init(struct pfs_lost_keys *l)
{
    pfs_buf_init(&l->raw, (size_t)2 * RAW_BYTES);
    l->tables = json_object();
    l->watched = json_array();
    if (!l->tables || !l->watched)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return (l->statements = tmpfile()) ? 0 : file_error();
}

static void release_base(struct pfs_lost_keys *l)
{
    for (size_t i = 0; l->decoded && i < l->versions.n_heaps; i++)
        pfs_scratch_table_destroy(l->decoded[i]);
    free(l->decoded);
    l->decoded = NULL;
    pfs_row_versions_release(&l->versions);
}

void pfs_lost_keys_release(struct pfs_lost_keys *l)
{
    release_base(l);
    pfs_buf_release(&l->raw);
    json_decref(l->tables);
    json_decref(l->watched);
    if (l->statements)
        fclose(l->statements);
}

void pfs_lost_keys_add(struct pfs_lost_keys *l, const char *oid, const char *numbers)
{
    if (!json_object_get(l->tables, oid))
        json_object_set_new(l->tables, oid, json_object());
    json_object_set_new(json_object_get(l->tables, oid), numbers, json_loads(numbers, 0, NULL));
}

/* --- the list --------------------------------------------------------------------------------- */

static int end_statement(struct pfs_lost_keys *l)
{
    if (l->n_rows)
        fprintf(l->statements, ";\n%c", '\0');
    l->n_rows = 0;
    return fflush(l->statements) != 0 || ferror(l->statements) ? file_error() : 0;
}

static int put_values(struct pfs_lost_keys *l, const char *table, const char *const *values,
                      unsigned n)
{
    if (l->n_rows++)
        fputc(',', l->statements);
    else
        fprintf(l->statements, "INSERT INTO pg_temp.%s VALUES", table);
    for (unsigned i = 0; i < n; i++) {
        fputs(i ? "," : "\n(", l->statements);
        pfs_pg_put_value(l->statements, values[i]);
    }
    fputc(')', l->statements);
    return l->n_rows < ROWS_MAX ? 0 : end_statement(l);
}

static const char *oid_of(const struct pfs_lost_keys *l, size_t heap)
{
    return json_string_value(json_array_get(l->watched, heap));
}

int pfs_lost_keys_put_files(struct pfs_lost_keys *l)
{
    int err = 0;

    for (size_t i = 0; i < l->versions.n_heaps && !err; i++) {
        const uint64_t file = pfs_json_uint(l->versions.heaps[i].file, "number");

        err = put_values(l, "undo_parent_files",
                         PFS_ARGS(oid_of(l, i), pfs_path("%" PRIu64, file).s), 2);
    }
    return err ? err : end_statement(l);
}

int pfs_lost_keys_next(struct pfs_lost_keys *l, off_t *offset, char **out)
{
    FILE *f = l->statements;
    char *text = NULL;
    size_t capacity = 0;

    *out = NULL;
    if (ftello(f) == *offset)
        return 0;
    const ssize_t len =
        fseeko(f, *offset, SEEK_SET) == 0 ? getdelim(&text, &capacity, '\0', f) : -1;

    if (len <= 0 || fseeko(f, 0, SEEK_END) != 0) {
        const int err = file_error();

        free(text);
        return err;
    }
    *offset += len;
    *out = text;
    return 0;
}

/* --- following rows --------------------------------------------------------------------------- */

static int send_raw(struct pfs_lost_keys *l)
{
    if (l->raw.len == 0)
        return 0;
    l->raw.data[l->raw.len - 1] = '\0'; /* the last comma */
    l->raw.len = 0;
    return pfs_pg_sql_run(l->versions.base->sql, (const char *)l->raw.data, 0, NULL);
}

static size_t column_at(const json_t *numbers, size_t i)
{
    return (size_t)json_integer_value(json_array_get(numbers, i)) - 1;
}

static bool changes_key(const struct pfs_row_layout *layout, const struct pfs_row_step *step,
                        const json_t *numbers)
{
    bool changes = false;

    for (size_t i = 0; i < json_array_size(numbers); i++) {
        const size_t c = column_at(numbers, i);

        if (c >= layout->n) /* the key is newer than the base */
            return false;
        changes |= !step->before || !step->after ||
                   !pfs_datum_is_same(&layout->columns[c], step->before[c], step->after[c]);
    }
    return changes;
}

/* Give the base a row to decode, and append its place to the statement. */
static int add_place(struct pfs_lost_keys *l, size_t heap, const struct pfs_datum *values)
{
    const char *oid = oid_of(l, heap);
    int err = 0;

    if (!l->decoded[heap])
        err = pfs_scratch_table_create(l->versions.base, pfs_path("lost_keys_%s", oid).s,
                                       (uint32_t)strtoul(oid, NULL, 10),
                                       &l->versions.heaps[heap].layout, &l->decoded[heap]);
    return err ? err : pfs_scratch_table_add(l->decoded[heap], values, &l->raw);
}

/* The base gets only the key's columns, since it may be unable to decode newer values of others. */
static int add_raw(struct pfs_lost_keys *l, const struct pfs_row_step *step, void *key, bool gives)
{
    const struct pfs_row_layout *layout = &l->versions.heaps[step->heap].layout;
    const struct pfs_datum *row = gives ? step->after : step->before;
    const char *kind = l->classify(l->ctx, step->xid, gives);
    const json_t *numbers = json_object_iter_value(key);
    struct pfs_datum values[PFS_ROW_COLUMNS_MAX];
    int err;

    if (!row || !kind)
        return 0;
    memset(values, 0, layout->n * sizeof(*values));
    for (size_t i = 0; i < json_array_size(numbers); i++) {
        const size_t c = column_at(numbers, i);

        if (!row[c].bytes) /* nothing refers to a NULL */
            return 0;
        values[c] = row[c];
    }
    const struct pfs_path head =
        pfs_path("%s(%s,'%s','(%" PRIu64 ",%u)',%" PRIu64 ",'%s',",
                 l->raw.len ? "" : "INSERT INTO pg_temp.lost_keys_raw VALUES ",
                 oid_of(l, step->heap), json_object_iter_key(key), step->base_tid >> 16,
                 (uint16_t)step->base_tid, pfs_pg_xid_with_epoch(step->xid, l->near_xid), kind);

    if ((err = pfs_buf_add(&l->raw, head.s, strlen(head.s))) ||
        (err = add_place(l, step->heap, values)) || (err = pfs_buf_add(&l->raw, "),", 2)))
        return err;
    return l->raw.len < RAW_BYTES ? 0 : send_raw(l);
}

static int on_step(void *ctx, const struct pfs_row_step *step)
{
    struct pfs_lost_keys *l = ctx;
    json_t *keys = json_object_get(l->tables, oid_of(l, step->heap));
    int err = 0;

    for (void *key = json_object_iter(keys); key && !err; key = json_object_iter_next(keys, key)) {
        if (!changes_key(&l->versions.heaps[step->heap].layout, step, json_object_iter_value(key)))
            continue;
        if (!(err = add_raw(l, step, key, false)))
            err = add_raw(l, step, key, true);
    }
    return err;
}

static int watch_table(struct pfs_lost_keys *l, struct pfs_pg_session *sql, const char *oid)
{
    char persistence[2];
    const int err = pfs_pg_sql(
        sql, "select relpersistence from pg_class where oid = $1 and relkind = 'r' and relam = 2",
        oid, persistence, sizeof(persistence));

    if (err || !*persistence)
        return err;
    if (*persistence != 'p')
        return put_values(l, "undo_unlogged", &oid, 1);
    json_array_append_new(l->watched, json_string(oid));
    return pfs_row_versions_watch(&l->versions, sql, (uint32_t)strtoul(oid, NULL, 10), NULL);
}

int pfs_lost_keys_watch(struct pfs_lost_keys *l, struct pfs_pg_side *base)
{
    int err = pfs_pg_sql_run(base->sql, lost_keys_sql, 0, NULL);

    release_base(l);
    l->versions = (struct pfs_row_versions){.base = base, .on_step = on_step, .ctx = l};
    json_array_clear(l->watched);
    for (void *i = json_object_iter(l->tables); i && !err; i = json_object_iter_next(l->tables, i))
        err = watch_table(l, base->sql, json_object_iter_key(i));
    if (!err && !(l->decoded = calloc(l->versions.n_heaps + 1, sizeof(struct pfs_scratch_table *))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return err ? err : end_statement(l);
}

int pfs_lost_keys_collect(struct pfs_lost_keys *l)
{
    struct pfs_pg_session *sql = l->versions.base->sql;
    int err = send_raw(l);

    for (size_t i = 0; i < l->versions.n_heaps && !err; i++)
        if (l->decoded[i])
            err = pfs_scratch_table_publish(l->decoded[i]);
    if (!err)
        err = pfs_pg_sql_stream(sql, "select * from pg_temp.lost_keys_decode()");
    while (!err && (err = pfs_pg_sql_next(sql)) == 1) {
        const char *values[5];

        for (int i = 0; i < 5; i++)
            values[i] = pfs_pg_sql_nullable(sql, 0, i);
        if ((err = put_values(l, "undo_key_events", values, 5)))
            pfs_pg_sql_abandon(sql);
    }
    return err ? err : end_statement(l);
}

/* --- comparing values ------------------------------------------------------------------------- */

struct key_comparison {
    struct pfs_lost_keys *list;
    struct pfs_pg_side sides[2];
    struct pfs_path source, xid;
    const char *kind;
};

static int on_difference(void *ctx, const struct pfs_pg_row_change *change)
{
    const struct key_comparison *c = ctx;
    const char *const *old = change->old_row;

    if (!old)
        return 0;
    return put_values(c->list, "undo_key_events",
                      PFS_ARGS(c->source.s, old[0], old[1], c->xid.s, c->kind), 5);
}

static int compare_key(struct key_comparison *c, const char *oid, const char *numbers)
{
    struct pfs_pg_table view = {0};
    struct pfs_pg_pages pages = {.all = true};
    struct pfs_pg_column columns[] = {
        {.name = (char *)"key", .quoted = (char *)"key", .number = 1},
        {.name = (char *)"digest", .quoted = (char *)"digest", .number = 2}};
    int err = pfs_pg_sql_run(c->sides[1].sql, "select pg_temp.lost_keys_describe($1, $2)", 2,
                             PFS_ARGS(oid, numbers));

    for (unsigned i = 0; i < 2 && !err; i++)
        err = pfs_pg_sql_run(c->sides[i].sql, "select pg_temp.lost_keys_make_view($1)", 1,
                             PFS_ARGS(pfs_pg_sql_nullable(c->sides[!i].sql, 0, 0)));
    if (err || !pfs_pg_sql_nullable(c->sides[1].sql, 0, 0))
        return err;
    view.name = (char *)"pg_temp.lost_keys_view";
    view.populated = true;
    view.n_columns = 2;
    view.columns = columns;
    c->source = pfs_path("%s %s", oid, numbers);
    return pfs_pg_changed_rows(c->sides, (const struct pfs_pg_table *[]){&view, &view}, &pages,
                               on_difference, c);
}

int pfs_lost_keys_compare(struct pfs_lost_keys *l, const struct pfs_pg_side *from,
                          const struct pfs_pg_side *to, const char *oid, uint64_t xid,
                          const char *kind)
{
    struct key_comparison c = {
        .list = l, .sides = {*from, *to}, .xid = pfs_path("%" PRIu64, xid), .kind = kind};
    json_t *keys = json_object_get(l->tables, oid);
    int err = 0;

    for (unsigned i = 0; i < 2 && !err; i++)
        err = pfs_pg_sql_run(c.sides[i].sql, lost_keys_sql, 0, NULL);
    for (void *key = json_object_iter(keys); key && !err; key = json_object_iter_next(keys, key))
        err = compare_key(&c, oid, json_object_iter_key(key));
    return err ? err : end_statement(l);
}
