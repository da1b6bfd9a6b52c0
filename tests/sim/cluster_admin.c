/* Requests about snapshots, branches and safekeepers, sent through a mount. One that fails may have
 * been carried out, or be carried out later. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/json.h"
#include "base/path.h"
#include "fs/api/api.h"
#include "tests/sim/cluster_world.h"

#define RETIRED_MAX 24 /* so that the ids of branches stay within the model's */

int admin_call(struct pfs_node *node, json_t *request, uint32_t *id)
{
    char *text = json_dumps(request, JSON_COMPACT);
    json_t *answer;
    int err;

    os_say("asks %s", text);
    err = pfs_api_call(node, NULL, request, &answer);
    *id = err ? 0 : (uint32_t)pfs_json_uint(answer, "id");
    if (err)
        os_say("is refused: %s: %s", pfs_err_name(err), pfs_err_message());
    else
        os_say("is answered, id %u", *id);
    world->counts[CHANGES] += !err;
    json_decref(answer);
    json_decref(request);
    free(text);
    return err;
}

/* --- snapshots -------------------------------------------------------------------------------- */

void admin_check_snapshot(struct pfs_node *node, unsigned number, bool whole)
{
    struct model *m = &world->model;
    char name[32];
    struct reading r;

    if (!m->snapshots[number].made)
        return;
    snprintf(name, sizeof(name), "s%u", number);
    if (files_read_point(node, name, whole, &r)) {
        if (world->calm && this_host()->job == JOB_VERIFY)
            model_broken("lost: snapshot %s can't be read: %s", name, pfs_err_message());
        return;
    }
    os_say("reads entry %u in snapshot %s", r.last, name);
    model_now(r.last, m->snapshots[number].at_least, pfs_path("snapshot %s", name).s);
    if (m->snapshots[number].read && m->snapshots[number].state != r.last)
        os_fail("content: snapshot %s ended with entry %u, and now with %u", name,
                m->snapshots[number].state, r.last);
    m->snapshots[number].read = true;
    m->snapshots[number].state = r.last;
}

static void snapshot(struct pfs_node *node, unsigned of)
{
    struct model *m = &world->model;
    const struct known before = m->known;
    const unsigned number = m->n_snapshots;
    struct pfs_point point;
    char name[32];
    uint32_t id;

    if (number == MODEL_SNAPSHOTS)
        return;
    snprintf(name, sizeof(name), "s%u", m->n_snapshots++);
    if (admin_call(node,
                   json_pack("{s:s, s:s, s:s}", "op", "snapshot.create", "name", name, "of",
                             model_names[of]),
                   &id) ||
        pfs_point_resolve(node->volume, name, &point))
        return;
    model_named(&before, of, point.branch, "a snapshot");
    m->snapshots[number].at_least = before.acked[point.branch];
    m->snapshots[number].made = true;
    admin_check_snapshot(node, number, false);
    if (m->snapshots[number].read)
        model_durable(point.branch, m->snapshots[number].state, "in a snapshot");
}

/* --- branches --------------------------------------------------------------------------------- */

/* Send a request that gives a name to another branch, or to none. Returns whether it has succeeded
 * and *id is what it has made: the answer could also show the work of a request beside it. */
static bool rename_by(struct pfs_node *node, unsigned name, json_t *request, uint32_t *id)
{
    struct model *m = &world->model;
    const uint64_t had = m->known.had[name];
    const unsigned number = ++m->renamings[name];
    const bool first = m->in_doubt[name]++ == 0;

    if (admin_call(node, request, id))
        return false;
    m->in_doubt[name]--;
    m->known.lost[name] |= had & ~(UINT64_C(1) << *id);
    if (*id)
        model_named(NULL, name, *id, NULL);
    return first && number == m->renamings[name];
}

/* A new branch begins with this state, or a later one. */
static void check_start(struct pfs_node *node, uint32_t id, uint32_t at_least)
{
    struct reading r;

    if (files_read(node, id, false, &r) == 0)
        model_now(r.last, at_least, pfs_path("the new branch %u", id).s);
    model_durable(id, at_least, "from its parent");
}

static json_t *replacing(const char *op, unsigned name, const char *to)
{
    return json_pack("{s:s, s:s, s:s*, s:s}", "op", op, "name", model_names[name], "to", to,
                     "keep_as", pfs_path("old%u", world->model.n_retired++).s);
}

