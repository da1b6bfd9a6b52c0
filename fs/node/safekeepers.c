/* The safekeepers of a node that is open. safekeepers_start.c finds them and connects to them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/log.h"
#include "base/replace_file.h"
#include "consensus/client/follower.h"
#include "consensus/client/safekeeper_reports.h"
#include "fs/layout/dir_place.h"
#include "fs/node/safekeepers_impl.h"

void pfs_safekeepers_configure(struct pfs_safekeepers *sk, struct pfs_volume_config *config)
{
    if (!sk)
        return;
    config->replication = pfs_quorum_replication(sk->quorum);
    config->safekeepers = sk->first ? &sk->members : NULL;
    config->incarnation = sk->incarnation;
    config->writer = sk->writer;
}

void pfs_safekeepers_follower(struct pfs_safekeepers *sk, const struct pfs_members *members,
                              struct pfs_follower_config *out)
{
    *out = (struct pfs_follower_config){.members = *members, .tls = sk->tls, .trunks = sk->trunks};
    memcpy(out->uuid, sk->uuid, sizeof(out->uuid));
    pfs_quorum_locate(sk->quorum, &out->members);
}

json_t *pfs_safekeepers_status(struct pfs_safekeepers *sk)
{
    return sk ? pfs_quorum_status(sk->quorum) : NULL;
}

void pfs_safekeepers_published(struct pfs_safekeepers *sk, uint32_t branch, pfs_lsn lsn)
{
    if (sk)
        pfs_quorum_published(sk->quorum, branch, lsn);
}

void pfs_safekeepers_trim_status(struct pfs_safekeepers *sk, json_t *j)
{
    char why[512] = "the volume is in a directory, and only the journal can restore it";

    if (!sk || (sk->node->role != PFS_NODE_OWNER && sk->node->role != PFS_NODE_EMBEDDED))
        return;
    if (sk->node->remote)
        pfs_quorum_list_untrimmed(sk->quorum, why, sizeof(why));
    json_object_set_new(j, "trim_off", json_boolean(*why));
    pfs_json_set_text(j, "trim_why", why);
}

/* Record the term in which we lead the volume, for the next mount on this machine. */
static void write_term(struct pfs_safekeepers *sk)
{
    json_t *status = pfs_quorum_status(sk->quorum), *branch;
    uint64_t term = 0;
    char text[32];
    struct pfs_io *io;
    size_t i;
    int len, err;

    json_array_foreach(json_object_get(status, "branches"), i, branch) {
        if (pfs_json_uint(branch, "branch") == 0)
            term = pfs_json_uint(branch, "term");
    }
    json_decref(status);
    len = snprintf(text, sizeof(text), "%llu\n", (unsigned long long)term);
    err = pfs_io_posix_create(sk->opt->volume, &io);
    if (!err) {
        err = pfs_io_replace_file(io, "branches/0", TERM_FILE, text, (size_t)len);
        io->ops->destroy(io);
    }
    if (err)
        pfs_log_warn("mount", "%s: %s", TERM_FILE, pfs_err_message());
}

void pfs_safekeepers_ready(struct pfs_safekeepers *sk)
{
    if (!sk)
        return;
    pfs_quorum_wait_stop(&sk->wait);
    pfs_quorum_set_patience(sk->quorum, PFS_QUORUM_PATIENCE_MS);
    if (sk->node->role != PFS_NODE_COMPUTE)
        write_term(sk);
    if (sk->node->role != PFS_NODE_COMPUTE && !sk->node->remote)
        pfs_dir_place_record(sk->node->volume_dir);
    pfs_tls_files_save(&sk->files, sk->opt->volume);
}

void pfs_safekeepers_ending(struct pfs_safekeepers *sk)
{
    if (!sk || !sk->quorum)
        return;
    pfs_quorum_wait_stop(&sk->wait);
    pfs_quorum_leaving(sk->quorum);
    if (pfs_quorum_wait_start(&sk->wait, sk->quorum, NULL, "", PFS_ENDING_MS))
        pfs_log_warn("mount", "%s", pfs_err_message());
}

void pfs_safekeepers_close(struct pfs_safekeepers *sk)
{
    if (!sk)
        return;
    pfs_quorum_wait_stop(&sk->wait);
    if (sk->quorum) {
        if (sk->holds)
            pfs_quorum_replication(sk->quorum)->ops->let_go(pfs_quorum_replication(sk->quorum), 0);
        if (sk->node->quorum == sk->quorum)
            pfs_node_set_quorum(sk->node, NULL);
        pfs_quorum_destroy(sk->quorum);
    }
    if (!sk->trunks)
        pfs_tls_free(sk->tls);
    pfs_tls_files_release(&sk->files);
    free(sk->writer);
    free(sk);
}

/* --- changing the members --------------------------------------------------------------------- */

int pfs_safekeepers_who(struct pfs_safekeepers *sk, const char *address, struct pfs_member *out)
{
    struct pfs_members one = {.n = 1};
    struct pfs_reports reports;
    struct pfs_tls *tls = NULL;
    int err;

    if (strlen(address) >= PFS_ADDRESS_MAX)
        return pfs_fail(PFS_EINVAL, "%s: the address is too long", address);
    snprintf(one.at[0].address, sizeof(one.at[0].address), "%s", address);
    *out = one.at[0];
    err = pfs_tls_files_load(&sk->files, &one, &tls); /* reports what is wrong with the files */
    pfs_tls_free(tls);
    if (!err)
        err = pfs_reports_ask(&one, sk->tls, sk->uuid, ASK_MS, &reports);
    if (err)
        return err;
    if (!reports.at[0].doc)
        err = pfs_fail(PFS_ENOENT, "%s", reports.at[0].why);
    else if (!pfs_report_node(&reports.at[0], &out->node))
        err = pfs_fail(PFS_EINVAL, "%s doesn't report its identity", address);
    pfs_reports_release(&reports);
    return err;
}

bool pfs_safekeepers_has(struct pfs_safekeepers *sk, uint32_t branch)
{
    return pfs_quorum_has(sk->quorum, branch);
}

int pfs_safekeepers_reach(struct pfs_safekeepers *sk, const struct pfs_members *members)
{
    return pfs_reports_quorum(members, sk->tls, sk->trunks, sk->uuid);
}

void pfs_safekeepers_locate(struct pfs_safekeepers *sk, struct pfs_members *members)
{
    pfs_quorum_locate(sk->quorum, members);
}

json_t *pfs_safekeepers_list(struct pfs_safekeepers *sk, const struct pfs_members *members)
{
    return pfs_reports_list(members, sk->tls, sk->trunks, sk->uuid);
}

struct pfs_tls *pfs_safekeepers_tls(struct pfs_safekeepers *sk)
{
    return sk->tls;
}
