#include "fs/volume/volume_roles.h"

#include "base/blocking.h"
#include "fs/volume/branch/branch_names.h"
#include "fs/volume/volume_impl.h"

/* --- the role of a store ---------------------------------------------------------------------- */

static bool is_on_safekeepers(const struct pfs_branch_ref *ref)
{
    return ref->made && ref->replicated;
}

/* An existing branch of a replicated volume is opened as a follower. If somebody wants to write to
 * it, or to read more than what is known to be committed, an embedded process becomes its writer
 * later. */
static enum pfs_store_role follow_or_write(const struct pfs_volume *vol,
                                           const struct pfs_branch_ref *ref)
{
    return (vol->log || vol->role->follows) && is_on_safekeepers(ref) ? PFS_STORE_FOLLOWER
                                                                      : PFS_STORE_WRITER;
}

static enum pfs_store_role follow_or_read(const struct pfs_volume *vol,
                                          const struct pfs_branch_ref *ref)
{
    (void)vol;
    return is_on_safekeepers(ref) ? PFS_STORE_FOLLOWER : PFS_STORE_READER;
}

static enum pfs_store_role only_read(const struct pfs_volume *vol, const struct pfs_branch_ref *ref)
{
    (void)vol, (void)ref;
    return PFS_STORE_READER;
}

/* --- catching up ------------------------------------------------------------------------------ */

/* Open a second store for writing, which replaces the one for reading. This is for a branch that a
 * pageserver has. Users of the old store keep it. */
static int write_served(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                        enum pfs_acquire_mode mode)
{
    struct pfs_store *store = NULL;
    int err = vol->role->writes ? pfs_entry_open_writer(vol, entry, mode, &store)
                                : pfs_fail(PFS_EROFS, "the volume is mounted read-only");

    if (err)
        return err;
    err = pfs_branch_confirm_name(vol, entry->id);
    if (err) {
        pfs_store_abandon(store);
        return err;
    }
    pthread_mutex_lock(&vol->mu);
    entry->reader = entry->store;
    entry->store = store;
    entry->wrote = false;
    pthread_mutex_unlock(&vol->mu);
    return 0;
}

/* Begin a step that only one thread takes at a time. False: this process is the branch's writer,
 * and needs none. */
static bool begin_step(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    bool behind;

    pthread_mutex_lock(&vol->mu);
    if (entry->catching_up)
        pfs_blocking();
    while (entry->catching_up)
        pthread_cond_wait(&vol->settled, &vol->mu);
    behind = pfs_store_role(entry->store) != PFS_STORE_WRITER;
    entry->catching_up = behind;
    pthread_mutex_unlock(&vol->mu);
    if (behind)
        pfs_blocking();
    return behind;
}

/* Returns err. */
static int end_step(struct pfs_volume *vol, struct pfs_branch_entry *entry, int err)
{
    pthread_mutex_lock(&vol->mu);
    entry->catching_up = false;
    pthread_mutex_unlock(&vol->mu);
    pfs_entry_settle(vol, entry, PFS_ENTRY_OPEN);
    return err;
}

static int become_writer(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                         enum pfs_catch_up what, pfs_lsn lsn)
{
    (void)what, (void)lsn;
    return begin_step(vol, entry) ? end_step(vol, entry, pfs_store_lead(entry->store)) : 0;
}

static int ask_server(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                      enum pfs_catch_up what, pfs_lsn lsn)
{
    (void)what, (void)lsn;
    return begin_step(vol, entry) ? end_step(vol, entry, pfs_store_follow_server(entry->store)) : 0;
}

int pfs_entry_lead(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                   enum pfs_acquire_mode mode)
{
    if (!vol->role->served)
        return pfs_entry_catch_up(vol, entry, PFS_TO_WRITE);
    return begin_step(vol, entry) ? end_step(vol, entry, write_served(vol, entry, mode)) : 0;
}

static int stay(struct pfs_volume *vol, struct pfs_branch_entry *entry, enum pfs_catch_up what,
                pfs_lsn lsn)
{
    (void)vol, (void)entry, (void)what, (void)lsn;
    return 0;
}

/* --- time marks ------------------------------------------------------------------------------- */

/* A branch that was never opened isn't opened just for this: its parent's store shows the marks up
 * to the fork. */
static int own_marks(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                     struct pfs_store **out)
{
    return ref->made ? pfs_volume_branch(vol, ref->id, out)
                     : pfs_volume_at(vol, ref->id, ref->fork, out);
}

/* The catalog here may be old: it may not know that the branch was written. */
static int served_marks(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                        struct pfs_store **out)
{
    uint64_t prev;
    pfs_lsn end;

    /* Only the writer knows how far the WAL goes after the last mark. */
    *out = pfs_volume_peek(vol, ref->id);
    if (*out && pfs_store_role(*out) == PFS_STORE_WRITER && !pfs_store_is_fenced(*out))
        return 0;
    if (*out)
        pfs_volume_put(vol, *out);
    return pfs_volume_head(vol, ref->id, true, out, &end, &prev);
}

/* --- the roles -------------------------------------------------------------------------------- */

/* clang-format off */
const struct pfs_role_ops pfs_role_ops[] = {
    [PFS_AS_EMBEDDED] = {.writes = true, .manages = true,
        .store_role = follow_or_write, pfs_entry_open_local, become_writer, own_marks},
    [PFS_AS_OWNER] = {.writes = true, .manages = true, .follows = true,
        .store_role = follow_or_write, pfs_entry_open_local, pfs_entry_follow, own_marks},
    [PFS_AS_STANDBY] = {.follows = true,
        .store_role = follow_or_read, pfs_entry_open_local, pfs_entry_follow, own_marks},
    [PFS_AS_COMPUTE] = {.writes = true, .served = true,
        .store_role = only_read, pfs_entry_open_served, ask_server, served_marks},
    [PFS_AS_COMPUTE_READER] = {.served = true,
        .store_role = only_read, pfs_entry_open_served, ask_server, served_marks},
    [PFS_AS_READER] = {
        .store_role = only_read, pfs_entry_open_local, stay, own_marks},
};
/* clang-format on */

int pfs_role_check_manages(const struct pfs_volume *vol)
{
    if (vol->role->manages)
        return 0;
    if (!vol->role->writes)
        return pfs_fail(PFS_EROFS, "%s is open read-only",
                        pfs_volume_dir_path(vol->config.volume_dir));
    return pfs_fail(
        PFS_EROFS,
        "branches and snapshots of this volume can only be changed where its pageserver runs");
}
