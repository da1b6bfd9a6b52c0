#include "tools/move/move_run.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/api/operation.h"
#include "fs/client/client.h"
#include "fs/layout/clone_state.h"
#include "fs/layout/writer.h"
#include "objstore/crypt/crypt.h"
#include "tools/move/move_config.h"
#include "tools/move/move_note.h"

/* A round that copies less than this is short enough for the pause. */
#define SMALL_BYTES   (UINT64_C(8) << 20)
#define POLL_NS       (PFS_NS_PER_S / 10)
#define ROUND_NS      (5 * PFS_NS_PER_S) /* between two rounds, while the source is in use */
#define LEAVING_NS    (5 * PFS_NS_PER_S) /* for the safekeepers to notice our unmount */
#define PAUSE_OPTIONS "timeout=3s"
#define TRIES         5

/* --- checks ----------------------------------------------------------------------------------- */

static bool is_same_place(const struct move_place *a, const struct move_place *b)
{
    return strcmp(a->name.s, b->name.s) == 0 && (!a->store || a->store->place == b->store->place);
}

static bool is_within(const char *path, const char *dir)
{
    return *dir && strncmp(pfs_path("%s/", path).s, pfs_path("%s/", dir).s, strlen(dir) + 1) == 0;
}

/* A backup has a note about its last run, which a new volume lacks. */
static int check_no_backup(const struct move_place *p)
{
    struct pfs_clone_state state;
    int err;

    if (!p->store || !pfs_writer_is_clone(&p->root))
        return 0;
    err = pfs_clone_state_read(p->store, &p->root, &state);
    if (!err && state.note)
        err = pfs_fail(PFS_EINVAL,
                       "%s is a backup, which a move would put out of service. To make a volume "
                       "from it, use `pagefs backup restore`",
                       p->name.s);
    pfs_clone_state_release(&state);
    return err;
}

static int check_places(struct move *m)
{
    const struct move_place *from = &m->from, *to = &m->to;
    char here[PATH_MAX];
    int err = check_no_backup(from);

    if (err)
        return err;
    if (!from->store && !to->store)
        return pfs_fail(PFS_EINVAL,
                        "one of the two places must be a store. To move a directory, unmount it "
                        "and use mv, or move it to a file:// store and back");
    if (*to->uuid && to->mark.state == PFS_MOVE_NONE)
        return pfs_fail(PFS_EEXIST, "%s holds a volume or a backup already: choose an empty place",
                        to->name.s);
    if (is_within(to->name.s, m->mount.dir.s) || is_within(to->name.s, from->name.s))
        return pfs_fail(PFS_EINVAL, "%s is on the volume itself", to->name.s);
    if (getcwd(here, sizeof(here)) && is_within(here, m->mount.dir.s))
        return pfs_fail(PFS_EBUSY, "the working directory is on %s, which will be unmounted: cd /",
                        m->mount.dir.s);
    if (from->store && pfs_obj_crypt_is(from->store) && to->store && !pfs_obj_crypt_is(to->store))
        return pfs_consent_require(&m->consent, "unencrypted",
                                   "%s is encrypted, but %s isn't. Give it a key with `pagefs "
                                   "objstore key create`, and name that key with -o",
                                   from->name.s, to->name.s);
    return 0;
}

/* --- copying ---------------------------------------------------------------------------------- */

static int fetch_round(struct move *m, struct pfs_progress *progress, json_t *reply)
{
    struct pfs_clone_stats stats;
    int err = PFS_ECHANGED;

    for (unsigned i = 0; i < TRIES && err == PFS_ECHANGED; i++)
        err = pfs_clone_move_in(m->from.store, m->from.name.s, m->to.name.s, m->verified,
                                pfs_progress_bytes, progress, &stats);
    pfs_progress_clear(progress);
    pfs_json_set_clone(reply, &stats);
    return err;
}

/* Bring the destination up to the state that the source had at the call. The caller releases
 * *reply, which has the fields of the request "clone". */
