#include "apps/mistakes/bisect.h"

#include <inttypes.h>
#include <string.h>

#include "apps/mistakes/bisect_search.h"
#include "base/cancel.h"
#include "base/json.h"
#include "fs/client/client.h"

#define NO_COMMIT                                                                                  \
    "the answer has changed, but not with a commit. The query may depend on the time, on random "  \
    "values, on a sequence or on statistics; ask only about rows and tables"

struct bisection {
    const struct pfs_bisect_question *q;
    struct pfs_progress *progress;
    struct pfs_path since, until; /* points that stay where they are */
    struct pfs_path prefix;       /* of points in the cluster's WAL: "main@", or "main@/data:" */
    pfs_lsn end;                  /* of the WAL at `until`; 0 if there are no commits */
    struct pfs_bisect_answer first, last, before, after;
    unsigned servers;
};

/* --- the WAL ---------------------------------------------------------------------------------- */

/* "main" and "main@-5min" move on while we search. */
static int fix_point(const struct bisection *b, const char *point, struct pfs_path *out)
{
    json_t *reply = NULL;
    const int err = pfs_client_ask_new(
        b->q->volume, json_pack("{s:s, s:s}", "op", "resolve", "point", point), &reply);
    const char *branch = pfs_json_string(reply, "branch");
    const char *cut = pfs_json_string(reply, "cut_pg_lsn");

    if (*branch && (*cut || !pfs_json_bool(reply, "cut")))
        *out =
            pfs_path("%s@%s%s%s", branch, pfs_json_string(reply, "lsn"), *cut ? ":pg:" : "", cut);
    else
        *out = pfs_path("%s", point);
    json_decref(reply);
    return err;
}

/* Takes the request, which has the fields that choose among the transactions. */
static int read_log(const struct bisection *b, json_t *request, json_t **reply)
{
    const char *dir = b->q->options->pgdata;

    pfs_json_set_text(request, "op", "pg.log");
    pfs_json_set_text(request, "since", b->since.s);
    pfs_json_set_text(request, "until", b->until.s);
    if (dir)
        pfs_json_set_text(request, "cluster", dir);
    *reply = NULL;
    return pfs_client_ask_new(b->q->volume, request, reply);
}

static json_t *listed(const json_t *reply, size_t i)
{
    return json_array_get(json_object_get(reply, "transactions"), i);
}

static int list_commits(void *ctx, pfs_lsn from, pfs_lsn to, struct pfs_bisect_commit *out,
                        size_t max, size_t *n)
{
    json_t *request = json_pack("{s:b, s:I}", "commits", true, "limit", (json_int_t)max), *reply;
    int err;

    pfs_json_set_text(request, "since_pg_lsn", pfs_lsn_print(from).s);
    pfs_json_set_text(request, "until_pg_lsn", pfs_lsn_print(to).s);
    err = read_log(ctx, request, &reply);
    for (*n = 0; !err && *n < max && listed(reply, *n); ++*n) {
        out[*n].xid = pfs_json_uint(listed(reply, *n), "xid");
        err = pfs_lsn_parse(pfs_json_string(listed(reply, *n), "pg_lsn"), &out[*n].lsn);
    }
    json_decref(reply);
    return err ? err : pfs_canceled();
}

/* This also tells, before a server is started, whether the WAL can be read, and may be. */
static int find_cluster(struct bisection *b, json_t *result)
{
    json_t *reply;
    int err = read_log(b, json_pack("{s:b, s:i}", "commits", true, "limit", 1), &reply);
    const char *after = pfs_json_string(listed(reply, 0), "after"), *colon = strrchr(after, ':');

    if (colon) {
        b->prefix = pfs_path("%.*s", (int)(colon - after) - (int)strlen("xid"), after);
        err = pfs_lsn_parse(pfs_json_string(reply, "end_pg_lsn"), &b->end);
    }
    pfs_json_set_text(result, "branch", pfs_json_string(reply, "branch"));
    json_decref(reply);
    return err;
}

