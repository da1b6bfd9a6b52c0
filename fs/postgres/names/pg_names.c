#include "fs/postgres/names/pg_names.h"

#include <stdlib.h>
#include <string.h>

#include "fs/postgres/names/pg_names_impl.h"
#include "fs/postgres/pg_data_dir.h"
#include "fs/tree/named_files.h"

#define OLDEST_VERSION 13
#define FIRST_USER_OID 16384

static int open_first(struct pfs_pg_names *n)
{
    const struct pfs_pg_lifetime *life = &n->history->life;
    bool is_backup = false;
    int err = pfs_pg_cluster_state_open(life, n->first_lsn, &n->first);

    if (!err && !n->first.exists)
        return pfs_fail(PFS_ENOTSUP, "there is no cluster with its WAL");
    if (err || (err = pfs_pg_data_dir_version(n->first.tree, life->data, &n->version)) ||
        (err = pfs_named_has(n->first.tree, life->data, "backup_label", &is_backup)))
        return err;
    if (n->version < OLDEST_VERSION || pfs_pg_version_check(n->version, &n->first.control))
        return pfs_fail(PFS_ENOTSUP, "pagefs can't read the catalogs of Postgres %u", n->version);
    if (is_backup && !n->first.runs)
        return pfs_fail(PFS_ENOTSUP, "the cluster is a base backup that hasn't been recovered");
    return 0;
}

int pfs_pg_names_create(struct pfs_pg_wal_history *w, pfs_lsn state, struct pfs_pg_names **out)
{
    struct pfs_pg_names *n = calloc(1, sizeof(*n));
    int err;

    *out = NULL;
    if (!n)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    n->history = w;
    n->first_lsn = state;
    if ((err = open_first(n)) || (err = names_load_all(n)))
        pfs_pg_names_destroy(n);
    else
        *out = n;
    return err;
}

void pfs_pg_names_destroy(struct pfs_pg_names *n)
{
    if (!n)
        return;
    pfs_oid_map_release(&n->databases, names_database_destroy);
    pfs_oid_map_release(&n->running, names_facts_destroy);
    pfs_oid_map_release(&n->xid_pages, free);
    pfs_history_close(&n->history->life.history, n->later);
    pfs_pg_cluster_state_close(&n->first);
    free(n->ddl);
    free(n);
}

pfs_lsn pfs_pg_names_position(const struct pfs_pg_names *n)
{
    return n ? n->position : 0;
}

int pfs_pg_names_apply(struct pfs_pg_names *n, const struct pfs_pg_record *record)
{
    struct pfs_pg_xact xact;
    int err;

    if (!n)
        return 0;
    n->n_ddl = 0;
    if (record->lsn < n->position)
        return 0;
    n->position = record->next;
    if (!pfs_pg_xact_is_end(record))
        return names_redo(n, record, false);
    err = pfs_pg_xact_decode(record, n->first.control.layout, &xact);
    return err ? err : names_end(n, &xact);
}

bool pfs_pg_names_watches(const struct pfs_pg_names *n, uint32_t database, uint32_t file_number)
{
    const struct names_database *db = n ? pfs_oid_map_get(&n->databases, database) : NULL;

    return db && pfs_oid_map_get(&db->catalog_files, file_number);
}

/* --- answers ---------------------------------------------------------------------------------- */

static void copy_name(char *to, const struct names_object *of)
{
    if (of)
        memcpy(to, of->fact.name, PFS_PG_NAME_BYTES);
}

static void describe(const struct pfs_pg_names *n, const struct names_object *object,
                     struct pfs_pg_relation *out)
{
    const struct names_fact *fact = &object->fact;
    const struct names_object *table = object, *above;

