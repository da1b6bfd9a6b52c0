/* Messages and the control file as bytes: golden files, damage, limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "tests/lib/consensus_sample.h"
#include "tests/lib/golden.h"

#define GOLDEN_WIRE    "consensus_wire_v1.bin"
#define GOLDEN_CONTROL "consensus_control_v1.bin"
#define ALL_MAX        16384

/* One message with its data; returns its length. */
static size_t encode(const struct pfs_message *m, unsigned char *buf)
{
    size_t len = pfs_wire_encode(m, &sample_whose, buf);

    if (m->data_len > 0)
        memcpy(buf + len, m->data, m->data_len);
    return len + m->data_len;
}

/* All samples behind each other. */
static size_t encode_all(unsigned char *buf)
{
    size_t len = 0;

    for (unsigned type = 1; type < PFS_MSG_LIMIT; type++) {
        struct pfs_message m = sample_message(type);

        len += encode(&m, buf + len);
    }
    return len;
}

static int decode(const unsigned char *buf, struct pfs_wire_storage *storage, struct pfs_message *m,
                  size_t *len_out)
{
    struct pfs_wire_header header;
    int err = pfs_wire_decode_header(buf, &header);

    if (err)
        return err;
    assert_memory_equal(header.whose.uuid, sample_whose.uuid, 16);
    *len_out = pfs_wire_len(&header);
    return pfs_wire_decode(buf, &header, storage, m);
}

static void assert_same_config(const struct pfs_config *x, const struct pfs_config *y)
{
    assert_int_equal(pfs_config_cmp(x->term, x->generation, y->term, y->generation), 0);
    assert_true(pfs_members_same(&x->now, &y->now) && pfs_members_same(&x->next, &y->next));
    for (unsigned i = 0; i < x->now.n; i++)
        assert_string_equal(x->now.at[i].address, y->now.at[i].address);
    for (unsigned i = 0; i < x->next.n; i++)
        assert_string_equal(x->next.at[i].address, y->next.at[i].address);
}

static void assert_same_history(const struct pfs_terms *x, const struct pfs_terms *y)
{
    assert_int_equal(x->n, y->n);
    assert_memory_equal(x->at, y->at, x->n * sizeof(x->at[0]));
}

static void assert_same(const struct pfs_message *x, const struct pfs_message *y)
{
    struct pfs_message a = *x, b = *y;

    assert_int_equal(a.type, b.type);
    assert_true(pfs_peer_id_same(a.from, b.from) && pfs_peer_id_same(a.to, b.to));
    for (unsigned f = 0; f < PFS_FIELD_NUMBERS; f++)
        assert_int_equal(*pfs_message_number(&a, f), *pfs_message_number(&b, f));
    assert_int_equal(a.flags, b.flags);
    assert_int_equal(a.reason, b.reason);
    assert_int_equal(!a.config, !b.config);
    assert_int_equal(!a.history, !b.history);
    assert_int_equal(a.data_len, b.data_len);
    if (a.config)
        assert_same_config(a.config, b.config);
    if (a.history)
        assert_same_history(a.history, b.history);
    if (a.data_len > 0)
        assert_memory_equal(a.data, b.data, a.data_len);
}

static void test_wire__golden_is_still_written_so(void **state)
{
    static unsigned char golden[ALL_MAX], now[ALL_MAX];
    size_t len = encode_all(now);

    (void)state;
    assert_int_equal(golden_read(GOLDEN_WIRE, golden, sizeof(golden)), len);
    assert_memory_equal(golden, now, len);
}

static void test_wire__golden_is_read(void **state)
{
    static unsigned char golden[ALL_MAX];
    size_t len = golden_read(GOLDEN_WIRE, golden, sizeof(golden)), at = 0, one;
    struct pfs_wire_storage storage;

    (void)state;
    for (unsigned type = 1; type < PFS_MSG_LIMIT; type++) {
        struct pfs_message want = sample_message(type), m;

        assert_int_equal(pfs_message_check(&want), 0);
        assert_int_equal(decode(golden + at, &storage, &m, &one), 0);
        assert_same(&m, &want);
        at += one;
    }
    assert_int_equal(at, len);
}

