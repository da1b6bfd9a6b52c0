/* Requests that read the WAL of a Postgres cluster in history. pagefs(5) has their answers. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "fs/api/commit_json.h"
#include "fs/api/follower_coverage.h"
#include "fs/api/operation.h"
#include "fs/postgres/wal/pg_page_image.h"
#include "fs/postgres/wal/pg_row_write.h"
#include "fs/postgres/wal/pg_xact_record.h"
#include "fs/postgres/wal/xact_pages.h"
#include "fs/store/marks/marks.h"

#define ENOUGH 1 /* ends a list */

/* --- the cluster ------------------------------------------------------------------------------ */

struct source {
    struct pfs_point point;
    struct pfs_pg_wal_range range;
    char branch[PFS_REF_NAME_MAX + 1];
};

/* Close s->range in any case. */
static int open_source(struct pfs_volume *vol, const json_t *request, const char *key,
                       json_t *answer, struct source *s)
{
    const struct pfs_catalog *c;
    int err;

    *s = (struct source){0};
    err = pfs_arg_point(vol, request, key, &s->point);
    if (err)
        return err;
    c = pfs_volume_catalog(vol);
    pfs_json_set_branch(answer, "branch", c, s->point.branch);
    pfs_volume_catalog_put(vol, c);
    snprintf(s->branch, sizeof(s->branch), "%s", pfs_json_string(answer, "branch"));
    err = pfs_pg_wal_range_open(vol, &s->point, pfs_arg_text(request, "cluster"), &s->range);
    if (err)
        return pfs_context(err, "branch '%s'", s->branch);
    pfs_json_set_text(answer, "cluster", s->range.dir.s);
    pfs_json_set_text(
        answer, "wal_level",
        (const char *[]){"minimal", "replica", "logical"}[s->range.wal.last.control.wal_level]);
    return 0;
}

static void set_point(json_t *j, const char *key, const struct source *s, const char *word,
                      uint64_t xid)
{
    const bool several = s->range.has_siblings;
    char text[PATH_MAX + PFS_REF_NAME_MAX + 64];

    snprintf(text, sizeof(text), "%s@%s%s%s:%" PRIu64, s->branch, several ? s->range.dir.s : "",
             several ? ":" : "", word, xid);
    pfs_json_set_text(j, key, *s->branch ? text : NULL);
}

static void set_commit(json_t *j, const struct source *s, uint64_t xid, uint64_t time_ns,
                       pfs_lsn lsn)
{
    pfs_json_set_uint(j, "xid", xid);
    pfs_json_set_uint(j, "time_ns", time_ns);
    pfs_json_set_lsn(j, "pg_lsn", lsn);
    set_point(j, "before", s, "before-xid", xid);
    set_point(j, "after", s, "xid", xid);
}

/* --- pg.log ----------------------------------------------------------------------------------- */

/* Whether a point is in the past of the source, or in a branch that a fail-over has replaced. */
static bool precedes(struct pfs_volume *vol, const struct pfs_history *since,
                     const struct pfs_history *until)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, until->branch);
    const pfs_lsn common =
        pfs_catalog_common(c, since->branch, since->last, until->branch, until->last);
    bool found = common >= pfs_min64(since->last, until->last);

    for (; ref && !found; ref = pfs_catalog_branch(c, ref->parent))
        for (const struct pfs_branch_ref *r = ref; r && r->replaced && !found;
             r = pfs_catalog_branch(c, r->replaced))
            found = r->replaced == since->branch;
    pfs_volume_catalog_put(vol, c);
    return found;
}

/* Where the cluster's WAL ends at the point "since"; 0 if the cluster is younger. */
static int find_since(struct pfs_volume *vol, const json_t *request, const struct source *s,
                      pfs_lsn *out)
{
    const struct pfs_pg_lifetime *life = &s->range.wal.life;
    struct pfs_pg_wal_range then;
    struct pfs_point point;
    int err = pfs_arg_point(vol, request, "since", &point);

    if (err)
        return err;
    err = pfs_pg_wal_range_open(vol, &point, s->range.dir.s, &then);
    if (!err && !precedes(vol, &then.wal.life.history, &life->history))
        err = pfs_fail(PFS_ERANGE, "%s is not in the past of branch '%s'",
                       pfs_arg_text(request, "since"), s->branch);
    *out = then.wal.life.system_id == life->system_id ? then.end : 0;
    pfs_pg_wal_range_close(&then);
    return err == PFS_ENOENT ? 0 : err;
}

