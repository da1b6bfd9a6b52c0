/* pagefs cluster init: generates the certificates, configuration and installation scripts for the
 * hosts of a pagefs cluster. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "apps/cli/cmd.h"
#include "apps/cli/table.h"
#include "base/json.h"
#include "objstore/bucket_url.h"
#include "tools/cluster_init/cluster_dir.h"

static void warn_of_no_keys(const struct cmd_cluster *c, const char *dir, FILE *out)
{
    static const struct {
        const char *identity, *variables;
        const char *signs[4]; /* of keys in the variables */
    } clouds[] = {
        [PFS_CLOUD_S3] = {"role",
                          "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
                          {"AWS_ACCESS_KEY_ID"}},
        [PFS_CLOUD_AZURE] = {"managed identity",
                             "AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_KEY",
                             {"_KEY=", "_SECRET=", "_SAS_TOKEN=", "_CONNECTION_STRING="}},
        [PFS_CLOUD_GOOGLE] = {"service account",
                              "GOOGLE_APPLICATION_CREDENTIALS, naming a file that they have,",
                              {"GS_ACCESS_KEY_ID", "GOOGLE_APPLICATION_CREDENTIALS"}},
    };
    const enum pfs_cloud cloud = pfs_cloud_of(c->plan.store.url.s);

    if (cloud == PFS_CLOUD_NONE)
        return;
    for (unsigned i = 0; i < 4 && clouds[cloud].signs[i]; i++)
        if (strstr(c->store_variables.s, clouds[cloud].signs[i]))
            return;
    fprintf(out,
            "The pageservers get no keys for the store. Unless their machines have a %s, put\n"
            "%s into %s/store.env, and run this again.\n",
            clouds[cloud].identity, clouds[cloud].variables, dir);
}

static void print_hosts(const struct cmd_plan *plan)
{
    static const char *const titles[] = {"HOST", "ROLES", NULL};
    struct cmd_table t;

    cmd_table_init(&t, false, titles);
    for (const struct cmd_host *h = plan->hosts; h < plan->hosts + plan->n_hosts; h++) {
        struct pfs_path roles = {""};

        for (enum cmd_role role = 0; role < CMD_ROLES; role++)
            if (h->is[role])
                roles = pfs_path("%s%s%s", roles.s, *roles.s ? ", " : "", cmd_role_names[role]);
        if (*h->zone)
            roles = pfs_path("%s; in zone %s", roles.s, h->zone);
        cmd_table_text(&t, h->name);
        cmd_table_text(&t, roles.s);
    }
    cmd_table_print(&t);
}

static void print_verdict(struct pfs_zone_verdict v, FILE *out)
{
    if (v.outcome == PFS_ZONE_SURVIVES)
        fprintf(out, "With these zones, %s.\n", pfs_zone_verdict_text(&v).s);
    else
        fprintf(stderr, "pagefs cluster init: warning: %s\n", pfs_zone_verdict_text(&v).s);
}

static void print_zone_loss(const struct cmd_plan *plan, FILE *out)
{
    const struct pfs_zoned_servers safekeepers = cmd_plan_servers(plan, CMD_SAFEKEEPER);
    const struct pfs_zoned_servers pageservers = cmd_plan_servers(plan, CMD_PAGESERVER);

    if (!pfs_zones_are_used(&safekeepers) && !pfs_zones_are_used(&pageservers))
        return;
    print_verdict(pfs_zones_judge_commits(&safekeepers), out);
    print_verdict(pfs_zones_judge_reads(&safekeepers, &pageservers), out);
}

static void print_next_steps(const struct cmd_cluster *c)
{
    const struct cmd_plan *plan = &c->plan;
    const struct pfs_path dir = pfs_shell_word(c->dir);
    const struct cmd_host *pageserver = plan->hosts;

    while (!pageserver->is[CMD_PAGESERVER])
        pageserver++;
    printf("\nEach host has a script with new certificates. With the packages installed, run:\n"
           "    for h in");
    for (unsigned i = 0; i < plan->n_hosts; i++)
        printf(" %s", plan->hosts[i].name);
    printf("; do ssh root@$h sh <%s/$h.sh; done\n", dir.s);
    for (unsigned i = 0; i < plan->n_postgres; i++)
        printf("Postgres starts on port %u once its volume exists:\n"
               "    ssh root@%s pagefs volume create %s\n"
               "    PGSERVICEFILE=%s/pg_service.conf psql service=%s\n",
               plan->postgres[i].port, pageserver->name, plan->postgres[i].volume, dir.s,
               plan->postgres[i].volume);
    for (const struct cmd_host *h = plan->hosts; h < plan->hosts + plan->n_hosts; h++)
        if (h->is[CMD_SPARE_SAFEKEEPER])
            printf("The spare safekeeper gets a volume by `pagefs safekeeper add %s -V VOLUME`, or "
                   "replace.\n",
                   cmd_host_address(h, CMD_PORT_SAFEKEEPER).s);
    warn_of_no_keys(c, dir.s, stdout);
    printf("Keep %s secret, and back it up: it has the key that signs certificates.\n", dir.s);
}

