/* Applies a transaction's catalog changes (facts, see pg_names_impl.h) when it commits, and works
 * out which DDL it ran.
 *
 * A table gets a new file from TRUNCATE, and from a rewrite. A rewrite fills a transient relation
 * that refers to the table, swaps files with the table, and drops the transient relation. So files
 * and TOAST relations are attributed to a transient relation only if no other relation has had
 * them. */
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/postgres/names/pg_names_impl.h"

#define FACTS_MAX    ((size_t)4 << 20) /* of one transaction, or database */
#define TOAST_SCHEMA 99
#define TRANSIENT    (PFS_PG_DDL_CREATED | PFS_PG_DDL_DROPPED)

struct names_object *names_object(const struct pfs_pg_names *n, uint32_t database,
                                  enum names_catalog catalog, uint32_t oid)
{
    const struct names_database *db = pfs_oid_map_get(&n->databases, database);

    return db && !db->is_lost ? pfs_oid_map_get(&db->objects, names_key(catalog, oid)) : NULL;
}

/* --- running transactions --------------------------------------------------------------------- */

static bool is_same(const struct names_fact *a, const struct names_fact *b)
{
    return memcmp(a, b, sizeof(*a)) == 0;
}

int names_add(struct names_facts *facts, const struct names_fact *fact, int sign)
{
    int err;

    if (facts->n && is_same(&facts->list[facts->n - 1].fact, fact)) {
        facts->list[facts->n - 1].sign += sign;
        return 0;
    }
    if (facts->n == FACTS_MAX)
        return pfs_fail(PFS_ENOMEM, "the cluster has too many relations");
    err = pfs_array_grow(&facts->list, facts->n, 1, sizeof(*facts->list));
    if (!err)
        facts->list[facts->n++] = (struct names_counted){*fact, sign};
    return err;
}

int names_hold(struct pfs_pg_names *n, uint32_t xid, pfs_lsn lsn, const struct names_fact *fact,
               int sign)
{
    struct names_facts *facts;
    const int err = pfs_oid_map_put(&n->running, xid, sizeof(*facts), &facts);

    if (err)
        return err;
    if (!facts->n)
        facts->since = lsn;
    return names_add(facts, fact, sign);
}

void names_facts_destroy(void *value)
{
    struct names_facts *facts = value;

    if (facts)
        free(facts->list);
    free(facts);
}

/* --- one object ------------------------------------------------------------------------------- */

/* The facts about one object. */
struct group {
    const struct names_counted *list;
    size_t n;
};

/* Find the fact that remains, or NULL. old: the one before, or NULL. False: the sums are wrong. */
static bool find_remaining(struct group g, const struct names_fact *old,
                           const struct names_fact **out)
{
    *out = NULL;
    for (size_t i = 0; i < g.n;) {
        const struct names_fact *fact = &g.list[i].fact;
        int sum = 0;

        for (; i < g.n && is_same(&g.list[i].fact, fact); i++)
            sum += g.list[i].sign;
        if (old && is_same(old, fact)) {
            old = NULL;
            sum++;
        }
        if (sum != 0 && (sum != 1 || *out))
            return false;
        if (sum)
            *out = fact;
    }
    return !old;
}

/* How often the file has changed within a tablespace. The facts are sorted by both. */
static int count_new_files(struct group g)
{
    int n = 0;

    for (size_t i = 1; i < g.n; i++)
        n += g.list[i].fact.tablespace == g.list[i - 1].fact.tablespace &&
             g.list[i].fact.file != g.list[i - 1].fact.file;
    return n;
}

static unsigned compare(const struct names_fact *old, const struct names_fact *now)
{
    unsigned what = 0;

    if (!old || !now)
        return (old ? 0 : PFS_PG_DDL_CREATED) | (now ? 0 : PFS_PG_DDL_DROPPED);
    if (old->schema != now->schema || strcmp(old->name, now->name) != 0)
        what |= PFS_PG_DDL_RENAMED;
    if (old->tablespace != now->tablespace)
        what |= now->file ? PFS_PG_DDL_REWRITTEN : PFS_PG_DDL_ALTERED;
    if (old->owner != now->owner || old->persistence != now->persistence ||
        old->has_row_security != now->has_row_security ||
        old->replica_identity != now->replica_identity)
        what |= PFS_PG_DDL_ALTERED;
    return what;
}

