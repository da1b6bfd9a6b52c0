/* Writes a branch's manifest as JSON, and parses it. Older versions only lack fields. */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/replace_file.h"
#include "base/text_builder.h"
#include "fs/store/manifest.h"
#include "fs/store/sealed.h"
#include "wal/segment.h"

#define MAGIC   "pagefs-manifest"
#define KEY_LEN 36 /* TT:AAAAAAAAAAAAAAAA:BBBBBBBBBBBBBBBB */

/* --- writing ---------------------------------------------------------------------------------- */

/* The text is made directly, in jansson's layout and with sorted names. A large branch writes tens
 * of thousands of layers at each flush, and a tree of them takes many times the time and memory. */
struct writer {
    struct pfs_text_builder text;
    int depth;
    bool is_first; /* in its object or array */
};

/* Begin a field, or without a name, an element of an array. */
static void begin_value(struct writer *w, const char *name)
{
    static const char spaces[] = "        ";

    pfs_text_builder_add(&w->text, w->is_first ? "\n" : ",\n");
    pfs_text_builder_add(&w->text, spaces + sizeof(spaces) - 1 - w->depth);
    w->is_first = false;
    if (!name)
        return;
    pfs_text_builder_add(&w->text, "\"");
    pfs_text_builder_add(&w->text, name);
    pfs_text_builder_add(&w->text, "\": ");
}

static void begin_nested(struct writer *w, const char *name, const char *bracket)
{
    if (w->depth > 0)
        begin_value(w, name);
    pfs_text_builder_add(&w->text, bracket);
    w->depth++;
    w->is_first = true;
}

static void end_nested(struct writer *w, const char *bracket)
{
    const bool is_empty = w->is_first;

    w->depth--;
    w->is_first = !is_empty; /* no comma comes before the bracket */
    if (!is_empty)
        begin_value(w, NULL);
    pfs_text_builder_add(&w->text, bracket);
}

static void put_number(struct writer *w, const char *name, uint64_t value)
{
    begin_value(w, name);
    pfs_text_builder_printf(&w->text, "%" PRId64, (int64_t)value);
}

static void put_hex(struct writer *w, const char *name, uint64_t value)
{
    begin_value(w, name);
    pfs_text_builder_printf(&w->text, "\"%016" PRIx64 "\"", value);
}

static void put_key(struct writer *w, const char *name, const struct pfs_key *key)
{
    begin_value(w, name);
    pfs_text_builder_printf(&w->text, "\"%02x:%016" PRIx64 ":%016" PRIx64 "\"", key->type, key->a,
                            key->b);
}

static void put_layer(struct writer *w, const struct pfs_manifest_run *run,
                      const struct pfs_manifest_layer *l)
{
    const bool is_kept = pfs_manifest_layer_is_kept(run, l);

    begin_nested(w, NULL, "{");
    put_hex(w, "checksum", l->info.checksum);
    put_number(w, "entries", l->info.entries);
    put_key(w, "first", &l->first);
    if (is_kept)
        put_hex(w, "from", l->info.lsn_from);
    put_key(w, "last", &l->last);
    if (l->lost.first.type) {
        put_key(w, "lost_first", &l->lost.first);
        put_key(w, "lost_last", &l->lost.last);
    }
    put_hex(w, "number", l->number);
    put_number(w, "raw_bytes", l->info.raw_bytes);
    put_number(w, "size_bytes", l->info.size_bytes);
    if (is_kept)
        put_hex(w, "to", l->info.lsn_to);
    end_nested(w, "}");
}

static void put_run(struct writer *w, const char *name, const struct pfs_manifest_run *run)
{
    begin_nested(w, name, "{");
    put_hex(w, "from", run->from);
    if (run->horizon)
        put_hex(w, "horizon", run->horizon);
    begin_nested(w, "layers", "[");
    for (unsigned i = 0; i < run->n_layers; i++)
        put_layer(w, run, &run->layers[i]);
    end_nested(w, "]");
    put_hex(w, "retain", run->retain);
    put_hex(w, "to", run->to);
    end_nested(w, "}");
}

