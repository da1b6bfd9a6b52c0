#include "pg/replica/replica_record.h"

#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/json_fields.h"
#include "migrate/pg/replica/old_replica_record.h"
#include "pg/cluster/owner.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/renewal_due.h"

struct pfs_pg_replica_record pfs_pg_replica_record(const char *source, const char *owner)
{
    struct pfs_pg_replica_record record = {.source = pfs_path("%s", source),
                                           .renewal.after_ns = PFS_PG_RENEW_NEVER};

    PFS_SET_TEXT(record.owner, owner ? owner : PFS_PG_BY_USER);
    return record;
}

static int decode(const json_t *j, struct pfs_pg_replica_record *out)
{
    PFS_SET_TEXT(out->owner, pfs_json_string(j, "owner"));
    out->port = (unsigned)pfs_json_uint(j, "port");
    out->bindir = pfs_path("%s", pfs_json_string(j, "bindir"));
    if (pfs_json_uint(j, "renew_after_ns"))
        out->renewal.after_ns = pfs_json_uint(j, "renew_after_ns");
    out->renewal.ends_idle = pfs_json_bool(j, "end_idle_sessions");
    return pfs_pg_settings_from_json(&out->settings, json_object_get(j, "settings"));
}

int pfs_pg_replica_record_read(const struct pfs_pg_cluster *c, struct pfs_pg_replica_record *out)
{
    json_t *j;
    FILE *f;
    int err;

    *out = pfs_pg_replica_record("", PFS_PG_BY_USER);
    err = pfs_pg_mark_read(c, PFS_PG_MARK_REPLICA, &out->source);
    if (err || !*out->source.s || (err = pfs_pg_read_as_owner(c->data, PFS_PG_MARK_REPLICA, &f)))
        return err;
    (void)!fscanf(f, "%*[^\n]");
    j = json_loadf(f, 0, NULL);
    if (ferror(f))
        err = pfs_fail(PFS_EIO, "%s/" PFS_PG_MARK_REPLICA " can't be read", c->data);
    else
        err = j ? decode(j, out) : pfs_old_replica_record_read(c, out);
    fclose(f);
    json_decref(j);
    return err;
}

int pfs_pg_replica_record_write(const struct pfs_pg_cluster *c,
                                const struct pfs_pg_replica_record *record)
{
    json_t *j = json_pack("{s:s, s:i, s:o, s:o, s:b}", "owner", record->owner, "port",
                          (int)record->port, "bindir", pfs_json_text(record->bindir.s), "settings",
                          pfs_pg_settings_to_json(&record->settings), "end_idle_sessions",
                          record->renewal.ends_idle);
    char *line, *text = NULL;
    int err;

    if (record->renewal.after_ns != PFS_PG_RENEW_NEVER)
        pfs_json_set_uint(j, "renew_after_ns", record->renewal.after_ns);
    line = json_dumps(j, 0);
    if (line && asprintf(&text, "%s\n%s", record->source.s, line) < 0)
        text = NULL;
    err = text ? pfs_pg_mark_write(c, PFS_PG_MARK_REPLICA, text)
               : pfs_fail(PFS_ENOMEM, "out of memory");
    free(text);
    free(line);
    json_decref(j);
    return err;
}

int pfs_pg_replica_record_update(struct pfs_pg_replica_record *record,
                                 const struct pfs_pg_options *given, bool *keeps_settings,
                                 struct pfs_path *notice)
{
    const struct pfs_path missing = pfs_pg_settings_missing(&record->settings, &given->settings);

    *keeps_settings = given->settings.n == 0 && !given->port;
    notice->s[0] = '\0';
    if (*missing.s)
        *notice = pfs_path("The replica %s its earlier --set values for %s.",
                           *keeps_settings ? "keeps" : "no longer has", missing.s);
    PFS_SET_TEXT(record->owner, given->needs.manager ? given->needs.manager : PFS_PG_BY_USER);
    if (given->port)
        record->port = given->port;
    if (given->bindir && !realpath(given->bindir, record->bindir.s))
        record->bindir.s[0] = '\0';
    if (given->renewal)
        record->renewal = *given->renewal;
    if (*keeps_settings)
        return 0;
    pfs_pg_settings_release(&record->settings);
    return pfs_pg_settings_append(&record->settings, &given->settings);
}

/* A branch's users can write its record. So the source that the record names is trusted only if the
 * catalog names the same branch as the upstream. */
int pfs_pg_replica_find(const struct pfs_pg_place *p, const char *name, const char *pgdata,
                        struct pfs_pg_replica *out)
{
    const json_t *branch = pfs_pg_place_branch(p, name);
    const char *source = out->record.source.s;
    struct pfs_path root;
    int err = pfs_pg_place_root(p, name, &root);

    *out = (struct pfs_pg_replica){.name = pfs_path("%s", name)};
    if (!err)
        err = pfs_pg_cluster_find(root.s, pgdata, &out->cluster);
    if (!err)
        err = pfs_pg_replica_record_read(&out->cluster, &out->record);
    if (err)
        return err;
    if (!*source || *pfs_json_string(branch, "owner") ||
        strcmp(pfs_json_string(branch, "upstream"), source) != 0)
        return pfs_fail(PFS_EINVAL, "branch %s isn't a replica; `pagefs pg replica` makes one",
                        name);
    err = pfs_pg_server_inspect(out->cluster.data, &out->server);
    return err ? err : pfs_pg_cluster_pgdata(&out->cluster, &out->pgdata);
}
