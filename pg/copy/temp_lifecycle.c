#include "pg/copy/temp_lifecycle.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/client/client.h"
#include "pg/scratch/scratch_databases.h"

#define RETIRED_NS (5 * PFS_NS_PER_S) /* a time that has passed would be refused */

struct pfs_temp_name pfs_temp_name(enum pfs_purpose purpose)
{
    const uint64_t random = pfs_random_id();
    struct pfs_temp_name name;

    assert(pfs_purpose_rules(purpose)->pinned); /* it is renewed and deleted by this name */
    if (purpose == PFS_FOR_SCRATCH)
        snprintf(name.s, sizeof(name.s), "psql-%d-%016" PRIx64, (int)getpid(), random);
    else
        snprintf(name.s, sizeof(name.s), "pagefs-temp-%016" PRIx64, random);
    return name;
}

json_t *pfs_temp_request(const char *name, const char *from, enum pfs_purpose purpose,
                         uint64_t expires_ns)
{
    const char *word = purpose == PFS_FOR_USER ? NULL : pfs_purpose_rules(purpose)->name;

    assert(expires_ns > 0);
    return json_pack("{s:s, s:s, s:s, s:I, s:s*}", "op", "branch.create", "name", name, "from",
                     from, "expires_ns", (json_int_t)expires_ns, "purpose", word);
}

int pfs_temp_send(const char *volume, json_t *request, json_t **reply)
{
    int err = pfs_pg_capture_and_ask_new(volume, json_incref(request), reply);

    if (pfs_client_field_is_refused(err) && json_object_del(request, "purpose") == 0)
        err = pfs_pg_capture_and_ask_new(volume, json_incref(request), reply);
    json_decref(request);
    return err;
}

int pfs_temp_renew(const char *volume, const char *name, uint64_t life_ns)
{
    assert(*name && life_ns > 0);
    return pfs_client_ask_new(volume,
                              json_pack("{s:s, s:s, s:I}", "op", "branch.set", "name", name,
                                        "expires_ns", (json_int_t)(pfs_wall_ns() + life_ns)),
                              NULL);
}

void pfs_temp_retire(const char *volume, const char *name)
{
    const int err = pfs_temp_renew(volume, name, RETIRED_NS);

    if (err && err != PFS_ENOENT)
        pfs_log_warn("copy", "branch '%s' stays until it expires or is deleted: %s", name,
                     pfs_err_message());
}

void pfs_temp_discard(const char *volume, const char *name)
{
    const struct pfs_error why = pfs_err_save();

    if (pfs_client_ask_new(volume, json_pack("{s:s, s:s}", "op", "branch.delete", "name", name),
                           NULL))
        pfs_temp_retire(volume, name);
    (void)!pfs_err_restore(PFS_EIO, &why);
}
