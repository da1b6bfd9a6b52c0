#include "pg/policy/follower_gaps.h"

#include <string.h>

#include "base/human_text.h"
#include "base/json_fields.h"
#include "pg/cluster/owner.h"

#define VIEW_GAP     "a materialized view" /* begins its reason (pg/logical/unfollowed.sql) */
#define NAMED_MAX    5
#define SUFFIX_BYTES 24 /* for " and N more" */

struct pfs_pg_gaps pfs_pg_gaps_read(const char *data, const char *kinds)
{
    struct pfs_pg_gaps gaps = {0};
    char line[PATH_MAX], name[PATH_MAX], why[256], kind;
    unsigned n_named = 0;
    FILE *f;
    bool exists;
    int err = pfs_check_exists(data, PFS_PG_GAPS_FILE, &exists);

    if (!err)
        err = exists ? pfs_pg_read_as_owner(data, PFS_PG_GAPS_FILE, &f) : PFS_ENOENT;

    if (err)
        return err == PFS_ENOENT
                   ? gaps
                   : (struct pfs_pg_gaps){.n = 1,
                                          .text = "anything (" PFS_PG_GAPS_FILE " can't be read)"};
    while (fgets(line, sizeof(line), f)) {
        if (sscanf(line, "%c\t%4095[^\t]\t%255[^\n]", &kind, name, why) != 3 ||
            !strchr(kinds, kind))
            continue;
        gaps.has_views |= strncmp(why, VIEW_GAP, strlen(VIEW_GAP)) == 0;
        const struct pfs_path gap = pfs_path("%.200s (%s)", name, why);
        const struct pfs_path all =
            pfs_path("%s%s%s", gaps.text, gaps.n ? ", " : "", pfs_shown(gap.s));

        if (gaps.n++ == n_named && n_named < NAMED_MAX &&
            strlen(all.s) + SUFFIX_BYTES < sizeof(gaps.text)) {
            PFS_SET_TEXT(gaps.text, all.s);
            n_named++;
        }
    }
    fclose(f);
    if (gaps.n > n_named)
        PFS_SET_TEXT(gaps.text, pfs_path("%s and %u more", gaps.text, gaps.n - n_named).s);
    return gaps;
}

struct pfs_path pfs_pg_gaps_warning(const char *data)
{
    const struct pfs_pg_gaps gaps = pfs_pg_gaps_read(data, PFS_PG_GAPS_ALL);

    return pfs_path("%s%s",
                    gaps.n ? "at this point, the follower may differ from production in " : "",
                    gaps.text);
}
