#include "fs/mount/handles.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "fs/mount/fuse_node.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/handover.h"
#include "fs/mount/passthrough.h"
#include "fs/mount/redo_tokens.h"
#include "fs/tree/file_caching.h"
#include "fs/tree/provisional.h"

/* In the flags of a kept handle. */
#define IS_TOKEN  (1 << 30)
#define IS_DIRECT (1 << 29)

void pfs_handles_init(struct pfs_handles *h, struct pfs_volume *volume)
{
    h->volume = volume;
    h->connection = -1;
    pthread_mutex_init(&h->mu, NULL);
    h->head.next = h->head.prev = &h->head;
}

struct pfs_open_handle *pfs_open_handle_new(void)
{
    return calloc(1, sizeof(struct pfs_open_handle));
}

void pfs_open_handle_free(struct pfs_open_handle *open)
{
    assert(!open->next);
    free(open);
}

static void add(struct pfs_handles *h, struct pfs_open_handle *open)
{
    if (!open->tree)
        open->listed = pfs_volume_catalog(h->volume);
    open->provisional = open->tree && pfs_tree_is_provisional(open->tree);
    pthread_mutex_lock(&h->mu);
    open->next = h->head.next;
    open->prev = &h->head;
    open->next->prev = open;
    h->head.next = open;
    pthread_mutex_unlock(&h->mu);
}

void pfs_handles_relist(struct pfs_handles *h, struct pfs_open_handle *open)
{
    pfs_volume_catalog_put(h->volume, open->listed);
    open->listed = pfs_volume_catalog(h->volume);
}

static void close_one(struct pfs_handles *h, struct pfs_open_handle *open)
{
    pthread_mutex_lock(&h->mu);
    open->prev->next = open->next;
    open->next->prev = open->prev;
    pthread_mutex_unlock(&h->mu);
    pfs_redo_close(open);
    pfs_passthrough_close(h->connection, open);
    if (open->tree)
        pfs_tree_release(open->tree, open->handle);
    else
        pfs_volume_catalog_put(h->volume, open->listed);
    free(open);
}

unsigned pfs_handles_release(struct pfs_handles *h)
{
    unsigned n = 0;

    h->connection = -1;
    for (; h->head.next != &h->head; n++)
        close_one(h, h->head.next);
    pthread_mutex_destroy(&h->mu);
    return n;
}

/* --- the table of a supervised mount ---------------------------------------------------------- */

static uint64_t fh_of(uint32_t index)
{
    return pfs_handover->handles[index].unique << 31 | index; /* `unique` is even */
}

static bool keep(struct pfs_handles *h, struct pfs_open_handle *open, struct fuse_file_info *fi)
{
    struct pfs_kept_handle *kept = NULL;

    pthread_mutex_lock(&h->mu);
    if (h->first_free) {
        kept = &pfs_handover->handles[h->first_free - 1];
        h->first_free = kept->next_free;
    } else if (pfs_handover->n_handles < PFS_HANDOVER_HANDLES) {
        kept = &pfs_handover->handles[pfs_handover->n_handles++];
    }
    if (kept) {
        kept->unique = pfs_wire_request()->unique;
        kept->open = (uintptr_t)open;
        kept->flags = fi->flags | (open->is_direct ? IS_DIRECT : 0);
        kept->backing_id = open->backing_id;
        kept->nodeid = open->nodeid;
        fi->fh = fh_of((uint32_t)(kept - pfs_handover->handles));
    }
    pthread_mutex_unlock(&h->mu);
    return kept != NULL;
}

static void set_free(struct pfs_handles *h, uint32_t index)
{
    pfs_handover->handles[index].nodeid = 0;
    pfs_handover->handles[index].next_free = h->first_free;
    h->first_free = index + 1;
}

/* Returns the handle's address. A repeated RELEASE may find the entry free, or in other use. */
static uint64_t drop(struct pfs_handles *h, uint64_t fh)
{
    const uint32_t index = (uint32_t)fh;
    uint64_t open = 0;

    pthread_mutex_lock(&h->mu);
    if (pfs_handover->handles[index].nodeid && fh_of(index) == fh) {
        open = pfs_handover->handles[index].open;
        set_free(h, index);
    }
    pthread_mutex_unlock(&h->mu);
    return open;
}

void pfs_handles_mark(struct pfs_handles *h, uint64_t fh, bool is_token)
{
    struct pfs_kept_handle *kept = pfs_handover ? &pfs_handover->handles[(uint32_t)fh] : NULL;

    pthread_mutex_lock(&h->mu);
    if (kept && kept->nodeid && fh_of((uint32_t)fh) == fh)
        kept->flags = is_token ? kept->flags | IS_TOKEN : kept->flags & ~IS_TOKEN;
    pthread_mutex_unlock(&h->mu);
}

bool pfs_handles_was_open(uint64_t nodeid)
{
    for (uint32_t i = 0; pfs_handover && i < pfs_handover->n_handles; i++)
        if (pfs_handover->handles[i].nodeid == nodeid)
            return true;
    return false;
}

void pfs_handles_restore(struct pfs_handles *h, uint32_t index, struct pfs_open_handle *open)
{
    struct pfs_kept_handle *kept = &pfs_handover->handles[index];

    kept->open = (uintptr_t)open;
    if (kept->nodeid && kept->flags & IS_TOKEN)
        pfs_redo_resume(kept->nodeid, open);
    if (open) {
        open->nodeid = kept->nodeid;
        open->is_direct = kept->flags & IS_DIRECT;
        if (open->tree)
            (void)pfs_file_caching_choose(open->handle,
                                          open->is_direct ? PFS_CACHING_DIRECT : PFS_CACHING_KEEPS);
        pfs_passthrough_resume(open, kept->backing_id);
        add(h, open);
    } else if (!kept->nodeid) {
        set_free(h, index);
    }
}

/* --- for requests ----------------------------------------------------------------------------- */

bool pfs_handles_add(struct pfs_handles *h, struct pfs_open_handle *open, fuse_req_t req,
                     struct fuse_file_info *fi)
{
    pfs_passthrough_open(req, open, fi);
    add(h, open);
    fi->fh = (uintptr_t)open;
    if (!pfs_handover || keep(h, open, fi))
        return true;
    close_one(h, open);
    fuse_reply_err(req, ENFILE);
    return false;
}

/* The handle at this address, once its tree may be used. */
static struct pfs_open_handle *await(struct pfs_handles *h, uint64_t address)
{
    struct pfs_open_handle *open = (struct pfs_open_handle *)(uintptr_t)address;

    if (open && open->tree && pfs_tree_is_provisional(open->tree))
        pfs_branches_await(h->volume, pfs_st_ino_branch(open->nodeid));
    return open;
}

struct pfs_open_handle *pfs_handles_peek(uint64_t fh)
{
    const uint64_t address = pfs_handover ? pfs_handover->handles[(uint32_t)fh].open : fh;

    return (struct pfs_open_handle *)(uintptr_t)address;
}

struct pfs_open_handle *pfs_handles_get(fuse_req_t req, uint64_t fh)
{
    struct pfs_open_handle *open =
        await(&pfs_mount_of(req)->handles, (uintptr_t)pfs_handles_peek(fh));

    if (open && !(open->tree && pfs_file_is_stale(open->handle)))
        return open;
    fuse_reply_err(req, ESTALE);
    return NULL;
}

void pfs_handles_close(struct pfs_handles *h, uint64_t fh)
{
    const uint64_t open = pfs_handover ? drop(h, fh) : fh;

    if (open)
        close_one(h, await(h, open));
}
