/* A safekeeper's metrics for Prometheus. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/metrics.h"
#include "base/priority.h"
#include "consensus/safekeeper/safekeeper_impl.h"

#define PREFIX     "pagefs_safekeeper_"
#define SERIES_MAX 1000 /* at most so many branches, and volumes, have their own series */

static struct pfs_metric head(FILE *f, const char *name, enum pfs_metric_kind kind,
                              const char *help)
{
    const struct pfs_metric m = {.name = name, .kind = kind, .help = help};

    pfs_metric_head(f, PREFIX, &m);
    return m;
}

static void one(FILE *f, const char *name, enum pfs_metric_kind kind, const char *help,
                uint64_t value)
{
    const struct pfs_metric m = head(f, name, kind, help);

    pfs_metric_sample(f, PREFIX, &m, value, NULL);
}

static void sync_histogram(FILE *f, const struct sk_counts *counts)
{
    static const char *const limits[8] = {"0.00025", "0.0005", "0.001", "0.002",
                                          "0.004",   "0.016",  "0.064", "+Inf"};
    uint64_t sum = 0;

    (void)head(f, "sync_seconds", PFS_HISTOGRAM, "Time the disk took to make journal durable.");
    for (int i = 0; i < 8; i++) {
        sum += counts->sync_buckets[i];
        fprintf(f, PREFIX "sync_seconds_bucket{le=\"%s\"} %" PRIu64 "\n", limits[i], sum);
    }
    fprintf(f, PREFIX "sync_seconds_sum %.6f\n", (double)counts->sync_ns / 1e9);
    fprintf(f, PREFIX "sync_seconds_count %" PRIu64 "\n", counts->syncs);
}

struct series {
    FILE *f;
    struct pfs_metric metric;
    uint64_t (*value)(const struct pfs_acceptor *);
    unsigned n;
};

static void put_branch(void *ctx, struct sk_branch *b)
{
    struct series *s = ctx;

    if (b->hosted && s->n++ < SERIES_MAX)
        pfs_metric_sample(s->f, PREFIX, &s->metric, s->value(pfs_disk_acceptor_core(b->hosted)),
                          "volume=\"%s\",branch=\"%u\"", b->volume->text, b->whose.branch);
}

static void by_branch(FILE *f, struct pfs_safekeeper *sk, const char *name, const char *help,
                      uint64_t (*value)(const struct pfs_acceptor *))
{
    struct series series = {f, head(f, name, PFS_GAUGE, help), value, 0};

    sk_table_each(sk, put_branch, &series);
}

static uint64_t commit_of(const struct pfs_acceptor *a)
{
    return a->state.commit;
}

static uint64_t flush_of(const struct pfs_acceptor *a)
{
    return a->flush;
}

static uint64_t term_of(const struct pfs_acceptor *a)
{
    return a->state.term;
}

static void count_damaged(void *ctx, struct sk_branch *b)
{
    *(uint64_t *)ctx += b->err != 0;
}

/* --- the whole page --------------------------------------------------------------------------- */

static void messages(FILE *f, const struct sk_counts *counts)
{
    static const char *const drops[SK_DROPS] = {
        [SK_DROP_ROLE] = "not allowed",
        [SK_DROP_UNKNOWN] = "unknown branch",
        [SK_DROP_SERVICE] = "out of service",
        [SK_DROP_LIMIT] = "too many branches",
        [SK_DROP_QUOTA] = "quota",
        [SK_DROP_DISK] = "disk full",
    };
    struct pfs_metric m;

    m = head(f, "messages_total", PFS_COUNTER, "Messages received, by type.");
    for (unsigned i = 1; i < PFS_MSG_LIMIT; i++)
        pfs_metric_sample(f, PREFIX, &m, counts->messages[i], "type=\"%s\"", pfs_message_name(i));
    m = head(f, "refusals_total", PFS_COUNTER, "Messages refused, by reason.");
    for (unsigned i = 1; i < PFS_REFUSED_LIMIT; i++)
        pfs_metric_sample(f, PREFIX, &m, counts->refused[i], "reason=\"%s\"", pfs_refusal_text(i));
    m = head(f, "dropped_total", PFS_COUNTER, "Messages received but dropped, by reason.");
    for (int i = 0; i < SK_DROPS; i++)
        pfs_metric_sample(f, PREFIX, &m, counts->dropped[i], "reason=\"%s\"", drops[i]);
}

