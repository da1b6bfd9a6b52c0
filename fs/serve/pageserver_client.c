#include "fs/serve/pageserver_client_impl.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/blocking.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "base/waiting.h"

#define AVOID_MS   10000 /* a silent server isn't asked for so long, if there are others */
#define BEHIND_MS  250   /* nor is one that can't answer reads at the moment */
#define REFUSED_MS 1000  /* a server that refuses us does so within this time */
#define SPARE      2     /* requests fill a pool only up to so many connections */

/* --- one server ------------------------------------------------------------------------------- */

static int take_answer(const struct pfs_message *m, struct pfs_reply *reply)
{
    int err = pfs_buf_reserve(&reply->bytes, m->data_len);

    if (!err)
        err = pfs_buf_add(&reply->bytes, m->data, m->data_len);
    return err ? err : pfs_answer_read(reply->bytes.data, reply->bytes.len, &reply->answer);
}

static int send_call(const struct pfs_pageservers *ps, struct pfs_pooled *pooled,
                     const struct pfs_question *q, uint64_t number)
{
    struct pfs_call named = *q->call, *call = &named;
    unsigned char small[PFS_CALL_BYTES];
    unsigned char *bytes = call->text_len ? malloc(PFS_CALL_BYTES + call->text_len) : small;
    struct pfs_message m = {.type = PFS_MSG_CALL,
                            .from = {.id = 1},
                            .to = {.id = 1},
                            .term = number,
                            .data_len = (uint32_t)(PFS_CALL_BYTES + call->text_len)};
    struct pfs_segment_id whose = {.branch = q->branch};

    if (!bytes)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    memcpy(whose.uuid, ps->own.uuid, 16);
    named.journals = q->reads ? ps->journals : 0;
    pfs_call_encode(call, bytes);
    if (bytes != small)
        memcpy(bytes + PFS_CALL_BYTES, call->text, call->text_len);
    m.data = bytes;
    pfs_conn_send(pooled->conn, &whose, &m);
    if (bytes != small)
        free(bytes);
    return 0;
}

/* Read what has arrived. *answered: the return value is the result of the call with this number. */
static int receive(struct pfs_conn *conn, uint64_t number, struct pfs_reply *reply, bool *answered)
{
    struct pfs_segment_id whose;
    struct pfs_message m;

    pfs_conn_step(conn, pfs_mono_ms());
    while (pfs_conn_next(conn, &whose, &m)) {
        *answered = m.type == PFS_MSG_ANSWER && m.term == number;
        if (*answered)
            return take_answer(&m, reply);
    }
    return pfs_conn_state(conn) == PFS_CONN_CLOSED ? pfs_fail(PFS_EIO, "%s", pfs_conn_why(conn))
                                                   : 0;
}

/* Send a call and wait for its answer. A call with text is a request, which may take any time.
 * *answered: the connection can be used again, and the return value is the call's result. */
static int ask(struct pfs_pageservers *ps, const struct pfs_known_server *s,
               struct pfs_pooled *pooled, const struct pfs_question *q, bool *answered)
{
    const uint64_t until_ms =
        pfs_call_changes(q->call) ? UINT64_MAX : pfs_mono_ms() + q->patience_ms;
    const uint64_t number = ++ps->numbers;
    const unsigned owner = ps->owner;
    int err = send_call(ps, pooled, q, number);

    *answered = false;
    while (!err && !*answered && pfs_mono_ms() < until_ms) {
        err = pfs_wait_for(&ps->end, pooled->conn, 1000);
        if (!err && pfs_call_changes(q->call))
            err = pfs_canceled_except(PFS_CANCEL_SIGNALS);
        if (!err)
            err = receive(pooled->conn, number, q->reply, answered);
        if (!err && !*answered && !q->reads && ps->owner != owner && s != &ps->servers[ps->owner])
            err = pfs_fail(PFS_EIO, "it doesn't answer, and another has taken the volume over");
    }
    return err || *answered ? err : pfs_fail(PFS_EIO, "no answer");
}

/* The server hangs or can't be reached: ask only the others for a while. */
static void avoid(struct pfs_known_server *s)
{
    s->not_before_ms = pfs_mono_ms() + AVOID_MS;
    s->away = true;
    pfs_pool_empty(s->pool);
}

/* A server hangs up in the handshake when it dies, but also if only one side uses TLS. One that
 * dies may drop a connection that it has accepted, and then one that it hasn't; then it refuses. */
static int take_connection(struct pfs_known_server *s, const struct pfs_question *q,
                           struct pfs_pooled **pooled)
{
    const bool apart = pfs_call_changes(q->call); /* one in the pool may have been closed */

