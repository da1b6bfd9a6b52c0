/* A spool gives back exactly what it was given, or says that it has forgotten it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "pg/logical/change_spool.h"

#define MIB            (1 << 20)
#define CAPACITY_BYTES (4 * MIB + 1) /* so that messages straddle the end of the ring */
#define MESSAGES       3000

static char data[6 * MIB];

/* Most are small. Each seventh is a keepalive, and a few are larger than the memory. */
static struct pfs_pg_wal_message message_of(unsigned number)
{
    const size_t len_bytes = number % 500 == 499 ? MIB + 1 : number * 7919 % 20000;

    if (number % 7 == 0)
        return (struct pfs_pg_wal_message){.lsn = number};
    return (struct pfs_pg_wal_message){number, data + number, len_bytes};
}

static void add(struct pfs_change_spool *spool, struct pfs_pg_wal_message m)
{
    pfs_change_spool_add(spool, &m);
    assert_true(spool->tail.cap <= PFS_CHANGE_SPOOL_MEMORY_BYTES);
}

static void expect_again(struct pfs_change_spool *spool, uint64_t offset, unsigned first,
                         unsigned last)
{
    struct pfs_pg_wal_message m;

    assert_true(pfs_change_spool_seek(spool, offset));
    for (unsigned i = first; i <= last; i++) {
        const struct pfs_pg_wal_message wanted = message_of(i);

        assert_int_equal(pfs_change_spool_read(spool, &m), 1);
        assert_int_equal(m.lsn, wanted.lsn);
        assert_int_equal(m.len_bytes, wanted.len_bytes);
        assert_int_equal(m.data != NULL, wanted.data != NULL);
        assert_true(!m.data || !wanted.data ||
                    (memcmp(m.data, wanted.data, m.len_bytes) == 0 && !m.data[m.len_bytes]));
    }
    assert_int_equal(pfs_change_spool_read(spool, &m), 0);
}

static off_t file_bytes(const struct pfs_change_spool *spool)
{
    struct stat st;

    assert_int_equal(fstat(spool->fd, &st), 0);
    return st.st_size;
}

static void test_change_spool__goes_round(void **state)
{
    static uint64_t offsets[MESSAGES];
    struct pfs_change_spool spool;

    (void)state;
    pfs_change_spool_init(&spool, P_tmpdir, CAPACITY_BYTES);
    for (unsigned i = 0; i < MESSAGES; i++) {
        const unsigned oldest = i < 200 ? 0 : i - 200;

        offsets[i] = spool.next;
        add(&spool, message_of(i));
        pfs_change_spool_trim(&spool, offsets[oldest]);
        if (i % 50 == 0)
            expect_again(&spool, offsets[oldest], oldest, i);
        assert_true(oldest == 0 || !pfs_change_spool_seek(&spool, offsets[oldest - 1]));
    }
    assert_int_equal(file_bytes(&spool), CAPACITY_BYTES);
    pfs_change_spool_trim(&spool, spool.next);
    assert_int_equal(file_bytes(&spool), 0);
    pfs_change_spool_release(&spool);
}

static void test_change_spool__forgets_what_it_can_not_keep(void **state)
{
    static const struct {
        const char *dir;
        size_t len_bytes;
    } cases[] = {{P_tmpdir, CAPACITY_BYTES}, {"/no/such/directory", MIB}};

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_change_spool spool;

        pfs_change_spool_init(&spool, cases[i].dir, CAPACITY_BYTES);
        add(&spool, message_of(1));
        expect_again(&spool, 0, 1, 1);
        add(&spool, (struct pfs_pg_wal_message){2, data, cases[i].len_bytes});
        assert_false(pfs_change_spool_seek(&spool, 0));
        const uint64_t offset = spool.next;

        add(&spool, message_of(3));
        expect_again(&spool, offset, 3, 3);
        pfs_change_spool_release(&spool);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_change_spool__goes_round),
        cmocka_unit_test(test_change_spool__forgets_what_it_can_not_keep),
    };

    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (char)(i * 2654435761U >> 24);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
