#include "apps/rehearse/commands/rehearsal_command.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "apps/rehearse/commands/rehearsal_json.h"
#include "apps/rehearse/commands/rehearsal_print.h"
#include "apps/rehearse/rehearsal.h"
#include "base/notice.h"

void cmd_rehearsal_drop_options(struct pfs_option *options, const struct cmd_rehearsal *r)
{
    while (options->name && options->span != &r->limits.lock_ns)
        options++;
    *options = (struct pfs_option){0};
}

int cmd_rehearsal_prepare(struct cmd_rehearsal *r, char **argv)
{
    if (pfs_policy_read(&r->limits.policy))
        return cmd_fail(argv, CMD_RUN_FAILED);
    if (pfs_guard_prepare(&r->guard)) {
        pfs_memory_pool_release(&r->limits.policy.pool);
        return cmd_fail(argv, CMD_RUN_FAILED);
    }
    return -1;
}

void cmd_rehearsal_release(struct cmd_rehearsal *r)
{
    pfs_guard_release(&r->guard);
    pfs_memory_pool_release(&r->limits.policy.pool);
}

void cmd_rehearsal_lacks_baseline(struct cmd_rehearsal_copy *copy)
{
    copy->no_baseline = pfs_path("there is no second copy to compare with: %s", pfs_err_message());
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
    /* Rails would hand the migration to a process that runs already, with its old settings. */
    if (setenv("DISABLE_SPRING", "1", 1))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    /* With an inherited mode, or ~/.postgresql/root.crt, a driver would verify our certificate. */
    setenv("PGSSLMODE", "disable", 1);
    return cmd_run_set_variables(copy->name, pfs_rehearsal_url(r).s);
}

/* Standard output is for the report. */
static int run_aside(const struct cmd_rehearsal_copy *copy, struct pfs_guard *guard, char **argv,
                     int *code)
{
    const int out = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);

    if (out < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0)
        return pfs_fail_errno(errno, "standard output");
    *code = cmd_run_command(argv, guard ? pfs_guard_enter : NULL, guard, copy->tick, copy->ctx);
    (void)dup2(out, STDOUT_FILENO);
    close(out);
    return 0;
}

static struct pfs_path machine_of(const struct cmd_rehearsal_copy *copy)
{
    char host[256] = "";
    double load = 0;

    if (copy->machine)
        return pfs_path("%s", copy->machine);
    (void)gethostname(host, sizeof(host) - 1);
    (void)getloadavg(&load, 1);
    return pfs_path("this machine (%s, %ld CPUs, load average %.1f)", host,
                    sysconf(_SC_NPROCESSORS_ONLN), load);
}

/* Returns the exit code. */
static int print_report(const struct cmd_rehearsal *options,
                        const struct pfs_rehearsal_report *report, char **argv)
{
    const int verdict = (int)report->verdict;

    (void)signal(SIGPIPE, SIG_IGN); /* the copy has yet to be deleted */
    if (options->json)
        return cmd_print_json(argv, cmd_rehearsal_json(report), false) ? CMD_RUN_FAILED : verdict;
    cmd_print_rehearsal(stdout, report, options->markdown);
    if (fflush(stdout) == 0)
        return verdict;
    (void)pfs_fail_errno(errno, "writing the report");
    return cmd_fail(argv, CMD_RUN_FAILED);
}

static int judge_and_print(const struct cmd_rehearsal *options,
                           const struct pfs_rehearsal_facts *facts, char **argv)
{
    struct pfs_rehearsal_report report;
    int code;

    if (pfs_rehearsal_judge(facts, &options->limits, &report))
        return cmd_fail(argv, CMD_RUN_FAILED);
    code = print_report(options, &report, argv);
    pfs_rehearsal_report_release(&report);
    /* After a Ctrl-C we end by that signal, too, so that a calling script stops. */
    return facts->signal == SIGINT ? -SIGINT : code;
}

/* A command that has connected chose such an exit status itself. */
static bool could_not_start(int code, const struct pfs_rehearsal_facts *facts)
{
    return code >= CMD_RUN_FAILED && code <= CMD_RUN_NOT_FOUND && facts->connections == 0 &&
           !facts->blocked;
}

