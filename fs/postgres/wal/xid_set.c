#include "fs/postgres/wal/xid_set.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/postgres/wal/pg_xact_record.h"

int pfs_xid_set_add(struct pfs_xid_set *s, uint64_t first, uint64_t last)
{
    if (s->n > 0 && s->runs[s->n - 1].last + 1 == first) {
        s->runs[s->n - 1].last = last;
        return 0;
    }
    if (pfs_array_grow(&s->runs, s->n, 1, sizeof(*s->runs)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->runs[s->n++] = (struct pfs_xid_run){first, last};
    return 0;
}

static int add_text(struct pfs_xid_set *s, const char *text, uint64_t near)
{
    uint64_t last = 0;
    int err = 0;

    while (*text == '+' && !err) {
        char *end;
        const uint64_t first = last + strtoull(text + 1, &end, 10);
        const uint32_t more = *end == '-' ? (uint32_t)strtoul(end + 1, &end, 10) : 0;
        const uint64_t whole = pfs_pg_xid_with_epoch(first & INT64_MAX, near);

        err = pfs_xid_set_add(s, whole, whole + more);
        last = first + more;
        text = end;
    }
    pfs_xid_set_sort(s);
    return err || !*text ? err
                         : pfs_fail(PFS_EINVAL, "'xids' in the request is not a list of ranges");
}

json_t *pfs_xid_set_text(const struct pfs_xid_set *s)
{
    const size_t size = 44 * s->n + 1;
    char *text = calloc(1, size);
    size_t len = 0;

    for (size_t i = 0; text && i < s->n; i++) {
        const struct pfs_xid_run *r = &s->runs[i];

        len += (size_t)snprintf(text + len, size - len, "+%" PRIu64 "%s%.0" PRIu64,
                                r->first - (i ? r[-1].last : 0), r->last > r->first ? "-" : "",
                                r->last - r->first);
    }
    json_t *j = json_string(text);

    free(text);
    return j;
}

int pfs_xid_set_add_json(struct pfs_xid_set *s, const json_t *runs, uint64_t near)
{
    bool is_valid = json_is_array(runs);
    int err = 0;

    if (json_is_string(runs))
        return add_text(s, json_string_value(runs), near);
    for (size_t i = 0; i < json_array_size(runs) && is_valid && !err; i++) {
        json_int_t first = 0, last = 0;
        uint64_t whole;

        is_valid = json_unpack(json_array_get(runs, i), "[II!]", &first, &last) == 0 &&
                   first >= 0 && last >= first;
        whole = pfs_pg_xid_with_epoch((uint64_t)first, near);
        if (is_valid)
            err = pfs_xid_set_add(s, whole, whole + (uint64_t)(last - first));
    }
    pfs_xid_set_sort(s);
    return is_valid ? err : pfs_fail(PFS_EINVAL, "'xids' in the request is not a list of ranges");
}

int pfs_xid_set_parse(struct pfs_xid_set *s, const char *text)
{
    int err = *text == '+' ? add_text(s, text, 0) : 0;

    for (const char *next = *text == '+' ? NULL : text; next && !err;) {
        char *end;
        const uint64_t xid = strtoull(next, &end, 10);
        const bool is_valid = xid >= 3 && xid <= INT64_MAX && (!*end || *end == ',');

        err = is_valid ? pfs_xid_set_add(s, xid, xid) : PFS_EINVAL;
        next = *end ? end + 1 : NULL;
    }
    pfs_xid_set_sort(s);
    return err == PFS_EINVAL ? pfs_fail(err, "'%s' isn't a list of XIDs, such as 7421,7423", text)
                             : err;
}

int pfs_xid_set_add_all(struct pfs_xid_set *s, const struct pfs_xid_set *more)
{
    int err = 0;

    for (size_t i = 0; i < more->n && !err; i++)
        err = pfs_xid_set_add(s, more->runs[i].first, more->runs[i].last);
    pfs_xid_set_sort(s);
    return err;
}

int pfs_xid_set_remove(struct pfs_xid_set *s, const struct pfs_xid_set *unwanted)
{
    struct pfs_xid_set rest = {0};
    int err = 0;

    for (size_t i = 0; i < s->n && !err; i++) {
        struct pfs_xid_run run = s->runs[i];

        for (size_t k = 0; k < unwanted->n && !err; k++) {
            const struct pfs_xid_run gap = unwanted->runs[k];

            if (gap.last < run.first || gap.first > run.last)
                continue;
            if (gap.first > run.first)
                err = pfs_xid_set_add(&rest, run.first, gap.first - 1);
            run.first = gap.last + 1;
        }
        if (!err && run.first <= run.last)
            err = pfs_xid_set_add(&rest, run.first, run.last);
    }
    pfs_xid_set_release(err ? &rest : s);
    if (!err)
        *s = rest;
    return err;
}

json_t *pfs_xid_set_json(const struct pfs_xid_set *s)
{
    json_t *runs = json_array();

    for (size_t i = 0; i < s->n; i++)
        json_array_append_new(
            runs, json_pack("[I, I]", (json_int_t)s->runs[i].first, (json_int_t)s->runs[i].last));
    return runs;
}

static int by_first(const void *a, const void *b)
{
    const struct pfs_xid_run *x = a, *y = b;

    return (x->first > y->first) - (x->first < y->first);
}

void pfs_xid_set_sort(struct pfs_xid_set *s)
{
    size_t last = 0;

    if (s->n == 0)
        return;
    qsort(s->runs, s->n, sizeof(*s->runs), by_first);
    for (size_t i = 1; i < s->n; i++) {
        if (s->runs[i].first <= s->runs[last].last + 1)
            s->runs[last].last = pfs_max64(s->runs[last].last, s->runs[i].last);
        else
            s->runs[++last] = s->runs[i];
    }
    s->n = last + 1;
}

static int locate(const void *xid, const void *run)
{
    const struct pfs_xid_run *r = run;

    return (*(const uint64_t *)xid > r->last) - (*(const uint64_t *)xid < r->first);
}

bool pfs_xid_set_has(const struct pfs_xid_set *s, uint32_t xid)
{
    const uint64_t whole = s->n ? pfs_pg_xid_with_epoch(xid, s->runs[0].first) : 0;

    return s->n && bsearch(&whole, s->runs, s->n, sizeof(*s->runs), locate) != NULL;
}

uint64_t pfs_xid_set_count(const struct pfs_xid_set *s)
{
    uint64_t n = 0;

    for (size_t i = 0; i < s->n; i++)
        n += s->runs[i].last - s->runs[i].first + 1;
    return n;
}

void pfs_xid_set_release(struct pfs_xid_set *s)
{
    free(s->runs);
    *s = (struct pfs_xid_set){0};
}
