#include "fs/registry/no_volume.h"

#include <stdlib.h>
#include <string.h>

#include "fs/layout/fetch.h"
#include "fs/registry/registry_impl.h"

#define LIST      ".registry/volumes"
#define NAMES_MAX 8  /* in a message */
#define LOOKS_MAX 32 /* directories that are examined, at three requests each */
/* An error's message is cut off at 1,024 bytes, and a URL that is cut off names another place. */
#define COMMANDS_MAX 460

struct pfs_path pfs_no_volume_commands(const char *url, const char *options, bool recovers)
{
    const struct pfs_path word = pfs_shell_word(url);
    struct pfs_path mount_options = {"branch=main"}, recover = {""}, dir, all;
    const char *last = strrchr(url, '/') + 1;
    struct pfs_registry_entry entry;

    dir = pfs_path("/srv/%s", pfs_place_parse(last, &entry) ? entry.name : "pg");
    options = options ? options : "";
    for (const char *at = options; *at; at += strspn(at, ",")) {
        const int len = (int)strcspn(at, ",");

        mount_options = pfs_path("%s,store_%.*s", mount_options.s, len, at);
        at += len;
    }
    if (recovers)
        recover =
            pfs_path("pagefs recover --takeover --safekeepers-lost --ignore loss %s%s%s; ", word.s,
                     *options ? " -o " : "", *options ? pfs_shell_word(options).s : "");
    all = pfs_path("%smount --mkdir -t pagefs %s %s -o %s && pagefs pg start -V %s main", recover.s,
                   word.s, dir.s, pfs_shell_word(mount_options.s).s, dir.s);
    return strlen(all.s) <= COMMANDS_MAX ? all : pfs_path("see `pagefs recover --help`");
}

/* --- what is there ---------------------------------------------------------------------------- */

struct found {
    unsigned n;
    struct pfs_path names; /* the first few, with commas */
    struct pfs_path first; /* the place of the first, below the store */
};

static void add(struct found *f, const char *name, const char *place)
{
    if (f->n == 0)
        f->first = pfs_path("%s", place);
    if (++f->n <= NAMES_MAX + 1)
        f->names = pfs_path("%s%s%s", f->names.s, f->n > 1 ? ", " : "",
                            f->n <= NAMES_MAX ? name : "and more");
}

static bool has(struct pfs_objstore *store, const char *name)
{
    return pfs_obj_head(store, NULL, name, &(struct pfs_obj_info){0}) == 0;
}

/* Returns false if the list can't be read, as when it is encrypted. */
static bool find_listed(struct pfs_objstore *store, struct found *out)
{
    struct pfs_volume_list list;
    struct pfs_buf text;
    int err = pfs_fetch_text(store, NULL, LIST, &text);

    if (err)
        return false;
    err = pfs_volume_list_parse(LIST, text.data, text.len, &list);
    pfs_buf_release(&text);
    if (err)
        return false;
    for (const struct pfs_registry_entry *e = list.entries; e < list.entries + list.n; e++)
        if (e->state == PFS_REGISTRY_LIVE)
            add(out, pfs_place_name(e).s, pfs_place_name(e).s);
    free(list.entries);
    return true;
}

static int take_directory(void *out, const char *name, const struct pfs_obj_info *info)
{
    (void)info;
    if (!strchr(name, '/') || *name == '.')
        return 0;
    *(struct pfs_path *)out = pfs_path("%.*s", (int)strcspn(name, "/"), name);
    return 1;
}

/* Each listing begins behind the objects of the last directory. */
static void find_below(struct pfs_objstore *store, struct found *out)
{
    struct pfs_path dir = {""}, after = {""};

    for (unsigned i = 0; i < LOOKS_MAX && out->n <= NAMES_MAX; i++) {
        if (pfs_obj_list(store, NULL, "", after.s, take_directory, &dir) != 1)
            return;
        if (has(store, pfs_path("%s/" PFS_OBJECT_ROOT, dir.s).s))
            add(out, dir.s, dir.s);
        else if (has(store, pfs_path("%s/" LIST, dir.s).s))
            add(out, pfs_path("%s (a cluster's prefix)", dir.s).s, dir.s);
        after = pfs_path("%s/~", dir.s);
    }
}

static int note_any(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    (void)ctx;
    (void)name;
    (void)info;
    return PFS_EEXIST;
}

/* --- the message ------------------------------------------------------------------------------ */

static struct pfs_path url_of(const struct pfs_objstore *store, const char *place)
{
    return pfs_path("%s%s%s", store->url, store->url[strlen(store->url) - 1] == '/' ? "" : "/",
                    place);
}

/* The backup of a cluster looks like a cluster, except that its volumes have generations. */
static int explain_prefix(struct pfs_objstore *store, const char *options)
{
    struct found found = {0};

    if (!find_listed(store, &found))
        find_below(store, &found);
    if (found.n == 0)
        return pfs_fail(PFS_ENOENT, "%s is the prefix of a cluster, which lists no volume",
                        store->url);
    if (pfs_obj_list(store, NULL, ".registry/.generations/", "", note_any, NULL) == PFS_EEXIST)
        return pfs_fail(PFS_ENOENT,
                        "%s is the backup of a cluster, with the volumes %.200s. To bring one "
                        "back: pagefs backup restore --original %s DESTINATION",
                        store->url, found.names.s,
                        pfs_shell_word(url_of(store, found.first.s).s).s);
    return pfs_fail(
        PFS_ENOENT,
        "%s is the prefix of a cluster, with the volumes %.200s. While its pageservers run, "
        "use pagefs://HOST/NAME. If its machines are lost for good, these commands start "
        "the first volume's Postgres here: %s",
        store->url, found.names.s,
        pfs_no_volume_commands(url_of(store, found.first.s).s, options, true).s);
}

int pfs_no_volume_explain(struct pfs_objstore *store, const char *options, const char *hint)
{
    struct found found = {0};
    int err;

    if (has(store, LIST))
        return explain_prefix(store, options);
    err = pfs_obj_list(store, NULL, "branches/", "", note_any, NULL);
    if (err == PFS_EEXIST)
        return pfs_fail(PFS_ENOENT,
                        "%s holds a volume that has lost its object 'root'; make a new one with: "
                        "pagefs recover %s",
                        store->url, pfs_shell_word(store->url).s);
    if (err)
        return err;
    find_below(store, &found);
    if (found.n == 0)
        return pfs_fail(PFS_ENOENT, "%s holds no volume%s", store->url, hint);
    return pfs_fail(PFS_ENOENT,
                    "%s holds no volume itself, but there are some below it: %.200s. To see one: "
                    "pagefs status %s",
                    store->url, found.names.s, pfs_shell_word(url_of(store, found.first.s).s).s);
}
