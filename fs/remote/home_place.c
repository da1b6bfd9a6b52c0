#include "fs/remote/home_place.h"

#include <stdlib.h>
#include <string.h>

#include "fs/volume/volume_dir.h"
#include "migrate/fs/remote/old_place.h"
#include "objstore/bucket_url.h"

enum pfs_home_relation pfs_home_relate(const struct pfs_home *home,
                                       const struct pfs_store_place *place)
{
    if (*home->place)
        return strcmp(home->place, place->name) == 0 ? PFS_HOME_HERE : PFS_HOME_ELSEWHERE;
    return pfs_old_home_relate(home, place);
}

bool pfs_home_has_other_volume(const char *dir, const char *uuid)
{
    struct pfs_volume_dir *volume_dir;
    bool is_other;

    if (pfs_volume_dir_open(dir, PFS_VOLUME_PEEK, 0, &volume_dir))
        return false;
    is_other = strcmp(pfs_volume_dir_info(volume_dir)->uuid_text, uuid) != 0;
    pfs_volume_dir_close(volume_dir);
    return is_other;
}

int pfs_home_check_volume(const char *dir, const char *uuid, const char *url)
{
    if (!pfs_home_has_other_volume(dir, uuid))
        return 0;
    return pfs_fail(PFS_EEXIST,
                    "%s holds this machine's data of another volume, so it can't be used for %s. "
                    "If you have deleted the other volume, remove that directory. Otherwise check "
                    "the URL, the endpoint and the account, or mount with another local=DIR",
                    dir, url);
}

bool pfs_home_has_safekeepers(const char *dir)
{
    struct pfs_volume_dir *volume_dir;
    struct pfs_catalog catalog;
    bool yes = false;

    if (pfs_volume_dir_open(dir, PFS_VOLUME_PEEK, 0, &volume_dir))
        return false;
    if (pfs_volume_dir_catalog(volume_dir, &catalog) == 0) {
        yes = catalog.safekeepers.n > 0;
        pfs_catalog_release(&catalog);
    }
    pfs_volume_dir_close(volume_dir);
    return yes;
}

int pfs_home_refuse_place(const char *dir, const struct pfs_home *home,
                          const struct pfs_store_place *place)
{
    return pfs_fail(
        PFS_EEXIST,
        "%s holds this machine's data of %s at %s, but the options and the environment lead to %s: "
        "correct the endpoint or the account. If it is the same store at a new address, mount it "
        "once with -o local=%s,store_endpoint=URL",
        dir, home->url, *home->place ? home->place : "another endpoint or account", place->name,
        dir);
}

int pfs_home_open_store(const char *dir, const struct pfs_home *home, const char *options,
                        struct pfs_problems *problems, struct pfs_objstore **out)
{
    struct pfs_store_place place = {.name = ""};
    char *all;
    int err = pfs_home_all_options(home, options, &all);

    if (err)
        return err;
    if (pfs_cloud_of(home->url) != PFS_CLOUD_NONE)
        err = pfs_store_place_resolve(home->url, all, &place);
    if (!err && *place.name && pfs_home_relate(home, &place) == PFS_HOME_ELSEWHERE)
        err = pfs_home_refuse_place(dir, home, &place);
    if (!err)
        err = pfs_objstore_open_watched(home->url, all, problems, out);
    explicit_bzero(all, strlen(all));
    free(all);
    return err;
}
