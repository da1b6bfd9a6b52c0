#include "pg/replica/config_files.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/log.h"
#include "base/path.h"
#include "pg/cluster/owner.h"
#include "pg/policy/keep_warm.h"
#include "pg/process/role_of_data.h"

static int is_config(const struct dirent *entry)
{
    const char *dot = strrchr(entry->d_name, '.');

    return entry->d_name[0] != '.' && dot && strcmp(dot, ".conf") == 0;
}

/* --- from a primary to its successor ---------------------------------------------------------- */

struct handing {
    const struct pfs_pg_cluster *from, *to;
};

static int is_key_or_certificate(const struct dirent *entry)
{
    static const char *const endings[] = {".crt", ".key", ".crl", ".pem", NULL};
    const char *dot = strrchr(entry->d_name, '.');

    for (unsigned i = 0; dot && endings[i]; i++)
        if (strcmp(dot, endings[i]) == 0)
            return true;
    return false;
}

/* *out is NULL if it is no regular file. */
static int open_regular(const struct handing *h, const char *name, FILE **out)
{
    struct stat st;

    *out = NULL;
    if (lstat(pfs_path("%s/%s", h->from->data, name).s, &st) != 0)
        return pfs_fail_errno(errno, "%s/%s", h->from->data, name);
    return S_ISREG(st.st_mode) ? pfs_pg_read_as_owner(h->from->data, name, out) : 0;
}

static int check_readable(const struct handing *h, const char *name)
{
    FILE *f;
    const int err = open_regular(h, name, &f);

    if (f)
        fclose(f);
    return err;
}

static int copy_file(const struct handing *h, const char *name)
{
    char *text = NULL;
    size_t capacity = 0;
    ssize_t len;
    FILE *f;
    int err = open_regular(h, name, &f);

    if (!f)
        return err;
    len = getdelim(&text, &capacity, '\0', f);
    if (ferror(f))
        err = pfs_fail_errno(errno, "%s/%s", h->from->data, name);
    else if (len <= 0 || text[len - 1] != '\0') /* otherwise it is no text */
        err = pfs_pg_replace_as_owner(h->to, name, len > 0 ? text : "");
    free(text);
    fclose(f);
    return err;
}

static int remove_if_gone(const struct handing *h, const char *name)
{
    struct stat st;

    return lstat(pfs_path("%s/%s", h->from->data, name).s, &st) != 0 && errno == ENOENT
               ? pfs_pg_remove_as_owner(h->to, name)
               : 0;
}

/* Call cb for the chosen files in a directory of a cluster: "" or "conf.d/". */
static int each_file(const struct pfs_pg_cluster *c, const char *in,
                     int (*choose)(const struct dirent *),
                     int (*cb)(const struct handing *h, const char *name), const struct handing *h)
{
    const struct pfs_path dir = pfs_path("%s/%s", c->data, in);
    struct dirent **names;
    const int n = scandir(dir.s, &names, choose, alphasort);
    int err = 0;

    if (n < 0)
        return pfs_fail_errno(errno, "%s", dir.s);
    for (int i = 0; i < n; i++) {
        if (!err)
            err = cb(h, pfs_path("%s%s", in, names[i]->d_name).s);
        free(names[i]);
    }
    free(names);
    return err;
}

/* All or none, since a certificate is useless without its key. */
static int hand_down_keys(const struct handing *h)
{
    const int err = each_file(h->from, "", is_key_or_certificate, check_readable, h);

    if (err != PFS_EACCES)
        return err ? err : each_file(h->from, "", is_key_or_certificate, copy_file, h);
    pfs_log_warn("ha", "the successor keeps its own certificates: %s", pfs_err_message());
    return 0;
}

static bool has_conf_d(const struct pfs_pg_cluster *c)
{
    struct stat st;

    return lstat(pfs_path("%s/conf.d", c->data).s, &st) == 0 && S_ISDIR(st.st_mode);
}

int pfs_pg_config_check_readable(const struct pfs_pg_cluster *from)
{
    const struct handing h = {.from = from};
    const int err = each_file(from, "", is_config, check_readable, &h);

    return err || !has_conf_d(from) ? err
                                    : each_file(from, "conf.d/", is_config, check_readable, &h);
}

int pfs_pg_config_hand_down(const struct pfs_pg_cluster *from, const struct pfs_pg_cluster *to)
{
    const struct handing h = {from, to};
    int err = each_file(from, "", is_config, copy_file, &h);

    if (!err)
        err = hand_down_keys(&h);
    if (!err)
        err = pfs_exists(from->data, PFS_PG_WARM_SETTING) ? copy_file(&h, PFS_PG_WARM_SETTING)
                                                          : remove_if_gone(&h, PFS_PG_WARM_SETTING);
    if (!err) /* the primary may have changed its role since the standby was made */
        err = pfs_pg_role_file_set(to, pfs_exists(from->data, PFS_PG_ROLE_FILE));
    if (err || !has_conf_d(from))
        return err;
    pfs_pg_owner_begin(to);
    (void)mkdir(pfs_path("%s/conf.d", to->data).s, 0700);
    pfs_pg_owner_end();
    err = each_file(to, "conf.d/", is_config, remove_if_gone, &h);
    return err ? err : each_file(from, "conf.d/", is_config, copy_file, &h);
}
