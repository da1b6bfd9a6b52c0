/* pagefs check, also called as fsck.pagefs: verifies every checksum and every reference of the
 * tree. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/cmd.h"
#include "base/err.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/path.h"
#include "base/progress.h"
#include "fs/client/client.h"
#include "fs/client/local_dir.h"
#include "fs/client/locate.h"
#include "fs/node/tls_files.h"
#include "fs/postgres/pg_state_files.h"
#include "fs/registry/registry.h"
#include "fs/repair/dir_repair.h"
#include "fs/tree/tree.h"
#include "fs/volume/volume.h"
#include "tools/commands/check_objects.h"

/* Exit codes of fsck(8), which are bits. */
enum {
    CHECK_DAMAGED = 4,
    CHECK_FAILED = 8,
    CHECK_USAGE = 16,
};

#define PG_BLOCK_BYTES  8192
#define PG_FILE_BLOCKS  131072 /* in each file of a relation */
#define JSON_FAULTS_MAX 10000  /* further ones are only counted */

struct check_order {
    char **argv;
    bool objects, repair, is_prefix;
    const char *options; /* of the volume's store; or NULL */
    const char *from, *from_options;
};

struct checking {
    const char *shown;                   /* the volume, in the summary */
    struct pfs_history history;          /* the branch's last state */
    struct pfs_pg_state_files *clusters; /* in it; NULL until a name is needed */
    uint64_t n_repaired;
    char **argv;
    const char *path;
    const char *url, *options;           /* of its store; NULL: as recorded at `path` */
    const struct pfs_branch_ref *branch; /* NULL: not in a branch yet */
    bool served; /* its layers and journal are on a pageserver, which verifies what it reads */
    bool json;
    struct pfs_progress progress;
    uint64_t n_faults;
    int code;
    json_t *faults, *branches, *unreadable, *lost; /* NULL unless --json is given */
    struct pfs_tree_check_stats sums;
};

/* --- output ----------------------------------------------------------------------------------- */

/* The current branch's name; that of a deleted one is its number, as in the paths of its files. */
static struct pfs_path branch_label(const struct checking *k)
{
    return *k->branch->name ? pfs_path("%s", k->branch->name)
                            : pfs_path("number %" PRIu32 " (deleted)", k->branch->id);
}

/* file may be NULL. If it is, or if the text begins with it, only the text is printed. */
static void add_fault(struct checking *k, const char *file, uint64_t offset, const char *text)
{
    json_t *fault;

    k->n_faults++;
    k->code |= CHECK_DAMAGED;
    if (k->json) {
        if (k->n_faults > JSON_FAULTS_MAX)
            return;
        fault = json_pack("{s:s?, s:s?, s:s?}", "branch", k->branch ? k->branch->name : NULL,
                          "file", file, "text", text);
        if (file)
            json_object_set_new(fault, "offset", json_integer((json_int_t)offset));
        json_array_append_new(k->faults, fault);
        return;
    }
    pfs_progress_clear(&k->progress);
    if (k->branch && strncmp(text, "branch ", strlen("branch ")) != 0)
        printf("branch %s: ", branch_label(k).s);
    if (file && strncmp(text, file, strlen(file)) != 0)
        printf("%s: offset %" PRIu64 ": ", pfs_shown(file), offset);
    printf("%s\n", pfs_shown(text));
    fflush(stdout);
}

/* Record the last error. Damage is a fault; anything else prevents the check. */
static void add_error(struct checking *k, int err)
{
    if (err == PFS_ECORRUPT) {
        add_fault(k, NULL, 0, pfs_err_message());
        return;
    }
    pfs_progress_clear(&k->progress);
    k->code |= cmd_fail(k->argv, CHECK_FAILED);
}

static void on_damage(void *ctx, const char *file, uint64_t offset, const char *text)
{
    add_fault(ctx, file, offset, text);
}

static void on_tree_fault(void *ctx, const char *text)
{
    add_fault(ctx, NULL, 0, text);
}

static void on_unreadable(void *ctx, const char *path, size_t len)
{
    struct checking *k = ctx;
    const struct pfs_path text = pfs_path("%.*s", (int)len, path);

    pfs_progress_clear(&k->progress);
    if (k->json)
        json_array_append_new(k->unreadable, json_pack("{s:s, s:o}", "branch", k->branch->name,
                                                       "path", pfs_json_text(text.s)));
    else
        fprintf(stderr, "unreadable: %s:%s\n", branch_label(k).s, pfs_shown(text.s));
}

