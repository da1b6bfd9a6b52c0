#include "apps/rehearse/guard/connection_guard.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/rehearse/guard/connect_attempt.h"
#include "apps/rehearse/guard/inspection.h"
#include "apps/rehearse/guard/server_arguments.h"
#include "base/beneath.h"
#include "base/notice.h"
#include "base/thread.h"

/* A connection that is inspected, on a thread of its own. */
struct pfs_guard_relay {
    struct pfs_guard_relay *next;
    struct pfs_guard *guard;
    struct pfs_connect_attempt attempt;
    struct pfs_inspection inspection;
    pthread_t thread;
    atomic_bool is_done;
};

/* --- before the command runs ------------------------------------------------------------------ */

static int check_allowed(struct pfs_guard *g, const char *address)
{
    const struct pfs_server_names names = pfs_server_names_from_address(address);
    struct pfs_server_name name;
    const bool is_tcp = pfs_server_names_at(&names, 0, &name) && *name.host && name.port;

    if (strcmp(address, "all") == 0)
        g->unguarded = pfs_path("--allow-connect all was given");
    else if (*address != '/' && *address != '@' && (!is_tcp || strchr(address, ',')))
        return pfs_fail(PFS_EINVAL, "--allow-connect takes HOST:PORT, a socket's path, or \"all\"");
    return 0;
}

static int refuse_argument(void *ctx, const struct pfs_server_name *name, bool is_url)
{
    const struct pfs_guard *g = ctx;
    const struct pfs_path address = pfs_server_name_text(name);

    for (const char *const *allowed = g->allowed; *allowed; allowed++)
        if (pfs_destination_is_same(*allowed, address.s))
            return 0;
    if (*g->redirected.s && pfs_destination_is_same(g->redirected.s, address.s))
        return 0;
    return pfs_fail(PFS_EPERM,
                    "the command wasn't run: it names the server at %s, which isn't the copy. %s. "
                    "If it is meant to use that server as well, add --allow-connect %s",
                    address.s,
                    is_url ? "The copy's URL will be in DATABASE_URL: keep your shell from "
                             "expanding that too early, as in sh -c 'psql \"$DATABASE_URL\" ...'"
                           : "Leave out the host and the port: PGHOST and PGPORT will lead to the "
                             "copy",
                    pfs_shell_word(address.s).s);
}

static int check_kernel(struct pfs_guard *g)
{
    const int err = pfs_connect_filter_check();

    if (err != PFS_EPERM)
        return err;
    g->unguarded = pfs_path("%s", pfs_err_message());
    if (g->is_strict)
        return pfs_fail(PFS_EPERM,
                        "--strict can't keep the command from other servers: %s. To run it "
                        "anyway, add --allow-connect all",
                        g->unguarded.s);
    pfs_notice("warning: nothing will keep the command from other servers: %s", g->unguarded.s);
    return 0;
}

int pfs_guard_prepare(struct pfs_guard *g, const char *const *args)
{
    int err = 0;

    for (const char *const *allowed = g->allowed; !err && *allowed; allowed++)
        err = check_allowed(g, *allowed);
    const bool checks_arguments = !*g->unguarded.s;

    if (!err && checks_arguments)
        err = pfs_server_arguments_each(args, refuse_argument, g);
    if (!err && checks_arguments)
        err = check_kernel(g);
    if (!err && *g->unguarded.s && *g->redirected.s) {
        pfs_notice("warning: without the guard, %s leads to the original, and not to the copy",
                   g->redirected.s);
        *g->redirected.s = '\0';
        err = checks_arguments ? pfs_server_arguments_each(args, refuse_argument, g) : 0;
    }
    if (!err && checks_arguments)
        pfs_known_servers_collect(&g->known);
    return err;
}

