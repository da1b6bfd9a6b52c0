#include "fs/serve/kept_states.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/json.h"
#include "fs/store/store_mirror.h"
#include "fs/volume/volume_dir.h"

#define KEEP_NS (PFS_SERVED_KEEP_S * PFS_NS_PER_S)

struct lease {
    struct lease *next;
    uint64_t id;
    uint64_t epoch; /* of its newest list; 0: none has come */
    unsigned connections;
    uint64_t until_ns; /* monotonic; counts only without connections */
    char name[PFS_KEEP_NAME];
};

struct kept {
    struct kept *next;
    uint64_t lease; /* 0: of mounts without one */
    uint64_t epoch; /* the last one in which the mount wanted it */
    uint32_t branch;
    pfs_lsn lsn;
    struct pfs_store *store; /* pins the state */
    uint64_t until_ns;       /* monotonic: it is kept at least until then */
};

struct pfs_kept_states {
    struct pfs_volume *volume;
    pthread_mutex_t mu;
    struct lease *leases; /* guarded by mu */
    struct kept *first;   /* guarded by mu */
    unsigned n;           /* guarded by mu */
};

/* --- leases; the caller holds mu -------------------------------------------------------------- */

static struct lease *find_lease(const struct pfs_kept_states *ks, uint64_t id)
{
    struct lease *l = ks->leases;

    while (l && l->id != id)
        l = l->next;
    return l;
}

/* Find or create a lease, and extend it. NULL: id is 0, or there is no memory. */
static struct lease *renew_lease(struct pfs_kept_states *ks, uint64_t id)
{
    struct lease *l = find_lease(ks, id);

    if (!l && id && (l = malloc(sizeof(*l))) != NULL) {
        *l = (struct lease){.next = ks->leases, .id = id};
        ks->leases = l;
    }
    if (l)
        l->until_ns = pfs_mono_ns() + KEEP_NS;
    return l;
}

static void expire_leases(struct pfs_kept_states *ks, uint64_t now_ns)
{
    for (struct lease **at = &ks->leases, *l; (l = *at) != NULL;) {
        if (l->connections > 0 || l->until_ns > now_ns) {
            at = &l->next;
            continue;
        }
        *at = l->next;
        free(l);
    }
}

/* --- releasing states ------------------------------------------------------------------------- */

struct release {
    uint64_t now_ns;
    uint32_t branch; /* all states of this branch; 0: none */
    uint64_t lease;  /* the states of this lease that it hasn't wanted since `settled` */
    uint64_t settled;
};

static bool goes(const struct pfs_kept_states *ks, const struct kept *k, const struct release *r)
{
    if (k->branch == r->branch)
        return true;
    if (k->until_ns > r->now_ns)
        return false;
    return r->lease ? k->lease == r->lease && k->epoch < r->settled : !find_lease(ks, k->lease);
}

/* Remove states from the list, and return them. */
static struct kept *take(struct pfs_kept_states *ks, struct release r)
{
    struct kept *taken = NULL, **at;

    pthread_mutex_lock(&ks->mu);
    expire_leases(ks, r.now_ns);
    for (at = &ks->first; *at;) {
        struct kept *k = *at;

        if (!goes(ks, k, &r)) {
            at = &k->next;
            continue;
        }
        *at = k->next;
        k->next = taken;
        taken = k;
        ks->n--;
    }
    pthread_mutex_unlock(&ks->mu);
    return taken;
}

static void let_go(struct pfs_kept_states *ks, struct kept *k)
{
    while (k) {
        struct kept *next = k->next;

        pfs_volume_put(ks->volume, k->store);
        free(k);
        k = next;
    }
}

static void revoke_branch(void *ks, uint32_t branch)
{
    let_go(ks, take(ks, (struct release){.now_ns = pfs_mono_ns(), .branch = branch}));
}

int pfs_kept_states_create(struct pfs_volume *vol, struct pfs_kept_states **out)
{
    struct pfs_kept_states *ks = calloc(1, sizeof(*ks));

    if (!ks)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    ks->volume = vol;
    pthread_mutex_init(&ks->mu, NULL);
    pfs_volume_serves(vol, KEEP_NS, revoke_branch, ks);
    *out = ks;
    return 0;
}

void pfs_kept_states_expire(struct pfs_kept_states *ks)
{
    let_go(ks, take(ks, (struct release){.now_ns = pfs_mono_ns()}));
}

void pfs_kept_states_destroy(struct pfs_kept_states *ks)
{
    if (!ks)
        return;
    pfs_volume_serves(ks->volume, KEEP_NS, NULL, NULL);
    let_go(ks, take(ks, (struct release){.now_ns = UINT64_MAX}));
    pthread_mutex_destroy(&ks->mu);
    free(ks);
}

