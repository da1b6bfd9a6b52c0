#include "objstore/auth/auth_remote.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/start_dir.h"
#include "base/textfile.h"
#include "base/timetext.h"
#include "objstore/auth/auth_keys.h"
#include "objstore/auth/aws_host.h"
#include "objstore/auth/sign.h"
#include "objstore/cloud/endpoint_text.h"
#include "objstore/cloud/xml.h"
#include "objstore/store_variables.h"

#define BODY_MAX      65536
#define METADATA_URL  "http://169.254.169.254"
#define CONTAINER_URL "http://169.254.170.2"
/* The service is on this machine or its host, if there is one. */
#define METADATA_NS (2 * PFS_NS_PER_S)

/* --- web identity ----------------------------------------------------------------------------- */

static int copy(char *to, size_t size, const char *text)
{
    if (strlen(text) >= size)
        return pfs_fail(PFS_EIO, "a key is too long");
    strcpy(to, text);
    return 0;
}

static int on_sts(void *ctx, const char *path, const char *text)
{
    struct pfs_auth_keys *keys = ctx;
    const char *name = strrchr(path, '/');

    if (!name || !strstr(path, "/Credentials/"))
        return 0;
    name++;
    if (strcmp(name, "AccessKeyId") == 0)
        return copy(keys->access_key_id, sizeof(keys->access_key_id), text);
    if (strcmp(name, "SecretAccessKey") == 0)
        return copy(keys->secret_access_key, sizeof(keys->secret_access_key), text);
    if (strcmp(name, "SessionToken") == 0)
        return copy(keys->session_token, sizeof(keys->session_token), text);
    if (strcmp(name, "Expiration") == 0)
        return pfs_time_parse(text, &keys->expires_ns);
    return 0;
}

int pfs_auth_read_token(const char *path, char *out, size_t size)
{
    struct pfs_buf text;
    const char *token = "";
    int err;

    pfs_buf_init(&text, BODY_MAX);
    err = pfs_textfile_read(pfs_absolute(path).s, &text);
    if (err)
        err = pfs_fail(PFS_EACCES, "the token cannot be read: %s", pfs_err_message());
    else
        token = pfs_textfile_trim((char *)text.data);
    if (!err && (!*token || strlen(token) >= size))
        err = pfs_fail(PFS_EACCES, "%s: the token is %s", path, *token ? "too long" : "empty");
    if (!err)
        strcpy(out, token);
    pfs_textfile_wipe(&text);
    return err;
}

static int sts_form(const struct pfs_web_identity *identity, const char *token, char *form,
                    size_t size)
{
    const char *session = identity->session;
    char role_text[1024], session_text[256], token_text[PFS_AUTH_TOKEN_MAX * 4], fallback[32];
    int err, n;

    snprintf(fallback, sizeof(fallback), "pagefs-%ld", (long)getpid());
    err = pfs_sign_encode(identity->role, 0, role_text, sizeof(role_text));
    if (!err)
        err = pfs_sign_encode(session ? session : fallback, 0, session_text, sizeof(session_text));
    if (!err)
        err = pfs_sign_encode(token, 0, token_text, sizeof(token_text));
    if (err)
        return err;
    n = snprintf(form, size,
                 "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=%s&RoleSessionName=%s"
                 "&WebIdentityToken=%s",
                 role_text, session_text, token_text);
    return n > 0 && (size_t)n < size ? 0 : pfs_fail(PFS_EACCES, "the token is too long");
}

/* *is_other: what has answered is no token service, which would have sent an ErrorResponse. */
static int ask_sts(struct pfs_http *http, const char *endpoint, const char *form,
                   uint64_t deadline_ns, struct pfs_auth_keys *keys, bool *is_other)
{
    const struct pfs_path url = pfs_path("%s/", pfs_endpoint_trim(endpoint).s);
    struct pfs_buf body;
    const struct pfs_http_request request = {
        .method = "POST",
        .url = url.s,
        .headers = {"Content-Type: application/x-www-form-urlencoded"},
        .n_headers = 1,
        .body = form,
        .body_len = strlen(form),
        .into = &body,
        .deadline_ns = deadline_ns,
        .cancel = pfs_cancel_flag()};
    struct pfs_http_answer answer;
    int err;

    pfs_buf_init(&body, BODY_MAX);
    memset(keys, 0, sizeof(*keys));
    err = pfs_http_exchange(http, &request, &answer);
    if (!err && answer.status != 200) {
        const bool may_pass =
            (answer.status >= 500 && answer.status != 501) || answer.status == 429;

        *is_other = !may_pass && !strstr(answer.error, "<ErrorResponse");
        err = pfs_fail(may_pass ? PFS_EIO : PFS_EACCES, "it returned %d: %.300s", answer.status,
                       answer.error);
    }
    if (!err) {
        err = pfs_xml_parse(body.data, body.len, on_sts, keys);
        if (!err && (!keys->access_key_id[0] || !keys->secret_access_key[0]))
            err = pfs_fail(PFS_EACCES, "its answer has no keys");
        *is_other = err != 0;
    }
    pfs_buf_release(&body);
    return err ? pfs_context(err, "keys for the web identity from %s", url.s) : 0;
}

