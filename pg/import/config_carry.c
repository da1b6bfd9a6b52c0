#include "pg/import/config_carry.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/config/config_text.h"

#define AUTO_CONF "postgresql.auto.conf"

/* --- certificates and keys -------------------------------------------------------------------- */

/* Call cb for each file that a server with this configuration would load. */
static int each_ssl_file(const struct pfs_pg_cluster *c,
                         int (*cb)(const void *ctx, const char *name), const void *ctx)
{
    static const char *const settings[] = {"ssl_cert_file", "ssl_key_file",       "ssl_ca_file",
                                           "ssl_crl_file",  "ssl_dh_params_file", NULL};
    struct pfs_path value;
    int err = pfs_pg_cluster_setting(c, "ssl", value.s, sizeof(value.s));

    if (err || strcmp(value.s, "on") != 0)
        return err;
    for (const char *const *name = settings; *name && !err; name++) {
        err = pfs_pg_cluster_setting(c, *name, value.s, sizeof(value.s));
        if (!err && *value.s && (err = cb(ctx, value.s)))
            pfs_context(err, "%s", *name);
    }
    return err;
}

static int check_readable(const void *cluster, const char *name)
{
    const struct pfs_pg_cluster *c = cluster;
    const struct pfs_path path =
        *name == '/' ? pfs_path("%s", name) : pfs_path("%s/%s", c->data, name);
    int err = 0;

    pfs_pg_owner_begin(c);
    if (faccessat(AT_FDCWD, path.s, R_OK, AT_EACCESS) != 0)
        err =
            pfs_fail_errno(errno, "a server on the copy needs %s, for the user %s", name, c->user);
    pfs_pg_owner_end();
    return err;
}

int pfs_pg_config_check_ssl(const struct pfs_pg_cluster *c)
{
    return each_ssl_file(c, check_readable, c);
}

/* A base backup leaves out links, and the file may have been renewed since. */
static int copy_ssl_file(const void *ctx, const char *name)
{
    const struct pfs_pg_config_copy *how = ctx;
    struct pfs_buf text;
    int err;

    if (*name == '/' || strstr(name, ".."))
        return 0;
    for (const char *slash = name; (slash = strchr(slash + 1, '/'));)
        pfs_pg_config_make_dir(how->to, pfs_path("%.*s", (int)(slash - name), name).s);
    err = pfs_pg_config_read(how->from, pfs_path("%s/%s", how->from_data, name).s, &text);
    if (!err && strlen((char *)text.data) == text.len) /* otherwise it is no text */
        err = pfs_pg_replace_as_owner(how->to, name, (char *)text.data);
    pfs_buf_release(&text);
    return err == PFS_ENOENT ? 0 : err;
}

/* --- the files -------------------------------------------------------------------------------- */

static bool is_missing(const char *path)
{
    return access(path, F_OK) != 0 && errno == ENOENT;
}

/* Postgres starts without pg_ident.conf, and a cluster that is only looked at needs no rules. */
static int copy_main_files(struct pfs_pg_config_copy how)
{
    static const char *const files[][2] = {{"config_file", "postgresql.conf"},
                                           {"hba_file", "pg_hba.conf"},
                                           {"ident_file", "pg_ident.conf"}};
    const bool is_here = *how.from->cluster->data;
    struct pfs_path path;
    int err = 0;

    for (unsigned i = 0; i < 3 && !err; i++) {
        how.syntax = i == 0 ? PFS_PG_SETTINGS_FILE : PFS_PG_RULES_FILE;
        how.more = i == 2 ? "" : NULL;
        if (how.from->cluster == how.to)
            path = pfs_path("%s/%s", how.to->data, files[i][1]);
        else
            err = pfs_pg_config_setting(how.from, files[i][0], &path);
        /* `postgres -D DIR` looks for all three in DIR, which needn't be the data directory. */
        if (!err && is_here && is_missing(path.s) &&
            strcmp(path.s, pfs_path("%s/%s", how.from->cluster->data, files[i][1]).s) == 0)
            path = pfs_pg_config_beside(how.from->cluster->config, files[i][1]);
        if (!err && (!is_here || !is_missing(path.s)))
            err = pfs_pg_config_copy(&how, path.s, files[i][1]);
        else if (!err && i == 1 && how.from->warns)
            pfs_notice("warning: there is no %s, so the copy has no pg_hba.conf", path.s);
    }
    return err;
}

static int copy_auto_conf(struct pfs_pg_config_copy how)
{
    how.syntax = PFS_PG_SETTINGS_FILE;
    how.more = how.from->overrides ? how.from->overrides : "";
    return pfs_pg_config_copy(&how, pfs_path("%s/" AUTO_CONF, how.from_data).s, AUTO_CONF);
}

/* What is included by an absolute path may name the original's files. */
static int check_config(const struct pfs_pg_cluster *copy)
{
    char data[PATH_MAX];

    if (pfs_pg_cluster_setting(copy, "data_directory", data, sizeof(data)))
        return pfs_context(PFS_EINVAL, "Postgres can't read the copy's configuration");
    if (strcmp(data, copy->data) != 0)
        return pfs_fail(PFS_EINVAL,
                        "an included file sets data_directory, which would lead the copy to %s: "
                        "move that setting to postgresql.conf",
                        data);
    return 0;
}

static int find_data(const struct pfs_pg_config_source *from, struct pfs_path *data)
{
    *data = pfs_path("%s", from->cluster->data);
    return from->conn ? pfs_pg_config_setting(from, "data_directory", data) : 0;
}

int pfs_pg_config_carry(const struct pfs_pg_config_source *from, const struct pfs_pg_cluster *to)
{
    struct pfs_path data;
    const struct pfs_pg_config_copy how = {.from = from, .from_data = data.s, .to = to};
    int err;

    if ((err = find_data(from, &data)) || (err = copy_main_files(how)) ||
        (err = copy_auto_conf(how)) || (err = check_config(to)))
        return err;
    return each_ssl_file(to, copy_ssl_file, &how);
}

int pfs_pg_config_carry_own(const struct pfs_pg_config_source *from,
                            const struct pfs_pg_cluster *to)
{
    struct pfs_path data;
    const struct pfs_pg_config_copy how = {.from = from, .from_data = data.s, .to = to};
    int err;

    if ((err = find_data(from, &data)) || (err = copy_auto_conf(how)))
        return err;
    return each_ssl_file(from->cluster, copy_ssl_file, &how);
}
