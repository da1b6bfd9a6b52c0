#include "fs/store/layer/block_packer.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <zstd_errors.h>

#define TRIAL_FROM      4  /* blocks of a file; fewer aren't worth a trial, and stay whole */
#define DICTIONARY_FROM 16 /* likewise, for trying dictionaries */
#define SAMPLE_EVERY    16 /* blocks */
#define CHOICE_LASTS    8  /* times as many blocks as it was made for */

/* Slices may be longer than the whole by this part: without looking further, and at most. */
#define GOOD_PART      16
#define TOLERATED_PART 6

#define DICTIONARY_BYTES_MAX (48 * 1024) /* of a layer; they are in memory with its index */
#define GIVER                1 /* the block with a new dictionary; a file's first is untypical */

/* Blocks of one file that can be sliced. */
struct stretch {
    struct pfs_block_packer *packer;
    ZSTD_CCtx *cctx;
    uint64_t ino;
    unsigned n;
    struct pfs_packing *blocks[PFS_PACKER_BLOCKS_MAX];
};

int pfs_block_packer_pack(const struct pfs_block_packer *packer, ZSTD_CCtx *cctx,
                          struct pfs_packing *b)
{
    /* The trial has shown that a block with a dictionary is shorter than raw. */
    const size_t cap = b->raw_len - (b->form.gives_dictionary ? 1 : b->raw_len / 16);
    struct pfs_slices slices;
    size_t len;

    if (b->form.sliced && pfs_slices_cut(b->raw, b->raw_len, &slices)) {
        slices.dictionary = b->form.dictionary;
        slices.gives_dictionary = b->form.gives_dictionary;
        len = pfs_slices_pack(&slices, cctx, packer->level, &packer->dictionaries, b->raw,
                              b->packed, cap);
    } else {
        len = ZSTD_compressCCtx(cctx, b->packed, cap, b->raw, b->raw_len, packer->level);
    }
    if (ZSTD_isError(len) && ZSTD_getErrorCode(len) != ZSTD_error_dstSize_tooSmall)
        return pfs_fail(PFS_ENOMEM, "cannot compress a block: %s", ZSTD_getErrorName(len));
    b->stored_len = ZSTD_isError(len) ? b->raw_len : (uint32_t)len;
    assert(!b->form.gives_dictionary || b->stored_len < b->raw_len);
    return 0;
}

static struct pfs_block_form sliced_with(unsigned dictionary)
{
    return (struct pfs_block_form){.sliced = true, .dictionary = dictionary};
}

/* The length of the stretch's samples in a form. */
static int measure(const struct stretch *s, struct pfs_block_form form, uint32_t *len_out)
{
    int err = 0;

    *len_out = 0;
    for (unsigned i = (unsigned)pfs_min64(s->n, SAMPLE_EVERY) / 2; i < s->n && !err;
         i += SAMPLE_EVERY) {
        struct pfs_packing sample = *s->blocks[i];

        sample.form = form;
        err = pfs_block_packer_pack(s->packer, s->cctx, &sample);
        *len_out += sample.stored_len;
    }
    return err;
}

/* Add a dictionary and choose it, if the layer's limits allow another one, and the samples then
 * compress to less than `limit`. */
static int try_new_dictionary(const struct stretch *s, uint32_t limit)
{
    struct pfs_block_packer *p = s->packer;
    struct pfs_dictionaries *all = &p->dictionaries;
    const unsigned number = all->n + 1;
    struct pfs_packing giver = *s->blocks[GIVER];
    struct pfs_slices slices;
    const struct pfs_slice *first = &slices.slice[0];
    uint32_t len;
    int err;

    if (number > PFS_LAYER_DICTIONARIES_MAX)
        return 0;
    giver.form = sliced_with(0);
    err = pfs_block_packer_pack(p, s->cctx, &giver);
    if (err || giver.stored_len == giver.raw_len)
        return err;
    if (!pfs_slices_decode(giver.packed, giver.stored_len, &slices) ||
        all->end[all->n] + first->raw_len > DICTIONARY_BYTES_MAX)
        return 0;
    err = pfs_dictionaries_add(all, giver.packed + first->stored_at, first->stored_len);
    if (err)
        return pfs_fail(err, "cannot make a dictionary for a layer");
    err = measure(s, sliced_with(number), &len);
    if (err || len >= limit) {
        all->n--;
        return err;
    }
    p->form = sliced_with(number);
    return 0;
}

