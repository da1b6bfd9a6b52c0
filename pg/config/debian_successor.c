#include "pg/config/debian_successor.h"

#include <glob.h>
#include <stdlib.h>
#include <string.h>

#include "fs/node/mountpoint.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/postmaster_files.h"
#include "pg/config/config_values.h"

struct debian_cluster {
    char version[16], name[NAME_MAX + 1];
    struct pfs_path data;
    unsigned port;
    bool starts_at_boot;
};

/* The file has comments and one word. Without it, a cluster starts. */
static bool starts_at_boot(const char *dir)
{
    char line[256], word[16] = "auto";
    FILE *f;

    if (pfs_pg_read_as_owner(dir, "start.conf", &f))
        return true;
    while (fgets(line, sizeof(line), f) && sscanf(line, " %15[a-z]", word) != 1)
        continue;
    fclose(f);
    return strcmp(word, "auto") == 0;
}

/* dir is ROOT/VERSION/NAME. It stands in for the data directory, which may be on the mount. */
static bool read_cluster(const char *root, const char *dir, struct debian_cluster *out)
{
    struct pfs_pg_cluster c = {0};
    struct stat st;
    json_t *values;

    if (sscanf(dir + strlen(root), "/%15[^/]/%255s", out->version, out->name) != 2)
        return false;
    snprintf(c.data, sizeof(c.data), "%s", dir);
    snprintf(c.config, sizeof(c.config), "%s/postgresql.conf", dir);
    if (stat(dir, &st) != 0 || pfs_pg_owner_look_up(&st, &c) ||
        pfs_pg_values_read(&c, NULL, &values))
        return false;
    out->data = pfs_path("%s", pfs_pg_value(values, "data_directory", ""));
    out->port = (unsigned)atoi(pfs_pg_value(values, "port", "5432"));
    out->starts_at_boot = starts_at_boot(dir);
    json_decref(values);
    return true;
}

static bool is_below(const char *path, const char *dir)
{
    const size_t len = strlen(dir);

    return strncmp(path, dir, len) == 0 && (path[len] == '/' || !path[len]);
}

/* Its data directory without links, or "" if it is gone. A path on the mount is taken as it is. */
static struct pfs_path real_data(const struct pfs_mount_facts *m, const struct debian_cluster *c)
{
    struct pfs_path real = c->data;

    if (!is_below(c->data.s, m->mountpoint.s) && !realpath(c->data.s, real.s))
        real.s[0] = '\0';
    return real;
}

static bool is_outside(const struct pfs_mount_facts *m, const struct debian_cluster *c)
{
    const struct pfs_path data = real_data(m, c);

    return *data.s && !is_below(data.s, m->mountpoint.s);
}

/* The cluster that production was imported from has its port, too, but stays stopped. */
static bool is_in_service(const struct debian_cluster *c)
{
    struct pfs_pg_server server;

    if (c->starts_at_boot)
        return true;
    pfs_pg_server_inspect(c->data.s, &server);
    return server.pid != 0;
}

static bool is_on_default_branch(const struct pfs_mount_facts *m, const struct debian_cluster *c)
{
    const struct pfs_path data = real_data(m, c);
    const struct pfs_path others = pfs_path("%s/" PFS_HIDDEN_NAME, m->default_root.s);

    return is_below(data.s, m->default_root.s) && !is_below(data.s, others.s);
}

/* Installing a new version may also create a cluster of the same name, but leaves the old one's
 * start.conf alone. */
static bool is_upgrade_of(const struct debian_cluster *c, const struct debian_cluster *old)
{
    return strcmp(c->name, old->name) == 0 && atoi(c->version) > atoi(old->version) &&
           !old->starts_at_boot;
}

static struct pfs_path choose(const struct pfs_mount_facts *m, unsigned port,
                              const struct debian_cluster *all, size_t n)
{
    for (const struct debian_cluster *c = all; c < all + n; c++) {
        bool succeeds = port && c->port == port;

        for (const struct debian_cluster *old = all; old < all + n; old++)
            succeeds |= is_upgrade_of(c, old) && is_on_default_branch(m, old);
        if (succeeds && is_outside(m, c) && is_in_service(c))
            return pfs_path("%s/%s in %s", c->version, c->name, c->data.s);
    }
    return (struct pfs_path){""};
}

struct pfs_path pfs_pg_debian_successor(const struct pfs_mount_facts *m, unsigned port)
{
    const char *given = getenv("PG_CLUSTER_CONF_ROOT");
    const char *root = given && *given ? given : "/etc/postgresql";
    struct pfs_path found = {""};
    struct debian_cluster *all;
    glob_t dirs;
    size_t n = 0;

    if (glob(pfs_path("%s/[0-9]*/*", root).s, 0, NULL, &dirs) != 0)
        return found;
    all = calloc(dirs.gl_pathc, sizeof(*all));
    for (size_t i = 0; all && i < dirs.gl_pathc; i++)
        n += read_cluster(root, dirs.gl_pathv[i], &all[n]);
    if (n > 0)
        found = choose(m, port, all, n);
    free(all);
    globfree(&dirs);
    return found;
}
