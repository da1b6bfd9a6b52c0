#include "fs/client/local_dir.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/notice.h"
#include "fs/layout/root.h"
#include "fs/node/mountpoint.h"
#include "fs/remote/remote.h"
#include "objstore/store_variables.h"

#define ASK_NS (10 * PFS_NS_PER_S)

struct dir_search {
    const char *url, *options;
    enum pfs_cloud cloud;
    struct pfs_store_place place; /* of a bucket */

    struct pfs_local_dir best;
    enum pfs_local_dir_fit fit;
    unsigned rank;
    struct pfs_path best_place; /* as far as it is recorded */
    struct pfs_path rival;      /* a directory of another place that fits as well; or "" */
    struct pfs_path stranded;   /* one with this URL at another place, with unsent writes; or "" */
    struct pfs_path settled;    /* one that has uploaded all of its writes there; or "" */
};

enum pfs_local_dir_fit pfs_local_dir_judge(const struct pfs_local_dir_facts *f)
{
    if (f->relation == PFS_HOME_HERE)
        return PFS_DIR_EXACT;
    if (!f->has_same_url)
        return PFS_DIR_OTHER;
    if (!f->caller_names_place) {
        if (f->stores_endpoint || !f->caller_has_default)
            return PFS_DIR_ASSUMED;
        if (f->is_active && !f->caller_has_keys) /* keys alone mean the cloud's own endpoint */
            return PFS_DIR_ASSUMED;
    }
    return f->relation == PFS_HOME_UNKNOWN ? PFS_DIR_ASK_STORE : PFS_DIR_OTHER;
}

/* --- one directory ---------------------------------------------------------------------------- */

/* Open the caller's place with the directory's options, such as key_file=. */
static int open_store(const struct dir_search *s, const struct pfs_home *home,
                      struct pfs_objstore **out)
{
    struct pfs_home there = *home;

    strcpy(there.place, s->place.name);
    return pfs_home_open_store("", &there, s->options, NULL, out);
}

static int read_root(const struct dir_search *s, const struct pfs_home *home, struct pfs_root *root)
{
    const struct pfs_obj_call call = {.deadline_ns = pfs_mono_ns() + ASK_NS,
                                      .cancel = pfs_cancel_flag()};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_objstore *store;
    int err = open_store(s, home, &store);

    if (err)
        return err;
    err = pfs_root_get(store, &call, root, etag);
    pfs_objstore_close(store);
    return err;
}

enum old_address { LEADS_ELSEWHERE, LEADS_HERE, IS_SILENT };

/* Find out whether the old address leads to the caller's store. */
static enum old_address probe_address(const struct dir_search *s, const struct pfs_home *home,
                                      const struct pfs_store_place *old)
{
    struct pfs_binding binding = {.n_ids = 1, .ids = {old->hashes[0]}};
    struct pfs_objstore *store;
    bool is_same = false;
    int err;

    if (open_store(s, home, &store))
        return LEADS_ELSEWHERE;
    snprintf(binding.url, sizeof(binding.url), "%s", home->url);
    strcpy(binding.endpoint, old->endpoint);
    err = pfs_binding_probe(&binding, store, s->options, &is_same);
    pfs_objstore_close(store);
    if (err == PFS_EIO)
        return IS_SILENT;
    return is_same ? LEADS_HERE : LEADS_ELSEWHERE;
}

/* Whether the endpoint in a mount's options was changed since this directory last wrote. After a
 * crash, a new directory would find the volume in use, and lack the unsent writes. */
static bool has_moved(const struct dir_search *s, const char *dir, const struct pfs_home *home,
                      const struct pfs_store_place *stored)
{
    struct pfs_root root;
    enum old_address old;
    bool is_owner, wrote_last;

    if (!s->place.is_in_options || !stored->is_in_options || !home->generation)
        return false;
    if (pfs_volume_is_mounted(dir) || read_root(s, home, &root))
        return false;
    is_owner = root.writer_id == home->writer_id;
    wrote_last = root.generation == home->generation && !pfs_home_has_other_volume(dir, root.uuid);
    pfs_root_release(&root);
    if (!is_owner && !wrote_last)
        return false;
    old = probe_address(s, home, stored); /* a copy of the root would say the same */
    /* Silence doesn't show that the store has moved, and unsent writes must not go to a copy.
     * With safekeepers, fs/remote/remote_place.c makes the user say which it is. */
    if (old == IS_SILENT)
        return is_owner && pfs_home_has_safekeepers(dir);
    return old == LEADS_HERE;
}