static void test_wire__no_flipped_bit_is_taken(void **state)
{
    static unsigned char buf[ALL_MAX];
    struct pfs_wire_storage storage;

    (void)state;
    for (unsigned type = 1; type < PFS_MSG_LIMIT; type++) {
        struct pfs_message m = sample_message(type);
        size_t len = encode(&m, buf);

        for (size_t bit = 0; bit < len * 8; bit++) {
            struct pfs_wire_header header;
            int err;

            buf[bit / 8] ^= 1 << bit % 8;
            err = pfs_wire_decode_header(buf, &header);
            if (!err)
                err = pfs_wire_len(&header) > sizeof(buf)
                          ? PFS_ECORRUPT
                          : pfs_wire_decode(buf, &header, &storage, &m);
            assert_true(err == PFS_ECORRUPT || (err == PFS_EVERSION && bit / 8 == 16));
            buf[bit / 8] ^= 1 << bit % 8;
        }
    }
}

static void test_wire__limits(void **state)
{
    struct pfs_message m = sample_message(PFS_MSG_APPEND);
    unsigned char buf[PFS_WIRE_HEAD_MAX];
    struct pfs_wire_header header;

    (void)state;
    pfs_wire_encode(&m, &sample_whose, buf);
    pfs_put32(buf + 20, PFS_MESSAGE_DATA_MAX);
    assert_int_equal(pfs_wire_decode_header(buf, &header), 0);
    pfs_put32(buf + 20, PFS_MESSAGE_DATA_MAX + 1);
    assert_int_equal(pfs_wire_decode_header(buf, &header), PFS_ECORRUPT);
    pfs_put32(buf + 20, 0);
    pfs_put16(buf + 18, PFS_WIRE_BODY_MAX / 8 * 8 + 8);
    assert_int_equal(pfs_wire_decode_header(buf, &header), PFS_ECORRUPT);
    pfs_put16(buf + 18, 12);
    assert_int_equal(pfs_wire_decode_header(buf, &header), PFS_ECORRUPT);
}

/* An append whose data are packed. Returns its length; *data_out is freed by the caller. */
static size_t encode_packed(unsigned char *buf, unsigned char **data_out)
{
    struct pfs_message m = sample_message(PFS_MSG_APPEND);
    struct pfs_packer packer = {0};
    const void *packed;
    uint32_t n;
    size_t len;

    *data_out = calloc(1, 64 << 10);
    for (unsigned i = 0; i < 64 << 10; i++)
        (*data_out)[i] = (unsigned char)(i / 100);
    m.data = *data_out;
    m.data_len = 64 << 10;
    m.end = m.begin + m.data_len;
    len = pfs_wire_encode(&m, &sample_whose, buf);
    n = pfs_pack(&packer, m.data, m.data_len, &packed);
    assert_in_range(n, 1, 4 << 10);
    pfs_wire_say_packed(buf, len, n);
    memcpy(buf + len, packed, n);
    pfs_packer_free(&packer);
    return len + n;
}

static void test_wire__packed(void **state)
{
    unsigned char buf[8 << 10], *data;
    struct pfs_wire_storage storage = {0};
    struct pfs_wire_header header;
    size_t len = encode_packed(buf, &data), one;
    struct pfs_message m;

    (void)state;
    assert_int_equal(decode(buf, &storage, &m, &one), 0);
    assert_int_equal(one, len);
    assert_int_equal(m.data_len, 64 << 10);
    assert_memory_equal(m.data, data, m.data_len);
    for (size_t bit = 0; bit < len * 8; bit++) { /* no flipped bit is taken */
        int err;

        buf[bit / 8] ^= 1 << bit % 8;
        err = pfs_wire_decode_header(buf, &header);
        if (!err && pfs_wire_len(&header) <= len)
            err = pfs_wire_decode(buf, &header, &storage, &m);
        /* zstd has bits that say nothing; what comes out is what has to be right */
        assert_true(err || pfs_wire_len(&header) > len ||
                    (bit / 8 >= PFS_WIRE_HEADER + header.body_len &&
                     memcmp(m.data, data, m.data_len) == 0));
        buf[bit / 8] ^= 1 << bit % 8;
    }
    pfs_packer_free(&storage.unpacker);
    free(data);
}

