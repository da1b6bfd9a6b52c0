/* Creates, resets and deletes databases, by the rules in database_impl.h. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/client/client.h"
#include "pg/gateway/database_impl.h"
#include "pg/gateway/mask.h"

#define CLAIM_NS    (86400 * PFS_NS_PER_S)
#define RETIRED_NS  (5 * PFS_NS_PER_S)
#define CLOSE_TRIES 100 /* the kernel tells a mount only later that files were closed */

static struct pfs_path why_now(void)
{
    return pfs_path("%s", pfs_err_message());
}

static int set_expiry(const char *volume, const char *branch, uint64_t ns)
{
    return pfs_client_ask_new(volume,
                              json_pack("{s:s, s:s, s:I}", "op", "branch.set", "name", branch,
                                        "expires_ns", (json_int_t)ns),
                              NULL);
}

/* Send a request, which is taken, that needs the branch to be unused. */
static int take_away(const struct pfs_db_caller *caller, json_t *request, json_t **reply)
{
    int err;

    for (unsigned tries = 1;
         (err = pfs_db_ask(caller, json_deep_copy(request), reply)) == PFS_EBUSY &&
         tries < CLOSE_TRIES;
         tries++)
        pfs_pg_pause();
    json_decref(request);
    return err;
}

/* --- deleting --------------------------------------------------------------------------------- */

int pfs_db_remove(struct pfs_db *db, const struct pfs_db_caller *caller, struct pfs_db_view *view)
{
    json_t *request = json_pack("{s:s, s:s}", "op", "branch.delete", "name", db->branch);
    int err;

    /* The volume will refuse, and say why. Its clients needn't suffer for that. */
    if (pfs_json_bool(view->answer, "needed") || pfs_json_bool(view->answer, "protect")) {
        err = pfs_db_ask(caller, request, NULL);
    } else {
        pfs_db_server_stop(db, SIGQUIT);
        err = take_away(caller, request, NULL);
    }
    if (err || (err = PFS_FAILPOINT("db-deleted")))
        return err;
    view->id = 0;
    return pfs_db_forget(db, view->volume);
}

/* --- the branch ------------------------------------------------------------------------------- */

static struct pfs_db_record planned(const struct pfs_db *db, const struct pfs_db_caller *caller,
                                    const struct pfs_db_plan *plan)
{
    struct pfs_db_record r = db->record;

    r.stage = PFS_DB_PREPARING;
    r.error = "";
    r.volume_name = caller->volume_name;
    r.volume = caller->volume;
    r.changed_by = caller->who;
    r.from = plan->from;
    r.script = plan->script ? plan->script : "";
    r.database = plan->database ? plan->database : "";
    r.superuser = plan->superuser;
    r.expires_ns = plan->expires_ns;
    return r;
}

/* The branch is made with an expiry time that the record has, and so can be recognized if the
 * answer is lost. */
static int create_branch(struct pfs_db *db, const struct pfs_db_caller *caller,
                         const struct pfs_db_plan *plan)
{
    const uint64_t now_ns = pfs_wall_ns();
    const uint64_t claim_ns = plan->expires_ns ? plan->expires_ns : now_ns + CLAIM_NS;
    struct pfs_db_record r = planned(db, caller, plan);
    int err;

    r.uuid = db->uuid;
    r.branch = db->branch;
    r.created_by = caller->who;
    r.created_ns = now_ns;
    r.claim_ns = claim_ns;
    if ((err = pfs_db_save(db, &r)) || (err = PFS_FAILPOINT("db-claimed")))
        return err;
    return pfs_db_ask(caller,
                      json_pack("{s:s, s:s, s:s, s:I}", "op", "branch.create", "name", db->branch,
                                "from", plan->point, "expires_ns", (json_int_t)claim_ns),
                      NULL);
}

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
                    (uint32_t)db->record.branch_id);
    r.previous_id = 0;
    return pfs_db_save(db, &r);
}

/* An old branch that has children is kept, and expires with the last of them. The volume chooses
 * its name: any that we chose could have been taken by a token in the subtree. */
