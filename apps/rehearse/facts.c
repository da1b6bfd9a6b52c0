#include "apps/rehearse/facts.h"

#include <assert.h>
#include <string.h>

#include "apps/rehearse/statement_text.h"
#include "base/bytes.h"

#define WIDE_ROW_BYTES  3355 /* PFS_MANY_ROWS of these are 32 MiB */
#define USUAL_ROW_BYTES 100

uint64_t pfs_table_weight(const struct pfs_table_facts *t)
{
    if (!t->rows.is_known)
        return t->bytes / USUAL_ROW_BYTES;
    return pfs_max64(t->rows.n, t->bytes / WIDE_ROW_BYTES);
}

bool pfs_table_is_unwritten(const struct pfs_table_facts *t)
{
    return t->production_writes.is_known && t->production_writes.n == 0;
}

/* Tools lock, update and truncate these, and no application uses them. */
static const char *const bookkeeping_tables[] = {
    "SequelizeMeta",
    "__EFMigrationsHistory",
    "__diesel_schema_migrations",
    "__drizzle_migrations",
    "_prisma_migrations",
    "_sqlx_migrations",
    "alembic_version",
    "ar_internal_metadata",
    "atlas_schema_revisions",
    "databasechangelog",
    "databasechangeloglock",
    "django_content_type",
    "django_migrations",
    "doctrine_migration_versions",
    "flyway_schema_history",
    "goose_db_version",
    "gorp_migrations",
    "knex_migrations",
    "knex_migrations_lock",
    "kysely_migration",
    "kysely_migration_lock",
    "mikro_orm_migrations",
    "pgmigrations",
    "schema_info",
    "schema_migrations",
    "schema_version",
    "typeorm_metadata",
    "yoyo_lock",
    NULL,
};

bool pfs_statement_is_bookkeeping(const char *sql)
{
    const struct pfs_path target = pfs_statement_target(sql);

    for (const char *const *name = bookkeeping_tables; *name; name++)
        if (pfs_statement_find_name(target.s, *name))
            return true;
    return false;
}

bool pfs_table_is_bookkeeping(const struct pfs_table_facts *t)
{
    for (const char *const *name = bookkeeping_tables; *name; name++)
        if (strcmp(t->bare_name, *name) == 0)
            return true;
    return strncmp(t->name, "sqitch.", strlen("sqitch.")) == 0;
}

/* Nobody writes to a materialized view, so only its readers can be blocked. */
enum pfs_lock_level pfs_table_first_blocking(const struct pfs_table_facts *t)
{
    return t->is_materialized ? PFS_LEVEL_INDEX_EXCLUSIVE : PFS_LEVEL_SHARE;
}

const char *pfs_table_lock_blocks(const struct pfs_table_facts *t, enum pfs_lock_level level)
{
    const bool is_harmless = t->is_materialized && level < pfs_table_first_blocking(t);

    return pfs_lock_level_blocks(is_harmless ? PFS_LEVEL_NONE : level);
}

void pfs_effect_note(struct pfs_effect *e, enum pfs_effect_part part)
{
    for (unsigned i = 0; i < e->n_parts; i++)
        if (e->parts[i] == part)
            return;
    assert(e->n_parts < PFS_EFFECT_PARTS);
    e->parts[e->n_parts++] = part;
}

const struct pfs_effect *pfs_effect_on(const struct pfs_statement_facts *s,
                                       const struct pfs_table_facts *table)
{
    static const struct pfs_effect none;

    for (const struct pfs_effect *e = s->effects; e; e = e->next)
        if (e->table == table)
            return e;
    return &none;
}

void pfs_rehearsal_facts_release(struct pfs_rehearsal_facts *facts)
{
    pfs_name_map_release(&facts->intentions.dropped_names);
    pfs_memory_pool_release(&facts->pool);
    *facts = (struct pfs_rehearsal_facts){0};
}

const char *pfs_transaction_outcome_name(enum pfs_transaction_outcome outcome)
{
    static const char *const names[] = {[PFS_TRANSACTION_COMMITTED] = "committed",
                                        [PFS_TRANSACTION_ROLLED_BACK] = "rolled back",
                                        [PFS_TRANSACTION_PREPARED] = "prepared",
                                        [PFS_TRANSACTION_UNFINISHED] = "unfinished"};

    return names[outcome];
}

const char *pfs_storage_change_name(enum pfs_storage_change change)
{
    static const char *const names[] = {[PFS_STORAGE_REWRITTEN] = "rewritten",
                                        [PFS_STORAGE_TRUNCATED] = "truncated",
                                        [PFS_STORAGE_DROPPED] = "dropped"};

    assert(change != PFS_STORAGE_KEPT);
    return names[change];
}

const char *pfs_effect_counter_name(enum pfs_effect_part counter)
{
    static const char *const names[] = {
        [PFS_EFFECT_SCANS] = "scans",           [PFS_EFFECT_ROWS_SCANNED] = "rows_scanned",
        [PFS_EFFECT_INDEX_ROWS] = "index_rows", [PFS_EFFECT_INSERTED] = "inserted",
        [PFS_EFFECT_UPDATED] = "updated",       [PFS_EFFECT_DELETED] = "deleted"};

    assert(counter < PFS_EFFECT_COUNTERS);
    return names[counter];
}
