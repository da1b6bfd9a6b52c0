#include "tests/lib/redo_fixture.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/postgres/cluster_state.h"
#include "fs/postgres/pgfiles.h"
#include "fs/postgres/redo/summary_cache.h"
#include "fs/tree/tree_liveness.h"
#include "tests/lib/pg_sample.h"

static const struct pfs_cred owner = {.uid = 100, .gid = 200};

#define must(call) redo_expect(#call, call, NULL)

void redo_expect(const char *row, int result, const char *words)
{
    if (words ? result >= 0 || !strstr(pfs_err_message(), words) : result != 0)
        fail_msg("%s: %s, instead of %s", row, result < 0 ? pfs_err_message() : "no error",
                 words ? words : "success");
}

/* --- the volume ------------------------------------------------------------------------------- */

static void open_branch(struct redo_fixture *x, uint32_t id)
{
    struct pfs_tree_config config = {.branch_id = id,
                                     .name_seed = pfs_volume_dir_info(x->volume_dir)->name_seed,
                                     .observer = &pfs_pg_observer};

    must(pfs_volume_branch(x->volume, id, &config.store));
    must(pfs_tree_open(&config, &x->tree));
    x->trees[x->n_trees++] = x->tree;
}

int redo_setup(void **state)
{
    struct redo_fixture *x = calloc(1, sizeof(*x));
    struct pfs_volume_config config = {.liveness = &pfs_tree_liveness};

    pg_dir_make(x->dir);
    must(pfs_volume_dir_create(x->dir, PFS_REDO_PAGE));
    must(pfs_volume_dir_open(x->dir, PFS_VOLUME_WRITE, 0, &x->volume_dir));
    config.volume_dir = x->volume_dir;
    must(pfs_volume_open(&config, &x->volume));
    open_branch(x, 1);
    *state = x;
    return 0;
}

static void close_cluster(struct redo_fixture *x)
{
    pfs_lazy_files_close(&x->files);
    pfs_redo_index_release(&x->index);
    pfs_crashed_close(&x->cluster);
}

int redo_teardown(void **state)
{
    struct redo_fixture *x = *state;

    close_cluster(x);
    (void)pfs_summary_cache_trim(x->volume, 0);
    while (x->n_trees > 0) {
        struct pfs_store *store = pfs_tree_store(x->trees[--x->n_trees]);

        pfs_tree_close(x->trees[x->n_trees]);
        pfs_volume_put(x->volume, store);
    }
    pfs_volume_abandon(x->volume);
    pfs_volume_dir_close(x->volume_dir);
    pg_dir_remove(x->dir);
    free(x);
    return 0;
}

void redo_fork(struct redo_fixture *x, const char *from, const char *name)
{
    struct pfs_point point;

    close_cluster(x);
    must(pfs_point_resolve(x->volume, from, &point));
    must(pfs_branch_create(x->volume, name, &point, &(struct pfs_branch_options){0}));
    must(pfs_point_resolve(x->volume, name, &point));
    open_branch(x, point.branch);
}

/* --- files ------------------------------------------------------------------------------------ */

uint64_t redo_find(struct redo_fixture *x, const char *path)
{
    uint64_t ino;

    must(pfs_pg_find_path(x->tree, x->data, path, &ino));
    return ino;
}

static uint64_t parent_of(struct redo_fixture *x, const char *path, const char **name)
{
    const char *slash = strrchr(path, '/');

    *name = slash ? slash + 1 : path;
    return redo_find(x, pfs_path("%.*s", (int)(*name - path), path).s);
}

static void make_dir(struct redo_fixture *x, const char *path)
{
    const char *name;
    const uint64_t parent = parent_of(x, path, &name);

    must(pfs_tree_mkdir(x->tree, parent, name, 0700, &owner, &(struct pfs_attr){0}));
}

static uint64_t find_or_create(struct redo_fixture *x, const char *path)
{
    struct pfs_attr attr = {.ino = redo_find(x, path)};
    const char *name;
    const uint64_t parent = parent_of(x, path, &name);

    if (!attr.ino)
        must(pfs_tree_mknod(x->tree, parent, name, S_IFREG | 0600, 0, &owner, &attr));
    return attr.ino;
}

void redo_write(struct redo_fixture *x, const char *path, const void *bytes, size_t len,
                uint64_t off)
{
    struct pfs_handle *file;

    must(pfs_tree_open_file(x->tree, find_or_create(x, path), O_RDWR, &file));
    must(pfs_file_write(x->tree, file, bytes, len, off, 0));
    pfs_tree_release(x->tree, file);
}

void redo_read(struct redo_fixture *x, const char *path, void *bytes, size_t len, uint64_t off)
{
    struct pfs_handle *file;
    size_t got;

    memset(bytes, 0, len);
    must(pfs_tree_open_file(x->tree, redo_find(x, path), O_RDONLY, &file));
    must(pfs_file_read(x->tree, file, bytes, len, off, &got));
    pfs_tree_release(x->tree, file);
}

