#include "fs/mount/store_trial.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/beneath.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/problems.h"
#include "base/textfile.h"
#include "fs/layout/root.h"
#include "fs/remote/home_place.h"

#define REQUESTS_NS (20 * PFS_NS_PER_S)
#define PROGRAM_NS  (40 * PFS_NS_PER_S)
#define OPTIONS_MAX ((size_t)1 << 20)

static int read_and_write(struct pfs_objstore *store)
{
    const struct pfs_obj_call call = {.deadline_ns = pfs_mono_ns() + REQUESTS_NS};
    const struct pfs_path name = pfs_path(PFS_OBJ_SCRATCH "%016" PRIx64, pfs_random_id());
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;
    int err = pfs_root_get(store, &call, &root, etag);

    if (err)
        return err;
    pfs_root_release(&root);
    err = pfs_obj_put(store, &call, name.s, "\n", 1, PFS_OBJ_IF_ABSENT, NULL, NULL);
    if (!err) /* a mount works with keys that may not delete */
        (void)!pfs_obj_remove(store, &call, &(const char *){name.s}, 1);
    return err;
}

int pfs_store_trial_here(const char *dir, const char *options)
{
    struct pfs_problems *problems = NULL; /* with these, it searches for keys as a mount does */
    struct pfs_objstore *store = NULL;
    struct pfs_home home;
    int err = pfs_home_find(dir, &home);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    err = pfs_problems_create(&problems);
    if (!err)
        err = pfs_home_open_store(dir, &home, options, problems, &store);
    if (!err)
        err = read_and_write(store);
    pfs_objstore_close(store);
    if (problems)
        pfs_problems_destroy(problems);
    pfs_home_release(&home);
    return err;
}

int pfs_store_trial_answer(const char *dir)
{
    struct pfs_buf options;
    int err;

    pfs_buf_init(&options, OPTIONS_MAX);
    err = pfs_textfile_read_verbatim(NULL, "/proc/self/fd/0", &options);
    if (!err)
        err = pfs_store_trial_here(dir, (const char *)options.data);
    pfs_textfile_wipe(&options);
    return err;
}

static int run_program(const char *const *args, const char *cwd, int options_fd)
{
    struct pfs_child child = {.args = args,
                              .dir = access(cwd, X_OK) == 0 ? cwd : "/",
                              .in = options_fd,
                              .out = PFS_CHILD_CAPTURE,
                              .err = PFS_CHILD_NULL,
                              .group = PFS_CHILD_OWN_GROUP,
                              .deadline_ns = pfs_mono_ns() + PROGRAM_NS};
    int err = pfs_child_run(&child);

    if (!err && child.status != 0)
        err = pfs_fail(PFS_EIO, "%s",
                       *child.out_text ? pfs_textfile_trim(child.out_text) : "its trial has died");
    pfs_child_release(&child);
    return err;
}

int pfs_store_trial_run(const char *program, const char *cwd, const struct pfs_mount_options *opt)
{
    const char *options = opt->home_options ? opt->home_options : "";
    bool has_store;
    int fd, err = pfs_check_exists(opt->volume, "home", &has_store);

    if (err || !has_store)
        return err;
    fd = memfd_create("pagefs-options", MFD_CLOEXEC); /* they may have secrets */
    if (fd < 0 || write(fd, options, strlen(options)) != (ssize_t)strlen(options))
        err = pfs_fail_errno(errno, "passing on its options");
    else
        err = run_program(PFS_ARGS(program, "--try-store", opt->volume), cwd, fd);
    pfs_close_quietly(fd);
    if (!err)
        return 0;
    return pfs_fail(
        PFS_EINVAL,
        "nothing was changed, since the new process couldn't use the store: %s. It gets the "
        "mount's environment, not this command's: see \"Changing keys\" in pagefs-objstore(8)",
        pfs_err_message());
}
