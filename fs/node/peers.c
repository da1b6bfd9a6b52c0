#include "fs/node/peers.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "base/path.h"
#include "base/thread.h"
#include "fs/node/drained_list.h"
#include "net/address.h"
#include "net/zones.h"

#define PING_MS   500
#define SILENT_MS 3000
#define PING      "{\"op\":\"pageserver.ping\"}"

struct peer {
    struct pfs_peers *all;
    unsigned index;
    struct pfs_pool *pool; /* only to dial; NULL: no thread runs for it */
    pthread_t thread;
    uint64_t sequence, leaving; /* guarded by mu: of its last answer, */
    char why[256];              /* or why there was none */
    char zone[PFS_ZONE_MAX];    /* guarded by mu: as it has told last */
};

struct pfs_peers {
    struct pfs_peers_config config; /* without the strings */
    struct pfs_placement placement;
    unsigned self;
    struct peer peers[PFS_PAGESERVERS_MAX];
    struct pfs_greeting own;
    struct pfs_wait_end end;
    atomic_bool stop;

    pthread_mutex_t mu;
    atomic_uint live, drained; /* a bit for each; written under mu */
    atomic_uint unfit;         /* the same; each bit has one writer */
    uint64_t sequence;         /* guarded by mu: of the drained list */
};

/* --- who is drained --------------------------------------------------------------------------- */

static void take_drained(struct pfs_peers *p, const struct pfs_drained *d)
{
    unsigned changed = 0;

    pthread_mutex_lock(&p->mu);
    if (d->sequence > p->sequence) {
        changed = atomic_exchange(&p->drained, d->which) ^ d->which;
        p->sequence = d->sequence;
    }
    pthread_mutex_unlock(&p->mu);
    for (unsigned i = 0; i < p->placement.n; i++)
        if (changed >> i & 1)
            pfs_log_info("pageserver", "%s is %s", p->placement.addresses[i],
                         d->which >> i & 1 ? "drained" : "no longer drained");
    if (changed)
        p->config.changed(p->config.ctx);
}

int pfs_peers_refresh(struct pfs_peers *p)
{
    struct pfs_drained d;
    const int err = pfs_drained_read(p->config.store, &p->placement, &d);

    if (!err)
        take_drained(p, &d);
    return err;
}

int pfs_peers_drain(struct pfs_peers *p, const char *host, bool drained, const char **address)
{
    struct pfs_drained d;
    unsigned index = 0;
    int err = pfs_placement_find(&p->placement, host, &index);

    if (!err)
        err = pfs_drained_change(p->config.store, &p->placement, index, drained,
                                 p->live & ~p->unfit, &d);
    if (err)
        return err;
    take_drained(p, &d);
    *address = p->placement.addresses[index];
    return 0;
}

bool pfs_peers_have_settled(struct pfs_peers *p)
{
    bool settled = true;

    pthread_mutex_lock(&p->mu);
    for (unsigned i = 0; i < p->placement.n; i++)
        if (i != p->self && p->live >> i & 1)
            settled &= p->peers[i].sequence >= p->sequence && p->peers[i].leaving == 0;
    pthread_mutex_unlock(&p->mu);
    return settled;
}

/* --- who lives -------------------------------------------------------------------------------- */

void pfs_peers_pong(struct pfs_peers *p, json_t *answer)
{
    uint64_t sequence;

    pthread_mutex_lock(&p->mu);
    sequence = p->sequence;
    pthread_mutex_unlock(&p->mu);
    pfs_json_set_text(answer, "address", pfs_peers_self(p));
    pfs_json_set_uint(answer, "sequence", sequence);
    pfs_json_set_bool(answer, "unfit", !pfs_peers_is_fit(p));
    if (*p->peers[p->self].zone)
        pfs_json_set_text(answer, "zone", p->peers[p->self].zone);
}

static void set_unfit(struct pfs_peers *p, unsigned index, bool unfit)
{
    const unsigned bit = 1u << index;
    const unsigned before =
        unfit ? atomic_fetch_or(&p->unfit, bit) : atomic_fetch_and(&p->unfit, ~bit);

    if (unfit == (before >> index & 1))
        return;
    if (unfit && index != p->self)
        pfs_log_warn("pageserver", "%s can't open volumes, so the others do; its log says why",
                     p->placement.addresses[index]);
    p->config.changed(p->config.ctx);
}

