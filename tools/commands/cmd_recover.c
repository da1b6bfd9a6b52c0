/* pagefs recover: creates a new root object (fs/layout/root.h) for a volume in object storage, or
 * for each one below a prefix, from the objects and the journals that still exist. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/path.h"
#include "base/timetext.h"
#include "fs/client/locate.h"
#include "fs/layout/binding.h"
#include "fs/node/node.h"
#include "fs/node/tls_files.h"
#include "fs/registry/no_volume.h"
#include "fs/registry/registry.h"
#include "fs/remote/home_place.h"
#include "fs/remote/remote.h"
#include "fs/repair/recover.h"
#include "fs/volume/lost_data.h"
#include "fs/volume/volume_dir.h"

#define LOST  4
#define TRIES 10

struct order {
    struct pfs_recover how;
    struct pfs_mount_options tls; /* only its ca, cert, key and safekeepers are set */
    const char *options, *from, *from_options;
    const char *dir; /* the first of how.disks, if that is the directory of a volume in a store */
    bool json, same_place, is_prefix;
};

struct report {
    json_t *branches, *lost, *copies; /* NULL: print them */
};

static void on_branch(void *ctx, const struct pfs_recovered_branch *b)
{
    const struct report *r = ctx;
    const char *when = b->end_ns ? pfs_time_print(b->end_ns).s : "";
    json_t *doc;

    if (!r->branches) {
        printf("branch %s: up to LSN %s%s%s, %" PRIu64 " layers and %s of journal\n",
               *b->name ? b->name : "(nameless)", pfs_lsn_print(b->end).s, *when ? ", " : "", when,
               b->layers, pfs_bytes(b->journal).s);
        return;
    }
    doc = json_pack("{s:i, s:s, s:s}", "id", (int)b->id, "branch", b->name, "lsn",
                    pfs_lsn_print(b->end).s);
    if (b->end_ns)
        json_object_set_new(doc, "time", json_string(when));
    pfs_json_set_uint(doc, "layers", b->layers);
    pfs_json_set_uint(doc, "journal_bytes", b->journal);
    json_array_append_new(r->branches, doc);
}

static void on_lost(void *ctx, const char *text)
{
    const struct report *r = ctx;

    if (r->lost)
        json_array_append_new(r->lost, json_string(text));
    else
        printf("LOST: %s\n", pfs_shown(text));
}

static void on_copy(void *ctx, const char *text)
{
    const struct report *r = ctx;

    fflush(stdout);
    if (r->copies)
        json_array_append_new(r->copies, pfs_json_text(text));
    else
        fprintf(stderr, "%s\n", pfs_shown(text));
}

static const char *outcome(const struct pfs_recovered *out, const struct pfs_recover *how)
{
    if (out->whole && out->lost)
        return "its objects are intact, but pages stay lost";
    if (out->whole && out->repair_failed)
        return "its objects are intact, but some versions stay lost; `pagefs check` says whether "
               "files need them";
    if (out->put_back && !out->done)
        return *out->no_quorum ? "it may be unable to take a commit"
               : out->whole    ? "it is whole again"
                            : "nothing else was changed; --ignore loss creates a root nevertheless";
    if (*out->no_quorum)
        return out->done ? "it has a new root, but may be unable to take a commit"
                         : "nothing was changed, and it may be unable to take a commit";
    if (out->whole)
        return "nothing is wrong with it, and nothing was changed";
    if (out->done && out->goes_on)
        return "it has a new root, and the next mount here continues with everything that was "
               "written here";
    if (out->done && out->detached)
        return "it has a new root, and begins new journals on the safekeepers that its next mount "
               "or pageserver is given";
    if (out->done)
        return "it has a new root, and can be mounted";
    if (how->dry_run)
        return out->detached ? "it needs new journals; nothing was changed" : "nothing was changed";
    return "nothing was changed; --ignore loss creates a root nevertheless";
}

