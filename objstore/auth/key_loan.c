#include "objstore/auth/key_loan.h"

#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/notice.h"
#include "base/text_builder.h"
#include "base/textfile.h"
#include "objstore/auth/auth_keys.h"
#include "objstore/auth/azure_account.h"
#include "objstore/cloud/bucket_impl.h"
#include "objstore/store_variables.h"

#define OPTIONS_MAX  ((size_t)48 << 10)
#define RENEWALS_MAX 200 /* a week of tokens that last an hour */

struct key_loan {
    struct pfs_bucket *bucket;
    enum pfs_cloud cloud;
    const char *options;
    pfs_key_loan_fn *work;
    void *ctx;
    struct pfs_auth_keys keys;
};

/* What the other process gets besides the address. */
enum loan_kind { LEND_KEYS, LEND_NOTHING };

/* --- the options ------------------------------------------------------------------------------ */

static void add_option(struct pfs_text_builder *text, const char *name, const char *value)
{
    if (text->err || !value || !*value)
        return;
    /* Only a query string can escape a comma. Azure's portal makes tokens with "spr=https,http". */
    if (strchr(value, ',') && strcmp(name, "sas_token") != 0) {
        text->err = pfs_fail(PFS_EINVAL, "the store's %s contains a comma", name);
        return;
    }
    pfs_text_builder_printf(text, "%s%s=", text->buf->len ? "," : "", name);
    for (; *value; value++)
        pfs_text_builder_add(text, *value == ',' ? "%2C" : (const char[]){*value, '\0'});
}

static void add_keys(struct pfs_text_builder *text, enum pfs_cloud cloud,
                     const struct pfs_auth_keys *keys)
{
    if (keys->kind == PFS_AUTH_BEARER) {
        add_option(text, "access_token", keys->token);
    } else if (keys->kind == PFS_AUTH_SAS) {
        add_option(text, "sas_token", keys->token);
    } else if (cloud == PFS_CLOUD_AZURE) {
        add_option(text, "account_key", keys->secret_access_key);
    } else {
        add_option(text, "access_key_id", keys->access_key_id);
        add_option(text, "secret_access_key", keys->secret_access_key);
        add_option(text, "session_token", keys->session_token);
    }
}

static void add_application(struct pfs_text_builder *text, const struct pfs_obj_options *given)
{
    if (!given->tenant_id)
        add_option(text, "tenant_id", pfs_store_variable("AZURE_TENANT_ID"));
    if (!given->client_id)
        add_option(text, "client_id", pfs_store_variable("AZURE_CLIENT_ID"));
    if (!given->client_secret)
        add_option(text, "client_secret", pfs_store_variable("AZURE_CLIENT_SECRET"));
}

static void begin_options(struct pfs_text_builder *text, const char *given)
{
    pfs_buf_init(text->buf, OPTIONS_MAX);
    text->err = pfs_buf_reserve(text->buf, OPTIONS_MAX); /* growing would leave secrets behind */
    pfs_text_builder_add(text, given);
}

static int call_and_wipe(struct pfs_text_builder *text, pfs_key_loan_fn *work, void *ctx)
{
    int err = text->err ? text->err : pfs_buf_add(text->buf, "", 1);

    if (!err)
        err = work(ctx, (const char *)text->buf->data);
    pfs_textfile_wipe(text->buf);
    return err;
}

static int call_with(const struct key_loan *loan, enum loan_kind kind)
{
    const struct pfs_bucket *b = loan->bucket;
    struct pfs_buf all;
    struct pfs_text_builder text = {.buf = &all};

    begin_options(&text, loan->options);
    add_option(&text, "endpoint", b->named_endpoint);
    add_option(&text, "region", b->names_region ? b->region : NULL);
    add_option(&text, "account", b->options.account);
    if (kind == LEND_KEYS)
        add_keys(&text, loan->cloud, &loan->keys);
    return call_and_wipe(&text, loan->work, loan->ctx);
}

/* --- the keys --------------------------------------------------------------------------------- */

/* As patiently as a request to the store would. */
static int get_keys(const struct pfs_bucket *b, struct pfs_auth_keys *out)
{
    const uint64_t deadline_ns = pfs_mono_ns() + b->store.timeout_ns;

    for (;;) {
        const int err = pfs_auth_get(b->auth, deadline_ns, pfs_cancel_flag(), out);

        if (err != PFS_EIO || pfs_http_distrusts(b->http) ||
            pfs_mono_ns() + PFS_NS_PER_S >= deadline_ns)
            return err;
        if (pfs_cancel_sleep(PFS_NS_PER_S))
            return PFS_ECANCELED;
    }
}

/* After a failure: take newer keys, if there are any. The thread's message stays. */
static bool take_newer_keys(struct key_loan *loan)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    struct pfs_auth_keys keys;
    bool are_newer;

    /* A file is read again. A service isn't asked early, since each of its answers is different. */
    if (!loan->keys.expires_ns && loan->keys.kind != PFS_AUTH_BEARER && !*loan->keys.session_token)
        (void)pfs_auth_refused(loan->bucket->auth, &loan->keys, false);
    are_newer = get_keys(loan->bucket, &keys) == 0 && !pfs_auth_keys_equal(&keys, &loan->keys);
    if (are_newer)
        loan->keys = keys;
    explicit_bzero(&keys, sizeof(keys));
    (void)pfs_fail(0, "%s", why.s);
    return are_newer;
}

/* S3 refuses an expired token with 400, which is PFS_EIO. */
static bool may_be_refusal(int err)
{
    return err == PFS_EACCES || err == PFS_EIO || err == PFS_EUNKNOWN;
}

