#include "pg/files/pg_names.h"

int pfs_pg_names_create(struct pfs_pg_wal_history *w, pfs_lsn state, struct pfs_pg_names **out)
{
    (void)w, (void)state;
    *out = NULL;
    return pfs_fail(PFS_ENOTSUP, "the catalogs can't be read");
}

void pfs_pg_names_destroy(struct pfs_pg_names *names)
{
    (void)names;
}

pfs_lsn pfs_pg_names_position(const struct pfs_pg_names *names)
{
    (void)names;
    return 0;
}

int pfs_pg_names_apply(struct pfs_pg_names *names, const struct pfs_pg_record *record)
{
    (void)names, (void)record;
    return 0;
}

bool pfs_pg_names_ddl(const struct pfs_pg_names *names, size_t i, struct pfs_pg_ddl *out)
{
    (void)names, (void)i, (void)out;
    return false;
}

bool pfs_pg_names_find(const struct pfs_pg_names *names, uint32_t tablespace, uint32_t database,
                       uint32_t file_number, struct pfs_pg_relation *out)
{
    (void)names, (void)tablespace, (void)file_number;
    *out = (struct pfs_pg_relation){.database_oid = database};
    return false;
}
