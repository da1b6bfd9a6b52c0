#include "apps/rehearse/guard/connection_guard.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/rehearse/guard/connect_filter.h"
#include "apps/rehearse/guard/guard_rules.h"
#include "apps/rehearse/guard/own_listeners.h"
#include "base/beneath.h"
#include "base/notice.h"
#include "base/proc_stat.h"
#include "base/thread.h"
#include "net/address.h"

/* --- before the command runs ------------------------------------------------------------------ */

int pfs_guard_prepare(struct pfs_guard *g)
{
    char host[PFS_HOST_MAX], port[8];
    int err;

    for (const char *const *allowed = g->allowed; *allowed; allowed++) {
        const bool is_socket = **allowed == '/' || **allowed == '@';

        if (strcmp(*allowed, "all") == 0)
            g->is_off = true;
        else if (!is_socket && pfs_address_split(*allowed, host, port))
            return pfs_fail(PFS_EINVAL,
                            "--allow-connect takes HOST:PORT, a socket's path, or \"all\"");
    }
    if (g->is_off && *g->redirected.s)
        pfs_notice("warning: without the guard, %s leads to the original, and not to the copy",
                   g->redirected.s);
    err = g->is_off ? 0 : pfs_connect_filter_check();
    if (err != PFS_EPERM)
        return err;
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    return pfs_fail(PFS_EPERM,
                    "the command wasn't run, since pagefs can't keep it from other servers: %s. "
                    "To run it with the whole network, add --allow-connect all",
                    why.s);
}

/* --- refusals --------------------------------------------------------------------------------- */

static bool is_new_refusal(const struct pfs_guard *g, const struct pfs_guard_refusal *r)
{
    unsigned alike = 0;

    for (size_t i = 0; i < g->n_refusals; i++) {
        if (g->refusals[i].is_fatal != r->is_fatal)
            continue;
        if (++alike == PFS_GUARD_REFUSALS_MAX ||
            strcmp(g->refusals[i].address.s, r->address.s) == 0)
            return false;
    }
    return true;
}

static struct pfs_path advice_for(const char *address, enum pfs_connect_ruling ruling)
{
    if (ruling == PFS_CONNECT_UNREADABLE)
        return pfs_path("Rehearse as root, or turn the guard off with --allow-connect all.");
    return pfs_path("The copy's address is in DATABASE_URL, PGHOST and PGPORT, within the "
                    "command's own environment. To let the command reach the real %s too, add "
                    "--allow-connect %s",
                    address, pfs_shell_word(address).s);
}

static void note_refusal(struct pfs_guard *g, pid_t thread, const struct pfs_destination *to,
                         enum pfs_connect_ruling ruling)
{
    struct pfs_guard_refusal r = {.address = {"an address that pagefs may not read"},
                                  .is_fatal = ruling == PFS_CONNECT_POSTGRES};
    struct pfs_proc_stat stat;

    if (ruling != PFS_CONNECT_UNREADABLE)
        r.address = pfs_destination_text(to);
    if (!is_new_refusal(g, &r))
        return;
    (void)pfs_proc_stat_read(thread, &stat);
    r.program = pfs_path("%s", *stat.name ? stat.name : "The command");
    r.advice = advice_for(r.address.s, ruling);
    g->refusals[g->n_refusals++] = r;
    /* Tell the user now, and not only in the report, since a tool may keep trying for long. */
    pfs_notice("pagefs has stopped a connection to %s. %s", r.address.s, r.advice.s);
}

/* --- the thread ------------------------------------------------------------------------------- */

static bool is_allowed(const struct pfs_guard *g, const struct pfs_destination *to)
{
    bool found = pfs_destination_matches(to, pfs_path("127.0.0.1:%u", g->copy_port).s);

    for (const char *const *allowed = g->allowed; !found && *allowed; allowed++)
        found = pfs_destination_matches(to, *allowed);
    return found;
}

static bool is_missing(const struct pfs_destination *to)
{
    return *to->path == '/' && access(to->path, F_OK) != 0 && errno == ENOENT;
}

/* Connect the caller to the copy instead. False: its socket can't be had. */
static bool redirect(const struct pfs_guard *g, int listener, const struct pfs_connect_call *call)
{
    const int socket = pfs_connect_filter_borrow(listener, call);
    unsigned client_port;

    if (socket < 0)
        return false;
    const int errnum = pfs_connect_filter_divert(socket, g->copy_port, &client_port);

    close(socket);
    if (client_port)
        g->on_redirect(g->ctx, client_port);
    (void)pfs_connect_filter_finish(listener, call, errnum);
    return true;
}

static void handle_call(struct pfs_guard *g, int listener, const struct pfs_connect_call *call)
{
    const struct pfs_destination to = pfs_destination_of(&call->address, call->thread);
    struct pfs_connect_facts facts = {.is_unreadable = !call->is_readable,
                                      .is_udp = call->is_datagram,
                                      .is_allowed = is_allowed(g, &to),
                                      .is_missing = is_missing(&to),
                                      .port = to.port,
                                      .path = *to.path ? to.path : NULL};

    /* Searching /proc takes time, so only do that for a call that would be refused. */
    if (call->is_readable && pfs_guard_rule(&facts) != PFS_CONNECT_PASSES) {
        if (pfs_destination_matches(&to, g->redirected.s) && redirect(g, listener, call))
            return;
        facts.is_own = pfs_command_listens_at(g->command, &to);
    }
    const enum pfs_connect_ruling ruling = pfs_guard_rule(&facts);

    if (ruling == PFS_CONNECT_MISSING) {
        (void)pfs_connect_filter_finish(listener, call, ENOENT);
        return;
    }
    if (ruling != PFS_CONNECT_PASSES)
        note_refusal(g, call->thread, &to, ruling);
    (void)pfs_connect_filter_answer(listener, call, ruling == PFS_CONNECT_PASSES);
}

static void *guard_main(void *guard)
{
    struct pfs_guard *g = guard;
    const int listener = pfs_connect_filter_accept(g->channel[0], &g->command);
    struct pfs_connect_call call;

    while (listener >= 0 && pfs_connect_filter_next(listener, g->channel[0], &call))
        handle_call(g, listener, &call);
    pfs_close_quietly(listener);
    return NULL;
}

static void close_channel(struct pfs_guard *g)
{
    close(g->channel[0]);
    close(g->channel[1]);
}

int pfs_guard_start(struct pfs_guard *g, unsigned copy_port)
{
    sigset_t all, before;
    int err;

    if (g->is_off)
        return 0;
    g->copy_port = copy_port;
    g->refusals = calloc((size_t)2 * PFS_GUARD_REFUSALS_MAX, sizeof(*g->refusals));
    if (!g->refusals)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, g->channel) != 0)
        return pfs_fail_errno(errno, "creating a socket");
    sigfillset(&all); /* signals are for the caller's thread */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    err = pfs_thread_start(&g->thread, "guard", guard_main, g);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (err)
        close_channel(g);
    g->is_running = !err;
    return err;
}

const char *pfs_guard_enter(void *guard)
{
    const struct pfs_guard *g = guard;

    if (g->is_off || pfs_connect_filter_install(g->channel[1]))
        return NULL;
    return "filtering its connections";
}

void pfs_guard_stop(struct pfs_guard *g)
{
    if (!g->is_running)
        return;
    shutdown(g->channel[1], SHUT_WR);
    pthread_join(g->thread, NULL);
    close_channel(g);
    g->is_running = false;
}

void pfs_guard_release(struct pfs_guard *g)
{
    free(g->refusals);
}
