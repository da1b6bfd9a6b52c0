/* Implements a store whose layers are on a pageserver. The journal goes to safekeepers, and the
 * pageserver creates layers from what is committed. Data in the pageserver's layers counts as
 * flushed here: a memtable is dropped as soon as all of it can be read from the pageserver. Until
 * then the data is in both places, which does no harm, because memtables are searched first. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/store_impl.h"

#define RENEW_NS (10 * PFS_NS_PER_S) /* how often a store moves on to the server's newest state */
#define BUSY_NS  PFS_NS_PER_S
#define NAP_NS   20000000 /* pause while writers wait for the pageserver */

/* Get the pageserver's state. A writer gets what the pageserver doesn't have yet from the
 * safekeepers. */
int pfs_store_ask_server(struct pfs_store *s)
{
    const bool all = s->role == PFS_STORE_READER && !s->config.precedes_writer;
    struct pfs_layers_server *server = s->config.server;
    struct pfs_manifest *m = &s->manifest;
    struct pfs_layers_state state;
    int err = server->state(server, s->config.branch_id, PFS_LSN_MAX, all, &state);

    if (err)
        return err;
    s->served = state.layers;
    s->asked_ns = s->copied_ns = pfs_mono_ns();
    s->served_end = s->copied = s->copied_early = state.end;
    memcpy(m->uuid, s->config.uuid, sizeof(m->uuid));
    m->branch_id = s->config.branch_id;
    m->start = s->config.start;
    m->flushed = m->durable = state.end;
    m->flushed_prev = m->durable_prev = state.end_prev;
    m->horizon = state.horizon;
    m->next_ino = state.next_ino;
    m->next_layer = 1;
    s->next_ino = state.next_ino;
    s->flushed = s->head = state.end;
    s->horizon = state.horizon;
    return 0;
}

/* Tell the server object about the memtables that retire() will take, oldest first. That takes
 * milliseconds, so it is done without sources_mu. The caller holds flush_mu, which keeps them. */
static void announce_retiring(struct pfs_store *s, pfs_lsn end)
{
    struct pfs_layers_server *server = s->config.server;

    for (unsigned done = 0; server->retiring; done++) {
        struct pfs_frozen next = {0};

        pthread_mutex_lock(&s->sources_mu);
        if (done < s->n_frozen)
            next = s->frozen[s->n_frozen - 1 - done];
        pthread_mutex_unlock(&s->sources_mu);
        if (!next.memtable || next.end > end)
            return;
        server->retiring(server, s->config.branch_id, next.memtable->mt, next.end);
    }
}

/* Retire the memtables that end at or before `end`, so that new readers don't use them. The caller
 * holds flush_mu and sources_mu. */
static void retire(struct pfs_store *s, pfs_lsn end)
{
    while (s->n_frozen > 0 && s->frozen[s->n_frozen - 1].end <= end) {
        const struct pfs_frozen *f = &s->frozen[--s->n_frozen];

        s->retired[s->n_retired++] = f->memtable;
        s->flushed = f->end;
        s->flushes++;
    }
}

