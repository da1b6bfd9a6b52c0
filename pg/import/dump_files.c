/* Lists the files of an import in the order in which they are loaded. A directory stands for its
 * scripts only if each name begins with a number of its own: otherwise the data might come before
 * the schema, and a script that drops everything after both. */
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/array.h"
#include "pg/import/dump.h"

#define NAMED_MAX 8 /* the most files that an error message lists */

static int is_script(const struct dirent *entry)
{
    return *entry->d_name != '.' && pfs_dump_has_name_of_dump(entry->d_name);
}

static void free_entries(struct dirent **entries, int n)
{
    for (int i = 0; i < n; i++)
        free(entries[i]);
    free(entries);
}

/* A data directory may have a dump lying around. */
static bool has_scripts(const char *path)
{
    struct dirent **entries = NULL;
    const int n = scandir(path, &entries, is_script, NULL);

    free_entries(entries, n);
    return n > 0 && !pfs_exists(path, "PG_VERSION") && !pfs_exists(path, "toc.dat");
}

bool pfs_dump_is_at(const char *path)
{
    struct stat st;

    if (strcmp(path, "-") == 0)
        return true;
    return stat(path, &st) == 0 &&
           (!S_ISDIR(st.st_mode) || pfs_exists(path, "toc.dat") || has_scripts(path));
}

/* path: NULL for the server of im->conn. */
static int add_source(struct pfs_dump *d, const char *path)
{
    const int err = pfs_array_grow(&d->sources, d->n_sources, 1, sizeof(*d->sources));

    if (!err)
        d->sources[d->n_sources++] = (struct pfs_dump_source){
            .path = pfs_path("%s", path ? path : ""), .fd = -1, .cwd_fd = -1, .dir_fd = -1};
    return err;
}

static int refuse_unordered(const char *dir, struct dirent **entries, int n)
{
    struct pfs_path list = {""};

    for (int i = 0; i < n && i < NAMED_MAX; i++)
        list = pfs_path("%s %s", list.s, pfs_shell_word(entries[i]->d_name).s);
    return pfs_fail(PFS_EINVAL,
                    "%s has several scripts, and their names give no order:%s%s. Name those to "
                    "load one by one, the schema first",
                    dir, list.s, n > NAMED_MAX ? " ..." : "");
}

/* The entries are sorted. Equal numbers, as in 1.up.sql and 1.down.sql, state no order. */
static bool has_own_number(struct dirent **entries, int i)
{
    const char *name = entries[i]->d_name;

    if (!isdigit((unsigned char)*name))
        return false;
    return i == 0 || strtoull(name, NULL, 10) > strtoull(entries[i - 1]->d_name, NULL, 10);
}

static int add_scripts(struct pfs_dump *d, const char *dir)
{
    struct dirent **entries = NULL;
    const int n = scandir(dir, &entries, is_script, versionsort);
    int err = n > 0 ? 0 : pfs_fail_errno(n < 0 ? errno : ENOENT, "the scripts in %s", dir);

    for (int i = 0; !err && i < n; i++)
        if (n > 1 && !has_own_number(entries, i))
            err = refuse_unordered(dir, entries, n);
        else
            err = add_source(d, pfs_path("%s/%s", dir, entries[i]->d_name).s);
    free_entries(entries, n);
    return err;
}

static int add_path(struct pfs_dump *d, const char *path)
{
    if (strcmp(path, "-") != 0 && has_scripts(path))
        return add_scripts(d, path);
    return add_source(d, path);
}

int pfs_dump_list_sources(struct pfs_dump *d)
{
    const struct pfs_pg_import *im = d->im;
    int err = im->backup ? add_path(d, im->backup) : add_source(d, NULL);

    for (unsigned i = 0; !err && i < im->n_more_dumps; i++)
        err = add_path(d, im->more_dumps[i]);
    return err;
}
