#include "fs/store/marks/marks.h"

#include <assert.h>
#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/marks/clock_steps.h"
#include "fs/store/store_impl.h"

#define MARK_NS UINT64_C(100000000)

static struct pfs_key time_key(void)
{
    return pfs_key(PFS_KEY_MARK, PFS_MARK_TIME, 0);
}

static void encode(const struct pfs_time_mark *m, unsigned char bytes[PFS_TIME_MARK_BYTES])
{
    pfs_put64(bytes, m->time_ns);
    pfs_put64(bytes + 8, m->before);
    pfs_put64(bytes + 16, m->pg_lsn);
    pfs_put64(bytes + 24, m->epoch_lsn);
    pfs_put64(bytes + 32, m->epoch_ns);
}

int pfs_time_mark_decode(const void *data, size_t len, pfs_lsn lsn, struct pfs_time_mark *out)
{
    const unsigned char *p = data;

    if (len != PFS_TIME_MARK_BYTES)
        return pfs_fail(PFS_ECORRUPT, "the time mark at LSN %s has %zu bytes", pfs_lsn_print(lsn).s,
                        len);
    *out = (struct pfs_time_mark){.time_ns = pfs_get64(p),
                                  .lsn = lsn,
                                  .before = pfs_get64(p + 8),
                                  .pg_lsn = pfs_get64(p + 16),
                                  .epoch_lsn = pfs_get64(p + 24),
                                  .epoch_ns = pfs_get64(p + 32)};
    if (out->before < lsn && out->epoch_lsn < lsn && out->epoch_ns <= out->time_ns)
        return 0;
    return pfs_fail(PFS_ECORRUPT, "the time mark at LSN %s is inconsistent", pfs_lsn_print(lsn).s);
}

/* --- creating marks --------------------------------------------------------------------------- */

void pfs_store_note_pg_lsn(struct pfs_store *s, uint64_t pg_lsn)
{
    uint64_t old = s->pg_lsn;

    while (old < pg_lsn && !atomic_compare_exchange_weak(&s->pg_lsn, &old, pg_lsn))
        ;
}

bool pfs_mark_next(struct pfs_store *s, unsigned char bytes[PFS_TIME_MARK_BYTES],
                   struct pfs_entry *entry)
{
    struct pfs_time_mark m = s->mark;
    uint64_t since_ns;

    if (!s->mark_known || pfs_mono_coarse_ns() < s->mark_due_ns)
        return false;
    /* Count from the mark's time, not from its write. Otherwise records that follow a slow write
     * would be dated too early. */
    s->next_mark_due_ns = pfs_mono_coarse_ns() + (s->config.mark_ns ? s->config.mark_ns : MARK_NS);
    m.time_ns = pfs_wall_ns();
    m.before = s->head;
    m.pg_lsn = s->pg_lsn;
    s->next_mark_boot_ns = pfs_clock_ns(CLOCK_BOOTTIME);
    since_ns = s->mark_boot_ns ? s->next_mark_boot_ns - s->mark_boot_ns : 0;
    if (s->mark.lsn == 0 || m.time_ns < s->mark.time_ns ||
        (s->mark_boot_ns && m.time_ns > s->mark.time_ns + since_ns + PFS_CLOCK_STEP_NS)) {
        m.epoch_lsn = m.before;
        m.epoch_ns = m.time_ns - pfs_min64(since_ns, m.time_ns);
    }
    encode(&m, bytes);
    *entry = (struct pfs_entry){
        .key = time_key(), .kind = PFS_KIND_VALUE, .len = PFS_TIME_MARK_BYTES, .data = bytes};
    pfs_record_seal_payloads(entry, 1);
    return true;
}

void pfs_mark_made(struct pfs_store *s, const struct pfs_entry *entry, pfs_lsn end)
{
    int err = pfs_time_mark_decode(entry->data, entry->len, end, &s->mark);

    assert(!err);
    s->mark_boot_ns = s->next_mark_boot_ns;
    s->mark_due_ns = s->next_mark_due_ns;
}

void pfs_mark_recover(struct pfs_store *s)
{
    struct pfs_time_mark m;
    int err;

    if (s->mark_known || s->config.mark_ns == UINT64_MAX)
        return;
    err = pfs_marks_at_lsn(s, PFS_LSN_MAX, &m);
    if (err && err != PFS_ENOENT && err != PFS_ECORRUPT)
        return;
    if (err == PFS_ECORRUPT) /* the next mark begins an epoch; `pagefs check` reports damage */
        pfs_log_warn("store", "%s: the last time mark can't be read: %s", s->dir,
                     pfs_err_message());
    if (err)
        memset(&m, 0, sizeof(m));
    pfs_store_note_pg_lsn(s, m.pg_lsn);
    pfs_mutex_lock(&s->commit_mu);
    if (!s->mark_known)
        s->mark = m;
    s->mark_known = true;
    pthread_mutex_unlock(&s->commit_mu);
}

