/* pagefs: the command-line tool for volumes. Called as mkfs.pagefs it is `pagefs init`, called as
 * fsck.pagefs it is `pagefs check`, called as umount.fuse.pagefs it is `pagefs umount`, so that
 * mkfs(8), fsck(8) and umount(8) find it. */
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/advice.h"
#include "apps/cli/cmd.h"
#include "apps/cli/op_command.h"
#include "apps/dev/dev_checkout.h"
#include "base/daemon.h"
#include "base/log.h"
#include "base/notice.h"
#include "base/path.h"
#include "base/process.h"
#include "base/program_version.h"
#include "base/timetext.h"
#include "fs/node/wait_notice.h"
#include "objstore/bucket_url.h"
#include "tools/cmd_list.h"
#include "tools/command_index.h"
#include "tools/help.h"
#include "tools/removed_clone.h"

/* Whether standard output is a pipe or socket whose other end was closed. */
static bool reader_is_gone(void)
{
    struct pollfd out = {.fd = STDOUT_FILENO, .events = POLLOUT};

    return poll(&out, 1, 0) == 1 && (out.revents & (POLLERR | POLLHUP));
}

/* Check that the output was written. If its reader stopped reading (`pagefs log | head -1`), the
 * command ends as other Unix tools do, but only now that all its work is done. */
static int finish(const char *title, int code, int failed_code)
{
    if (fflush(stdout) == 0 && !ferror(stdout))
        return code;
    if (reader_is_gone()) {
        signal(SIGPIPE, SIG_DFL);
        raise(SIGPIPE);
    }
    fprintf(stderr, "%s: cannot write to standard output\n", title);
    return code ? code : failed_code;
}

/* Whether a word may be an option to which the next word belongs, if that is a time. */
static bool takes_time(const struct cmd *cmd, const char *word)
{
    return *word == '-' && !strchr(word, '=') && !cmd->points_are_operands;
}

/* getopt would take the operand -2m for options, so it becomes @-2m. */
static void guard_times(const struct cmd *cmd, int argc, char **argv)
{
    static struct pfs_path guarded[2];
    unsigned n = 0;
    uint64_t ns;

    for (int i = 1; i < argc && n < 2; i++) {
        if (*argv[i] != '-' || takes_time(cmd, argv[i - 1]) ||
            pfs_duration_parse(pfs_path("%.*s", (int)strcspn(argv[i] + 1, ":."), argv[i] + 1).s, 0,
                               &ns))
            continue;
        guarded[n] = pfs_path("@%s", argv[i]);
        argv[i] = guarded[n++].s;
    }
}

/* Another program's arguments may have any URL. */
static int check_no_token(const struct cmd *cmd, int argc, char **argv)
{
    const char *volume = getenv("PAGEFS_VOLUME");
    const int err = volume ? pfs_bucket_url_check_token(volume) : 0;

    return err || cmd->options_first ? err : pfs_bucket_url_check_words(argc, argv);
}

/* Run a command; getopt and all messages call it `title`. */
static int call(const struct cmd *cmd, char *title, int argc, char **argv)
{
    struct pfs_wait_notice notice;
    int code;

    argv[0] = title;
    if (check_no_token(cmd, argc, argv))
        return cmd_fail(argv, cmd_usage_code(cmd));
    if (!cmd->asks_store && !cmd->op)
        return finish(title, cmd->run(cmd, argc, argv), cmd_failed_code(cmd));
    pfs_wait_notice_start(&notice, pfs_daemon_tell);
    code = cmd->run(cmd, argc, argv);
    pfs_wait_notice_stop(&notice);
    return finish(title, code, cmd_failed_code(cmd));
}

