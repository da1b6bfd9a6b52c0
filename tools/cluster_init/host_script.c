#include "tools/cluster_init/host_script.h"

#include <string.h>

#include "base/child.h"
#include "base/embed.h"
#include "fs/node/client_conf.h"
#include "net/cert_make.h"

#define ETC   "/etc/pagefs"
#define CERTS ETC "/cluster"
#define END   "END\n"

#define SAFEKEEPER "pagefs-safekeeper@cluster"
#define PAGESERVER "pagefs-pageserver@cluster"
#define STORAGE    SAFEKEEPER ".service " PAGESERVER ".service"

PFS_EMBED(cmd_installer, "tools/cluster_init/installer.sh");

struct script {
    FILE *f;
    const struct cmd_cluster *cluster;
    const struct cmd_plan *plan;
    const struct cmd_host *host;
};

static bool keeps_journals(const struct cmd_host *host)
{
    return host->is[CMD_SAFEKEEPER] || host->is[CMD_SPARE_SAFEKEEPER];
}

static bool runs_postgres(const struct script *s)
{
    return s->host->is[CMD_COMPUTE] && s->plan->n_postgres > 0;
}

/* The certificate of root's mounts and commands. Root can read a pageserver's key anyway. */
static const char *identity(const struct cmd_host *host)
{
    return host->is[CMD_PAGESERVER] ? "pageserver" : "compute";
}

/* --- files ------------------------------------------------------------------------------------ */

/* Begin a file, which ends with END. unit: it reads the file only when it starts; or "". */
static void put(const struct script *s, const char *path, const char *owner, unsigned mode,
                const char *unit)
{
    fprintf(s->f, "\nput %s %s %o %s <<'END'\n", path, owner, mode, unit);
}

static int put_certificate(const struct script *s, const char *name, const char *owner,
                           struct pfs_cert_request order)
{
    const struct pfs_path common_name = pfs_path("%s-%u", name, s->host->id);
    struct pfs_cert_pem pem;
    int err;

    order.name = common_name.s;
    if ((err = pfs_cert_make_pem(s->cluster->dir, &order, &pem)))
        return err;
    put(s, pfs_path(CERTS "/%s.key", name).s, owner, 0600, "");
    fprintf(s->f, "%s" END, pem.key);
    put(s, pfs_path(CERTS "/%s.pem", name).s, "root", 0644, "");
    fprintf(s->f, "%s" END, pem.cert);
    pfs_cert_pem_release(&pem);
    return 0;
}

/* The host's zone between two texts; "" if it has none. */
static struct pfs_path zone_between(const struct script *s, const char *before, const char *after)
{
    return *s->host->zone ? pfs_path("%s%s%s", before, s->host->zone, after) : pfs_path("%s", "");
}

static struct pfs_path tls_options(const char *name)
{
    return pfs_path("ca=" CERTS "/ca.pem,cert=" CERTS "/%s.pem,key=" CERTS "/%s.key", name, name);
}

static struct pfs_path pageservers(const struct cmd_plan *plan)
{
    return cmd_plan_addresses(plan, CMD_PAGESERVER, CMD_PORT_PAGESERVER, "+");
}

/* A unit never gives up: after a power cut, the network or the store may come back late. And at a
 * shutdown, Postgres must end before the servers that it needs for its last checkpoint. */
static void put_drop_in(const struct script *s, const char *unit, const char *after)
{
    put(s, pfs_path("/etc/systemd/system/%s.service.d/cluster.conf", unit).s, "root", 0644, "");
    fprintf(s->f, "[Unit]\nStartLimitIntervalSec=0\nAfter=%s\n" END, after);
}

void cmd_client_conf_print(FILE *f, const struct cmd_plan *plan, const char *dir, const char *name)
{
    fprintf(
        f, "cluster = pagefs://%s\nca = \"%s/ca.pem\"\ncert = \"%s/%s.pem\"\nkey = \"%s/%s.key\"\n",
        pageservers(plan).s, dir, dir, name, dir, name);
}

/* --- roles ------------------------------------------------------------------------------------ */

