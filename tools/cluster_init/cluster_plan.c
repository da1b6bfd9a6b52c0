#include "tools/cluster_init/cluster_plan.h"

#include <stdlib.h>
#include <string.h>

#include "base/settings.h"
#include "consensus/members.h"
#include "fs/serve/pageserver_client.h"
#include "net/cert_make.h"

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

#define DEFAULT_SAFEKEEPERS 3
#define DEFAULT_PAGESERVERS 2

const char *const cmd_role_names[CMD_ROLES] = {"safekeeper", "spare-safekeeper", "pageserver",
                                               "compute", "gateway"};

struct pfs_path cmd_host_address(const struct cmd_host *host, unsigned port)
{
    return pfs_path(strchr(host->name, ':') ? "[%s]:%u" : "%s:%u", host->name, port);
}

struct pfs_path cmd_plan_addresses(const struct cmd_plan *plan, enum cmd_role role, unsigned port,
                                   const char *between)
{
    struct pfs_path all = {""};

    for (const struct cmd_host *h = plan->hosts; h < plan->hosts + plan->n_hosts; h++)
        if (h->is[role])
            all = pfs_path("%s%s%s", all.s, *all.s ? between : "", cmd_host_address(h, port).s);
    return all;
}

struct pfs_zoned_servers cmd_plan_servers(const struct cmd_plan *plan, enum cmd_role role)
{
    struct pfs_zoned_servers servers = {0};

    for (const struct cmd_host *h = plan->hosts; h < plan->hosts + plan->n_hosts; h++)
        if (h->is[role] && servers.n < PFS_ZONED_MAX)
            servers.at[servers.n++] =
                (struct pfs_zoned_server){.address = h->name, .zone = h->zone};
    return servers;
}

/* --- its parts -------------------------------------------------------------------------------- */

static struct cmd_host *find_host(struct cmd_plan *plan, const char *name)
{
    for (unsigned i = 0; i < plan->n_hosts; i++)
        if (strcasecmp(plan->hosts[i].name, name) == 0)
            return &plan->hosts[i];
    return NULL;
}

static int add_host(struct cmd_plan *plan, const char *name, unsigned id)
{
    const int err = pfs_cert_check_host(name);

    if (err)
        return pfs_context(err, "a host must be given without a user or a port");
    if (plan->n_hosts == CMD_PLAN_HOSTS)
        return pfs_fail(PFS_EINVAL, "more than %d hosts", CMD_PLAN_HOSTS);
    for (const struct cmd_host *h = plan->hosts; h < plan->hosts + plan->n_hosts; h++)
        if (h->id == id || strcasecmp(h->name, name) == 0)
            return pfs_fail(PFS_EINVAL, "%s has the name or the number of another host", name);
    plan->hosts[plan->n_hosts].id = id;
    snprintf(plan->hosts[plan->n_hosts++].name, PFS_HOST_MAX, "%s", name);
    if (id > plan->last_id)
        plan->last_id = id;
    return 0;
}

/* hosts: separated by commas or blanks; it is overwritten. */
static int set_zone(struct cmd_plan *plan, const char *zone, char *hosts)
{
    const int err = pfs_zone_check(zone);

    if (err)
        return err;
    for (const char *name; (name = strtok_r(NULL, ", \t", &hosts));) {
        struct cmd_host *host = find_host(plan, name);

        if (!host)
            return pfs_fail(PFS_EINVAL, "zone %s: the cluster has no host %s", zone, name);
        strcpy(host->zone, zone);
    }
    return 0;
}

static bool has_port(const struct cmd_plan *plan, unsigned port)
{
    for (unsigned i = 0; i < plan->n_postgres; i++)
        if (plan->postgres[i].port == port)
            return true;
    return false;
}

/* port 0: the first that is free, unless the plan has this volume. */
static int add_postgres(struct cmd_plan *plan, const char *volume, unsigned port)
{
    struct cmd_postgres new = {.port = port ? port : CMD_PLAN_PG_PORT};

    if (!strspn(volume, ALPHANUMERIC) || volume[strspn(volume, ALPHANUMERIC "_-")] ||
        strlen(volume) > CMD_PLAN_NAME_MAX)
        return pfs_fail(PFS_EINVAL,
                        "'%s' can't be the volume of a Postgres server: use up to %d letters, "
                        "digits, '_' and '-'",
                        volume, CMD_PLAN_NAME_MAX);
    strcpy(new.volume, volume);
    for (unsigned i = 0; volume[i]; i++)
        new.dir[i] = volume[i] == '-' ? '_' : volume[i];
    for (const struct cmd_postgres *p = plan->postgres; p < plan->postgres + plan->n_postgres;
         p++) {
        if (!port && strcmp(p->volume, volume) == 0)
            return 0;
        if (strcmp(p->dir, new.dir) == 0)
            return pfs_fail(PFS_EINVAL, "%s and %s would both be mounted on /srv/%s", p->volume,
                            volume, new.dir);
    }
    while (!port && has_port(plan, new.port))
        new.port++;
    if (has_port(plan, new.port) || new.port - CMD_PLAN_PG_PORT >= CMD_PLAN_POSTGRES)
        return pfs_fail(PFS_EINVAL, "%s needs a port of its own, from %d to %d", volume,
                        CMD_PLAN_PG_PORT, CMD_PLAN_PG_PORT + CMD_PLAN_POSTGRES - 1);
    plan->postgres[plan->n_postgres++] = new;
    return 0;
}