/* Packed, it says it is less than comes out, or more; or as much as before. */
static void test_wire__packed_lengths(void **state)
{
    unsigned char buf[8 << 10], *data;
    struct pfs_wire_storage storage = {0};
    size_t len = encode_packed(buf, &data), one;
    size_t head = PFS_WIRE_HEADER + pfs_get16(buf + 18);
    struct pfs_message m;

    (void)state;
    for (int by = -8; by <= 8; by += 16) {
        pfs_put32(buf + 20, (uint32_t)((64 << 10) + by));
        pfs_put64(buf, pfs_checksum(buf + 8, head - 8));
        assert_int_equal(decode(buf, &storage, &m, &one), PFS_ECORRUPT);
    }
    pfs_put32(buf + 20, (uint32_t)(len - head));
    pfs_put64(buf, pfs_checksum(buf + 8, head - 8));
    assert_int_equal(decode(buf, &storage, &m, &one), PFS_ECORRUPT);
    pfs_packer_free(&storage.unpacker);
    free(data);
}

static void test_wire__noise_is_not_packed(void **state)
{
    struct pfs_packer packer = {0};
    uint64_t noise[1024], x = 1;
    const void *packed;

    (void)state;
    for (unsigned i = 0; i < 1024; i++) {
        x = x * UINT64_C(6364136223846793005) + 1442695040888963407;
        noise[i] = x ^ x >> 29;
    }
    assert_int_equal(pfs_pack(&packer, noise, sizeof(noise), &packed), 0);
    memset(noise, 0, sizeof(noise) / 2);
    assert_in_range(pfs_pack(&packer, noise, sizeof(noise), &packed), 4096, 4500);
    pfs_packer_free(&packer);
}

/* The largest that may be is as large as we say. */
static void test_wire__the_largest_message(void **state)
{
    static struct pfs_config config;
    static struct pfs_terms history;
    struct pfs_message m = sample_message(PFS_MSG_VOTE), back;
    unsigned char buf[PFS_WIRE_HEAD_MAX];
    struct pfs_wire_storage storage;
    size_t len;

    (void)state;
    config = (struct pfs_config){.term = 9, .generation = 4};
    for (unsigned i = 0; i < PFS_MEMBERS_MAX; i++) {
        config.now.at[i].node = (struct pfs_peer_id){i + 1, 1};
        memset(config.now.at[i].address, 'a', PFS_ADDRESS_MAX - 1);
    }
    config.now.n = PFS_MEMBERS_MAX;
    config.next = config.now;
    history.n = PFS_HISTORY_MAX;
    for (unsigned i = 0; i < PFS_HISTORY_MAX; i++)
        history.at[i] = (struct pfs_term_start){i + 1, i * 8};
    m.config = &config;
    m.history = &history;
    m.term = m.own_term = PFS_HISTORY_MAX;
    assert_int_equal(pfs_message_check(&m), 0);
    assert_true(pfs_wire_encode(&m, &sample_whose, buf) <= PFS_WIRE_HEAD_MAX);
    assert_int_equal(decode(buf, &storage, &back, &len), 0);
    assert_same(&m, &back);
}

static void test_message__what_can_not_be(void **state)
{
    struct pfs_message m;

    (void)state;
    m = sample_message(PFS_MSG_APPEND);
    m.end = m.begin - 8;
    assert_int_equal(pfs_message_check(&m), PFS_ECORRUPT);
    m = sample_message(PFS_MSG_APPEND);
    m.end = m.begin + PFS_MESSAGE_SPAN_MAX + 1;
    assert_int_equal(pfs_message_check(&m), PFS_ECORRUPT);
    m = sample_message(PFS_MSG_APPEND);
    m.end = m.begin + m.data_len - 1;
    assert_int_equal(pfs_message_check(&m), PFS_ECORRUPT);
    m = sample_message(PFS_MSG_APPEND);
    m.trim = m.commit + 1;
    assert_int_equal(pfs_message_check(&m), PFS_ECORRUPT);
    m = sample_message(PFS_MSG_APPEND);
    m.term = PFS_TERM_MAX + 1;
    assert_int_equal(pfs_message_check(&m), PFS_ECORRUPT);
    m = sample_message(PFS_MSG_POSITION);
    m.flush = m.write + 1;
    assert_int_equal(pfs_message_check(&m), PFS_ECORRUPT);
    m = sample_message(PFS_MSG_POSITION);
    m.from.incarnation = 0;
    assert_int_equal(pfs_message_check(&m), PFS_ECORRUPT);
    m = sample_message(PFS_MSG_ELECTED);
    m.term = 8;
    assert_int_equal(pfs_message_check(&m), PFS_ECORRUPT);
    m = sample_message(PFS_MSG_VOTE);
    m.own_term = 10; /* granted, and in another term */
    assert_int_equal(pfs_message_check(&m), PFS_ECORRUPT);
    m = sample_message(PFS_MSG_REFUSED);
    m.reason = PFS_REFUSED_LIMIT;
    assert_int_equal(pfs_message_check(&m), PFS_ECORRUPT);
    m = sample_message(PFS_MSG_HELLO);
    m.to = (struct pfs_peer_id){0, 0}; /* whoever it is */
    assert_int_equal(pfs_message_check(&m), 0);
}

