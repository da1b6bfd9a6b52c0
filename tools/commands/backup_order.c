#include "tools/commands/backup_order.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/progress.h"
#include "base/start_dir.h"
#include "fs/api/operation.h"
#include "fs/backup/clone.h"
#include "fs/backup/clone_lineage.h"
#include "fs/backup/prefix_backup.h"
#include "fs/client/mount_launch.h"
#include "fs/layout/home.h"
#include "fs/registry/registry.h"
#include "objstore/store_options.h"
#include "tools/commands/backup_expire.h"
#include "tools/commands/backup_generations.h"
#include "tools/commands/backup_places.h"
#include "tools/commands/check_objects.h"

/* --- copying --------------------------------------------------------------------------------- */

static int copy_to_store(struct backup_order *o, const char *from, const char *to, json_t **reply)
{
    const uint64_t began_ns = pfs_wall_ns();
    char *volume, *store = NULL;
    const int err = cmd_send_volume(&o->send, from, to, &volume, reply);

    if (!err && volume && !pfs_served_is_url(volume) &&
        (pfs_home_full_url(to, &store) ||
         cmd_backup_places_note(volume, store, o->send.options, began_ns, *reply)))
        fprintf(stderr, "it is complete, but `pagefs backup list -V %s` won't show it: %s\n",
                pfs_shown(pfs_shell_word(volume).s), pfs_err_message());
    free(store);
    free(volume);
    return err;
}

static int copy_to_directory(struct backup_order *o, const char *from, const char *to,
                             json_t *reply)
{
    struct pfs_clone_stats stats;
    struct pfs_objstore *store;
    int err = pfs_objstore_open(from, o->send.options, &store);

    if (err)
        return err;
    err = pfs_clone_in(store, to, o->send.flags, pfs_progress_bytes, &o->send.progress, &stats);
    pfs_progress_clear(&o->send.progress);
    if (!err)
        pfs_json_set_clone(reply, &stats);
    pfs_objstore_close(store);
    return err;
}

/* --- the results ------------------------------------------------------------------------------ */

static void print_result(bool is_restore, const char *from, const json_t *reply)
{
    const uint64_t copied =
        pfs_json_uint(reply, "bytes_copied") + pfs_json_uint(reply, "journal_copied");
    const uint64_t branches = pfs_json_uint(reply, "branches");

    printf("%s %s, with %" PRIu64 " branch%s", is_restore ? "Restored" : "Backed up",
           pfs_shown(from), branches, branches == 1 ? "" : "es");
    if (!is_restore)
        printf(", as generation %" PRIu64 "; %s sent", pfs_json_uint(reply, "sequence"),
               pfs_bytes(copied).s);
    puts(".");
}

/* The whole path of mount.pagefs is shown, since sbin isn't in an ordinary user's PATH. */
static void print_next_steps(const char *volume, bool is_original)
{
    printf("%s To use it:\n"
           "    %s %s DIR\n"
           "    pagefs pg start -V DIR BRANCH\n"
           "%sFor a project of `pagefs dev`, see FILES in pagefs-dev(8).\n",
           is_original ? "It replaces the original: don't write to both."
                       : "Its clusters are copies, which leave production alone.",
           pfs_shell_word(pfs_mount_program().s).s, pfs_shell_word(volume).s,
           is_original ? ""
                       : "If the original is lost, add --original to that start. For another\n"
                         "starter, first run `pagefs branch set -V DIR BRANCH --original`.\n");
}