/* Add the table or index that a file belongs to, and the numbers of the blocks in it. The catalogs
 * may be damaged, too; then the file's name has to do. */
static void name_relation(struct checking *k, const char *path, json_t *lost)
{
    const char *segment = strchr(strrchr(path, '/'), '.');
    const uint64_t base = segment ? strtoull(segment + 1, NULL, 10) * PG_FILE_BLOCKS : 0;
    const uint64_t offset = pfs_json_uint(lost, "offset"),
                   end = offset + pfs_json_uint(lost, "bytes");
    struct pfs_pg_relation r;

    if (!k->clusters && pfs_pg_state_files_create(&k->history, &k->clusters)) {
        pfs_pg_state_files_destroy(k->clusters);
        k->clusters = NULL;
    }
    if (!k->clusters || pfs_pg_state_files_name(k->clusters, path, &r) || !r.oid)
        return;
    pfs_json_set_text(lost, "database", r.database);
    pfs_json_set_text(lost, "table", pfs_path("%s.%s", r.schema, r.table).s);
    if (r.oid != r.table_oid)
        pfs_json_set_text(lost, r.kind == 'i' ? "index" : "toast", r.name);
    pfs_json_set_uint(lost, "first_block", base + offset / PG_BLOCK_BYTES);
    pfs_json_set_uint(lost, "last_block", base + (end - 1) / PG_BLOCK_BYTES);
}

static void print_lost(const struct checking *k, const json_t *lost)
{
    static const char *const parts[] = {"index", "toast", "table", "database", NULL};

    fprintf(stderr, "lost: %s:%s: %" PRIu64 " bytes at offset %" PRIu64, branch_label(k).s,
            pfs_shown(pfs_json_string(lost, "path")), pfs_json_uint(lost, "bytes"),
            pfs_json_uint(lost, "offset"));
    if (json_object_get(lost, "table"))
        fprintf(stderr, ": blocks %" PRIu64 " to %" PRIu64, pfs_json_uint(lost, "first_block"),
                pfs_json_uint(lost, "last_block"));
    for (const char *const *part = parts; *part; part++)
        if (*pfs_json_string(lost, *part))
            fprintf(stderr, " of %s %s", *part, pfs_shown(pfs_json_string(lost, *part)));
    fputc('\n', stderr);
}

static void on_lost(void *ctx, const char *path, size_t len, uint64_t offset, uint64_t len_bytes)
{
    struct checking *k = ctx;
    const struct pfs_path text = pfs_path("%.*s", (int)len, path);
    json_t *lost =
        json_pack("{s:s, s:o}", "branch", k->branch->name, "path", pfs_json_text(text.s));

    pfs_json_set_uint(lost, "offset", offset);
    pfs_json_set_uint(lost, "bytes", len_bytes);
    name_relation(k, text.s, lost);
    pfs_progress_clear(&k->progress);
    if (!k->json)
        print_lost(k, lost);
    else if (json_array_size(k->lost) < JSON_FAULTS_MAX)
        json_array_append(k->lost, lost);
    json_decref(lost);
}

static void on_repaired(void *ctx, const char *file)
{
    struct checking *k = ctx;

    k->n_repaired++;
    if (!k->json)
        printf("%s: repaired\n", file);
}

static void on_unrepaired(void *ctx, const char *text)
{
    (void)ctx;
    fflush(stdout);
    fprintf(stderr, "%s\n", pfs_shown(text));
}

static void on_tree_progress(void *ctx, const struct pfs_tree_check_stats *s)
{
    struct checking *k = ctx;

    pfs_progress_show(&k->progress,
                      "%s: %" PRIu64 " inodes, %" PRIu64 " entries, %" PRIu64 " pages",
                      k->branch->name, s->inodes, s->entries, s->pages);
}

/* --- checking --------------------------------------------------------------------------------- */

static void add_branch(struct checking *k, const struct pfs_store_stats *store,
                       const struct pfs_tree_check_stats *tree)
{
    json_int_t journal = (json_int_t)(store->head - store->flushed);

    k->sums.inodes += tree->inodes;
    k->sums.directories += tree->directories;
    k->sums.entries += tree->entries;
    k->sums.pages += tree->pages;
    k->sums.bytes += tree->bytes;
    k->sums.orphans += tree->orphans;
    if (k->json)
        json_array_append_new(
            k->branches,
            json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "name",
                      k->branch->name, "head", pfs_lsn_print(store->head).s, "layers",
                      (json_int_t)store->layers, "layer_bytes", (json_int_t)store->layer_bytes,
                      "journal_bytes_past_flush", journal, "inodes", (json_int_t)tree->inodes,
                      "directories", (json_int_t)tree->directories, "entries",
                      (json_int_t)tree->entries, "pages", (json_int_t)tree->pages, "file_bytes",
                      (json_int_t)tree->bytes, "orphans", (json_int_t)tree->orphans));
}

