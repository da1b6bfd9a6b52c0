/* Creates and deletes databases, and sets their passwords, by the rules in database_impl.h. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/database/database_impl.h"
#include "apps/mask/mask.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "pg/instance/branch_servers.h"

#define CLAIM_NS (86400 * PFS_NS_PER_S)

static struct pfs_path why_now(void)
{
    return pfs_path("%s", pfs_err_message());
}

/* Send a request, which is taken, that needs the branch to be unused. */
static int take_away(const struct pfs_db_caller *caller, json_t *request, json_t **reply)
{
    int err;

    for (unsigned tries = 1;
         (err = pfs_db_ask(caller, json_deep_copy(request), reply)) == PFS_EBUSY &&
         tries < PFS_DB_CLOSE_TRIES;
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

/* Somebody may have made a branch from it. */
void pfs_db_discard(struct pfs_db *temp, const char *volume)
{
    struct pfs_db_view view = {.volume = volume};

    pfs_db_server_stop(temp, SIGQUIT);
    if (pfs_db_exists(temp) && pfs_db_refresh(temp, &view) == 0 && view.id &&
        pfs_db_remove(temp, &(struct pfs_db_caller){.volume = volume}, &view) == PFS_EBUSY) {
        pfs_temp_retire(volume, temp->branch);
        (void)!pfs_db_forget(temp, volume);
    }
    json_decref(view.answer);
}

int pfs_db_end_temp(struct pfs_db *temp, const char *volume, int err)
{
    const struct pfs_path why = why_now();

    pfs_db_discard(temp, volume);
    pfs_db_put(temp);
    return err ? pfs_db_fail_again(err, why) : 0;
}

/* --- the branch ------------------------------------------------------------------------------- */

struct pfs_db_record pfs_db_planned(const struct pfs_db *db, const struct pfs_db_caller *caller,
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
    r.columns = plan->columns ? plan->columns : "";
    r.superuser = plan->superuser;
    r.expires_ns = plan->expires_ns;
    return r;
}

/* The branch is made with an expiry time that the record has, and so can be recognized if the
 * answer is lost. With a mask, it is closed. login: as in the record. */
static int create_branch(struct pfs_db *db, const struct pfs_db_caller *caller,
                         const struct pfs_db_plan *plan, const char *login,
                         struct pfs_db_view *view)
{
    const enum pfs_purpose purpose = plan->is_template ? PFS_FOR_CACHE
                                     : db->replica     ? PFS_FOR_STANDBY
                                     : *login          ? PFS_FOR_STAGING
                                                       : PFS_FOR_USER;
    struct pfs_db_record r = pfs_db_planned(db, caller, plan);
    int err;

    r.uuid = db->uuid;
    r.branch = db->branch;
    r.login = login;
    r.roles = plan->roles ? plan->roles : "";
    r.rotations = plan->rotations;
    r.settings = plan->settings;
    r.created_by = caller->who;
    r.created_ns = pfs_wall_ns();
    r.claim_ns = plan->expires_ns ? plan->expires_ns : r.created_ns + CLAIM_NS;
    if ((err = pfs_db_save(db, &r)) || (err = PFS_FAILPOINT("db-claimed")))
        return err;
    err = pfs_db_ask(caller, pfs_temp_request(db->branch, plan->point, purpose, r.claim_ns), NULL);
    if (err || (err = PFS_FAILPOINT("db-branched")) || (err = pfs_db_revalidate(db, view)))
        return err;
    r = db->record;
    r.branch_id = view->id;
    err = pfs_db_save_floor(db, &r, view->id, plan->script ? PFS_SCOPE_CLOSED : 0);
    return err ? err : pfs_db_apply_expiry(db, view);
}

/* --- the cluster ------------------------------------------------------------------------------ */

/* All but the cluster. */
static int describe_login(const struct pfs_db *db, struct pfs_db_login *l)
{
    l->socket_dir = pfs_db_socket_dir(db);
    l->port = PFS_DB_PORT;
    l->is_sealed = db->server == PFS_DB_RUNNING;
    l->role = pfs_path("%s", pfs_db_login_role(db));
    l->password = pfs_db_password(db);
    l->roles = pfs_path("%s", db->record.roles);
    l->may_bypass = db->record.may_bypass;
    l->superuser = db->record.superuser;
    l->is_of_template = false;
    return *l->password.s ? 0 : pfs_fail(PFS_EINTERNAL, "OpenSSL has no HMAC-SHA-256");
}

static int start_and_set_up(struct pfs_db *db, const struct pfs_db_plan *plan,
                            const struct pfs_db_view *view, const char *inherited,
                            struct pfs_db_login *l, struct pfs_path *database)
{
    const enum pfs_db_purpose purpose = plan->script     ? PFS_DB_TO_MASK
                                        : plan->recovers ? PFS_DB_TO_RECOVER
                                                         : PFS_DB_TO_PREPARE;
    int err;

    if ((err = describe_login(db, l)) ||
        (err = pfs_db_server_start(db, view, purpose, &l->cluster)) ||
        (err = PFS_FAILPOINT("db-started")))
        return err;
    if (plan->shared) {
        l->is_of_template = true;
        l->may_bypass = plan->shared->may_bypass;
    }
    return pfs_db_role_set_up(l, plan->database, inherited, database);
}

static int find_head(const struct pfs_db *db, const struct pfs_db_view *view, pfs_lsn *head)
{
    json_t *answer = NULL;
    int err = pfs_db_lineage(view->volume, db->branch, true, &answer);

    if (!err)
        err = pfs_lsn_parse(pfs_json_string(answer, "head"), head);
    if (!err && pfs_db_id_in(answer) != view->id)
        err = pfs_fail(PFS_ESTALE, "the database's branch was replaced in the meantime");
    json_decref(answer);
    return err;
}

/* Stop the masked server, and find the floor. */
static int finish_mask(struct pfs_db *db, const struct pfs_db_view *view,
                       const struct pfs_pg_cluster *c, pfs_lsn *floor)
{
    int err;

    pfs_db_server_stop(db, SIGINT);
    return (err = pfs_mask_finish(c)) ? err : find_head(db, view, floor);
}

/* *masks: it has come as far as the mask. */
static int prepare(struct pfs_db *db, const struct pfs_db_plan *plan,
                   const struct pfs_db_view *view, const struct pfs_db_ancestry *h, bool *masks)
{
    struct pfs_db_record r = db->record;
    struct pfs_mask mask = {.text = plan->script, .key = pfs_db_mask_key(db), .known = r.columns};
    struct pfs_db_login login;
    struct pfs_path database;
    pfs_lsn floor = 0;
    int err = start_and_set_up(db, plan, view, h->database.s, &login, &database);

    if ((*masks = !err && plan->script))
        err = pfs_mask_run(&login, database.s, &mask);
    if (!err && !(err = PFS_FAILPOINT("db-prepared")) && plan->script)
        err = finish_mask(db, view, &login.cluster, &floor);
    r.stage = PFS_DB_READY;
    r.database = database.s;
    r.roles = login.roles.s;
    r.columns = mask.columns ? mask.columns : r.columns;
    r.warning = mask.warning.s;
    r.may_bypass = login.may_bypass;
    r.was_ready = true;
    r.masked = plan->script || h->masked;
    if (!err)
        err = pfs_db_save_floor(db, &r, view->id, floor);
    free(mask.columns);
    if (err || plan->script)
        return err;
    if (!db->origin && db->record.settings.read_only)
        return pfs_db_server_open(db, view);
    if (db->origin || pfs_db_server_admit(db))
        pfs_db_server_stop(db, SIGINT); /* the first client starts another */
    return 0;
}

/* --- passwords -------------------------------------------------------------------------------- */

/* The cluster has the record's passwords for these roles. */
static int note_passwords(struct pfs_db *db, const char *roles)
{
    struct pfs_db_record r = db->record;

    r.roles = roles;
    r.has_old_passwords = false;
    return pfs_db_save(db, &r);
}

int pfs_db_set_passwords(struct pfs_db *db, const struct pfs_db_view *view, const char *added)
{
    struct pfs_db_login l;
    int err = describe_login(db, &l);

    if (!err)
        err = pfs_db_server_start(db, view, PFS_DB_TO_PREPARE, &l.cluster);
    if (!err)
        err = pfs_db_role_set_passwords(&l, added);
    if (!err)
        err = note_passwords(db, l.roles.s);
    return err ? err : pfs_db_server_open(db, view);
}

/* The record stays "ready": the only way out of any other stage would discard the data. */
int pfs_db_rotate(struct pfs_db *db, const struct pfs_db_view *view)
{
    int err;

    if ((err = pfs_db_server_reserve(db, PFS_DB_IN_TURN)) || (err = pfs_db_urls_end(db)) ||
        (err = pfs_db_set_passwords(db, view, NULL)))
        pfs_db_server_stop(db, SIGQUIT);
    return err;
}

/* A standby can't store a password, and asking for a URL must not disconnect anybody. */
static int add_role_by_restart(struct pfs_db *db, const struct pfs_db_view *view, const char *role)
{
    bool has_clients;
    int err;

    pthread_mutex_lock(&db->all->mu);
    has_clients = db->clients > 0;
    pthread_mutex_unlock(&db->all->mu);
    if (has_clients)
        return pfs_fail(PFS_EBUSY, "a read-only database must restart to admit another role, but "
                                   "it has clients: wait for them, or run `pagefs db stop` first");
    if ((err = pfs_db_server_reserve(db, PFS_DB_IN_TURN)) ||
        (err = pfs_db_set_passwords(db, view, role)))
        pfs_db_server_stop(db, SIGINT);
    return err;
}

/* Until the record lists the role, it may have its password of production, and isn't let in. */
int pfs_db_add_role(struct pfs_db *db, const struct pfs_db_view *view, const char *role)
{
    struct pfs_db_login l;
    int err;

    if (pfs_role_list_has(db->record.roles, role))
        return 0;
    if (db->record.settings.read_only)
        return add_role_by_restart(db, view, role);
    if ((err = pfs_db_server_wake(db, view, PFS_DB_IN_TURN)) || (err = describe_login(db, &l)))
        return err;
    if (!(err = pfs_db_server_enter(db, view, &l.cluster)) &&
        !(err = pfs_db_role_set_passwords(&l, role)))
        err = note_passwords(db, l.roles.s);
    if (pfs_db_server_admit(db))
        pfs_db_server_stop(db, SIGINT);
    return err;
}

/* --- checkpoints ------------------------------------------------------------------------------ */

/* Open a superuser's session, unless its server has stopped in the meantime. */
static int open_if_running(struct pfs_db *db, const char *volume, struct pfs_pg_session **out)
{
    struct pfs_db_login l;
    int err;

    if (db->server != PFS_DB_RUNNING || pfs_db_server_has_ended(db))
        return 0;
    if ((err = describe_login(db, &l)))
        return err;
    err = pfs_db_server_enter(db, &(struct pfs_db_view){.volume = volume}, &l.cluster);
    if (!err)
        err = pfs_db_open_as_admin(&l, db->record.database, out);
    if (pfs_db_server_admit(db))
        pfs_db_server_stop(db, SIGINT);
    return err;
}

/* This holds a second database. Two calls can't wait for each other, since only a running database
 * is waited for, and a new one doesn't run. The checkpoint itself may take long, and holds none. */
int pfs_db_checkpoint(const struct pfs_db *db, const char *volume, const char *source)
{
    struct pfs_pg_session *s = NULL;
    struct pfs_db *other;
    int err;

    if (!pfs_db_is_running(db->all, db->uuid, source))
        return pfs_pg_servers_checkpoint(volume, source);
    if ((err = pfs_db_take(db->all, db->uuid, source, PFS_DB_TO_USE, NULL, &other)))
        return err;
    err = open_if_running(other, volume, &s);
    pfs_db_put(other);
    if (!err && s)
        err = pfs_pg_sql(s, "checkpoint", NULL, NULL, 0);
    pfs_pg_sql_close(&s);
    return err;
}

/* The server finishes the statement without the session, so the database isn't held that long. */
void pfs_db_checkpoint_if_at_rest(struct pfs_db *db, const char *volume)
{
    struct pfs_pg_session *s = NULL;
    struct pfs_pg_cluster c;
    struct pfs_path root;

    if (db->replica || db->record.settings.read_only || db->record.stage != PFS_DB_READY)
        return;
    if (pfs_db_root(db, volume, &root) || pfs_pg_cluster_find(root.s, db->all->config.pgdata, &c) ||
        !pfs_pg_rest_poll(&db->rest, &c))
        return;
    if (open_if_running(db, volume, &s) == 0 && s)
        pfs_pg_sql_send(s, "checkpoint");
    pfs_pg_sql_close(&s);
}

/* --- all of it -------------------------------------------------------------------------------- */

/* A database that can't be built is removed, unless its mask has failed: that stays to be seen. */
int pfs_db_build(struct pfs_db *db, const struct pfs_db_caller *caller,
                 const struct pfs_db_plan *plan, struct pfs_db_view *view)
{
    struct pfs_db_ancestry ancestry;
    struct pfs_path why;
    bool masks = false;
    int err = create_branch(db, caller, plan, db->origin ? db->origin->role : "", view);

    if (!err && !(err = pfs_db_check_branch(db, plan, view, &ancestry)) &&
        !(err = prepare(db, plan, view, &ancestry, &masks))) {
        pfs_db_guard(db, view);
        return 0;
    }
    why = why_now();
    pfs_db_server_stop(db, SIGQUIT);
    if (!masks && pfs_db_refresh(db, view) == 0 && view->id)
        (void)!pfs_db_remove(db, caller, view);
    if (pfs_db_exists(db))
        (void)!pfs_db_save_stage(db, PFS_DB_FAILED, why.s);
    return pfs_db_fail_again(err, why);
}

int pfs_db_inspect(const struct pfs_db_caller *caller, struct pfs_db *origin, const char *point,
                   const char *database, pfs_db_inspect_fn *inspect, void *ctx)
{
    const struct pfs_db_plan plan = {.from = point, .point = point, .database = database};
    struct pfs_db_view view = {.volume = caller->volume};
    struct pfs_db_login login;
    struct pfs_path chosen;
    struct pfs_db *temp;
    int err = pfs_db_take_temp(caller->databases, caller->uuid, origin, &temp);

    if (err)
        return err;
    if (origin)
        pfs_db_lend(origin);
    if (!(err = pfs_db_server_reserve(temp, PFS_DB_IN_TURN)) &&
        !(err = create_branch(temp, caller, &plan, origin ? origin->role : temp->role, &view)) &&
        !(err = start_and_set_up(temp, &plan, &view, "", &login, &chosen)))
        err = inspect(&login, chosen.s, ctx);
    pfs_db_server_stop(temp, SIGQUIT);
    if (origin)
        pfs_db_reclaim(origin);
    json_decref(view.answer);
    return pfs_db_end_temp(temp, caller->volume, err);
}

int pfs_db_build_standby(struct pfs_db *temp, const struct pfs_db_caller *caller,
                         const struct pfs_db_plan *plan, struct pfs_db_login *login)
{
    struct pfs_db_view view = {.volume = caller->volume};
    struct pfs_db_ancestry ancestry;
    int err = create_branch(temp, caller, plan, temp->role, &view);

    if (!err)
        err = pfs_db_check_branch(temp, plan, &view, &ancestry);
    if (!err)
        err = describe_login(temp, login);
    if (!err)
        err = pfs_db_server_start(temp, &view, PFS_DB_TO_RECOVER, &login->cluster);
    json_decref(view.answer);
    return err;
}

static int prepare_template(struct pfs_db *temp, const struct pfs_db_view *view, bool *may_bypass)
{
    struct pfs_db_login login;
    int err = describe_login(temp, &login);

    if (!err)
        err = pfs_db_server_start(temp, view, PFS_DB_TO_PREPARE, &login.cluster);
    if (!err)
        err = pfs_db_role_set_up_template(&login);
    *may_bypass = login.may_bypass;
    return err;
}

int pfs_db_build_template(struct pfs_db *temp, const struct pfs_db_caller *caller,
                          const char *source, bool superuser, uint64_t keep_ns,
                          struct pfs_db_template *out)
{
    const struct pfs_db_plan plan = {
        .from = source, .point = source, .superuser = superuser, .is_template = true};
    struct pfs_db_view view = {.volume = caller->volume};
    int err;

    if (!(err = pfs_db_server_reserve(temp, PFS_DB_IN_TURN)) &&
        !(err = create_branch(temp, caller, &plan, temp->role, &view)))
        err = prepare_template(temp, &view, &out->may_bypass);
    pfs_db_server_stop(temp, SIGINT);
    if (!err && !(err = find_head(temp, &view, &out->lsn)) &&
        !(err = pfs_db_save_expiry(temp, pfs_wall_ns() + keep_ns)) &&
        !(err = pfs_db_apply_expiry(temp, &view)))
        err = pfs_db_forget(temp, view.volume);
    memcpy(out->branch, temp->branch, sizeof(out->branch));
    out->id = view.id;
    out->source_id = pfs_db_parent_in(view.answer);
    json_decref(view.answer);
    return err;
}
