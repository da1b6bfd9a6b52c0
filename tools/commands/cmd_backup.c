/* pagefs backup: the uses of `pagefs clone` that are backups, each under its own name. Unlike
 * clone, they don't guess the direction from their operands. */
#include <stdlib.h>

#include "fs/client/locate.h"
#include "objstore/store_options.h"
#include "tools/commands/clone_generations.h"
#include "tools/commands/clone_order.h"

#define STORES "STORE is s3://BUCKET/PREFIX, az://..., gs://... or file://DIRECTORY.\n"

#define FORCE(to, help) CMD_ROW("force", 0, NULL, (help), .flag = (to))
#define GENERATION(o, help)                                                                        \
    CMD_ROW("generation", 0, "N", (help), .number = &(o)->generation, .min = 1, .max = INT64_MAX)
#define QUIET(o) CMD_ROW("quiet", 'q', NULL, "print only errors, no progress", .flag = &(o)->quiet)

/* Returns -1 if `word` is a store, or else the exit code. */
static int check_store(const struct cmd *cmd, char **argv, const char *word)
{
    if (pfs_objstore_is_url(word))
        return -1;
    return cmd_usage_error(cmd, argv,
                           "'%s' isn't a place for backups: write s3://BUCKET/PREFIX, or "
                           "file:///PATH for a directory that exists",
                           word);
}

static int create_from_default(const struct cmd *cmd, struct clone_order *o, const char *given,
                               const char *to)
{
    char *volume;
    int code, err = pfs_find_volume(given, &volume);

    if (err)
        return cmd_no_volume(cmd, o->argv, err);
    code = cmd_clone_copy(cmd, o, volume, to);
    free(volume);
    return code;
}

static int run_create(const struct cmd *cmd, int argc, char **argv)
{
    struct clone_order o = CLONE_ORDER(argv, CLONE_BACKUP);
    const char *volume = NULL, *from = NULL;
    bool force = false;
    const struct pfs_option options[] = {
        CMD_VOLUME(&volume),
        {"from", 0, "SOURCE", "the same as the first of two operands", .text = &from},
        {"keep", 0, "SPAN", "from now on, keep the generations in STORE this long, such as 30d",
         .span = &o.send.keep.keep_ns},
        {"options", 'o', "OPTIONS", "options of STORE: endpoint=URL, region=, profile=, ...",
         .text = &o.send.options},
        {"from-options", 0, "OPTIONS", "those of SOURCE, if that is a store, too",
         .text = &o.send.from_options, .refused_letter = 'f'},
        FORCE(&force, "replace any copy of this volume in STORE, or the volume itself"),
        CMD_IGNORE(&o.send.consent),
        CMD_JSON(&o.json),
        QUIET(&o),
        {0}};
    int code =
        cmd_options_and_operands(cmd, argc, argv, options, 1, 2, "where to? STORE is missing");

    if (code >= 0 || (code = check_store(cmd, argv, argv[argc - 1])) >= 0)
        return code;
    if ((argc - optind == 2) + (from != NULL) + (volume != NULL) > 1)
        return cmd_usage_error(cmd, argv, "the source is named twice");
    if (argc - optind == 2)
        from = argv[optind];
    o.send.flags = force ? PFS_CLONE_FORCE : 0;
    o.send.keep.is_given = o.send.keep.keep_ns != UINT64_MAX;
    return from ? cmd_clone_copy(cmd, &o, from, argv[argc - 1])
                : create_from_default(cmd, &o, volume, argv[argc - 1]);
}

static int run_list(const struct cmd *cmd, int argc, char **argv)
{
    const char *volume = NULL, *store_options = NULL;
    bool json = false;
    const struct pfs_option options[] = {
        CMD_VOLUME(&volume),
        {"options", 'o', "OPTIONS", "options of STORE", .text = &store_options},
        CMD_JSON(&json),
        {0}};
    int code = cmd_options_and_operands(cmd, argc, argv, options, 0, 1, NULL);

    if (code >= 0)
        return code;
    if (optind == argc)
        return cmd_clone_list_places(cmd, argc, argv, volume, CLONE_BACKUP, json);
    code = check_store(cmd, argv, argv[optind]);
    return code >= 0 ? code : cmd_generations_list(argv, argv[optind], store_options, json);
}

