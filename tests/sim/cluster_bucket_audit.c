/* Compares a volume with what the users of the scenario "bucket" were told. */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/remote/remote_impl.h"
#include "fs/volume/branch/branches.h"
#include "tests/sim/cluster_bucket.h"

unsigned bucket_branch(const struct pfs_branch_ref *ref)
{
    for (unsigned i = 0; i < bucket->n_branches; i++)
        if (bucket->branches[i].id == ref->id && bucket->branches[i].created_ns == ref->created_ns)
            return i;
    if (bucket->n_branches == BUCKET_BRANCHES)
        os_fail("limit: there are more than %d branches", BUCKET_BRANCHES);
    bucket->branches[bucket->n_branches] = (struct branch_identity){ref->id, ref->created_ns};
    return bucket->n_branches++;
}

unsigned bucket_name(const struct pfs_branch_ref *ref)
{
    return ref->name[0] == 'b' ? (unsigned)strtoul(ref->name + 1, NULL, 10) : 0;
}

struct pfs_path bucket_snapshot_name(unsigned number, enum snapshot_stage stage)
{
    return pfs_path("s%u%s", number, stage == SNAPSHOT_RENAMED ? "-renamed" : "");
}

/* --- what is reported as saved ---------------------------------------------------------------- */

static bool includes(const struct branch_contents *all, const struct branch_contents *part)
{
    if (!part->exists)
        return true;
    return all->exists && all->name >= part->name && model_contains(all->state, part->state);
}

/* Returns whether any of it is new. */
static bool add_saved(const struct contents *covered, const char *how)
{
    bool is_new = false;

    for (unsigned i = 0; i < bucket->n_branches; i++) {
        const struct branch_contents *b = &covered->branches[i];
        struct branch_contents *saved = &bucket->saved.branches[i];

        if (includes(saved, b))
            continue;
        if (model_contains(b->state, saved->state))
            saved->state = b->state;
        else if (!model_contains(saved->state, b->state))
            model_broken("saved: %s covers state %u of branch %u, but %u was saved on another line",
                         how, b->state, bucket->branches[i].id, saved->state);
        saved->name = (unsigned)pfs_max64(saved->name, b->name);
        saved->exists = is_new = true;
    }
    for (unsigned i = 0; i < bucket->n_snapshots; i++)
        if (covered->snapshots[i] > bucket->saved.snapshots[i]) {
            bucket->saved.snapshots[i] = covered->snapshots[i];
            is_new = true;
        }
    return is_new;
}

void bucket_note_commit(unsigned branch, uint32_t state)
{
    struct contents covered = {0};

    covered.branches[branch] = (struct branch_contents){.exists = true, .state = state};
    if (os_one_in(4))
        bucket_note_saved(&covered, "a commit", 0);
    else
        (void)add_saved(&covered, "a commit");
}

void bucket_note_saved(const struct contents *covered, const char *how, uint64_t asked_ns)
{
    const bool is_new = add_saved(covered, how);

    if (bucket->rolled_back_ns && asked_ns <= bucket->rolled_back_ns)
        return; /* the mount can't know yet that the store has gone back */
    if (!is_new && !bucket->rolled_back_ns)
        return;
    bucket->rolled_back_ns = 0;
    os_say("%s reports more as saved", how);
    bucket->wants_audit = true;
    os_trap();
}

/* --- what a volume has ------------------------------------------------------------------------ */

struct found {
    struct branch_contents branches[BUCKET_BRANCHES];
    bool is_unsent[BUCKET_BRANCHES];
};

static int read_branches(struct pfs_node *node, struct found *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    int err = 0;

    *out = (struct found){0};
    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        const unsigned branch = bucket_branch(ref);
        struct branch_contents *b = &out->branches[branch];

        if (!*ref->name)
            continue;
        b->exists = true;
        b->name = bucket_name(ref);
        out->is_unsent[branch] =
            ref->purpose == PFS_FOR_UNSENT && strncmp(ref->name, "unsent-", 7) == 0;
        err = bucket_file_read(node, ref->id, &b->state);
        if (!err)
            os_say("finds state %u in %s (branch %u)", b->state, ref->name, ref->id);
    }
    pfs_volume_catalog_put(node->volume, c);
    return err;
}