static int read_span(struct pfs_volume *vol, const json_t *request, struct source *s,
                     struct pfs_pg_log_span *span)
{
    const char *since = pfs_arg_text(request, "since_pg_lsn");
    const char *until = pfs_arg_text(request, "until_pg_lsn");
    pfs_lsn lsn = 0;
    uint64_t xid;
    int err = 0;

    *span = (struct pfs_pg_log_span){.until = PFS_LSN_MAX,
                                     .since_ns = pfs_json_uint(request, "since_ns"),
                                     .until_ns = UINT64_MAX,
                                     .only_commits = pfs_json_bool(request, "commits")};
    (void)pfs_arg_uint(request, "until_ns", &span->until_ns);
    if ((since && (err = pfs_lsn_parse(since, &span->since))) ||
        (until && (err = pfs_lsn_parse(until, &span->until))) ||
        (pfs_arg_given(request, "since") && (err = find_since(vol, request, s, &lsn))))
        return err;
    span->since = pfs_max64(span->since, lsn);
    if (pfs_arg_uint(request, "xid", &xid) && !(err = pfs_pg_find_commit(&s->range, xid, &lsn))) {
        span->since = pfs_max64(span->since, lsn);
        span->until = pfs_min64(span->until, lsn + 1);
    }
    return err;
}

static void set_beginning(struct pfs_volume *vol, const struct source *s, json_t *answer)
{
    struct pfs_time_mark mark;
    struct pfs_store *view;

    if (pfs_volume_at(vol, s->point.branch, s->range.wal.life.history.last, &view))
        return;
    if (pfs_marks_corrected_at_lsn(view, s->range.first_state, &mark) == 0)
        pfs_json_set_uint(answer, "history_begins_ns", mark.time_ns);
    pfs_volume_put(vol, view);
}

struct listing {
    const struct source *source;
    const struct pfs_api_list *list;
    struct pfs_commit_filter filter;
    bool only_commits, takes_all;
    bool has_commits, has_marker; /* as in struct pfs_listed_period */
    uint64_t left;
};

static int set_commit_subxids(json_t *j, const struct pfs_pg_commit *c)
{
    struct pfs_xid_set parts = {0};
    int err = 0;

    for (size_t i = 0; !err && i < c->xact->n_subxids; i++) {
        const uint64_t xid = pfs_pg_xid_with_epoch(pfs_pg_xact_subxid(c->xact, i), c->xid);

        err = pfs_xid_set_add(&parts, xid, xid);
    }
    pfs_xid_set_sort(&parts);
    if (!err && parts.n)
        json_object_set_new(j, "subxids", pfs_xid_set_json(&parts));
    pfs_xid_set_release(&parts);
    return err;
}

static int add_commit(void *ctx, const struct pfs_pg_commit *c)
{
    struct listing *l = ctx;
    json_t *j;

    if (!l->takes_all && !pfs_commit_filter_passes(&l->filter, c))
        return 0;
    if (l->left-- == 0)
        return ENOUGH;
    l->has_commits = true;
    for (size_t i = 0; i < c->skipped.n; i++)
        l->has_marker |= !*c->skipped.tables[i].relation.table;
    j = json_object();
    set_commit(j, l->source, c->xid, c->time_ns, c->lsn);
    if (c->source_lsn)
        pfs_json_set_lsn(j, "source_pg_lsn", c->source_lsn);
    if (l->only_commits)
        return l->list->add(l->list->ctx, j);
    pfs_json_set_commit(j, c);
    const int err = set_commit_subxids(j, c);

    if (err)
        json_decref(j);
    return err ? err : l->list->add(l->list->ctx, j);
}

static int add_progress(void *ctx, uint64_t done_bytes, uint64_t total_bytes)
{
    const struct listing *l = ctx;

    return l->list->add(l->list->ctx, json_pack("{s:I, s:I}", "done_bytes", (json_int_t)done_bytes,
                                                "total_bytes", (json_int_t)total_bytes));
}

