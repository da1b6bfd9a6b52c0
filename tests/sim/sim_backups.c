/* A volume is written, merged, damaged, repaired and rolled back, and backed up to a store that
 * fails now and then, and is copied, locked against deleting, filled and moved to cold storage.
 * Expiry also runs alone; it stalls while a clone runs, and the other way round. The rules:
 *
 * 1. Each write that a backup has had stays in the line of history of some generation.
 * 2. A generation is held, or a clone refused, only after a rollback.
 * 3. Each generation shows its state, except for pages that the source couldn't read.
 * 4. The last generation without incomplete layers stays.
 * 5. Only a collection with consent makes damage permanent; a closed volume's upkeep doesn't.
 * 6. The state of a clone that has succeeded can be read, without restoring anything.
 * 7. No generation goes before its time, or while it is being read.
 * 8. An expiry does what its dry run has said, also in a full store, and in a copy of the store.
 *
 * seeds.h says which seeds are run. */
#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/backup/clone.h"
#include "fs/node/due_work.h"
#include "fs/store/layer/layer_impl.h"
#include "fs/store/store_impl.h"
#include "fs/tree/tree_liveness.h"
#include "tests/lib/copies.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/remote_machine.h"
#include "tests/lib/tree_calls.h"
#include "tests/sim/memstore.h"
#include "tests/sim/rng.h"
#include "tests/sim/seeds.h"
#include "tests/sim/simclock.h"

#define PAGE    8192
#define PAGES   24
#define STEPS   60 /* each has a bit in backed_state.writes */
#define HOUR_NS (3600 * PFS_NS_PER_S)

struct backed_state {
    uint64_t writes;        /* the steps that have led to it */
    uint64_t stamps[PAGES]; /* the seed of each page's bytes */
    uint64_t lost;          /* a bit for each page that may be unreadable */
    uint64_t number;        /* as a generation */
    uint64_t replaced_ns;   /* not earlier than this; 0: it is the last */
    bool has_failed;        /* its clone has stored it, but has said that it can't be relied on */
};

struct backup_world {
    struct rng rng;
    unsigned step, n_sent;
    struct hist source;
    uint64_t ino;
    struct backed_state now, saved, sent[4 * STEPS];
    struct pfs_io *saved_disk;
    bool rolled_back;     /* since the last clone */
    struct pfs_path hurt; /* the layer with a flipped bit, or "" */
    uint64_t hurt_at, last_whole;
    uint64_t retention_ns;
    uint64_t being_read; /* the number of a generation; or 0 */
    /* Requests go through `faulty`, if they may fail or stall, then `policed`, to `store`. */
    struct pfs_objstore *store, *policed, *faulty;
    struct faultstore_policy policy;
    /* The work that is done while a request to `faulty` stalls; NULL: none, or it was done. */
    void (*meanwhile)(struct backup_world *w);
    unsigned stall_in; /* requests; 0: at the removal of a layer */
    bool has_expiry;   /* one is stalled, or was interrupted */
};

static struct seeds seeds;
static uint64_t held, incomplete, n_read, n_expired, n_resent, n_refused;

static void require(bool holds, const char *otherwise)
{
    if (holds)
        return;
    seeds_tell_failure(&seeds, otherwise);
    exit(EXIT_FAILURE);
}

static void must(int err)
{
    require(!err, pfs_err_message());
}

/* --- the file --------------------------------------------------------------------------------- */

static struct pfs_tree *open_tree(struct hist *x, struct pfs_store **store)
{
    struct pfs_tree *tree;

    must(pfs_volume_branch(x->volume, 1, store));
    must(pfs_tree_open(&(struct pfs_tree_config){.store = *store, .branch_id = 1}, &tree));
    return tree;
}

static void make_page(uint64_t stamp, uint64_t page[PAGE / 8])
{
    struct rng rng = rng_make(stamp);

    for (unsigned i = 0; i < PAGE / 8; i++)
        page[i] = rng_next(&rng);
}

