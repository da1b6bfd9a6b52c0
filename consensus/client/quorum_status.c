/* Watches whether there is a quorum, for the log and the status. */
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
#define LOG_AFTER_MS 2000 /* shorter interruptions aren't logged */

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

/* What is wrong with a member; NULL: nothing. */
static const char *problem_of(const struct pfs_quorum *q, const struct pfs_member *member)
{
    struct pfs_link *link = link_of(q, member);

    if (!link)
        return "not connected";
    if (!link->open)
        return link->why[0] ? link->why : "connecting";
    if (member->node.id != 0 && !pfs_peer_id_same(link->node, member->node))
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

/* Find a set of members that lacks its majority; NULL: none does. */
static const struct pfs_members *find_lacking(const struct pfs_quorum *q)
{
    bool asked = false;

    for (const struct q_branch *b = q->branches; b; b = b->next) {
        const struct pfs_config *config = &b->p.config;

        if (!b->started || b->err || config->generation == 0)
            continue;
        asked = true;
        if (count_available(q, &config->now) <= config->now.n / 2)
            return &config->now;
        if (pfs_config_joint(config) && count_available(q, &config->next) <= config->next.n / 2)
            return &config->next;
    }
    if (!asked && count_available(q, &q->config.members) <= q->config.members.n / 2)
        return &q->config.members;
    return NULL;
}

static void check(struct pfs_quorum *q)
{
    const struct pfs_members *lacking = find_lacking(q);
    char missing[1024];

    if (!lacking) {
        if (q->missed_logged)
            pfs_log_info("quorum",
                         "a quorum of safekeepers is available again, after %" PRIu64 " s",
                         (q->now_ms - q->missed_ms + 500) / 1000);
        if (q->missed_logged) {
            pfs_problem_clear(q->config.problems, PFS_PROBLEM_QUORUM, q);
            q->regained_ms = q->now_ms;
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

/* Whether the result of the last check holds until something happens. */
static bool is_steady(struct pfs_quorum *q)
{
    for (struct pfs_link *link = q->links.first; link; link = link->next)
        if (q_link_of(link)->asked_ms || pfs_quorum_link_full(q, link))
            return false;
    return !q->unchecked && !q->missed_ms;
}

uint64_t pfs_quorum_check(struct pfs_quorum *q)
{
    if (q->now_ms >= q->check_ms) {
        check(q);
        q->check_ms = q->now_ms + CHECK_MS;
        q->unchecked = false;
    }
    return is_steady(q) ? UINT64_MAX : q->check_ms;
}

bool pfs_quorum_is_missing(struct pfs_quorum *q)
{
    bool missing;

    pthread_mutex_lock(&q->mu);
    missing = find_lacking(q) != NULL;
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
    all = json_pack("{s:b, s:o, s:o}", "quorum", find_lacking(q) == NULL, "safekeepers", links,
                    "branches", branches);
    pthread_mutex_unlock(&q->mu);
    return all;
}
