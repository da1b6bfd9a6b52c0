#include "pg/history/changed_pages.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/json.h"
#include "fs/api/api.h"
#include "fs/client/client.h"
#include "pg/cluster/owner.h"

#define ALL_RUNS_MAX       4000000 /* of 8 bytes */
#define XID_RANGES_MAX     1000    /* in a request */
#define XACT_SEGMENT_PAGES 32
#define XACT_COMMITTED     1

/* Tablespaces aren't told apart: more pages than needed do no harm. */
struct changed_file {
    uint32_t database, number;
    struct pfs_pg_pages pages;
};

struct page_search {
    struct pfs_pg_side *sides;
    struct pfs_pg_changed_pages *out;
    uint64_t block_bytes, segment_blocks; /* of Postgres */
    uint64_t page_bytes;                  /* of the volume */
    /* The side that has had fewer transactions, and its next one. All xids have their epoch. */
    const struct pfs_pg_side *earlier;
    uint64_t next_xid;
    uint64_t xids[XID_RANGES_MAX][2]; /* committed on one side only: first and last */
    size_t n_xids;
};

static int by_number(const void *a, const void *b)
{
    const struct changed_file *x = a, *y = b;

    if (x->database != y->database)
        return x->database < y->database ? -1 : 1;
    return (x->number > y->number) - (x->number < y->number);
}

/* Parse a path that ends with DATABASE/NUMBER or DATABASE/NUMBER.SEGMENT. */
static bool parse_file(const char *path, struct changed_file *f, uint64_t *segment)
{
    const char *name = strrchr(path, '/'), *dir;
    char *end;

    if (!name || name[1] < '0' || name[1] > '9')
        return false;
    dir = memrchr(path, '/', (size_t)(name - path));
    f->database = (uint32_t)strtoul(dir ? dir + 1 : path, NULL, 10);
    f->number = (uint32_t)strtoul(name + 1, &end, 10);
    *segment = *end == '.' ? strtoul(end + 1, &end, 10) : 0;
    return !*end && f->database;
}

static void give_up(struct pfs_pg_changed_pages *c, const char *why)
{
    c->everything = true;
    snprintf(c->why, sizeof(c->why), "%.500s", why);
}

/* last: UINT64_MAX for the whole file. */
static int add(struct pfs_pg_changed_pages *c, const struct changed_file *key, uint64_t first,
               uint64_t last)
{
    struct changed_file **found = tfind(key, &c->files, by_number), *f = found ? *found : NULL;

    if (!f && (f = calloc(1, sizeof(*f)))) {
        f->database = key->database;
        f->number = key->number;
        if (!tsearch(f, &c->files, by_number)) {
            free(f);
            f = NULL;
        }
    }
    if (!f)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    f->pages.all |= last >= UINT32_MAX || c->n_runs == ALL_RUNS_MAX;
    c->n_runs += !f->pages.all;
    return pfs_pg_pages_add(&f->pages, (uint32_t)first, (uint32_t)last);
}

/* --- pages whose bytes differ ----------------------------------------------------------------- */

static uint64_t bound(const json_t *run, size_t i)
{
    return (uint64_t)json_integer_value(json_array_get(run, i));
}

/* Add the volume's pages from `from` up to, but without, `to` of a segment. */
static int add_range(struct page_search *s, const struct changed_file *f, uint64_t segment,
                     uint64_t from, uint64_t to)
{
    const uint64_t base = segment * s->segment_blocks;

    return from >= to ? 0
                      : add(s->out, f, base + from * s->page_bytes / s->block_bytes,
                            base + (to * s->page_bytes - 1) / s->block_bytes);
}

/* The runs have the pages that were written. Those that were cut off, and perhaps came back as
 * zeros, are only counted; they reach at least to the end of the shorter file. A file that was
 * replaced has no runs. */
static int add_segment(struct page_search *s, const struct changed_file *f, uint64_t segment,
                       const json_t *file)
{
    const uint64_t a = pfs_json_uint(file, "size_a"), b = pfs_json_uint(file, "size_b");
    const uint64_t longer = (pfs_max64(a, b) + s->page_bytes - 1) / s->page_bytes;
    const uint64_t counted = pfs_json_uint(file, "pages_changed");
    const char *kind = pfs_json_string(file, "kind");
    const json_t *runs = json_object_get(file, "pages"), *run;
    uint64_t shorter = pfs_min64(a, b) / s->page_bytes, written = 0;
    int err = 0;

    if (strcmp(kind, "changed") != 0 && strcmp(kind, "meta") != 0)
        return segment ? add_range(s, f, segment, 0, longer) : add(s->out, f, 0, UINT64_MAX);
    for (size_t i = 0; !err && (run = json_array_get(runs, i)); i++) {
        const uint64_t to = pfs_min64(bound(run, 1) + 1, longer);

        written += to - pfs_min64(bound(run, 0), to);
        err = add_range(s, f, segment, bound(run, 0), to);
    }
    if (counted > written)
        shorter -= written ? pfs_min64(shorter, counted) : shorter;
    return err ? err : add_range(s, f, segment, shorter, longer);
}

