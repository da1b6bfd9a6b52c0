/* The request "log" lists the events in a branch's history, oldest first: time marks, forks of
 * other branches, and snapshots. It includes the part that the branch inherits from its
 * ancestors. */
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/api/operation.h"
#include "fs/store/marks/marks.h"

#define LIMIT     1000
#define LIMIT_MAX 100000

/* The branches whose journals make up the history of one branch, each up to `end`. */
struct line {
    struct {
        uint32_t id;
        pfs_lsn end;
    } * v;
    unsigned n;
};

struct event {
    pfs_lsn lsn;
    struct pfs_time_mark mark;               /* the last one at or before this event; lsn 0: none */
    const struct pfs_branch_ref *branch;     /* the branch that begins here; or NULL */
    const struct pfs_snapshot_ref *snapshot; /* or NULL; if both are, it is the mark */
};

struct logging {
    const struct pfs_catalog *c;
    uint32_t branch;
    struct line line;
    struct pfs_store *store; /* the branch, as far as was requested */
    pfs_lsn from, to;
    struct event *events;
    unsigned n;
};

/* --- the request ------------------------------------------------------------------------------ */

static int find_line(struct logging *l)
{
    const struct pfs_branch_ref *ref;
    pfs_lsn end = PFS_LSN_MAX;

    l->line.v = malloc((l->c->n_branches + 1) * sizeof(*l->line.v));
    if (!l->line.v)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (uint32_t id = l->branch; id; id = ref->parent) {
        ref = pfs_catalog_branch(l->c, id);
        if (!ref)
            return pfs_fail(PFS_ENOENT, "the branch has been deleted in the meantime");
        l->line.v[l->line.n].id = id;
        l->line.v[l->line.n++].end = end;
        end = pfs_min64(end, ref->fork);
    }
    return 0;
}

/* Is this position part of the branch's history? */
static bool on_line(const struct logging *l, uint32_t branch, pfs_lsn lsn)
{
    for (unsigned i = 0; i < l->line.n; i++)
        if (l->line.v[i].id == branch)
            return lsn <= l->line.v[i].end;
    return false;
}

static int check_on_line(const struct logging *l, const json_t *request, const char *key,
                         const struct pfs_point *point)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(l->c, l->branch);

    if (on_line(l, point->branch, point->lsn))
        return 0;
    return pfs_fail(PFS_EINVAL, "'%s' isn't in the history of branch '%s'",
                    json_string_value(json_object_get(request, key)), ref ? ref->name : "");
}

/* Get the requested branch and range. */
static int read_request(struct pfs_volume *vol, struct logging *l, const json_t *request)
{
    bool has_from = json_object_get(request, "from"), has_to = json_object_get(request, "to");
    struct pfs_point from = {0}, to = {.lsn = PFS_LSN_MAX};
    const struct pfs_branch_ref *ref;
    const char *name = pfs_arg_text(request, "branch");
    int err = 0;

    if (has_from)
        err = pfs_arg_point(vol, request, "from", &from);
    if (!err && has_to)
        err = pfs_arg_point(vol, request, "to", &to);
    if (!err && name)
        err = pfs_catalog_get_branch(l->c, name, &ref);
    if (err)
        return err;
    l->branch = name ? ref->id : has_to ? to.branch : has_from ? from.branch : l->c->default_branch;
    err = find_line(l);
    if (!err && has_from)
        err = check_on_line(l, request, "from", &from);
    if (!err && has_to)
        err = check_on_line(l, request, "to", &to);
    l->from = from.lsn;
    l->to = to.lsn;
    return err;
}

/* --- the events ------------------------------------------------------------------------------- */

/* Add an event, unless it is outside the range. */
static int add(struct logging *l, const struct event *event)
{
    struct event *grown;
    int err;

    if (event->lsn < l->from || event->lsn > l->to)
        return 0;
    if (pfs_array_grow(&l->events, l->n, 1, sizeof(*l->events)))
        return PFS_ENOMEM;
    grown = &l->events[l->n];
    *grown = *event;
    if (event->mark.lsn == 0) {
        err = pfs_marks_corrected_at_lsn(l->store, event->lsn, &grown->mark);
        if (err && err != PFS_ENOENT)
            return err;
    }
    l->n++;
    return 0;
}

static int add_refs(struct logging *l)
{
    int err = 0;

    for (unsigned i = 0; i < l->c->n_branches && !err; i++) {
        const struct pfs_branch_ref *ref = &l->c->branches[i];

        if (on_line(l, ref->parent, ref->fork))
            err = add(l, &(struct event){.lsn = ref->fork, .branch = ref});
    }
    for (unsigned i = 0; i < l->c->n_snapshots && !err; i++) {
        const struct pfs_snapshot_ref *ref = &l->c->snapshots[i];

        if (on_line(l, ref->branch, ref->lsn))
            err = add(l, &(struct event){.lsn = ref->lsn, .snapshot = ref});
    }
    return err;
}