static int add_refusals(const struct pfs_guard *guard, struct pfs_rehearsal_facts *facts)
{
    struct pfs_blocked_connection **last = &facts->blocked;
    struct pfs_memory_pool *pool = &facts->pool;

    facts->is_unguarded = guard->is_off;
    for (size_t i = 0; i < guard->n_refusals; i++) {
        const struct pfs_guard_refusal *refusal = &guard->refusals[i];
        struct pfs_blocked_connection *b = pfs_memory_pool_alloc(pool, sizeof(*b));

        if (!b)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        b->program = pfs_memory_pool_utf8(pool, refusal->program.s);
        b->address = pfs_memory_pool_utf8(pool, refusal->address.s);
        b->is_fatal = refusal->is_fatal;
        b->advice = pfs_memory_pool_utf8(pool, refusal->advice.s);
        *last = b;
        last = &b->next;
    }
    return 0;
}

/* Such programs fail with a message that doesn't point to us. */
static void mention_setuid(const struct pfs_rehearsal_facts *facts)
{
    const bool is_unexplained = facts->exit_status && !facts->connections && !facts->blocked;

    if (is_unexplained && !facts->is_unguarded && geteuid() != 0)
        pfs_notice("if the command needs sudo, a snap or another setuid program, rehearse as root, "
                   "or turn off the guard on its connections with --allow-connect all");
}

static void admit(void *rehearsal, unsigned client_port)
{
    pfs_rehearsal_admit(rehearsal, client_port);
}

/* Takes r. Returns a code as cmd_run_command() does. */
static int run_and_report(struct cmd_rehearsal *options, const struct cmd_rehearsal_copy *copy,
                          struct pfs_rehearsal *r, char **argv)
{
    struct pfs_rehearsal_facts facts;
    int code = 0, err = set_environment(copy, r);

    options->guard.on_redirect = admit;
    options->guard.ctx = r;
    if (!err)
        err = pfs_rehearsal_start(r);
    if (!err)
        err = pfs_guard_start(&options->guard, pfs_rehearsal_port(r));
    if (!err)
        err = run_aside(copy, &options->guard, argv, &code);
    pfs_guard_stop(&options->guard);
    if (err)
        code = cmd_fail(argv, CMD_RUN_FAILED);
    facts = pfs_rehearsal_finish(r);
    if (!err && (err = add_refusals(&options->guard, &facts)))
        code = cmd_fail(argv, CMD_RUN_FAILED);
    if (!err && !could_not_start(code, &facts)) {
        facts.machine = pfs_memory_pool_utf8(&facts.pool, machine_of(copy).s);
        facts.exit_status = code < 0 ? 0 : code;
        facts.signal = code < 0 ? -code : 0;
        mention_setuid(&facts);
        code = judge_and_print(options, &facts, argv);
    }
    pfs_rehearsal_facts_release(&facts);
    return code;
}

/* A report that goes to a file or a pipe often ends up where others read it. */
static bool hides_values(const struct cmd_rehearsal *options, const struct cmd_rehearsal_copy *copy)
{
    if (options->hides_values || copy->traits.is_masked)
        return true;
    return !options->shows_values && !isatty(STDOUT_FILENO);
}

int cmd_rehearse_on(struct cmd_rehearsal *options, const struct cmd_rehearsal_copy *copy,
                    char **argv)
{
    struct pfs_production_traffic traffic;
    const struct pfs_rehearsal_config config = {
        .conninfo = copy->conninfo,
        .baseline = *copy->baseline.s ? copy->baseline.s : NULL,
        .no_baseline = copy->no_baseline.s,
        .needs_baseline = pfs_rehearsal_needs_baseline(&options->limits),
        .copy = copy->traits,
        .lock_timeout_ms = options->limits.policy.lock_timeout_ms.n,
        .warm = options->warm,
        .ignore = options->ignore,
        .hides_values = hides_values(options, copy),
        .refuses_foreign_servers = !copy->traits.is_isolated && !options->allows_foreign_servers,
        .traffic = &traffic,
        .go_on = goes_on,
        .ctx = (void *)copy};
    struct pfs_rehearsal *r;
    int code;

    if (config.needs_baseline && !config.baseline) {
        (void)pfs_fail(PFS_EIO, "the rehearsal couldn't tell what the migration changes, since %s",
                       config.no_baseline);
        return cmd_fail(argv, CMD_RUN_FAILED);
    }
    if (pfs_production_traffic_decode(copy->traffic, &traffic))
        return cmd_fail(argv, CMD_RUN_FAILED);
    if (pfs_rehearsal_create(&config, &r))
        code = cmd_run_caught ? -cmd_run_caught : cmd_fail(argv, CMD_RUN_FAILED);
    else
        code = run_and_report(options, copy, r, argv);
    pfs_memory_pool_release(&traffic.pool);
    return code;
}