static void write_pages(struct backup_world *w)
{
    struct pfs_store *store;
    struct calls c = {.tree = open_tree(&w->source, &store)};
    uint64_t page[PAGE / 8];
    struct pfs_handle *h;

    if (!w->ino)
        w->ino = calls_file(&c, PFS_ROOT_INO, "file");
    h = calls_open(&c, w->ino);
    for (uint64_t i = 0; i < PAGES; i++) {
        if (i > 0 && w->now.stamps[i] && rng_one_in(&w->rng, 2))
            continue;
        w->now.stamps[i] = rng_next(&w->rng);
        w->now.lost &= ~(UINT64_C(1) << i);
        make_page(w->now.stamps[i], page);
        calls_write(&c, h, page, PAGE, i * PAGE);
    }
    w->now.writes |= UINT64_C(1) << w->step;
    pfs_tree_release(c.tree, h);
    pfs_tree_close(c.tree);
    if (rng_one_in(&w->rng, 2))
        must(pfs_store_flush(store));
    pfs_volume_put(w->source.volume, store);
}

/* Each page is right, or can't be read. Returns a bit for each of the latter. */
static uint64_t unreadable(struct pfs_volume *vol, uint64_t ino, const struct backed_state *state)
{
    uint64_t page[PAGE / 8], want[PAGE / 8], lost = 0;
    struct pfs_page_version version;
    struct pfs_store *store;

    must(pfs_volume_branch(vol, 1, &store));
    for (unsigned i = 0; i < PAGES; i++) {
        const int err = pfs_store_read_page(store, ino, i, PFS_LSN_MAX, page, &version);

        make_page(state->stamps[i], want);
        require(err ? err == PFS_ECORRUPT : memcmp(page, want, PAGE) == 0, "a page is wrong");
        lost |= (uint64_t)(err != 0) << i;
    }
    pfs_volume_put(vol, store);
    return lost;
}

/* --- damage ----------------------------------------------------------------------------------- */

static void flip(struct backup_world *w)
{
    size_t len;
    unsigned char *bytes = memio_bytes(w->source.io, w->hurt.s, &len);

    if (bytes) /* unless the layer was merged */
        bytes[w->hurt_at] ^= 1;
    hist_reopen(&w->source);
}

static void repair(struct backup_world *w)
{
    if (*w->hurt.s)
        flip(w);
    w->hurt.s[0] = '\0';
    require(!(unreadable(w->source.volume, w->ino, &w->now) & ~w->now.lost),
            "a repair came too late");
}

static void damage(struct backup_world *w)
{
    const struct pfs_layer_index *block;
    struct pfs_store *store;
    struct pfs_layer *layer;

    repair(w);
    must(pfs_volume_branch(w->source.volume, 1, &store));
    must(pfs_store_flush(store));
    layer = store->runs[0]->layers[0].layer;
    must(pfs_layer_load(layer));
    block = &layer->index[rng_below(&w->rng, layer->footer.blocks)];
    w->hurt = pfs_path("%s", block->type == PFS_KEY_PAGE ? layer->name : "");
    w->hurt_at = block->offset + rng_below(&w->rng, pfs_layer_stored_len(block));
    pfs_volume_put(w->source.volume, store);
    if (*w->hurt.s)
        flip(w);
}

static void collect(struct backup_world *w)
{
    w->now.lost = unreadable(w->source.volume, w->ino, &w->now);
    must(pfs_volume_gc_with_loss(w->source.volume, NULL, NULL));
}

static void upkeep(struct backup_world *w)
{
    struct pfs_node node = {.volume = w->source.volume};

    must(pfs_due_work_do(&node, 0, &(struct pfs_reminder){.changed_ns = 1}));
}

/* --- rollbacks -------------------------------------------------------------------------------- */

static void copy_disk(struct backup_world *w, struct pfs_io *from, struct pfs_io **to)
{
    repair(w);
    hist_close(&w->source);
    (*to)->ops->destroy(*to);
    *to = memio_create();
    must(copy_disk_files(from, *to));
    hist_open(&w->source);
}

static void save(struct backup_world *w)
{
    copy_disk(w, w->source.io, &w->saved_disk);
    w->saved = w->now;
}

static void roll_back(struct backup_world *w)
{
    copy_disk(w, w->saved_disk, &w->source.io);
    w->now = w->saved;
    w->rolled_back = true;
}

/* --- backups ---------------------------------------------------------------------------------- */

static bool is_kept(const struct backup_world *w, uint64_t number)
{
    struct pfs_obj_info info;

    return number == w->sent[w->n_sent - 1].number ||
           pfs_obj_head(w->store, NULL, pfs_bundle_name(number).s, &info) == 0;
}