    for (unsigned attempt = 0; attempt < 3; attempt++) {
        const int err =
            pfs_pool_take(s->pool, apart, q->is_hasty ? GREET_MS : q->patience_ms, pooled);

        if (err != PFS_ECHANGED || !q->is_first)
            return err == PFS_ECHANGED ? PFS_EIO : err;
    }
    return PFS_EACCES;
}

int pfs_pageservers_connect(struct pfs_known_server *s, const struct pfs_question *q,
                            struct pfs_pooled **pooled)
{
    const uint64_t began_ms = pfs_mono_ms();
    const int err = take_connection(s, q, pooled);

    s->away = err && err != PFS_ECANCELED;
    if (s->away) {
        if (pfs_mono_ms() - began_ms >= REFUSED_MS)
            avoid(s);
        else
            s->not_before_ms = pfs_mono_ms() + PAUSE_MS / 2;
    }
    return err;
}

/* The server is stopping, but our caller still waits. A change may have been made before that. */
static int canceled_by_server(const struct pfs_known_server *s, bool changes)
{
    if (!changes)
        return pfs_context(PFS_EAGAIN, "%s", s->address);
    return pfs_context(PFS_EIO, PFS_OUTCOME_UNKNOWN ": %s is stopping", s->address);
}

int pfs_pageservers_call_one(struct pfs_pageservers *ps, struct pfs_known_server *s,
                             const struct pfs_question *q, bool *over)
{
    const bool once = pfs_call_changes(q->call);
    bool answered, again;
    struct pfs_pooled *pooled;
    int err;

    do {
        err = pfs_pageservers_connect(s, q, &pooled);
        *over = err == PFS_ECANCELED;
        if (err)
            return err;
        err = ask(ps, s, pooled, q, &answered);
        if (answered) {
            /* Each request makes a new connection, which takes a thread there while it is idle. */
            pfs_pool_put(s->pool, pooled, !once || pfs_pool_count(s->pool) <= SPARE);
            if (err == PFS_ECANCELED)
                err = canceled_by_server(s, once);
            *over = err != PFS_EAGAIN;
            s->calls += *over;
            if (!err && pfs_call_asks_readers(q->call))
                pfs_pageservers_learn(ps, s, q->reply->answer);
            return err;
        }
        /* Maybe only this connection was closed: try the next one. */
        again = pooled->used && pfs_conn_state(pooled->conn) == PFS_CONN_CLOSED;
        if (err == PFS_EIO && pfs_conn_state(pooled->conn) != PFS_CONN_CLOSED)
            avoid(s);
        pfs_pool_put(s->pool, pooled, false);
        q->reply->bytes.len = 0;
        err = pfs_context(err, "%s", s->address);
        if (once && err != PFS_ECANCELED)
            err = pfs_context(err, PFS_OUTCOME_UNKNOWN);
        *over = once || err == PFS_ECANCELED;
    } while (again && !*over);
    return err;
}

/* Another server may have an intact copy. */
static bool is_damage(int err)
{
    return err == PFS_ECORRUPT || err == PFS_EIO;
}

/* --- all servers ------------------------------------------------------------------------------ */

static void log_outage(struct pfs_pageservers *ps, bool outage)
{
    if (atomic_exchange(&ps->outage, outage) == outage)
        return;
    if (outage) {
        pfs_log_warn("mount", "no pageserver answers, reads wait: %s", pfs_err_message());
        pfs_problem_set(ps->problems, PFS_PROBLEM_PAGESERVER, ps, 0, "no pageserver answers: %s",
                        pfs_err_message());
    } else {
        pfs_log_info("mount", "a pageserver answers again");
        pfs_problem_clear(ps->problems, PFS_PROBLEM_PAGESERVER, ps);
    }
}

/* Count the call among those that wait, and report why. */
static void report_wait(struct pfs_pageservers *ps, const struct pfs_question *q)
{
    ps->waiting += !*q->waits;
    *q->waits = true;
    log_outage(ps, true);
}

/* Whether a reader other than servers[but] is catching up, and will soon answer reads. */
static bool has_lagging_reader(const struct pfs_pageservers *ps, unsigned but)
{
    const unsigned readers = ps->listed & ~(1u << but);

    for (unsigned i = 0; i < ps->n; i++)
        if (readers >> i & 1 && ps->servers[i].lags)
            return true;
    return false;
}

/* None of them has the volume: ask the one that they name, which may have joined them since. Of one
 * volume's pageservers, it may instead be another address of one that is away. */
