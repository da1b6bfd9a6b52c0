/* Gathers the facts about each database, and does what pg/dev/dev_rules.h decides. git tells nobody
 * of a change, so each command, and each address, begins with this. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/notice.h"
#include "pg/dev/dev_rules.h"
#include "pg/dev/git_origin.h"
#include "tools/dev/dev_database.h"
#include "tools/dev/dev_git.h"

/* --- git branches ----------------------------------------------------------------------------- */

struct found {
    struct pfs_dev_facts facts;
    const char *namesake, *other; /* names of git branches */
};

/* branches: for each git branch's name, that of its branch in the volume. */
static struct found find_facts(struct dev_project *p, const json_t *database, json_t *branches)
{
    struct found f = {.facts = {.tie = pfs_json_uint(dev_record(p, database), "tie"),
                                .goes_by_identity = dev_goes_by_identity(p)}};
    const json_t *branch;
    const char *name;

    json_object_foreach(branches, name, branch) {
        const bool has_it =
            pfs_json_uint(p->branches.records, name) == pfs_json_uint(database, "line_id");

        if (json_equal(branch, json_object_get(database, "name"))) {
            f.namesake = name;
            f.facts.namesake_has_it = has_it;
        } else if (has_it) {
            f.other = name;
        }
    }
    f.facts.has_namesake = f.namesake != NULL;
    f.facts.another_has_it = f.other != NULL;
    return f;
}

/* If git's configuration can't be written, the name alone has to do. */
static void tie(struct dev_project *p, json_t *record, const char *name, uint64_t line)
{
    const bool is_tied =
        dev_project_save(p) == 0 &&
        pfs_git_record(&p->git, pfs_json_string(p->state, "token"), name, line) == 0;

    pfs_json_set_uint(record, "tie", is_tied ? PFS_DEV_TIED : PFS_DEV_UNTIED);
}

static int rename_for(struct dev_project *p, const char *branch, const char *name)
{
    struct dev_database db = {.branch = pfs_dev_branch_of(name),
                              .pins = dev_server_is_pinned(p, branch)};
    json_t *record = dev_record(p, pfs_pg_place_branch(&p->place, branch));
    int err;

    if (!json_object_get(record, "first_name"))
        pfs_json_set_text(record, "first_name", branch);
    if ((err = dev_project_save(p)) || (err = dev_branch_rename(p, branch, db.branch.s)))
        return err;
    pfs_notice("the database of %s goes with its git branch, to %s", pfs_dev_name_of(branch).s,
               name);
    if (db.pins && dev_database_start(p, &db)) /* its own URL stays valid */
        pfs_notice("warning: %s", pfs_err_message());
    return 0;
}

static int carry_out(struct dev_project *p, const json_t *database, const struct found *f)
{
    const struct pfs_path branch = pfs_path("%s", pfs_json_string(database, "name"));
    json_t *record = dev_record(p, database);
    int err = 0;

    switch (pfs_dev_fate_of(&f->facts)) {
    case PFS_DEV_STAYS:
        break;
    case PFS_DEV_IS_CLAIMED:
        pfs_json_set_uint(record, "tie", PFS_DEV_TIED);
        break;
    case PFS_DEV_GETS_RECORD:
        tie(p, record, f->namesake, pfs_json_uint(database, "line_id"));
        break;
    case PFS_DEV_IS_RENAMED:
        return rename_for(p, branch.s, f->other);
    case PFS_DEV_IS_ORPHANED:
    case PFS_DEV_IS_SET_ASIDE:
        err = f->namesake ? dev_branch_set_aside(p, branch.s) : dev_server_stop(p, branch.s);
        if (!err)
            pfs_json_set_uint(record, "tie", PFS_DEV_ORPHANED);
        break;
    }
    return err;
}

static int settle_all(struct dev_project *p, json_t *branches, bool only_renames)
{
    json_t *all = dev_branches(p);
    int err = 0;

    for (size_t i = 0; !err && i < json_array_size(all); i++) {
        /* It may have been set aside for an earlier one. */
        const json_t *database =
            pfs_pg_place_branch_by_id(&p->place, pfs_json_uint(json_array_get(all, i), "id"));

        if (!dev_is_database(database))
            continue;
        const struct found f = find_facts(p, database, branches);

        if (!only_renames || pfs_dev_fate_of(&f.facts) == PFS_DEV_IS_RENAMED)
            err = carry_out(p, database, &f);
    }
    json_decref(all);
    return err;
}

/* Without a record, the reflog tells of a rename: for a database of an earlier release, and while
 * git has renamed the branch but not yet its record. */
static int follow_unrecorded_rename(struct dev_project *p, const char *name)
{
    if (json_object_get(p->branches.records, name) ||
        pfs_pg_place_branch(&p->place, pfs_dev_branch_of(name).s))
        return 0;
    json_t *former = pfs_git_former_names(name);
    int err = 0;

    for (size_t i = 0; i < json_array_size(former); i++) {
        const char *old = json_string_value(json_array_get(former, i));
        const struct pfs_path branch = pfs_dev_branch_of(old);
        const json_t *database = pfs_pg_place_branch(&p->place, branch.s);
        json_t *record = dev_record(p, database);

        if (!record || json_object_get(p->branches.present, old))
            continue;
        if (pfs_json_uint(record, "tie") == PFS_DEV_UNTIED ||
            pfs_json_uint(p->branches.records, old) == pfs_json_uint(database, "line_id")) {
            json_object_del(record, "tie");
            err = rename_for(p, branch.s, name);
            break;
        }
    }
    json_decref(former);
    return err;
}

