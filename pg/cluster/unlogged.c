#include "pg/cluster/unlogged.h"

#include <dirent.h>
#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/path.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"

#define ASIDE PFS_PG_UNLOGGED_DIR /* each file's name is its path, with ':' for '/' */

/* --- finding them ----------------------------------------------------------------------------- */

static struct pfs_path as_pattern(const char *path)
{
    struct pfs_path pattern;
    size_t len = 0;

    for (; *path && len < sizeof(pattern.s) - 2; path++) {
        if (strchr("\\*?[", *path))
            pattern.s[len++] = '\\';
        pattern.s[len++] = *path;
    }
    pattern.s[len] = '\0';
    return pattern;
}

static int stop_at_error(const char *path, int errnum)
{
    (void)path;
    return errnum != ENOENT && errnum != ENOTDIR;
}

/* Find what matches a pattern below a directory. Free *found in any case. */
static int find_all(const char *dir, const char *pattern, glob_t *found)
{
    const int result =
        glob(pfs_path("%s/%s", as_pattern(dir).s, pattern).s, GLOB_NOSORT, stop_at_error, found);

    return result == 0 || result == GLOB_NOMATCH
               ? 0
               : pfs_fail(PFS_EIO, "can't look for unlogged tables in %s", dir);
}

/* A relation with a fork `_init` is unlogged. Its other forks are in files of 1 GB each. */
static int each_fork(const char *dir, const char *init, pfs_pg_unlogged_cb *cb, void *ctx)
{
    static const char *const forks[] = {"", "_fsm", "_vm"};
    const int len = (int)(strlen(init) - strlen("_init"));
    bool found;
    int err = 0;

    for (unsigned i = 0; i < 3; i++)
        for (unsigned n = 0; !err; n++) {
            const struct pfs_path name = n ? pfs_path("%.*s%s.%u", len, init, forks[i], n)
                                           : pfs_path("%.*s%s", len, init, forks[i]);

            if ((err = pfs_check_exists(dir, name.s, &found)) || !found)
                break;
            err = cb(ctx, dir, name.s);
        }
    return err;
}

int pfs_pg_unlogged_each(const char *dir, pfs_pg_unlogged_cb *cb, void *ctx)
{
    glob_t found = {0};
    int err = find_all(dir, "[0-9]*/[0-9]*_init", &found);

    for (size_t i = 0; i < found.gl_pathc && !err; i++)
        err = each_fork(dir, found.gl_pathv[i] + strlen(dir) + 1, cb, ctx);
    globfree(&found);
    return err;
}

/* Clusters of other versions may share a tablespace's directory. */
int pfs_pg_unlogged_each_dir(const struct pfs_pg_cluster *c, pfs_pg_unlogged_cb *cb, void *ctx)
{
    glob_t found = {0};
    int err;

    pfs_pg_owner_begin(c);
    err = find_all(c->data, pfs_path("pg_tblspc/[0-9]*/PG_%s_*", c->version).s, &found);
    pfs_pg_owner_end();
    for (size_t i = 0; i < found.gl_pathc && !err; i++)
        err = cb(ctx, c->data, found.gl_pathv[i] + strlen(c->data) + 1);
    globfree(&found);
    return err ? err : cb(ctx, c->data, "base");
}

/* The files of a database are adjacent. One that has several tablespaces is listed for each. */
static int add_databases_in(void *ctx, const char *data, const char *name)
{
    const struct pfs_path dir = pfs_path("%s/%s", data, name);
    struct pfs_path *oids = ctx;
    unsigned long last = 0;
    glob_t found = {0};
    int err = find_all(dir.s, "[0-9]*/[0-9]*_init", &found);

    for (size_t i = 0; i < found.gl_pathc && !err; i++) {
        const unsigned long oid = strtoul(found.gl_pathv[i] + strlen(dir.s) + 1, NULL, 10);

        if (strlen(oids->s) + sizeof(",4294967295") > sizeof(oids->s))
            err = pfs_fail(PFS_ERANGE, "too many databases have unlogged tables");
        else if (oid != last)
            *oids = pfs_path("%s%s%lu", oids->s, *oids->s ? "," : "", oid);
        last = oid;
    }
    globfree(&found);
    return err;
}

int pfs_pg_unlogged_databases(const struct pfs_pg_cluster *c, struct pfs_path *oids)
{
    int err;

    *oids->s = '\0';
    pfs_pg_owner_begin(c);
    err = pfs_pg_unlogged_each_dir(c, add_databases_in, oids);
    pfs_pg_owner_end();
    if (err)
        *oids->s = '\0';
    return err;
}

