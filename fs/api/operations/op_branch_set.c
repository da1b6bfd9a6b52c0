#include "fs/api/operations/op_branch_set.h"

#include <stdio.h>
#include <string.h>

int pfs_arg_purpose(const json_t *request, enum pfs_purpose *out)
{
    const char *name = pfs_arg_text(request, "purpose");

    *out = pfs_purpose_named(name);
    if (name && strcmp(pfs_purpose_rules(*out)->name, name) != 0)
        return pfs_fail(PFS_EINVAL, "'%s' isn't a purpose: see PURPOSES in pagefs(7)", name);
    return 0;
}

static int read_purpose(const json_t *request, struct pfs_branch_ref *in, unsigned *what)
{
    const bool is_standby = pfs_json_bool(request, "standby");

    if (pfs_arg_given(request, "purpose")) {
        *what |= PFS_BRANCH_SET_PURPOSE;
        return pfs_arg_purpose(request, &in->purpose);
    }
    if (pfs_arg_given(request, "standby") && (is_standby || in->purpose == PFS_FOR_STANDBY)) {
        *what |= PFS_BRANCH_SET_PURPOSE;
        in->purpose = is_standby ? PFS_FOR_STANDBY : PFS_FOR_USER;
    }
    return 0;
}

static int change_purpose(const json_t *request, struct pfs_branch_ref *in, unsigned *what)
{
    const struct pfs_branch_ref old = *in;
    const int err = read_purpose(request, in, what);

    if (err || pfs_json_bool(request, "force"))
        return err;
    return pfs_purpose_check_change(&old, in->purpose);
}

static int read_warm(const json_t *request, struct pfs_warm_setting *setting, unsigned *what)
{
    const char *pgdata = pfs_json_string(request, "warm_pgdata");

    if (!pfs_arg_given(request, "warm_pgdata") && !pfs_arg_given(request, "warm_bytes"))
        return 0;
    if (*pgdata != '/' || strlen(pgdata) >= sizeof(setting->pgdata))
        return pfs_fail(PFS_EINVAL,
                        "'warm_pgdata' must begin with '/' and be shorter than %zu bytes",
                        sizeof(setting->pgdata));
    *setting = (struct pfs_warm_setting){.limit_bytes = pfs_json_uint(request, "warm_bytes")};
    snprintf(setting->pgdata, sizeof(setting->pgdata), "%s", pgdata);
    *what |= PFS_BRANCH_SET_WARM;
    return 0;
}

int pfs_op_branch_set(struct pfs_volume *vol, const json_t *request)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const char *name = pfs_arg_text(request, "name");
    const struct pfs_branch_ref *ref;
    struct pfs_branch_ref in = {0};
    unsigned what = 0;
    int err = pfs_catalog_get_branch(c, name, &ref);

    if (!err)
        in = *ref;
    pfs_volume_catalog_put(vol, c);
    if (err)
        return err;
    in.protect = pfs_json_bool(request, "protect");
    what |= pfs_arg_given(request, "protect") ? PFS_BRANCH_SET_PROTECT : 0;
    what |= pfs_arg_uint(request, "expires_ns", &in.expires_ns) ? PFS_BRANCH_SET_EXPIRES : 0;
    what |= pfs_arg_uint(request, "keep_ns", &in.retention_ns) ? PFS_BRANCH_SET_RETENTION : 0;
    what |= pfs_arg_uint(request, "keep_bytes", &in.retention_bytes) ? PFS_BRANCH_SET_RETENTION : 0;
    what |= pfs_arg_uint(request, "quota_bytes", &in.quota_bytes) ? PFS_BRANCH_SET_QUOTA : 0;
    if (pfs_arg_uint(request, "capacity_bytes", &in.capacity_bytes))
        what |= PFS_BRANCH_SET_CAPACITY;
    if (pfs_arg_given(request, "quota_trims")) {
        in.quota_trims = pfs_json_bool(request, "quota_trims");
        what |= PFS_BRANCH_SET_QUOTA;
    }
    /* Sent by a mount elsewhere, whose Postgres begins a new timeline. */
    what |= json_is_false(json_object_get(request, "rewound")) ? PFS_BRANCH_SET_PREPARED : 0;
    if (pfs_json_uint(request, "port") > UINT16_MAX)
        return pfs_fail(PFS_EINVAL, "'port' must be at most %d", UINT16_MAX);
    in.port = (uint32_t)pfs_json_uint(request, "port");
    what |= pfs_arg_given(request, "port") ? PFS_BRANCH_SET_PORT : 0;
    in.role = pfs_json_bool(request, "original") ? PFS_NAMED_ORIGINAL : PFS_NAMED_COPY;
    what |= pfs_arg_given(request, "original") ? PFS_BRANCH_SET_ROLE : 0;
    err = change_purpose(request, &in, &what);
    if (!err)
        err = read_warm(request, &in.warm, &what);
    return err ? err : pfs_branch_set(vol, name, what, &in);
}

int pfs_op_branch_warm(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    const struct pfs_branch_ref *ref;
    const int err = pfs_catalog_get_branch(c, pfs_arg_text(request, "name"), &ref);

    if (!err) {
        pfs_json_set_text(answer, "warm_pgdata", *ref->warm.pgdata ? ref->warm.pgdata : NULL);
        pfs_json_set_uint(answer, "warm_bytes", ref->warm.limit_bytes);
    }
    pfs_volume_catalog_put(node->volume, c);
    return err;
}
