#include "apps/follow/slot_wait.h"

#include "base/clock.h"
#include "base/embed.h"
#include "base/human_text.h"
#include "base/notice.h"

#define POLL_MS 1500 /* most slots need less, and then no second session is opened */

PFS_EMBED(pfs_oldest_transaction_sql, "apps/follow/oldest_transaction.sql");

enum { NUMBER, WHAT, REMEDY }; /* its columns */

static int ask(struct pfs_slot_wait *w)
{
    const int err = w->sql ? 0 : pfs_pg_sql_open(w->scope->cluster, w->scope->source, &w->sql);

    return err ? err : pfs_pg_sql_run(w->sql, pfs_oldest_transaction_sql, 0, NULL);
}

/* On a busy source, each poll finds a different oldest transaction. */
static void describe(struct pfs_slot_wait *w)
{
    const uint64_t before = w->oldest;

    w->oldest = pfs_pg_sql_number(w->sql, NUMBER);
    if (!w->oldest || w->oldest != before)
        return;
    w->text = pfs_path("a new replication slot waits for %s; wait for it, or end it with %s",
                       pfs_pg_sql_value(w->sql, 0, WHAT), pfs_pg_sql_value(w->sql, 0, REMEDY));
    if (w->told != w->oldest)
        pfs_notice("on the source, %s", pfs_shown(w->text.s));
    w->told = w->oldest;
}

void pfs_slot_wait_poll(struct pfs_slot_wait *w)
{
    const struct pfs_error why = pfs_err_save();
    const bool is_first = !w->poll_ms;

    if (pfs_mono_ms() < w->poll_ms)
        return;
    w->poll_ms = pfs_mono_ms() + POLL_MS;
    w->text.s[0] = '\0';
    if (is_first)
        return;
    if (ask(w) == 0)
        describe(w);
    else
        pfs_pg_sql_close(&w->sql);
    pfs_err_restore(0, &why);
}

void pfs_slot_wait_end(struct pfs_slot_wait *w)
{
    pfs_pg_sql_close(&w->sql);
    w->text.s[0] = '\0';
}
