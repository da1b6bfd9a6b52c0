#include "tests/lib/qscript.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/wire.h"

#define QUEUE 256
#define NODES (QSCRIPT_ACCEPTORS + QSCRIPT_PROPOSERS)

struct letter {
    unsigned to; /* a node */
    unsigned char *bytes;
};

struct flush {
    unsigned acceptor;
    pfs_lsn lsn;
    uint64_t epoch;
};

struct qscript {
    struct qacceptor acceptors[QSCRIPT_ACCEPTORS];
    struct qproposer proposers[QSCRIPT_PROPOSERS];
    struct pfs_config config;
    uint64_t next_id, counter;
    struct letter letters[QUEUE];
    unsigned n_letters;
    struct flush flushes[QUEUE];
    unsigned n_flushes;
    bool held[QSCRIPT_ACCEPTORS];
    struct pfs_wire_storage storage;
    char text[QSCRIPT_TEXT];
    size_t len;
};

static void say(struct qscript *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

static void say(struct qscript *s, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    s->len += (size_t)vsnprintf(s->text + s->len, sizeof(s->text) - s->len, fmt, ap);
    va_end(ap);
    assert(s->len < sizeof(s->text) - 1);
}

static const char *name(unsigned node)
{
    static const char *const names[NODES] = {"a1", "a2", "a3", "a4", "a5", "p1", "p2", "p3"};

    return node < NODES ? names[node] : "nobody";
}

struct qscript *qscript_create(unsigned n_members)
{
    struct qscript *s = calloc(1, sizeof(*s));

    if (!s)
        abort();
    s->next_id = 71;
    s->config.generation = 1;
    for (unsigned i = 0; i < QSCRIPT_ACCEPTORS; i++)
        qacceptor_init(&s->acceptors[i], (struct pfs_peer_id){i + 1, 1});
    for (; s->config.now.n < n_members; s->config.now.n++)
        s->config.now.at[s->config.now.n].node = s->acceptors[s->config.now.n].node;
    return s;
}

void qscript_destroy(struct qscript *s)
{
    for (unsigned i = 0; i < s->n_letters; i++)
        free(s->letters[i].bytes);
    free(s);
}

struct qacceptor *qscript_acceptor(struct qscript *s, unsigned n)
{
    return &s->acceptors[n - 1];
}

struct qproposer *qscript_proposer(struct qscript *s, unsigned n)
{
    return &s->proposers[n - 1];
}

const char *qscript_text(const struct qscript *s)
{
    return s->text;
}

void qscript_say(struct qscript *s, const char *text)
{
    say(s, "-- %s\n", text);
}

/* --- actions ---------------------------------------------------------------------------------- */

static unsigned find_node(const struct qscript *s, struct pfs_peer_id node)
{
    for (unsigned i = 0; i < QSCRIPT_ACCEPTORS; i++)
        if (s->acceptors[i].up && node.incarnation && s->acceptors[i].node.id == node.id)
            return i;
    for (unsigned i = 0; i < QSCRIPT_PROPOSERS; i++)
        if (s->proposers[i].up && !node.incarnation && s->proposers[i].core.id == node.id)
            return QSCRIPT_ACCEPTORS + i;
    return NODES;
}

static void send_message(struct qscript *s, unsigned from, const struct pfs_message *m)
{
    unsigned char head[PFS_WIRE_HEAD_MAX];
    unsigned to = find_node(s, m->to);
    char text[PFS_MESSAGE_STR_MAX];
    struct letter *letter;
    size_t len;

    assert(pfs_message_check(m) == 0);
    pfs_message_print(m, text);
    if (to == NODES)
        return;
    say(s, "%s > %s  %s\n", name(from), name(to), text);
    len = pfs_wire_encode(m, &qnode_whose, head);
    assert(s->n_letters < QUEUE);
    letter = &s->letters[s->n_letters++];
    letter->to = to;
    letter->bytes = malloc(len + m->data_len);
    if (!letter->bytes)
        abort();
    memcpy(letter->bytes, head, len);
    if (m->data_len > 0)
        memcpy(letter->bytes + len, m->data, m->data_len);
}

static void say_persist(struct qscript *s, unsigned node)
{
    const struct pfs_acceptor_state *state = &s->acceptors[node].core.state;
    char config[PFS_MESSAGE_STR_MAX];

    pfs_config_print(&state->config, config, sizeof(config));
    say(s,
        "%s       persists term %" PRIu64 " of %" PRIu64 ", config %s, last term %" PRIu64
        ", first %s\n",
        name(node), state->term, state->leader, config, pfs_terms_last(&state->history),
        pfs_lsn_print(state->first).s);
}

static void acceptor_action(struct qscript *s, unsigned node, const struct pfs_action *action)
{
    static const char *const verbs[] = {
        [PFS_ACT_WRITE] = "writes at",       [PFS_ACT_SYNC] = "syncs up to",
        [PFS_ACT_TRUNCATE] = "truncates to", [PFS_ACT_RESET] = "begins anew at",
        [PFS_ACT_TRIM] = "trims below",      [PFS_ACT_COMMIT] = "learns commit"};
    struct qacceptor *a = &s->acceptors[node];
    struct pfs_message m;

    if (action->kind == PFS_ACT_SEND) {
        m = action->msg;
        if (m.type == PFS_MSG_DATA)
            qnode_load(&a->log, &m, 64);
        send_message(s, node, &m);
        return;
    }
    if (action->kind == PFS_ACT_FLUSH) {
        assert(s->n_flushes < QUEUE);
        s->flushes[s->n_flushes++] = (struct flush){node, action->lsn, action->epoch};
        return;
    }
    if (action->kind == PFS_ACT_PERSIST)
        say_persist(s, node);
    else
        say(s, "%s       %s %s\n", name(node), verbs[action->kind], pfs_lsn_print(action->lsn).s);
    if (action->kind != PFS_ACT_COMMIT)
        qacceptor_do(a, action, false);
}

static void proposer_action(struct qscript *s, unsigned node, const struct pfs_action *action)
{
    struct qproposer *p = &s->proposers[node - QSCRIPT_ACCEPTORS];
    const char *lsn = pfs_lsn_print(action->lsn).s;
    char config[PFS_MESSAGE_STR_MAX];

    switch (action->kind) {
    case PFS_ACT_SEND:
        send_message(s, node, &action->msg);
        break;
    case PFS_ACT_LEAD:
        say(s, "%s       leads in term %" PRIu64 " from %s\n", name(node), p->core.term, lsn);
        break;
    case PFS_ACT_COMMIT:
        say(s, "%s       COMMIT %s\n", name(node), lsn);
        break;
    case PFS_ACT_FENCED:
        say(s, "%s       FENCED by %" PRIu64 "\n", name(node), action->who);
        break;
    case PFS_ACT_BEHIND:
        say(s, "%s       is behind %s\n", name(node), lsn);
        break;
    case PFS_ACT_BROKEN:
        say(s, "%s       BROKEN: %s\n", name(node), action->why);
        break;
    case PFS_ACT_CONFIG:
        pfs_config_print(&p->core.config, config, sizeof(config));
        say(s, "%s       configuration %s%s\n", name(node), config, action->done ? ": done" : "");
        break;
    default:
        if (action->kind == PFS_ACT_WRITE)
            say(s, "%s       writes at %s\n", name(node), lsn);
        qproposer_do(p, action);
    }
}

static void act(struct qscript *s, unsigned node, const struct pfs_actions *out)
{
    for (unsigned i = 0; i < out->n; i++) {
        if (node < QSCRIPT_ACCEPTORS)
            acceptor_action(s, node, &out->at[i]);
        else
            proposer_action(s, node, &out->at[i]);
    }
}

/* --- what the script may do ------------------------------------------------------------------- */

void qscript_start_acceptor(struct qscript *s, unsigned n)
{
    struct qacceptor *a = qscript_acceptor(s, n);
    int err = qacceptor_start(a);

    say(s, "%s       starts: %s\n", name(n - 1),
        err ? pfs_err_message() : pfs_lsn_print(a->log.end).s);
}

void qscript_crash_acceptor(struct qscript *s, unsigned n, uint64_t kept)
{
    struct qacceptor *a = qscript_acceptor(s, n);
    unsigned left = 0;

    qacceptor_crash(a, kept);
    for (unsigned i = 0; i < s->n_flushes; i++)
        if (s->flushes[i].acceptor != n - 1)
            s->flushes[left++] = s->flushes[i];
    s->n_flushes = left;
    say(s, "%s       crashes, its journal ends at %s\n", name(n - 1), pfs_lsn_print(a->log.end).s);
}

void qscript_wipe_acceptor(struct qscript *s, unsigned n)
{
    struct qacceptor *a = qscript_acceptor(s, n);

    a->node.incarnation++;
    qacceptor_init(a, a->node);
    say(s, "%s       has lost its disk\n", name(n - 1));
}

void qscript_start_proposer(struct qscript *s, unsigned n, pfs_lsn have, unsigned like)
{
    struct qproposer *p = qscript_proposer(s, n);
    struct pfs_proposer_start start = {
        .id = s->next_id++, .config = &s->config, .first = have, .have = have, .trim = QLOG_FIRST};
    struct pfs_actions out = {0};

    if (like)
        p->log = qscript_acceptor(s, like)->log;
    p->log.first = p->log.end = have;
    p->up = true;
    say(s, "%s       starts as %" PRIu64 " with the journal below %s\n",
        name(QSCRIPT_ACCEPTORS + n - 1), start.id, pfs_lsn_print(have).s);
    pfs_proposer_init(&p->core, &start, &out);
    act(s, QSCRIPT_ACCEPTORS + n - 1, &out);
}

void qscript_crash_proposer(struct qscript *s, unsigned n)
{
    qscript_proposer(s, n)->up = false;
    say(s, "%s       crashes\n", name(QSCRIPT_ACCEPTORS + n - 1));
}

void qscript_write(struct qscript *s, unsigned n, unsigned cells)
{
    struct qproposer *p = qscript_proposer(s, n);

    say(s, "%s       appends at %s\n", name(QSCRIPT_ACCEPTORS + n - 1),
        pfs_lsn_print(p->log.end).s);
    qlog_append(&p->log, p->core.term, s->counter, cells);
    s->counter += cells;
    pfs_proposer_written(&p->core, p->log.end);
}

void qscript_trim(struct qscript *s, unsigned n, pfs_lsn first, pfs_lsn trim)
{
    struct qproposer *p = qscript_proposer(s, n);

    p->log.first = first;
    pfs_proposer_trim(&p->core, first, trim);
}

void qscript_tick(struct qscript *s, unsigned n)
{
    struct pfs_actions out = {0};

    pfs_proposer_tick(&qscript_proposer(s, n)->core, &out);
    act(s, QSCRIPT_ACCEPTORS + n - 1, &out);
}

void qscript_change(struct qscript *s, unsigned n, const unsigned *acceptors, unsigned n_members)
{
    struct pfs_members members = {0};
    struct pfs_actions out = {0};
    int err;

    for (; members.n < n_members; members.n++)
        members.at[members.n].node = qscript_acceptor(s, acceptors[members.n])->node;
    err = pfs_proposer_change(&qscript_proposer(s, n)->core, &members, &out);
    say(s, "%s       is to change members: %s\n", name(QSCRIPT_ACCEPTORS + n - 1),
        err ? pfs_err_message() : "yes");
    act(s, QSCRIPT_ACCEPTORS + n - 1, &out);
}

void qscript_hold(struct qscript *s, unsigned n, bool hold)
{
    s->held[n - 1] = hold;
}

/* --- running ---------------------------------------------------------------------------------- */

static bool deliver_one(struct qscript *s)
{
    struct pfs_wire_header header;
    struct pfs_actions out = {0};
    struct letter letter;
    struct pfs_message m;
    unsigned at = 0;

    while (at < s->n_letters && s->letters[at].to < QSCRIPT_ACCEPTORS && s->held[s->letters[at].to])
        at++;
    if (at == s->n_letters)
        return false;
    letter = s->letters[at];
    memmove(s->letters + at, s->letters + at + 1, (--s->n_letters - at) * sizeof(letter));
    if (pfs_wire_decode_header(letter.bytes, &header) ||
        pfs_wire_decode(letter.bytes, &header, &s->storage, &m))
        abort();
    if (letter.to >= QSCRIPT_ACCEPTORS) {
        if (s->proposers[letter.to - QSCRIPT_ACCEPTORS].up)
            pfs_proposer_receive(&s->proposers[letter.to - QSCRIPT_ACCEPTORS].core, &m, &out);
    } else if (s->acceptors[letter.to].up) {
        pfs_acceptor_receive(&s->acceptors[letter.to].core, &m, &out);
    }
    act(s, letter.to, &out);
    free(letter.bytes);
    return true;
}

static bool pump(struct qscript *s)
{
    bool any = false;

    for (unsigned n = 0; n < QSCRIPT_PROPOSERS; n++) {
        struct qproposer *p = &s->proposers[n];

        for (unsigned i = 0; p->up && i < p->core.n_peers; i++) {
            struct pfs_message m;

            if (!pfs_proposer_pull(&p->core, p->core.peers[i].node, &m))
                continue;
            qnode_load(&p->log, &m, 64);
            pfs_proposer_sent(&p->core, m.to, m.end);
            send_message(s, QSCRIPT_ACCEPTORS + n, &m);
            any = true;
        }
    }
    return any;
}

static bool sync_one(struct qscript *s)
{
    struct pfs_actions out = {0};
    struct flush flush;

    if (s->n_flushes == 0)
        return false;
    flush = s->flushes[0];
    memmove(s->flushes, s->flushes + 1, --s->n_flushes * sizeof(flush));
    if (flush.epoch == s->acceptors[flush.acceptor].core.epoch)
        qacceptor_synced(&s->acceptors[flush.acceptor], flush.lsn);
    pfs_acceptor_flushed(&s->acceptors[flush.acceptor].core, flush.lsn, flush.epoch, &out);
    act(s, flush.acceptor, &out);
    return true;
}

void qscript_run(struct qscript *s)
{
    while (deliver_one(s) || pump(s) || sync_one(s))
        ;
}
