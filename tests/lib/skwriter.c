#include "tests/lib/skwriter.h"

#include <assert.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "wal/record.h"
#include "wal/span.h"

#define TICK_MS  200
#define RETRY_MS 30

static uint64_t now_ms(void)
{
    return pfs_mono_ns() / 1000000;
}

/* --- the journal ------------------------------------------------------------------------------ */

static unsigned char *at(struct skwriter *w, pfs_lsn lsn)
{
    assert(lsn >= PFS_LSN_FIRST && lsn - PFS_LSN_FIRST < SKWRITER_JOURNAL);
    return w->bytes + (lsn - PFS_LSN_FIRST);
}

static void put_record(struct skwriter *w, uint8_t op, uint32_t len, struct pfs_entry *entry)
{
    struct pfs_record rec = {.lsn = w->end,
                             .durable = w->core.commit,
                             .time_ns = pfs_wall_ns(),
                             .prev = w->prev,
                             .len = len,
                             .op = op};

    if (entry) {
        pfs_record_seal_payloads(entry, 1);
        rec.len = pfs_record_len(entry, 1);
    }
    pfs_record_encode(&rec, entry, entry ? 1 : 0, at(w, w->end));
    if (entry)
        memcpy(at(w, w->end) + PFS_RECORD_HEADER + PFS_RECORD_ENTRY, entry->data, entry->len);
    w->prev = rec.checksum;
    w->end += rec.len;
}

static unsigned char byte_of(uint64_t seed, uint32_t i)
{
    return (unsigned char)((seed >> 3) * 31 + i * 7 + 1);
}

void skwriter_append(struct skwriter *w, uint32_t len)
{
    unsigned char *data = malloc(len);
    struct pfs_entry entry = {
        .key = pfs_key(PFS_KEY_PAGE, 2, w->end), .kind = PFS_KIND_VALUE, .len = len, .data = data};
    uint64_t left = PFS_SEGMENT_SIZE - pfs_segment_offset(&w->whose, w->end);

    assert(data && skwriter_leads(w));
    for (uint32_t i = 0; i < len; i++)
        data[i] = byte_of(w->end, i);
    if (pfs_record_len(&entry, 1) > left) {
        if (left >= PFS_RECORD_HEADER)
            put_record(w, PFS_OP_PAD, (uint32_t)left, NULL);
        else
            w->end += left;
    }
    put_record(w, PFS_OP_WRITE, 0, &entry);
    free(data);
    pfs_proposer_written(&w->core, w->end);
}

/* A record of ours has one entry; a pad has none. */
static bool is_right(struct skwriter *w, pfs_lsn lsn, const struct pfs_record *rec)
{
    struct pfs_entry entry = {0};

    if (rec->n_entries > 1 || pfs_record_decode(at(w, lsn), rec, &entry))
        return false;
    for (uint32_t i = 0; i < entry.len; i++)
        if (((const unsigned char *)entry.data)[i] != byte_of(entry.key.b, i))
            return false;
    return true;
}

bool skwriter_whole(struct skwriter *w)
{
    struct pfs_record rec;

    for (pfs_lsn lsn = PFS_LSN_FIRST; lsn < w->end; lsn += rec.len) {
        uint64_t left = PFS_SEGMENT_SIZE - pfs_segment_offset(&w->whose, lsn);

        rec.len = (uint32_t)left;
        if (left >= PFS_RECORD_HEADER &&
            (pfs_record_decode_header(at(w, lsn), lsn, &rec) || !is_right(w, lsn, &rec)))
            return false;
    }
    return true;
}

/* What was fetched, or given up. */
static void take_journal(struct skwriter *w, const struct pfs_action *action)
{
    struct pfs_record rec;

    memset(at(w, action->lsn), 0, action->end - action->lsn);
    memcpy(at(w, action->lsn), action->data, action->data_len);
    w->end = action->end;
    for (pfs_lsn lsn = action->lsn; lsn < w->end; lsn += rec.len) {
        uint64_t left = PFS_SEGMENT_SIZE - pfs_segment_offset(&w->whose, lsn);

        if (left < PFS_RECORD_HEADER) {
            rec.len = (uint32_t)left;
            continue;
        }
        if (pfs_record_decode_header(at(w, lsn), lsn, &rec))
            abort();
        w->prev = rec.checksum;
    }
}

