/* Any bytes as a shard of records, and each of its values as an item of pagefs-csi. An item that is
 * accepted is written again and reads the same. */
#include <assert.h>

#include "apps/csi/csi_claim_impl.h"
#include "fs/registry/records.h"
#include "tests/fuzz/mend_sealed.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_item(const json_t *value)
{
    struct csi_item item, again;
    json_t *first, *second;
    struct csi_key key;

    if (csi_item_parse(value, 1, &item))
        return;
    (void)csi_key_of_id(&item.id, &key);
    key = csi_key_of_name(item.name);
    csi_id_make(&key, NULL, false, &again.id);
    first = csi_item_json(&item, item.state);
    assert(csi_item_parse(first, 1, &again) == 0);
    second = csi_item_json(&again, again.state);
    assert(json_equal(first, second));
    json_decref(first);
    json_decref(second);
    csi_item_release(&item);
    csi_item_release(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_t *records, *record;
    const char *key;
    size_t len;
    char *text = mend_sealed(PFS_RECORDS_MAGIC, data, size, &len);

    if (pfs_records_parse("shard", text, len, &records))
        assert(pfs_err_message()[0]);
    json_object_foreach(records, key, record)
        try_item(json_object_get(record, "value"));
    json_decref(records);
    free(text);
    return 0;
}
