#include "fs/serve/served_layers.h"

#include <stdlib.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "fs/serve/read_ahead.h"
#include "fs/store/delta.h"

#define SCAN_FIRST (UINT32_C(16) << 10) /* bytes that a scan requests first; then more each time */
#define PAGES_ANY  32                   /* so many pages of any size fit into a message */

struct served {
    struct pfs_layers base;
    struct pfs_caller *caller;
    struct pfs_read_ahead *pages;
    _Atomic uint32_t *era;
    const atomic_bool *damaged;
    uint32_t branch;
    pfs_lsn end;
    struct pfs_state_lease *lease;
    struct pfs_leased leased;
};

static const struct served *of(const struct pfs_layers *layers)
{
    return (const struct served *)layers;
}

/* --- one key ---------------------------------------------------------------------------------- */

static int find_page(const struct served *s, const struct pfs_key *key, pfs_lsn lsn,
                     struct pfs_layers_found *f)
{
    const bool damaged = *s->damaged; /* read before the era: see note_damage() */
    const pfs_lsn floor = s->base.floor;
    const struct pfs_page_query query = {.branch = s->branch,
                                         .era = *s->era,
                                         .lsn = lsn,
                                         .floor = floor ? pfs_min64(floor, lsn) : lsn};
    struct pfs_page_batch *batch;
    int err = pfs_read_ahead_page(s->pages, &query, key, &f->at, &batch);

    /* This machine may have the last good copy. At this depth, no delta is based on it. */
    if (damaged)
        f->at.depth = PFS_DELTA_DEPTH_MAX;
    f->whole = true;
    f->memory = batch;
    return err;
}

static int find(const struct pfs_layers *layers, const struct pfs_key *key, pfs_lsn lsn,
                struct pfs_layers_found *f, unsigned *touched)
{
    const struct served *s = of(layers);
    const struct pfs_call call = {
        .kind = PFS_CALL_GET, .from = *key, .lsn = pfs_min64(lsn, s->end)};
    struct pfs_reply reply;
    int err;

    ++*touched;
    if (key->type == PFS_KEY_PAGE)
        return find_page(s, key, call.lsn, f);
    err = pfs_call_read(s->caller, s->branch, &call, &reply);
    if (err)
        return err;
    err = pfs_answer_next_of(&reply.answer, key, call.lsn, &f->at);
    if (err) {
        pfs_buf_release(&reply.bytes);
        return err;
    }
    f->whole = true;
    f->memory = reply.bytes.data;
    return 0;
}

static void let_go(struct pfs_layers_found *f)
{
    if (f->at.key.type == PFS_KEY_PAGE)
        pfs_page_batch_put(f->memory);
    else
        free(f->memory);
}

/* Pages arrive complete, so this is needed only by callers that list all versions. */
static int find_older(const struct pfs_layers *layers, struct pfs_layers_found *f,
                      unsigned *touched)
{
    const struct pfs_key key = f->at.key;
    const pfs_lsn below = f->at.lsn - 1;

    let_go(f);
    return find(layers, &key, below, f, touched);
}

/* --- all keys --------------------------------------------------------------------------------- */

struct stream {
    struct pfs_layers_stream base;
    const struct served *s;
    pfs_lsn from, to;
    struct pfs_key last;
    uint32_t bytes; /* to request next */
    struct pfs_reply reply;
    bool has_reply;
};

static void drop_reply(struct stream *st)
{
    if (st->has_reply)
        pfs_buf_release(&st->reply.bytes);
    st->has_reply = false;
}

static int ask(struct stream *st, const struct pfs_key *from)
{
    const struct pfs_call call = {.kind = PFS_CALL_SCAN,
                                  .count = st->bytes,
                                  .lsn_from = st->from,
                                  .lsn = st->to,
                                  .from = *from,
                                  .to = st->last};
    int err;

    drop_reply(st);
    st->base.valid = false;
    if (pfs_key_cmp(from, &st->last) > 0)
        return 0;
    err = pfs_call_read(st->s->caller, st->s->branch, &call, &st->reply);
    st->has_reply = !err;
    st->bytes = (uint32_t)pfs_min64(st->bytes * UINT64_C(4), PFS_CALL_SCAN_BYTES);
    return err;
}