static int put_safekeeper(const struct script *s)
{
    static const char unit[] = SAFEKEEPER;
    const struct pfs_cert_request order = {.safekeeper = true, .hosts = PFS_ARGS(s->host->name)};
    const int err = put_certificate(s, "safekeeper", "pagefs", order);

    put(s, ETC "/safekeeper-cluster.conf", "root", 0644, unit);
    fprintf(s->f,
            "id = %u\nlisten = *:%d\nmetrics = *:%d\ntrim = yes\nca = " CERTS "/ca.pem\n"
            "cert = " CERTS "/safekeeper.pem\nkey = " CERTS "/safekeeper.key\n%s" END "server %s\n",
            s->host->id, CMD_PORT_SAFEKEEPER, CMD_PORT_SAFEKEEPER_METRICS,
            zone_between(s, "zone = ", "\n").s, unit);
    put_drop_in(s, unit, "network-online.target");
    return err;
}

static int put_pageserver(const struct script *s)
{
    static const char unit[] = PAGESERVER;
    const struct pfs_cert_request order = {.hosts = PFS_ARGS(s->host->name),
                                           .volumes = PFS_ARGS("*")};
    const char *more = s->plan->store.options.s;
    const int err = put_certificate(s, "pageserver", "root", order);

    put(s, ETC "/pageserver-cluster.conf", "root", 0600, unit);
    fprintf(s->f, "VOLUME=--volumes=%s\nLISTEN=*:%d\nARGUMENTS=--advertise %s\n",
            s->plan->store.url.s, CMD_PORT_PAGESERVER,
            cmd_host_address(s->host, CMD_PORT_PAGESERVER).s);
    fprintf(s->f, "OPTIONS=safekeepers=%s,pageservers=%s,metrics=*:%d,%s%s%s%s\n",
            cmd_plan_addresses(s->plan, CMD_SAFEKEEPER, CMD_PORT_SAFEKEEPER, "+").s,
            pageservers(s->plan).s, CMD_PORT_PAGESERVER_METRICS, tls_options("pageserver").s,
            zone_between(s, ",zone=", "").s, *more ? "," : "", more);
    fprintf(s->f, "%s" END, s->cluster->store_variables.s);
    put_drop_in(s, unit, SAFEKEEPER ".service");
    fprintf(s->f, "server %s\n", unit);
    return err;
}

/* The file for initdb has only the hash of the password. */
static void put_postgres(const struct script *s, unsigned i)
{
    const struct cmd_postgres *p = &s->plan->postgres[i];
    const unsigned nth = p->port - CMD_PLAN_PG_PORT;
    const struct pfs_path unit = pfs_path("pagefs-ha@srv-%s", p->dir),
                          hash = pfs_path(CERTS "/%s.scram", p->dir);

    put(s, hash.s, "postgres", 0600, "");
    fprintf(s->f, "%s\n" END, s->cluster->superusers[i].s);
    put(s, pfs_path(ETC "/ha-srv-%s.conf", p->dir).s, "root", 0644, unit.s);
    fprintf(s->f,
            "VOLUME=pagefs://%s/%s\n"
            "OPTIONS=--node %s --health *:%u --set port=%u \\\n"
            "    -o %s \\\n"
            "    -o metrics=*:%u --initdb --initdb-option=--pwfile=%s \\\n"
            "    --set ssl=on --set ssl_cert_file=" CERTS "/postgres.pem \\\n"
            "    --set ssl_key_file=" CERTS "/postgres.key\n" END,
            pageservers(s->plan).s, p->volume,
            strchr(s->host->name, ':') ? pfs_path("host-%u", s->host->id).s : s->host->name,
            CMD_PORT_HEALTH + nth, p->port, tls_options(identity(s->host)).s,
            CMD_PORT_MOUNT_METRICS + nth, hash.s);
    put_drop_in(s, unit.s, STORAGE);
    fprintf(s->f, "agent %s /srv/%s\n", unit.s, p->dir);
}

/* The certificate of Postgres gives no right to any volume, since its owner can read the key. */
static int put_agents(const struct script *s)
{
    const struct pfs_cert_request order = {.hosts = PFS_ARGS(s->host->name)};

    for (unsigned i = 0; i < s->plan->n_postgres; i++)
        put_postgres(s, i);
    return put_certificate(s, "postgres", "postgres", order);
}

