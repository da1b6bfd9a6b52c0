/* The input is a configuration file of Postgres, which is copied as settings and as rules, and
 * read for its values. It may refer to itself as `in`, and to a file `a`. Slashes are replaced, so
 * it reaches no others. */
#include <ftw.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "pg/config/config_text.h"
#include "pg/config/config_values.h"
#include "pg/config/plain_settings.h"

static char dir[256];
static struct pfs_pg_cluster copy;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st, (void)type, (void)ftw;
    return remove(path);
}

static void remove_dir(void)
{
    nftw(dir, remove_one, 4, FTW_DEPTH | FTW_PHYS);
}

static void put(const char *name, const uint8_t *data, size_t size)
{
    FILE *f = fopen(pfs_path("%s/etc/%s", dir, name).s, "we");

    if (!f)
        abort();
    for (size_t i = 0; i < size; i++)
        fputc(data[i] == '/' ? '_' : data[i], f);
    fclose(f);
}

static void make_dir(void)
{
    snprintf(dir, sizeof(dir), "%s/pagefs-fuzz.XXXXXX", getenv("TMPDIR") ?: "/tmp");
    if (!mkdtemp(dir))
        abort();
    atexit(remove_dir);
    copy = (struct pfs_pg_cluster){.uid = geteuid(), .gid = getegid()};
    snprintf(copy.data, sizeof(copy.data), "%s/data", dir);
    if (mkdir(copy.data, 0700) != 0 || mkdir(pfs_path("%s/etc", dir).s, 0700) != 0)
        abort();
    put("a", (const uint8_t *)"b", 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct pfs_pg_config_source from = {.cluster = &copy};
    struct pfs_pg_config_copy how = {.from = &from, .from_data = "", .to = &copy};
    json_t *values;

    if (!*dir)
        make_dir();
    put("in", data, size);
    for (how.syntax = PFS_PG_SETTINGS_FILE; how.syntax <= PFS_PG_RULES_FILE; how.syntax++)
        (void)!pfs_pg_config_copy(&how, pfs_path("%s/etc/in", dir).s, "out");
    snprintf(copy.config, sizeof(copy.config), "%s/etc/in", dir);
    if (pfs_pg_values_read(&copy, NULL, &values) == 0)
        json_decref(values);
    put("../data/postmaster.opts", data, size);
    json_decref(pfs_pg_values_of_last_start(&copy));
    (void)pfs_pg_plain_setting(&copy, "shared_buffers", &(struct pfs_path){""});
    return 0;
}