unsigned pfs_kept_states_count(struct pfs_kept_states *ks)
{
    unsigned n;

    pthread_mutex_lock(&ks->mu);
    n = ks->n;
    pthread_mutex_unlock(&ks->mu);
    return n;
}

void pfs_kept_states_connect(struct pfs_kept_states *ks, uint64_t *held, uint64_t lease)
{
    struct lease *l;

    if (*held == lease)
        return;
    pthread_mutex_lock(&ks->mu);
    if ((l = renew_lease(ks, *held)) != NULL)
        l->connections--;
    if ((l = renew_lease(ks, lease)) != NULL)
        l->connections++;
    *held = l ? lease : 0;
    pthread_mutex_unlock(&ks->mu);
}

/* --- keeping states --------------------------------------------------------------------------- */

/* If the state is kept for this lease already, extend that. The caller holds mu. */
static bool extend(struct pfs_kept_states *ks, const struct kept *wanted)
{
    struct kept *k = ks->first;

    while (k && (k->lease != wanted->lease || k->branch != wanted->branch || k->lsn != wanted->lsn))
        k = k->next;
    if (k) {
        k->epoch = pfs_max64(k->epoch, wanted->epoch);
        k->until_ns = pfs_max64(k->until_ns, wanted->until_ns);
    }
    return k != NULL;
}

