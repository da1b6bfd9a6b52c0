/* Scrubbing of a volume in a directory: its volume file, catalog, manifests and layers, and the
 * journal that a manifest calls durable. It reads the files as another process would, so it opens
 * no branch and takes no lock. A fault counts only if the volume still needs the file after it was
 * read.
 *
 * A pass visits branches by descending id, and their layers by descending number. New branches and
 * layers have higher numbers, so the pass finishes however much is written. VOLUME/verified is
 * sealed JSON, all in hex:
 *
 *     verified_ns    when the last pass ended that found nothing; 0: none has
 *     failed_ns      when the current pass found a fault; 0: it hasn't
 *     branch, below  it goes on with this branch's layers below that number; branch 0: it is over
 *
 * The position stays at the first fault, so each later check reads that file again, and the pass
 * goes on once it is repaired. The file isn't synced: losing it only costs a pass. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/paced_io.h"
#include "base/path.h"
#include "fs/repair/scrub.h"
#include "fs/store/layer/layer_damage.h"
#include "fs/store/manifest.h"
#include "fs/store/sealed.h"
#include "fs/volume/volume_dir.h"
#include "wal/reader.h"

#define NAME           "verified"
#define MAGIC          "pagefs-verified"
#define CACHE_BYTES    ((size_t)1 << 20) /* verification bypasses it */
#define MANIFEST_BYTES 16384             /* what one counts as */
#define TOP            UINT64_MAX        /* as a position: before the first branch, or layer */

struct scrub_progress {
    uint64_t verified_ns, failed_ns, branch, below;
};

struct scrub_pass {
    struct pfs_scrub *scrub;
    struct pfs_volume_dir *dir;
    struct pfs_paced_io paced;
    struct pfs_block_cache *cache;
    struct scrub_progress at;
    bool ends_at_fault; /* the rest was read when that fault was first found */
    bool has_fault;
};

/* --- progress --------------------------------------------------------------------------------- */

/* A file that can't be read, or has a time in the future, doesn't count. */
static struct scrub_progress read_progress(struct pfs_io *io)
{
    struct scrub_progress at = {0};
    json_t *doc;
    bool counts;

    if (pfs_sealed_read(io, NAME, MAGIC, 1, &doc))
        return at;
    counts = !pfs_json_get_hex64(doc, "verified_ns", &at.verified_ns) &&
             !pfs_json_get_hex64(doc, "failed_ns", &at.failed_ns) &&
             !pfs_json_get_hex64(doc, "branch", &at.branch) &&
             !pfs_json_get_hex64(doc, "below", &at.below);
    json_decref(doc);
    counts = counts && pfs_max64(at.verified_ns, at.failed_ns) <= pfs_wall_ns();
    return counts ? at : (struct scrub_progress){0};
}

static int overwrite(struct pfs_io *io, int flags, void *text, size_t len)
{
    struct pfs_file *file;
    int err = io->ops->open(io, NAME, PFS_IO_RDWR | flags, &file);

    if (err == PFS_EEXIST)
        err = io->ops->open(io, NAME, PFS_IO_RDWR, &file);
    if (err)
        return err;
    err = file->ops->pwritev(file, &(struct iovec){text, len}, 1, 0);
    if (!err && file->ops->truncate)
        err = file->ops->truncate(file, len);
    file->ops->close(file);
    return err;
}

/* Only the start of a pass creates the file: later, a purge may be removing the directory. */
static void save_progress(const struct scrub_pass *p, int flags)
{
    json_t *doc =
        json_pack("{s:o, s:o, s:o, s:o}", "verified_ns", pfs_json_hex64(p->at.verified_ns),
                  "failed_ns", pfs_json_hex64(p->at.failed_ns), "branch",
                  pfs_json_hex64(p->at.branch), "below", pfs_json_hex64(p->at.below));
    char *text = NULL;
    size_t len;

    if (doc && (pfs_sealed_text(NAME, MAGIC, 1, doc, &text, &len) ||
                overwrite(p->paced.inner, flags, text, len)))
        pfs_log_debug("remote", "%s", pfs_err_message());
    free(text);
    json_decref(doc);
}

static void advance(struct scrub_pass *p, uint32_t branch, uint64_t below)
{
    if (p->has_fault)
        return;
    p->at.branch = branch;
    p->at.below = below;
    save_progress(p, 0);
}

/* --- faults ----------------------------------------------------------------------------------- */

static struct pfs_path branch_dir(uint32_t id)
{
    return pfs_path("branches/%" PRIu32, id);
}