/* Put an object on the list of this commit, before anything is changed. */
static int list_object(struct pfs_pg_names *n, struct names_object *object)
{
    const struct names_fact *old = &object->fact;
    const struct names_object *schema = names_object(n, old->database, NAMES_SCHEMA, old->schema);
    int err;

    if (object->commit == n->n_commits)
        return 0;
    object->commit = n->n_commits;
    object->what = 0;
    object->new_files = 0;
    err = pfs_array_grow(&n->ddl, n->n_ddl, 1, sizeof(*n->ddl));
    if (err)
        return err;
    n->ddl[n->n_ddl] = (struct names_ddl){.object = object, .old = *old};
    if (schema)
        memcpy(n->ddl[n->n_ddl].old_schema, schema->fact.name, PFS_PG_NAME_BYTES);
    n->n_ddl++;
    return 0;
}

static int settle_object(struct pfs_pg_names *n, struct names_database *db, struct group g)
{
    const struct names_fact *any = &g.list[0].fact, *old, *now;
    struct names_object *object;
    int err =
        pfs_oid_map_put(&db->objects, names_key(any->catalog, any->oid), sizeof(*object), &object);

    if (err)
        return err;
    old = object->fact.oid && !object->is_gone ? &object->fact : NULL;
    db->is_lost |= !find_remaining(g, old, &now);
    if (!old)
        *object = (struct names_object){.fact = now ? *now : *any};
    err = list_object(n, object);
    object->what = compare(old, now);
    object->new_files = count_new_files(g);
    object->is_gone = !now;
    if (!err && now) {
        object->fact = *now;
        if (now->catalog == NAMES_CLASS && now->file)
            err = names_watch(db, names_catalog_of(now->oid), now->file, true);
    }
    return err;
}

/* --- between objects -------------------------------------------------------------------------- */

static int link_parts(struct pfs_pg_names *n, const struct names_fact *fact, bool of_transient)
{
    const struct names_object *object = names_object(n, fact->database, NAMES_CLASS, fact->oid);
    struct names_object *toast = names_object(n, fact->database, NAMES_CLASS, fact->toast);

    if (fact->catalog != NAMES_CLASS || !object || (object->what == TRANSIENT) != of_transient)
        return 0;
    if (toast)
        toast->part_of = fact->oid;
    if (!fact->file)
        return 0;
    return names_own(pfs_oid_map_get(&n->databases, fact->database), fact->tablespace, fact->file,
                     fact->oid);
}

static int note_rewrite(struct pfs_pg_names *n, const struct names_fact *copy)
{
    struct names_object *table = names_object(n, copy->database, NAMES_CLASS, copy->table);
    const int err = table ? list_object(n, table) : 0;

    if (table && !err) {
        table->what |= PFS_PG_DDL_REWRITTEN;
        table->new_files--;
    }
    return err;
}

static void settle_parent(const struct pfs_pg_names *n, struct names_object *object, struct group g)
{
    for (size_t i = 0; i < g.n;) {
        const struct names_fact *fact = &g.list[i].fact;
        int sum = 0;

        for (; i < g.n && is_same(&g.list[i].fact, fact); i++)
            sum += g.list[i].sign;
        if (sum > 0)
            object->parent = fact->table;
        if (sum != 0 && object->parent == fact->table)
            object->detached_at = sum > 0 ? 0 : n->position;
    }
}

static int settle_part(struct pfs_pg_names *n, struct group g)
{
    const struct names_fact *fact = &g.list[0].fact;
    struct names_object *object = names_object(n, fact->database, NAMES_CLASS, fact->oid);
    int err = 0;

    if (object && fact->catalog == NAMES_INHERITS)
        settle_parent(n, object, g);
    if (object && fact->catalog == NAMES_INDEX) {
        object->part_of = fact->table;
    } else if (object) {
        err = list_object(n, object);
        object->what |= object->what & TRANSIENT ? 0 : PFS_PG_DDL_ALTERED;
    }
    return err;
}

static int settle_group(struct pfs_pg_names *n, struct group g)
{
    const struct names_fact *any = &g.list[0].fact;
    struct names_database *db = pfs_oid_map_get(&n->databases, any->database);

    if (!db || db->is_lost)
        return 0;
    if (any->catalog <= NAMES_CLASS)
        return settle_object(n, db, g);
    db->is_lost = any->catalog == NAMES_UNREADABLE;
    return settle_part(n, g);
}