static struct pfs_path point_of(const struct bisection *b, const char *kind, uint64_t xid)
{
    return pfs_path("%s%s:%" PRIu64, b->prefix.s, kind, xid);
}

/* Add its entry in the log. */
static int describe(const struct bisection *b, uint64_t xid, json_t *result)
{
    json_t *reply;
    int err = read_log(b, json_pack("{s:I}", "xid", (json_int_t)xid), &reply);

    if (!err && json_object_set(result, "transaction", listed(reply, 0)))
        err = pfs_fail(PFS_EIO, "it is no longer in the log");
    json_decref(reply);
    return err ? pfs_context(err, "the answer has changed with transaction %" PRIu64, xid) : 0;
}

/* --- the answers ------------------------------------------------------------------------------ */

static int ask(struct bisection *b, const char *point, const char *what,
               struct pfs_bisect_answer *out)
{
    b->progress->next_ns = 0;
    pfs_progress_show(b->progress, "server %u: %s", ++b->servers, what);
    return pfs_bisect_ask(b->q, point, out);
}

static int is_changed(void *ctx, const struct pfs_bisect_commit *commit, uint64_t left, bool *out)
{
    struct bisection *b = ctx;
    const struct pfs_path what = pfs_path("%" PRIu64 " commits are left, about %d more servers",
                                          left, 64 - __builtin_clzll(left | 1));
    struct pfs_bisect_answer answer;
    const int err = ask(b, point_of(b, "xid", commit->xid).s, what.s, &answer);

    *out = !err && answer.digest != b->first.digest;
    json_decref(*out ? b->after.shown : answer.shown);
    if (*out)
        b->after = answer;
    return err;
}

static int search(struct bisection *b, json_t *result)
{
    const struct pfs_bisect_source source = {list_commits, is_changed, b};
    struct pfs_bisect_commit found;
    int err = pfs_bisect_search(&source, b->end, &found);

    if (!err && found.lsn)
        err = ask(b, point_of(b, "before-xid", found.xid).s, "checking the result", &b->before);
    if (err)
        return err;
    if (!b->end)
        return pfs_fail(PFS_EINVAL,
                        "the answers differ, but nothing was committed after --since "
                        "and up to --until. If these are in the right order, " NO_COMMIT);
    if (!found.lsn)
        return pfs_fail(PFS_EINVAL, NO_COMMIT);
    if (b->before.digest != b->first.digest)
        return pfs_fail(PFS_EINVAL, "before transaction %" PRIu64 ", " NO_COMMIT, found.xid);
    json_object_set(result, "answer_before", b->before.shown);
    json_object_set(result, "answer_after", b->after.shown);
    pfs_json_set_bool(result, "changed_again", b->after.digest != b->last.digest);
    return describe(b, found.xid, result);
}

int pfs_bisect(const struct pfs_bisect_question *q, const char *since, const char *until,
               struct pfs_progress *progress, json_t **out)
{
    struct bisection b = {.q = q, .progress = progress};
    json_t *result = json_object();
    int err;

    if (!(err = fix_point(&b, since, &b.since)) && !(err = fix_point(&b, until, &b.until)) &&
        !(err = find_cluster(&b, result)) &&
        !(err = ask(&b, b.since.s, "the answer at the beginning", &b.first)))
        err = ask(&b, b.until.s, "the answer at the end", &b.last);
    if (!err && b.first.digest != b.last.digest)
        err = search(&b, result);
    else
        json_object_set_new(result, "transaction", json_null());
    pfs_progress_clear(progress);
    pfs_json_set_text(result, "database", q->database);
    pfs_json_set_uint(result, "servers", b.servers);
    json_object_set_new(result, "answer_since", b.first.shown);
    json_object_set_new(result, "answer_until", b.last.shown);
    json_decref(b.before.shown);
    json_decref(b.after.shown);
    if (err)
        json_decref(result);
    *out = err ? NULL : result;
    return err;
}