/* *doc is set if the report is JSON. Returns the exit code. */
static int answer(char **argv, const char *url, const struct pfs_recover *how,
                  const struct pfs_recovered *out, struct report *r, json_t **doc)
{
    if (out->put_back && !r->branches)
        printf("objects put back: %" PRIu64 "\n", out->put_back);
    if (r->branches)
        *doc = json_pack("{s:s, s:b, s:b, s:b, s:I, s:O, s:O, s:O}", "store", url, "whole",
                         out->whole && !out->lost && !*out->no_quorum, "recovered", out->done,
                         "detached", out->detached, "put_back", (json_int_t)out->put_back,
                         "branches", r->branches, "lost", r->lost, "copies", r->copies);
    else
        printf("%s: %s\n", pfs_shown(url), outcome(out, how));
    if (!*out->no_quorum)
        return out->lost ? LOST : CMD_OK;
    (void)pfs_fail(PFS_EAGAIN,
                   "%s: most of its safekeepers don't answer (%s). Start them, or check "
                   "--safekeepers and the certificate; if they are gone for good, add "
                   "--safekeepers-lost",
                   url, out->no_quorum);
    return cmd_fail(argv, CMD_FAILED);
}

/* Find this machine's directory of the volume; home->url is NULL if it has none. */
static int find_home(const char *url, const struct order *o, char **path, struct pfs_home *home)
{
    char *full;
    int err = pfs_home_full_url(url, &full);

    if (err)
        return err;
    err = pfs_find_local_dir(full, o->options, o->dir, path);
    if (!err)
        err = pfs_home_find(*path, home);
    if (!err && o->dir && strcmp(home->url, full) != 0)
        pfs_home_release(home);
    free(full);
    return err == PFS_ENOENT ? 0 : err;
}

/* A pageserver that still runs may replace the root meanwhile, but not for long once its journals
 * are sealed. */
static int recover_until_settled(struct pfs_objstore *store, const struct pfs_recover *how,
                                 struct pfs_recovered *out)
{
    const struct report *r = how->ctx;
    int err = pfs_recover_store(store, how, out);

    for (unsigned i = 1; i < TRIES && err == PFS_ECHANGED; i++) {
        fflush(stdout);
        fprintf(stderr, "%s has changed in the meantime; starting over\n", pfs_shown(store->url));
        json_array_clear(r->branches);
        json_array_clear(r->lost);
        json_array_clear(r->copies);
        err = pfs_recover_store(store, how, out);
    }
    return err == PFS_ECHANGED
               ? pfs_context(err, "stop the volume's pageservers, and run this again")
               : err;
}

/* Recover the volume in an open store. dir: this machine's directory of it, which may not exist. */
static int recover_store(const struct order *o, struct pfs_objstore *store, const char *dir,
                         const struct pfs_home *home, struct pfs_recover *how,
                         struct pfs_recovered *out)
{
    struct pfs_volume_dir *held = NULL;
    struct pfs_tls_files files;
    int err = pfs_tls_files_find(&o->tls, dir, &files);

    if (!err) /* without a certificate, it is up to the safekeepers to refuse */
        err = pfs_tls_files_load(&files, &(struct pfs_members){0}, &how->tls);
    pfs_tls_files_release(&files);
    if (!err)
        err = pfs_objstore_check_plain(store, NULL);
    if (!err && o->same_place)
        err = pfs_binding_add_name(store);
    /* The last writer, if it isn't mounted, can recover without losing anything. The volume stays
     * locked until `held` is closed. */
    if (!err && home->url && home->generation != 0 &&
        pfs_volume_dir_open(dir, PFS_VOLUME_WRITE, 0, &held) == 0)
        how->writer_id = home->writer_id;
    if (!err && home->url)
        err = pfs_io_posix_create(dir, &how->local);
    if (!err && o->from &&
        ((err = pfs_objstore_open(o->from, o->from_options, &how->backup)) ||
         (err = pfs_objstore_check_plain(how->backup, NULL))))
        err = pfs_context(err, "the backup, whose options are --from-options");
    if (!err)
        err = recover_until_settled(store, how, out);
    if (out->lost && out->detached && !out->done && how->as != PFS_RECOVER_COPY && !how->disks[0])
        fputs("The disk of a pageserver or a mount may have more: add --local DIR with its local "
              "directory, or a copy of that.\n",
              stderr);
    if (!err && out->whole && home->url)
        pfs_remote_warn_of_rollback(dir, store);
    if (out->whole && how->as == PFS_RECOVER_MOVED)
        fprintf(stderr,
                "Nothing was taken over or fenced: %s is a volume of its own already. If it is a "
                "restored backup that was opened too early, restore it again.\n",
                pfs_shown(store->url));
    if (out->lost_layers && !out->done)
        fprintf(stderr,
                "Layers are lost or damaged. %s `pagefs check %s` names the files that can't be "
                "read: copy the others from a read-only mount before you accept the loss.\n",
                o->from ? "The backup can't repair them, but `pagefs backup restore` may work."
                        : "If a backup may have them, add --from BACKUP.",
                pfs_shown(pfs_shell_word(store->url).s));
    if (how->backup)
        pfs_objstore_close(how->backup);
    if (how->local)
        how->local->ops->destroy(how->local);
    if (held)
        pfs_volume_dir_close(held);
    pfs_tls_free(how->tls);
    return err;
}

