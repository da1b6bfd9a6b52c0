#include "consensus/safekeeper/disk_acceptor.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/log.h"
#include "base/replace_file.h"
#include "consensus/control_file.h"
#include "wal/rawlog.h"

#define POSITION_MAX  (UINT64_C(1) << 62)
#define LEARNER_BYTES ((size_t)256 << 10)

struct pfs_disk_acceptor {
    struct pfs_disk_acceptor_config config;
    char *dir, *journal_dir, *name;
    struct pfs_acceptor core;
    struct pfs_rawlog *log;
    struct pfs_actions actions;
    unsigned char *load; /* journal for a DATA: PFS_MESSAGE_DATA_MAX */
    pfs_lsn to_flush;    /* a pending FLUSH: sync up to here */
    uint64_t flush_epoch;
    pfs_lsn persisted_commit; /* recovery looks for the end from here on */
    pfs_lsn ticked_commit;    /* commit LSN at the last tick */
    bool full;                /* the last append found no space */
    bool misfit_logged;       /* damaged appends are logged once */
};

/* --- open ------------------------------------------------------------------------------------- */

static int persist(struct pfs_disk_acceptor *h)
{
    unsigned char *buf = malloc(PFS_CONTROL_MAX);
    char path[PFS_SEGMENT_NAME];
    int err;

    if (!buf)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    snprintf(path, sizeof(path), "%s/%s", h->dir, h->name);
    err = pfs_io_replace_file(h->config.io, h->dir, path, buf,
                              pfs_control_encode(&h->core.state, &h->config.whose, buf));
    free(buf);
    if (!err)
        h->persisted_commit = h->core.state.commit;
    return err;
}

/* Create the directories, and the control file last, so that the acceptor exists or doesn't. */
static int make(struct pfs_disk_acceptor *h, struct pfs_acceptor_state *state)
{
    struct pfs_io *io = h->config.io;
    int err = io->ops->mkdir(io, h->dir);

    if (!err || err == PFS_EEXIST)
        err = io->ops->mkdir(io, h->journal_dir);
    if (err && err != PFS_EEXIST)
        return err;
    pfs_acceptor_state_init(state, h->config.node);
    h->core.state = *state;
    return persist(h);
}

static int read_control(struct pfs_disk_acceptor *h, struct pfs_acceptor_state *state)
{
    struct pfs_io *io = h->config.io;
    char path[PFS_SEGMENT_NAME];
    void *data;
    size_t len;
    int err;

    snprintf(path, sizeof(path), "%s/%s", h->dir, h->name);
    err = pfs_io_read_file(io, path, PFS_CONTROL_MAX, &data, &len);
    if (err == PFS_ENOENT && h->config.create)
        return make(h, state);
    if (err)
        return err;
    err = pfs_control_decode(data, len, &h->config.whose, state);
    free(data);
    if (err)
        return pfs_context(err, "%s", path);
    if (!pfs_peer_id_same(state->node, h->config.node))
        return pfs_fail(PFS_ECORRUPT,
                        "%s: it belongs to safekeeper %" PRIu64 ", incarnation %" PRIx64
                        "; this one is %" PRIu64 ", %" PRIx64
                        ": does the data directory mix files of two safekeepers?",
                        path, state->node.id, state->node.incarnation, h->config.node.id,
                        h->config.node.incarnation);
    h->persisted_commit = state->commit;
    return 0;
}

static int open_journal(struct pfs_disk_acceptor *h, const struct pfs_acceptor_state *state)
{
    pfs_lsn from = pfs_segment_start(&h->config.whose, state->commit);
    int err = pfs_rawlog_open(h->config.io, h->journal_dir, &h->config.whose, state->first,
                              pfs_max64(from, state->first), &h->log);

    if (!err && pfs_rawlog_end(h->log) < state->first) /* a crash came between PERSIST and RESET */
        err = pfs_rawlog_reset(h->log, state->first);
    return err;
}

int pfs_disk_acceptor_open(const struct pfs_disk_acceptor_config *config,
                           struct pfs_disk_acceptor **out)
{
    struct pfs_disk_acceptor *h = calloc(1, sizeof(*h));
    struct pfs_acceptor_state *state = calloc(1, sizeof(*state));
    int err = 0;

    if (h) {
        h->config = *config;
        h->dir = strdup(config->dir);
        h->name = strdup("control");
        h->load = malloc(PFS_MESSAGE_DATA_MAX);
    }
    if (!h || !state || !h->dir || !h->name || !h->load ||
        asprintf(&h->journal_dir, "%s/journal", config->dir) < 0)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = read_control(h, state);
    /* The process may have been killed between the control file's rename and its sync, and our
     * answers rely on the new file. */
    if (!err)
        err = config->io->ops->sync_dir(config->io, h->dir);
    if (!err)
        err = open_journal(h, state);
    if (!err)
        err = pfs_acceptor_init(&h->core, state, pfs_rawlog_end(h->log));
    if (err) {
        err = pfs_context(err, "%s", config->dir);
        if (h)
            pfs_disk_acceptor_close(h);
    } else {
        *out = h;
    }
    free(state);
    return err;
}

