/* A hash table with an entry for each transaction and file. A transaction's first entry, its head,
 * is found by the transaction alone, and begins the list of the others. */
#include "fs/postgres/wal/xact_tally.h"

#include <stdlib.h>

#define ENTRIES_MAX (UINT32_C(1) << 22)

struct pfs_pg_tally_entry {
    struct pfs_pg_file_tally tally;
    uint32_t xid;
    uint32_t next_in_bucket; /* or the next unused one */
    uint32_t next_of_xid;
    uint32_t era;     /* of a head: grows with each deletion */
    uint32_t born_in; /* the era in which the file was created, plus 1; or 0 */
    bool is_head;
    bool has_created; /* of a head: its last change was to create the file of its newest entry */
};

void pfs_pg_tally_release(struct pfs_pg_tally *t)
{
    free(t->entries);
    free(t->buckets);
    *t = (struct pfs_pg_tally){0};
}

/* file: NULL for the head. */
static uint32_t *bucket_of(const struct pfs_pg_tally *t, uint32_t xid,
                           const struct pfs_pg_file_id *file)
{
    const uint64_t key = (uint64_t)(file ? file->number : 0) << 32 | xid;

    return &t->buckets[key * UINT64_C(0x9E3779B97F4A7C15) >> 40 & (t->capacity - 1)];
}

/* The place that has the entry's number, or 0 if there is no such entry. */
static uint32_t *link_to(const struct pfs_pg_tally *t, uint32_t xid,
                         const struct pfs_pg_file_id *file)
{
    uint32_t *link = bucket_of(t, xid, file);

    for (; *link; link = &t->entries[*link].next_in_bucket) {
        const struct pfs_pg_tally_entry *e = &t->entries[*link];

        if (e->xid == xid && e->is_head == !file &&
            (!file || pfs_pg_file_id_equal(&e->tally.file, file)))
            break;
    }
    return link;
}

static void put_into_bucket(struct pfs_pg_tally *t, uint32_t i)
{
    struct pfs_pg_tally_entry *e = &t->entries[i];
    uint32_t *bucket = bucket_of(t, e->xid, e->is_head ? NULL : &e->tally.file);

    e->next_in_bucket = *bucket;
    *bucket = i;
}

/* Grow the table if it can't hold one more entry. */
static int ensure_capacity(struct pfs_pg_tally *t)
{
    const uint32_t capacity = t->capacity ? 2 * t->capacity : 256;
    struct pfs_pg_tally_entry *entries;
    uint32_t *buckets;

    if (t->unused || t->n + 1 < t->capacity)
        return 0;
    if (capacity > ENTRIES_MAX)
        return pfs_fail(PFS_ENOMEM,
                        "more than %u subtransactions and their tables are open at once",
                        ENTRIES_MAX);
    buckets = calloc(capacity, sizeof(*buckets));
    entries = buckets ? realloc(t->entries, capacity * sizeof(*entries)) : NULL;
    if (!entries) {
        free(buckets);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    free(t->buckets);
    *t = (struct pfs_pg_tally){entries, buckets, capacity, t->n, 0, 0, t->n_changes};
    for (uint32_t i = 1; i <= t->n; i++)
        put_into_bucket(t, i);
    return 0;
}

/* Find an entry, or add it. The table must have capacity for one more. */
static struct pfs_pg_tally_entry *entry_of(struct pfs_pg_tally *t, uint32_t xid,
                                           const struct pfs_pg_file_id *file,
                                           struct pfs_pg_tally_entry **head_out)
{
    const uint32_t head =
        t->last_head && t->entries[t->last_head].xid == xid ? t->last_head : *link_to(t, xid, NULL);
    uint32_t i = head;

    if (head && !pfs_pg_file_id_equal(&t->entries[head].tally.file, file))
        i = *link_to(t, xid, file);
    if (!i) {
        i = t->unused ? t->unused : ++t->n;
        t->unused = t->unused ? t->entries[i].next_in_bucket : 0;
        t->entries[i] =
            (struct pfs_pg_tally_entry){.tally.file = *file, .xid = xid, .is_head = !head};
        put_into_bucket(t, i);
        if (head) {
            t->entries[i].next_of_xid = t->entries[head].next_of_xid;
            t->entries[head].next_of_xid = i;
        }
    }
    t->last_head = head ? head : i;
    *head_out = &t->entries[t->last_head];
    return &t->entries[i];
}

int pfs_pg_tally_add(struct pfs_pg_tally *t, uint32_t xid, const struct pfs_pg_heap_change *change)
{
    struct pfs_pg_tally_entry *e, *head;
    const int err = ensure_capacity(t);
    uint32_t first;

    if (err)
        return err;
    if (change->rows.updated && (first = *link_to(t, xid, NULL)) && t->entries[first].has_created) {
        const uint32_t newest = t->entries[first].next_of_xid;

        t->entries[newest ? newest : first].born_in = 0;
    }
    e = entry_of(t, xid, &change->file, &head);
    head->has_created = change->creates || (head->has_created && change->n_blocks == 0);
    t->n_changes++;
    if (!e->tally.first_change)
        e->tally.first_change = t->n_changes;
    head->era += change->rows.deleted > 0;
    if (change->creates)
        e->born_in = head->era + 1;
    if (e->born_in && e->born_in == head->era + 1)
        e->tally.first_rows += change->rows.inserted;
    pfs_pg_row_counts_add(&e->tally.rows, &change->rows);
    return 0;
}

bool pfs_pg_tally_take(struct pfs_pg_tally *t, uint32_t xid, struct pfs_pg_file_tally *out)
{
    uint32_t *link = t->capacity ? link_to(t, xid, NULL) : NULL, i;
    struct pfs_pg_tally_entry *e;

    if (!link || !*link)
        return false;
    e = &t->entries[*link];
    if (e->next_of_xid) { /* the head goes last */
        const struct pfs_pg_tally_entry *other = &t->entries[e->next_of_xid];

        e->next_of_xid = other->next_of_xid;
        link = link_to(t, xid, &other->tally.file);
    }
    i = *link;
    e = &t->entries[i];
    *out = e->tally;
    *link = e->next_in_bucket;
    e->next_in_bucket = t->unused;
    t->unused = i;
    t->last_head = 0;
    return true;
}

void pfs_pg_tally_merge(struct pfs_pg_tally *t, uint32_t subxid, uint32_t xid)
{
    struct pfs_pg_file_tally part;

    while (subxid != xid && pfs_pg_tally_take(t, subxid, &part)) {
        struct pfs_pg_tally_entry *head, *e = entry_of(t, xid, &part.file, &head);

        pfs_pg_row_counts_add(&e->tally.rows, &part.rows);
        e->tally.first_rows += part.first_rows;
        if (!e->tally.first_change || part.first_change < e->tally.first_change)
            e->tally.first_change = part.first_change;
    }
}
