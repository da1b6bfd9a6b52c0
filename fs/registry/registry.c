/* The stored list of volumes, and this process's copy of it. */
#include "fs/registry/registry_impl.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/backoff.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/layout/home.h"
#include "fs/layout/root.h"
#include "fs/store/sealed.h"
#include "objstore/conditions.h"
#include "objstore/keyring_store.h"

#define LIST         "volumes"
#define FILE_SCHEME  "file://"
#define CHANGE_TRIES 100
#define PAUSE_NS     UINT64_C(2000000) /* after the first race that was lost */
#define PAUSE_MAX_NS (PFS_NS_PER_S / 2)

/* --- the stored list -------------------------------------------------------------------------- */

/* Wait for the turn. *is_needed is false, and the turn isn't taken, if since_turn isn't 0 and the
 * copy was current in that turn or a later one. */
static int take_turn(struct pfs_registry *r, uint64_t since_turn, bool *is_needed)
{
    int err = 0;

    pthread_mutex_lock(&r->mu);
    while ((*is_needed = !since_turn || r->fresh_turn < since_turn) && r->has_turn &&
           !(err = pfs_canceled()))
        (void)pfs_cond_wait_until(&r->turn_over, &r->mu, pfs_mono_ns() + PFS_NS_PER_S / 10);
    if (!err && *is_needed) {
        r->has_turn = true;
        r->turns++;
    }
    pthread_mutex_unlock(&r->mu);
    return err;
}

static void end_turn(struct pfs_registry *r, bool is_fresh)
{
    pthread_mutex_lock(&r->mu);
    r->has_turn = false;
    if (is_fresh)
        r->fresh_turn = r->turns;
    pthread_cond_broadcast(&r->turn_over);
    pthread_mutex_unlock(&r->mu);
}

/* Swap the copy with a list that the store has. */
static void swap_copy(struct pfs_registry *r, struct pfs_volume_list *list, const char *etag)
{
    const struct pfs_volume_list old = r->list;

    pthread_mutex_lock(&r->mu);
    r->list = *list;
    pthread_mutex_unlock(&r->mu);
    *list = old;
    strcpy(r->etag, etag);
}

static int store(struct pfs_registry *r, struct pfs_volume_list *draft)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_obj_info info;
    size_t len;
    char *text;
    int err = r->checked ? 0 : pfs_obj_check_conditions(r->store, &call);

    r->checked = !err;
    draft->sequence++;
    if (err || (err = pfs_volume_list_text(draft, pfs_random_id(), &text, &len)))
        return err;
    err = pfs_obj_put(r->store, &call, LIST, text, len,
                      *r->etag ? PFS_OBJ_IF_MATCH : PFS_OBJ_IF_ABSENT, *r->etag ? r->etag : NULL,
                      &info);
    free(text);
    if (!err)
        swap_copy(r, draft, info.etag);
    return err == PFS_EEXIST ? PFS_ECHANGED : err;
}

static int begin_draft(const struct pfs_registry *r, struct pfs_volume_list *draft)
{
    *draft = r->list;
    draft->entries = calloc(draft->n + 1, sizeof(*draft->entries));
    if (!draft->entries)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (draft->n)
        memcpy(draft->entries, r->list.entries, draft->n * sizeof(*draft->entries));
    return 0;
}

/* Store a list where there is none. Errors: PFS_ECHANGED another process was faster. */
static int make_anew(struct pfs_registry *r)
{
    struct pfs_volume_list draft;
    int err = begin_draft(r, &draft);

    if (*r->etag)
        pfs_log_warn("registry", "%s/" LIST " is missing, and is being rebuilt", r->store->url);
    r->etag[0] = '\0';
    if (!err)
        err = pfs_registry_add_all(r, &draft);
    if (!err)
        err = store(r, &draft);
    free(draft.entries);
    return err;
}