static int replace(const struct pfs_db *db, const struct pfs_db_caller *caller,
                   const struct pfs_db_plan *plan, const struct pfs_db_view *view)
{
    json_t *reply;
    const int err =
        take_away(caller,
                  json_pack("{s:s, s:s, s:s, s:b}", "op", "branch.reset", "name", db->branch, "to",
                            plan->point, "discard", !pfs_json_bool(view->answer, "needed")),
                  &reply);
    const char *retired = pfs_json_string(reply, "kept_as");

    if (*retired && set_expiry(view->volume, retired, pfs_wall_ns() + RETIRED_NS))
        pfs_log_warn("db", "branch '%s' stays until it is deleted: %s", retired, pfs_err_message());
    json_decref(reply);
    return err;
}

static int reset_branch(struct pfs_db *db, const struct pfs_db_caller *caller,
                        const struct pfs_db_plan *plan, const struct pfs_db_view *view)
{
    const enum pfs_db_stage stage = db->record.stage;
    json_t *after = NULL;
    struct pfs_path why;
    int err = announce(db);

    if (err || (err = pfs_db_server_reserve(db)))
        return err;
    if (!(err = pfs_db_save_stage(db, PFS_DB_REPLACING, "")) &&
        !(err = replace(db, caller, plan, view)))
        return 0;
    why = why_now();
    pfs_db_server_stop(db, SIGQUIT);
    if (pfs_db_lineage(view->volume, db->branch, false, &after) == 0 &&
        pfs_db_id_in(after) == view->id) /* nothing has happened */
        (void)!pfs_db_save_stage(db, stage, "");
    json_decref(after);
    return pfs_db_fail_again(err, why);
}

/* Note the new branch. With a mask, it and all earlier ones without a floor are closed. */
static int bind_branch(struct pfs_db *db, const struct pfs_db_caller *caller,
                       const struct pfs_db_plan *plan, const struct pfs_db_view *view)
{
    const uint64_t old = db->record.branch_id;
    const struct pfs_db_floor *had = pfs_db_record_find(&db->record, old);
    struct pfs_db_record r = planned(db, caller, plan);
    int err = pfs_db_floors(db, view->volume, &r);

    /* The tokens need the old floor even if that branch was discarded. */
    if (!err && plan->script && old && !pfs_db_record_find(&r, old))
        r.floors[r.n_floors++] =
            had ? *had : (struct pfs_db_floor){(uint32_t)old, PFS_SCOPE_CLOSED};
    if (!err && plan->script)
        r.floors[r.n_floors++] = (struct pfs_db_floor){view->id, PFS_SCOPE_CLOSED};
    r.branch_id = view->id;
    r.previous_id = old;
    if (!err)
        err = pfs_db_save(db, &r);
    free(r.floors);
    if (err || (err = announce(db)) ||
        pfs_json_uint(view->answer, "expires_ns") == plan->expires_ns)
        return err;
    return set_expiry(view->volume, db->branch, plan->expires_ns);
}

/* --- the cluster ------------------------------------------------------------------------------ */

/* Stop the masked server, and save the record with its floor. */
static int finish_mask(struct pfs_db *db, const struct pfs_db_view *view,
                       const struct pfs_pg_cluster *c, struct pfs_db_record r)
{
    json_t *answer = NULL;
    pfs_lsn head = 0;
    int err;

    r.floors = NULL;
    pfs_db_server_stop(db, SIGINT);
    if (!(err = pfs_mask_finish(c)) &&
        !(err = pfs_db_lineage(view->volume, db->branch, true, &answer)))
        err = pfs_lsn_parse(pfs_json_string(answer, "head"), &head);
    if (!err && pfs_db_id_in(answer) != view->id)
        err = pfs_fail(PFS_ESTALE, "the database's branch was replaced meanwhile");
    if (!err && !(err = pfs_db_floors(db, view->volume, &r))) {
        for (size_t i = 0; i < r.n_floors; i++)
            if (r.floors[i].id == view->id)
                r.floors[i].lsn = head;
        err = pfs_db_save(db, &r);
    }
    free(r.floors);
    json_decref(answer);
    return err;
}

