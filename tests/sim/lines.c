#include "tests/sim/lines.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/tree/tree_liveness.h"
#include "fs/volume/catalog/catalog_file.h"
#include "tests/sim/simclock.h"
#include "tests/sim/simdisk_impl.h"

#define MS UINT64_C(1000000)

void lines_fail(struct lines *l, const char *fmt, ...)
{
    char text[900];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    snprintf(l->result->failure, sizeof(l->result->failure),
             "seed %" PRIu64 ", life %d, operation %d: %s", l->options->seed, l->life, l->op, text);
    longjmp(l->failed, 1);
}

void lines_trace(const struct lines *l, const char *fmt, ...)
{
    va_list ap;

    if (!l->options->trace)
        return;
    fprintf(stderr, "%d.%d ", l->life, l->op);
    va_start(ap, fmt);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    fputc('\n', stderr);
}

/* --- branches --------------------------------------------------------------------------------- */

struct line *line_of(struct lines *l, uint32_t id)
{
    for (unsigned i = 0; i < l->n; i++)
        if (l->lines[i].id == id)
            return &l->lines[i];
    lines_fail(l, "branch %u is not known", id);
}

size_t line_state(const struct lines *l, const struct line *line, pfs_lsn lsn)
{
    size_t i = line->c.n_states;

    if (lsn == l->rounded && line->id == l->asked_of)
        lsn = l->asked;

    while (i > 1 && line->c.states[i - 1]->from > lsn)
        i--;
    return i - 1;
}

static struct line *new_line(struct lines *l, uint32_t id, const char *name)
{
    struct line *line = &l->lines[l->n++];

    memset(line, 0, sizeof(*line));
    line->id = id;
    snprintf(line->name, sizeof(line->name), "%s", name);
    line->c.options = l->options;
    line->c.result = l->result;
    line->c.rng = rng_make(rng_next(&l->rng));
    line->c.io = l->io;
    line->c.bytes = l->bytes;
    line->c.name_seed = 1;
    line->c.max_write = l->segment_bytes / 2;
    line->c.config.branch_id = id;
    line->c.failed = &l->failed;
    return line;
}

struct line *line_fork(struct lines *l, struct line *of, pfs_lsn lsn, uint32_t id, const char *name)
{
    struct line *line = new_line(l, id, name);
    size_t n = line_state(l, of, lsn) + 1;
    struct mstate *last;

    for (size_t i = 0; i + 1 < n; i++) {
        of->c.states[i]->refs++;
        crash_push(&line->c, of->c.states[i]);
    }
    line->parent = of->id;
    line->fork = lsn;
    line->c.retain.horizon = pfs_min64(of->c.retain.horizon, lsn);
    last = mtree_copy(of->c.states[n - 1]);
    last->number = of->c.states[n - 1]->number;
    last->from = pfs_min64(of->c.states[n - 1]->from, lsn);
    last->until = lsn;
    crash_push(&line->c, last);
    line->c.required = last->number;
    line->c.max_ino = UINT64_MAX; /* none is made before it is opened */
    if (of->c.required < last->number)
        of->c.required = last->number;
    return line;
}

/* The power goes some time, or not, in this life. */
static void plan_cut(struct lines *l)
{
    simdisk_cut_at(l->io, l->cut ? 1 + (unsigned)rng_below(&l->rng, 600) : 0);
}

bool line_open(struct lines *l, struct line *line, bool ended, bool all)
{
    uint64_t required = line->c.required;
    int err = pfs_volume_branch(l->volume, line->id, &line->c.store);

    if (err && simdisk_is_off(l->io))
        return false;
    if (err)
        lines_fail(l, "branch %s can't be opened: %s: %s", line->name, pfs_err_name(err),
                   pfs_err_message());
    line->open = true;
    simdisk_cut_at(l->io, 0); /* what is looked at now must be there */
    line->c.life = l->life;
    line->c.op = l->op;
    crash_adopt(&line->c, all);
    if (!ended)
        line->c.required = required;
    crash_open_tree(&line->c);
    crash_now(&line->c)->until = pfs_store_head(line->c.store);
    plan_cut(l);
    return true;
}

