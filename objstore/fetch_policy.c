#include "objstore/fetch_policy.h"

#include "base/bytes.h"

#define MIB             (UINT64_C(1) << 20)
#define ASSUMED_NS_MIB  UINT64_C(10485760) /* 100 MB/s, as one connection to S3 has */
#define COUNT_MASK      UINT32_C(0xff)
#define BETTER_FRACTION 2
#define WORSE_FRACTION  16

/* --- the cost of requests --------------------------------------------------------------------- */

/* Queues and busy CPUs only ever add time, so a fast answer says more than a slow one. One request
 * that hung counts for no more than twice the usual time. */
static uint64_t blend(uint64_t old, uint64_t sample)
{
    if (sample < old)
        return old - (old - sample) / BETTER_FRACTION;
    return old + pfs_min64(sample - old, old) / WORSE_FRACTION;
}

static uint64_t ns_per_mib(const struct pfs_fetch_cost *cost)
{
    const uint64_t measured = cost->ns_per_mib;

    return measured ? measured : ASSUMED_NS_MIB;
}

void pfs_fetch_cost_note_miss(struct pfs_fetch_cost *cost, uint64_t took_ns)
{
    const uint64_t old = cost->latency_ns;

    cost->latency_ns = old ? blend(old, took_ns) : took_ns;
}

/* The estimate begins at the assumed rate, not at the first sample. A low estimate corrects itself,
 * since it leads to more guesses, but a high one would prevent the samples that could lower it. */
void pfs_fetch_cost_note_guess(struct pfs_fetch_cost *cost, uint64_t len_bytes, uint64_t took_ns,
                               unsigned others)
{
    const uint64_t latency_ns = cost->latency_ns;

    if (len_bytes >= MIB && latency_ns > 0 && took_ns > latency_ns)
        cost->ns_per_mib = blend(ns_per_mib(cost),
                                 (took_ns - latency_ns) / (others + 1) * 1024 / (len_bytes / 1024));
}

uint64_t pfs_fetch_cost_ns(const struct pfs_fetch_cost *cost, uint64_t len_bytes, unsigned others)
{
    return cost->latency_ns + ns_per_mib(cost) * (others + 1) * (len_bytes / 1024) / 1024;
}

/* --- guesses ---------------------------------------------------------------------------------- */

/* The cache's sets fill unevenly, so it begins to evict before it is full. */
void pfs_fetch_account_init(struct pfs_fetch_account *account, uint64_t cache_bytes)
{
    account->credit_max_bytes = (int64_t)(cache_bytes / 4 * 3);
    account->credit_bytes = account->credit_max_bytes;
}

bool pfs_fetch_account_miss(struct pfs_fetch_account *account, const struct pfs_fetch_cost *cost,
                            uint64_t region_hash)
{
    _Atomic uint32_t *slot = &account->misses[region_hash % PFS_FETCH_REGIONS];
    const uint32_t tag = (uint32_t)(region_hash >> 32) & ~COUNT_MASK, old = *slot;
    const uint32_t before = (old & ~COUNT_MASK) == tag ? old & COUNT_MASK : 0;
    const uint32_t misses = (uint32_t)pfs_min64(before + 1, COUNT_MASK);
    const bool buys =
        pfs_fetch_account_may_guess(account) &&
        misses * cost->latency_ns >= pfs_fetch_cost_ns(cost, PFS_FETCH_REGION_BYTES, 0);

    *slot = tag | (buys ? 0 : misses);
    return buys;
}

void pfs_fetch_account_earn(struct pfs_fetch_account *account, uint64_t len_bytes)
{
    const int64_t lacks = account->credit_max_bytes - account->credit_bytes;

    if (lacks > 0)
        account->credit_bytes += (int64_t)pfs_min64(len_bytes, (uint64_t)lacks);
}

void pfs_fetch_account_spend(struct pfs_fetch_account *account, uint64_t len_bytes)
{
    account->credit_bytes -= (int64_t)len_bytes;
}

void pfs_fetch_account_forfeit(struct pfs_fetch_account *account)
{
    if (account->credit_bytes > 0)
        account->credit_bytes = 0;
}

bool pfs_fetch_account_may_guess(const struct pfs_fetch_account *account)
{
    return account->credit_bytes >= (int64_t)PFS_FETCH_REGION_BYTES;
}
