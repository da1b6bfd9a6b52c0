/* How often a waiting command asks another process for the reason. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/waiting.h"

struct peer {
    const char *answers; /* 'y' for each question that it answers */
    unsigned asked;
};

static bool ask(void *ctx, char *what, size_t size)
{
    struct peer *peer = ctx;
    const bool answers = peer->answers[peer->asked++] == 'y';

    if (answers)
        snprintf(what, size, "a reason");
    return answers;
}

static void test_waiting__leaves_a_silent_process_alone(void **state)
{
    static const struct peer cases[] = {{"nnnyyyyy", 3}, {"yyyyyyyy", 8}, {"nnynnnyy", 6}};
    struct pfs_waiting w = PFS_WAITING_INIT;
    char what[16];

    (void)state;
    pfs_waiting_listen(&w);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct peer peer = {.answers = cases[i].answers};

        pfs_waiting_ask_by(ask, &peer);
        for (int k = 0; k < 8; k++)
            pfs_waiting_ask(&w, what, sizeof(what));
        pfs_waiting_ask_by(NULL, NULL);
        assert_int_equal(peer.asked, cases[i].asked);
    }
    pfs_waiting_listen(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_waiting__leaves_a_silent_process_alone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