int pfs_disk_acceptor_peek(const struct pfs_disk_acceptor_config *config, struct pfs_acceptor *out)
{
    char dir[PFS_SEGMENT_NAME], name[] = "control";
    struct pfs_disk_acceptor h = {.config = *config, .dir = dir, .name = name};
    int err;

    snprintf(dir, sizeof(dir), "%s", config->dir);
    h.config.create = false;
    memset(out, 0, sizeof(*out));
    err = read_control(&h, &out->state);
    out->write = out->flush = out->state.commit;
    return err;
}

void pfs_disk_acceptor_close(struct pfs_disk_acceptor *h)
{
    if (h->log)
        pfs_rawlog_close(h->log);
    free(h->load);
    free(h->dir);
    free(h->journal_dir);
    free(h->name);
    free(h);
}

/* --- actions ---------------------------------------------------------------------------------- */

int pfs_disk_acceptor_load(struct pfs_disk_acceptor *h, struct pfs_message *m, size_t most)
{
    struct pfs_span span;
    int err = pfs_rawlog_read(h->log, m->begin, m->end, h->load, most, &span);

    if (err == PFS_ECORRUPT && most < PFS_MESSAGE_DATA_MAX) /* perhaps just a long record */
        err = pfs_rawlog_read(h->log, m->begin, m->end, h->load, PFS_MESSAGE_DATA_MAX, &span);
    if (err)
        return err;
    m->end = span.end;
    m->data = h->load;
    m->data_len = span.data_len;
    return 0;
}

/* The elected leader and peers wait for journal. Learners get less at a time, so that nobody's
 * commits wait for them. */
static int send_data(struct pfs_disk_acceptor *h, const struct pfs_message *m)
{
    const bool to_leader = m->to.id == h->core.state.leader;
    const bool to_learner = !to_leader && m->to.incarnation == 0;
    struct pfs_message data = *m;
    int err = 0;

    if (data.end > data.begin)
        err = pfs_disk_acceptor_load(h, &data, to_learner ? LEARNER_BYTES : PFS_MESSAGE_DATA_MAX);
    /* For a peer or a learner, damage or a wrong position isn't this acceptor's failure. An elected
     * leader needs another donor, and gets one when this acceptor is out of service. */
    if (err == PFS_ECORRUPT && !to_leader) {
        pfs_log_warn("safekeeper",
                     "can't read journal data that another safekeeper or a mount asked for: %s",
                     pfs_err_message());
        data.end = data.begin;
    } else if (err) {
        return err;
    }
    h->config.send(h->config.ctx, h, &data);
    return 0;
}

static int carry_out(struct pfs_disk_acceptor *h, const struct pfs_action *action)
{
    switch (action->kind) {
    case PFS_ACT_SEND:
        if (action->msg.type == PFS_MSG_DATA)
            return send_data(h, &action->msg);
        h->config.send(h->config.ctx, h, &action->msg);
        return 0;
    case PFS_ACT_PERSIST:
        return persist(h);
    case PFS_ACT_WRITE:
        assert(action->lsn == pfs_rawlog_end(h->log));
        return pfs_rawlog_write(h->log, action->data, action->data_len, action->end);
    case PFS_ACT_SYNC:
        return pfs_rawlog_sync(h->log, action->lsn);
    case PFS_ACT_FLUSH:
        h->to_flush = action->lsn;
        h->flush_epoch = action->epoch;
        return 0;
    case PFS_ACT_TRUNCATE:
        return pfs_rawlog_truncate(h->log, action->lsn);
    case PFS_ACT_RESET:
        return pfs_rawlog_reset(h->log, action->lsn);
    case PFS_ACT_TRIM:
        return pfs_rawlog_trim(h->log, action->lsn);
    case PFS_ACT_COMMIT:
        return 0;
    default:
        assert(!"an acceptor doesn't ask for that");
        return PFS_EINTERNAL;
    }
}

static int carry_out_all(struct pfs_disk_acceptor *h)
{
    const pfs_lsn segment = pfs_segment_start(&h->config.whose, h->persisted_commit);
    int err = 0;

    for (unsigned i = 0; i < h->actions.n && !err; i++)
        err = carry_out(h, &h->actions.at[i]);
    /* After a restart, the search for the journal's end then begins near it. */
    if (!err && pfs_segment_start(&h->config.whose, h->core.state.commit) != segment)
        err = persist(h);
    return err ? pfs_context(err, "%s", h->dir) : 0;
}

/* --- events ----------------------------------------------------------------------------------- */

