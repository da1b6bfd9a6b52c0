/* Compares a database's record with its volume. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/client/client.h"
#include "pg/gateway/database_impl.h"

int pfs_db_ask(const struct pfs_db_caller *caller, json_t *request, json_t **reply)
{
    if (request && caller->within &&
        json_object_set_new(request, PFS_SCOPE_FIELD, json_deep_copy(caller->within)) != 0) {
        json_decref(request);
        request = NULL;
    }
    return pfs_client_ask_new(caller->volume, request, reply);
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
    if (!(r->floors = calloc(db->record.n_floors + 2, sizeof(*r->floors))))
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
    r.script = "";
    if (!err)
        err = r.n_floors ? pfs_db_save(db, &r) : pfs_db_erase(db);
    free(r.floors);
    return err;
}

static bool is_its_branch(const struct pfs_db *db, const json_t *answer)
{
    const uint64_t id = db->record.branch_id;

    if (!pfs_db_id_in(answer) || !pfs_db_exists(db))
        return false;
    if (!id)
        return pfs_json_uint(answer, "expires_ns") == db->record.claim_ns;
    return id == pfs_db_id_in(answer) || db->record.stage == PFS_DB_REPLACING;
}

int pfs_db_look(struct pfs_db *db, struct pfs_db_view *view)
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
    if (view->id || !pfs_db_exists(db))
        return 0;
    if (db->record.stage == PFS_DB_READY)
        pfs_log_info("db", "database '%s' is gone: its branch %s", pfs_db_decode(db->branch).s,
                     pfs_db_id_in(answer) ? "was replaced"
                                          : "has expired, or was deleted or renamed");
    return pfs_db_forget(db, view->volume);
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
