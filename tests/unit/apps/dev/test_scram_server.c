/* SCRAM, with the example of RFC 7677. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "apps/dev/address/scram_server.h"

#define NONCE "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
#define FIRST "n,,n=user,r=rOprNGfwEbeRWgbNEkqO"
#define FINAL                                                                                      \
    "c=biws,r=rOprNGfwEbeRWgbNEkqO" NONCE ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="

static const struct pfs_scram pencil = {
    .verifier = {"SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$"
                 "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:"
                 "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="}};

static bool admits(const char *first, const char *nonce, const char *final)
{
    struct pfs_scram s = pencil;

    return pfs_scram_challenge(&s, first, nonce) && pfs_scram_check(&s, final);
}

static void test_scram_server__answers_as_the_rfc(void **state)
{
    struct pfs_scram s = pencil;

    (void)state;
    assert_true(pfs_scram_challenge(&s, FIRST, NONCE));
    assert_string_equal(s.answer,
                        "r=rOprNGfwEbeRWgbNEkqO" NONCE ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
    assert_true(pfs_scram_check(&s, FINAL));
    assert_string_equal(s.answer, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
}

static void test_scram_server__refuses_all_else(void **state)
{
    (void)state;
    assert_false(admits(FIRST, "another", FINAL));
    assert_false(admits("p=tls-server-end-point,,n=user,r=rOprNGfwEbeRWgbNEkqO", NONCE, FINAL));
    assert_false(admits("", NONCE, FINAL));
    for (size_t i = 0; i < strlen(FINAL) - 2; i++) { /* the last two have padding */
        char changed[] = FINAL;

        changed[i] ^= 1;
        assert_false(admits(FIRST, NONCE, changed));
        changed[i] = '\0';
        assert_false(admits(FIRST, NONCE, changed));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_scram_server__answers_as_the_rfc),
        cmocka_unit_test(test_scram_server__refuses_all_else),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