/* The last range grows over all that don't fit. */
static void add_xid(struct page_search *s, uint32_t low_bits)
{
    const uint32_t age = (uint32_t)s->next_xid - low_bits;
    const uint64_t xid = s->next_xid - age;
    uint64_t *range = s->n_xids ? s->xids[s->n_xids - 1] : NULL;

    if (age == 0 || age > INT32_MAX || age > s->next_xid) /* it hadn't begun on both sides */
        return;
    if (!range || (xid != range[1] + 1 && s->n_xids < XID_RANGES_MAX)) {
        range = s->xids[s->n_xids++];
        range[0] = range[1] = xid;
    }
    range[0] = pfs_min64(range[0], xid);
    range[1] = pfs_max64(range[1], xid);
}

/* A segment that one side lacks has no transaction to which a page of that side refers. */
static int compare_xact(struct page_search *s, const char *name)
{
    const uint64_t first = strtoull(name, NULL, 16) * XACT_SEGMENT_PAGES * s->block_bytes * 4;
    FILE *f[2] = {NULL, NULL};
    int err = 0, a, b;

    for (unsigned i = 0; i < 2 && !err; i++)
        err = pfs_pg_read_as_owner(s->sides[i].cluster.data, pfs_path("pg_xact/%s", name).s, &f[i]);
    for (uint64_t at = first; !err && (a = getc(f[0])) >= 0 && (b = getc(f[1])) >= 0; at += 4) {
        for (unsigned k = 0; a != b && k < 4; k++)
            if (((a >> 2 * k & 3) == XACT_COMMITTED) != ((b >> 2 * k & 3) == XACT_COMMITTED))
                add_xid(s, (uint32_t)(at + k));
    }
    for (unsigned i = 0; i < 2; i++) {
        if (f[i] && ferror(f[i]))
            err = pfs_fail(PFS_EIO, "reading pg_xact/%s failed", name);
        if (f[i])
            fclose(f[i]);
    }
    return err == PFS_ENOENT ? 0 : err;
}

static int on_file(void *ctx, json_t *file)
{
    struct page_search *s = ctx;
    const char *path = pfs_json_string(file, "path"), *name = strrchr(path, '/');
    struct changed_file f;
    uint64_t segment;
    int err = 0;

    if (strcmp(pfs_json_string(file, "type"), "file") != 0) {
        if (strcmp(pfs_json_string(file, "kind"), "renamed") == 0)
            give_up(s->out, "a directory was renamed");
    } else if (name && name - path >= 7 && strncmp(name - 7, "pg_xact", 7) == 0) {
        err = compare_xact(s, name + 1);
    } else if (parse_file(path, &f, &segment)) {
        err = add_segment(s, &f, segment, file);
    }
    json_decref(file);
    return err ? err : pfs_canceled();
}

static int on_list(void *ctx, json_t *answer, const char *key)
{
    (void)ctx, (void)answer, (void)key;
    return 0;
}

/* The sums come first, since they tell the size of the volume's pages. */
static int ask_volume(struct page_search *s, struct pfs_client *client)
{
    const struct pfs_api_list list = {on_list, on_file, s};
    json_t *request =
        json_pack("{s:s, s:s, s:s, s:b}", "op", "diff", "a", s->sides[0].branch.branch, "b",
                  s->sides[1].branch.branch, "stat", 1);
    json_t *sums = NULL, *rest = NULL;
    int err = pfs_client_call(client, request, 0, &sums);
    const json_t *stat = json_object_get(sums, "stat");

    json_object_del(request, "stat");
    pfs_json_set_bool(request, "pages", true);
    if (!err && pfs_json_uint(stat, "pages") == 0) /* each server has written its control file */
        err = pfs_fail(PFS_EINTERNAL, "the volume has no record of the servers' checkpoints");
    if (!err) {
        s->page_bytes = pfs_json_uint(stat, "bytes") / pfs_json_uint(stat, "pages");
        err = pfs_client_stream(client, request, &list, &rest);
    }
    json_decref(request);
    json_decref(sums);
    json_decref(rest);
    return err;
}

/* --- transactions that are committed on one side ---------------------------------------------- */