/* --- connections ------------------------------------------------------------------------------ */

static void connect_link(struct skwriter *w, struct skwriter_link *link)
{
    struct pfs_greeting own = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_TALK};

    memcpy(own.uuid, w->whose.uuid, 16);
    if (pfs_conn_connect(link->address, w->tls, &own, &link->conn))
        link->conn = NULL;
    link->retry_ms = now_ms() + RETRY_MS;
}

static bool is_open(const struct skwriter_link *link)
{
    return link->conn && pfs_conn_state(link->conn) == PFS_CONN_OPEN;
}

static struct skwriter_link *link_to(struct skwriter *w, uint64_t id)
{
    for (int i = 0; i < SKWRITER_LINKS; i++)
        if (is_open(&w->links[i]) && pfs_conn_greeting(w->links[i].conn)->node.id == id)
            return &w->links[i];
    return NULL;
}

void skwriter_connect(struct skwriter *w, const char *address)
{
    for (int i = 0; i < SKWRITER_LINKS; i++)
        if (!w->links[i].address[0]) {
            snprintf(w->links[i].address, sizeof(w->links[i].address), "%s", address);
            connect_link(w, &w->links[i]);
            return;
        }
    abort();
}

void skwriter_disconnect(struct skwriter *w, const char *address)
{
    for (int i = 0; i < SKWRITER_LINKS; i++)
        if (strcmp(w->links[i].address, address) == 0) {
            pfs_conn_free(w->links[i].conn);
            w->links[i] = (struct skwriter_link){0};
        }
}

bool skwriter_connected(const struct skwriter *w)
{
    for (int i = 0; i < SKWRITER_LINKS; i++)
        if (w->links[i].address[0] && !is_open(&w->links[i]))
            return false;
    return true;
}

struct pfs_members skwriter_members(const struct skwriter *w)
{
    struct pfs_members members = {0};

    for (int i = 0; i < SKWRITER_LINKS; i++)
        if (is_open(&w->links[i])) {
            struct pfs_member *m = &members.at[members.n++];

            m->node = pfs_conn_greeting(w->links[i].conn)->node;
            snprintf(m->address, sizeof(m->address), "%s", w->links[i].address);
        }
    return members;
}

/* --- life ------------------------------------------------------------------------------------- */

struct skwriter *skwriter_create(const uint8_t uuid[16], uint32_t branch, struct pfs_tls *tls)
{
    struct skwriter *w = calloc(1, sizeof(*w));

    assert(w);
    memcpy(w->whose.uuid, uuid, 16);
    w->whose.branch = branch;
    w->tls = tls;
    w->bytes = calloc(1, SKWRITER_JOURNAL);
    w->end = PFS_LSN_FIRST;
    assert(w->bytes);
    return w;
}

void skwriter_destroy(struct skwriter *w)
{
    for (int i = 0; i < SKWRITER_LINKS; i++)
        pfs_conn_free(w->links[i].conn);
    free(w->bytes);
    free(w);
}

static void send_message(struct skwriter *w, const struct pfs_message *m)
{
    struct skwriter_link *link = link_to(w, m->to.id);

    if (link)
        pfs_conn_send(link->conn, &w->whose, m);
}

static void carry_out(struct skwriter *w)
{
    for (unsigned i = 0; i < w->actions.n; i++) {
        const struct pfs_action *action = &w->actions.at[i];

        if (action->kind == PFS_ACT_SEND)
            send_message(w, &action->msg);
        else if (action->kind == PFS_ACT_WRITE)
            take_journal(w, action);
        else if (action->kind == PFS_ACT_TRUNCATE)
            w->end = action->lsn;
    }
    w->actions.n = 0;
}

