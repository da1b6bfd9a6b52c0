/* Gives an imported cluster the settings of its original. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/human_text.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/config/cluster_config.h"
#include "pg/import/config_carry.h"
#include "pg/import/import.h"

/* Settings of the command line override all files, so they go into the one that is read last. The
 * caller frees *lines. */
static int read_command_line(struct pfs_pg_session *conn, char **lines)
{
    const int err = pfs_pg_sql(
        conn,
        "select string_agg(name || ' = ' || replace(ltrim(quote_literal(setting), 'E'), E'\\n', "
        "E'\\\\n') || E'\\n', '') from pg_settings where source = 'command line' and name not in "
        "('port', 'config_file', 'data_directory', 'hba_file', 'ident_file', 'external_pid_file')",
        NULL, NULL, 0);

    if (err)
        return err;
    *lines = strdup(pfs_pg_sql_value(conn, 0, 0));
    return *lines ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* The last start may have been for maintenance, so its settings aren't taken. */
static void warn_of_last_start(const struct pfs_pg_cluster *c)
{
    char line[PATH_MAX] = "";
    FILE *f;

    pfs_pg_owner_begin(c);
    if (pfs_pg_read_as_owner(c->data, "postmaster.opts", &f) == 0) {
        (void)!fgets(line, sizeof(line), f);
        fclose(f);
    }
    pfs_pg_owner_end();
    line[strcspn(line, "\n")] = '\0';
    for (const char *at = line; (at = strstr(at, " \"-")); at++)
        if (at[3] != 'D' && strncmp(at, " \"-c\" \"config_file=", 19) != 0) {
            pfs_notice("warning: the copy lacks the settings on the command line of the original's "
                       "last start; if they are meant to stay, add them to postgresql.conf:%s",
                       pfs_shown(at));
            return;
        }
}

/* Without a configured port, `pagefs pg start` would choose another one. */
static int keep_port(const struct pfs_pg_import *im, const struct pfs_pg_cluster *copy)
{
    char port[16], has[16];
    int err = 0;

    if (im->conn)
        snprintf(port, sizeof(port), "%s", pfs_pg_sql_port(im->conn));
    else
        err = pfs_pg_cluster_setting(&im->from, "port", port, sizeof(port));
    if (err || !*port)
        return err;
    if ((err = pfs_pg_append_as_owner(copy, "postgresql.conf", pfs_path("port = %s\n", port).s)) ||
        (err = pfs_pg_cluster_setting(copy, "port", has, sizeof(has))) || strcmp(has, port) == 0)
        return err;
    return pfs_pg_append_as_owner(copy, "postgresql.auto.conf", pfs_path("port = %s\n", port).s);
}

/* Whether the server lets this role see where its files are, and read them. */
static int may_read(const struct pfs_pg_import *im, bool *may)
{
    const int err =
        pfs_pg_sql(im->conn,
                   *im->from.data ? "show config_file"
                                  : "select pg_read_binary_file(current_setting('hba_file'), 0, 1)",
                   NULL, NULL, 0);

    *may = !err;
    return err && strcmp(pfs_pg_sql_state(im->conn), "42501") != 0 ? err : 0;
}

/* Otherwise there is only what the base backup has brought: on Debian, nothing. */
static int make_missing(const struct pfs_pg_cluster *copy)
{
    static const char *const files[][2] = {
        {"postgresql.conf", ""}, {"pg_hba.conf", "local all all peer\n"}, {"pg_ident.conf", ""}};
    bool found;
    int err = 0;

    for (unsigned i = 0; i < 3 && !err; i++) {
        if ((err = pfs_check_exists(copy->data, files[i][0], &found)) || found)
            continue;
        pfs_notice("warning: copy %s by hand, since only a superuser can read it", files[i][0]);
        err = pfs_pg_append_as_owner(copy, files[i][0], files[i][1]);
    }
    return err;
}

/* Debian's files stay as they are, and become the copy's. */
static int share_debian(const struct pfs_pg_config_source *from, const struct pfs_pg_cluster *copy)
{
    const char *config = from->cluster->config;
    const struct pfs_path dir = pfs_path("%.*s", (int)(strrchr(config, '/') - config), config);
    struct pfs_pg_cluster shared = *copy;
    char file[PATH_MAX];
    const int err = pfs_pg_config_carry_own(from, copy);

    if (from->warns &&
        pfs_pg_tool_last_line(from->cluster,
                              PFS_ARGS("grep", "-RlF", "--include=*.conf", "-e",
                                       pfs_path("%s/", from->cluster->data).s, dir.s),
                              file, sizeof(file)))
        pfs_notice("warning: %s names the original's data directory: change it", file);
    memcpy(shared.config, config, sizeof(shared.config));
    return err ? err : pfs_pg_config_check_ssl(&shared);
}

static int carry(const struct pfs_pg_import *im, const struct pfs_pg_cluster *copy, bool is_trial)
{
    const bool stays_in_etc = im->switches && *pfs_pg_debian_name(&im->from).s;
    struct pfs_pg_config_source from = {.cluster = &im->from, .warns = is_trial};
    char *overrides = NULL;
    bool may = false;
    int err = im->conn ? may_read(im, &may) : 0;

    from.conn = may ? im->conn : NULL;
    if (err || stays_in_etc)
        return err ? err : share_debian(&from, copy);
    if (!may && !*im->from.data) {
        if (is_trial)
            return 0;
        from.cluster = copy;
        err = make_missing(copy);
    }
    if (!err && im->conn)
        err = read_command_line(im->conn, &overrides);
    from.overrides = overrides;
    if (!err)
        err = pfs_pg_config_carry(&from, copy);
    free(overrides);
    if (!err && (err = pfs_pg_config_check_ssl(copy)) && !im->switches) {
        if (is_trial)
            pfs_notice("warning: %s", pfs_err_message());
        err = 0;
    }
    return err || is_trial ? err : keep_port(im, copy);
}

int pfs_pg_import_config(const struct pfs_pg_import *im)
{
    return carry(im, &im->transfer.to, false);
}

int pfs_pg_import_try_config(const struct pfs_pg_import *im)
{
    struct pfs_pg_cluster trial = im->from;
    int err = 0;

    snprintf(trial.data, sizeof(trial.data), "%s/trial", im->private_dir);
    snprintf(trial.config, sizeof(trial.config), "%s/trial/postgresql.conf", im->private_dir);
    pfs_pg_owner_begin(&trial);
    if (mkdir(trial.data, 0700) != 0)
        err = pfs_fail_errno(errno, "%s", trial.data);
    pfs_pg_owner_end();
    if (!im->conn)
        warn_of_last_start(&im->from);
    return err ? err : carry(im, &trial, true);
}