static int copy_round(struct move *m, bool is_last, json_t **reply, uint64_t *bytes)
{
    /* Once the pause may have begun, going back is better than waiting for a store that is gone. */
    const struct pfs_path options =
        pfs_path("%s%s", is_last || m->has_caught_up ? PAUSE_OPTIONS "," : "",
                 m->to.options ? m->to.options : "");
    struct cmd_send send = {.options = options.s,
                            .from_options = m->from.options,
                            .flags = PFS_CLONE_MOVE,
                            .consent.names = PFS_BACKUP_OBSTACLES};
    char *volume = NULL;
    int err;

    *reply = json_object();
    pfs_progress_start(&send.progress, !m->quiet);
    /* The pause would otherwise have to upload the rest, and to turn long journals into layers. A
     * pageserver may refuse that to a mount's certificate. */
    if (m->from.store && !is_last && m->mount.status && !m->mount.is_unmounted)
        (void)!pfs_client_ask_new(m->from.local.s,
                                  json_pack("{s:s, s:b}", "op", "sync", "layers", true), NULL);
    if (m->to.store)
        err = cmd_send_volume(&send, m->from.name.s, m->to.name.s, &volume, reply);
    else
        err = fetch_round(m, &send.progress, *reply);
    free(volume);
    *bytes = pfs_json_uint(*reply, "bytes_copied") + pfs_json_uint(*reply, "journal_copied");
    m->bytes += *bytes;
    return err;
}

static int check_complete(const struct move *m, const json_t *reply)
{
    const char *outside = pfs_json_string(reply, "outside");
    int err = 0;

    if (pfs_json_bool(reply, "incomplete") || pfs_json_uint(reply, "lost_blocks") > 0)
        err =
            pfs_consent_require(&m->consent, "damage",
                                "the volume has damaged or lost pages, which `pagefs check` names. "
                                "Repair it first: see DAMAGE in pagefs(7)");
    if (!err && *outside)
        err = pfs_consent_require(&m->consent, "outside", "%s, and wouldn't be moved", outside);
    return err;
}

/* Copy while the volume is in use. Each round has to copy what was written during the one before,
 * so the rounds get shorter, unless the volume is written as fast as it can be copied. */
static int catch_up(struct move *m, bool tells)
{
    for (uint64_t before = UINT64_MAX, bytes;; before = bytes) {
        const uint64_t began_ns = pfs_mono_ns();
        json_t *reply;
        int err = copy_round(m, false, &reply, &bytes);

        if (!err)
            err = check_complete(m, reply);
        json_decref(reply);
        if (!err && tells)
            pfs_notice("copied %s in %.1f s", pfs_bytes(bytes).s,
                       (double)(pfs_mono_ns() - began_ns) / 1e9);
        if (err || bytes < SMALL_BYTES || bytes > before / 4 * 3)
            return err;
    }
}

/* --- waiting for the pause -------------------------------------------------------------------- */

static int find_mount(struct move *m)
{
    const int err = move_mount_find(&m->from, &m->mount);

    if (!err)
        move_note_recall(&m->from, &m->to, &m->mount);
    return err;
}

/* Check that only a mount which this command can replace uses the source, or nothing at all. */
static int check_ready(struct move *m)
{
    int err = find_mount(m);

    if (!err)
        err = move_source_check_free(&m->source, m->mount.is_unmounted ? NULL : m->mount.status);
    return err || !m->mount.status || m->mount.is_recalled ? err : move_mount_prepare(&m->mount);
}

/* Whoever else uses the volume has to stop by themselves. Meanwhile the copy is kept up to date. */
static int await_ready(struct move *m)
{
    uint64_t round_ns = pfs_mono_ns() + ROUND_NS;
    struct pfs_path told = {""};
    unsigned failures = 0;
    int err;

    while ((err = check_ready(m))) {
        /* A check may fail because a server or the mount is just ending. */
        failures = err == PFS_EBUSY ? 0 : failures + 1;
        if (failures == TRIES)
            return err;
        if (err == PFS_EBUSY && strcmp(told.s, pfs_err_message()) != 0) {
            told = pfs_path("%s", pfs_err_message());
            pfs_notice("The copy has caught up, but %s. Stop that now, or its failover agent; the "
                       "move then finishes by itself. Ctrl-C leaves the volume where it is.",
                       pfs_shown(told.s));
        }
        if ((err = pfs_cancel_sleep(POLL_NS)))
            return err;
        if (pfs_mono_ns() < round_ns)
            continue;
        /* So may a round. Only the last one has to succeed. */
        (void)!catch_up(m, false);
        round_ns = pfs_mono_ns() + ROUND_NS;
    }
    return 0;
}

/* --- the pause -------------------------------------------------------------------------------- */

static int stop_and_freeze(struct move *m)
{
    int err = m->mount.status && !m->mount.is_unmounted ? move_mount_stop(&m->mount) : 0;
    const uint64_t until_ns = pfs_mono_ns() + LEAVING_NS;

    if (err)
        return err;
    while ((err = move_source_check_free(&m->source, NULL)) == PFS_EBUSY &&
           pfs_mono_ns() < until_ns)
        (void)!pfs_cancel_sleep(POLL_NS / 10);
    if (!err)
        err = PFS_FAILPOINT("move-stopped");
    if (!err)
        err = move_source_freeze(&m->source, m->to.name.s);
    return err ? err : PFS_FAILPOINT("move-frozen");
}

