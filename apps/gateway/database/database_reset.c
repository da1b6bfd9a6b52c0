/* Resets a database to another point in history. A reset builds a temporary database, while the
 * real one goes on serving. One change of the volume's catalog then gives the new branch the name
 * of the old one. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/database/database_impl.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/client/client.h"

/* --- the record ------------------------------------------------------------------------------- */

/* Have the tokens whose root was the previous branch follow. */
static int announce(struct pfs_db *db)
{
    const struct pfs_databases_config *c = &db->all->config;
    const uint32_t old = (uint32_t)db->record.previous_id;
    struct pfs_db_record r = db->record;

    if (!old)
        return 0;
    if (c->replaced)
        c->replaced(c->ctx, db->uuid, old, pfs_databases_floor(db->all, db->uuid, old, NULL),
                    (uint32_t)r.branch_id);
    r.previous_id = 0;
    return pfs_db_save(db, &r);
}

/* Note what a later gateway needs to complete the reset. A database that gets its first mask has no
 * state that could go on serving, so it is closed now. */
static int note_begin(struct pfs_db *db, const struct pfs_db_caller *caller,
                      const struct pfs_db_plan *plan, struct pfs_db_view *view)
{
    const bool serves = db->record.stage == PFS_DB_READY && (!plan->script || *db->record.script);
    const bool is_closed = plan->script && (!*db->record.script || !db->record.branch_id);
    struct pfs_db_record r = serves ? db->record : pfs_db_planned(db, caller, plan);
    char *scope = json_dumps(caller->within, JSON_COMPACT);
    int err;

    if (caller->within && !scope)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (db->record.stage == PFS_DB_REPLACING)
        r.stage = PFS_DB_REPLACING;
    else
        r.branch_id = view->id;
    r.error = "";
    r.changed_by = caller->who;
    r.pending_point = plan->point;
    r.pending_script = plan->script && strcmp(plan->script, r.script) != 0 ? plan->script : "";
    r.pending_scope = scope ? scope : "";
    err = is_closed ? pfs_db_save_floor(db, &r, view->id, PFS_SCOPE_CLOSED) : pfs_db_save(db, &r);
    if (!err && !serves) {
        pfs_db_guard(db, view);
        pfs_db_server_stop(db, SIGINT);
    }
    free(scope);
    return err;
}

/* A reset that the gateway's end has cut short stays pending. */
static int note_failure(struct pfs_db *db, int err)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    struct pfs_db_record r = db->record;

    if (pfs_db_check_running(db->all))
        return PFS_ECANCELED;
    if (!pfs_db_exists(db))
        return err;
    r.error = why.s;
    r.pending_point = r.pending_script = r.pending_scope = "";
    if (r.stage == PFS_DB_PREPARING)
        r.stage = PFS_DB_FAILED;
    (void)!pfs_db_save(db, &r);
    pfs_log_warn("db", "the reset of database '%s' failed: `pagefs db list` shows why",
                 pfs_db_decode(db->branch).s);
    pfs_db_fail_again(err, why);
    return db->record.stage == PFS_DB_READY ? pfs_context(err, PFS_DB_UNCHANGED) : err;
}

/* Both branches are listed before the swap, so that calls which are under way reach either. A
 * database that becomes masked disowns the branches that weren't. */
static int note_swap(struct pfs_db *db, const struct pfs_db_record *next, uint64_t floor,
                     const struct pfs_db_view *view)
{
    struct pfs_db_record r = db->record;
    int err = pfs_db_floors(db, view->volume, &r);

    if (!err) {
        if (!pfs_db_record_find(&r, view->id))
            r.floors[r.n_floors++] = (struct pfs_db_floor){view->id, floor ? PFS_SCOPE_CLOSED : 0};
        if (floor || (next->masked && !r.masked))
            pfs_db_record_keep_masks(&r);
        r.stage = PFS_DB_REPLACING;
        err = pfs_db_save_floor(db, &r, (uint32_t)next->branch_id, floor);
    }
    free(r.floors);
    return err;
}