void pfs_peers_set_fit(struct pfs_peers *p, bool fit)
{
    set_unfit(p, p->self, !fit);
}

static int read_pong(const struct pfs_message *m, json_t **pong)
{
    struct pfs_answer answer;
    struct pfs_version v;
    int err = pfs_answer_read(m->data, m->data_len, &answer);

    if (!err && (pfs_answer_next(&answer, &v) || !(*pong = json_loadb(v.data, v.len, 0, NULL))))
        err = pfs_answer_fail_mismatch();
    if (!err && json_object_get(*pong, "error"))
        err = pfs_fail(PFS_EIO, "%s", pfs_json_string(json_object_get(*pong, "error"), "text"));
    return err;
}

/* The caller releases *pong, also after an error. */
static int ping(struct pfs_peers *p, struct pfs_conn *conn, json_t **pong)
{
    const uint64_t until_ms = pfs_mono_ms() + SILENT_MS;
    unsigned char bytes[PFS_CALL_BYTES + sizeof(PING)];
    struct pfs_segment_id whose = {0};
    struct pfs_message m = {.type = PFS_MSG_CALL,
                            .from = {.id = 1},
                            .to = {.id = 1},
                            .term = 1,
                            .data = bytes,
                            .data_len = sizeof(bytes) - 1};

    pfs_call_encode(&(struct pfs_call){.kind = PFS_CALL_REQUEST}, bytes);
    memcpy(bytes + PFS_CALL_BYTES, PING, sizeof(PING));
    pfs_conn_send(conn, &whose, &m);
    for (;;) {
        int err = pfs_wait_for(&p->end, conn, PING_MS);

        if (err)
            return err;
        pfs_conn_step(conn, pfs_mono_ms());
        while (pfs_conn_next(conn, &whose, &m)) /* to the end, or the next call is held back */
            if (!err && !*pong)
                err = read_pong(&m, pong);
        if (err || *pong)
            return err;
        if (pfs_conn_state(conn) == PFS_CONN_CLOSED)
            return pfs_fail(PFS_EIO, "%s", pfs_conn_why(conn));
        if (pfs_mono_ms() >= until_ms)
            return pfs_fail(PFS_EIO, "no answer");
    }
}

/* Under two names, a pageserver would have two scores, and each of two could leave a volume to the
 * other. */
static int check_pong(const char *address, const json_t *pong)
{
    if (strcmp(pfs_json_string(pong, "address"), address) == 0)
        return 0;
    return pfs_fail(PFS_EINVAL,
                    "it calls itself %s; the option pageservers must be the same on all",
                    pfs_json_string(pong, "address"));
}

/* Note an answer, or else this thread's error. Returns whether it knows a newer drained list. */
static bool note(struct peer *peer, const json_t *pong)
{
    struct pfs_peers *p = peer->all;
    const char *address = p->placement.addresses[peer->index];
    const unsigned bit = 1u << peer->index;
    bool changed, newer;

    if (pong)
        set_unfit(p, peer->index, pfs_json_bool(pong, "unfit"));
    pthread_mutex_lock(&p->mu);
    changed = !pong != !(p->live & bit);
    p->live = pong ? p->live | bit : p->live & ~bit;
    if (pong)
        snprintf(peer->zone, sizeof(peer->zone), "%s", pfs_json_string(pong, "zone"));
    peer->sequence = pfs_json_uint(pong, "sequence");
    peer->leaving = pfs_json_uint(pong, "leaving");
    snprintf(peer->why, sizeof(peer->why), "%s", pong ? "" : pfs_err_message());
    newer = peer->sequence > p->sequence;
    pthread_mutex_unlock(&p->mu);
    if (changed && pong)
        pfs_log_info("pageserver", "%s answers, and gets its share of the volumes", address);
    else if (changed)
        pfs_log_warn("pageserver", "%s is unreachable, so the others take over its volumes: %s",
                     address, pfs_err_message());
    if (changed)
        p->config.changed(p->config.ctx);
    return newer;
}

