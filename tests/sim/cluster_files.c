/* Reading and appending, by the calls that fs/mount makes for the kernel's requests. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/epoch.h"
#include "base/problems.h"
#include "base/thread.h"
#include "fs/volume/branch/branch_names.h"
#include "fs/volume/branch/branches.h"
#include "tests/sim/cluster_world.h"

#define FILE_NAME       "f"
#define ENTRY_BYTES_MAX 16384
#define TAIL_ENTRIES    4 /* entries at the end of a file, unless all are */

#define SILENT_NS (20 * SEC) /* a writer may wait so long without a problem */

struct file {
    struct pfs_volume *vol;
    uint32_t id;
    struct pfs_tree *tree;
    struct pfs_handle *handle;
    struct pfs_attr attr;
};

int files_find(struct pfs_node *node, unsigned name, uint32_t *id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    const struct pfs_branch_ref *ref;
    const int err = pfs_catalog_get_branch(c, model_names[name], &ref);

    *id = err ? 0 : ref->id;
    pfs_volume_catalog_put(node->volume, c);
    if (!err)
        model_named(NULL, name, *id, NULL);
    return err;
}

int files_look_up(struct pfs_node *node, unsigned name, uint32_t *id)
{
    const struct known before = world->model.known;
    int err = files_find(node, name, id);

    if (err || !pfs_branch_is_written_here(node->volume, *id)) {
        err = pfs_served_volume_refresh(node->served, node->volume);
        if (!err)
            err = files_find(node, name, id);
        if (!err)
            model_named(&before, name, *id, "a lookup");
    }
    if (!err)
        pfs_branch_note_name(node->volume, *id, model_names[name]);
    return err;
}

/* Leaves f->handle NULL if there is no file to read. */
static int open_file(struct file *f, bool writes)
{
    int err;

    pfs_epoch_begin();
    err = (writes ? pfs_branches_tree_to_change : pfs_branches_tree)(f->vol, f->id, &f->tree);
    if (err == PFS_ENOENT && !writes && strstr(pfs_err_message(), "still empty")) {
        err = 0;
    } else if (!err && writes) {
        err = pfs_tree_create(f->tree, PFS_ROOT_INO, FILE_NAME, S_IFREG | 0600, O_RDWR,
                              &(struct pfs_cred){0}, &f->attr, &f->handle);
    } else if (!err) {
        err = pfs_tree_lookup(f->tree, PFS_ROOT_INO, FILE_NAME, &f->attr);
        if (!err)
            err = pfs_tree_open_file(f->tree, f->attr.ino, O_RDONLY, &f->handle);
        else if (err == PFS_ENOENT)
            err = 0;
    }
    pfs_epoch_end();
    return err;
}

static void close_file(struct file *f)
{
    char why[1024];

    snprintf(why, sizeof(why), "%s", pfs_err_message());
    pfs_epoch_begin();
    if (f->handle) {
        pfs_tree_forget(f->tree, f->attr.ino, 1);
        pfs_tree_release(f->tree, f->handle);
    }
    pfs_epoch_end();
    (void)pfs_fail(PFS_EIO, "%s", why);
}

/* --- reading ---------------------------------------------------------------------------------- */

/* An entry consists of its number, again and again. */
static int read_entry(struct file *f, uint64_t place, uint32_t *entry)
{
    const size_t size = world->model.entry_bytes;
    uint32_t words[ENTRY_BYTES_MAX / 4];
    size_t len;
    int err;

    pfs_epoch_begin();
    err = pfs_file_read(f->tree, f->handle, words, size, place * size, &len);
    pfs_epoch_end();
    if (err)
        return err;
    *entry = words[0];
    if (len != size || memcmp(words, words + 1, size - 4) != 0 || *entry > world->model.n_entries ||
        world->model.entries[*entry].depth != place + 1)
        os_fail("content: place %u of %u has %zu bytes that nobody wrote there, from entry %u",
                (unsigned)place, f->id, len, *entry);
    return 0;
}

static int read_file(struct file *f, bool whole, struct reading *out)
{
    uint32_t entry;
    int err = 0;

    *out = (struct reading){.n = f->handle ? f->attr.size / world->model.entry_bytes : 0};
    if (f->handle && f->attr.size % world->model.entry_bytes)
        os_fail("content: the file of %u ends within an entry", f->id);
    if (out->n > 0)
        err = read_entry(f, out->n - 1, &out->last);
    for (uint64_t i = 1; !err && i < out->n && (whole || i < TAIL_ENTRIES); i++) {
        err = read_entry(f, whole ? i - 1 : os_below(out->n), &entry);
        if (!err && !model_contains(out->last, entry))
            os_fail("content: the file of %u ends with entry %u, and has %u of another line", f->id,
                    out->last, entry);
    }
    return err;
}