static void check_store(struct checking *k, struct pfs_store *store, uint64_t name_seed)
{
    const struct pfs_tree_check_cb cb = {on_tree_fault, on_tree_progress, k, on_unreadable,
                                         on_lost};
    struct pfs_tree_check_stats tree = {0};
    struct pfs_store_stats stats;
    int err;

    pfs_store_stats(store, &stats);
    k->progress.next_ns = 0; /* this stays for long, so it is shown in any case */
    pfs_progress_show(&k->progress, "%s: %" PRIu64 " layers (%s) and %s of journal",
                      k->branch->name, stats.layers, pfs_bytes(stats.layer_bytes).s,
                      pfs_bytes(stats.head - stats.flushed).s);
    err = k->served ? 0 : pfs_store_verify(store, on_damage, k);
    if (err && err != PFS_ECORRUPT) /* damage was already reported */
        add_error(k, err);
    /* A deleted branch may keep none of its states. Its children then read from its parent. */
    err = *k->branch->name || pfs_store_last_kept(store) > k->branch->start
              ? pfs_tree_check(store, name_seed, &cb, &tree)
              : 0;
    if (err && err != PFS_ECORRUPT)
        add_error(k, err);
    pfs_progress_clear(&k->progress);
    add_branch(k, &stats, &tree);
}

static void check_branch(struct checking *k, struct pfs_volume *volume)
{
    struct pfs_store *store;
    int err;

    if (!k->branch->made) /* the branch has no data of its own yet */
        return;
    if (k->served && !*k->branch->name) /* a deleted one is served only through its children */
        return;
    k->progress.next_ns = 0;
    pfs_progress_show(&k->progress, "%s: opening", k->branch->name);
    err = k->served ? pfs_volume_at(volume, k->branch->id, PFS_LSN_MAX, &store)
                    : pfs_volume_branch(volume, k->branch->id, &store);
    if (err) {
        add_error(k, err);
        return;
    }
    k->history = (struct pfs_history){volume, k->branch->id, pfs_store_last_kept(store),
                                      pfs_store_last_kept(store)};
    check_store(k, store, pfs_volume_dir_info(pfs_volume_get_dir(volume))->name_seed);
    pfs_pg_state_files_destroy(k->clusters);
    k->clusters = NULL;
    pfs_volume_put(volume, store);
}

static void check_branches(struct checking *k, struct pfs_volume *volume)
{
    const struct pfs_catalog *catalog = pfs_volume_catalog(volume);

    for (unsigned i = 0; i < catalog->n_branches; i++) {
        k->branch = &catalog->branches[i];
        check_branch(k, volume);
    }
    k->branch = NULL;
    pfs_volume_catalog_put(volume, catalog);
}

/* --- results ---------------------------------------------------------------------------------- */

static void print_summary(const struct checking *k)
{
    const char *s = k->n_faults == 1 ? "" : "s";

    if (k->n_faults > 0)
        printf("%s: %" PRIu64 " error%s found, nothing %swas changed\n", pfs_shown(k->shown),
               k->n_faults, s, k->n_repaired ? "else " : "");
    else if (k->code == 0)
        printf("%s: clean: %" PRIu64 " inodes (%" PRIu64 " directories), %" PRIu64
               " entries, %" PRIu64 " pages, files of %s\n",
               pfs_shown(k->shown), k->sums.inodes, k->sums.directories, k->sums.entries,
               k->sums.pages, pfs_bytes(k->sums.bytes).s);
}

static json_t *make_answer(struct checking *k)
{
    json_t *doc = json_pack("{s:s?, s:b, s:b, s:I, s:o, s:o, s:o, s:i}", "volume", k->shown,
                            "clean", k->code == 0, "complete", (k->code & CHECK_FAILED) == 0,
                            "errors", (json_int_t)k->n_faults, "faults", k->faults, "branches",
                            k->branches, "unreadable", k->unreadable, "exit_code", k->code);

    json_object_set_new(doc, "lost", k->lost);
    pfs_json_set_uint(doc, "repaired", k->n_repaired);
    return doc;
}

