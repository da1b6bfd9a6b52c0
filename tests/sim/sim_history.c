/* Branches, snapshots and their history under power cuts and kills: lines.h says what must hold.
 *
 * seeds.h says which seeds are run. */
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/lines.h"
#include "tests/sim/seeds.h"

int main(void)
{
    struct crash_result result = {0};

    mallopt(M_MMAP_THRESHOLD, 64 << 20);
    mallopt(M_TRIM_THRESHOLD, 512 << 20);
    seeds_run(lines_run, 50, SIMDISK_HONEST, &result);
    printf("# %" PRIu64 " looks at closed forks\n", result.closed_forks);
    printf("%sok 1 - branches and snapshots show what they must, whatever ends\n1..1\n",
           result.failure[0] ? "not " : "");
    return result.failure[0] ? EXIT_FAILURE : EXIT_SUCCESS;
}
