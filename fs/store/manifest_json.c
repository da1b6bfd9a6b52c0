#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/store/manifest.h"
#include "fs/store/sealed.h"
#include "wal/segment.h"

#define MAGIC   "pagefs-manifest"
#define KEY_LEN 36 /* TT:AAAAAAAAAAAAAAAA:BBBBBBBBBBBBBBBB */

/* --- writing ---------------------------------------------------------------------------------- */

static json_t *key_to_json(const struct pfs_key *key)
{
    char text[KEY_LEN + 1];

    snprintf(text, sizeof(text), "%02x:%016" PRIx64 ":%016" PRIx64, key->type, key->a, key->b);
    return json_string(text);
}

/* Add a field that may be omitted. Takes both values; NULL: out of memory. */
static json_t *with(json_t *doc, const char *name, json_t *value)
{
    if (json_object_set_new(doc, name, value) == 0)
        return doc;
    json_decref(doc);
    return NULL;
}

static json_t *layer_to_json(const struct pfs_manifest_layer *l)
{
    json_t *doc = json_pack(
        "{s:o, s:o, s:o, s:I, s:I, s:I, s:o}", "number", pfs_json_hex64(l->number), "first",
        key_to_json(&l->first), "last", key_to_json(&l->last), "entries",
        (json_int_t)l->info.entries, "raw_bytes", (json_int_t)l->info.raw_bytes, "size_bytes",
        (json_int_t)l->info.size_bytes, "checksum", pfs_json_hex64(l->info.checksum));

    if (!l->lost.first.type)
        return doc;
    doc = with(doc, "lost_first", key_to_json(&l->lost.first));
    return with(doc, "lost_last", key_to_json(&l->lost.last));
}

static json_t *run_to_json(const struct pfs_manifest_run *run)
{
    json_t *layers = json_array(), *doc;

    for (unsigned i = 0; i < run->n_layers; i++)
        if (json_array_append_new(layers, layer_to_json(&run->layers[i]))) {
            json_decref(layers);
            return NULL;
        }
    doc =
        json_pack("{s:o, s:o, s:o, s:o}", "from", pfs_json_hex64(run->from), "to",
                  pfs_json_hex64(run->to), "retain", pfs_json_hex64(run->retain), "layers", layers);
    return run->horizon ? with(doc, "horizon", pfs_json_hex64(run->horizon)) : doc;
}

static json_t *given_up_to_json(const struct pfs_manifest *m)
{
    json_t *all = json_array();

    for (unsigned i = 0; i < PFS_GIVEN_UP_MAX && m->given_up[i]; i++)
        if (json_array_append_new(all, pfs_json_hex64(m->given_up[i]))) {
            json_decref(all);
            return NULL;
        }
    return all;
}

static json_t *to_json(const struct pfs_manifest *m)
{
    json_t *runs = json_array(), *doc;

    for (unsigned i = 0; i < m->n_runs; i++)
        if (json_array_append_new(runs, run_to_json(&m->runs[i]))) {
            json_decref(runs);
            return NULL;
        }
    doc = json_pack("{s:o, s:o, s:I, s:o, s:o, s:o, s:o, s:o, s:I, s:I, s:o}", "uuid_high",
                    pfs_json_hex64(pfs_get64(m->uuid)), "uuid_low",
                    pfs_json_hex64(pfs_get64(m->uuid + 8)), "branch", (json_int_t)m->branch_id,
                    "start", pfs_json_hex64(m->start), "flushed", pfs_json_hex64(m->flushed),
                    "flushed_prev", pfs_json_hex64(m->flushed_prev), "durable",
                    pfs_json_hex64(m->durable), "horizon", pfs_json_hex64(m->horizon), "next_ino",
                    (json_int_t)m->next_ino, "next_layer", (json_int_t)m->next_layer, "runs", runs);
    if (m->durable_prev)
        doc = with(doc, "durable_prev", pfs_json_hex64(m->durable_prev));
    if (m->merge)
        doc = with(doc, "merge", run_to_json(m->merge));
    if (m->given_up[0])
        doc = with(doc, "given_up", given_up_to_json(m));
    return doc;
}

/* Older programs can read a manifest without copies. */
static unsigned version(const struct pfs_manifest *m)
{
    return pfs_manifest_begin(m) < m->start || pfs_manifest_copies(m) ? PFS_MANIFEST_VERSION : 2;
}

int pfs_manifest_write(struct pfs_io *io, const char *dir, const struct pfs_manifest *m)
{
    json_t *doc = to_json(m);
    char name[256];
    int err;

    if (!doc)
        return pfs_fail(PFS_ENOMEM, "%s/manifest: out of memory", dir);
    snprintf(name, sizeof(name), "%s/manifest", dir);
    err = pfs_sealed_write(io, dir, name, MAGIC, version(m), doc);
    json_decref(doc);
    return err;
}

