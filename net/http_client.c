#include "net/http_client.h"

#include <curl/curl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/path.h"
#include "net/system_ca.h"

#define CONNECT_MS   5000
#define SLOW_BYTES_S 1000 /* less than this, for SLOW_S seconds, counts as a hang */
#define SLOW_S       10
#define UNSENT_BYTES (256 << 10) /* in the kernel's buffer */
#define IDLE_MAX     64

/* The idle connections to one place. Guarded by pools_mu. */
struct pool {
    struct pool *next;
    char *key; /* with the pid: a child must not use its parent's connections */
    unsigned users;
    CURL *idle[IDLE_MAX]; /* one per connection, last used on top */
    unsigned n_idle;
};

struct pfs_http {
    char *ca;
    uint64_t max_send, max_receive;
    struct pool *pool;
    char *bundle;               /* of pfs_http_also_trust(), or NULL */
    atomic_bool prefers_bundle; /* it has vouched for the last server that needed a second try */
    atomic_bool distrusts;
};

struct exchange {
    CURL *curl;
    const struct pfs_http_request *request;
    struct pfs_http_answer *answer;
    size_t body_at; /* bytes of the request's body passed to curl */
    size_t error_len;
    uint64_t moved_bytes, moved_ns; /* how far it has come, and when; 0: nowhere yet */
    bool sent, resend_refused;
    char *ca;  /* whom to trust; NULL: the system's authorities */
    int ca_fd; /* a file in memory with the certificates, or -1 */
    int err;   /* our own error in a callback */
};

static pthread_once_t curl_once = PTHREAD_ONCE_INIT;
static const char *system_ca; /* set under curl_once */

static pthread_mutex_t pools_mu = PTHREAD_MUTEX_INITIALIZER; /* a leaf */
static struct pool *pools;

static void lock_pools(void)
{
    pthread_mutex_lock(&pools_mu);
}

static void unlock_pools(void)
{
    pthread_mutex_unlock(&pools_mu);
}

static void curl_init(void)
{
    curl_global_init(CURL_GLOBAL_DEFAULT);
    system_ca = pfs_system_ca_find(curl_version_info(CURLVERSION_NOW)->cainfo);
    pthread_atfork(lock_pools, unlock_pools, unlock_pools);
}

/* Returns NULL if there is no memory. */
static struct pool *join_pool(const char *place, const char *ca)
{
    struct pool *pool;
    char *key;

    if (asprintf(&key, "%d %s %s", (int)getpid(), place, ca ? ca : "") < 0)
        return NULL;
    lock_pools();
    for (pool = pools; pool && strcmp(pool->key, key) != 0;)
        pool = pool->next;
    if (!pool && (pool = malloc(sizeof(*pool))) != NULL) {
        *pool = (struct pool){.next = pools, .key = key};
        pools = pool;
        key = NULL;
    }
    if (pool)
        pool->users++;
    unlock_pools();
    free(key);
    return pool;
}

static void leave_pool(struct pool *pool)
{
    struct pool **at = &pools;
    bool last;

    lock_pools();
    last = --pool->users == 0;
    while (*at != pool)
        at = &(*at)->next;
    if (last)
        *at = pool->next;
    unlock_pools();
    if (!last)
        return;
    while (pool->n_idle > 0)
        curl_easy_cleanup(pool->idle[--pool->n_idle]);
    free(pool->key);
    free(pool);
}

int pfs_http_create(const char *place, const char *ca, uint64_t max_send, uint64_t max_receive,
                    struct pfs_http **out)
{
    struct pfs_http *http = malloc(sizeof(*http));

