/* Limits requests per key, which is an API token or a client's address. Each key has a token bucket
 * that is refilled at a steady rate, and a limit on concurrent calls. The table has a fixed size;
 * if it is full, the fullest bucket that isn't in use is forgotten. Threads: any. */
#ifndef PFS_APPS_GATEWAY_HTTP_LIMITS_H
#define PFS_APPS_GATEWAY_HTTP_LIMITS_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#define PFS_LIMITS_BUCKETS 1024
#define PFS_LIMITS_KEY_LEN 16

struct pfs_limits_rule {
    unsigned per_s, burst;
    /* Concurrent calls, per key and in total; less than PFS_LIMITS_BUCKETS. */
    unsigned calls_max, all_calls_max;
};

struct pfs_limits {
    struct pfs_limits_rule rule;
    pthread_mutex_t mu; /* a leaf lock; guards the fields below */
    unsigned calls;
    struct pfs_limits_bucket {
        char key[PFS_LIMITS_KEY_LEN];
        uint64_t full_ns; /* when it is full again */
        uint64_t told_ns; /* when a refusal was last reported */
        unsigned calls;
    } buckets[PFS_LIMITS_BUCKETS];
};

/* Create and destroy a table. */
void pfs_limits_init(struct pfs_limits *l, struct pfs_limits_rule rule);
void pfs_limits_release(struct pfs_limits *l);

/* Count a call, and return whether it may proceed; if so, pfs_limits_end() must follow. Otherwise
 * *is_news says whether to log the refusal, which is true once a minute. */
bool pfs_limits_begin(struct pfs_limits *l, const char key[PFS_LIMITS_KEY_LEN], uint64_t now_ns,
                      bool *is_news);
void pfs_limits_end(struct pfs_limits *l, const char key[PFS_LIMITS_KEY_LEN]);

#endif