/* Keep on the list what users have done, and leave out how Postgres went about it. */
static void finish_list(struct pfs_pg_names *n)
{
    size_t kept = 0;

    for (size_t i = 0; i < n->n_ddl; i++) {
        const struct names_fact *fact = &n->ddl[i].object->fact;
        struct names_object *object = names_object(n, fact->database, fact->catalog, fact->oid);

        if (!object || fact->table || fact->schema == TOAST_SCHEMA)
            continue;
        if (object->new_files > 0)
            object->what |= fact->kind == 'r' ? PFS_PG_DDL_TRUNCATED : PFS_PG_DDL_ALTERED;
        if (fact->kind == 'i' || fact->kind == 'I')
            object->what &= TRANSIENT | PFS_PG_DDL_RENAMED;
        if (object->what & TRANSIENT)
            object->what &= TRANSIENT;
        if (object->what)
            n->ddl[kept++] = n->ddl[i];
    }
    n->n_ddl = kept;
}

static int by_object(const void *x, const void *y)
{
    const struct names_fact *a = x, *b = y;
    const uint32_t keys[][2] = {{a->database, b->database},
                                {a->catalog, b->catalog},
                                {a->oid, b->oid},
                                {a->tablespace, b->tablespace},
                                {a->file, b->file}};

    for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++)
        if (keys[i][0] != keys[i][1])
            return keys[i][0] < keys[i][1] ? -1 : 1;
    return memcmp(a, b, sizeof(*a));
}

int names_settle(struct pfs_pg_names *n, struct names_facts *facts, bool with_ddl)
{
    const size_t listed = n->n_ddl;
    int err = 0;

    if (!facts->n)
        return 0;
    n->n_commits++;
    qsort(facts->list, facts->n, sizeof(*facts->list), by_object);
    for (size_t i = 0, end = 0; i < facts->n && !err; i = end) {
        while (end < facts->n && memcmp(&facts->list[i].fact, &facts->list[end].fact,
                                        offsetof(struct names_fact, schema)) == 0)
            end++;
        err = settle_group(n, (struct group){facts->list + i, end - i});
    }
    for (size_t i = 0; i < 2 * facts->n && !err; i++)
        err = link_parts(n, &facts->list[i % facts->n].fact, i < facts->n);
    for (size_t i = listed; i < n->n_ddl && !err; i++)
        if (n->ddl[i].object->what == TRANSIENT && n->ddl[i].object->fact.table)
            err = note_rewrite(n, &n->ddl[i].object->fact);
    if (with_ddl)
        finish_list(n);
    else
        n->n_ddl = listed;
    return err;
}

/* --- the end of a transaction ----------------------------------------------------------------- */

/* Loading frees what was known of a database. Catalogs that were changed by hand may call one new
 * that this very commit has objects in. */
static bool is_new_database(const struct pfs_pg_names *n, const struct names_object *object)
{
    bool is_new = object->fact.catalog == NAMES_DATABASE && object->what == PFS_PG_DDL_CREATED;

    for (size_t i = 0; i < n->n_ddl && is_new; i++)
        is_new = n->ddl[i].object->fact.database != object->fact.oid;
    return is_new;
}

int names_end(struct pfs_pg_names *n, const struct pfs_pg_xact *xact)
{
    struct names_facts all = {.since = PFS_LSN_MAX};
    int err = names_note_end(n, xact);

    for (size_t i = 0; i <= xact->n_subxids && n->running.n && !err; i++) {
        struct names_facts *own = pfs_oid_map_take(
            &n->running, i < xact->n_subxids ? pfs_pg_uint32(xact->subxids + 4 * i) : xact->xid);

        for (size_t k = 0; own && xact->commits && k < own->n && !err; k++) {
            all.since = pfs_min64(all.since, own->since);
            err = names_add(&all, &own->list[k].fact, own->list[k].sign);
        }
        names_facts_destroy(own);
    }
    if (!err)
        err = names_settle(n, &all, true);
    free(all.list);
    for (size_t i = 0; i < n->n_ddl && !err; i++) {
        const struct names_object *object = n->ddl[i].object;

        if (is_new_database(n, object))
            err = names_load_new(n, object->fact.oid, all.since);
    }
    return err;
}
