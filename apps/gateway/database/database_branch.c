/* Looks up a database's branch in its volume, checks that it still matches the gateway's record,
 * and forgets databases whose branch is gone. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/database/database_impl.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/client/client.h"

/* The caller's scope, with the branches that resets have given its root since the call began. */
static json_t *current_scope(const struct pfs_db_caller *caller)
{
    struct pfs_databases *d = caller->databases;
    json_t *scope = json_deep_copy(caller->within), *roots = json_object_get(scope, "roots");
    const uint64_t root = pfs_json_uint(json_array_get(roots, 0), "id");
    const char *name = pfs_json_string(scope, "name");

    pthread_mutex_lock(&d->mu);
    for (size_t i = 0; root && i < d->n; i++) {
        const struct pfs_db_record *r = &d->dbs[i]->record;

        if (!pfs_db_record_has_had(r, caller->uuid, root, name))
            continue;
        for (size_t k = 0; k < r->n_floors; k++)
            if (r->floors[k].id > root)
                json_array_append_new(roots,
                                      json_pack("{s:I, s:I}", "id", (json_int_t)r->floors[k].id,
                                                "floor", (json_int_t)r->floors[k].lsn));
    }
    pthread_mutex_unlock(&d->mu);
    return scope;
}

static int ask_once(const struct pfs_db_caller *caller, const json_t *request, json_t **reply)
{
    json_t *confined = json_deep_copy(request);

    if (caller->within && json_object_set_new(confined, PFS_SCOPE_FIELD, current_scope(caller))) {
        json_decref(confined);
        confined = NULL;
    }
    return pfs_temp_send(caller->volume, confined, reply);
}

/* A request can miss a branch that a reset replaces at that moment. The next one finds the new. */
int pfs_db_ask(const struct pfs_db_caller *caller, json_t *request, json_t **reply)
{
    int err = ask_once(caller, request, reply);

    if (err == PFS_ENOENT || err == PFS_ERANGE || err == PFS_ESTALE)
        err = ask_once(caller, request, reply);
    json_decref(request);
    return err;
}

int pfs_db_lineage(const char *volume, const char *branch, bool head, json_t **out)
{
    return pfs_client_ask_new(
        volume, json_pack("{s:s, s:s, s:b}", "op", "branch.lineage", "name", branch, "head", head),
        out);
}

uint32_t pfs_db_id_in(const json_t *answer)
{
    return (uint32_t)pfs_json_uint(json_array_get(json_object_get(answer, "lineage"), 0), "id");
}

uint32_t pfs_db_parent_in(const json_t *answer)
{
    return (uint32_t)pfs_json_uint(json_array_get(json_object_get(answer, "lineage"), 1), "id");
}

static int check_volume(const struct pfs_db *db, const json_t *answer)
{
    if (strcmp(pfs_json_string(answer, "uuid"), db->uuid) == 0)
        return 0;
    return pfs_fail(PFS_ESTALE, "another volume has taken the place of the database's");
}

