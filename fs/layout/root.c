#include "fs/layout/root.h"

#include <assert.h>
#include <inttypes.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/json.h"
#include "fs/layout/garbage_list.h"
#include "fs/layout/hot_layers.h"
#include "fs/store/sealed.h"
#include "fs/volume/catalog/catalog.h"
#include "migrate/fs/layout/old_backup.h"
#include "objstore/bundle.h"

#define MAGIC                 "pagefs-root"
#define VERSION               3
#define VERSION_WITHOUT_TAILS 2

pfs_lsn pfs_root_branch_end(const struct pfs_root_branch *b)
{
    return b->n_pieces ? b->pieces[b->n_pieces - 1].to : b->flushed;
}

bool pfs_piece_is_same(const struct pfs_piece_ref *a, const struct pfs_piece_ref *b)
{
    return a->from == b->from && a->tail == b->tail &&
           (a->tail || (a->to == b->to && a->checksum == b->checksum));
}

/* The journal in a tail's pieces is kept in the longer pieces that have replaced them. */
bool pfs_piece_is_kept(const struct pfs_piece_ref *piece, const struct pfs_root_branch *branch)
{
    return !piece->tail && piece->to <= branch->flushed;
}

bool pfs_root_has_refs(const struct pfs_root *root, const char *tag)
{
    return strcmp(tag, root->refs) == 0 || (*root->base && strcmp(tag, root->base) == 0);
}

uint64_t pfs_root_hash_without_journal(const struct pfs_root *root)
{
    uint64_t hash = pfs_hash(root->refs, strlen(root->refs), root->writer_id ^ root->generation);

    hash = pfs_hash(root->binding.ids, root->binding.n_ids * sizeof(*root->binding.ids), hash);
    for (unsigned i = 0; i < root->n_branches; i++) {
        const struct pfs_root_branch *b = &root->branches[i];

        hash = pfs_hash(b->manifest, strlen(b->manifest), hash ^ b->id);
        hash = pfs_hash(&b->generation, sizeof(b->generation), hash ^ b->tail);
    }
    return hash;
}

struct pfs_root_branch *pfs_root_find(const struct pfs_root *root, uint32_t id)
{
    unsigned lo = 0, hi = root->n_branches;

    while (lo < hi) {
        const unsigned mid = lo + (hi - lo) / 2;

        if (root->branches[mid].id < id)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo < root->n_branches && root->branches[lo].id == id ? &root->branches[lo] : NULL;
}

int pfs_root_add(struct pfs_root *root, const struct pfs_root_branch *branch)
{
    if (pfs_array_grow(&root->branches, root->n_branches, 1, sizeof(*branch))) {
        free(branch->pieces);
        return PFS_ENOMEM;
    }
    root->branches[root->n_branches++] = *branch;
    return 0;
}

void pfs_root_release(struct pfs_root *root)
{
    for (unsigned i = 0; i < root->n_branches; i++)
        free(root->branches[i].pieces);
    free(root->branches);
    free(root->writer);
    memset(root, 0, sizeof(*root));
}

int pfs_root_branch_copy(const struct pfs_root_branch *from, struct pfs_root_branch *to)
{
    *to = *from;
    to->pieces = calloc(from->n_pieces + 1, sizeof(*to->pieces));
    if (!to->pieces)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (from->n_pieces)
        memcpy(to->pieces, from->pieces, from->n_pieces * sizeof(*to->pieces));
    return 0;
}

int pfs_root_copy(const struct pfs_root *from, struct pfs_root *to)
{
    struct pfs_root_branch branch;
    int err = 0;

    *to = *from;
    to->branches = NULL;
    to->n_branches = 0;
    to->writer = from->writer ? strdup(from->writer) : NULL;
    if (from->writer && !to->writer)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = 0; i < from->n_branches && !err; i++) {
        err = pfs_root_branch_copy(&from->branches[i], &branch);
        if (!err)
            err = pfs_root_add(to, &branch);
    }
    if (err)
        pfs_root_release(to);
    return err;
}

/* --- encoding --------------------------------------------------------------------------------- */

/* These functions return NULL if out of memory, so that nothing incomplete is stored. */
static json_t *piece_to_json(const struct pfs_piece_ref *piece)
{
    json_t *j = json_pack("[s, s, o]", pfs_lsn_print(piece->from).s, pfs_lsn_print(piece->to).s,
                          pfs_json_hex64(piece->checksum));

    if (!piece->tail || json_array_append_new(j, pfs_json_hex64(piece->tail)) == 0)
        return j;
    json_decref(j);
    return NULL;
}

