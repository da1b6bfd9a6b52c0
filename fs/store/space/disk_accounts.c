#include "fs/store/space/disk_accounts.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"

void pfs_disk_accounts_init(struct pfs_disk_accounts *a)
{
    *a = (struct pfs_disk_accounts){.mu = PTHREAD_MUTEX_INITIALIZER};
}

void pfs_disk_accounts_release(struct pfs_disk_accounts *a)
{
    while (a->n > 0)
        free(a->at[--a->n].name);
    free(a->at);
    pthread_mutex_destroy(&a->mu);
}

static const char *name_of(const char *dir)
{
    const char *slash = strrchr(dir, '/');

    return slash ? slash + 1 : dir;
}

static size_t find(const struct pfs_disk_accounts *a, const char *dir)
{
    const char *name = name_of(dir);
    size_t i = 0;

    while (i < a->n && strcmp(a->at[i].name, name) != 0)
        i++;
    return i;
}

int pfs_disk_accounts_set(struct pfs_disk_accounts *a, const char *dir,
                          struct pfs_disk_balance balance)
{
    const size_t i = find(a, dir);
    char *name;

    if (i < a->n && balance.bytes > 0) {
        a->at[i].balance = balance;
    } else if (i < a->n) {
        free(a->at[i].name);
        a->at[i] = a->at[--a->n];
    } else if (balance.bytes > 0) {
        if (pfs_array_grow(&a->at, a->n, 1, sizeof(*a->at)) || !(name = strdup(name_of(dir))))
            return pfs_fail(PFS_ENOMEM, "out of memory");
        a->at[a->n++] = (struct pfs_disk_account){name, balance};
    }
    return 0;
}

struct pfs_disk_balance pfs_disk_accounts_others(const struct pfs_disk_accounts *a, const char *dir)
{
    const size_t own = find(a, dir);
    struct pfs_disk_balance sum = {0};

    for (size_t i = 0; i < a->n; i++)
        if (i != own) {
            sum.bytes += a->at[i].balance.bytes;
            sum.holders += a->at[i].balance.holders;
        }
    return sum;
}
