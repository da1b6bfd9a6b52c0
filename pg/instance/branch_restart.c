#include "pg/instance/branch_restart.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "fs/client/open_files.h"
#include "pg/cluster/external_dirs.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/instance/branch_servers.h"
#include "pg/instance/systemd_unit.h"
#include "pg/policy/outage.h"

#define SERVERS_MAX 16

struct around {
    const char *volume, *branch;
    const struct pfs_pg_restart_report *report;
    struct pfs_path root;
    unsigned n, stopped;
    struct pfs_pg_outage servers[SERVERS_MAX];
    struct pfs_path pgdata[SERVERS_MAX]; /* for each, as --pgdata takes it */
};

/* --- while the servers run -------------------------------------------------------------------- */

static int note_server(void *ctx, const char *root, const char *relative,
                       const struct pfs_pg_server *server)
{
    struct around *a = ctx;

    (void)root;
    if (a->n == SERVERS_MAX)
        return pfs_fail(PFS_EBUSY, "more than %d servers are running on it", SERVERS_MAX);
    a->pgdata[a->n] = pfs_path("/%s", relative);
    return pfs_pg_outage_note(server, &a->servers[a->n++]);
}

/* Have the volume check the request. *state is the directory of the state that the branch would
 * get, or "" if that state's branch has no name. */
static int check_request(const struct pfs_pg_place *p, const json_t *request,
                         struct pfs_path *state)
{
    json_t *check = json_deep_copy(request), *reply;
    int err;

    json_object_del(check, ".restart");
    json_object_set_new(check, "op", json_string("branch.check_reset"));
    json_object_set_new(
        check, "restore",
        json_boolean(strcmp(pfs_json_string(request, "op"), "branch.restore") == 0));
    err = pfs_client_ask_new(p->volume, check, &reply);
    state->s[0] = '\0';
    if (*pfs_json_string(reply, "branch") && strchr(pfs_json_string(reply, "lsn"), '/')) {
        *state = pfs_path("%s/snapshots/%s@%s", p->mount, pfs_json_string(reply, "branch"),
                          pfs_json_string(reply, "lsn"));
        *strrchr(state->s, '/') = '-';
    }
    json_decref(reply);
    return err;
}

/* The server's settings, with paths that lead into `data` instead of its own data directory. */
static int move_settings(const struct pfs_pg_outage *server, const char *data,
                         struct pfs_pg_settings *out)
{
    const size_t len = strlen(server->data.s);
    int err = 0;

    for (unsigned i = 0; i < server->settings.n && !err; i++) {
        const char *setting = server->settings.all[i], *at = strstr(setting, server->data.s);

        if (at && len > 0 && (at[len] == '/' || !at[len]))
            err =
                pfs_pg_settings_add(out, "%.*s%s%s", (int)(at - setting), setting, data, at + len);
        else
            err = pfs_pg_settings_add(out, "%s", setting);
    }
    return err;
}

static int check_state(const char *state, const char *pgdata, const struct pfs_pg_outage *server)
{
    struct pfs_pg_cluster c;
    struct pfs_pg_settings settings = {0};
    bool configured = false;
    int err = pfs_pg_cluster_open(state, pgdata, *server->bindir.s ? server->bindir.s : NULL, &c);

    if (err == PFS_EINVAL && *c.version && pfs_exists(server->data.s, PFS_PG_UPGRADE_FILE))
        return pfs_fail(err,
                        "that state has Postgres %s, from before the upgrade: go back with "
                        "`pagefs pg upgrade --rollback` first",
                        c.version);
    c.is_in_past = true; /* its configuration may include files of root's */
    if (!err)
        err = move_settings(server, c.data, &settings);
    if (!err)
        err = pfs_pg_cluster_find_config(&c, &settings, true);
    if (!err) /* a copy that has none gets one when it is started */
        err = pfs_check_exists("", c.config, &configured);
    if (configured)
        err = pfs_pg_outage_check_config(&c, &settings);
    pfs_pg_settings_release(&settings);
    return err ? pfs_context(err, "the server couldn't start on that state") : 0;
}

/* A cluster that can't be started can't be harmed either. */
static int check_outside(void *state, const char *relative)
{
    struct pfs_pg_cluster c;

    return pfs_pg_cluster_find(state, relative, &c)
               ? 0
               : pfs_pg_owner_run(&c, pfs_pg_external_dirs_check);
}

