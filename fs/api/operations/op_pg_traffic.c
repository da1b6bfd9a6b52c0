/* pg.traffic: how often production has lately written to each table, from its WAL.
 *
 * Gateway tokens that are confined to a subtree of branches may send this request, though they have
 * no access to production. So the answer has only oids, xids and sums, and no name, not even in a
 * message. */
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/api/name_lock.h"
#include "fs/api/operation.h"
#include "fs/postgres/wal/xact_log.h"
#include "fs/store/marks/marks.h"

#define SPAN_NS   (15 * 60 * PFS_NS_PER_S)
#define REPEAT_NS (60 * PFS_NS_PER_S)

#define IDS_MAX     64   /* in each list of a table; the latest are kept */
#define SUBXIDS_MAX 8    /* of each transaction */
#define BULK_ROWS   1000 /* more are a load or a backfill, not the application's work */

static void add_id(json_t *entry, const char *field, uint32_t id)
{
    json_t *list = json_object_get(entry, field);

    for (size_t i = 0; i < json_array_size(list); i++)
        if (json_integer_value(json_array_get(list, i)) == id)
            return;
    if (json_array_size(list) == IDS_MAX)
        json_array_remove(list, 0);
    json_array_append_new(list, json_integer(id));
}

/* A rehearsal finds a transaction's rows by their xmin. It can't tell there which of them are new,
 * so a transaction that has also updated rows counts as an updater. */
static void add_details(json_t *entry, const struct pfs_pg_commit *c,
                        const struct pfs_pg_table_rows *t)
{
    const char *field = t->rows.updated ? "updaters" : "inserters";
    const uint64_t versions = t->rows.inserted + t->rows.updated;

    if (c->changes_catalogs || versions > BULK_ROWS)
        return;
    for (size_t i = 0; i < c->n_tables && i < IDS_MAX; i++)
        if (c->tables[i].first_change > t->first_change)
            add_id(entry, "later_tables", c->tables[i].relation.oid);
    if (versions == 0)
        return;
    add_id(entry, field, c->xact->xid);
    for (size_t i = 0; i < c->xact->n_subxids && i < SUBXIDS_MAX; i++)
        add_id(entry, field, pfs_pg_xact_subxid(c->xact, i));
}

static int count_commit(void *tables, const struct pfs_pg_commit *c)
{
    for (size_t i = 0; i < c->n_tables; i++) {
        const struct pfs_pg_relation *r = &c->tables[i].relation;
        char key[32];
        json_t *entry;

        snprintf(key, sizeof(key), "%" PRIu32 "/%" PRIu32, r->database_oid, r->oid);
        if (!(entry = json_object_get(tables, key))) {
            entry = json_pack("{s:I, s:I, s:[], s:[], s:[]}", "database_oid",
                              (json_int_t)r->database_oid, "oid", (json_int_t)r->oid, "inserters",
                              "updaters", "later_tables");
            if (json_object_set_new(tables, key, entry))
                return pfs_fail(PFS_ENOMEM, "out of memory");
        }
        pfs_json_set_uint(entry, "transactions", pfs_json_uint(entry, "transactions") + 1);
        add_details(entry, c, &c->tables[i]);
    }
    return 0;
}

/* The time from which on the range has all commits; 0 if that isn't known. */
static uint64_t beginning_of(struct pfs_volume *vol, uint32_t branch,
                             const struct pfs_pg_wal_range *range)
{
    struct pfs_time_mark mark = {0};
    struct pfs_store *view;

    if (pfs_volume_at(vol, branch, range->wal.life.history.last, &view))
        return 0;
    if (pfs_marks_corrected_at_lsn(view, range->first_state, &mark))
        mark.time_ns = 0;
    pfs_volume_put(vol, view);
    return pfs_max64(mark.time_ns, range->mark.since_ns);
}

