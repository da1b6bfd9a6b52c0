#include "apps/upgrade/debian_cluster.h"

#include <glob.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/config/config_values.h"
#include "pg/process/server.h"

#define CONFIG        "postgresql.conf"
#define RETIRED       ".retired" /* the end of a directory's name */
#define MOUNT_DROP_IN "pagefs-mount.conf"
#define UNITS         "/etc/systemd/system"

/* --- names ------------------------------------------------------------------------------------ */

/* A configuration is ROOT/VERSION/NAME/postgresql.conf. */
static struct pfs_path root_of(const struct pfs_pg_cluster *c)
{
    struct pfs_path path = pfs_path("%s", c->config);

    return pfs_path("%s", dirname(dirname(dirname(path.s))));
}

static struct pfs_path dir_in(const struct pfs_pg_cluster *c, const char *version)
{
    return pfs_path("%s/%s/%s", root_of(c).s, version, pfs_pg_debian_name(c).s);
}

struct pfs_path pfs_pg_debian_config_in(const struct pfs_pg_cluster *c, const char *version)
{
    return pfs_path("%s/" CONFIG, dir_in(c, version).s);
}

static struct pfs_path unit_in(const struct pfs_pg_cluster *c, const char *version)
{
    return pfs_path("postgresql@%s-%s.service", version, pfs_pg_debian_name(c).s);
}

/* Whether the cluster of this name in that version has our data directory. */
static bool is_ours(const struct pfs_pg_cluster *c, const char *version)
{
    struct pfs_pg_cluster other = *c;
    struct pfs_path ours, theirs;
    json_t *values;
    bool is_same;

    PFS_SET_TEXT(other.config, pfs_pg_debian_config_in(c, version).s);
    if (pfs_pg_values_read(&other, NULL, &values))
        return false;
    is_same = realpath(pfs_pg_value(values, "data_directory", ""), theirs.s) &&
              realpath(c->data, ours.s) && strcmp(ours.s, theirs.s) == 0;
    json_decref(values);
    return is_same;
}

/* --- systemd ---------------------------------------------------------------------------------- */

static bool has_units(const struct pfs_pg_cluster *c)
{
    return pfs_exists("/run/systemd", "system") && strcmp(root_of(c).s, "/etc/postgresql") == 0;
}

/* A unit that only start.conf starts is "enabled-runtime". */
static bool is_enabled(const char *unit)
{
    char state[32];

    return pfs_pg_tool_last_line(NULL, PFS_ARGS("systemctl", "is-enabled", unit), state,
                                 sizeof(state)) &&
           strcmp(state, "enabled") == 0;
}

/* The user's own version of the unit, and its drop-ins. */
static int copy_unit_files(const char *from, const char *to)
{
    int err = 0;

    for (const char *const *end = PFS_ARGS("", ".d"); !err && *end; end++) {
        const struct pfs_path source = pfs_path(UNITS "/%s%s", from, *end);

        if (access(source.s, F_OK) == 0)
            err = pfs_pg_run_tool(
                NULL, PFS_ARGS("cp", "-aT", source.s, pfs_path(UNITS "/%s%s", to, *end).s));
    }
    return err;
}

/* Debian's unit waits only for a mount that has the unit's version in its path. */
static int require_mount(const char *unit, const char *data)
{
    const struct pfs_path dir = pfs_path(UNITS "/%s.d", unit);
    const struct pfs_path text = pfs_path("[Unit]\nRequiresMountsFor=\"%s\"\n", data);

    if (strstr(data, "/var/lib/postgresql/") != data || pfs_exists(dir.s, MOUNT_DROP_IN))
        return 0;
    (void)mkdir(dir.s, 0755);
    return pfs_pg_append_in(dir.s, MOUNT_DROP_IN, text.s);
}

static int activate_unit(const struct pfs_pg_cluster *c, const char *version)
{
    const struct pfs_path from = unit_in(c, c->version), to = unit_in(c, version);
    int err = copy_unit_files(from.s, to.s);

    if (!err)
        err = require_mount(to.s, c->data);
    if (!err && is_enabled(from.s))
        err = pfs_pg_run_tool(NULL, PFS_ARGS("systemctl", "enable", "-q", "--no-reload", to.s));
    return err ? err : pfs_pg_run_tool(NULL, PFS_ARGS("systemctl", "daemon-reload"));
}

/* One that didn't start would keep the machine "degraded". This fails if it isn't loaded. */
static void forget_failure(const char *unit)
{
    char line[8];

    (void)!pfs_pg_tool_last_line(NULL, PFS_ARGS("systemctl", "reset-failed", unit), line,
                                 sizeof(line));
}

/* Such as an application's unit that requires the server's, or Debian's timers for backups. */
static void report_mentions(const struct pfs_pg_cluster *c, const char *version)
{
    const struct pfs_path instance = pfs_path("@%s-%s", version, pfs_pg_debian_name(c).s);
    const struct pfs_path links = pfs_path("pg_*%s.*", instance.s);
    struct pfs_path file;

    if (!pfs_pg_tool_last_line(NULL, PFS_ARGS("grep", "-rlF", instance.s, UNITS), file.s,
                               sizeof(file.s)))
        (void)!pfs_pg_tool_last_line(NULL, PFS_ARGS("find", UNITS, "-name", links.s), file.s,
                                     sizeof(file.s));
    if (*file.s)
        pfs_notice("warning: change the units that still name %s, such as %s", instance.s + 1,
                   file.s);
}

/* --- the steps -------------------------------------------------------------------------------- */

static bool may_write(const struct pfs_pg_cluster *c, const char *dir)
{
    return pfs_pg_run_tool(c, PFS_ARGS("test", "-w", dir)) == 0;
}