/* --- the file --------------------------------------------------------------------------------- */

static int take_number(char **rest, unsigned *out)
{
    const char *word = strtok_r(NULL, " \t", rest);

    if (!word || strlen(word) > 9 || word[strspn(word, "0123456789")] ||
        !(*out = (unsigned)atoi(word)))
        return pfs_fail(PFS_EINVAL, "expected a number of 1 or more");
    return 0;
}

static int take_roles(char **rest, struct cmd_host *host)
{
    for (const char *word; (word = strtok_r(NULL, " \t", rest));) {
        enum cmd_role role = 0;

        while (role < CMD_ROLES && strcmp(word, cmd_role_names[role]) != 0)
            role++;
        if (role == CMD_ROLES)
            return pfs_fail(PFS_EINVAL, "there is no role '%s'", word);
        host->is[role] = true;
    }
    return 0;
}

static int take_line(void *ctx, const char *name, char *value)
{
    struct cmd_plan *plan = ctx;
    char *rest = value ? pfs_settings_cut_comment(value) : NULL;
    const char *first;
    unsigned number = 0;
    int err;

    if (rest && pfs_settings_is_named(name, "last-host")) {
        err = take_number(&rest, &number);
        plan->last_id = number > plan->last_id ? number : plan->last_id;
        return err;
    }
    if (!rest || !(first = strtok_r(NULL, " \t", &rest)))
        return pfs_fail(PFS_EINVAL, "'%s' has no value", name);
    if (cmd_store_has_setting(name))
        return cmd_store_take_setting(&plan->store, name, first);
    if (pfs_settings_is_named(name, "zone"))
        return set_zone(plan, first, rest);
    if (pfs_settings_is_named(name, "postgres"))
        return (err = take_number(&rest, &number)) ? err : add_postgres(plan, first, number);
    if (!pfs_settings_is_named(name, "host"))
        return pfs_fail(PFS_EINVAL, "there is no setting '%s'", name);
    if ((err = take_number(&rest, &number)) || (err = add_host(plan, first, number)))
        return err;
    return take_roles(&rest, &plan->hosts[plan->n_hosts - 1]);
}

int cmd_plan_read(const char *file, struct cmd_plan *plan)
{
    return pfs_settings_read(NULL, file, take_line, plan);
}

void cmd_plan_print(FILE *f, const struct cmd_plan *plan)
{
    fputs("# The plan of a cluster. After a change, run `pagefs cluster init`, which writes this\n"
          "# file anew. See pagefs-cluster(8).\n",
          f);
    fputs(cmd_store_settings(&plan->store).s, f);
    for (const struct cmd_host *h = plan->hosts; h < plan->hosts + plan->n_hosts; h++) {
        fprintf(f, "host = %s %u", h->name, h->id);
        for (enum cmd_role role = 0; role < CMD_ROLES; role++)
            if (h->is[role])
                fprintf(f, " %s", cmd_role_names[role]);
        fputc('\n', f);
        if (*h->zone)
            fprintf(f, "zone = %s %s\n", h->zone, h->name);
    }
    fprintf(f, "last-host = %u\n", plan->last_id);
    for (unsigned i = 0; i < plan->n_postgres; i++)
        fprintf(f, "postgres = %s %u\n", plan->postgres[i].volume, plan->postgres[i].port);
}

/* --- the command line ------------------------------------------------------------------------- */

static int need_host(struct cmd_plan *plan, const char *name, struct cmd_host **out)
{
    const int err = find_host(plan, name) ? 0 : add_host(plan, name, plan->last_id + 1);

    *out = find_host(plan, name);
    return err;
}

/* Volumes that exist have their safekeepers, and only `pagefs safekeeper` changes these. */
static int give_role(struct cmd_plan *plan, const char *list, enum cmd_role role, bool is_new)
{
    struct pfs_path names = pfs_path("%s", list);
    struct cmd_host *host;
    int err = 0;

    for (char *rest = names.s; rest && !err;) {
        if ((err = need_host(plan, strsep(&rest, ","), &host)) || host->is[role])
            continue;
        host->is[role == CMD_SAFEKEEPER && !is_new ? CMD_SPARE_SAFEKEEPER : role] = true;
    }
    return err;
}

