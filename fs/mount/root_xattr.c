#include "fs/mount/root_xattr.h"

#include <string.h>

#include "base/blocking.h"
#include "base/json.h"
#include "base/path.h"
#include "base/timetext.h"
#include "fs/api/api.h"
#include "fs/mount/info_xattr.h"
#include "fs/mount/synthetic.h"
#include "fs/volume/time_spans.h"

#define TEXT_MAX 8192

/* What is described: a branch or a snapshot. */
struct subject {
    struct pfs_mount *m;
    const struct pfs_catalog *c;
    const struct pfs_branch_ref *branch;     /* NULL for a snapshot */
    const struct pfs_snapshot_ref *snapshot; /* NULL for a branch */
};

/* False: the number is that of another past state, or of something that was deleted. */
static bool find_subject(struct subject *s, uint32_t id)
{
    s->branch = pfs_catalog_branch(s->c, id);
    s->snapshot = pfs_branches_snapshot(s->m->node->volume, s->c, id);
    return s->snapshot || (s->branch && *s->branch->name);
}

/* --- the attributes; an empty text means that the subject has none ---------------------------- */

static int get_created(const struct subject *s, struct pfs_path *out)
{
    *out = pfs_path("%s",
                    pfs_time_print(s->branch ? s->branch->created_ns : s->snapshot->created_ns).s);
    return 0;
}

static int get_parent(const struct subject *s, struct pfs_path *out)
{
    const struct pfs_branch_ref *parent =
        pfs_catalog_branch(s->c, s->branch ? s->branch->parent : s->snapshot->branch);

    *out = pfs_path("%s", parent ? parent->name : "");
    return 0;
}

/* PARENT@LSN, if that is the state. It isn't if the state has a cut, which no LSN can express, or
 * if the parent was deleted. The subject's own name then leads there. */
static int get_fork(const struct subject *s, struct pfs_path *out)
{
    const struct pfs_branch_ref *branch = s->branch;
    struct pfs_lsn_str lsn = pfs_lsn_print(branch ? branch->fork : s->snapshot->lsn);
    const bool has_cut = (branch ? branch->cut.ino : s->snapshot->cut.ino) != 0;
    struct pfs_path parent;
    const int err = get_parent(s, &parent);

    lsn.s[strcspn(lsn.s, "/")] = '-';
    if (*parent.s && !has_cut)
        *out = pfs_path("%s@%s", parent.s, lsn.s);
    else if (!branch)
        *out = pfs_path("%s", s->snapshot->name);
    else if (branch->parent)
        *out = pfs_path("%s@%s", branch->name, lsn.s);
    return err;
}

static int get_role(const struct subject *s, struct pfs_path *out)
{
    *out = pfs_path("%s", s->branch ? pfs_catalog_role_word(s->c, s->branch->id) : "snapshot");
    return 0;
}

/* The same figure as in `pagefs tree`. On a served volume only the owner has it. */
static int get_own_size(const struct subject *s, struct pfs_path *out)
{
    json_t *request =
        s->branch ? json_pack("{s:s, s:s}", "op", "sizes", "branch", s->branch->name)
                  : json_pack("{s:s, s:s}", "op", "snapshot.list", "name", s->snapshot->name);
    json_t *answer;
    const int err = pfs_api_call(s->m->node, NULL, request, &answer);
    const json_t *row =
        json_array_get(json_object_get(answer, s->branch ? "branches" : "snapshots"), 0);

    if (json_object_get(row, "unique_bytes"))
        *out = pfs_path("%llu", (unsigned long long)pfs_json_uint(row, "unique_bytes"));
    json_decref(answer);
    json_decref(request);
    return err;
}

static int get_span(const struct subject *s, struct pfs_path *out)
{
    struct pfs_time_spans spans = {0};
    const int err =
        s->branch ? pfs_branch_time_spans(s->m->node->volume, s->c, s->branch, &spans) : 0;

    for (unsigned i = spans.n; !err && i-- > 0;)
        *out = pfs_path("%s%s %s%s", out->s, pfs_time_print(spans.at[i].first_ns).s,
                        pfs_time_print(spans.at[i].last_ns).s, i ? "\n" : "");
    return err;
}

static const struct attribute {
    const char *name;
    int (*get)(const struct subject *s, struct pfs_path *out);
} attributes[] = {
    {"created", get_created},
    {"parent", get_parent},
    {"fork", get_fork},
    {"role", get_role},
    {"own_size", get_own_size},
    {"span", get_span},
    {0},
};

/* --- requests --------------------------------------------------------------------------------- */

static bool is_named(const char *name, const char *attribute)
{
    return pfs_info_xattr_is(name) && strcmp(name + strlen(PFS_INFO_XATTR_PREFIX), attribute) == 0;
}

static const struct attribute *find_attribute(const char *name)
{
    for (const struct attribute *a = attributes; a->name; a++)
        if (is_named(name, a->name))
            return a;
    return NULL;
}

bool pfs_root_xattr_is(const char *name)
{
    return find_attribute(name) || is_named(name, "info");
}

static int add_one(const struct subject *s, const struct attribute *a, struct pfs_buf *text)
{
    struct pfs_path value = {""};
    const int err = a->get(s, &value);

    if (err || !*value.s)
        return err ? err : PFS_ENODATA;
    return pfs_buf_add(text, value.s, strlen(value.s));
}

static int add_all(const struct subject *s, struct pfs_buf *text)
{
    int err = 0;

    for (const struct attribute *a = attributes; a->name && !err; a++) {
        struct pfs_path value = {""};
        char *rest = value.s;

        err = a->get(s, &value);
        for (const char *part; !err && (part = strsep(&rest, "\n")) && *part;) {
            const struct pfs_path line = pfs_path("%-9s %s\n", a->name, part);

            err = pfs_buf_add(text, line.s, strlen(line.s));
        }
    }
    return err;
}

int pfs_root_xattr_get(struct pfs_mount *m, uint64_t nodeid, const char *name, void *buf,
                       size_t size, size_t *len_out)
{
    const struct attribute *attribute = find_attribute(name);
    const uint32_t id = pfs_fuse_node_root_of(m, nodeid);
    struct subject s = {.m = m};
    struct pfs_buf text;
    int err;

    /* An isolated mount tells nothing about the rest of the volume. */
    if (!id || m->node->opt->isolate)
        return PFS_ENODATA;
    pfs_blocking();
    err = pfs_synthetic_refresh(m);
    if (err)
        return err;
    s.c = pfs_volume_catalog(m->node->volume);
    pfs_buf_init(&text, TEXT_MAX);
    if (!find_subject(&s, id))
        err = PFS_ENODATA;
    else
        err = attribute ? add_one(&s, attribute, &text) : add_all(&s, &text);
    if (!err)
        err = pfs_info_xattr_copy(&text, buf, size, len_out);
    pfs_buf_release(&text);
    pfs_volume_catalog_put(m->node->volume, s.c);
    return err;
}
