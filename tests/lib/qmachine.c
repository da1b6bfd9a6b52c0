#include "tests/lib/qmachine.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "tests/lib/layer_model.h"
#include "wal/reader.h"

static void must(int err)
{
    if (err) {
        fprintf(stderr, "%s\n", pfs_err_message());
        abort();
    }
}

void qmachine_until(bool (*cond)(void *ctx), void *ctx, const char *what)
{
    const uint64_t end_ns = pfs_mono_ns() + 60 * PFS_NS_PER_S;
    const struct timespec pause = {.tv_nsec = 2000000};

    while (!cond(ctx)) {
        if (pfs_mono_ns() > end_ns) {
            fprintf(stderr, "it doesn't come to: %s\n", what);
            abort();
        }
        nanosleep(&pause, NULL);
    }
}

void qworld_init(struct qworld *w, uint32_t branch)
{
    memset(w, 0, sizeof(*w));
    memcpy(w->uuid, "quorum-of-a-test", 16);
    w->branch = branch;
    pthread_mutex_init(&w->mu, NULL);
}

/* --- life ------------------------------------------------------------------------------------- */

void qmachine_init(struct qmachine *m, struct qworld *world, const char *top, const char *name,
                   const struct pfs_members *members)
{
    int err;

    memset(m, 0, sizeof(*m));
    m->world = world;
    m->members = *members;
    snprintf(m->top, sizeof(m->top), "%s", top);
    snprintf(m->name, sizeof(m->name), "%s", name);
    m->writer = calloc(QWORLD_RECORDS, sizeof(*m->writer));
    assert(m->writer);
    pthread_mutex_init(&m->mu, NULL);
    must(pfs_io_posix_create(top, &m->io));
    err = m->io->ops->mkdir(m->io, m->name);
    assert(!err || err == PFS_EEXIST);
}

static void on_lost(void *ctx, uint32_t branch, int err, const char *why)
{
    struct qmachine *m = ctx;

    assert(branch == m->world->branch);
    pthread_mutex_lock(&m->mu);
    m->lost = err;
    m->n_lost++;
    snprintf(m->why, sizeof(m->why), "%s", why);
    pthread_mutex_unlock(&m->mu);
}

int qmachine_lost(struct qmachine *m)
{
    int err;

    pthread_mutex_lock(&m->mu);
    assert(m->n_lost <= 1);
    err = m->lost;
    pthread_mutex_unlock(&m->mu);
    return err;
}

void qmachine_up(struct qmachine *m)
{
    struct pfs_quorum_config config = {.members = m->members,
                                       .trunks = m->trunks,
                                       .lost = on_lost,
                                       .ctx = m,
                                       .after_branch = m->world->branch,
                                       .after_term = m->after_term};

    memcpy(config.uuid, m->world->uuid, sizeof(config.uuid));
    m->lost = 0;
    m->n_lost = 0;
    must(pfs_quorum_create(&config, &m->quorum));
}

void qmachine_down(struct qmachine *m)
{
    if (m->journal)
        qmachine_release(m);
    if (m->quorum)
        pfs_quorum_destroy(m->quorum);
    m->quorum = NULL;
    free(m->writer);
    m->io->ops->destroy(m->io);
    pthread_mutex_destroy(&m->mu);
}

void qmachine_release(struct qmachine *m)
{
    m->replica->ops->release(m->replica);
    pfs_journal_close(m->journal);
    m->replica = NULL;
    m->journal = NULL;
}

/* --- records ---------------------------------------------------------------------------------- */

static void fill(unsigned char *data, uint32_t len, unsigned number, unsigned writer)
{
    uint64_t state = ((uint64_t)number << 16 | writer) + 1;

    for (uint32_t i = 0; i + 8 <= len; i += 8)
        pfs_put64(data + i, model_random(&state) | 1);
    for (uint32_t i = len & ~UINT32_C(7); i < len; i++)
        data[i] = (unsigned char)(number + i) | 1;
}

static void must_be(unsigned i, unsigned is, unsigned was)
{
    if (is == was)
        return;
    fprintf(stderr, "record %u is of writer %u, and that of %u was acknowledged\n", i, is, was);
    abort();
}

int qmachine_append(struct qmachine *m, uint32_t len)
{
    unsigned char *data = malloc(len);
    struct pfs_entry entry = {.key = pfs_key(PFS_KEY_PAGE, m->n, m->number),
                              .kind = PFS_KIND_VALUE,
                              .len = len,
                              .data = data};
    int err;

    assert(data && m->n < QWORLD_RECORDS);
    fill(data, len, m->n, m->number);
    pfs_record_seal_payloads(&entry, 1);
    err = pfs_journal_throttle(m->journal);
    if (!err)
        do {
            err = pfs_journal_append(m->journal, PFS_OP_WRITE, &entry, 1, &m->end);
            if (err)
                err = pfs_journal_settle(m->journal, err);
        } while (err == PFS_EAGAIN);
    free(data);
    if (!err)
        m->writer[m->n++] = (uint16_t)m->number;
    return err;
}

int qmachine_sync(struct qmachine *m)
{
    const unsigned n = m->n;
    struct qworld *w = m->world;
    int err = pfs_journal_sync(m->journal, pfs_journal_end(m->journal));

    if (err)
        return err;
    assert(pfs_journal_durable(m->journal) >= m->end);
    pthread_mutex_lock(&w->mu);
    for (unsigned i = 0; i < n; i++) {
        if (i < w->acked)
            must_be(i, m->writer[i], w->writer[i]);
        w->writer[i] = m->writer[i];
    }
    w->acked = w->acked > n ? w->acked : n;
    pthread_mutex_unlock(&w->mu);
    return 0;
}

