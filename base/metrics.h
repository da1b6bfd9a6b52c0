/* The metrics that a program reports. Each is one row of a table. Its place in `status --json`
 * (fs/store/stats_json.h) and its lines for Prometheus (below) are derived from that row, and so
 * is its line in docs/metrics.md (tests/sh/tools/cli/monitoring.t). */
#ifndef PFS_BASE_METRICS_H
#define PFS_BASE_METRICS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum pfs_metric_kind {
    PFS_GAUGE,   /* may go down */
    PFS_COUNTER, /* only goes up, from 0 when the program starts */
    PFS_HISTOGRAM,
};

enum pfs_metric_unit {
    PFS_UNIT_NONE, /* a count, or whatever the name says */
    PFS_UNIT_BYTES,
    PFS_UNIT_LSN,
    PFS_UNIT_NS,     /* nanoseconds, with a name that ends in "_ns"; Prometheus gets seconds */
    PFS_UNIT_SWITCH, /* 1 or 0 */
};

struct pfs_metric {
    const char *name; /* as in JSON */
    enum pfs_metric_kind kind;
    enum pfs_metric_unit unit;
    const char *help;
    /* Where the value is in the structure that the table describes: a bool, or one or more
     * uint64_t. */
    size_t offset, size;
    bool optional; /* the value 0 means "none", and is omitted from the JSON */
};

#define PFS_METRIC_AT(type, field)                                                                 \
    .offset = offsetof(type, field), .size = sizeof(((type *)NULL)->field)

/* Read a metric's value from the structure `of`. `i` is the index if the metric has several values,
 * otherwise 0. */
uint64_t pfs_metric_value(const struct pfs_metric *metric, const void *of, size_t i);
/* Set a metric that has a single value. Used for settings. */
void pfs_metric_set(const struct pfs_metric *metric, void *of, uint64_t value);

/* Print a metric's HELP and TYPE lines for Prometheus, then one line per value. The name is prefix
 * plus the metric's name, plus unit and "_total" unless it already ends with them. labels: a printf
 * format for name="value" pairs, separated by commas; NULL: none. */
void pfs_metric_head(FILE *f, const char *prefix, const struct pfs_metric *metric);
void pfs_metric_sample(FILE *f, const char *prefix, const struct pfs_metric *metric, uint64_t value,
                       const char *labels, ...) __attribute__((format(printf, 5, 6)));

#endif
