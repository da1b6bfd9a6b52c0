/* Fits a cluster that a dump has just been loaded into to a developer's application. */
#ifndef PFS_PG_DEV_DEV_SETUP_H
#define PFS_PG_DEV_DEV_SETUP_H

#include "pg/import/import.h"

/* A query for the role that owns most tables of the session's database, or else that database. */
extern const char pfs_dev_main_role_sql[];

struct pfs_dev_setup {
    const char *database, *role; /* what the user has asked for; or NULL */
    bool superuser;
    struct pfs_path found; /* result: the database that the URL is to name */
};

/* For im->adjust, with a struct pfs_dev_setup in im->adjust_ctx.
 *
 * 1. The dump's database gets the name that was asked for, unless there are several.
 * 2. A role that the dump lacks is created, with the privileges of the tables' owner.
 * 3. template1 gets the extensions that only a superuser may create, so that a test database has
 *    them. */
int pfs_dev_set_up(const struct pfs_pg_import *im, bool is_loaded) PFS_MUST_USE;

#endif
