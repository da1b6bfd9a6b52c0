/* Finds this machine's directory and mount of a volume in object storage. A volume in a bucket is
 * identified by its *place*, which includes the endpoint or account (objstore/store_place.h).
 *
 * The caller may not have named an endpoint or account, for example under sudo. Then a URL refers
 * to the place for which it was used on this machine before, if there is only one. Threads: any. */
#ifndef PFS_CLIENT_LOCAL_DIR_H
#define PFS_CLIENT_LOCAL_DIR_H

#include "fs/remote/home_place.h"

struct pfs_local_dir {
    struct pfs_path dir;        /* it may not exist yet */
    struct pfs_path mountpoint; /* of the volume's last mount; "": none was found */
    /* The directory of the same URL at another endpoint, if that has uploaded writes which this
     * place lacks, and this machine hasn't written to this place yet; or "". The place is then a
     * lagging replica of the bucket, or a copy. */
    struct pfs_path ahead;
};

/* Find the local directory of the volume at `url`. url: as from pfs_home_full_url(). options: of
 * the store, or NULL. with_mounts: prefer the directory of a mount, wherever that is, to the
 * default one.
 * Errors: PFS_EINVAL it isn't clear which place is meant; those of pfs_store_place_resolve(). */
int pfs_local_dir_find(const char *url, const char *options, bool with_mounts,
                       struct pfs_local_dir *out) PFS_MUST_USE;

/* --- the decision about one directory --------------------------------------------------------- */

struct pfs_local_dir_facts {
    enum pfs_home_relation relation; /* how the directory's store relates to the caller's place */
    bool has_same_url;
    /* The directory's options record the endpoint, so commands needn't repeat it. */
    bool stores_endpoint;
    bool is_active; /* the directory's volume is mounted, or has writes that aren't uploaded */
    bool caller_names_place;
    /* There is a default place, as with S3 and Google; Azure has no default account. */
    bool caller_has_default;
    bool caller_has_keys; /* the caller's environment has credentials for the store */
};

enum pfs_local_dir_fit {
    PFS_DIR_OTHER,
    PFS_DIR_ASK_STORE, /* the directory matches if the caller's place holds its volume */
    PFS_DIR_ASSUMED,   /* the directory matches if no other place does */
    PFS_DIR_EXACT,
};

/* Whether a directory with these facts is the one that the caller means. */
enum pfs_local_dir_fit pfs_local_dir_judge(const struct pfs_local_dir_facts *facts);

#endif
