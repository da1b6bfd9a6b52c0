/* Watches whether there is a quorum, whether commits make progress, and whether each member keeps
 * its copy, for the log, the status and the list of problems. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "base/problems.h"
#include "consensus/client/quorum_impl.h"

#define CHECK_MS     250
#define LOG_AFTER_MS 2000  /* shorter interruptions aren't logged */
#define STANDS_MS    10000 /* a commit or an election that gets nowhere for so long is a problem */
#define AWAY_NS      (60 * PFS_NS_PER_S) /* so is a member that is away for longer than a restart */

static struct pfs_link *link_of(const struct pfs_quorum *q, const struct pfs_member *member)
{
    struct pfs_link *at = NULL;

    for (struct pfs_link *link = q->links.first; link; link = link->next) {
        if (!link->wanted)
            continue;
        if (member->node.id != 0 && pfs_peer_id_same(link->node, member->node))
            return link;
        if (strcmp(link->address, member->address) == 0)
            at = link;
    }
    return at;
}

/* Whether another disk answers in this member's place. */
static bool is_gone(const struct pfs_link *link, const struct pfs_member *member)
{
    return link && link->open && member->node.id != 0 &&
           !pfs_peer_id_same(link->node, member->node);
}

/* What is wrong with a member; NULL: nothing. */
static const char *problem_of(const struct pfs_quorum *q, const struct pfs_member *member)
{
    struct pfs_link *link = link_of(q, member);

    if (!link)
        return "not connected";
    if (!link->open)
        return link->why[0] ? link->why : "connecting";
    if (is_gone(link, member))
        return link->node.id == member->node.id ? "it has lost its disk"
                                                : "another safekeeper answers there";
    if (!pfs_quorum_link_alive(q, link))
        return "it doesn't answer";
    return pfs_quorum_link_full(q, link) ? pfs_refusal_text(PFS_REFUSED_SPACE) : NULL;
}

void pfs_quorum_name_missing(const struct pfs_quorum *q, const struct pfs_members *members,
                             char *text, size_t size)
{
    size_t len = 0;

    text[0] = '\0';
    for (unsigned i = 0; i < members->n && len < size; i++) {
        const struct pfs_member *member = &members->at[i];
        const char *wrong = problem_of(q, member);

        if (!wrong)
            continue;
        if (len > 0)
            len += (size_t)snprintf(text + len, size - len, ", ");
        if (len < size && member->node.id)
            len += (size_t)snprintf(text + len, size - len, "%" PRIu64 " at ", member->node.id);
        if (len < size)
            len += (size_t)snprintf(text + len, size - len, "%s (%s)", member->address, wrong);
    }
}

static unsigned count_available(const struct pfs_quorum *q, const struct pfs_members *members)
{
    unsigned n = 0;

    for (unsigned i = 0; i < members->n; i++)
        n += problem_of(q, &members->at[i]) == NULL;
    return n;
}

static bool lacks_majority(const struct pfs_quorum *q, const struct pfs_members *members)
{
    return count_available(q, members) <= members->n / 2;
}

static bool lacks_any(const struct pfs_quorum *q, const struct pfs_members *members)
{
    return count_available(q, members) < members->n;
}

typedef bool lacks_fn(const struct pfs_quorum *q, const struct pfs_members *members);

/* A configuration has the current members and, during a change, the next ones. Returns the first of
 * these two sets for which `lacks` is true, or NULL. */
static const struct pfs_members *find_in_config(const struct pfs_quorum *q,
                                                const struct pfs_config *config, lacks_fn *lacks)
{
    if (lacks(q, &config->now))
        return &config->now;
    return pfs_config_joint(config) && lacks(q, &config->next) ? &config->next : NULL;
}

/* Find a set of members in use for which `lacks` is true; NULL: there is none. */
static const struct pfs_members *find_set(const struct pfs_quorum *q, lacks_fn *lacks)
{
    bool asked = false;

    for (const struct q_branch *b = q->branches; b; b = b->next) {
        const struct pfs_members *set;

        if (!b->started || b->err || b->p.config.generation == 0)
            continue;
        asked = true;
        if ((set = find_in_config(q, &b->p.config, lacks)))
            return set;
    }
    if (!asked && lacks(q, &q->config.members))
        return &q->config.members;
    return NULL;
}

