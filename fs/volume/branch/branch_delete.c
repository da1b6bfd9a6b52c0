/* Deletes branches: checks what prevents a deletion, and decides which ancestors are deleted too,
 * and in which order. The catalog is changed first. After that the directories belong to no branch;
 * if a crash leaves any of them, they are removed when the volume is next opened. Safekeepers are
 * notified both after the deletion and when the volume is opened. */
#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "fs/volume/branch/branch_change.h"
#include "fs/volume/branch/branch_impl.h"

#define NAMES_SHOWN 400 /* bytes */

/* --- what needs a branch ---------------------------------------------------------------------- */

struct names {
    unsigned n;
    char text[NAMES_SHOWN];
    char subject[NAMES_SHOWN]; /* the same names, for PFS_REASON_OTHER_NAMES */
};

static void add_name(struct names *names, const char *name)
{
    size_t len = strlen(names->text);

    names->n++;
    if (len + strlen(name) + 8 < sizeof(names->text)) {
        snprintf(names->text + len, sizeof(names->text) - len, "%s%s", len ? ", " : "", name);
        len = strlen(names->subject);
        snprintf(names->subject + len, sizeof(names->subject) - len, "%s%s", len ? "/" : "", name);
    } else if (len + 6 < sizeof(names->text) && names->text[len - 1] != '.') {
        strcat(names->text, ", ...");
    }
}

/* Add the branch's name. If it has none, or goes by itself, add those of its children. */
static void add_named(const struct pfs_catalog *c, const struct pfs_branch_ref *ref,
                      struct names *names)
{
    if (*ref->name && pfs_purpose_of(ref)->blocks_parent) {
        add_name(names, ref->name);
        return;
    }
    for (unsigned i = 0; i < c->n_branches; i++)
        if (c->branches[i].parent == ref->id)
            add_named(c, &c->branches[i], names);
}

int pfs_branch_check_needed(const struct pfs_catalog *c, uint32_t id, const char *name)
{
    struct names children = {0}, snapshots = {0};
    const struct pfs_branch_uses uses = pfs_catalog_uses(c, id);

    if (uses.forks + uses.snapshots == 0)
        return 0;
    for (unsigned i = 0; i < c->n_branches; i++)
        if (c->branches[i].parent == id && !c->branches[i].succeeds)
            add_named(c, &c->branches[i], &children);
    if (children.n)
        return pfs_because(PFS_REASON_OTHER_NAMES, children.subject,
                           pfs_fail(PFS_EBUSY, "branch '%s' has children, delete them first: %s",
                                    name, children.text));
    for (unsigned i = 0; i < c->n_snapshots; i++)
        if (c->snapshots[i].branch == id)
            add_name(&snapshots, c->snapshots[i].name);
    if (snapshots.n)
        return pfs_because(PFS_REASON_OTHER_NAMES, snapshots.subject,
                           pfs_fail(PFS_EBUSY, "branch '%s' has snapshots, delete them first: %s",
                                    name, snapshots.text));
    return 0;
}

bool pfs_branch_is_needed(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    return pfs_branch_check_needed(c, ref->id, ref->name) != 0;
}

/* --- which branches are deleted --------------------------------------------------------------- */

int pfs_branch_take_line(struct pfs_branch_change *change, const struct pfs_catalog *c, uint32_t id,
                         const char *name)
{
    const struct pfs_branch_ref *ref;
    int err;

    do {
        err = pfs_branch_change_take(change, id, name);
        ref = pfs_catalog_branch(c, id);
        ref = ref ? pfs_catalog_branch(c, ref->parent) : NULL;
        id = ref ? ref->id : 0;
    } while (!err && ref && !*ref->name && pfs_catalog_uses(c, id).children == 1);
    return err;
}

int pfs_branch_discard(struct pfs_volume *vol, struct pfs_branch_change *change,
                       struct pfs_catalog *draft, uint32_t id, const char *name)
{
    struct pfs_branch_ref *named = pfs_catalog_edit_branch(draft, id);
    const struct pfs_branch_ref *ref = named;
    int err = pfs_branch_check_needed(draft, id, name);

