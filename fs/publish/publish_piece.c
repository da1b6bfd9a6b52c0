/* Reads one piece (journal_piece.h) from a branch's local journal, and stores it. All journal
 * reaches the store through these functions, whether a round or a commit asks for it. */
#include "base/clock.h"
#include "base/failpoint.h"
#include "fs/layout/journal_piece.h"
#include "fs/publish/publish_impl.h"

int pfs_pub_read_piece(struct pfs_store *store, struct pub_piece *piece)
{
    int err;

    piece->whose = *pfs_store_segments(store);
    piece->raw.len = 0;
    err = pfs_buf_reserve(&piece->raw, piece->ref.to - piece->ref.from);
    if (err)
        return err;
    return pfs_store_read_journal(store, piece->ref.from, piece->ref.to, piece->raw.data);
}

pfs_lsn pfs_pub_piece_limit(const struct pfs_store *store, pfs_lsn from)
{
    const struct pfs_segment_id *whose = pfs_store_segments(store);

    return pfs_segment_start(whose, from) + pfs_segment_size(whose);
}

/* An object with this name and other bytes exists. It was left by an earlier attempt, and was
 * compressed by another version of zstd or encrypted with another nonce, so its journal is the
 * same. If it isn't, the object is damaged, and is replaced. In a tail it may be a closer instead,
 * so nothing is replaced there. */
static int put_over(struct pfs_publisher *p, const struct pub_piece *piece, const char *name,
                    const struct pfs_buf *object)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct pfs_buf raw;
    int err;

    pfs_buf_init(&raw, PFS_SEGMENT_SIZE);
    err = pfs_piece_fetch(p->config.store, &call, &piece->whose, &piece->ref, &raw);
    pfs_buf_release(&raw);
    if (err != PFS_ECORRUPT || piece->ref.tail)
        return err;
    return pfs_obj_put(p->config.store, &call, name, object->data, object->len, PFS_OBJ_ALWAYS,
                       NULL, NULL);
}

static int encode_and_put(struct pfs_publisher *p, struct pub_piece *piece)
{
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_buf object;
    int err;

    pfs_buf_init(&object, PFS_PIECE_MAX);
    err = pfs_piece_encode(&piece->whose, &piece->ref, piece->raw.data, &object);
    pfs_object_piece(name, piece->whose.branch, &piece->ref);
    if (!err)
        err = pfs_pub_put(p, name, object.data, object.len);
    if (err == PFS_EEXIST)
        err = put_over(p, piece, name, &object);
    if (!err) {
        pthread_mutex_lock(&p->mu);
        p->stats.journal_sent += object.len;
        pthread_mutex_unlock(&p->mu);
        err = PFS_FAILPOINT("publish-piece-put");
    }
    pfs_buf_release(&object);
    return err;
}

int pfs_pub_put_piece(struct pfs_publisher *p, struct pub_piece *piece)
{
    const uint64_t began_ns = pfs_mono_ns();
    const int err = encode_and_put(p, piece);
    const uint64_t ended_ns = pfs_mono_ns();

    if (err) {
        pfs_pub_init_speed(p); /* a shorter piece may get through */
        return err;
    }
    p->stored_ns = ended_ns;
    pfs_pub_note_speed(p, piece->ref.to - piece->ref.from, ended_ns - began_ns);
    return 0;
}
