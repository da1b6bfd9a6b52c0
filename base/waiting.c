#include "base/waiting.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/clock.h"

/* Each unanswered question may keep one of a mount's threads, which would soon have none left for
 * `pagefs status`. */
#define UNANSWERED_MAX 3

static _Thread_local struct pfs_waiting *listener;

void pfs_waiting_listen(struct pfs_waiting *w)
{
    listener = w;
}

bool pfs_waiting_has_listener(void)
{
    return listener != NULL;
}

void pfs_waiting_for(uint64_t since_ns, uint64_t until_ns, const char *fmt, ...)
{
    va_list ap;

    if (!listener)
        return;
    pthread_mutex_lock(&listener->mu);
    va_start(ap, fmt);
    vsnprintf(listener->what, sizeof(listener->what), fmt, ap);
    va_end(ap);
    listener->since_ns = since_ns;
    listener->until_ns = until_ns;
    pthread_mutex_unlock(&listener->mu);
}

void pfs_waiting_over(void)
{
    if (!listener)
        return;
    pthread_mutex_lock(&listener->mu);
    listener->what[0] = '\0';
    pthread_mutex_unlock(&listener->mu);
}

void pfs_waiting_set_work(uint64_t since_ns, const char *text)
{
    if (!listener)
        return;
    pthread_mutex_lock(&listener->mu);
    snprintf(listener->work, sizeof(listener->work), "%s", text);
    listener->work_since_ns = since_ns;
    pthread_mutex_unlock(&listener->mu);
}

void pfs_waiting_ask_by(pfs_waiting_ask_fn *ask, void *ctx)
{
    if (!listener)
        return;
    pthread_mutex_lock(&listener->ask_mu);
    listener->ask = ask;
    listener->ask_ctx = ctx;
    listener->unanswered = 0;
    pthread_mutex_unlock(&listener->ask_mu);
}

void pfs_waiting_ask(struct pfs_waiting *w, char *what, size_t size)
{
    pthread_mutex_lock(&w->ask_mu);
    if (w->ask && w->unanswered < UNANSWERED_MAX)
        w->unanswered = w->ask(w->ask_ctx, what, size) ? 0 : w->unanswered + 1;
    pthread_mutex_unlock(&w->ask_mu);
}

bool pfs_waiting_get(struct pfs_waiting *w, uint64_t least_ns, char *what, size_t size,
                     uint64_t *until_ns)
{
    bool waits, works;

    pthread_mutex_lock(&w->mu);
    waits = w->what[0] && pfs_mono_ns() - w->since_ns >= least_ns;
    works = w->work[0] && pfs_mono_ns() - w->work_since_ns >= least_ns;
    if (waits || works)
        snprintf(what, size, "%s", waits ? w->what : w->work);
    *until_ns = waits ? w->until_ns : 0;
    pthread_mutex_unlock(&w->mu);
    return waits || works;
}