static void check_kept(const struct backup_world *w)
{
    uint64_t sent = 0, kept = 0;

    for (const struct backed_state *s = w->sent; s < w->sent + w->n_sent; s++) {
        sent |= s->writes;
        kept |= is_kept(w, s->number) ? s->writes : 0;
        require(is_kept(w, s->number) || simclock_now() >= s->replaced_ns + w->retention_ns,
                "a generation has expired early");
    }
    require(kept == sent, "the backup has lost a write");
    require(!w->last_whole || is_kept(w, w->last_whole), "the last whole generation is gone");
    require(!w->being_read || is_kept(w, w->being_read), "a generation is gone under its reader");
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st, (void)type, (void)at;
    return remove(path);
}

static void read_back(struct backup_world *w, struct pfs_objstore *from,
                      const struct backed_state *state)
{
    char dir[] = "/dev/shm/pagefs-backups.XXXXXX";
    struct pfs_remote_config how = {
        .url = "memory", .cache_dir = dir, .readonly = true, .cold = true};
    struct machine reader = {0};
    struct pfs_obj_info info;

    if (state->has_failed)
        return;
    how.store = faultstore_create(from, 0); /* a view closes it */
    require(mkdtemp(dir), "no directory");
    snprintf(reader.dir, sizeof(reader.dir), "%s/local", dir);
    if (pfs_obj_head(from, NULL, pfs_bundle_name(state->number).s, &info) == 0)
        must(pfs_bundle_view_open(how.store, state->number, &how.store));
    must(machine_start(&reader, &how));
    require(!(unreadable(reader.volume, w->ino, state) & ~state->lost), "a backup lacks a page");
    machine_leave(&reader);
    pfs_objstore_close(how.store);
    require(nftw(dir, remove_entry, 8, FTW_DEPTH | FTW_PHYS) == 0, "the directory stays");
    n_read++;
}

/* A clone may give up, as long as it says so. */
static bool is_excused(const struct backup_world *w, int err)
{
    const bool is_damaged = *w->hurt.s || w->now.lost;

    return (err == PFS_ESTALE && w->rolled_back) || (err == PFS_EAGAIN && w->has_expiry) ||
           (err == PFS_ECORRUPT && w->policy.cold_before_ns && is_damaged);
}

static void note_clone(struct backup_world *w, int err, const struct pfs_clone_stats *stats)
{
    if (seeds.trace)
        printf("# clone %" PRIu64 " holds %" PRIu64 ": %s\n", stats->sequence, stats->held,
               err ? pfs_err_message() : "done");
    n_refused += err == PFS_EAGAIN;
    require(!err || is_excused(w, err), pfs_err_message());
    if (err == PFS_ESTALE)
        return;
    require(!stats->held || w->rolled_back, "a generation is held for no reason");
    w->rolled_back = false;
    w->sent[w->n_sent] = w->now;
    w->sent[w->n_sent].lost = unreadable(w->source.volume, w->ino, &w->now);
    w->sent[w->n_sent].has_failed = err != 0;
    w->sent[w->n_sent++].number = stats->sequence;
    if (!err && !stats->lost_blocks)
        w->last_whole = stats->sequence;
    held += stats->held > 0;
    incomplete += stats->lost_blocks > 0;
    n_resent += stats->resent;
    check_kept(w);
    if (w->policy.cold_before_ns)
        read_back(w, w->policed, &w->sent[w->n_sent - 1]);
}

static int clone_to(struct backup_world *w, struct pfs_objstore *to, struct pfs_clone_stats *stats)
{
    /* Without a rule, generations would outlast the simulation. */
    const struct pfs_clone_how how = {.keep = {.is_given = true, .keep_ns = w->retention_ns}};
    struct backed_state *last = w->n_sent ? &w->sent[w->n_sent - 1] : NULL;

    if (last && !last->replaced_ns)
        last->replaced_ns = simclock_now();
    return pfs_clone_out(w->source.volume, to, &how, stats);
}

static void back_up_surely(struct backup_world *w)
{
    struct pfs_clone_stats stats;

    note_clone(w, clone_to(w, w->policed, &stats), &stats);
}