/* --- finding marks ---------------------------------------------------------------------------- */

int pfs_marks_at_lsn(struct pfs_store *s, pfs_lsn lsn, struct pfs_time_mark *out)
{
    struct pfs_key key = time_key();
    struct pfs_buf value;
    pfs_lsn at;
    int err;

    pfs_buf_init(&value, PFS_RECORD_MAX);
    err = pfs_store_get(s, &key, lsn, &value, &at);
    if (!err)
        err = pfs_time_mark_decode(value.data, value.len, at, out);
    pfs_buf_release(&value);
    /* A pageserver refuses reads below its horizon, where a local store finds nothing. */
    return err == PFS_ERANGE && lsn < pfs_store_head(s) ? PFS_ENOENT : err;
}

bool pfs_mark_is_later(const struct pfs_time_mark *m, uint64_t time_ns)
{
    return m->time_ns > time_ns;
}

static bool has_pg(const struct pfs_time_mark *m, uint64_t pg_lsn)
{
    return m->pg_lsn >= pg_lsn;
}

bool pfs_mark_is_at(const struct pfs_time_mark *m, uint64_t lsn)
{
    return m->lsn >= lsn;
}

int pfs_marks_search(struct pfs_store *s, pfs_lsn low, pfs_mark_reached *reached, uint64_t what,
                     struct pfs_time_mark *m)
{
    while (low + 1 < m->lsn) { /* no mark up to low has reached it, m has */
        pfs_lsn middle = low + (m->lsn - low) / 2;
        struct pfs_time_mark at;
        int err = pfs_marks_at_lsn(s, middle, &at);

        if (err && err != PFS_ENOENT)
            return err;
        if (!err && at.lsn > low && reached(&at, what))
            *m = at;
        else
            low = middle;
    }
    return 0;
}

int pfs_marks_lsn_of_pg(struct pfs_store *s, uint64_t pg_lsn, pfs_lsn *lsn_out)
{
    uint64_t noted = s->pg_lsn;
    pfs_lsn head = pfs_store_head(s);
    struct pfs_time_mark m;
    int err = pfs_marks_at_lsn(s, head, &m);

    if (err && err != PFS_ENOENT)
        return err;
    if (!err && has_pg(&m, pg_lsn)) {
        err = pfs_marks_search(s, 0, has_pg, pg_lsn, &m);
        *lsn_out = m.before;
        return err;
    }
    *lsn_out = head;
    return noted >= pg_lsn ? 0 : PFS_ENOENT;
}

/* --- listing marks ---------------------------------------------------------------------------- */

static void reverse(struct pfs_time_mark *marks, unsigned n)
{
    for (unsigned i = 0; i < n / 2; i++) {
        struct pfs_time_mark m = marks[i];

        marks[i] = marks[n - 1 - i];
        marks[n - 1 - i] = m;
    }
}

/* Get the marks at or below `to`, newest first, as many as fit. *left_out: there are more. */
static int newest(struct pfs_store *s, pfs_lsn from, pfs_lsn to, struct pfs_time_mark *marks,
                  unsigned max, unsigned *n, bool *left_out)
{
    struct pfs_time_mark m;
    int err;

    *n = 0;
    while ((err = pfs_marks_at_lsn(s, to, &m)) == 0 && m.lsn >= from) {
        *left_out = *n == max;
        if (*left_out)
            return 0;
        marks[(*n)++] = m;
        to = m.lsn - 1;
    }
    *left_out = false;
    return err == PFS_ENOENT ? 0 : err;
}

static int list(struct pfs_store *s, pfs_lsn from, pfs_lsn to, struct pfs_time_mark *marks,
                unsigned max, unsigned *n_out)
{
    struct pfs_time_mark first;
    uint64_t step;
    bool left;
    unsigned n;
    int err;

    assert(max >= 2);
    to = pfs_store_clamp(s, to);
    err = newest(s, from, to, marks, max, &n, &left);
    if (err)
        return err;
    reverse(marks, n);
    *n_out = n;
    if (!left)
        return 0;
    first = marks[n - 1]; /* the oldest one so far: search for the first mark from here */
    to = first.lsn;
    err = pfs_marks_search(s, from ? from - 1 : 0, pfs_mark_is_at, from, &first);
    step = (to - first.lsn) / (max - 1);
    marks[0] = first;
    n = 1;
    for (unsigned i = 1; i < max && !err; i++) {
        pfs_lsn lsn = i + 1 < max ? first.lsn + i * step : to;

        err = pfs_marks_at_lsn(s, lsn, &marks[n]);
        if (!err && marks[n].lsn > marks[n - 1].lsn)
            n++;
    }
    *n_out = n;
    return err;
}

int pfs_marks_list(struct pfs_store *s, pfs_lsn from, pfs_lsn to, struct pfs_time_mark *marks,
                   unsigned max, unsigned *n_out)
{
    int err = list(s, from, to, marks, max, n_out);

    return err ? err : pfs_marks_correct_times(s, marks, *n_out);
}