void line_close(struct lines *l, struct line *line)
{
    crash_now(&line->c)->until = pfs_store_head(line->c.store);
    crash_close_tree(&line->c);
    crash_now(&line->c)->until = pfs_store_head(line->c.store); /* times were written */
    pfs_volume_put(l->volume, line->c.store);
    line->c.store = NULL;
    line->open = false;
}

/* --- the volume ------------------------------------------------------------------------------- */

static void format(struct lines *l)
{
    static const uint8_t uuid[16] = {1, 2, 3};
    struct pfs_store_config small = {.io = l->io,
                                     .dir = "branches/1",
                                     .branch_id = 1,
                                     .page_size = 4096,
                                     .segment_bytes = l->segment_bytes};
    const struct pfs_io_ops *ops = l->io->ops;

    memcpy(small.uuid, uuid, sizeof(small.uuid));
    if (pfs_volume_dir_format(l->io, 4096, uuid, 1, 1) || pfs_io_remove_tree(l->io, "branches/1") ||
        ops->mkdir(l->io, "branches/1") || ops->sync_dir(l->io, "branches") ||
        pfs_store_create(&small))
        lines_fail(l, "can't be made: %s", pfs_err_message());
}

static void open_volume(struct lines *l)
{
    struct pfs_volume_config config = {.memtable_bytes = (size_t)1 << 20,
                                       .cache_bytes = (size_t)64 << 10,
                                       .flush_journal_bytes = l->flush_bytes,
                                       .liveness = l->options->seed % 4 ? &pfs_tree_liveness : NULL,
                                       .segment_bytes = l->segment_bytes};

    if (pfs_volume_dir_open_io(l->io, PFS_VOLUME_WRITE, &l->volume_dir))
        lines_fail(l, "the volume can't be opened: %s", pfs_err_message());
    config.volume_dir = l->volume_dir;
    if (pfs_volume_open(&config, &l->volume))
        lines_fail(l, "the history can't be opened: %s", pfs_err_message());
}

/* Everything is let go of; with the power off nothing of it reaches the disk. */
static int close_volume(struct lines *l)
{
    int err;

    for (unsigned i = 0; i < l->n; i++)
        if (l->lines[i].open)
            line_close(l, &l->lines[i]);
    err = pfs_volume_close(l->volume);
    l->volume = NULL;
    pfs_volume_dir_close(l->volume_dir);
    return err;
}

/* --- lives ------------------------------------------------------------------------------------ */

static struct line *some_line(struct lines *l)
{
    unsigned named = 0, pick;

    for (unsigned i = 0; i < l->n; i++)
        named += l->lines[i].name[0] != 0;
    pick = (unsigned)rng_below(&l->rng, named);
    for (unsigned i = 0;; i++)
        if (l->lines[i].name[0] && pick-- == 0)
            return &l->lines[i];
}

static bool tree_ops(struct lines *l)
{
    struct line *line = some_line(l);

    if (!line->open && !line_open(l, line, false, true))
        return false;
    for (unsigned i = 1 + (unsigned)rng_below(&l->rng, 12); i > 0; i--) {
        line->c.life = l->life;
        line->c.op = l->op++;
        simclock_advance(rng_below(&l->rng, 300) * MS);
        if (!crash_step(&line->c))
            return false;
    }
    crash_now(&line->c)->until = pfs_store_head(line->c.store);
    if (rng_one_in(&l->rng, 6))
        crash_check_tree(&line->c);
    if (rng_one_in(&l->rng, 4))
        crash_check_history(&line->c);
    if (rng_one_in(&l->rng, 8))
        line_close(l, line);
    return true;
}

static void live(struct lines *l)
{
    int steps = (int)rng_below(&l->rng, 40);

    l->cut = rng_one_in(&l->rng, 2);
    plan_cut(l);
    for (l->op = 0; steps-- > 0 && !simdisk_is_off(l->io); l->op++) {
        if (rng_one_in(&l->rng, 3)) {
            if (!lines_change(l))
                break;
        } else if (!tree_ops(l)) {
            break;
        }
        if (!simdisk_is_off(l->io) && rng_one_in(&l->rng, 4))
            lines_verify_past(l);
    }
}

