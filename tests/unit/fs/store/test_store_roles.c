/* Roles of stores, between processes and real safekeepers: one process writes a branch all the
 * time, while this one follows it, opens a child upon it, and writes to that. The writer of the
 * parent is not disturbed, until whoever wants the branch itself takes it over. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "consensus/client/quorum.h"
#include "fs/store/store.h"
#include "tests/lib/memio.h"
#include "tests/lib/skprocs.h"

#define UUID    "0123456789abcde"
#define FENCED  UINT64_MAX /* what the writer says last */
#define FAILED  (UINT64_MAX - 1)
#define WRITTEN 50

static struct pfs_io *new_disk(void)
{
    struct pfs_io *io = memio_create();

    assert_int_equal(io->ops->mkdir(io, "branches"), 0);
    assert_int_equal(io->ops->mkdir(io, "branches/1"), 0);
    assert_int_equal(io->ops->mkdir(io, "branches/2"), 0);
    return io;
}

static struct pfs_quorum *connect_quorum(const struct skprocs *s)
{
    struct pfs_quorum_config config = {.members = skprocs_members(s, 1, 3)};
    struct pfs_quorum *q;

    memcpy(config.uuid, UUID, 16);
    assert_int_equal(pfs_quorum_create(&config, &q), 0);
    assert_int_equal(pfs_quorum_learn(q, 60000, &config.members), 0);
    assert_int_equal(pfs_quorum_set_members(q, &config.members), 0);
    return q;
}

static struct pfs_store_config config_of(struct pfs_io *io, struct pfs_quorum *q)
{
    return (struct pfs_store_config){.io = io,
                                     .dir = "branches/1",
                                     .uuid = UUID,
                                     .branch_id = 1,
                                     .page_size = 4096,
                                     .replicated = true,
                                     .replication = pfs_quorum_replication(q)};
}

static int put(struct pfs_store *store, uint64_t ino, uint64_t value, pfs_lsn *lsn)
{
    const struct pfs_entry entry = {.key = pfs_key(PFS_KEY_INODE, ino, 0),
                                    .kind = PFS_KIND_VALUE,
                                    .data = &value,
                                    .len = sizeof(value)};
    int err = pfs_store_commit(store, PFS_OP_SETATTR, &entry, 1, lsn);

    return err ? err : pfs_store_sync(store, *lsn);
}

static uint64_t get(struct pfs_store *store, uint64_t ino)
{
    const struct pfs_key key = pfs_key(PFS_KEY_INODE, ino, 0);
    struct pfs_buf value;
    uint64_t number = 0;

    pfs_buf_init(&value, 4096);
    if (pfs_store_get(store, &key, PFS_LSN_MAX, &value, NULL) == 0)
        memcpy(&number, value.data, sizeof(number));
    pfs_buf_release(&value);
    return number;
}

/* The other process: says each number that is durable. */
static void write_for_ever(const struct skprocs *s, int out)
{
    struct pfs_quorum *q = connect_quorum(s);
    struct pfs_store_config config = config_of(new_disk(), q);
    struct pfs_store *store;
    uint64_t number = 0;
    pfs_lsn lsn;
    int err;

    config.fresh = true;
    assert_int_equal(pfs_store_create(&config), 0);
    assert_int_equal(pfs_store_open(&config, &store), 0);
    while ((err = put(store, 7, ++number, &lsn)) == 0)
        if (write(out, &number, sizeof(number)) != sizeof(number))
            _exit(1);
    number = err == PFS_EFENCED ? FENCED : FAILED;
    _exit(write(out, &number, sizeof(number)) != sizeof(number));
}

static uint64_t heard(int from)
{
    uint64_t number;

    assert_int_equal(read(from, &number, sizeof(number)), sizeof(number));
    return number;
}

static void test_store_roles__a_child_beside_its_parents_writer(void **state)
{
    struct pfs_store_config config, child_config;
    struct pfs_store *parent, *child;
    struct pfs_quorum *q;
    struct skprocs s;
    uint64_t number = 0, forked;
    pfs_lsn lsn;
    pid_t writer;
    int fds[2];

    (void)state;
    skprocs_begin(&s);
    for (unsigned i = 1; i <= 3; i++)
        skproc_start(&s, i);
    assert_int_equal(pipe(fds), 0);
    writer = fork();
    if (writer == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        write_for_ever(&s, fds[1]);
    }
    close(fds[1]);
    while (number < WRITTEN)
        number = heard(fds[0]);

    q = connect_quorum(&s);
    config = config_of(new_disk(), q);
    config.role = PFS_STORE_FOLLOWER;
    assert_int_equal(pfs_store_create(&config), 0);
    if (pfs_store_open(&config, &parent))
        fail_msg("open: %s", pfs_err_message());
    assert_int_equal(pfs_store_follow(parent, 0), 0);
    forked = get(parent, 7);
    assert_true(forked > 0);

    child_config = config_of(config.io, q);
    child_config.dir = "branches/2";
    child_config.branch_id = 2;
    child_config.parent = parent;
    child_config.fork = pfs_store_head(parent);
    child_config.start = pfs_store_child_start(parent, child_config.fork);
    child_config.fresh = true;
    assert_int_equal(pfs_store_create(&child_config), 0);
    assert_int_equal(pfs_store_open(&child_config, &child), 0);
    for (unsigned i = 0; i < WRITTEN; i++) {
        assert_int_equal(put(child, 8, i, &lsn), 0);
        number = heard(fds[0]); /* the parent's writer goes on */
        assert_in_range(number, 1, FAILED - 1);
    }
    assert_int_equal(get(child, 8), WRITTEN - 1);
    assert_int_equal(get(child, 7), forked);
    assert_int_equal(pfs_store_close(child), 0);

    assert_int_equal(pfs_store_lead(parent), 0);
    while (number < FAILED)
        number = heard(fds[0]);
    assert_true(number == FENCED);
    assert_int_equal(put(parent, 7, 5, &lsn), 0);
    assert_int_equal(get(parent, 7), 5);
    assert_int_equal(pfs_store_close(parent), 0);
    pfs_quorum_destroy(q);
    config.io->ops->destroy(config.io);
    assert_int_equal(waitpid(writer, NULL, 0), writer);
    close(fds[0]);
    skprocs_end(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_store_roles__a_child_beside_its_parents_writer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
