#include "apps/gateway/database/database_call.h"

#include <string.h>

/* --- answers ---------------------------------------------------------------------------------- */

int pfs_db_call_check_owner(const struct pfs_db_call *c)
{
    const char *owner = c->db->record.created_by;

    if (c->caller->protected_too || strcmp(owner, c->caller->who) == 0)
        return 0;
    return pfs_fail(PFS_EACCES,
                    "database '%s' belongs to token '%s', and token '%s' lacks the right "
                    "'protected': get your own copy with `pagefs db create NAME --from %s`",
                    c->name, owner, c->caller->who, pfs_shell_word(c->name).s);
}

int pfs_db_call_check_branch(const struct pfs_db_call *c, bool change, json_t **entry)
{
    return pfs_db_ask(c->caller,
                      json_pack("{s:s, s:s, s:b}", "op", "branch.check", "name",
                                pfs_db_encode(c->name).s, "change", change),
                      entry);
}

const char *pfs_db_call_database(const struct pfs_db_call *c)
{
    const char *given = pfs_arg_text(c->request, "database");

    return given ? given : c->db->record.database;
}

static struct pfs_path url_of(const struct pfs_db_call *c)
{
    struct pfs_path password = pfs_db_password(c->db);

    if (*c->role.s)
        password = pfs_db_role_password(password.s, c->role.s);
    return pfs_db_url(c->db, c->caller->host, *c->role.s ? c->role.s : NULL, password.s,
                      pfs_db_call_database(c));
}

bool pfs_db_call_has_set(const struct pfs_db_call *c)
{
    return c->db && c->db->record.replicas;
}

/* Its URL has no password: clients log in with the one that the role has in production. */
static int answer_with_set(const struct pfs_db_call *c, bool url, json_t *answer)
{
    const struct pfs_db_record *r = &c->db->record;
    const char *role = pfs_arg_text(c->request, "role");

    if ((role && strcmp(role, r->roles) != 0) || strcmp(pfs_db_call_database(c), r->database) != 0)
        return pfs_fail(PFS_EINVAL, "the replicas of '%s' admit only role '%s', to database '%s'",
                        c->name, r->roles, r->database);
    pthread_mutex_lock(&c->db->all->mu);
    pfs_db_describe(c->db, c->caller, NULL, answer);
    pthread_mutex_unlock(&c->db->all->mu);
    if (url)
        pfs_json_set_text(answer, "url", pfs_json_string(answer, "address"));
    return 0;
}

int pfs_db_call_answer(const struct pfs_db_call *c, bool url, json_t *answer)
{
    json_t *entry;
    int err;

    if (pfs_db_call_has_set(c))
        return answer_with_set(c, url, answer);
    err = url && *c->role.s ? pfs_db_add_role(c->db, &c->view, c->role.s) : 0;
    if (!err && url)
        err = pfs_db_urls_give(c->db, c->caller);
    if (err || (err = pfs_db_call_check_branch(c, false, &entry)))
        return err;
    pthread_mutex_lock(&c->db->all->mu);
    pfs_db_describe(c->db, c->caller, entry, answer);
    pthread_mutex_unlock(&c->db->all->mu);
    if (url)
        pfs_json_set_text(answer, "url", url_of(c).s);
    json_decref(entry);
    return 0;
}

/* A token that is limited to roles gets the first of them by default. */
static int choose_role(struct pfs_db_call *c)
{
    const char *given = pfs_arg_text(c->request, "role"), *allowed = c->caller->roles;

    if (given && allowed && !pfs_role_list_has(allowed, given))
        return pfs_fail(PFS_EACCES, "token '%s' is only for these roles: %s", c->caller->who,
                        allowed);
    if (given)
        return pfs_role_list_add(&c->role, given);
    if (allowed)
        (void)pfs_role_list_next(&allowed, &c->role);
    return 0;
}

/* --- holding a database ----------------------------------------------------------------------- */

static void let_go(struct pfs_db_call *c)
{
    pfs_db_put(c->db);
    c->db = NULL;
}