static json_t *encode_host(const struct cmd_cluster *c, const struct cmd_host *h)
{
    json_t *j = json_object(), *roles = json_array();

    for (enum cmd_role role = 0; role < CMD_ROLES; role++)
        if (h->is[role])
            json_array_append_new(roles, json_string(cmd_role_names[role]));
    pfs_json_set_text(j, "name", h->name);
    json_object_set_new(j, "roles", roles);
    pfs_json_set_text(j, "zone", *h->zone ? h->zone : NULL);
    pfs_json_set_text(j, "script", pfs_path("%s/%s.sh", c->dir, h->name).s);
    return j;
}

static json_t *encode(const struct cmd_cluster *c)
{
    const struct cmd_plan *plan = &c->plan;
    json_t *hosts = json_array(), *postgres = json_array();

    for (unsigned i = 0; i < plan->n_hosts; i++)
        json_array_append_new(hosts, encode_host(c, &plan->hosts[i]));
    for (unsigned i = 0; i < plan->n_postgres; i++)
        json_array_append_new(postgres, json_pack("{s:s, s:i}", "volume", plan->postgres[i].volume,
                                                  "port", (int)plan->postgres[i].port));
    return json_pack("{s:o, s:o, s:o}", "dir", pfs_json_text(c->dir), "hosts", hosts, "postgres",
                     postgres);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    static struct cmd_cluster cluster; /* too large for a stack */
    struct cmd_plan_options w = {0};
    bool json = false;
    const struct pfs_option options[] = {
        {"store", 's', "URL",
         "s3://BUCKET/PREFIX, or az:// or gs://, for all volumes. The first run takes its keys and "
         "endpoint from the variables AWS_..., AZURE_... or GS_...",
         .text = &w.store},
        {"postgres", 'p', "VOLUME", "run Postgres on this volume, with failover; repeatable",
         .texts = w.postgres, .max = CMD_PLAN_POSTGRES},
        {"dir", 'd', "DIR", "where the files are kept (default: pagefs-cluster)",
         .text = &cluster.dir},
        {"options", 'o', "OPTIONS", "extra mount options for the pageservers",
         .text = &w.pageserver_options},
        {"safekeepers", 0, "HOST,...", "the hosts that run a safekeeper",
         .text = &w.roles[CMD_SAFEKEEPER]},
        {"pageservers", 0, "HOST,...", "the hosts that run a pageserver",
         .text = &w.roles[CMD_PAGESERVER]},
        {"computes", 0, "HOST,...", "the hosts that may run Postgres",
         .text = &w.roles[CMD_COMPUTE]},
        {"zone", 'z', "NAME=HOST,...", "these hosts are in that zone; repeatable", .texts = w.zones,
         .max = CMD_PLAN_ZONES},
        {"gateway", 0, "HOST", "run pagefs-gateway there", .text = &w.roles[CMD_GATEWAY]},
        CMD_JSON(&json),
        {0},
    };
    const int code = cmd_options(cmd, argc, argv, options);

    if (code >= 0)
        return code;
    if (!cluster.dir)
        cluster.dir = "pagefs-cluster";
    w.hosts = (const char *const *)argv + optind;
    umask(077);
    if (cmd_cluster_dir_write(&cluster, &w))
        return cmd_fail(argv, CMD_FAILED);
    if (!json)
        print_hosts(&cluster.plan);
    print_zone_loss(&cluster.plan, json ? stderr : stdout);
    if (json) {
        warn_of_no_keys(&cluster, pfs_shell_word(cluster.dir).s, stderr);
        return cmd_print_json(argv, encode(&cluster), false);
    }
    print_next_steps(&cluster);
    return CMD_OK;
}

const struct cmd cmd_cluster_init = {
    .name = "cluster init",
    .summary = "write certificates and configuration for the hosts of a cluster",
    .usage = "HOST... --store URL [--postgres VOLUME] [OPTION...]",
    .help = "Write a script for each HOST, which installs its certificates and configuration,\n"
            "and starts its services. The first three hosts get a safekeeper, the first two a\n"
            "pageserver, from different zones if there are any. All may run Postgres. No\n"
            "host is contacted. Run it again to renew the certificates, or to add hosts and\n"
            "roles; what was given before is remembered.\n",
    .run = run,
};
