/* Reports what a cluster that was switched over still needs in order to come back after a reboot.
 * The machine's configuration is only read. */
#include <ctype.h>
#include <fnmatch.h>
#include <mntent.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/human_text.h"
#include "base/json.h"
#include "base/proc_files.h"
#include "fs/client/client.h"
#include "fs/node/mount_options.h"
#include "fs/node/mountpoint.h"
#include "pg/import/import.h"

#define UNITS "/etc/systemd/system"

/* --- the original's service ------------------------------------------------------------------- */

static struct pfs_path service_of(pid_t pid)
{
    struct pfs_proc_file groups = pfs_proc_open(pfs_proc_path(pid, "cgroup").s, '\n');
    struct pfs_path unit = {""};

    for (const char *line; (line = pfs_proc_next(&groups));)
        if (fnmatch("*:/system.slice/*.service", line, 0) == 0) {
            const char *name = strrchr(line, '/') + 1;

            unit = pfs_path("%.*s", (int)(strlen(name) - strlen(".service")), name);
        }
    pfs_proc_close(&groups);
    return unit;
}

/* A server that was started by hand is in the service of its shell, such as ssh or cron. */
struct pfs_path pfs_pg_import_service(pid_t server)
{
    const struct pfs_path unit = service_of(server);

    return strstr(unit.s, "postgres") || strstr(unit.s, "pgsql") || strstr(unit.s, "patroni")
               ? unit
               : (struct pfs_path){""};
}

/* --- the mount -------------------------------------------------------------------------------- */

struct mount {
    const char *data;
    struct pfs_path dir, source;
};

static int note_mount(void *ctx, const struct pfs_mount_entry *entry)
{
    struct mount *m = ctx;
    const size_t len = strlen(entry->dir);

    if (strcmp(entry->type, PFS_MOUNT_TYPE) == 0 && strncmp(m->data, entry->dir, len) == 0 &&
        m->data[len] == '/') {
        m->dir = pfs_path("%s", entry->dir);
        m->source = pfs_path("%s", entry->source);
    }
    return 0;
}

/* Write the characters that aren't letters, digits or among `plain` as numbers. */
static struct pfs_path with_codes(const char *text, const char *plain, bool octal)
{
    struct pfs_path out = {""};

    for (; *text; text++) {
        const unsigned char c = (unsigned char)*text;

        out = isalnum(c) || strchr(plain, c) ? pfs_path("%s%c", out.s, c)
              : octal                        ? pfs_path("%s\\%03o", out.s, c)
                                             : pfs_path("%s\\x%02x", out.s, c);
    }
    return out;
}

static struct pfs_path in_fstab(const char *text)
{
    return with_codes(text, "/:._-+=@%?&~,[]*", true);
}

struct pfs_path pfs_systemd_escape(const char *dir)
{
    const bool dot = dir[1] == '.';
    struct pfs_path name =
        pfs_path("%s%s", dot ? "\\x2e" : "", with_codes(dir + 1 + dot, "/:._", false).s);

    for (char *at = name.s; (at = strchr(at, '/'));)
        *at = '-';
    return name;
}

bool pfs_is_mounted_at_boot(const char *dir)
{
    FILE *f = setmntent("/etc/fstab", "re");
    bool found = pfs_exists(UNITS, pfs_path("%s.mount", pfs_systemd_escape(dir).s).s);
    const struct mntent *entry;
    char real[PATH_MAX];

    while (f && !found && (entry = getmntent(f)))
        found = strstr(entry->mnt_type, "pagefs") && !hasmntopt(entry, "noauto") &&
                realpath(entry->mnt_dir, real) && strcmp(real, dir) == 0;
    if (f)
        endmntent(f);
    return found;
}

/* Those of the mount's options that aren't defaults. `takeover` is meant for one mount only. */
static struct pfs_path lasting_options(const char *all)
{
    static const char dropped[] =
        ",rw,relatime,cache=kernel,threads=64,takeover,ignore=loss,supervise,";
    struct pfs_path kept = {""};

    _Static_assert(PFS_MOUNT_THREADS_DEFAULT == 64, "see above");
    for (size_t len; *all; all += len + (all[len] == ',')) {
        len = strcspn(all, ",");
        if (!strstr(dropped, pfs_path(",%.*s,", (int)len, all).s))
            kept = pfs_path("%s%.*s,", kept.s, (int)len, all);
    }
    return kept;
}

static struct pfs_path options_for_boot(const char *source, const json_t *status)
{
    const char *log = pfs_json_string(status, "log"), *dir = pfs_json_string(status, "volume");
    const bool is_served = json_object_get(status, "pageservers") != NULL;
    struct pfs_path all = lasting_options(pfs_json_string(status, "options"));

