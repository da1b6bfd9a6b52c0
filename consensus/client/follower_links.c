/* Manages a follower's connections, one to each safekeeper: sends the requests for committed
 * journal, and verifies and queues the journal that arrives. */
#include <assert.h>
#include <string.h>

#include "base/log.h"
#include "consensus/client/follower_impl.h"
#include "consensus/link/conn_greeting.h"
#include "wal/span.h"

/* --- out -------------------------------------------------------------------------------------- */

void follower_send(struct pfs_follower *f, const struct f_branch *b,
                   const struct pfs_follows *follows)
{
    struct pfs_segment_id whose = {.branch = b->id};
    struct pfs_message m = {.type = PFS_MSG_FOLLOW, .from = {f->id, 0}};

    memcpy(whose.uuid, f->config.uuid, sizeof(whose.uuid));
    for (unsigned i = 0; i < follows->n; i++) {
        const struct pfs_link *link = f->sources[follows->at[i].source].link;

        m.to = link->node;
        m.begin = follows->at[i].begin;
        m.end = follows->at[i].end;
        pfs_conn_send(link->conn, &whose, &m);
    }
}

/* --- connections ------------------------------------------------------------------------------ */

static void each_branch(struct pfs_follower *f, unsigned source,
                        void (*step)(struct pfs_subscription *s, unsigned source,
                                     struct pfs_follows *out))
{
    for (unsigned i = 0; i < FOLLOWER_BUCKETS; i++)
        for (struct f_branch *b = f->buckets[i]; b; b = b->next) {
            struct pfs_follows follows = {.n = 0};

            if (b->over)
                continue;
            step(&b->core, source, &follows);
            follower_send(f, b, &follows);
        }
}

void follower_subscribe(struct pfs_follower *f, struct f_branch *b)
{
    struct pfs_follows follows = {.n = 0};

    for (unsigned i = 0; i < PFS_SOURCES_MAX; i++) {
        unsigned source =
            (b->id + i) % PFS_SOURCES_MAX; /* the first one becomes the source: spread the load */

        if (follower_is_open(f, source))
            pfs_subscription_connected(&b->core, source, &follows);
    }
    follower_send(f, b, &follows);
}

/* The number of the source that has this link (NULL: a free number), or PFS_SOURCE_NONE. */
static unsigned source_of(const struct pfs_follower *f, const struct pfs_link *link)
{
    unsigned source = 0;

    while (source < PFS_SOURCES_MAX && f->sources[source].link != link)
        source++;
    return source;
}

static void changed(void *ctx, struct pfs_link *link)
{
    if (link->wanted)
        each_branch(ctx, source_of(ctx, link),
                    link->open ? pfs_subscription_connected : pfs_subscription_disconnected);
}

static bool has_address(const struct pfs_members *members, const char *address)
{
    for (unsigned i = 0; i < members->n; i++)
        if (strcmp(members->at[i].address, address) == 0)
            return true;
    return false;
}

int follower_links_set(struct pfs_follower *f, const struct pfs_members *members)
{
    for (unsigned source = 0; source < PFS_SOURCES_MAX; source++) {
        struct pfs_link *link = f->sources[source].link;

        if (!link || has_address(members, link->address))
            continue;
        link->wanted = false;
        if (link->open)
            each_branch(f, source, pfs_subscription_disconnected);
        f->sources[source].link = NULL;
    }
    for (unsigned i = 0; i < members->n; i++) {
        struct pfs_link *link = pfs_links_want(&f->links, members->at[i].address);
        const unsigned vacant = source_of(f, NULL);

        if (!link)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        if (source_of(f, link) != PFS_SOURCE_NONE)
            continue;
        assert(vacant != PFS_SOURCE_NONE);
        f->sources[vacant] = (struct f_source){.link = link};
        if (link->open) /* it was given up only a moment ago */
            changed(f, link);
    }
    return 0;
}

/* --- in --------------------------------------------------------------------------------------- */

/* Copy the journal of a message to f->scratch and verify it there. */
static int verify(struct pfs_follower *f, const struct pfs_segment_id *whose,
                  const struct pfs_message *m, size_t *len)
{
    if (f->user.trunks)
        f->scratch = pfs_trunks_scratch(f->user.trunks, sizeof(*f->scratch));
    if (!f->scratch)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (m->data_len > 0)
        memcpy(f->scratch->bytes, m->data, m->data_len);
    return pfs_span_verify(whose, f->scratch->bytes, m->data_len, m->begin, m->end,
                           f->scratch->entries, len);
}

static void receive(void *ctx, struct pfs_link *link, const struct pfs_segment_id *whose,
                    struct pfs_message *m)
{
    struct pfs_follower *f = ctx;
    struct f_branch *b = follower_find(f, whose->branch);
    const unsigned source = source_of(f, link);
    struct pfs_follows follows = {.n = 0};
    struct pfs_subscription before;
    size_t len = 0;

    if (m->type != PFS_MSG_JOURNAL || !b || b->over)
        return;
    before = b->core;
    switch (pfs_subscription_receive(&b->core, source, m, &follows)) {
    case PFS_SUBSCRIPTION_JOURNAL:
        if (verify(f, whose, m, &len)) {
            if (!b->logged_damage)
                pfs_log_warn("follower", "branch %u: journal from %s: %s", b->id, link->address,
                             pfs_err_message());
            b->logged_damage = true;
        } else if (follower_queue(f, b, m, len) == 0) {
            b->logged_damage = false;
            break;
        }
        b->core = before; /* as if it hadn't arrived; another safekeeper has to send it */
        follows.n = 0;
        pfs_subscription_damaged(&b->core, source, &follows);
        break;
    case PFS_SUBSCRIPTION_GONE:
        follower_queue_end(f, b, b->core.first);
        return;
    case PFS_SUBSCRIPTION_NOTHING:
        break;
    }
    follower_send(f, b, &follows);
}

void follower_links_init(struct pfs_follower *f)
{
    f->links.config =
        (struct pfs_links_config){.mod = "follower",
                                  .poller = &f->poller,
                                  .tls = f->config.tls,
                                  .user = &f->user,
                                  .own = {.role = PFS_ROLE_FOLLOWER, .want = PFS_WANT_TALK},
                                  .pause_max_ms = PFS_LINKS_PAUSE_MAX_MS,
                                  .link_bytes = sizeof(struct pfs_link),
                                  .changed = changed,
                                  .receive = receive,
                                  .ctx = f};
    memcpy(f->links.config.own.uuid, f->config.uuid, sizeof(f->config.uuid));
}

bool follower_tick(struct pfs_follower *f)
{
    bool receiving[PFS_SOURCE_NONE + 1] = {false}, busy = false;

    for (unsigned i = 0; i < PFS_SOURCES_MAX; i++) {
        receiving[i] = pfs_link_is_receiving(f->sources[i].link, &f->sources[i].in_bytes);
        busy |= receiving[i];
    }
    for (unsigned i = 0; i < FOLLOWER_BUCKETS; i++)
        for (struct f_branch *b = f->buckets[i]; b; b = b->next) {
            struct pfs_follows follows = {.n = 0};

            if (b->over)
                continue;
            /* A tick compares these with their values at the last one. */
            busy |= b->core.have != b->core.old_have || b->core.best != b->core.old_best;
            pfs_subscription_tick(&b->core, receiving[b->core.source], &follows);
            follower_send(f, b, &follows);
            busy |= follows.n > 0;
        }
    return busy;
}
