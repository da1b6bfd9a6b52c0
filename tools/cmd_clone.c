/* pagefs clone: copies a volume to object storage, and back. */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/progress.h"
#include "fs/api/operation.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "fs/remote/clone.h"
#include "fs/remote/home.h"
#include "fs/remote/records.h"
#include "fs/remote/registry.h"
#include "tools/cli/check_objects.h"
#include "tools/cli/clone_list.h"
#include "tools/cli/cmd.h"

#define OPTIONS_MAX 8192

/* --- cloning a volume ------------------------------------------------------------------------- */

/* Add the settings of the object store from this command's environment, because a mount has a
 * different one. */
static int add_environment(char *options, size_t size)
{
    static const struct {
        const char *variable, *option;
        bool key; /* one of several that must come from the same source */
    } from[] = {
        {"AWS_ENDPOINT_URL_S3", "endpoint", false},
        {"AWS_ENDPOINT_URL", "endpoint", false},
        {"AWS_REGION", "region", false},
        {"AWS_DEFAULT_REGION", "region", false},
        {"AWS_PROFILE", "profile", true},
        {"AWS_ACCESS_KEY_ID", "access_key_id", true},
        {"AWS_SESSION_TOKEN", "session_token", true},
        {"AWS_SECRET_ACCESS_KEY", "secret_access_key", true},
    };
    /* Don't combine a part of one user's keys with another's. */
    const bool keys_named = strstr(options, "profile=") || strstr(options, "access_key_id=") ||
                            strstr(options, "secret_access_key=") ||
                            strstr(options, "session_token=");
    size_t len = strlen(options);

    for (unsigned i = 0; i < sizeof(from) / sizeof(from[0]); i++) {
        const char *value = getenv(from[i].variable);
        char key[40];

        snprintf(key, sizeof(key), "%s=", from[i].option);
        if (keys_named && from[i].key)
            continue;
        if (!value || !*value || strstr(options, key))
            continue;
        if (strchr(value, ','))
            return pfs_fail(PFS_EINVAL, "$%s contains a comma", from[i].variable);
        len += (size_t)snprintf(options + len, size - len, "%s%s%s", len ? "," : "", key, value);
        if (len >= size)
            return pfs_fail(PFS_EINVAL, "the options are too long");
    }
    return 0;
}

/* Make a directory's path absolute, because the mount has another working directory. */
static struct pfs_path full_path(const char *to)
{
    char here[PATH_MAX];

    if (strncmp(to, "file://", 7) != 0 || to[7] == '/')
        return pfs_path("%s", to);
    return getcwd(here, sizeof(here)) ? pfs_path("file://%s/%s", here, to + 7)
                                      : (struct pfs_path){""};
}

/* The same for files in the options. */
static int full_options(const char *options, char *out, size_t size)
{
    static const char *const files[] = {"ca=", "key_file=", "passphrase_file="};
    char here[PATH_MAX];
    size_t len = 0;

    if (!getcwd(here, sizeof(here)))
        return pfs_fail(PFS_EINVAL, "the current directory was deleted");
    for (out[0] = '\0'; *options && len < size; options += *options == ',') {
        const size_t n = strcspn(options, ",");
        const char *base = "";
        size_t key = 0;

        for (unsigned i = 0; i < sizeof(files) / sizeof(files[0]); i++)
            if (strncmp(options, files[i], strlen(files[i])) == 0)
                key = strlen(files[i]);
        if (key && key < n && options[key] != '/')
            base = here;
        if (*base && strchr(here, ','))
            return pfs_fail(PFS_EINVAL,
                            "the current directory's name has a comma: use absolute paths");
        len += (size_t)snprintf(out + len, size - len, "%s%.*s%s%s%.*s", len ? "," : "", (int)key,
                                options, base, *base ? "/" : "", (int)(n - key), options + key);
        options += n;
    }
    return len < size ? 0 : pfs_fail(PFS_EINVAL, "the options are too long");
}

static int ask_mount(const char *volume, const char *to, const char *options, unsigned flags,
                     json_t **reply)
{
    const struct pfs_path path = full_path(to);
    char all[OPTIONS_MAX];
    int err = full_options(options ? options : "", all, sizeof(all));

    if (!err && strncmp(to, "s3://", 5) == 0)
        err = add_environment(all, sizeof(all));
    if (err)
        return err;
    if (!*path.s || pfs_path_check(path.s))
        return pfs_fail(PFS_EINVAL, "%s: the path is too long, or this directory is gone", to);
    err = pfs_client_ask_new(volume,
                             json_pack("{s:s, s:s, s:s*, s:o*, s:o*}", "op", "clone", "to", path.s,
                                       "options", *all ? all : NULL, "force",
                                       flags & PFS_CLONE_FORCE ? json_true() : NULL, "move",
                                       flags & PFS_CLONE_MOVE ? json_true() : NULL),
                             reply);
    explicit_bzero(all, sizeof(all));
    return err;
}

