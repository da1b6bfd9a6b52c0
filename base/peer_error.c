#include "base/peer_error.h"

#include <fnmatch.h>
#include <string.h>

#include "base/json.h"

#define STANDS_BY "it stands by, and another has the volume"

/* The reasons that pass between processes, and the code and message that imply each. */
static const struct {
    const char *name;
    int err;
    const char *pattern;
} reasons[PFS_REASONS] = {
    [PFS_REASON_UNKNOWN_OPERATION] = {"unknown_operation", PFS_EINVAL,
                                      PFS_SAYS_UNKNOWN_OPERATION " '*"},
    [PFS_REASON_UNKNOWN_FIELD] = {"unknown_field", PFS_EINVAL,
                                  "[a-z]*[a-z] " PFS_SAYS_UNKNOWN_FIELD " '*"},
    [PFS_REASON_MAY_NOT_MANAGE] = {"may_not_manage", PFS_EACCES, "*right to manage*"},
    [PFS_REASON_NOT_OWNER] = {"not_owner", PFS_EAGAIN, STANDS_BY "*"},
    [PFS_REASON_COMMITS_WAIT] = {"commits_wait", PFS_EAGAIN, "*" PFS_SAYS_COMMITS_WAIT "*"},
};

int pfs_fail_not_owner(const char *owner)
{
    return pfs_because(PFS_REASON_NOT_OWNER, owner,
                       pfs_fail(PFS_EAGAIN, STANDS_BY "%s%s", *owner ? ": " : "", owner));
}

json_t *pfs_peer_error_json(int err)
{
    const char *reason = reasons[pfs_err_reason(err)].name;

    /* The message may hold a path, or be cut in the middle of a character. */
    return json_pack("{s:s, s:i, s:o, s:s*, s:o*}", "code", pfs_err_name(err), "errno",
                     pfs_err_errno(err), "text", pfs_json_text(pfs_err_message()), "reason", reason,
                     "subject",
                     reason && *pfs_err_subject() ? pfs_json_text(pfs_err_subject()) : NULL);
}

int pfs_peer_error_take_text(int err, const char *message)
{
    pfs_fail(err, "%s", message);
    for (enum pfs_reason r = PFS_REASON_NONE; r < PFS_REASONS; r++) {
        const char *colon = r == PFS_REASON_NOT_OWNER ? strstr(pfs_err_message(), ": ") : NULL;

        if (reasons[r].name && reasons[r].err == err &&
            fnmatch(reasons[r].pattern, pfs_err_message(), 0) == 0)
            return pfs_because(r, colon ? colon + 2 : "", err);
    }
    return err;
}

static int code_named(const char *name)
{
    for (int err = -1; err > PFS_ERR_LIMIT; err--)
        if (strcmp(pfs_err_name(err), name) == 0)
            return err;
    return PFS_EIO;
}

int pfs_peer_error_take(const json_t *error)
{
    const int err = code_named(pfs_json_string(error, "code"));
    const char *text = json_string_value(json_object_get(error, "text"));

    pfs_peer_error_take_text(err, text ? text : pfs_err_text(err));
    for (enum pfs_reason r = PFS_REASON_NONE; r < PFS_REASONS; r++)
        if (reasons[r].name && strcmp(reasons[r].name, pfs_json_string(error, "reason")) == 0)
            pfs_because(r, pfs_json_string(error, "subject"), err);
    return err;
}