/* Lost versions that only history has are no loss, so this has to look at the files. */
static int report_lost_pages(const char *url, const char *dir, const struct pfs_recover *how,
                             struct pfs_recovered *out)
{
    struct pfs_lost_in lost;
    struct pfs_node *node;
    int err = pfs_node_open_dir(dir, url, how->store_options, false, &node), close_err;

    if (err)
        return err;
    err = pfs_volume_find_lost(node->volume, &lost);
    close_err = pfs_node_close(node);
    if (!err && *lost.snapshot) {
        out->lost++;
        on_lost(
            how->ctx,
            pfs_path("pages of files in snapshot %s. See DAMAGE in pagefs(7)", lost.snapshot).s);
    }
    if (!err && *lost.branch) {
        out->lost++;
        on_lost(how->ctx,
                pfs_path("pages of files in branch %s, which `pagefs check %s` names. See "
                         "DAMAGE in pagefs(7)",
                         lost.branch, pfs_shell_word(url).s)
                    .s);
    }
    return err ? err : close_err;
}

static void print_next_commands(const char *url, const char *options)
{
    char *plain = pfs_home_plain_options(options);

    printf("Start its pageservers or, to run its Postgres here:\n    %s\n",
           pfs_no_volume_commands(url, plain, false).s);
    free(plain);
}

/* Returns the exit code. *doc is set if there is JSON to print. */
static int recover_volume(char **argv, const struct order *o, const char *url, json_t **doc)
{
    struct report report = {o->json ? json_array() : NULL, o->json ? json_array() : NULL,
                            o->json ? json_array() : NULL};
    struct pfs_recover how = o->how;
    struct pfs_home home = {0};
    char *path = NULL, *options = NULL;
    struct pfs_objstore *store;
    struct pfs_recovered out = {0};
    int err = find_home(url, o, &path, &home), code;

    if (!err) /* with those that this machine has stored */
        err = pfs_home_all_options(&home, o->options, &options);
    if (!err && home.url && !o->dir) /* nobody has named that directory, so check its place */
        err = pfs_home_open_store(path, &home, o->options, NULL, &store);
    else if (!err)
        err = pfs_objstore_open(url, options, &store);
    how.store_options = options;
    how.backup_options = o->from_options;
    how.ctx = &report;
    if (!err) {
        err = recover_store(o, store, path, &home, &how, &out);
        if (!err && out.has_lost_versions && (out.whole || out.done) &&
            report_lost_pages(url, path, &how, &out) != 0)
            fprintf(stderr, "Files may still have lost pages, which `pagefs status %s` shows: %s\n",
                    pfs_shown(pfs_shell_word(url).s), pfs_shown(pfs_err_message()));
        code =
            err ? cmd_fail(argv, CMD_FAILED) : answer(argv, store->url, &how, &out, &report, doc);
        if (!err && out.done && out.detached && !o->json && !o->is_prefix &&
            how.as == PFS_RECOVER_IN_PLACE)
            print_next_commands(store->url, o->options);
        pfs_objstore_close(store);
    } else {
        code = cmd_fail(argv, err == PFS_EINVAL ? CMD_USAGE : CMD_FAILED);
    }
    if (options)
        explicit_bzero(options, strlen(options));
    free(options);
    json_decref(report.branches);
    json_decref(report.lost);
    json_decref(report.copies);
    pfs_home_release(&home);
    free(path);
    return code;
}

/* --- all volumes below a prefix --------------------------------------------------------------- */

static int open_backups(const struct order *o, struct pfs_registry **out)
{
    if (!pfs_registry_is_at(o->from, o->from_options))
        return pfs_fail(PFS_EINVAL, "%s isn't the backup of a prefix", o->from);
    return pfs_registry_open(o->from, o->from_options, NULL, out);
}