static bool turn_to(struct pfs_pageservers *ps, const char *address, bool reads)
{
    const bool has_many = pfs_pageservers_have_many(ps);
    const unsigned n = ps->n;
    unsigned at;

    for (unsigned i = 0; i < n && !has_many; i++)
        if (ps->servers[i].away)
            return false;
    if (!*address || ps->only_these || pfs_pageservers_add(ps, address, &at))
        return false;
    /* It was silent to us a moment ago, but they believe that it is alive, so try it again. They
     * may be wrong, so a read rather waits for a reader that is nearly ready. */
    if (has_many && !(reads && has_lagging_reader(ps, at)))
        ps->servers[at].not_before_ms = 0;
    return at >= n;
}

/* A reader may be a former owner that doesn't know yet, and lacks newer branches. So only the
 * owner can say that something doesn't exist. */
static bool may_refuse_reads(const struct pfs_pageservers *ps, unsigned at)
{
    return at == ps->owner || (!ps->listed && !ps->nearby);
}

static int read_from(struct pfs_pageservers *ps, unsigned at, const struct pfs_question *q,
                     bool *over)
{
    struct pfs_known_server *s = &ps->servers[at];
    const uint64_t began_ms = pfs_mono_ms();
    int err;

    s->reading++;
    err = pfs_pageservers_call_one(ps, s, q, over);
    s->reading--;
    s->lags = err == PFS_EAGAIN && pfs_err_reason(err) != PFS_REASON_NOT_OWNER;
    if (!err)
        pfs_pageservers_note_read(s, began_ms);
    if (!err || !*over || err == PFS_ECANCELED || may_refuse_reads(ps, at))
        return err;
    *over = false;
    return pfs_context(PFS_EAGAIN, "%s", s->address);
}

int pfs_pageservers_call_each(struct pfs_pageservers *ps, const struct pfs_question *q, bool *over)
{
    unsigned order[PFS_PAGESERVERS_MAX];
    const unsigned n = pfs_pageservers_order(ps, q, order);
    int err = pfs_fail(PFS_EIO, "none has answered recently"), damage = 0;
    uint64_t began_ms = UINT64_MAX;
    char why[512];

    for (unsigned i = 0; i < n && !*over; i++) {
        const unsigned at = order[i];
        struct pfs_known_server *s = &ps->servers[at];
        const uint64_t now_ms = pfs_mono_ms();

        if (ps->n > 1 &&
            (now_ms < s->not_before_ms || (q->reads && now_ms < s->reads_not_before_ms)))
            continue;
        began_ms = pfs_min64(began_ms, now_ms);
        if (q->waits && now_ms - began_ms >= SILENT_MS) /* the next one may take as long */
            report_wait(ps, q);
        q->reply->bytes.len = 0;
        err = q->reads ? read_from(ps, at, q, over) : pfs_pageservers_call_one(ps, s, q, over);
        if (err == PFS_EAGAIN && pfs_err_reason(err) == PFS_REASON_NOT_OWNER &&
            *pfs_err_subject()) {
            snprintf(q->owner, PFS_SERVER_ADDRESS, "%s", pfs_err_subject());
            if (q->reads && at == ps->near) /* so it has no copy of the volume */
                ps->near = (at + 1) % n;
        }
        if (*over && !q->reads && err != PFS_ECANCELED) {
            if (atomic_exchange(&ps->owner, at) != at)
                pfs_pageservers_interrupt(ps);
        } else if (!*over && q->reads && err == PFS_EAGAIN) {
            s->reads_not_before_ms = pfs_mono_ms() + BEHIND_MS;
        } else if (*over && q->reads && is_damage(err)) {
            *over = false;
            damage = err;
            snprintf(why, sizeof(why), "%s", pfs_err_message());
        }
    }
    if (*over || !damage)
        return err;
    *over = true;
    return pfs_fail(damage, "%s", why);
}

/* Close connections that aren't used, once a second. */
static void tidy(struct pfs_pageservers *ps)
{
    const uint64_t now_ms = pfs_mono_ms();

    if (now_ms - ps->tidied_ms < 1000)
        return;
    ps->tidied_ms = now_ms;
    if (!ps->outage) /* another thread may have set it after log_outage() has cleared it */
        pfs_problem_clear(ps->problems, PFS_PROBLEM_PAGESERVER, ps);
    for (unsigned i = 0; i < ps->n; i++)
        pfs_pool_tidy(ps->servers[i].pool);
}

/* What a call that takes long is most likely waiting for. */
static const char *awaited(const struct pfs_call *call)
{
    if (call->kind == PFS_CALL_STATE || call->kind == PFS_CALL_REACH)
        return "the pageserver to apply the branch's journal";
    return "the pageserver";
}

