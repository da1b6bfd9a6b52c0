/* Prevents the writer of a copied volume from using the journals on the safekeepers that belong to
 * the original's location (binding.h). */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/log.h"
#include "consensus/client/safekeeper_reports.h"
#include "fs/layout/writer.h"
#include "fs/remote/remote_impl.h"
#include "fs/repair/recover.h"
#include "migrate/fs/remote/old_place.h"

#define ASK_MS    5000
#define CAS_TRIES 5

bool pfs_remote_is_in_place(const struct pfs_remote *r)
{
    return !r || r->offline || pfs_binding_has(&r->root.binding, r->store);
}

bool pfs_remote_is_online(const struct pfs_remote *r)
{
    return r && !r->offline;
}

void pfs_remote_vouch(struct pfs_remote *r)
{
    assert(!r->publisher);
    r->vouches = true;
}

bool pfs_remote_is_unchecked(const struct pfs_remote *r)
{
    return r && !r->config.readonly && !r->vouches;
}

struct pfs_members pfs_remote_former_members(const struct pfs_remote *r)
{
    return r ? r->former : (struct pfs_members){0};
}

uint32_t pfs_remote_incarnation(struct pfs_remote *r)
{
    uint32_t incarnation;

    if (!r)
        return 0;
    pthread_mutex_lock(&r->mu);
    incarnation = r->root.binding.incarnation;
    pthread_mutex_unlock(&r->mu);
    return incarnation;
}

/* The root may have been read again since it was checked, so this checks it, too. */
int pfs_remote_bind(struct pfs_remote *r)
{
    const bool is_foreign = r->root.binding.n_ids > 0;
    struct pfs_members members = {0};
    uint8_t uuid[16];
    int err;

    if (pfs_remote_is_in_place(r) || (!is_foreign && !r->binds))
        return 0;
    err = is_foreign ? pfs_remote_members(r, uuid, &members) : 0;
    if (!err && members.n > 0)
        err = pfs_fail(PFS_EAGAIN, "%s has just received the root of the volume at %s; try again",
                       r->store->url, r->root.binding.url);
    if (err)
        return err;
    r->root.binding =
        pfs_binding_make(r->store, is_foreign || r->uuid_taken ? pfs_incarnation_make() : 0);
    assert(pfs_remote_is_in_place(r) && (!is_foreign || r->root.binding.incarnation != 0));
    return 0;
}

/* --- the safekeepers in the options ----------------------------------------------------------- */

struct answers {
    bool majority; /* of them has answered */
    bool related;  /* one is a member, or has journals of the volume */
};

static int ask_given(const struct pfs_members *given, struct pfs_tls *tls, const uint8_t uuid[16],
                     const struct pfs_members *members, struct answers *out)
{
    struct pfs_reports reports;
    struct pfs_peer_id node;
    unsigned n = 0;
    int err;

    *out = (struct answers){0};
    for (unsigned i = 0; i < given->n; i++)
        out->related |= pfs_members_at(members, given->at[i].address) != NULL;
    if (out->related || (err = pfs_reports_ask(given, tls, uuid, ASK_MS, &reports)))
        return out->related ? 0 : err;
    for (unsigned i = 0; i < reports.n; i++) {
        if (!pfs_report_node(&reports.at[i], &node))
            continue;
        n++;
        out->related |= pfs_members_have(members, node) || pfs_report_volume(&reports.at[i], uuid);
    }
    pfs_reports_release(&reports);
    out->majority = n > given->n / 2;
    return 0;
}

/* --- the check -------------------------------------------------------------------------------- */

static int detach(struct pfs_remote *r, struct pfs_recover *how)
{
    struct pfs_recovered out;
    int err = pfs_recover_store(r->store, how, &out);

    if (!err && out.lost && how->as == PFS_RECOVER_UNUSED) { /* the original has gone on */
        how->as = PFS_RECOVER_COPY;
        err = pfs_recover_store(r->store, how, &out);
    }
    if (!err && out.lost)
        return pfs_fail(PFS_ECORRUPT,
                        "%s is an incomplete copy of %s; `pagefs recover --copy %s` shows what it "
                        "lacks",
                        r->store->url, r->root.binding.url, pfs_shell_word(r->store->url).s);
    if (!err && out.done)
        pfs_log_warn("remote", "%s is a copy of %s, and has journals of its own from now on; %s",
                     r->store->url, r->root.binding.url,
                     how->as == PFS_RECOVER_COPY ? "it may lack later commits of the original"
                                                 : "it has all commits of the original so far");
    return err;
}

