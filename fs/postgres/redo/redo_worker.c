#include "fs/postgres/redo/redo_worker.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/detach.h"
#include "fs/postgres/redo/page_record.h"

#define NICE  5
#define TRIES 2
/* The redo process notes each dropped page that it meets, so it is replaced now and then. */
#define WAL_MAX_BYTES (UINT64_C(1) << 30)

struct lsn_pair {
    pfs_lsn ours, real;
};

struct redo_worker {
    const struct pfs_redo_setup *setup;
    struct pfs_redo_process process;
    int server_pidfd;
    struct pfs_buf request, answer, image;

    /* About the current request. */
    struct lsn_pair *lsns; /* for each record that was written, in their order */
    struct used_file {
        uint32_t number, fork, nth;
        int fd;
    } * files;
    size_t n_lsns, n_files;
};

/* --- the files of the redo process ------------------------------------------------------------ */

static int use_file(struct redo_worker *w, uint32_t number, uint32_t fork, uint32_t block, int *fd)
{
    struct used_file f = {number, fork, block / PFS_FILE_BLOCKS, -1};
    int err;

    for (size_t i = 0; i < w->n_files; i++) {
        *fd = w->files[i].fd;
        if (w->files[i].number == number && w->files[i].fork == fork && w->files[i].nth == f.nth)
            return 0;
    }
    if ((err = pfs_array_grow(&w->files, w->n_files, 1, sizeof(f))))
        return err;
    *fd = f.fd = open(pfs_fork_name(PFS_REDO_DATABASE, number, fork, f.nth).s, O_RDWR | O_CLOEXEC);
    if (f.fd < 0)
        return pfs_fail_errno(errno, "opening a file of the redo process");
    w->files[w->n_files++] = f;
    return 0;
}

static void empty_used_files(struct redo_worker *w)
{
    while (w->n_files > 0) {
        const int fd = w->files[--w->n_files].fd;

        (void)fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0,
                        PFS_FILE_BLOCKS * PFS_REDO_PAGE);
        close(fd);
    }
}

static off_t offset_of(uint32_t block)
{
    return (off_t)(block % PFS_FILE_BLOCKS * PFS_REDO_PAGE);
}

static int prepare_page(struct redo_worker *w, const struct pfs_pg_block_ref *ref)
{
    /* The header of an empty page with a very high LSN, and enough special space for any access
     * method. */
    static const uint16_t applied[] = {0, 0x7000, 0, 0, 0, 0, 24, 8128, 8128, 8192 | 4};
    int fd = -1;
    const int err = use_file(w, ref->file.number, ref->fork, ref->block, &fd);

    if (!err && ref->file.number == PFS_REDO_APPLIED &&
        pwrite(fd, applied, sizeof(applied), offset_of(ref->block)) != sizeof(applied))
        return pfs_fail_errno(errno, "writing a page for the redo process");
    return err;
}

/* --- records in ------------------------------------------------------------------------------- */

static int add_record(struct redo_worker *w, const unsigned char *record, pfs_lsn real_end)
{
    struct pfs_pg_record_parts parts;
    int err = pfs_page_record_decode(record, (uint16_t)w->setup->offer.magic, &parts);

    for (unsigned i = 0; !err && i < parts.n_blocks; i++)
        if (parts.blocks[i].fork == PFS_FORK_MAIN)
            err = prepare_page(w, &parts.blocks[i]);
    if (!err)
        err = pfs_wal_writer_add(&w->process.wal, record);
    if (!err)
        err = pfs_array_grow(&w->lsns, w->n_lsns, 1, sizeof(*w->lsns));
    if (!err)
        w->lsns[w->n_lsns++] = (struct lsn_pair){w->process.wal.at, real_end};
    return err;
}

/* *at is at the job's page, and is moved past its records. */
static int add_job(struct redo_worker *w, const struct pfs_redo_job *job, const unsigned char **at)
{
    int err;

    w->image.len = 0;
    err = pfs_page_record_image(*at, (uint16_t)w->setup->offer.magic, job->fork, job->block,
                                &w->image);
    if (!err)
        err = add_record(w, w->image.data, pfs_data_page_lsn(*at));
    *at += PFS_REDO_PAGE;
    for (uint32_t i = 0; i < job->n_records && !err; i++) {
        const unsigned char *record = *at + sizeof(pfs_lsn);

        err = add_record(w, record, pfs_get64(*at));
        *at = record + pfs_get32(record);
    }
    return err;
}

/* --- pages out -------------------------------------------------------------------------------- */

static int compare_ours(const void *a, const void *b)
{
    const struct lsn_pair *x = a, *y = b;

    return (x->ours > y->ours) - (x->ours < y->ours);
}

/* If redo has put one of our LSNs here, replace it with the real one. */
static int restore_lsn(const struct redo_worker *w, unsigned char *at)
{
    const struct lsn_pair key = {.ours = pfs_data_page_lsn(at)};
    const struct lsn_pair *pair = bsearch(&key, w->lsns, w->n_lsns, sizeof(key), compare_ours);

    if (pair)
        pfs_data_page_set_lsn(at, pair->real);
    else if (key.ours >= PFS_REDO_FIRST_LSN)
        return pfs_fail(PFS_EIO, "a redone page has an unknown LSN");
    return 0;
}

/* GiST keeps the LSN of a page's last split at the start of its 16 bytes. */
static unsigned char *gist_lsn_of(unsigned char *page)
{
    enum { SPECIAL_AT = 16, GIST_AT = PFS_REDO_PAGE - 16, GIST_ID = 0xFF81 };
    const bool is_gist =
        pfs_get16(page + SPECIAL_AT) == GIST_AT && pfs_get16(page + PFS_REDO_PAGE - 2) == GIST_ID;

    return is_gist ? page + GIST_AT : NULL;
}

