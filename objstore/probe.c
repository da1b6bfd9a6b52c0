#include "objstore/probe.h"

#include <openssl/rand.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/thread.h"
#include "objstore/conditions.h"

#define THREADS     8
#define ROUNDS      20
#define LISTED      1050 /* more than one page of a list */
#define SMALL_BYTES 8192
#define BIG_BYTES   ((size_t)8 << 20)
#define SMALL_TIMES 50
#define TRIES_MAX   (ROUNDS * THREADS * 20) /* maximum of one thread's attempts to increment */

struct probe {
    struct pfs_objstore *store;
    char root[80];
    unsigned char *data; /* BIG_BYTES of random data */
};

struct worker {
    const struct probe *p;
    int (*run)(struct worker *w);
    unsigned number;
    unsigned round;
    unsigned won, unknown;
    int err;
    char message[512];
    pthread_t thread;
};

static void name_of(const struct probe *p, char name[PFS_OBJ_NAME_MAX], const char *kind,
                    unsigned n)
{
    snprintf(name, PFS_OBJ_NAME_MAX, "%s/%s/%06u", p->root, kind, n);
}

static void *work(void *arg)
{
    struct worker *w = arg;

    w->err = w->run(w);
    snprintf(w->message, sizeof(w->message), "%s", pfs_err_message());
    return NULL;
}

/* Run the same function in all threads at once. Returns the first error, with its message. */
static int together(const struct probe *p, unsigned round, int (*run)(struct worker *w),
                    unsigned *won, unsigned *unknown)
{
    struct worker w[THREADS];
    unsigned started = 0;
    int err = 0;

    *won = *unknown = 0;
    while (started < THREADS && !err) {
        w[started] = (struct worker){.p = p, .run = run, .number = started, .round = round};
        err = pfs_thread_start(&w[started].thread, "probe", work, &w[started]);
        started += !err;
    }
    for (unsigned i = 0; i < started; i++) {
        pthread_join(w[i].thread, NULL);
        *won += w[i].won;
        *unknown += w[i].unknown;
        if (w[i].err && !err)
            err = pfs_fail(w[i].err, "%s", w[i].message);
    }
    return err;
}

/* --- one object ------------------------------------------------------------------------------- */

static int expect(const struct probe *p, const char *name, uint64_t off, uint64_t len,
                  const void *data, size_t data_len)
{
    struct pfs_buf out;
    int err;

    pfs_buf_init(&out, BIG_BYTES);
    err = pfs_obj_get(p->store, NULL, name, off, len, &out, NULL);
    if (!err && (out.len != data_len || (data_len && memcmp(out.data, data, data_len) != 0)))
        err = pfs_fail(PFS_ENOTSUP, "%s: its content differs from what was put", name);
    pfs_buf_release(&out);
    return err;
}

static int expect_none(const struct probe *p, const char *name)
{
    struct pfs_obj_info info;
    struct pfs_buf out;
    int err;

    pfs_buf_init(&out, BIG_BYTES);
    err = pfs_obj_get(p->store, NULL, name, 0, UINT64_MAX, &out, NULL);
    pfs_buf_release(&out);
    if (err == PFS_ENOENT)
        err = pfs_obj_head(p->store, NULL, name, &info);
    if (err == PFS_ENOENT)
        return 0;
    return err ? err : pfs_fail(PFS_ENOTSUP, "%s: it exists, but should not", name);
}

static int put_and_get(const struct probe *p)
{
    static const size_t sizes[] = {0, 1, 1000, 1 << 20};
    char name[PFS_OBJ_NAME_MAX];
    const char *names[] = {name};
    struct pfs_obj_info info;
    int err = 0;

    for (unsigned i = 0; i < 4 && !err; i++) {
        const size_t len = sizes[i];

        name_of(p, name, "one", i);
        err = expect_none(p, name);
        if (!err)
            err = pfs_obj_put(p->store, NULL, name, p->data, len, PFS_OBJ_ALWAYS, NULL, NULL);
        if (!err)
            err = expect(p, name, 0, UINT64_MAX, p->data, len);
        if (!err)
            err = pfs_obj_head(p->store, NULL, name, &info);
        if (!err && info.size_bytes != len)
            err = pfs_fail(PFS_ENOTSUP, "%s: its size is wrong", name);
        if (!err && len >= 1000)
            err = expect(p, name, 100, 500, p->data + 100, 500);
        if (!err && len >= 1000)
            err = expect(p, name, len - 10, 500, p->data + len - 10, 10);
        if (!err)
            err = expect(p, name, len, 500, p->data, 0); /* nothing is there */
        if (!err)
            err = pfs_obj_remove(p->store, NULL, names, 1);
        if (!err)
            err = expect_none(p, name);
        if (!err)
            /* Removing a missing object is no error. */
            err = pfs_obj_remove(p->store, NULL, names, 1);
    }
    return err;
}