/* A follower's cluster is always in the directory data. */
static int check_cutover(const struct pfs_pg_place *p, const char *state)
{
    const bool has_followed = pfs_exists(state, "data/" PFS_PG_FOLLOWER_MARK) ||
                              pfs_exists(state, "data/" PFS_PG_FOLLOWED_MARK);
    struct pfs_path root;
    bool is_cut_over;

    if (!has_followed || pfs_exists(state, "data/" PFS_PG_CUTOVER_MARK))
        return 0;
    int err = pfs_pg_place_root(p, pfs_pg_place_default(p), &root);

    if (err || (err = pfs_check_exists(root.s, "data/" PFS_PG_CUTOVER_MARK, &is_cut_over)) ||
        !is_cut_over)
        return err;
    return pfs_fail(PFS_EINVAL,
                    "nothing was changed: that state is from before the cut-over, so it lacks "
                    "production's passwords, settings and sequence values. Bring data back with "
                    "`pagefs undo` or `pagefs pg recover`. To go back anyway, first remove "
                    "%s/data/" PFS_PG_CUTOVER_MARK,
                    root.s);
}

/* What can't be seen from here is checked when the server is started. */
int pfs_pg_check_going_back(const char *volume, const json_t *request)
{
    const char *name = pfs_json_string(request, "name");
    struct pfs_pg_place p = {0};
    struct pfs_path state = {""};
    int err = 0;

    if (pfs_client_is_delegated(volume, NULL) || pfs_pg_place_open(volume, &p) ||
        !pfs_pg_place_branch(&p, name)) {
        /* Nothing is mounted, or the request will be refused. */
    } else if (strcmp(pfs_json_string(request, "op"), "branch.promote") == 0) {
        if (strcmp(pfs_json_string(pfs_pg_place_branch(&p, name), "parent"),
                   pfs_pg_place_default(&p)) == 0)
            err = pfs_pg_place_root(&p, name, &state);
    } else if (strcmp(name, pfs_pg_place_default(&p)) == 0) {
        err = check_request(&p, request, &state);
    }
    if (!err && *state.s)
        err = check_cutover(&p, state.s);
    pfs_pg_place_close(&p);
    if (!err && *state.s &&
        pfs_pg_cluster_each(state.s, NULL, check_outside, state.s) == PFS_EINVAL)
        err = pfs_context(PFS_EINVAL, "nothing was changed");
    return err;
}

/* A quota is no obstacle: going back may be what frees the space. */
static int check_all(struct around *a, const struct pfs_pg_place *p, const json_t *request)
{
    const bool is_default = strcmp(pfs_pg_place_default(p), a->branch) == 0;
    pid_t pids[SERVERS_MAX];
    bool has_outside = false;
    struct pfs_path state;
    int err = pfs_pg_servers_each(a->root.s, NULL, note_server, a);

    if (err || a->n == 0)
        return err;
    err = check_request(p, request, &state);
    if (!err && *state.s && is_default)
        err = check_cutover(p, state.s);
    for (unsigned i = 0; i < a->n; i++)
        has_outside |=
            pfs_pg_external_dirs_may_exist(pfs_path("%s%s", a->root.s, a->pgdata[i].s).s);
    if (!err && has_outside) {
        /* So that the check sees what the shutdown would write. It may be refused to us. */
        (void)!pfs_pg_servers_checkpoint(a->volume, a->branch);
        err = pfs_pg_check_going_back(a->volume, request);
    }
    for (unsigned i = 0; i < a->n && !err; i++) {
        pids[i] = a->servers[i].pid;
        pfs_pg_unit_find(&a->servers[i], is_default);
        err = *state.s ? check_state(state.s, a->pgdata[i].s, &a->servers[i]) : 0;
    }
    return err ? err : pfs_check_open_files(a->root.s, a->branch, pids, a->n);
}

/* --- the outage ------------------------------------------------------------------------------- */

static int stop_all(struct around *a)
{
    if (a->n > 0)
        pfs_pg_outage_begin();
    for (; a->stopped < a->n; a->stopped++) {
        const char *pgdata = a->pgdata[a->stopped].s;
        const char *unit = a->servers[a->stopped].unit;
        struct pfs_pg_server server;
        int err;

        if (*unit && (err = pfs_pg_unit_stop(unit)))
            return err;
        if ((err = pfs_pg_server_inspect(pfs_path("%s%s", a->root.s, pgdata).s, &server)))
            return err;
        if (server.pid && (err = pfs_pg_servers_stop(a->root.s, pgdata + 1, &server, SIGINT)))
            return err;
        if (a->servers[a->stopped].pid) /* a recalled one was reported by its own command */
            a->report->stopped(a->branch, &a->servers[a->stopped]);
    }
    return 0;
}