/* Sets *same if the store is the root's place under another name. */
static int probe(struct pfs_remote *r, bool *same)
{
    char *options;
    int err = pfs_home_all_options(&r->home, r->config.options, &options);

    if (err)
        return err;
    err = pfs_binding_probe(&r->root.binding, r->store, options, same);
    explicit_bzero(options, strlen(options));
    free(options);
    if (!err || err == PFS_ECANCELED)
        return err;
    return pfs_recover_ask_which(
        r->store,
        pfs_path("%s has the objects of the volume at %s, which can't be inspected (%.300s)",
                 r->store->url, r->root.binding.url, pfs_err_message())
            .s);
}

static int check_foreign(struct pfs_remote *r, const uint8_t uuid[16],
                         const struct pfs_members *members, struct pfs_recover *how)
{
    struct answers given = {.related = true};
    bool same;
    int err = probe(r, &same);

    if (err || same)
        return err ? err : pfs_binding_add_name(r->store);
    if (r->root.writer_id || !r->config.mount) /* a command can't give it safekeepers again */
        return pfs_recover_ask_which(
            r->store,
            pfs_path("%s has the objects of the volume at %s%s", r->store->url, r->root.binding.url,
                     r->root.writer_id ? ", which was in use when they were copied" : "")
                .s);
    if (how->safekeepers.n > 0 &&
        (err = ask_given(&how->safekeepers, how->tls, uuid, members, &given)))
        return err;
    if (!given.related && !given.majority)
        return pfs_fail(PFS_EAGAIN, "%s: most of the safekeepers in the options don't answer",
                        r->store->url);
    how->as = given.related ? PFS_RECOVER_UNUSED : PFS_RECOVER_COPY;
    r->former = *members;
    return detach(r, how);
}

int pfs_remote_read_root_again(struct pfs_remote *r)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_root root;
    const int err = pfs_root_get(r->store, &call, &root, r->etag);

    if (err)
        return err;
    pthread_mutex_lock(&r->mu);
    pfs_root_release(&r->root);
    r->root = root;
    pthread_mutex_unlock(&r->mu);
    r->fresh = false;
    return 0;
}

/* The owner may have stored further roots since ours was read. It tells of each only afterwards. */
int pfs_remote_check_current(struct pfs_remote *r, uint64_t newest)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;
    int err;

    assert(!r->config.readonly && !r->offline && !r->publisher);
    if (r->root.vouched >= newest)
        return 0;
    err = pfs_root_get(r->store, &call, &root, etag);
    if (err)
        return err;
    err = root.vouched < newest ? pfs_recover_ask_behind(r->store, root.vouched, newest) : 0;
    pfs_root_release(&root);
    return err;
}

int pfs_remote_check_place(struct pfs_remote *r, const struct pfs_members *given,
                           struct pfs_tls *tls)
{
    assert(!r->config.readonly && !r->owned);
    for (unsigned i = 0; i < CAS_TRIES && !pfs_remote_is_in_place(r); i++) {
        struct pfs_recover how = {.is_elsewhere = true, .tls = tls, .safekeepers = *given};
        struct pfs_members members;
        struct answers answers;
        uint8_t uuid[16];
        bool same;
        int err;

        if (!r->root.binding.n_ids && given->n == 0)
            return 0;
        if ((err = pfs_remote_members(r, uuid, &members)))
            return err;
        if (!r->root.binding.n_ids) {
            err = ask_given(given, tls, uuid, &members, &answers);
            return err ? err
                       : pfs_old_root_check_place(r, &members, answers.related, answers.majority);
        }
        /* Without journals, a new incarnation from pfs_remote_bind() is always safe. But older
         * mounts can't use it, so it is avoided where that can be proved needless. */
        if (members.n == 0 && (given->n == 0 || probe(r, &same) || !same))
            return 0;
        err = members.n ? check_foreign(r, uuid, &members, &how) : pfs_binding_add_name(r->store);
        if ((err && err != PFS_ECHANGED) || (err = pfs_remote_read_root_again(r)))
            return err;
    }
    return pfs_remote_is_in_place(r)
               ? 0
               : pfs_fail(PFS_EAGAIN, "%s: its root keeps being replaced", r->store->url);
}