static void check(struct checking *k)
{
    struct pfs_client *client = NULL;
    struct pfs_node *node = NULL;
    /* A client would take a path on a mount for that mount's volume, which fsck(8) doesn't mean. */
    int err = k->served ? pfs_client_open(k->path, &client)
                        : pfs_node_open_dir(k->path, k->url, k->options, false, &node);

    if (client)
        err = pfs_client_node(client, &node);
    if (!err)
        check_branches(k, node->volume);
    if (client)
        pfs_client_close(client);
    else
        (void)pfs_node_close(node); /* nothing was written */
    if (err)
        add_error(k, err);
}

/* Without a certificate, it is up to the safekeepers to refuse. */
static struct pfs_tls *load_tls(const char *dir)
{
    struct pfs_tls_files files;
    struct pfs_tls *tls = NULL;

    if (pfs_tls_files_find(NULL, dir, &files) ||
        pfs_tls_files_load(&files, &(struct pfs_members){0}, &tls))
        fprintf(stderr, "the safekeepers may refuse: %s\n", pfs_err_message());
    pfs_tls_files_release(&files);
    return tls;
}

static void repair(struct checking *k, const struct check_order *o)
{
    struct pfs_dir_repair how = {.sources = {.backup_options = o->from_options,
                                             .asks_safekeepers = true,
                                             .tls = load_tls(k->path)},
                                 .repaired = on_repaired,
                                 .failed = on_unrepaired,
                                 .ctx = k};
    int err = o->from ? pfs_objstore_open(o->from, o->from_options, &how.sources.backup) : 0;

    if (!err)
        err = pfs_dir_repair(k->path, &how);
    if (err)
        add_error(k, err);
    pfs_objstore_close(how.sources.backup);
    pfs_tls_free(how.sources.tls);
}

static int check_files_of(const struct check_order *o, const char *path, const char *shown,
                          json_t **doc)
{
    struct checking k = {.argv = o->argv,
                         .path = path,
                         .shown = shown,
                         .url = o->options ? shown : NULL,
                         .options = o->options,
                         .served = pfs_served_is_url(path),
                         .json = doc != NULL};

    if (doc) {
        k.faults = json_array();
        k.branches = json_array();
        k.unreadable = json_array();
        k.lost = json_array();
    }
    pfs_progress_start(&k.progress, !k.json);
    if (o->repair)
        repair(&k, o);
    if (!k.code)
        check(&k);
    if (doc)
        *doc = make_answer(&k);
    else
        print_summary(&k);
    return k.code;
}

/* Unlike pfs_find_volume(), this records nothing, so the options apply only to this check. */
static int check_with_options(const struct check_order *o, const char *given, json_t **doc)
{
    struct pfs_local_dir local;
    char *url = NULL;
    int code;

    if (pfs_home_full_url(given, &url) || pfs_local_dir_find(url, o->options, true, &local))
        code = cmd_fail(o->argv, CHECK_FAILED);
    else if (!o->objects)
        code = check_files_of(o, local.dir.s, url, doc);
    else if (o->repair && pfs_exists(local.dir.s, "home"))
        code = cmd_check_objects(o->argv, local.dir.s, o->options, true, doc);
    else
        code = cmd_check_objects(o->argv, url, o->options, o->repair, doc);
    free(url);
    return code;
}

static int check_volume(void *order, const char *volume, json_t **doc)
{
    const struct check_order *o = order;
    char *found = NULL;
    int code;

    if (o->options)
        return check_with_options(o, volume, doc);
    if (o->is_prefix && pfs_find_volume(volume, &found))
        return cmd_fail(o->argv, CHECK_FAILED);
    if (o->objects)
        code = cmd_check_objects(o->argv, found ? found : volume, NULL, o->repair, doc);
    else
        code = check_files_of(o, found ? found : volume, volume, doc);
    free(found);
    return code;
}

