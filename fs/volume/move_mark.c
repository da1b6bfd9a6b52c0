#include "fs/volume/move_mark.h"

#include <string.h>

#include "base/json.h"
#include "fs/store/sealed.h"

#define MAGIC   "pagefs-move"
#define VERSION 1

static const char *const fields[] = {[PFS_MOVE_ARRIVING] = "moving_from",
                                     [PFS_MOVE_LEAVING] = "moving_to",
                                     [PFS_MOVE_RETIRED] = "moved_to"};

/* The name is changed as JSON would change it, so that it can be compared with a stored one. */
struct pfs_move_mark pfs_move_mark_make(enum pfs_move_state state, const char *other)
{
    json_t *text = pfs_json_text(other);
    const struct pfs_move_mark mark = {
        .state = state, .other = pfs_path("%s", text ? json_string_value(text) : other)};

    json_decref(text);
    return mark;
}

bool pfs_move_mark_is(const struct pfs_move_mark *mark, enum pfs_move_state state,
                      const char *other)
{
    return mark->state == state &&
           strcmp(mark->other.s, pfs_move_mark_make(state, other).other.s) == 0;
}

void pfs_move_mark_to_json(const struct pfs_move_mark *mark, json_t *doc)
{
    if (mark->state != PFS_MOVE_NONE)
        pfs_json_set_text(doc, fields[mark->state], mark->other.s);
    if (mark->stamp)
        pfs_json_set_uint(doc, "stamp", mark->stamp);
}

struct pfs_move_mark pfs_move_mark_from_json(const json_t *doc)
{
    struct pfs_move_mark mark = {PFS_MOVE_NONE};

    for (enum pfs_move_state state = PFS_MOVE_ARRIVING; state <= PFS_MOVE_RETIRED; state++)
        if (json_object_get(doc, fields[state]))
            mark = pfs_move_mark_make(state, pfs_json_string(doc, fields[state]));
    mark.stamp = pfs_json_uint(doc, "stamp");
    return mark;
}

int pfs_move_mark_read(struct pfs_io *io, struct pfs_move_mark *out)
{
    json_t *doc = NULL;
    const int err = pfs_sealed_read(io, PFS_MOVE_MARK_FILE, MAGIC, VERSION, &doc);

    *out = pfs_move_mark_from_json(err ? NULL : doc);
    if (!err)
        json_decref(doc);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_move_mark_write(struct pfs_io *io, const struct pfs_move_mark *mark)
{
    json_t *doc;
    int err;

    if (mark->state == PFS_MOVE_NONE) {
        err = io->ops->unlink(io, PFS_MOVE_MARK_FILE);
        return err && err != PFS_ENOENT ? err : io->ops->sync_dir(io, ".");
    }
    doc = json_object();
    pfs_move_mark_to_json(mark, doc);
    err = json_object_size(doc) ? pfs_sealed_write(io, ".", PFS_MOVE_MARK_FILE, MAGIC, VERSION, doc)
                                : pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(doc);
    return err;
}

int pfs_move_mark_check(const struct pfs_move_mark *mark, const char *place)
{
    if (mark->state == PFS_MOVE_ARRIVING)
        return pfs_fail(PFS_ESTALE,
                        "%s is the destination of an unfinished move, and may lack commits. To "
                        "finish it, run: pagefs move %s %s",
                        place, pfs_shell_word(mark->other.s).s, pfs_shell_word(place).s);
    if (mark->state == PFS_MOVE_LEAVING)
        return pfs_fail(PFS_ESTALE,
                        "%s is being moved, or its move was interrupted. To give that up, mount it "
                        "with -o ignore=moved. To finish it, run: pagefs move %s %s",
                        place, pfs_shell_word(place).s, pfs_shell_word(mark->other.s).s);
    if (mark->state == PFS_MOVE_RETIRED)
        return pfs_fail(PFS_ESTALE,
                        "%s was moved to %s: use that, in /etc/fstab too. The old place can still "
                        "be mounted with -o ro or, if the new one is lost, with -o ignore=moved",
                        place, mark->other.s);
    return 0;
}