/* Replace the pageserver's old state by its new one. The caller holds flush_mu. */
static int take_over(struct pfs_store *s, struct pfs_layers_state *state)
{
    /* A barrier may have shown the pageserver a commit that its writer hasn't heard of yet. */
    const pfs_lsn end = s->role == PFS_STORE_WRITER
                            ? pfs_min64(state->end, pfs_journal_durable(s->journal))
                            : state->end;
    const pfs_lsn retire_to = pfs_min64(end, s->copied);
    struct pfs_memtable_ref **retired;
    struct pfs_layers *old;
    int err;

    announce_retiring(s, retire_to);
    pthread_mutex_lock(&s->sources_mu); /* no memtable is frozen meanwhile */
    retired = realloc(s->retired, (s->n_retired + s->n_frozen + 1) * sizeof(*retired));
    if (!retired) {
        pthread_mutex_unlock(&s->sources_mu);
        pfs_layers_put(state->layers);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    s->retired = retired;
    old = s->served;
    s->served = state->layers;
    retire(s, retire_to);
    if (s->role == PFS_STORE_WRITER)
        s->served->floor = s->flushed;
    err = pfs_store_publish(s);
    if (err) {
        pfs_log_error("store", "%s: out of memory, exiting", s->dir);
        abort();
    }
    s->horizon = state->horizon;
    s->served_backlog = state->backlog;
    s->served_end = state->end;
    pthread_mutex_unlock(&s->sources_mu);
    pfs_layers_put(old);
    pfs_store_note_published(s, state->published);
    if (s->n_frozen == 0 && atomic_exchange(&s->slowed, false))
        pfs_log_info("store", "branch %u: the pageserver has caught up", s->config.branch_id);
    return 0;
}

/* Ask for the pageserver's newest state, and make it the head of a reader. A store that stayed at
 * its first state would keep the pageserver from collecting anything after that; whoever reads an
 * older one has it kept (fs/serve/state_lease.h). The caller holds flush_mu. */
static int ask_again(struct pfs_store *s, bool all)
{
    struct pfs_layers_server *server = s->config.server;
    struct pfs_layers_state state;
    int err;

    s->asked_ns = pfs_mono_ns();
    err = server->state(server, s->config.branch_id, PFS_LSN_MAX, all, &state);
    if (err)
        return err;
    /* A pageserver that has just started may be behind the last state, and no memtable has what
     * lies between the two. */
    if (state.end < s->served_end) {
        pfs_layers_put(state.layers);
        return 0;
    }
    err = take_over(s, &state);
    if (!err && s->role == PFS_STORE_READER)
        s->flushed = s->head = state.end;
    return err;
}

int pfs_store_follow_server(struct pfs_store *s)
{
    int err;

    assert(s->role == PFS_STORE_READER);
    pthread_mutex_lock(&s->flush_mu);
    err = ask_again(s, true);
    pthread_mutex_unlock(&s->flush_mu);
    return err;
}

int pfs_store_flush_to_server(struct pfs_store *s)
{
    const unsigned waiting = s->n_frozen;
    pfs_lsn end, newest_end;
    int err;

    pthread_mutex_lock(&s->sources_mu);
    end = s->frozen[s->n_frozen - 1].end;
    newest_end = s->frozen[0].end;
    pthread_mutex_unlock(&s->sources_mu);
    err = pfs_journal_sync(s->journal, end); /* the pageserver gets only what was synced */
    if (!err && s->config.server->copies && s->copied < newest_end)
        err = ask_again(s, false); /* or writers would be slowed while pages are copied */
    pfs_store_copy_pages(s, newest_end);
    if (!err)
        err = ask_again(s, false);
    if (!err && s->n_frozen == waiting && waiting >= pfs_store_frozen_max(s))
        (void)nanosleep(&(struct timespec){.tv_nsec = NAP_NS}, NULL);
    return err;
}

/* A flush holds flush_mu while it waits for a quorum, and this task must not wait for that. */
uint64_t pfs_store_renew_served(void *store)
{
    struct pfs_store *s = store;
    int err;

    if (pfs_mono_ns() - s->asked_ns < RENEW_NS)
        return s->asked_ns + RENEW_NS;
    if (pthread_mutex_trylock(&s->flush_mu))
        return pfs_mono_ns() + BUSY_NS;
    err = ask_again(s, false);
    pthread_mutex_unlock(&s->flush_mu);
    if (err && err != PFS_ECANCELED)
        pfs_log_warn("store", "%s: the pageserver: %s", s->dir, pfs_err_message());
    if (s->n_retired > 0)
        pfs_task_nudge(&s->upkeep);
    return s->asked_ns + RENEW_NS;
}

int pfs_store_renewal_start(struct pfs_store *s)
{
    const struct pfs_task_config config = {s->config.workers, PFS_LANE_RENEWAL,
                                           pfs_store_renew_served, s, 0};

    return pfs_task_start(&s->renewal, &config, s->asked_ns + RENEW_NS);
}
