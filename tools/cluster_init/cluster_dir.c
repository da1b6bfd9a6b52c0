#include "tools/cluster_init/cluster_dir.h"

#include <errno.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/child.h"
#include "base/durable.h"
#include "base/io.h"
#include "base/replace_file.h"
#include "base/settings.h"
#include "base/textfile.h"
#include "net/cert.h"
#include "net/cert_make.h"
#include "objstore/store_variables.h"

#define STORE_FILE "store.env"
#define ADMIN      "admin"

struct writing {
    struct cmd_cluster *c;
    struct pfs_io *io;
    struct pfs_path full; /* of the directory */
    const struct cmd_host *host;
    struct pfs_path passwords[CMD_PLAN_POSTGRES];
};

/* In one step, and only for its owner. */
static int write_by(struct writing *w, const char *name, int (*print)(FILE *f, struct writing *w))
{
    char *text = NULL;
    size_t len = 0;
    FILE *f = open_memstream(&text, &len);
    int err = f ? print(f, w) : 0;

    if (!f || fclose(f) != 0)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err && (err = pfs_io_replace_file(w->io, ".", name, text, len)))
        pfs_context(err, "%s", w->c->dir);
    if (text)
        explicit_bzero(text, len);
    free(text);
    return err;
}

static int write_once(struct writing *w, const char *name, int (*print)(FILE *f, struct writing *w))
{
    bool exists;
    const int err = pfs_check_exists(w->c->dir, name, &exists);

    return err || exists ? err : write_by(w, name, print);
}

/* --- what can't be made again ----------------------------------------------------------------- */

static int open_authority(struct cmd_cluster *c, bool is_new)
{
    const struct pfs_path file = pfs_path("%s/" PFS_CERT_NAME ".pem", c->dir);
    X509 *cert = NULL;
    FILE *pem;
    int err = is_new ? pfs_cert_make_ca(c->dir, 0, false) : 0;

    if (err && err != PFS_EEXIST)
        return err;
    if ((err = pfs_cert_extend_ca(c->dir)) || (err = pfs_cert_read(file.s, &cert)))
        return pfs_context(err, "the hosts trust only the authority that they have, so get its two "
                                "files from a backup");
    pfs_cert_name(X509_get_subject_name(cert), c->name, sizeof(c->name));
    pem = fmemopen(c->authority.s, sizeof(c->authority.s) - 1, "w");
    if (!pem || PEM_write_X509(pem, cert) != 1 || fflush(pem) != 0)
        err = pfs_fail(PFS_EINVAL, "%s is too large", file.s);
    if (pem)
        fclose(pem);
    X509_free(cert);
    return err;
}

static int print_plan(FILE *f, struct writing *w)
{
    cmd_plan_print(f, &w->c->plan);
    return 0;
}