static void back_up(struct backup_world *w)
{
    struct pfs_clone_stats stats;
    int err;

    faultstore_at(w->faulty, 1 + (unsigned)rng_below(&w->rng, 40), NULL,
                  (enum faultstore_fault)rng_below(&w->rng, FAULTSTORE_FAULTS));
    err = clone_to(w, w->faulty, &stats);
    faultstore_settle(w->faulty);
    faultstore_at(w->faulty, 0, NULL, FAULTSTORE_REFUSED);
    w->has_expiry |= err != 0;
    if (err)
        back_up_surely(w);
    else
        note_clone(w, 0, &stats);
}

/* --- the bucket's owner ----------------------------------------------------------------------- */

static void use_store(struct backup_world *w, struct pfs_objstore *store)
{
    pfs_objstore_close(w->faulty);
    pfs_objstore_close(w->policed);
    pfs_objstore_close(w->store);
    w->store = store;
    w->policed = store ? faultstore_create(store, 0) : NULL;
    w->faulty = store ? faultstore_create(w->policed, seeds.seed) : NULL;
    if (store)
        faultstore_set_policy(w->policed, w->policy);
}

/* Returns the generations that it has removed. */
static json_t *expire_in(struct pfs_objstore *store, bool dry_run)
{
    const struct pfs_expiry how = {.keep.report = json_object(), .dry_run = dry_run};
    json_t *expired;

    must(pfs_expire(store, &how));
    expired = json_incref(json_object_get(how.keep.report, "expired"));
    json_decref(how.keep.report);
    return expired;
}

/* Takes over what the dry run has said. */
static void expire_as_planned(struct backup_world *w, struct pfs_objstore *store, json_t *planned)
{
    json_t *done = expire_in(store, false);

    require(json_equal(planned, done), "an expiry differs from its dry run");
    n_expired += json_array_size(done);
    json_decref(planned);
    json_decref(done);
    check_kept(w);
}

/* It has other keys, and may find the store full. */
static void expire_alone(struct backup_world *w)
{
    struct pfs_objstore *own = faultstore_create(w->store, 0);

    faultstore_set_policy(own, (struct faultstore_policy){.is_full = rng_one_in(&w->rng, 2)});
    expire_as_planned(w, own, expire_in(own, true));
    pfs_objstore_close(own);
}

static void move_bucket(struct backup_world *w)
{
    struct pfs_objstore *copy = memstore_create();
    json_t *planned = expire_in(w->store, true);

    must(copy_store_objects(w->store, copy));
    w->policy.cold_before_ns = 0;
    use_store(w, copy);
    expire_as_planned(w, copy, planned);
}

static void change_policy(struct backup_world *w)
{
    w->policy.denies_removal = rng_one_in(&w->rng, 2);
    if (rng_one_in(&w->rng, 3))
        w->policy.cold_before_ns = simclock_now();
    faultstore_set_policy(w->policed, w->policy);
}

/* A reader of a generation begins or ends. */
static void change_reader(struct backup_world *w)
{
    const uint64_t number =
        w->being_read ? w->being_read : w->sent[rng_below(&w->rng, w->n_sent)].number;
    const struct pfs_path lease = pfs_path("readers/1-1-g%" PRIu64, number);
    struct pfs_obj_info info;

    if (w->being_read) {
        must(pfs_obj_remove(w->store, NULL, &(const char *){lease.s}, 1));
        w->being_read = 0;
    } else if (pfs_obj_head(w->store, NULL, pfs_bundle_name(number).s, &info) == 0) {
        must(pfs_obj_put(w->store, NULL, lease.s, "", 0, PFS_OBJ_ALWAYS, NULL, NULL));
        w->being_read = number;
    }
}

/* --- stalls ----------------------------------------------------------------------------------- */

/* Layers and journal are sent and read by other threads, which don't count. */
static void stall(void *ctx, const char *what, const char *name)
{
    const bool is_removal = strcmp(what, "remove") == 0, is_layer = strstr(name, "/layers/");
    struct backup_world *w = ctx;
    void (*work)(struct backup_world *);

    if (!is_removal && (is_layer || strstr(name, "/journal/")))
        return;
    work = w->meanwhile;
    if (!work || (w->stall_in ? --w->stall_in > 0 : !is_layer))
        return;
    w->meanwhile = NULL;
    work(w);
}

static void plan_stall(struct backup_world *w, void (*work)(struct backup_world *), unsigned in)
{
    w->meanwhile = work;
    w->stall_in = in;
    faultstore_on_request(w->faulty, stall, w);
}