void redo_resize(struct redo_fixture *x, const char *path, uint64_t size_bytes)
{
    struct pfs_attr attr = {.size = size_bytes};

    must(pfs_tree_setattr(x->tree, find_or_create(x, path), PFS_SET_SIZE, &attr, &attr));
}

void redo_remove(struct redo_fixture *x, const char *path)
{
    const char *name;
    const uint64_t parent = parent_of(x, path, &name);

    must(pfs_tree_unlink(x->tree, parent, name));
}

uint64_t redo_size(struct redo_fixture *x, const char *path)
{
    struct pfs_attr attr;

    must(pfs_tree_getattr(x->tree, redo_find(x, path), &attr));
    return attr.size;
}

struct pfs_fork_name redo_path(unsigned fork, uint32_t block)
{
    return pfs_fork_name(REDO_DATABASE, TABLE, fork, block / PFS_FILE_BLOCKS);
}

void redo_store_page(struct redo_fixture *x, unsigned fork, uint32_t block, pfs_lsn lsn)
{
    unsigned char page[PFS_REDO_PAGE];

    pfs_data_page_init(page);
    pfs_data_page_set_lsn(page, lsn);
    page[REDO_TEXT_AT] = 'S';
    pfs_data_page_set_checksum(page, block);
    redo_write(x, redo_path(fork, block).s, page, sizeof(page),
               block % PFS_FILE_BLOCKS * PFS_REDO_PAGE);
}

void redo_read_page(struct redo_fixture *x, unsigned fork, uint32_t block, unsigned char *page)
{
    redo_read(x, redo_path(fork, block).s, page, PFS_REDO_PAGE,
              block % PFS_FILE_BLOCKS * PFS_REDO_PAGE);
}

struct pfs_path redo_page_text(struct redo_fixture *x, unsigned fork, uint32_t block)
{
    unsigned char page[PFS_REDO_PAGE];

    redo_read_page(x, fork, block, page);
    return pfs_path("%s", (char *)page + REDO_TEXT_AT);
}

/* --- the cluster ------------------------------------------------------------------------------ */

struct pfs_path redo_segment_path(pfs_lsn lsn)
{
    return pfs_path("pg_wal/%s", pfs_pg_segment_name(1, lsn, REDO_SEGMENT).s);
}

static int write_wal(void *fixture, pfs_lsn lsn, const unsigned char *page)
{
    if (lsn % REDO_SEGMENT == 0)
        redo_resize(fixture, redo_segment_path(lsn).s, REDO_SEGMENT);
    redo_write(fixture, redo_segment_path(lsn).s, page, PFS_REDO_PAGE, lsn % REDO_SEGMENT);
    return 0;
}

static void note_place(struct redo_fixture *x)
{
    if (x->n_records < REDO_KEPT) {
        x->lsn[x->n_records] = x->wal.previous;
        x->end[x->n_records] = x->wal.at;
    }
    must(pfs_wal_writer_flush(&x->wal));
}

void redo_add(struct redo_fixture *x, struct redo_record record)
{
    unsigned char bytes[REDO_RECORD_MAX];

    record.xid = record.xid ? record.xid : 'a' + x->n_records % 26;
    if (record.type == XLOG_SWITCH)
        must(pfs_wal_writer_add_data(&x->wal, XLOG_SWITCH, "", 0));
    else
        must(pfs_wal_writer_add(&x->wal, redo_encode(&record, bytes).bytes));
    x->n_records++;
    note_place(x);
    if (record.type == XLOG_SWITCH)
        x->wal.at = pfs_round_up(x->wal.at, REDO_SEGMENT);
}

void redo_add_all(struct redo_fixture *x, const struct redo_record *list)
{
    for (; list->type; list++)
        redo_add(x, *list);
}

void redo_set(struct redo_fixture *x, enum redo_field field, uint32_t value)
{
    pg_sample_set(x->control.bytes, field, value, CONTROL_CRC);
    redo_write(x, "global/pg_control", &x->control, sizeof(x->control), 0);
}

static void begin_wal(struct redo_fixture *x)
{
    x->wal = (struct pfs_wal_writer){.model = {.page = {.magic = REDO_MAGIC, .timeline = 1},
                                               .system_id = pfs_get64(x->control.bytes),
                                               .segment_bytes = REDO_SEGMENT,
                                               .page_bytes = PFS_REDO_PAGE},
                                     .at = REDO_SEGMENT,
                                     .emit = write_wal,
                                     .ctx = x};
    x->n_records = 0;
    must(pfs_wal_writer_add_data(&x->wal, XLOG_NEXTOID, "1234", 4));
    must(pfs_wal_writer_add_data(&x->wal, XLOG_CHECKPOINT_ONLINE,
                                 x->control.bytes + PFS_CHECKPOINT_AT,
                                 pfs_control_image_checkpoint_bytes(&x->control)));
    note_place(x);
}