/* The backups may lack a volume that was made or deleted since. */
static int recover_entry(char **argv, struct order o, const char *url, struct pfs_registry *backups,
                         const uint8_t uuid[16], json_t **doc)
{
    struct pfs_registry_entry entry;
    struct pfs_path backup = {""};

    if (backups && pfs_registry_by_uuid(backups, uuid, &entry))
        backup = pfs_registry_place(backups, &entry);
    o.from = *backup.s ? backup.s : NULL;
    return recover_volume(argv, &o, url, doc);
}

/* A volume that fails doesn't hold up the others. Deleted ones count, since they may be brought
 * back. */
static int recover_prefix(char **argv, const struct order *o, const char *url, json_t **doc)
{
    struct pfs_registry_entry *all;
    struct pfs_registry *registry = NULL, *backups = NULL;
    json_t *volumes;
    int worst = CMD_OK;
    unsigned n;

    if (pfs_registry_open(url, o->options, NULL, &registry) ||
        (o->from && open_backups(o, &backups)) || pfs_registry_list(registry, &all, &n)) {
        worst = cmd_fail(argv, CMD_FAILED);
        pfs_registry_close(backups);
        pfs_registry_close(registry);
        return worst;
    }
    volumes = json_array();
    for (const struct pfs_registry_entry *e = all; e < all + n; e++) {
        const struct pfs_path place = pfs_registry_place(registry, e);
        json_t *one = NULL;
        int code;

        if (e->state != PFS_REGISTRY_LIVE && e->state != PFS_REGISTRY_DELETED)
            continue;
        if (!o->json)
            printf("volume %s%s\n", e->name, e->state == PFS_REGISTRY_DELETED ? " (deleted)" : "");
        code = recover_entry(argv, *o, place.s, backups, e->uuid, &one);
        fflush(stdout);
        if (!one)
            one = json_pack("{s:s}", "store", place.s);
        pfs_json_set_text(one, "name", e->name);
        pfs_json_set_bool(one, "failed", code != CMD_OK && code != LOST);
        json_array_append_new(volumes, one);
        if (code != CMD_OK && worst != CMD_FAILED)
            worst = code == LOST ? LOST : CMD_FAILED;
    }
    if (o->json)
        *doc = json_pack("{s:s, s:O}", "prefix", url, "volumes", volumes);
    json_decref(volumes);
    free(all);
    pfs_registry_close(backups);
    pfs_registry_close(registry);
    return worst;
}