    if (*source != '/' && !is_served)
        all = pfs_path("%slocal=%s,", all.s, dir);
    if (*log == '/' && strcmp(log, "/var/log/pagefs.log") != 0) /* the default without syslog */
        all = pfs_path("%slog=%s,", all.s, log);
    all = pfs_path("%ssupervise,nofail", all.s);
    if (is_served || json_object_get(status, "home") || json_object_get(status, "replication"))
        all = pfs_path("%s,_netdev", all.s);
    return is_served ? all : pfs_path("%s,x-systemd.requires-mounts-for=%s", all.s, dir);
}

static bool has_relative_path(const char *options)
{
    static const char *const names[] = {",ca=", ",cert=", ",key=", ",cache_dir="};
    const struct pfs_path all = pfs_path(",%s", options);
    const char *at;

    for (unsigned i = 0; i < sizeof(names) / sizeof(*names); i++)
        if ((at = strstr(all.s, names[i])) && at[strlen(names[i])] != '/')
            return true;
    return false;
}

struct pfs_path pfs_fstab_line(const char *source, const char *dir, const json_t *status)
{
    return pfs_path("%s %s pagefs %s 0 0", in_fstab(source).s, in_fstab(dir).s,
                    in_fstab(options_for_boot(source, status).s).s);
}

static void tell_mount(FILE *f, const struct mount *m, const char *volume)
{
    json_t *status = NULL;
    struct pfs_path options, line;

    if (pfs_client_ask_new(volume, json_pack("{s:s}", "op", "status"), &status)) {
        fprintf(f, "    # add the mount on %s to /etc/fstab\n", pfs_shown(m->dir.s));
        return;
    }
    options = options_for_boot(m->source.s, status);
    line = pfs_fstab_line(m->source.s, m->dir.s, status);
    json_decref(status);
    if (has_relative_path(options.s))
        fprintf(f, "    # first make the relative paths in the next line absolute\n");
    fprintf(f, "    printf '%%s\\n' %s >>/etc/fstab\n", pfs_shell_word(line.s).s);
}

/* --- the server ------------------------------------------------------------------------------- */

static void tell_debian(FILE *f, const struct mount *m, const char *service, const char *unit)
{
    const struct pfs_path dir = pfs_path(UNITS "/%s.service.d", service);

    fprintf(f,
            "    mkdir -p %s\n"
            "    printf '%%s\\n' '[Unit]' %s '[Install]' %s >%s\n",
            pfs_shell_word(dir.s).s,
            pfs_shell_word(pfs_path("RequiresMountsFor=\"%s\"", m->dir.s).s).s,
            pfs_shell_word(pfs_path("WantedBy=%s.mount", unit).s).s,
            pfs_shell_word(pfs_path("%s/pagefs.conf", dir.s).s).s);
}

static void tell_options(FILE *f, const struct pfs_pg_cluster *c, const char *branch,
                         const char *unit)
{
    fprintf(f,
            "    mkdir -p /etc/pagefs\n"
            "    printf '%%s\\n' %s %s >%s\n",
            pfs_shell_word(pfs_path("BRANCH=%s", branch).s).s,
            pfs_shell_word(pfs_path("OPTIONS=-D data --pg-bindir %s", c->bindir).s).s,
            pfs_shell_word(pfs_path("/etc/pagefs/postgres-%s.conf", unit).s).s);
}

void pfs_pg_import_advise_boot(const struct pfs_pg_import *im, const char *volume,
                               const char *branch)
{
    const struct pfs_path debian = pfs_pg_debian_name(&im->from);
    struct mount m = {.data = im->transfer.to.data};
    struct pfs_path unit, service;
    FILE *f = im->advice;
    bool is_mounted, is_started;

    if (pfs_mounts_walk(note_mount, &m) || !*m.dir.s) {
        fprintf(f,
                "see to it that the volume is mounted at boot, and the server started after it\n");
        return;
    }
    unit = pfs_systemd_escape(m.dir.s);
    service = *debian.s ? pfs_path("postgresql@%s-%s", im->from.version, debian.s)
                        : pfs_path("pagefs-postgres@%s", unit.s);
    is_mounted = pfs_is_mounted_at_boot(m.dir.s);
    is_started = pfs_exists(UNITS, pfs_path("%s.mount.wants/%s.service", unit.s, service.s).s);
    if (!is_mounted || !is_started)
        fprintf(f, "the cluster will not come back after a reboot until you run:\n");
    if (!is_mounted)
        tell_mount(f, &m, volume);
    if (!is_started && *debian.s)
        tell_debian(f, &m, service.s, unit.s);
    else if (!is_started)
        tell_options(f, &im->from, branch, unit.s);
    if (!is_mounted || !is_started)
        fprintf(f, "    systemctl daemon-reload\n    systemctl enable %s %s\n",
                pfs_shell_word(service.s).s,
                pfs_shell_word(pfs_path("pagefs-watch@%s", unit.s).s).s);
    if (!*debian.s && *im->service.s)
        fprintf(f,
                "the original's service can't start it any more; turn that off:\n"
                "    systemctl disable %s\n",
                pfs_shell_word(im->service.s).s);
    else if (!*debian.s && *im->from.data)
        fprintf(f, "the original can't be started any more; turn off whatever starts it at boot\n");
}
