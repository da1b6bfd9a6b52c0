#include "tools/dev/dev_branch.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/notice.h"
#include "base/timetext.h"
#include "fs/client/client.h"
#include "pg/cluster/run_tool.h"
#include "pg/dev/dev_rules.h"
#include "pg/policy/listening.h"
#include "tools/cli/moment.h"
#include "tools/dev/dev_database.h"

#define FIRST_PORT 5500 /* these are among the ports that `pg start` lets a branch keep */
#define PORTS      500
#define DAY_NS     (86400 * PFS_NS_PER_S)

/* --- names ------------------------------------------------------------------------------------ */

struct pfs_path dev_root(const struct dev_project *p, const char *branch)
{
    return pfs_path("%s/branches/%s", p->mount.s, branch);
}

/* --- kinds of branches ------------------------------------------------------------------------ */

json_t *dev_branches(const struct dev_project *p)
{
    return json_incref(json_object_get(p->place.list, "branches"));
}

bool dev_is_database(const json_t *branch)
{
    return strcmp(pfs_json_string(branch, "purpose"), "user") == 0 &&
           !pfs_json_bool(branch, "default") && !pfs_json_uint(branch, "expires_ns");
}

bool dev_is_retired(const json_t *branch)
{
    const uint64_t expires_ns = pfs_json_uint(branch, "expires_ns");

    return expires_ns && (*pfs_json_string(branch, "name") == '~' || expires_ns <= pfs_wall_ns());
}

static struct pfs_path key_of(const json_t *branch, const char *field)
{
    return pfs_path("%llu", (unsigned long long)pfs_json_uint(branch, field));
}

json_t *dev_record(struct dev_project *p, const json_t *branch)
{
    if (!dev_is_database(branch))
        return NULL;
    return dev_section(dev_section(p->state, "databases"), key_of(branch, "line_id").s);
}

int dev_change(struct dev_project *p, json_t *request)
{
    const int err = pfs_client_ask_new(p->place.volume, request, NULL);

    return err ? err : pfs_pg_place_refresh(&p->place);
}

/* --- points ----------------------------------------------------------------------------------- */

const char *dev_import_point(const struct dev_project *p)
{
    const json_t *names =
        json_object_get(pfs_pg_place_branch(&p->place, PFS_DEV_IMPORTED), "snapshots");

    for (size_t i = 0; i < json_array_size(names); i++)
        if (strcmp(json_string_value(json_array_get(names, i)), DEV_LAST_IMPORT) == 0)
            return DEV_LAST_IMPORT;
    return PFS_DEV_IMPORTED;
}

int dev_check_origin(const struct dev_project *p, const char *point)
{
    const char *volume = p->place.volume;
    char line[8];
    int err;

    if (!pfs_exists(dev_root(p, PFS_DEV_IMPORTED).s, "dev.json"))
        return pfs_fail(PFS_ENOENT, "no import is complete yet: run `pagefs dev init DUMP`");
    err = pfs_client_ask_new(
        volume, json_pack("{s:s, s:o}", "op", "resolve", "point", pfs_json_text(point)), NULL);
    if (err || pfs_pg_tool_last_line(
                   NULL, PFS_ARGS(PFS_SELF, "cat", "-V", volume, pfs_path("%s:dev.json", point).s),
                   line, sizeof(line)))
        return err;
    return pfs_fail(PFS_ENOENT, "there was no database at %s: choose a time after the import",
                    pfs_dev_name_of(point).s);
}

/* Find the branch that had a database's name at a moment; with PFS_DEV_BEFORE_ALL, the first. */
static int find_holder(const struct dev_project *p, const json_t *of, uint64_t ns,
                       const json_t **holder)
{
    const json_t *all = json_object_get(p->place.list, "branches");
    const json_t *record =
        json_object_get(json_object_get(p->state, "databases"), key_of(of, "line_id").s);
    const uint64_t line = pfs_json_uint(of, "line_id");
    struct pfs_dev_era *eras = calloc(json_array_size(all), sizeof(*eras));

    for (size_t i = 0; eras && i < json_array_size(all); i++) {
        const json_t *b = json_array_get(all, i);

        eras[i].begin_ns = UINT64_MAX;
        if (pfs_json_uint(b, "line_id") == line && *pfs_json_string(b, "name"))
            eras[i] = (struct pfs_dev_era){
                .begin_ns = pfs_json_uint(b, "created_ns"),
                .end_ns = pfs_json_uint(json_object_get(record, "ended"), key_of(b, "id").s),
                .is_first = pfs_json_uint(b, "id") == line};
    }
    const int i = eras ? pfs_dev_era_at(eras, json_array_size(all), ns) : PFS_DEV_NOT_KEPT;

    *holder = i >= 0 ? json_array_get(all, (size_t)i) : pfs_pg_place_branch_by_id(&p->place, line);
    free(eras);
    return i;
}