/* Read the list unless it is that of the copy. */
static int load(struct pfs_registry *r, bool *is_new)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_volume_list list = {0};
    struct pfs_obj_info info;
    struct pfs_buf text;
    int err = pfs_obj_head(r->store, &call, LIST, &info);

    *is_new = true;
    if (err == PFS_ENOENT) {
        err = make_anew(r);
        if (err != PFS_ECHANGED)
            return err;
        err = pfs_obj_head(r->store, &call, LIST, &info);
    }
    if (err || !(*is_new = strcmp(info.etag, r->etag) != 0))
        return err;
    pfs_buf_init(&text, PFS_SEALED_MAX);
    err = pfs_obj_get(r->store, &call, LIST, 0, UINT64_MAX, &text, &info);
    if (!err)
        err = pfs_volume_list_parse(pfs_path("%s/" LIST, r->store->url).s, text.data, text.len,
                                    &list);
    if (!err)
        swap_copy(r, &list, info.etag);
    free(list.entries);
    pfs_buf_release(&text);
    if (err == PFS_ECORRUPT)
        return pfs_fail(err, "%s; remove that object, and it will be rebuilt from the volumes",
                        pfs_err_message());
    return err;
}

/* Threads that ask at the same time share one request. */
int pfs_registry_refresh(struct pfs_registry *r)
{
    bool is_needed, is_new;
    uint64_t next_turn;
    int err;

    pthread_mutex_lock(&r->mu);
    next_turn = r->turns + 1;
    pthread_mutex_unlock(&r->mu);
    err = take_turn(r, next_turn, &is_needed);
    if (err || !is_needed)
        return err;
    err = load(r, &is_new);
    end_turn(r, !err);
    return err;
}

/* An edit that fails or changes nothing has judged the copy, so that must turn out to be current.
 * Errors: PFS_ECHANGED try again. */
static int try_change(struct pfs_registry *r, pfs_registry_edit_fn *edit, void *ctx)
{
    const size_t bytes = r->list.n * sizeof(*r->list.entries);
    struct pfs_volume_list draft;
    struct pfs_path why;
    bool is_new, stores;
    int load_err, err = begin_draft(r, &draft);

    if (err)
        return err;
    err = edit(ctx, &draft);
    stores = !err && (draft.n != r->list.n ||
                      (bytes && memcmp(draft.entries, r->list.entries, bytes) != 0));
    if (stores)
        err = store(r, &draft);
    free(draft.entries);
    if (stores && err != PFS_ECHANGED && err != PFS_EUNKNOWN)
        return err;
    why = pfs_path("%s", err ? pfs_err_message() : "");
    load_err = load(r, &is_new);
    if (load_err && err != PFS_EUNKNOWN)
        return load_err;
    if (!load_err && is_new)
        return PFS_ECHANGED;
    return err ? pfs_fail(err, "%s", why.s) : 0;
}

int pfs_registry_change(struct pfs_registry *r, pfs_registry_edit_fn *edit, void *ctx)
{
    for (unsigned tries = 0; tries < CHANGE_TRIES; tries++) {
        bool is_needed;
        int err = take_turn(r, 0, &is_needed);

        if (err)
            return err;
        err = try_change(r, edit, ctx);
        end_turn(r, !err);
        if (err != PFS_ECHANGED)
            return err;
        if (tries > 0 &&
            (err = pfs_cancel_sleep(pfs_random_below(pfs_backoff(tries, PAUSE_NS, PAUSE_MAX_NS)))))
            return err;
    }
    return pfs_fail(PFS_EBUSY, "%s: other processes keep changing the list of volumes; try again",
                    r->prefix);
}

/* --- the copy --------------------------------------------------------------------------------- */

uint64_t pfs_registry_sequence(struct pfs_registry *r)
{
    uint64_t sequence;

    pthread_mutex_lock(&r->mu);
    sequence = r->list.sequence;
    pthread_mutex_unlock(&r->mu);
    return sequence;
}