static int call_named(int argc, char **argv, bool help)
{
    static char help_option[] = "--help";
    char *help_argv[] = {NULL, help_option, NULL};
    char title[64];
    int words = 0;
    const struct cmd *cmd = cmd_find(argc, argv, &words);

    help |= argc > 1 && strcmp(argv[1], "--help") == 0;
    if (strcmp(argv[0], "clone") == 0)
        return cmd_explain_clone(help ? 1 : argc, argv);
    if (!cmd) {
        help |= argc > 2 && strcmp(argv[2], "--help") == 0;
        if (help_print_topic(argc, argv, help))
            return finish("pagefs", help ? CMD_OK : CMD_USAGE, CMD_FAILED);
        help_print_unknown(argc, argv);
        return CMD_USAGE;
    }
    snprintf(title, sizeof(title), "pagefs %s", cmd->name);
    if (help)
        return call(cmd, title, 2, help_argv);
    if (words == 1 || (cmd->op && cmd_op_has_points(cmd->op)))
        guard_times(cmd, strcmp(cmd->name, "psql") == 0 && argc > 2 && *argv[1] != '-' ? 2 : argc,
                    argv);
    return call(cmd, title, argc - words + 1, argv + words - 1);
}

/* Handle -V VOLUME or --volume VOLUME before the command, as if it were in the environment. Returns
 * the number of words, or -1 if the volume is missing. */
static int take_volume(int argc, char **argv)
{
    static const char long_form[] = "--volume=";
    const char *volume = NULL;
    int words = 0;

    if (strcmp(argv[1], "-V") == 0 || strcmp(argv[1], "--volume") == 0) {
        volume = argc > 2 ? argv[2] : NULL;
        words = 2;
    } else if (strncmp(argv[1], "-V", 2) == 0) {
        volume = argv[1] + 2;
        words = 1;
    } else if (strncmp(argv[1], long_form, sizeof(long_form) - 1) == 0) {
        volume = argv[1] + sizeof(long_form) - 1;
        words = 1;
    }
    if (words && (!volume || setenv("PAGEFS_VOLUME", volume, 1)))
        return -1;
    return words;
}

/* Called as `pagefs`, with the command's name in argv. */
static int call_any(int argc, char **argv)
{
    int skip = argc > 2 ? take_volume(argc, argv) : 0;

    argc -= skip > 0 ? skip : 0;
    argv += skip > 0 ? skip : 0;
    if (skip < 0) {
        fputs("pagefs: -V needs a volume\nTry 'pagefs --help'.\n", stderr);
        return CMD_USAGE;
    }
    if (argc < 2) {
        help_print_first_steps();
        return CMD_USAGE;
    }
    if (strcmp(argv[1], "--version") == 0 || (strcmp(argv[1], "-V") == 0 && argc == 2)) {
        printf("pagefs %s\n", PFS_VERSION);
        return finish("pagefs", CMD_OK, CMD_FAILED);
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0) {
        help_print_tasks();
        return finish("pagefs", CMD_OK, CMD_FAILED);
    }
    if (strcmp(argv[1], "help") == 0 && argc == 2) {
        help_print_core();
        return finish("pagefs", CMD_OK, CMD_FAILED);
    }
    if (strcmp(argv[1], "help") == 0 && strcmp(argv[2], "--all") == 0) {
        help_print_all();
        return finish("pagefs", CMD_OK, CMD_FAILED);
    }
    if (strcmp(argv[1], "help") == 0)
        return call_named(argc - 2, argv + 2, true);
    return call_named(argc - 1, argv + 1, false);
}

int main(int argc, char **argv)
{
    static char mkfs[] = "mkfs.pagefs", fsck[] = "fsck.pagefs", umount[] = "umount.fuse.pagefs";
    const char *slash = argc > 0 ? strrchr(argv[0], '/') : NULL;
    const char *name = slash ? slash + 1 : argc > 0 ? argv[0] : "pagefs";

    pfs_process_begin();
    pfs_notices_to(stderr);
    cmd_advice_enable(argv);
    pfs_log_set_level(PFS_LOG_WARN);
    if (strcmp(name, mkfs) == 0)
        return call(&cmd_init, mkfs, argc, argv);
    if (strcmp(name, fsck) == 0)
        return call(&cmd_check, fsck, argc, argv);
    if (strcmp(name, umount) == 0)
        return call(&cmd_umount, umount, argc, argv);
    dev_checkout_enable();
    return call_any(argc, argv);
}
