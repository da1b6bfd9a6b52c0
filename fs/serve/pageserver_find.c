/* Opens and closes the client of a volume's pageservers. Opening finds out which volume they serve,
 * and which pageserver owns it. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "base/peer_error.h"
#include "base/uuid.h"
#include "base/waiting.h"
#include "fs/serve/pageserver_client_impl.h"

#define OPENING_MS 30000 /* for one of many volumes to open, or to move after its owner's death */

static const uint8_t no_uuid[16];

int pfs_pageservers_add(struct pfs_pageservers *ps, const char *address, unsigned *index)
{
    struct pfs_known_server *s;
    int err = 0;

    if (atomic_flag_test_and_set(&ps->grows))
        return PFS_EBUSY;
    for (s = ps->servers; s < ps->servers + ps->n && strcmp(s->address, address) != 0;)
        s++;
    *index = (unsigned)(s - ps->servers);
    if (*index == PFS_PAGESERVERS_MAX) {
        err = pfs_fail(PFS_EINVAL, "more than %d pageservers", PFS_PAGESERVERS_MAX);
    } else if (*index == ps->n) {
        *s = (struct pfs_known_server){.id = pfs_checksum(address, strlen(address))};
        snprintf(s->address, sizeof(s->address), "%s", address);
        ps->pool.address = s->address;
        err = pfs_pool_create(&ps->pool, &s->pool);
        ps->n += !err;
    }
    atomic_flag_clear(&ps->grows);
    return err;
}

static int add_servers(struct pfs_pageservers *ps, const struct pfs_pageservers_config *config)
{
    struct pfs_path addresses = pfs_path("%s", config->addresses);
    char *save = NULL;
    unsigned index;
    int err = 0;

    ps->pool = (struct pfs_pool_config){
        .tls = config->tls, .own = &ps->own, .end = &ps->end, .size = config->pool};
    if (!ps->pool.size.max)
        ps->pool.size = (struct pfs_pool_size){PFS_POOL_MIN, PFS_POOL_MAX, PFS_POOL_IDLE_S};
    for (char *at = strtok_r(addresses.s, "+", &save); at && !err; at = strtok_r(NULL, "+", &save))
        err = pfs_pageservers_add(ps, at, &index);
    if (!err && !ps->n)
        err = pfs_fail(PFS_EINVAL, "no pageserver address in '%s'", config->addresses);
    return err;
}

/* Learn from any of them which volume it is. Connections that name it are made later. */
static int greet_each(struct pfs_pageservers *ps, bool is_hasty)
{
    static const struct pfs_call call;
    const struct pfs_question q = {.call = &call,
                                   .patience_ms = SILENT_MS,
                                   .is_hasty = is_hasty,
                                   .is_first = !ps->were_reached};
    int err = PFS_EIO;

    for (unsigned i = 0; i < ps->n && err && err != PFS_ECANCELED; i++) {
        struct pfs_pooled *pooled;

        err = pfs_pageservers_connect(&ps->servers[i], &q, &pooled);
        if (err)
            continue;
        memcpy(ps->own.uuid, pfs_conn_greeting(pooled->conn)->uuid, 16);
        pfs_pool_put(ps->servers[i].pool, pooled, false);
        ps->owner = i; /* begin the search here */
    }
    return err;
}

/* One that hangs must not hold up the others, so all get a short turn before any gets a long
 * one. */
static int learn_volume(struct pfs_pageservers *ps)
{
    const uint64_t began_ms = pfs_mono_ms();
    const int err = greet_each(ps, ps->n > 1);

    if (!err || err == PFS_ECANCELED || ps->n == 1 || pfs_mono_ms() - began_ms < GREET_MS)
        return err;
    return greet_each(ps, false);
}

/* --- one of many volumes ---------------------------------------------------------------------- */

/* Take the volume's uuid and all pageservers from the answer to volume.resolve. */
static int take_resolved(struct pfs_pageservers *ps, struct pfs_answer *answer)
{
    struct pfs_version said;
    const json_t *error, *address;
    json_t *doc = NULL;
    unsigned index;
    size_t i;
    int err = 0;

    if (pfs_answer_next(answer, &said) == 0)
        doc = json_loadb(said.data, said.len, 0, NULL);
    error = json_object_get(doc, "error");
    if (error)
        err = pfs_peer_error_take(error);
    else if (pfs_uuid_parse(pfs_json_string(doc, "uuid"), ps->own.uuid))
        err = pfs_answer_fail_mismatch();
    json_array_foreach(json_object_get(doc, "pageservers"), i, address) {
        if (!err && !ps->only_these && json_is_string(address))
            (void)pfs_pageservers_add(ps, json_string_value(address), &index);
    }
    json_decref(doc);
    for (i = 0; i < ps->n; i++) /* these connections are about the prefix */
        pfs_pool_empty(ps->servers[i].pool);
    return err;
}