/* What was being read; branch 0: the volume file or the catalog. */
struct scrub_part {
    uint32_t branch;
    uint64_t layer;  /* 0: the manifest, or the journal */
    pfs_lsn flushed; /* where that journal began; 0: it wasn't that */
};

/* Whether a deletion, a merge or a flush has taken it away. Each records that before it does. */
static bool is_gone(const struct scrub_pass *p, struct scrub_part part)
{
    struct pfs_catalog catalog;
    struct pfs_manifest m;
    bool gone = false;

    if (pfs_manifest_read(p->paced.inner, branch_dir(part.branch).s, &m) == 0) {
        gone = part.layer ? !pfs_manifest_names(&m, part.layer)
                          : part.flushed && part.flushed != m.flushed;
        pfs_manifest_release(&m);
    }
    if (!gone && pfs_volume_dir_catalog(p->dir, &catalog) == 0) {
        gone = !pfs_catalog_branch(&catalog, part.branch);
        pfs_catalog_release(&catalog);
    }
    return gone;
}

/* Take the result of reading a part. Returns 0 if the pass goes on, and 1 if it ends here. */
static int judge(struct scrub_pass *p, struct scrub_part part, int err)
{
    struct pfs_problems *problems = p->scrub->problems;
    struct pfs_path why;

    if (err != PFS_ECORRUPT && err != PFS_ENOENT && err != PFS_EIO)
        return err;
    why = pfs_path("%s: %s", pfs_volume_dir_path(p->dir), pfs_err_message());
    if (pfs_canceled())
        return PFS_ECANCELED;
    if (part.branch && is_gone(p, part))
        return 0;
    if (!p->ends_at_fault || !pfs_problem_exists(problems, PFS_PROBLEM_DAMAGE, problems))
        pfs_log_error("remote", "verifying %s", why.s);
    if (!p->has_fault) {
        pfs_problem_set(problems, PFS_PROBLEM_DAMAGE, problems, 0, "%s", why.s);
        if (!p->ends_at_fault)
            p->at.failed_ns = pfs_wall_ns();
        save_progress(p, 0);
    }
    p->has_fault = true;
    return p->ends_at_fault;
}

/* --- a pass ----------------------------------------------------------------------------------- */

/* A closed branch may have all its data here, for any length of time. */
static int verify_journal(struct scrub_pass *p, const struct pfs_manifest *m)
{
    const struct pfs_path dir = pfs_path("%s/journal", branch_dir(m->branch_id).s);
    struct pfs_segment_id id = {.branch = m->branch_id, .size = p->scrub->segment_bytes};
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    int err;

    memcpy(id.uuid, m->uuid, sizeof(id.uuid));
    err = pfs_reader_create(&p->paced.io, dir.s, &id, m->flushed, m->flushed_prev, &reader);
    if (err)
        return err;
    while (!err && pfs_reader_position(reader) < m->durable)
        err = pfs_reader_next(reader, &rec, &entries);
    if (err == PFS_ETORN) /* its message names the file */
        err = pfs_reader_position(reader) < m->durable ? PFS_ECORRUPT : 0;
    pfs_reader_destroy(reader);
    return err;
}

/* The layer with the highest number below this one; NULL: there is none. */
static const struct pfs_manifest_layer *next_layer(const struct pfs_manifest *m, uint64_t below)
{
    const struct pfs_manifest_layer *next = NULL;

    for (unsigned r = 0; r < m->n_runs; r++) {
        for (unsigned i = 0; i < m->runs[r].n_layers; i++) {
            const struct pfs_manifest_layer *l = &m->runs[r].layers[i];

            if (l->number < below && (!next || l->number > next->number))
                next = l;
        }
    }
    return next;
}

static int verify_layers(struct scrub_pass *p, const struct pfs_manifest *m, uint64_t below)
{
    const struct pfs_manifest_layer *l;
    char name[256];
    const struct pfs_layer_object file = {&p->paced.io, name};
    unsigned given_up;
    int result = 0;

    for (; !result && (l = next_layer(m, below)); below = l->number) {
        advance(p, m->branch_id, l->number + 1);
        pfs_manifest_layer_name(name, branch_dir(m->branch_id).s, l->number);
        result = judge(p, (struct scrub_part){m->branch_id, .layer = l->number},
                       pfs_layer_examine(&file, &l->info, p->cache, &given_up));
    }
    return result;
}