/* Say in the answer if a follower lacks commits of the span. */
static int set_missed(struct pfs_node *node, const json_t *request, struct source *s,
                      const struct pfs_pg_log_span *span, const struct listing *l, json_t *answer)
{
    const struct pfs_listed_period period = {.request = request,
                                             .branch = s->branch,
                                             .branch_id = s->point.branch,
                                             .last = &s->range.wal.last,
                                             .span = span,
                                             .has_commits = l->has_commits,
                                             .has_marker = l->has_marker};
    const int err = pfs_follower_check_coverage(node, &period);

    if (err == PFS_ERANGE)
        pfs_json_set_text(answer, "missed", pfs_err_message());
    return err == PFS_ERANGE ? 0 : err;
}

static int pg_log(struct pfs_node *node, const json_t *request, json_t *answer,
                  const struct pfs_api_list *list)
{
    struct source s;
    struct listing l = {.source = &s, .list = list, .left = UINT64_MAX};
    struct pfs_pg_log_span span;
    int err = pfs_commit_filter_init(&l.filter, request);

    if (err)
        return err;
    (void)pfs_arg_uint(request, "limit", &l.left);
    if (!(err = open_source(node->volume, request, "until", answer, &s)) &&
        !(err = read_span(node->volume, request, &s, &span))) {
        l.only_commits = span.only_commits;
        l.takes_all = span.only_commits || pfs_arg_given(request, "xid");
        s.range.progress = pfs_json_bool(request, "progress") ? add_progress : NULL;
        s.range.ctx = &l;
        set_beginning(node->volume, &s, answer);
        pfs_json_set_lsn(answer, "first_pg_lsn", s.range.first);
        pfs_json_set_lsn(answer, "end_pg_lsn", s.range.end);
        err = list->begin(list->ctx, answer, "transactions");
        if (!err)
            err = pfs_pg_xact_log(&s.range, &span, add_commit, &l);
        if (!err && !l.takes_all)
            err = set_missed(node, request, &s, &span, &l, answer);
    }
    pfs_json_set_bool(answer, "more", err == ENOUGH);
    pfs_json_set_uint(answer, "wal_bytes", s.range.read_bytes);
    pfs_pg_wal_range_close(&s.range);
    return err == ENOUGH ? 0 : err;
}

/* --- pg.transaction and pg.pages -------------------------------------------------------------- */

static void add_pair(json_t *list, uint64_t first, uint64_t last)
{
    json_array_append_new(list, json_pack("[I, I]", (json_int_t)first, (json_int_t)last));
}

static void set_files(json_t *answer, const struct pfs_pg_touched *t)
{
    json_t *files = json_array();
    size_t run = 0;

    for (size_t i = 0; i < t->n_files; i++) {
        const struct pfs_pg_touched_file *f = &t->files[i];
        json_t *j = json_object(), *blocks = json_array();

        pfs_json_set_uint(j, "tablespace", f->id.tablespace);
        pfs_json_set_uint(j, "database", f->id.database);
        pfs_json_set_uint(j, "number", f->id.number);
        pfs_json_set_bool(j, "created", f->is_created);
        pfs_json_set_bool(j, "dropped", f->is_dropped);
        pfs_json_set_rows(j, &f->rows);
        pfs_json_set_uint(j, "moved", f->rows.moved);
        for (; run < t->n_runs && pfs_pg_file_id_equal(&t->runs[run].id, &f->id); run++)
            add_pair(blocks, t->runs[run].first, t->runs[run].last);
        json_object_set_new(j, "blocks", blocks);
        json_array_append_new(files, j);
    }
    json_object_set_new(answer, "files", files);
    pfs_json_set_bool(answer, "exact", t->gap_blocks == 0);
}

static void set_skipped(json_t *answer, const struct pfs_pg_touched *t)
{
    json_object_set_new(answer, "skipped",
                        t->is_replicated || t->skipped.n ? pfs_json_skipped(&t->skipped)
                                                         : json_null());
}