/* It isn't enough that a copy has inherited the state. */
static bool is_kept(const struct found *found, uint32_t state)
{
    const unsigned own = bucket->states[state].branch;

    for (unsigned i = 0; i < bucket->n_branches; i++) {
        const uint32_t last = found->branches[i].state;
        const bool is_rescue = found->is_unsent[i] && bucket->states[last].branch == own;

        if ((i == own || is_rescue) && model_contains(last, state))
            return true;
    }
    return false;
}

int bucket_check_unsent(struct pfs_node *node, unsigned machine)
{
    struct found found;
    const int err = read_branches(node, &found);

    for (uint32_t i = 1; i <= world->model.n_entries && !err; i++) {
        const struct file_state *state = &bucket->states[i];

        if (state->acked_by && (!machine || state->acked_by == machine) && !is_kept(&found, i))
            model_broken("unsent: %s has acknowledged state %u of branch %u, which is gone",
                         os->machines[state->acked_by].name, i, bucket->branches[state->branch].id);
    }
    return err;
}

/* --- the auditor ------------------------------------------------------------------------------ */

/* Only the root's own writer counts: a takeover or a power cut may have dropped earlier writes. */
static void check_newest(const struct pfs_root *root, unsigned branch, uint32_t last)
{
    const struct pfs_root_branch *shown = pfs_root_find(root, bucket->branches[branch].id);

    for (uint32_t i = last + 1; shown && i <= world->model.n_entries; i++) {
        const struct file_state *state = &bucket->states[i];

        if (state->branch != branch || state->generation != root->generation)
            continue;
        if (state->done_ns && state->done_ns < shown->newest_ns)
            model_broken("newest: branch %u lacks state %u, which is %u ms older than newest_ns",
                         shown->id, i, (unsigned)((shown->newest_ns - state->done_ns) / MS));
    }
}

static void check_branch(const struct pfs_root *root, unsigned branch,
                         const struct branch_contents *found)
{
    const struct branch_contents *saved = &bucket->saved.branches[branch];
    const struct named_state *renaming = &bucket->renamings[found->name];
    const uint32_t id = bucket->branches[branch].id;

    if (!found->exists) {
        if (saved->exists)
            model_broken("saved: the bucket lacks branch %u", id);
        return;
    }
    if (!includes(found, saved))
        model_broken("saved: branch %u has state %u and name %u in the bucket, not %u and %u", id,
                     found->state, found->name, saved->state, saved->name);
    if (renaming->branch == branch && !model_contains(found->state, renaming->state))
        model_broken("name: b%u has state %u in the bucket, but had %u when it got that name",
                     found->name, found->state, renaming->state);
    check_newest(root, branch, found->state);
}

static int check_snapshot(struct pfs_node *node, unsigned number)
{
    enum snapshot_stage stage = SNAPSHOT_RENAMED;
    uint32_t id, generation, state;
    struct pfs_point point;
    int err;

    while (stage != SNAPSHOT_ABSENT &&
           pfs_point_resolve(node->volume, bucket_snapshot_name(number, stage).s, &point))
        stage--;
    if (stage < bucket->saved.snapshots[number])
        model_broken("saved: the bucket lacks snapshot %s",
                     bucket_snapshot_name(number, bucket->saved.snapshots[number]).s);
    if (stage == SNAPSHOT_ABSENT)
        return 0;
    err = pfs_branches_view(node->volume, &point, (struct pfs_view_name){0}, &id, &generation);
    if (err)
        return err;
    err = bucket_file_read(node, id, &state);
    if (!err && state != bucket->snapshots[number].state)
        model_broken("content: snapshot s%u has state %u, not %u", number, state,
                     bucket->snapshots[number].state);
    pfs_branches_forget(node->volume, id, 1);
    return err;
}

void bucket_run_auditor(void)
{
    struct pfs_node *node;
    struct found found;
    int err = bucket_open("ro", PFS_NODE_READER, &node);

    if (!err)
        err = read_branches(node, &found);
    for (unsigned i = 0; i < bucket->n_branches && !err; i++)
        check_branch(&node->remote->root, i, &found.branches[i]);
    for (unsigned i = 0; i < bucket->n_snapshots && !err; i++)
        err = check_snapshot(node, i);
    if (!err && bucket->all_returned) {
        err = bucket_check_unsent(node, 0);
        for (unsigned i = 0; i < bucket->n_branches; i++)
            world->counts[RESCUES] += found.is_unsent[i];
    }
    if (err)
        os_fail("saved: the bucket can't be read: %s", pfs_err_message());
    world->counts[AUDITS]++;
    (void)pfs_node_close(node);
}
