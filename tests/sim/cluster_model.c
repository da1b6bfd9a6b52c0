#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/volume/space/space_ledger.h"
#include "tests/sim/cluster_world.h"

#define REDIAL_NS (8 * SEC) /* after a fault, connections are back within this time */

const char *const model_names[MODEL_NAMES] = {"main", "a", "b"};

void model_broken(const char *fmt, ...)
{
    const char *except = getenv("EXCEPT");
    char text[900], rule[16];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    snprintf(rule, sizeof(rule), "%.*s", (int)strcspn(text, ":"), text);
    if (!except || !strstr(except, rule))
        os_fail("%s", text);
    os_say("IGNORED %s", text);
}

/* --- states ----------------------------------------------------------------------------------- */

uint32_t model_new_entry(uint32_t parent)
{
    struct model *m = &world->model;
    const uint32_t entry = ++m->n_entries;

    if (entry == MODEL_ENTRIES)
        os_fail("limit: there are more than %d entries", MODEL_ENTRIES);
    m->entries[entry].parent = parent;
    m->entries[entry].depth = m->entries[parent].depth + 1;
    return entry;
}

bool model_contains(uint32_t state, uint32_t part)
{
    while (state > part)
        state = world->model.entries[state].parent;
    return state == part;
}

void model_durable(uint32_t branch, uint32_t state, const char *how)
{
    uint32_t *acked = &world->model.known.acked[branch];

    if (model_contains(state, *acked))
        *acked = state;
    else if (!model_contains(*acked, state))
        model_broken(
            "lost: branch %u has entry %u (%s), but also %u, and neither follows the other", branch,
            state, how, *acked);
}

void model_now(uint32_t state, uint32_t at_least, const char *what)
{
    if (!model_contains(state, at_least))
        model_broken("now: %s ends with entry %u, and lacks %u, which was acknowledged before",
                     what, state, at_least);
}

void model_named(const struct known *before, unsigned name, uint32_t branch, const char *what)
{
    if (branch >= MODEL_BRANCHES)
        os_fail("limit: there are more than %d branches", MODEL_BRANCHES);
    if (name != 0 && world->model.promoted >> branch & 1)
        return;
    if (before && before->lost[name] >> branch & 1)
        model_broken("name: %s of %s has reached branch %u, which had lost the name before", what,
                     model_names[name], branch);
    world->model.known.had[name] |= UINT64_C(1) << branch;
}

/* --- writers ---------------------------------------------------------------------------------- */

static bool was_troubled(unsigned machine, uint64_t since_ns)
{
    const uint64_t until_ns = os->machines[machine].troubled_ns;

    return until_ns > since_ns - REDIAL_NS;
}

static bool had_majority(unsigned members, uint64_t since_ns)
{
    int troubled = 0;

    for (unsigned id = FIRST_KEEPER; id < FIRST_SERVER; id++)
        troubled += members >> id & 1 && was_troubled(id, since_ns);
    return 2 * troubled < __builtin_popcount(members) || !members;
}

bool model_connected(unsigned machine, uint64_t since_ns)
{
    const unsigned next =
        ((world->members & ~(1u << world->change.leaves)) | 1u << world->change.joins) & ~1u;

    return !was_troubled(machine, since_ns) && had_majority(world->members, since_ns) &&
           had_majority(world->former_members, since_ns) && had_majority(next, since_ns);
}

static bool may_be_taken_over(uint64_t since_ns)
{
    for (unsigned i = FIRST_CLIENT; i < OS_MACHINES; i++)
        if (os->machines[i].pid && world->hosts[i].takeover)
            return true;
    return world->model.takeover_ns > since_ns;
}

/* A process that stalls can't report anything, so that time doesn't count. */
uint64_t model_silence_ns(unsigned machine)
{
    uint64_t since_ns = world->hosts[machine].busy_ns;

    if (!since_ns)
        return 0;
    since_ns = pfs_max64(since_ns, os->machines[machine].stalled_ns);
    for (unsigned i = 0; i < os->n_threads; i++)
        if (os->threads[i].used && os->threads[i].machine == machine)
            since_ns = pfs_max64(since_ns, os->threads[i].stalled_ns);
    return os->now_ns > since_ns ? os->now_ns - since_ns : 0;
}

void model_fenced(uint32_t branch, uint64_t since_ns)
{
    world->counts[FENCED]++;
    if (model_connected(os_self->machine, since_ns) && !may_be_taken_over(since_ns))
        model_broken("fenced: the writer of branch %u was connected, and has lost it: %s", branch,
                     pfs_err_message());
}

/* A grant that the owner has forgotten fills its disk only if much else comes together, so this
 * rule looks at its books. An overtaken request may name what its writer has given back. */
WRAP(void, pfs_space_ledger_offer, const struct pfs_space_ledger *l, const struct pfs_promise *p,
     const struct pfs_space_request *request, uint64_t available_bytes, struct pfs_space *out)
{
    if (request->since >= p->since && request->number > p->number &&
        request->holds > pfs_max64(request->head, pfs_max64(p->until, p->applied)))
        model_broken("room: the writer of branch %u holds %" PRIu64 " bytes that aren't counted",
                     p->branch, request->holds - pfs_max64(request->head, p->until));
    REAL(pfs_space_ledger_offer)(l, p, request, available_bytes, out);
}

/* --- elections -------------------------------------------------------------------------------- */

static void check_new_owner(void)
{
    const unsigned other = 2 * FIRST_SERVER + 1 - os_self->machine;
    const uint64_t since_ns = world->hosts[other].owner_since;

    world->counts[OWNERS]++;
    if (since_ns && !world->hosts[other].stop && model_connected(other, since_ns))
        model_broken("election: the owner %s was connected, and is replaced",
                     os->machines[other].name);
    world->hosts[other].owner_since = 0;
    this_host()->owner_since = os->now_ns;
}

static void check_election(unsigned branch)
{
    if (os_self->machine < FIRST_CLIENT) {
        if (branch == 0)
            check_new_owner();
        return;
    }
    world->counts[ELECTIONS]++;
    if (branch >= MODEL_BRANCHES || !(this_host()->asked >> branch & 1))
        model_broken("election: a mount is elected for branch %u, which nobody writes there",
                     branch);
}

/* The log of each process is a part of the trace. */
WRAP(void, pfs_log, enum pfs_log_level level, const char *mod, const char *fmt, ...)
{
    char text[1200];
    unsigned branch, term;
    va_list ap;

    if (level == PFS_LOG_DEBUG)
        return;
    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    os_say("  %s: %s", mod, text);
    if (sscanf(text, "branch %u: elected in term %u", &branch, &term) == 2)
        check_election(branch);
}
