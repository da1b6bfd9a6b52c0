/* Named writers, and takeovers that may fence only a writer with a given name.
 *
 * The upper half of a named writer's id is a hash of its name; the lower half is random as usual.
 * So the safekeepers store the hash with the term and report it, without knowing about names. A
 * takeover may fence the term in which the named writer leads, but no later term. A writer that was
 * elected since then is as safe from the takeover as from any other mount, however long ago the
 * takeover was decided. */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/json.h"
#include "consensus/client/quorum_impl.h"
#include "consensus/client/safekeeper_reports.h"

#define NAME_BITS UINT64_C(0xffffffff00000000)

uint64_t pfs_quorum_name_id(const struct pfs_quorum *q, uint64_t id)
{
    const char *name = q->config.writer;

    return name ? (pfs_checksum(name, strlen(name)) & NAME_BITS) | (id & ~NAME_BITS) : id;
}

static bool is_among(uint64_t id, const char *names)
{
    for (size_t len; *names; names += len + (names[len] == '+')) {
        len = strcspn(names, "+");
        if (len > 0 && ((pfs_checksum(names, len) ^ id) & NAME_BITS) == 0)
            return true;
    }
    return false;
}

pfs_term pfs_quorum_term_to_take(struct pfs_quorum *q, const struct pfs_segment_id *id)
{
    struct pfs_members members;
    struct pfs_reports reports;
    pfs_term term = 0;

    if (!q->config.takeover_from)
        return 0;
    pthread_mutex_lock(&q->mu);
    members = q->config.members;
    pthread_mutex_unlock(&q->mu);
    if (pfs_reports_ask_majority(&members, q->config.tls, q->config.trunks, id->uuid, &reports))
        return 0;
    for (unsigned i = 0; i < reports.n; i++) {
        const json_t *branch = pfs_report_branch_of(&reports.at[i], id->uuid, id->branch);

        if (is_among(strtoull(pfs_json_string(branch, "leader"), NULL, 16),
                     q->config.takeover_from))
            term = pfs_max64(term, pfs_json_uint(branch, "term"));
    }
    pfs_reports_release(&reports);
    return term;
}