/* Without an answer, only a directory that isn't in use will do, since opening it asks again. */
static enum pfs_local_dir_fit ask_store(const struct dir_search *s, const char *dir,
                                        const struct pfs_home *home, bool is_mounted)
{
    struct pfs_root root;
    const int err = read_root(s, home, &root);
    bool is_other;

    if (err)
        return err == PFS_EIO && !is_mounted && !pfs_volume_is_mounted(dir) ? PFS_DIR_ASSUMED
                                                                            : PFS_DIR_OTHER;
    is_other = pfs_home_has_other_volume(dir, root.uuid);
    pfs_root_release(&root);
    return is_other ? PFS_DIR_OTHER : PFS_DIR_EXACT;
}

/* home->url is NULL for another user's mount of this URL, whose place we can't find out. */
static enum pfs_local_dir_fit fit_of(const struct dir_search *s, const char *dir,
                                     const struct pfs_home *home, bool is_mounted)
{
    struct pfs_local_dir_facts facts = {
        .relation = home->url ? pfs_home_relate(home, &s->place) : PFS_HOME_ELSEWHERE,
        .has_same_url = !home->url || strcmp(home->url, s->url) == 0,
        .is_active = is_mounted || !home->settled,
        .caller_names_place = s->place.is_named,
        .caller_has_default = *s->place.name != '\0',
        .caller_has_keys = pfs_store_variables_choose_keys(s->cloud)};
    struct pfs_store_place stored = {.name = ""};
    enum pfs_local_dir_fit fit;

    if (s->cloud == PFS_CLOUD_NONE)
        return facts.has_same_url ? PFS_DIR_EXACT : PFS_DIR_OTHER;
    if (home->options && pfs_store_place_resolve(s->url, home->options, &stored) == 0)
        facts.stores_endpoint = stored.is_in_options;
    if (*stored.name && !s->options) /* region= may lead to another partition, such as China's */
        facts.stores_endpoint |= strcmp(stored.name, s->place.name) != 0;
    fit = pfs_local_dir_judge(&facts);
    if (fit == PFS_DIR_OTHER && facts.has_same_url && !is_mounted &&
        has_moved(s, dir, home, &stored))
        return PFS_DIR_EXACT;
    return fit == PFS_DIR_ASK_STORE ? ask_store(s, dir, home, is_mounted) : fit;
}

/* Which of several directories of one place is preferred. */
static unsigned rank_of(const struct pfs_home *home, bool is_mounted)
{
    if (is_mounted)
        return 3;
    if (!home->settled)
        return 2;
    return home->generation ? 1 : 0;
}

/* "" if the directory records nothing about it. */
static struct pfs_path recorded_place(const struct dir_search *s, const struct pfs_home *home)
{
    struct pfs_store_place stored;

    if (*home->place || !home->checked_ns)
        return pfs_path("%s", home->place);
    if (pfs_store_place_resolve(s->url, home->options, &stored) == 0 &&
        pfs_store_place_has_hash(&stored, home->checked_place))
        return pfs_path("%s", stored.name);
    return pfs_path("%llx", (unsigned long long)home->checked_place);
}

/* mountpoint: "" for a default directory. */
static void consider(struct dir_search *s, const char *dir, const struct pfs_home *home,
                     const char *mountpoint)
{
    const enum pfs_local_dir_fit fit = fit_of(s, dir, home, *mountpoint);
    const unsigned rank = rank_of(home, *mountpoint);
    struct pfs_path place = {""};

    if (fit == PFS_DIR_OTHER && !*mountpoint && !home->settled && !pfs_volume_is_mounted(dir))
        s->stranded = pfs_path("%s", dir);
    if (fit == PFS_DIR_OTHER && !*mountpoint && home->settled && home->generation)
        s->settled = pfs_path("%s", dir);
    if (fit == PFS_DIR_OTHER || fit < s->fit)
        return;
    if (fit == PFS_DIR_ASSUMED) /* any two mounts of other users may be two places */
        place = home->url ? recorded_place(s, home) : pfs_path("%s", dir);
    if (*place.s && *s->best_place.s && strcmp(place.s, s->best_place.s) != 0) {
        s->rival = pfs_path("%s", dir);
        return;
    }
    if (*place.s)
        s->best_place = place;
    if (fit > s->fit || rank > s->rank) {
        s->best.dir = pfs_path("%s", dir);
        s->best.mountpoint = (struct pfs_path){""};
        s->fit = fit;
        s->rank = rank;
    }
    if (*mountpoint)
        s->best.mountpoint = pfs_path("%s", mountpoint);
}

/* --- all of them ------------------------------------------------------------------------------ */