bool pfs_pg_unlogged_may_exist(const struct pfs_pg_cluster *c)
{
    struct pfs_path oids;

    return pfs_pg_unlogged_databases(c, &oids) || *oids.s;
}

/* --- keeping them through a recovery ---------------------------------------------------------- */

struct aside {
    const struct pfs_pg_cluster *c;
    unsigned n;
};

static struct pfs_path with_instead(const char *text, char old, char new)
{
    struct pfs_path result = pfs_path("%s", text);

    for (char *at = result.s; (at = strchr(at, old));)
        *at = new;
    return result;
}

static int link_file(void *ctx, const char *dir, const char *name)
{
    struct aside *a = ctx;
    const struct pfs_path path = pfs_path("%s/%s", dir, name);
    const struct pfs_path aside = pfs_path("%s/" ASIDE, a->c->data);
    const struct pfs_path flat = with_instead(path.s + strlen(a->c->data) + 1, '/', ':');

    if (a->n++ == 0 && mkdir(aside.s, 0700) != 0)
        return pfs_fail_errno(errno, "%s", aside.s);
    return link(path.s, pfs_path("%s/%s", aside.s, flat.s).s) ? pfs_fail_errno(errno, "%s", path.s)
                                                              : 0;
}

static int link_files_in(void *ctx, const char *data, const char *name)
{
    return pfs_pg_unlogged_each(pfs_path("%s/%s", data, name).s, link_file, ctx);
}

int pfs_pg_unlogged_set_aside(const struct pfs_pg_cluster *c, unsigned *n)
{
    struct aside a = {.c = c};
    int err;

    pfs_pg_owner_begin(c);
    err = pfs_pg_unlogged_each_dir(c, link_files_in, &a);
    pfs_pg_owner_end();
    *n = a.n;
    return err;
}

static int is_file(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

static int empty_aside(const struct pfs_pg_cluster *c, bool put_back)
{
    const struct pfs_path aside = pfs_path("%s/" ASIDE, c->data);
    struct dirent **all = NULL;
    int n, err;

    pfs_pg_owner_begin(c);
    n = scandir(aside.s, &all, is_file, NULL);
    err = n < 0 && (put_back || errno != ENOENT) ? pfs_fail_errno(errno, "%s", aside.s) : 0;
    for (int i = 0; i < n; i++) {
        const struct pfs_path from = pfs_path("%s/%s", aside.s, all[i]->d_name);
        const struct pfs_path to =
            pfs_path("%s/%s", c->data, with_instead(all[i]->d_name, ':', '/').s);

        if (!err && (put_back ? rename(from.s, to.s) : unlink(from.s)) != 0)
            err = pfs_fail_errno(errno, "%s", from.s);
        free(all[i]);
    }
    if (!err && n >= 0)
        (void)rmdir(aside.s);
    pfs_pg_owner_end();
    free(all);
    return err;
}

int pfs_pg_unlogged_put_back(const struct pfs_pg_cluster *c)
{
    return empty_aside(c, true);
}

int pfs_pg_unlogged_discard(const struct pfs_pg_cluster *c)
{
    return empty_aside(c, false);
}

/* --- rows ------------------------------------------------------------------------------------- */

/* An empty table or index is as large as its init fork. */
bool pfs_pg_unlogged_has_rows(const char *data, const char *name)
{
    const struct pfs_path path = pfs_path("%s/%s", data, name);
    struct stat file, init;

    return stat(path.s, &file) == 0 && stat(pfs_path("%s_init", path.s).s, &init) == 0 &&
           file.st_size > init.st_size;
}

struct rows_search {
    const char *data, *below; /* below: the directory that is being searched, relative to data */
    pfs_pg_unlogged_cb *cb;
    void *ctx;
};

static int search_file(void *ctx, const char *dir, const char *name)
{
    const struct rows_search *s = ctx;

    if (!pfs_pg_unlogged_has_rows(dir, name))
        return 0;
    return s->cb(s->ctx, s->data, pfs_path("%s/%s", s->below, name).s);
}

static int search_dir(void *ctx, const char *data, const char *name)
{
    struct rows_search *s = ctx;

    s->below = name;
    return pfs_pg_unlogged_each(pfs_path("%s/%s", data, name).s, search_file, s);
}

int pfs_pg_unlogged_each_with_rows(const struct pfs_pg_cluster *c, pfs_pg_unlogged_cb *cb,
                                   void *ctx)
{
    struct rows_search s = {.data = c->data, .cb = cb, .ctx = ctx};

    pfs_pg_owner_begin(c);
    const int result = pfs_pg_unlogged_each_dir(c, search_dir, &s);

    pfs_pg_owner_end();
    return result;
}
