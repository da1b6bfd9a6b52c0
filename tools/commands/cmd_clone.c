/* pagefs clone: copies a volume to object storage, and back. clone_order.c does the work. */
#include <string.h>
#include <unistd.h>

#include "fs/backup/clone.h"
#include "objstore/store_options.h"
#include "tools/commands/clone_expire.h"
#include "tools/commands/clone_generations.h"
#include "tools/commands/clone_order.h"

static int expire(const struct clone_order *o, const char *url, bool dry_run, uint64_t only)
{
    const struct pfs_keep_rule keep = {o->send.keep.is_given && !only,
                                       .keep_ns = o->send.keep.keep_ns};
    const struct cmd_expire_order order = {.argv = o->argv,
                                           .url = url,
                                           .options = o->send.options,
                                           .how = {.keep = keep,
                                                   .dry_run = dry_run,
                                                   .force = o->send.flags & PFS_CLONE_FORCE,
                                                   .only = only},
                                           .json = o->json,
                                           .quiet = o->quiet};

    return cmd_clone_expire(&order);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct clone_order o = CLONE_ORDER(argv, CLONE_ANY);
    bool lists = false, verifies = false, force = false, move = false, generations = false;
    bool expires = false, dry_run = false;
    uint64_t removed = 0;
    const struct pfs_option table[] = {
        {"options", 'o', "OPTIONS",
         "options of the store: endpoint=URL, region=, profile=, ... as for objstore check",
         .text = &o.send.options},
        {"from-options", 'f', "OPTIONS", "options of the first of two stores",
         .text = &o.send.from_options},
        CMD_IGNORE(&o.send.consent),
        CMD_JSON(&o.json),
        {"quiet", 'q', NULL, "print only errors, no progress", .flag = &o.quiet},
        {"list", 'l', NULL, "only show where VOLUME was cloned to from here, and how long ago",
         .flag = &lists},
        {"force", 0, NULL,
         "replace any copy of this volume in STORE, or the volume itself; with --expire, also "
         "remove what an unfinished clone has sent",
         .flag = &force},
        {"move", 0, NULL,
         "the source won't be written to again: Postgres on the clone keeps its timeline and its "
         "logical slots",
         .flag = &move},
        {"verify", 0, NULL, "only read all generations in STORE, and check that they are intact",
         .flag = &verifies},
        {"keep", 0, "SPAN", "from now on, keep the generations in STORE this long, such as 30d",
         .span = &o.send.keep.keep_ns},
        {"expire", 0, NULL, "only remove the expired generations from STORE, and free their space",
         .flag = &expires},
        {"dry-run", 'n', NULL,
         "with --expire or --remove-generation: only show what would be removed", .flag = &dry_run},
        {"generations", 0, NULL, "only list the generations in STORE", .flag = &generations},
        {"generation", 0, "N", "clone or verify this generation of the first store",
         .number = &o.generation, .min = 1, .max = INT64_MAX},
        {"remove-generation", 0, "N", "only remove this generation from STORE", .number = &removed,
         .min = 1, .max = INT64_MAX},
        {0},
    };
    const int code = cmd_options(cmd, argc, argv, table);

    if (code >= 0)
        return code;
    o.send.flags = (force ? PFS_CLONE_FORCE : 0) | (move ? PFS_CLONE_MOVE : 0);
    o.send.keep.is_given = o.send.keep.keep_ns != UINT64_MAX;
    if (dry_run && !expires && !removed)
        return cmd_usage_error(cmd, argv, "--dry-run is for --expire and --remove-generation");
    if (lists)
        return cmd_clone_list_places(cmd, argc, argv, NULL, CLONE_ANY, o.json);
    if ((verifies || generations || removed || expires) &&
        (argc - optind != 1 || !pfs_objstore_is_url(argv[optind])))
        return cmd_usage_error(cmd, argv, "%s takes one store; --list shows them",
                               verifies      ? "--verify"
                               : generations ? "--generations"
                               : removed     ? "--remove-generation"
                                             : "--expire");
    if (verifies)
        return cmd_clone_verify(cmd, &o, argv[optind]);
    if (generations)
        return cmd_generations_list(argv, argv[optind], o.send.options, o.json);
    if (removed || expires)
        return expire(&o, argv[optind], dry_run, removed);
    if (argc - optind == 1 && (!strcmp(argv[optind], "list") || !strcmp(argv[optind], "ls")))
        return cmd_usage_error(cmd, argv, "did you mean: pagefs backup list");
    if (argc - optind != 2)
        return cmd_usage_error(cmd, argv, "two operands are needed: what to clone, and where to");
    return cmd_clone_copy(cmd, &o, argv[optind], argv[optind + 1]);
}

const struct cmd cmd_clone = {
    .name = "clone",
    .summary = "move a volume, or remove old generations of a backup",
    .usage = "[-jq] [--force] [--move] [-o OPTIONS] VOLUME STORE | STORE VOLUME | [-f OPTIONS] "
             "STORE STORE",
    .help = "For backups, use `pagefs backup`, which does the same under clearer names.\n\n"
            "Copy VOLUME, with all its branches, snapshots and history, to STORE:\n"
            "s3://BUCKET/PREFIX or file://DIRECTORY. It may be mounted and written to\n"
            "meanwhile. The clone has what was written before the command began. Cloning to\n"
            "the same place again sends only what is new. If it is interrupted, the previous\n"
            "clone stays valid, and the next attempt continues where this one stopped.\n"
            "\n"
            "The replaced clone stays as a generation, by default for seven days or the\n"
            "volume's retention, whichever is longer.\n"
            "One that the new clone doesn't descend from stays until you remove it. A\n"
            "clone that was mounted for writing isn't replaced. Each clone ends by removing\n"
            "the expired generations, if its keys may delete; --expire does only that.\n"
            "\n"
            "In the other direction, a clone becomes a volume in an empty or new directory\n"
            "VOLUME. It is the same volume (without its safekeepers, if it had any): mount\n"
            "only one of the two. Cloning from store to store serves as a backup or a move.\n"
            "If the first store is the prefix of pageservers, all its volumes and their list\n"
            "are cloned. For pagefs://..., the pageserver makes the clone, and file:// is on\n"
            "its machine.\n"
            "Buckets of Azure and Google begin with az:// and gs://.\n",
    .exit_codes = CLONE_EXIT_CODES,
    .asks_store = true,
    .takes_url = true,
    .run = run,
};
