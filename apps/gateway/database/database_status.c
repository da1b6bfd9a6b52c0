/* Describes databases in the answers of the operations db.*. */
#include <string.h>

#include "apps/gateway/database/database_impl.h"
#include "apps/gateway/replica/replica_set.h"

const struct pfs_field pfs_db_fields[] = {
    {"created", PFS_FIELD_BOOL, "only of db.create; false: it existed"},
    {"url", PFS_FIELD_TEXT, "with the password; only of db.create, db.reset, db.rotate and db.url"},
    {"name", PFS_FIELD_TEXT, "the database's name"},
    {"branch", PFS_FIELD_TEXT, "its branch's name, which has %2F for a slash"},
    {"branch_id", PFS_FIELD_COUNT, "its branch's id"},
    {"parent", PFS_FIELD_TEXT, "its branch's parent; null outside the token's subtree"},
    {"from", PFS_FIELD_POINT, "what it was made from, and is reset to"},
    {"state", PFS_FIELD_TEXT,
     "running, sleeping, starting, stopping, preparing, masking, lagging or failed"},
    {"error", PFS_FIELD_TEXT, "why it or its last reset has failed, or it didn't wake; or null"},
    {"warning", PFS_FIELD_TEXT,
     "what its mask has emptied or ignored, or that its data is old; or null"},
    {"clients", PFS_FIELD_COUNT, "connections that have logged in"},
    {"created_ns", PFS_FIELD_COUNT, "when it was made, in ns since 1970"},
    {"created_by", PFS_FIELD_TEXT, "the name of the token that has made it"},
    {"expires_ns", PFS_FIELD_EXPIRY, "when it is deleted; 0: never"},
    {"user", PFS_FIELD_TEXT, "its login role"},
    {"database", PFS_FIELD_TEXT, "the cluster's database that its URL names"},
    {"superuser", PFS_FIELD_BOOL, "whether the role is one"},
    {"masked", PFS_FIELD_BOOL, "it has a mask, or descends from a masked state"},
    {"settings", PFS_FIELD_ANY, "its own, as an object with names and values"},
    {"read_only", PFS_FIELD_BOOL, "no client can change its data"},
    {"replicas", PFS_FIELD_COUNT, "how many it is to have; a copy lacks this and the next two"},
    {"max_lag_ns", PFS_FIELD_SPAN, "replicas that lag by more get no sessions"},
    {"members", PFS_FIELD_ANY,
     "a list of its replicas, with branch, state, frozen, clients and lag_ns"},
    {"address", PFS_FIELD_TEXT, "its URL without the password"},
    {0},
};

const struct pfs_field pfs_db_list_fields[] = {
    {"databases", PFS_FIELD_ANY, "a list, each as the answer of db.start"},
    {"servers", PFS_FIELD_COUNT, "that run on this gateway"},
    {"max_servers", PFS_FIELD_COUNT, "their limit"},
    {0},
};

/* The caller holds mu, as for the next two. */
static const char *state_of(const struct pfs_db *db)
{
    static const char *const servers[] = {[PFS_DB_SLEEPING] = "sleeping",
                                          [PFS_DB_STARTING] = "starting",
                                          [PFS_DB_RUNNING] = "running",
                                          [PFS_DB_STOPPING] = "stopping"};

    if (db->record.stage == PFS_DB_READY && !*db->record.pending_point)
        return servers[db->server];
    if (*db->record.error || (!db->held && !*db->record.pending_point))
        return "failed";
    return *db->record.script ? "masking" : "preparing";
}

/* What a mask has said may contain the data that it was to hide. */
static struct pfs_path error_of(const struct pfs_db *db, const struct pfs_db_caller *caller)
{
    const struct pfs_db_record *r = &db->record;
    const bool hides = caller->subtree && *r->script && strcmp(caller->who, r->changed_by) != 0;
    const bool is_ready = r->stage == PFS_DB_READY;

    if (is_ready && db->failed_err)
        return pfs_path("%s", db->failure);
    if (*r->error)
        return pfs_path("%s%s", is_ready ? PFS_DB_UNCHANGED ": " : "",
                        hides ? "its mask has failed" : r->error);
    if (is_ready || db->held || *r->pending_point)
        return (struct pfs_path){""};
    return pfs_path("it was interrupted: create or reset it again");
}

