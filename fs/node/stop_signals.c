#include "fs/node/stop_signals.h"

#include <string.h>

#include "base/log.h"
#include "base/thread.h"

#define QUIT SIGUSR2 /* tells the thread to end */

static void fill(sigset_t *set)
{
    sigemptyset(set);
    sigaddset(set, SIGTERM);
    sigaddset(set, SIGINT);
    sigaddset(set, SIGHUP);
    sigaddset(set, QUIT);
}

static void do_nothing(int sig)
{
    (void)sig;
}

void pfs_stop_signals_block(void)
{
    sigset_t set;

    fill(&set);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    sigaction(PFS_WAKE_SIGNAL, &(struct sigaction){.sa_handler = do_nothing}, NULL);
}

static void *receive(void *arg)
{
    struct pfs_stop_signals *s = arg;
    sigset_t set;

    fill(&set);
    while (!s->over) {
        const int sig = sigwaitinfo(&set, NULL);

        if (sig <= 0 || sig == QUIT)
            continue;
        pfs_log_info("mount", "%s: %s", strsignal(sig), s->doing);
        s->stop(s->ctx);
    }
    return NULL;
}

static void stop_node(void *node)
{
    pfs_node_stop(node);
}

int pfs_stop_signals_start(struct pfs_stop_signals *s, struct pfs_node *node)
{
    *s = (struct pfs_stop_signals){
        .stop = stop_node, .ctx = node, .doing = node->opt->mountpoint ? "unmounting" : "ending"};
    return pfs_thread_start(&s->thread, "signals", receive, s);
}

int pfs_stop_signals_call(struct pfs_stop_signals *s, void (*stop)(void *ctx), void *ctx)
{
    *s = (struct pfs_stop_signals){.stop = stop, .ctx = ctx, .doing = "ending"};
    return pfs_thread_start(&s->thread, "signals", receive, s);
}

void pfs_stop_signals_end(struct pfs_stop_signals *s)
{
    s->over = true;
    pthread_kill(s->thread, QUIT);
    pthread_join(s->thread, NULL);
}