/* Before a database was made, its past is its parent's, which may have been reset, too. */
static const json_t *holder_at(const struct dev_project *p, const json_t *branch, uint64_t ns)
{
    const json_t *holder, *parent;
    int era;

    while ((era = find_holder(p, branch, ns, &holder)) == PFS_DEV_BEFORE_ALL) {
        parent = pfs_pg_place_branch_by_id(&p->place, pfs_json_uint(holder, "parent_id"));
        if (!parent || pfs_json_uint(parent, "created_ns") <= ns)
            break;
        branch = parent;
    }
    return era == PFS_DEV_NOT_KEPT ? NULL : holder;
}

int dev_past_point(struct dev_project *p, const char *branch, const char *when,
                   struct pfs_path *point)
{
    const json_t *now = pfs_pg_place_branch(&p->place, branch), *then;
    const uint64_t now_ns = pfs_wall_ns();
    struct pfs_path plain;
    uint64_t ns;
    const int err = cmd_point(p->place.volume, pfs_path("%s@%s", branch, when).s, "", false, point);

    if (err || !now)
        return err;
    plain = pfs_path("%s", point->s + strlen(branch) + 1);
    if (*plain.s == '-' && pfs_duration_parse(plain.s + 1, 0, &ns) == 0)
        ns = now_ns - pfs_min64(ns, now_ns);
    else if (pfs_time_parse(plain.s, &ns)) /* a transaction or an LSN */
        return 0;
    if (ns >= pfs_json_uint(now, "created_ns"))
        return 0;
    then = holder_at(p, now, ns);
    if (!then)
        return pfs_fail(PFS_ERANGE,
                        "%s was reset after %s, and its data of that time is no longer kept: "
                        "`pagefs dev list` shows what is",
                        pfs_dev_name_of(branch).s, pfs_time_print(ns).s);
    *point = pfs_path("%s@%s", pfs_json_string(then, "name"), pfs_time_print(ns).s);
    return 0;
}

/* --- making and replacing --------------------------------------------------------------------- */

static bool is_promised(const struct dev_project *p, unsigned port)
{
    const json_t *branches = json_object_get(p->place.list, "branches");

    for (size_t i = 0; i < json_array_size(branches); i++)
        if (pfs_json_uint(json_array_get(branches, i), "port") == port)
            return true;
    return false;
}

/* Each project begins at another port, so that few want the same ones. 0: none is free. */
static unsigned new_port(const struct dev_project *p)
{
    const unsigned start = (unsigned)(pfs_checksum(p->dir.s, strlen(p->dir.s)) % PORTS);

    for (unsigned i = 0; i < PORTS; i++) {
        const unsigned port = FIRST_PORT + (start + i) % PORTS;

        if (!is_promised(p, port) && !pfs_pg_port_is_bound(port))
            return port;
    }
    return 0;
}

static int set_number(struct dev_project *p, const char *branch, const char *field, uint64_t value)
{
    return dev_change(p, json_pack("{s:s, s:s, s:I}", "op", "branch.set", "name", branch, field,
                                   (json_int_t)value));
}

int dev_branch_create(struct dev_project *p, const char *branch, const char *from)
{
    int err = dev_check_origin(p, from);

    if (!err)
        err = dev_change(p, json_pack("{s:s, s:o, s:o}", "op", "branch.create", "name",
                                      pfs_json_text(branch), "from", pfs_json_text(from)));
    return err ? err : set_number(p, branch, "port", new_port(p));
}

/* A database's past lasts as long as the volume's history, but at least a day, at most a year. */
static uint64_t kept_span(const struct dev_project *p)
{
    json_t *reply = NULL;
    const int err = pfs_client_ask_new(p->place.volume, json_pack("{s:s}", "op", "keep"), &reply);
    const uint64_t ns = err ? 0 : pfs_json_uint(reply, "keep_ns");

    json_decref(reply);
    return pfs_min64(pfs_max64(ns, DAY_NS), 365 * DAY_NS);
}