static void tell_result(struct backup_order *o, const char *from, const json_t *reply, bool in)
{
    const char *snapshot = pfs_json_string(reply, "lost_snapshot");
    const char *outside = pfs_json_string(reply, "outside"),
               *stale = pfs_json_string(reply, "stale");
    const uint64_t lost = pfs_json_uint(reply, "lost_blocks");
    const uint64_t resent = pfs_json_uint(reply, "resent");
    const uint64_t lost_earlier = pfs_json_uint(reply, "lost_earlier");

    if (!o->json && !o->quiet)
        print_result(o->is_restore, from, reply);
    if (lost)
        fprintf(stderr,
                "%s has damaged blocks (%" PRIu64
                "), which its copy lacks, too; `pagefs check %s` names their files\n",
                pfs_shown(from), lost, pfs_shown(pfs_shell_word(from).s));
    else if (pfs_json_bool(reply, "incomplete") && in)
        fprintf(stderr,
                "%s was made when its source had lost pages. An earlier generation may have them: "
                "see DAMAGE in pagefs(7)\n",
                pfs_shown(from));
    else if (pfs_json_bool(reply, "incomplete"))
        fprintf(stderr,
                "%s: files of %s %s have lost pages, which its copy lacks, too. If there "
                "is a complete generation, the last one is kept: see DAMAGE in pagefs(7)\n",
                pfs_shown(from), *snapshot ? "snapshot" : "branch",
                *snapshot ? snapshot : pfs_json_string(reply, "lost_branch"));
    if (*outside)
        fprintf(stderr, "the backup is incomplete: %s%s\n", pfs_shown(outside),
                in ? ". Put that directory back before you start the cluster"
                   : ". Move it onto the volume, or accept that with --ignore outside");
    if (*stale)
        fprintf(stderr,
                "the backup may lack later commits: %s. To accept that, add --ignore stale\n",
                pfs_shown(stale));
    if (resent && !o->json && !o->quiet)
        fprintf(stderr,
                "objects that were lost, damaged or cold, and were sent again: %" PRIu64 "\n",
                resent);
    if (lost_earlier && !o->json && !o->quiet)
        fputs("earlier generations lack data that the source no longer has; `pagefs backup list "
              "STORE` shows them as incomplete\n",
              stderr);
    o->has_lost |= lost > 0 || pfs_json_bool(reply, "incomplete") || *outside || *stale;
}

static void tell_expiry(const struct backup_order *o, const char *what, const json_t *report)
{
    cmd_backup_tell_expiry(pfs_path("%s", pfs_shown(what)).s, report, o->json || o->quiet);
}

static int find_generation(const struct backup_order *o, const char *from, const char *options,
                           struct pfs_path *out)
{
    *out = pfs_path("%s", from);
    return o->generation ? pfs_clone_generation_url(from, options, o->generation, out) : 0;
}

static int copy_volume(struct backup_order *o, const char *from, const char *to)
{
    const bool in = !pfs_objstore_is_url(to);
    json_t *reply = json_object();
    struct pfs_path source, made;
    int err = find_generation(o, from, in ? o->send.options : o->send.from_options, &source);

    if (!err)
        err =
            in ? copy_to_directory(o, source.s, to, reply) : copy_to_store(o, source.s, to, &reply);
    if (err) {
        const int code = cmd_fail(o->argv, err == PFS_EINVAL ? CMD_USAGE : CMD_FAILED);

        if (err == PFS_ENOSPC && !in)
            fprintf(stderr,
                    "If the backup is full, free space with: pagefs backup expire --keep SPAN %s\n",
                    pfs_shell_word(to).s);
        json_decref(reply);
        return code;
    }
    tell_result(o, from, reply, in);
    tell_expiry(o, to, json_object_get(reply, "expiry"));
    cmd_generations_tell_held(to, pfs_json_uint(reply, "held"));
    cmd_generations_tell_held(to, pfs_json_uint(reply, "held_complete"));
    if (o->json)
        return cmd_print_json(o->argv, reply, false);
    made = in ? pfs_absolute(to) : pfs_path("%s", to);
    if (!o->quiet && in)
        print_next_steps(made.s, o->send.flags & PFS_CLONE_ORIGINAL);
    else if (!o->quiet && o->is_restore && !(o->send.flags & PFS_CLONE_ORIGINAL))
        printf("Its clusters are copies. If one replaces its original: pagefs pg start BRANCH "
               "--original -V %s\n",
               pfs_shown(pfs_shell_word(made.s).s));
    json_decref(reply);
    return CMD_OK;
}

