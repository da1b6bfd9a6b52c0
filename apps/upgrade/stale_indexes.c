/* How an index is judged, by what it depends on:
 *
 *   it has                           the first time           after a rehearsal that it has passed
 *   expressions, a predicate, or     both versions compute    the same, for the late pages only
 *     trigrams or hashes               a digest of its rows
 *   a B-tree's order by a collation  amcheck                  nothing, unless the collation differs
 *   ... or by an extension's code    amcheck                  amcheck, if the table has late pages
 *
 * It is rebuilt if a check fails, or if one that it needs isn't possible. */
#include "apps/upgrade/stale_indexes.h"

#include <stdlib.h>
#include <string.h>

#include "apps/upgrade/index_checks.h"
#include "base/array.h"
#include "base/clock.h"
#include "base/embed.h"
#include "base/human_text.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/sql/sql_bulk.h"

PFS_EMBED(pfs_suspect_indexes_sql, "apps/upgrade/suspect_indexes.sql");

enum column {
    OID,
    NAME,
    FILENODE,
    METHOD,        /* "": it is a partitioned table or a partition */
    COLLATIONS,    /* a line NAME=VERSION for each whose version is known */
    HAS_ORDER,     /* it is a B-tree whose order may change */
    HAS_OWN_ORDER, /* ... since an extension defines that */
    IS_LISTED,     /* a known change concerns it, and it can't be checked */
    VALUES,        /* this and the next five are as in struct pfs_index_source; "": no digest */
    PREDICATE,
    TABLE,
    SCHEMA,
    OWNER,
    FORCES_ROW_SECURITY,
    TABLE_FILE, /* its key in late_pages; "": all its pages count as late */
};

struct pfs_suspect_index {
    char database[64];
    uint32_t oid, filenode; /* pg_upgrade keeps the first */
    bool was_checked;       /* by an earlier conversion */
    const char *fault;      /* why it is stale; or NULL */

    /* From the old cluster of the current conversion. */
    char *collations;    /* heap */
    bool is_unchanged;   /* its table has no late pages */
    const json_t *pages; /* the late ones; NULL: all */
    struct pfs_index_digest digest;
    bool has_digest;
};

/* One row of suspect_indexes.sql. */
struct row {
    const json_t *all;
    size_t i;
};

static const char *text(struct row r, enum column column)
{
    return pfs_pg_kept(r.all, r.i, column);
}

static bool is_set(struct row r, enum column column)
{
    return strcmp(text(r, column), "t") == 0;
}

static uint32_t number(struct row r, enum column column)
{
    return (uint32_t)strtoul(text(r, column), NULL, 10);
}

/* Before Postgres 15, a database's default collation has no version. */
static int list_suspects(struct pfs_pg_session *s, bool is_old, json_t **rows)
{
    struct pfs_path version = {""};
    int err = pfs_pg_sql_runf(s, PFS_PG_TEXT_SETTINGS "set jit = off");

    if (!err && pfs_pg_sql_version(s) >= 15)
        err = pfs_pg_sql(s,
                         "select case when $1 then datcollversion "
                         "else pg_database_collation_actual_version(oid) end "
                         "from pg_database where datname = current_database()",
                         is_old ? "t" : "f", version.s, sizeof(version.s));
    if (!err)
        err =
            pfs_pg_sql_run(s, pfs_suspect_indexes_sql, 2, PFS_ARGS(version.s, is_old ? "t" : "f"));
    *rows = err ? NULL : pfs_pg_sql_keep(s);
    return err ? pfs_context(err, "listing the indexes in %s", pfs_shown(pfs_pg_sql_database(s)))
               : 0;
}

/* Find an index, or add it. */
static int look_up(struct pfs_stale_indexes *x, const struct pfs_pg_session *s, struct row r,
                   struct pfs_suspect_index **out)
{
    const char *database = pfs_pg_sql_database(s);
    const uint32_t oid = number(r, OID);
    int err;

    for (size_t i = 0; i < x->n; i++) {
        *out = &x->all[i];
        if (x->all[i].oid == oid && strcmp(x->all[i].database, database) == 0)
            return 0;
    }
    if ((err = pfs_array_grow(&x->all, x->n, 1, sizeof(*x->all))))
        return err;
    *out = &x->all[x->n++];
    **out = (struct pfs_suspect_index){.oid = oid};
    PFS_SET_TEXT((*out)->database, database);
    return 0;
}