/* from: the directory of a volume that isn't mounted, or a store, which has its own options. */
static int clone_here(const char *from, const char *from_options, const char *to,
                      const char *options, unsigned flags, struct pfs_progress *progress,
                      json_t *reply)
{
    struct pfs_clone_stats stats;
    struct pfs_objstore *store;
    struct pfs_node *node;
    char *dir = NULL;
    int err = pfs_objstore_open(to, options, &store), close_err;

    if (err)
        return err;
    err = pfs_objstore_is_url(from) ? pfs_home_default_dir(from, &dir) : 0;
    if (!err)
        err = pfs_node_open_dir(dir ? dir : from, dir ? from : NULL, from_options, false, &node);
    free(dir);
    if (!err) {
        err = pfs_clone_out(node->volume, store, flags, pfs_progress_bytes, progress, &stats);
        pfs_progress_clear(progress);
        if (!err)
            pfs_json_set_clone(reply, &stats);
        close_err = pfs_node_close(node);
        err = close_err ? close_err : err;
    }
    pfs_objstore_close(store);
    return err;
}

/* Find the local directory of the volume in this store, if a mount on this machine writes to it:
 * nobody else can open it then. *out is NULL if there is none, or if the options refer to another
 * store. */
static int written_here(const char *url, const char *options, char **out)
{
    char *full, *dir = NULL, *plain = pfs_home_plain_options(options), holder[512];
    struct pfs_home home = {0};
    bool mounted = false;
    int err = pfs_home_full_url(url, &full);

    *out = NULL;
    if (!err) {
        err = pfs_mounted_home(full, &dir);
        free(full);
    }
    if (!err && dir && pfs_home_find(dir, &home) == 0 &&
        (!plain || (home.options && strcmp(plain, home.options) == 0)) &&
        pfs_client_mounted(dir, holder, sizeof(holder), &mounted) == 0 && mounted) {
        *out = dir;
        dir = NULL;
    }
    pfs_home_release(&home);
    free(plain);
    free(dir);
    return err;
}

static int clone_out(const char *from, const char *from_options, const char *to,
                     const char *options, unsigned flags, struct pfs_progress *progress,
                     json_t **reply)
{
    const uint64_t began_ns = pfs_wall_ns();
    char *volume = NULL, *store = NULL, holder[512];
    bool mounted = true;
    int err;

    if (pfs_objstore_is_url(from)) {
        err = written_here(from, from_options, &volume);
        if (!err && !volume)
            return clone_here(from, from_options, to, options, flags, progress, *reply);
    } else {
        err = pfs_find_volume(from, &volume);
        if (!err)
            err = pfs_client_mounted(volume, holder, sizeof(holder), &mounted);
    }
    if (!err && (mounted || pfs_served_is_url(volume))) {
        json_decref(*reply);
        *reply = NULL;
        err = ask_mount(volume, to, options, flags, reply);
    } else if (!err) {
        err = clone_here(volume, NULL, to, options, flags, progress, *reply);
    }
    if (!err && !pfs_served_is_url(volume) &&
        (pfs_home_full_url(to, &store) || cmd_clone_note(volume, store, began_ns, *reply)))
        fprintf(stderr, "the clone is made, but --list won't show it: %s\n", pfs_err_message());
    free(store);
    free(volume);
    return err;
}

/* --- cloning back ----------------------------------------------------------------------------- */

static int clone_in(const char *from, const char *to, const char *options, unsigned flags,
                    struct pfs_progress *progress, json_t *reply)
{
    struct pfs_clone_stats stats;
    struct pfs_objstore *store;
    int err = pfs_objstore_open(from, options, &store);

    if (err)
        return err;
    err = pfs_clone_in(store, to, flags, pfs_progress_bytes, progress, &stats);
    pfs_progress_clear(progress);
    if (!err)
        pfs_json_set_clone(reply, &stats);
    pfs_objstore_close(store);
    return err;
}

/* --- the command ------------------------------------------------------------------------------ */

