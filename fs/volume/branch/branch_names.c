#include "fs/volume/branch/branch_names.h"

#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/store/layer/layers.h"
#include "fs/volume/volume_impl.h"

/* Lock mu, and get the entry of a served branch. NULL: there is none, and mu isn't locked. */
static struct pfs_branch_entry *lock_entry(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry;

    if (vol->config.role != PFS_AS_COMPUTE)
        return NULL;
    pthread_mutex_lock(&vol->mu);
    entry = pfs_catalog_branch(&vol->shown->catalog, id) ? pfs_entry_find_or_add(vol, id) : NULL;
    if (!entry)
        pthread_mutex_unlock(&vol->mu);
    return entry;
}

static void set_name(struct pfs_branch_entry *entry, const char *name)
{
    snprintf(entry->reached_as, sizeof(entry->reached_as), "%s", name);
    *entry->new_name = '\0';
}

static void set_newcomer(struct pfs_branch_entry *entry, const char *name, uint32_t thread)
{
    snprintf(entry->new_name, sizeof(entry->new_name), "%s", name);
    entry->newcomer = thread;
}

void pfs_branch_note_name(struct pfs_volume *vol, uint32_t id, const char *name)
{
    struct pfs_branch_entry *entry = lock_entry(vol, id);

    if (!entry)
        return;
    set_name(entry, name);
    pthread_mutex_unlock(&vol->mu);
}

void pfs_branch_note_lookup(struct pfs_volume *vol, uint32_t id, const char *name, uint32_t thread)
{
    struct pfs_branch_entry *entry = lock_entry(vol, id);

    if (!entry)
        return;
    if (entry->roots_known++ == 0 || strcmp(entry->reached_as, name) == 0)
        set_name(entry, name);
    else
        set_newcomer(entry, name, thread);
    pthread_mutex_unlock(&vol->mu);
}

void pfs_branch_note_forget(struct pfs_volume *vol, uint32_t id, uint64_t count)
{
    struct pfs_branch_entry *entry = lock_entry(vol, id);

    if (!entry)
        return;
    entry->roots_known -= pfs_min64(count, entry->roots_known);
    pthread_mutex_unlock(&vol->mu);
}

void pfs_branch_note_unknown_users(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry = lock_entry(vol, id);

    if (!entry)
        return;
    set_name(entry, "?");
    entry->roots_known = INT64_MAX;
    pthread_mutex_unlock(&vol->mu);
}

void pfs_branch_note_writer(struct pfs_volume *vol, uint32_t id, uint32_t thread)
{
    struct pfs_branch_entry *entry = lock_entry(vol, id);

    if (!entry)
        return;
    if (*entry->new_name && entry->newcomer == thread)
        memcpy(entry->reached_as, entry->new_name, sizeof(entry->reached_as));
    pthread_mutex_unlock(&vol->mu);
}

bool pfs_branch_is_known(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_branch_entry *entry = lock_entry(vol, id);
    const bool known = entry && entry->roots_known > 0;

    if (entry)
        pthread_mutex_unlock(&vol->mu);
    return known;
}

bool pfs_branch_is_written_here(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_branch_entry *entry;
    bool written;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find_open(vol, id);
    written = entry && pfs_store_role(entry->store) == PFS_STORE_WRITER &&
              !pfs_store_is_fenced(entry->store);
    pthread_mutex_unlock(&vol->mu);
    return written;
}

/* The name that was noted or, if there is none, the one that the branch has here. */
static void get_name(struct pfs_volume *vol, uint32_t id, char name[PFS_REF_NAME_MAX + 1])
{
    const struct pfs_branch_entry *entry;
    const struct pfs_branch_ref *ref;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    ref = pfs_catalog_branch(&vol->shown->catalog, id);
    if (entry && *entry->reached_as)
        memcpy(name, entry->reached_as, PFS_REF_NAME_MAX + 1);
    else
        snprintf(name, PFS_REF_NAME_MAX + 1, "%s", ref ? ref->name : "");
    pthread_mutex_unlock(&vol->mu);
}

/* The owner answers for a branch only when no change is taking it away. A change that held it
 * before our election is over then, and a later one finds that it has a writer. */
static int await_changes(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_layers_state state;
    const int err = vol->config.server->state(vol->config.server, id, PFS_LSN_MAX, false, &state);

    if (!err)
        pfs_layers_put(state.layers);
    return err;
}

static int check_name(const struct pfs_catalog *c, uint32_t id, const char *name)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);

    if (!ref || !*ref->name)
        return pfs_fail(PFS_ESTALE, "the branch '%s' was deleted or replaced", name);
    if (strcmp(ref->name, name) != 0)
        return pfs_fail(PFS_ESTALE, "the branch that was '%s' is now '%s'", name, ref->name);
    return 0;
}

int pfs_branch_confirm_name(struct pfs_volume *vol, uint32_t id)
{
    char name[PFS_REF_NAME_MAX + 1];
    const struct pfs_catalog *c;
    int err;

    get_name(vol, id, name);
    err = await_changes(vol, id);
    if (!err && vol->config.confirm_catalog)
        err = vol->config.confirm_catalog(vol->config.ctx);
    if (err)
        return err;
    c = pfs_volume_catalog(vol);
    err = check_name(c, id, name);
    pfs_volume_catalog_put(vol, c);
    return err;
}

int pfs_volume_confirm_owner(struct pfs_volume *vol)
{
    struct pfs_replication *all = vol->config.replication;
    struct pfs_segment_id id = {.branch = 0};
    pfs_lsn committed;
    bool has_all;

    if (!vol->log)
        return 0;
    memcpy(id.uuid, pfs_volume_dir_info(vol->config.volume_dir)->uuid, sizeof(id.uuid));
    if (all->ops->barrier(all, &id, &committed))
        return pfs_fail(PFS_EAGAIN, "%s", pfs_err_message());
    pthread_mutex_lock(&vol->edit_mu); /* a record that is being written may be refused */
    has_all = !vol->broken && committed <= pfs_volume_log_end(vol->log);
    pthread_mutex_unlock(&vol->edit_mu);
    return has_all ? 0 : pfs_fail(PFS_EAGAIN, "another pageserver may have taken the volume over");
}