static json_t *pieces_to_json(const struct pfs_root_branch *b)
{
    json_t *pieces = json_array();
    bool failed = false;

    for (unsigned i = 0; i < b->n_pieces; i++)
        failed |= json_array_append_new(pieces, piece_to_json(&b->pieces[i])) != 0;
    if (!failed)
        return pieces;
    json_decref(pieces);
    return NULL;
}

/* Set a field unless its value is 0. Returns whether that failed. */
static bool set_if_known(json_t *j, const char *key, uint64_t value)
{
    return value && json_object_set_new(j, key, json_integer((json_int_t)value));
}

static json_t *branch_to_json(const struct pfs_root_branch *b)
{
    json_t *j = json_pack("{s:I, s:s, s:s, s:o}", "id", (json_int_t)b->id, "manifest", b->manifest,
                          "flushed", pfs_lsn_print(b->flushed).s, "journal", pieces_to_json(b));

    if (!set_if_known(j, "generation", b->generation) &&
        !set_if_known(j, "newest_ns", b->newest_ns) && !set_if_known(j, "layers", b->n_layers) &&
        !(b->tail && json_object_set_new(j, "tail", pfs_json_hex64(b->tail))))
        return j;
    json_decref(j);
    return NULL;
}

/* A program that doesn't know tails would lose their commits, so it must refuse the root. */
static unsigned version_of(const struct pfs_root *root)
{
    bool has_tail = false;

    for (unsigned i = 0; i < root->n_branches; i++) {
        const struct pfs_root_branch *b = &root->branches[i];

        has_tail |= b->tail != 0;
        for (unsigned k = 0; k < b->n_pieces; k++)
            has_tail |= b->pieces[k].tail != 0;
    }
    return has_tail ? VERSION : VERSION_WITHOUT_TAILS;
}

int pfs_root_text(const struct pfs_root *root, char **text, size_t *len)
{
    json_t *branches = json_array(), *doc;
    int err = 0;

    for (unsigned i = 0; i < root->n_branches && !err; i++)
        err = json_array_append_new(branches, branch_to_json(&root->branches[i]));
    doc = json_pack("{s:s, s:I, s:I, s:o, s:I, s:s, s:I, s:o}", "uuid", root->uuid, "sequence",
                    (json_int_t)root->sequence, "generation", (json_int_t)root->generation, "owner",
                    pfs_json_hex64(root->writer_id), "written_ns", (json_int_t)root->written_ns,
                    "refs", root->refs, "catalog", (json_int_t)root->catalog, "branches", branches);
    if (doc && root->writer)
        err |= json_object_set_new(doc, "writer", json_loads(root->writer, 0, NULL));
    assert(root->vouched <= root->sequence);
    if (doc && root->vouched != root->sequence)
        err |= json_object_set_new(doc, "vouched", json_integer((json_int_t)root->vouched));
    if (doc)
        err |= set_if_known(doc, "default", root->default_branch);
    if (doc && root->has_all_commits)
        err |= json_object_set_new(doc, "all_commits", json_true());
    if (doc && *root->base)
        err |= json_object_set_new(doc, "base", json_string(root->base));
    if (doc && root->writers.last_id)
        err |= json_object_set_new(doc, "writers", pfs_root_writers_to_json(&root->writers));
    if (doc && root->binding.n_ids)
        err |= json_object_set_new(doc, "place", pfs_binding_to_json(&root->binding));
    if (!doc || err)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    else
        err = pfs_sealed_text(PFS_OBJECT_ROOT, MAGIC, version_of(root), doc, text, len);
    json_decref(doc);
    return err;
}

/* --- decoding --------------------------------------------------------------------------------- */

static int wrong(const char *what)
{
    return pfs_fail(PFS_ECORRUPT, "'%s' is missing or invalid", what);
}

/* Checks the characters, because tags become parts of object names. */
static int get_tag(const json_t *doc, const char *key, char out[PFS_TAG_MAX])
{
    const char *text = json_string_value(json_object_get(doc, key));

    if (!text || !*text || strlen(text) >= PFS_TAG_MAX ||
        strspn(text, "0123456789abcdef-") != strlen(text))
        return wrong(key);
    strcpy(out, text);
    return 0;
}

