/* Names of branches and snapshots: which are valid, and what messages say about unknown ones. */
#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "base/quote.h"
#include "fs/volume/catalog/catalog_impl.h"

#define NAMES_SHOWN 12

int pfs_ref_name_check(const char *name)
{
    const char *p = name;
    size_t len = strlen(name);
    unsigned n;

    if (len == 0)
        return pfs_fail(PFS_EINVAL, "a name can't be empty");
    if (len > PFS_REF_NAME_MAX)
        return pfs_fail(PFS_ENAMETOOLONG, "the name has %zu bytes, but may have at most %d", len,
                        PFS_REF_NAME_MAX);
    for (; *p; p += n) {
        n = pfs_utf8_len(p);
        if (n == 0)
            return pfs_fail(PFS_EINVAL, "the name is not UTF-8 (byte %zu)", (size_t)(p - name) + 1);
        if (n < 3 && pfs_control_len(p)) /* U+2028 and U+2029 were always allowed */
            return pfs_fail(PFS_EINVAL, "a name can't contain control characters (byte %zu)",
                            (size_t)(p - name) + 1);
        if (*p == '/' || *p == '@' || *p == ':')
            return pfs_fail(PFS_EINVAL, "'%s' can't be a name: it has a '%c'", name, *p);
    }
    if (name[0] == '-' || name[0] == '.')
        return pfs_fail(PFS_EINVAL, "'%s' can't be a name: it begins with '%c'", name, name[0]);
    if (name[0] == ' ' || name[len - 1] == ' ')
        return pfs_fail(PFS_EINVAL, "'%s' can't be a name: it %s with a blank", name,
                        name[0] == ' ' ? "begins" : "ends");
    return 0;
}

int pfs_hold_name_check(const char *name)
{
    if (strlen(name) > PFS_HOLD_NAME_MAX)
        return pfs_fail(PFS_ENAMETOOLONG, "a hold's name may have at most %d bytes",
                        PFS_HOLD_NAME_MAX);
    return pfs_ref_name_check(name);
}

/* The number of single edits (or swaps of neighbours) that turn one name into the other; 3 means 3
 * or more. */
static unsigned distance(const char *a, const char *b)
{
    size_t n = strlen(a), m = strlen(b);
    unsigned rows[3][PFS_REF_NAME_MAX + 2];
    unsigned *before = rows[0], *last = rows[1], *now = rows[2], *swap;

    if (n > PFS_REF_NAME_MAX || m > PFS_REF_NAME_MAX || (n > m ? n - m : m - n) > 2)
        return 3;
    for (size_t j = 0; j <= m; j++)
        last[j] = (unsigned)j;
    for (size_t i = 1; i <= n; i++) {
        now[0] = (unsigned)i;
        for (size_t j = 1; j <= m; j++) {
            unsigned best = last[j - 1] + (a[i - 1] != b[j - 1]);

            best = best < last[j] + 1 ? best : last[j] + 1;
            best = best < now[j - 1] + 1 ? best : now[j - 1] + 1;
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] &&
                before[j - 2] + 1 < best)
                best = before[j - 2] + 1;
            now[j] = best;
        }
        swap = before;
        before = last;
        last = now;
        now = swap;
    }
    return last[m];
}

struct saying {
    const char *asked, *nearest;
    unsigned distance;
    unsigned n;
    bool more; /* there are more than `names` contains */
    char names[PFS_REF_NAME_MAX * 2];
};

static void say_name(struct saying *s, const char *name)
{
    const struct pfs_path word = pfs_shell_word(name);
    size_t len = strlen(s->names);
    unsigned d = distance(s->asked, name);

    if (!*name)
        return;
    if (d < s->distance && d < strlen(s->asked)) {
        s->distance = d;
        s->nearest = name;
    }
    if (s->n < NAMES_SHOWN && len + strlen(word.s) + 2 < sizeof(s->names))
        strcpy(stpcpy(s->names + len, len ? ", " : ""), word.s);
    else
        s->more = true;
    s->n++;
}

int pfs_catalog_no_name(const struct pfs_catalog *c, unsigned kinds, const char *name)
{
    static const char *const words[] = {"", "branch", "snapshot", "branch or snapshot"};
    struct saying s = {.asked = name, .distance = 3};
    char hint[PFS_REF_NAME_MAX + 32] = "";

    for (unsigned i = 0; i < c->n_branches && (kinds & PFS_REF_BRANCH); i++)
        say_name(&s, c->branches[i].name);
    for (unsigned i = 0; i < c->n_snapshots && (kinds & PFS_REF_SNAPSHOT); i++)
        say_name(&s, c->snapshots[i].name);
    if (s.nearest)
        snprintf(hint, sizeof(hint), "; did you mean '%s'?", s.nearest);
    if (s.n == 0)
        return pfs_fail(PFS_ENOENT, "there is no %s '%s', nor any other", words[kinds], name);
    return pfs_fail(PFS_ENOENT, "there is no %s '%s'%s; there is: %s%s", words[kinds], name, hint,
                    s.names, s.more ? ", ..." : "");
}

int pfs_catalog_get_branch(const struct pfs_catalog *c, const char *name,
                           const struct pfs_branch_ref **out)
{
    *out = pfs_catalog_find_branch(c, name);
    return *out ? 0 : pfs_catalog_no_name(c, PFS_REF_BRANCH, name);
}

int pfs_catalog_get_snapshot(const struct pfs_catalog *c, const char *name,
                             const struct pfs_snapshot_ref **out)
{
    *out = pfs_catalog_find_snapshot(c, name);
    return *out ? 0 : pfs_catalog_no_name(c, PFS_REF_SNAPSHOT, name);
}