/* Set the packer's form. */
static int choose_form(const struct stretch *s)
{
    struct pfs_block_packer *p = s->packer;
    const bool is_long = s->n >= DICTIONARY_FROM;
    uint32_t whole, best, len;
    int err;

    p->form = (struct pfs_block_form){0};
    if (s->n < TRIAL_FROM)
        return 0;
    err = measure(s, p->form, &whole);
    if (err)
        return err;
    best = whole + whole / TOLERATED_PART;
    for (unsigned number = 0; number <= (is_long ? p->dictionaries.n : 0); number++) {
        err = measure(s, sliced_with(number), &len);
        if (err)
            return err;
        if (len < best) {
            best = len;
            p->form = sliced_with(number);
        }
        if (best <= whole + whole / GOOD_PART)
            return 0;
    }
    return is_long ? try_new_dictionary(s, p->form.sliced ? best - best / GOOD_PART : best) : 0;
}

/* Set the forms of a stretch's blocks, and empty it. */
static int plan_stretch(struct stretch *s)
{
    struct pfs_block_packer *p = s->packer;
    const unsigned had = p->dictionaries.n;

    if (s->ino != p->ino || s->n > p->blocks_left) {
        const int err = choose_form(s);

        if (err)
            return err;
        p->ino = s->ino;
        p->blocks_left = s->n >= DICTIONARY_FROM ? CHOICE_LASTS * s->n : s->n;
    }
    p->blocks_left -= s->n;
    for (unsigned i = 0; i < s->n; i++) {
        const bool precedes_dictionary = p->dictionaries.n > had && i <= GIVER;

        s->blocks[i]->form = precedes_dictionary ? sliced_with(0) : p->form;
        s->blocks[i]->form.gives_dictionary = precedes_dictionary && i == GIVER;
    }
    s->n = 0;
    return 0;
}

int pfs_block_packer_plan(struct pfs_block_packer *packer, ZSTD_CCtx *cctx,
                          struct pfs_packing *blocks, unsigned n)
{
    struct stretch s = {.packer = packer, .cctx = cctx, .ino = packer->ino};
    int err = 0;

    assert(n <= PFS_PACKER_BLOCKS_MAX);
    for (struct pfs_packing *b = blocks; b < blocks + n && !err; b++) {
        struct pfs_slices slices;
        struct pfs_version first;

        if (!pfs_slices_cut(b->raw, b->raw_len, &slices))
            continue;
        pfs_layer_entry_decode(b->raw, &first);
        if (first.key.a != s.ino)
            err = plan_stretch(&s);
        s.ino = first.key.a;
        s.blocks[s.n++] = b;
    }
    return err ? err : plan_stretch(&s);
}

int pfs_block_packer_copy(const struct pfs_block_packer *from, struct pfs_block_packer *to)
{
    const uint32_t len = from->dictionaries.end[from->dictionaries.n];
    unsigned char *bytes = realloc(to->dictionaries.bytes, len + 1);

    if (!bytes)
        return pfs_fail(PFS_ENOMEM, "out of memory for a layer's dictionaries");
    if (len > 0)
        memcpy(bytes, from->dictionaries.bytes, len);
    *to = *from;
    to->dictionaries.bytes = bytes;
    return 0;
}

void pfs_block_packer_release(struct pfs_block_packer *packer)
{
    pfs_dictionaries_release(&packer->dictionaries);
}
