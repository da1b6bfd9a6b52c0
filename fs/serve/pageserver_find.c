/* Opening and closing a volume's pageservers: finds out which volume they serve, and which of them
 * has it. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/waiting.h"
#include "fs/serve/pageserver_client_impl.h"

static int add_server(struct pfs_pageservers *ps, const char *address)
{
    struct pfs_known_server *s = &ps->servers[ps->n];
    int err;

    *s = (struct pfs_known_server){.address = ps->pool.address = address};
    err = pfs_pool_create(&ps->pool, &s->pool);
    ps->n += !err;
    return err;
}

static int add_servers(struct pfs_pageservers *ps, const struct pfs_pageservers_config *config)
{
    char *save = NULL;
    int err = 0;

    ps->pool = (struct pfs_pool_config){
        .tls = config->tls, .own = &ps->own, .end = &ps->end, .size = config->pool};
    if (!ps->pool.size.max)
        ps->pool.size = (struct pfs_pool_size){PFS_POOL_MIN, PFS_POOL_MAX, PFS_POOL_IDLE_S};
    ps->addresses = strdup(config->addresses);
    if (!ps->addresses)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (char *at = strtok_r(ps->addresses, "+", &save); at && !err;
         at = strtok_r(NULL, "+", &save)) {
        if (ps->n == PFS_PAGESERVERS_MAX)
            return pfs_fail(PFS_EINVAL, "more than %d pageservers: %s", PFS_PAGESERVERS_MAX,
                            config->addresses);
        err = add_server(ps, at);
    }
    if (!err && !ps->n)
        err = pfs_fail(PFS_EINVAL, "no pageserver address in '%s'", config->addresses);
    return err;
}

/* Learn from any of them which volume it is. Connections that name it are made later. */
static int greet_each(struct pfs_pageservers *ps, bool is_hasty)
{
    static const struct pfs_call call;
    const struct pfs_question q = {.call = &call, .patience_ms = SILENT_MS, .is_hasty = is_hasty};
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

/* Ask the one that a standby has named, if it is new. It stays in the list only if it answers.
 * err: why none in the list has. */
static int ask_named(struct pfs_pageservers *ps, const struct pfs_question *q, int err, bool *over)
{
    for (unsigned i = 0; i < ps->n; i++)
        if (strcmp(ps->servers[i].address, q->owner->s) == 0)
            return err;
    if (!*q->owner->s || ps->n == PFS_PAGESERVERS_MAX)
        return err;
    snprintf(ps->named, sizeof(ps->named), "%.290s", q->owner->s);
    err = add_server(ps, ps->named);
    if (err)
        return err;
    q->reply->bytes.len = 0;
    err = pfs_pageservers_call_one(ps, &ps->servers[ps->n - 1], q, over);
    if (*over) {
        ps->owner = ps->n - 1;
        return err;
    }
    pfs_pool_destroy(ps->servers[--ps->n].pool);
    return pfs_fail(PFS_EIO, "%s", pfs_path(PFS_STANDS_BY_FOR "%s", pfs_err_message()).s);
}

/* Wait until one of them has the volume. One that stands by may be about to replace an owner that
 * hangs, and gets its time for that after the wait for the silent one. */
static int find_owner(struct pfs_pageservers *ps, uint64_t until_ms,
                      const struct pfs_pageservers_config *config)
{
    const struct pfs_call call = {.kind = PFS_CALL_REQUEST, .lsn = PFS_LSN_MAX};
    struct pfs_reply reply;
    struct pfs_path owner = {""};
    struct pfs_question q = {
        .call = &call, .reply = &reply, .patience_ms = SILENT_MS, .owner = &owner};
    bool over = false;
    int err;

    pfs_buf_init(&reply.bytes, PFS_MESSAGE_DATA_MAX);
    for (unsigned round = 0;; round++) {
        q.is_hasty = round == 0 && ps->n > 1;
        err = pfs_pageservers_call_each(ps, &q, &over);
        if (!over && !config->only_these)
            err = ask_named(ps, &q, err, &over);
        if (round == 1 && ps->n > 1)
            until_ms = pfs_max64(until_ms, pfs_mono_ms()) + 2 * config->wait_ms;
        if (over || (!q.is_hasty && pfs_mono_ms() >= until_ms) ||
            pfs_wait_for(&ps->end, NULL, PAUSE_MS))
            break;
    }
    pfs_buf_release(&reply.bytes);
    return err == PFS_EAGAIN ? pfs_fail(PFS_EIO, "%s", pfs_err_message()) : err;
}

int pfs_pageservers_open(const struct pfs_pageservers_config *config, struct pfs_pageservers **out)
{
    struct pfs_pageservers *ps = calloc(1, sizeof(*ps));
    const uint64_t until_ms = pfs_mono_ms() + config->wait_ms;
    int err;

    if (!ps)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    ps->base.call = pfs_pageservers_call;
    ps->problems = config->problems;
    ps->own = (struct pfs_greeting){.role = PFS_ROLE_WRITER, .want = PFS_WANT_CALLS};
    memcpy(ps->own.uuid, config->uuid, 16);
    ps->end.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    ps->interrupt_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    err = ps->end.fd < 0 || ps->interrupt_fd < 0 ? pfs_fail_errno(errno, "eventfd")
                                                 : add_servers(ps, config);
    if (!err)
        err = learn_volume(ps);
    while (err == PFS_EIO && pfs_mono_ms() < until_ms &&
           pfs_wait_for(&ps->end, NULL, PAUSE_MS) == 0) {
        pfs_waiting_for((until_ms - config->wait_ms) * 1000000, until_ms * 1000000,
                        "a pageserver: %s", pfs_err_message());
        err = learn_volume(ps);
    }
    pfs_waiting_over();
    if (!err)
        err = find_owner(ps, until_ms, config);
    if (err) {
        pfs_pageservers_close(ps);
        return err;
    }
    ps->near = config->near ? config->near - 1 : (unsigned)pfs_random_below(ps->n);
    if (!config->near && ps->servers[ps->near].away)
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
    free(ps->addresses);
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
