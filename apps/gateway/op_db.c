/* Implements the gateway's operations db.*. Each takes an exclusive hold on its database
 * (database_impl.h), and has the volume check that the caller may access the branch
 * (fs/api/scope.h). */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/database/database_call.h"
#include "apps/gateway/replica/replica_set.h"
#include "apps/mask/mask.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "fs/api/follower_report.h"
#include "fs/client/locate.h"
#include "pg/policy/follower_gaps.h"

static int check_superuser(const struct pfs_db_call *c, bool superuser)
{
    if (superuser && !c->caller->superuser)
        return pfs_fail(PFS_EACCES, "a superuser needs a token with the right 'superuser'");
    return 0;
}

static int check_ready(const struct pfs_db_call *c)
{
    if (c->db->record.stage == PFS_DB_READY)
        return 0;
    return pfs_fail(PFS_EBUSY,
                    "database '%s' admits nobody, since its mask or its reset has failed or was "
                    "interrupted: see `pagefs db list`, and reset it",
                    c->name);
}

/* --- create, reset, mask ---------------------------------------------------------------------- */

/* Returns whether the request says when it expires. */
static bool read_expiry(const json_t *request, uint64_t *expires_ns)
{
    uint64_t ttl_ns;

    if (!pfs_arg_uint(request, "ttl_ns", &ttl_ns))
        return pfs_arg_uint(request, "expires_ns", expires_ns);
    *expires_ns = ttl_ns ? pfs_min64(pfs_wall_ns() + ttl_ns, INT64_MAX) : 0;
    return true;
}

static int check_script(const char *script)
{
    return script && !script[strspn(script, " \t\r\n")]
               ? pfs_fail(PFS_EINVAL, "the mask's script is empty")
               : 0;
}

/* Those of the database, if it exists, as the request changes them. */
static int read_settings(const struct pfs_db_call *c, bool superuser, struct pfs_db_settings *out)
{
    int err;

    *out = c->view.id ? c->db->record.settings : (struct pfs_db_settings){0};
    err = pfs_db_settings_read(c->request, &c->db->all->config.limits, out);
    if (!err && out->read_only && superuser)
        return pfs_fail(PFS_EINVAL, "a database with a superuser can't be read-only, since a "
                                    "superuser can undo that: create one without --superuser");
    return err;
}

/* A mask that has never succeeded may be corrected. */
static int check_same(const struct pfs_db_call *c, const struct pfs_db_plan *plan)
{
    const struct pfs_db_record *r = &c->db->record;
    const char *script = r->script, *differs = NULL;

    if (strcmp(r->from, plan->from) != 0)
        differs = "source";
    else if (r->superuser != plan->superuser)
        differs = "kind of role";
    else if (plan->script ? r->was_ready && strcmp(script, plan->script) != 0 : *script)
        differs = "mask";
    if (!differs && !pfs_db_settings_equal(&r->settings, &plan->settings))
        return pfs_fail(PFS_EEXIST,
                        "there is a database '%s' already, with other settings: change them with "
                        "`pagefs db set`",
                        c->name);
    return differs ? pfs_fail(PFS_EEXIST,
                              "there is a database '%s' already, with another %s: reset or delete "
                              "it, or choose another name",
                              c->name, differs)
                   : 0;
}

static int renew(struct pfs_db_call *c, uint64_t expires_ns)
{
    int err = pfs_db_ask(c->caller,
                         json_pack("{s:s, s:s, s:I}", "op", "branch.set", "name", c->db->branch,
                                   "expires_ns", (json_int_t)expires_ns),
                         NULL);

    return err ? err : pfs_db_save_expiry(c->db, expires_ns);
}