static void put_sample(struct writer *w, const struct pfs_garbage_sample *sample)
{
    begin_nested(w, "sample", "{");
    put_hex(w, "checked", sample->checked);
    begin_nested(w, "probes", "[");
    for (const struct pfs_probe *p = sample->probes; p < sample->probes + sample->n; p++) {
        begin_nested(w, NULL, "{");
        put_number(w, "bytes", p->bytes);
        put_hex(w, "from", p->from);
        put_key(w, "key", &p->key);
        put_hex(w, "to", p->to);
        end_nested(w, "}");
    }
    end_nested(w, "]");
    end_nested(w, "}");
}

static void put_closed(struct writer *w, const struct pfs_closed_forks *closed)
{
    begin_nested(w, "closed", "[");
    for (const struct pfs_closed_fork *f = closed->at; f < closed->at + closed->n; f++) {
        begin_nested(w, NULL, "{");
        put_number(w, "child", f->child);
        put_hex(w, "lsn", f->lsn);
        put_number(w, "stamp", f->stamp);
        end_nested(w, "}");
    }
    end_nested(w, "]");
}

static void put_kept(struct writer *w, const struct pfs_retain *kept)
{
    begin_nested(w, "kept", "{");
    put_hex(w, "ceiling", kept->ceiling);
    put_hex(w, "horizon", kept->horizon);
    begin_nested(w, "pins", "[");
    for (size_t i = 0; i < kept->n_pins && kept->pins[i] < kept->horizon; i++)
        put_hex(w, NULL, kept->pins[i]);
    end_nested(w, "]");
    end_nested(w, "}");
}

static void put_manifest(struct writer *w, const struct pfs_manifest *m)
{
    begin_nested(w, NULL, "{");
    put_number(w, "branch", m->branch_id);
    if (m->closed.n > 0)
        put_closed(w, &m->closed);
    put_hex(w, "durable", m->durable);
    if (m->durable_prev)
        put_hex(w, "durable_prev", m->durable_prev);
    put_hex(w, "flushed", m->flushed);
    put_hex(w, "flushed_prev", m->flushed_prev);
    if (m->given_up[0]) {
        begin_nested(w, "given_up", "[");
        for (unsigned i = 0; i < PFS_GIVEN_UP_MAX && m->given_up[i]; i++)
            put_hex(w, NULL, m->given_up[i]);
        end_nested(w, "]");
    }
    put_hex(w, "horizon", m->horizon);
    if (m->kept.horizon)
        put_kept(w, &m->kept);
    if (m->merge)
        put_run(w, "merge", m->merge);
    put_number(w, "next_ino", m->next_ino);
    put_number(w, "next_layer", m->next_layer);
    begin_nested(w, "runs", "[");
    for (unsigned i = 0; i < m->n_runs; i++)
        put_run(w, NULL, &m->runs[i]);
    end_nested(w, "]");
    if (m->sample.n > 0)
        put_sample(w, &m->sample);
    if (m->stamp)
        put_number(w, "stamp", m->stamp);
    put_hex(w, "start", m->start);
    put_hex(w, "uuid_high", pfs_get64(m->uuid));
    put_hex(w, "uuid_low", pfs_get64(m->uuid + 8));
    end_nested(w, "}");
}

static int to_text(const char *name, const struct pfs_manifest *m, char **text_out, size_t *len_out)
{
    struct pfs_buf body;
    struct writer w = {.text.buf = &body};
    int err;

    pfs_buf_init(&body, 2 * PFS_SEALED_MAX); /* sealing says if it is too long */
    put_manifest(&w, m);
    err = w.text.err ? w.text.err : pfs_buf_add(&body, "", 1);
    if (!err)
        err = pfs_sealed_wrap(name, MAGIC, PFS_MANIFEST_VERSION, (const char *)body.data, text_out,
                              len_out);
    pfs_buf_release(&body);
    return err;
}

int pfs_manifest_write(struct pfs_io *io, const char *dir, const struct pfs_manifest *m)
{
    struct pfs_manifest local = *m;
    char name[256], *text;
    size_t len;
    int err;

    local.kept = (struct pfs_retain){0}; /* the next merge would make it untrue */
    snprintf(name, sizeof(name), "%s/manifest", dir);
    err = to_text(name, &local, &text, &len);
    if (err)
        return err;
    err = pfs_io_replace_file(io, dir, name, text, len);
    free(text);
    return err;
}