/* *masks: it has come as far as the mask. */
static int prepare(struct pfs_db *db, const struct pfs_db_plan *plan,
                   const struct pfs_db_view *view, const struct pfs_db_heritage *h, bool *masks)
{
    const struct pfs_path dir = pfs_db_socket_dir(db), password = pfs_db_password(db);
    struct pfs_pg_cluster c;
    const struct pfs_db_login login = {&c,       dir.s,      PFS_DB_PORT,
                                       db->role, password.s, plan->superuser};
    struct pfs_path database;
    struct pfs_db_record r = db->record;
    int err;

    if (!*password.s)
        return pfs_fail(PFS_EINTERNAL, "OpenSSL has no HMAC-SHA-256");
    if ((err = pfs_db_server_start(db, view, plan->script ? PFS_DB_TO_MASK : PFS_DB_TO_PREPARE,
                                   &c)) ||
        (err = PFS_FAILPOINT("db-started")) ||
        (err = pfs_db_role_set_up(&login, plan->database, h->database.s, &database)))
        return err;
    *masks = plan->script != NULL;
    if ((*masks && (err = pfs_mask_run(&login, database.s, plan->script))) ||
        (err = PFS_FAILPOINT("db-prepared")))
        return err;
    r.stage = PFS_DB_READY;
    r.database = database.s;
    r.was_ready = true;
    r.masked = plan->script || h->masked;
    if (plan->script)
        return finish_mask(db, view, &c, r);
    if ((err = pfs_db_save(db, &r)))
        return err;
    if (pfs_db_server_admit(db)) /* the first client starts another */
        pfs_db_server_stop(db, SIGINT);
    return 0;
}

static int set_password(struct pfs_db *db, const struct pfs_db_view *view)
{
    const struct pfs_path dir = pfs_db_socket_dir(db), password = pfs_db_password(db);
    struct pfs_pg_cluster c;
    const struct pfs_db_login login = {&c,       dir.s,      PFS_DB_PORT,
                                       db->role, password.s, db->record.superuser};
    const int err = *password.s ? pfs_db_server_start(db, view, PFS_DB_TO_PREPARE, &c)
                                : pfs_fail(PFS_EINTERNAL, "OpenSSL has no HMAC-SHA-256");

    return err ? err : pfs_db_role_set_password(&login);
}

/* The record stays "ready": the only way out of any other stage would discard the data. */
int pfs_db_rotate(struct pfs_db *db, const struct pfs_db_view *view)
{
    struct pfs_db_record r = db->record;
    int err;

    r.rotations++;
    if ((err = pfs_db_server_reserve(db)) || (err = pfs_db_save(db, &r)) ||
        (err = set_password(db, view)) || (err = pfs_db_server_admit(db)))
        pfs_db_server_stop(db, SIGQUIT);
    return err;
}

/* --- all of it -------------------------------------------------------------------------------- */

/* A new database is taken back, unless its mask has failed: that stays to be seen. */
static int give_up(struct pfs_db *db, const struct pfs_db_caller *caller, bool stays, int err,
                   struct pfs_db_view *view)
{
    const struct pfs_path why = why_now();

    pfs_db_server_stop(db, SIGQUIT);
    if (!stays && pfs_db_look(db, view) == 0 && view->id)
        (void)!pfs_db_remove(db, caller, view);
    if (pfs_db_exists(db))
        (void)!pfs_db_save_stage(
            db, db->record.stage == PFS_DB_REPLACING ? PFS_DB_REPLACING : PFS_DB_FAILED, why.s);
    return pfs_db_fail_again(err, why);
}

/* Whatever can refuse a reset does so before the data are gone. The heritage is checked again on
 * the branch that was really made, before any token follows to it. */
int pfs_db_build(struct pfs_db *db, const struct pfs_db_caller *caller,
                 const struct pfs_db_plan *plan, struct pfs_db_view *view)
{
    const bool is_new = !view->id;
    struct pfs_db_heritage heritage;
    bool masks = false;
    int err = is_new ? pfs_db_server_reserve(db) : pfs_db_check_point(db, caller, plan);

    if (err || (!is_new && (err = reset_branch(db, caller, plan, view))))
        return err;
    if ((!is_new || !(err = create_branch(db, caller, plan))) &&
        !(err = PFS_FAILPOINT("db-branched")) && !(err = pfs_db_look(db, view)) && !view->id)
        err = pfs_fail(PFS_ESTALE, "the database's branch was deleted meanwhile");
    if (!err && !(err = pfs_db_check_branch(db, plan, view, &heritage)) &&
        !(err = bind_branch(db, caller, plan, view)))
        err = prepare(db, plan, view, &heritage, &masks);
    return err ? give_up(db, caller, !is_new || masks, err, view) : 0;
}