int files_read(struct pfs_node *node, uint32_t id, bool whole, struct reading *out)
{
    struct file f = {.vol = node->volume, .id = id};
    int err = open_file(&f, false);

    if (this_host()->pause_ns) {
        os_say("FAULT stalls with an open file");
        os->machines[os_self->machine].stalled_ns = os->now_ns + this_host()->pause_ns;
        os_trouble(os_self->machine, os->now_ns + this_host()->pause_ns);
        os_sleep(this_host()->pause_ns);
    }
    if (!err)
        err = read_file(&f, whole, out);
    close_file(&f);
    world->counts[READS] += !err;
    if (err)
        os_say("can't read %u: %s: %s", id, pfs_err_name(err), pfs_err_message());
    if (err && err != PFS_ENOENT && err != PFS_ESTALE && err != PFS_ENOSPC)
        model_broken("error: reading %u: %s: %s", id, pfs_err_name(err), pfs_err_message());
    return err;
}

int files_read_point(struct pfs_node *node, const char *text, bool whole, struct reading *out)
{
    struct pfs_point point;
    uint32_t id, generation;
    int err = pfs_point_resolve(node->volume, text, &point);

    if (!err)
        err = pfs_branches_view(node->volume, &point, (struct pfs_view_name){0}, &id, &generation);
    if (err)
        return err;
    err = files_read(node, id, whole, out);
    pfs_branches_forget(node->volume, id, 1);
    return err;
}

/* --- appending -------------------------------------------------------------------------------- */

static void count_problem(void *count, enum pfs_problem_kind kind, unsigned n, uint64_t lasts_ns,
                          const char *text)
{
    (void)lasts_ns, (void)text;
    if (kind != PFS_PROBLEM_COPIES) /* that one says that commits go on */
        *(unsigned *)count += n;
}

static bool has_problem(struct pfs_node *node)
{
    unsigned count = 0;

    pfs_problems_each(node->problems, count_problem, &count);
    return count > 0;
}

void files_expect_problem(struct pfs_node *node, const char *what)
{
    if (!has_problem(node))
        model_broken("silent: %s, and its mount reports no problem", what);
}

/* A problem ends a moment before the call that it has held up, which may then wait for something
 * else. So the time counts from when a problem was last seen. */
static void *watch(void *node)
{
    for (;;) {
        os_wait(&this_host()->busy_ns, NEVER);
        os_atomic = true; /* the call can't end meanwhile */
        if (this_host()->busy_ns && has_problem(node))
            this_host()->busy_ns = os->now_ns;
        else if (model_silence_ns(os_self->machine) > SILENT_NS)
            files_expect_problem(node, "a writer waits");
        os_atomic = false;
    }
    return NULL;
}

void files_watch(struct pfs_node *node)
{
    if (pfs_thread_start(NULL, "watcher", watch, node))
        os_fail("limit: %s", pfs_err_message());
}

/* Append a few entries, and sync them. */
static int commit(struct file *f, struct reading *at)
{
    const size_t size = world->model.entry_bytes;
    uint32_t words[ENTRY_BYTES_MAX / 4];
    int err = 0;

    for (uint64_t left = 1 + os_below(3); left > 0 && !err; left--) {
        at->last = model_new_entry(at->last);
        for (size_t i = 0; i < size / 4; i++)
            words[i] = at->last;
        pfs_epoch_begin();
        err = pfs_file_write(f->tree, f->handle, words, size, at->n++ * size, 0);
        pfs_epoch_end();
        if (!err)
            this_host()->written = at->last;
    }
    pfs_epoch_begin();
    if (!err)
        err = pfs_file_sync(f->tree, f->handle, true);
    pfs_epoch_end();
    return err;
}

bool files_append(struct pfs_node *node, unsigned name, uint32_t id, uint64_t since_ns,
                  uint64_t until_ns)
{
    struct file f = {.vol = node->volume, .id = id};
    const uint64_t pause_ns = os_span(200 * MS, 4 * SEC);
    struct reading at;
    bool holds = false;
    int err;

    this_host()->asked |= UINT64_C(1) << id;
    this_host()->busy_ns = os->now_ns;
    err = open_file(&f, true);
    if (!err)
        err = read_file(&f, world->calm, &at);
    while (!err) {
        const struct known before = world->model.known;

        this_host()->busy_ns = os->now_ns;
        err = commit(&f, &at);
        this_host()->busy_ns = 0;
        if (err)
            break;
        holds = this_host()->writes = true;
        world->counts[ACKS]++;
        os_say("fsync of %s (branch %u): entry %u", model_names[name], id, at.last);
        model_durable(id, at.last, "by an fsync");
        model_named(&before, name, id, "an acknowledged write");
        if (this_host()->dies_at_ack)
            os_trap();
        if (os->now_ns >= until_ns || world->calm || this_host()->stop)
            break;
        os_sleep(os_span(pause_ns / 64, pause_ns));
    }
    this_host()->busy_ns = 0;
    if (err)
        os_say("can't write %s (branch %u): %s: %s", model_names[name], id, pfs_err_name(err),
               pfs_err_message());
    if (err && holds && err != PFS_ENOSPC)
        model_fenced(id, since_ns);
    this_host()->writes = false;
    close_file(&f);
    return !err;
}
