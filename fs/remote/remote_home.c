/* Checks that a volume's local directory belongs to the object store that is being opened. */
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "fs/layout/writer.h"
#include "fs/remote/home_place.h"
#include "fs/remote/remote_impl.h"
#include "objstore/bucket_url.h"

static int set_url(struct pfs_remote *r)
{
    free(r->home.url);
    r->home.url = strdup(r->config.url);
    return r->home.url ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int make_home(struct pfs_remote *r)
{
    const int err = set_url(r);

    r->home.options = pfs_home_plain_options(r->config.options);
    r->home.settled = true;
    return err ? err : pfs_writer_id_make(&r->home.writer_id);
}

static int resolve_place(struct pfs_remote *r)
{
    const char *url = r->config.url ? r->config.url : r->home.url;
    char *all;
    int err;

    if (r->config.store || pfs_cloud_of(url) == PFS_CLOUD_NONE)
        return 0;
    err = pfs_home_all_options(&r->home, r->config.options, &all);
    if (err)
        return err;
    err = pfs_store_place_resolve(url, all, &r->place);
    explicit_bzero(all, strlen(all));
    free(all);
    return err;
}

int pfs_remote_find_home(struct pfs_remote *r)
{
    const char *url = r->config.url;
    enum pfs_home_relation relation;
    int err = pfs_home_find(r->dir, &r->home);

    if (err == PFS_ENOENT && url)
        err = make_home(r);
    if (!err)
        err = resolve_place(r);
    if (err)
        return err;
    relation = *r->place.name ? pfs_home_relate(&r->home, &r->place) : PFS_HOME_UNKNOWN;
    /* Whoever names only the directory means its volume, whatever the environment says. */
    if (relation == PFS_HOME_ELSEWHERE && (!url || r->config.resumes))
        return pfs_home_refuse_place(r->dir, &r->home, &r->place);
    if (!url || strcmp(url, r->home.url) == 0)
        return 0;
    if (relation == PFS_HOME_HERE) /* another spelling */
        return set_url(r);
    return pfs_fail(PFS_EEXIST, "%s holds this machine's data of %s, not of %s", r->dir,
                    r->home.url, url);
}

/* Whether these options alone lead to the endpoint that is being opened. */
static bool names_place(const struct pfs_remote *r, const char *options)
{
    struct pfs_store_place given;

    if (pfs_store_place_resolve(r->home.url, options, &given))
        return false;
    return given.is_in_options && strcmp(given.endpoint, r->place.endpoint) == 0;
}

/* The same volume at another address is the same store, or a copy of its objects. */
static bool may_change_place(const struct pfs_remote *r)
{
    if (r->offline)
        return false;
    if (r->home.settled) /* remote_rollback.c checks that this store has everything, too */
        return true;
    /* Safekeepers have its writes, and remote_place.c tells the store from a copy. */
    if (pfs_home_has_safekeepers(r->dir))
        return true;
    /* Its writes must not go to a copy because of a variable that happens to be set. */
    return names_place(r, r->config.options);
}

/* Later commands have only the stored options, which may name the old address, or none. */
static int store_new_options(struct pfs_remote *r)
{
    char *plain = pfs_home_plain_options(r->config.options), *all;
    const int err = plain ? pfs_home_all_options(&r->home, plain, &all) : 0;

    if (plain && !err) {
        free(r->home.options);
        r->home.options = all;
    }
    free(plain);
    return err;
}

/* Refuse a local directory that belongs to another volume than the store's. If a volume was deleted
 * and a new one made at its URL, their writer generations may be equal, so only the uuid tells. */
static int check_volume(const struct pfs_remote *r)
{
    /* Such a reader gets a temporary directory, and leaves this one alone. */
    const bool is_unused = r->config.url && r->config.readonly && r->home.settled;

    return is_unused || r->offline ? 0 : pfs_home_check_volume(r->dir, r->root.uuid, r->home.url);
}

int pfs_remote_adopt_place(struct pfs_remote *r)
{
    const enum pfs_home_relation relation = pfs_home_relate(&r->home, &r->place);
    int err;

    if (*r->place.name && relation == PFS_HOME_ELSEWHERE && !may_change_place(r))
        return pfs_home_refuse_place(r->dir, &r->home, &r->place);
    err = check_volume(r);
    if (err || !*r->place.name || (relation == PFS_HOME_UNKNOWN && r->offline))
        return err;
    strcpy(r->home.place, r->place.name);
    r->has_moved = relation == PFS_HOME_ELSEWHERE;
    if (relation != PFS_HOME_ELSEWHERE)
        return r->place.is_in_options && !names_place(r, r->home.options) ? store_new_options(r)
                                                                          : 0;
    if (!r->config.readonly)
        pfs_log_warn("remote", "the store of %s has a new address, %s", r->dir, r->place.name);
    return store_new_options(r);
}