/* Any of them knows the name. */
static int resolve(struct pfs_pageservers *ps, const char *name)
{
    json_t *request = json_pack("{s:s, s:o}", "op", "volume.resolve", "name", pfs_json_text(name));
    char *text = json_dumps(request, JSON_COMPACT), owner[PFS_SERVER_ADDRESS];
    const struct pfs_call call = {.kind = PFS_CALL_REQUEST,
                                  .count = PFS_REQUEST_REPEATS,
                                  .text = text,
                                  .text_len = text ? strlen(text) : 0};
    struct pfs_reply reply;
    const struct pfs_question q = {
        .call = &call, .reply = &reply, .patience_ms = SILENT_MS, .owner = owner};
    bool over = false;
    int err;

    pfs_buf_init(&reply.bytes, PFS_MESSAGE_DATA_MAX);
    err = text ? pfs_pageservers_call_each(ps, &q, &over) : pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = take_resolved(ps, &reply.answer);
    pfs_buf_release(&reply.bytes);
    json_decref(request);
    free(text);
    return err == PFS_EAGAIN ? PFS_EIO : err;
}

/* The greeting has told whether they serve one volume or many: find the one that is wanted. */
static int choose_volume(struct pfs_pageservers *ps, const struct pfs_pageservers_config *config)
{
    const bool is_known = memcmp(config->uuid, no_uuid, 16) != 0;
    const char *address = ps->servers[ps->owner].address;
    char uuid[PFS_UUID_TEXT];

    ps->has_many = memcmp(ps->own.uuid, no_uuid, 16) == 0;
    pfs_uuid_print(config->uuid, uuid);
    if (ps->has_many && config->name)
        return resolve(ps, is_known ? uuid : config->name);
    if (config->name && memcmp(config->uuid, ps->own.uuid, 16) != 0)
        return pfs_fail(
            PFS_EINVAL,
            "'%s' is not a volume's UUID, and the pageserver at %s doesn't support names: it "
            "serves only one volume, since it runs without --volumes. Use pagefs://%s",
            config->name, address, config->addresses);
    return ps->has_many && !config->or_all ? pfs_pageservers_need_name(config->addresses) : 0;
}

int pfs_pageservers_need_name(const char *addresses)
{
    return pfs_fail(PFS_EINVAL,
                    "pagefs://%s serves many volumes: name one, as in pagefs://%s/NAME; `pagefs "
                    "volume list -V pagefs://%s` shows them",
                    addresses, addresses, addresses);
}

static int find_volume(struct pfs_pageservers *ps, const struct pfs_pageservers_config *config)
{
    int err;

    memcpy(ps->own.uuid, config->name ? no_uuid : config->uuid, 16);
    err = learn_volume(ps);
    return err ? err : choose_volume(ps, config);
}

/* --- the owner -------------------------------------------------------------------------------- */

/* Ask the one that a standby has named, if it is new. It stays in the list only if it answers.
 * err: why none in the list has. */
static int ask_named(struct pfs_pageservers *ps, const struct pfs_question *q, int err, bool *over)
{
    const unsigned n = ps->n;
    unsigned at;

    if (!*q->owner || n == PFS_PAGESERVERS_MAX || pfs_pageservers_add(ps, q->owner, &at) || at < n)
        return err;
    q->reply->bytes.len = 0;
    err = pfs_pageservers_call_one(ps, &ps->servers[at], q, over);
    if (*over) {
        ps->owner = at;
        return err;
    }
    pfs_pool_destroy(ps->servers[--ps->n].pool);
    pfs_fail_not_owner(pfs_err_save().message); /* which begins with its address */
    return PFS_EIO;
}

/* Wait until one of them has the volume. One that stands by may be about to replace an owner that
 * hangs, and gets its time for that after the wait for the silent one. */