int pfs_pageservers_call(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                         struct pfs_reply *reply)
{
    struct pfs_pageservers *ps = (struct pfs_pageservers *)caller;
    char owner[PFS_SERVER_ADDRESS];
    bool over = false, waits = false;
    struct pfs_question q = {.branch = branch,
                             .call = call,
                             .reply = reply,
                             .owner = owner,
                             .waits = &waits,
                             .reads = pfs_call_reads(call->kind),
                             .patience_ms = SILENT_MS};
    const uint64_t began_ns = pfs_mono_ns();
    int err;

    pfs_buf_init(&reply->bytes, PFS_MESSAGE_DATA_MAX);
    pfs_blocking();
    pfs_waiting_for(began_ns, 0, "%s; `pagefs cluster status` shows what lags or is missing",
                    awaited(call));
    for (unsigned retries = 0;; retries++) {
        if (q.reads && ps->n > 1) /* if none has answered, maybe they are only slow */
            q.patience_ms = pfs_backoff(retries, SLOW_MS, SILENT_MS);
        owner[0] = '\0';
        err = pfs_pageservers_call_each(ps, &q, &over);
        if (over)
            break;
        if (turn_to(ps, owner, q.reads))
            continue;
        pfs_waiting_for(began_ns, 0, "%s: %s", awaited(call), pfs_err_message());
        report_wait(ps, &q);
        err = pfs_wait_for(&ps->end, NULL, PAUSE_MS);
        /* A change that was interrupted must not happen later. No store depends on these calls. */
        if (!err && (call->kind == PFS_CALL_REQUEST || call->kind == PFS_CALL_KEEP))
            err = pfs_canceled_except(PFS_CANCEL_SIGNALS);
        if (err)
            break;
    }
    pfs_waiting_over();
    if (waits)
        ps->waiting--;
    /* The pageserver may answer some calls, while others wait for a branch's journal. */
    if (err != PFS_ECANCELED && ps->waiting == 0)
        log_outage(ps, false);
    tidy(ps);
    if (err)
        pfs_buf_release(&reply->bytes);
    return err;
}

/* --- waiting for news ------------------------------------------------------------------------- */

/* Like ask(), but this sleeps until something happens. */
static int await_news(struct pfs_pageservers *ps, const struct pfs_question *q)
{
    const uint64_t until_ms = pfs_mono_ms() + q->patience_ms, number = ++ps->numbers;
    struct pfs_conn *conn = ps->line->conn;
    struct pollfd fds[3] = {{.fd = ps->end.fd, .events = POLLIN},
                            {.fd = ps->interrupt_fd, .events = POLLIN},
                            {.fd = pfs_conn_fd(conn)}};
    bool answered = false;
    uint64_t count;
    int err = send_call(ps, ps->line, q, number);

    while (!err && !answered) {
        if (pfs_mono_ms() >= until_ms) {
            avoid(&ps->servers[ps->line_to]);
            return pfs_fail(PFS_EIO, "no answer");
        }
        fds[2].events = (short)pfs_conn_events(conn);
        (void)poll(fds, 3, pfs_timeout_ms(pfs_mono_ms(), until_ms));
        err = pfs_wait_for(&ps->end, NULL, 0);
        if (!err && fds[1].revents && read(ps->interrupt_fd, &count, sizeof(count)) > 0)
            err = pfs_fail(PFS_EAGAIN, "interrupted");
        if (!err)
            err = receive(conn, number, q->reply, &answered);
    }
    return err;
}

int pfs_pageservers_watch(struct pfs_pageservers *ps, uint32_t branch, const struct pfs_call *call,
                          struct pfs_reply *reply)
{
    const struct pfs_question q = {
        .branch = branch, .call = call, .reply = reply, .patience_ms = call->from.a + SILENT_MS};
    int err = 0;

    pfs_buf_init(&reply->bytes, PFS_MESSAGE_DATA_MAX);
    if (!ps->line) {
        ps->line_to = ps->owner;
        err = pfs_pool_dial(ps->servers[ps->line_to].pool, SILENT_MS, &ps->line);
    }
    if (!err)
        err = await_news(ps, &q);
    if (!err && pfs_call_asks_readers(call))
        pfs_pageservers_learn(ps, &ps->servers[ps->line_to], reply->answer);
    if (err) {
        pfs_pool_hang_up(ps->line);
        ps->line = NULL;
        pfs_buf_release(&reply->bytes);
    }
    tidy(ps);
    return err;
}

void pfs_pageservers_interrupt(struct pfs_pageservers *ps)
{
    const uint64_t one = 1;

    (void)!write(ps->interrupt_fd, &one, sizeof(one));
}
