#include "fs/postgres/temp_files.h"

#include <string.h>

#include "base/blocking.h"
#include "fs/postgres/markers.h"
#include "fs/postgres/pidfiles.h"
#include "fs/tree/name.h"

#define SPILL "pgsql_tmp"

/* What a directory is, going by its name alone. */
enum place {
    UNSEEN, /* the kernel has its name from before the tree was opened */
    ELSEWHERE,
    BASE,
    TABLESPACE,
    DATABASE,
    SPILLS,
    FILESET,
};

/* Skip a prefix, or a number. NULL: the text doesn't begin with it, or is NULL. */
static const char *after(const char *text, const char *prefix)
{
    return text && strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

static const char *after_number(const char *text)
{
    const size_t n = text ? strspn(text, "0123456789") : 0;

    return n ? text + n : NULL;
}

static bool is_end(const char *text)
{
    return text && !*text;
}

static bool is_temp_relation(const char *name)
{
    static const char *const forks[] = {"", "_fsm", "_vm", "_init"};
    const char *rest = after_number(after(after_number(after(name, "t")), "_"));

    for (size_t i = 0; i < sizeof(forks) / sizeof(*forks); i++)
        if (is_end(after(rest, forks[i])) ||
            is_end(after_number(after(after(rest, forks[i]), "."))))
            return true;
    return false;
}

static enum place place_by_name(const char *name)
{
    if (strcmp(name, "base") == 0 || strcmp(name, PFS_PG_OWN_BASE) == 0)
        return BASE;
    if (is_end(after_number(after(after_number(after(name, "PG_")), "_"))))
        return TABLESPACE;
    if (is_end(after_number(name)))
        return DATABASE;
    return !after(name, SPILL) ? ELSEWHERE : strcmp(name, SPILL) == 0 ? SPILLS : FILESET;
}

void pfs_pg_temp_note_dir(struct pfs_inode *dir, const char *name)
{
    dir->observed[2] = place_by_name(name);
}

/* --- walking up ------------------------------------------------------------------------------- */

struct step {
    uint64_t ino, parent;
    enum place place;
};

static struct step step_to(struct pfs_tree *tree, uint64_t ino)
{
    struct step step = {.ino = ino, .parent = PFS_ROOT_INO, .place = ELSEWHERE};
    struct pfs_inode *dir;

    if (ino == PFS_ROOT_INO || pfs_inode_get(tree, ino, &dir))
        return step;
    pfs_mutex_lock(&dir->mu);
    step.parent = dir->v.parent;
    step.place = (enum place)dir->observed[2];
    pthread_mutex_unlock(&dir->mu);
    pfs_inode_put(tree, dir, 1);
    return step;
}

/* Returns 0 if there is no such name. */
static uint64_t child_of(struct pfs_tree *tree, uint64_t dir, const char *name)
{
    struct pfs_name_slot slot;

    return dir && pfs_dentry_find(tree, dir, name, PFS_LSN_MAX, &slot) == 0 ? slot.child : 0;
}

/* Find a directory's name among its parent's entries. */
static enum place search(struct pfs_tree *tree, const struct step *step)
{
    const struct pfs_key from = pfs_key(PFS_KEY_DENTRY, step->parent, 0);
    const struct pfs_key to = pfs_key(PFS_KEY_DENTRY, step->parent, UINT64_MAX);
    char name[PFS_NAME_MAX + 1] = "";
    struct pfs_scan *scan;
    struct pfs_version v;
    struct pfs_dentry d;

    if (pfs_scan_begin(tree->store, &from, &to, PFS_LSN_MAX, &scan))
        return ELSEWHERE;
    while (!*name && pfs_scan_next(scan, &v) == 0)
        if (pfs_dentry_decode(v.data, v.len, &d) == 0 && d.child == step->ino)
            memcpy(name, d.name, d.name_len);
    pfs_scan_end(scan);
    return place_by_name(name);
}

/* A fixed name is found by one get, so ordinary files never cause a search. */
static bool is(struct pfs_tree *tree, const struct step *step, enum place place)
{
    if (step->place != UNSEEN)
        return step->place == place;
    if (place == BASE)
        return child_of(tree, step->parent, "base") == step->ino ||
               child_of(tree, step->parent, PFS_PG_OWN_BASE) == step->ino;
    if (place == SPILLS)
        return child_of(tree, step->parent, SPILL) == step->ino;
    return search(tree, step) == place;
}

static bool is_top(struct pfs_tree *tree, uint64_t ino)
{
    const struct step top = step_to(tree, ino);

    if (is(tree, &top, BASE))
        return child_of(tree, top.parent, "postmaster.pid") &&
               child_of(tree, child_of(tree, top.parent, "global"), "pg_control");
    return is(tree, &top, TABLESPACE) && pfs_pidfiles_exist(tree);
}

bool pfs_pg_is_temporary(struct pfs_tree *tree, uint64_t dir, const char *name)
{
    const struct step here = step_to(tree, dir);
    struct step above;

    if (is_temp_relation(name) && is(tree, &here, DATABASE))
        return is_top(tree, here.parent);
    if (after(name, SPILL) && is(tree, &here, SPILLS))
        return is_top(tree, here.parent);
    if (name[0] == '.' || (here.place != FILESET && here.place != UNSEEN))
        return false;
    above = step_to(tree, here.parent);
    return is(tree, &above, SPILLS) && is(tree, &here, FILESET) && is_top(tree, above.parent);
}
