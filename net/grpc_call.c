#include "net/grpc_call.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "net/grpc_message.h"

/* --- results ---------------------------------------------------------------------------------- */

int pfs_grpc_fail(enum pfs_grpc_code code, const char *fmt, ...)
{
    char text[1024];
    va_list args;

    assert(code > PFS_GRPC_OK && code < PFS_GRPC_CODES);
    va_start(args, fmt);
    vsnprintf(text, sizeof(text), fmt, args);
    va_end(args);
    return pfs_fail((int)code, "%s", text);
}

enum pfs_grpc_code pfs_grpc_code_of(int result)
{
    switch (result) {
    case PFS_ENOENT:
        return PFS_GRPC_NOT_FOUND;
    case PFS_EEXIST:
        return PFS_GRPC_ALREADY_EXISTS;
    case PFS_EINVAL:
    case PFS_ENAMETOOLONG:
        return PFS_GRPC_INVALID_ARGUMENT;
    case PFS_ERANGE:
    case PFS_EFBIG:
        return PFS_GRPC_OUT_OF_RANGE;
    case PFS_EACCES:
    case PFS_EPERM:
        return PFS_GRPC_PERMISSION_DENIED;
    case PFS_ENOSPC:
    case PFS_EDQUOT:
        return PFS_GRPC_RESOURCE_EXHAUSTED;
    case PFS_EBUSY:
    case PFS_EROFS:
    case PFS_EFENCED:
    case PFS_ENOTEMPTY:
        return PFS_GRPC_FAILED_PRECONDITION;
    case PFS_ECHANGED:
        return PFS_GRPC_ABORTED;
    case PFS_EIO:
    case PFS_EAGAIN:
    case PFS_EUNKNOWN:
    case PFS_ENOMEM:
        return PFS_GRPC_UNAVAILABLE;
    case PFS_ECANCELED:
        return PFS_GRPC_CANCELLED;
    default:
        return result >= 0 && result < PFS_GRPC_CODES ? (enum pfs_grpc_code)result
                                                      : PFS_GRPC_INTERNAL;
    }
}

const char *pfs_grpc_code_name(enum pfs_grpc_code code)
{
#define NAME(name) [PFS_GRPC_##name] = #name
    static const char *const names[PFS_GRPC_CODES] = {
        NAME(OK),
        NAME(CANCELLED),
        NAME(UNKNOWN),
        NAME(INVALID_ARGUMENT),
        NAME(DEADLINE_EXCEEDED),
        NAME(NOT_FOUND),
        NAME(ALREADY_EXISTS),
        NAME(PERMISSION_DENIED),
        NAME(RESOURCE_EXHAUSTED),
        NAME(FAILED_PRECONDITION),
        NAME(ABORTED),
        NAME(OUT_OF_RANGE),
        NAME(UNIMPLEMENTED),
        NAME(INTERNAL),
        NAME(UNAVAILABLE),
        NAME(DATA_LOSS),
        NAME(UNAUTHENTICATED),
    };
#undef NAME

    assert(code < PFS_GRPC_CODES);
    return names[code];
}

/* --- for handlers ----------------------------------------------------------------------------- */

int pfs_grpc_reply(struct pfs_grpc_call *call, const ProtobufCMessage *reply)
{
    const size_t len = protobuf_c_message_get_packed_size(reply);

    call->reply.len = 0;
    if (len == 0)
        return 0;
    if (pfs_buf_reserve(&call->reply, len))
        return pfs_fail(PFS_ENOMEM, "there is no room for a reply of %zu bytes", len);
    call->reply.len = protobuf_c_message_pack(reply, call->reply.data);
    assert(call->reply.len == len);
    return 0;
}

static const char *name_of(const struct pfs_grpc_call *call)
{
    return strrchr(call->route->method->path, '/') + 1;
}

/* The caller holds calls->mu. */
static const struct pfs_grpc_call *guardian(const struct pfs_grpc_calls *calls, const char *what)
{
    for (const struct pfs_grpc_call *c = LIST_FIRST(&calls->list); c; c = LIST_NEXT(c, link))
        for (unsigned i = 0; i < PFS_GRPC_GUARDS_MAX && c->guards[i]; i++)
            if (strcmp(c->guards[i], what) == 0)
                return c;
    return NULL;
}

