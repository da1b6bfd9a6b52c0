/* Checks a database's ancestors, so that data which a mask should hide isn't exposed.
 *
 * Scopes already confine tokens (fs/api/scope.h). These checks also keep an unrestricted caller
 * from exposing unmasked data by mistake, through a new URL or through a URL that others already
 * have. They rely on branch ids and LSNs, which never change their meaning. */
#include <string.h>

#include "apps/gateway/database/database_impl.h"
#include "base/bytes.h"
#include "fs/client/client.h"

enum verdict { NO_MASK, MASKED, BEFORE_MASK };

/* The caller holds mu. `seen` is the last LSN of the ancestor that is visible. The nearest mask
 * decides. */
static void note_ancestor(const struct pfs_db *db, uint64_t id, pfs_lsn seen, enum verdict *verdict,
                          struct pfs_path *database)
{
    for (size_t i = 0; i < db->all->n; i++) {
        const struct pfs_db *other = db->all->dbs[i];
        const uint64_t floor = pfs_db_record_floor(&other->record, db->uuid, (uint32_t)id, NULL);

        if (strcmp(other->uuid, db->uuid) != 0)
            continue;
        if (floor && *verdict == NO_MASK)
            *verdict = floor != UINT64_MAX && seen >= floor ? MASKED : BEFORE_MASK;
        if (!*database->s && other->record.branch_id == id)
            *database = pfs_path("%s", other->record.database);
    }
}

/* Whether the database has been masked so far, or its point names one that is. The caller holds
 * mu. */
static bool must_be_masked(const struct pfs_db *db, const char *point)
{
    const struct pfs_path named = pfs_path("%.*s", (int)strcspn(point, "@"), point);

    for (size_t i = 0; i < db->all->n; i++) {
        const struct pfs_db *other = db->all->dbs[i];

        if ((other == db || other == db->origin || strcmp(other->branch, named.s) == 0) &&
            strcmp(other->uuid, db->uuid) == 0 && pfs_db_exists(other) &&
            (other->record.masked || *other->record.script))
            return true;
    }
    return false;
}

/* The state is that of the lineage's first branch at `seen`. */
static int check(const struct pfs_db *db, const struct pfs_db_plan *plan, const json_t *lineage,
                 pfs_lsn seen, struct pfs_db_ancestry *out)
{
    enum verdict verdict = NO_MASK;
    const json_t *branch;
    bool must;

    *out->database.s = '\0';
    pthread_mutex_lock(&db->all->mu);
    for (size_t i = 0; (branch = json_array_get(lineage, i)); i++) {
        pfs_lsn fork = 0;

        (void)!pfs_lsn_parse(pfs_json_string(branch, "fork"), &fork);
        if (seen >= fork)
            note_ancestor(db, pfs_json_uint(branch, "id"), seen, &verdict, &out->database);
        seen = pfs_min64(seen, fork);
    }
    must = must_be_masked(db, plan->point);
    pthread_mutex_unlock(&db->all->mu);
    out->masked = verdict == MASKED;
    if (!plan->script && (verdict == BEFORE_MASK || (must && !out->masked)))
        return pfs_fail(PFS_EACCES,
                        "'%s' is not masked, as this database has to be: the point is before or "
                        "outside the mask, or the mask has failed or isn't complete",
                        pfs_db_decode(plan->point).s);
    if (plan->superuser && (plan->script || out->masked))
        return pfs_fail(PFS_EACCES, "a masked database can't have a superuser, who could read the "
                                    "old rows in its files");
    return 0;
}

int pfs_db_check_point(const struct pfs_db *db, const struct pfs_db_caller *caller,
                       const struct pfs_db_plan *plan)
{
    struct pfs_db_ancestry ancestry;
    json_t *point, *answer = NULL;
    pfs_lsn lsn = 0;
    int err =
        pfs_db_ask(caller, json_pack("{s:s, s:s}", "op", "resolve", "point", plan->point), &point);

    if (!err && !(err = pfs_lsn_parse(pfs_json_string(point, "lsn"), &lsn)))
        err = pfs_client_ask_new(caller->volume,
                                 json_pack("{s:s, s:I}", "op", "branch.lineage", "id",
                                           (json_int_t)pfs_json_uint(point, "id")),
                                 &answer);
    /* If the point's branch was replaced just now, pfs_db_check_branch() decides. */
    if (!err && pfs_db_id_in(answer))
        err = check(db, plan, json_object_get(answer, "lineage"), lsn, &ancestry);
    json_decref(answer);
    json_decref(point);
    return err;
}

int pfs_db_check_branch(const struct pfs_db *db, const struct pfs_db_plan *plan,
                        const struct pfs_db_view *view, struct pfs_db_ancestry *out)
{
    if (plan->shared && plan->shared->id != pfs_db_parent_in(view->answer))
        return pfs_fail(PFS_ESTALE,
                        "the database's source was replaced in the meantime: try again");
    return check(db, plan, json_object_get(view->answer, "lineage"), PFS_LSN_MAX, out);
}