static void check_quorum(struct pfs_quorum *q)
{
    const struct pfs_members *lacking = find_set(q, lacks_majority);
    char missing[1024];

    if (!lacking) {
        if (q->missed_logged) {
            pfs_log_info("quorum",
                         "a quorum of safekeepers is available again, after %" PRIu64 " s",
                         (q->now_ms - q->missed_ms + 500) / 1000);
            pfs_problem_clear(q->config.problems, PFS_PROBLEM_QUORUM, q);
        }
        q->missed_ms = 0;
        q->missed_logged = false;
        return;
    }
    if (q->missed_ms == 0)
        q->missed_ms = q->now_ms;
    if (q->missed_logged || q->now_ms - q->missed_ms < LOG_AFTER_MS)
        return;
    q->missed_logged = true;
    pfs_quorum_name_missing(q, lacking, missing, sizeof(missing));
    pfs_problem_set(q->config.problems, PFS_PROBLEM_QUORUM, q, 0,
                    "no quorum of safekeepers; missing: %s", missing);
    pfs_log_warn("quorum", "there is no quorum of safekeepers, so writers wait; missing: %s",
                 missing);
}

/* Commits go on, but with fewer copies than there should be. */
static void check_copies(struct pfs_quorum *q)
{
    const struct pfs_members *members = q->missed_logged ? NULL : find_set(q, lacks_any);
    uint64_t grace_ns = AWAY_NS;
    char missing[1024];

    if (!members) {
        pfs_problem_clear(q->config.problems, PFS_PROBLEM_COPIES, q);
        return;
    }
    for (unsigned i = 0; i < members->n; i++)
        if (is_gone(link_of(q, &members->at[i]), &members->at[i]))
            grace_ns = 0;
    pfs_quorum_name_missing(q, members, missing, sizeof(missing));
    pfs_problem_set(q->config.problems, PFS_PROBLEM_COPIES, q, grace_ns,
                    "a copy of the journal is missing: safekeeper %s", missing);
}

/* Whether the branch waits for the safekeepers, and for how long it has got no further. Waiting for
 * another writer to end doesn't count, nor does the time without a quorum. */
static uint64_t stands_for_ms(struct q_branch *b)
{
    const bool waits =
        !b->err && (b->leads ? b->p.commit < b->p.written
                             : !b->endless && !(b->started && pfs_proposer_finds_writer(&b->p)));
    const pfs_lsn at = b->leads ? b->p.commit : b->p.written;

    if (!waits)
        b->stands_ms = 0;
    else if (!b->stands_ms || at != b->stands_at || b->q->missed_logged)
        b->stands_ms = b->q->now_ms;
    b->stands_at = at;
    return waits ? b->q->now_ms - pfs_min64(b->stands_ms, b->q->now_ms) : 0;
}

/* Safekeepers that answer may still be unable to commit, as when one has much to catch up. */
static void check_progress(struct pfs_quorum *q)
{
    const struct q_branch *stuck = NULL;

    q->waits = false;
    for (struct q_branch *b = q->branches; b; b = b->next) {
        if (stands_for_ms(b) >= STANDS_MS)
            stuck = b;
        q->waits |= b->stands_ms != 0;
    }
    if (stuck && !q->stands) {
        const char *what = stuck->leads ? "a commit" : "the election of its writer";

        pfs_log_warn(
            "quorum",
            "branch %u: %s is stalled, although a majority of the safekeepers is responding",
            stuck->id.branch, what);
        pfs_problem_set(
            q->config.problems, PFS_PROBLEM_QUORUM, &q->stands, 0,
            "branch %u: %s is stalled, although a majority of the safekeepers is responding",
            stuck->id.branch, what);
    } else if (!stuck && q->stands) {
        pfs_problem_clear(q->config.problems, PFS_PROBLEM_QUORUM, &q->stands);
    }
    q->stands = stuck != NULL;
}

/* Whether the result of the last check holds until something happens. */
static bool is_steady(struct pfs_quorum *q)
{
    for (struct pfs_link *link = q->links.first; link; link = link->next)
        if (q_link_of(link)->asked_ms || pfs_quorum_link_full(q, link))
            return false;
    return !q->unchecked && !q->missed_ms && !q->waits;
}

uint64_t pfs_quorum_check(struct pfs_quorum *q)
{
    if (q->now_ms >= q->check_ms) {
        check_quorum(q);
        check_copies(q);
        check_progress(q);
        q->check_ms = q->now_ms + CHECK_MS;
        q->unchecked = false;
    }
    return is_steady(q) ? UINT64_MAX : q->check_ms;
}