/* Returns why it isn't known, or NULL. */
static const char *count(struct pfs_volume *vol, uint32_t branch, struct pfs_pg_wal_range *range,
                         json_t *answer)
{
    const enum pfs_pg_state state = range->wal.last.control.state;
    const bool follows = range->mark.branch != 0;
    const uint64_t until_ns = follows ? range->mark.as_of_ns : pfs_wall_ns();
    const uint64_t since_ns =
        pfs_max64(beginning_of(vol, branch, range), until_ns - pfs_min64(until_ns, SPAN_NS));
    const struct pfs_pg_log_span span = {0, PFS_LSN_MAX, since_ns, until_ns, false};
    json_t *tables, *list, *entry;
    const char *key;

    if (!follows && (state == PFS_PG_SHUT_DOWN || state == PFS_PG_SHUT_DOWN_IN_RECOVERY))
        return "no server runs on the default branch, as after importing a dump";
    if (since_ns >= until_ns)
        return "the default branch has no recent history";
    tables = json_object();
    const int err = pfs_pg_xact_log(range, &span, count_commit, tables);

    list = json_array();
    json_object_foreach(tables, key, entry)
        json_array_append(list, entry);
    json_decref(tables);
    if (err || json_array_size(list) == 0) {
        json_decref(list);
        return err ? "its WAL can't be read; `pagefs pg log` says why"
                   : "the default branch has had no writes at all in the last 15 minutes";
    }
    json_object_set_new(answer, "tables", list);
    json_object_set_new(answer, "system_id",
                        json_sprintf("%" PRId64, (int64_t)range->wal.last.control.system_id));
    pfs_json_set_uint(answer, "until_ns", until_ns);
    pfs_json_set_uint(answer, "span_ns", until_ns - since_ns);
    return NULL;
}

static void answer_anew(struct pfs_volume *vol, uint32_t branch, const char *cluster,
                        json_t *answer)
{
    const struct pfs_point head = {.branch = branch, .lsn = PFS_LSN_MAX, .exact = true};
    const char *unknown = "the default branch has no cluster, or several";
    struct pfs_pg_wal_range range;

    if (pfs_pg_wal_range_open(vol, &head, cluster, &range) == 0)
        unknown = count(vol, branch, &range, answer);
    pfs_pg_wal_range_close(&range);
    pfs_json_set_text(answer, "unknown", unknown);
}

/* Reading the WAL is costly, and any token may ask. So a volume counts for one request at a time,
 * and repeats its last answer for a minute, unless a caller without a token wants a fresh one. */
static int pg_traffic(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_name_lock lock = {.kind = PFS_LOCK_TRAFFIC, .name = ""};
    const char *cluster = pfs_arg_text(request, "cluster");
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    const uint32_t branch = c->default_branch;
    const struct pfs_path key = pfs_path(
        "%" PRIu64 " %s", pfs_catalog_branch(c, branch)->created_ns, cluster ? cluster : "");

    pfs_volume_catalog_put(node->volume, c);
    const int err = pfs_name_lock_acquire(node, &lock);

    if (err)
        return err;
    if (pfs_json_bool(request, "fresh"))
        node->traffic.valid_until_ns = 0;
    if (strcmp(key.s, node->traffic.key.s) != 0 || pfs_mono_ns() > node->traffic.valid_until_ns) {
        json_t *counted = json_object();

        answer_anew(node->volume, branch, cluster, counted);
        json_decref(node->traffic.answer);
        node->traffic.answer = counted;
        node->traffic.key = key;
        node->traffic.valid_until_ns =
            json_object_get(counted, "tables") ? pfs_mono_ns() + REPEAT_NS : 0;
    }
    json_object_update_new(answer, json_deep_copy(node->traffic.answer));
    pfs_name_lock_release(node, &lock);
    return 0;
}

/* clang-format off */
const struct pfs_operation pfs_pg_traffic_operations[] = {
    {"pg.traffic", pg_traffic, .reads = true, .place = PFS_AT_READER,
     .fields = {{"cluster", PFS_FIELD_TEXT}, {"fresh", PFS_FIELD_BOOL}},
     .role = PFS_MAY_READ,
     .token = {PFS_TOKEN_CONNECT, "count production's recent writes to each table", .fields = ""}},
    {0},
};
