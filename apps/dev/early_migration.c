#include "apps/dev/early_migration.h"

#include <ctype.h>
#include <string.h>

#include "base/child.h"
#include "base/clock.h"
#include "base/path.h"

/* Some tools note a migration's start in a transaction of its own, just before its first DDL. */
#define PAUSE_NS   PFS_NS_PER_S
#define STEM_MIN   3
#define ENDING_MAX 3

static struct pfs_path stem_of(const char *name)
{
    const char *underscore = strrchr(name, '_');
    const char *word = underscore && underscore[1] ? underscore + 1 : name;
    const size_t len = strlen(word);

    for (const char *const *ending = PFS_ARGS("ies", "es", "s", "y"); *ending; ending++) {
        const size_t n = strlen(*ending);

        if (len >= n + STEM_MIN && strcmp(word + len - n, *ending) == 0)
            return pfs_path("%.*s", (int)(len - n), word);
    }
    return pfs_path("%s", word);
}

/* As a word, or as part of one in camel case. */
static bool line_has(const char *line, const char *stem)
{
    const size_t len = strlen(stem), ending_max = len >= STEM_MIN ? ENDING_MAX : 0;

    for (const char *at = line; len > 0 && (at = strcasestr(at, stem)); at++) {
        const bool begins =
            at == line || !isalnum((unsigned char)at[-1]) || isupper((unsigned char)*at);

        if (begins && strspn(at + len, "abcdefghijklmnopqrstuvwxyz") <= ending_max)
            return true;
    }
    return false;
}

static bool diff_has(const struct pfs_text_list *diff, const char *stem)
{
    for (size_t i = 0; i < diff->n; i++)
        if (line_has(diff->items[i], stem))
            return true;
    return false;
}

static bool is_later(const struct pfs_schema_change *change, const struct pfs_commit_diffs *diffs)
{
    if (change->is_creation && diff_has(&diffs->earlier, change->name))
        return false;
    return diff_has(&diffs->later, stem_of(change->name).s);
}

/* Parts count only in a run that changes nothing else. */
static bool belongs(const struct pfs_schema_change *run, size_t n,
                    const struct pfs_commit_diffs *diffs)
{
    size_t counted = 0, named = 0;
    bool only_parts = true;

    for (size_t i = 0; i < n; i++)
        only_parts &= run[i].is_part;
    for (size_t i = 0; i < n; i++) {
        if (run[i].is_part && !only_parts)
            continue;
        counted++;
        named += is_later(&run[i], diffs);
    }
    return 2 * named >= counted;
}

uint64_t pfs_before_early_migration(const struct pfs_schema_changes *changes,
                                    const struct pfs_commit_diffs *diffs)
{
    const struct pfs_schema_change *all = changes->items;

    for (size_t first = 0, end; first < changes->n; first = end) {
        end = first + 1;
        while (end < changes->n && all[end].time_ns <= all[end - 1].time_ns + PAUSE_NS)
            end++;
        if (belongs(all + first, end - first, diffs))
            return all[first].time_ns - PAUSE_NS;
    }
    return 0;
}
