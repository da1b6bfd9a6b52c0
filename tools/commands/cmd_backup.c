/* pagefs backup: reads the command lines of create, list, verify, restore and expire. */
#include <stdlib.h>

#include "fs/client/locate.h"
#include "objstore/store_options.h"
#include "tools/commands/backup_expire.h"
#include "tools/commands/backup_generations.h"
#include "tools/commands/backup_order.h"
#include "tools/commands/backup_places.h"

#define STORES "STORE is s3://BUCKET/PREFIX, az://..., gs://... or file://DIRECTORY.\n"

#define FORCE(to, help) CMD_ROW("force", 0, NULL, (help), .flag = (to))
#define GENERATION(o, help)                                                                        \
    CMD_ROW("generation", 0, "N", (help), .number = &(o)->generation, .min = 1, .max = INT64_MAX)
#define KEEP(rule)                                                                                 \
    CMD_ROW("keep", 0, "SPAN",                                                                     \
            "from now on, keep the generations in STORE this long, such as 30d",                   \
            .span = &(rule)->keep_ns)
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

static int create_from_default(const struct cmd *cmd, struct backup_order *o, const char *given,
                               const char *to)
{
    char *volume;
    int code, err = pfs_find_volume(given, &volume);

    if (err)
        return cmd_no_volume(cmd, o->argv, err);
    code = cmd_backup_copy(cmd, o, volume, to);
    free(volume);
    return code;
}

static int run_create(const struct cmd *cmd, int argc, char **argv)
{
    struct backup_order o = BACKUP_ORDER(argv);
    const char *volume = NULL, *from = NULL;
    bool force = false;
    const struct pfs_option options[] = {
        CMD_VOLUME(&volume),
        {"from", 0, "SOURCE", "the same as the first of two operands", .text = &from},
        KEEP(&o.send.keep),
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
    o.send.flags = force ? PFS_CLONE_FORCE : PFS_CLONE_IN_SERVICE;
    o.send.keep.is_given = o.send.keep.keep_ns != UINT64_MAX;
    return from ? cmd_backup_copy(cmd, &o, from, argv[argc - 1])
                : create_from_default(cmd, &o, volume, argv[argc - 1]);
}

static int list_places(const struct cmd *cmd, int argc, char **argv, const char *given, bool json)
{
    const char *volume;
    const int code = cmd_volume(cmd, argc, argv, given, &volume);

    if (code >= 0)
        return code;
    return pfs_check_local(volume) ? cmd_fail(argv, CMD_FAILED)
                                   : cmd_backup_places_print(argv, volume, json);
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
        return list_places(cmd, argc, argv, volume, json);
    code = check_store(cmd, argv, argv[optind]);
    return code >= 0 ? code : cmd_generations_list(argv, argv[optind], store_options, json);
}

static int run_verify(const struct cmd *cmd, int argc, char **argv)
{
    struct backup_order o = {.argv = argv};
    const struct pfs_option options[] = {
        GENERATION(&o, "only this generation"),
        {"options", 'o', "OPTIONS", "options of STORE", .text = &o.send.options},
        CMD_JSON(&o.json),
        {0}};
    int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 1,
                                        "which backup? `pagefs backup list` shows them");

    if (code < 0)
        code = check_store(cmd, argv, argv[optind]);
    return code >= 0 ? code : cmd_backup_verify(cmd, &o, argv[optind]);
}

static int run_restore(const struct cmd *cmd, int argc, char **argv)
{
    struct backup_order o = BACKUP_ORDER(argv);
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
         "the original is lost: let the restored server archive WAL and run jobs",
         .flag = &original},
        CMD_IGNORE(&o.send.consent),
        CMD_JSON(&o.json),
        QUIET(&o),
        {0}};
    int code = cmd_options_and_operands(cmd, argc, argv, options, 2, 2, NULL);

    if (code < 0)
        code = check_store(cmd, argv, argv[optind]);
    o.is_restore = true;
    o.send.flags = (force ? PFS_CLONE_FORCE : 0) | (original ? PFS_CLONE_ORIGINAL : 0);
    return code >= 0 ? code : cmd_backup_copy(cmd, &o, argv[optind], argv[optind + 1]);
}

static int run_expire(const struct cmd *cmd, int argc, char **argv)
{
    struct cmd_expire_order o = {.argv = argv, .how.keep.keep_ns = UINT64_MAX};
    const struct pfs_option options[] = {
        KEEP(&o.how.keep),
        {"generation", 0, "N", "remove only this generation, even if it is held or not expired",
         .number = &o.how.only, .min = 1, .max = INT64_MAX},
        {"dry-run", 'n', NULL, "only show what would be removed", .flag = &o.how.dry_run},
        FORCE(&o.how.force, "no backup is running: also remove what an unfinished one has sent. "
                            "With --generation, remove it even if it is being read"),
        {"options", 'o', "OPTIONS", "options of STORE", .text = &o.options},
        CMD_JSON(&o.json),
        {"quiet", 'q', NULL, "print only errors", .flag = &o.quiet},
        {0}};
    int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 1,
                                        "which backup? `pagefs backup list` shows them");

    if (code >= 0 || (code = check_store(cmd, argv, argv[optind])) >= 0)
        return code;
    o.url = argv[optind];
    o.how.keep.is_given = o.how.keep.keep_ns != UINT64_MAX;
    if (o.how.keep.is_given && o.how.only)
        return cmd_usage_error(cmd, argv, "give either --keep or --generation");
    return cmd_backup_expire(&o);
}

static const struct cmd create = {
    .name = "backup create",
    .summary = "back up a volume with its branches and history",
    .usage = "[SOURCE] STORE [--keep SPAN] [OPTION...]",
    .help = "Copy a volume, which may be in use, to STORE. The next backup to the same place\n"
            "sends only what is new, and keeps the earlier state as a generation. SOURCE is a\n"
            "volume, or the prefix of pageservers with all its volumes.\n" STORES,
    .exit_codes = BACKUP_EXIT_CODES,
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
    .exit_codes = BACKUP_EXIT_CODES,
    .from = CMD_FIRST_OPERAND,
    .asks_store = true,
    .run = run_restore,
};

static const struct cmd expire = {
    .name = "backup expire",
    .summary = "remove old generations of a backup",
    .usage = "STORE [--keep SPAN | --generation N] [--dry-run] [OPTION...]",
    .help = "Remove the expired generations from STORE, and free their space. Each backup\n"
            "ends with this step, if its keys may delete. By default, a generation lasts\n"
            "seven days or the volume's retention, whichever is longer.\n" STORES,
    .asks_store = true,
    .run = run_expire,
};

const struct cmd *const cmd_backup[] = {&create, &list, &verify, &restore, &expire, NULL};
