#include "fs/layout/root_writers.h"

#include <string.h>

#include "fs/layout/root.h"
#include "fs/store/sealed.h"

#define UNKNOWN_ID 0

/* --- comparing -------------------------------------------------------------------------------- */

static struct pfs_earlier_writer own_entry(const struct pfs_root *root)
{
    return (struct pfs_earlier_writer){root->writers.last_id, root->sequence, root->written_ns};
}

/* The last root of a writer from which this root was made. A writer that isn't listed can only be
 * among the unknown ones. The result is all zeros if there are none. */
static struct pfs_earlier_writer find_entry(const struct pfs_root *root, uint64_t id)
{
    const struct pfs_root_writers *writers = &root->writers;

    if (writers->last_id == id || writers->last_id == UNKNOWN_ID)
        return own_entry(root);
    for (unsigned i = 0; i < writers->n_earlier; i++)
        if (writers->earlier[i].id == id || writers->earlier[i].id == UNKNOWN_ID)
            return writers->earlier[i];
    return (struct pfs_earlier_writer){0};
}

static bool was_made_from(const struct pfs_root *later, const struct pfs_root *earlier)
{
    return later->generation >= earlier->generation &&
           find_entry(later, earlier->writers.last_id).sequence >= earlier->sequence;
}

enum pfs_root_relation pfs_root_compare(const struct pfs_root *stored, const struct pfs_root *known)
{
    const uint64_t writer_id = stored->writers.last_id;

    if (strcmp(stored->uuid, known->uuid) != 0)
        return PFS_ROOT_DIVERGED;
    if (was_made_from(stored, known))
        return PFS_ROOT_CONTINUES;
    if (!was_made_from(known, stored))
        return PFS_ROOT_DIVERGED;
    /* Another writer may have used its numbers again, if it is an older program, or if its disk has
     * gone back together with the store. Its root is then younger than the one that we knew. */
    if (writer_id != known->writers.last_id &&
        stored->written_ns > find_entry(known, writer_id).written_ns)
        return PFS_ROOT_DIVERGED;
    return PFS_ROOT_BEHIND;
}

/* --- the next list ---------------------------------------------------------------------------- */

static void append(struct pfs_root_writers *writers, struct pfs_earlier_writer entry)
{
    if (entry.id == writers->last_id)
        return;
    if (writers->n_earlier < PFS_ROOT_WRITERS_MAX)
        writers->earlier[writers->n_earlier++] = entry;
    else /* the last entry now stands for all that don't fit */
        writers->earlier[PFS_ROOT_WRITERS_MAX - 1].id = UNKNOWN_ID;
}

struct pfs_root_writers pfs_root_writers_next(const struct pfs_root *root, uint64_t writer_id)
{
    struct pfs_root_writers next = {.last_id = writer_id};

    if (root->sequence > 0)
        append(&next, own_entry(root));
    for (unsigned i = 0; i < root->writers.n_earlier; i++)
        append(&next, root->writers.earlier[i]);
    return next;
}

/* --- as JSON ---------------------------------------------------------------------------------- */

json_t *pfs_root_writers_to_json(const struct pfs_root_writers *writers)
{
    json_t *earlier = json_array();

    for (unsigned i = 0; i < writers->n_earlier; i++) {
        const struct pfs_earlier_writer *w = &writers->earlier[i];
        json_t *entry = json_pack("{s:o, s:I, s:I}", "id", pfs_json_hex64(w->id), "sequence",
                                  (json_int_t)w->sequence, "ns", (json_int_t)w->written_ns);

        if (json_array_append_new(earlier, entry) != 0) {
            json_decref(earlier);
            return NULL;
        }
    }
    return json_pack("{s:o, s:o}", "last", pfs_json_hex64(writers->last_id), "earlier", earlier);
}

static int get_entry(const json_t *doc, struct pfs_earlier_writer *out)
{
    int err = pfs_json_get_hex64(doc, "id", &out->id);

    if (!err)
        err = pfs_json_get_uint(doc, "sequence", &out->sequence);
    return err ? err : pfs_json_get_uint(doc, "ns", &out->written_ns);
}

int pfs_root_writers_from_json(const json_t *doc, struct pfs_root_writers *out)
{
    const json_t *earlier = json_object_get(doc, "earlier");
    int err;

    *out = (struct pfs_root_writers){0};
    if (!doc)
        return 0;
    err = pfs_json_get_hex64(doc, "last", &out->last_id);
    if (!err && (!out->last_id || !json_is_array(earlier) ||
                 json_array_size(earlier) > PFS_ROOT_WRITERS_MAX))
        err = pfs_fail(PFS_ECORRUPT, "'writers' is invalid");
    for (; !err && out->n_earlier < json_array_size(earlier); out->n_earlier++)
        err = get_entry(json_array_get(earlier, out->n_earlier), &out->earlier[out->n_earlier]);
    return err;
}
