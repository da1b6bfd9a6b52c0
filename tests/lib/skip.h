/* Skips a unit test, with a reason that tests/run lists at its end. Include it after cmocka.h. */
#ifndef PFS_TESTS_LIB_SKIP_H
#define PFS_TESTS_LIB_SKIP_H

#include <stdio.h>

/* cmocka's skip() takes no reason, so tests/run-one appends this line to the one of the skip. */
static inline void skip_for_lack_of(const char *what)
{
    printf("# needs %s\n", what);
    skip();
}

#endif
