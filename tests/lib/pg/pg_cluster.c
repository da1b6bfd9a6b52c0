#include "tests/lib/pg/pg_cluster.h"

#include <ftw.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define NOBODY 65534

static int give_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st, (void)type, (void)ftw;
    return lchown(path, NOBODY, NOBODY);
}

static void give_away(const char *dir)
{
    if (geteuid() == 0 && nftw(dir, give_one, 8, FTW_PHYS) != 0)
        abort();
}

void pg_cluster_add(const struct pg_cluster *x, const char *relative, unsigned version,
                    struct pfs_pg_cluster *out)
{
    unsigned char control[PFS_PG_CONTROL_BYTES];

    pg_sample_control(version, control);
    pg_dir_put(x->root, pfs_path("%s/global/pg_control", relative).s, control, sizeof(control));
    pg_dir_put_text(x->root, pfs_path("%s/PG_VERSION", relative).s, pfs_path("%u\n", version).s);
    give_away(pfs_path("%s/%s", x->root, relative).s);
    if (pfs_pg_cluster_find(x->root, relative, out))
        abort();
}

int pg_cluster_setup(void **state)
{
    struct pg_cluster *x = *state = calloc(1, sizeof(*x));

    if (!x)
        return -1;
    umask(022);
    pg_dir_make(x->root);
    pg_cluster_add(x, "data", 18, &x->c);
    return 0;
}

int pg_cluster_teardown(void **state)
{
    struct pg_cluster *x = *state;

    pg_dir_remove(x->root);
    free(x);
    return 0;
}

void pg_cluster_put(const struct pfs_pg_cluster *c, const char *name, const char *text)
{
    pg_dir_put_text(c->data, name, text);
    give_away(c->data);
}

struct pfs_path pg_cluster_get(const struct pfs_pg_cluster *c, const char *name)
{
    struct pfs_path text = {""};
    FILE *f = fopen(pfs_path("%s/%s", c->data, name).s, "re");

    if (!f)
        abort();
    (void)!fread(text.s, 1, sizeof(text.s) - 1, f);
    fclose(f);
    return text;
}
