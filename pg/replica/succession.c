#include "pg/replica/succession.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/failpoint.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "fs/node/tls_files.h"
#include "pg/cluster/owner.h"
#include "pg/replica/catch_up.h"
#include "pg/replica/config_files.h"
#include "pg/replica/failover.h"
#include "pg/replica/pg_replica.h"

/* With more other files to copy than this, a recovery on the primary's branch is likely faster. */
#define CARRY_LIMIT_BYTES (64 << 20)

struct run {
    struct pfs_pg_succession *s;
    struct pfs_path root; /* of the fenced branch */
    struct pfs_pg_cluster primary;
    struct pfs_path seal;
    pfs_lsn checkpoint; /* the last one of a primary on this machine */
    const char *follow; /* see pfs_pg_succession_hand_over() */
};

int pfs_pg_branch_named(const char *volume, const char *name, uint32_t *out)
{
    json_t *reply;
    const int err =
        pfs_client_ask_new(volume, json_pack("{s:s, s:s}", "op", "resolve", "point", name), &reply);

    *out = (uint32_t)pfs_json_uint(reply, "id");
    json_decref(reply);
    return err;
}

/* --- fencing ---------------------------------------------------------------------------------- */

int pfs_pg_succession_fence(const struct pfs_pg_succession *s)
{
    const struct pfs_path dir = pfs_runtime_path("fence", s->root);
    struct pfs_path options =
        pfs_path("nosuid,nodev,noatime,nouring,local=%s/fence", pfs_escaped(s->volume, ',').s);
    struct pfs_tls_files tls;
    int err = pfs_tls_files_find(NULL, s->volume, &tls);

    if (tls.ca)
        options = pfs_path("%s,ca=%s,cert=%s,key=%s", options.s, pfs_escaped(tls.ca, ',').s,
                           pfs_escaped(tls.cert, ',').s, pfs_escaped(tls.key, ',').s);
    else if (tls.insecure)
        options = pfs_path("%s,insecure", options.s);
    if (s->fence_log)
        options = pfs_path("%s,log=%s", options.s, pfs_escaped(s->fence_log, ',').s);
    pfs_tls_files_release(&tls);
    if (!err && mkdir(dir.s, 0700) != 0 && errno != EEXIST && errno != ENOTCONN)
        err = pfs_fail_errno(errno, "%s", dir.s);
    if (err)
        return err;
    err = pfs_compute_mount(s->fence, s->url, options.s, s->name, dir.s);
    return err && s->fence_log ? pfs_fail(err, "%s (see %s)", pfs_err_message(), s->fence_log)
                               : err;
}

void pfs_pg_succession_clean(const char *root)
{
    const struct pfs_path dir = pfs_runtime_path("fence", root);

    if (pfs_compute_clear(dir.s) == 0)
        (void)rmdir(dir.s);
}

static int stop_primary(struct run *r)
{
    struct pfs_pg_server server;
    struct pfs_pg_control control;
    int err = pfs_pg_server_inspect(r->primary.data, &server);

    if (!err)
        err = pfs_pg_server_stop(server.pid, SIGINT, 300);
    if (!err && !(err = pfs_pg_cluster_control(&r->primary, PFS_PG_CONTROL_HEAD, &control)))
        r->checkpoint = control.checkpoint;
    return err;
}

/* No election keeps a server on this machine from being started again. Its signal file does from
 * now on, and one that was started before still has its lock file, or has made a checkpoint. */
static int check_still_stopped(const struct run *r)
{
    struct pfs_pg_server server;
    struct pfs_pg_control control;
    int err = pfs_pg_server_inspect(r->primary.data, &server);

    if (!err)
        err = pfs_pg_cluster_control(&r->primary, PFS_PG_CONTROL_HEAD, &control);
    if (!err && (server.pid || control.checkpoint != r->checkpoint))
        err = pfs_fail(PFS_EBUSY, "the primary was started again in the meantime");
    if (err)
        (void)!pfs_pg_remove_as_owner(&r->primary, "standby.signal");
    return err;
}

static int fence(struct run *r)
{
    const struct pfs_pg_succession *s = r->s;
    int err;

    r->root = s->url ? pfs_runtime_path("fence", s->root) : pfs_path("%s", s->primary_root);
    r->primary = *s->replica;
    strcpy(r->primary.data, pfs_path("%s%s", r->root.s, s->replica->data + strlen(s->root)).s);
    err = s->url ? pfs_pg_succession_fence(s) : stop_primary(r);
    if (!err)
        err = pfs_pg_mark_read(&r->primary, PFS_PG_MARK_SEAL, &r->seal);
    r->s->only_fenced = !err && !*r->seal.s;
    return err;
}

