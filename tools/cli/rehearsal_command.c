#include "tools/cli/rehearsal_command.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "pg/rehearse/rehearsal.h"
#include "tools/cli/rehearsal_print.h"

void cmd_rehearsal_drop_options(struct pfs_option *options, const struct cmd_rehearsal *r)
{
    while (options->name && options->span != &r->limits.lock_ns)
        options++;
    *options = (struct pfs_option){0};
}

json_t *cmd_traffic_unknown(const char *why)
{
    return json_pack("{s:o}", "unknown", pfs_json_text(why));
}

static bool goes_on(void *ctx)
{
    const struct cmd_rehearsal_copy *copy = ctx;

    if (copy->tick)
        copy->tick(copy->ctx);
    return !cmd_run_caught;
}

/* The command reaches us on loopback, without TLS and with a plain password. */
static int set_environment(const struct cmd_rehearsal_copy *copy, const struct pfs_rehearsal *r)
{
    static const char *const demands[] = {"PGREQUIRESSL",
                                          "PGREQUIREAUTH",
                                          "PGCHANNELBINDING",
                                          "PGSSLNEGOTIATION",
                                          "PGSSLROOTCERT",
                                          "PGGSSENCMODE",
                                          NULL};

    for (const char *const *name = demands; *name; name++)
        unsetenv(*name);
    return cmd_run_set_variables(copy->name, pfs_rehearsal_url(r).s);
}

/* Standard output is for the report. */
static int run_aside(const struct cmd_rehearsal_copy *copy, char **argv, int *code)
{
    const int out = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);

    if (out < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0)
        return pfs_fail_errno(errno, "standard output");
    *code = cmd_run_command(argv, copy->tick, copy->ctx);
    (void)dup2(out, STDOUT_FILENO);
    close(out);
    return 0;
}

static struct pfs_path machine_of(const struct cmd_rehearsal_copy *copy)
{
    char host[256] = "";

    if (copy->machine)
        return pfs_path("%s", copy->machine);
    (void)gethostname(host, sizeof(host) - 1);
    return pfs_path("this machine (%s, %ld CPUs)", host, sysconf(_SC_NPROCESSORS_ONLN));
}

/* Takes the facts. code: as from cmd_run_command(). */
static int report(const struct cmd_rehearsal *options, json_t *facts, int code, char **argv)
{
    int verdict;

    json_object_set_new(facts, "exit_status", code < 0 ? json_null() : json_integer(code));
    json_object_set_new(facts, "signal", code < 0 ? json_integer(-code) : json_null());
    verdict = (int)pfs_rehearsal_judge(facts, &options->limits);
    (void)signal(SIGPIPE, SIG_IGN); /* the copy has yet to be deleted */
    if (options->json)
        return cmd_print_json(argv, facts, false) ? CMD_RUN_FAILED : verdict;
    cmd_print_rehearsal(stdout, facts, options->markdown);
    json_decref(facts);
    if (fflush(stdout) == 0)
        return verdict;
    (void)pfs_fail_errno(errno, "writing the report");
    return cmd_fail(argv, CMD_RUN_FAILED);
}

int cmd_rehearse_on(const struct cmd_rehearsal *options, const struct cmd_rehearsal_copy *copy,
                    char **argv)
{
    const struct pfs_rehearsal_config config = {
        .conninfo = copy->conninfo,
        .warm = options->warm,
        .ignore = options->ignore,
        .hides_values = options->hides_values,
        .refuses_foreign_servers = !copy->is_isolated && !options->allows_foreign_servers,
        .traffic = copy->traffic,
        .go_on = goes_on,
        .ctx = (void *)copy};
    struct pfs_rehearsal *r;
    json_t *facts;
    int err, code = 0;

    if (pfs_rehearsal_create(&config, &r))
        return cmd_run_caught ? -cmd_run_caught : cmd_fail(argv, CMD_RUN_FAILED);
    if ((err = set_environment(copy, r)) || (err = pfs_rehearsal_start(r)) ||
        (err = run_aside(copy, argv, &code)))
        code = cmd_fail(argv, CMD_RUN_FAILED);
    facts = pfs_rehearsal_finish(r);
    if (err || (code >= CMD_RUN_FAILED && code <= CMD_RUN_NOT_FOUND &&
                !pfs_json_uint(facts, "connections"))) {
        json_decref(facts);
        return code;
    }
    pfs_json_set_text(facts, "machine", machine_of(copy).s);
    const int verdict = report(options, facts, code, argv);

    return code == -SIGINT ? code : verdict;
}