/* The core assumes that what it receives can be written. What can't be counts as lost. */
static bool can_write(struct pfs_disk_acceptor *h, const struct pfs_message *m)
{
    bool appends = m->end > m->begin && m->begin == h->core.write &&
                   (m->type == PFS_MSG_APPEND || m->type == PFS_MSG_DATA) &&
                   pfs_acceptor_adopted(&h->core) && m->term == h->core.state.term;
    int err = 0;

    if (!appends)
        return true;
    if (h->config.may_grow && !h->config.may_grow(h->config.ctx, h, m->end - m->begin))
        err = PFS_ENOSPC;
    if (!err)
        err = pfs_rawlog_check(h->log, m->data, m->data_len, m->end);
    if (err == PFS_ENOSPC && !h->full)
        pfs_log_warn("safekeeper", "%s: no room for more journal: appends are refused", h->dir);
    if (!err && h->full)
        pfs_log_info("safekeeper", "%s: there is room again", h->dir);
    if (err && err != PFS_ENOSPC && !h->misfit_logged) {
        pfs_log_error("safekeeper", "refused journal data from a writer: %s", pfs_err_message());
        h->misfit_logged = true;
    }
    if (!err || err == PFS_ENOSPC)
        h->full = err == PFS_ENOSPC;
    return !err;
}

/* Can a journal have this position? The core doesn't know what LSNs mean. */
static bool is_position(pfs_lsn lsn)
{
    return lsn == 0 || (lsn >= PFS_LSN_FIRST && lsn % 8 == 0 && lsn <= POSITION_MAX);
}

static bool has_positions(const struct pfs_message *m)
{
    bool yes = is_position(m->first) && is_position(m->trim) && is_position(m->commit) &&
               is_position(m->begin) && is_position(m->end) && is_position(m->write) &&
               is_position(m->flush);

    for (unsigned i = 0; m->history && i < m->history->n && yes; i++)
        yes = is_position(m->history->at[i].lsn);
    return yes;
}

int pfs_disk_acceptor_receive(struct pfs_disk_acceptor *h, const struct pfs_message *m,
                              bool may_trim)
{
    struct pfs_message kept = *m;

    if (!has_positions(m)) {
        if (!h->misfit_logged)
            pfs_log_error("safekeeper", "%s: ignored a '%s' message with an impossible LSN", h->dir,
                          pfs_message_name(m->type));
        h->misfit_logged = true;
        return 0;
    }
    h->actions.n = 0;
    if (!can_write(h, m)) {
        if (h->full && m->type == PFS_MSG_APPEND)
            pfs_acceptor_full(&h->core, m, &h->actions);
        return carry_out_all(h);
    }
    /* We keep the journal that we have. Only an acceptor that lacks it may go on without. */
    if ((h->config.keep_all || !may_trim) && m->trim <= h->core.write)
        kept.trim = pfs_min64(m->trim, h->core.state.first);
    pfs_acceptor_receive(&h->core, &kept, &h->actions);
    return carry_out_all(h);
}

int pfs_disk_acceptor_trim(struct pfs_disk_acceptor *h, pfs_lsn lsn)
{
    h->actions.n = 0;
    pfs_acceptor_trim(&h->core, lsn, &h->actions);
    return carry_out_all(h);
}

int pfs_disk_acceptor_settle(struct pfs_disk_acceptor *h)
{
    return h->core.state.commit == h->persisted_commit ? 0 : persist(h);
}

int pfs_disk_acceptor_tick(struct pfs_disk_acceptor *h, bool *rests)
{
    *rests = h->core.state.commit == h->ticked_commit && h->ticked_commit != h->persisted_commit;
    h->ticked_commit = h->core.state.commit;
    h->actions.n = 0;
    pfs_acceptor_tick(&h->core, &h->actions);
    return carry_out_all(h);
}

bool pfs_disk_acceptor_wants_sync(const struct pfs_disk_acceptor *h)
{
    return h->to_flush != 0;
}

int pfs_disk_acceptor_sync(struct pfs_disk_acceptor *h)
{
    pfs_lsn lsn = pfs_rawlog_end(h->log);
    int err = pfs_rawlog_sync(h->log, lsn);

    if (err)
        return err;
    /* If the journal was truncated meanwhile, the epoch has changed, and the core ignores this. */
    h->actions.n = 0;
    pfs_acceptor_flushed(&h->core, pfs_min64(lsn, h->to_flush), h->flush_epoch, &h->actions);
    h->to_flush = 0;
    return carry_out_all(h);
}

int pfs_disk_acceptor_upkeep(struct pfs_disk_acceptor *h)
{
    bool wanted;
    int err = pfs_rawlog_prepare(h->log, &wanted);

    return err == PFS_ENOSPC ? 0 : err;
}

int pfs_disk_acceptor_shrink(struct pfs_disk_acceptor *h)
{
    const int err = pfs_rawlog_shrink(h->log);

    return err == PFS_ENOSPC ? 0 : err;
}

void pfs_disk_acceptor_unreachable(struct pfs_disk_acceptor *h, struct pfs_peer_id node)
{
    pfs_acceptor_unreachable(&h->core, node);
}

/* --- properties ------------------------------------------------------------------------------- */

const struct pfs_acceptor *pfs_disk_acceptor_core(const struct pfs_disk_acceptor *h)
{
    return &h->core;
}
