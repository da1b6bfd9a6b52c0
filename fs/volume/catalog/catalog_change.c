#include "fs/volume/catalog/catalog_change.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "fs/store/sealed.h"
#include "fs/volume/catalog/catalog_impl.h"

/* --- keys ------------------------------------------------------------------------------------- */

struct pfs_catalog_key *pfs_catalog_keys_add(struct pfs_catalog_keys *keys, uint32_t id,
                                             const char *name)
{
    struct pfs_catalog_key *key;

    if (pfs_array_grow(&keys->at, keys->n, 1, sizeof(*keys->at)))
        return NULL;
    key = &keys->at[keys->n++];
    *key = (struct pfs_catalog_key){.id = id};
    snprintf(key->name, sizeof(key->name), "%s", name);
    return key;
}

static int compare_keys(const void *x, const void *y)
{
    const struct pfs_catalog_key *a = x, *b = y;

    return a->id != b->id ? (a->id > b->id) - (a->id < b->id) : strcmp(a->name, b->name);
}

void pfs_catalog_keys_sort(struct pfs_catalog_keys *keys)
{
    unsigned n = 1;

    if (keys->n < 2)
        return;
    qsort(keys->at, keys->n, sizeof(*keys->at), compare_keys);
    for (unsigned i = 1; i < keys->n; i++)
        if (compare_keys(&keys->at[n - 1], &keys->at[i]) != 0)
            keys->at[n++] = keys->at[i];
    keys->n = n;
}

/* --- comparing -------------------------------------------------------------------------------- */

/* Equal entries may be reported as different, because of bytes behind the end of a name. */
static bool differ(const void *was, const void *is, size_t size)
{
    return was && is ? memcmp(was, is, size) != 0 : was != is;
}

static void visit_branch(const struct pfs_catalog_visitor *v, const struct pfs_branch_ref *was,
                         const struct pfs_branch_ref *is)
{
    if (v->branch && differ(was, is, sizeof(*is)))
        v->branch(v->ctx, was, is);
}

static void visit_snapshot(const struct pfs_catalog_visitor *v, const struct pfs_snapshot_ref *was,
                           const struct pfs_snapshot_ref *is)
{
    if (v->snapshot && differ(was, is, sizeof(*is)))
        v->snapshot(v->ctx, was, is);
}

static void compare_all(const struct pfs_catalog *old, const struct pfs_catalog *new,
                        const struct pfs_catalog_visitor *v)
{
    for (unsigned i = 0; i < old->n_branches; i++)
        visit_branch(v, &old->branches[i], pfs_catalog_branch(new, old->branches[i].id));
    for (unsigned i = 0; i < new->n_branches; i++)
        if (!pfs_catalog_branch(old, new->branches[i].id))
            visit_branch(v, NULL, &new->branches[i]);
    for (unsigned i = 0; i < old->n_snapshots; i++)
        visit_snapshot(v, &old->snapshots[i],
                       pfs_catalog_find_snapshot(new, old->snapshots[i].name));
    for (unsigned i = 0; i < new->n_snapshots; i++)
        if (!pfs_catalog_find_snapshot(old, new->snapshots[i].name))
            visit_snapshot(v, NULL, &new->snapshots[i]);
}

void pfs_catalog_compare(const struct pfs_catalog *old, const struct pfs_catalog *new,
                         const struct pfs_catalog_keys *keys, const struct pfs_catalog_visitor *v)
{
    if (!keys)
        compare_all(old, new, v);
    for (unsigned i = 0; keys && i < keys->n; i++) {
        const struct pfs_catalog_key *key = &keys->at[i];

        if (key->id)
            visit_branch(v, pfs_catalog_branch(old, key->id), pfs_catalog_branch(new, key->id));
        else
            visit_snapshot(v, pfs_catalog_find_snapshot(old, key->name),
                           pfs_catalog_find_snapshot(new, key->name));
    }
}

/* --- applying --------------------------------------------------------------------------------- */

static void put_head(struct pfs_catalog *c, const struct pfs_catalog *model)
{
    memcpy(c, model, offsetof(struct pfs_catalog, n_branches));
}

