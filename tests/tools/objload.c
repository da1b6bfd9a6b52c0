/* Load for an object store: objload STORE OPTIONS SECONDS [THREADS [noparts|doubtful]]
 *
 * Each thread puts, replaces, reads, lists and removes objects of its own and knows what they must
 * be; all of them count one object up, by replacing it if it is unchanged. Whatever happens to
 * requests, a call may only succeed and be right, or fail with an error that says that nothing is
 * known: then the next look tells. noparts: objects are read whole, of which the store can tell
 * whether they were damaged on the way, and of lists, of which it can't, nothing is expected.
 * doubtful: requests may be delivered twice, so that a count that is said to have lost may have
 * been made. It ends at the first wrong thing, or after SECONDS. Prints what was done; exit code 1
 * if anything was wrong. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "objstore/objstore.h"

#define OBJECTS     16
#define BYTES_MAX   60000
#define THREADS_MAX 16
#define CALL_NS     (20 * PFS_NS_PER_S)

struct object {
    unsigned char bytes[2][BYTES_MAX]; /* what it is, and what it may be instead */
    size_t len[2];
    bool there[2];
    bool sure; /* only the first may be */
};

struct worker {
    struct pfs_objstore *store;
    unsigned number;
    bool parts, doubtful;
    uint64_t until_ns, random;
    struct object *objects;
    unsigned long done, unknown, counted, maybe_counted, wrong;
    pthread_t thread;
};

static atomic_bool any_wrong;

static uint64_t next_random(uint64_t *state)
{
    *state ^= *state << 13;
    *state ^= *state >> 7;
    *state ^= *state << 17;
    return *state;
}

static void name_of(const struct worker *w, unsigned i, char name[64])
{
    snprintf(name, 64, "load/%02u/%02u", w->number, i);
}

static void wrong(struct worker *w, const char *name, const char *what)
{
    w->wrong++;
    atomic_store(&any_wrong, true);
    fprintf(stderr, "objload: %s: %s (%s)\n", name, what, pfs_err_message());
}

static struct pfs_obj_call a_while(void)
{
    return (struct pfs_obj_call){.deadline_ns = pfs_mono_ns() + CALL_NS};
}

/* What the object may be from now on, if the call that was to make it so ended like this. */
static void settle(struct object *o, int err)
{
    if (err == PFS_EUNKNOWN)
        o->sure = false;
    else if (err)
        return; /* that says that nothing was changed */
    else {
        memcpy(o->bytes[0], o->bytes[1], o->len[1]);
        o->len[0] = o->len[1];
        o->there[0] = o->there[1];
        o->sure = true;
    }
}

static bool matches(const struct object *o, unsigned i, bool there, const struct pfs_buf *found)
{
    return o->there[i] == there &&
           (!there || (found->len == o->len[i] &&
                       (found->len == 0 || memcmp(found->data, o->bytes[i], found->len) == 0)));
}

static void check_object(struct worker *w, struct object *o, const char *name)
{
    struct pfs_obj_call call = a_while();
    struct pfs_buf found;
    int err;

    pfs_buf_init(&found, BYTES_MAX);
    err = pfs_obj_get(w->store, &call, name, 0, UINT64_MAX, &found, NULL);
    if (err && err != PFS_ENOENT) {
        w->unknown++;
    } else if (matches(o, 0, !err, &found)) {
        o->sure = true;
    } else if (!o->sure && matches(o, 1, !err, &found)) {
        settle(o, 0);
    } else {
        wrong(w, name, "it isn't what it must be");
    }
    pfs_buf_release(&found);
}

static void check_part(struct worker *w, struct object *o, const char *name)
{
    struct pfs_obj_call call = a_while();
    const size_t off = next_random(&w->random) % (BYTES_MAX / 2), len = BYTES_MAX / 4;
    const size_t want = off >= o->len[0] ? 0 : o->len[0] - off < len ? o->len[0] - off : len;
    struct pfs_buf found;
    int err;

    if (!w->parts || !o->there[0])
        return;
    pfs_buf_init(&found, BYTES_MAX);
    err = pfs_obj_get(w->store, &call, name, off, len, &found, NULL);
    if (err == PFS_ENOENT)
        wrong(w, name, "it is gone");
    else if (err)
        w->unknown++;
    else if (found.len != want || (want && memcmp(found.data, o->bytes[0] + off, want) != 0))
        wrong(w, name, "a part of it isn't what it must be");
    pfs_buf_release(&found);
}

static void put(struct worker *w, struct object *o, const char *name)
{
    struct pfs_obj_call call = a_while();
    const bool absent = next_random(&w->random) % 2 && o->sure;
    int err;

    o->len[1] = next_random(&w->random) % BYTES_MAX;
    for (size_t k = 0; k + 8 <= o->len[1]; k += 8) {
        const uint64_t noise = next_random(&w->random);

        memcpy(o->bytes[1] + k, &noise, 8);
    }
    memset(o->bytes[1] + o->len[1] / 8 * 8, 1, o->len[1] % 8);
    o->there[1] = true;
    err = pfs_obj_put(w->store, &call, name, o->bytes[1], o->len[1],
                      absent ? PFS_OBJ_IF_ABSENT : PFS_OBJ_ALWAYS, NULL, NULL);
    if (absent && err == PFS_EEXIST) {
        if (!o->there[0])
            wrong(w, name, "it is said to be there");
        return;
    }
    if (absent && !err && o->there[0])
        wrong(w, name, "it was put over what is there");
    w->unknown += err != 0;
    settle(o, err);
}

static void take_away(struct worker *w, struct object *o, const char *name)
{
    struct pfs_obj_call call = a_while();
    int err;

    o->there[1] = false;
    err = pfs_obj_remove(w->store, &call, &name, 1);
    w->unknown += err != 0;
    settle(o, err);
}

