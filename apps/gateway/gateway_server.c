#include "apps/gateway/gateway_server.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "apps/gateway/gateway_cert.h"
#include "apps/gateway/port.h"
#include "apps/gateway/token_store.h"
#include "base/clock.h"
#include "base/durable.h"
#include "base/io.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/replace_file.h"
#include "net/address.h"
#include "net/cert.h"
#include "net/cert_make.h"
#include "net/metrics_http.h"

#define FIRST_TOKEN_NS (PFS_NS_PER_S * 365 * 86400)

struct pfs_gateway_server {
    struct pfs_gateway_config config;
    struct pfs_gateway gateway;
    struct pfs_path state_dir, run_dir, mount_dir, cert, key;
    char machine[PFS_HOST_MAX], bound[2][PFS_HOST_MAX];
    const char *hosts[PFS_GATEWAY_HOSTS_MAX + 7]; /* of its own certificate */
    int lock, pg_listener;
    struct pfs_io *state;
    struct pfs_http_tls *http_tls;
    struct pfs_tls *pg_tls;
    _Atomic uint64_t cert_expiry_ns;
    struct pfs_port *port;
    struct pfs_http_api *api;
    struct pfs_metrics_http *metrics;
};

/* --- directories ------------------------------------------------------------------------------ */

/* Create a directory and its parents, for all to traverse, and find its path without links. */
static int make_dirs(const char *path, struct pfs_path *real)
{
    for (size_t len = 1; len <= strlen(path); len++) {
        const struct pfs_path dir = pfs_path("%.*s", (int)len, path);

        if ((path[len] == '/' || !path[len]) && pfs_mkdir_durably(dir.s, 0755) == 0)
            (void)chmod(dir.s, 0755);
    }
    return realpath(path, real->s) ? 0 : pfs_fail_errno(errno, "creating %s", path);
}

/* A lock of this kind isn't inherited, so no server or mount that outlives us keeps it. */
static int take_state(struct pfs_gateway_server *s)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int err;

    if ((err = make_dirs(s->config.state_dir, &s->state_dir)) ||
        (err = pfs_tokens_prepare(s->state_dir.s)))
        return err;
    s->lock = open(pfs_path("%s/" PFS_GATEWAY_LOCK, s->state_dir.s).s, O_RDWR | O_CREAT | O_CLOEXEC,
                   0600);
    if (s->lock < 0)
        return pfs_fail_errno(errno, "%s/" PFS_GATEWAY_LOCK, s->state_dir.s);
    if (fcntl(s->lock, F_SETLK, &lock) != 0) {
        (void)fcntl(s->lock, F_GETLK, &lock);
        return pfs_fail(PFS_EBUSY,
                        "another gateway (pid %d) uses %s: stop it, or choose another --state-dir",
                        (int)lock.l_pid, s->state_dir.s);
    }
    s->gateway = (struct pfs_gateway){s->state_dir.s, s->config.volumes,
                                      .hides_traffic = s->config.hides_traffic};
    if ((err = make_dirs(s->config.run_dir, &s->run_dir)))
        return err;
    return pfs_io_posix_create(s->state_dir.s, &s->state);
}

static int find_mounts(struct pfs_gateway_server *s)
{
    struct pfs_gateway_volumes *v = &s->gateway.volumes;
    const uint64_t idle_ns = s->config.databases.idle_ns;
    const struct pfs_gateway_mounts_config config = {.url = v->url,
                                                     .options = v->options,
                                                     .dir = s->mount_dir.s,
                                                     .idle_ns = idle_ns ? idle_ns : PFS_DB_IDLE_NS,
                                                     .is_needed = pfs_gateway_needs_volume,
                                                     .ctx = &s->gateway};
    const int err = v->url ? make_dirs(pfs_path("%s/volumes", s->run_dir.s).s, &s->mount_dir) : 0;

    return err || !v->url ? err : pfs_gateway_mounts_create(&config, &v->mounts);
}