static int note_end(struct pfs_db *db, const struct pfs_db_record *next, uint64_t floor,
                    uint32_t id)
{
    struct pfs_db_record r = db->record;

    r.stage = PFS_DB_READY;
    r.previous_id = r.branch_id;
    r.branch_id = id;
    r.volume_name = next->volume_name;
    r.volume = next->volume;
    r.database = next->database;
    r.roles = next->roles;
    r.script = next->script;
    r.columns = next->columns;
    r.warning = next->warning;
    r.masked = next->masked;
    r.may_bypass = next->may_bypass;
    r.has_old_passwords = next->rotations != r.rotations; /* a token has ended during the reset */
    r.was_ready = true;
    r.pending_point = r.pending_script = r.pending_scope = "";
    return pfs_db_save_floor(db, &r, id, floor);
}

/* --- the swap --------------------------------------------------------------------------------- */

/* An old branch that has children is kept under a name that the volume chooses. If the volume
 * refuses "adopt", the new branch becomes a child of the temporary one. */
static int try_replace(struct pfs_db *db, const struct pfs_db *temp, bool keeps,
                       struct pfs_db_view *view)
{
    json_t *reply,
        *request = json_pack("{s:s, s:s, s:s, s:b, s:b}", "op", "branch.reset", "name", db->branch,
                             "to", temp->branch, "adopt", true, "discard", !keeps);
    int err = pfs_client_ask_new(view->volume, json_deep_copy(request), &reply);

    if (err == PFS_EINVAL || err == PFS_EACCES) {
        json_object_del(request, "adopt");
        err = pfs_client_ask_new(view->volume, json_deep_copy(request), &reply);
        if (!err)
            pfs_temp_retire(view->volume, temp->branch);
    }
    if (*pfs_json_string(reply, "kept_as"))
        pfs_temp_retire(view->volume, pfs_json_string(reply, "kept_as"));
    json_decref(request);
    json_decref(reply);
    return err;
}

static int replace(struct pfs_db *db, const struct pfs_db *temp, bool keeps,
                   struct pfs_db_view *view)
{
    int err;

    for (unsigned tries = 1;
         (err = try_replace(db, temp, keeps, view)) == PFS_EBUSY && tries < PFS_DB_CLOSE_TRIES;
         tries++) {
        pfs_pg_pause();
        if ((err = pfs_db_revalidate(db, view)))
            break;
        keeps = pfs_json_bool(view->answer, "needed"); /* it may have got a child */
    }
    return err;
}

static int swap(struct pfs_db *db, struct pfs_db *temp, bool keeps, struct pfs_db_view *view)
{
    const struct pfs_db_record *next = &temp->record;
    const uint64_t floor = pfs_db_record_floor(next, db->uuid, (uint32_t)next->branch_id, NULL);
    const enum pfs_db_stage stage = db->record.stage;
    const uint32_t old = view->id;
    int err = note_swap(db, next, floor, view);

    if (err)
        return err;
    pfs_db_server_stop(db, SIGINT);
    if ((err = replace(db, temp, keeps, view))) {
        const struct pfs_path why = pfs_path("%s", pfs_err_message());

        if (pfs_db_refresh(db, view) == 0 && view->id == old) /* nothing has happened */
            (void)!pfs_db_save_stage(db, stage, "");
        return pfs_db_fail_again(err, why);
    }
    if ((err = PFS_FAILPOINT("db-swapped")) || (err = pfs_db_revalidate(db, view)) ||
        (stage != PFS_DB_READY && (err = pfs_db_apply_expiry(db, view))) ||
        (err = note_end(db, next, floor, view->id)) || (err = announce(db)))
        return err;
    pfs_db_guard(db, view);
    return pfs_db_erase(temp);
}

/* --- all of it -------------------------------------------------------------------------------- */

/* At the limit, the database gives up its own server: its clients might never leave. */
static int reserve(struct pfs_db *db, struct pfs_db *temp)
{
    if (db->server == PFS_DB_SLEEPING)
        return pfs_db_server_reserve(temp, PFS_DB_IN_TURN);
    if (pfs_db_server_reserve(temp, PFS_DB_AT_ONCE))
        pfs_db_server_pass(db, temp);
    return 0;
}