static void print_result(const char *from, const json_t *reply, bool in)
{
    const uint64_t copied =
        pfs_json_uint(reply, "bytes_copied") + pfs_json_uint(reply, "journal_copied");

    printf("%s %s: %s %s, with journal; it has %s of layers, %" PRIu64
           " branches, and is clone %" PRIu64 "\n",
           pfs_shown(from), in ? "is a volume again" : "is cloned", pfs_bytes(copied).s,
           in ? "fetched" : "sent", pfs_bytes(pfs_json_uint(reply, "bytes")).s,
           pfs_json_uint(reply, "branches"), pfs_json_uint(reply, "sequence"));
}

static int answer(char **argv, json_t *reply, bool in, bool json, bool quiet)
{
    if (json)
        return cmd_print_json(argv, reply, false);
    if (!quiet)
        print_result(argv[optind], reply, in);
    if (!quiet && in)
        printf("It is the same volume: don't write to both. mount.pagefs %s DIR\n",
               pfs_shown(argv[optind + 1]));
    json_decref(reply);
    return CMD_OK;
}

struct prefix_order {
    const char *from_options, *options;
    unsigned flags;
    bool json, quiet;
};

/* Append the volume's result to `results`. Returns whether it was cloned. */
static bool clone_entry(char **argv, const struct prefix_order *o, struct pfs_registry *from,
                        struct pfs_registry *to, const struct pfs_registry_entry *e,
                        struct pfs_progress *progress, json_t *results)
{
    const struct pfs_path source = pfs_registry_place(from, e);
    json_t *reply = json_object();
    int err = pfs_registry_make_place(to, e);

    if (!err)
        err = clone_here(source.s, o->from_options, pfs_registry_place(to, e).s, o->options,
                         o->flags, progress, reply);
    if (err)
        (void)cmd_fail(argv, pfs_context(err, "volume %s", e->name));
    else if (!o->json && !o->quiet)
        print_result(source.s, reply, false);
    pfs_json_set_text(reply, "name", e->name);
    pfs_json_set_bool(reply, "failed", err != 0);
    json_array_append_new(results, reply);
    return !err;
}

/* A volume that fails doesn't hold up the others. The records follow only if all were cloned, which
 * shows that the other prefix holds clones. */
static int clone_prefix(char **argv, const struct prefix_order *o, struct pfs_progress *progress)
{
    struct pfs_registry *from = NULL, *to = NULL;
    struct pfs_registry_entry *all = NULL;
    json_t *results = json_array();
    unsigned n = 0, failed = 0;
    int code, err = pfs_registry_open(argv[optind], o->from_options, NULL, &from);

    if (!err && !(err = pfs_registry_open(argv[optind + 1], o->options, NULL, &to)))
        err = pfs_registry_list(from, &all, &n);
    for (unsigned i = 0; i < n && !err; i++)
        if (all[i].state == PFS_REGISTRY_LIVE)
            failed += !clone_entry(argv, o, from, to, &all[i], progress, results);
    if (!err)
        err = pfs_registry_scan(to);
    if (!err && !failed && json_array_size(results) > 0)
        err = pfs_records_copy(pfs_registry_store(from), pfs_registry_store(to));
    code = err ? cmd_fail(argv, CMD_FAILED) : failed ? CMD_FAILED : CMD_OK;
    if (!err && o->json && cmd_print_json(argv, json_pack("{s:O}", "volumes", results), false))
        code = CMD_FAILED;
    json_decref(results);
    free(all);
    pfs_registry_close(to);
    pfs_registry_close(from);
    return code;
}

static int verify(const struct cmd *cmd, int argc, char **argv, const char *options, bool json)
{
    int code;

    if (argc - optind != 1 || !pfs_objstore_is_url(argv[optind]))
        return cmd_usage_error(cmd, argv, "--verify takes one store; --list shows which there are");
    code = cmd_check_objects(argv, argv[optind], options, false, json);
    if (code == CMD_OBJECTS_DAMAGED)
        fputs("Remove the damaged objects and clone again, or clone to an empty place.\n", stderr);
    return code ? CMD_FAILED : CMD_OK;
}

