/* Any bytes as an archive of pg_dump. Each object that is accepted has all its texts. */
#include <assert.h>
#include <string.h>

#include "pg/history/schema_dump.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    FILE *f = size ? fmemopen((void *)(uintptr_t)data, size, "r") : NULL;
    struct pfs_pg_schema s;

    if (!f)
        return 0;
    const int err = pfs_pg_schema_decode(f, &s);

    assert(!err || err == PFS_ECORRUPT || err == PFS_EVERSION || err == PFS_ENOMEM);
    for (const struct pfs_pg_object *o = s.objects; s.n && o < s.objects + s.n; o++) {
        assert(pfs_pg_object_is_same(o, o) && o->oid && o->schema && o->name);
        assert(!*o->owner || strncmp(o->drop, "DROP ", 5) == 0);
    }
    pfs_pg_schema_release(&s);
    fclose(f);
    return 0;
}
