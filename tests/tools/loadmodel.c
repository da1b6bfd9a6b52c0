/* Computes how a load goes on at sizes that no test can have. The policy is the product's own
 * (fs/store/merge/compact.h): which runs are merged, which may keep their layers, and how long
 * writers are delayed. Only the bytes are simulated.
 *
 *     loadmodel GIB WRITERS WRITE_MIB_S MERGE_MIB_S KEPT_PERCENT
 *
 * GIB of journal are written in commits of 128 KiB, at WRITE_MIB_S unless writers are delayed. A
 * merge rewrites MERGE_MIB_S on cores of its own, and can keep KEPT_PERCENT of its input. It prints
 * lines "NAME VALUE". */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/merge/compact.h"

#define MIB          (UINT64_C(1) << 20)
#define FLUSH_BYTES  (256 * MIB)
#define LAYER_BYTES  (128 * MIB)
#define COMMIT_BYTES (UINT64_C(128) << 10)
#define FLUSH_LAYERS 7 /* of COPYs: two of the table, one of WAL, and the rest around them */
#define RUNS_MAX     256
#define JOBS_MAX     16

struct run {
    uint64_t bytes, layers;
};

/* A merge of `count` runs, above `below` older ones. */
struct job {
    unsigned below, count;
    struct run result;
    double bytes_left;
};

struct model {
    double merge_rate, kept_part;
    struct run runs[RUNS_MAX]; /* oldest first */
    unsigned n_runs, n_jobs;
    struct job jobs[JOBS_MAX]; /* only the last one works; the others pause for it */
    double rewritten;
};

static uint64_t count_layers(const struct model *m)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < m->n_runs; i++)
        n += m->runs[i].layers;
    return n;
}

static void add_input(const struct model *m, struct job *j, const struct run *run)
{
    const bool keeps = m->kept_part > 0 && pfs_compact_may_keep(run->bytes, (unsigned)run->layers,
                                                                LAYER_BYTES, count_layers(m));

    j->result.bytes += run->bytes;
    j->result.layers += keeps ? run->layers : run->bytes / LAYER_BYTES;
    j->bytes_left += (double)run->bytes * (keeps ? 1 - m->kept_part : 1);
}

/* Begin a merge if one is due. It is nested in the current one, as in store_compact.c. */
static void begin_merge(struct model *m)
{
    const struct job *outer = m->n_jobs ? &m->jobs[m->n_jobs - 1] : NULL;
    const unsigned n = m->n_runs - (outer ? outer->below + outer->count : 0);
    uint64_t bytes[RUNS_MAX];
    unsigned first, count;
    struct job *j = &m->jobs[m->n_jobs];

    for (unsigned i = 0; i < n; i++)
        bytes[i] = m->runs[m->n_runs - 1 - i].bytes;
    if (m->n_jobs == JOBS_MAX ||
        !pfs_compact_pick(bytes, n, outer ? outer->result.bytes / PFS_COMPACT_RATIO : UINT64_MAX,
                          &first, &count))
        return;
    *j = (struct job){.below = m->n_runs - first - count, .count = count};
    for (unsigned i = 0; i < count; i++)
        add_input(m, j, &m->runs[j->below + i]);
    m->rewritten += j->bytes_left;
    m->n_jobs++;
}

static void merge_for(struct model *m, double seconds)
{
    double budget = seconds * m->merge_rate;

    for (begin_merge(m); m->n_jobs > 0; begin_merge(m)) {
        struct job *j = &m->jobs[m->n_jobs - 1];
        struct run *at = &m->runs[j->below];

        if (j->bytes_left > budget) {
            j->bytes_left -= budget;
            return;
        }
        budget -= j->bytes_left;
        *at = j->result;
        memmove(at + 1, at + j->count, (m->n_runs - j->below - j->count) * sizeof(*at));
        m->n_runs -= j->count - 1;
        m->n_jobs--;
    }
}

/* How long the writers take to fill a memtable. */
static double flush_seconds(const struct model *m, unsigned writers, double write_rate)
{
    const uint64_t delay_ns = pfs_compact_delay_ns(m->n_runs, COMMIT_BYTES, writers);

    return (double)FLUSH_BYTES / write_rate +
           (double)delay_ns / 1e9 * ((double)FLUSH_BYTES / (double)COMMIT_BYTES) / writers;
}

static int simulate(struct model *m, uint64_t flushes_per_tenth, unsigned writers, double rate)
{
    const double tenth_mib = (double)(flushes_per_tenth * FLUSH_BYTES) / (double)MIB;
    double seconds[10] = {0}, total = 0, longest = 0;
    unsigned most_runs = 0;

    for (unsigned tenth = 0; tenth < 10; tenth++) {
        for (uint64_t i = 0; i < flushes_per_tenth; i++) {
            const double took = flush_seconds(m, writers, rate);

            if (m->n_runs == RUNS_MAX) {
                fputs("loadmodel: the writers have outrun the merges\n", stderr);
                return 1;
            }
            merge_for(m, took);
            m->runs[m->n_runs++] = (struct run){FLUSH_BYTES, m->kept_part > 0 ? FLUSH_LAYERS : 1};
            most_runs = m->n_runs > most_runs ? m->n_runs : most_runs;
            seconds[tenth] += took;
        }
        total += seconds[tenth];
        longest = seconds[tenth] > longest ? seconds[tenth] : longest;
    }
    printf("rate %.1f\nslowest %.3f\nrewritten %.3f\nruns %u\nlayers %llu\n",
           10 * tenth_mib / total, seconds[0] / longest,
           m->rewritten / (double)MIB / (10 * tenth_mib), most_runs,
           (unsigned long long)count_layers(m));
    return 0;
}

int main(int argc, char **argv)
{
    static struct model m;
    double given[5] = {0};

    for (int i = 1; i < argc && i <= 5; i++)
        given[i - 1] = strtod(argv[i], NULL);
    if (argc != 6 || given[0] < 3 || given[1] < 1 || given[2] <= 0 || given[3] <= 0) {
        fputs("usage: loadmodel GIB WRITERS WRITE_MIB_S MERGE_MIB_S KEPT_PERCENT\n", stderr);
        return 2;
    }
    m.merge_rate = given[3] * (double)MIB;
    m.kept_part = given[4] / 100;
    return simulate(&m, (uint64_t)(given[0] * 4 / 10), (unsigned)given[1], given[2] * (double)MIB);
}
