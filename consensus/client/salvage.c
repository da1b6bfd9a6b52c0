#include "consensus/client/salvage.h"

#include <assert.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "consensus/client/safekeeper_reports.h"
#include "consensus/link/conn.h"
#include "consensus/survey.h"

#define REPORT_MS   10000
#define ANSWER_MS   60000
#define STEP_MS     100
#define LISTS       3 /* the members, the next members, and other addresses */
#define SOURCES_MAX (LISTS * PFS_MEMBERS_MAX)

/* A safekeeper that has answered. */
struct source {
    const struct pfs_report *report;
    struct pfs_peer_id node;
    struct pfs_conn *conn; /* NULL: not connected yet */
    bool counts;           /* it has said what it has of the current journal */
};

struct pfs_salvage {
    struct pfs_tls *tls;
    struct pfs_segment_id whose; /* the current journal */
    uint64_t id;                 /* ours, as a sender */
    struct pfs_config members;
    struct pfs_reports reports[LISTS];
    struct source sources[SOURCES_MAX];
    unsigned n_sources;
    struct pfs_salvage_state state;
    struct source *chosen;
    pfs_term term; /* of the chosen source */
};

/* --- reports ---------------------------------------------------------------------------------- */

static uint64_t counts(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_salvage *s = ctx;

    for (unsigned i = 0; i < s->n_sources; i++)
        if (pfs_peer_id_same(s->sources[i].node, node))
            return s->sources[i].counts;
    return 0;
}

/* A member is gone for certain if a safekeeper with its id answers with another disk. */
static uint64_t may_exist(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_salvage *s = ctx;

    for (unsigned i = 0; i < s->n_sources; i++)
        if (s->sources[i].node.id == node.id)
            return counts(s, node);
    return 1;
}

static void note_volume(struct pfs_salvage *s, const json_t *volume)
{
    const json_t *branch;
    size_t i;

    s->state.root = pfs_max64(s->state.root, pfs_json_uint(volume, "root"));
    json_array_foreach(json_object_get(volume, "branches"), i, branch) {
        const pfs_term term = pfs_json_uint(branch, "term");

        s->state.exists |= pfs_json_uint(branch, "branch") == 0 && term > 0;
        s->state.sealed |= term == PFS_TERM_MAX;
        if (pfs_json_bool(branch, "connected"))
            snprintf(s->state.writer, sizeof(s->state.writer), "%s",
                     pfs_json_string(branch, "writer"));
    }
}

static int ask(struct pfs_salvage *s, const struct pfs_members *list, struct pfs_reports *reports)
{
    const int err = list->n ? pfs_reports_ask(list, s->tls, s->whose.uuid, REPORT_MS, reports) : 0;

    for (unsigned i = 0; i < reports->n && !err; i++) {
        struct source source = {.report = &reports->at[i], .counts = true};

        if (!pfs_report_node(source.report, &source.node) || counts(s, source.node))
            continue;
        s->sources[s->n_sources++] = source;
        note_volume(s, pfs_report_volume(source.report, s->whose.uuid));
    }
    return err ? err : pfs_canceled();
}

static void name_missing(struct pfs_salvage *s, const struct pfs_reports *reports)
{
    char *text = s->state.missing;

    for (const struct pfs_report *r = reports->at; r < reports->at + reports->n; r++) {
        const size_t len = strlen(text);

        if (!counts(s, r->expected))
            snprintf(text + len, sizeof(s->state.missing) - len, "%s%s: %s", len ? "; " : "",
                     r->address, r->doc ? "it has lost its disk" : r->why);
    }
}

static bool is_damaged(const struct pfs_salvage *s, const struct source *source)
{
    const json_t *volume = pfs_report_volume(source->report, s->whose.uuid), *branch;
    size_t i;

    json_array_foreach(json_object_get(volume, "damaged"), i, branch) {
        if (pfs_json_uint(branch, "branch") == s->whose.branch)
            return true;
    }
    return false;
}