static int count_one(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    (void)name, (void)info;
    ++*(unsigned *)ctx;
    return 0;
}

static int read_after_write(const struct probe *p)
{
    char name[PFS_OBJ_NAME_MAX];
    const char *names[] = {name};
    int err = 0;

    for (unsigned i = 0; i < ROUNDS && !err; i++) {
        unsigned listed = 0;

        name_of(p, name, "again", i);
        for (unsigned k = 0; k < 3 && !err; k++) {
            err = pfs_obj_put(p->store, NULL, name, p->data + i + k, 100 + k, PFS_OBJ_ALWAYS, NULL,
                              NULL);
            if (!err)
                err = expect(p, name, 0, UINT64_MAX, p->data + i + k, 100 + k);
        }
        if (!err)
            err = pfs_obj_list(p->store, NULL, name, "", count_one, &listed);
        if (!err && listed != 1)
            err = pfs_fail(PFS_ENOTSUP, "%s: it was put, but is not listed", name);
        if (!err)
            err = pfs_obj_remove(p->store, NULL, names, 1);
        if (!err)
            err = expect_none(p, name);
        listed = 0;
        if (!err)
            err = pfs_obj_list(p->store, NULL, name, "", count_one, &listed);
        if (!err && listed != 0)
            err = pfs_fail(PFS_ENOTSUP, "%s: it was removed, but is listed", name);
    }
    return err;
}

/* --- races ------------------------------------------------------------------------------------ */

static int put_if_absent(struct worker *w)
{
    char name[PFS_OBJ_NAME_MAX], body[80];
    int err, len;

    name_of(w->p, name, "absent", w->round);
    len = snprintf(body, sizeof(body), "thread %u", w->number);
    err = pfs_obj_put(w->p->store, NULL, name, body, (size_t)len, PFS_OBJ_IF_ABSENT, NULL, NULL);
    w->won = err == 0;
    w->unknown = err == PFS_EUNKNOWN;
    return err == PFS_EUNKNOWN || err == PFS_EEXIST ? 0 : err;
}

static int absent_race(const struct probe *p)
{
    unsigned won, unknown;
    int err = 0;

    for (unsigned i = 0; i < ROUNDS && !err; i++) {
        err = together(p, i, put_if_absent, &won, &unknown);
        if (!err && (won > 1 || won + unknown < 1))
            err = pfs_fail(PFS_ENOTSUP, "of %d puts of one new object %u succeeded", THREADS, won);
    }
    return err;
}

/* Try to increment the number in an object. *done is false if another thread was faster. */
static int add_one(struct worker *w, const char *name, unsigned n, bool *done)
{
    struct pfs_obj_info info;
    struct pfs_buf found;
    char body[80];
    int err, len;

    *done = false;
    pfs_buf_init(&found, sizeof(body));
    err = pfs_obj_get(w->p->store, NULL, name, 0, UINT64_MAX, &found, &info);
    if (!err)
        err = pfs_buf_add(&found, "", 1);
    if (!err) {
        len = snprintf(body, sizeof(body), "%lu by %u.%u",
                       strtoul((char *)found.data, NULL, 10) + 1, w->number, n);
        err = pfs_obj_put(w->p->store, NULL, name, body, (size_t)len, PFS_OBJ_IF_MATCH, info.etag,
                          NULL);
        *done = !err;
        w->unknown += err == PFS_EUNKNOWN;
        err = err == PFS_ECHANGED || err == PFS_EUNKNOWN ? 0 : err;
    }
    pfs_buf_release(&found);
    return err;
}

static int count_up(struct worker *w)
{
    char name[PFS_OBJ_NAME_MAX];
    unsigned tries = 0;
    bool done;
    int err = 0;

    name_of(w->p, name, "match", 0);
    while (w->won < ROUNDS && !err) {
        err = add_one(w, name, tries, &done);
        w->won += !err && done;
        if (!err && ++tries == TRIES_MAX)
            err = pfs_fail(PFS_ENOTSUP,
                           "of %u tries to replace an unchanged object, only %u succeeded", tries,
                           w->won);
    }
    return err;
}