static bool start_again(const struct around *a, unsigned i)
{
    const struct pfs_pg_outage *was = &a->servers[i];
    struct pfs_pg_started started;
    struct pfs_pg_place p = {0};
    int err = pfs_pg_place_open(a->volume, &p);

    if (!err)
        err = pfs_pg_branch_start_again(&p, a->branch, a->pgdata[i].s, was, &started);
    if (!err)
        a->report->started(&started);
    else if (err != PFS_EEXIST) /* systemd may start a server as soon as its mount appears */
        a->report->failed();
    pfs_pg_place_close(&p);
    return !err || err == PFS_EEXIST;
}

/* err: of the work, which has changed nothing if it has failed. */
static int start_all(const struct around *a, int err)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    bool started = true;

    for (unsigned i = 0; i < a->stopped; i++)
        if (pfs_pg_spec_is_restarted(&a->servers[i].spec))
            started &= start_again(a, i);
    if (err)
        return pfs_fail(err, "%s%s", why.s, started ? "" : "; and its server didn't restart");
    return started ? 0 : pfs_fail(PFS_EIO, "the branch was changed, but its server didn't restart");
}

static void release_around(struct around *a)
{
    for (unsigned i = 0; i < a->n; i++)
        pfs_pg_settings_release(&a->servers[i].settings);
}

int pfs_pg_restart_around(const char *volume, const json_t *request, int (*work)(void *ctx),
                          void *ctx, const struct pfs_pg_restart_report *report)
{
    struct around a = {
        .volume = volume, .branch = pfs_json_string(request, "name"), .report = report};
    struct pfs_pg_place p = {0};
    int err;

    if (pfs_client_is_delegated(volume, NULL))
        return pfs_fail(PFS_EACCES, "--restart is for root and the volume's owner: use `pagefs pg "
                                    "stop` before, and `pagefs pg start` afterwards");
    err = pfs_pg_place_open(volume, &p);
    if (!err)
        err = pfs_pg_place_root(&p, a.branch, &a.root);
    if (!err)
        err = check_all(&a, &p, request);
    else if (err == PFS_ENOENT) /* without a mount or the branch, no server runs there */
        err = 0;
    pfs_pg_place_close(&p);
    if (!err) {
        err = stop_all(&a);
        err = start_all(&a, err ? err : work(ctx));
    }
    release_around(&a);
    return err;
}

/* --- all branches ----------------------------------------------------------------------------- */

struct pfs_pg_pause {
    struct pfs_pg_place place; /* has the names of the branches */
    json_t *recalled;          /* or else this has them; see pfs_pg_pause_recall() */
    struct around *branches;   /* the branches that have servers, the default branch first */
    unsigned n;
};

static int note_branch(struct pfs_pg_pause *pause, const char *name,
                       const struct pfs_pg_restart_report *report)
{
    const bool is_default = strcmp(name, pfs_pg_place_default(&pause->place)) == 0;
    struct around *a;
    int err = pfs_array_grow(&pause->branches, pause->n, 1, sizeof(*a));

    if (err)
        return err;
    a = &pause->branches[pause->n];
    *a = (struct around){.branch = name, .report = report};
    err = pfs_pg_place_root(&pause->place, name, &a->root);
    if (!err)
        err = pfs_pg_servers_each(a->root.s, NULL, note_server, a);
    pause->n += a->n > 0;
    for (unsigned i = 0; i < a->n && !err; i++) {
        if (!pfs_pg_spec_is_restarted(&a->servers[i].spec))
            return pfs_fail(PFS_EBUSY, "another program manages the server on branch %s", name);
        pfs_pg_unit_find(&a->servers[i], is_default);
        err = check_state(a->root.s, a->pgdata[i].s, &a->servers[i]);
    }
    return err;
}

static int note_branches(struct pfs_pg_pause *pause, const struct pfs_pg_restart_report *report)
{
    const json_t *all = json_object_get(pause->place.list, "branches"), *branch;
    const char *first = pfs_pg_place_default(&pause->place);
    int err = 0;

    for (unsigned pass = 0; pass < 2; pass++)
        for (size_t i = 0; !err && (branch = json_array_get(all, i)); i++) {
            const char *name = pfs_json_string(branch, "name");
            const bool is_due = (strcmp(name, first) == 0) == (pass == 0);

            if (*name && is_due && pfs_json_bool(branch, "open"))
                err = note_branch(pause, name, report);
        }
    return err;
}