/* Make a journal the current one. Sources that have it out of service don't count for it. */
static void turn_to(struct pfs_salvage *s, uint32_t branch)
{
    s->whose.branch = branch;
    s->chosen = NULL;
    for (unsigned i = 0; i < s->n_sources; i++)
        s->sources[i].counts = !is_damaged(s, &s->sources[i]);
}

static void note_damage(struct pfs_salvage *s, const struct source *source)
{
    const json_t *volume = pfs_report_volume(source->report, s->whose.uuid), *branch;
    size_t i;

    json_array_foreach(json_object_get(volume, "damaged"), i, branch) {
        turn_to(s, (uint32_t)pfs_json_uint(branch, "branch"));
        s->state.damaged |= !pfs_config_agreed(&s->members, may_exist, s);
    }
}

int pfs_salvage_open(const uint8_t uuid[16], const struct pfs_config *members,
                     const struct pfs_members *also, struct pfs_tls *tls, struct pfs_salvage **out)
{
    const struct pfs_members *const lists[LISTS] = {&members->now, &members->next, also};
    struct pfs_salvage *s = calloc(1, sizeof(*s));
    int err = 0;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->tls = tls;
    s->id = (pfs_random_id() | 2) & ~PFS_ID_HOLDER;
    s->members = *members;
    memcpy(s->whose.uuid, uuid, 16);
    for (unsigned i = 0; i < LISTS && !err; i++)
        err = ask(s, lists[i], &s->reports[i]);
    if (err) {
        pfs_salvage_close(s);
        return err;
    }
    name_missing(s, &s->reports[0]);
    name_missing(s, &s->reports[1]);
    s->state.quorum = pfs_config_agreed(members, counts, s);
    s->state.lost = !pfs_config_agreed(members, may_exist, s);
    for (unsigned i = 0; i < s->n_sources; i++)
        note_damage(s, &s->sources[i]);
    *out = s;
    return 0;
}

void pfs_salvage_close(struct pfs_salvage *s)
{
    if (!s)
        return;
    for (unsigned i = 0; i < s->n_sources; i++)
        pfs_conn_free(s->sources[i].conn);
    for (unsigned i = 0; i < LISTS; i++)
        pfs_reports_release(&s->reports[i]);
    free(s);
}

const struct pfs_salvage_state *pfs_salvage_state(const struct pfs_salvage *s)
{
    return &s->state;
}

pfs_lsn pfs_salvage_first(const struct pfs_salvage *s, uint32_t branch)
{
    pfs_lsn lowest = 0, first;

    for (unsigned i = 0; i < s->n_sources; i++) {
        const json_t *j = pfs_report_branch_of(s->sources[i].report, s->whose.uuid, branch);

        if (j && pfs_lsn_parse(pfs_json_string(j, "first"), &first) == 0 && first &&
            (!lowest || first < lowest))
            lowest = first;
    }
    return lowest;
}

/* --- questions -------------------------------------------------------------------------------- */

static int step(struct pfs_conn *conn, uint64_t until_ms)
{
    struct pollfd fd = {.fd = pfs_conn_fd(conn), .events = (short)pfs_conn_events(conn)};

    (void)poll(&fd, 1, STEP_MS);
    pfs_conn_step(conn, pfs_mono_ms());
    if (pfs_conn_state(conn) == PFS_CONN_CLOSED)
        return pfs_fail(PFS_EIO, "%s", pfs_conn_why(conn));
    return pfs_mono_ms() < until_ms ? pfs_canceled() : pfs_fail(PFS_EIO, "no answer");
}

