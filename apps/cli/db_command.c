#include "apps/cli/db_command.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "base/cancel.h"
#include "base/child.h"
#include "base/percent_code.h"
#include "base/quote.h"

#define POLL_MS 200

/* --- signals ---------------------------------------------------------------------------------- */

static const int passed_on[] = {SIGINT, SIGQUIT, SIGTERM, SIGHUP, SIGUSR1, SIGUSR2};

static _Atomic pid_t command; /* while it runs */
atomic_int cmd_run_caught;
atomic_bool cmd_run_cancel;

static void on_signal(int signal, siginfo_t *info, void *unused)
{
    /* The terminal sends these to the command, too. */
    const bool typed = (signal == SIGINT || signal == SIGQUIT) && info->si_code == SI_KERNEL;
    const int errnum = errno;

    (void)unused;
    if (signal == SIGCHLD || !command)
        cmd_run_cancel = true;
    if (signal != SIGCHLD && !command)
        cmd_run_caught = signal;
    else if (signal != SIGCHLD && !typed)
        (void)kill(command, signal);
    errno = errnum;
}

void cmd_run_catch_signals(void)
{
    const struct sigaction action = {.sa_sigaction = on_signal,
                                     .sa_flags = SA_SIGINFO | SA_NOCLDSTOP | SA_RESTART};
    struct sigaction old;
    sigset_t interrupts;

    for (size_t i = 0; i < sizeof(passed_on) / sizeof(passed_on[0]); i++)
        if (sigaction(passed_on[i], NULL, &old) == 0 && old.sa_handler != SIG_IGN)
            (void)sigaction(passed_on[i], &action, NULL);
    (void)sigaction(SIGCHLD, &action, NULL);
    pfs_cancel_signal_set(&interrupts);
    sigprocmask(SIG_UNBLOCK, &interrupts, NULL);
}

/* --- the environment -------------------------------------------------------------------------- */

/* Set a variable to the part of a URL at *at, which ends before one of these characters. */
static bool set_part(const char *variable, const char **at, const char *ends)
{
    const size_t len = strcspn(*at, ends);
    struct pfs_path value = pfs_path("%.*s", (int)len, *at);

    (void)pfs_percent_decode(value.s, false, value.s, sizeof(value.s));
    *at += len + ((*at)[len] != '\0');
    return len > 0 && setenv(variable, value.s, 1) == 0;
}

static bool set_host(const char **at)
{
    if (**at != '[')
        return set_part("PGHOST", at, ":");
    ++*at;
    return set_part("PGHOST", at, "]") && **at == ':' && ++*at;
}

/* Variables that would lead libpq to another server are removed: that may be the one which the
 * command must not touch. */
int cmd_run_set_variables(const char *name, const char *url)
{
    const char *at = strstr(url, "//") + 2, *mode;

    if (!set_part("PGUSER", &at, ":") || !set_part("PGPASSWORD", &at, "@") || !set_host(&at) ||
        !set_part("PGPORT", &at, "/") || !set_part("PGDATABASE", &at, "?"))
        return pfs_fail(PFS_EIO, "the database's URL is incomplete");
    mode = strstr(at, "sslmode=");
    if (mode) {
        mode += strlen("sslmode=");
        (void)set_part("PGSSLMODE", &mode, "&");
    }
    if (unsetenv("PGHOSTADDR") || unsetenv("PGSERVICE") || setenv("DATABASE_URL", url, 1) ||
        setenv("PAGEFS_DB", name, 1))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return 0;
}

/* --- the command ------------------------------------------------------------------------------ */

int cmd_run_command(char **argv, const char *(*prepare)(void *ctx), void *prepare_ctx,
                    void (*tick)(void *ctx), void *ctx)
{
    struct pfs_child child = {.args = (const char *const *)(argv + optind),
                              .keeps_files = true,
                              .prepare = prepare,
                              .ctx = prepare_ctx};
    const int err = pfs_child_start(&child);

    if (err)
        return cmd_fail(argv, err == PFS_ENOENT ? CMD_RUN_NOT_FOUND : CMD_RUN_CANT);
    command = child.pid;
    if (cmd_run_caught)
        (void)kill(child.pid, cmd_run_caught);
    for (cmd_run_cancel = false; !pfs_child_has_ended(child.pid); cmd_run_cancel = false) {
        if (tick)
            tick(ctx);
        if (!cmd_run_cancel)
            (void)poll(NULL, 0, POLL_MS);
    }
    command = 0;
    if (pfs_child_wait(&child))
        return cmd_fail(argv, CMD_RUN_FAILED);
    return WIFSIGNALED(child.status) ? -WTERMSIG(child.status) : WEXITSTATUS(child.status);
}

int cmd_run_exit_code(int code)
{
    if (code == -SIGINT) { /* only so does a shell end the script that has called us */
        (void)signal(SIGINT, SIG_DFL);
        (void)raise(SIGINT);
    }
    return code < 0 ? 128 - code : code;
}

void cmd_print_schema_text(const char *text)
{
    while (*text) {
        const unsigned len = pfs_utf8_len(text) ? pfs_utf8_len(text) : 1;

        printf("%.*s", (int)len, pfs_control_len(text) && !strchr("\n\t", *text) ? "?" : text);
        text += len;
    }
}