static int check_variable(const char *name, const char *value)
{
    if (!*name ||
        name[strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789abcdefghijklmnopqrstuvwxyz")])
        return pfs_fail(PFS_EINVAL, "a line must be NAME='VALUE'");
    for (; *value; value++)
        if (*value == '\'' || (unsigned char)*value < ' ')
            return pfs_fail(PFS_EINVAL, "%s has a quote or a control character", name);
    return 0;
}

static int print_store_variable(void *file, const char *name, const char *value)
{
    const int err = check_variable(name, value);

    if (!err)
        fprintf(file, "%s='%s'\n", name, value);
    return err;
}

/* Pageservers whose store is a directory get the keys for S3, for their backups. */
static int print_store_variables(FILE *f, struct writing *w)
{
    const enum pfs_cloud cloud = pfs_cloud_of(w->c->plan.store.url.s);

    fputs("# The environment of the pageservers. After a change, run `pagefs cluster init`.\n", f);
    return pfs_store_variables_portable(cloud == PFS_CLOUD_NONE ? PFS_CLOUD_S3 : cloud,
                                        print_store_variable, f);
}

static int take_store_variable(void *ctx, const char *name, char *value)
{
    struct pfs_path *all = ctx;
    int err;

    if (!value)
        return pfs_fail(PFS_EINVAL, "a line must be NAME='VALUE'");
    if ((err = pfs_settings_value(value, &value)) || (err = check_variable(name, value)))
        return err;
    *all = pfs_path("%s%s='%s'\n", all->s, name, value);
    return pfs_path_check(all->s) == 0 ? 0 : pfs_fail(PFS_EINVAL, "the file is too long");
}

static int print_password(FILE *f, struct writing *w)
{
    struct pfs_pg_password password;
    const int err = pfs_pg_password_make(&password);

    (void)w;
    if (!err)
        fprintf(f, "%s\n", password.s);
    return err;
}

/* The user may have put another one there. A line END would end its file in a script. */
static int open_secret(struct writing *w, const char *name, struct pfs_path *out)
{
    struct pfs_buf text;
    int err = write_once(w, name, print_password);

    pfs_buf_init(&text, 64 << 10);
    if (!err && !(err = pfs_textfile_read_in(w->c->dir, name, &text)))
        *out = pfs_path("%s", pfs_textfile_trim((char *)text.data));
    pfs_textfile_wipe(&text);
    if (!err &&
        (!*out->s || pfs_path_check(out->s) || strchr(out->s, '\n') || strcmp(out->s, "END") == 0))
        err = pfs_fail(PFS_EINVAL, "%s/%s must have one line: a password", w->c->dir, name);
    return err;
}

static int open_password(struct writing *w, unsigned i)
{
    const struct pfs_path name = pfs_path("%s.password", w->c->plan.postgres[i].volume);
    const int err = open_secret(w, name.s, &w->passwords[i]);

    return err ? err : pfs_pg_password_verifier(w->passwords[i].s, &w->c->superusers[i]);
}

/* --- what follows from that ------------------------------------------------------------------- */

static int print_script(FILE *f, struct writing *w)
{
    return cmd_host_script_print(f, w->c, w->host);
}

static int print_client_conf(FILE *f, struct writing *w)
{
    cmd_client_conf_print(f, &w->c->plan, w->full.s, ADMIN);
    return 0;
}

static int print_services(FILE *f, struct writing *w)
{
    const struct cmd_plan *plan = &w->c->plan;

    fputs("# For libpq: PGSERVICEFILE=THIS-FILE psql service=VOLUME\n", f);
    for (unsigned i = 0; i < plan->n_postgres; i++) {
        const char *before = "host=";

        fprintf(f, "\n[%s]\n", plan->postgres[i].volume);
        for (const struct cmd_host *h = plan->hosts; h < plan->hosts + plan->n_hosts; h++)
            if (h->is[CMD_COMPUTE]) {
                fprintf(f, "%s%s", before, h->name);
                before = ",";
            }
        fprintf(f,
                "\nport=%u\ntarget_session_attrs=read-write\nconnect_timeout=5\n"
                "sslmode=verify-full\nsslrootcert=%s/ca.pem\n"
                "user=postgres\ndbname=postgres\npassword=%s\n",
                plan->postgres[i].port, w->full.s, w->passwords[i].s);
    }
    return 0;
}

static void print_targets(FILE *f, const struct cmd_plan *plan, enum cmd_role role, unsigned port)
{
    for (const struct cmd_host *h = plan->hosts; h < plan->hosts + plan->n_hosts; h++)
        if (h->is[role])
            fprintf(f, "          - '%s' # %s\n", cmd_host_address(h, port).s,
                    cmd_role_names[role]);
}

static int print_prometheus(FILE *f, struct writing *w)
{
    const struct cmd_plan *plan = &w->c->plan;

    fputs("rule_files: [/usr/share/pagefs/alerts.yml]\n"
          "scrape_configs:\n"
          "  - job_name: pagefs\n"
          "    static_configs:\n"
          "      - targets:\n",
          f);
    print_targets(f, plan, CMD_SAFEKEEPER, CMD_PORT_SAFEKEEPER_METRICS);
    print_targets(f, plan, CMD_SPARE_SAFEKEEPER, CMD_PORT_SAFEKEEPER_METRICS);
    print_targets(f, plan, CMD_PAGESERVER, CMD_PORT_PAGESERVER_METRICS);
    print_targets(f, plan, CMD_GATEWAY, CMD_PORT_GATEWAY_METRICS);
    for (unsigned i = 0; i < plan->n_postgres; i++) {
        const unsigned nth = plan->postgres[i].port - CMD_PLAN_PG_PORT;

        /* By this label, an alert tells which agents should have one primary among them. */
        fprintf(f, "      - labels: {postgres: '%s'}\n        targets:\n",
                plan->postgres[i].volume);
        print_targets(f, plan, CMD_COMPUTE, CMD_PORT_HEALTH + nth);
        print_targets(f, plan, CMD_COMPUTE, CMD_PORT_MOUNT_METRICS + nth);
    }
    return 0;
}

/* The plan is written after the CA, since it says that hosts may know that, and before the scripts,
 * whose numbers it keeps. */
static int write_all(struct writing *w, bool is_new)
{
    const struct pfs_cert_request admin = {
        .name = ADMIN, .volumes = PFS_ARGS("*"), .replace = true};
    struct cmd_cluster *c = w->c;
    int err;

    if ((err = open_authority(c, is_new)) || (err = write_by(w, CMD_PLAN_FILE, print_plan)) ||
        (err = write_once(w, STORE_FILE, print_store_variables)) ||
        (err = pfs_settings_read(c->dir, STORE_FILE, take_store_variable, &c->store_variables)) ||
        (err = open_secret(w, CMD_SECRET_FILE, &c->secret)))
        return err;
    for (unsigned i = 0; i < c->plan.n_postgres && !err; i++)
        err = open_password(w, i);
    for (w->host = c->plan.hosts; w->host < c->plan.hosts + c->plan.n_hosts && !err; w->host++)
        err = write_by(w, pfs_path("%s.sh", w->host->name).s, print_script);
    if (err || (err = pfs_cert_make(c->dir, &admin)) ||
        (err = write_by(w, "client.conf", print_client_conf)) ||
        (err = write_by(w, "pg_service.conf", print_services)))
        return err;
    return write_by(w, "prometheus.yml", print_prometheus);
}

static int make_plan(struct cmd_cluster *c, const struct cmd_plan_options *options, bool *is_new)
{
    int err;

    memset(&c->plan, 0, sizeof(c->plan));
    err = cmd_plan_read(pfs_path("%s/" CMD_PLAN_FILE, c->dir).s, &c->plan);
    *is_new = err == PFS_ENOENT;
    if (*is_new && !*options->hosts && !options->store)
        return pfs_fail(PFS_EINVAL,
                        "%s has no cluster: give its --dir, or for a new one its hosts and --store",
                        c->dir);
    return err && !*is_new ? err : cmd_plan_extend(&c->plan, options);
}

int cmd_cluster_dir_write(struct cmd_cluster *c, const struct cmd_plan_options *options)
{
    struct writing w = {.c = c};
    bool is_new;
    int err = make_plan(c, options, &is_new); /* a mistake leaves no directory */

    if (err)
        return err;
    if ((pfs_mkdir_durably(c->dir, 0700) != 0 && errno != EEXIST) || !realpath(c->dir, w.full.s))
        return pfs_fail_errno(errno, "%s", c->dir);
    if ((err = pfs_io_posix_create(c->dir, &w.io)))
        return err;
    if (flock(pfs_io_posix_dirfd(w.io), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        err = pfs_fail(PFS_EBUSY, "another command is writing to %s", c->dir);
    if (!err && !(err = make_plan(c, options, &is_new)))
        err = write_all(&w, is_new);
    w.io->ops->destroy(w.io);
    return err;
}
