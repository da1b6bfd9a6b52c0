#include "apps/gateway/http_limits.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"

#define TELL_NS (60 * PFS_NS_PER_S)

void pfs_limits_init(struct pfs_limits *l, struct pfs_limits_rule rule)
{
    assert(rule.per_s > 0 && rule.all_calls_max < PFS_LIMITS_BUCKETS);
    memset(l, 0, sizeof(*l));
    l->rule = rule;
    pthread_mutex_init(&l->mu, NULL);
}

void pfs_limits_release(struct pfs_limits *l)
{
    pthread_mutex_destroy(&l->mu);
}

static struct pfs_limits_bucket *bucket_of(struct pfs_limits *l, const char *key)
{
    struct pfs_limits_bucket *spare = NULL;

    for (struct pfs_limits_bucket *b = l->buckets; b < l->buckets + PFS_LIMITS_BUCKETS; b++) {
        if (memcmp(b->key, key, sizeof(b->key)) == 0)
            return b;
        if (b->calls == 0 && (!spare || b->full_ns < spare->full_ns))
            spare = b;
    }
    assert(spare);
    *spare = (struct pfs_limits_bucket){0};
    memcpy(spare->key, key, sizeof(spare->key));
    return spare;
}

bool pfs_limits_begin(struct pfs_limits *l, const char key[PFS_LIMITS_KEY_LEN], uint64_t now_ns,
                      bool *is_news)
{
    const uint64_t cost_ns = PFS_NS_PER_S / l->rule.per_s;
    struct pfs_limits_bucket *b;
    uint64_t full_ns;
    bool admits;

    pthread_mutex_lock(&l->mu);
    b = bucket_of(l, key);
    full_ns = pfs_max64(b->full_ns, now_ns) + cost_ns;
    admits = full_ns - now_ns <= cost_ns * l->rule.burst && b->calls < l->rule.calls_max &&
             l->calls < l->rule.all_calls_max;
    *is_news = !admits && (b->told_ns == 0 || now_ns >= b->told_ns + TELL_NS);
    if (*is_news)
        b->told_ns = now_ns;
    if (admits) {
        b->full_ns = full_ns;
        b->calls++;
        l->calls++;
    }
    pthread_mutex_unlock(&l->mu);
    return admits;
}

void pfs_limits_end(struct pfs_limits *l, const char key[PFS_LIMITS_KEY_LEN])
{
    struct pfs_limits_bucket *b;

    pthread_mutex_lock(&l->mu);
    b = bucket_of(l, key);
    assert(b->calls > 0);
    b->calls--;
    l->calls--;
    pthread_mutex_unlock(&l->mu);
}