/* The name is taken: by a database that the caller may use, or one whose time is up. */
static int hold_for_create(struct pfs_databases *d, struct pfs_db_call *c)
{
    int err = pfs_db_call_hold(d, c);

    if (!err && pfs_db_call_has_set(c))
        return 0;
    if (!err && c->view.id && c->caller->within)
        err = pfs_db_call_check_branch(c, true, NULL);
    if (c->view.id ? err == PFS_ENOENT : !err && pfs_db_id_in(c->view.answer))
        return pfs_fail(PFS_EEXIST, "the name '%s' is taken by a branch: choose another", c->name);
    if (err || !c->view.id || !pfs_db_has_expired(&c->view) ||
        pfs_json_bool(c->view.answer, "needed"))
        return err;
    err = pfs_db_remove(c->db, c->caller, &c->view);
    return err && err != PFS_ENOENT ? err : pfs_db_call_hold(d, c);
}

static struct pfs_path source_of(const struct pfs_db_call *c)
{
    const char *given = pfs_arg_text(c->request, "from");

    return pfs_db_encode(given                ? given
                         : c->caller->subtree ? c->caller->subtree
                                              : pfs_json_string(c->view.answer, "default"));
}

/* That costs production a burst of writes, so it isn't for a token that is confined. */
static int checkpoint_source(const struct pfs_db_call *c, const char *source)
{
    int err;

    if (!pfs_json_bool(c->request, "checkpoint"))
        return 0;
    if (c->caller->subtree)
        return pfs_fail(PFS_EACCES,
                        "--checkpoint needs a token for the whole volume; try --max-age");
    err = pfs_db_checkpoint(c->db, c->view.volume, source);
    return err ? pfs_context(err, "--checkpoint") : 0;
}

/* A role that is refused leaves no database, unless a mask would have to run again. */
static int create_new(struct pfs_db_call *c, struct pfs_db_plan plan)
{
    struct pfs_db_template shared = {0};
    struct pfs_path point, why;
    uint64_t max_age_ns = 0;
    int err = checkpoint_source(c, plan.point);

    (void)pfs_arg_uint(c->request, "max_age_ns", &max_age_ns);
    if (!err)
        err = max_age_ns ? pfs_db_reserve_with_template(c->db, c->caller, &plan, max_age_ns,
                                                        &shared, &c->warning)
                         : pfs_db_server_reserve(c->db, PFS_DB_IN_TURN);
    if (shared.id) {
        plan.shared = &shared;
        point = pfs_path("%s@%s", shared.branch, pfs_lsn_print(shared.lsn).s);
        plan.point = point.s;
    }
    (void)read_expiry(c->request, &plan.expires_ns); /* the wait doesn't count */
    plan.roles = c->role.s;
    if (err || (err = pfs_db_build(c->db, c->caller, &plan, &c->view)) || !*c->role.s ||
        !(err = pfs_db_add_role(c->db, &c->view, c->role.s)) || plan.script)
        return err;
    why = pfs_path("%s", pfs_err_message());
    (void)!pfs_db_remove(c->db, c->caller, &c->view);
    return pfs_db_fail_again(err, why);
}

static int create_held(struct pfs_db_call *c, json_t *answer)
{
    const struct pfs_path from = source_of(c);
    struct pfs_db_plan plan = {.from = from.s,
                               .point = from.s,
                               .script = pfs_arg_text(c->request, "mask"),
                               .database = pfs_arg_text(c->request, "database"),
                               .superuser = pfs_json_bool(c->request, "superuser"),
                               .recovers = pfs_json_bool(c->request, "recovered")};
    const bool expires = read_expiry(c->request, &plan.expires_ns);
    const bool is_ready = c->db->record.stage == PFS_DB_READY;
    int err;

    if ((err = check_superuser(c, plan.superuser)) || (err = check_script(plan.script)) ||
        (err = read_settings(c, plan.superuser, &plan.settings)) ||
        (c->view.id && (err = check_same(c, &plan))))
        return err;
    if (!c->view.id)
        err = create_new(c, plan);
    else if (!is_ready)
        err = pfs_db_rebuild(c->db, c->caller, &plan, &c->view);
    else if (expires)
        err = renew(c, plan.expires_ns);
    pfs_json_set_bool(answer, "created", !is_ready);
    return err ? err : pfs_db_call_answer(c, true, answer);
}