/* Unless a gateway has been ready in this directory, and has written its address there. */
static int make_first_token(struct pfs_gateway_server *s)
{
    struct pfs_token t = {.name = "admin",
                          .created_by = "pagefs-gateway",
                          .created_ns = pfs_wall_ns(),
                          .expires_ns = pfs_wall_ns() + FIRST_TOKEN_NS,
                          .rights = PFS_TOKEN_ALL};
    char text[PFS_TOKEN_TEXT_LEN + 1];
    bool has_run;
    int err = pfs_check_exists(s->state_dir.s, PFS_GATEWAY_ADDRESS, &has_run);

    if (err || has_run || (err = pfs_token_generate(&t, text)) ||
        (err = pfs_tokens_add(s->state_dir.s, &t)))
        return err == PFS_EEXIST ? 0 : err;
    text[PFS_TOKEN_TEXT_LEN] = '\n';
    err = pfs_io_replace_file(s->state, ".", PFS_GATEWAY_FIRST_TOKEN, text, sizeof(text));
    explicit_bzero(text, sizeof(text));
    if (err)
        (void)!pfs_tokens_remove(s->state_dir.s, t.id, NULL);
    return err;
}

static bool has_first_token(const struct pfs_gateway_server *s)
{
    struct pfs_token token;
    void *text;
    size_t len;
    bool is_valid;

    if (pfs_io_read_file(s->state, PFS_GATEWAY_FIRST_TOKEN, 4096, &text, &len))
        return false;
    is_valid = len == PFS_TOKEN_TEXT_LEN + 1;
    if (is_valid) {
        ((char *)text)[PFS_TOKEN_TEXT_LEN] = '\0';
        is_valid = pfs_tokens_authenticate(s->state_dir.s, text, &token) == 0;
    }
    explicit_bzero(text, len);
    free(text);
    return is_valid;
}

/* --- the certificate -------------------------------------------------------------------------- */

