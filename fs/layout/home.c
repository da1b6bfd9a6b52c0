#include "fs/layout/home.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "base/durable.h"
#include "base/json.h"
#include "base/path.h"
#include "base/user_dir.h"
#include "fs/store/sealed.h"
#include "objstore/conditions.h"
#include "objstore/option_files.h"
#include "objstore/store_options.h"

#define NAME    "home"
#define MAGIC   "pagefs-home"
#define VERSION 1
#define LEGIBLE 64 /* length of the readable part of the URL in the directory's name */
#define DAY_NS  (86400 * PFS_NS_PER_S)

static int read_checked(const json_t *doc, struct pfs_home *out)
{
    const json_t *checked = json_object_get(doc, "checked");
    int err = checked ? pfs_json_get_hex64(checked, "place", &out->checked_place) : 0;

    return checked && !err ? pfs_json_get_uint(checked, "at", &out->checked_ns) : err;
}

int pfs_home_read(struct pfs_io *io, struct pfs_home *out)
{
    const char *url, *options, *unsent;
    json_t *doc;
    int err = pfs_sealed_read(io, NAME, MAGIC, VERSION, &doc);

    memset(out, 0, sizeof(*out));
    if (err)
        return err;
    url = json_string_value(json_object_get(doc, "url"));
    options = json_string_value(json_object_get(doc, "options"));
    unsent = json_string_value(json_object_get(doc, "unsent"));
    err = pfs_json_get_hex64(doc, "owner", &out->writer_id);
    if (!err)
        err = pfs_json_get_uint(doc, "generation", &out->generation);
    if (!err)
        err = read_checked(doc, out);
    if (!err && !url)
        err = pfs_fail(PFS_ECORRUPT, "%s: 'url' is missing", NAME);
    snprintf(out->place, sizeof(out->place), "%s", pfs_json_string(doc, "place"));
    out->settled = json_is_true(json_object_get(doc, "settled"));
    if (!err) {
        out->url = strdup(url);
        out->options = options ? strdup(options) : NULL;
        out->unsent = unsent ? strdup(unsent) : NULL;
        if (!out->url || (options && !out->options) || (unsent && !out->unsent))
            err = pfs_fail(PFS_ENOMEM, "out of memory");
    }
    json_decref(doc);
    if (err)
        pfs_home_release(out);
    return err;
}

int pfs_home_write(struct pfs_io *io, const struct pfs_home *home)
{
    json_t *doc = json_pack("{s:s, s:o, s:I, s:b}", "url", home->url, "owner",
                            pfs_json_hex64(home->writer_id), "generation",
                            (json_int_t)home->generation, "settled", home->settled);
    int err;

    if (!doc ||
        (home->options && json_object_set_new(doc, "options", json_string(home->options))) ||
        (*home->place && json_object_set_new(doc, "place", pfs_json_text(home->place))) ||
        (home->unsent && json_object_set_new(doc, "unsent", pfs_json_text(home->unsent))) ||
        (home->checked_ns &&
         json_object_set_new(doc, "checked",
                             json_pack("{s:o, s:I}", "place", pfs_json_hex64(home->checked_place),
                                       "at", (json_int_t)home->checked_ns))))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    else
        err = pfs_sealed_write(io, ".", NAME, MAGIC, VERSION, doc);
    json_decref(doc);
    return err;
}

void pfs_home_release(struct pfs_home *home)
{
    free(home->url);
    free(home->options);
    free(home->unsent);
    home->url = home->options = home->unsent = NULL;
}

int pfs_home_check_store(struct pfs_home *home, struct pfs_objstore *store,
                         const struct pfs_obj_call *call)
{
    const uint64_t now = pfs_wall_ns();
    int err;

    if (home->checked_place == store->place && home->checked_ns <= now &&
        now - home->checked_ns < DAY_NS)
        return 0;
    err = pfs_obj_check_conditions(store, call);
    if (err)
        return err;
    home->checked_place = store->place;
    home->checked_ns = now;
    return 0;
}

int pfs_home_find(const char *path, struct pfs_home *out)
{
    struct pfs_io *io;
    int err;

    memset(out, 0, sizeof(*out));
    if (access(pfs_path("%s/" NAME, path).s, F_OK) != 0 && errno == ENOENT)
        return PFS_ENOENT;
    err = pfs_io_posix_create(path, &io);
    if (err)
        return err;
    err = pfs_home_read(io, out);
    io->ops->destroy(io);
    return err;
}