static int create_replicas(struct pfs_db_call *c, json_t *answer)
{
    const struct pfs_path from = source_of(c);
    struct pfs_db_plan plan = {
        .from = from.s, .roles = c->role.s, .database = pfs_arg_text(c->request, "database")};
    const bool expires = read_expiry(c->request, &plan.expires_ns);
    const bool is_ready = c->db->record.stage == PFS_DB_READY;
    int err;

    if (c->view.id || (pfs_db_call_has_set(c) && !pfs_arg_given(c->request, "replicas")))
        return pfs_fail(PFS_EEXIST,
                        "there is a database '%s' already, %s replicas: delete it, or "
                        "choose another name",
                        c->name, c->view.id ? "without" : "with");
    err = pfs_db_replicas_create(c->db, c->caller, &plan, c->request);
    if (!err && is_ready && expires)
        err = pfs_db_save_expiry(c->db, plan.expires_ns);
    pfs_json_set_bool(answer, "created", !is_ready);
    return err ? err : pfs_db_call_answer(c, true, answer);
}

static bool is_about_replicas(const struct pfs_db_call *c)
{
    return pfs_db_call_has_set(c) || pfs_arg_given(c->request, "replicas") ||
           pfs_arg_given(c->request, "max_lag_ns");
}

static void add_warning(json_t *answer, const char *text)
{
    const char *other = pfs_json_string(answer, "warning");

    if (*text)
        pfs_json_set_text(answer, "warning", pfs_path("%s%s%s", text, *other ? "; " : "", other).s);
}

/* All data of a volume comes from its follower, if it has one. */
static void warn_of_age(const struct pfs_db_call *c, json_t *answer)
{
    char *mount = NULL;

    if (pfs_find_mount(c->view.volume, &mount) == 0)
        add_warning(answer,
                    pfs_pg_gaps_warning(pfs_path("%s/branches/%s/data", mount, c->db->branch).s).s);
    free(mount);
    add_warning(answer, c->warning.s);
    add_warning(answer, pfs_follow_age_warning(c->view.volume).s);
}

static int create(struct pfs_databases *d, const struct pfs_db_caller *caller,
                  const json_t *request, json_t *answer)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_USE);
    int err = hold_for_create(d, &c);

    if (!err && (c.view.id || (pfs_db_call_has_set(&c) && !caller->subtree)))
        err = pfs_db_call_check_owner(&c);
    if (!err && is_about_replicas(&c))
        return pfs_db_call_end(&c, create_replicas(&c, answer));
    if (!err && !(err = create_held(&c, answer)))
        warn_of_age(&c, answer);
    return pfs_db_call_end(&c, err);
}

/* script: a new one, or NULL. */
static int rebuild(struct pfs_db_call *c, const char *script)
{
    const char *to = pfs_arg_text(c->request, "to");
    const struct pfs_path point = pfs_db_encode(to ? to : c->db->record.from);
    const int err = check_superuser(c, c->db->record.superuser);

    return err ? err : pfs_db_reset(c->db, c->caller, point.s, script, &c->view);
}

static int reset(struct pfs_databases *d, const struct pfs_db_caller *caller, const json_t *request,
                 json_t *answer)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_CHANGE);
    int err = pfs_db_call_hold_copy(d, &c);

    if (!err && !(err = rebuild(&c, NULL)) && !(err = pfs_db_call_answer(&c, true, answer)))
        warn_of_age(&c, answer);
    return pfs_db_call_end(&c, err);
}

static int mask(struct pfs_databases *d, const struct pfs_db_caller *caller, const json_t *request,
                json_t *answer)
{
    const char *script = pfs_json_string(request, "script");
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_CHANGE);
    int err = check_script(script);

    if (!err && !(err = pfs_db_call_hold_copy(d, &c)) && !(err = rebuild(&c, script)))
        err = pfs_db_call_answer(&c, false, answer);
    return pfs_db_call_end(&c, err);
}

