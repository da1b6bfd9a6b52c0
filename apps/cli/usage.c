/* Helpers that all commands share: parse options and operands, and print errors and help. */
#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/cmd.h"
#include "apps/cli/target.h"
#include "base/err.h"
#include "base/path.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"

static struct pfs_usage usage_of(const struct cmd *cmd, char **argv)
{
    return (struct pfs_usage){.program = "pagefs",
                              .title = argv[0],
                              .synopsis = cmd->usage,
                              .help = cmd->help,
                              .exit_codes = cmd->exit_codes,
                              .code = cmd_usage_code(cmd),
                              .options_first = cmd->options_first};
}

/* The programs that a command starts need the certificate, too. A mount of the same URL would use
 * its own, which may have another role, so it isn't asked. */
static int put_in_environment(void *name, const char *file)
{
    if (setenv(name, file, 1) || setenv(PFS_DIRECT_VARIABLE, "1", 1))
        return pfs_fail_errno(errno, "%s", (const char *)name);
    return 0;
}

static const struct pfs_option *row_named(const struct pfs_option *o, const char *name)
{
    for (; o->name || o->letter; o++)
        if (o->name && strcmp(o->name, name) == 0)
            return o;
    return NULL;
}

/* Copy the command's own rows of a table that it may share. Returns the number of rows. */
static unsigned own_rows(const struct cmd *cmd, const struct pfs_option *o, struct pfs_option *out)
{
    unsigned n = 0;

    for (; o->name || o->letter; o++) {
        assert(n < PFS_OPTIONS_MAX);
        if (!cmd->shared_options ||
            strstr(pfs_path(" %s ", cmd->shared_options).s, pfs_path(" %s ", o->name).s))
            out[n++] = *o;
    }
    return n;
}

/* The value points into argv, which isn't const, so the cast is safe. */
static int take_source(void *source, const char *value)
{
    *(char **)source = (char *)(uintptr_t)value;
    return 0;
}

/* Add the row for --from to a table of n rows. Returns the new number of rows. */
static unsigned add_from(const struct cmd *cmd, struct pfs_option *all, unsigned n, char **source)
{
    static char help[64];
    const struct pfs_option *same = *cmd->from ? row_named(all, cmd->from) : NULL;

    assert(same || !*cmd->from);
    snprintf(help, sizeof(help), "the same as %s%s", same ? "--" : "the first operand", cmd->from);
    all[n] =
        same ? *same : (struct pfs_option){.value = "SOURCE", .take = take_source, .ctx = source};
    all[n].name = "from";
    all[n].letter = 0;
    all[n].help = help;
    return n + 1;
}

int cmd_options(const struct cmd *cmd, int argc, char **argv, const struct pfs_option *options)
{
    const struct pfs_option tls[] = {
        {"ca", 0, "FILE",
         "if the volume is pagefs://HOST:PORT[,HOST:PORT...], which needn't be mounted: the CA's "
         "certificate (default: $PAGEFS_CA)",
         .take = put_in_environment, .ctx = (char[]){"PAGEFS_CA"}},
        {"cert", 0, "FILE", "your certificate (default: $PAGEFS_CERT)", .take = put_in_environment,
         .ctx = (char[]){"PAGEFS_CERT"}},
        {"key", 0, "FILE", "its key (default: $PAGEFS_KEY)", .take = put_in_environment,
         .ctx = (char[]){"PAGEFS_KEY"}}};
    const struct pfs_usage usage = usage_of(cmd, argv);
    struct pfs_option all[PFS_OPTIONS_MAX + 5] = {0};
    unsigned n = own_rows(cmd, options, all);
    char *source = NULL;
    int code;

    if (cmd->from)
        n = add_from(cmd, all, n, &source);
    if (cmd->takes_url)
        memcpy(all + n, tls, sizeof(tls));
    code = pfs_options_parse(&usage, all, argc, argv);
    /* Make the source the first operand, in the place of an option that has been parsed already. */
    if (code < 0 && source)
        argv[--optind] = source;
    return code;
}