int pfs_home_all_options(const struct pfs_home *home, const char *given, char **out)
{
    const char *known = home->options ? home->options : "";

    given = given ? given : "";
    if (asprintf(out, "%s%s%s", known, *known && *given ? "," : "", given) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return 0;
}

char *pfs_home_plain_options(const char *options)
{
    char *plain = options ? calloc(1, strlen(options) + 1) : NULL, *absolute;

    for (; plain && *options; options += *options == ',') {
        const size_t len = strcspn(options, ",");
        const bool keep = !pfs_obj_option_is_secret(options);

        if (keep && *plain)
            strcat(plain, ",");
        if (keep)
            strncat(plain, options, len);
        options += len;
    }
    if (plain && !*plain) {
        free(plain);
        plain = NULL;
    }
    /* They are used again in other directories. A path that can't be made absolute stays. */
    if (plain && pfs_obj_options_absolute(plain, &absolute) == 0) {
        free(plain);
        plain = absolute;
    }
    return plain;
}

int pfs_home_full_url(const char *given, char **out)
{
    static const char file[] = "file://";
    const size_t scheme = strlen(file);
    char here[PATH_MAX];
    size_t len;
    int n;

    if (strncmp(given, file, scheme) != 0 || given[scheme] == '/')
        n = asprintf(out, "%s", given);
    else if (getcwd(here, sizeof(here)))
        n = asprintf(out, "%s%s/%s", file, here, given + scheme);
    else
        return pfs_fail_errno(errno, "the working directory");
    if (n < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (len = strlen(*out); len > scheme + 1 && (*out)[len - 1] == '/'; len--)
        (*out)[len - 1] = '\0';
    return 0;
}

struct pfs_path pfs_home_real_name(const char *given)
{
    const int scheme = strncmp(given, "file://", 7) == 0 ? 7 : 0;
    char *real = scheme || !pfs_objstore_is_url(given) ? realpath(given + scheme, NULL) : NULL;
    struct pfs_path name = real ? pfs_path("%.*s%s", scheme, given, real) : pfs_path("%s", given);

    for (size_t len = strlen(name.s); !real && len > 1 && name.s[len - 1] == '/'; len--)
        name.s[len - 1] = '\0';
    free(real);
    return name;
}

static struct pfs_path default_parent(void)
{
    return pfs_user_place("/var/lib/pagefs", ".local/state/pagefs");
}

/* The pattern leaves out readers' temporary directories, and those that a user has named. */
void pfs_home_each_default_dir(pfs_home_dir_cb *cb, void *ctx)
{
    const struct pfs_path parent = default_parent();
    DIR *dir = opendir(parent.s);

    if (!dir)
        return;
    for (const struct dirent *e; (e = readdir(dir)) != NULL;) {
        const struct pfs_path scheme = pfs_path("%.*s://", (int)strcspn(e->d_name, "-"), e->d_name);
        const bool is_bucket =
            pfs_cloud_of(scheme.s) != PFS_CLOUD_NONE || strcmp(scheme.s, "https://") == 0;

        if (is_bucket && fnmatch("*-????????", e->d_name, 0) == 0)
            cb(ctx, pfs_path("%s/%s", parent.s, e->d_name).s);
    }
    closedir(dir);
}

int pfs_home_default_dir(const char *url, char **out)
{
    const struct pfs_path parent = default_parent();
    char legible[LEGIBLE + 1];
    size_t n = 0;

    for (const char *c = url; *c && n < LEGIBLE; c++) {
        if (isalnum((unsigned char)*c) || *c == '.' || *c == '_')
            legible[n++] = *c;
        else if (n > 0 && legible[n - 1] != '-')
            legible[n++] = '-';
    }
    legible[n] = '\0';
    if (asprintf(out, "%s/%s-%08x", parent.s, legible, (unsigned)pfs_checksum(url, strlen(url))) <
        0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return 0;
}

int pfs_home_make_dir(const char *path)
{
    char part[PATH_MAX];

    for (size_t i = 1; path[0] && path[i - 1]; i++) {
        if ((path[i] != '/' && path[i] != '\0') || i >= sizeof(part))
            continue;
        snprintf(part, sizeof(part), "%.*s", (int)i, path);
        if (pfs_mkdir_durably(part, 0700) != 0 && errno != EEXIST)
            return pfs_fail_errno(errno, "cannot create directory %s", part);
    }
    return 0;
}