void redo_begin(struct redo_fixture *x)
{
    static const char *const dirs[] = {
        "base", "base/5", "global", "pg_twophase", "pg_wal", "pg_wal/archive_status", "pg_xact"};
    const struct pfs_path name = pfs_path("data%u", x->n_clusters++);

    close_cluster(x);
    x->data = PFS_ROOT_INO;
    make_dir(x, name.s);
    x->data = redo_find(x, name.s);
    for (size_t i = 0; i < sizeof(dirs) / sizeof(*dirs); i++)
        make_dir(x, dirs[i]);
    pg_sample_control(15, x->control.bytes);
    begin_wal(x);
    redo_set(x, CONTROL_STATE, PFS_PG_IN_PRODUCTION);
    redo_set(x, CONTROL_CHECKPOINT, (uint32_t)x->lsn[0]);
    redo_set(x, CONTROL_REDO, (uint32_t)x->lsn[0]);
    redo_set(x, CONTROL_TIMELINE, 1);
    redo_set(x, CONTROL_SEGMENT, REDO_SEGMENT);
    redo_set(x, CONTROL_CHECKSUMS, 0);
    for (uint32_t block = 0; block < 4; block++)
        redo_store_page(x, PFS_FORK_MAIN, block, x->end[0]);
    redo_store_page(x, PFS_FORK_VISIBLE, 0, x->end[0]);
    redo_resize(x, pfs_fork_name(REDO_DATABASE, OTHER_TABLE, PFS_FORK_MAIN, 0).s,
                4 * PFS_REDO_PAGE);
}

int redo_open(struct redo_fixture *x)
{
    close_cluster(x);
    return pfs_crashed_open(x->volume, x->tree, x->data, &x->cluster);
}

int redo_index(struct redo_fixture *x)
{
    int err = redo_open(x);

    if (!err)
        err = pfs_redo_index_build(&x->cluster, false, &x->index);
    return err ? err : pfs_lazy_files_open(&x->index, &x->files);
}

/* --- the worker ------------------------------------------------------------------------------- */

/* Returns where the next job begins. */
static const unsigned char *do_job(const unsigned char *at, unsigned char *page)
{
    char *text = (char *)page + REDO_TEXT_AT;
    struct pfs_redo_job job;

    memcpy(&job, at, sizeof(job));
    memcpy(page, at + sizeof(job), PFS_REDO_PAGE);
    at += sizeof(job) + PFS_REDO_PAGE;
    if (pfs_data_page_is_new(page)) {
        pfs_data_page_init(page);
        *text = '-';
    }
    for (uint32_t i = 0; i < job.n_records; i++) {
        const unsigned char *record = at + sizeof(pfs_lsn);
        const struct pfs_pg_file_id theirs = {FILE_OF(TABLE)};
        const bool is_isolated = !memmem(record, pfs_get32(record), &theirs, sizeof(theirs));

        pfs_data_page_set_lsn(page, pfs_get64(at));
        text[strlen(text)] = is_isolated ? (char)record[PFS_RECORD_XID_AT] : '?';
        at = record + pfs_get32(record);
    }
    return at;
}

static int answer(struct redo_worker_stub *w, int type, const struct pfs_buf *request)
{
    static unsigned char pages[PFS_REDO_JOBS_MAX][PFS_REDO_PAGE];
    size_t n = 0;

    while (w->behavior == WORKER_STALLS)
        usleep(1000);
    if (w->behavior == WORKER_FAILS)
        return pfs_redo_send_error(w->fd, pfs_fail(PFS_EIO, "the worker has failed"));
    if (type == PFS_REDO_SERVER)
        return pfs_redo_send(w->fd, PFS_REDO_ANSWER, &(uint64_t){1}, sizeof(uint64_t));
    if (type == PFS_REDO_PAGES) {
        w->n_rounds++;
        for (const unsigned char *at = request->data; at < request->data + request->len; n++)
            at = do_job(at, pages[n]);
    }
    return pfs_redo_send(w->fd, PFS_REDO_ANSWER, pages,
                         n * PFS_REDO_PAGE - (n && w->behavior == WORKER_ANSWERS_SHORT));
}

static void *serve(void *worker)
{
    struct redo_worker_stub *w = worker;
    struct pfs_buf request;
    int type;

    pfs_buf_init(&request, PFS_REDO_MESSAGE_MAX);
    while ((type = pfs_redo_receive(w->fd, &request)) >= 0) {
        if (type == PFS_REDO_OFFER) {
            memcpy(&w->offer, request.data, sizeof(w->offer));
            w->has_offer = true;
        } else if (type == PFS_REDO_GOODBYE) {
            w->has_goodbye = true;
        } else if (answer(w, type, &request)) {
            break;
        }
    }
    pfs_buf_release(&request);
    w->last_error = pfs_path("%s", pfs_err_message());
    w->has_ended = true;
    return NULL;
}

void redo_worker_start(struct redo_worker_stub *w)
{
    int ends[2];

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
    *w = (struct redo_worker_stub){.mount_fd = ends[0], .fd = ends[1]};
    assert_int_equal(pthread_create(&w->thread, NULL, serve, w), 0);
}

void redo_worker_stop(struct redo_worker_stub *w)
{
    (void)shutdown(w->fd, SHUT_RDWR);
    pthread_join(w->thread, NULL);
    close(w->fd);
}
