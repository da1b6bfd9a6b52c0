/* Finds a node's safekeepers, and connects to them. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "base/path.h"
#include "base/uuid.h"
#include "consensus/client/safekeeper_reports.h"
#include "consensus/link/trunks.h"
#include "fs/layout/dir_place.h"
#include "fs/layout/home.h"
#include "fs/node/directory_protection.h"
#include "fs/node/known_safekeepers.h"
#include "fs/node/member_search.h"
#include "fs/node/safekeepers_impl.h"
#include "fs/node/standby.h"
#include "fs/registry/no_volume.h"

#define LEARN_MS             10000
#define MOUNTING_PATIENCE_MS 3000 /* the last mount may still be ending */
#define CHECK_AGAIN_NS       (PFS_NS_PER_S / 4)

/* --- creation --------------------------------------------------------------------------------- */

static int new_safekeepers(struct pfs_node *node, struct pfs_safekeepers **out)
{
    struct pfs_safekeepers *sk = calloc(1, sizeof(*sk));
    char host[256] = "?";
    json_t *writer;

    if (!sk)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    sk->node = node;
    sk->opt = node->opt;
    sk->trunks = node->config.trunks;
    gethostname(host, sizeof(host) - 1);
    writer = json_pack("{s:o, s:I, s:o}", "host", pfs_json_text(host), "pid", (json_int_t)getpid(),
                       "mount", pfs_json_text(pfs_node_mountpoint(node)));
    sk->writer = writer ? json_dumps(writer, JSON_COMPACT) : NULL;
    json_decref(writer);
    if (!sk->writer) {
        free(sk);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    *out = sk;
    return 0;
}

static int load_tls(struct pfs_safekeepers *sk)
{
    int err = pfs_tls_files_find(sk->opt, sk->opt->volume, &sk->files);

    if (!err && sk->trunks)
        sk->tls = pfs_trunks_shared(sk->trunks)->tls;
    if (sk->files.ca && !sk->tls) /* plain trunks are of no use with a certificate */
        sk->trunks = NULL;
    return err || sk->tls ? err : pfs_tls_files_load(&sk->files, &sk->members, &sk->tls);
}

static int connect_quorum(struct pfs_safekeepers *sk)
{
    struct pfs_quorum_config config = {.members = sk->members,
                                       .tls = sk->tls,
                                       .trunks = sk->trunks,
                                       .workers = sk->node->config.workers,
                                       .problems = sk->node->problems,
                                       .writer = sk->opt->writer,
                                       .takeover_from = sk->opt->takeover_from,
                                       .after_branch = sk->node->config.handover.after_branch,
                                       .after_term = sk->node->config.handover.after_term,
                                       .lost = pfs_node_lose,
                                       .ctx = sk->node,
                                       .leads = sk->node->config.handover.keep_journal};
    int err;

    assert(!sk->quorum);
    memcpy(config.uuid, sk->uuid, sizeof(config.uuid));
    err = pfs_quorum_create(&config, &sk->quorum);
    if (!err)
        pfs_node_set_quorum(sk->node, sk->quorum);
    return err;
}

/* For a mount of a store whose safekeepers are away: how to go on without them. Otherwise "". */
static struct pfs_path way_on(const struct pfs_node *node)
{
    const struct pfs_mount_options *opt = node->opt;
    struct pfs_path text = {""};
    char *options;

    if (node->role != PFS_NODE_EMBEDDED || !opt->home)
        return text;
    options = pfs_home_plain_options(opt->home_options);
    text = pfs_path("If the safekeepers are lost for good, go on with what the store has: %s",
                    pfs_no_volume_commands(opt->home, options, true).s);
    free(options);
    return text;
}

int pfs_safekeepers_advise(const struct pfs_node *node, int err)
{
    const struct pfs_error why = pfs_err_save();
    const struct pfs_path advice = way_on(node);

    return err == PFS_ECANCELED || !*advice.s ? err
                                              : pfs_fail(err, "%.300s. %s", why.message, advice.s);
}

/* From now on, the user is told whom the quorum waits for. */
static int open_quorum(struct pfs_safekeepers *sk, const char *advice)
{
    int err = connect_quorum(sk);

    if (err)
        return err;
    pfs_quorum_set_patience(sk->quorum, MOUNTING_PATIENCE_MS);
    return pfs_quorum_wait_start(&sk->wait, sk->quorum, sk->node->config.tell, advice, 0);
}

/* A mount that is resumed was checked before. One that is offline has written the last root that it
 * knows of, and is fenced if the store has another. */
static bool needs_check(const struct pfs_node *node)
{
    return pfs_remote_is_online(node->remote) && !node->opt->resumes &&
           pfs_remote_is_unchecked(node->remote);
}

/* Have the election of branch 0 fail if another mount writes to the volume, unless the user wants a
 * takeover, and our root isn't that of a copy. Our own leaders don't count: the last one in this
 * directory, and a standby's hold. */
static void spare_owner(struct pfs_safekeepers *sk, uint64_t own_term)
{
    if (!sk->opt->takeover || needs_check(sk->node))
        pfs_quorum_spare_owner(sk->quorum,
                               pfs_max64(own_term, pfs_standby_term(sk->node->standby)));
}

/* --- a directory without a volume ------------------------------------------------------------- */

/* Which volume is it, and who are its safekeepers? */
static int choose(struct pfs_safekeepers *sk)
{
    const bool given = sk->opt->volume_uuid != NULL;
    struct pfs_members asked = sk->members;
    struct pfs_reports reports;
    int err = 0;

    if (given && pfs_uuid_parse(sk->opt->volume_uuid, sk->uuid))
        return pfs_context(PFS_EINVAL, "option volume-uuid");
    err = pfs_reports_ask_by(&asked, sk->tls, sk->trunks, sk->uuid, ASK_MS, &reports);
    if (err)
        return err;
    err = pfs_reports_choose(&reports, given, sk->uuid);
    if (err == PFS_ENOENT)
        err = pfs_context(err,
                          "%s holds no volume (make one with mkfs.pagefs %s, and mount it with the "
                          "same options)",
                          sk->opt->volume, sk->opt->volume);
    if (!err)
        err = pfs_reports_whole(&reports, sk->uuid);
    if (!err)
        err = pfs_reports_members(&reports, sk->uuid, &sk->members);
    pfs_reports_release(&reports);
    return err;
}

static int fetch(struct pfs_safekeepers *sk)
{
    char text[37];

    pfs_uuid_print(sk->uuid, text);
    pfs_log_info("mount", "creating %s from the safekeepers' copy of volume %s", sk->opt->volume,
                 text);
    return pfs_volume_dir_fetch(sk->opt->volume, sk->uuid, pfs_quorum_replication(sk->quorum));
}

int pfs_safekeepers_find(struct pfs_node *node)
{
    const struct pfs_mount_options *opt = node->opt;
    struct pfs_safekeepers *sk;
    bool has_volume;
    int err;

    if (!opt->safekeepers)
        return 0;
    if ((err = pfs_check_exists(opt->volume, "volume", &has_volume)) || has_volume)
        return err;
    err = new_safekeepers(node, &node->safekeepers);
    if (err)
        return err;
    sk = node->safekeepers;
    pfs_mount_options_safekeepers(opt, &sk->members);
    err = load_tls(sk);
    if (!err)
        err = choose(sk);
    if (!err)
        err = open_quorum(sk, "");
    if (err)
        return err;
    spare_owner(sk, 0);
    return fetch(sk);
}

/* --- a volume --------------------------------------------------------------------------------- */

/* Read the term of the last writer in this directory; 0: unknown. */
static uint64_t read_term(struct pfs_volume_dir *volume_dir)
{
    unsigned long long term = 0;
    size_t len;
    void *text;

    if (pfs_io_read_file(pfs_volume_dir_io(volume_dir), TERM_FILE, 64, &text, &len))
        return 0;
    if (len < 64 && sscanf(text, "%llu", &term) != 1)
        term = 0;
    free(text);
    return term;
}

/* Update the members' addresses from the option; or, if all members that this directory knows were
 * replaced since its last use, find out who they are now. */
static int locate(struct pfs_safekeepers *sk)
{
    struct pfs_members asked, found;
    struct pfs_reports reports;
    struct pfs_peer_id node;
    bool known = false;
    int err;

    pfs_mount_options_safekeepers(sk->opt, &asked);
    if (asked.n == 0)
        return 0;
    err = pfs_reports_ask_by(&asked, sk->tls, sk->trunks, sk->uuid, ASK_MS, &reports);
    if (err)
        return err;
    for (unsigned i = 0; i < reports.n; i++)
        known |= pfs_report_node(&reports.at[i], &node) && pfs_members_have(&sk->members, node);
    /* Or it is the option that names former members, whose idea of the others is an old one. */
    if (!known && pfs_reports_members(&reports, sk->uuid, &found) == 0 &&
        pfs_reports_quorum(&sk->members, sk->tls, sk->trunks, sk->uuid) != 0)
        sk->members = found;
    pfs_reports_locate(&reports, &sk->members);
    pfs_reports_release(&reports);
    return 0;
}

/* Find the safekeepers of a volume that isn't open here. */
static int find_members(struct pfs_node *node, const uint8_t uuid[16],
                        const struct pfs_members *members, struct pfs_safekeepers **out)
{
    struct pfs_safekeepers *sk;
    int err = new_safekeepers(node, &sk);

    if (err)
        return err;
    memcpy(sk->uuid, uuid, sizeof(sk->uuid));
    sk->members = *members;
    err = load_tls(sk);
    if (!err)
        err = locate(sk);
    if (err)
        pfs_safekeepers_close(sk);
    else
        *out = sk;
    return err;
}

static int check_place(struct pfs_node *node)
{
    struct pfs_safekeepers *sk;
    int err;

    if (pfs_remote_is_in_place(node->remote))
        return 0;
    err = new_safekeepers(node, &sk);
    if (err)
        return err;
    pfs_mount_options_safekeepers(sk->opt, &sk->members);
    err = load_tls(sk);
    if (!err)
        err = pfs_remote_check_place(node->remote, &sk->members, sk->tls);
    pfs_safekeepers_close(sk);
    return err;
}

/* Compare the root with what the safekeepers know. If most of them answer, it is vouched for. */
static int check_current(struct pfs_safekeepers *sk, const struct pfs_members *members)
{
    uint64_t newest;
    const bool answered = pfs_reports_newest_root(members, sk->tls, sk->trunks, sk->uuid, &newest);
    const int err = pfs_remote_check_current(sk->node->remote, newest);

    if (!err && answered)
        pfs_remote_vouch(sk->node->remote);
    return err;
}

/* Whatever keeps it from asking the safekeepers is reported by the steps that follow. */
static int check_root(struct pfs_node *node)
{
    struct pfs_safekeepers *sk;
    int err = new_safekeepers(node, &sk);

    if (err)
        return err;
    if (pfs_remote_members(node->remote, sk->uuid, &sk->members) == 0) {
        /* It may have been copied before the original got safekeepers. */
        if (sk->members.n == 0 && pfs_remote_is_in_place(node->remote))
            pfs_mount_options_safekeepers(sk->opt, &sk->members);
        if (sk->members.n > 0 && load_tls(sk) == 0)
            err = check_current(sk, &sk->members);
    }
    pfs_safekeepers_close(sk);
    return err;
}

/* Other commands leave the journals alone. */
int pfs_safekeepers_check_place(struct pfs_node *node)
{
    const int err = check_place(node);

    return err || !needs_check(node) || node->config.use == PFS_NODE_COMMAND ? err
                                                                             : check_root(node);
}

/* Silence says nothing. The members that have just elected us are asked until they answer. */
int pfs_safekeepers_check_again(struct pfs_node *node)
{
    struct pfs_safekeepers *sk = node->safekeepers;
    const struct pfs_catalog *c;
    struct pfs_members members;
    int err = 0;

    if (!sk || !node->remote)
        return 0;
    c = pfs_volume_catalog(node->volume);
    members = c->safekeepers.n > 0 ? c->safekeepers : sk->members;
    pfs_volume_catalog_put(node->volume, c);
    for (unsigned tries = 0; !err && needs_check(node); tries++) {
        if (tries == 1)
            pfs_log_warn("mount",
                         "waiting for a majority of the safekeepers to report their newest root");
        if (tries > 0)
            err = pfs_node_wait_until(node, pfs_mono_ns() + CHECK_AGAIN_NS);
        if (!err && node->stopped)
            err = pfs_fail(PFS_ECANCELED, "stopped before it was ready");
        pfs_quorum_locate(sk->quorum, &members);
        if (!err)
            err = check_current(sk, &members);
    }
    if (!err)
        pfs_remote_vouch(node->remote);
    return err;
}

int pfs_safekeepers_probe(struct pfs_node *node, const uint8_t uuid[16],
                          const struct pfs_members *members)
{
    struct pfs_safekeepers *sk;
    int err = find_members(node, uuid, members, &sk);

    if (err)
        return err;
    err = pfs_reports_quorum(&sk->members, sk->tls, sk->trunks, uuid);
    pfs_safekeepers_close(sk);
    return err;
}

int pfs_safekeepers_await_volume(struct pfs_node *node, const uint8_t uuid[16],
                                 const struct pfs_members *members, struct pfs_safekeepers **out,
                                 uint64_t *term_out)
{
    struct pfs_member_search search = {.node = node};
    struct pfs_safekeepers *sk;
    int err = find_members(node, uuid, members, &sk);

    if (err)
        return err;
    err = connect_quorum(sk);
    search.quorum = sk->quorum;
    if (!err)
        err = pfs_member_search_start(&search);
    if (!err)
        err = pfs_quorum_await_volume(sk->quorum, term_out);
    pfs_member_search_stop(&search);
    sk->holds = !err;
    if (err)
        pfs_safekeepers_close(sk);
    else
        *out = sk;
    return err;
}

int pfs_safekeepers_join(struct pfs_node *node, const uint8_t uuid[16],
                         const struct pfs_members *members)
{
    const int err = find_members(node, uuid, members, &node->safekeepers);

    return err ? err : connect_quorum(node->safekeepers);
}

/* Below a prefix, those that were seen before needn't answer now, if a majority does. */
static void recall(struct pfs_safekeepers *sk)
{
    struct pfs_objstore *store = sk->node->config.prefix_store;
    struct pfs_members known = sk->members;

    if (store && pfs_known_safekeepers_ask(&known, sk->tls, sk->trunks) == 0 &&
        pfs_known_safekeepers_merge(store, &known) == 0)
        sk->members = known;
}

/* Give the volume its safekeepers. All must answer whose nodes aren't known. */
static int learn(struct pfs_safekeepers *sk)
{
    int err = pfs_quorum_learn(sk->quorum, LEARN_MS, &sk->members);

    if (err)
        return pfs_context(
            err, "to become replicated, a volume needs an answer from all of its safekeepers");
    sk->first = true;
    pfs_log_info("mount", "volume %s is replicated to %u safekeepers from now on", sk->opt->volume,
                 sk->members.n);
    return 0;
}

static int start(struct pfs_safekeepers *sk, struct pfs_volume_dir *volume_dir,
                 const struct pfs_catalog *c)
{
    const bool replicated = c->safekeepers.n > 0;
    int err;

    sk->incarnation = replicated ? c->incarnation : pfs_remote_incarnation(sk->node->remote);
    pfs_uuid_of_journals(pfs_volume_dir_info(volume_dir)->uuid, sk->incarnation, sk->uuid);
    if (replicated)
        sk->members = c->safekeepers;
    else if (sk->opt->safekeepers)
        pfs_mount_options_safekeepers(sk->opt, &sk->members);
    else /* a volume that was moved mustn't silently do without */
        sk->members = pfs_remote_former_members(sk->node->remote);
    err = replicated ? pfs_dir_place_check(volume_dir) : 0;
    /* A pageserver needs them in any case, and they protect the commits of its mounts. */
    if (!replicated && !sk->node->remote && sk->node->role == PFS_NODE_EMBEDDED)
        err = pfs_directory_check_protectable(volume_dir, c);
    if (!err && (err = load_tls(sk)) && replicated)
        err = pfs_safekeepers_advise(sk->node, err);
    if (!err && replicated)
        err = locate(sk);
    else if (!err)
        recall(sk);
    if (!err && sk->node->config.use == PFS_NODE_FETCH) /* a mount would wait; a command fails */
        err = pfs_reports_quorum(&sk->members, sk->tls, sk->trunks, sk->uuid);
    if (!err)
        err = open_quorum(sk, replicated ? way_on(sk->node).s : "");
    if (!err && !replicated)
        err = learn(sk);
    if (!err && sk->opt->takeover && needs_check(sk->node))
        err = check_current(sk, &sk->members);
    if (!err)
        spare_owner(sk, read_term(volume_dir));
    if (!err && sk->opt->resumes)
        err = pfs_resume_journals(&sk->node->config.handover, volume_dir, sk->quorum, sk->uuid,
                                  &sk->members, sk->tls);
    return err;
}

int pfs_safekeepers_start(struct pfs_node *node)
{
    struct pfs_catalog catalog;
    int err;

    if (node->safekeepers)
        return 0;
    err = pfs_volume_dir_catalog(node->volume_dir, &catalog);
    if (err)
        return err;
    if (catalog.safekeepers.n > 0 || node->opt->safekeepers ||
        pfs_remote_former_members(node->remote).n > 0) {
        err = new_safekeepers(node, &node->safekeepers);
        if (!err)
            err = start(node->safekeepers, node->volume_dir, &catalog);
    }
    pfs_catalog_release(&catalog);
    return err;
}
