#include "apps/rehearse/guard/connect_attempt.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/proc_stat.h"

#define SETTINGS_SHOWN 4

/* --- the facts of an attempt ------------------------------------------------------------------ */

static bool is_allowed(const struct pfs_guard *g, const struct pfs_destination *to)
{
    bool found = pfs_destination_compare(to, g->copy.s) == PFS_DESTINATION_MATCHES;

    for (const char *const *allowed = g->allowed; !found && *allowed; allowed++)
        found = pfs_destination_compare(to, *allowed) == PFS_DESTINATION_MATCHES;
    return found;
}

static void find_known(const struct pfs_guard *g, struct pfs_connect_attempt *a)
{
    unsigned shown = 0;

    for (size_t i = 0; i < g->known.n; i++) {
        const struct pfs_named_server *server = &g->known.all[i];
        const enum pfs_destination_match match =
            pfs_destination_compare(&a->to, pfs_server_name_text(&server->name).s);

        if (match != PFS_DESTINATION_DIFFERS && !a->is_exact)
            a->origin = server->origin;
        if (match != PFS_DESTINATION_MATCHES)
            continue;
        a->is_exact = true;
        if (server->is_setting && shown++ < SETTINGS_SHOWN)
            a->settings = pfs_path("%s%s%s", a->settings.s, shown > 1 ? ", " : "", server->origin);
    }
    a->facts.is_known = a->origin != NULL;
}

/* Package managers fetch from git by ssh, which is ordinary use of the network. */
static bool fetches_from_git(pid_t thread)
{
    static const char service[] = "git-upload-pack";
    const int fd = open(pfs_path("/proc/%d/cmdline", (int)thread).s, O_RDONLY | O_CLOEXEC);
    char args[4096];
    const ssize_t len = fd < 0 ? 0 : read(fd, args, sizeof(args));

    pfs_close_quietly(fd);
    return len > 0 && memmem(args, (size_t)len, service, strlen(service));
}

static void find_program(pid_t thread, struct pfs_connect_attempt *a)
{
    struct pfs_proc_stat stat;

    (void)pfs_proc_stat_read(thread, &stat);
    a->program = pfs_path("%s", *stat.name ? stat.name : "The command");
    a->facts.is_remote_shell =
        pfs_word_is_among(stat.name, "ssh kubectl") && !fetches_from_git(thread);
}

void pfs_attempt_examine(const struct pfs_guard *g, const struct pfs_connect_call *call,
                         struct pfs_connect_attempt *a)
{
    a->to = pfs_destination_of(&call->address);
    a->facts = (struct pfs_connect_facts){.is_strict = g->is_strict,
                                          .is_unreadable = !call->is_readable,
                                          .is_datagram = call->is_datagram,
                                          .is_allowed = is_allowed(g, &a->to),
                                          .port = a->to.port,
                                          .path = *a->to.path ? a->to.path : NULL};
    if (a->facts.is_allowed || a->facts.is_datagram) /* the rest takes time */
        return;
    find_program(call->thread, a);
    find_known(g, a);
    if (a->to.port && pfs_destination_is_local(&a->to))
        a->facts.owner = pfs_port_owner_find(a->to.port, g->command);
}

/* --- refusals --------------------------------------------------------------------------------- */

static struct pfs_path reason_for(const struct pfs_connect_attempt *a,
                                  enum pfs_connect_ruling ruling)
{
    static const char *const reasons[] = {
        [PFS_CONNECT_LOCAL_SERVER] = "a Postgres server on this machine",
        [PFS_CONNECT_PAGEFS] = "where pagefs serves other databases",
        [PFS_CONNECT_USUAL_PORT] = "a usual port of Postgres or a pooler",
        [PFS_CONNECT_PROTOCOL] = "with Postgres' protocol",
        [PFS_CONNECT_HANDOFF] = "which runs commands that pagefs can't guard",
        [PFS_CONNECT_NETWORK] = "which --strict doesn't allow",
        [PFS_CONNECT_UNREADABLE] = "which the kernel doesn't let pagefs read"};

    if (ruling == PFS_CONNECT_KNOWN_SERVER)
        return pfs_path("the %s of %s", a->is_exact ? "server" : "port", a->origin);
    return pfs_path("%s", reasons[ruling]);
}

static struct pfs_path advice_for(const struct pfs_connect_attempt *a,
                                  enum pfs_connect_ruling ruling)
{
    const struct pfs_path option =
        pfs_path("--allow-connect %s", pfs_shell_word(pfs_destination_text(&a->to).s).s);

    if (ruling == PFS_CONNECT_UNREADABLE)
        return pfs_path("Rehearse as root, or turn the guard off with --allow-connect all.");
    if (ruling == PFS_CONNECT_NETWORK)
        return pfs_path("If the command needs that address, add %s.", option.s);
    if (ruling == PFS_CONNECT_HANDOFF)
        return pfs_path("Run the migration tool directly. Or make sure that it uses the "
                        "rehearsal's DATABASE_URL there, and add %s.",
                        option.s);
    return pfs_path("Have the tool use DATABASE_URL, or PGHOST and PGPORT, from its environment, "
                    "instead of the address that is set in %s. If it is meant to change that "
                    "server, as with a shadow database, add %s.",
                    *a->settings.s ? a->settings.s : "its configuration or defaults", option.s);
}

struct pfs_guard_refusal pfs_attempt_refusal(const struct pfs_connect_attempt *a,
                                             enum pfs_connect_ruling ruling)
{
    return (struct pfs_guard_refusal){
        .program = a->program,
        .address = a->facts.is_unreadable ? pfs_path("an address") : pfs_destination_text(&a->to),
        .reason = reason_for(a, ruling),
        .advice = advice_for(a, ruling),
        .is_fatal = pfs_guard_is_fatal(ruling)};
}
