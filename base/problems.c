#include "base/problems.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/json.h"

#define EACH_MAX 32 /* of one kind */

const struct pfs_problem_help pfs_problem_help[PFS_PROBLEM_LIMIT] = {
    [PFS_PROBLEM_JOURNAL] =
        {"journal",
         "Writes fail. Look at the disk (dmesg), then mount again or restart the pageserver."},
    [PFS_PROBLEM_FLUSH] =
        {"flush",
         "Writes will stop. If the disk is full, make room. See what takes it: pagefs tree"},
    [PFS_PROBLEM_MERGE] =
        {"merge",
         "Reads get slower. If the disk is full, make room; otherwise run `pagefs check`."},
    [PFS_PROBLEM_STORE] =
        {"store",
         "New data stays here meanwhile. Try network, keys and bucket: pagefs objstore check URL"},
    [PFS_PROBLEM_QUORUM] = {"quorum",
                            "Commits wait. Start the missing safekeepers: pagefs safekeeper list"},
    [PFS_PROBLEM_PAGESERVER] =
        {"pageserver", "Reads wait. Start a pageserver, or look at its log and the network to it."},
    [PFS_PROBLEM_INGEST] =
        {"ingest",
         "Writers will slow down. Look at this disk and the safekeepers: pagefs cluster status"},
    [PFS_PROBLEM_FENCED] =
        {"fenced", "Nothing can be written here any more. Unmount it, and use the other mount."},
    [PFS_PROBLEM_DAMAGE] =
        {"damage",
         "Reading this fails. Run `pagefs check`, while a backup may still have the data."},
    [PFS_PROBLEM_SUPERVISOR] =
        {"supervisor", "A crash would end the mount. When it suits you, unmount and mount again."},
    [PFS_PROBLEM_SCHEDULE] =
        {"schedule",
         "It is tried again each second. If a branch has the snapshot's name, rename it."},
    [PFS_PROBLEM_FOLLOWER] = {"follower", "New copies get old data. See pagefs-follow(8)."},
    [PFS_PROBLEM_UNSEEN] =
        {"unseen",
         "Leave full_page_writes on, or mount as root in the host's pid namespace (hostPID)."},
    [PFS_PROBLEM_SPACE] = {"space",
                           "Writes fail, or wait for uploads. Remove files, snapshots or "
                           "branches, or shorten a retention that you have set. See: pagefs tree"},
    [PFS_PROBLEM_COPIES] =
        {"copies", "Stop no other safekeeper. Start or replace this one: pagefs safekeeper list"},
    [PFS_PROBLEM_HISTORY] = {"history", "Give it a larger disk, quota or --bytes, or ask for less: "
                                        "pagefs retention -t SPAN; pagefs settings keep_strict=no"},
    [PFS_PROBLEM_UPLOAD] =
        {"upload",
         "Only this machine has that data. Check the store, its keys and the link to it."},
    [PFS_PROBLEM_PRODUCTION] = {"production", "See Postgres' log. If it has moved or ended on "
                                              "purpose: pagefs pg production --set, or --retire"},
    [PFS_PROBLEM_RESTART] =
        {"restart",
         "Restart Postgres when it suits you; under pagefs ha: pagefs ha restart MOUNTPOINT"},
    [PFS_PROBLEM_REPLICA] =
        {"replica",
         "See its pagefs-postgres.log. To restart it: pagefs pg stop NAME; pagefs pg start NAME. "
         "After a restore of its primary, make a new one: pagefs pg replica BRANCH"},
    [PFS_PROBLEM_OUTSIDE] =
        {"outside", "No backup, bucket or safekeeper has that data. Move it onto the volume."},
    [PFS_PROBLEM_UNPROTECTED] =
        {"unprotected", "Move the volume into a bucket: pagefs move VOLUME s3://BUCKET/PREFIX"},
};

struct problem {
    struct problem *next;
    const void *whose;
    uint64_t since_ns, grace_ns;
    char text[512];
};

struct pfs_problems {
    pthread_mutex_t mu;
    /* Guarded by mu, like flags. A pageserver keeps this for each closed volume, so a problem
     * takes memory only while it lasts. */
    struct problem *all[PFS_PROBLEM_LIMIT];
    atomic_bool *flags[PFS_PROBLEM_LIMIT];
};

int pfs_problems_create(struct pfs_problems **out)
{
    *out = calloc(1, sizeof(**out));
    if (!*out)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&(*out)->mu, NULL);
    return 0;
}

static void remove_at(struct problem **at)
{
    struct problem *p = *at;

    *at = p->next;
    free(p);
}

void pfs_problems_destroy(struct pfs_problems *list)
{
    pfs_problems_clear_all(list, 0);
    pthread_mutex_destroy(&list->mu);
    free(list);
}