void pfs_guard_add_server(struct pfs_guard *g, const char *address, const char *origin)
{
    struct pfs_server_names names;

    if (!pfs_server_names_from_url(address, &names) &&
        !pfs_server_names_from_conninfo(address, true, &names)) {
        const char *colon = strrchr(address, ':'); /* an IPv6 address has no brackets here */

        if (!colon)
            return;
        names = pfs_server_names_of(pfs_path("%.*s", (int)(colon - address), address).s, colon + 1);
    }
    pfs_known_servers_add(&g->known, &names, origin, false);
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

static void note_refusal(struct pfs_guard *g, const struct pfs_connect_attempt *a,
                         enum pfs_connect_ruling ruling)
{
    const struct pfs_guard_refusal r = pfs_attempt_refusal(a, ruling);

    pthread_mutex_lock(&g->mu);
    const bool is_new = is_new_refusal(g, &r);

    if (is_new)
        g->refusals[g->n_refusals++] = r;
    pthread_mutex_unlock(&g->mu);
    /* Tell the user now, and not only in the report, since a tool may keep trying for long. */
    if (is_new)
        pfs_notice("pagefs has stopped a connection to %s, %s.%s%s", r.address.s, r.reason.s,
                   r.is_fatal ? "" : " ", r.is_fatal ? "" : r.advice.s);
}

/* --- inspections ------------------------------------------------------------------------------ */

static void on_postgres(void *relay)
{
    const struct pfs_guard_relay *r = relay;

    note_refusal(r->guard, &r->attempt,
                 r->inspection.is_suspect ? pfs_guard_rule(&r->attempt.facts)
                                          : PFS_CONNECT_PROTOCOL);
}

static void *relay_main(void *relay)
{
    struct pfs_guard_relay *r = relay;

    pfs_inspection_run(&r->inspection);
    atomic_store(&r->is_done, true);
    return NULL;
}

/* Free the relays that have ended, or wait for all of them. */
static void collect_relays(struct pfs_guard *g, bool waits)
{
    for (struct pfs_guard_relay **link = &g->relays, *r; (r = *link);) {
        if (!waits && !atomic_load(&r->is_done)) {
            link = &r->next;
            continue;
        }
        pthread_join(r->thread, NULL);
        *link = r->next;
        free(r);
    }
}

/* Takes the socket. The relay's thread answers the call. */
static void start_relay(struct pfs_guard *g, int listener, const struct pfs_connect_call *call,
                        const struct pfs_connect_attempt *a, int socket)
{
    struct pfs_guard_relay *r = calloc(1, sizeof(*r));

    collect_relays(g, false);
    if (r) {
        r->next = g->relays;
        r->guard = g;
        r->attempt = *a;
        r->inspection =
            (struct pfs_inspection){.notifications = listener,
                                    .stop = g->channel[0],
                                    .call = *call,
                                    .socket = socket,
                                    .is_suspect = pfs_guard_rule(&a->facts) != PFS_CONNECT_PASSES,
                                    .on_postgres = on_postgres,
                                    .ctx = r};
    }
    if (r && pfs_thread_start(&r->thread, "guard-relay", relay_main, r) == 0) {
        g->relays = r;
        return;
    }
    close(socket);
    free(r);
    (void)pfs_connect_filter_finish(listener, call, ENOMEM);
}

/* --- the thread ------------------------------------------------------------------------------- */

static bool is_redirected(const struct pfs_guard *g, const struct pfs_connect_attempt *a)
{
    return *g->redirected.s && !a->facts.is_unreadable && !a->facts.is_allowed &&
           !a->facts.is_datagram &&
           pfs_destination_compare(&a->to, g->redirected.s) == PFS_DESTINATION_MATCHES;
}

/* Takes the socket. */
static void redirect(const struct pfs_guard *g, int listener, const struct pfs_connect_call *call,
                     int socket)
{
    unsigned client_port;
    const int errnum = pfs_connect_filter_divert(socket, g->copy_port, &client_port);

    close(socket);
    if (client_port)
        g->on_redirect(g->ctx, client_port);
    (void)pfs_connect_filter_finish(listener, call, errnum);
}

static void decide_by_address(struct pfs_guard *g, int listener,
                              const struct pfs_connect_call *call,
                              const struct pfs_connect_attempt *a)
{
    const enum pfs_connect_ruling ruling = pfs_guard_rule(&a->facts);

    if (ruling != PFS_CONNECT_PASSES) {
        note_refusal(g, a, ruling);
    } else if (pfs_guard_inspects(&a->facts) && !g->has_uninspected) {
        g->has_uninspected = true;
        pfs_notice("warning: pagefs can't check whether the command speaks to a Postgres server at "
                   "%s; --strict refuses such connections",
                   pfs_destination_text(&a->to).s);
    }
    (void)pfs_connect_filter_answer(listener, call, ruling == PFS_CONNECT_PASSES);
}

static void handle_call(struct pfs_guard *g, int listener, const struct pfs_connect_call *call)
{
    struct pfs_connect_attempt a = {0};

    pfs_attempt_examine(g, call, &a);
    const bool redirects = is_redirected(g, &a);
    const int socket =
        redirects || pfs_guard_inspects(&a.facts) ? pfs_connect_filter_borrow(listener, call) : -1;

    if (socket < 0) {
        decide_by_address(g, listener, call, &a);
    } else if (redirects) {
        redirect(g, listener, call, socket);
    } else if (pfs_connect_filter_is_unconnected(socket)) {
        start_relay(g, listener, call, &a, socket);
    } else { /* the call can't begin a TCP connection */
        close(socket);
        (void)pfs_connect_filter_answer(listener, call, true);
    }
}

static void *guard_main(void *guard)
{
    struct pfs_guard *g = guard;
    const int listener = pfs_connect_filter_accept(g->channel[0], &g->command);
    struct pfs_connect_call call;

    while (listener >= 0 && pfs_connect_filter_next(listener, g->channel[0], &call))
        handle_call(g, listener, &call);
    collect_relays(g, true);
    pfs_close_quietly(listener);
    return NULL;
}

static void release_channel_and_lock(struct pfs_guard *g)
{
    close(g->channel[0]);
    close(g->channel[1]);
    pthread_mutex_destroy(&g->mu);
}

int pfs_guard_start(struct pfs_guard *g, const char *url)
{
    struct pfs_server_names names;
    struct pfs_server_name copy;
    sigset_t all, before;
    int err;

    if (*g->unguarded.s)
        return 0;
    if (!pfs_server_names_from_url(url, &names) || !pfs_server_names_at(&names, 0, &copy))
        return pfs_fail(PFS_EINVAL, "the copy's URL has no address");
    g->copy = pfs_server_name_text(&copy);
    g->copy_port = copy.port;
    g->refusals = calloc((size_t)2 * PFS_GUARD_REFUSALS_MAX, sizeof(*g->refusals));
    if (!g->refusals || g->known.has_failed)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, g->channel) != 0)
        return pfs_fail_errno(errno, "creating a socket");
    pthread_mutex_init(&g->mu, NULL);
    sigfillset(&all); /* signals are for the caller's thread */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    err = pfs_thread_start(&g->thread, "guard", guard_main, g);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (err)
        release_channel_and_lock(g);
    g->is_running = !err;
    return err;
}

const char *pfs_guard_enter(void *guard)
{
    const struct pfs_guard *g = guard;

    if (*g->unguarded.s || pfs_connect_filter_install(g->channel[1]))
        return NULL;
    return "filtering its connections";
}

void pfs_guard_stop(struct pfs_guard *g)
{
    if (!g->is_running)
        return;
    shutdown(g->channel[1], SHUT_WR);
    pthread_join(g->thread, NULL);
    release_channel_and_lock(g);
    g->is_running = false;
}

void pfs_guard_release(struct pfs_guard *g)
{
    free(g->known.all);
    free(g->refusals);
}