static bool may_add_to(const struct pfs_pg_cluster *c, const char *version)
{
    const struct pfs_path root = root_of(c);

    return may_write(c, pfs_path("%s/%s", root.s, pfs_exists(root.s, version) ? version : "").s);
}

int pfs_pg_debian_check_free(const struct pfs_pg_cluster *c, const char *version)
{
    const struct pfs_path name = pfs_pg_debian_name(c);

    if (has_units(c) && geteuid() != 0)
        return pfs_fail(PFS_EPERM, "only root can move the cluster's systemd unit: use sudo");
    if (!may_write(c, dir_in(c, c->version).s) || !may_add_to(c, c->version) ||
        !may_add_to(c, version))
        return pfs_fail(PFS_EACCES,
                        "the user %s must be able to write to %s, and to its directories "
                        "for both versions",
                        c->user, root_of(c).s);
    if (!pfs_exists(dir_in(c, version).s, CONFIG) || is_ours(c, version))
        return 0;
    return pfs_fail(PFS_EEXIST,
                    "Debian already has another cluster %s/%s, perhaps the empty one that its "
                    "package creates: move it aside with `pg_renamecluster %s %s unused`",
                    version, name.s, version, name.s);
}

/* pg_upgradecluster adapts the same settings. */
int pfs_pg_debian_draft(const struct pfs_pg_cluster *c, const char *version, const char *dir)
{
    const struct pfs_path script =
        pfs_path("/^\\s*(hba_file|ident_file|external_pid_file|stats_temp_directory|cluster_name)"
                 "\\b/s,(postgresql/|'|%s/)%s([/-]%s\\b),\\1%s\\2,",
                 strrchr(root_of(c).s, '/') + 1, c->version, pfs_pg_debian_name(c).s, version);
    const int err = pfs_pg_run_tool(c, PFS_ARGS("cp", "-R", "--preserve=mode",
                                                pfs_path("%s/.", dir_in(c, c->version).s).s, dir));

    return err ? err
               : pfs_pg_run_tool(c, PFS_ARGS("find", dir, "-name", "*.conf", "(", "-type", "f",
                                             "-o", "-name", CONFIG, ")", "-exec", "sed", "-Ei",
                                             script.s, "{}", "+"));
}

static int rename_config(const struct pfs_pg_cluster *c, const char *dir, const char *from,
                         const char *to)
{
    return pfs_pg_run_tool(
        c, PFS_ARGS("mv", pfs_path("%s/%s", dir, from).s, pfs_path("%s/%s", dir, to).s));
}

/* Files that are still in the directory may be newer than those of the copy that retire() made. */
static int revive(const struct pfs_pg_cluster *c, const char *dir)
{
    const struct pfs_path retired = pfs_path("%s" RETIRED, dir);
    bool has_copy;
    int err = pfs_check_exists(retired.s, PFS_PG_RETIRED_CONFIG, &has_copy);

    if (has_copy)
        err = pfs_pg_run_tool(c, PFS_ARGS("cp", "-auT", retired.s, dir));
    if (!err)
        err = rename_config(c, dir, PFS_PG_RETIRED_CONFIG, CONFIG);
    return err ? err : pfs_pg_remove_tree_as_owner(c, retired.s);
}

/* What an earlier upgrade has left there is kept as NAME.~1~. */
static int install(const struct pfs_pg_cluster *c, const char *version, const char *draft)
{
    const int err =
        pfs_pg_run_tool(c, PFS_ARGS("mkdir", "-pm755", pfs_path("%s/%s", root_of(c).s, version).s));

    return err ? err
               : pfs_pg_run_tool(
                     c, PFS_ARGS("mv", "-T", "--backup=numbered", draft, dir_in(c, version).s));
}

int pfs_pg_debian_activate(const struct pfs_pg_cluster *c, const char *version, const char *draft)
{
    const struct pfs_path dir = dir_in(c, version);
    int err = pfs_pg_debian_check_free(c, version);

    if (!err)
        err = draft ? install(c, version, draft) : revive(c, dir.s);
    if (!err && has_units(c))
        err = activate_unit(c, version);
    return err ? err : pfs_pg_run_tool(NULL, PFS_ARGS("sync", "--file-system", dir.s));
}

/* The directory stays, since settings may name certificates in it. pg_dropcluster would empty it,
 * so a copy is kept for earlier states and for a rollback. */
static int retire(const struct pfs_pg_cluster *c, const char *version)
{
    const struct pfs_path dir = dir_in(c, version);
    int err = rename_config(c, dir.s, CONFIG, PFS_PG_RETIRED_CONFIG);

    if (!err)
        err = pfs_pg_run_tool(c, PFS_ARGS("cp", "-aT", dir.s, pfs_path("%s" RETIRED, dir.s).s));
    if (!err)
        err = pfs_pg_run_tool(NULL, PFS_ARGS("sync", "--file-system", dir.s));
    if (err || !has_units(c))
        return err;
    report_mentions(c, version);
    forget_failure(unit_in(c, version).s);
    return pfs_pg_run_tool(NULL, PFS_ARGS("systemctl", "disable", "-q", unit_in(c, version).s));
}

int pfs_pg_debian_retire_others(const struct pfs_pg_cluster *c, const char *version)
{
    glob_t found = {0};
    int err = 0;

    (void)glob(pfs_path("%s/[0-9]*", root_of(c).s).s, 0, NULL, &found);
    for (size_t i = 0; !err && i < found.gl_pathc; i++) {
        const char *other = strrchr(found.gl_pathv[i], '/') + 1;

        if (strcmp(other, version) != 0 && is_ours(c, other))
            err = retire(c, other);
    }
    globfree(&found);
    return err;
}