void pfs_problems_clear_all(struct pfs_problems *list, unsigned kept)
{
    pthread_mutex_lock(&list->mu);
    for (unsigned kind = 0; kind < PFS_PROBLEM_LIMIT; kind++)
        while (list->all[kind] && !(kept >> kind & 1))
            remove_at(&list->all[kind]);
    pthread_mutex_unlock(&list->mu);
}

void pfs_problems_raise(struct pfs_problems *list, enum pfs_problem_kind kind, atomic_bool *flag)
{
    pthread_mutex_lock(&list->mu);
    list->flags[kind] = flag;
    pthread_mutex_unlock(&list->mu);
}

/* Return the list link that points to the problem, or else the link at the end of the list. Returns
 * NULL if the problem isn't listed and the list is full. */
static struct problem **find(struct pfs_problems *list, enum pfs_problem_kind kind,
                             const void *whose)
{
    struct problem **at = &list->all[kind];

    for (unsigned i = 0; i < EACH_MAX; i++, at = &(*at)->next)
        if (!*at || (*at)->whose == whose)
            return at;
    return NULL;
}

void pfs_problem_set(struct pfs_problems *list, enum pfs_problem_kind kind, const void *whose,
                     uint64_t grace_ns, const char *fmt, ...)
{
    struct problem **at, *p;
    va_list ap;

    if (!list)
        return;
    pthread_mutex_lock(&list->mu);
    if (list->flags[kind])
        *list->flags[kind] = true;
    at = find(list, kind, whose);
    if (at && !*at && (*at = malloc(sizeof(**at))) != NULL)
        **at = (struct problem){.whose = whose, .since_ns = pfs_mono_ns()};
    p = at ? *at : NULL;
    if (p) {
        p->grace_ns = grace_ns;
        va_start(ap, fmt);
        vsnprintf(p->text, sizeof(p->text), fmt, ap);
        va_end(ap);
    }
    pthread_mutex_unlock(&list->mu);
}

void pfs_problem_clear(struct pfs_problems *list, enum pfs_problem_kind kind, const void *whose)
{
    struct problem **at;

    if (!list)
        return;
    pthread_mutex_lock(&list->mu);
    at = find(list, kind, whose);
    if (at && *at)
        remove_at(at);
    pthread_mutex_unlock(&list->mu);
}

bool pfs_problem_exists(struct pfs_problems *list, enum pfs_problem_kind kind, const void *whose)
{
    bool found = false;

    if (!list)
        return false;
    pthread_mutex_lock(&list->mu);
    for (const struct problem *p = list->all[kind]; p; p = p->next)
        found |= !whose || p->whose == whose;
    pthread_mutex_unlock(&list->mu);
    return found;
}

static bool counts(const struct problem *p, uint64_t now_ns)
{
    return now_ns - p->since_ns >= p->grace_ns;
}

bool pfs_problem_counts(struct pfs_problems *list, enum pfs_problem_kind kind)
{
    bool found = false;

    if (!list)
        return false;
    pthread_mutex_lock(&list->mu);
    const uint64_t now_ns = pfs_mono_ns();

    for (const struct problem *p = list->all[kind]; p; p = p->next)
        found |= counts(p, now_ns);
    pthread_mutex_unlock(&list->mu);
    return found;
}

void pfs_problems_each(struct pfs_problems *list, pfs_problem_cb *cb, void *ctx)
{
    if (!list)
        return;
    pthread_mutex_lock(&list->mu);
    for (enum pfs_problem_kind kind = 0; kind < PFS_PROBLEM_LIMIT; kind++) {
        const uint64_t now_ns = pfs_mono_ns();
        const struct problem *oldest = NULL;
        unsigned count = 0;

        for (const struct problem *p = list->all[kind]; p; p = p->next) {
            if (!counts(p, now_ns))
                continue;
            count++;
            if (!oldest || p->since_ns < oldest->since_ns)
                oldest = p;
        }
        if (oldest)
            cb(ctx, kind, count, now_ns - oldest->since_ns, oldest->text);
    }
    pthread_mutex_unlock(&list->mu);
}

static void add_problem(void *list, enum pfs_problem_kind kind, unsigned count, uint64_t lasts_ns,
                        const char *text)
{
    json_array_append_new(
        list, json_pack("{s:s, s:i, s:I, s:o, s:s}", "kind", pfs_problem_help[kind].name, "count",
                        count, "lasts_s", (json_int_t)(lasts_ns / PFS_NS_PER_S), "text",
                        pfs_json_text(text), "advice", pfs_problem_help[kind].advice));
}

json_t *pfs_problems_json(struct pfs_problems *list)
{
    json_t *array = json_array();

    pfs_problems_each(list, add_problem, array);
    return array;
}