int cmd_usage_error(const struct cmd *cmd, char **argv, const char *fmt, ...)
{
    const struct pfs_usage usage = usage_of(cmd, argv);
    char text[1024];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    return pfs_usage_error(&usage, "%s", text);
}

static int too_many(const struct cmd *cmd, char **argv, int max)
{
    return cmd_usage_error(cmd, argv, "'%s' is one operand too many", argv[optind + max]);
}

int cmd_options_and_operands(const struct cmd *cmd, int argc, char **argv,
                             const struct pfs_option *options, int min, int max,
                             const char *missing)
{
    const int code = cmd_options(cmd, argc, argv, options);

    if (code >= 0)
        return code;
    if (argc - optind < min)
        return missing ? cmd_usage_error(cmd, argv, "%s", missing)
                       : cmd_usage_error(cmd, argv, "an operand is missing: %s", cmd->usage);
    return argc - optind > max ? too_many(cmd, argv, max) : -1;
}

int cmd_options_and_volume(const struct cmd *cmd, int argc, char **argv,
                           const struct pfs_option *options, const char **volume)
{
    const int code = cmd_options(cmd, argc, argv, options);

    return code >= 0 ? code : cmd_volume(cmd, argc, argv, *volume, volume);
}

int cmd_no_volume(const struct cmd *cmd, char **argv, int err)
{
    /* --help is of no use if a mount or a store doesn't answer. */
    return err == PFS_EINVAL ? cmd_usage_error(cmd, argv, "%s", pfs_err_message())
                             : cmd_fail(argv, cmd_usage_code(cmd));
}

int cmd_volume(const struct cmd *cmd, int argc, char **argv, const char *option, const char **out)
{
    static char *volume; /* valid as long as the process runs */
    const char *given = optind < argc ? argv[optind] : option;
    int err;

    if (optind < argc && option)
        return cmd_usage_error(cmd, argv, "the volume is named twice: -V %s and %s", option, given);
    if (argc - optind > 1)
        return too_many(cmd, argv, 1);
    free(volume);
    volume = NULL;
    err = pfs_find_volume(given, &volume);
    if (err)
        return given ? cmd_fail(argv, cmd_failed_code(cmd)) : cmd_no_volume(cmd, argv, err);
    if (!cmd->takes_url && pfs_check_local(volume))
        return cmd_fail(argv, cmd_failed_code(cmd));
    *out = volume;
    return -1;
}

int cmd_fail(char **argv, int code)
{
    cmd_advise(stderr, "%s: %s\n", argv[0], cmd_spelled(pfs_err_message()).s);
    return code;
}

const char *cmd_hide_argument(const char *argument, struct pfs_path *copy)
{
    if (!argument)
        return NULL;
    *copy = pfs_path("%s", argument);
    memset((char *)(uintptr_t)argument, '*', strlen(argument));
    return copy->s;
}

int cmd_print_json(char **argv, json_t *doc, bool one_line)
{
    int failed = !doc || json_dumpf(doc, stdout, one_line ? JSON_COMPACT : JSON_INDENT(2));

    json_decref(doc);
    if (!failed)
        failed = putchar('\n') == EOF;
    if (failed && !ferror(stdout)) { /* main() reports errors of stdout */
        pfs_fail(PFS_ENOMEM, "out of memory for the answer");
        return cmd_fail(argv, CMD_FAILED);
    }
    return failed ? CMD_FAILED : CMD_OK;
}

int cmd_on_client(const struct cmd *cmd, int argc, char **argv, int (*work)(struct pfs_client *))
{
    const char *path = NULL;
    const struct pfs_option options[] = {CMD_VOLUME(&path), {0}};
    const int code = cmd_options_and_volume(cmd, argc, argv, options, &path);
    struct pfs_client *client;
    int err;

    if (code >= 0)
        return code;
    err = pfs_client_open(path, &client);
    if (!err)
        err = work(client);
    pfs_client_close(client);
    return err ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}