static int get_lsn(const json_t *value, pfs_lsn *out)
{
    return json_is_string(value) && pfs_lsn_parse(json_string_value(value), out) == 0
               ? 0
               : wrong("an LSN");
}

static int get_hex(const json_t *value, uint64_t *out)
{
    const char *text = json_string_value(value);

    if (!text || strlen(text) != 16 || strspn(text, "0123456789abcdef") != 16)
        return wrong("journal");
    *out = strtoull(text, NULL, 16);
    return 0;
}

static int get_piece(const json_t *j, pfs_lsn end, struct pfs_piece_ref *out)
{
    int err = get_lsn(json_array_get(j, 0), &out->from);

    if (!err)
        err = get_lsn(json_array_get(j, 1), &out->to);
    if (!err)
        err = get_hex(json_array_get(j, 2), &out->checksum);
    if (!err && json_array_get(j, 3))
        err = get_hex(json_array_get(j, 3), &out->tail);
    return !err && (out->from > end || out->to <= out->from) ? wrong("journal") : err;
}

static int get_branch(const json_t *j, struct pfs_root_branch *b)
{
    const json_t *pieces = json_object_get(j, "journal");
    const size_t n = json_array_size(pieces);
    uint64_t id;
    int err = pfs_json_get_uint(j, "id", &id);

    *b = (struct pfs_root_branch){0};
    if (!err && (id == 0 || id > PFS_BRANCH_ID_MAX || pfs_id_is_view((uint32_t)id)))
        err = wrong("id");
    if (!err && (!json_is_array(pieces) || n > PFS_ROOT_PIECE_MAX))
        err = wrong("journal");
    if (!err)
        err = get_tag(j, "manifest", b->manifest);
    if (!err)
        err = get_lsn(json_object_get(j, "flushed"), &b->flushed);
    if (!err && json_object_get(j, "generation"))
        err = pfs_json_get_uint(j, "generation", &b->generation);
    if (!err && json_object_get(j, "newest_ns"))
        err = pfs_json_get_uint(j, "newest_ns", &b->newest_ns);
    if (!err && json_object_get(j, "tail"))
        err = pfs_json_get_hex64(j, "tail", &b->tail);
    if (err)
        return err;
    b->id = (uint32_t)id;
    b->n_layers = pfs_json_uint(j, "layers");
    b->pieces = calloc(n + 1, sizeof(*b->pieces));
    if (!b->pieces)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; i < n && !err; i++) {
        const bool first = b->n_pieces == 0;

        err = get_piece(json_array_get(pieces, i), pfs_root_branch_end(b), &b->pieces[i]);
        if (!err &&
            (first ? b->pieces[i].to <= b->flushed : b->pieces[i].from != b->pieces[i - 1].to))
            err = wrong("journal");
        b->n_pieces += !err;
    }
    if (err)
        free(b->pieces);
    return err;
}

static int get_branches(const json_t *list, struct pfs_root *root)
{
    struct pfs_root_branch b;
    const json_t *j;
    size_t i;
    int err = json_is_array(list) ? 0 : wrong("branches");

    json_array_foreach(list, i, j) {
        if (!err)
            err = get_branch(j, &b);
        if (!err && i > 0 && b.id <= root->branches[i - 1].id) {
            free(b.pieces);
            err = wrong("branches");
        } else if (!err) {
            err = pfs_root_add(root, &b);
        }
    }
    return err;
}

static int get_fields(const json_t *doc, struct pfs_root *root)
{
    const char *uuid = json_string_value(json_object_get(doc, "uuid"));
    const json_t *writer = json_object_get(doc, "writer");
    int err = uuid && strlen(uuid) == 36 ? 0 : wrong("uuid");

    if (!err)
        strcpy(root->uuid, uuid);
    if (!err)
        err = pfs_json_get_uint(doc, "sequence", &root->sequence);
    root->vouched = root->sequence;
    if (!err && json_object_get(doc, "vouched") &&
        (pfs_json_get_uint(doc, "vouched", &root->vouched) || root->vouched > root->sequence))
        err = wrong("vouched");
    if (!err)
        err = pfs_json_get_uint(doc, "generation", &root->generation);
    if (!err)
        err = pfs_json_get_hex64(doc, "owner", &root->writer_id);
    if (!err)
        err = pfs_json_get_uint(doc, "written_ns", &root->written_ns);
    if (!err)
        err = get_tag(doc, "refs", root->refs);
    if (!err && json_object_get(doc, "base"))
        err = get_tag(doc, "base", root->base);
    if (!err)
        err = pfs_json_get_uint(doc, "catalog", &root->catalog);
    root->default_branch = (uint32_t)pfs_json_uint(doc, "default");
    root->has_all_commits = json_is_true(json_object_get(doc, "all_commits"));
    if (!err)
        err = pfs_binding_from_json(json_object_get(doc, "place"), &root->binding);
    if (!err)
        err = pfs_root_writers_from_json(json_object_get(doc, "writers"), &root->writers);
    if (!err && writer && !(root->writer = json_dumps(writer, JSON_COMPACT | JSON_SORT_KEYS)))
        err = wrong("writer");
    return err ? err : get_branches(json_object_get(doc, "branches"), root);
}