    *out = (struct pfs_pg_relation){.oid = fact->oid,
                                    .kind = fact->kind,
                                    .is_toast = fact->kind == 't',
                                    .is_unlogged = fact->persistence == 'u',
                                    .is_gone = object->is_gone};
    /* The longest way is from the index of a TOAST relation. */
    for (int i = 0; i < 2 && (above = names_object(n, fact->database, NAMES_CLASS, table->part_of));
         i++) {
        table = above;
        out->is_toast |= table->fact.kind == 't';
    }
    out->database_oid = fact->catalog == NAMES_DATABASE ? fact->oid : fact->database;
    above = names_object(n, 0, NAMES_DATABASE, out->database_oid);
    out->is_gone |= above && above->is_gone;
    out->is_table_gone = table->is_gone || (above && above->is_gone);
    out->table_oid = table->fact.oid;
    out->table_kind = table->fact.kind;
    out->is_system = fact->catalog == NAMES_CLASS && table->fact.oid < FIRST_USER_OID;
    copy_name(out->name, object);
    copy_name(out->database, above);
    if (fact->catalog == NAMES_CLASS) {
        copy_name(out->schema, names_object(n, fact->database, NAMES_SCHEMA, table->fact.schema));
        copy_name(out->table, table);
    }
}

bool pfs_pg_names_ddl(const struct pfs_pg_names *n, size_t i, struct pfs_pg_ddl *out)
{
    if (!n || i >= n->n_ddl)
        return false;
    out->what = n->ddl[i].object->what;
    describe(n, n->ddl[i].object, &out->relation);
    memcpy(out->old_schema, n->ddl[i].old_schema, PFS_PG_NAME_BYTES);
    memcpy(out->old_name, n->ddl[i].old.name, PFS_PG_NAME_BYTES);
    return true;
}

/* Each database describes the shared catalogs. */
static bool describe_shared(const struct pfs_pg_names *n, uint32_t oid, struct pfs_pg_relation *out)
{
    for (size_t i = 0; i < n->databases.n_slots; i++) {
        const struct names_database *db = n->databases.slots[i].value;
        const struct names_object *object = db ? names_object(n, db->oid, NAMES_CLASS, oid) : NULL;

        if (object) {
            describe(n, object, out);
            out->database_oid = 0;
            out->database[0] = '\0';
            return true;
        }
    }
    return false;
}

static bool is_unread(const struct pfs_pg_names *n, uint32_t database)
{
    const struct names_database *db = pfs_oid_map_get(&n->databases, database);

    return !db || db->is_lost;
}

static bool database_may_use(const struct pfs_pg_names *n, const struct names_database *db,
                             uint32_t tablespace)
{
    for (size_t i = 0; i < db->objects.n_slots; i++) {
        const struct names_object *object = db->objects.slots[i].value;

        if (!object || object->is_gone)
            continue;
        if (object->fact.catalog == NAMES_DATABASE ? is_unread(n, object->fact.oid)
                                                   : object->fact.tablespace == tablespace)
            return true;
    }
    return false;
}

bool pfs_pg_names_may_use(const struct pfs_pg_names *n, uint32_t tablespace)
{
    if (!n || is_unread(n, 0))
        return true;
    for (size_t i = 0; i < n->databases.n_slots; i++)
        if (n->databases.slots[i].value &&
            database_may_use(n, n->databases.slots[i].value, tablespace))
            return true;
    return false;
}

bool pfs_pg_names_find(const struct pfs_pg_names *n, uint32_t tablespace, uint32_t database,
                       uint32_t file_number, struct pfs_pg_relation *out)
{
    const struct names_database *db = n ? pfs_oid_map_get(&n->databases, database) : NULL;
    const struct names_object *object;
    const uint32_t *oid;

    *out = (struct pfs_pg_relation){.database_oid = database};
    if (n)
        copy_name(out->database, names_object(n, 0, NAMES_DATABASE, database));
    if (!db || (!(oid = pfs_oid_map_get(&db->owners, names_key(tablespace, file_number))) &&
                !(oid = pfs_oid_map_get(&db->owners, names_key(0, file_number)))))
        return false;
    if (!database)
        return describe_shared(n, *oid, out);
    object = names_object(n, database, NAMES_CLASS, *oid);
    if (object)
        describe(n, object, out);
    return object != NULL;
}

bool pfs_pg_names_parent(const struct pfs_pg_names *n, struct pfs_pg_relation *relation)
{
    const uint32_t database = relation->database_oid;
    const struct names_object *object =
        n ? names_object(n, database, NAMES_CLASS, relation->table_oid) : NULL;

    if (!object || !object->parent || (object->detached_at && object->detached_at != n->position))
        return false;
    object = names_object(n, database, NAMES_CLASS, object->parent);
    if (!object || object->fact.kind != 'p')
        return false;
    describe(n, object, relation);
    return true;
}