void skwriter_start(struct skwriter *w, const struct pfs_members *members, uint64_t generation)
{
    struct pfs_config config = {.generation = generation, .now = *members};
    struct pfs_proposer_start start = {
        .config = &config, .first = PFS_LSN_FIRST, .have = w->end, .trim = PFS_LSN_FIRST};

    if (getrandom(&start.id, sizeof(start.id), 0) != sizeof(start.id))
        abort();
    start.id &= ~PFS_ID_HOLDER;
    w->actions.n = 0;
    w->started = true;
    pfs_proposer_init(&w->core, &start, &w->actions);
    carry_out(w);
    w->tick_ms = now_ms() + TICK_MS;
}

bool skwriter_leads(const struct skwriter *w)
{
    return w->started && w->core.phase == PFS_PROPOSER_LEAD;
}

bool skwriter_committed(const struct skwriter *w)
{
    return skwriter_leads(w) && w->core.commit == w->end;
}

/* --- turns ------------------------------------------------------------------------------------ */

static void take_messages(struct skwriter *w, struct skwriter_link *link)
{
    struct pfs_segment_id whose;
    struct pfs_message m;

    while (pfs_conn_next(link->conn, &whose, &m)) {
        if (m.type == PFS_MSG_REFUSED) {
            w->n_refused++;
            w->reason = m.reason;
        }
        if (!w->started || whose.branch != w->whose.branch)
            continue;
        pfs_proposer_receive(&w->core, &m, &w->actions);
        carry_out(w);
    }
}

static void stream(struct skwriter *w, struct skwriter_link *link)
{
    struct pfs_peer_id node = pfs_conn_greeting(link->conn)->node;
    struct pfs_message m;

    while (pfs_conn_queued(link->conn) < PFS_CONN_QUEUE_MAX &&
           pfs_proposer_pull(&w->core, node, &m)) {
        size_t len = pfs_min64(m.end - m.begin, PFS_MESSAGE_DATA_MAX);
        struct pfs_span span;

        if (pfs_span_find(&w->whose, at(w, m.begin), len, false, m.begin, m.end, &span))
            abort();
        m.end = span.end;
        m.data = at(w, m.begin);
        m.data_len = span.data_len;
        pfs_conn_send(link->conn, &w->whose, &m);
        pfs_proposer_sent(&w->core, node, m.end);
    }
}

static void wait_for_any(struct skwriter *w)
{
    struct pollfd ready[SKWRITER_LINKS];

    for (int i = 0; i < SKWRITER_LINKS; i++) {
        struct pfs_conn *conn = w->links[i].conn;

        ready[i] = (struct pollfd){.fd = -1};
        if (conn && pfs_conn_state(conn) != PFS_CONN_CLOSED)
            ready[i] =
                (struct pollfd){.fd = pfs_conn_fd(conn), .events = (short)pfs_conn_events(conn)};
    }
    (void)poll(ready, SKWRITER_LINKS, 5);
}

static void serve(struct skwriter *w, struct skwriter_link *link)
{
    if (link->conn && pfs_conn_state(link->conn) == PFS_CONN_CLOSED && now_ms() >= link->retry_ms) {
        pfs_conn_free(link->conn);
        connect_link(w, link);
    }
    if (!link->conn)
        return;
    pfs_conn_step(link->conn, now_ms());
    take_messages(w, link);
    if (is_open(link) && skwriter_leads(w))
        stream(w, link);
}

void skwriter_turn(struct skwriter *w)
{
    wait_for_any(w);
    for (int i = 0; i < SKWRITER_LINKS; i++)
        if (w->links[i].address[0])
            serve(w, &w->links[i]);
    if (w->started && now_ms() >= w->tick_ms) {
        w->tick_ms = now_ms() + TICK_MS;
        pfs_proposer_tick(&w->core, &w->actions);
        carry_out(w);
    }
}

void skwriter_send(struct skwriter *w, const char *address, const struct pfs_message *m)
{
    for (int i = 0; i < SKWRITER_LINKS; i++)
        if (strcmp(w->links[i].address, address) == 0 && is_open(&w->links[i]))
            pfs_conn_send(w->links[i].conn, &w->whose, m);
}