int pfs_root_parse(const char *name, const void *text, size_t len, struct pfs_root *out)
{
    json_t *doc;
    int err = pfs_sealed_parse(name, text, len, MAGIC, VERSION, &doc);

    memset(out, 0, sizeof(*out));
    if (err)
        return err;
    err = pfs_old_backup_remove_guard(doc);
    if (!err)
        err = get_fields(doc, out);
    json_decref(doc);
    if (err)
        pfs_root_release(out);
    return err ? pfs_context(err, "%s", name) : 0;
}

/* --- access to the store ---------------------------------------------------------------------- */

int pfs_root_get(struct pfs_objstore *store, const struct pfs_obj_call *call, struct pfs_root *out,
                 char etag[PFS_OBJ_ETAG_MAX])
{
    struct pfs_obj_info info;
    struct pfs_buf text;
    int err;

    pfs_buf_init(&text, PFS_ROOT_TEXT_MAX);
    err = pfs_obj_get(store, call, PFS_OBJECT_ROOT, 0, UINT64_MAX, &text, &info);
    if (!err) {
        err = pfs_root_parse(PFS_OBJECT_ROOT, text.data, text.len, out);
        out->modified_ns = info.modified_ns;
        memcpy(etag, info.etag, PFS_OBJ_ETAG_MAX);
        if (err)
            err = pfs_context(err, "%s", store->url);
    }
    pfs_buf_release(&text);
    return err;
}

int pfs_root_put(struct pfs_objstore *store, const struct pfs_obj_call *call,
                 const struct pfs_root *root, char etag[PFS_OBJ_ETAG_MAX])
{
    struct pfs_obj_info info;
    char *text;
    size_t len;
    int err = pfs_root_text(root, &text, &len);

    if (err)
        return err;
    err = pfs_obj_put(store, call, PFS_OBJECT_ROOT, text, len,
                      *etag ? PFS_OBJ_IF_MATCH : PFS_OBJ_IF_ABSENT, *etag ? etag : NULL, &info);
    free(text);
    if (!err)
        memcpy(etag, info.etag, PFS_OBJ_ETAG_MAX);
    return err == PFS_EEXIST
               ? pfs_fail(PFS_ECHANGED,
                          "%s: another mount or process has become its writer in the meantime",
                          store->url)
               : err;
}

int pfs_root_put_copy(struct pfs_objstore *store, const struct pfs_obj_call *call,
                      const struct pfs_root *root, char tag[PFS_TAG_MAX])
{
    char name[PFS_OBJ_NAME_SIZE], *text;
    size_t len;
    int err = pfs_tag_make(tag, root->sequence);

    if (!err)
        err = pfs_root_text(root, &text, &len);
    if (err)
        return err;
    pfs_object_copy(name, tag);
    err = pfs_obj_put(store, call, name, text, len, PFS_OBJ_IF_ABSENT, NULL, NULL);
    free(text);
    return err;
}

/* --- names ------------------------------------------------------------------------------------ */

int pfs_tag_make(char tag[PFS_TAG_MAX], uint64_t sequence)
{
    unsigned char random[8];

    if (RAND_bytes(random, sizeof(random)) != 1)
        return pfs_fail(PFS_EINTERNAL, "can't get random numbers");
    snprintf(tag, PFS_TAG_MAX, "%" PRIx64 "-%016" PRIx64, sequence, pfs_get64(random));
    return 0;
}

void pfs_object_refs(char name[PFS_OBJ_NAME_SIZE], const char *tag)
{
    snprintf(name, PFS_OBJ_NAME_SIZE, "refs-%s", tag);
}

