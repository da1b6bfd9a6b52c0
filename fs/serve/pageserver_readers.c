/* What a mount knows about its pageservers: which ones are the volume's readers, their zones, and
 * how fast they answer. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/json.h"
#include "fs/serve/pageserver_client_impl.h"
#include "fs/store/stats_json.h"

#define RECENT_MS 5000 /* after this long without a read, a slow reader gets another try */
#define MEAN_OF   8    /* reads, roughly */
#define PROBE_MS  200  /* for a server that was away to show that it is back */

/* --- what pageservers tell -------------------------------------------------------------------- */

/* The caller holds mu. */
static void set_zone(struct pfs_pageservers *ps, unsigned at, const char *zone)
{
    const bool is_nearby = *ps->zone && strcmp(zone, ps->zone) == 0;

    snprintf(ps->servers[at].zone, PFS_ZONE_MAX, "%s", zone);
    ps->nearby = is_nearby ? ps->nearby | 1u << at : ps->nearby & ~(1u << at);
}

/* The caller holds mu. */
static void take_list(struct pfs_pageservers *ps, const json_t *list)
{
    const json_t *entry;
    unsigned readers = 0, at;
    size_t i;

    json_array_foreach(list, i, entry) {
        if (pfs_pageservers_add(ps, pfs_json_string(entry, "address"), &at))
            continue;
        set_zone(ps, at, pfs_json_string(entry, "zone"));
        if (pfs_json_bool(entry, "reader"))
            readers |= 1u << at;
    }
    ps->listed = readers;
}

void pfs_pageservers_learn(struct pfs_pageservers *ps, struct pfs_known_server *s,
                           struct pfs_answer answer)
{
    struct pfs_version said;
    json_t *doc = NULL;

    if (pfs_answer_next(&answer, &said) == 0 && said.len > 0)
        doc = json_loadb(said.data, said.len, 0, NULL);
    pthread_mutex_lock(&ps->mu);
    set_zone(ps, (unsigned)(s - ps->servers), pfs_json_string(doc, "zone"));
    if (answer.more && !ps->only_these) { /* it has the volume */
        ps->journals = pfs_json_uint(doc, "journals");
        take_list(ps, json_object_get(doc, "pageservers"));
    }
    pthread_mutex_unlock(&ps->mu);
    s->ask_zone_ms = UINT64_MAX;
    json_decref(doc);
}

/* A question that goes unanswered here must not keep other calls from that server. */
static void ask_zone(struct pfs_pageservers *ps, struct pfs_known_server *s)
{
    const struct pfs_call call = {.kind = PFS_CALL_REQUEST,
                                  .count = PFS_REQUEST_READERS | PFS_REQUEST_ANY,
                                  .lsn = PFS_LSN_MAX};
    struct pfs_reply reply;
    const struct pfs_question q = {.call = &call, .reply = &reply, .patience_ms = SLOW_MS};
    const uint64_t not_before_ms = s->not_before_ms;
    bool over;

    pfs_buf_init(&reply.bytes, PFS_MESSAGE_DATA_MAX);
    (void)!pfs_pageservers_call_one(ps, s, &q, &over);
    s->not_before_ms = not_before_ms;
    pfs_buf_release(&reply.bytes);
}

void pfs_pageservers_find_nearby(struct pfs_pageservers *ps)
{
    if (!*ps->zone || pfs_pageservers_have_many(ps))
        return;
    for (struct pfs_known_server *s = ps->servers; s < ps->servers + ps->n; s++)
        if (pfs_mono_ms() >= s->ask_zone_ms) {
            s->ask_zone_ms = pfs_mono_ms() + SILENT_MS;
            ask_zone(ps, s);
        }
}

/* Without a list from the owner, only each pageserver itself can tell its zone. */
static bool must_ask_zones(struct pfs_pageservers *ps)
{
    bool has_zones;

    pthread_mutex_lock(&ps->mu);
    has_zones = *ps->zone || *ps->servers[ps->owner].zone;
    pthread_mutex_unlock(&ps->mu);
    return has_zones && !pfs_pageservers_have_many(ps);
}

void pfs_pageservers_probe(struct pfs_pageservers *ps)
{
    const bool asks = must_ask_zones(ps);

    for (struct pfs_known_server *s = ps->servers; s < ps->servers + ps->n; s++) {
        struct pfs_pooled *pooled;

        if (asks) {
            ask_zone(ps, s);
        } else if (s->away && pfs_pool_take(s->pool, true, PROBE_MS, &pooled) == 0) {
            pfs_pool_put(s->pool, pooled, false);
            s->away = false;
        }
    }
}