int pfs_manifest_text(const struct pfs_manifest *m, char **text_out, size_t *len_out)
{
    json_t *doc = to_json(m);
    int err = doc ? pfs_sealed_text("manifest", MAGIC, version(m), doc, text_out, len_out)
                  : pfs_fail(PFS_ENOMEM, "out of memory");

    json_decref(doc);
    return err;
}

/* --- reading ---------------------------------------------------------------------------------- */

static int key_from_json(const json_t *doc, const char *name, struct pfs_key *key)
{
    const char *text = json_string_value(json_object_get(doc, name));
    char again[KEY_LEN + 1];
    unsigned type;

    if (text && strlen(text) == KEY_LEN &&
        sscanf(text, "%2x:%16" SCNx64 ":%16" SCNx64, &type, &key->a, &key->b) == 3) {
        key->type = (uint8_t)type;
        snprintf(again, sizeof(again), "%02x:%016" PRIx64 ":%016" PRIx64, type, key->a, key->b);
        if (strcmp(again, text) == 0)
            return 0;
    }
    return pfs_fail(PFS_ECORRUPT, "'%s' is missing or not a key", name);
}

/* Parse what both versions of the format say about a layer. */
static int layer_from_json(const struct pfs_manifest *m, const json_t *doc,
                           struct pfs_manifest_layer *l)
{
    int err;

    memset(l, 0, sizeof(*l));
    memcpy(l->info.uuid, m->uuid, 16);
    l->info.branch = m->branch_id;
    if ((err = pfs_json_get_hex64(doc, "number", &l->number)) ||
        (err = pfs_json_get_uint(doc, "entries", &l->info.entries)) ||
        (err = pfs_json_get_uint(doc, "raw_bytes", &l->info.raw_bytes)) ||
        (err = pfs_json_get_uint(doc, "size_bytes", &l->info.size_bytes)) ||
        (err = pfs_json_get_hex64(doc, "checksum", &l->info.checksum)))
        return err;
    if (!json_object_get(doc, "lost_first"))
        return 0;
    err = key_from_json(doc, "lost_first", &l->lost.first);
    return err ? err : key_from_json(doc, "lost_last", &l->lost.last);
}

static int run_from_json(const struct pfs_manifest *m, const json_t *doc,
                         struct pfs_manifest_run *run)
{
    const json_t *layers = json_object_get(doc, "layers");
    int err;

    memset(run, 0, sizeof(*run));
    if ((err = pfs_json_get_hex64(doc, "from", &run->from)) ||
        (err = pfs_json_get_hex64(doc, "to", &run->to)) ||
        (err = pfs_json_get_hex64(doc, "retain", &run->retain)))
        return err;
    if (json_object_get(doc, "horizon") &&
        (err = pfs_json_get_hex64(doc, "horizon", &run->horizon)))
        return err;
    if (!json_is_array(layers))
        return pfs_fail(PFS_ECORRUPT, "'layers' is missing");
    for (size_t i = 0; i < json_array_size(layers) && !err; i++) {
        const json_t *layer = json_array_get(layers, i);
        struct pfs_manifest_layer l;

        if ((err = layer_from_json(m, layer, &l)) ||
            (err = key_from_json(layer, "first", &l.first)) ||
            (err = key_from_json(layer, "last", &l.last)))
            break;
        l.info.lsn_from = run->from;
        l.info.lsn_to = run->to;
        err = pfs_manifest_run_add(run, &l);
    }
    if (err)
        pfs_manifest_run_release(run);
    return err;
}

static int runs_from_json(struct pfs_manifest *m, const json_t *runs)
{
    int err = 0;

    for (size_t i = 0; i < json_array_size(runs) && !err; i++) {
        struct pfs_manifest_run run;

        err = run_from_json(m, json_array_get(runs, i), &run);
        if (err)
            break;
        err = pfs_manifest_add_run(m, run.from, run.to);
        if (err)
            pfs_manifest_run_release(&run);
        else
            m->runs[m->n_runs - 1] = run;
    }
    return err;
}