static bool is_bound_for(const struct move_place *from, const struct move_place *to)
{
    return from->mark.state >= PFS_MOVE_LEAVING &&
           pfs_move_mark_is(&from->mark, from->mark.state, to->name.s);
}

/* Whether the destination holds what the round with this reply has copied, and no other round's. */
static bool has_round(const struct move *m, const json_t *reply)
{
    const struct move_place *to = &m->to;

    if (!pfs_move_mark_is(&to->mark, PFS_MOVE_ARRIVING, m->from.name.s))
        return false;
    return to->store ? to->root.generation == pfs_json_uint(reply, "sequence")
                     : to->mark.stamp == m->from.root.sequence;
}

/* Copy the rest, and retire the source. Its mark is read before the copy, so replacing that mark
 * shows that the source was frozen all the time. */
static int copy_rest_and_retire(struct move *m)
{
    const struct pfs_move_mark retired = pfs_move_mark_make(PFS_MOVE_RETIRED, m->to.name.s);
    json_t *reply = NULL;
    int err = move_place_read(&m->from);

    if (!err && !is_bound_for(&m->from, &m->to))
        err = pfs_fail(PFS_ECHANGED, "another process has changed %s", m->from.name.s);
    if (!err) { /* this is the one step of the pause that Ctrl-C cancels */
        pfs_pg_outage_end();
        pfs_cancel_on_signals();
        err = copy_round(m, true, &reply, &m->last_bytes);
        pfs_cancel_forget_signal();
        pfs_pg_outage_begin();
    }
    if (!err)
        err = check_complete(m, reply);
    if (!err)
        err = move_place_read(&m->to);
    if (!err && !has_round(m, reply))
        err = pfs_fail(PFS_ECHANGED, "another process has changed %s", m->to.name.s);
    json_decref(reply);
    if (!err)
        err = PFS_FAILPOINT("move-copied");
    if (!err)
        err = move_place_set_mark(&m->from, &retired);
    return err ? err : PFS_FAILPOINT("move-retired");
}

/* Take the source into service again, unless it is retired. Returns err, with its message. */
static int go_back(struct move *m, int err)
{
    const struct pfs_error why = pfs_err_save();
    struct pfs_path options;
    int back = move_place_read(&m->from);

    if (!back && pfs_move_mark_is(&m->from.mark, PFS_MOVE_LEAVING, m->to.name.s))
        back = move_place_set_mark(&m->from, &(struct pfs_move_mark){PFS_MOVE_NONE});
    if (!back)
        back = pfs_move_mark_check(&m->from.mark, m->from.name.s);
    if (!back && m->mount.status &&
        !(back = move_mount_options(&m->mount, &m->from, true, NULL, &options)))
        back = move_mount_start(&m->mount, &m->from, options.s, m->configs);
    if (!back && m->mount.status)
        move_note_remove(&m->from, &m->mount);
    if (back)
        return pfs_fail(err, "%s. The source isn't in service either: %s. Repeat the move",
                        why.message, pfs_path("%s", pfs_err_message()).s);
    return pfs_fail(err, "%s. The volume stays at %s", why.message, m->from.name.s);
}

static int open_destination(struct move *m)
{
    const int err = move_place_set_mark(&m->to, &(struct pfs_move_mark){PFS_MOVE_NONE});

    if (err)
        return pfs_context(err,
                           "the source is retired, and all is copied. Repeat the move to finish "
                           "it, since this has failed");
    m->is_moved = true;
    return PFS_FAILPOINT("move-opened");
}

/* Whether the destination is mounted in the source's place. A cluster's volume is left to the
 * failover agents instead, unless the user has named it by a pagefs:// URL. */
static bool replaces_mount(const struct move *m)
{
    return m->mount.status && (!m->to.registry || *m->to.served.s);
}

/* Find the options for the destination's mount, and check what can be checked of them. */
static int plan_mount(const struct move *m, struct pfs_path *options)
{
    int err = move_mount_options(&m->mount, &m->to, false, m->mount_options, options);

    if (!err)
        err = move_mount_check_local_dir(&m->to, options->s, m->from.uuid);
    return err ? err : move_mount_check_safekeepers(options->s);
}