void pfs_db_describe(const struct pfs_db *db, const struct pfs_db_caller *caller,
                     const json_t *entry, json_t *j)
{
    const struct pfs_db_record *r = &db->record;
    const char *parent = pfs_json_string(entry, "parent");
    const struct pfs_path error = error_of(db, caller);
    const struct pfs_db_settings settings =
        pfs_db_settings_within(&r->settings, &db->all->config.limits);

    pfs_json_set_text(j, "name", pfs_db_decode(db->branch).s);
    pfs_json_set_text(j, "branch", db->branch);
    pfs_json_set_uint(j, "branch_id", pfs_json_uint(entry, "id"));
    pfs_json_set_text(j, "parent", *parent ? pfs_db_decode(parent).s : NULL);
    pfs_json_set_text(j, "from", *parent || !caller->subtree ? pfs_db_decode(r->from).s : NULL);
    pfs_json_set_text(j, "state", state_of(db));
    pfs_json_set_text(j, "error", *error.s ? error.s : NULL);
    pfs_json_set_text(j, "warning", *r->warning ? r->warning : NULL);
    pfs_json_set_uint(j, "clients", db->clients);
    pfs_json_set_uint(j, "created_ns", r->created_ns);
    pfs_json_set_text(j, "created_by", r->created_by);
    pfs_json_set_uint(j, "expires_ns", pfs_json_uint(entry, "expires_ns"));
    pfs_json_set_text(j, "user", db->role);
    pfs_json_set_text(j, "database", r->database);
    pfs_json_set_bool(j, "superuser", r->superuser);
    pfs_json_set_bool(j, "masked", r->masked);
    (void)pfs_db_settings_write(&settings, j);
    pfs_json_set_text(
        j, "address",
        pfs_db_url(db, caller->host, r->replicas ? r->roles : NULL, "", r->database).s);
    if (r->replicas)
        pfs_db_replicas_describe(db, j);
}

static bool is_its_entry(const struct pfs_db_record *r, const json_t *entry)
{
    const uint64_t id = pfs_json_uint(entry, "id");

    return entry && (!r->branch_id || r->branch_id == id || pfs_db_record_find(r, id) ||
                     r->stage == PFS_DB_REPLACING);
}

/* The caller holds mu. by_name: the branches that the caller may see. */
static json_t *list_visible(struct pfs_databases *d, const struct pfs_db_caller *caller,
                            const char *uuid, const json_t *by_name)
{
    json_t *all = json_array();

    for (size_t i = 0; i < d->n; i++) {
        struct pfs_db *db = d->dbs[i];
        const json_t *entry = json_object_get(by_name, db->branch);

        if (!pfs_db_exists(db) || *db->record.login || strcmp(db->uuid, uuid) != 0)
            continue;
        if (db->record.replicas ? !caller->subtree : is_its_entry(&db->record, entry)) {
            json_t *j = json_object();

            pfs_db_describe(db, caller, entry, j);
            json_array_append_new(all, j);
        } else if (!caller->subtree) {
            db->checked_ns = 0; /* it seems to be gone */
        }
    }
    return all;
}

int pfs_db_list(struct pfs_databases *d, const struct pfs_db_caller *caller, const json_t *request,
                json_t *answer)
{
    json_t *volume = NULL, *names = NULL, *by_name = json_object(), *entry;
    int err = pfs_db_lineage(caller->volume, "", false, &volume);

    (void)request;
    if (!err)
        err = pfs_db_ask(caller, json_pack("{s:s}", "op", "branch.names"), &names);
    for (size_t i = 0; (entry = json_array_get(json_object_get(names, "branches"), i)); i++)
        json_object_set(by_name, pfs_json_string(entry, "name"), entry);
    pthread_mutex_lock(&d->mu);
    if (!err)
        json_object_set_new(answer, "databases",
                            list_visible(d, caller, pfs_json_string(volume, "uuid"), by_name));
    pfs_json_set_uint(answer, "servers", d->servers);
    pfs_json_set_uint(answer, "max_servers", d->config.max_servers);
    pthread_mutex_unlock(&d->mu);
    json_decref(by_name);
    json_decref(names);
    json_decref(volume);
    return err;
}
