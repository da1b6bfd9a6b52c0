#include "net/rights.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/peer_error.h"
#include "base/uuid.h"

static const struct {
    const char *uri, *role;
} kinds[] = {
    [PFS_MAY_READ] = {"pagefs:reader:", "reader"},
    [PFS_MAY_WRITE] = {"pagefs:compute:", "compute"},
    [PFS_MAY_MANAGE] = {"pagefs:writer:", "writer"},
    [PFS_MAY_OWN] = {"pagefs:volume:", "owner"},
};

const char *pfs_right_role(enum pfs_right right)
{
    return kinds[right].role;
}

/* --- checks ----------------------------------------------------------------------------------- */

bool pfs_rights_allow(const struct pfs_rights *rights, enum pfs_right right,
                      const uint8_t volume[16], uint32_t branch)
{
    for (unsigned i = 0; i < rights->n; i++) {
        const struct pfs_grant *g = &rights->grants[i];

        if (g->right >= right && (g->all_volumes || pfs_uuid_same_volume(g->volume, volume)) &&
            (g->branch == 0 || g->branch == branch || branch == PFS_ANY_BRANCH))
            return true;
    }
    return false;
}

int pfs_rights_check(const struct pfs_rights *rights, enum pfs_right right,
                     const uint8_t volume[16], uint32_t branch)
{
    static const char *const to[] = {[PFS_MAY_READ] = "read",
                                     [PFS_MAY_WRITE] = "write",
                                     [PFS_MAY_MANAGE] = "manage",
                                     [PFS_MAY_OWN] = "be the owner of"};
    char uuid[PFS_UUID_TEXT], what[32] = "";

    if (pfs_rights_allow(rights, right, volume, branch))
        return 0;
    pfs_uuid_print(volume, uuid);
    if (branch != 0 && branch != PFS_ANY_BRANCH)
        snprintf(what, sizeof(what), "branch number %" PRIu32 " of ", branch);
    pfs_fail(PFS_EACCES,
             PFS_SAYS_NO_RIGHT " %s %svolume %s; `pagefs cert volume DIR "
                               "NAME %s --role %s` makes one that does",
             to[right], what, uuid, uuid, kinds[right].role);
    return pfs_because(right == PFS_MAY_MANAGE ? PFS_REASON_MAY_NOT_MANAGE : PFS_REASON_NONE, "",
                       PFS_EACCES);
}

/* --- URIs ------------------------------------------------------------------------------------- */

static int read_branch(const char *text, uint32_t *out)
{
    char *end;
    const unsigned long long number = strtoull(text, &end, 10);

    if (*text < '1' || *text > '9' || *end || number >= PFS_ANY_BRANCH)
        return pfs_fail(PFS_EINVAL,
                        "'%s' is not the number of a branch, which `pagefs branch list --json` "
                        "shows as its id",
                        text);
    *out = (uint32_t)number;
    return 0;
}

int pfs_grant_parse(const char *text, struct pfs_grant *out)
{
    const char *colon = strchr(text, ':');
    const size_t len = colon ? (size_t)(colon - text) : strlen(text);
    char volume[PFS_UUID_TEXT];

    snprintf(volume, sizeof(volume), "%.*s", (int)len, text);
    out->all_volumes = strcmp(volume, "*") == 0;
    if (len >= sizeof(volume) || (!out->all_volumes && pfs_uuid_parse(volume, out->volume)))
        return pfs_fail(PFS_EINVAL,
                        "'%.*s' is not the UUID of a volume, which `pagefs status` "
                        "shows, nor '*'",
                        (int)len, text);
    if (!colon)
        return 0;
    if (out->all_volumes || out->right == PFS_MAY_OWN)
        return pfs_fail(PFS_EINVAL, "only a writer or reader of one volume can be limited to a "
                                    "branch");
    return read_branch(colon + 1, &out->branch);
}

void pfs_rights_add(struct pfs_rights *rights, const char *uri)
{
    if (strcmp(uri, PFS_SAFEKEEPER_URI) == 0)
        rights->safekeeper = true;
    for (enum pfs_right right = PFS_MAY_READ; right <= PFS_MAY_OWN; right++) {
        struct pfs_grant grant = {.right = right};
        const size_t prefix = strlen(kinds[right].uri);

        if (strncmp(uri, kinds[right].uri, prefix) == 0 && rights->n < PFS_GRANTS_MAX &&
            pfs_grant_parse(uri + prefix, &grant) == 0)
            rights->grants[rights->n++] = grant;
    }
}

void pfs_grant_print(const struct pfs_grant *grant, char uri[PFS_GRANT_URI])
{
    char volume[PFS_UUID_TEXT] = "*";
    int len;

    if (!grant->all_volumes)
        pfs_uuid_print(grant->volume, volume);
    len = snprintf(uri, PFS_GRANT_URI, "%s%s", kinds[grant->right].uri, volume);
    if (grant->branch)
        snprintf(uri + len, PFS_GRANT_URI - (size_t)len, ":%" PRIu32, grant->branch);
}