static int take_page(struct redo_worker *w, const struct pfs_redo_job *job)
{
    unsigned char page[PFS_REDO_PAGE];
    int fd = -1, err = use_file(w, PFS_REDO_WANTED, job->fork, job->block, &fd);

    if (err)
        return err;
    if (pread(fd, page, sizeof(page), offset_of(job->block)) != sizeof(page))
        return pfs_fail(PFS_EIO, "a redone page can't be read");
    if (job->fork == PFS_FORK_MAIN && job->n_records > 0 && pfs_data_page_lsn(page) == 0)
        return pfs_fail(PFS_EIO, "a page wasn't redone");
    if (pfs_data_page_lsn(page) == 0) /* an empty map is initialized by a read, but not stored */
        memset(page, 0, sizeof(page));
    err = restore_lsn(w, page);
    if (!err && gist_lsn_of(page))
        err = restore_lsn(w, gist_lsn_of(page));
    return err ? err : pfs_buf_add(&w->answer, page, sizeof(page));
}

/* --- messages --------------------------------------------------------------------------------- */

static int redo_pages(struct redo_worker *w)
{
    const unsigned char *at = w->request.data, *end = at + w->request.len;
    struct pfs_redo_job jobs[PFS_REDO_JOBS_MAX];
    unsigned n = 0;
    int err = w->process.server ? 0 : pfs_redo_process_start(w->setup, &w->process);

    w->n_lsns = w->answer.len = 0;
    for (; at < end && n < PFS_REDO_JOBS_MAX && !err; n++) {
        memcpy(&jobs[n], at, sizeof(*jobs));
        at += sizeof(*jobs);
        err = add_job(w, &jobs[n], &at);
    }
    if (!err)
        err = pfs_redo_process_replay(&w->process);
    for (unsigned i = 0; i < n && !err; i++)
        err = take_page(w, &jobs[i]);
    empty_used_files(w);
    return err;
}

static int answer_pages(struct redo_worker *w)
{
    int err = redo_pages(w);

    for (unsigned tries = 1; err && tries < TRIES; tries++) {
        pfs_redo_process_stop(&w->process);
        err = redo_pages(w);
    }
    if (!err && w->process.wal.at - PFS_REDO_FIRST_LSN > WAL_MAX_BYTES)
        pfs_redo_process_stop(&w->process);
    return err;
}

/* The file that runs, which may differ from the one that was started, and our one setting. */
static uint64_t name_program(const struct redo_worker *w)
{
    struct stat st;

    if (stat(pfs_path("/proc/%d/exe", (int)w->process.server).s, &st) != 0)
        return 0;
    return pfs_checksum(
        (uint64_t[]){st.st_dev, st.st_ino, (uint64_t)st.st_ctim.tv_sec, w->setup->logs_hints},
        4 * sizeof(uint64_t));
}

static int answer_introduction(struct redo_worker *w)
{
    const pid_t server = (pid_t)pfs_get32(w->request.data);
    const uint64_t program = name_program(w);

    w->answer.len = 0;
    if (server && (w->server_pidfd = (int)syscall(SYS_pidfd_open, server, 0)) < 0)
        return pfs_fail_errno(errno, "watching the server");
    return pfs_buf_add(&w->answer, &program, sizeof(program));
}

/* After an error the mount gives up, so that is the answer to everything. */
void pfs_redo_worker_serve(const struct pfs_redo_setup *setup)
{
    struct redo_worker w = {.setup = setup, .server_pidfd = -1};
    int type, err;

    (void)prctl(PR_SET_NAME, PFS_REDO_WORKER_NAME);
    (void)!nice(NICE);
    err = pfs_redo_process_start(setup, &w.process);
    pfs_buf_init(&w.request, PFS_REDO_MESSAGE_MAX);
    pfs_buf_init(&w.answer, PFS_REDO_MESSAGE_MAX);
    pfs_buf_init(&w.image, PFS_REDO_MESSAGE_MAX);
    while ((type = pfs_redo_receive(PFS_REDO_WORKER_FD, &w.request)) >= 0 &&
           type != PFS_REDO_GOODBYE) {
        if (!err)
            err = type == PFS_REDO_SERVER ? answer_introduction(&w) : answer_pages(&w);
        if (err ? pfs_redo_send_error(PFS_REDO_WORKER_FD, err)
                : pfs_redo_send(PFS_REDO_WORKER_FD, PFS_REDO_ANSWER, w.answer.data, w.answer.len))
            break;
    }
    if (type != PFS_REDO_GOODBYE && w.server_pidfd >= 0)
        (void)syscall(SYS_pidfd_send_signal, w.server_pidfd, SIGQUIT, NULL, 0);
    pfs_redo_process_stop(&w.process);
}

/* Other descriptors would keep the token open, or the caller's pipes. SIGTERM is ignored, since a
 * server that is stopped along with the worker needs it for its last checkpoint. */
int pfs_redo_worker_fork(const struct pfs_redo_setup *setup, int mount_fd)
{
    const pid_t worker = pfs_detach(&(struct pfs_detach){.what = "starting the redo worker",
                                                         .keep_fds = &mount_fd,
                                                         .n_keep_fds = 1,
                                                         .ignored_signal = SIGTERM,
                                                         .parentage = PFS_DETACH_ORPHAN});

    if (worker != 0)
        return worker < 0 ? worker : 0;
    if (dup2(mount_fd, PFS_REDO_WORKER_FD) < 0)
        _exit(1);
    if (mount_fd != PFS_REDO_WORKER_FD)
        close(mount_fd);
    pfs_redo_worker_serve(setup);
    _exit(0);
}