/* --- the other steps -------------------------------------------------------------------------- */

int pfs_pg_succession_carry(const struct pfs_pg_succession *s, const char *state, const char *root)
{
    const struct pfs_pg_carry carry = {.volume = s->volume,
                                       .primary = state,
                                       .primary_root = root,
                                       .successor = s->replica,
                                       .successor_root = s->root,
                                       .carried = s->carried,
                                       .limit_bytes = s->may_decline ? CARRY_LIMIT_BYTES : 0,
                                       .stuck_ms = s->stuck_ms};

    if (pfs_pg_other_files_carry(&carry) == 0)
        return 0;
    return pfs_consent_require(s->consent, "files",
                               "files beside the cluster can't be copied to the replica's branch, "
                               "so their changes would be lost: %s",
                               pfs_err_message());
}

/* Unless we have lost the fenced branch, it can still be used in the standby's place. */
static int carry_other_files(const struct run *r)
{
    struct pfs_pg_succession *s = r->s;
    const int err = pfs_pg_succession_carry(s, s->name, r->root.s);

    s->unfit = err && pfs_client_branch_id(r->root.s) != 0;
    s->declined = s->unfit && s->may_decline;
    return err;
}

static int catch_up(const struct run *r)
{
    struct pfs_pg_succession *s = r->s;
    struct pfs_pg_handover h = {.primary = &r->primary,
                                .successor = s->replica,
                                .primary_root = r->root.s,
                                .successor_root = s->root,
                                .stuck_ms = s->stuck_ms,
                                .is_prepared = s->is_prepared,
                                .may_decline = s->may_decline};
    int err = pfs_pg_catch_up(&h, s->patience_ms);

    if (!err && !s->own_config)
        err = pfs_pg_slots_stage(&h, &s->declined);
    if (s->declined)
        return pfs_fail(PFS_EAGAIN, "copying the WAL of the replication slots would take longer");
    s->unfit = err && pfs_client_branch_id(r->root.s) != 0;
    if (!err)
        err = carry_other_files(r);
    return err || s->own_config ? err : pfs_pg_config_hand_down(&r->primary, s->replica);
}

/* standby.signal is for servers that are started by programs which don't know seals. */
static int seal(struct run *r)
{
    const uint32_t successor = pfs_client_branch_id(r->s->root);
    int err =
        successor ? pfs_pg_cluster_sync(r->s->replica) : pfs_fail_errno(errno, "%s", r->s->root);

    if (err)
        return err;
    r->s->only_fenced = false;
    err = pfs_pg_append_as_owner(&r->primary, "standby.signal", "");
    if (!err && !r->s->url)
        err = check_still_stopped(r);
    r->seal = pfs_path("%u", successor);
    return err ? err : pfs_pg_mark_write(&r->primary, PFS_PG_MARK_SEAL, r->seal.s);
}

static int rename_branches(const struct run *r)
{
    const char *follow = r->follow && *pfs_served_url(r->primary.data).s ? r->follow : NULL;
    json_t *reply;
    int err = pfs_client_ask_new(r->s->volume,
                                 json_pack("{s:s, s:i, s:i, s:s*}", "op", "branch.succeed", "id",
                                           (int)pfs_client_branch_id(r->primary.data), "heir",
                                           atoi(r->seal.s), "follow", follow),
                                 &reply);

    if (err == PFS_EBUSY)
        return pfs_context(PFS_EIO, "try again when nothing uses the primary's branch");
    if (err)
        return PFS_EIO;
    err = pfs_json_bool(reply, "heir_gone") ? PFS_ENOENT : 0;
    json_decref(reply);
    return err;
}

/* If an earlier attempt has sealed the branch for us, users may have written files there since. */
static int fence_and_check_seal(struct run *r)
{
    const int err = fence(r);

    if (err || strtoul(r->seal.s, NULL, 10) != pfs_client_branch_id(r->s->root))
        return err;
    return carry_other_files(r);
}