static void end_stall(struct backup_world *w)
{
    w->meanwhile = NULL;
    check_kept(w);
    read_back(w, w->store, &w->sent[w->n_sent - 1]);
}

static void stalled_clone(struct backup_world *w)
{
    struct pfs_clone_stats stats;

    plan_stall(w, expire_alone, 1 + (unsigned)rng_below(&w->rng, 45));
    note_clone(w, clone_to(w, w->faulty, &stats), &stats);
    end_stall(w);
}

static void go_back_and_clone(struct backup_world *w)
{
    roll_back(w);
    for (unsigned i = 0; i < 3; i++)
        write_pages(w);
    back_up_surely(w);
}

/* The source goes back to the layers of a generation while that is being removed. */
static void stalled_expiry(struct backup_world *w)
{
    int err;

    save(w);
    back_up(w);
    write_pages(w);
    collect(w);
    back_up(w);
    simclock_advance(w->retention_ns / 2);
    faultstore_set_policy(w->policed, (struct faultstore_policy){.denies_removal = true});
    back_up_surely(w);
    simclock_advance(w->retention_ns / 2);
    faultstore_set_policy(w->policed, (struct faultstore_policy){0});
    w->has_expiry = true;
    plan_stall(w, go_back_and_clone,
               rng_one_in(&w->rng, 2) ? 0 : 1 + (unsigned)rng_below(&w->rng, 25));
    err = pfs_expire(w->faulty, &(struct pfs_expiry){0});
    /* A clone that has noticed the expiry has failed, and its state may lack objects. */
    if (err != PFS_ECORRUPT || !w->sent[w->n_sent - 1].has_failed)
        must(err);
    end_stall(w);
    faultstore_set_policy(w->policed, w->policy);
    expire_alone(w);
    w->has_expiry = false;
}

/* --- a seed ----------------------------------------------------------------------------------- */

static void run_seed(struct backup_world *w)
{
    static void (*const steps[])(struct backup_world *) = {
        write_pages, write_pages,   write_pages,   write_pages,   back_up,
        back_up,     back_up,       damage,        damage,        repair,
        collect,     upkeep,        save,          roll_back,     expire_alone,
        move_bucket, change_policy, change_reader, stalled_clone, stalled_expiry};

    w->retention_ns = rng_one_in(&w->rng, 2) ? HOUR_NS / 2 : 8 * HOUR_NS;
    must(hist_format(w->source.io));
    hist_open(&w->source);
    must(pfs_volume_set_retention(w->source.volume, w->retention_ns, 0));
    write_pages(w);
    save(w);
    back_up(w);
    for (w->step = 1; w->step < STEPS; w->step++) {
        const uint64_t kind = rng_below(&w->rng, sizeof(steps) / sizeof(*steps));

        if (seeds.trace)
            printf("# step %u is of kind %" PRIu64 "\n", w->step, kind);
        simclock_advance(HOUR_NS);
        steps[kind](w);
    }
    for (unsigned i = 0; i < w->n_sent; i++)
        if (is_kept(w, w->sent[i].number))
            read_back(w, w->store, &w->sent[i]);
    hist_close(&w->source);
}

int main(void)
{
    seeds = seeds_begin(4);
    pfs_log_set_level((enum pfs_log_level)(seeds.trace ? PFS_LOG_INFO : -1));
    while (seeds_next(&seeds)) {
        struct backup_world w = {.rng = rng_make(seeds.seed),
                                 .source = {.io = memio_create(), .liveness = &pfs_tree_liveness},
                                 .saved_disk = memio_create()};

        use_store(&w, memstore_create());
        simclock_set(500000 * HOUR_NS);
        run_seed(&w);
        use_store(&w, NULL);
        w.saved_disk->ops->destroy(w.saved_disk);
        w.source.io->ops->destroy(w.source.io);
    }
    printf("# %" PRIu64 " seeds: %" PRIu64 " generations held, %" PRIu64 " incomplete, %" PRIu64
           " read back, %" PRIu64 " expired alone; %" PRIu64 " objects sent again; %" PRIu64
           " clones met an expiry\n",
           seeds.done, held, incomplete, n_read, n_expired, n_resent, n_refused);
    require(seeds.done < 12 || (held && incomplete && n_read && n_expired && n_resent && n_refused),
            "the simulation is blind");
    printf("ok 1 - backups outlast damage, rollbacks and their buckets\n1..1\n");
    return EXIT_SUCCESS;
}