static void set_subxids(json_t *answer, const struct pfs_pg_touched *t)
{
    json_t *list = json_array();

    for (size_t i = 0; i < t->xids.n; i++) {
        uint64_t first = t->xids.runs[i].first + (i == 0);

        while (first <= t->xids.runs[i].last) { /* in two parts where the numbers go round */
            const uint64_t last = pfs_min64(t->xids.runs[i].last, first | UINT32_MAX);

            add_pair(list, (uint32_t)first, (uint32_t)last);
            first = last + 1;
        }
    }
    json_object_set_new(answer, "subxids", list);
}

static int pg_transaction(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_pg_touched t = {0};
    struct source s;
    int err = open_source(node->volume, request, "branch", answer, &s);

    if (!err && !(err = pfs_pg_touched_by_commit(&s.range, pfs_json_uint(request, "xid"), &t))) {
        set_commit(answer, &s, t.xids.runs[0].first, t.time_ns, t.commit);
        pfs_json_set_uint(answer, "database_oid", t.database);
        pfs_json_set_lsn(answer, "alone_pg_lsn", t.alone ? t.alone : t.commit);
        set_subxids(answer, &t);
        set_skipped(answer, &t);
        set_files(answer, &t);
    }
    pfs_pg_touched_release(&t);
    pfs_pg_wal_range_close(&s.range);
    return err;
}

static int read_xids(const json_t *request, const struct source *s, struct pfs_xid_set *out)
{
    return pfs_xid_set_add_json(out, json_object_get(request, "xids"), s->range.wal.last.next_xid);
}

/* Check the numbers as the user has given them, before they get an epoch. */
static int check_xids(const json_t *request, struct source *s)
{
    struct pfs_xid_set given = {0};
    int err = pfs_xid_set_add_json(&given, json_object_get(request, "xids"), 0);

    if (!err && given.n == 0)
        err = pfs_fail(PFS_EINVAL, "'xids' in the request is empty");
    else if (!err &&
             !(err = pfs_pg_cluster_state_check_xid(&s->range.wal.last, given.runs[0].first)))
        err = pfs_pg_cluster_state_check_xid(&s->range.wal.last, given.runs[given.n - 1].last);
    pfs_xid_set_release(&given);
    return err;
}

static int pg_transactions(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_xid_set xids = {0};
    struct pfs_pg_window w = {0};
    struct source s;
    int err = open_source(node->volume, request, "branch", answer, &s);

    if (!err && !(err = check_xids(request, &s)))
        err = read_xids(request, &s, &xids);
    if (!err && !(err = pfs_pg_touched_by_commits(&s.range, &xids, &w))) {
        json_t *others = json_pack("{s:o}", "subxids", pfs_xid_set_json(&w.others.xids));

        set_commit(answer, &s, w.first_xid, w.chosen.time_ns, w.chosen.commit);
        set_point(answer, "after", &s, "xid", w.last_xid);
        json_object_set_new(answer, "subxids", pfs_xid_set_json(&w.chosen.xids));
        set_files(answer, &w.chosen);
        set_skipped(answer, &w.chosen);
        w.others.n_runs = 0;
        set_files(others, &w.others);
        json_object_set_new(answer, "others", others);
    }
    pfs_xid_set_release(&xids);
    pfs_pg_touched_release(&w.chosen);
    pfs_pg_touched_release(&w.others);
    pfs_pg_wal_range_close(&s.range);
    return err;
}

static int pg_pages(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_pg_touched t = {0};
    struct source s;
    int err = open_source(node->volume, request, "branch", answer, &s);

    if (!err && !(err = read_xids(request, &s, &t.xids)) &&
        !(err = pfs_pg_touched_find(&s.range, &t)))
        set_files(answer, &t);
    pfs_pg_touched_release(&t);
    pfs_pg_wal_range_close(&s.range);
    return err;
}

/* --- pg.writes -------------------------------------------------------------------------------- */

#define LINES_BYTES     (64 << 10) /* in an element of the answer */
#define LINE_HEAD_BYTES 128

struct write_listing {
    const struct pfs_api_list *list;
    struct pfs_pg_file_id *files;
    size_t n_files, file, page_bytes;
    struct pfs_xid_set xids, brief;
    struct pfs_pg_row_write run; /* of brief updates in `file`; prefix_bytes counts them */
    struct pfs_buf lines;
};

