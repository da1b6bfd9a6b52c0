/* Finds out from the reports of a majority whether a branch has a writer. */
#include <stdio.h>

#include "base/cancel.h"
#include "base/json.h"
#include "consensus/client/quorum_impl.h"
#include "consensus/client/safekeeper_reports.h"

#define AGAIN_MS 200

/* Only the safekeepers that know the newest term count. */
static const char *find_writer(const struct pfs_reports *reports, const uint8_t uuid[16],
                               uint32_t id)
{
    const char *writer = NULL;
    uint64_t newest = 0;

    for (unsigned i = 0; i < reports->n; i++) {
        const json_t *branch = pfs_report_branch_of(&reports->at[i], uuid, id);
        const uint64_t term = pfs_json_uint(branch, "term");
        const bool connected = pfs_json_bool(branch, "connected");

        if (term < newest || (term == newest && !connected))
            continue;
        newest = term;
        writer = connected ? pfs_json_string(branch, "writer") : NULL;
    }
    return writer;
}

int pfs_quorum_poll_writer(struct pfs_quorum *q, uint32_t branch)
{
    struct pfs_members members;
    struct pfs_reports reports;
    const char *writer;
    int err;

    do {
        pthread_mutex_lock(&q->mu);
        members = q->config.members;
        pthread_mutex_unlock(&q->mu);
        err = pfs_reports_ask_majority(&members, q->config.tls, q->config.uuid, &reports);
    } while (err == PFS_EAGAIN && (err = pfs_canceled()) == 0 &&
             (err = pfs_quorum_pause(q, AGAIN_MS)) == 0);
    if (err)
        return err;
    writer = find_writer(&reports, q->config.uuid, branch);
    if (writer)
        err = pfs_fail(
            PFS_EBUSY,
            "another mount, at %s, writes to it; unmount it there, or take over with -o takeover",
            writer);
    pfs_reports_release(&reports);
    return err;
}
