/* Keeps a byte count for each volume on a shared disk, such as the journal space granted to its
 * writers (reserve.h). An account may remain after its volume is closed. Threads: any; the caller
 * holds `mu`, which is taken before the locks of stores and of the reserve. */
#ifndef PFS_FS_STORE_SPACE_DISK_ACCOUNTS_H
#define PFS_FS_STORE_SPACE_DISK_ACCOUNTS_H

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_disk_balance {
    uint64_t bytes;
    uint64_t holders; /* number of users, such as writers, that share `bytes` */
};

struct pfs_disk_account {
    char *name; /* base name of the volume's directory */
    struct pfs_disk_balance balance;
};

struct pfs_disk_accounts {
    pthread_mutex_t mu;
    struct pfs_disk_account *at; /* the accounts that aren't empty */
    size_t n;
};

/* Initialize an empty table; release frees all of its accounts. */
void pfs_disk_accounts_init(struct pfs_disk_accounts *a);
void pfs_disk_accounts_release(struct pfs_disk_accounts *a);

/* Set the balance of the volume in `dir`. Errors: PFS_ENOMEM, only if the volume's account was
 * empty. */
int pfs_disk_accounts_set(struct pfs_disk_accounts *a, const char *dir,
                          struct pfs_disk_balance balance) PFS_MUST_USE;
/* The sum of the balances of all volumes except the one in `dir`. */
struct pfs_disk_balance pfs_disk_accounts_others(const struct pfs_disk_accounts *a,
                                                 const char *dir);

#endif