int pfs_db_floors(const struct pfs_db *db, const char *volume, struct pfs_db_record *r)
{
    int err = 0;

    r->n_floors = 0;
    if (!(r->floors = calloc(db->record.n_floors + 1, sizeof(*r->floors))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; i < db->record.n_floors && !err; i++) {
        const struct pfs_db_floor *floor = &db->record.floors[i];
        json_t *answer;

        err = pfs_client_ask_new(
            volume, json_pack("{s:s, s:I}", "op", "branch.lineage", "id", (json_int_t)floor->id),
            &answer);
        if (!err && !(err = check_volume(db, answer)) && pfs_db_id_in(answer))
            r->floors[r->n_floors++] = *floor;
        json_decref(answer);
    }
    return err;
}

int pfs_db_forget(struct pfs_db *db, const char *volume)
{
    struct pfs_db_record r = db->record;
    int err = pfs_db_floors(db, volume, &r);

    pfs_db_server_stop(db, SIGINT);
    r.stage = PFS_DB_GONE;
    r.script = r.columns = r.pending_point = r.pending_script = "";
    pfs_db_record_keep_masks(&r);
    if (!err)
        err = r.n_floors ? pfs_db_save(db, &r) : pfs_db_erase(db);
    free(r.floors);
    return err;
}

static bool is_its_branch(const struct pfs_db *db, const json_t *answer)
{
    const uint64_t id = db->record.branch_id;

    if (!pfs_db_id_in(answer) || !pfs_db_exists(db) || db->record.replicas)
        return false;
    if (!id)
        return pfs_json_uint(answer, "expires_ns") == db->record.claim_ns;
    return id == pfs_db_id_in(answer) || db->record.stage == PFS_DB_REPLACING;
}

bool pfs_db_is_masked(const struct pfs_db *db)
{
    return pfs_db_exists(db) && !*db->record.login && (db->record.masked || *db->record.script);
}

static int set_purpose(const struct pfs_db *db, struct pfs_db_view *view, const char *purpose)
{
    const int err = pfs_client_ask_new(
        view->volume,
        json_pack("{s:s, s:s, s:s}", "op", "branch.set", "name", db->branch, "purpose", purpose),
        NULL);

    if (!err)
        pfs_json_set_text(view->answer, "purpose", purpose);
    return err;
}

/* Keep a database without a mask from becoming production. A volume of 0.8 refuses that purpose. */
static void guard_unmasked(const struct pfs_db *db, struct pfs_db_view *view)
{
    const char *database = pfs_purpose_rules(PFS_FOR_DATABASE)->name;
    const char *user = pfs_purpose_rules(PFS_FOR_USER)->name;

    if (*db->record.login || db->replica ||
        strcmp(pfs_json_string(view->answer, "purpose"), user) != 0)
        return;
    if (set_purpose(db, view, database))
        pfs_log_debug("db", "the volume hasn't recorded that '%s' is a database: %s",
                      pfs_db_decode(db->branch).s, pfs_err_message());
}

void pfs_db_guard(struct pfs_db *db, struct pfs_db_view *view)
{
    const char *masked = pfs_purpose_rules(PFS_FOR_MASKED)->name;
    const char *purpose = pfs_json_string(view->answer, "purpose");

    db->is_guarded = strcmp(purpose, masked) == 0;
    if (db->is_guarded || !view->id)
        return;
    if (!pfs_db_is_masked(db)) {
        guard_unmasked(db, view);
        return;
    }
    db->is_guarded = set_purpose(db, view, masked) == 0;
    if (!db->is_guarded)
        pfs_log_warn("db", "the volume hasn't recorded that database '%s' is masked: %s",
                     pfs_db_decode(db->branch).s, pfs_err_message());
}

int pfs_db_refresh(struct pfs_db *db, struct pfs_db_view *view)
{
    json_t *answer;
    int err = pfs_db_lineage(view->volume, db->branch, false, &answer);

    if (err || (err = check_volume(db, answer))) {
        json_decref(answer);
        return err;
    }
    json_decref(view->answer);
    view->answer = answer;
    view->id = is_its_branch(db, answer) ? pfs_db_id_in(answer) : 0;
    pfs_db_guard(db, view);
    if (view->id || !pfs_db_exists(db) || db->record.replicas)
        return 0;
    if (db->record.stage == PFS_DB_READY && !*db->record.login)
        pfs_log_info("db", "database '%s' is gone: its branch %s", pfs_db_decode(db->branch).s,
                     pfs_db_id_in(answer) ? "was replaced"
                                          : "has expired, or was deleted or renamed");
    return pfs_db_forget(db, view->volume);
}

int pfs_db_revalidate(struct pfs_db *db, struct pfs_db_view *view)
{
    const int err = pfs_db_refresh(db, view);

    return err || view->id
               ? err
               : pfs_fail(PFS_ESTALE, "the database's branch was deleted in the meantime");
}

static int set_expiry(const char *volume, const char *branch, uint64_t ns)
{
    return pfs_client_ask_new(volume,
                              json_pack("{s:s, s:s, s:I}", "op", "branch.set", "name", branch,
                                        "expires_ns", (json_int_t)ns),
                              NULL);
}

int pfs_db_apply_expiry(const struct pfs_db *db, const struct pfs_db_view *view)
{
    if (pfs_json_uint(view->answer, "expires_ns") == db->record.expires_ns)
        return 0;
    return set_expiry(view->volume, db->branch, db->record.expires_ns);
}

int pfs_db_find_volume(struct pfs_db *db, struct pfs_path *volume)
{
    const struct pfs_databases_config *c = &db->all->config;

    *volume = pfs_path("%s", db->record.volume);
    return c->find_volume ? c->find_volume(c->ctx, db->record.volume_name, volume) : 0;
}

bool pfs_db_has_expired(const struct pfs_db_view *view)
{
    const uint64_t expires_ns = pfs_json_uint(view->answer, "expires_ns");

    return expires_ns && expires_ns <= pfs_wall_ns() && !pfs_json_bool(view->answer, "protect");
}
