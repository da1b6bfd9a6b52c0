#include "fs/volume/space/space_ledger.h"

#include "base/array.h"
#include "base/bytes.h"

#define MIB   (UINT64_C(1) << 20)
#define COST  2         /* a byte takes space in the journal, and again in a layer */
#define SLACK (2 * MIB) /* segments get their space in steps */
/* With less free space, applying the next piece of a backlog may fail. */
#define APPLY_MIN (8 * MIB)

/* Writers are granted space in advance, so that they can continue while the owner is unavailable. A
 * writer that dies keeps its grant, so all advance grants together are limited to 1/ADVANCE_PART of
 * the free space. */
#define ADVANCE_PART 16
#define ADVANCE_MAX  (1536 * MIB)      /* three quarters of it fill all memtables of a writer */
#define PROMISE_MAX  (2 * ADVANCE_MAX) /* no writer can be further ahead */
/* When that part is gone, a writer gets what it is about to write, but leaves most to others. */
#define WANTS_PART 8
#define WANTS_MAX  (64 * MIB)
#define LEAST_PART 1024
#define LEAST_MAX  MIB

static uint64_t less(uint64_t a, uint64_t b)
{
    return a - pfs_min64(a, b);
}

int pfs_space_ledger_get(struct pfs_space_ledger *l, uint32_t branch, pfs_lsn lsn,
                         struct pfs_promise **out)
{
    size_t i = 0;

    while (i < l->n && l->at[i].branch != branch)
        i++;
    if (i == l->n) {
        if (pfs_array_grow(&l->at, l->n, 1, sizeof(*l->at)))
            return PFS_ENOMEM;
        l->at[l->n++] = (struct pfs_promise){.branch = branch, .applied = lsn, .until = lsn};
    }
    *out = &l->at[i];
    return 0;
}

void pfs_space_ledger_tidy(struct pfs_space_ledger *l)
{
    for (size_t i = l->n; i-- > 0;)
        if (l->at[i].until <= l->at[i].applied)
            l->at[i] = l->at[--l->n];
}

struct pfs_promise *pfs_space_ledger_lagging(const struct pfs_space_ledger *l, uint32_t branch)
{
    for (size_t i = 0; i < l->n; i++)
        if (l->at[i].branch != branch && l->at[i].applied < l->at[i].committed)
            return &l->at[i];
    return NULL;
}

/* Bytes of journal that may still come for the branches other than this one. */
static uint64_t promised_here(const struct pfs_space_ledger *l, uint32_t branch)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < l->n; i++)
        if (l->at[i].branch != branch)
            sum += pfs_min64(less(l->at[i].until, l->at[i].applied), PROMISE_MAX);
    return sum;
}

static uint64_t promised_to_others(const struct pfs_space_ledger *l, uint32_t branch)
{
    return promised_here(l, branch) + l->elsewhere.bytes;
}

struct pfs_disk_balance pfs_space_ledger_balance(const struct pfs_space_ledger *l)
{
    return (struct pfs_disk_balance){.bytes = promised_here(l, 0), .holders = l->n};
}

uint64_t pfs_space_ledger_left(const struct pfs_space_ledger *l, uint32_t branch,
                               uint64_t available_bytes)
{
    return less(available_bytes, COST * promised_to_others(l, branch));
}

/* How much a writer gets in advance: half of what others have left, but only an equal part, so that
 * those that came first give some back when they next ask. */
static uint64_t advance_of(const struct pfs_space_ledger *l, uint64_t others,
                           uint64_t available_bytes)
{
    const uint64_t all = available_bytes / ADVANCE_PART, writers = l->n + l->elsewhere.holders;

    return pfs_min64(less(all, others) / 2, all / writers / 2); /* up to twice that stays */
}

/* How much journal a writer should have before it, if `left` bytes of it fit. */
static uint64_t share_of(const struct pfs_space_request *request, uint64_t advance, uint64_t left)
{
    uint64_t bytes = pfs_min64(advance, ADVANCE_MAX);

    bytes = pfs_max64(bytes, pfs_min64(left / LEAST_PART, LEAST_MAX));
    bytes =
        pfs_max64(bytes, pfs_min64(left / WANTS_PART, pfs_min64(request->wants_bytes, WANTS_MAX)));
    return pfs_min64(pfs_max64(bytes, request->needs_bytes), left);
}

void pfs_space_ledger_offer(const struct pfs_space_ledger *l, const struct pfs_promise *p,
                            const struct pfs_space_request *request, uint64_t available_bytes,
                            struct pfs_space *out)
{
    const uint64_t others = promised_to_others(l, p->branch);
    const uint64_t fits = less(less(available_bytes, SLACK) / COST, others);
    const uint64_t backlog = less(request->head, p->applied), left = less(fits, backlog);
    const uint64_t share = share_of(request, advance_of(l, others, available_bytes), left);
    const uint64_t has = less(request->holds, request->head);
    /* Raising a grant takes a sync, so one that is about right stays. */
    const bool stays = has >= pfs_max64(request->needs_bytes, share - share / 4) &&
                       has <= pfs_min64(2 * share, left);

    out->until = request->head + (request->leaves ? 0 : stays ? has : share);
    /* Once it is applied and flushed, a backlog takes half of what was counted for it, or less. */
    out->full =
        request->needs_bytes > left &&
        (available_bytes < APPLY_MIN || (backlog == 0 && !pfs_space_ledger_lagging(l, p->branch)));
}

void pfs_space_ledger_note(struct pfs_promise *p, const struct pfs_space_request *request,
                           pfs_lsn until)
{
    until = pfs_max64(until, pfs_max64(request->head, request->holds));
    /* A request that was overtaken, or is repeated, says nothing about what is held now. */
    if (request->since < p->since || (request->since == p->since && request->number <= p->number)) {
        p->until = pfs_max64(p->until, until);
        return;
    }
    p->since = request->since;
    p->number = request->number;
    p->committed = request->committed;
    p->until = until;
}
