#include "base/progress.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/human_text.h"

#define SHOW_NS (PFS_NS_PER_S / 5)
#define LONG_NS (2 * PFS_NS_PER_S)

void pfs_progress_start(struct pfs_progress *p, bool wanted)
{
    *p = (struct pfs_progress){.on = wanted && isatty(STDERR_FILENO), .began_ns = pfs_mono_ns()};
}

void pfs_progress_show(struct pfs_progress *p, const char *fmt, ...)
{
    va_list ap;

    if (!p->on || pfs_mono_ns() < p->next_ns)
        return;
    p->next_ns = pfs_mono_ns() + SHOW_NS;
    p->shown = true;
    fputc('\r', stderr);
    va_start(ap, fmt);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    fputs("\033[K", stderr);
}

/* At the speed so far. */
static struct pfs_text time_left(struct pfs_progress *p, uint64_t done, uint64_t total)
{
    const uint64_t ns = pfs_mono_ns() - p->began_ns;
    struct pfs_text text = {""};

    if (!p->first_done)
        p->first_done = done + 1;
    if (ns >= LONG_NS && done > p->first_done && done < total) {
        const double left_ns = (double)ns * (double)(total - done) / (double)(done - p->first_done);

        snprintf(text.s, sizeof(text.s), ", %.32s left",
                 pfs_rough_span(left_ns < 1e18 ? (uint64_t)left_ns : PFS_FOREVER_NS).s);
    }
    return text;
}

void pfs_progress_bytes(void *ctx, uint64_t done, uint64_t total)
{
    pfs_progress_show(ctx, "%s of %s, %u %%%s", pfs_bytes(done).s, pfs_bytes(total).s,
                      (unsigned)(total ? done * 100 / total : 100), time_left(ctx, done, total).s);
}

void pfs_progress_count(struct pfs_progress *p, uint64_t done, uint64_t total, const char *things)
{
    pfs_progress_show(p, "%llu of %llu %s%s", (unsigned long long)done, (unsigned long long)total,
                      things, time_left(p, done, total).s);
}

bool pfs_progress_is_waiting_due(const struct pfs_progress *p)
{
    return p->on && pfs_mono_ns() >= pfs_max64(p->began_ns + LONG_NS, p->next_ns);
}

void pfs_progress_waiting(struct pfs_progress *p, const char *what)
{
    if (pfs_progress_is_waiting_due(p))
        pfs_progress_show(p, "waiting for %s, %s", what,
                          pfs_rough_span(pfs_mono_ns() - p->began_ns).s);
}

void pfs_progress_clear(struct pfs_progress *p)
{
    if (p->shown)
        fputs("\r\033[K", stderr);
    p->shown = false;
}