static void *watch(void *arg)
{
    struct peer *peer = arg;
    struct pfs_peers *p = peer->all;
    struct pfs_pooled *line = NULL;

    pfs_cancel_by(&p->stop);
    do {
        json_t *pong = NULL;
        int err = line ? 0 : pfs_pool_dial(peer->pool, SILENT_MS, &line);

        if (!err)
            err = ping(p, line->conn, &pong);
        if (!err)
            err = check_pong(p->placement.addresses[peer->index], pong);
        if (!p->stop && note(peer, err ? NULL : pong) && pfs_peers_refresh(p))
            pfs_log_debug("pageserver", "%s", pfs_err_message());
        json_decref(pong);
        if (err) {
            pfs_pool_hang_up(line);
            line = NULL;
        }
        /* The end of the connection also ends this wait. */
    } while (pfs_wait_for(&p->end, line ? line->conn : NULL, PING_MS) != PFS_ECANCELED);
    pfs_pool_hang_up(line);
    return NULL;
}

/* --- the object ------------------------------------------------------------------------------- */

/* Whether the address has this port, and a host that is this machine. */
static bool is_here(const char *address, const char *listen)
{
    const char *port = strrchr(address, ':');
    int fd;

    if (strcmp(port, strrchr(listen, ':')) != 0 ||
        pfs_address_listen(pfs_path("%.*s:0", (int)(port - address), address).s, &fd))
        return false;
    close(fd);
    return true;
}

static int find_self(struct pfs_peers *p, const struct pfs_peers_config *config)
{
    const char *given = config->advertise ? config->advertise : config->listen;
    unsigned found = 0;
    int err = pfs_placement_parse(config->list ? config->list : given, &p->placement);

    if (err)
        return pfs_context(err, "%s", config->list ? "option pageservers" : given);
    err = pfs_placement_find(&p->placement, given, &p->self);
    if (!err || config->advertise)
        return err ? pfs_context(PFS_EINVAL, "--advertise") : 0;
    for (unsigned i = 0; i < p->placement.n; i++)
        if (is_here(p->placement.addresses[i], config->listen)) {
            p->self = i;
            found++;
        }
    return found == 1 ? 0
                      : pfs_fail(PFS_EINVAL,
                                 "which of the pageservers %s is this one, at %s? List it there, "
                                 "and name it with --advertise HOST:PORT",
                                 config->list, config->listen);
}

int pfs_peers_create(const struct pfs_peers_config *config, struct pfs_peers **out)
{
    struct pfs_peers *p = calloc(1, sizeof(*p));
    int err;

    if (!p)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&p->mu, NULL);
    p->config = *config;
    p->own = (struct pfs_greeting){.role = PFS_ROLE_WRITER, .want = PFS_WANT_CALLS};
    p->end.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    err = p->end.fd < 0 ? pfs_fail_errno(errno, "eventfd") : find_self(p, config);
    p->live = (unsigned)pfs_low_bits(p->placement.n);
    snprintf(p->peers[p->self].zone, PFS_ZONE_MAX, "%s", config->zone ? config->zone : "");
    if (!err)
        err = pfs_peers_refresh(p);
    if (err)
        pfs_peers_destroy(p);
    else
        *out = p;
    return err;
}

static int start_one(struct pfs_peers *p, unsigned index)
{
    const struct pfs_pool_config config = {.address = p->placement.addresses[index],
                                           .tls = p->config.tls,
                                           .own = &p->own,
                                           .end = &p->end};
    struct peer *peer = &p->peers[index];
    int err = pfs_pool_create(&config, &peer->pool);

    peer->all = p;
    peer->index = index;
    if (!err && (err = pfs_thread_start(&peer->thread, "page-peer", watch, peer))) {
        pfs_pool_destroy(peer->pool);
        peer->pool = NULL;
    }
    return err;
}

int pfs_peers_start(struct pfs_peers *p)
{
    int err = 0;

    for (unsigned i = 0; i < p->placement.n && !err; i++)
        err = i == p->self ? 0 : start_one(p, i);
    return err;
}

void pfs_peers_destroy(struct pfs_peers *p)
{
    const uint64_t one = 1;

    if (!p)
        return;
    p->stop = true;
    if (p->end.fd >= 0)
        (void)!write(p->end.fd, &one, sizeof(one));
    for (struct peer *peer = p->peers; peer < p->peers + PFS_PAGESERVERS_MAX; peer++)
        if (peer->pool) {
            pthread_join(peer->thread, NULL);
            pfs_pool_destroy(peer->pool);
        }
    if (p->end.fd >= 0)
        close(p->end.fd);
    pthread_mutex_destroy(&p->mu);
    free(p);
}

