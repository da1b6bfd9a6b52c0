/* What each of the volumes on one disk has of something, in bytes. An account may outlast the time
 * for which its volume is open. Threads: any that holds mu, which is taken before the locks of
 * stores and of the reserve. */
#ifndef PFS_FS_STORE_SPACE_DISK_ACCOUNTS_H
#define PFS_FS_STORE_SPACE_DISK_ACCOUNTS_H

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_disk_balance {
    uint64_t bytes;
    uint64_t holders; /* among which these bytes are divided */
};

struct pfs_disk_account {
    char *name; /* of the volume's directory, without its parents */
    struct pfs_disk_balance balance;
};

struct pfs_disk_accounts {
    pthread_mutex_t mu;
    struct pfs_disk_account *at; /* only those that aren't empty */
    size_t n;
};

/* Initialize without accounts, and free them. */
void pfs_disk_accounts_init(struct pfs_disk_accounts *a);
void pfs_disk_accounts_release(struct pfs_disk_accounts *a);

/* Set the balance of the volume in this directory. Errors: PFS_ENOMEM, only if it was empty. */
int pfs_disk_accounts_set(struct pfs_disk_accounts *a, const char *dir,
                          struct pfs_disk_balance balance) PFS_MUST_USE;
/* The sum for all other volumes. */
struct pfs_disk_balance pfs_disk_accounts_others(const struct pfs_disk_accounts *a,
                                                 const char *dir);

#endif
