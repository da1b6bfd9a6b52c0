/* Reads and replaces the stored list of the volumes below a prefix, and caches it in memory. */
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
#include "objstore/crypt/keyring_store.h"

#define LIST        "volumes"
#define FILE_SCHEME "file://"

/* --- the stored list -------------------------------------------------------------------------- */

/* Wait for the turn. *is_needed is false, and the turn isn't taken, if the copy was current in
 * since_turn or a later one. */
static int take_turn(struct pfs_registry *r, uint64_t since_turn, bool *is_needed)
{
    int err = 0;

    pthread_mutex_lock(&r->mu);
    while ((*is_needed = r->fresh_turn < since_turn) && r->has_turn && !(err = pfs_canceled()))
        (void)pfs_cond_wait_until(&r->turn_over, &r->mu, pfs_mono_ns() + PFS_NS_PER_S / 10);
    if (!err && *is_needed) {
        r->has_turn = true;
        r->turns++;
    }
    pthread_mutex_unlock(&r->mu);
    return err;
}

void pfs_registry_end_turn(struct pfs_registry *r, bool is_fresh)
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

int pfs_registry_replace(struct pfs_registry *r, struct pfs_volume_list *draft)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_obj_info info;
    size_t len;
    char *text;
    int err = r->checked ? 0 : pfs_obj_check_conditions(r->store, &call);

    r->checked = !err;
    draft->sequence = r->list.sequence + 1;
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

int pfs_registry_draft(const struct pfs_volume_list *list, struct pfs_volume_list *draft)
{
    *draft = *list;
    draft->entries = calloc(draft->n + 1, sizeof(*draft->entries));
    if (!draft->entries)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (draft->n)
        memcpy(draft->entries, list->entries, draft->n * sizeof(*draft->entries));
    return 0;
}

/* Store a list where there is none. Errors: PFS_ECHANGED another process was faster. */
static int make_anew(struct pfs_registry *r)
{
    struct pfs_volume_list draft;
    int err = pfs_registry_draft(&r->list, &draft);

    if (*r->etag)
        pfs_log_warn("registry", "%s/" LIST " is missing, and is being rebuilt", r->store->url);
    r->etag[0] = '\0';
    if (!err)
        err = pfs_registry_add_all(r, &draft);
    if (!err)
        err = pfs_registry_replace(r, &draft);
    free(draft.entries);
    return err;
}

/* Take a stored list that isn't newer than the copy. Errors: PFS_ECHANGED another process has
 * replaced it meanwhile. */
static int take_older(struct pfs_registry *r, struct pfs_volume_list *list, const char *etag)
{
    char old_etag[PFS_OBJ_ETAG_MAX];
    bool is_changed;
    int err = 0;

    /* An old mark would make a live volume count as deleted, if the list were ever rebuilt. */
    for (unsigned i = 0; i < list->n && !err; i++) {
        const struct pfs_registry_entry *known =
            pfs_volume_list_by_uuid(&r->list, list->entries[i].uuid);

        if (list->entries[i].state == PFS_REGISTRY_DELETED && known &&
            known->state == PFS_REGISTRY_LIVE)
            err = pfs_deletion_unmark(r, &list->entries[i]);
    }
    if (!err)
        err = pfs_registry_revive(&r->list, list, &is_changed);
    if (err)
        return err;
    if (!is_changed && list->sequence == r->list.sequence) {
        swap_copy(r, list, etag);
        return 0;
    }
    pfs_log_warn("registry", "%s/" LIST " has gone back in time; see ROLLBACKS in pagefs(7)",
                 r->store->url);
    strcpy(old_etag, r->etag);
    strcpy(r->etag, etag);
    err = pfs_registry_replace(r, list);
    if (err) /* the copy must not pass for the stored list */
        strcpy(r->etag, old_etag);
    return err;
}

int pfs_registry_load(struct pfs_registry *r, bool *is_new)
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
    if (!err && *r->etag && list.sequence <= r->list.sequence)
        err = take_older(r, &list, info.etag);
    else if (!err)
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
    err = pfs_registry_load(r, &is_new);
    if (err == PFS_ECHANGED) /* another process has mended the list first */
        err = pfs_registry_load(r, &is_new);
    pfs_registry_end_turn(r, !err);
    return err;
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