static int count_listed(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    (void)name, (void)info;
    ++*(unsigned *)ctx;
    return 0;
}

static void list(struct worker *w)
{
    struct pfs_obj_call call = a_while();
    unsigned listed = 0, least = 0, most = 0;
    char prefix[64];

    snprintf(prefix, sizeof(prefix), "load/%02u/", w->number);
    for (unsigned i = 0; i < OBJECTS; i++) {
        const struct object *o = &w->objects[i];

        least += o->sure ? o->there[0] : o->there[0] && o->there[1];
        most += o->sure ? o->there[0] : o->there[0] || o->there[1];
    }
    if (pfs_obj_list(w->store, &call, prefix, "", count_listed, &listed))
        w->unknown++;
    else if (w->parts && (listed < least || listed > most))
        wrong(w, prefix, "the list has more or fewer than there must be");
}

static void count_up(struct worker *w)
{
    struct pfs_obj_call call = a_while();
    struct pfs_obj_info info;
    struct pfs_buf found;
    char body[80];
    int err, len;

    pfs_buf_init(&found, sizeof(body));
    err = pfs_obj_get(w->store, &call, "load/counter", 0, UINT64_MAX, &found, &info);
    if (!err)
        err = pfs_buf_add(&found, "", 1);
    if (!err) {
        len = snprintf(body, sizeof(body), "%lu %u.%lu", strtoul((char *)found.data, NULL, 10) + 1,
                       w->number, w->done);
        err = pfs_obj_put(w->store, &call, "load/counter", body, (size_t)len, PFS_OBJ_IF_MATCH,
                          info.etag, NULL);
        if (!err)
            w->counted++;
        else if (err == PFS_EUNKNOWN || w->doubtful)
            w->maybe_counted++;
    }
    pfs_buf_release(&found);
}

static void *work(void *arg)
{
    struct worker *w = arg;
    char name[64];

    for (; !atomic_load(&any_wrong) && (w->done == 0 || pfs_mono_ns() < w->until_ns); w->done++) {
        const unsigned i = (unsigned)(next_random(&w->random) % OBJECTS);
        struct object *o = &w->objects[i];

        name_of(w, i, name);
        if (!o->sure) {
            check_object(w, o, name);
            continue;
        }
        switch (next_random(&w->random) % 8) {
        case 0:
        case 1:
            put(w, o, name);
            break;
        case 2:
            take_away(w, o, name);
            break;
        case 3:
            list(w);
            break;
        case 4:
            count_up(w);
            break;
        case 5:
            check_part(w, o, name);
            break;
        default:
            check_object(w, o, name);
        }
    }
    return NULL;
}

static unsigned long counter(struct pfs_objstore *store)
{
    unsigned long n = 0;
    struct pfs_buf found;

    pfs_buf_init(&found, 80);
    if (pfs_obj_get(store, NULL, "load/counter", 0, UINT64_MAX, &found, NULL) ||
        pfs_buf_add(&found, "", 1)) {
        fprintf(stderr, "objload: %s\n", pfs_err_message());
        exit(1);
    }
    n = strtoul((char *)found.data, NULL, 10);
    pfs_buf_release(&found);
    return n;
}

int main(int argc, char **argv)
{
    static struct worker w[THREADS_MAX];
    const unsigned n = argc > 4 ? (unsigned)atoi(argv[4]) : 4;
    unsigned long done = 0, unknown = 0, counted = 0, maybe = 0, wrong_n = 0, found;
    struct pfs_obj_stats stats;
    struct pfs_objstore *store;

    if (argc < 4 || n > THREADS_MAX) {
        fprintf(stderr, "Usage: objload STORE OPTIONS SECONDS [THREADS [noparts|doubtful]]\n");
        return 2;
    }
    if (pfs_objstore_open(argv[1], *argv[2] ? argv[2] : NULL, &store) ||
        pfs_obj_put(store, NULL, "load/counter", "0", 1, PFS_OBJ_ALWAYS, NULL, NULL)) {
        fprintf(stderr, "objload: %s\n", pfs_err_message());
        return 1;
    }
    for (unsigned i = 0; i < n; i++) {
        w[i] = (struct worker){.store = store,
                               .number = i,
                               .parts = argc < 6 || strcmp(argv[5], "noparts") != 0,
                               .doubtful = argc > 5 && strcmp(argv[5], "doubtful") == 0,
                               .random = pfs_wall_ns() * (i + 1) | 1,
                               .until_ns = pfs_mono_ns() + (uint64_t)atoi(argv[3]) * PFS_NS_PER_S,
                               .objects = calloc(OBJECTS, sizeof(struct object))};
        if (!w[i].objects || pthread_create(&w[i].thread, NULL, work, &w[i]))
            abort();
    }
    for (unsigned i = 0; i < n; i++) {
        pthread_join(w[i].thread, NULL);
        done += w[i].done;
        unknown += w[i].unknown;
        counted += w[i].counted;
        maybe += w[i].maybe_counted;
        wrong_n += w[i].wrong;
        free(w[i].objects);
    }
    found = counter(store);
    if (found < counted || found > counted + maybe) {
        fprintf(stderr, "objload: %lu counted, but it should be %lu to %lu\n", found, counted,
                counted + maybe);
        wrong_n++;
    }
    pfs_obj_stats(store, &stats);
    printf("done=%lu unknown=%lu counted=%lu maybe=%lu wrong=%lu retries=%llu\n", done, unknown,
           counted, maybe, wrong_n, (unsigned long long)stats.retries);
    pfs_objstore_close(store);
    return wrong_n > 0;
}