static bool is_any_address(const char *host)
{
    return strcmp(host, "*") == 0 || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

static void add_host(struct pfs_gateway_server *s, const char *host)
{
    const char **at = s->hosts;

    while (*at && strcmp(*at, host) != 0)
        at++;
    if (!is_any_address(host) && pfs_cert_check_host(host) == 0)
        *at = host;
}

/* The first is the one that users are told. */
static int find_hosts(struct pfs_gateway_server *s)
{
    char port[8];
    int err;

    if ((err = pfs_address_split(s->config.listen, s->bound[0], port)) ||
        (err = pfs_address_split(s->config.pg_listen, s->bound[1], port)))
        return err;
    for (const char *const *host = s->config.hosts; *host; host++) {
        if ((err = pfs_cert_check_host(*host)))
            return pfs_context(err, "--host");
        add_host(s, *host);
    }
    (void)gethostname(s->machine, sizeof(s->machine) - 1);
    for (const char *const *host = (const char *[]){s->bound[0], s->machine, "localhost",
                                                    "127.0.0.1", "::1", s->bound[1], NULL};
         *host; host++)
        add_host(s, *host);
    return 0;
}

static void note_expiry(struct pfs_gateway_server *s)
{
    X509 *cert;

    if (pfs_cert_read(s->cert.s, &cert))
        return;
    s->cert_expiry_ns = pfs_cert_time_ns(X509_get0_notAfter(cert));
    X509_free(cert);
}

static int load_certificate(struct pfs_gateway_server *s)
{
    const struct pfs_gateway_config *c = &s->config;
    int err = c->cert ? 0 : pfs_gateway_cert_ensure(s->state_dir.s, s->hosts);

    s->cert = c->cert ? pfs_path("%s", c->cert) : pfs_path("%s/" PFS_GATEWAY_CERT, s->state_dir.s);
    s->key = c->key ? pfs_path("%s", c->key) : pfs_path("%s/" PFS_GATEWAY_KEY, s->state_dir.s);
    if (err || (err = pfs_tls_load(NULL, s->cert.s, s->key.s, &s->pg_tls)))
        return err;
    note_expiry(s);
    return pfs_http_tls_load(s->cert.s, s->key.s, &s->http_tls);
}

bool pfs_gateway_reload(struct pfs_gateway_server *s)
{
    if ((!s->config.cert && pfs_gateway_cert_ensure(s->state_dir.s, s->hosts)) ||
        pfs_http_tls_reload(s->http_tls)) {
        pfs_log_error("gateway", "the certificate stays as it was: %s", pfs_err_message());
        return false;
    }
    pfs_tls_refresh(s->pg_tls);
    note_expiry(s);
    return true;
}

/* --- metrics ---------------------------------------------------------------------------------- */

static char *metrics_text(void *ctx)
{
    static const struct pfs_metric metrics[] = {
        {"databases", PFS_GAUGE, PFS_UNIT_NONE, "databases that exist"},
        {"servers", PFS_GAUGE, PFS_UNIT_NONE, "Postgres servers that run"},
        {"max_servers", PFS_GAUGE, PFS_UNIT_NONE, "the limit on running servers"},
        {"clients", PFS_GAUGE, PFS_UNIT_NONE, "clients of Postgres that have logged in"},
        {"waiting", PFS_GAUGE, PFS_UNIT_NONE, "databases that wait their turn at the limit"},
        {"failed", PFS_GAUGE, PFS_UNIT_NONE, "databases whose creation or last reset has failed"},
        {"starts", PFS_COUNTER, PFS_UNIT_NONE, "starts of servers"},
        {"start_failures", PFS_COUNTER, PFS_UNIT_NONE, "starts of servers that have failed"},
        {"refusals", PFS_COUNTER, PFS_UNIT_NONE, "starts that were refused at the limit"},
        {"replicas", PFS_GAUGE, PFS_UNIT_NONE, "replicas that take new sessions"},
        {"replicas_missing", PFS_GAUGE, PFS_UNIT_NONE, "replicas that lag, start or have failed"},
        {"replicas_frozen", PFS_GAUGE, PFS_UNIT_NONE,
         "replicas that only finish long transactions"},
        {"replica_sets_down", PFS_GAUGE, PFS_UNIT_NONE,
         "databases of which no replica has taken new sessions for 10 s"},
        {"ended_transactions", PFS_COUNTER, PFS_UNIT_NONE,
         "long transactions that were ended, since their replica couldn't be replaced"},
        {0}};
    struct pfs_gateway_server *s = ctx;
    char *text = NULL;
    size_t len;
    FILE *f = open_memstream(&text, &len);
    json_t *status;

    if (!f)
        return NULL;
    status = json_object();
    pfs_databases_status(s->gateway.databases, status);
    for (const struct pfs_metric *m = metrics; m->name; m++) {
        pfs_metric_head(f, "pagefs_gateway_", m);
        pfs_metric_sample(f, "pagefs_gateway_", m, pfs_json_uint(status, m->name), NULL);
    }
    json_decref(status);
    pfs_http_api_print_metrics(s->api, f);
    pfs_port_print_metrics(s->port, f);
    fclose(f);
    return text;
}

static const char *why_unfit(void *ctx)
{
    const struct pfs_gateway_server *s = ctx;

    return s->cert_expiry_ns <= pfs_wall_ns() ? "the certificate has expired\n" : NULL;
}

static const char *why_unhealthy(void *ctx)
{
    const struct pfs_gateway_server *s = ctx;
    json_t *status = json_object();
    bool is_down;

    pfs_databases_status(s->gateway.databases, status);
    is_down = pfs_json_uint(status, "replica_sets_down") > 0;
    json_decref(status);
    return is_down ? "a database has no replica with current data: see pagefs db list\n"
                   : why_unfit(ctx);
}

/* --- starting and stopping -------------------------------------------------------------------- */

static unsigned port_of(const char *address)
{
    return (unsigned)strtoul(strrchr(address, ':') + 1, NULL, 10);
}

static int open_databases(struct pfs_gateway_server *s, unsigned *pg_port)
{
    struct pfs_databases_config *c = &s->config.databases;
    char address[96];
    int err = pfs_address_listen(s->config.pg_listen, &s->pg_listener);

    if (err)
        return pfs_context(err, "--pg-listen");
    pfs_address_print(s->pg_listener, false, address, sizeof(address));
    c->state_dir = s->state_dir.s;
    c->run_dir = s->run_dir.s;
    c->port = *pg_port = port_of(address);
    c->url_query = "sslmode=require";
    c->find_volume = pfs_gateway_find_volume;
    c->replaced = pfs_gateway_follow_reset;
    c->ctx = &s->gateway;
    if ((err = find_mounts(s)) || (err = pfs_databases_open(c, &s->gateway.databases)))
        return err;
    return s->gateway.volumes.mounts ? pfs_gateway_mounts_watch(s->gateway.volumes.mounts) : 0;
}

static int open_ports(struct pfs_gateway_server *s)
{
    const struct pfs_port_config port = {s->pg_listener, s->pg_tls, &pfs_port_databases,
                                         s->gateway.databases,
                                         .queue_ns = s->config.databases.wait_ns};
    const struct pfs_http_api_config api = {.address = s->config.listen,
                                            .files = s->config.files,
                                            .gateway = &s->gateway,
                                            .tls = s->http_tls,
                                            .host = s->config.hosts[0],
                                            .rate = s->config.rate};
    const struct pfs_metrics_source source = {metrics_text, why_unhealthy, .ctx = s,
                                              .why_unfit = why_unfit};
    int err = pfs_port_start(&port, &s->port);

    if (!err && (err = pfs_http_api_start(&api, &s->api)))
        return pfs_context(err, "--listen");
    if (err || !s->config.metrics)
        return err;
    if ((err = pfs_metrics_http_start(s->config.metrics, &source, &s->metrics)))
        return pfs_context(err, "--metrics");
    pfs_log_info("gateway", "metrics are at http://%s/metrics",
                 pfs_metrics_http_address(s->metrics));
    return 0;
}

static int tell_facts(struct pfs_gateway_server *s, struct pfs_gateway_facts *f)
{
    const bool is_v6 = strchr(s->hosts[0], ':');
    struct pfs_path text;
    json_t *names = NULL;
    int err;

    f->url = pfs_path("https://%s%s%s:%u", is_v6 ? "[" : "", s->hosts[0], is_v6 ? "]" : "",
                      port_of(pfs_http_api_address(s->api)));
    if (!s->config.volumes.url && pfs_gateway_volumes_list(&s->gateway.volumes, &names) == 0 &&
        json_array_size(names) == 1)
        f->volume = pfs_path("%s", json_string_value(json_array_get(names, 0)));
    json_decref(names);
    if (!s->config.cert)
        f->ca = pfs_path("%s/" PFS_GATEWAY_CA, s->state_dir.s);
    if (has_first_token(s))
        f->first_token = pfs_path("%s/" PFS_GATEWAY_FIRST_TOKEN, s->state_dir.s);
    text = pfs_path("PAGEFS_URL=%s\nPAGEFS_CA=%s\nPAGEFS_PG_PORT=%u\n", pfs_shell_word(f->url.s).s,
                    pfs_shell_word(f->ca.s).s, f->pg_port);
    err = pfs_io_replace_file(s->state, ".", PFS_GATEWAY_ADDRESS, text.s, strlen(text.s));
    (void)chmod(pfs_path("%s/" PFS_GATEWAY_ADDRESS, s->state_dir.s).s, 0644);
    return err;
}

int pfs_gateway_start(const struct pfs_gateway_config *config, struct pfs_gateway_facts *facts,
                      struct pfs_gateway_server **out)
{
    struct pfs_gateway_server *s = calloc(1, sizeof(*s));
    struct pfs_path why;
    int err;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    memset(facts, 0, sizeof(*facts));
    s->config = *config;
    s->lock = s->pg_listener = -1;
    if ((err = find_hosts(s)) || (err = take_state(s)) || (err = load_certificate(s)) ||
        (err = make_first_token(s)) || (err = open_databases(s, &facts->pg_port)) ||
        (err = open_ports(s)) || (err = tell_facts(s, facts))) {
        why = pfs_path("%s", pfs_err_message());
        pfs_gateway_stop(s);
        return pfs_fail(err, "%s", why.s);
    }
    *out = s;
    return 0;
}

void pfs_gateway_stop(struct pfs_gateway_server *s)
{
    if (!s)
        return;
    pfs_metrics_http_stop(s->metrics);
    if (s->gateway.databases)
        pfs_databases_cancel(s->gateway.databases);
    pfs_gateway_mounts_unwatch(s->gateway.volumes.mounts);
    pfs_http_api_stop(s->api);
    pfs_port_stop(s->port);
    if (s->pg_listener >= 0)
        close(s->pg_listener);
    pfs_databases_close(s->gateway.databases);
    pfs_gateway_mounts_destroy(s->gateway.volumes.mounts);
    pfs_http_tls_free(s->http_tls);
    if (s->pg_tls)
        pfs_tls_free(s->pg_tls);
    if (s->state)
        s->state->ops->destroy(s->state);
    if (s->lock >= 0)
        close(s->lock);
    free(s);
}