/* The destination is open: put it into service. */
static int start_destination(struct move *m, const char *options)
{
    int err = move_place_enlist(&m->to);

    if (!err && replaces_mount(m)) {
        err = move_mount_start(&m->mount, &m->to, options, NULL);
        m->is_mounted = !m->mount.is_unmounted;
    }
    if (!err && m->mount.status)
        move_note_remove(&m->from, &m->mount);
    return err;
}

static int pause_and_finish(struct move *m)
{
    struct pfs_path options = {""};
    uint64_t began_ns;
    int err = move_place_check_name(&m->to);

    if (err || (replaces_mount(m) && (err = plan_mount(m, &options))))
        return err;
    pfs_pg_outage_begin();
    if (m->mount.status && !m->mount.is_unmounted && !replaces_mount(m) &&
        (err = move_config_carry(m->mount.dir.s, m->configs)))
        return go_back(m, err);
    if (m->mount.status)
        move_note_write(&m->from, &m->to, &m->mount);
    began_ns = pfs_mono_ns();
    if ((err = stop_and_freeze(m)) || (err = copy_rest_and_retire(m)))
        return go_back(m, err);
    if (!(err = open_destination(m)))
        err = start_destination(m, options.s);
    m->pause_ns = pfs_mono_ns() - began_ns;
    return err;
}

/* --- the whole move --------------------------------------------------------------------------- */

/* An earlier run has frozen or retired the source. */
static int resume(struct move *m)
{
    struct pfs_path options = {""};
    int err = 0;

    if (!is_bound_for(&m->from, &m->to))
        return pfs_move_mark_check(&m->from.mark, m->from.name.s);
    move_note_recall(&m->from, &m->to, &m->mount);
    if (replaces_mount(m) && (err = plan_mount(m, &options)))
        return err;
    if (pfs_move_mark_is(&m->to.mark, PFS_MOVE_ARRIVING, m->from.name.s)) {
        pfs_pg_outage_begin();
        if (!(err = copy_rest_and_retire(m)))
            err = open_destination(m);
    } else if (m->from.mark.state == PFS_MOVE_RETIRED && m->to.mark.state == PFS_MOVE_NONE &&
               strcmp(m->to.uuid, m->from.uuid) == 0) {
        m->is_moved = true;
        m->was_moved = !m->mount.status;
    } else if (!(err = pfs_move_mark_check(&m->to.mark, m->to.name.s))) {
        err = pfs_fail(PFS_ENOENT,
                       "%s was moved to %s, but the volume isn't there. Check the endpoint or the "
                       "disk; if that place is lost, mount the source with -o ignore=moved",
                       m->from.name.s, m->to.name.s);
    }
    return err ? err : start_destination(m, options.s);
}

static int begin(struct move *m)
{
    struct pfs_path options;
    int err = find_mount(m);

    if (!err)
        err = check_places(m);
    if (!err && replaces_mount(m)) /* now, and not after hours of copying */
        err = plan_mount(m, &options);
    if (err)
        return err;
    if (!m->quiet)
        pfs_notice("copying %s to %s; the volume stays in use", pfs_shown(m->from.name.s),
                   pfs_shown(m->to.name.s));
    err = catch_up(m, !m->quiet);
    if (err)
        return pfs_fail(err,
                        "%s. The volume stays where it is, and a repetition continues the copy",
                        pfs_err_save().message);
    m->has_caught_up = true;
    err = await_ready(m);
    return err ? err : pause_and_finish(m);
}

int move_run(struct move *m)
{
    struct pfs_error why;
    int err;

    m->source.place = &m->from;
    m->verified = json_object();
    m->configs = json_array();
    if (is_same_place(&m->from, &m->to)) {
        err = pfs_move_mark_check(&m->from.mark, m->from.name.s);
        m->is_moved = m->was_moved = !err;
        return err;
    }
    err = move_note_lock(&m->from);
    if (!err)
        err = m->from.mark.state == PFS_MOVE_NONE ? begin(m) : resume(m);
    why = pfs_err_save();
    if (m->is_moved && move_place_delist(&m->from))
        pfs_notice("the source's cluster still lists the volume; run `pagefs volume delete -V "
                   "pagefs://HOST %s` "
                   "there: %s",
                   m->from.entry.name, pfs_err_message());
    return err ? pfs_fail(err, "%s", why.message) : 0;
}

void move_release(struct move *m)
{
    json_decref(m->verified);
    json_decref(m->configs);
    move_mount_release(&m->mount);
    move_source_release(&m->source);
    move_place_release(&m->from);
    move_place_release(&m->to);
}