static struct pfs_key behind(struct pfs_key key)
{
    if (++key.b == 0 && ++key.a == 0)
        key.type++;
    return key;
}

/* Move to the reply's next version, which must not be before `from`. PFS_ENOENT: it has none. */
static int take_version(struct stream *st, const struct pfs_key *from)
{
    const struct pfs_version *at = &st->base.at;
    int err = st->has_reply ? pfs_answer_next(&st->reply.answer, &st->base.at) : PFS_ENOENT;

    if (!err && (pfs_key_cmp(&at->key, from) < 0 || pfs_key_cmp(&at->key, &st->last) > 0 ||
                 at->lsn > st->to))
        err = pfs_answer_fail_mismatch();
    st->base.valid = !err;
    return err;
}

static int next(struct pfs_layers_stream *stream)
{
    struct stream *st = (struct stream *)stream;
    const struct pfs_key from = behind(stream->at.key);
    int err = take_version(st, &from);

    if (err == PFS_ENOENT && st->reply.answer.more) {
        err = ask(st, &from);
        if (!err)
            err = take_version(st, &from);
    }
    return err == PFS_ENOENT ? 0 : err;
}

static int seek(struct pfs_layers_stream *stream, const struct pfs_key *key, pfs_lsn lsn)
{
    struct stream *st = (struct stream *)stream;
    const struct pfs_key from = *key; /* it may point into the stream */
    int err = ask(st, &from);

    if (!err)
        err = take_version(st, &from);
    if (stream->valid && pfs_key_cmp(&stream->at.key, &from) == 0 && stream->at.lsn > lsn)
        return next(stream); /* the only version of that key is before (key, lsn) */
    return err == PFS_ENOENT ? 0 : err;
}

static void end(struct pfs_layers_stream *stream)
{
    struct stream *st = (struct stream *)stream;

    drop_reply(st);
    free(st);
}

static int scan(const struct pfs_layers *layers, pfs_lsn from, pfs_lsn to,
                const struct pfs_key *last, pfs_layers_stream_cb *add, void *ctx)
{
    static const struct pfs_layers_stream_ops ops = {.seek = seek, .next = next, .end = end};
    struct stream *st;

    to = pfs_min64(to, of(layers)->end);
    if (from >= to)
        return 0;
    st = calloc(1, sizeof(*st));
    if (!st)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    st->base.ops = &ops;
    st->s = of(layers);
    st->from = from;
    st->to = to;
    st->last = *last;
    st->bytes = SCAN_FIRST;
    return add(ctx, &st->base);
}

static int round_down(const struct pfs_layers *layers, pfs_lsn lsn, pfs_lsn *out)
{
    const struct served *s = of(layers);
    const struct pfs_call call = {.kind = PFS_CALL_ROUND, .lsn = pfs_min64(lsn, s->end)};
    struct pfs_reply reply;
    struct pfs_version v;
    int err = pfs_call_read(s->caller, s->branch, &call, &reply);

    if (err)
        return err;
    err = pfs_answer_next(&reply.answer, &v);
    pfs_buf_release(&reply.bytes);
    if (err == PFS_ENOENT)
        err = pfs_answer_fail_mismatch();
    if (!err)
        *out = v.lsn;
    return err;
}

/* --- the object ------------------------------------------------------------------------------- */

static void release(struct pfs_layers *layers)
{
    struct served *s = (struct served *)layers;

    pfs_state_lease_drop(s->lease, &s->leased);
    free(s);
}

static struct pfs_layers *create(struct pfs_served *server, uint32_t branch, pfs_lsn up_to)
{
    static const struct pfs_layers_ops ops = {.find = find,
                                              .find_older = find_older,
                                              .let_go = let_go,
                                              .scan = scan,
                                              .round = round_down,
                                              .release = release};
    struct served *s = calloc(1, sizeof(*s));