static int match_race(const struct probe *p)
{
    char name[PFS_OBJ_NAME_MAX];
    struct pfs_buf found;
    unsigned long counted = 0;
    unsigned won, unknown;
    int err;

    name_of(p, name, "match", 0);
    pfs_buf_init(&found, 80);
    err = pfs_obj_put(p->store, NULL, name, "0", 1, PFS_OBJ_ALWAYS, NULL, NULL);
    if (!err)
        err = together(p, 0, count_up, &won, &unknown);
    if (!err)
        err = pfs_obj_get(p->store, NULL, name, 0, UINT64_MAX, &found, NULL);
    if (!err)
        err = pfs_buf_add(&found, "", 1);
    if (!err)
        counted = strtoul((char *)found.data, NULL, 10);
    if (!err && (counted < won || counted > won + unknown))
        err = pfs_fail(PFS_ENOTSUP, "of %u successful replacements, %lu are there", won, counted);
    if (!err)
        err = pfs_obj_put(p->store, NULL, name, "x", 1, PFS_OBJ_IF_MATCH, "0", NULL);
    if (err == 0)
        err = pfs_fail(PFS_ENOTSUP, "an object is replaced although its etag isn't the given one");
    else if (err == PFS_ECHANGED)
        err = 0;
    pfs_buf_release(&found);
    return err;
}

/* --- lists ------------------------------------------------------------------------------------ */

static int put_some(struct worker *w)
{
    char name[PFS_OBJ_NAME_MAX];
    int err = 0;

    for (unsigned i = w->number; i < LISTED && !err; i += THREADS) {
        name_of(w->p, name, "list", i);
        err = pfs_obj_put(w->p->store, NULL, name, "", 0, PFS_OBJ_ALWAYS, NULL, NULL);
    }
    return err;
}

struct in_order {
    const struct probe *p;
    unsigned next;
};

static int is_next(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct in_order *o = ctx;
    char want[PFS_OBJ_NAME_MAX];

    (void)info;
    name_of(o->p, want, "list", o->next++);
    if (strcmp(name, want) == 0)
        return 0;
    return pfs_fail(PFS_ENOTSUP, "the list has '%s' where '%s' should be", name, want);
}

static int list_order(const struct probe *p)
{
    struct in_order o = {.p = p};
    char prefix[PFS_OBJ_NAME_MAX], after[PFS_OBJ_NAME_MAX];
    unsigned won, unknown;
    int err = together(p, 0, put_some, &won, &unknown);

    snprintf(prefix, sizeof(prefix), "%.80s/list/", p->root);
    if (!err)
        err = pfs_obj_list(p->store, NULL, prefix, "", is_next, &o);
    if (!err && o.next != LISTED)
        err = pfs_fail(PFS_ENOTSUP, "%u of %d objects are listed", o.next, LISTED);
    name_of(p, after, "list", LISTED / 2);
    o.next = LISTED / 2 + 1;
    if (!err)
        err = pfs_obj_list(p->store, NULL, prefix, after, is_next, &o);
    if (!err && o.next != LISTED)
        err = pfs_fail(PFS_ENOTSUP, "a list that begins in the middle ends at %u of %d", o.next,
                       LISTED);
    return err;
}

/* --- cleaning up ------------------------------------------------------------------------------ */

struct names {
    char **v;
    unsigned n;
};