static int run_verify(const struct cmd *cmd, int argc, char **argv)
{
    struct clone_order o = {.argv = argv};
    const struct pfs_option options[] = {
        GENERATION(&o, "only this generation"),
        {"options", 'o', "OPTIONS", "options of STORE", .text = &o.send.options},
        CMD_JSON(&o.json),
        {0}};
    int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 1,
                                        "which backup? `pagefs backup list` shows them");

    if (code < 0)
        code = check_store(cmd, argv, argv[optind]);
    return code >= 0 ? code : cmd_clone_verify(cmd, &o, argv[optind]);
}

static int run_restore(const struct cmd *cmd, int argc, char **argv)
{
    struct clone_order o = CLONE_ORDER(argv, CLONE_RESTORE);
    bool force = false, original = false;
    const struct pfs_option options[] = {
        GENERATION(&o, "restore this generation, instead of the newest state"),
        {"options", 'o', "OPTIONS", "options of STORE; if DESTINATION is a store, of that",
         .text = &o.send.options},
        {"from-options", 'f', "OPTIONS", "those of STORE, if DESTINATION is a store, too",
         .text = &o.send.from_options},
        FORCE(&force,
              "replace the volume, or a copy of it, if DESTINATION is a store that has one"),
        {"original", 0, NULL,
         "the original is lost, and this replaces it: it archives and runs jobs",
         .flag = &original},
        CMD_IGNORE(&o.send.consent),
        CMD_JSON(&o.json),
        QUIET(&o),
        {0}};
    int code = cmd_options_and_operands(cmd, argc, argv, options, 2, 2, NULL);

    if (code < 0)
        code = check_store(cmd, argv, argv[optind]);
    o.send.flags = (force ? PFS_CLONE_FORCE : 0) | (original ? PFS_CLONE_ORIGINAL : 0);
    return code >= 0 ? code : cmd_clone_copy(cmd, &o, argv[optind], argv[optind + 1]);
}

static const struct cmd create = {
    .name = "backup create",
    .summary = "back up a volume with its branches and history",
    .usage = "[SOURCE] STORE [--keep SPAN] [OPTION...]",
    .help = "Copy a volume, which may be in use, to STORE. The next backup to the same place\n"
            "sends only what is new, and keeps the earlier state as a generation. SOURCE is a\n"
            "volume, or the prefix of pageservers with all its volumes.\n" STORES,
    .exit_codes = CLONE_EXIT_CODES,
    .asks_store = true,
    .takes_url = true,
    .run = run_create,
};

static const struct cmd list = {
    .name = "backup list",
    .summary = "list a volume's backups, or the generations of one",
    .usage = "[STORE] [OPTION...]",
    .help = "Show where the volume was backed up to from this machine, and how long ago. With\n"
            "STORE, list the generations of that backup.\n" STORES,
    .asks_store = true,
    .takes_url = true,
    .run = run_list,
};

static const struct cmd verify = {
    .name = "backup verify",
    .summary = "read a whole backup, and check that it is intact",
    .usage = "STORE [--generation N] [OPTION...]",
    .help = "Read all generations of a backup. Damaged and missing objects are recorded, and\n"
            "the next backup sends them again.\n" STORES,
    .asks_store = true,
    .run = run_verify,
};

static const struct cmd restore = {
    .name = "backup restore",
    .summary = "make a volume from a backup",
    .usage = "STORE DESTINATION [--generation N] [--original] [OPTION...]",
    .help = "Make a volume from the backup in STORE. DESTINATION is an empty or new directory,\n"
            "or an empty place in a store. Its Postgres clusters are copies, which leave\n"
            "production alone, unless you give --original.\n" STORES,
    .exit_codes = CLONE_EXIT_CODES,
    .from = CMD_FIRST_OPERAND,
    .asks_store = true,
    .run = run_restore,
};

const struct cmd *const cmd_backup[] = {&create, &list, &verify, &restore, NULL};