/* Keep the state that wanted->store pins. Takes over the store, or puts it back. */
static int keep(struct pfs_kept_states *ks, const struct kept *wanted)
{
    struct kept *k = NULL;
    bool known;

    pthread_mutex_lock(&ks->mu);
    (void)renew_lease(ks, wanted->lease);
    known = extend(ks, wanted);
    if (!known && (k = malloc(sizeof(*k))) != NULL) {
        *k = *wanted;
        k->next = ks->first;
        ks->first = k;
        ks->n++;
    }
    pthread_mutex_unlock(&ks->mu);
    if (!k)
        pfs_volume_put(ks->volume, wanted->store);
    return known || k ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* What only the branch's own store knows; a kept state is a view of it. */
static void add_progress(struct pfs_kept_states *ks, uint32_t branch,
                         struct pfs_served_state *state)
{
    struct pfs_store *store = pfs_volume_peek(ks->volume, branch);
    struct pfs_store_stats stats;

    if (!store)
        return;
    pfs_store_stats(store, &stats);
    state->published = pfs_store_published_lsn(store);
    state->backlog = stats.merge_total_bytes ? (uint32_t)stats.runs : 0;
    pfs_volume_put(ks->volume, store);
}

int pfs_kept_states_ask(struct pfs_kept_states *ks, uint32_t branch, const struct pfs_call *call,
                        uint64_t traits, struct pfs_buf *answer)
{
    const bool all = call->count != PFS_STATE_HERE;
    /* A store that only moves on has its state in each list for as long as it needs it. */
    const bool moves_on = call->from.a && !all && call->lsn == PFS_LSN_MAX;
    const uint64_t until_ns = moves_on ? 0 : pfs_mono_ns() + KEEP_NS;
    struct pfs_served_state state = {.end = call->lsn, .traits = traits};
    struct pfs_store_stats stats;
    struct pfs_store *store;
    int err = call->lsn == PFS_LSN_MAX
                  ? pfs_volume_head(ks->volume, branch, all, &store, &state.end, &state.end_prev)
                  : pfs_volume_at(ks->volume, branch, call->lsn, &store);

    if (err)
        return err;
    pfs_store_stats(store, &stats);
    state.next_ino = stats.next_ino;
    err = keep(ks, &(struct kept){.lease = call->from.a,
                                  .epoch = call->from.b,
                                  .branch = branch,
                                  .lsn = state.end,
                                  .store = store,
                                  .until_ns = until_ns});
    if (!err)
        err = pfs_volume_horizon(ks->volume, branch, &state.horizon);
    add_progress(ks, branch, &state);
    return err ? err : pfs_served_state_add(answer, &state);
}

static int keep_listed(struct pfs_kept_states *ks, const struct pfs_rights *rights, struct kept *k)
{
    const uint8_t *uuid = pfs_volume_dir_info(pfs_volume_get_dir(ks->volume))->uuid;
    int err = pfs_rights_check(rights, PFS_MAY_READ, uuid, k->branch);
    bool known;

    if (err || k->lsn == PFS_LSN_MAX)
        return err;
    pthread_mutex_lock(&ks->mu);
    known = extend(ks, k);
    pthread_mutex_unlock(&ks->mu);
    if (known)
        return 0;
    err = pfs_volume_at(ks->volume, k->branch, k->lsn, &k->store);
    return err ? err : keep(ks, k);
}

/* Record the list's epoch and the mount's name, and answer with the epoch that was known. */
static int begin_list(struct pfs_kept_states *ks, const struct pfs_call *call,
                      struct pfs_buf *answer)
{
    struct pfs_version known = {0};
    struct lease *l;

    if (call->from.a == 0 || call->text_len < PFS_KEEP_NAME ||
        (call->text_len - PFS_KEEP_NAME) % PFS_KEEP_ENTRY != 0)
        return pfs_fail(PFS_EINVAL, "a list of states is malformed");
    pthread_mutex_lock(&ks->mu);
    l = renew_lease(ks, call->from.a);
    if (l) {
        known.lsn = l->epoch;
        l->epoch = pfs_max64(l->epoch, call->from.b);
        memcpy(l->name, call->text, sizeof(l->name) - 1);
    }
    pthread_mutex_unlock(&ks->mu);
    return !l || pfs_answer_begin(answer) || pfs_answer_add(answer, &known)
               ? pfs_fail(PFS_ENOMEM, "out of memory")
               : 0;
}

static int add_error(struct pfs_buf *answer, const struct kept *k)
{
    const char *why = pfs_err_message();
    const struct pfs_version v = {.key.a = k->branch,
                                  .lsn = k->lsn,
                                  .kind = PFS_KIND_VALUE,
                                  .len = (uint32_t)strlen(why),
                                  .data = why};

    return pfs_answer_add(answer, &v);
}

/* New states are pinned before old ones are released, so the horizon can't slip in between. */
int pfs_kept_states_list(struct pfs_kept_states *ks, const struct pfs_rights *rights,
                         const struct pfs_call *call, struct pfs_buf *answer)
{
    const unsigned char *list = (const unsigned char *)call->text;
    int err = begin_list(ks, call, answer);

    for (size_t at = PFS_KEEP_NAME; at < call->text_len && !err; at += PFS_KEEP_ENTRY) {
        struct kept k = {.lease = call->from.a,
                         .epoch = call->from.b,
                         .branch = pfs_get32(list + at),
                         .lsn = pfs_get64(list + at + 4)};

        if (keep_listed(ks, rights, &k) == PFS_ERANGE)
            err = add_error(answer, &k);
    }
    if (!err)
        let_go(ks, take(ks, (struct release){.now_ns = pfs_mono_ns(),
                                             .lease = call->from.a,
                                             .settled = call->to.b}));
    return err;
}

/* --- status ----------------------------------------------------------------------------------- */

/* The oldest state of a branch that a mount has. */
struct holder {
    uint64_t lease;
    uint32_t branch;
    pfs_lsn lsn;
    bool connected;
    char name[PFS_KEEP_NAME];
};

/* The caller holds mu. */
static size_t find_holders(const struct pfs_kept_states *ks, struct holder **all)
{
    size_t n = 0;

    for (const struct kept *k = ks->first; k; k = k->next) {
        const struct lease *l = find_lease(ks, k->lease);
        size_t i = 0;

        while (i < n && ((*all)[i].lease != k->lease || (*all)[i].branch != k->branch))
            i++;
        if (i == n && pfs_array_grow(all, n, 1, sizeof(**all)))
            break;
        if (i == n)
            (*all)[n++] = (struct holder){k->lease, k->branch, k->lsn, l && l->connections, ""};
        (*all)[i].lsn = pfs_min64((*all)[i].lsn, k->lsn);
        if (l)
            memcpy((*all)[i].name, l->name, sizeof(l->name));
    }
    return n;
}

static json_t *holder_json(struct pfs_volume *vol, const struct pfs_catalog *c,
                           const struct holder *h)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, h->branch);
    struct pfs_store *store = pfs_volume_peek(vol, h->branch);
    const bool holds_back =
        store && pfs_store_horizon(store) == h->lsn && h->lsn < pfs_store_head(store);

    if (store)
        pfs_volume_put(vol, store);
    return json_pack("{s:o, s:b, s:s, s:s, s:b}", "mount", pfs_json_text(h->name), "connected",
                     h->connected, "branch", ref ? ref->name : "", "lsn", pfs_lsn_print(h->lsn).s,
                     "holds_back", holds_back);
}

json_t *pfs_kept_states_holders(struct pfs_kept_states *ks)
{
    const struct pfs_catalog *c = pfs_volume_catalog(ks->volume);
    json_t *list = json_array();
    struct holder *all = NULL;
    size_t n;

    pthread_mutex_lock(&ks->mu);
    n = find_holders(ks, &all);
    pthread_mutex_unlock(&ks->mu);
    for (size_t i = 0; i < n; i++)
        json_array_append_new(list, holder_json(ks->volume, c, &all[i]));
    pfs_volume_catalog_put(ks->volume, c);
    free(all);
    return list;
}