static int add_marks(struct logging *l, uint64_t limit)
{
    const unsigned max = limit > 2 ? (unsigned)limit : 2;
    struct pfs_time_mark *marks;
    unsigned n;
    int err;

    if (limit == 0)
        return 0;
    marks = malloc(max * sizeof(*marks));
    if (!marks)
        return pfs_fail(PFS_ENOMEM, "out of memory for marks");
    err = pfs_marks_list(l->store, l->from, l->to, marks, max, &n);
    for (unsigned i = limit == 1 && n > 1; i < n && !err; i++) /* with limit 1, only the last */
        err = add(l, &(struct event){.lsn = marks[i].lsn, .mark = marks[i]});
    free(marks);
    return err;
}

static int cmp_events(const void *x, const void *y)
{
    const struct event *a = x, *b = y;

    if (a->lsn != b->lsn)
        return a->lsn < b->lsn ? -1 : 1;
    return (a->branch || a->snapshot) - (b->branch || b->snapshot);
}

/* --- the answer ------------------------------------------------------------------------------- */

/* Bytes of journal between two positions. LSNs that were skipped don't count: a branch's journal
 * begins at a new segment. */
static uint64_t bytes_between(const struct logging *l, pfs_lsn from, pfs_lsn to)
{
    uint64_t bytes = to - from;

    for (unsigned i = 0; i < l->line.n; i++) {
        const struct pfs_branch_ref *ref = pfs_catalog_branch(l->c, l->line.v[i].id);
        pfs_lsn start = pfs_max64(ref->fork, from), end = pfs_min64(ref->start, to);

        if (ref->parent && start < end)
            bytes -= end - start;
    }
    return bytes;
}

static json_t *event_json(const struct logging *l, const struct event *e, pfs_lsn before)
{
    json_t *j = json_object();

    pfs_json_set_text(j, "kind", e->branch ? "branch" : e->snapshot ? "snapshot" : "mark");
    if (e->mark.lsn)
        pfs_json_set_uint(j, "time_ns", e->mark.time_ns);
    pfs_json_set_lsn(j, "lsn", e->lsn);
    if (e->mark.pg_lsn)
        pfs_json_set_lsn(j, "pg_lsn", e->mark.pg_lsn);
    if (before)
        pfs_json_set_uint(j, "bytes", bytes_between(l, before, e->lsn));
    if (e->branch)
        pfs_json_set_branch(j, "name", l->c, e->branch->id);
    if (e->snapshot)
        pfs_json_set_text(j, "name", e->snapshot->name);
    if (e->branch || e->snapshot)
        pfs_json_set_uint(j, "created_ns",
                          e->branch ? e->branch->created_ns : e->snapshot->created_ns);
    return j;
}

static int run(struct pfs_volume *vol, struct logging *l, const json_t *request, json_t *answer)
{
    uint64_t limit = LIMIT;
    json_t *events;
    int err;

    if (pfs_arg_uint(request, "limit", &limit) && limit > LIMIT_MAX)
        return pfs_fail(PFS_EINVAL, "the limit is at most %d marks", LIMIT_MAX);
    err = read_request(vol, l, request);
    if (!err)
        err = pfs_volume_at(vol, l->branch, PFS_LSN_MAX, &l->store);
    if (err)
        return err;
    l->to = pfs_min64(l->to, pfs_store_head(l->store));
    err = add_refs(l);
    if (!err)
        err = add_marks(l, limit);
    if (err)
        return err;
    if (l->n)
        qsort(l->events, l->n, sizeof(*l->events), cmp_events);
    events = json_array();
    for (unsigned i = 0; i < l->n; i++)
        json_array_append_new(events, event_json(l, &l->events[i], i ? l->events[i - 1].lsn : 0));
    pfs_json_set_branch(answer, "branch", l->c, l->branch);
    json_object_set_new(answer, "events", events);
    return 0;
}

static int list_events(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    struct logging l = {.c = pfs_volume_catalog(vol)};
    int err = run(vol, &l, request, answer);

    if (l.store)
        pfs_volume_put(vol, l.store);
    pfs_volume_catalog_put(vol, l.c);
    free(l.line.v);
    free(l.events);
    return err;
}

/* clang-format off */
const struct pfs_operation pfs_log_operations[] = {
    {"log", list_events, .reads = true,
     .fields = {{"branch"}, {"from", PFS_FIELD_POINT}, {"to", PFS_FIELD_POINT},
                {"limit", PFS_FIELD_COUNT}},
     .role = PFS_MAY_READ, .grant = {PFS_GRANT_LIST, "branch from to limit"},
     .token = {PFS_TOKEN_HISTORY, "list the events in a branch's history", .whole = true}},
    {0},
};