/* --- the control file ------------------------------------------------------------------------- */

static void test_control__golden(void **state)
{
    unsigned char golden[PFS_CONTROL_MAX], now[PFS_CONTROL_MAX];
    struct pfs_acceptor_state want = sample_state(), got;
    size_t len = pfs_control_encode(&want, &sample_whose, now);

    (void)state;
    assert_int_equal(golden_read(GOLDEN_CONTROL, golden, sizeof(golden)), len);
    assert_memory_equal(golden, now, len);
    assert_int_equal(pfs_control_decode(golden, len, &sample_whose, &got), 0);
    assert_true(pfs_peer_id_same(got.node, want.node));
    assert_int_equal(got.term, want.term);
    assert_int_equal(got.leader, want.leader);
    assert_int_equal(got.first, want.first);
    assert_int_equal(got.commit, want.commit);
    assert_same_config(&got.config, &want.config);
    assert_same_history(&got.history, &want.history);
}

static void test_control__damage_is_seen(void **state)
{
    struct pfs_acceptor_state sample = sample_state(), got;
    struct pfs_segment_id other = sample_whose;
    unsigned char buf[PFS_CONTROL_MAX];
    size_t len = pfs_control_encode(&sample, &sample_whose, buf);

    (void)state;
    for (size_t cut = 0; cut < len; cut++)
        assert_int_equal(pfs_control_decode(buf, cut, &sample_whose, &got), PFS_ECORRUPT);
    for (size_t bit = 0; bit < len * 8; bit++) {
        int err;

        buf[bit / 8] ^= 1 << bit % 8;
        err = pfs_control_decode(buf, len, &sample_whose, &got);
        assert_true(err == PFS_ECORRUPT || (err == PFS_EVERSION && bit / 8 >= 16 && bit / 8 < 20));
        buf[bit / 8] ^= 1 << bit % 8;
    }
    other.branch++;
    assert_int_equal(pfs_control_decode(buf, len, &other, &got), PFS_ECORRUPT);
    other = sample_whose;
    other.uuid[15]++;
    assert_int_equal(pfs_control_decode(buf, len, &other, &got), PFS_ECORRUPT);
}

static int write_golden(void)
{
    static unsigned char buf[ALL_MAX];
    struct pfs_acceptor_state state = sample_state();
    size_t len = encode_all(buf);

    if (golden_write(GOLDEN_WIRE, buf, len))
        return -1;
    return golden_write(GOLDEN_CONTROL, buf, pfs_control_encode(&state, &sample_whose, buf));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_wire__golden_is_still_written_so),
        cmocka_unit_test(test_wire__golden_is_read),
        cmocka_unit_test(test_wire__no_flipped_bit_is_taken),
        cmocka_unit_test(test_wire__limits),
        cmocka_unit_test(test_wire__packed),
        cmocka_unit_test(test_wire__packed_lengths),
        cmocka_unit_test(test_wire__noise_is_not_packed),
        cmocka_unit_test(test_wire__the_largest_message),
        cmocka_unit_test(test_message__what_can_not_be),
        cmocka_unit_test(test_control__golden),
        cmocka_unit_test(test_control__damage_is_seen),
    };

    if (getenv("WRITE_GOLDEN"))
        return write_golden() ? EXIT_FAILURE : EXIT_SUCCESS;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