/* Its certificate is for its clients. Its mounts have that of client.conf. */
static int put_gateway(const struct script *s)
{
    static const char unit[] = "pagefs-gateway";
    const struct pfs_cert_request order = {.hosts = PFS_ARGS(s->host->name)};
    const int err = put_certificate(s, "gateway", "root", order);

    put(s, ETC "/gateway.conf", "root", 0644, unit);
    fprintf(s->f,
            "OPTIONS=--volumes pagefs://%s --host %s --listen *:%d --metrics *:%d \\\n"
            "    --cert " CERTS "/gateway.pem --key " CERTS "/gateway.key\n" END,
            pageservers(s->plan).s, s->host->name, CMD_PORT_GATEWAY, CMD_PORT_GATEWAY_METRICS);
    put_drop_in(s, unit, STORAGE);
    fprintf(s->f, "server %s\n", unit);
    return err;
}

static int put_client(const struct script *s)
{
    const struct pfs_cert_request order = {.volumes = PFS_ARGS("*"), .right = PFS_MAY_WRITE};

    if (s->host->is[CMD_COMPUTE]) {
        put(s, CERTS "/" CMD_SECRET_FILE, "root", 0600, "");
        fprintf(s->f, "%s\n" END, s->cluster->secret.s);
    }
    put(s, PFS_CLIENT_CONF, "root", 0644, "");
    cmd_client_conf_print(s->f, s->plan, CERTS, identity(s->host));
    if (s->host->is[CMD_COMPUTE])
        fputs("secret = " CERTS "/" CMD_SECRET_FILE "\n", s->f);
    fprintf(s->f, "%s" END, zone_between(s, "zone = ", "\n").s);
    return s->host->is[CMD_PAGESERVER] ? 0 : put_certificate(s, identity(s->host), "root", order);
}

/* --- the script ------------------------------------------------------------------------------- */

static void put_needs(const struct script *s)
{
    const bool *is = s->host->is;

    if (keeps_journals(s->host))
        fputs("need_unit pagefs-safekeeper@ pagefs-safekeeper\n"
              "need_user pagefs pagefs-safekeeper\n",
              s->f);
    if (is[CMD_PAGESERVER])
        fputs("need_unit pagefs-pageserver@ pagefs-pageserver\n", s->f);
    if (is[CMD_COMPUTE])
        fputs("need_unit pagefs-ha@ pagefs\n", s->f);
    if (is[CMD_GATEWAY])
        fputs("need_unit pagefs-gateway pagefs-gateway\n", s->f);
    if (runs_postgres(s) || is[CMD_GATEWAY])
        fputs("need_user postgres postgresql\n", s->f);
    for (unsigned i = 0; is[CMD_COMPUTE] && i < s->plan->n_postgres; i++)
        fprintf(s->f, "need_place /srv/%s\n", s->plan->postgres[i].dir);
}

/* All is in a function, so that a script which arrives only in part does nothing. */
int cmd_host_script_print(FILE *f, const struct cmd_cluster *c, const struct cmd_host *host)
{
    const struct script s = {f, c, &c->plan, host};
    int err = 0;

    fprintf(f, "%s\nmain() {\n", cmd_installer);
    put_needs(&s);
    fprintf(f, "begin %s %s\n", host->name, pfs_shell_word(c->name).s);
    put(&s, CERTS "/ca.pem", "root", 0644, "");
    fprintf(f, "%s" END, c->authority.s);
    if (keeps_journals(host))
        err = put_safekeeper(&s);
    if (!err && host->is[CMD_PAGESERVER])
        err = put_pageserver(&s);
    if (!err && (host->is[CMD_PAGESERVER] || host->is[CMD_COMPUTE] || host->is[CMD_GATEWAY]))
        err = put_client(&s);
    if (!err && runs_postgres(&s))
        err = put_agents(&s);
    if (!err && host->is[CMD_GATEWAY])
        err = put_gateway(&s);
    fputs("\nfinish\n}\nmain </dev/null\n", f);
    return err;
}