static int replace(struct dev_project *p, const char *branch, const char *from, bool adopts,
                   struct pfs_path *kept)
{
    const struct pfs_path old_id = key_of(pfs_pg_place_branch(&p->place, branch), "id");
    json_t *reply = NULL;
    int err = dev_check_origin(p, from);

    if (!err)
        err = dev_server_stop(p, branch);
    if (!err)
        err = pfs_client_ask_new(p->place.volume,
                                 json_pack("{s:s, s:s, s:o, s:b}", "op", "branch.reset", "name",
                                           branch, "to", pfs_json_text(from), "adopt", adopts),
                                 &reply);
    *kept = pfs_path("%s", pfs_json_string(reply, "kept_as"));
    json_decref(reply);
    if (!err)
        err = set_number(p, kept->s, "expires_ns", pfs_wall_ns() + kept_span(p));
    if (err)
        return err;
    const json_t *now = pfs_pg_place_branch(&p->place, branch);

    if (dev_is_database(now))
        pfs_json_set_uint(dev_section(dev_record(p, now), "ended"), old_id.s,
                          pfs_json_uint(now, "created_ns"));
    return 0;
}

int dev_branch_replace(struct dev_project *p, const char *branch, const char *from,
                       struct pfs_path *kept)
{
    return replace(p, branch, from, false, kept);
}

int dev_branch_adopt(struct dev_project *p, const char *branch, const char *newer,
                     struct pfs_path *kept)
{
    return replace(p, branch, newer, true, kept);
}

/* --- renaming and removing -------------------------------------------------------------------- */

/* A server knows its files by their path. */
static int rename_stopped(struct dev_project *p, const char *branch, const char *to)
{
    const int err = dev_server_stop(p, branch);

    return err ? err
               : dev_change(p, json_pack("{s:s, s:s, s:s}", "op", "branch.rename", "name", branch,
                                         "to", to));
}

int dev_branch_set_aside(struct dev_project *p, const char *branch)
{
    struct pfs_path to;
    unsigned n = 0;
    int err;

    do
        to = pfs_dev_branch_of(pfs_path("%s~%u", pfs_dev_name_of(branch).s, ++n).s);
    while (pfs_pg_place_branch(&p->place, to.s));
    err = rename_stopped(p, branch, to.s);
    if (!err)
        pfs_notice("%s is another git branch now; the database of the earlier one is kept as %s",
                   pfs_dev_name_of(branch).s, pfs_dev_name_of(to.s).s);
    return err;
}

int dev_branch_rename(struct dev_project *p, const char *branch, const char *to)
{
    const int err = pfs_pg_place_branch(&p->place, to) ? dev_branch_set_aside(p, to) : 0;

    return err ? err : rename_stopped(p, branch, to);
}

/* Each undo leaves one. */
int dev_branch_drop_snapshots(struct dev_project *p, const char *branch)
{
    json_t *names =
        json_incref(json_object_get(pfs_pg_place_branch(&p->place, branch), "snapshots"));
    int err = 0;

    for (size_t i = 0; !err && i < json_array_size(names); i++)
        err = dev_change(
            p, json_pack("{s:s, s:O}", "op", "snapshot.delete", "name", json_array_get(names, i)));
    json_decref(names);
    return err;
}

/* It keeps no history, and the volume deletes it as soon as nothing depends on it. No name of a git
 * branch has a tilde. */
static int retire(struct dev_project *p, const char *branch)
{
    const struct pfs_path name =
        pfs_path("~%s", key_of(pfs_pg_place_branch(&p->place, branch), "id").s);
    const int err = dev_change(
        p, json_pack("{s:s, s:s, s:I, s:i, s:i}", "op", "branch.set", "name", branch, "expires_ns",
                     (json_int_t)(pfs_wall_ns() + 60 * PFS_NS_PER_S), "keep_ns", 1, "port", 0));

    return err || strcmp(name.s, branch) == 0 ? err : rename_stopped(p, branch, name.s);
}

int dev_branch_remove(struct dev_project *p, const char *branch)
{
    json_t *lineage = NULL;
    int err = dev_server_stop(p, branch);

    if (!err)
        err = dev_branch_drop_snapshots(p, branch);
    if (!err)
        err = pfs_client_ask_new(p->place.volume,
                                 json_pack("{s:s, s:s}", "op", "branch.lineage", "name", branch),
                                 &lineage);
    const bool is_needed = pfs_json_bool(lineage, "needed");

    json_decref(lineage);
    if (err || is_needed)
        return err ? err : retire(p, branch);
    return dev_change(p, json_pack("{s:s, s:s}", "op", "branch.delete", "name", branch));
}