static int find_owner(struct pfs_pageservers *ps, uint64_t until_ms,
                      const struct pfs_pageservers_config *config)
{
    const struct pfs_call call = {
        .kind = PFS_CALL_REQUEST, .count = PFS_REQUEST_READERS, .lsn = PFS_LSN_MAX};
    struct pfs_reply reply;
    char owner[PFS_SERVER_ADDRESS] = "";
    struct pfs_question q = {
        .call = &call, .reply = &reply, .patience_ms = SILENT_MS, .owner = owner};
    const uint64_t began_ns = pfs_mono_ns(), opened_ms = pfs_mono_ms() + OPENING_MS;
    bool over = false;
    int err;

    pfs_buf_init(&reply.bytes, PFS_MESSAGE_DATA_MAX);
    if (ps->has_many)
        until_ms = pfs_max64(until_ms, opened_ms);
    for (unsigned round = 0;; round++) {
        q.is_hasty = round == 0 && ps->n > 1;
        err = pfs_pageservers_call_each(ps, &q, &over);
        if (!over && !config->only_these)
            err = ask_named(ps, &q, err, &over);
        if (round == 1 && ps->n > 1)
            until_ms = pfs_max64(until_ms, pfs_mono_ms()) + 2 * config->wait_ms;
        /* If the URL has a UUID, only this answer shows that the volume is one of many. */
        const bool is_opening = err == PFS_EAGAIN && pfs_err_reason(err) == PFS_REASON_NONE;
        const uint64_t limit_ms = pfs_max64(until_ms, is_opening ? opened_ms : 0);

        if (!over && (ps->has_many || is_opening))
            pfs_waiting_for(began_ns, limit_ms * 1000000, "a pageserver to open the volume: %s",
                            pfs_err_message());
        if (over || (!q.is_hasty && pfs_mono_ms() >= limit_ms) ||
            pfs_wait_for(&ps->end, NULL, PAUSE_MS))
            break;
    }
    pfs_waiting_over();
    pfs_buf_release(&reply.bytes);
    return err == PFS_EAGAIN ? PFS_EIO : err;
}

/* --- the object ------------------------------------------------------------------------------- */

int pfs_pageservers_open(const struct pfs_pageservers_config *config, struct pfs_pageservers **out)
{
    struct pfs_pageservers *ps = calloc(1, sizeof(*ps));
    const uint64_t until_ms = pfs_mono_ms() + config->wait_ms;
    int err;

    if (!ps)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&ps->mu, NULL);
    snprintf(ps->zone, sizeof(ps->zone), "%s", config->zone ? config->zone : "");
    ps->base.call = pfs_pageservers_call;
    ps->problems = config->problems;
    ps->own = (struct pfs_greeting){.role = PFS_ROLE_WRITER, .want = PFS_WANT_CALLS};
    ps->only_these = config->only_these;
    ps->were_reached = config->were_reached;
    ps->end.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    ps->interrupt_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    err = ps->end.fd < 0 || ps->interrupt_fd < 0 ? pfs_fail_errno(errno, "eventfd")
                                                 : add_servers(ps, config);
    if (!err)
        err = find_volume(ps, config);
    while (err == PFS_EIO && pfs_mono_ms() < until_ms &&
           pfs_wait_for(&ps->end, NULL, PAUSE_MS) == 0) {
        pfs_waiting_for((until_ms - config->wait_ms) * 1000000, until_ms * 1000000,
                        "a pageserver: %s", pfs_err_message());
        err = find_volume(ps, config);
    }
    pfs_waiting_over();
    if (!err && memcmp(ps->own.uuid, no_uuid, 16) != 0)
        err = find_owner(ps, until_ms, config);
    if (err) {
        pfs_pageservers_close(ps);
        return err;
    }
    ps->near = config->near ? config->near - 1 : (unsigned)pfs_random_below(ps->n);
    if (!config->near && (ps->has_many || ps->servers[ps->near].away))
        ps->near = ps->owner;
    *out = ps;
    return 0;
}

void pfs_pageservers_stop(struct pfs_pageservers *ps)
{
    const uint64_t one = 1;

    if (ps && write(ps->end.fd, &one, sizeof(one)) != sizeof(one))
        pfs_log_warn("mount", "eventfd: %s", strerror(errno));
}

void pfs_pageservers_stop_in(struct pfs_pageservers *ps, unsigned ms)
{
    ps->end.ms = pfs_mono_ms() + ms;
}

void pfs_pageservers_close(struct pfs_pageservers *ps)
{
    if (!ps)
        return;
    for (unsigned i = 0; i < ps->n; i++)
        pfs_pool_destroy(ps->servers[i].pool);
    if (ps->end.fd >= 0)
        close(ps->end.fd);
    if (ps->interrupt_fd >= 0)
        close(ps->interrupt_fd);
    pfs_pool_hang_up(ps->line);
    pthread_mutex_destroy(&ps->mu);
    free(ps);
}

struct pfs_caller *pfs_pageservers_caller(struct pfs_pageservers *ps)
{
    return &ps->base;
}

const uint8_t *pfs_pageservers_uuid(const struct pfs_pageservers *ps)
{
    return ps->own.uuid;
}

bool pfs_pageservers_have_many(const struct pfs_pageservers *ps)
{
    return ps->has_many || ps->listed; /* a URL with a UUID doesn't show it */
}