static int keep_name(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct names *l = ctx;

    (void)info;
    if (pfs_array_grow(&l->v, l->n, 1, sizeof(*l->v)))
        return PFS_ENOMEM;
    l->v[l->n] = strdup(name);
    return l->v[l->n++] ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int clean_up(const struct probe *p)
{
    struct names l = {NULL, 0};
    char prefix[100];
    unsigned left = 0;
    int err;

    snprintf(prefix, sizeof(prefix), "%s/", p->root);
    err = pfs_obj_list(p->store, NULL, prefix, "", keep_name, &l);
    if (!err)
        err = pfs_obj_remove(p->store, NULL, (const char *const *)l.v, l.n);
    if (!err)
        err = pfs_obj_list(p->store, NULL, prefix, "", count_one, &left);
    if (!err && left)
        err = pfs_fail(PFS_ENOTSUP, "%u objects were removed, but are listed", left);
    for (unsigned i = 0; i < l.n; i++)
        free(l.v[i]);
    free(l.v);
    return err;
}

/* --- speed ------------------------------------------------------------------------------------ */

static int by_value(const void *x, const void *y)
{
    const double *a = x, *b = y;

    return *a < *b ? -1 : *a > *b;
}

static int small_times(const struct probe *p, struct pfs_obj_measured *m)
{
    double put[SMALL_TIMES], get[SMALL_TIMES];
    char name[PFS_OBJ_NAME_MAX];
    int err = 0;

    for (unsigned i = 0; i < SMALL_TIMES && !err; i++) {
        uint64_t start = pfs_mono_ns();

        name_of(p, name, "small", i);
        err = pfs_obj_put(p->store, NULL, name, p->data, SMALL_BYTES, PFS_OBJ_ALWAYS, NULL, NULL);
        put[i] = (double)(pfs_mono_ns() - start) / 1e6;
        start = pfs_mono_ns();
        if (!err)
            err = expect(p, name, 0, UINT64_MAX, p->data, SMALL_BYTES);
        get[i] = (double)(pfs_mono_ns() - start) / 1e6;
    }
    if (err)
        return err;
    qsort(put, SMALL_TIMES, sizeof(put[0]), by_value);
    qsort(get, SMALL_TIMES, sizeof(get[0]), by_value);
    m->put_ms = put[SMALL_TIMES / 2];
    m->get_ms = get[SMALL_TIMES / 2];
    return 0;
}

static int put_big(struct worker *w)
{
    char name[PFS_OBJ_NAME_MAX];

    name_of(w->p, name, "big", w->number);
    return pfs_obj_put(w->p->store, NULL, name, w->p->data, BIG_BYTES, PFS_OBJ_ALWAYS, NULL, NULL);
}

static int get_big(struct worker *w)
{
    char name[PFS_OBJ_NAME_MAX];

    name_of(w->p, name, "big", w->number);
    return expect(w->p, name, 0, UINT64_MAX, w->p->data, BIG_BYTES);
}

static int measure(const struct probe *p, struct pfs_obj_measured *m)
{
    const double mib = (double)THREADS * (double)BIG_BYTES / 1048576;
    uint64_t start;
    unsigned won, unknown;
    int err = small_times(p, m);

    start = pfs_mono_ns();
    if (!err)
        err = together(p, 0, put_big, &won, &unknown);
    m->put_mib_s = mib * 1e9 / (double)(pfs_mono_ns() - start);
    start = pfs_mono_ns();
    if (!err)
        err = together(p, 0, get_big, &won, &unknown);
    m->get_mib_s = mib * 1e9 / (double)(pfs_mono_ns() - start);
    return err;
}

static int conditions(const struct probe *p)
{
    return pfs_obj_check_conditions(p->store, NULL);
}

/* --- the whole probe -------------------------------------------------------------------------- */

int pfs_obj_probe(struct pfs_objstore *store, bool quick, pfs_obj_probe_cb *cb, void *ctx,
                  struct pfs_obj_measured *measured)
{
    static const struct {
        const char *what;
        int (*check)(const struct probe *p);
        bool quick, full;
    } steps[] = {
        {"an object is put, read whole and in parts, removed", put_and_get, true, true},
        {"a put has no effect if its condition doesn't hold", conditions, true, false},
        {"what was put or removed is seen at once", read_after_write, false, true},
        {"of several puts if absent one wins", absent_race, false, true},
        {"replacements if unchanged are never lost", match_race, false, true},
        {"lists are complete and in order", list_order, false, true},
    };
    struct probe p = {.store = store, .data = malloc(BIG_BYTES)};
    bool reached = true;
    int err, result = 0;

    memset(measured, 0, sizeof(*measured));
    if (!p.data || RAND_bytes(p.data, (int)BIG_BYTES) != 1) {
        free(p.data);
        return pfs_fail(PFS_ENOMEM, "out of memory, or can't get random numbers");
    }
    snprintf(p.root, sizeof(p.root), PFS_OBJ_SCRATCH "%016llx",
             (unsigned long long)pfs_random_id());
    for (unsigned i = 0; i < sizeof(steps) / sizeof(steps[0]) && reached; i++) {
        if (quick ? !steps[i].quick : !steps[i].full)
            continue;
        err = steps[i].check(&p);
        cb(ctx, steps[i].what, err, err ? pfs_err_message() : "");
        reached = i > 0 || !err;
        result = result ? result : err;
    }
    if (!result && !quick) {
        result = measure(&p, measured);
        if (result)
            cb(ctx, "its speed", result, pfs_err_message());
    }
    if (reached) {
        err = clean_up(&p);
        cb(ctx, "all of it is removed again", err, err ? pfs_err_message() : "");
        result = result ? result : err;
    }
    free(p.data);
    return result ? pfs_fail(PFS_ENOTSUP, "%s isn't a store that pagefs can use", store->url) : 0;
}
