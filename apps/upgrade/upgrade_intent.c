#include "apps/upgrade/upgrade_intent.h"

#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/managers.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "base/replace_file.h"
#include "fs/client/locate.h"
#include "pg/cluster/owner.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/succession.h"

#define FIELD(member) PFS_JSON_FIELD(struct pfs_pg_intent, member)
static const struct pfs_json_field fields[] = {
    FIELD(branch),      FIELD(line),      FIELD(pgdata),   FIELD(from),
    FIELD(from_bindir), FIELD(to_bindir), FIELD(rollback), {0}};

/* --- the file --------------------------------------------------------------------------------- */

/* A served volume's directory on this machine goes with its mount, which an agent replaces. */
static struct pfs_path file_of(const struct pfs_pg_place *p, const char *branch, const char *root)
{
    if (*pfs_served_url(root).s)
        return pfs_runtime_path("upgrade", root);
    return pfs_path("%s/upgrade.%s.json", p->volume, branch);
}

static json_t *encode_server(const struct pfs_pg_deployment *d)
{
    const struct pfs_pg_outage *o = &d->server;

    return json_pack("{s:i, s:i, s:s, s:s, s:o}", "pid", (int)o->pid, "port", (int)o->port, "unit",
                     o->unit, "spec", pfs_pg_spec_setting(&o->spec).s, "settings",
                     pfs_pg_settings_to_json(&d->given));
}

static int decode_server(const json_t *j, struct pfs_pg_outage *out)
{
    out->pid = (pid_t)pfs_json_uint(j, "pid");
    out->port = (unsigned)pfs_json_uint(j, "port");
    PFS_SET_TEXT(out->unit, pfs_json_string(j, "unit"));
    pfs_pg_spec_read(&out->spec, pfs_json_string(j, "spec"));
    return pfs_pg_settings_from_json(&out->settings, json_object_get(j, "settings"));
}

int pfs_pg_intent_write(const struct pfs_pg_deployment *d, const struct pfs_pg_cluster *programs)
{
    const struct pfs_replace_options options = {.access.mode = 0600};
    struct pfs_path dir = file_of(&d->place, d->branch, d->root.s), name = dir;
    struct pfs_pg_intent intent = {
        .branch = d->id,
        .line = pfs_json_uint(pfs_pg_place_branch_by_id(&d->place, d->id), "line_id"),
        .rollback = atoi(programs->version) < atoi(d->cluster.version)};
    json_t *j;
    int err;

    PFS_SET_TEXT(intent.pgdata, d->pgdata.s);
    PFS_SET_TEXT(intent.from, d->cluster.version);
    PFS_SET_TEXT(intent.from_bindir, d->cluster.bindir);
    PFS_SET_TEXT(intent.to_bindir, programs->bindir);
    j = pfs_json_fields_write(fields, &intent);
    json_object_set_new(j, "server", encode_server(d));
    json_object_set(j, "replicas", d->replicas);
    err = pfs_replace_json_file(dirname(dir.s), basename(name.s), j, 0, &options);
    json_decref(j);
    return err;
}

int pfs_pg_intent_read(const struct pfs_pg_place *p, const char *branch, struct pfs_pg_intent *out)
{
    struct pfs_path root, file;
    json_t *j;
    FILE *f;
    int err = pfs_pg_place_root(p, branch, &root);

    *out = (struct pfs_pg_intent){0};
    if (err)
        return err;
    file = file_of(p, branch, root.s);
    if (!(f = fopen(file.s, "re")))
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", file.s);
    j = json_loadf(f, 0, NULL);
    fclose(f);
    if (!j)
        return pfs_fail(PFS_ECORRUPT, "%s is damaged: start the servers by hand, and remove it",
                        file.s);
    /* The branch may have been deleted, and its name be used again. */
    if (pfs_json_uint(j, "line") == pfs_json_uint(pfs_pg_place_branch(p, branch), "line_id")) {
        pfs_json_fields_read(fields, j, out);
        out->replicas = json_incref(json_object_get(j, "replicas"));
        err = decode_server(json_object_get(j, "server"), &out->server);
    }
    json_decref(j);
    return err;
}

void pfs_pg_intent_release(struct pfs_pg_intent *intent)
{
    pfs_pg_settings_release(&intent->server.settings);
    json_decref(intent->replicas);
}

void pfs_pg_intent_remove(const struct pfs_pg_deployment *d)
{
    const struct pfs_path file = file_of(&d->place, d->branch, d->root.s);

    if (unlink(file.s) != 0 && errno != ENOENT)
        pfs_notice("warning: remove %s, or the next upgrade takes this one for unfinished: %s",
                   file.s, strerror(errno));
}

/* --- finishing it ----------------------------------------------------------------------------- */

int pfs_pg_intent_settle_name(const struct pfs_pg_intent *intent, struct pfs_pg_place *p,
                              const char *branch)
{
    struct pfs_pg_server server;
    struct pfs_pg_cluster c;
    struct pfs_path root, seal;
    int err;

    if (pfs_pg_spec_is_by(&intent->server.spec, PFS_PG_BY_HA)) /* its agent does that */
        return 0;
    if ((err = pfs_pg_succession_resume_upgrade(p, branch, intent->pgdata)) ||
        (err = pfs_pg_place_refresh(p)) || (err = pfs_pg_place_root(p, branch, &root)) ||
        (err = pfs_pg_cluster_find(root.s, intent->pgdata, &c)) ||
        (err = pfs_pg_deployment_await_steady(c.data, &server)) ||
        (err = pfs_pg_mark_read(&c, PFS_PG_MARK_SEAL, &seal)))
        return err;
    /* The old cluster gets its standby.signal just before its seal. */
    if (server.pid || *seal.s ||
        pfs_json_uint(pfs_pg_place_branch(p, branch), "id") != intent->branch)
        return 0;
    return pfs_pg_remove_as_owner(&c, "standby.signal");
}

int pfs_pg_intent_restart(const struct pfs_pg_intent *intent, struct pfs_pg_deployment *d)
{
    int err = 0;

    if (!d->server.pid && !pfs_pg_spec_is_by(&intent->server.spec, PFS_PG_BY_HA)) {
        pfs_notice("starting Postgres %s on %s as it ran before", d->cluster.version, d->branch);
        d->server = intent->server;
        d->server.settings.n = 0;
        pfs_pg_settings_release(&d->given);
        err = pfs_pg_settings_append(&d->given, &intent->server.settings);
        if (!err)
            err = pfs_pg_deployment_start(d, &d->cluster);
    }
    json_decref(d->replicas);
    d->replicas = json_incref(intent->replicas);
    for (unsigned i = 0; i < d->standbys.n; i++)
        d->standbys.all[i].id = 0; /* it may be the new one already */
    return err ? err : pfs_pg_deployment_renew_replicas(d, &d->cluster);
}