static int lend_keys(struct key_loan *loan)
{
    int err = call_with(loan, LEND_KEYS);

    for (unsigned n = 0; n < RENEWALS_MAX && may_be_refusal(err) && take_newer_keys(loan); n++)
        err = call_with(loan, LEND_KEYS);
    return err;
}

/* Whether the other process can search for itself without ignoring a choice that was made here. */
static bool may_leave_search(const struct key_loan *loan)
{
    const struct pfs_obj_options *o = &loan->bucket->options;

    if (pfs_obj_options_have_secret(o))
        return false;
    if (o->profile || o->credentials_file || o->client_id) /* it may exist only on that machine */
        return true;
    return !pfs_store_variables_choose_keys(loan->cloud);
}

static int lend(struct key_loan *loan)
{
    int err = get_keys(loan->bucket, &loan->keys);
    bool is_refused;

    if (err)
        return err != PFS_ECANCELED && may_leave_search(loan) ? call_with(loan, LEND_NOTHING) : err;
    err = lend_keys(loan);
    is_refused = *loan->keys.session_token ? may_be_refusal(err) : err == PFS_EACCES;
    if (!is_refused || !may_leave_search(loan))
        return err;
    pfs_notice("with this command's keys: %s; trying those of the mount or pageserver",
               pfs_err_message());
    return call_with(loan, LEND_NOTHING);
}

int pfs_key_loan(const char *url, const char *options, pfs_key_loan_fn *work, void *ctx)
{
    struct key_loan loan = {
        .cloud = pfs_cloud_of(url), .options = options, .work = work, .ctx = ctx};
    struct pfs_obj_options parsed;
    struct pfs_objstore *store;
    int err;

    if (loan.cloud == PFS_CLOUD_NONE)
        return work(ctx, options);
    err = pfs_obj_options_parse(options, &parsed);
    if (!err)
        err = pfs_obj_bucket_open(url, &parsed, &store);
    pfs_obj_options_release(&parsed);
    if (err)
        return err;
    loan.bucket = pfs_bucket_of(store);
    err = lend(&loan);
    explicit_bzero(&loan.keys, sizeof(loan.keys));
    pfs_objstore_close(store);
    return err;
}

/* --- without a search ------------------------------------------------------------------------- */

static const char *first_set(const char *variable, const char *other)
{
    return pfs_store_variable(pfs_store_variable(variable) ? variable : other);
}

/* Here and below, keys in the options are never combined with those of the environment. */
static void add_aws_variables(struct pfs_text_builder *text, const struct pfs_obj_options *o)
{
    if (!o->endpoint)
        add_option(text, "endpoint", first_set("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"));
    if (!o->region)
        add_option(text, "region", first_set("AWS_REGION", "AWS_DEFAULT_REGION"));
    if (o->profile || o->access_key_id || o->session_token)
        return;
    add_option(text, "profile", pfs_store_variable("AWS_PROFILE"));
    add_option(text, "access_key_id", pfs_store_variable("AWS_ACCESS_KEY_ID"));
    add_option(text, "secret_access_key", pfs_store_variable("AWS_SECRET_ACCESS_KEY"));
    add_option(text, "session_token", pfs_store_variable("AWS_SESSION_TOKEN"));
}

static void add_google_variables(struct pfs_text_builder *text, const struct pfs_obj_options *o)
{
    if (!o->endpoint)
        add_option(text, "endpoint", pfs_google_named_endpoint().s);
    if (o->access_key_id || o->access_token || o->credentials_file)
        return;
    add_option(text, "access_key_id", pfs_store_variable("GS_ACCESS_KEY_ID"));
    add_option(text, "secret_access_key", pfs_store_variable("GS_SECRET_ACCESS_KEY"));
    add_option(text, "access_token", pfs_store_variable("GOOGLE_OAUTH_ACCESS_TOKEN"));
    add_option(text, "credentials_file", pfs_store_variable("GOOGLE_APPLICATION_CREDENTIALS"));
}

static void add_azure_account(struct pfs_text_builder *text, const struct pfs_obj_options *o,
                              const struct pfs_azure_account *account)
{
    if (!o->account)
        add_option(text, "account", account->name);
    if (!o->endpoint)
        add_option(text, "endpoint", account->endpoint);
    if (pfs_obj_options_have_secret(o) || o->tenant_id || o->client_id)
        return;
    add_option(text, "account_key", account->key);
    add_option(text, "sas_token", account->sas);
    if (pfs_store_variable("AZURE_CLIENT_SECRET")) /* other identities are only this machine's */
        add_application(text, o);
}

static void add_azure_variables(struct pfs_text_builder *text, const struct pfs_obj_options *o,
                                const char *url)
{
    struct pfs_azure_account account;
    struct pfs_bucket_url parts;
    int err = pfs_bucket_url_parse(url, &parts);

    if (!err)
        err = pfs_azure_account_find(o, parts.host, &account);
    if (err)
        text->err = err == PFS_ENOENT ? PFS_EINVAL : err;
    else
        add_azure_account(text, o, &account);
    explicit_bzero(&account, sizeof(account));
}

int pfs_key_loan_explicit(const char *url, const char *options, pfs_key_loan_fn *work, void *ctx)
{
    const enum pfs_cloud cloud = pfs_cloud_of(url);
    struct pfs_obj_options given;
    struct pfs_buf all;
    struct pfs_text_builder text = {.buf = &all};
    const int err = pfs_obj_options_parse(options, &given);

    if (err)
        return err;
    begin_options(&text, options);
    if (cloud == PFS_CLOUD_S3)
        add_aws_variables(&text, &given);
    else if (cloud == PFS_CLOUD_GOOGLE)
        add_google_variables(&text, &given);
    else if (cloud == PFS_CLOUD_AZURE)
        add_azure_variables(&text, &given, url);
    pfs_obj_options_release(&given);
    return call_and_wipe(&text, work, ctx);
}