int pfs_db_call_hold(struct pfs_databases *d, struct pfs_db_call *c)
{
    const struct pfs_path branch = pfs_db_encode(c->name);
    struct pfs_path uuid;
    bool existed = true;
    int err;

    if (strlen(c->name) > PFS_DB_NAME_MAX || strlen(branch.s) > PFS_DB_NAME_MAX)
        return pfs_fail(PFS_ENAMETOOLONG, "a database's name can have at most %d bytes",
                        PFS_DB_NAME_MAX);
    if ((err = pfs_ref_name_check(branch.s)) || (err = choose_role(c)))
        return err;
    json_decref(c->view.answer);
    c->view = (struct pfs_db_view){.volume = c->caller->volume};
    if ((err = pfs_db_lineage(c->view.volume, "", false, &c->view.answer)))
        return err;
    uuid = pfs_path("%s", pfs_json_string(c->view.answer, "uuid"));
    if (c->intent == PFS_DB_TO_END &&
        (!c->caller->protected_too || pfs_db_call_check_branch(c, true, NULL)))
        c->intent = PFS_DB_TO_END_OWN; /* a create that waits its turn has no branch yet */
    if (c->intent == PFS_DB_TO_USE && *c->role.s) /* the role may need a password */
        c->intent = PFS_DB_TO_CHANGE;
    while (!err && existed && !c->view.id) { /* one that turns out to be gone gives way */
        let_go(c);
        if ((err = pfs_db_take(d, uuid.s, branch.s, c->intent, c->caller->who, &c->db)))
            break;
        existed = pfs_db_exists(c->db) && !pfs_db_call_has_set(c);
        err = pfs_db_refresh(c->db, &c->view);
    }
    if (!err && *c->db->record.login)
        return pfs_fail(PFS_EBUSY, "'%s' is a temporary branch of the gateway", c->name);
    return err ? err : pfs_db_urls_end_if_revoked(c->db);
}

static int no_database(struct pfs_db_call *c)
{
    c->is_missing = true;
    return pfs_fail(PFS_ENOENT, "there is no database '%s'; `pagefs db list` shows them", c->name);
}

static int check_own_set(struct pfs_db_call *c)
{
    const char *allowed = c->caller->roles;

    if (c->caller->subtree)
        return no_database(c);
    if (allowed && !pfs_role_list_has(allowed, c->db->record.roles))
        return pfs_fail(PFS_EACCES, "token '%s' isn't for role '%s'", c->caller->who,
                        c->db->record.roles);
    return 0;
}

static int hold_in_reach(struct pfs_databases *d, struct pfs_db_call *c)
{
    int err = pfs_db_call_hold(d, c);

    if (!err && pfs_db_call_has_set(c))
        return check_own_set(c);
    if (!err && !c->view.id)
        return no_database(c);
    if (!err && c->caller->within && (err = pfs_db_call_check_branch(c, true, NULL)) == PFS_ENOENT)
        return no_database(c);
    return err;
}

int pfs_db_call_hold_own(struct pfs_databases *d, struct pfs_db_call *c)
{
    const int err = hold_in_reach(d, c);

    return err || c->only_reads ? err : pfs_db_call_check_owner(c);
}

int pfs_db_call_hold_copy(struct pfs_databases *d, struct pfs_db_call *c)
{
    const int err = pfs_db_call_hold_own(d, c);

    if (err || !pfs_db_call_has_set(c))
        return err;
    return pfs_fail(PFS_EINVAL,
                    "database '%s' consists of replicas, whose data, schema and password "
                    "are those of their primary",
                    c->name);
}

struct pfs_db_call pfs_db_call_begin(const struct pfs_db_caller *caller, const json_t *request,
                                     enum pfs_db_intent intent)
{
    return (struct pfs_db_call){caller, request, pfs_json_string(request, "name"),
                                .intent = intent};
}

int pfs_db_call_end(struct pfs_db_call *c, int err)
{
    let_go(c);
    json_decref(c->view.answer);
    /* The gateway's end makes servers fail. The client is to repeat its request then. */
    return err && pfs_db_check_running(c->caller->databases) ? PFS_ECANCELED : err;
}
