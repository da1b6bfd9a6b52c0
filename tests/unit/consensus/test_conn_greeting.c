/* The greeting as bytes: golden file, damage. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "consensus/link/conn_greeting.h"
#include "tests/lib/golden.h"

#define GOLDEN "conn_greeting_v1.bin"
#define N      4

/* With the versions that pagefs 0.8 sends. */
static const struct pfs_greeting samples[N] = {
    {.role = PFS_ROLE_WRITER,
     .version = PFS_GREETING_OLDEST,
     .want = PFS_WANT_TALK,
     .node = {UINT64_C(0x1122334455667788), 0},
     .uuid = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}},
    {.role = PFS_ROLE_SAFEKEEPER,
     .want = PFS_WANT_TALK,
     .node = {3, UINT64_C(0xfedcba9876543210)},
     .version = PFS_GREETING_OLDEST},
    {.role = PFS_ROLE_TOOL, .want = PFS_WANT_REPORT, .version = PFS_GREETING_OLDEST},
    {.role = PFS_ROLE_FOLLOWER, .want = PFS_WANT_TALK, .version = PFS_GREETING_FOLLOW},
};
static const enum pfs_conn_refusal refusals[N] = {PFS_CONN_WELCOME, PFS_CONN_NO_VOLUME,
                                                  PFS_CONN_NO_VERSION, PFS_CONN_WELCOME};

static void encode_all(unsigned char buf[N * PFS_GREETING_BYTES])
{
    for (int i = 0; i < N; i++)
        pfs_greeting_encode(&samples[i], refusals[i], buf + i * PFS_GREETING_BYTES);
}

static void test_greeting__golden(void **state)
{
    unsigned char golden[N * PFS_GREETING_BYTES + 1], now[N * PFS_GREETING_BYTES];

    (void)state;
    encode_all(now);
    assert_int_equal(golden_read(GOLDEN, golden, sizeof(golden)), sizeof(now));
    assert_memory_equal(golden, now, sizeof(now));
    for (int i = 0; i < N; i++) {
        enum pfs_conn_refusal refused;
        struct pfs_greeting g;

        assert_int_equal(pfs_greeting_decode(golden + i * PFS_GREETING_BYTES, &g, &refused), 0);
        assert_int_equal(g.role, samples[i].role);
        assert_int_equal(g.want, samples[i].want);
        assert_int_equal(refused, refusals[i]);
        assert_true(pfs_peer_id_same(g.node, samples[i].node));
        assert_memory_equal(g.uuid, samples[i].uuid, 16);
    }
}

static void test_greeting__no_flipped_bit_is_taken(void **state)
{
    unsigned char buf[PFS_GREETING_BYTES];
    enum pfs_conn_refusal refused;
    struct pfs_greeting g;

    (void)state;
    pfs_greeting_encode(&samples[0], PFS_CONN_WELCOME, buf);
    for (size_t bit = 0; bit < sizeof(buf) * 8; bit++) {
        buf[bit / 8] ^= 1 << bit % 8;
        assert_int_equal(pfs_greeting_decode(buf, &g, &refused),
                         buf[16] == 0 || buf[16] > PFS_GREETING_VERSION ? PFS_EVERSION
                                                                        : PFS_ECORRUPT);
        buf[bit / 8] ^= 1 << bit % 8;
    }
    assert_int_equal(pfs_greeting_decode(buf, &g, &refused), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_greeting__golden),
        cmocka_unit_test(test_greeting__no_flipped_bit_is_taken),
    };
    unsigned char buf[N * PFS_GREETING_BYTES];

    if (getenv("WRITE_GOLDEN")) {
        encode_all(buf);
        return golden_write(GOLDEN, buf, sizeof(buf)) ? EXIT_FAILURE : EXIT_SUCCESS;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