static bool ignores_endpoints(const struct pfs_aws_profile *profile)
{
    const char *value = pfs_store_variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS");

    if (!value)
        value = pfs_aws_section_get(&profile->config, "ignore_configured_endpoint_urls");
    return value && strcasecmp(value, "true") == 0;
}

/* The endpoint of the token service in the order of Amazon's SDKs, or NULL. *is_general: it is the
 * endpoint of all services. */
static const char *named_sts(const struct pfs_aws_profile *profile, bool *is_general)
{
    const struct {
        const char *endpoint;
        bool is_general;
    } order[] = {
        {pfs_store_variable("AWS_ENDPOINT_URL_STS"), false},
        {pfs_store_variable("AWS_ENDPOINT_URL"), true},
        {pfs_aws_section_get(&profile->services, "sts.endpoint_url"), false},
        {pfs_aws_section_get(&profile->config, "endpoint_url"), true},
    };
    /* The first one has always counted for pagefs, so it can't be switched off. */
    const size_t n = ignores_endpoints(profile) ? 1 : sizeof(order) / sizeof(*order);

    for (size_t i = 0; i < n; i++) {
        *is_general = order[i].is_general;
        if (order[i].endpoint && *order[i].endpoint)
            return order[i].endpoint;
    }
    return NULL;
}

/* The endpoint of all services may be one that has only S3, such as a private link to Amazon's.
 * Then Amazon's token service is asked, as it is without any endpoint. */
int pfs_auth_web_identity(struct pfs_http *http, const struct pfs_web_identity *identity,
                          const struct pfs_aws_profile *profile, const char *region,
                          uint64_t deadline_ns, struct pfs_auth_keys *keys)
{
    const struct pfs_path aws_endpoint =
        region ? pfs_path("https://sts.%s.%s", region, pfs_aws_domain(region))
               : pfs_path("https://sts.amazonaws.com");
    char token[PFS_AUTH_TOKEN_MAX * 4], form[PFS_AUTH_TOKEN_MAX * 4 + 2048];
    bool is_general, is_other = false;
    const char *named = named_sts(profile, &is_general);
    int err = pfs_auth_read_token(identity->token_file, token, sizeof(token));

    if (!err)
        err = sts_form(identity, token, form, sizeof(form));
    if (!err)
        err = ask_sts(http, named ? named : aws_endpoint.s, form, deadline_ns, keys, &is_other);
    if (!named || !is_general || !is_other)
        return err;
    const struct pfs_path first = pfs_path("%s", pfs_err_message());

    err = ask_sts(http, aws_endpoint.s, form, deadline_ns, keys, &is_other);
    return err ? pfs_context(err, "%.400s; then", first.s) : 0;
}

/* --- containers ------------------------------------------------------------------------------- */

/* Whether to trust this address. The service there gives us keys and receives our token, so it must
 * be on this machine, one of Amazon's services for containers, or have a certificate. */
static bool is_trusted(const char *url)
{
    static const char *const names[] = {"localhost", "[::1]", "169.254.170.2", "169.254.170.23",
                                        "[fd00:ec2::23]"};
    const char *host = url + strlen("http://");
    const size_t len = *host == '[' ? strcspn(host, "]") + 1 : strcspn(host, ":/?#");
    char text[64];
    struct in_addr in;

    if (strncmp(url, "https://", 8) == 0)
        return true;
    if (strncmp(url, "http://", 7) != 0 || len >= sizeof(text) ||
        (host[len] && !strchr(":/?#", host[len])) || strchr(host, '@'))
        return false;
    memcpy(text, host, len);
    text[len] = '\0';
    for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (strcmp(text, names[i]) == 0)
            return true;
    return inet_pton(AF_INET, text, &in) == 1 && ntohl(in.s_addr) >> 24 == 127;
}

