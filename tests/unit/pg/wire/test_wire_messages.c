/* Framing, decoding and building messages, against bytes as the protocol's manual has them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "pg/wire/message_build.h"
#include "pg/wire/message_decode.h"
#include "pg/wire/wal_stream.h"

#define BYTES(text)         (const unsigned char *)(text), sizeof(text) - 1
#define MESSAGE(type, body) (&(struct pfs_pg_message){type, body, sizeof(body) - 1})

static void test_wire_messages__frames(void **state)
{
    struct pfs_pg_message m;

    (void)state;
    assert_int_equal(pfs_pg_frame(BYTES("Z\0\0\0"), &m), PFS_FRAME_PARTIAL_HEADER);
    assert_int_equal(pfs_pg_frame(BYTES("Z\0\0\0\3"), &m), PFS_FRAME_INVALID);
    assert_int_equal(pfs_pg_frame(BYTES("Z\0\0\0\5"), &m), PFS_FRAME_PARTIAL_BODY);
    assert_int_equal(pfs_pg_frame(BYTES("Z\xff\xff\xff\xff"), &m), PFS_FRAME_PARTIAL_BODY);
    assert_int_equal(pfs_pg_frame(BYTES("Z\0\0\0\5IS"), &m), PFS_FRAME_COMPLETE);
    assert_true(m.type == PFS_BE_READY_FOR_QUERY && m.len == 1 && m.body[0] == 'I');
}

static void test_wire_messages__stays_within_a_body(void **state)
{
    const struct pfs_pg_parse parse = pfs_pg_decode_parse(MESSAGE('P', "s\0unterminated"));
    const struct pfs_pg_message *error = MESSAGE('E', "MC1\0C53100\0\0");
    size_t len;

    (void)state;
    assert_string_equal(parse.statement, "s");
    assert_string_equal(parse.sql, "");
    assert_null(pfs_pg_decode_close(MESSAGE('C', "")).name);
    assert_string_equal(pfs_pg_decode_error_field(error, PFS_PG_FIELD_SQLSTATE), "53100");
    assert_string_equal(pfs_pg_decode_error_field(error, PFS_PG_FIELD_HINT), "");
    assert_string_equal(pfs_pg_decode_data_row(MESSAGE('D', "\0\1\0\0\0\2ab"), &len), "ab");
    assert_null(pfs_pg_decode_data_row(MESSAGE('D', "\0\1\0\0\0\3ab"), &len));
    assert_null(pfs_pg_decode_data_row(MESSAGE('D', "\0\1\xff\xff\xff\xff"), &len));
    assert_non_null(pfs_pg_decode_sasl_initial_response(MESSAGE('p', "M\0\0\0\0\1x"), "M", &len));
    assert_int_equal(len, 1);
    assert_null(pfs_pg_decode_sasl_initial_response(MESSAGE('p', "N\0\0\0\0\1x"), "M", &len));
    assert_null(pfs_pg_decode_sasl_initial_response(MESSAGE('p', "M\0\0"), "M", &len));
}

static void test_wire_messages__compares_the_whole_password(void **state)
{
    (void)state;
    assert_true(pfs_pg_message_has_password(MESSAGE('p', "abc\0"), "abc"));
    assert_false(pfs_pg_message_has_password(MESSAGE('p', "abd\0"), "abc"));
    assert_false(pfs_pg_message_has_password(MESSAGE('p', ""), "abc"));
    assert_false(pfs_pg_message_has_password(MESSAGE('Q', "abc\0"), "abc"));
}

static void expect_queued(struct pfs_pg_end *e, const unsigned char *bytes, size_t len)
{
    assert_int_equal(pfs_pg_end_queued(e), len);
    assert_memory_equal(e->queue.data + e->queue.begin, bytes, len);
    pfs_conn_buf_free(&e->queue);
}

static void test_wire_messages__builds(void **state)
{
    struct pfs_pg_link link;
    struct pfs_pg_end *e = &link.client;

    (void)state;
    pfs_pg_link_init(&link, -1);
    pfs_pg_send_parse(e, "s", "q");
    expect_queued(e, BYTES("P\0\0\0\12s\0q\0\0\0"));
    pfs_pg_send_bind(e, "p", "s");
    expect_queued(e, BYTES("B\0\0\0\16p\0s\0\0\0\0\0\0\0"));
    pfs_pg_send_execute(e, "p");
    expect_queued(e, BYTES("E\0\0\0\12p\0\0\0\0\0"));
    pfs_pg_send_authentication(e, PFS_AUTHENTICATION_SASL, "M");
    expect_queued(e, BYTES("R\0\0\0\13\0\0\0\12M\0\0"));
    pfs_pg_send_authentication(e, PFS_AUTHENTICATION_SASL_FINAL, "v");
    expect_queued(e, BYTES("R\0\0\0\11\0\0\0\14v"));
    pfs_pg_negotiate_protocol(e, &(struct pfs_startup){PFS_STARTUP_MESSAGE,
                                                       .version = PFS_PG_PROTOCOL_3_0 + 2,
                                                       .parameters = ""});
    expect_queued(e, BYTES("v\0\0\0\14\0\3\0\0\0\0\0\0"));
    pfs_pg_send_fatal(e, "28P01", "no entry", 2);
    expect_queued(e, BYTES("E\0\0\0\36SFATAL\0VFATAL\0C28P01\0Mno\0\0"));
    pfs_pg_forward_with_hint(e, MESSAGE('E', "Mm\0\0"), "h");
    expect_queued(e, BYTES("E\0\0\0\13Mm\0Hh\0\0"));
}

#define U64(last) "\0\0\0\0\0\0\0" last

static void test_wire_messages__streams_wal(void **state)
{
    char data[] = "w" U64("\7") U64("\6") U64("\5") "x", status[PFS_WAL_STREAM_STATUS_BYTES];
    struct pfs_pg_wal_message m;

    (void)state;
    assert_true(pfs_wal_stream_decode(data, sizeof(data) - 1, &m));
    assert_true(m.lsn == 7 && m.len_bytes == 1 && m.data[0] == 'x');
    data[0] = 'k';
    assert_true(pfs_wal_stream_decode(data, 18, &m));
    assert_true(m.lsn == 7 && !m.data);
    assert_false(pfs_wal_stream_decode(data, 17, &m));
    pfs_wal_stream_build_status(status, 7);
    assert_memory_equal(status, "r" U64("\7") U64("\7") U64("\7") U64("\0") "\1", sizeof(status));
}

static void test_wire_messages__a_slow_client_holds_back_its_server(void **state)
{
    static const char filler[65536];
    struct pfs_pg_message m;
    struct pfs_pg_link link;
    int client[2], server[2];

    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, client), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, server), 0);
    pfs_pg_link_init(&link, client[0]);
    link.server.fd = server[0];
    while (pfs_pg_end_flush(&link.client))
        assert_true(pfs_pg_end_put(&link.client, filler, sizeof(filler)));
    assert_int_equal(write(server[1], BYTES("n\0\0\0\4n\0\0\0\0")), 10);
    assert_false(pfs_pg_link_transfer(&link, true));
    assert_false(pfs_pg_link_wait(&link, true, 0));

    /* Once the client has gone, the server is read again, up to its invalid second message. */
    close(client[1]);
    assert_true(pfs_pg_link_transfer(&link, false));
    assert_true(pfs_pg_end_take(&link.server, &m));
    assert_false(pfs_pg_end_take(&link.server, &m));
    assert_true(link.server.at_eof);
    pfs_pg_link_release(&link);
    close(client[0]);
    close(server[0]);
    close(server[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_wire_messages__frames),
        cmocka_unit_test(test_wire_messages__stays_within_a_body),
        cmocka_unit_test(test_wire_messages__compares_the_whole_password),
        cmocka_unit_test(test_wire_messages__builds),
        cmocka_unit_test(test_wire_messages__streams_wal),
        cmocka_unit_test(test_wire_messages__a_slow_client_holds_back_its_server),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