    pthread_once(&curl_once, curl_init);
    if (http)
        *http = (struct pfs_http){.ca = ca ? strdup(ca) : NULL,
                                  .max_send = max_send,
                                  .max_receive = max_receive,
                                  .pool = join_pool(place, ca)};
    if (!http || (ca && !http->ca) || !http->pool) {
        pfs_http_destroy(http);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    *out = http;
    return 0;
}

void pfs_http_destroy(struct pfs_http *http)
{
    if (!http)
        return;
    if (http->pool)
        leave_pool(http->pool);
    free(http->ca);
    free(http->bundle);
    free(http);
}

int pfs_http_also_trust(struct pfs_http *http, const char *bundle)
{
    http->bundle = *bundle ? strdup(bundle) : NULL;
    return *bundle && !http->bundle ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

bool pfs_http_distrusts(const struct pfs_http *http)
{
    return http->distrusts;
}

static CURL *take(struct pfs_http *http)
{
    CURL *curl = NULL;

    lock_pools();
    if (http->pool->n_idle > 0)
        curl = http->pool->idle[--http->pool->n_idle];
    unlock_pools();
    return curl ? curl : curl_easy_init();
}

static void put_back(struct pfs_http *http, CURL *curl)
{
    bool kept;

    curl_easy_reset(curl); /* keeps connections */
    lock_pools();
    kept = http->pool->n_idle < IDLE_MAX;
    if (kept)
        http->pool->idle[http->pool->n_idle++] = curl;
    unlock_pools();
    if (!kept)
        curl_easy_cleanup(curl);
}

/* --- curl's callbacks ------------------------------------------------------------------------- */

static size_t on_body(char *data, size_t size, size_t n, void *arg)
{
    struct exchange *x = arg;
    struct pfs_http_answer *a = x->answer;
    long status = 0;

    n *= size;
    curl_easy_getinfo(x->curl, CURLINFO_RESPONSE_CODE, &status);
    if (status < 200 || status > 299) {
        const size_t space_left = sizeof(a->error) - 1 - x->error_len;
        const size_t take_n = n < space_left ? n : space_left;

        memcpy(a->error + x->error_len, data, take_n);
        x->error_len += take_n;
        a->error[x->error_len] = '\0';
        return n;
    }
    if (!x->request->into)
        return n;
    x->err = pfs_buf_add(x->request->into, data, n);
    return x->err ? 0 : n;
}

/* Get the value of a header line if it has this name. */
static bool header_is(const char *line, size_t len, const char *name, char *value, size_t size)
{
    const size_t name_len = strlen(name);
    size_t begin = name_len + 1, end = len;

    if (len <= name_len || line[name_len] != ':' || strncasecmp(line, name, name_len) != 0)
        return false;
    while (begin < end && (line[begin] == ' ' || line[begin] == '\t'))
        begin++;
    while (end > begin && (line[end - 1] == '\r' || line[end - 1] == '\n' || line[end - 1] == ' '))
        end--;
    if (end - begin >= size)
        end = begin + size - 1;
    memcpy(value, line + begin, end - begin);
    value[end - begin] = '\0';
    return true;
}

/* Change W/"abc" and "abc" to abc. */
static void unquote(char *text)
{
    size_t len = strlen(text);

    if (strncmp(text, "W/\"", 3) == 0) {
        memmove(text, text + 2, len - 1);
        len -= 2;
    }
    if (len >= 2 && text[0] == '"' && text[len - 1] == '"') {
        memmove(text, text + 1, len - 2);
        text[len - 2] = '\0';
    }
}

static size_t on_header(char *line, size_t size, size_t n, void *arg)
{
    struct exchange *x = arg;
    struct pfs_http_answer *a = x->answer;
    const struct {
        const char *name;
        char *value;
        size_t size;
    } kept[] = {
        {"content-type", a->content_type, sizeof(a->content_type)},
        {"content-range", a->content_range, sizeof(a->content_range)},
        {"last-modified", a->last_modified, sizeof(a->last_modified)},
        {"date", a->date, sizeof(a->date)},
        {"x-amz-request-id", a->request_id, sizeof(a->request_id)},
        {"x-ms-request-id", a->request_id, sizeof(a->request_id)},
        {"x-guploader-uploadid", a->request_id, sizeof(a->request_id)},
        {"x-amz-bucket-region", a->bucket_region, sizeof(a->bucket_region)},
        {"x-goog-generation", a->generation, sizeof(a->generation)},
        {"x-amz-meta-xxh3", a->xxh3, sizeof(a->xxh3)},
        {"x-ms-meta-xxh3", a->xxh3, sizeof(a->xxh3)},
        {"x-goog-meta-xxh3", a->xxh3, sizeof(a->xxh3)},
    };
    const bool is_first = n * size > 5 && memcmp(line, "HTTP/", 5) == 0;
    char number[32];

    n *= size;
    if (is_first) { /* a 100 response may have come before */
        a->etag[0] = '\0';
        a->length = UINT64_MAX;
    }
    if (header_is(line, n, "etag", a->etag, sizeof(a->etag)))
        unquote(a->etag);
    if (header_is(line, n, "content-length", number, sizeof(number)))
        a->length = strtoull(number, NULL, 10);
    for (size_t i = 0; i < sizeof(kept) / sizeof(*kept); i++) {
        if (is_first)
            kept[i].value[0] = '\0';
        (void)header_is(line, n, kept[i].name, kept[i].value, kept[i].size);
    }
    return n;
}

static size_t on_read(char *data, size_t size, size_t n, void *arg)
{
    struct exchange *x = arg;
    const size_t left = x->request->body_len - x->body_at;

    n = pfs_min64(n * size, left);
    if (n)
        memcpy(data, (const char *)x->request->body + x->body_at, n);
    x->body_at += n;
    return n;
}

static int on_seek(void *arg, curl_off_t offset, int origin)
{
    struct exchange *x = arg;

    if (origin != SEEK_SET || offset < 0 || (uint64_t)offset > x->request->body_len)
        return CURL_SEEKFUNC_CANTSEEK;
    x->body_at = (size_t)offset;
    return CURL_SEEKFUNC_OK;
}

/* Move the deadline if the transfer has come further than ever, and check it. */
static bool is_in_time(struct exchange *x, uint64_t sent_bytes)
{
    const struct pfs_http_request *r = x->request;
    const uint64_t bytes = sent_bytes + (r->into ? r->into->len : 0), now = pfs_mono_ns();
    struct pfs_http_progress *progress = r->progress;

    if (bytes > progress->furthest_bytes) {
        progress->furthest_bytes = bytes;
        progress->deadline_ns = now + progress->patience_ns;
    }
    if (bytes > x->moved_bytes) {
        x->moved_bytes = bytes;
        x->moved_ns = now;
    }
    return now < progress->deadline_ns ||
           (x->moved_ns && now - x->moved_ns < progress->patience_ns);
}

static int on_progress(void *arg, curl_off_t down_all, curl_off_t down, curl_off_t up_all,
                       curl_off_t up)
{
    struct exchange *x = arg;

    (void)down_all, (void)down, (void)up_all;
    if (x->request->cancel && *x->request->cancel)
        return 1;
    if (!x->request->progress || is_in_time(x, (uint64_t)up))
        return 0;
    x->err = pfs_fail(PFS_EIO, "%s", curl_easy_strerror(CURLE_OPERATION_TIMEDOUT));
    return 1;
}

static bool has_body(const struct pfs_http_request *r)
{
    return strcmp(r->method, "PUT") == 0 || strcmp(r->method, "POST") == 0;
}

/* When a kept connection turns out to be dead, curl sends the request
 * again by itself. But the server may already have executed it, which our caller must know, so a
 * request with a body isn't sent again. */
static bool may_send(struct exchange *x)
{
    x->resend_refused = x->sent && has_body(x->request);
    return !x->resend_refused;
}

/* Otherwise the kernel takes megabytes at once, and a slow link looks silent while they drain. */
static int limit_unsent(void *arg, curl_socket_t fd, curlsocktype purpose)
{
    const int bytes = UNSENT_BYTES;

    (void)arg, (void)purpose;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof(bytes));
    return CURL_SOCKOPT_OK;
}

#if CURL_AT_LEAST_VERSION(7, 80, 0)
static int on_send(void *arg, char *ip, char *local_ip, int port, int local_port)
{
    struct exchange *x = arg;

    (void)ip, (void)local_ip, (void)port, (void)local_port;
    if (!may_send(x))
        return CURL_PREREQFUNC_ABORT;
    x->sent = true;
    return CURL_PREREQFUNC_OK;
}

static CURLcode perform(struct exchange *x)
{
    curl_easy_setopt(x->curl, CURLOPT_SOCKOPTFUNCTION, limit_unsent);
    curl_easy_setopt(x->curl, CURLOPT_PREREQFUNCTION, on_send);
    curl_easy_setopt(x->curl, CURLOPT_PREREQDATA, x);
    return curl_easy_perform(x->curl);
}
#else
static void note_sent(struct exchange *x)
{
    long bytes = 0;

    curl_easy_getinfo(x->curl, CURLINFO_REQUEST_SIZE, &bytes);
    x->sent |= bytes > 0;
}

static int on_socket(void *arg, curl_socket_t fd, curlsocktype purpose)
{
    note_sent(arg);
    return may_send(arg) ? limit_unsent(arg, fd, purpose) : CURL_SOCKOPT_ERROR;
}

/* An older curl has no callback before a send. But a handle has only one connection that suits a
 * request, so it needs a new socket to send it again. */
static CURLcode perform(struct exchange *x)
{
    CURLcode code;

    curl_easy_setopt(x->curl, CURLOPT_SOCKOPTFUNCTION, on_socket);
    curl_easy_setopt(x->curl, CURLOPT_SOCKOPTDATA, x);
    code = curl_easy_perform(x->curl);
    note_sent(x);
    return code;
}
#endif

/* --- the exchange ----------------------------------------------------------------------------- */

static void trust_text(struct exchange *x, char *pem)
{
#if CURL_AT_LEAST_VERSION(7, 77, 0)
    struct curl_blob text = {pem, strlen(pem), CURL_BLOB_COPY};

    curl_easy_setopt(x->curl, CURLOPT_CAINFO, NULL);
    curl_easy_setopt(x->curl, CURLOPT_CAINFO_BLOB, &text);
#else /* If the file can't be made, curl fails to read it, and trusts nobody. */
    x->ca_fd = memfd_create("certificates", MFD_CLOEXEC);
    (void)!write(x->ca_fd, pem, strlen(pem));
    curl_easy_setopt(x->curl, CURLOPT_CAINFO, pfs_path("/proc/self/fd/%d", x->ca_fd).s);
#endif
}

/* `ca` replaces the system's certificates. */
static void trust(struct exchange *x, char *ca)
{
    const bool is_dir = ca && pfs_exists(ca, ".");

    if (ca)
        curl_easy_setopt(x->curl, CURLOPT_CAPATH, is_dir ? ca : NULL);
    if (ca && strstr(ca, "-----BEGIN "))
        trust_text(x, ca);
    else if (ca || system_ca)
        curl_easy_setopt(x->curl, CURLOPT_CAINFO, is_dir ? NULL : ca ? ca : system_ca);
}

/* A proxy may be passing on a long body that it has buffered, so each attempt waits longer. */
static long silence_s(const struct pfs_http_request *r)
{
    return r->progress && r->body_len > UNSENT_BYTES ? SLOW_S * (1L + 2L * r->progress->timeouts)
                                                     : SLOW_S;
}

static void set_up(const struct pfs_http *http, struct exchange *x, struct curl_slist *headers,
                   long timeout_ms)
{
    const struct pfs_http_request *r = x->request;
    CURL *curl = x->curl;

    curl_easy_setopt(curl, CURLOPT_URL, r->url);
#if CURL_AT_LEAST_VERSION(7, 85, 0)
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
#else
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS, (long)(CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
    curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L);
    curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, 256L * 1024);
    curl_easy_setopt(curl, CURLOPT_UPLOAD_BUFFERSIZE, 256L * 1024);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS,
                     timeout_ms < CONNECT_MS ? timeout_ms : (long)CONNECT_MS);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, r->progress ? 0L : timeout_ms);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, r->patient ? 0L : (long)SLOW_BYTES_S);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, silence_s(r));
    curl_easy_setopt(curl, CURLOPT_MAX_SEND_SPEED_LARGE, (curl_off_t)http->max_send);
    curl_easy_setopt(curl, CURLOPT_MAX_RECV_SPEED_LARGE, (curl_off_t)http->max_receive);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, x);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, x);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, x);
    if (r->direct)
        curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
    trust(x, x->ca);
    if (strcmp(r->method, "HEAD") == 0)
        curl_easy_setopt(curl, CURLOPT_NOBODY, 1L);
    if (has_body(r)) {
        curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
        curl_easy_setopt(curl, CURLOPT_INFILESIZE_LARGE, (curl_off_t)r->body_len);
        curl_easy_setopt(curl, CURLOPT_READFUNCTION, on_read);
        curl_easy_setopt(curl, CURLOPT_READDATA, x);
        curl_easy_setopt(curl, CURLOPT_SEEKFUNCTION, on_seek);
        curl_easy_setopt(curl, CURLOPT_SEEKDATA, x);
    }
    if (strcmp(r->method, "GET") != 0 && strcmp(r->method, "HEAD") != 0)
        curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, r->method);
}

