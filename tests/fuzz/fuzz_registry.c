/* Any bytes as the list of the volumes below a prefix. What is accepted is written again and reads
 * the same, and each of its volumes is found. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "fs/registry/registry_text.h"
#include "tests/fuzz/mend_sealed.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct pfs_volume_list list, again;
    size_t len;
    char *text = mend_sealed(PFS_REGISTRY_MAGIC, data, size, &len);
    const int err = pfs_volume_list_parse("list", text, len, &list);

    free(text);
    if (err) {
        assert(pfs_err_message()[0]);
        return 0;
    }
    assert(pfs_volume_list_text(&list, 1, &text, &len) == 0);
    assert(pfs_volume_list_parse("list", text, len, &again) == 0);
    assert(again.n == list.n && again.sequence == list.sequence);
    assert(memcmp(again.entries, list.entries, list.n * sizeof(*list.entries)) == 0);
    for (struct pfs_registry_entry *e = list.entries; e < list.entries + list.n; e++) {
        assert(!strchr(e->name, '/') && *e->name != '.');
        assert(pfs_volume_list_by_uuid(&list, e->uuid) == e);
        assert(e->state > PFS_REGISTRY_LIVE || pfs_volume_list_by_name(&list, e->name) == e);
        assert(e->is_later || pfs_volume_list_at(&list, e->name) == e);
    }
    free(text);
    free(list.entries);
    free(again.entries);
    return 0;
}