static int merge_from_json(struct pfs_manifest *m, const json_t *doc)
{
    struct pfs_manifest_run run;
    int err = run_from_json(m, doc, &run);

    if (err)
        return err;
    m->merge = malloc(sizeof(*m->merge));
    if (!m->merge) {
        pfs_manifest_run_release(&run);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    *m->merge = run;
    return 0;
}

/* Version 1: each layer is a run of its own. */
static int layers_from_json(struct pfs_manifest *m, const json_t *layers)
{
    int err = 0;

    for (size_t i = 0; i < json_array_size(layers) && !err; i++) {
        const json_t *layer = json_array_get(layers, i);
        struct pfs_manifest_layer l;

        if ((err = layer_from_json(m, layer, &l)) ||
            (err = pfs_json_get_hex64(layer, "from", &l.info.lsn_from)) ||
            (err = pfs_json_get_hex64(layer, "to", &l.info.lsn_to)))
            return err;
        l.last = (struct pfs_key){.type = UINT8_MAX, .a = UINT64_MAX, .b = UINT64_MAX};
        err = pfs_manifest_add_run(m, l.info.lsn_from, l.info.lsn_to);
        if (!err)
            err = pfs_manifest_run_add(&m->runs[i], &l);
    }
    return err;
}

static int header_from_json(struct pfs_manifest *m, const json_t *doc)
{
    uint64_t high, low, branch;
    int err;

    if ((err = pfs_json_get_hex64(doc, "uuid_high", &high)) ||
        (err = pfs_json_get_hex64(doc, "uuid_low", &low)) ||
        (err = pfs_json_get_uint(doc, "branch", &branch)) ||
        (err = pfs_json_get_hex64(doc, "flushed", &m->flushed)) ||
        (err = pfs_json_get_hex64(doc, "flushed_prev", &m->flushed_prev)) ||
        (err = pfs_json_get_hex64(doc, "durable", &m->durable)) ||
        (json_object_get(doc, "durable_prev") &&
         (err = pfs_json_get_hex64(doc, "durable_prev", &m->durable_prev))) ||
        (err = pfs_json_get_uint(doc, "next_ino", &m->next_ino)) ||
        (err = pfs_json_get_uint(doc, "next_layer", &m->next_layer)))
        return err;
    pfs_put64(m->uuid, high);
    pfs_put64(m->uuid + 8, low);
    m->branch_id = (uint32_t)branch;
    return 0;
}

static void given_up_from_json(struct pfs_manifest *m, const json_t *all)
{
    for (size_t i = 0; i < json_array_size(all) && i < PFS_GIVEN_UP_MAX; i++) {
        const char *hex = json_string_value(json_array_get(all, i));

        m->given_up[i] = hex ? strtoull(hex, NULL, 16) : 0;
    }
}

static int from_json(struct pfs_manifest *m, const json_t *doc)
{
    const json_t *runs = json_object_get(doc, "runs"), *merge = json_object_get(doc, "merge");
    const json_t *v1 = json_object_get(doc, "layers");
    int err = header_from_json(m, doc);

    if (err)
        return err;
    if (json_is_array(v1) && !runs) {
        m->start = PFS_LSN_FIRST;
        if (json_object_get(doc, "start") && (err = pfs_json_get_hex64(doc, "start", &m->start)))
            return err;
        m->horizon = m->start;
        return layers_from_json(m, v1);
    }
    if ((err = pfs_json_get_hex64(doc, "start", &m->start)) ||
        (err = pfs_json_get_hex64(doc, "horizon", &m->horizon)))
        return err;
    if (!json_is_array(runs))
        return pfs_fail(PFS_ECORRUPT, "'runs' is missing");
    given_up_from_json(m, json_object_get(doc, "given_up"));
    err = runs_from_json(m, runs);
    if (!err && merge)
        err = merge_from_json(m, merge);
    return err;
}

/* Takes ownership of doc. */
static int from_doc(const char *name, json_t *doc, struct pfs_manifest *m)
{
    int err = from_json(m, doc);

    if (!err)
        err = pfs_manifest_check(m);
    json_decref(doc);
    if (err) {
        pfs_manifest_release(m);
        return pfs_context(err, "%s", name);
    }
    return 0;
}

int pfs_manifest_read(struct pfs_io *io, const char *dir, struct pfs_manifest *m)
{
    char name[256];
    json_t *doc;
    int err;

    memset(m, 0, sizeof(*m));
    snprintf(name, sizeof(name), "%s/manifest", dir);
    err = pfs_sealed_read(io, name, MAGIC, PFS_MANIFEST_VERSION, &doc);
    return err ? err : from_doc(name, doc, m);
}

int pfs_manifest_parse(const char *name, const void *text, size_t len, struct pfs_manifest *m)
{
    json_t *doc;
    int err;

    memset(m, 0, sizeof(*m));
    err = pfs_sealed_parse(name, text, len, MAGIC, PFS_MANIFEST_VERSION, &doc);
    return err ? err : from_doc(name, doc, m);
}
