#include "fs/repair/repair_journal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/path.h"
#include "base/uuid.h"
#include "consensus/client/salvage.h"
#include "fs/layout/journal_piece.h"
#include "fs/layout/journal_tail.h"

struct piece_list {
    struct pfs_objstore *store;
    struct pfs_piece_ref *at;
    size_t n;
};

struct pfs_repair_journal {
    const struct pfs_repair *how;
    struct pfs_segment_id id;
    struct piece_list at_home, in_backup;
    bool has_asked;
    struct pfs_salvage *salvage;
    struct pfs_salvage_range range; /* that the safekeepers have */
    struct pfs_buf bytes;
};

/* One step of a copy. */
struct extension {
    struct pfs_repair_journal *j;
    struct pfs_branch_copy *copy;
    pfs_lsn from, limit;
};

static int note_piece(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct piece_list *list = ctx;
    struct pfs_object_id id;

    (void)info;
    pfs_object_parse(name, &id);
    if (id.kind != PFS_OBJECT_PIECE)
        return 0;
    if (pfs_array_grow(&list->at, list->n, 1, sizeof(*list->at)))
        return PFS_ENOMEM;
    list->at[list->n++] = id.piece;
    return 0;
}

static int list_pieces(struct pfs_objstore *store, uint32_t branch, struct piece_list *out)
{
    const struct pfs_path prefix = pfs_path("branches/%" PRIu32 "/journal/", branch);

    out->store = store;
    return store ? pfs_obj_list(store, NULL, prefix.s, "", note_piece, out) : 0;
}

int pfs_repair_journal_open(const struct pfs_repair *how, uint32_t branch,
                            struct pfs_repair_journal **out)
{
    struct pfs_repair_journal *j = calloc(1, sizeof(*j));
    int err;

    if (!j)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    j->how = how;
    j->id = (struct pfs_segment_id){.branch = branch, .size = how->segment_bytes};
    memcpy(j->id.uuid, how->volume->uuid, sizeof(j->id.uuid));
    pfs_buf_init(&j->bytes, PFS_SEGMENT_SIZE);
    err = list_pieces(how->home, branch, &j->at_home);
    if (!err)
        err = list_pieces(how->sources.backup, branch, &j->in_backup);
    if (err)
        pfs_repair_journal_close(j);
    else
        *out = j;
    return err;
}

void pfs_repair_journal_close(struct pfs_repair_journal *j)
{
    if (!j)
        return;
    pfs_salvage_close(j->salvage);
    pfs_buf_release(&j->bytes);
    free(j->at_home.at);
    free(j->in_backup.at);
    free(j);
}

/* --- the places; each does nothing once the copy has grown ------------------------------------ */

static bool has_grown(const struct extension *x)
{
    return x->copy->end > x->from;
}

/* j->bytes were read from `begin` on, with this result. Another place may have what is lost. */
static int append(const struct extension *x, pfs_lsn begin, int err)
{
    struct pfs_buf *bytes = &x->j->bytes;
    const size_t skipped = (size_t)(x->from - begin);

    if (!err && bytes->len > skipped)
        err = pfs_branch_copy_append(x->copy, &x->j->id, bytes->data + skipped,
                                     bytes->len - skipped, x->limit);
    bytes->len = 0;
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

/* The name of a piece in a tail doesn't say where it ends. So read the last one of each tail that
 * begins at or before x->from. */
static int find_end_in_tail(const struct extension *x, const struct piece_list *list, size_t i)
{
    struct pfs_piece_ref *p = &list->at[i];
    const bool is_last = i + 1 == list->n || p[1].tail != p->tail || p[1].from > x->from;
    int err = 0;

    if (p->tail && !p->to && p->from <= x->from && is_last)
        err = pfs_tail_read_piece(list->store, NULL, &x->j->id, p, &(uint64_t){0});
    return err == PFS_ENOENT || err == PFS_ECORRUPT || err == PFS_EFENCED ? 0 : err;
}

static int from_pieces(const struct extension *x, const struct piece_list *list)
{
    struct pfs_repair_journal *j = x->j;
    int err = 0;

    for (size_t i = 0; i < list->n && !err && !has_grown(x); i++) {
        const struct pfs_piece_ref *p = &list->at[i];

        err = find_end_in_tail(x, list, i);
        if (!err && p->from <= x->from && x->from < p->to)
            err = append(x, p->from, pfs_piece_fetch(list->store, NULL, &j->id, p, &j->bytes));
    }
    return err;
}

static pfs_lsn segment_end(const struct extension *x)
{
    return pfs_segment_start(&x->j->id, x->from) + pfs_segment_size(&x->j->id);
}

static int from_disk(const struct extension *x, struct pfs_io *disk)
{
    const struct pfs_piece_ref rest = {.from = x->from, .to = segment_end(x)};

    if (!disk || has_grown(x))
        return 0;
    return append(x, x->from, pfs_piece_read(disk, &x->j->id, &rest, &x->j->bytes));
}

static int ask_safekeepers(struct pfs_repair_journal *j)
{
    const struct pfs_repair_sources *sources = &j->how->sources;
    const struct pfs_catalog *c = j->how->catalog;
    const struct pfs_config members = {.now = c->safekeepers, .next = c->next_safekeepers};
    const struct pfs_members none = {0};
    uint8_t uuid[16];
    int err;

    j->has_asked = true;
    if (!sources->asks_safekeepers || c->safekeepers.n == 0)
        return 0;
    pfs_uuid_of_journals(j->id.uuid, c->incarnation, uuid);
    err = pfs_salvage_open(uuid, &members,
                           sources->more_safekeepers ? sources->more_safekeepers : &none,
                           sources->tls, &j->salvage);
    return err ? err : pfs_salvage_choose(j->salvage, j->id.branch, false, &j->range);
}

/* Other places may be enough, so safekeepers that fail are left out. */
static int from_safekeepers(const struct extension *x)
{
    struct pfs_repair_journal *j = x->j;
    pfs_lsn end;
    int err;

    if (has_grown(x))
        return 0;
    err = j->has_asked ? 0 : ask_safekeepers(j);
    if (!err && j->range.first <= x->from && x->from < j->range.end)
        err = pfs_salvage_read(j->salvage, x->from, pfs_min64(j->range.end, segment_end(x)),
                               &j->bytes, &end);
    if (!err || err == PFS_ENOMEM || err == PFS_ECANCELED)
        return append(x, x->from, err);
    pfs_log_warn("remote", "the repair goes on without the safekeepers: %s", pfs_err_message());
    j->range = (struct pfs_salvage_range){0};
    j->bytes.len = 0;
    return 0;
}

/* Generations that have diverged continue the same record, so their pieces come last. */
int pfs_repair_journal_extend(struct pfs_repair_journal *j, const struct pfs_root_branch *own,
                              struct pfs_branch_copy *copy, pfs_lsn limit)
{
    const struct extension x = {.j = j, .copy = copy, .from = copy->end, .limit = limit};
    int err = 0;

    if (own)
        err = from_pieces(&x, &(struct piece_list){j->in_backup.store, own->pieces, own->n_pieces});
    if (!err)
        err = from_pieces(&x, &j->at_home);
    if (!err)
        err = from_safekeepers(&x);
    if (!err)
        err = from_disk(&x, j->how->files);
    for (struct pfs_io *const *disk = j->how->sources.disks; disk && *disk && !err; disk++)
        err = from_disk(&x, *disk);
    return err ? err : from_pieces(&x, &j->in_backup);
}
