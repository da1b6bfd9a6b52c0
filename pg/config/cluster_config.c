#include "pg/config/cluster_config.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"
#include "fs/tree/tree.h"
#include "pg/cluster/owner.h"
#include "pg/config/plain_settings.h"

#define DEBIAN_CONFIG "/etc/postgresql"

/* --- settings --------------------------------------------------------------------------------- */

static int ask_setting(const struct pfs_pg_cluster *c, const char *name, char *value, size_t size)
{
    char config[sizeof(c->config) + 16];
    int err;

    snprintf(config, sizeof(config), "config_file=%s", c->config);
    err = pfs_pg_cluster_ask(c, value, size, "postgres", "-D", c->data, "-c", config, "-C", name,
                             NULL);
    return err ? pfs_context(err, "reading %s from %s", name, c->config) : 0;
}

/* A start needs the same one several times. */
static int ask_built_in(const struct pfs_pg_cluster *c, const char *name, struct pfs_path *out)
{
    static _Thread_local char known_key[256], known[256];
    const struct pfs_path key = pfs_path("%s/%s", c->bindir, name);
    int err = 0;

    if (strcmp(key.s, known_key) == 0) {
        *out = pfs_path("%s", known);
    } else if (!(err = ask_setting(c, name, out->s, sizeof(out->s))) &&
               strlen(key.s) < sizeof(known_key) && strlen(out->s) < sizeof(known)) {
        strcpy(known_key, key.s);
        strcpy(known, out->s);
    }
    return err;
}

int pfs_pg_cluster_setting(const struct pfs_pg_cluster *c, const char *name, char *value,
                           size_t size)
{
    struct pfs_path text;
    const enum pfs_pg_plain plain = pfs_pg_plain_setting(c, name, &text);
    const int err = plain == PFS_PG_PLAIN_BUILT_IN ? ask_built_in(c, name, &text) : 0;

    if (!err && (plain == PFS_PG_PLAIN_UNKNOWN || strlen(text.s) >= size))
        return ask_setting(c, name, value, size);
    strcpy(value, text.s);
    return err;
}

/* --- its configuration ------------------------------------------------------------------------ */

/* Is it this data directory, or the one at the same place in another branch? Or an error. */
enum { OTHER, SAME_PLACE, SAME };

static int compare(const struct pfs_pg_cluster *c, const char *configured, bool is_retired)
{
    struct pfs_pg_control ours, theirs;
    struct stat data, st;
    int err;

    if (*configured != '/' || stat(configured, &st) != 0 || stat(c->data, &data) != 0 ||
        st.st_dev != data.st_dev || pfs_st_ino_inode(st.st_ino) != pfs_st_ino_inode(data.st_ino))
        return OTHER;
    if (is_retired) /* that directory has the upgraded cluster by now */
        return SAME_PLACE;
    if (st.st_ino == data.st_ino)
        return SAME;
    if (!pfs_exists(configured, "global/pg_control"))
        return OTHER;
    if ((err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &ours)) ||
        (err = pfs_pg_cluster_control_of(c, configured, PFS_PG_CONTROL_HEAD, &theirs)))
        return err;
    return ours.system_id == theirs.system_id ? SAME_PLACE : OTHER;
}

/* The same for the cluster that is configured in dir. Those of other users may be unreadable. */
static int compare_configured(const struct pfs_pg_cluster *c, const char *dir, const char *file)
{
    const struct pfs_path config = pfs_path("%s/%s", dir, file);
    char data[PATH_MAX];
    struct stat st;
    int err;

    if (stat(config.s, &st) != 0)
        return OTHER;
    err = pfs_pg_cluster_ask(c, data, sizeof(data), "postgres", "-D", dir, "-c",
                             pfs_path("config_file=%s", config.s).s, "-C", "data_directory", NULL);
    if (!err)
        return compare(c, data, strcmp(file, PFS_PG_RETIRED_CONFIG) == 0);
    return st.st_uid != c->uid
               ? OTHER
               : pfs_context(err, "can't tell whether %s belongs to this cluster", dir);
}

/* Find the configuration in Debian's VERSION/NAME, where data_directory says which cluster it
 * belongs to. A copy uses that of its original. */
static int find_debian(struct pfs_pg_cluster *c, bool copy)
{
    const char *root = getenv("PG_CLUSTER_CONF_ROOT"); /* used by Debian's own programs, too */
    const int least = copy ? OTHER : SAME_PLACE;
    char versions[PATH_MAX], dir[PATH_MAX + 280];
    int best = least, found, err = 0;
    const struct dirent *entry;
    DIR *all;

    snprintf(versions, sizeof(versions), "%s/%s", root && *root ? root : DEBIAN_CONFIG, c->version);
    all = opendir(versions);
    while (all && (entry = readdir(all))) {
        if (entry->d_name[0] == '.')
            continue;
        snprintf(dir, sizeof(dir), "%s/%s", versions, entry->d_name);
        const char *file =
            pfs_exists(dir, "postgresql.conf") ? "postgresql.conf" : PFS_PG_RETIRED_CONFIG;

        found = compare_configured(c, dir, file);
        err = found < 0 ? found : err;
        if (found > best) {
            snprintf(c->config, sizeof(c->config), "%s/%s", dir, file);
            best = found;
        }
    }
    if (all)
        closedir(all);
    return err && best == least
               ? pfs_context(err, "no configuration was found; give --set config_file=PATH")
               : 0;
}

int pfs_pg_cluster_find_config(struct pfs_pg_cluster *c, const struct pfs_pg_settings *given,
                               bool copy)
{
    const char *file = pfs_pg_settings_find(given, "config_file");
    struct stat st;
    int err = 0;

    if (file) {
        snprintf(c->config, sizeof(c->config), "%s", file);
        return 0;
    }
    snprintf(c->config, sizeof(c->config), "%s/postgresql.conf", c->data);
    if (stat(c->config, &st) == 0 && !S_ISREG(st.st_mode)) /* a pipe would make the server hang */
        return pfs_fail(PFS_EINVAL, "%s isn't a regular file", c->config);
    /* empty: it was a copy without a configuration. */
    if (stat(c->config, &st) != 0 || st.st_size == 0)
        err = find_debian(c, copy);
    if (err || copy || access(c->config, F_OK) == 0)
        return err;
    return pfs_fail_errno(
        errno,
        "%s, and no cluster in " DEBIAN_CONFIG
        " has this data directory; --set config_file=PATH specifies its configuration",
        c->config);
}