int pfs_grpc_guard(struct pfs_grpc_call *call, const char *fmt, ...)
{
    const struct pfs_grpc_call *other;
    unsigned n = 0;
    va_list args;
    char *what;
    int result = 0, len;

    va_start(args, fmt);
    len = vasprintf(&what, fmt, args);
    va_end(args);
    if (len < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_lock(&call->calls->mu);
    other = guardian(call->calls, what);
    if (!other) {
        assert(!call->guards[PFS_GRPC_GUARDS_MAX - 1]);
        while (call->guards[n])
            n++;
        call->guards[n] = what;
        what = NULL;
    } else if (other != call) {
        result = pfs_grpc_fail(PFS_GRPC_ABORTED, "%s is still working on %s: try again",
                               name_of(other), what);
    }
    pthread_mutex_unlock(&call->calls->mu);
    free(what);
    return result;
}

/* --- the call's thread ------------------------------------------------------------------------ */

/* Requests may hold secrets, so only what the handler has said of them is logged. */
static void record(const struct pfs_grpc_call *call)
{
    const uint64_t took_ns = pfs_mono_ns() - call->began_ns;
    const char *about = call->guards[0];
    const enum pfs_log_level level = call->code                     ? PFS_LOG_WARN
                                     : call->route->method->changes ? PFS_LOG_INFO
                                                                    : PFS_LOG_DEBUG;

    call->route->calls[call->code]++;
    call->route->took_ns += took_ns;
    pfs_log(level, "grpc", "%s%s%.300s: %s after %" PRIu64 " ms%s%s", name_of(call),
            about ? ", " : "", about ? about : "", pfs_grpc_code_name(call->code),
            took_ns / 1000000, call->code ? ": " : "", call->why);
}

static void *run_call(void *arg)
{
    struct pfs_grpc_call *call = arg;
    const struct pfs_grpc_route *route = call->route;
    int result;

    pfs_cancel_by(&call->canceled);
    result = route->method->run(route->ctx, call, call->request);
    pfs_cancel_by(NULL);
    call->code = pfs_grpc_code_of(result);
    if (result == PFS_ECANCELED)
        call->code = call->canceled ? call->canceled_as : PFS_GRPC_UNAVAILABLE;
    if (result)
        snprintf(call->why, sizeof(call->why), "%s", pfs_err_message());
    record(call);

    pthread_mutex_lock(&call->calls->mu);
    for (unsigned i = 0; i < PFS_GRPC_GUARDS_MAX; i++) {
        free(call->guards[i]);
        call->guards[i] = NULL;
    }
    pthread_mutex_unlock(&call->calls->mu);
    call->done = true;
    (void)eventfd_write(call->calls->wake_fd, 1);
    return NULL;
}

/* --- the server's thread ---------------------------------------------------------------------- */

static void free_call(struct pfs_grpc_call *call)
{
    pthread_mutex_lock(&call->calls->mu);
    LIST_REMOVE(call, link);
    pthread_mutex_unlock(&call->calls->mu);
    call->calls->n--;
    pfs_grpc_message_free(call->request);
    pfs_buf_release(&call->reply);
    free(call);
}

static int start_call(struct pfs_grpc_calls *calls, const struct pfs_grpc_request *request,
                      struct pfs_grpc_call **out)
{
    struct pfs_grpc_call *call;
    int err;

    /* Handlers may outlive their streams, so the limit of those isn't enough. */
    if (calls->n >= PFS_GRPC_CALLS_MAX)
        return pfs_fail(PFS_EAGAIN, "%d calls are running: try again", PFS_GRPC_CALLS_MAX);
    if (!(call = calloc(1, sizeof(*call))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    call->calls = calls;
    call->route = request->method;
    call->stream = request->stream;
    call->began_ns = pfs_mono_ns();
    if (__builtin_add_overflow(call->began_ns, request->timeout_ns, &call->deadline_ns))
        call->deadline_ns = UINT64_MAX;
    pfs_buf_init(&call->reply, PFS_GRPC_REPLY_MAX);
    pthread_mutex_lock(&calls->mu);
    LIST_INSERT_HEAD(&calls->list, call, link);
    pthread_mutex_unlock(&calls->mu);
    calls->n++;

    err = pfs_grpc_message_decode(call->route->method->request, request->message, request->len,
                                  &call->request);
    if (!err && pfs_thread_start(&call->thread, "grpc-call", run_call, call))
        err = PFS_EAGAIN;
    if (err)
        free_call(call);
    else
        *out = call;
    return err;
}

struct pfs_grpc_call *pfs_grpc_call_begin(struct pfs_grpc_calls *calls,
                                          const struct pfs_grpc_request *request)
{
    struct pfs_grpc_route *route = request->method;
    struct pfs_grpc_call *call = NULL;
    const enum pfs_grpc_code code = pfs_grpc_code_of(start_call(calls, request, &call));

    if (code) {
        route->calls[code]++;
        pfs_grpc_stream_answer(request->stream, code, pfs_err_message(), NULL);
    }
    return call;
}

void pfs_grpc_call_cancel(struct pfs_grpc_call *call, enum pfs_grpc_code code)
{
    if (call->canceled)
        return;
    call->canceled_as = (int)code;
    call->canceled = true;
}

uint64_t pfs_grpc_calls_process(struct pfs_grpc_calls *calls)
{
    const uint64_t now = pfs_mono_ns();
    uint64_t next_ns = UINT64_MAX;

    for (struct pfs_grpc_call *call = LIST_FIRST(&calls->list), *next; call; call = next) {
        next = LIST_NEXT(call, link);
        if (call->done) {
            pthread_join(call->thread, NULL);
            if (call->stream)
                pfs_grpc_stream_answer(call->stream, call->code, call->why, &call->reply);
            free_call(call);
        } else if (call->stream && now >= call->deadline_ns) {
            pfs_grpc_call_cancel(call, PFS_GRPC_DEADLINE_EXCEEDED);
            pfs_grpc_stream_answer(call->stream, PFS_GRPC_DEADLINE_EXCEEDED,
                                   "the call's deadline has passed", NULL);
            call->stream = NULL;
        } else if (call->stream) {
            next_ns = pfs_min64(next_ns, call->deadline_ns);
        }
    }
    return next_ns;
}
