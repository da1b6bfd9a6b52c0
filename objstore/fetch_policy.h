/* Decides what to fetch from a store before anybody has asked for it. No I/O and no locks; threads
 * may race, which only blurs an estimate.
 *
 * A request costs as much time as some megabytes of transfer. So this is the problem of renting or
 * buying: once the misses in a *region* of an object have cost as much time as fetching the whole
 * region would, the region is fetched. That never costs more than twice the best choice.
 *
 *   latency   rate       a miss    a region   is fetched at miss
 *   30 ms     100 MB/s   30 ms     72 ms      3
 *   30 ms     300 MB/s   30 ms     44 ms      2
 *   1 ms      100 MB/s   1 ms      43 ms      43
 *
 * Buying pays only if the region stays in the cache, so such *guesses* draw on a credit.
 *
 * Invariant: guessed bytes <= 3/4 of the cache + bytes that readers have read + the guesses that
 * are under way. So an empty cache fills at the speed of the network, while one that is too small
 * for its readers isn't flooded again and again. */
#ifndef PFS_OBJSTORE_FETCH_POLICY_H
#define PFS_OBJSTORE_FETCH_POLICY_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define PFS_FETCH_REGION_BYTES (UINT64_C(4) << 20)
#define PFS_FETCH_REGIONS      65536 /* whose misses are remembered: 256 GiB of objects */

/* What a store's requests cost, estimated from its answers. Initialize with zeros. */
struct pfs_fetch_cost {
    _Atomic uint64_t latency_ns; /* of a small request; 0: not known yet */
    _Atomic uint64_t ns_per_mib; /* for how long a MiB occupies the network; 0: not known yet */
};

/* Record a successful request: a small one, or a guess that has shared the network with `others`.
 * Other large requests don't count, because their threads may have a low priority. */
void pfs_fetch_cost_note_miss(struct pfs_fetch_cost *cost, uint64_t took_ns);
void pfs_fetch_cost_note_guess(struct pfs_fetch_cost *cost, uint64_t len_bytes, uint64_t took_ns,
                               unsigned others);
/* The expected duration of a request beside `others`. */
uint64_t pfs_fetch_cost_ns(const struct pfs_fetch_cost *cost, uint64_t len_bytes, unsigned others);

/* The guesses of all stores that share one cache. */
struct pfs_fetch_account {
    int64_t credit_max_bytes;
    _Atomic int64_t credit_bytes;
    /* By the hash of a region: another part of that hash, and in the low byte its misses. */
    _Atomic uint32_t misses[PFS_FETCH_REGIONS];
};

/* `account` must be all zeros. */
void pfs_fetch_account_init(struct pfs_fetch_account *account, uint64_t cache_bytes);
/* Record a miss in the region with this hash. Returns whether to fetch the region now. */
bool pfs_fetch_account_miss(struct pfs_fetch_account *account, const struct pfs_fetch_cost *cost,
                            uint64_t region_hash);
/* Add bytes that were read to the credit, or subtract bytes that were guessed. */
void pfs_fetch_account_earn(struct pfs_fetch_account *account, uint64_t len_bytes);
void pfs_fetch_account_spend(struct pfs_fetch_account *account, uint64_t len_bytes);
/* Give the credit up, because the cache can't store what is fetched. */
void pfs_fetch_account_forfeit(struct pfs_fetch_account *account);
bool pfs_fetch_account_may_guess(const struct pfs_fetch_account *account);

#endif