static int verify_branch(struct scrub_pass *p, const struct pfs_branch_ref *ref, uint64_t below)
{
    struct pfs_manifest m;
    int result;

    advance(p, ref->id, below);
    result = pfs_paced_io_pause(&p->paced, MANIFEST_BYTES);
    if (!result)
        result = pfs_manifest_read(p->paced.inner, branch_dir(ref->id).s, &m);
    /* Safekeepers have a replicated journal, and a branch is fetched from them on demand. */
    if (result == PFS_ENOENT && ref->replicated)
        return 0;
    if (result)
        return judge(p, (struct scrub_part){.branch = ref->id}, result);
    if (below == TOP && !ref->replicated && m.durable > m.flushed)
        result =
            judge(p, (struct scrub_part){ref->id, .flushed = m.flushed}, verify_journal(p, &m));
    if (!result)
        result = verify_layers(p, &m, below);
    pfs_manifest_release(&m);
    return result;
}

static int verify_volume_file(struct pfs_io *io)
{
    struct pfs_volume_info info;
    size_t len;
    void *text;
    int err = pfs_io_read_file(io, "volume", PFS_VOLUME_FILE_MAX, &text, &len);

    if (err)
        return err;
    err = pfs_volume_dir_parse("volume", text, len, &info);
    free(text);
    return err;
}

static int go_on(struct scrub_pass *p)
{
    const struct scrub_progress from = p->at;
    struct pfs_catalog c;
    int result = verify_volume_file(p->paced.inner);

    if (!result)
        result = pfs_volume_dir_catalog(p->dir, &c);
    if (result)
        return judge(p, (struct scrub_part){0}, result);
    for (unsigned i = c.n_branches; !result && i-- > 0;) {
        const struct pfs_branch_ref *ref = &c.branches[i];

        if (ref->made && ref->id <= from.branch)
            result = verify_branch(p, ref, ref->id == from.branch ? from.below : TOP);
    }
    pfs_catalog_release(&c);
    return result;
}

/* Decide where the pass goes on; false if none is due. */
static bool plan(struct scrub_pass *p)
{
    struct pfs_scrub *scrub = p->scrub;
    const uint64_t now_ns = pfs_wall_ns();
    const uint64_t created_ns = pfs_volume_dir_info(p->dir)->created_ns;

    p->at = read_progress(p->paced.inner);
    scrub->verified_ns = pfs_max64(scrub->verified_ns, p->at.verified_ns);
    if (!scrub->verified_ns && created_ns <= now_ns)
        scrub->verified_ns = created_ns;
    if (!p->at.branch && !pfs_scrub_is_due(scrub))
        return false;
    p->ends_at_fault = p->at.failed_ns && now_ns < p->at.failed_ns + scrub->every_ns;
    if (!p->at.branch || (p->at.failed_ns && !p->ends_at_fault))
        p->at = (struct scrub_progress){p->at.verified_ns, .branch = TOP, .below = TOP};
    return true;
}

int pfs_scrub_directory(struct pfs_scrub *scrub, struct pfs_volume_dir *dir)
{
    struct scrub_pass p = {.scrub = scrub, .dir = dir};
    int result;

    if (!pfs_scrub_is_due(scrub))
        return 0;
    pfs_paced_io_init(&p.paced, pfs_volume_dir_io(dir), scrub->bytes_per_s);
    if (!plan(&p))
        return 0;
    result = pfs_block_cache_create(CACHE_BYTES, &p.cache);
    if (result)
        return result;
    save_progress(&p, PFS_IO_CREATE);
    result = go_on(&p);
    pfs_block_cache_destroy(p.cache);
    if (result < 0 || p.has_fault)
        return result < 0 ? result : 0;
    scrub->verified_ns = pfs_wall_ns();
    p.at = (struct scrub_progress){.verified_ns = scrub->verified_ns};
    save_progress(&p, 0);
    pfs_problem_clear(scrub->problems, PFS_PROBLEM_DAMAGE, scrub->problems);
    pfs_log_info("remote", "%s: all its files are intact", pfs_volume_dir_path(dir));
    return 0;
}

int pfs_scrub_path(struct pfs_scrub *scrub, const char *path)
{
    struct pfs_volume_dir *dir;
    int err;

    if (!pfs_scrub_is_due(scrub))
        return 0;
    err = pfs_volume_dir_open(path, PFS_VOLUME_PEEK, 0, &dir);
    if (err == PFS_ECORRUPT || err == PFS_ENOENT)
        pfs_problem_set(scrub->problems, PFS_PROBLEM_DAMAGE, scrub->problems, 0, "%s",
                        pfs_err_message());
    if (err)
        return err;
    err = pfs_scrub_directory(scrub, dir);
    pfs_volume_dir_close(dir);
    return err;
}