static int put_branch(struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    struct pfs_branch_ref *there = pfs_catalog_edit_branch(c, ref->id);

    if (!there)
        return pfs_catalog_add_branch(c, ref);
    memcpy(there, ref, sizeof(*ref));
    return 0;
}

static int put_snapshot(struct pfs_catalog *c, const struct pfs_snapshot_ref *ref)
{
    struct pfs_snapshot_ref *there = pfs_catalog_edit_snapshot(c, ref->name);

    if (!there)
        return pfs_catalog_add_snapshot(c, ref);
    memcpy(there, ref, sizeof(*ref));
    return 0;
}

static bool has(const struct pfs_catalog *c, const struct pfs_catalog_key *key)
{
    return pfs_catalog_branch(c, key->id) || pfs_catalog_find_snapshot(c, key->name);
}

int pfs_catalog_follow(struct pfs_catalog *c, const struct pfs_catalog *model,
                       const struct pfs_catalog_keys *keys)
{
    int err = 0;

    put_head(c, model);
    for (unsigned i = 0; i < keys->n; i++) /* first, since the catalog may be full */
        if (!has(model, &keys->at[i])) {
            pfs_catalog_remove_branch(c, keys->at[i].id);
            pfs_catalog_remove_snapshot(c, keys->at[i].name);
        }
    for (unsigned i = 0; i < keys->n && !err; i++) {
        const struct pfs_branch_ref *branch = pfs_catalog_branch(model, keys->at[i].id);
        const struct pfs_snapshot_ref *snapshot =
            pfs_catalog_find_snapshot(model, keys->at[i].name);

        err = branch ? put_branch(c, branch) : snapshot ? put_snapshot(c, snapshot) : 0;
    }
    return err;
}

/* --- as text ---------------------------------------------------------------------------------- */

int pfs_catalog_change_text(const struct pfs_catalog *c, uint64_t since,
                            const struct pfs_catalog_keys *keys, char **text_out, size_t *len_out)
{
    json_t *doc = pfs_catalog_to_json(c, keys), *removed = json_array();
    int err = json_object_set_new(doc, "removed", removed) ||
              json_object_set_new(doc, "since", json_integer((json_int_t)since));

    for (unsigned i = 0; i < keys->n && !err; i++) {
        const struct pfs_catalog_key *key = &keys->at[i];

        if (!has(c, key))
            err = json_array_append_new(removed,
                                        key->id ? json_integer(key->id) : json_string(key->name));
    }
    if (err)
        err = pfs_fail(PFS_ENOMEM, "%s: out of memory", PFS_REFS_NAME);
    else
        err = pfs_sealed_text(PFS_REFS_NAME, PFS_REFS_MAGIC, PFS_REFS_VERSION_CHANGES, doc,
                              text_out, len_out);
    json_decref(doc);
    return err;
}

bool pfs_catalog_is_change(const void *text, size_t len)
{
    static const char begin[] = PFS_REFS_MAGIC " 3 ";

    return len >= strlen(begin) && memcmp(text, begin, strlen(begin)) == 0;
}

static int remove_all(struct pfs_catalog *c, const json_t *removed)
{
    if (!json_is_array(removed))
        return pfs_fail(PFS_ECORRUPT, "'removed' is not a list");
    for (size_t i = 0; i < json_array_size(removed); i++) {
        const json_t *key = json_array_get(removed, i);

        if (json_is_string(key))
            pfs_catalog_remove_snapshot(c, json_string_value(key));
        else if (json_integer_value(key) > 0 && json_integer_value(key) <= PFS_BRANCH_ID_MAX)
            pfs_catalog_remove_branch(c, (uint32_t)json_integer_value(key));
        else
            return pfs_fail(PFS_ECORRUPT,
                            "'removed' has an entry that is neither an id nor a name");
    }
    return 0;
}