/* --- the others ------------------------------------------------------------------------------- */

static int delete_db(struct pfs_databases *d, const struct pfs_db_caller *caller,
                     const json_t *request, json_t *answer)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_END);
    int err;

    err = pfs_db_call_hold_own(d, &c);
    pfs_json_set_bool(answer, "deleted", !err);
    if (c.is_missing && (c.view.id || pfs_db_call_has_set(&c)))
        return pfs_db_call_end(&c,
                               pfs_fail(PFS_EACCES,
                                        "the name '%s' is taken outside the token's subtree, so "
                                        "nothing was deleted: use a token for the whole volume",
                                        c.name));
    if (c.is_missing)
        return pfs_db_call_end(&c, 0);
    if (!err && pfs_db_call_has_set(&c))
        return pfs_db_call_end(&c, pfs_db_replicas_remove(c.db));
    return pfs_db_call_end(&c, err ? err : pfs_db_remove(c.db, caller, &c.view));
}

/* A URL that can't write changes nothing. */
static int check_url(const struct pfs_db_call *c)
{
    const struct pfs_db_record *r = &c->db->record;
    const int err = check_superuser(c, r->superuser);

    return err || r->settings.read_only || r->replicas ? err : pfs_db_call_check_owner(c);
}

static int url(struct pfs_databases *d, const struct pfs_db_caller *caller, const json_t *request,
               json_t *answer)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_USE);
    int err;

    c.only_reads = true;
    if (!(err = pfs_db_call_hold_own(d, &c)) && !(err = check_ready(&c)) && !(err = check_url(&c)))
        err = pfs_db_call_answer(&c, true, answer);
    return pfs_db_call_end(&c, err);
}

static int rotate(struct pfs_databases *d, const struct pfs_db_caller *caller,
                  const json_t *request, json_t *answer)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_CHANGE);
    int err = pfs_db_call_hold_copy(d, &c);

    if (!err && !(err = check_ready(&c)) && !(err = check_superuser(&c, c.db->record.superuser)) &&
        !(err = pfs_db_rotate(c.db, &c.view)))
        err = pfs_db_call_answer(&c, true, answer);
    return pfs_db_call_end(&c, err);
}

static int set_replicas(const struct pfs_db_call *c, json_t *answer)
{
    int err;

    if (!pfs_db_call_has_set(c))
        return pfs_fail(PFS_EINVAL,
                        "database '%s' is a copy, which can't have replicas: create "
                        "another with --replicas",
                        c->name);
    err = pfs_db_replicas_change(c->db, c->request);
    return err ? err : pfs_db_call_answer(c, false, answer);
}

/* Other tokens may have got the URL only because it couldn't write. */
static int end_shared_urls(const struct pfs_db_call *c, const struct pfs_db_settings *settings)
{
    const struct pfs_db_record *r = &c->db->record;

    if (!r->settings.read_only || settings->read_only || !*r->url_tokens ||
        strcmp(r->url_tokens, c->caller->token_id) == 0)
        return 0;
    pfs_db_server_stop(c->db, SIGINT);
    return pfs_db_urls_end(c->db);
}

static int set(struct pfs_databases *d, const struct pfs_db_caller *caller, const json_t *request,
               json_t *answer)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_CHANGE);
    struct pfs_db_settings settings;
    int err = pfs_db_call_hold_own(d, &c);

    if (!err)
        err = check_ready(&c);
    if (!err && is_about_replicas(&c))
        return pfs_db_call_end(&c, set_replicas(&c, answer));
    if (!err)
        err = check_superuser(&c, c.db->record.superuser);
    if (!err)
        err = read_settings(&c, c.db->record.superuser, &settings);
    const uint64_t rotations = err ? 0 : c.db->record.rotations;

    if (!err)
        err = end_shared_urls(&c, &settings);
    if (!err && !pfs_db_settings_equal(&settings, &c.db->record.settings))
        err = pfs_db_server_configure(c.db, &c.view, &settings);
    if (!err && !(err = pfs_db_call_answer(&c, false, answer)) &&
        c.db->record.rotations != rotations)
        add_warning(
            answer,
            "it has a new URL, since other tokens had the read-only one: see `pagefs db url`");
    return pfs_db_call_end(&c, err);
}

