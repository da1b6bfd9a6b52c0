/* A client's first packet, and the server's answers up to the end of the login. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "pg/wire/login_progress.h"
#include "pg/wire/startup.h"

#define BYTES(text)      (const unsigned char *)(text), sizeof(text) - 1
#define IS(kind, caller) PFS_STARTUP_##kind, PFS_PG_CALLER_##caller
#define V3               "\0\3\0\0"
#define CANCEL           "\x04\xd2\x16\x2e"
#define SSL              "\x04\xd2\x16\x2f"
#define GSSENC           "\x04\xd2\x16\x30"

static void test_wire_startup__classifies_packets(void **state)
{
    static const struct {
        const char *name;
        const unsigned char *bytes;
        size_t len;
        enum pfs_startup_kind kind;
        enum pfs_pg_caller caller;
    } rows[] = {
        {"nothing", BYTES(""), IS(PARTIAL, UNKNOWN)},
        {"half a header", BYTES("\0\0\0\x29\0"), IS(PARTIAL, UNKNOWN)},
        {"only a header", BYTES("\0\0\0\x29" V3), IS(PARTIAL, CLIENT)},
        {"a login", BYTES("\0\0\0\x10" V3 "user\0a\0\0"), IS(MESSAGE, CLIENT)},
        {"no parameters", BYTES("\0\0\0\x08" V3), IS(INVALID, CLIENT)},
        {"an empty user", BYTES("\0\0\0\x0f" V3 "user\0\0\0"), IS(INVALID, CLIENT)},
        {"two users", BYTES("\0\0\0\x17" V3 "user\0a\0user\0b\0\0"), IS(INVALID, CLIENT)},
        {"no value", BYTES("\0\0\0\x11" V3 "user\0a\0k\0"), IS(INVALID, CLIENT)},
        {"no last zero", BYTES("\0\0\0\x10" V3 "user\0a\0k"), IS(INVALID, CLIENT)},
        {"version 2", BYTES("\0\0\0\x10\0\2\0\0user\0a\0\0"), IS(INVALID, CLIENT)},
        {"version 4", BYTES("\0\0\0\x10\0\4\0\0user\0a\0\0"), IS(INVALID, STRANGER)},
        {"too short", BYTES("\0\0\0\0\0\0\0\0"), IS(INVALID, STRANGER)},
        {"the longest", BYTES("\0\0\x27\x14" V3), IS(PARTIAL, CLIENT)},
        {"too long", BYTES("\0\0\x27\x15" V3), IS(INVALID, STRANGER)},
        {"SSLRequest", BYTES("\0\0\0\x08" SSL), IS(SSL_REQUEST, CLIENT)},
        {"data after it", BYTES("\0\0\0\x08" SSL "Q"), IS(INVALID, CLIENT)},
        {"GSSENCRequest", BYTES("\0\0\0\x08" GSSENC), IS(GSSENC_REQUEST, CLIENT)},
        {"CancelRequest", BYTES("\0\0\0\x10" CANCEL "pid.key."), IS(CANCEL_REQUEST, CANCEL)},
        {"a short key", BYTES("\0\0\0\x0f" CANCEL "pid.key"), IS(INVALID, CANCEL)},
        {"direct TLS", BYTES("\x16\3\1\0\x0d..\012postgresql"), IS(DIRECT_TLS, CLIENT)},
        {"half of that", BYTES("\x16\3\1\0\x0d..\012post"), IS(DIRECT_TLS, UNKNOWN)},
        {"HTTPS", BYTES("\x16\3\1\0\x0b..\010http/1.1"), IS(DIRECT_TLS, STRANGER)},
        {"HTTP", BYTES("G"), IS(PARTIAL, STRANGER)},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        const enum pfs_startup_kind kind = pfs_startup_decode(rows[i].bytes, rows[i].len).kind;
        const enum pfs_pg_caller caller = pfs_pg_caller_of(rows[i].bytes, rows[i].len);

        if (kind != rows[i].kind || caller != rows[i].caller)
            fail_msg("%s: kind %d, caller %d", rows[i].name, kind, caller);
    }
}

static void test_wire_startup__gives_the_fields(void **state)
{
    struct pfs_startup s = pfs_startup_decode(BYTES("\0\0\0\x18\0\3\0\2_pq_.x\0\0user\0a\0\0"));
    const char *name, *value;

    (void)state;
    assert_int_equal(s.version, 0x30002);
    assert_true(pfs_startup_next_parameter(&s, &name, &value));
    assert_string_equal(name, "user");
    assert_string_equal(value, "a");
    assert_false(pfs_startup_next_parameter(&s, &name, &value));
    s = pfs_startup_decode(BYTES("\0\0\0\x10" CANCEL "\0\0\1\2\3\4\5\6"));
    assert_int_equal(s.pid, 0x102);
    assert_int_equal(s.key, 0x3040506);
}

static void test_wire_startup__strips_the_user(void **state)
{
    unsigned char packet[] = "\0\0\0\31" V3 "user\0db.a.b\0k\0v\0";
    static const char expected[] = "\0\0\0\26" V3 "user\0a.b\0k\0v\0";
    const struct pfs_startup s = pfs_startup_decode(packet, sizeof(packet));

    (void)state;
    assert_int_equal(pfs_startup_strip_user(packet, s.user), sizeof(expected));
    assert_memory_equal(packet, expected, sizeof(expected));
}

static enum pfs_login_stage stage_after(const unsigned char *bytes, size_t len)
{
    struct pfs_login login = {0};

    pfs_login_follow(&login, bytes, len);
    return login.stage;
}

#define ASK "R\0\0\0\x08\0\0\0\3"
#define OK  "R\0\0\0\x08\0\0\0\0"

static void test_wire_startup__follows_a_login(void **state)
{
    (void)state;
    assert_int_equal(stage_after(BYTES(ASK)), PFS_LOGIN_ASKED);
    assert_int_equal(stage_after(BYTES(ASK OK)), PFS_LOGIN_ADMITTED);
    assert_int_equal(stage_after(BYTES(OK ASK OK)), PFS_LOGIN_UNASKED);
    assert_int_equal(stage_after(BYTES(ASK "E\0\0\0\x0d" OK)), PFS_LOGIN_ASKED);
    assert_int_equal(stage_after(BYTES("v\0\0\0\x0c" V3 "\0\0\0\0" OK)), PFS_LOGIN_UNASKED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_wire_startup__classifies_packets),
        cmocka_unit_test(test_wire_startup__gives_the_fields),
        cmocka_unit_test(test_wire_startup__strips_the_user),
        cmocka_unit_test(test_wire_startup__follows_a_login),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