static int check_unmountable(const struct pfs_pg_pause *pause, const char *mountpoint, pid_t mount)
{
    pid_t *pids = calloc((size_t)pause->n * SERVERS_MAX + 1, sizeof(*pids));
    unsigned n = 0;
    int err;

    if (!pids)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pids[n++] = mount;
    for (const struct around *a = pause->branches; a < pause->branches + pause->n; a++)
        for (unsigned i = 0; i < a->n; i++)
            pids[n++] = a->servers[i].pid;
    err = pfs_check_open_files(mountpoint, NULL, pids, n);
    free(pids);
    return err;
}

int pfs_pg_pause_prepare(const char *mountpoint, pid_t mount,
                         const struct pfs_pg_restart_report *report, struct pfs_pg_pause **out)
{
    struct pfs_pg_pause *pause = calloc(1, sizeof(*pause));
    int err = pause ? pfs_pg_place_open(mountpoint, &pause->place)
                    : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err)
        err = note_branches(pause, report);
    if (!err)
        err = check_unmountable(pause, mountpoint, mount);
    if (err)
        pfs_pg_pause_destroy(pause);
    *out = err ? NULL : pause;
    return err;
}

json_t *pfs_pg_pause_describe(const struct pfs_pg_pause *pause)
{
    json_t *servers = json_array();

    for (const struct around *a = pause->branches; a < pause->branches + pause->n; a++)
        for (unsigned i = 0; i < a->n; i++)
            json_array_append_new(servers,
                                  json_pack("{s:s, s:s, s:s, s:i, s:s}", "branch", a->branch,
                                            "root", a->root.s, "pgdata", a->pgdata[i].s, "port",
                                            (int)a->servers[i].port, "unit", a->servers[i].unit));
    return servers;
}

int pfs_pg_pause_recall(json_t *servers, const struct pfs_pg_restart_report *report,
                        struct pfs_pg_pause **out)
{
    struct pfs_pg_pause *pause = calloc(1, sizeof(*pause));

    if (!pause ||
        !(pause->branches = calloc(json_array_size(servers) + 1, sizeof(struct around)))) {
        free(pause);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    pause->recalled = json_incref(servers);
    for (const json_t *server; (server = json_array_get(servers, pause->n)); pause->n++) {
        struct around *a = &pause->branches[pause->n];

        a->branch = pfs_json_string(server, "branch");
        a->report = report;
        a->root = pfs_path("%s", pfs_json_string(server, "root"));
        a->pgdata[a->n++] = pfs_path("%s", pfs_json_string(server, "pgdata"));
        a->servers[0].port = (unsigned)pfs_json_uint(server, "port");
        PFS_SET_TEXT(a->servers[0].unit, pfs_json_string(server, "unit"));
    }
    *out = pause;
    return 0;
}

/* The command line of a recalled server is in its data directory. */
static int recall_start(struct around *a)
{
    struct pfs_pg_outage last;
    const int err =
        pfs_pg_outage_of_last_start(pfs_path("%s%s", a->root.s, a->pgdata[0].s).s, &last);

    if (err)
        return err;
    last.port = a->servers[0].port;
    memcpy(last.unit, a->servers[0].unit, sizeof(last.unit));
    pfs_pg_settings_release(&a->servers[0].settings);
    a->servers[0] = last;
    a->stopped = 1;
    return 0;
}

/* Replicas stop before their primary, and start after it. */
int pfs_pg_pause_begin(struct pfs_pg_pause *pause)
{
    int err = 0;

    for (unsigned i = pause->n; i-- > 0 && !err;)
        err = stop_all(&pause->branches[i]);
    return err;
}

bool pfs_pg_pause_end(struct pfs_pg_pause *pause, const char *mountpoint)
{
    bool started = true;

    for (struct around *a = pause->branches; a < pause->branches + pause->n; a++) {
        a->volume = mountpoint;
        if (pause->recalled && recall_start(a)) {
            a->report->failed();
            started = false;
        } else {
            started &= start_all(a, 0) == 0;
        }
    }
    return started;
}

void pfs_pg_pause_destroy(struct pfs_pg_pause *pause)
{
    if (!pause)
        return;
    for (unsigned i = 0; i < pause->n; i++)
        release_around(&pause->branches[i]);
    free(pause->branches);
    json_decref(pause->recalled);
    pfs_pg_place_close(&pause->place);
    free(pause);
}