bool pfs_quorum_is_missing(struct pfs_quorum *q)
{
    bool missing;

    pthread_mutex_lock(&q->mu);
    missing = find_set(q, lacks_majority) != NULL;
    /* A reader that asks what is committed learns the newer members from the safekeepers that it
     * knows. The known ones may all answer, while the newer ones have been replaced in turn. */
    for (const struct q_learner *l = q->learners; l && !missing; l = l->next)
        missing = l->started && l->asks && l->core.config.generation != 0 &&
                  find_in_config(q, &l->core.config, lacks_majority) != NULL;
    pthread_mutex_unlock(&q->mu);
    return missing;
}

/* --- status ----------------------------------------------------------------------------------- */

/* The member in whose place another safekeeper answers on this link; NULL if there is none. */
static const struct pfs_member *displaced(const struct pfs_quorum *q, const struct pfs_link *link)
{
    const struct pfs_member *member = pfs_members_at(&q->config.members, link->address);

    if (!link->open || !member || member->node.id == 0 ||
        pfs_members_have(&q->config.members, link->node) || pfs_members_have(&q->next, link->node))
        return NULL;
    return member;
}

/* How many bytes this safekeeper lags behind, in its slowest branch. */
static uint64_t lag_of(const struct pfs_quorum *q, struct pfs_link *link)
{
    const struct pfs_member *lost = displaced(q, link);
    const struct pfs_peer_id node = lost ? lost->node : link->node;
    uint64_t lag = 0;

    for (const struct q_branch *b = q->branches; b; b = b->next) {
        const struct pfs_peer *peer = b->leads ? pfs_proposer_peer(&b->p, node) : NULL;

        if (peer)
            lag = pfs_max64(lag, b->p.written -
                                     pfs_min64(pfs_max64(peer->flush, b->p.trim), b->p.written));
    }
    return lag;
}

static const char *state_of(const struct pfs_quorum *q, struct pfs_link *link, const char **why)
{
    *why = link->why;
    if (!link->open)
        return pfs_link_state(link);
    if (displaced(q, link)) {
        *why = "it doesn't count; `pagefs safekeeper list` says what to do";
        return "stranger";
    }
    if (!pfs_quorum_link_alive(q, link)) {
        *why = "it doesn't answer";
        return "silent";
    }
    if (!pfs_quorum_link_full(q, link))
        return "open";
    *why = pfs_refusal_text(PFS_REFUSED_SPACE);
    return "full";
}

static json_t *describe_link(const struct pfs_quorum *q, struct pfs_link *link)
{
    uint64_t in, out;
    const char *why, *state = state_of(q, link, &why);

    pfs_link_counted(link, &in, &out);
    return json_pack("{s:I, s:s, s:s, s:o, s:I, s:I, s:I, s:I}", "id", (json_int_t)link->node.id,
                     "address", link->address, "state", state, "why", pfs_json_text(why),
                     "sent_bytes", (json_int_t)out, "received_bytes", (json_int_t)in,
                     "queued_bytes", (json_int_t)(link->conn ? pfs_conn_queued(link->conn) : 0),
                     "lag_bytes", (json_int_t)lag_of(q, link));
}

static json_t *describe_branch(const struct q_branch *b)
{
    char config[512] = "";
    const char *phase = b->err == PFS_EFENCED ? "fenced"
                        : b->err              ? "lost"
                        : !b->started         ? "waiting"
                                              : pfs_proposer_phase_name(b->p.phase);

    if (b->started)
        pfs_config_print(&b->p.config, config, sizeof(config));
    return json_pack("{s:I, s:s, s:I, s:s, s:s, s:o, s:o}", "branch", (json_int_t)b->id.branch,
                     "phase", phase, "term", (json_int_t)b->p.term, "written",
                     pfs_lsn_print(atomic_load(&b->end)).s, "commit", pfs_lsn_print(b->p.commit).s,
                     "config", pfs_json_text(config), "why", pfs_json_text(b->why));
}

json_t *pfs_quorum_status(struct pfs_quorum *q)
{
    json_t *links = json_array(), *branches = json_array(), *all = NULL;

    pthread_mutex_lock(&q->mu);
    for (struct pfs_link *link = q->links.first; link; link = link->next)
        if (link->wanted)
            json_array_append_new(links, describe_link(q, link));
    for (const struct q_branch *b = q->branches; b; b = b->next)
        json_array_append_new(branches, describe_branch(b));
    all = json_pack("{s:b, s:o, s:o}", "quorum", find_set(q, lacks_majority) == NULL, "safekeepers",
                    links, "branches", branches);
    pthread_mutex_unlock(&q->mu);
    return all;
}