/* Send *m, and replace it by the answer, which is valid until the next call. */
static int call(struct pfs_salvage *s, struct source *source, struct pfs_message *m)
{
    const uint64_t until_ms = pfs_mono_ms() + ANSWER_MS;
    struct pfs_greeting own = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_TALK};
    struct pfs_segment_id whose;
    int err = 0;

    memcpy(own.uuid, s->whose.uuid, 16);
    if (!source->conn)
        err = pfs_conn_connect(source->report->address, s->tls, &own, &source->conn);
    while (!err && pfs_conn_state(source->conn) != PFS_CONN_OPEN)
        err = step(source->conn, until_ms);
    m->from.id = s->id;
    m->to = source->node;
    if (!err)
        pfs_conn_send(source->conn, &s->whose, m);
    while (!err && !pfs_conn_next(source->conn, &whose, m))
        err = step(source->conn, until_ms);
    if (err == PFS_ECANCELED)
        return err;
    return err ? pfs_context(PFS_EIO, "safekeeper %s", source->report->address) : 0;
}

/* A safekeeper that doesn't have the journal yet is sealed, too: a writer could begin it there. */
static int ask_for_vote(struct pfs_salvage *s, struct source *source, bool seal,
                        struct pfs_message *m)
{
    int err;

    if (seal)
        *m = (struct pfs_message){.type = PFS_MSG_VOTE_REQUEST,
                                  .term = PFS_TERM_MAX,
                                  .config_term = PFS_TERM_MAX,
                                  .generation = PFS_TERM_MAX};
    else
        *m = (struct pfs_message){.type = PFS_MSG_READ, .end = PFS_SURVEY_END};
    err = call(s, source, m);
    if (!err && (m->type != PFS_MSG_VOTE || (seal && m->own_term != PFS_TERM_MAX)))
        err = pfs_fail(PFS_EIO, "safekeeper %s refused", source->report->address);
    return err;
}

int pfs_salvage_choose(struct pfs_salvage *s, uint32_t branch, bool seal,
                       struct pfs_salvage_range *out)
{
    struct pfs_config config = s->members;
    pfs_term best = 0;
    int err = seal ? pfs_tls_check(s->tls, PFS_MAY_OWN, s->whose.uuid, 0) : 0;

    if (err)
        return err;
    *out = (struct pfs_salvage_range){0};
    turn_to(s, branch);
    for (struct source *source = s->sources; source < s->sources + s->n_sources; source++) {
        const bool has = pfs_report_branch_of(source->report, s->whose.uuid, branch) != NULL;
        struct pfs_message m;
        pfs_term last;

        if (!source->counts || !(has || (seal && pfs_config_has(&s->members, source->node))))
            continue;
        err = ask_for_vote(s, source, seal, &m);
        if (err)
            return err;
        if (pfs_config_cmp(m.config->term, m.config->generation, config.term, config.generation) >
            0)
            config = *m.config;
        last = pfs_terms_last(m.history);
        if (last == 0 || last < best || (last == best && m.flush <= out->end))
            continue;
        best = last;
        s->chosen = source;
        s->term = m.own_term;
        out->first = m.first;
        out->end = m.flush;
    }
    out->complete = pfs_config_agreed(&config, counts, s);
    return 0;
}

int pfs_salvage_read(struct pfs_salvage *s, pfs_lsn from, pfs_lsn to, struct pfs_buf *out,
                     pfs_lsn *end)
{
    assert(s->chosen && from <= to);
    for (*end = from; *end < to;) {
        struct pfs_message m = {.type = PFS_MSG_READ, .term = s->term, .begin = *end, .end = to};
        int err = call(s, s->chosen, &m);

        if (err)
            return err;
        if (m.type != PFS_MSG_DATA)
            return pfs_fail(PFS_EAGAIN, "another writer has just acquired the journal; try again");
        if (m.begin != *end || m.end == m.begin || m.end > to)
            break;
        err = pfs_buf_reserve(out, (size_t)(m.end - m.begin));
        if (err)
            return err;
        memset(out->data + out->len, 0, (size_t)(m.end - m.begin));
        if (m.data_len > 0)
            memcpy(out->data + out->len, m.data, m.data_len);
        out->len += (size_t)(m.end - m.begin);
        *end = m.end;
    }
    return 0;
}