/* --- choosing one ----------------------------------------------------------------------------- */

/* All pageservers of one volume answer reads. A mount keeps to one, unless it knows nearer ones. */
static unsigned readers_of(const struct pfs_pageservers *ps)
{
    const unsigned listed = ps->listed;

    return listed || ps->has_many || !ps->nearby ? listed : UINT32_MAX;
}

static uint32_t recent_read_us(const struct pfs_known_server *s, uint64_t now_ms)
{
    return now_ms < s->read_ms + RECENT_MS ? s->read_us : 0;
}

/* Threads may overwrite each other's results, which only loses a sample. */
void pfs_pageservers_note_read(struct pfs_known_server *s, uint64_t began_ms)
{
    const uint64_t now_ms = pfs_mono_ms();
    const uint64_t took_us = pfs_min64(now_ms - began_ms, SILENT_MS) * 1000 + 1;
    const uint64_t mean_us = recent_read_us(s, now_ms);

    s->read_us = (uint32_t)(mean_us ? (mean_us * (MEAN_OF - 1) + took_us) / MEAN_OF : took_us);
    s->read_ms = now_ms;
}

unsigned pfs_pageservers_order(const struct pfs_pageservers *ps, const struct pfs_question *q,
                               unsigned *order)
{
    const unsigned first = q->reads ? ps->near : ps->owner, n = ps->n;
    const unsigned readers = q->reads ? readers_of(ps) : 0, nearby = ps->nearby;
    const uint64_t now_ms = readers ? pfs_mono_ms() : 0;
    struct pfs_read_candidate all[PFS_PAGESERVERS_MAX];

    for (unsigned i = 0; i < n; i++)
        all[i] = (struct pfs_read_candidate){.id = ps->servers[i].id,
                                             .is_reader = readers >> i & 1,
                                             .is_nearby = nearby >> i & 1,
                                             .calls = ps->servers[i].reading,
                                             .read_us = recent_read_us(&ps->servers[i], now_ms)};
    pfs_read_order(all, n, first, &q->call->from, order);
    return n;
}

/* --- status ----------------------------------------------------------------------------------- */

#define USE(field) PFS_METRIC_AT(struct pfs_pageserver_use, field)

const struct pfs_metric pfs_pageserver_metrics[] = {
    {"calls", PFS_COUNTER, PFS_UNIT_NONE, "calls of this mount that it has answered", USE(calls)},
    {"connections", PFS_GAUGE, PFS_UNIT_NONE, "connections of this mount to it", USE(connections)},
    {"has_volume", PFS_GAUGE, PFS_UNIT_SWITCH, "true: it has the volume; false: it stands by",
     USE(has_volume)},
    {"reads_first", PFS_GAUGE, PFS_UNIT_SWITCH, "true: this mount sends its reads there first",
     USE(reads_first)},
    {"away", PFS_GAUGE, PFS_UNIT_SWITCH, "true: it didn't answer when it was asked last",
     USE(away)},
    {0},
};

/* Those that get reads while all is well. */
static unsigned first_choices(const struct pfs_pageservers *ps)
{
    const unsigned readers = readers_of(ps), nearby = readers & ps->nearby;

    return nearby ? nearby : readers ? readers : 1u << ps->near;
}

json_t *pfs_pageservers_status(struct pfs_pageservers *ps)
{
    const unsigned first = first_choices(ps), listed = ps->listed;
    json_t *list = json_array();

    for (unsigned i = 0; i < ps->n; i++) {
        struct pfs_known_server *s = &ps->servers[i];
        const struct pfs_pageserver_use use = {.calls = s->calls,
                                               .connections = pfs_pool_count(s->pool),
                                               .has_volume = i == ps->owner,
                                               .reads_first = first >> i & 1,
                                               .away = s->away};
        json_t *j = json_object();

        json_object_set_new(j, "address", json_string(s->address));
        pfs_json_set_metrics(j, pfs_pageserver_metrics, &use);
        pthread_mutex_lock(&ps->mu);
        if (*s->zone)
            pfs_json_set_text(j, "zone", s->zone);
        pthread_mutex_unlock(&ps->mu);
        if (listed)
            pfs_json_set_bool(j, "reader", listed >> i & 1);
        json_array_append_new(list, j);
    }
    return list;
}