static int start(struct pfs_databases *d, const struct pfs_db_caller *caller, const json_t *request,
                 json_t *answer)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_USE);
    int err;

    c.only_reads = true;
    if (!(err = pfs_db_call_hold_own(d, &c)) && !(err = check_ready(&c)))
        err = pfs_db_call_has_set(&c) ? pfs_db_replicas_start(c.db)
                                      : pfs_db_server_wake(c.db, &c.view, PFS_DB_IN_TURN);
    if (!err)
        err = pfs_db_call_answer(&c, false, answer);
    return pfs_db_call_end(&c, err);
}

static int stop(struct pfs_databases *d, const struct pfs_db_caller *caller, const json_t *request,
                json_t *answer)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_END);
    const int err = pfs_db_call_hold_own(d, &c);

    if (!err && pfs_db_call_has_set(&c))
        pfs_db_replicas_stop(c.db);
    else if (!err)
        pfs_db_server_stop(c.db, SIGINT);
    return pfs_db_call_end(&c, err ? err : pfs_db_call_answer(&c, false, answer));
}

static int diff(struct pfs_databases *d, const struct pfs_db_caller *caller, const json_t *request,
                json_t *answer)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_CHANGE);
    char *text = NULL;
    int err;

    c.only_reads = true;
    if (!(err = pfs_db_call_hold_copy(d, &c)) && !(err = check_ready(&c)) &&
        !(err = pfs_db_diff(c.db, caller, &c.view, pfs_path("%s", pfs_db_call_database(&c)).s,
                            &text)))
        pfs_json_set_text(answer, "text", text);
    free(text);
    return pfs_db_call_end(&c, err);
}

static int write_draft(const struct pfs_db_login *login, const char *database, void *text)
{
    return pfs_mask_draft(login, database, text);
}

static int draft_mask(struct pfs_databases *d, const struct pfs_db_caller *caller,
                      const json_t *request, json_t *answer)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_USE);
    const char *database = pfs_arg_text(request, "database");
    char *text = NULL;
    int err = pfs_db_lineage(caller->volume, "", false, &c.view.answer);

    (void)d;
    if (!err &&
        !(err = pfs_db_inspect(caller, NULL, source_of(&c).s, database, write_draft, &text)))
        pfs_json_set_text(answer, "text", text);
    free(text);
    return pfs_db_call_end(&c, err);
}

static int check_branch_change(const struct pfs_db_call *c)
{
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(c->request, "op"));
    const int err = pfs_db_call_check_branch(c, true, NULL);

    if (!err && op->takes)
        return pfs_fail(PFS_EBUSY, "branch '%s' is a database's: use db.reset or db.delete",
                        c->name);
    return err ? err : pfs_db_call_check_owner(c);
}

/* The name is held meanwhile, so that it doesn't become a database's. */
int pfs_databases_change_branch(struct pfs_databases *d, const struct pfs_db_caller *caller,
                                const json_t *request, json_t **reply)
{
    struct pfs_db_call c = pfs_db_call_begin(caller, request, PFS_DB_TO_CHANGE);
    int err = strlen(c.name) > PFS_DB_NAME_MAX || pfs_ref_name_check(c.name)
                  ? 0
                  : pfs_db_call_hold(d, &c);

    if (!err && c.view.id)
        err = check_branch_change(&c);
    if (!err)
        err = pfs_db_ask(caller, json_deep_copy(request), reply);
    return pfs_db_call_end(&c, err);
}

/* --- the table -------------------------------------------------------------------------------- */

