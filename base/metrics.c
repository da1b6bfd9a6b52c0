#include "base/metrics.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "base/clock.h"

uint64_t pfs_metric_value(const struct pfs_metric *m, const void *of, size_t i)
{
    const char *at = (const char *)of + m->offset;
    uint64_t value;

    if (m->size == sizeof(bool))
        return *(const bool *)at;
    assert((i + 1) * sizeof(value) <= m->size);
    memcpy(&value, at + i * sizeof(value), sizeof(value));
    return value;
}

void pfs_metric_set(const struct pfs_metric *m, void *of, uint64_t value)
{
    char *at = (char *)of + m->offset;

    if (m->size == sizeof(bool)) {
        *(bool *)at = value != 0;
        return;
    }
    assert(m->size == sizeof(value));
    memcpy(at, &value, sizeof(value));
}

static void put_part(FILE *f, const char *name, const char *part)
{
    if (!strstr(name, part))
        fprintf(f, "_%s", part);
}

static void put_name(FILE *f, const char *prefix, const struct pfs_metric *m)
{
    const size_t len = strlen(m->name) - (m->unit == PFS_UNIT_NS ? strlen("_ns") : 0);

    assert(m->unit != PFS_UNIT_NS || strcmp(m->name + len, "_ns") == 0);
    fprintf(f, "%s%.*s", prefix, (int)len, m->name);
    if (m->unit == PFS_UNIT_BYTES)
        put_part(f, m->name, "bytes");
    if (m->unit == PFS_UNIT_LSN)
        put_part(f, m->name, "lsn");
    if (m->unit == PFS_UNIT_NS)
        put_part(f, m->name, "seconds");
    if (m->kind == PFS_COUNTER)
        put_part(f, m->name, "total");
}

void pfs_metric_head(FILE *f, const char *prefix, const struct pfs_metric *m)
{
    static const char *const kinds[] = {
        [PFS_GAUGE] = "gauge", [PFS_COUNTER] = "counter", [PFS_HISTOGRAM] = "histogram"};

    fputs("# HELP ", f);
    put_name(f, prefix, m);
    fprintf(f, " %s\n# TYPE ", m->help);
    put_name(f, prefix, m);
    fprintf(f, " %s\n", kinds[m->kind]);
}

void pfs_metric_sample(FILE *f, const char *prefix, const struct pfs_metric *m, uint64_t value,
                       const char *labels, ...)
{
    va_list args;

    put_name(f, prefix, m);
    if (labels) {
        fputc('{', f);
        va_start(args, labels);
        vfprintf(f, labels, args);
        va_end(args);
        fputc('}', f);
    }
    if (m->unit == PFS_UNIT_NS)
        fprintf(f, " %" PRIu64 ".%09" PRIu64 "\n", value / PFS_NS_PER_S, value % PFS_NS_PER_S);
    else
        fprintf(f, " %" PRIu64 "\n", value);
}