static void volumes(FILE *f, const struct pfs_safekeeper *sk)
{
    const struct sk_volume *v = sk->volumes;
    struct pfs_metric m;

    m = head(f, "volume_bytes", PFS_GAUGE, "Journal of each volume on this disk, in bytes.");
    for (unsigned i = 0; v && i < SERIES_MAX; i++, v = v->next)
        pfs_metric_sample(f, PREFIX, &m, v->bytes, "volume=\"%s\"", v->text);
    v = sk->volumes;
    m = head(f, "volume_over_quota", PFS_GAUGE,
             "1 while appends are refused because the quota is used up.");
    for (unsigned i = 0; v && i < SERIES_MAX; i++, v = v->next)
        pfs_metric_sample(f, PREFIX, &m, v->over, "volume=\"%s\"", v->text);
}

static void traffic(FILE *f, const struct pfs_safekeeper *sk)
{
    uint64_t in = sk->counts.bytes_in + sk->peers.in_bytes, more_in;
    uint64_t out = sk->counts.bytes_out + sk->peers.out_bytes, more_out;
    unsigned n = sk->n_clients;

    for (const struct sk_client *client = sk->clients; client; client = client->next) {
        pfs_conn_counted(client->conn, &more_in, &more_out);
        in += more_in;
        out += more_out;
    }
    for (const struct pfs_link *link = sk->peers.first; link; link = link->next) {
        if (!link->conn)
            continue;
        pfs_conn_counted(link->conn, &more_in, &more_out);
        in += more_in;
        out += more_out;
        n++;
    }
    one(f, "connections", PFS_GAUGE, "Open connections.", n);
    one(f, "channels", PFS_GAUGE, "Open channels within connections that volumes share.",
        sk->n_channels);
    one(f, "accepted_total", PFS_COUNTER, "Connections accepted.", sk->counts.accepted);
    one(f, "refused_connections_total", PFS_COUNTER,
        "Connections that ended before they were accepted as valid: garbage, no certificate.",
        sk->counts.ended_badly);
    one(f, "received_bytes_total", PFS_COUNTER, "Bytes received.", in);
    one(f, "sent_bytes_total", PFS_COUNTER, "Bytes sent.", out);
}

static void disk(FILE *f, struct pfs_safekeeper *sk)
{
    uint64_t damaged = 0;

    sk_table_each(sk, count_damaged, &damaged);
    one(f, "priority_raised_total", PFS_COUNTER,
        "Periods of 50 ms with raised priority, for busy CPUs.", pfs_priority_stats().raised);
    one(f, "branches", PFS_GAUGE, "Branches on this safekeeper.", sk->n_branches);
    one(f, "branches_open", PFS_GAUGE, "Branches that are in use.", sk->n_open);
    one(f, "branches_out_of_service", PFS_GAUGE, "Branches that can't be opened.", damaged);
    one(f, "branches_followed", PFS_GAUGE,
        "Branches whose journal is sent to followers, counted once for each follower.",
        sk->n_feeds);
    one(f, "followed_bytes_total", PFS_COUNTER, "Bytes of journal sent to followers.",
        sk->counts.followed_bytes);
    one(f, "appends_total", PFS_COUNTER, "Pieces of journal received.", sk->counts.appends);
    one(f, "append_bytes_total", PFS_COUNTER, "Bytes of journal received.",
        sk->counts.append_bytes);
    one(f, "sync_errors_total", PFS_COUNTER, "Syncs that failed.", sk->counts.sync_errors);
    one(f, "quota_bytes", PFS_GAUGE, "The quota of each volume; 0: none.", sk->config.quota_bytes);
    one(f, "disk_free_bytes", PFS_GAUGE, "Bytes free on the disk.", sk->disk_free);
    one(f, "disk_total_bytes", PFS_GAUGE, "Size of the disk.", sk->disk_total);
    one(f, "disk_full", PFS_GAUGE, "1 while appends are refused because the disk is full.",
        sk->disk_full);
}

char *sk_metrics_make(struct pfs_safekeeper *sk)
{
    char *text = NULL;
    size_t len;
    FILE *f = open_memstream(&text, &len);

    if (!f)
        return NULL;
    traffic(f, sk);
    disk(f, sk);
    sync_histogram(f, &sk->counts);
    messages(f, &sk->counts);
    volumes(f, sk);
    by_branch(f, sk, "commit_lsn", "LSN below which all journal is on a quorum.", commit_of);
    by_branch(f, sk, "flush_lsn", "LSN below which all journal is on this disk.", flush_of);
    by_branch(f, sk, "term", "Term of the current writer.", term_of);
    if (fclose(f) != 0) {
        free(text);
        return NULL;
    }
    return text;
}