static int send_lines(struct write_listing *l)
{
    const size_t len = l->lines.len;

    l->lines.len = 0;
    return l->list->add(l->list->ctx,
                        json_pack("{s:s%}", "lines", len ? (char *)l->lines.data : "", len));
}

/* An empty element now and then shows the client that the walk goes on. */
static int keep_alive(void *ctx, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)done_bytes, (void)total_bytes;
    return send_lines(ctx);
}

static int add_line(struct write_listing *l, const struct pfs_pg_row_write *w)
{
    struct pfs_buf *b = &l->lines;
    const int err = pfs_buf_reserve(b, LINE_HEAD_BYTES + 2 * w->len_bytes + 1);

    if (err)
        return err;
    b->len +=
        (size_t)snprintf((char *)b->data + b->len, LINE_HEAD_BYTES,
                         "%zu %u %" PRIu64 " %" PRIu64 " %d %zu %zu ", l->file, w->xid, w->old_tid,
                         w->new_tid, w->leaves_partition, w->prefix_bytes, w->suffix_bytes);
    for (size_t i = 0; i < 2 * w->len_bytes; i++)
        b->data[b->len++] =
            (unsigned char)"0123456789abcdef"[w->bytes[i / 2] >> (i % 2 ? 0 : 4) & 15];
    b->data[b->len++] = '\n';
    return b->len < LINES_BYTES ? 0 : send_lines(l);
}

static int end_run(struct write_listing *l)
{
    const int err = l->run.prefix_bytes ? add_line(l, &l->run) : 0;

    l->run = (struct pfs_pg_row_write){0};
    return err;
}

static int add_write(void *ctx, const struct pfs_pg_row_write *w)
{
    struct write_listing *l = ctx;
    const bool is_brief = w->old_tid && w->new_tid && pfs_xid_set_has(&l->brief, w->xid);
    const int err = is_brief && w->new_tid == l->run.new_tid + l->run.prefix_bytes ? 0 : end_run(l);

    if (err || !is_brief)
        return err ? err : add_line(l, w);
    if (l->run.prefix_bytes++ == 0)
        l->run.new_tid = w->new_tid;
    return 0;
}

static int see_write(void *ctx, const struct pfs_pg_record *record)
{
    struct write_listing *l = ctx;
    struct pfs_pg_record_parts parts;
    int err;

    if (!pfs_pg_heap_is_change(record) || (l->xids.n && !pfs_xid_set_has(&l->xids, record->xid)))
        return 0;
    if ((err = pfs_pg_record_parts_decode(record, &parts)) || parts.n_blocks == 0)
        return err;
    for (size_t i = 0; i < l->n_files; i++) {
        if (!pfs_pg_file_id_equal(&l->files[i], &parts.blocks[0].file))
            continue;
        err = i == l->file ? 0 : end_run(l);
        l->file = i;
        return err ? err : pfs_pg_row_writes(record, &parts, l->page_bytes, add_write, l);
    }
    return 0;
}