static void end_life(struct lines *l)
{
    enum simdisk_cut cut = rng_one_in(&l->rng, 3) ? SIMDISK_KILL : SIMDISK_POWER;
    bool clean = !simdisk_is_off(l->io) && rng_one_in(&l->rng, 3), all = cut == SIMDISK_KILL;

    l->cut = false;
    simdisk_cut_at(l->io, 0);
    if (!clean)
        simdisk_power_off(l->io);
    lines_trace(l, "---- %s%s", cut == SIMDISK_KILL ? "kill" : "power cut",
                clean ? " after a clean end" : "");
    if (close_volume(l) && clean)
        lines_fail(l, "closing: %s", pfs_err_message());
    if (clean) {
        all = true;
        simdisk_power_off(l->io);
    }
    simdisk_power_on(l->io, cut);
    open_volume(l);
    lines_compare(l);
    for (unsigned i = 0; i < l->n; i++)
        if (l->lines[i].name[0])
            (void)line_open(l, &l->lines[i], true, all);
    lines_learn(l);
    for (unsigned i = 0; i < 3; i++)
        lines_verify_past(l);
}

static void clean_up(struct lines *l)
{
    for (unsigned i = 0; i < l->n; i++) {
        for (size_t k = 0; k < l->lines[i].c.n_states; k++)
            mtree_put(l->lines[i].c.states[k]);
        free(l->lines[i].c.states);
    }
    for (unsigned i = 0; i < SNAPSHOTS_MAX; i++)
        if (l->snapshots[i].name[0])
            mtree_put(l->snapshots[i].state);
    free(l->bytes);
    l->io->ops->destroy(l->io);
    free(l);
}

static void begin(struct lines *l)
{
    struct line *main;

    l->segment_bytes = UINT32_C(65536) << rng_below(&l->rng, 3);
    l->flush_bytes = UINT64_C(20000) << rng_below(&l->rng, 5);
    format(l);
    open_volume(l);
    main = new_line(l, 1, "main");
    if (pfs_volume_branch(l->volume, 1, &main->c.store))
        lines_fail(l, "main can't be opened: %s", pfs_err_message());
    main->open = true;
    crash_push(&main->c, mtree_create());
    crash_open_tree(&main->c);
    crash_now(&main->c)->from = crash_now(&main->c)->until = pfs_store_head(main->c.store);
    crash_now(&main->c)->nodes[0]->ino = PFS_ROOT_INO;
    main->c.max_ino = PFS_ROOT_INO;
}

void lines_run(const struct crash_options *options, struct crash_result *result)
{
    struct lines *l = sim_need(calloc(1, sizeof(*l)));
    int lives;

    pfs_log_set_level((enum pfs_log_level)(options->trace ? PFS_LOG_INFO : -1));
    simclock_set(UINT64_C(1700000000000000000) + options->seed % 1000 * UINT64_C(7000000));
    setenv(PFS_CATALOG_SMALL_VARIABLE, options->seed % 2 ? "2" : "", 1); /* changes, or whole */
    l->options = options;
    l->result = result;
    l->rng = rng_make(options->seed);
    l->io = simdisk_create(rng_next(&l->rng), options->plant);
    l->bytes = sim_need(malloc(OP_WRITE_MAX));
    simdisk_trace(l->io, options->trace > 1);
    result->failure[0] = '\0';
    if (setjmp(l->failed)) /* what was open stays: a failed seed ends the program */
        return;
    begin(l);
    lives = 1 + (int)rng_below(&l->rng, 6);
    for (l->life = 1; l->life <= lives; l->life++) {
        live(l);
        end_life(l);
        result->lives++;
    }
    result->calls += simdisk_calls(l->io);
    if (close_volume(l))
        lines_fail(l, "closing: %s", pfs_err_message());
    clean_up(l);
}