/* `put` has the new head, and the entries to put. */
static int put_all(struct pfs_catalog *c, const struct pfs_catalog *put)
{
    int err = 0;

    if (put->next_id < c->next_id)
        return pfs_fail(PFS_ECORRUPT, "a change lowers next_id to %u", put->next_id);
    put_head(c, put);
    for (unsigned i = 0; i < put->n_branches && !err; i++) {
        const uint32_t id = put->branches[i].id;

        err = id > 0 && id <= PFS_BRANCH_ID_MAX
                  ? put_branch(c, &put->branches[i])
                  : pfs_fail(PFS_ECORRUPT, "branch id %u is out of range", id);
    }
    for (unsigned i = 0; i < put->n_snapshots && !err; i++)
        err = *put->snapshots[i].name ? put_snapshot(c, &put->snapshots[i])
                                      : pfs_fail(PFS_ECORRUPT, "a snapshot has no name");
    return err == PFS_ENOSPC ? PFS_ECORRUPT : err;
}

static int apply_json(struct pfs_catalog *c, const json_t *doc)
{
    struct pfs_catalog put;
    uint64_t since;
    int err = pfs_json_get_uint(doc, "since", &since);

    if (!err)
        err = pfs_catalog_from_json(doc, &put);
    if (err)
        return err;
    if (since > c->generation)
        err = pfs_fail(PFS_ESTALE, "a change of generation %" PRIu64 " doesn't fit %" PRIu64, since,
                       c->generation);
    else if (put.generation > c->generation &&
             !(err = remove_all(c, json_object_get(doc, "removed"))))
        err = put_all(c, &put);
    pfs_catalog_release(&put);
    return err;
}

/* The length of the first sealed text, by its first line. If that makes no sense, all of it, so
 * that its parser says what is wrong. */
static size_t first_len(const char *text, size_t len)
{
    char line[128];
    const char *eol = memchr(text, '\n', len < sizeof(line) ? len : sizeof(line));
    size_t body_len, line_len;

    if (!eol)
        return len;
    line_len = (size_t)(eol + 1 - text);
    memcpy(line, text, line_len);
    line[line_len - 1] = '\0';
    if (sscanf(line, PFS_REFS_MAGIC " %*u %zu", &body_len) != 1 || body_len > len - line_len)
        return len;
    return line_len + body_len;
}

int pfs_catalog_apply(struct pfs_catalog *c, const void *text, size_t len)
{
    const char *at = text;

    while (len > 0) {
        const size_t one = first_len(at, len);
        json_t *doc;
        int err = pfs_sealed_parse(PFS_REFS_NAME, at, one, PFS_REFS_MAGIC, PFS_REFS_VERSION_CHANGES,
                                   &doc);

        if (err)
            return err;
        err = pfs_catalog_is_change(at, one)
                  ? apply_json(c, doc)
                  : pfs_fail(PFS_ECORRUPT, "expected a change, but found a whole catalog");
        json_decref(doc);
        if (err)
            return pfs_context(err, "%s", PFS_REFS_NAME);
        at += one;
        len -= one;
    }
    return 0;
}

/* Releases c after an error. */
static int apply_and_check(struct pfs_catalog *c, const void *text, size_t len)
{
    int err = pfs_catalog_apply(c, text, len);

    if (!err && (err = pfs_catalog_check(c)) != 0)
        err = pfs_context(err, "%s", PFS_REFS_NAME);
    if (err)
        pfs_catalog_release(c);
    return err;
}

int pfs_catalog_parse(const void *text, size_t len, struct pfs_catalog *c)
{
    const size_t whole = len ? first_len(text, len) : 0;
    int err = pfs_catalog_parse_whole(text, whole, c);

    if (!err && whole < len)
        err = apply_and_check(c, (const char *)text + whole, len - whole);
    return err == PFS_ESTALE ? PFS_ECORRUPT : err;
}

int pfs_catalog_take(struct pfs_catalog *c, const void *text, size_t len)
{
    struct pfs_catalog newer;
    int err;

    if (!pfs_catalog_is_change(text, len))
        err = pfs_catalog_parse(text, len, &newer);
    else if (!(err = pfs_catalog_copy(c, &newer)))
        err = apply_and_check(&newer, text, len);
    if (err)
        return err;
    pfs_catalog_release(c);
    *c = newer;
    return 0;
}
