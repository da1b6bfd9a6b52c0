/* Exponential backoff for retries, and random numbers for jitter and for unique ids. */
#ifndef PFS_BASE_BACKOFF_H
#define PFS_BASE_BACKOFF_H

#include <stdint.h>
#include <sys/random.h>

/* Return `first`, doubled for each earlier retry, but at most `max`. `first` and `max` have the
 * same unit. */
static inline uint64_t pfs_backoff(unsigned retries, uint64_t first, uint64_t max)
{
    return retries < 64 && first <= max >> retries ? first << retries : max;
}

/* A random number below `limit`, which must not be 0. Not for secrets. Makes a system call. */
static inline uint64_t pfs_random_below(uint64_t limit)
{
    uint64_t value = 0;

    (void)!getrandom(&value, sizeof(value), 0);
    return value % limit;
}

/* A random number that isn't 0, to tell this process or one of its objects from others. */
static inline uint64_t pfs_random_id(void)
{
    uint64_t id = 0;

    while (id == 0)
        (void)!getrandom(&id, sizeof(id), 0);
    return id;
}

#endif