static int do_step(struct run *r, enum pfs_succession_step step)
{
    switch (step) {
    case PFS_SUCCESSION_FENCE:
        return fence_and_check_seal(r);
    case PFS_SUCCESSION_CATCH_UP:
        return PFS_FAILPOINT("ha-fenced") ? PFS_EIO : catch_up(r);
    case PFS_SUCCESSION_SEAL:
        return PFS_FAILPOINT("ha-caught-up") ? PFS_EIO : seal(r);
    case PFS_SUCCESSION_RENAME:
        return PFS_FAILPOINT("ha-sealed") ? PFS_EIO : rename_branches(r);
    default:
        return pfs_pg_mark_write(&r->primary, PFS_PG_MARK_SEAL, NULL);
    }
}

static int run_from(struct run *r, enum pfs_succession_step step)
{
    int err = 0;

    for (; step != PFS_SUCCESSION_END; step = pfs_succession_next(step, err, *r->seal.s))
        err = do_step(r, step);
    return err;
}

int pfs_pg_succession_run(struct pfs_pg_succession *s)
{
    const uint32_t own = pfs_client_branch_id(s->root);
    struct run r = {.s = s};
    uint32_t named;
    int err;

    if (!own)
        return pfs_fail_errno(errno, "%s", s->root);
    err = run_from(&r, PFS_SUCCESSION_FENCE);
    if (s->url && !s->declined) {
        pfs_compute_end(s->fence, SIGKILL);
        (void)rmdir(r.root.s);
    }
    if (!err)
        err = pfs_pg_branch_named(s->volume, s->name, &named);
    if (!err && named != own)
        err = pfs_fail(PFS_EBUSY, "another standby has begun to take over before this one");
    return err ? err : PFS_FAILPOINT("ha-renamed");
}

int pfs_pg_succession_hand_over(const char *volume, const struct pfs_pg_cluster *stopped,
                                pfs_lsn checkpoint, const struct pfs_pg_cluster *successor,
                                const char *follow)
{
    struct pfs_pg_succession s = {.volume = volume, .root = successor->data, .replica = successor};
    struct run r = {.s = &s, .primary = *stopped, .checkpoint = checkpoint, .follow = follow};

    return run_from(&r, PFS_SUCCESSION_SEAL);
}

/* The mount renames no branch while one of its files is open. */
int pfs_pg_succession_undo(const char *volume, const char *name,
                           const struct pfs_pg_cluster *primary, uint32_t id)
{
    uint32_t named;
    FILE *hold;
    int err = pfs_pg_read_as_owner(primary->data, "PG_VERSION", &hold);

    if (err)
        return err;
    err = pfs_pg_branch_named(volume, name, &named);
    if (!err && (named != id || pfs_client_branch_id(primary->data) != id))
        err = pfs_fail(PFS_ESTALE, "a replica has taken the name %s", name);
    if (!err)
        err = pfs_pg_mark_write(primary, PFS_PG_MARK_SEAL, NULL);
    if (!err)
        err = pfs_pg_remove_as_owner(primary, "standby.signal");
    fclose(hold);
    return err;
}

static int resume(const char *volume, const struct pfs_pg_cluster *sealed, const char *follow)
{
    struct pfs_pg_succession s = {.volume = volume};
    struct run r = {.s = &s, .primary = *sealed, .follow = follow};
    const int err = pfs_pg_mark_read(sealed, PFS_PG_MARK_SEAL, &r.seal);

    return err ? err : run_from(&r, PFS_SUCCESSION_RENAME);
}

int pfs_pg_succession_resume(const char *volume, const struct pfs_pg_cluster *sealed)
{
    return resume(volume, sealed, NULL);
}

/* Whatever can't be read here is left for the start to report. */
int pfs_pg_succession_resume_upgrade(const struct pfs_pg_place *p, const char *name,
                                     const char *pgdata)
{
    struct pfs_pg_cluster sealed, successor;
    struct pfs_path root, seal;
    const json_t *branch;

    if (pfs_pg_place_root(p, name, &root) || pfs_pg_cluster_find(root.s, pgdata, &sealed) ||
        pfs_pg_mark_read(&sealed, PFS_PG_MARK_SEAL, &seal))
        return 0;
    branch = pfs_pg_place_branch_by_id(p, strtoull(seal.s, NULL, 10));
    /* A branch's users can write a seal, which must not get them just any branch. */
    if (*pfs_json_string(pfs_pg_place_branch(p, name), "owner") ||
        !pfs_json_uint(branch, "expires_ns"))
        return 0;
    if (pfs_pg_place_root(p, pfs_json_string(branch, "name"), &root) ||
        pfs_pg_cluster_find(root.s, pgdata, &successor) ||
        strcmp(successor.version, sealed.version) == 0)
        return 0;
    return resume(p->volume, &sealed, name);
}