static int read_files(const json_t *request, struct write_listing *l)
{
    const json_t *files = json_object_get(request, "files"), *f;

    l->page_bytes = pfs_json_uint(request, "page_bytes");
    if (l->page_bytes < 1024 || l->page_bytes > PFS_PG_PAGE_BYTES_MAX)
        return pfs_fail(PFS_EINVAL,
                        "'page_bytes' in the request is not a valid Postgres block size");
    if (!(l->files = calloc(json_array_size(files) + 1, sizeof(*l->files))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (; (f = json_array_get(files, l->n_files)); l->n_files++)
        l->files[l->n_files] = (struct pfs_pg_file_id){(uint32_t)pfs_json_uint(f, "tablespace"),
                                                       (uint32_t)pfs_json_uint(f, "database"),
                                                       (uint32_t)pfs_json_uint(f, "number")};
    return 0;
}

static int pg_writes(struct pfs_node *node, const json_t *request, json_t *answer,
                     const struct pfs_api_list *list)
{
    struct write_listing l = {.list = list};
    struct source s;
    pfs_lsn from = 0;
    int err = open_source(node->volume, request, "branch", answer, &s);

    pfs_buf_init(&l.lines, (size_t)4 * LINES_BYTES);
    s.range.progress = keep_alive;
    s.range.ctx = &l;
    if (!err && !(err = read_files(request, &l)) && pfs_arg_given(request, "xids"))
        err = read_xids(request, &s, &l.xids);
    if (!err && pfs_arg_given(request, "brief"))
        err = pfs_xid_set_add_json(&l.brief, json_object_get(request, "brief"),
                                   s.range.wal.last.next_xid);
    if (!err)
        err = l.xids.n ? pfs_pg_find_beginning(&s.range, l.xids.runs[0].first, &from)
                       : pfs_lsn_parse(pfs_json_string(request, "since_pg_lsn"), &from);
    if (!err && !(err = list->begin(list->ctx, answer, "writes")) &&
        !(err = pfs_pg_wal_range_walk(&s.range, from, PFS_LSN_MAX, see_write, &l)) &&
        !(err = end_run(&l)))
        err = send_lines(&l);
    pfs_json_set_lsn(answer, "end_pg_lsn", s.range.end);
    free(l.files);
    pfs_buf_release(&l.lines);
    pfs_xid_set_release(&l.xids);
    pfs_xid_set_release(&l.brief);
    pfs_pg_wal_range_close(&s.range);
    return err;
}

/* clang-format off */
const struct pfs_operation pfs_pg_log_operations[] = {
    {"pg.log", .stream = pg_log, .reads = true, .place = PFS_AT_READER,
     .fields = {{"until", PFS_FIELD_POINT}, {"since", PFS_FIELD_POINT},
                {"since_ns", PFS_FIELD_COUNT}, {"until_ns", PFS_FIELD_COUNT},
                {"since_pg_lsn", PFS_FIELD_TEXT}, {"until_pg_lsn", PFS_FIELD_TEXT},
                {"xid", PFS_FIELD_COUNT}, {"cluster", PFS_FIELD_TEXT},
                {"database", PFS_FIELD_TEXT}, {"table", PFS_FIELD_TEXT},
                {"kinds", PFS_FIELD_TEXT}, {"min_rows", PFS_FIELD_COUNT},
                {"or_ddl", PFS_FIELD_BOOL}, {"limit", PFS_FIELD_COUNT},
                {"commits", PFS_FIELD_BOOL}, {"progress", PFS_FIELD_BOOL}},
     .role = PFS_MAY_READ,
     .token = {PFS_TOKEN_HISTORY, "list transactions from Postgres' WAL", .whole = true}},
    {"pg.transaction", pg_transaction, .reads = true, .place = PFS_AT_READER,
     .fields = {{"xid", PFS_FIELD_COUNT, "the transaction", true},
                {"branch", PFS_FIELD_POINT}, {"cluster", PFS_FIELD_TEXT}},
     .role = PFS_MAY_READ},
    {"pg.transactions", pg_transactions, .reads = true, .place = PFS_AT_READER,
     .fields = {{"xids", PFS_FIELD_ANY, "the transactions", true},
                {"branch", PFS_FIELD_POINT}, {"cluster", PFS_FIELD_TEXT}},
     .role = PFS_MAY_READ},
    {"pg.writes", .stream = pg_writes, .reads = true, .place = PFS_AT_READER,
     .fields = {{"files", PFS_FIELD_ANY, "the tables' files", true},
                {"page_bytes", PFS_FIELD_COUNT, "Postgres' block size", true},
                {"xids", PFS_FIELD_ANY}, {"since_pg_lsn", PFS_FIELD_TEXT}, {"brief", PFS_FIELD_ANY},
                {"branch", PFS_FIELD_POINT}, {"cluster", PFS_FIELD_TEXT}},
     .role = PFS_MAY_READ},
    {"pg.pages", pg_pages, .reads = true, .place = PFS_AT_READER,
     .fields = {{"xids", PFS_FIELD_ANY, "the transactions", true},
                {"branch", PFS_FIELD_POINT}, {"cluster", PFS_FIELD_TEXT}},
     .role = PFS_MAY_READ},
    {0},
};