static int build_and_swap(struct pfs_db *db, struct pfs_db *temp,
                          const struct pfs_db_caller *caller, struct pfs_db_plan plan,
                          struct pfs_db_view *view)
{
    json_t *storage = json_incref(db->record.storage); /* others may replace the record meanwhile */
    const bool had_children = pfs_json_bool(view->answer, "needed");
    bool is_child;
    struct pfs_db_view built = {.volume = view->volume};
    int err;

    plan.roles = db->record.roles;
    plan.rotations = db->record.rotations;
    plan.settings = db->record.settings;
    plan.expires_ns = 0;
    pfs_db_lend(db);
    err = pfs_db_build(temp, caller, &plan, &built);
    pfs_db_reclaim(db);
    is_child = pfs_db_parent_in(built.answer) == view->id;
    json_decref(built.answer);
    json_decref(storage);
    if (err || (err = pfs_db_revalidate(db, view)))
        return err;
    /* After a reset to its own past, the new branch is a child that needn't keep it. */
    return swap(db, temp, is_child ? had_children : pfs_json_bool(view->answer, "needed"), view);
}

int pfs_db_rebuild(struct pfs_db *db, const struct pfs_db_caller *caller,
                   const struct pfs_db_plan *plan, struct pfs_db_view *view)
{
    struct pfs_db *temp;
    int err;

    if (pfs_json_bool(view->answer, "protect"))
        return pfs_fail(PFS_EBUSY, "branch '%s' is protected", db->branch);
    if ((err = pfs_db_check_point(db, caller, plan)) || (err = announce(db)) ||
        (err = pfs_db_take_temp(db->all, db->uuid, db, &temp)))
        return err;
    if (!(err = reserve(db, temp)) && !(err = note_begin(db, caller, plan, view)) &&
        (err = build_and_swap(db, temp, caller, *plan, view)))
        err = note_failure(db, err);
    err = pfs_db_end_temp(temp, view->volume, err);
    if (!err && !plan->script) /* otherwise its first client does this */
        (void)!pfs_db_server_wake(db, view, PFS_DB_AT_ONCE);
    return err;
}

int pfs_db_reset(struct pfs_db *db, const struct pfs_db_caller *caller, const char *point,
                 const char *script, struct pfs_db_view *view)
{
    const struct pfs_db_record *r = &db->record;
    json_t *storage = json_incref(r->storage); /* the plan borrows its texts */
    const uint64_t expires_ns = pfs_json_uint(view->answer, "expires_ns");
    const bool is_claim = expires_ns == r->claim_ns; /* it was never completed */
    const struct pfs_db_plan plan = {.from = r->from,
                                     .point = point ? point : r->from,
                                     .script = script || !*r->script ? script : r->script,
                                     .columns = r->columns,
                                     .database = *r->database ? r->database : NULL,
                                     .superuser = r->superuser,
                                     .expires_ns = is_claim ? r->expires_ns : expires_ns};
    const int err = pfs_db_rebuild(db, caller, &plan, view);

    json_decref(storage);
    return err;
}

int pfs_db_resume(struct pfs_db *db, struct pfs_db_view *view)
{
    const struct pfs_db_record r = db->record;
    json_t *scope;
    int err;

    if (!*r.pending_point)
        return announce(db);
    if (!(scope = json_loads(r.pending_scope, 0, NULL)) && *r.pending_scope)
        return note_failure(db, pfs_fail(PFS_ECORRUPT, "it was interrupted"));
    json_incref(r.storage);
    pfs_log_info("db", "completing the reset of database '%s'", pfs_db_decode(db->branch).s);
    err = pfs_db_reset(db,
                       &(struct pfs_db_caller){.databases = db->all,
                                               .who = r.changed_by,
                                               .uuid = db->uuid,
                                               .volume_name = r.volume_name,
                                               .volume = view->volume,
                                               .within = scope},
                       r.pending_point, *r.pending_script ? r.pending_script : NULL, view);
    if (err && *db->record.pending_point)
        (void)note_failure(db, err);
    json_decref(r.storage);
    json_decref(scope);
    return 0; /* the record has the message, which may quote data and so isn't for the log */
}