static int list(const struct cmd *cmd, int argc, char **argv, bool json)
{
    const char *volume;
    const int code = cmd_volume(cmd, argc, argv, NULL, &volume);

    if (code >= 0)
        return code;
    return pfs_check_local(volume) ? cmd_fail(argv, CMD_FAILED)
                                   : cmd_clone_list(argv, volume, json);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    bool json = false, quiet = false, lists = false, verifies = false, force = false, move = false,
         in, out;
    const char *options = NULL, *from_options = NULL;
    const struct pfs_option table[] = {
        {"options", 'o', "OPTIONS",
         "options of the store: endpoint=URL, region=, profile=, ... as for objstore check",
         .text = &options},
        {"from-options", 'f', "OPTIONS", "options of the first of two stores",
         .text = &from_options},
        CMD_JSON(&json),
        {"quiet", 'q', NULL, "print only errors, no progress", .flag = &quiet},
        {"list", 'l', NULL, "only show where VOLUME was cloned to from here, and how long ago",
         .flag = &lists},
        {"force", 0, NULL, "replace any copy of this volume in STORE, or the volume itself",
         .flag = &force},
        {"move", 0, NULL,
         "the source won't be written to again: Postgres on the clone keeps its timeline and its "
         "logical slots",
         .flag = &move},
        {"verify", 0, NULL, "only read all of the clone in STORE, and check that it is intact",
         .flag = &verifies},
        {0},
    };
    const int code = cmd_options(cmd, argc, argv, table);
    struct pfs_progress progress;
    unsigned flags;
    json_t *reply;
    int err;

    if (code >= 0)
        return code;
    if (lists || verifies)
        return lists ? list(cmd, argc, argv, json) : verify(cmd, argc, argv, options, json);
    if (argc - optind == 1 && (!strcmp(argv[optind], "list") || !strcmp(argv[optind], "ls")))
        return cmd_usage_error(cmd, argv, "did you mean: pagefs clone --list");
    if (argc - optind != 2)
        return cmd_usage_error(cmd, argv, "two operands are needed: what to clone, and where to");
    out = pfs_objstore_is_url(argv[optind + 1]);
    in = !out;
    if (in && !pfs_objstore_is_url(argv[optind]))
        return cmd_usage_error(cmd, argv,
                               "one of the two must be a store: s3://BUCKET/PREFIX or "
                               "file://DIRECTORY");
    if (from_options && (in || !pfs_objstore_is_url(argv[optind])))
        return cmd_usage_error(cmd, argv, "--from-options is for clones from store to store");
    pfs_progress_start(&progress, !json && !quiet);
    flags = (force ? PFS_CLONE_FORCE : 0) | (move ? PFS_CLONE_MOVE : 0);
    if (out && pfs_objstore_is_url(argv[optind]) && pfs_registry_is_at(argv[optind], from_options))
        return clone_prefix(argv, &(struct prefix_order){from_options, options, flags, json, quiet},
                            &progress);
    reply = json_object();
    err = in ? clone_in(argv[optind], argv[optind + 1], options, flags, &progress, reply)
             : clone_out(argv[optind], from_options, argv[optind + 1], options, flags, &progress,
                         &reply);
    if (err) {
        json_decref(reply);
        return cmd_fail(argv, err == PFS_EINVAL ? CMD_USAGE : CMD_FAILED);
    }
    return answer(argv, reply, in, json, quiet);
}

const struct cmd cmd_clone = {
    .name = "clone",
    .summary = "copy a volume to object storage, or back",
    .usage = "[-jq] [--force] [--move] [-o OPTIONS] VOLUME STORE | STORE VOLUME | [-f OPTIONS] "
             "STORE STORE",
    .help = "Copy VOLUME, with all its branches, snapshots and history, to STORE:\n"
            "s3://BUCKET/PREFIX or file://DIRECTORY. It may be mounted and written to\n"
            "meanwhile. The clone has what was written before the command began. Cloning to\n"
            "the same place again sends only what is new, and removes there what the volume\n"
            "has dropped. If it is interrupted, the previous clone stays valid, and the next\n"
            "attempt continues where this one stopped. In the other direction, a clone\n"
            "becomes a volume in an empty or new directory VOLUME. It is the same volume\n"
            "(without its safekeepers, if it had any): mount only one of the two. Cloning\n"
            "from store to store also copies only what is new: for a backup, a move, or\n"
            "another region. A volume mounted from the first store may be written to\n"
            "meanwhile. Only an earlier clone of the same source is replaced. A clone can be\n"
            "mounted in its store, too; once it was mounted for writing, it is no longer\n"
            "replaced. If the first store is the prefix of pageservers, all its volumes are\n"
            "cloned. For pagefs://..., the pageserver makes the clone, and file:// is on its\n"
            "machine.\n",
    .asks_store = true,
    .takes_url = true,
    .run = run,
};
