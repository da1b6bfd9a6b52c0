#include "objstore/auth/auth_process.h"

#include <sys/wait.h>

#include "base/cancel.h"
#include "base/start_dir.h"
#include "base/textfile.h"
#include "base/user_dir.h"
#include "objstore/auth/auth_keys.h"

#define PRINTED_MAX 65536

int pfs_auth_run(struct pfs_child *child)
{
    int err;

    child->in = PFS_CHILD_NULL;
    child->out = child->err = PFS_CHILD_CAPTURE;
    child->group = PFS_CHILD_OWN_GROUP;
    child->cancelable = true;
    child->capture_max = PRINTED_MAX;
    /* Other requests need these keys, too, so one caller's deadline must not end the program. */
    const unsigned ignored = pfs_cancel_ignore(PFS_CANCEL_ALL & ~PFS_CANCEL_FLAG);

    err = pfs_child_run(child);
    pfs_cancel_restore(ignored);
    if (err || child->status <= 0) /* if the status is unknown, what it has printed decides */
        return err;
    return pfs_fail(PFS_EACCES, "it failed (%s %d): %.600s",
                    WIFEXITED(child->status) ? "exit code" : "signal",
                    WIFEXITED(child->status) ? WEXITSTATUS(child->status) : WTERMSIG(child->status),
                    pfs_textfile_trim(child->err_text));
}

int pfs_auth_process(const char *command, uint64_t deadline_ns, struct pfs_auth_keys *keys)
{
    const struct pfs_path home = pfs_path("HOME=%s", pfs_user_home().s); /* for a "~" in it */
    struct pfs_child child = {.args = PFS_ARGS("/usr/bin/env", home.s, "/bin/sh", "-c", command),
                              .dir = pfs_start_dir_for_child(),
                              .deadline_ns = deadline_ns};
    int err = pfs_auth_run(&child);

    if (!err)
        err = pfs_auth_keys_parse("its output", child.out_text, "SessionToken", keys);
    pfs_child_release(&child);
    return err ? pfs_context(err, "credential_process '%.200s'", command) : 0;
}