static struct curl_slist *header_list(const struct pfs_http_request *r)
{
    /* Suppress headers that curl would add: no pause for "100 Continue", no default types. */
    static const char *const none[] = {"Expect:", "Content-Type:", "Accept:"};
    struct curl_slist *list = NULL, *longer;

    for (unsigned i = 0; i < r->n_headers + 3; i++) {
        longer = curl_slist_append(list, i < r->n_headers ? r->headers[i] : none[i - r->n_headers]);
        if (!longer) {
            curl_slist_free_all(list);
            return NULL;
        }
        list = longer;
    }
    return list;
}

static int failure(const struct exchange *x, CURLcode code)
{
    if (code == CURLE_OUT_OF_MEMORY)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (x->err)
        return x->err;
    if (x->resend_refused)
        return pfs_fail(PFS_EIO, "the connection had been closed");
    if (code == CURLE_ABORTED_BY_CALLBACK)
        return pfs_fail(PFS_ECANCELED, "canceled");
    return pfs_fail(PFS_EIO, "%s", curl_easy_strerror(code));
}

static int exchange(struct pfs_http *http, char *ca, const struct pfs_http_request *request,
                    struct pfs_http_answer *answer)
{
    const uint64_t now = pfs_mono_ns();
    struct exchange x = {.request = request, .answer = answer, .ca = ca, .ca_fd = -1};
    struct curl_slist *headers;
    long status = 0;
    CURLcode code;
    int err = 0;