    if (err)
        return err;
    named->name[0] = '\0';
    if (pfs_catalog_has_child(draft, id)) {
        named->protect = false;
        named->expires_ns = 0;
        return 0;
    }
    while (ref && !*ref->name && !pfs_catalog_has_child(draft, ref->id)) {
        uint32_t parent = ref->parent;

        err = pfs_branch_change_mark_deleted(vol, change, ref->id);
        if (err)
            return pfs_context(err, "branch '%s'", name);
        pfs_catalog_remove_branch(draft, ref->id);
        ref = pfs_catalog_branch(draft, parent);
    }
    return 0;
}

/* --- interface -------------------------------------------------------------------------------- */

/* now_ns: only if the branch has expired by then; 0: in any case. */
static int check_deletable(const struct pfs_catalog *c, const char *name, uint64_t now_ns,
                           uint32_t *id)
{
    const struct pfs_branch_ref *ref;
    int err = pfs_catalog_get_branch(c, name, &ref);

    if (err)
        return err;
    *id = ref->id;
    if (now_ns && !pfs_has_expired(ref->expires_ns, now_ns))
        return pfs_fail(PFS_EBUSY, "branch '%s' is no longer expired", name);
    if (ref->protect)
        return pfs_fail(PFS_EBUSY, "branch '%s' is protected", name);
    if (ref->id == c->default_branch)
        return pfs_fail(PFS_EBUSY, "branch '%s' is the volume's default branch", name);
    return pfs_branch_check_needed(c, ref->id, name);
}

int pfs_branch_fail_not_empty(const char *name)
{
    return pfs_fail(PFS_ENOTEMPTY,
                    "branch '%s' has files; to delete it with them: pagefs branch delete %s", name,
                    pfs_shell_word(name).s);
}

/* The branch is shut, so nobody can write it between this check and its deletion. */
static int check_empty(struct pfs_volume *vol, uint32_t id, const char *name)
{
    struct pfs_attr root;
    struct pfs_pin *pin;
    int err = pfs_view_open(vol, id, PFS_LSN_MAX, &pin);

    if (err)
        return err;
    err = pfs_tree_root_attr(pin->view, &root);
    pfs_view_close(vol, pin);
    if (err)
        return err == PFS_ENOENT ? 0 : err; /* it was never written */
    return pfs_dir_is_empty(&root) ? 0 : pfs_branch_fail_not_empty(name);
}

static int delete_in(struct pfs_volume *vol, struct pfs_branch_change *change, const char *name,
                     uint64_t now_ns, bool if_empty)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    struct pfs_catalog draft;
    uint32_t id;
    int err = check_deletable(c, name, now_ns, &id); /* before users have to wait */

    if (!err)
        err = pfs_branch_take_line(change, c, id, name);
    pfs_volume_catalog_put(vol, c);
    if (!err)
        err = pfs_branch_change_shut(vol, change, true);
    if (!err && if_empty)
        err = check_empty(vol, id, name);
    if (err)
        return err;
    pfs_branch_change_revoke(vol, change);
    err = pfs_volume_edit(vol, &draft);
    if (err)
        return err;
    err = check_deletable(&draft, name, now_ns, &id);
    if (!err)
        err = pfs_branch_discard(vol, change, &draft, id, name);
    return pfs_branch_change_commit(vol, change, &draft, err);
}

static int delete_branch(struct pfs_volume *vol, const char *name, uint64_t now_ns, bool if_empty)
{
    struct pfs_branch_change change;
    int err;

    pfs_branch_change_begin(vol, &change);
    err = pfs_branch_change_end(vol, &change, delete_in(vol, &change, name, now_ns, if_empty));
    if (!err)
        pfs_volume_changed(vol);
    return err;
}

int pfs_branch_delete(struct pfs_volume *vol, const char *name)
{
    return delete_branch(vol, name, 0, false);
}

int pfs_branch_delete_empty(struct pfs_volume *vol, const char *name)
{
    return delete_branch(vol, name, 0, true);
}

int pfs_branch_expire(struct pfs_volume *vol, const char *name)
{
    return delete_branch(vol, name, pfs_volume_now(vol), false);
}
