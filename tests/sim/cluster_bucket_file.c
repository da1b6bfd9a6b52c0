/* The file of the scenario "bucket" consists of cells. A write puts the number of its state at the
 * start of each cell, and a truncation makes it the file's owner in the same call. So the highest
 * number in a file is its state, and the model knows what all other bytes must be. */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/epoch.h"
#include "fs/volume/branch/branches.h"
#include "tests/sim/cluster_bucket.h"

#define FILE_NAME  "f"
#define CELL_WORDS (CELL_BYTES / 8)

static uint64_t cells[FILE_CELLS][CELL_WORDS]; /* only one thread of a process uses files */

/* The bytes are random, so that compression doesn't shorten the uploads. */
static void fill_cell(uint64_t *words, uint32_t state, unsigned place)
{
    struct rng rng = rng_make((uint64_t)state * FILE_CELLS + place);

    words[0] = state;
    for (unsigned i = 1; i < CELL_WORDS; i++)
        words[i] = state ? rng_next(&rng) : 0;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* The state of a file whose bytes are in `cells`. */
static uint32_t identify(uint32_t id, uint32_t owner, size_t len)
{
    uint64_t newest = owner, expected[CELL_WORDS];
    const struct file_state *state;

    for (size_t i = 0; i < len / CELL_BYTES; i++)
        newest = pfs_max64(newest, cells[i][0]);
    if (newest > world->model.n_entries)
        os_fail("content: the file of %u has bytes that nobody wrote", id);
    state = &bucket->states[newest];
    if (len != (size_t)state->n_cells * CELL_BYTES)
        os_fail("content: the file of %u has %zu bytes, but state %u has %u", id, len,
                (unsigned)newest, state->n_cells * CELL_BYTES);
    for (unsigned i = 0; i < state->n_cells; i++) {
        fill_cell(expected, state->cells[i], i);
        if (memcmp(cells[i], expected, CELL_BYTES) != 0)
            os_fail("content: the file of %u is in state %u, but cell %u isn't what %u wrote", id,
                    (unsigned)newest, i, state->cells[i]);
    }
    return (uint32_t)newest;
}

static int open_handle(struct pfs_volume *vol, uint32_t id, bool writes, struct bucket_file *f)
{
    int err = (writes ? pfs_branches_tree_to_change : pfs_branches_tree)(vol, id, &f->tree);

    if (err)
        return err == PFS_ENOENT && !writes && strstr(pfs_err_message(), "still empty") ? 0 : err;
    if (writes)
        return pfs_tree_create(f->tree, PFS_ROOT_INO, FILE_NAME, S_IFREG | 0600, O_RDWR,
                               &(struct pfs_cred){0}, &f->attr, &f->handle);
    err = pfs_tree_lookup(f->tree, PFS_ROOT_INO, FILE_NAME, &f->attr);
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    return pfs_tree_open_file(f->tree, f->attr.ino, O_RDONLY, &f->handle);
}

int bucket_file_open(struct pfs_node *node, uint32_t id, bool writes, struct bucket_file *f)
{
    size_t len = 0;
    int err;

    *f = (struct bucket_file){0};
    pfs_epoch_begin();
    err = open_handle(node->volume, id, writes, f);
    if (!err && f->handle)
        err = pfs_file_read(f->tree, f->handle, cells, sizeof(cells), 0, &len);
    pfs_epoch_end();
    if (!err && f->handle)
        f->state = identify(id, f->attr.uid, len);
    world->counts[READS] += !err;
    return err;
}

void bucket_file_close(struct bucket_file *f)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    if (!f->handle)
        return;
    pfs_epoch_begin();
    pfs_tree_forget(f->tree, f->attr.ino, 1);
    pfs_tree_release(f->tree, f->handle);
    pfs_epoch_end();
    (void)pfs_fail(PFS_EIO, "%s", why.s);
}

int bucket_file_read(struct pfs_node *node, uint32_t id, uint32_t *state)
{
    struct bucket_file f;
    const int err = bucket_file_open(node, id, false, &f);

    *state = f.state;
    bucket_file_close(&f);
    return err;
}

/* --- changing --------------------------------------------------------------------------------- */

static int write_cells(struct bucket_file *f, unsigned n)
{
    struct file_state *state = &bucket->states[f->state];
    const unsigned first = (unsigned)os_below(FILE_CELLS - n + 1);

    for (unsigned i = first; i < first + n; i++) {
        state->cells[i] = (uint16_t)f->state;
        fill_cell(cells[i], f->state, i);
    }
    state->n_cells = (unsigned)pfs_max64(state->n_cells, first + n);
    return pfs_file_write(f->tree, f->handle, &cells[first], (size_t)n * CELL_BYTES,
                          (uint64_t)first * CELL_BYTES, 0);
}

static int truncate_to(struct bucket_file *f, unsigned n)
{
    struct file_state *state = &bucket->states[f->state];
    const struct pfs_attr attr = {.size = (uint64_t)n * CELL_BYTES, .uid = f->state};

    for (unsigned i = n; i < FILE_CELLS; i++)
        state->cells[i] = 0;
    state->n_cells = n;
    return pfs_tree_setattr(f->tree, f->attr.ino, PFS_SET_SIZE | PFS_SET_UID, &attr,
                            &(struct pfs_attr){0});
}

int bucket_file_change(struct bucket_file *f, unsigned branch, enum file_change change)
{
    const struct file_state *before = &bucket->states[f->state];
    struct file_state *state;
    int err;

    f->state = model_new_entry(f->state);
    if (f->state >= BUCKET_STATES)
        os_fail("limit: there are more than %d states", BUCKET_STATES);
    state = &bucket->states[f->state];
    state->n_cells = before->n_cells;
    memcpy(state->cells, before->cells, sizeof(state->cells));
    state->branch = branch;
    state->generation = bucket->hosts[os_self->machine].generation;

    pfs_epoch_begin();
    if (change == TRUNCATE)
        err = truncate_to(f, (unsigned)os_below(FILE_CELLS));
    else
        err = write_cells(f, change == WRITE_MUCH ? FILE_CELLS * 2 / 3 : 1 + (unsigned)os_below(4));
    pfs_epoch_end();
    if (!err)
        state->done_ns = OS_WALL_NS + os->now_ns;
    return err;
}

int bucket_file_sync(struct bucket_file *f)
{
    int err;

    pfs_epoch_begin();
    err = pfs_file_sync(f->tree, f->handle, false);
    pfs_epoch_end();
    if (err)
        return err;
    bucket->states[f->state].acked_by = os_self->machine;
    world->counts[ACKS]++;
    return 0;
}