    memset(answer, 0, sizeof(*answer));
    answer->length = UINT64_MAX;
    if (request->deadline_ns <= now)
        return pfs_fail(PFS_EIO, "the deadline has passed");
    x.curl = take(http);
    headers = header_list(request);
    if (!x.curl || !headers) {
        if (x.curl)
            curl_easy_cleanup(x.curl);
        curl_slist_free_all(headers);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    set_up(http, &x, headers,
           (long)pfs_min64((request->deadline_ns - now) / 1000000 + 1, 86400 * 1000));
    code = perform(&x);
    pfs_close_quietly(x.ca_fd);
    curl_easy_getinfo(x.curl, CURLINFO_RESPONSE_CODE, &status);
    answer->status = (int)status;
    answer->sent = x.sent;
    answer->untrusted = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE;
    if (code == CURLE_OPERATION_TIMEDOUT && request->progress)
        request->progress->timeouts++;
    if (code != CURLE_OK)
        err = failure(&x, code);
    curl_slist_free_all(headers);
    if (err)
        curl_easy_cleanup(x.curl); /* close the connection, too: late data may still arrive on it */
    else
        put_back(http, x.curl);
    return err;
}

/* curl takes only one file of certificates. Nothing is sent to a server that it distrusts, so the
 * request can be repeated with the other file. */
int pfs_http_exchange(struct pfs_http *http, const struct pfs_http_request *request,
                      struct pfs_http_answer *answer)
{
    const bool bundle_first = http->prefers_bundle;
    int err = exchange(http, bundle_first ? http->bundle : http->ca, request, answer);

    if (answer->untrusted && !answer->sent && http->bundle) {
        err = exchange(http, bundle_first ? http->ca : http->bundle, request, answer);
        if (answer->untrusted)
            err = pfs_context(err, "with the system's certificates, and with %s", http->bundle);
        else
            http->prefers_bundle = !bundle_first;
    }
    http->distrusts = answer->untrusted;
    return err;
}

uint64_t pfs_http_date_ns(const char *text)
{
    const time_t t = curl_getdate(text, NULL);

    return t > 0 ? (uint64_t)t * PFS_NS_PER_S : 0;
}