int pfs_auth_container_url(char *url, size_t size)
{
    const char *relative = pfs_store_variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    const char *full = pfs_store_variable("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    int n;

    if (!relative && !full)
        return PFS_ENOENT;
    n = snprintf(url, size, "%s%s", relative ? CONTAINER_URL : "", relative ? relative : full);
    if (n < 0 || (size_t)n >= size || (relative && *relative != '/'))
        return pfs_fail(PFS_EACCES, "$AWS_CONTAINER_CREDENTIALS_%s_URI isn't a valid address: %s",
                        relative ? "RELATIVE" : "FULL", relative ? relative : full);
    return is_trusted(url) ? 0
                           : pfs_fail(PFS_EACCES,
                                      "$AWS_CONTAINER_CREDENTIALS_FULL_URI is %s: keys are only "
                                      "taken by https, or from this machine",
                                      url);
}

/* "" if the service needs none. */
static int container_header(char *header, size_t size)
{
    const char *file = pfs_store_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    const char *given = pfs_store_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    char token[PFS_AUTH_TOKEN_MAX * 4];
    int err = file ? pfs_auth_read_token(file, token, sizeof(token)) : 0;

    header[0] = '\0';
    if (err || (!file && !given))
        return err;
    snprintf(header, size, "Authorization: %s", file ? token : given);
    return strpbrk(header, "\r\n") ? pfs_fail(PFS_EACCES, "the token has a line break") : 0;
}

int pfs_auth_container(struct pfs_http *http, uint64_t deadline_ns, struct pfs_auth_keys *keys)
{
    char url[1024], header[PFS_AUTH_TOKEN_MAX * 4 + 32];
    struct pfs_http_request request = {.method = "GET",
                                       .url = url,
                                       .headers = {header},
                                       .deadline_ns = deadline_ns,
                                       .cancel = pfs_cancel_flag(),
                                       .direct = true}; /* a proxy must not give us keys */
    struct pfs_http_answer answer;
    struct pfs_buf body;
    int err = pfs_auth_container_url(url, sizeof(url));

    if (err)
        return err;
    err = container_header(header, sizeof(header));
    pfs_buf_init(&body, BODY_MAX);
    request.into = &body;
    request.n_headers = header[0] != '\0';
    if (!err)
        err = pfs_http_exchange(http, &request, &answer);
    if (!err && answer.status != 200)
        err = pfs_fail(answer.status >= 500 || answer.status == 429 ? PFS_EIO : PFS_EACCES,
                       "it returned %d: %.300s", answer.status, answer.error);
    if (!err)
        err = pfs_buf_add(&body, "", 1);
    if (!err)
        err = pfs_auth_keys_parse("its response", (char *)body.data, "Token", keys);
    pfs_buf_release(&body);
    return err ? pfs_context(err, "keys of this container from %s", url) : 0;
}

/* --- metadata --------------------------------------------------------------------------------- */

/* Send a request. Returns the body of a 200 response, terminated with a zero; "" if the service has
 * nothing for us, as with 403 if it is turned off. */
static int ask(struct pfs_http *http, const char *method, const char *url, const char *header,
               uint64_t deadline_ns, struct pfs_buf *out)
{
    struct pfs_http_request request = {.method = method,
                                       .url = url,
                                       .headers = {header},
                                       .n_headers = 1,
                                       .into = out,
                                       .deadline_ns = deadline_ns,
                                       .cancel = pfs_cancel_flag(),
                                       .direct = true}; /* a proxy must not give us keys */
    struct pfs_http_answer answer;
    int err;

    out->len = 0;
    err = pfs_http_exchange(http, &request, &answer);
    if (err && !answer.sent)
        return PFS_ENOENT; /* no such service: the usual case outside of Amazon's machines */
    if (!err && answer.status >= 400 && answer.status < 500 && answer.status != 429)
        out->len = 0;
    else if (!err && answer.status != 200)
        err = pfs_fail(PFS_EIO, "%s returned %d", url, answer.status);
    if (!err)
        err = pfs_buf_add(out, "", 1);
    return err;
}

int pfs_auth_metadata(struct pfs_http *http, uint64_t deadline_ns, struct pfs_auth_keys *keys)
{
    static const char path[] = "/latest/meta-data/iam/security-credentials/";
    const char *off = pfs_store_variable("AWS_EC2_METADATA_DISABLED");
    const char *named = pfs_store_variable("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    const struct pfs_path endpoint = pfs_endpoint_trim(named ? named : METADATA_URL);
    const char *base = endpoint.s;
    char url[1024], header[1024];
    struct pfs_buf body;
    int err;

    if (off && strcasecmp(off, "true") == 0)
        return PFS_ENOENT;
    deadline_ns = pfs_min64(deadline_ns, pfs_mono_ns() + METADATA_NS);
    pfs_buf_init(&body, BODY_MAX);
    snprintf(url, sizeof(url), "%.400s/latest/api/token", base);
    err = ask(http, "PUT", url, "X-aws-ec2-metadata-token-ttl-seconds: 21600", deadline_ns, &body);
    if (!err && !body.data[0])
        err = PFS_ENOENT; /* whatever answers isn't a metadata service */
    if (!err) {
        snprintf(header, sizeof(header), "X-aws-ec2-metadata-token: %.900s", (char *)body.data);
        snprintf(url, sizeof(url), "%.400s%s", base, path);
        err = ask(http, "GET", url, header, deadline_ns, &body);
    }
    if (!err && !body.data[0])
        err = PFS_ENOENT; /* the machine has no role */
    if (!err) {
        snprintf(url, sizeof(url), "%.400s%s%.*s", base, path,
                 (int)strcspn((char *)body.data, "\r\n"), (char *)body.data);
        err = ask(http, "GET", url, header, deadline_ns, &body);
    }
    if (!err)
        err = pfs_auth_keys_parse(base, (char *)body.data, "Token", keys);
    pfs_buf_release(&body);
    return err == PFS_ENOENT ? err : err ? pfs_context(err, "keys of this machine") : 0;
}