/* clang-format off */
#define NAME     {"name", PFS_FIELD_TEXT, "the database's name", .required = true}
#define DATABASE {"database", PFS_FIELD_TEXT, "the cluster's database that the URL names"}
#define FROM     {"from", PFS_FIELD_POINT, "a branch, database, snapshot or point"}
#define ROLE     {"role", PFS_FIELD_TEXT, "the role of the source that the URL logs in as"}
#define SETTINGS {"settings", PFS_FIELD_ANY, "its own, such as {\"shared_buffers\": \"1GB\"}"}, \
                 {"read_only", PFS_FIELD_BOOL, "no client can change its data"}
#define REPLICAS {"replicas", PFS_FIELD_COUNT, "how many replicas of a running branch serve it"}, \
                 {"max_lag_ns", PFS_FIELD_SPAN, "those that lag by more get no sessions"}

static const struct pfs_field deleted[] = {
    {"deleted", PFS_FIELD_BOOL, "false: there was none"},
    {0},
};

static const struct pfs_field lines[] = {
    {"text", PFS_FIELD_TEXT, "as the command prints it"},
    {0},
};

const struct pfs_db_operation pfs_db_operations[] = {
    {{"db.create", .summary = "create a database, or get the URL of the same one again",
      .fields = {NAME, FROM,
                 {"expires_ns", PFS_FIELD_EXPIRY, "when it is deleted"},
                 {"ttl_ns", PFS_FIELD_SPAN, "the same, as a time from now"}, DATABASE, ROLE,
                 {"superuser", PFS_FIELD_BOOL, "make its role a superuser"},
                 {"max_age_ns", PFS_FIELD_SPAN, "accept data this old, and share one recovery"},
                 {"checkpoint", PFS_FIELD_BOOL, "have the source's server run a checkpoint first"},
                 {"recovered", PFS_FIELD_BOOL, "finish crash recovery first, to measure times"},
                 {"mask", PFS_FIELD_TEXT, "rules or SQL that mask its data; needs `mask`"},
                 SETTINGS, REPLICAS}},
     create, PFS_DB_CREATE, pfs_db_fields},
    {{"db.reset", .summary = "give a database the state of its source again, and keep its URL",
      .fields = {NAME, {"to", PFS_FIELD_POINT, "another state"}}},
     reset, PFS_DB_RESET, pfs_db_fields},
    {{"db.mask", .summary = "give a database a mask, and reset it",
      .fields = {NAME, {"script", PFS_FIELD_TEXT, "rules or SQL", .required = true}}},
     mask, PFS_DB_MASK, pfs_db_fields},
    {{"db.delete", .summary = "delete a database and its branch", .fields = {NAME}},
     delete_db, PFS_DB_DELETE, deleted},
    {{"db.list", .summary = "list databases", .reads = true},
     pfs_db_list, PFS_DB_LIST, pfs_db_list_fields},
    {{"db.url", .summary = "get a database's URL", .fields = {NAME, DATABASE, ROLE},
      .reads = true},
     url, PFS_DB_CONNECT, pfs_db_fields},
    {{"db.rotate", .summary = "give a database a new password, and keep its data",
      .fields = {NAME, ROLE}},
     rotate, PFS_DB_RESET, pfs_db_fields},
    {{"db.set", .summary = "change a database's settings, and restart its server",
      .fields = {NAME, SETTINGS, REPLICAS}},
     set, PFS_DB_RESET, pfs_db_fields},
    {{"db.start", .summary = "start a database's server", .fields = {NAME}},
     start, PFS_DB_CONNECT, pfs_db_fields},
    {{"db.stop", .summary = "stop a database's server until its next client", .fields = {NAME}},
     stop, PFS_DB_CONNECT, pfs_db_fields},
    {{"db.diff", .summary = "show how a database's schema has changed since it was made or reset",
      .fields = {NAME, DATABASE}, .reads = true},
     diff, PFS_DB_CONNECT, lines},
    {{"db.draft_mask", .summary = "write a first draft of a mask's rules",
      .fields = {FROM, DATABASE}, .reads = true},
     draft_mask, PFS_DB_MASK, lines},
    {{0}},
};