/* Make a branch of main as it is now, or reset one to that. */
static void fork_main(struct pfs_node *node, unsigned name, bool resets)
{
    const struct model *m = &world->model;
    const struct known before = m->known;
    const unsigned renamings = m->renamings[0] + (name == 0);
    uint32_t id, parent = 0;
    const bool is_known =
        !m->in_doubt[0] && files_look_up(node, 0, &parent) == 0 && !(before.lost[0] >> parent & 1);
    json_t *request = resets ? replacing("branch.reset", name, "main")
                             : json_pack("{s:s, s:s, s:s}", "op", "branch.create", "name",
                                         model_names[name], "from", "main");

    if (rename_by(node, name, request, &id) && is_known && renamings == m->renamings[0])
        check_start(node, id, before.acked[parent]);
}

static void restore(struct pfs_node *node, unsigned name)
{
    const struct model *m = &world->model;
    const unsigned number = (unsigned)os_below(m->n_snapshots + 1);
    uint32_t id;

    if (number < m->n_snapshots && m->snapshots[number].read &&
        rename_by(node, name, replacing("branch.restore", name, pfs_path("s%u", number).s), &id))
        check_start(node, id, m->snapshots[number].state);
}

/* A branch takes the name of its parent, which is main or was. */
static void promote(struct pfs_node *node, unsigned name)
{
    struct model *m = &world->model;
    const uint64_t had = m->known.had[name], had_main = m->known.had[0];
    uint32_t id, main;

    m->renamings[0]++, m->renamings[name]++;
    m->in_doubt[0]++, m->in_doubt[name]++;
    if (admin_call(node, replacing("branch.promote", name, NULL), &id))
        return;
    m->in_doubt[0]--, m->in_doubt[name]--;
    m->promoted |= UINT64_C(1) << id;
    m->known.lost[name] |= had | UINT64_C(1) << id;
    if (files_find(node, 0, &main) == 0 && main == id)
        m->known.lost[0] |= had_main & ~(UINT64_C(1) << id);
}

static void change_branch(struct pfs_node *node, enum request request, unsigned name)
{
    uint32_t id;

    if (files_find(node, name, &id) != 0) {
        fork_main(node, name, false);
    } else if (request == RESET) {
        fork_main(node, name, true);
    } else if (request == RESTORE) {
        restore(node, name);
    } else if (request == PROMOTE && name != 0) {
        promote(node, name);
    } else if (request == DELETE && name != 0) {
        world->model.n_retired++;
        (void)rename_by(node, name,
                        json_pack("{s:s, s:s}", "op", "branch.delete", "name", model_names[name]),
                        &id);
    }
}

/* --- safekeepers ------------------------------------------------------------------------------ */

static unsigned any_keeper(unsigned set)
{
    unsigned id;

    do
        id = FIRST_KEEPER + (unsigned)os_below(FIRST_SERVER - FIRST_KEEPER);
    while (!(set >> id & 1));
    return id;
}

static void plan_members(struct member_change *c)
{
    const int n = __builtin_popcount(world->members);

    if (n < 5 && os_one_in(2))
        c->joins = any_keeper(~world->members);
    if (!c->joins || os_one_in(2))
        c->leaves = any_keeper(world->members);
    if (!c->joins && (n == 3 || os_one_in(2))) { /* the same one, with a new disk */
        c->joins = c->leaves;
        world->hosts[c->joins].wipe = true;
    }
}

static void change_members(struct pfs_node *node)
{
    struct member_change *c = &world->change;
    json_t *request;
    uint32_t id;
    int err;

    if (c->by || world->frozen)
        return;
    if (!c->leaves && !c->joins)
        plan_members(c);
    c->by = os_self->machine;
    while (world->hosts[c->joins].wipe)
        os_sleep(100 * MS);
    request = json_pack("{s:s}", "op",
                        !c->leaves  ? "safekeeper.add"
                        : !c->joins ? "safekeeper.remove"
                                    : "safekeeper.replace");
    if (c->leaves)
        pfs_json_set_uint(request, "id", c->leaves);
    if (c->joins)
        pfs_json_set_text(request, "address", pfs_path(OS_HOST ":%d", c->joins, KEEPER_PORT).s);
    err = admin_call(node, request, &id);
    c->by = 0;
    /* It may be the earlier attempt that has succeeded. */
    if (err && err != (!c->leaves ? PFS_EEXIST : !c->joins ? PFS_ENOENT : 0))
        return;
    world->former_members = world->members;
    world->members = ((world->members & ~(1u << c->leaves)) | 1u << c->joins) & ~1u;
    world->counts[MEMBER_CHANGES]++;
    *c = (struct member_change){0};
}

void admin_request(struct pfs_node *node, enum request request)
{
    const unsigned name = (unsigned)os_below(world->scenario->names);

    if (request == MEMBERS)
        change_members(node);
    else if (request == SNAPSHOT)
        snapshot(node, name);
    else if (world->model.n_retired < RETIRED_MAX)
        change_branch(node, request, name);
}