void qmachine_write(struct qmachine *m, uint32_t len)
{
    must(qmachine_append(m, len));
    must(qmachine_sync(m));
}

/* Record number i of a journal is this one: returns whose. */
static uint16_t check_record(struct qworld *w, unsigned i, const struct pfs_record *rec,
                             const struct pfs_entry *e)
{
    unsigned char *want = malloc(e->len + 1);

    assert(rec->n_entries == 1 && e->key.a == i && want);
    if (i < w->acked)
        must_be(i, (unsigned)e->key.b, w->writer[i]);
    fill(want, e->len, i, (unsigned)e->key.b);
    assert(memcmp(want, e->data, e->len) == 0);
    free(want);
    return (uint16_t)e->key.b;
}

/* All that was acknowledged is there, as it was. writer (may be NULL) gets whose the records are;
 * end: where the journal must end, 0: it doesn't matter. */
static unsigned check_journal(struct qworld *w, struct pfs_io *io, const char *dir, pfs_lsn end,
                              uint16_t *writer, uint64_t *prev_out)
{
    struct pfs_segment_id id = {.branch = w->branch};
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    unsigned n = 0;
    int err;

    memcpy(id.uuid, w->uuid, 16);
    must(pfs_reader_create(io, dir, &id, PFS_LSN_FIRST, 0, &reader));
    if (end)
        pfs_reader_limit(reader, end);
    pthread_mutex_lock(&w->mu);
    for (; (err = pfs_reader_next(reader, &rec, &entries)) == 0; n++) {
        uint16_t whose = check_record(w, n, &rec, entries);

        if (writer)
            writer[n] = whose;
    }
    if (err != PFS_ETORN || (end && pfs_reader_position(reader) != end) || n < w->acked) {
        fprintf(stderr, "%s: %u records up to %s of %s, and %u were acknowledged: %s\n", dir, n,
                pfs_lsn_print(pfs_reader_position(reader)).s, pfs_lsn_print(end).s, w->acked,
                pfs_err_message());
        abort();
    }
    pthread_mutex_unlock(&w->mu);
    *prev_out = pfs_reader_prev(reader);
    pfs_reader_destroy(reader);
    return n;
}

void qworld_check(struct qworld *w, struct pfs_io *io, const char *dir)
{
    uint64_t prev;

    (void)check_journal(w, io, dir, 0, NULL, &prev);
}

int qmachine_acquire(struct qmachine *m)
{
    struct pfs_acquire how = {.io = m->io,
                              .dir = m->name,
                              .id = {.branch = m->world->branch},
                              .first = PFS_LSN_FIRST,
                              .from = PFS_LSN_FIRST,
                              .mode = m->mode};
    struct pfs_journal_open open = {.io = m->io,
                                    .dir = m->name,
                                    .first = PFS_LSN_FIRST,
                                    .start = PFS_LSN_FIRST,
                                    .durable = PFS_LSN_FIRST};
    struct pfs_replication *all = pfs_quorum_replication(m->quorum);
    int err;

    memcpy(how.id.uuid, m->world->uuid, 16);
    pthread_mutex_lock(&m->world->mu);
    how.fresh = !m->world->begun;
    pthread_mutex_unlock(&m->world->mu);
    err = all->ops->acquire(all, &how, &m->replica, &open.end);
    if (err)
        return err;
    pthread_mutex_lock(&m->world->mu);
    m->world->begun = true;
    m->number = ++m->world->lives;
    pthread_mutex_unlock(&m->world->mu);
    open.id = how.id;
    open.replica = m->replica;
    m->n = check_journal(m->world, m->io, m->name, open.end, m->writer, &open.prev);
    m->end = open.end;
    must(pfs_journal_open(&open, &m->journal));
    pfs_journal_attach(m->journal);
    assert(pfs_journal_durable(m->journal) <= pfs_journal_end(m->journal));
    return 0;
}

/* --- disasters -------------------------------------------------------------------------------- */

void qmachine_wipe(struct qmachine *m)
{
    must(pfs_io_remove_tree(m->io, m->name));
    must(m->io->ops->mkdir(m->io, m->name));
}

static void spoil(struct qmachine *m, const struct pfs_segment_id *id, pfs_lsn start,
                  uint64_t *random)
{
    static const unsigned char zeros[4096];
    struct pfs_file *file;

    must(pfs_segment_open(m->io, m->name, id, start, PFS_IO_RDWR, &file));
    for (uint64_t off = 0; off < PFS_SEGMENT_SIZE; off += sizeof(zeros)) {
        struct iovec iov = {.iov_base = (void *)(uintptr_t)zeros, .iov_len = sizeof(zeros)};

        if (model_random(random) % 8 == 0)
            must(file->ops->pwritev(file, &iov, 1, PFS_SEGMENT_HEADER + off));
    }
    m->io->ops->close(file);
}

void qmachine_power_cut(struct qmachine *m, uint64_t *random)
{
    struct pfs_segment_id id = {.branch = m->world->branch};
    pfs_lsn *starts;
    unsigned n;

    assert(!m->journal);
    memcpy(id.uuid, m->world->uuid, 16);
    must(pfs_segment_list(m->io, m->name, &id, &starts, &n));
    for (unsigned i = 0; i < n; i++)
        if (model_random(random) % 2 == 0)
            spoil(m, &id, starts[i], random);
    free(starts);
}