/* A new clone in the old one's place has no records, though nobody has deleted its branches. */
static void untie_all(struct dev_project *p)
{
    json_t *record;
    const char *line;

    json_object_foreach(json_object_get(p->state, "databases"), line, record) {
        if (pfs_json_uint(record, "tie") == PFS_DEV_TIED)
            json_object_del(record, "tie");
    }
}

/* git keeps the record of a branch that it overwrites. The right one is that of another name. */
static void settle_rivals(struct dev_project *p, const char *name, const json_t *lines)
{
    const json_t *namesake = pfs_pg_place_branch(&p->place, pfs_dev_branch_of(name).s);
    uint64_t chosen = pfs_json_uint(namesake, "line_id");

    for (size_t i = 0; i < json_array_size(lines); i++) {
        const uint64_t line = (uint64_t)json_integer_value(json_array_get(lines, i));
        const json_t *record = json_object_get(json_object_get(p->state, "databases"),
                                               pfs_path("%llu", (unsigned long long)line).s);

        if (line != pfs_json_uint(namesake, "line_id") &&
            pfs_json_uint(record, "tie") == PFS_DEV_TIED)
            chosen = line;
    }
    json_object_set_new_nocheck(p->branches.records, name, json_integer((json_int_t)chosen));
    if (pfs_git_record(&p->git, pfs_json_string(p->state, "token"), name, chosen))
        pfs_notice("warning: %s", pfs_err_message());
}

static int read_git(struct dev_project *p)
{
    struct pfs_pg_password random;
    const json_t *lines;
    const char *name;
    int err = 0;

    if (!json_object_get(p->state, "token") && !(err = pfs_pg_password_make(&random)))
        pfs_json_set_text(p->state, "token", pfs_path("%.8s", random.s).s);
    pfs_git_branches_release(&p->branches);
    if (!err)
        err = pfs_git_branches_read(pfs_json_string(p->state, "token"), &p->branches);
    if (!err && !p->branches.has_token)
        untie_all(p);
    json_object_foreach(p->branches.rivals, name, lines) {
        if (!err)
            settle_rivals(p, name, lines);
    }
    return err;
}

static int follow_branches(struct dev_project *p)
{
    json_t *branches = json_object();
    const json_t *unused;
    const char *name;
    int err = read_git(p);

    json_object_foreach(p->branches.present, name, unused) {
        json_object_set_new_nocheck(branches, name, json_string_nocheck(pfs_dev_branch_of(name).s));
    }
    json_object_foreach(p->branches.checked_out, name, unused) {
        if (!err)
            err = follow_unrecorded_rename(p, name);
    }
    if (!err) /* first, so that none is tied to a name that another is about to get */
        err = settle_all(p, branches, true);
    if (!err)
        err = settle_all(p, branches, false);
    json_decref(branches);
    return err;
}

/* --- what is left over ------------------------------------------------------------------------ */

struct pfs_path dev_run_lock(const json_t *branch)
{
    return pfs_path("run-%llu", (unsigned long long)pfs_json_uint(branch, "line_id"));
}

static int remove_ended_runs(struct dev_project *p)
{
    json_t *all = dev_branches(p);
    int err = 0;

    for (size_t i = json_array_size(all); !err && i-- > 0;) {
        const json_t *branch = json_array_get(all, i);

        if (!pfs_json_bool(dev_record(p, branch), "run") ||
            dev_lock_holder(p->dir.s, dev_run_lock(branch).s))
            continue;
        err = dev_branch_remove(p, pfs_json_string(branch, "name"));
        (void)unlink(pfs_path("%s/%s.lock", p->dir.s, dev_run_lock(branch).s).s);
    }
    json_decref(all);
    return err;
}

static bool has_line(const struct dev_project *p, uint64_t line)
{
    const json_t *all = json_object_get(p->place.list, "branches");

    for (size_t i = 0; i < json_array_size(all); i++)
        if (pfs_json_uint(json_array_get(all, i), "line_id") == line)
            return true;
    return false;
}

static void drop_stale_records(struct dev_project *p)
{
    json_t *databases = json_object_get(p->state, "databases"), *record;
    json_t *addresses = json_object_get(p->state, "addresses");
    const char *key;
    void *next;

    json_object_foreach_safe(databases, next, key, record) {
        if (!has_line(p, strtoull(key, NULL, 10)))
            json_object_del(databases, key);
    }
    json_object_foreach_safe(addresses, next, key, record) {
        bool exists;

        if (strcmp(key, "first") != 0 &&
            pfs_look_for(pfs_json_string(record, "git_dir"), "HEAD", &exists) == 0 && !exists)
            json_object_del(addresses, key);
    }
}

int dev_restore_retention(struct dev_project *p)
{
    json_t *request = json_copy(json_object_get(p->state, "retention"));
    int err;

    if (!request)
        return 0;
    pfs_json_set_text(request, "op", "keep");
    if (!(err = dev_change(p, request)))
        json_object_del(p->state, "retention");
    return err;
}

int dev_follow_git(struct dev_project *p)
{
    /* A project without an import has no databases, and is left as it is. */
    if (!pfs_exists(dev_root(p, PFS_DEV_IMPORTED).s, "dev.json"))
        return 0;
    if (dev_restore_retention(p))
        pfs_notice("warning: the volume keeps no history: %s", pfs_err_message());
    if (remove_ended_runs(p))
        pfs_notice("warning: the database of a `pagefs dev run` stays: %s", pfs_err_message());
    drop_stale_records(p);
    return p->git.found ? follow_branches(p) : 0;
}

int dev_project_enter(struct dev_project *p, bool creates)
{
    const int err = dev_project_open(p, creates);

    return err ? err : dev_follow_git(p);
}