/* Like cmd_volume(), but a prefix, or a store with options, is taken as it is. */
static int find_target(const struct cmd *cmd, int argc, struct check_order *o, const char **path)
{
    const char *given = *path ? *path : o->argv[optind];
    const bool is_named_once = argc - optind == !*path;

    if (o->options && !(is_named_once && pfs_objstore_is_url(given)))
        return cmd_usage_error(cmd, o->argv, "-o needs one store, like s3://BUCKET/PREFIX");
    o->is_prefix = is_named_once && pfs_registry_is_at(given, o->options);
    if (!o->is_prefix && !o->options)
        return cmd_volume(cmd, argc, o->argv, *path, path);
    *path = given;
    return -1;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct check_order o = {.argv = argv};
    const bool as_fsck = strcmp(argv[0], "fsck.pagefs") == 0;
    struct pfs_path hidden;
    bool json = false, ignored;
    const char *path = NULL, *progress_fd;
    const struct pfs_option options[] = {
        CMD_JSON(&json),
        {"options", 'o', "OPTIONS",
         "options of the store: endpoint=URL, key_file=, ... as for objstore check",
         .text = &o.options},
        {"objects", 0, NULL,
         "for a volume in object storage, mounted or not: check that each object exists and is "
         "intact, and list unreferenced ones",
         .flag = &o.objects},
        {"repair", 0, NULL,
         "first rebuild what can be derived of damaged layers. With --objects, also replace "
         "objects with layers that are on this machine",
         .flag = &o.repair},
        {"from", 0, "BACKUP",
         "with --repair, for a volume in a directory: take what is damaged, missing or lost from "
         "this backup and its generations",
         .text = &o.from},
        {"from-options", 0, "OPTIONS", "options of that store", .text = &o.from_options},
        as_fsck ? (struct pfs_option){NULL, 'V', .version = true}
                : (struct pfs_option){NULL, 'V', "VOLUME", "same as the operand", .text = &path},
        /* fsck(8) passes these to every checker. */
        {NULL, 'a', .flag = &ignored},
        {NULL, 'A', .flag = &ignored},
        {NULL, 'f', .flag = &ignored},
        {NULL, 'n', .flag = &ignored},
        {NULL, 'p', .flag = &ignored},
        {NULL, 'r', .flag = &ignored},
        {NULL, 't', .flag = &ignored},
        {NULL, 'v', .flag = &ignored},
        {NULL, 'y', .flag = &ignored},
        {NULL, 'C', .text = &progress_fd},
        {0},
    };
    /* fsck(8) always names the volume: without a name, no other volume must be checked instead. */
    int code = as_fsck ? cmd_options_and_operands(cmd, argc, argv, options, 1, 1, CMD_NO_VOLUME)
                       : cmd_options(cmd, argc, argv, options);

    o.options = cmd_hide_argument(o.options, &hidden);
    if (code < 0 && (!as_fsck || o.options))
        code = find_target(cmd, argc, &o, &path);
    if (code >= 0)
        return code;
    if (as_fsck)
        path = argv[optind];
    if (o.from && (!o.repair || o.objects))
        return cmd_usage_error(cmd, argv,
                               "--from needs --repair; for a volume in object storage, use: pagefs "
                               "recover --verify --from BACKUP STORE");
    if (o.repair && !o.objects && (strstr(path, "://") || pfs_exists(path, "home")))
        return cmd_usage_error(cmd, argv,
                               "--repair needs --objects, unless the volume is in a directory");
    if (o.objects && pfs_served_is_url(path))
        return cmd_usage_error(cmd, argv,
                               "--objects needs the volume's store, like s3://BUCKET/PREFIX: "
                               "`pagefs status` shows it as home");
    return cmd_check_each(argv, path, o.options, json, check_volume, &o);
}

const struct cmd cmd_check = {
    .name = "check",
    .summary = "verify every checksum and the whole tree (fsck.pagefs)",
    .usage = "[VOLUME] [--json] [-o OPTIONS] [--objects] [--repair [--from BACKUP]]",
    .help = "Verify all of a volume that isn't mounted writable: each checksum of manifests,\n"
            "layers and journal, then each inode, name, link count and page. Each error is\n"
            "printed on its own line. Nothing is changed without --repair. For pagefs://...,\n"
            "the files are checked as the pageserver reads them. VOLUME may be the prefix of\n"
            "pageservers: then all its volumes are checked.\n"
            "\n"
            "For fsck(8), -a -A -f -n -p -r -t -v -y and -C FD are accepted and ignored. In\n"
            "fsck.pagefs, -V prints the version.\n",
    .exit_codes = "0 no errors, 4 errors were found, 8 the check could not run (no such volume, in "
                  "use, newer format), 12 both, 16 wrong usage",
    .usage_code = CHECK_USAGE,
    .failed_code = CHECK_FAILED,
    .asks_store = true,
    .takes_url = true,
    .run = run,
};
