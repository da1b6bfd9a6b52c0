/* Lets copies share one crash recovery, and the work of setting up their role.
 *
 * A *template* is a branch on which a server has recovered, got a role, and shut down. A caller who
 * accepts data of some age gets a branch of the template. Templates are created on demand, renewed
 * in the background when one is used at over half that age, and expire by themselves. They are only
 * a cache: without one, a copy comes straight from its source. They are known by id and LSN, so
 * nobody can slip other data in by writing to one or by taking its name. */
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/database/database_impl.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/api/follower_report.h"

#define MARGIN_NS (3 * PFS_NS_PER_S)     /* between choosing a template and branching from it */
#define KEEP_NS   (86400 * PFS_NS_PER_S) /* at most: a template holds back its source's history */

/* A branch that copies were asked of. It lives as long as the gateway. Guarded by mu. */
struct pfs_db_source {
    struct pfs_db_source *next;
    char uuid[PFS_UUID_TEXT], branch[PFS_REF_NAME_MAX + 1];
    bool superuser; /* such a role gets the cluster as it is, so it has templates of its own */
    struct pfs_db_template current;
    struct pfs_error failure; /* of the last renewal */

    struct pfs_db *renewal; /* while there is one, the rest doesn't change */
    struct pfs_path volume, volume_name;
    uint64_t keep_ns;
    uint64_t wanted_ns; /* monotonic: a template lasts at least as long as the one it replaces */
};

/* The caller holds mu. A database gets no template, which would keep it from being deleted. */
static struct pfs_db_source *find_source(struct pfs_databases *d, const char *uuid,
                                         const char *branch, bool superuser)
{
    struct pfs_db_source *s = d->sources;

    for (size_t i = 0; i < d->n; i++)
        if (pfs_db_exists(d->dbs[i]) && !strcmp(d->dbs[i]->uuid, uuid) &&
            !strcmp(d->dbs[i]->branch, branch))
            return NULL;
    while (s && (strcmp(s->uuid, uuid) != 0 || strcmp(s->branch, branch) != 0 ||
                 s->superuser != superuser))
        s = s->next;
    if (!s && (s = calloc(1, sizeof(*s)))) {
        snprintf(s->uuid, sizeof(s->uuid), "%s", uuid);
        snprintf(s->branch, sizeof(s->branch), "%s", branch);
        s->superuser = superuser;
        s->next = d->sources;
        d->sources = s;
    }
    return s;
}

void pfs_db_templates_release(struct pfs_databases *d)
{
    for (struct pfs_db_source *s; (s = d->sources); free(s))
        d->sources = s->next;
}

/* Whether its branch is still there, and can be used for a moment longer. */
static bool is_available(const char *volume, const struct pfs_db_template *t)
{
    json_t *answer = NULL;
    const bool available = t->id && pfs_db_lineage(volume, t->branch, false, &answer) == 0 &&
                           pfs_db_id_in(answer) == t->id &&
                           pfs_json_uint(answer, "expires_ns") > pfs_wall_ns() + MARGIN_NS;

    json_decref(answer);
    return available;
}

static bool follower_is_behind(const char *volume)
{
    return *pfs_follow_age_warning(volume).s;
}

/* --- renewing --------------------------------------------------------------------------------- */

static void renew(struct pfs_db *temp)
{
    struct pfs_databases *d = temp->all;
    struct pfs_db_template made = {.taken_ns = pfs_mono_ns()}, old = {0};
    struct pfs_error failure = {0};
    struct pfs_db_source *s;
    int err;

    pthread_mutex_lock(&d->mu);
    for (s = d->sources; s->renewal != temp; s = s->next)
        continue;
    pthread_mutex_unlock(&d->mu);
    const struct pfs_path volume = s->volume;
    const struct pfs_db_caller gateway = {.databases = d,
                                          .who = "pagefs-gateway",
                                          .volume_name = s->volume_name.s,
                                          .volume = volume.s,
                                          .uuid = s->uuid};

    made.was_behind = follower_is_behind(volume.s);
    err = pfs_db_build_template(temp, &gateway, s->branch, s->superuser, s->keep_ns, &made);
    if (err) {
        failure = pfs_err_save();
        pfs_log_warn("db", "copies of '%s' can't share a recovery: %s", s->branch,
                     pfs_err_message());
        pfs_db_discard(temp, volume.s);
    }
    pthread_mutex_lock(&d->mu);
    if (!err) {
        old = s->current;
        s->current = made;
    }
    s->failure = failure;
    s->renewal = NULL;
    pthread_cond_broadcast(&d->changed);
    pthread_mutex_unlock(&d->mu);
    if (is_available(volume.s, &old))
        pfs_temp_retire(volume.s, old.branch);
}

