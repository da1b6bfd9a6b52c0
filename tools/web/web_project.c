#include "tools/web/web_project.h"

#include <string.h>

#include "apps/dev/address/dev_address.h"
#include "apps/dev/commands/cmd_dev.h"
#include "apps/dev/dev_space.h"
#include "base/cancel.h"
#include "base/json.h"
#include "pg/history/side.h"
#include "tools/web/web_query.h"

/* --- the database ----------------------------------------------------------------------------- */

/* The page asks this again and again, so it neither creates nor wakes anything. */
static void describe(const struct dev_call *c, json_t *answer)
{
    const struct dev_project *p = &c->project;
    const struct pfs_dev_branch *branch = pfs_dev_branch_named(&p->catalog, c->target.branch.s);
    const struct pfs_dev_record *record = c->target.exists ? dev_record_of(p, branch) : NULL;

    pfs_json_set_text(answer, "name", c->target.name.s);
    pfs_json_set_text(answer, "branch", c->target.branch.s);
    pfs_json_set_uint(answer, "id", record ? branch->id : 0);
    pfs_json_set_text(answer, "origin", record ? record->origin : "");
    pfs_json_set_uint(answer, "disk_bytes", dev_disk_bytes(p));
}

static int answer_url(struct dev_call *c, json_t *answer)
{
    int err;

    c->json = true; /* so that nothing is printed */
    err = dev_call_print_url(c);
    if (err)
        return err;
    describe(c, answer);
    pfs_json_set_text(answer, "url", c->db.url.s);
    pfs_json_set_text(answer, "database", c->db.database.s);
    pfs_json_set_text(answer, "role", c->db.role.s);
    return 0;
}

/* --- queries ---------------------------------------------------------------------------------- */

struct query {
    const char *sql, *database;
    json_t *answer;
};

static int query_at(const struct query *q, const struct dev_database *db,
                    const struct pfs_pg_cluster *cluster, const char *host, const char *port)
{
    struct pfs_pg_session *s;
    int err = pfs_pg_sql_open_as(cluster, host, port, db->role.s, db->password.s,
                                 *q->database ? q->database : db->database.s, &s);

    if (!err)
        err = web_query_run(s, q->sql, q->answer);
    pfs_pg_sql_close(&s);
    return err;
}

static int query_present(const struct dev_database *db, const struct query *q)
{
    const struct pfs_pg_server *server = &db->at.server;
    const char *host = *db->password.s ? DEV_HOST : server->sockets;

    return query_at(q, db, &db->at.cluster, host, pfs_path("%u", server->port).s);
}

static int query_past(const struct dev_call *c, const char *point, const struct query *q)
{
    const struct pfs_pg_options o = {
        .pgdata = "data", .bindir = c->db.at.cluster.bindir, .only_queried = true};
    struct pfs_pg_side side;
    int err = pfs_pg_sides_start(c->project.volume.s, &point, 1, &o, &side);

    if (!err)
        err = query_at(q, &c->db, &side.cluster, side.branch.own, PFS_PG_TEMP_PORT);
    return pfs_pg_sides_end(&side, 1, err);
}

static int answer_query(struct dev_call *c, const json_t *request, json_t *answer)
{
    const struct query q = {pfs_json_string(request, "sql"), pfs_json_string(request, "database"),
                            answer};
    const char *name = pfs_json_string(request, "name"), *when = pfs_json_string(request, "time");
    struct pfs_path point;
    int err = dev_call_start(c);

    if (!err && *name && strcmp(name, c->target.name.s) != 0)
        return pfs_fail(PFS_EBUSY, "git has switched to %s meanwhile: run it again",
                        c->target.name.s);
    if (!err && *when)
        err = dev_call_find_past(c, when + (*when == '@'), &point);
    if (!err && *when)
        err = dev_check_origin(&c->project, point.s);
    err = dev_project_close(&c->project, err); /* clients needn't wait */
    if (err)
        return err;
    pfs_cancel_on_signals();
    return *when ? query_past(c, point.s, &q) : query_present(&c->db, &q);
}

int web_project_answer(const json_t *request, json_t *answer)
{
    const char *op = pfs_json_string(request, "op");
    struct dev_call c = {0};
    int err = dev_project_find(&c.project);

    if (!err && !pfs_exists(c.project.mount.s, "branches")) /* a page mustn't undo `dev stop` */
        return pfs_fail(PFS_ENOENT, "the project is stopped: run `pagefs dev up`");
    if (!err)
        err = dev_project_enter(&c.project);
    if (!err)
        err = dev_target_find(&c.project, NULL, &c.target);
    if (!err && strcmp(op, "dev.query") == 0)
        err = answer_query(&c, request, answer);
    else if (!err && strcmp(op, "dev.url") == 0)
        err = answer_url(&c, answer);
    else if (!err)
        describe(&c, answer);
    return dev_project_close(&c.project, err);
}