    if (!s)
        return NULL;
    s->base.ops = &ops;
    atomic_init(&s->base.refs, 1);
    s->caller = server->caller;
    s->pages = server->pages;
    s->era = &server->eras[branch % PFS_SERVED_ERAS];
    s->damaged = &server->damaged;
    s->branch = branch;
    s->end = up_to;
    s->lease = &server->lease;
    s->leased = (struct pfs_leased){.branch = branch, .lsn = up_to};
    return &s->base;
}

/* --- the server object ------------------------------------------------------------------------ */

/* When damage is no longer reported, a merge may have given its versions up. So forget all digests
 * before copies serve as bases again. */
static void note_damage(struct pfs_served *served, bool damaged)
{
    if (served->damaged && !damaged)
        for (unsigned i = 0; i < PFS_SERVED_ERAS; i++)
            served->eras[i]++;
    served->damaged = damaged;
}

static int ask_state(struct pfs_served *served, uint32_t branch, const struct pfs_call *call,
                     struct pfs_layers_state *out)
{
    struct pfs_served_state served_state;
    struct pfs_reply reply;
    int err = served->caller->call(served->caller, branch, call, &reply);

    if (err == PFS_ENOENT || err == PFS_ESTALE) /* the readers of a deleted branch must ask again */
        served->eras[branch % PFS_SERVED_ERAS]++;
    if (err)
        return err;
    err = pfs_served_state_read(&reply.answer, &served_state);
    pfs_buf_release(&reply.bytes);
    if (err)
        return err;
    pfs_disk_pages_review(served->source.disk, served_state.traits);
    note_damage(served, served_state.traits & PFS_SERVED_DAMAGED);
    *out = (struct pfs_layers_state){.layers = create(served, branch, served_state.end),
                                     .end = served_state.end,
                                     .end_prev = served_state.end_prev,
                                     .horizon = served_state.horizon,
                                     .next_ino = served_state.next_ino,
                                     .published = served_state.published,
                                     .backlog = served_state.backlog};
    return out->layers ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int state(struct pfs_layers_server *server, uint32_t branch, pfs_lsn lsn, bool all,
                 struct pfs_layers_state *out)
{
    struct pfs_served *served = (struct pfs_served *)server;
    struct pfs_call call = {.kind = PFS_CALL_STATE, .lsn = lsn, .count = all ? 0 : PFS_STATE_HERE};
    int err;

    pfs_state_lease_asks(&served->lease, &call);
    err = ask_state(served, branch, &call, out);
    pfs_state_lease_asked(&served->lease, err ? NULL : &((struct served *)out->layers)->leased);
    return err;
}

static void pins_changed(struct pfs_layers_server *server)
{
    pfs_state_lease_changed(&((struct pfs_served *)server)->lease);
}

static void retiring(struct pfs_layers_server *server, uint32_t branch,
                     const struct pfs_memtable *mt, pfs_lsn end)
{
    pfs_page_index_advance(((struct pfs_served *)server)->source.index, branch, mt, end);
}

int pfs_served_init(struct pfs_served *served, struct pfs_caller *caller)
{
    *served = (struct pfs_served){
        .base.state = state, .caller = caller, .source = {.caller = caller, .most = PAGES_ANY}};
    served->pages = pfs_read_ahead_create(&served->source);
    served->base.pins_changed = pins_changed;
    pfs_state_lease_init(&served->lease, caller);
    return served->pages ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_served_use_disk(struct pfs_served *served, const struct pfs_disk_pages_config *config)
{
    struct pfs_page_source *source = &served->source;
    int err;

    source->mac_key = pfs_random_id();
    source->index = pfs_page_index_create();
    err = source->index ? pfs_disk_pages_open(config, &source->disk)
                        : pfs_fail(PFS_ENOMEM, "out of memory");
    if (err)
        return err;
    served->base.copies = &source->disk->base;
    served->base.retiring = retiring;
    return 0;
}

void pfs_served_release(struct pfs_served *served)
{
    pfs_read_ahead_destroy(served->pages);
    pfs_disk_pages_close(served->source.disk);
    pfs_page_index_destroy(served->source.index);
    if (served->caller)
        pfs_state_lease_release(&served->lease);
}