void pfs_object_copy(char name[PFS_OBJ_NAME_SIZE], const char *tag)
{
    snprintf(name, PFS_OBJ_NAME_SIZE, PFS_OBJECT_ROOT "-%s", tag);
}

void pfs_object_manifest(char name[PFS_OBJ_NAME_SIZE], uint32_t branch, const char *tag)
{
    snprintf(name, PFS_OBJ_NAME_SIZE, "branches/%" PRIu32 "/manifest-%s", branch, tag);
}

void pfs_object_piece(char name[PFS_OBJ_NAME_SIZE], uint32_t branch, const struct pfs_piece_ref *p)
{
    if (p->tail)
        snprintf(name, PFS_OBJ_NAME_SIZE, "branches/%" PRIu32 "/journal/%016" PRIx64 "-%016" PRIx64,
                 branch, p->tail, p->from);
    else
        snprintf(name, PFS_OBJ_NAME_SIZE,
                 "branches/%" PRIu32 "/journal/%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64, branch,
                 p->from, p->to, p->checksum);
}

void pfs_object_parse(const char *name, struct pfs_object_id *out)
{
    char rest[PFS_OBJ_NAME_SIZE] = "", again[PFS_OBJ_NAME_SIZE] = "";

    *out = (struct pfs_object_id){.kind = PFS_OBJECT_OTHER};
    if (strncmp(name, "readers/", strlen("readers/")) == 0 ||
        strncmp(name, PFS_OBJ_SCRATCH, strlen(PFS_OBJ_SCRATCH)) == 0 ||
        strncmp(name, PFS_BUNDLE_DIR, strlen(PFS_BUNDLE_DIR)) == 0 ||
        strcmp(name, PFS_OBJECT_ROOT) == 0 || strcmp(name, PFS_OBJECT_VOLUME) == 0 ||
        strcmp(name, PFS_OBJECT_HOT) == 0 || strcmp(name, PFS_OBJECT_VERIFIED) == 0 ||
        strcmp(name, PFS_OBJECT_SEALING) == 0 || strcmp(name, PFS_OBJECT_GARBAGE) == 0 ||
        strcmp(name, "keyring") == 0) {
        out->kind = PFS_OBJECT_FIXED;
        return;
    }
    if (sscanf(name, PFS_OBJECT_ROOT "-%47[0-9a-f-]", out->tag) == 1) {
        out->kind = PFS_OBJECT_COPY;
        pfs_object_copy(again, out->tag);
    } else if (sscanf(name, "refs-%47[0-9a-f-]", out->tag) == 1) {
        out->kind = PFS_OBJECT_REFS;
        pfs_object_refs(again, out->tag);
    } else if (sscanf(name, "branches/%" SCNu32 "/%255s", &out->branch, rest) != 2) {
        out->kind = PFS_OBJECT_OTHER;
    } else if (sscanf(rest, "manifest-%47[0-9a-f-]", out->tag) == 1) {
        out->kind = PFS_OBJECT_MANIFEST;
        pfs_object_manifest(again, out->branch, out->tag);
    } else if (sscanf(rest, "layers/%16" SCNx64 "-%16" SCNx64 ".delta", &out->number,
                      &out->checksum) == 2) {
        out->kind = PFS_OBJECT_LAYER;
        snprintf(again, sizeof(again),
                 "branches/%" PRIu32 "/layers/%016" PRIx64 "-%016" PRIx64 ".delta", out->branch,
                 out->number, out->checksum);
    } else if (sscanf(rest, "journal/%16" SCNx64 "-%16" SCNx64 "-%16" SCNx64, &out->piece.from,
                      &out->piece.to, &out->piece.checksum) == 3) {
        out->kind = PFS_OBJECT_PIECE;
        pfs_object_piece(again, out->branch, &out->piece);
    } else if (sscanf(rest, "journal/%16" SCNx64 "-%16" SCNx64, &out->piece.tail,
                      &out->piece.from) == 2) {
        out->kind = PFS_OBJECT_PIECE;
        out->piece.to = 0;
        pfs_object_piece(again, out->branch, &out->piece);
    }
    if (out->kind == PFS_OBJECT_OTHER || strcmp(name, again) != 0)
        *out = (struct pfs_object_id){.kind = PFS_OBJECT_OTHER};
}