static int give_zone(struct cmd_plan *plan, const char *assignment)
{
    struct pfs_path text = pfs_path("%s", assignment);
    char *hosts = strchr(text.s, '=');

    if (!hosts || !hosts[1])
        return pfs_fail(PFS_EINVAL, "--zone %s: name its hosts, as in --zone a=db1,db4",
                        assignment);
    *hosts++ = '\0';
    return set_zone(plan, text.s, hosts);
}

static unsigned count_role(const struct cmd_plan *plan, enum cmd_role role)
{
    unsigned n = 0;

    for (unsigned i = 0; i < plan->n_hosts; i++)
        n += plan->hosts[i].is[role];
    return n;
}

static bool has_role(const struct cmd_host *host)
{
    for (size_t role = 0; role < sizeof(host->is) / sizeof(*host->is); role++)
        if (host->is[role])
            return true;
    return false;
}

/* The first n hosts were operands. Zones take turns in giving servers. */
static int give_first_roles(struct cmd_plan *plan, const struct cmd_plan_options *w, unsigned n)
{
    const char *zones[CMD_PLAN_HOSTS] = {0};
    unsigned order[CMD_PLAN_HOSTS];

    if (!w->roles[CMD_SAFEKEEPER] && n < DEFAULT_SAFEKEEPERS)
        return pfs_fail(PFS_EINVAL, "a cluster needs three hosts to survive the loss of one; to "
                                    "have fewer safekeepers, name them with --safekeepers");
    for (unsigned i = 0; i < n; i++) {
        zones[i] = plan->hosts[i].zone;
        order[i] = i;
    }
    (void)pfs_zones_alternate(zones, order, n);
    for (unsigned i = 0; i < n; i++) {
        bool *is = plan->hosts[order[i]].is;

        is[CMD_SAFEKEEPER] |= !w->roles[CMD_SAFEKEEPER] && i < DEFAULT_SAFEKEEPERS;
        is[CMD_PAGESERVER] |= !w->roles[CMD_PAGESERVER] && i < DEFAULT_PAGESERVERS;
        is[CMD_COMPUTE] |= !w->roles[CMD_COMPUTE];
    }
    return 0;
}

static int check(const struct cmd_plan *plan)
{
    if (!*plan->store.url.s)
        return pfs_fail(PFS_EINVAL,
                        "where should the volumes be stored? Give --store s3://BUCKET/PREFIX");
    if (!count_role(plan, CMD_SAFEKEEPER) || count_role(plan, CMD_SAFEKEEPER) > PFS_MEMBERS_MAX)
        return pfs_fail(PFS_EINVAL, "there must be from 1 to %d safekeepers", PFS_MEMBERS_MAX);
    if (!count_role(plan, CMD_PAGESERVER) || count_role(plan, CMD_PAGESERVER) > PFS_PAGESERVERS_MAX)
        return pfs_fail(PFS_EINVAL, "there must be from 1 to %d pageservers", PFS_PAGESERVERS_MAX);
    if (plan->n_postgres && !count_role(plan, CMD_COMPUTE))
        return pfs_fail(PFS_EINVAL, "no host runs Postgres: give --computes");
    for (const struct cmd_host *h = plan->hosts; h < plan->hosts + plan->n_hosts; h++)
        if (plan->n_hosts > 1 && pfs_address_is_loopback(cmd_host_address(h, 1).s))
            return pfs_fail(PFS_EINVAL, "%s: give the name by which the other hosts reach it",
                            h->name);
    return 0;
}

int cmd_plan_extend(struct cmd_plan *plan, const struct cmd_plan_options *w)
{
    const unsigned n_old = plan->n_hosts;
    struct cmd_host *host;
    unsigned n_named;
    int err = cmd_store_set(&plan->store, w->store, w->pageserver_options);

    for (unsigned i = 0; !err && w->hosts[i]; i++)
        err = need_host(plan, w->hosts[i], &host);
    n_named = plan->n_hosts;
    for (enum cmd_role role = 0; role < CMD_ROLES && !err; role++)
        if (w->roles[role])
            err = give_role(plan, w->roles[role], role, n_old == 0);
    for (unsigned i = 0; !err && w->zones[i]; i++)
        err = give_zone(plan, w->zones[i]);
    if (!err && n_old == 0)
        err = give_first_roles(plan, w, n_named);
    for (unsigned i = n_old; i < plan->n_hosts; i++)
        plan->hosts[i].is[CMD_COMPUTE] |= !has_role(&plan->hosts[i]);
    for (unsigned i = 0; !err && w->postgres[i]; i++)
        err = add_postgres(plan, w->postgres[i], 0);
    return err ? err : check(plan);
}