static bool may_be_same_place(const struct dir_search *s, const char *url)
{
    struct pfs_bucket_url ours, theirs;

    if (s->cloud == PFS_CLOUD_NONE || pfs_cloud_of(url) != s->cloud)
        return strcmp(url, s->url) == 0;
    if (pfs_bucket_url_parse(s->url, &ours) || pfs_bucket_url_parse(url, &theirs))
        return false;
    return strcmp(ours.bucket, theirs.bucket) == 0 && strcmp(ours.prefix, theirs.prefix) == 0;
}

static int note_mount(void *ctx, const struct pfs_mount_entry *entry)
{
    struct dir_search *s = ctx;
    const bool is_foreign = entry->user != geteuid();
    struct pfs_home home;
    char *dir;
    int err;

    if (strcmp(entry->type, PFS_MOUNT_TYPE) != 0)
        return 0;
    if (*entry->source != '/' && !may_be_same_place(s, entry->source)) /* asking it may hang */
        return 0;
    err = pfs_mounts_volume(entry, &dir);
    if (err)
        return err;
    err = pfs_home_find(dir, &home);
    if (err ? is_foreign && strcmp(entry->source, s->url) == 0 : may_be_same_place(s, home.url))
        consider(s, dir, &home, entry->dir);
    pfs_home_release(&home);
    free(dir);
    return 0;
}

/* Commands open a directory by its own URL, which may lack the account that ours has. */
static bool is_usable(const struct dir_search *s, const struct pfs_home *home)
{
    struct pfs_store_place own;

    if (strcmp(home->url, s->url) == 0 || !home->settled)
        return true;
    return pfs_store_place_resolve(home->url, home->options, &own) == 0 &&
           strcmp(own.name, s->place.name) == 0;
}

static void note_default_dir(void *ctx, const char *dir)
{
    struct dir_search *s = ctx;
    struct pfs_home home;

    if (pfs_home_find(dir, &home))
        return;
    if (may_be_same_place(s, home.url) && is_usable(s, &home))
        consider(s, dir, &home, "");
    pfs_home_release(&home);
}

/* The first place gets the directory that is named after the URL, where older versions look. */
static int name_new_dir(struct dir_search *s)
{
    const unsigned hash = (unsigned)pfs_checksum(s->place.name, strlen(s->place.name));
    struct pfs_home home;
    char *usual;
    const int err = pfs_home_default_dir(s->url, &usual);

    if (err)
        return err;
    s->best.dir = pfs_path("%s", usual);
    for (unsigned n = 0; *s->place.name && pfs_home_find(s->best.dir.s, &home) == 0; n++) {
        pfs_home_release(&home);
        s->best.dir = pfs_path("%s-%08x", usual, hash + n);
    }
    free(usual);
    return 0;
}

/* Whether `dir` has uploaded writes that the caller's place lacks. */
static bool is_ahead(const struct dir_search *s, const char *dir)
{
    struct pfs_home home;
    struct pfs_root root;
    bool ahead = false;

    if (pfs_home_find(dir, &home))
        return false;
    if (read_root(s, &home, &root) == 0) {
        ahead = pfs_remote_dir_is_ahead(dir, &root);
        pfs_root_release(&root);
    }
    pfs_home_release(&home);
    return ahead;
}

int pfs_local_dir_find(const char *url, const char *options, bool with_mounts,
                       struct pfs_local_dir *out)
{
    struct dir_search s = {.url = url, .options = options, .cloud = pfs_cloud_of(url)};
    int err = s.cloud == PFS_CLOUD_NONE ? 0 : pfs_store_place_resolve(url, options, &s.place);

    if (!err && with_mounts)
        err = pfs_mounts_walk(note_mount, &s);
    if (err)
        return err;
    if (s.cloud != PFS_CLOUD_NONE && s.fit != PFS_DIR_EXACT)
        pfs_home_each_default_dir(note_default_dir, &s);
    if (s.fit == PFS_DIR_ASSUMED && *s.rival.s)
        return pfs_fail(
            PFS_EINVAL,
            "this machine knows %s at several endpoints or accounts: set one in the environment, "
            "or name the volume by its mount point or its directory (%s or %s)",
            url, s.best.dir.s, s.rival.s);
    if (s.fit == PFS_DIR_OTHER)
        err = name_new_dir(&s);
    if (!err && s.rank == 0 && s.place.is_named && *s.settled.s && is_ahead(&s, s.settled.s))
        s.best.ahead = s.settled;
    if (*s.stranded.s)
        pfs_notice("%s has unsent writes for %s at another endpoint or account. If that is the "
                   "same store, mount it once with -o local=%s,store_endpoint=URL",
                   s.stranded.s, url, s.stranded.s);
    *out = s.best;
    return err;
}