/* Start a renewal, unless one runs or has replaced the template `seen`. */
static int begin_renewal(const struct pfs_db_caller *caller, struct pfs_db_source *s, uint32_t seen,
                         uint64_t max_age_ns)
{
    struct pfs_databases *d = caller->databases;
    const uint64_t now_ns = pfs_mono_ns();
    struct pfs_db *temp;
    int err = pfs_db_take_temp(d, caller->uuid, NULL, &temp);

    if (err)
        return err;
    pthread_mutex_lock(&d->mu);
    temp->held = false;
    if (!s->renewal && s->current.id == seen && !(err = pfs_db_delegate(temp, renew))) {
        s->renewal = temp;
        s->volume = pfs_path("%s", caller->volume);
        s->volume_name = pfs_path("%s", caller->volume_name);
        s->wanted_ns = pfs_max64(s->wanted_ns, now_ns + pfs_min64(max_age_ns, KEEP_NS));
        s->keep_ns = s->wanted_ns - now_ns + 2 * MARGIN_NS;
    }
    pfs_db_collect(temp);
    pthread_mutex_unlock(&d->mu);
    return err;
}

/* --- choosing --------------------------------------------------------------------------------- */

static struct pfs_db_template current_of(struct pfs_databases *d, const struct pfs_db_source *s,
                                         bool waits)
{
    struct pfs_db_template t;

    pthread_mutex_lock(&d->mu);
    while (waits && s->renewal && !d->canceled)
        pthread_cond_wait(&d->changed, &d->mu);
    t = s->current;
    pthread_mutex_unlock(&d->mu);
    return t;
}

/* Once a follower has caught up, nothing would warn of the age of a template from before. */
static bool suits(const char *volume, const struct pfs_db_template *t, uint32_t source_id,
                  uint64_t since_ns)
{
    return t->source_id == source_id && t->taken_ns >= since_ns &&
           (!t->was_behind || follower_is_behind(volume)) && is_available(volume, t);
}

static void warn_of_failure(struct pfs_databases *d, const struct pfs_db_source *s,
                            struct pfs_path *warning)
{
    pthread_mutex_lock(&d->mu);
    if (*s->failure.message)
        *warning = pfs_path("the last shared recovery for --max-age has failed, so new copies may "
                            "be slow or fail: %s",
                            s->failure.message);
    pthread_mutex_unlock(&d->mu);
}

int pfs_db_reserve_with_template(struct pfs_db *db, const struct pfs_db_caller *caller,
                                 const struct pfs_db_plan *plan, uint64_t max_age_ns,
                                 struct pfs_db_template *out, struct pfs_path *warning)
{
    const uint64_t now_ns = pfs_mono_ns(), since_ns = now_ns - pfs_min64(max_age_ns, now_ns);
    struct pfs_databases *d = db->all;
    struct pfs_db_template t;
    json_t *answer = NULL;
    int err = pfs_db_check_point(db, caller, plan);

    if (err || (!strchr(plan->point, '@') &&
                (err = pfs_db_lineage(caller->volume, plan->point, false, &answer))))
        return err;
    const uint32_t id = pfs_db_id_in(answer);

    json_decref(answer);
    pthread_mutex_lock(&d->mu);
    struct pfs_db_source *s =
        id ? find_source(d, caller->uuid, plan->point, plan->superuser) : NULL;

    pthread_mutex_unlock(&d->mu);
    if (!s)
        return pfs_db_server_reserve(db, PFS_DB_IN_TURN);
    t = current_of(d, s, false);
    /* A renewal needs a place for its server, so we wait for it before we take ours. */
    if (!suits(caller->volume, &t, id, since_ns) &&
        !(err = begin_renewal(caller, s, t.id, max_age_ns)))
        (void)current_of(d, s, true);
    if (err || (err = pfs_db_server_reserve(db, PFS_DB_IN_TURN)))
        return err;
    warn_of_failure(d, s, warning);
    t = current_of(d, s, false);
    if (!suits(caller->volume, &t, id, since_ns))
        return 0;
    *out = t;
    if (t.taken_ns + max_age_ns / 2 < now_ns)
        (void)!begin_renewal(caller, s, t.id, max_age_ns); /* or the next call does */
    return 0;
}
