/* Errors: the table, errno there and back, messages that are put in front of each other; and the
 * buffer that is part of the same room. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <pthread.h>
#include <sys/stat.h>

#include "base/buf.h"
#include "base/child.h"
#include "base/err.h"
#include "base/path.h"
#include "base/peer_error.h"

static void test_err__each_has_name_text_and_errno(void **state)
{
    (void)state;
    for (int err = -1; err > PFS_ERR_LIMIT; err--) {
        assert_int_equal(pfs_err_name(err)[0], 'E');
        assert_true(strlen(pfs_err_text(err)) > 3);
        assert_true(pfs_err_errno(err) > 0);
        for (int other = err + 1; other < 0; other++)
            assert_string_not_equal(pfs_err_name(err), pfs_err_name(other));
    }
    assert_string_equal(pfs_err_name(0), "OK");
    assert_int_equal(pfs_err_errno(0), 0);
}

static void test_err__unknown_codes_are_internal_errors(void **state)
{
    (void)state;
    assert_string_equal(pfs_err_name(PFS_ERR_LIMIT), "EINTERNAL");
    assert_string_equal(pfs_err_name(1), "EINTERNAL");
    assert_string_equal(pfs_err_name(-12345), "EINTERNAL");
}

static void test_err__errno_there_and_back(void **state)
{
    static const int same[] = {ENOENT, EEXIST, ENOTDIR, EISDIR, ENOTEMPTY, EINVAL,
                               ENOSPC, EMLINK, ENODATA, ERANGE, ENXIO,     EACCES,
                               EROFS,  ENOMEM, EIO,     EBUSY,  EFBIG,     ENAMETOOLONG};

    (void)state;
    for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++)
        assert_int_equal(pfs_err_errno(pfs_err_from_errno(same[i])), same[i]);
    assert_int_equal(pfs_err_from_errno(EDQUOT), PFS_ENOSPC);
    assert_int_equal(pfs_err_from_errno(EIO), PFS_EIO);
    assert_int_equal(pfs_err_from_errno(EPIPE), PFS_EIO);
    assert_int_not_equal(pfs_err_from_errno(0), 0);
}

static void test_err__message_names_what_and_why(void **state)
{
    int err = pfs_fail_errno(ENOSPC, "cannot write %s", "file");

    (void)state;
    assert_int_equal(err, PFS_ENOSPC);
    assert_string_equal(pfs_err_message(), "cannot write file: No space left on device");
    assert_int_equal(pfs_context(err, "volume %d", 7), PFS_ENOSPC);
    assert_string_equal(pfs_err_message(), "volume 7: cannot write file: No space left on device");
}

static void test_err__a_message_may_hold_the_one_before(void **state)
{
    (void)state;
    (void)!pfs_fail(PFS_EINVAL, "no year");
    (void)!pfs_fail(PFS_EACCES, "the answer's time: %s", pfs_err_message());
    assert_string_equal(pfs_err_message(), "the answer's time: no year");
}

static void test_err__long_messages_are_cut(void **state)
{
    char text[3000];

    (void)state;
    memset(text, 'x', sizeof(text) - 1);
    text[sizeof(text) - 1] = '\0';
    (void)pfs_fail(PFS_EIO, "%s", text);
    assert_in_range(strlen(pfs_err_message()), 500, 2000);
    (void)pfs_context(PFS_EIO, "%s", text);
    assert_in_range(strlen(pfs_err_message()), 500, 2000);
}

static void *fail_elsewhere(void *arg)
{
    (void)pfs_fail(PFS_EIO, "elsewhere");
    return arg;
}

static void test_err__message_is_the_threads_own(void **state)
{
    pthread_t thread;

    (void)state;
    (void)pfs_fail(PFS_EIO, "here");
    assert_int_equal(pthread_create(&thread, NULL, fail_elsewhere, NULL), 0);
    pthread_join(thread, NULL);
    assert_string_equal(pfs_err_message(), "here");
}

static void test_buf__grows_to_its_maximum_and_no_further(void **state)
{
    struct pfs_buf buf;

    (void)state;
    pfs_buf_init(&buf, 1000);
    for (int i = 0; i < 10; i++)
        assert_int_equal(pfs_buf_add(&buf,
                                     "0123456789012345678901234567890123456789012345678901"
                                     "23456789012345678901234567890123456789012345678",
                                     100),
                         0);
    assert_int_equal(buf.len, 1000);
    assert_int_equal(pfs_buf_add(&buf, "x", 1), PFS_ENOMEM);
    assert_int_equal(pfs_buf_reserve(&buf, SIZE_MAX), PFS_ENOMEM);
    assert_null(pfs_buf_extend(&buf, 1));
    assert_int_equal(buf.len, 1000);
    pfs_buf_release(&buf);
    assert_int_equal(pfs_buf_add(&buf, NULL, 0), 0);
    memset(pfs_buf_extend(&buf, 8), 1, 8);
    assert_int_equal(buf.len, 8);
    pfs_buf_release(&buf);
}

static void test_err__a_reason_lasts_until_the_next_error(void **state)
{
    const int err = pfs_context(pfs_fail_not_owner("b:1"), "asking a:1");
    const struct pfs_error saved = pfs_err_save();

    (void)state;
    assert_int_equal(pfs_err_reason(err), PFS_REASON_NOT_OWNER);
    assert_int_equal(pfs_err_reason(0), PFS_REASON_NONE);
    assert_int_equal(pfs_err_reason(pfs_fail(err, "%s", saved.message)), PFS_REASON_NONE);
    assert_string_equal(pfs_err_subject(), "");
    assert_int_equal(pfs_err_reason(pfs_err_restore(err, &saved)), PFS_REASON_NOT_OWNER);
    assert_string_equal(pfs_err_subject(), "b:1");
}

static void test_peer_error__a_reason_travels_whatever_the_message(void **state)
{
    json_t *sent = pfs_peer_error_json(
        pfs_because(PFS_REASON_UNKNOWN_FIELD, "x", pfs_fail(PFS_EINVAL, "other words")));

    (void)state;
    pfs_fail(PFS_EIO, "another");
    assert_int_equal(pfs_peer_error_take(sent), PFS_EINVAL);
    assert_int_equal(pfs_err_reason(PFS_EINVAL), PFS_REASON_UNKNOWN_FIELD);
    assert_string_equal(pfs_err_subject(), "x");
    assert_string_equal(pfs_err_message(), "other words");
    json_decref(sent);
}

static void test_peer_error__released_messages_keep_their_meaning(void **state)
{
    static const char not_owner[] = "it stands by, and another has the volume: [::1]:6400";
    static const struct {
        const char *message;
        int err;
        enum pfs_reason reason;
    } all[] = {
        {"there is no operation 'pg.log'", PFS_EINVAL, PFS_REASON_UNKNOWN_OPERATION},
        {"branch.list has no field 'sizes'; it has: none", PFS_EINVAL, PFS_REASON_UNKNOWN_FIELD},
        {"the certificate gives no right to manage volume 1", PFS_EACCES,
         PFS_REASON_MAY_NOT_MANAGE},
        {"commits wait for synchronous standbys, of which", PFS_EAGAIN, PFS_REASON_COMMITS_WAIT},
        {"'there is no operation '/' can't be a name", PFS_EINVAL, PFS_REASON_NONE},
        {not_owner, PFS_EAGAIN, PFS_REASON_NOT_OWNER},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++)
        assert_int_equal(pfs_err_reason(pfs_peer_error_take_text(all[i].err, all[i].message)),
                         all[i].reason);
    assert_string_equal(pfs_err_subject(), "[::1]:6400");
    pfs_fail_not_owner("[::1]:6400");
    assert_string_equal(pfs_err_message(), not_owner);
}

static void test_path__too_long_is_an_error_wherever_it_goes(void **state)
{
    const struct pfs_path longest = pfs_path("%*s", PATH_MAX - 1, "'");
    const struct pfs_path lost = pfs_path("%s.", longest.s);
    struct pfs_child child = {.args = PFS_ARGS("true", lost.s)};
    struct stat st;

    (void)state;
    assert_int_equal(pfs_path_check(longest.s), 0);
    assert_int_equal(pfs_path_check(lost.s), PFS_ENAMETOOLONG);
    assert_int_equal(pfs_path_check(pfs_shell_word(longest.s).s), PFS_ENAMETOOLONG);
    assert_int_equal(pfs_path_check(pfs_escaped(longest.s, ' ').s), PFS_ENAMETOOLONG);
    assert_int_equal(pfs_path_check(pfs_path("-o %.100s", lost.s).s), PFS_ENAMETOOLONG);
    assert_int_equal(stat(pfs_path("%s/etc", lost.s).s, &st), -1);
    assert_int_equal(pfs_child_run(&child), PFS_ENAMETOOLONG);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_err__each_has_name_text_and_errno),
        cmocka_unit_test(test_err__unknown_codes_are_internal_errors),
        cmocka_unit_test(test_err__errno_there_and_back),
        cmocka_unit_test(test_err__message_names_what_and_why),
        cmocka_unit_test(test_err__a_message_may_hold_the_one_before),
        cmocka_unit_test(test_err__long_messages_are_cut),
        cmocka_unit_test(test_err__message_is_the_threads_own),
        cmocka_unit_test(test_err__a_reason_lasts_until_the_next_error),
        cmocka_unit_test(test_peer_error__a_reason_travels_whatever_the_message),
        cmocka_unit_test(test_peer_error__released_messages_keep_their_meaning),
        cmocka_unit_test(test_path__too_long_is_an_error_wherever_it_goes),
        cmocka_unit_test(test_buf__grows_to_its_maximum_and_no_further),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