int pfs_manifest_text(const struct pfs_manifest *m, char **text_out, size_t *len_out)
{
    return to_text("manifest", m, text_out, len_out);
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
        if (json_object_get(layer, "from") &&
            ((err = pfs_json_get_hex64(layer, "from", &l.info.lsn_from)) ||
             (err = pfs_json_get_hex64(layer, "to", &l.info.lsn_to))))
            break;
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

/* A sample can be drawn again, so an invalid one is ignored. So is one from beyond the layers:
 * recovery has cut the history short, and those LSNs will be reused. */
static void sample_from_json(struct pfs_manifest *m, const json_t *doc)
{
    const json_t *probes = json_object_get(doc, "probes");
    struct pfs_garbage_sample sample = {0};

    if (!doc || pfs_json_get_hex64(doc, "checked", &sample.checked) || sample.checked > m->flushed)
        return;
    for (; sample.n < pfs_min64(json_array_size(probes), PFS_PROBES_MAX); sample.n++) {
        const json_t *probe = json_array_get(probes, sample.n);
        struct pfs_probe *p = &sample.probes[sample.n];

        if (key_from_json(probe, "key", &p->key) || pfs_json_get_uint(probe, "bytes", &p->bytes) ||
            pfs_json_get_hex64(probe, "from", &p->from) || pfs_json_get_hex64(probe, "to", &p->to))
            return;
    }
    m->sample = sample;
}

static int closed_from_json(struct pfs_closed_forks *closed, const json_t *all)
{
    if (all && (!json_is_array(all) || json_array_size(all) > PFS_CLOSED_FORKS_MAX))
        return pfs_fail(PFS_ECORRUPT, "'closed' isn't a list of at most %d forks",
                        PFS_CLOSED_FORKS_MAX);
    for (; closed->n < json_array_size(all); closed->n++) {
        const json_t *doc = json_array_get(all, closed->n);
        struct pfs_closed_fork *fork = &closed->at[closed->n];
        uint64_t child;
        int err;

        if ((err = pfs_json_get_uint(doc, "child", &child)) ||
            (err = pfs_json_get_hex64(doc, "lsn", &fork->lsn)) ||
            (err = pfs_json_get_uint(doc, "stamp", &fork->stamp)))
            return err;
        fork->child = (uint32_t)child;
    }
    return 0;
}

static int kept_from_json(struct pfs_retain *kept, const json_t *doc)
{
    const json_t *pins = json_object_get(doc, "pins");
    int err;

    if (!doc)
        return 0;
    if ((err = pfs_json_get_hex64(doc, "ceiling", &kept->ceiling)) ||
        (err = pfs_json_get_hex64(doc, "horizon", &kept->horizon)))
        return err;
    for (size_t i = 0; i < json_array_size(pins) && !err; i++) {
        const char *hex = json_string_value(json_array_get(pins, i));

        err = hex ? pfs_retain_pin(kept, strtoull(hex, NULL, 16))
                  : pfs_fail(PFS_ECORRUPT, "'pins' isn't a list of LSNs");
    }
    return err;
}

static int from_json(struct pfs_manifest *m, const json_t *doc)
{
    const json_t *runs = json_object_get(doc, "runs"), *merge = json_object_get(doc, "merge");
    int err = header_from_json(m, doc);

    if (err)
        return err;
    if ((err = pfs_json_get_hex64(doc, "start", &m->start)) ||
        (err = pfs_json_get_hex64(doc, "horizon", &m->horizon)))
        return err;
    if (!json_is_array(runs))
        return pfs_fail(PFS_ECORRUPT, "'runs' is missing");
    if ((json_object_get(doc, "stamp") && (err = pfs_json_get_uint(doc, "stamp", &m->stamp))) ||
        (err = closed_from_json(&m->closed, json_object_get(doc, "closed"))) ||
        (err = kept_from_json(&m->kept, json_object_get(doc, "kept"))))
        return err;
    given_up_from_json(m, json_object_get(doc, "given_up"));
    sample_from_json(m, json_object_get(doc, "sample"));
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