int pfs_registry_list(struct pfs_registry *r, struct pfs_registry_entry **out, unsigned *n)
{
    pthread_mutex_lock(&r->mu);
    *out = calloc(r->list.n + 1, sizeof(**out));
    *n = *out ? r->list.n : 0;
    if (*n)
        memcpy(*out, r->list.entries, *n * sizeof(**out));
    pthread_mutex_unlock(&r->mu);
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

bool pfs_registry_by_uuid(struct pfs_registry *r, const uint8_t uuid[16],
                          struct pfs_registry_entry *out)
{
    const struct pfs_registry_entry *found;

    pthread_mutex_lock(&r->mu);
    found = pfs_volume_list_by_uuid(&r->list, uuid);
    if (found)
        *out = *found;
    pthread_mutex_unlock(&r->mu);
    return found != NULL;
}

bool pfs_registry_by_name(struct pfs_registry *r, const char *name, struct pfs_registry_entry *out)
{
    const struct pfs_registry_entry *found;

    pthread_mutex_lock(&r->mu);
    found = pfs_volume_list_by_name(&r->list, name);
    if (found)
        *out = *found;
    pthread_mutex_unlock(&r->mu);
    return found != NULL;
}

/* --- the object ------------------------------------------------------------------------------- */

static int set_prefix(struct pfs_registry *r, const char *given)
{
    char *url;
    int err;

    r->is_store = pfs_objstore_is_url(given);
    if (!r->is_store) {
        r->dir = r->prefix = realpath(given, NULL);
        if (!r->prefix && errno == ENOENT) /* maybe a disk that isn't mounted: don't create it */
            return pfs_fail(PFS_ENOENT, "%s: there is no such directory; mkdir creates it", given);
        return r->prefix ? 0 : pfs_fail_errno(errno, "%s", given);
    }
    err = pfs_home_full_url(given, &url);
    if (err)
        return err;
    r->prefix = url;
    if (strncmp(url, FILE_SCHEME, strlen(FILE_SCHEME)) == 0)
        r->dir = url + strlen(FILE_SCHEME);
    return 0;
}

/* The places of volumes would mix with that volume's own directories. */
static int check_prefix(const struct pfs_registry *r)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_key_secret secret;
    struct pfs_objstore *plain;
    struct pfs_obj_info info;
    struct stat st;
    bool is_volume;
    int err = pfs_objstore_open_plain(r->prefix, r->options, &plain, &secret);

    if (err)
        return err;
    if (r->dir) {
        is_volume =
            stat(pfs_path("%s/" PFS_OBJECT_VOLUME, r->dir).s, &st) == 0 && S_ISREG(st.st_mode);
    } else {
        err = pfs_obj_head(plain, &call, PFS_OBJECT_VOLUME, &info);
        is_volume = !err;
    }
    pfs_key_secret_release(&secret);
    pfs_objstore_close(plain);
    if (is_volume)
        return pfs_fail(PFS_EEXIST,
                        "%s is itself a volume: name the prefix above it, or serve it without "
                        "--volumes",
                        r->prefix);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_registry_open(const char *prefix, const char *options, struct pfs_problems *problems,
                      struct pfs_registry **out)
{
    struct pfs_registry *r = calloc(1, sizeof(*r));
    int err;

    if (!r)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&r->mu, NULL);
    pthread_cond_init(&r->turn_over, NULL);
    r->problems = problems;
    err = set_prefix(r, prefix);
    if (!err && r->is_store && options && !(r->options = strdup(options)))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = check_prefix(r);
    if (!err)
        err = pfs_place_open(r, pfs_path("%s/.registry", r->prefix).s, true, &r->store);
    if (!err)
        err = pfs_registry_refresh(r);
    if (err)
        pfs_registry_close(r);
    else
        *out = r;
    return err;
}

void pfs_registry_close(struct pfs_registry *r)
{
    if (!r)
        return;
    pfs_objstore_close(r->store);
    pthread_mutex_destroy(&r->mu);
    pthread_cond_destroy(&r->turn_over);
    free(r->list.entries);
    free(r->options);
    free(r->prefix);
    free(r);
}

struct pfs_objstore *pfs_registry_store(struct pfs_registry *r)
{
    return r->store;
}
