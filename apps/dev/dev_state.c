#include "apps/dev/dev_state.h"

#include <assert.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"

/* --- databases -------------------------------------------------------------------------------- */

struct pfs_dev_record *pfs_dev_record_find(const struct pfs_dev_state *s, uint64_t line_id)
{
    for (struct pfs_dev_record *record = s->records; record; record = record->next)
        if (record->line_id == line_id)
            return record;
    return NULL;
}

int pfs_dev_record_add(struct pfs_dev_state *s, uint64_t line_id)
{
    struct pfs_dev_record **link = &s->records;

    for (; *link; link = &(*link)->next)
        if ((*link)->line_id == line_id)
            return 0;
    *link = calloc(1, sizeof(**link));
    if (!*link)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    (*link)->line_id = line_id;
    return 0;
}

void pfs_dev_record_remove(struct pfs_dev_state *s, struct pfs_dev_record *record)
{
    struct pfs_dev_record **link = &s->records;

    while (*link != record) {
        assert(*link);
        link = &(*link)->next;
    }
    *link = record->next;
    free(record->commits.entries);
    free(record->resets);
    free(record);
}

int pfs_dev_record_add_reset(struct pfs_dev_record *record, struct pfs_dev_reset reset)
{
    const int err = pfs_array_grow(&record->resets, record->n_resets, 1, sizeof(reset));

    if (!err)
        record->resets[record->n_resets++] = reset;
    return err;
}

uint64_t pfs_dev_record_reset_ns(const struct pfs_dev_record *record, uint64_t branch_id)
{
    for (size_t i = record->n_resets; i-- > 0;)
        if (record->resets[i].branch_id == branch_id)
            return record->resets[i].time_ns;
    return 0;
}

/* --- addresses -------------------------------------------------------------------------------- */

struct pfs_dev_address *pfs_dev_address_find(const struct pfs_dev_state *s, const char *worktree)
{
    for (size_t i = 0; i < s->n_addresses; i++)
        if (strcmp(s->addresses[i].worktree, worktree) == 0)
            return &s->addresses[i];
    return NULL;
}

int pfs_dev_address_put(struct pfs_dev_state *s, const struct pfs_dev_address *address)
{
    struct pfs_dev_address *slot = pfs_dev_address_find(s, address->worktree);
    struct pfs_text_list roles = {0};

    if (slot) {
        roles = slot->roles;
    } else {
        const int err = pfs_array_grow(&s->addresses, s->n_addresses, 1, sizeof(*address));

        if (err)
            return err;
        slot = &s->addresses[s->n_addresses++];
    }
    *slot = *address;
    slot->roles = roles;
    s->goes_by_identity = true;
    return 0;
}

void pfs_dev_address_remove(struct pfs_dev_state *s, size_t i)
{
    assert(i < s->n_addresses);
    pfs_text_list_release(&s->addresses[i].roles);
    s->n_addresses--;
    memmove(s->addresses + i, s->addresses + i + 1, (s->n_addresses - i) * sizeof(*s->addresses));
}

/* --- the whole -------------------------------------------------------------------------------- */

void pfs_dev_state_release(struct pfs_dev_state *s)
{
    while (s->records)
        pfs_dev_record_remove(s, s->records);
    while (s->n_addresses > 0)
        pfs_dev_address_remove(s, s->n_addresses - 1);
    free(s->addresses);
    json_decref(s->stored);
    *s = (struct pfs_dev_state){0};
}