static int compute_digest(struct pfs_pg_session *s, struct row r, const json_t *pages,
                          struct pfs_index_digest *out, uint64_t *spent_ns)
{
    const struct pfs_index_source source = {.values = text(r, VALUES),
                                            .predicate = text(r, PREDICATE),
                                            .table = text(r, TABLE),
                                            .schema = text(r, SCHEMA),
                                            .owner = text(r, OWNER),
                                            .forces_row_security = is_set(r, FORCES_ROW_SECURITY),
                                            .pages = pages};
    const uint64_t began_ns = pfs_mono_ns();
    const int err = pfs_index_digest(s, &source, out);

    *spent_ns += pfs_mono_ns() - began_ns;
    return err ? pfs_context(err, "checking the index %s", pfs_shown(text(r, NAME))) : 0;
}

/* --- the old cluster -------------------------------------------------------------------------- */

static int note_index(struct pfs_stale_indexes *x, struct pfs_pg_session *s, struct row r)
{
    struct pfs_suspect_index *index;
    const int err = look_up(x, s, r, &index);

    if (err)
        return err;
    if (index->filenode != number(r, FILENODE)) { /* it was built again since the rehearsal */
        index->filenode = number(r, FILENODE);
        index->was_checked = false;
        index->fault = NULL;
    }
    const bool knows_pages = index->was_checked && x->late_pages && *text(r, TABLE_FILE);

    index->pages = knows_pages ? json_object_get(x->late_pages, text(r, TABLE_FILE)) : NULL;
    index->is_unchanged = knows_pages && json_array_size(index->pages) == 0;
    index->has_digest = *text(r, VALUES) && !index->fault && !index->is_unchanged;
    free(index->collations);
    if (!(index->collations = strdup(text(r, COLLATIONS))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return index->has_digest
               ? compute_digest(s, r, index->pages, &index->digest, &x->old_digests_ns)
               : 0;
}

int pfs_stale_indexes_note(struct pfs_stale_indexes *x, struct pfs_pg_session *s)
{
    json_t *rows;
    int err = list_suspects(s, true, &rows);

    for (size_t i = 0; !err && i < json_array_size(rows); i++)
        err = note_index(x, s, (struct row){rows, i});
    json_decref(rows);
    return err;
}

/* --- the new cluster -------------------------------------------------------------------------- */

/* Whether a line of `before` is missing in `now`. Postgres itself wouldn't warn of that, since
 * pg_upgrade records the new versions for the collations that initdb makes. */
static bool has_other_collations(const char *before, const char *now)
{
    for (const char *end; before && (end = strchr(before, '\n')); before = end + 1)
        if (!memmem(now, strlen(now), before, (size_t)(end + 1 - before)))
            return true;
    return false;
}

static int check_entries(struct pfs_stale_indexes *x, struct pfs_pg_session *s, struct row r,
                         struct pfs_suspect_index *index)
{
    struct pfs_index_digest digest;
    const int err = compute_digest(s, r, index->pages, &digest, &x->new_digests_ns);

    if (!err && (!*digest.text || !*index->digest.text))
        index->fault = "its entries can't be computed for a comparison";
    else if (!err && strcmp(digest.text, index->digest.text) != 0)
        index->fault = "the new version computes other entries";
    return err;
}

/* may_differ: the two versions sort by different code. Otherwise the check can only find harm from
 * an earlier change of a library, which rows since the rehearsal don't have. */
static int check_order(struct pfs_stale_indexes *x, struct pfs_pg_session *s, struct row r,
                       struct pfs_suspect_index *index, bool may_differ)
{
    const uint64_t began_ns = pfs_mono_ns();
    enum pfs_index_order order;

    if (index->was_checked && (!may_differ || index->is_unchanged))
        return 0;
    const int err = pfs_index_check_order(s, text(r, NAME), &order);

    if (err)
        return pfs_context(err, "checking the index %s", pfs_shown(text(r, NAME)));
    if (order == PFS_INDEX_UNSORTED)
        index->fault = "amcheck finds that the new version sorts its entries differently";
    else if (order == PFS_INDEX_UNCHECKED && may_differ)
        index->fault = "its order may have changed, and amcheck can't check it";
    if (index->fault || !may_differ)
        x->once_ns += pfs_mono_ns() - began_ns;
    return 0;
}

/* Set index->fault if the index is stale. The old server may already use another library than the
 * one that built the index, so equal digests say nothing about a collation. */
static int judge(struct pfs_stale_indexes *x, struct pfs_pg_session *s, struct row r,
                 struct pfs_suspect_index *index)
{
    const bool sorts_differently = has_other_collations(index->collations, text(r, COLLATIONS));
    int err = 0;

    if (is_set(r, IS_LISTED))
        index->fault = "the new version is known to compute other entries";
    else if (sorts_differently && (*text(r, VALUES) || !is_set(r, HAS_ORDER)))
        index->fault = "it was built with another version of a collation";
    else if (index->has_digest)
        err = check_entries(x, s, r, index);
    if (!err && !index->fault && is_set(r, HAS_ORDER))
        err = check_order(x, s, r, index, sorts_differently || is_set(r, HAS_OWN_ORDER));
    return err;
}

/* Before Postgres 17, the functions of an index may rely on the session's search_path. */
static int rebuild(const struct pfs_stale_indexes *x, struct pfs_pg_session *s, struct row r,
                   const char *name)
{
    const int err = pfs_pg_sql_runf(s, "set local search_path = public, %s; reindex index %s",
                                    text(r, SCHEMA), text(r, NAME));
    const char *detail = pfs_pg_sql_detail(s);

    if (!err)
        return 0;
    if (pfs_index_is_servers_fault(s, err))
        return pfs_context(err, "rebuilding the index %s", pfs_shown(name));
    pfs_notice("warning: the index %s can't be rebuilt, and may miss rows until REINDEX succeeds: "
               "%s%s%s",
               pfs_shown(name), pfs_shown(pfs_pg_sql_primary_message(s)), *detail ? ": " : "",
               pfs_shown(detail));
    if (x->on_wrong_index)
        x->on_wrong_index(x->ctx, name);
    return 0;
}

/* Rows in the wrong partition can't be put right by a rebuild. */
static int check_partitions(struct pfs_stale_indexes *x, struct pfs_pg_session *s, struct row r,
                            struct pfs_suspect_index *table, const char *name)
{
    const int err = table->has_digest ? check_entries(x, s, r, table) : 0;

    table->was_checked = true;
    if (err || !(table->fault || has_other_collations(table->collations, text(r, COLLATIONS))))
        return err;
    if (x->on_wrong_partitions)
        x->on_wrong_partitions(x->ctx, name);
    else
        pfs_notice("warning: the table %s is partitioned by a collation or a function that has "
                   "changed, so its rows may be in the wrong partitions",
                   pfs_shown(name));
    return 0;
}

static int check_index(struct pfs_stale_indexes *x, struct pfs_pg_session *s, struct row r)
{
    const struct pfs_path name = pfs_path("%s in %s", text(r, NAME), pfs_pg_sql_database(s));
    struct pfs_suspect_index *index;
    int err = look_up(x, s, r, &index);

    if (err)
        return err;
    if (!*text(r, METHOD))
        return check_partitions(x, s, r, index, name.s);
    if (!index->fault && !(err = judge(x, s, r, index)) && index->fault)
        pfs_notice("The upgrade rebuilds the index %s, since %s.", pfs_shown(name.s), index->fault);
    index->was_checked = true;
    return err || !index->fault ? err : rebuild(x, s, r, name.s);
}

int pfs_stale_indexes_rebuild(struct pfs_stale_indexes *x, struct pfs_pg_session *s)
{
    json_t *rows;
    int err = list_suspects(s, false, &rows);

    for (size_t i = 0; !err && i < json_array_size(rows); i++)
        err = check_index(x, s, (struct row){rows, i});
    json_decref(rows);
    return err;
}

void pfs_stale_indexes_release(struct pfs_stale_indexes *x)
{
    for (size_t i = 0; i < x->n; i++)
        free(x->all[i].collations);
    free(x->all);
    json_decref(x->late_pages);
}