static int add_touched(struct page_search *s, const json_t *files)
{
    const json_t *file, *run;
    int err = 0;

    for (size_t i = 0; (file = json_array_get(files, i)); i++) {
        const struct changed_file f = {.database = (uint32_t)pfs_json_uint(file, "database"),
                                       .number = (uint32_t)pfs_json_uint(file, "number")};

        for (size_t k = 0; !err && (run = json_array_get(json_object_get(file, "blocks"), k)); k++)
            err = add(s->out, &f, bound(run, 0), bound(run, 1));
    }
    return err;
}

/* A page that is the same on both sides was written before they parted, so the WAL of either has
 * its changes. With wal_level=minimal that lacks the rows of a file that the transaction has made,
 * but only one side's catalog knows such a file. */
static int ask_wal(struct page_search *s, struct pfs_client *client)
{
    const char *dir = s->earlier->cluster.data + strlen(s->earlier->branch.root);
    json_t *xids = json_array(), *reply = NULL, *request;
    int err = 0;

    for (size_t i = 0; i < s->n_xids; i++)
        json_array_append_new(
            xids, json_pack("[I, I]", (json_int_t)s->xids[i][0], (json_int_t)s->xids[i][1]));
    request =
        json_pack("{s:s, s:s, s:o, s:o}", "op", "pg.pages", "branch", s->earlier->branch.branch,
                  "xids", xids, "cluster", pfs_json_text(*dir ? dir : "/"));
    if (pfs_client_call(client, request, 0, &reply))
        give_up(s->out,
                pfs_path("the WAL of open transactions can't be read: %s", pfs_err_message()).s);
    else
        err = add_touched(s, json_object_get(reply, "files"));
    json_decref(request);
    json_decref(reply);
    return err ? err : pfs_canceled();
}

/* --- both ------------------------------------------------------------------------------------- */

static int checkpoint(struct page_search *s)
{
    static const char facts[] =
        "select database_block_size, blocks_per_segment, split_part(next_xid, ':', 1)::int8 * "
        "4294967296 + split_part(next_xid, ':', 2)::int8 "
        "from pg_control_init(), pg_control_checkpoint()";
    int err = 0;

    for (unsigned i = 0; i < 2 && !err; i++) {
        struct pfs_pg_session *sql = s->sides[i].sql;

        if ((err = pfs_pg_sql_run(sql, "checkpoint", 0, NULL)) ||
            (err = pfs_pg_sql_run(sql, facts, 0, NULL)))
            break;
        s->block_bytes = strtoull(pfs_pg_sql_value(sql, 0, 0), NULL, 10);
        s->segment_blocks = strtoull(pfs_pg_sql_value(sql, 0, 1), NULL, 10);
        const uint64_t next_xid = strtoull(pfs_pg_sql_value(sql, 0, 2), NULL, 10);

        if (next_xid < s->next_xid) {
            s->next_xid = next_xid;
            s->earlier = &s->sides[i];
        }
    }
    return err;
}

int pfs_pg_changed_pages_find(struct pfs_pg_side sides[2], struct pfs_pg_changed_pages *out)
{
    struct page_search s = {.sides = sides, .out = out, .next_xid = UINT64_MAX};
    struct pfs_pg_control control;
    struct pfs_client *client = NULL;
    int err;

    *out = (struct pfs_pg_changed_pages){.all.all = true};
    if (pfs_pg_cluster_control(&sides[0].cluster, PFS_PG_CONTROL_HEAD, &control)) {
        give_up(out, pfs_path("the control file can't be read: %s", pfs_err_message()).s);
        return 0;
    }
    if (pfs_pg_version_is_unknown(sides[0].cluster.data, "")) {
        give_up(out, "this pagefs doesn't know the formats of that version of Postgres");
        return 0;
    }
    if (!(err = checkpoint(&s)) && !(err = pfs_client_open(sides[0].branch.volume, &client)) &&
        !(err = ask_volume(&s, client)) && s.n_xids)
        err = ask_wal(&s, client);
    pfs_client_close(client);
    return err;
}

struct pfs_pg_pages *pfs_pg_changed_pages_of(struct pfs_pg_changed_pages *c, const char *file)
{
    struct changed_file key, **found;
    uint64_t segment;

    if (c->everything || !parse_file(file, &key, &segment))
        return &c->all;
    found = tfind(&key, &c->files, by_number);
    return found ? &(*found)->pages : &c->none;
}

static void free_file(void *file)
{
    pfs_pg_pages_release(&((struct changed_file *)file)->pages);
    free(file);
}

void pfs_pg_changed_pages_release(struct pfs_pg_changed_pages *c)
{
    tdestroy(c->files, free_file);
    c->files = NULL;
}
