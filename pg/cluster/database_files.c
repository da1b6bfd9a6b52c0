#include "pg/cluster/database_files.h"

#include <fcntl.h>
#include <glob.h>
#include <string.h>
#include <sys/stat.h>

#include "pg/cluster/owner.h"

/* A catalog's file has its oid as its name, until VACUUM FULL gives it another file. The first one
 * is then empty, and is gone after the next checkpoint. */
#define EXTENSIONS_FILE "3079" /* pg_extension */
#define WRAPPERS_FILE   "2328" /* pg_foreign_data_wrapper */

static struct pfs_path as_pattern(const char *path)
{
    struct pfs_path pattern = {""};
    size_t len = 0;

    for (; *path && len + 2 < sizeof(pattern.s); path++) {
        if (strchr("*?[{},\\", *path))
            pattern.s[len++] = '\\';
        pattern.s[len++] = *path;
    }
    return pattern;
}

/* Only the directory with a database's catalogs has a PG_VERSION. */
bool pfs_pg_any_database(const struct pfs_pg_cluster *c, pfs_pg_database_test *test)
{
    const struct pfs_path data = as_pattern(c->data);
    glob_t found;
    bool any;

    pfs_pg_owner_begin(c);
    any = glob(pfs_path("%s/{base,pg_tblspc/*/PG_%s_*}/[0-9]*/PG_VERSION", data.s, c->version).s,
               GLOB_BRACE | GLOB_NOSORT, NULL, &found) != 0;
    pfs_pg_owner_end();
    for (size_t i = 0; !any && i < found.gl_pathc; i++) {
        *strrchr(found.gl_pathv[i], '/') = '\0';
        any = test(c, found.gl_pathv[i]);
    }
    globfree(&found);
    return any;
}

bool pfs_pg_database_may_have_extension(const struct pfs_pg_cluster *c, const char *dir,
                                        const char *name)
{
    char pages[65536];
    size_t len = 0;
    FILE *f;

    pfs_pg_owner_begin(c);
    if (pfs_pg_read_as_owner(dir, EXTENSIONS_FILE, &f) == 0) {
        len = fread(pages, 1, sizeof(pages), f);
        len = feof(f) ? len : 0;
        fclose(f);
    }
    pfs_pg_owner_end();
    return len == 0 || memmem(pages, len, name, strlen(name) + 1);
}

/* Postgres extends a table's file before it logs a row there, so an empty file means no rows. Every
 * database has an extension, so an empty file of that catalog shows a recent VACUUM FULL. */
bool pfs_pg_database_may_have_wrapper(const struct pfs_pg_cluster *c, const char *dir)
{
    struct stat wrappers, extensions;
    bool has_none;

    pfs_pg_owner_begin(c);
    has_none =
        stat(pfs_path("%s/" WRAPPERS_FILE, dir).s, &wrappers) == 0 && wrappers.st_size == 0 &&
        (stat(pfs_path("%s/" EXTENSIONS_FILE, dir).s, &extensions) != 0 || extensions.st_size > 0);
    pfs_pg_owner_end();
    return !has_none;
}
