#include "pg/config/config_source.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/postgres/wal/pg_segments.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"

#define FILE_BYTES_MAX ((size_t)64 << 20)

int pfs_pg_config_setting(const struct pfs_pg_config_source *from, const char *name,
                          struct pfs_path *out)
{
    return from->conn
               ? pfs_pg_sql(from->conn, "select current_setting($1)", name, out->s, sizeof(out->s))
               : pfs_pg_cluster_setting(from->cluster, name, out->s, sizeof(out->s));
}

/* --- through a server ------------------------------------------------------------------------- */

static int ask(struct pfs_pg_session *conn, const char *sql, const char *path)
{
    const int err = pfs_pg_sql(conn, sql, path, NULL, 0);
    const char *state = pfs_pg_sql_state(conn);

    if (!err)
        return 0;
    return pfs_context(strcmp(state, "58P01") == 0   ? PFS_ENOENT
                       : strcmp(state, "42501") == 0 ? PFS_EACCES
                                                     : err,
                       "reading the original's %s", path);
}

/* The file needn't be in the database's encoding. */
static int read_there(struct pfs_pg_session *conn, const char *path, struct pfs_buf *text)
{
    int err = ask(conn, "select encode(pg_read_binary_file($1), 'hex')", path);

    for (const char *at = pfs_pg_sql_value(conn, 0, 0); !err && at[0] && at[1]; at += 2) {
        const unsigned char byte = (unsigned char)strtoul((char[]){at[0], at[1], '\0'}, NULL, 16);

        err = pfs_buf_add(text, &byte, 1);
    }
    return err;
}

static int list_there(struct pfs_pg_session *conn, const char *dir, struct pfs_buf *names)
{
    int err = ask(conn,
                  "select name from pg_ls_dir($1) name where case when name ~ '^[^.].*[.]conf$' "
                  "then not (pg_stat_file($1 || '/' || name)).isdir end "
                  "order by name collate \"C\"",
                  dir);

    for (int i = 0; !err && i < pfs_pg_sql_rows(conn); i++)
        err = pfs_buf_add(names, pfs_pg_sql_value(conn, i, 0),
                          strlen(pfs_pg_sql_value(conn, i, 0)) + 1);
    return err;
}

/* --- on this machine -------------------------------------------------------------------------- */

static int read_here(const char *path, struct pfs_buf *text)
{
    char part[4096];
    size_t len;
    FILE *f;
    int err;

    if (strcmp(path, "/dev/null") == 0)
        return 0;
    err = *path == '/' ? pfs_pg_file_open("", path + 1, &f) : pfs_pg_file_open(".", path, &f);
    if (err)
        return err;
    while (!err && (len = fread(part, 1, sizeof(part), f)) > 0)
        err = pfs_buf_add(text, part, len);
    if (!err && ferror(f))
        err = pfs_fail_errno(errno, "%s", path);
    fclose(f);
    return err;
}

static int is_included(const struct dirent *entry)
{
    const char *dot = strrchr(entry->d_name, '.');

    return entry->d_name[0] != '.' && dot && strcmp(dot, ".conf") == 0;
}

/* In the order of the names' bytes, since no locale is set. */
static int list_here(const char *dir, struct pfs_buf *names)
{
    struct dirent **all;
    const int n = scandir(dir, &all, is_included, alphasort);
    struct stat st;
    int err = 0;

    if (n < 0)
        return pfs_fail_errno(errno, "%s", dir);
    for (int i = 0; i < n; i++) {
        const char *name = all[i]->d_name;

        if (!err && (stat(pfs_path("%s/%s", dir, name).s, &st) != 0 || !S_ISDIR(st.st_mode)))
            err = pfs_buf_add(names, name, strlen(name) + 1);
        free(all[i]);
    }
    free(all);
    return err;
}

/* --- either way ------------------------------------------------------------------------------- */

int pfs_pg_config_read(const struct pfs_pg_config_source *from, const char *path,
                       struct pfs_buf *text)
{
    int err;

    pfs_buf_init(text, FILE_BYTES_MAX);
    pfs_pg_owner_begin(from->cluster);
    err = *from->cluster->data ? read_here(path, text) : read_there(from->conn, path, text);
    pfs_pg_owner_end();
    if (!err && (err = pfs_buf_add(text, "", 1)) == 0)
        text->len--;
    return err;
}

int pfs_pg_config_list(const struct pfs_pg_config_source *from, const char *dir,
                       struct pfs_buf *names)
{
    int err;

    pfs_buf_init(names, FILE_BYTES_MAX);
    pfs_pg_owner_begin(from->cluster);
    err = *from->cluster->data ? list_here(dir, names) : list_there(from->conn, dir, names);
    pfs_pg_owner_end();
    return err;
}
