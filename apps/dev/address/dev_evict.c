#include "apps/dev/address/dev_evict.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "apps/dev/address/dev_address.h"
#include "base/clock.h"

#define WAIT_S 5

static atomic_bool may_be_asked;

static struct pfs_path request_path(const struct dev_project *p, const char *worktree)
{
    return pfs_path("%s/%s.vacate", p->dir.s, dev_address_lock(worktree).s);
}

static pid_t read_request(const char *path)
{
    char text[16] = "";

    (void)!readlink(path, text, sizeof(text) - 1);
    return atoi(text);
}

static void ask_address(const struct dev_project *p, const char *worktree, pid_t server)
{
    const uint64_t deadline_ns = pfs_mono_ns() + WAIT_S * PFS_NS_PER_S;
    const pid_t address = dev_lock_holder(p->dir.s, dev_address_lock(worktree).s);
    const struct pfs_path path = request_path(p, worktree);

    (void)unlink(path.s); /* a killed command may have left it */
    if (address <= 0 || symlink(pfs_path("%d", (int)server).s, path.s) != 0)
        return;
    /* The signal is repeated, since it only wakes a process that is already waiting. */
    while (read_request(path.s) && pfs_mono_ns() < deadline_ns && kill(address, SIGURG) == 0)
        pfs_pg_pause();
    (void)unlink(path.s);
}

void dev_evict(const struct dev_project *p, pid_t server)
{
    for (size_t i = 0; server && i < p->state.n_addresses; i++)
        ask_address(p, p->state.addresses[i].worktree, server);
}

static void on_signal(int number)
{
    (void)number;
    may_be_asked = true;
}

void dev_evict_listen(void)
{
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};

    (void)sigaction(SIGURG, &action, NULL);
}

pid_t dev_evict_asked(const struct dev_project *p)
{
    if (!atomic_exchange(&may_be_asked, false))
        return 0;
    return read_request(request_path(p, p->worktree).s);
}

void dev_evict_done(const struct dev_project *p)
{
    (void)unlink(request_path(p, p->worktree).s);
}