/* --- the command ------------------------------------------------------------------------------ */

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const char *disks[PFS_RECOVER_DISKS_MAX + 1] = {0};
    struct order o = {
        .how = {.branch = on_branch, .lost = on_lost, .copy = on_copy, .disks = disks}};
    const char *ca = NULL, *cert = NULL, *key = NULL, *safekeepers = NULL, *url;
    struct pfs_consent consent = {.names = "loss"};
    bool copy = false, move = false;
    const struct pfs_option table[] = {
        {"options", 'o', "OPTIONS",
         "options of the store: endpoint=URL, region=, profile=, ... as for objstore check",
         .text = &o.options},
        {"dry-run", 'n', NULL, "only print what would be recovered", .flag = &o.how.dry_run},
        {"verify", 0, NULL, "read all layers instead of only checking their sizes",
         .flag = &o.how.read_all},
        CMD_IGNORE(&consent),
        {"accept-loss", 0, NULL, "the same as --ignore loss", .flag = &o.how.accept_loss},
        {"takeover", 0, NULL,
         "fence the mount that writes to the volume, or whose machine was lost. Not needed on that "
         "machine if it has come back: the volume then continues there with everything that was "
         "written",
         .flag = &o.how.takeover},
        {"from", 0, "BACKUP", "first put back lost objects that this backup or copy still has",
         .text = &o.from},
        {"from-options", 0, "OPTIONS", "options of that store", .text = &o.from_options},
        {"copy", 0, NULL, "STORE is a copy: make it independent, and leave the original alone",
         .flag = &copy},
        {"move", 0, NULL,
         "STORE is a copy or a backup that replaces the original, which is fenced for good; or the "
         "original, after a rollback of its bucket",
         .flag = &move},
        {"same-place", 0, NULL, "STORE is the original, under a new name or endpoint",
         .flag = &o.same_place},
        {"safekeepers", 0, "LIST", "also look for its safekeepers at HOST:PORT+HOST:PORT...",
         .text = &safekeepers},
        {"safekeepers-lost", 0, NULL, "those that don't answer are gone for good",
         .flag = &o.how.safekeepers_lost},
        {"ca", 0, "FILE", "the CA's certificate, for the safekeepers (default: $PAGEFS_CA)",
         .text = &ca},
        {"cert", 0, "FILE", "the owner's certificate (default: $PAGEFS_CERT)", .text = &cert},
        {"key", 0, "FILE", "its key (default: $PAGEFS_KEY)", .text = &key},
        {"local", 0, "DIR",
         "also use what a pageserver or mount has in its local directory; may be repeated",
         .texts = disks, .max = PFS_RECOVER_DISKS_MAX},
        CMD_JSON(&o.json),
        {0},
    };
    int code = cmd_options(cmd, argc, argv, table);
    json_t *doc = NULL;

    if (code == CMD_USAGE)
        fputs("To get a table or rows back, use `pagefs pg recover POINT -V VOLUME`.\n", stderr);
    if (code >= 0)
        return code;
    url = argv[optind];
    o.how.accept_loss |= pfs_consent_has(&consent, "loss");
    if (argc - optind != 1 || !pfs_objstore_is_url(url))
        return cmd_usage_error(
            cmd, argv,
            "one store is needed: s3://BUCKET/PREFIX (or az://, gs://), or file://DIRECTORY");
    if (copy + move + o.same_place > 1)
        return cmd_usage_error(cmd, argv, "--copy, --move and --same-place exclude each other");
    if (o.same_place && o.how.dry_run)
        return cmd_usage_error(cmd, argv, "--same-place has no dry run");
    if (o.from && o.how.dry_run)
        return cmd_usage_error(cmd, argv,
                               "--from has no dry run; without --ignore loss, it loses nothing");
    o.how.as = copy ? PFS_RECOVER_COPY : move ? PFS_RECOVER_MOVED : PFS_RECOVER_IN_PLACE;
    o.tls = (struct pfs_mount_options){.ca = (char *)ca,
                                       .cert = (char *)cert,
                                       .key = (char *)key,
                                       .safekeepers = (char *)safekeepers};
    pfs_mount_options_safekeepers(&o.tls, &o.how.safekeepers);
    for (const char *const *disk = disks; *disk; disk++)
        if (!pfs_exists(*disk, ".")) {
            (void)pfs_fail(PFS_ENOENT, "%s isn't the local directory of a volume in object storage",
                           *disk);
            return cmd_fail(argv, CMD_FAILED);
        }
    o.dir = disks[0] && pfs_exists(disks[0], "home") ? disks[0] : NULL;
    o.is_prefix = pfs_registry_is_at(url, o.options);
    code = o.is_prefix ? recover_prefix(argv, &o, url, &doc) : recover_volume(argv, &o, url, &doc);
    return doc && cmd_print_json(argv, doc, false) ? CMD_FAILED : code;
}

const struct cmd cmd_recover = {
    .name = "recover",
    .summary = "repair volumes in object storage that have lost objects or safekeepers",
    .usage = "[-jn] [-o OPTIONS] [--ignore loss] [--takeover] [--copy | --move] [OPTION...] STORE",
    .help = "Recover a volume in STORE, s3://BUCKET/PREFIX or file://DIRECTORY, whose root is\n"
            "missing or damaged, or something that the root refers to: catalog, manifests,\n"
            "layers, journal. Create a new root from what exists, and print how far each\n"
            "branch was recovered. If the volume keeps its journal (mkfs.pagefs\n"
            "--keep-journal), that alone is enough. If anything is lost, nothing is changed\n"
            "without --ignore loss. Nothing is deleted now, but objects to which the new root\n"
            "doesn't refer are, some time after a mount for writing. A volume that has lost\n"
            "most of its safekeepers keeps what the others have, and begins new journals when\n"
            "it is next opened. Stop its pageservers first if you can. STORE may be the\n"
            "prefix of pageservers: then all its volumes are recovered.\n"
            "Buckets of Azure and Google begin with az:// and gs://.\n",
    .exit_codes =
        "0 recovered, or nothing was wrong; 1 it failed; 2 wrong usage; 4 something is lost",
    .asks_store = true,
    .run = run,
};