static void on_volume(void *order, const char *name, const char *from,
                      const struct pfs_clone_stats *stats, json_t *report)
{
    struct backup_order *o = order;
    json_t *reply = json_object();

    if (stats) {
        pfs_json_set_clone(reply, stats);
        tell_result(o, from, reply, false);
    } else {
        (void)cmd_fail(o->argv, pfs_context(PFS_EIO, "volume %s", name));
    }
    if (stats && stats->held)
        fprintf(stderr,
                "volume %s may not descend from its generation %" PRIu64 ", which is held\n", name,
                stats->held);
    tell_expiry(o, pfs_path("volume %s", name).s, report);
    json_object_set(reply, "expiry", report);
    pfs_json_set_text(reply, "name", name);
    pfs_json_set_bool(reply, "failed", !stats);
    json_array_append_new(o->results, reply);
}

static void on_retired(void *order, const char *name, const char *place)
{
    const struct backup_order *o = order;

    if (!o->quiet)
        fprintf(stderr, "volume %s is gone from the source; its last backup stays in %s\n", name,
                pfs_shown(place));
}

static int send_one(void *order, const char *from, const char *to, const struct pfs_keep_rule *keep,
                    struct pfs_clone_stats *stats)
{
    struct backup_order *o = order;

    return cmd_send_unmounted(&o->send, from, to, keep, stats);
}

static int copy_prefix(struct backup_order *o, const char *from, const char *to)
{
    struct pfs_prefix_backup how = {.generation = o->generation,
                                    .force = o->send.flags & PFS_CLONE_FORCE,
                                    .keep = o->send.keep,
                                    .clone = send_one,
                                    .done = on_volume,
                                    .retired = on_retired,
                                    .ctx = o};
    struct pfs_prefix_backed_up done = {0};
    json_t *doc = json_pack("{s:[], s:{}}", "volumes", "expiry");
    int code, err = pfs_registry_open(from, o->send.from_options, NULL, &how.from);

    o->send.flags &= ~(unsigned)PFS_CLONE_IN_SERVICE; /* a prefix is copied as it is */
    o->results = json_object_get(doc, "volumes");
    how.keep.report = json_object_get(doc, "expiry");
    if (!err)
        err = pfs_registry_open(to, o->send.options, NULL, &how.to);
    if (!err)
        err = pfs_prefix_back_up(&how, &done);
    code = err ? cmd_fail(o->argv, CMD_FAILED) : done.failed ? CMD_FAILED : CMD_OK;
    tell_expiry(o, to, how.keep.report);
    cmd_generations_tell_held(to, done.held);
    pfs_json_set_uint(doc, "generation", done.generation);
    pfs_json_set_uint(doc, "held", done.held);
    if (!err && o->json && cmd_print_json(o->argv, json_incref(doc), false))
        code = CMD_FAILED;
    json_decref(doc);
    pfs_registry_close(how.to);
    pfs_registry_close(how.from);
    return code;
}

int cmd_backup_copy(const struct cmd *cmd, struct backup_order *o, const char *from, const char *to)
{
    const bool from_store = pfs_objstore_is_url(from), to_store = pfs_objstore_is_url(to);
    int code;

    if (o->send.from_options && !(from_store && to_store))
        return cmd_usage_error(cmd, o->argv, "--from-options is for copies from store to store");
    pfs_progress_start(&o->send.progress, !o->json && !o->quiet);
    if (from_store && to_store && pfs_registry_is_at(from, o->send.from_options))
        code = copy_prefix(o, from, to);
    else
        code = copy_volume(o, from, to);
    return code == CMD_OK && o->has_lost ? CMD_INCOMPLETE : code;
}

static int verify_volume(void *order, const char *url, json_t **doc)
{
    const struct backup_order *o = order;

    return cmd_verify_backup(o->argv, url, o->send.options, doc);
}

int cmd_backup_verify(const struct cmd *cmd, struct backup_order *o, const char *url)
{
    struct pfs_path source;
    int code;

    if (o->generation && pfs_registry_is_at(url, o->send.options))
        return cmd_usage_error(cmd, o->argv, "--generation takes one volume of the prefix");
    if (find_generation(o, url, o->send.options, &source))
        return cmd_fail(o->argv, CMD_FAILED);
    code = cmd_check_each(o->argv, source.s, o->send.options, o->json, verify_volume, o);
    return code ? CMD_FAILED : CMD_OK;
}
