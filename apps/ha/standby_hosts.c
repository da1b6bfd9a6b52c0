#include "apps/ha/standby_hosts.h"

#include <poll.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "base/progress.h"
#include "pg/cluster/owner.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/succession.h"

#define POLL_MS     100
#define PATIENCE_MS 600000
#define TRIES_MAX   3 /* new standbys that may fail, before we stop waiting */

/* --- installed versions ----------------------------------------------------------------------- */

int pfs_ha_report_programs(const struct pfs_ha *ha)
{
    const struct pfs_path now =
        ha->bindir ? pfs_path("%s", ha->cluster.version) : pfs_pg_packaged_versions();
    struct pfs_path reported;
    const int err = pfs_pg_mark_read(&ha->cluster, PFS_PG_PROGRAMS_MARK, &reported);

    if (err || strcmp(now.s, reported.s) == 0)
        return err;
    return pfs_pg_mark_write(&ha->cluster, PFS_PG_PROGRAMS_MARK, now.s);
}

/* A mark with another id was inherited from an earlier standby. */
static void read_versions(const char *data, struct pfs_ha_standby *standby)
{
    uint32_t id;
    FILE *f;

    if (pfs_pg_read_as_owner(data, PFS_PG_PROGRAMS_MARK, &f))
        return;
    if (fscanf(f, "%u %127[0-9, ]", &id, standby->versions) != 2 || id != standby->id)
        standby->versions[0] = '\0';
    fclose(f);
}

bool pfs_ha_standby_has_version(const struct pfs_ha_standby *standby, const char *version)
{
    return strstr(pfs_path(" %s,", standby->versions).s, pfs_path(" %s,", version).s) != NULL;
}

/* --- finding them ----------------------------------------------------------------------------- */

static int add_if_alive(const struct pfs_pg_place *p, const char *pgdata,
                        struct pfs_ha_standby standby, struct pfs_ha_standbys *out)
{
    const struct pfs_pg_primary where = {p->volume, p->mount, standby.branch, pgdata, NULL};
    struct pfs_pg_primary_state state;
    const int err = pfs_pg_primary_inspect(&where, &state);

    if (err || !*state.writer.s)
        return err;
    if (out->n == PFS_HA_STANDBYS_MAX)
        return pfs_fail(PFS_EINVAL, "there are more than %d standbys", PFS_HA_STANDBYS_MAX);
    read_versions(pfs_path("%s/%s", state.root.s, pgdata).s, &standby);
    out->all[out->n++] = standby;
    return 0;
}

int pfs_ha_standbys_find(const struct pfs_pg_place *p, const char *branch, const char *pgdata,
                         struct pfs_ha_standbys *out)
{
    const json_t *all = json_object_get(p->list, "branches"), *one;
    int err = 0;

    out->n = 0;
    for (size_t i = 0; !err && (one = json_array_get(all, i)); i++) {
        const char *name = pfs_json_string(one, "name");
        struct pfs_ha_standby standby = {.id = (uint32_t)pfs_json_uint(one, "id")};
        const char *node = pfs_ha_node_of(branch, name, &standby.is_delayed);

        if (!node || !pfs_json_bool(one, "standby"))
            continue;
        PFS_SET_TEXT(standby.branch, name);
        PFS_SET_TEXT(standby.node, node);
        err = add_if_alive(p, pgdata, standby, out);
    }
    return err;
}

/* --- waiting for a new one -------------------------------------------------------------------- */

/* An agent ends its old server before it makes a new branch. Only a standby that really replays
 * reports a position; the agent's own connection, which keeps the WAL, doesn't. */
static const char streams_sql[] = "select from pg_stat_replication where state = 'streaming' "
                                  "and application_name = left($1, 63) and replay_lsn is not null";

int pfs_ha_standby_await_new(const struct pfs_pg_place *p, struct pfs_pg_session *primary,
                             const struct pfs_ha_standby *old)
{
    const uint64_t until_ms = pfs_mono_ms() + PATIENCE_MS;
    struct pfs_progress progress;
    uint32_t last_id = old->id, id;
    unsigned tries = 0;
    int err = 0;

    pfs_progress_start(&progress, true);
    while (!err) {
        if (pfs_pg_branch_named(p->volume, old->branch, &id) == 0 && id != last_id) {
            last_id = id;
            tries++;
        }
        err = pfs_pg_sql(primary, streams_sql, old->node, NULL, 0);
        if (err || (tries > 0 && pfs_pg_sql_rows(primary) > 0))
            break;
        pfs_progress_waiting(&progress, pfs_path("the standby on %s", old->node).s);
        (void)poll(NULL, 0, POLL_MS);
        if (tries > TRIES_MAX || pfs_mono_ms() > until_ms)
            err = pfs_fail(PFS_EAGAIN,
                           "the standby on %s doesn't come back: `pagefs ha status` "
                           "on that host says why",
                           old->node);
        else
            err = pfs_canceled();
    }
    pfs_progress_clear(&progress);
    return err;
}