const char *pfs_peers_self(const struct pfs_peers *p)
{
    return p->placement.addresses[p->self];
}

bool pfs_peers_is_drained(const struct pfs_peers *p)
{
    return p->drained >> p->self & 1;
}

bool pfs_peers_is_fit(const struct pfs_peers *p)
{
    return !(p->unfit >> p->self & 1);
}

bool pfs_peers_are_several(const struct pfs_peers *p)
{
    return p->placement.n > 1;
}

/* --- placement -------------------------------------------------------------------------------- */

static unsigned choose_owner(const struct pfs_peers *p, const uint8_t uuid[16])
{
    const unsigned live = p->live, drained = p->drained, fit = live & ~p->unfit;

    return pfs_placement_choose(&p->placement, fit & ~drained ? fit : live, drained, uuid);
}

const char *pfs_peers_other(const struct pfs_peers *p, const uint8_t uuid[16])
{
    const unsigned chosen = choose_owner(p, uuid);

    return chosen == p->self ? NULL : p->placement.addresses[chosen];
}

static unsigned choose_readers(struct pfs_peers *p, const uint8_t uuid[16], unsigned *out)
{
    struct pfs_reader_choice choice = {.wanted = p->config.readers};
    unsigned n;

    pthread_mutex_lock(&p->mu);
    choice.owner = choose_owner(p, uuid);
    choice.candidates = p->live & ~p->drained & ~p->unfit;
    for (unsigned i = 0; i < p->placement.n; i++)
        choice.zones[i] = p->peers[i].zone;
    n = pfs_placement_readers(&p->placement, &choice, uuid, out);
    pthread_mutex_unlock(&p->mu);
    return n;
}

/* A bit for each. */
static unsigned set_of_readers(struct pfs_peers *p, const uint8_t uuid[16])
{
    unsigned readers[PFS_PAGESERVERS_MAX], set = 0;

    for (unsigned n = choose_readers(p, uuid, readers); n > 0; n--)
        set |= 1u << readers[n - 1];
    return set;
}

bool pfs_peers_is_reader(struct pfs_peers *p, const uint8_t uuid[16])
{
    return pfs_peers_are_several(p) && set_of_readers(p, uuid) >> p->self & 1;
}

json_t *pfs_peers_readers(struct pfs_peers *p, const uint8_t uuid[16])
{
    json_t *list = pfs_peers_are_several(p) ? json_array() : NULL;
    unsigned readers[PFS_PAGESERVERS_MAX];
    const unsigned n = list ? choose_readers(p, uuid, readers) : 0;

    for (unsigned i = 0; i < n; i++)
        json_array_append_new(list, pfs_json_text(p->placement.addresses[readers[i]]));
    return list;
}

/* The caller holds mu. */
static json_t *describe(const struct pfs_peers *p, unsigned index)
{
    json_t *j = json_object();

    pfs_json_set_text(j, "address", p->placement.addresses[index]);
    if (*p->peers[index].zone)
        pfs_json_set_text(j, "zone", p->peers[index].zone);
    return j;
}

json_t *pfs_peers_for_mounts(struct pfs_peers *p, const uint8_t uuid[16])
{
    json_t *list = pfs_peers_are_several(p) ? json_array() : NULL;
    const unsigned readers = list ? set_of_readers(p, uuid) : 0;

    pthread_mutex_lock(&p->mu);
    for (unsigned i = 0; list && i < p->placement.n; i++) {
        json_t *j = describe(p, i);

        pfs_json_set_bool(j, "reader", readers >> i & 1);
        json_array_append_new(list, j);
    }
    pthread_mutex_unlock(&p->mu);
    return list;
}

json_t *pfs_peers_status(struct pfs_peers *p)
{
    json_t *list = json_array();

    pthread_mutex_lock(&p->mu);
    for (unsigned i = 0; i < p->placement.n; i++) {
        json_t *j = describe(p, i);

        pfs_json_set_bool(j, "live", p->live >> i & 1);
        pfs_json_set_bool(j, "drained", p->drained >> i & 1);
        pfs_json_set_bool(j, "unfit", p->unfit >> i & 1);
        pfs_json_set_text(j, "why", p->peers[i].why);
        json_array_append_new(list, j);
    }
    pthread_mutex_unlock(&p->mu);
    return list;
}
