/* One pageserver after the other has a volume: seeds.h says which seeds are run. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "tests/sim/seeds.h"
#include "tests/sim/takeover_world.h"

/* One thread plays all machines, and runs one while another waits with its locks held. To
 * ThreadSanitizer that looks like a lock order between machines. */
#ifdef __SANITIZE_THREAD__
const char *__tsan_default_options(void);
const char *__tsan_default_options(void)
{
    return "detect_deadlocks=0";
}
#endif

int main(void)
{
    struct seeds seeds = seeds_begin(4);
    struct takeover_result r = {0};

    pfs_log_set_level(seeds.trace ? PFS_LOG_WARN : (enum pfs_log_level) - 1);
    while (!r.failure[0] && seeds_next(&seeds))
        takeover_run(&(struct takeover_options){.seed = seeds.seed, .trace = seeds.trace}, &r);
    printf("# %" PRIu64 " seeds in %" PRIu64 " ms: %" PRIu64 " steps, %" PRIu64
           " takeovers, %" PRIu64 " pauses, %" PRIu64 " crashes, %" PRIu64 " fenced\n",
           seeds.done, seeds_ms(&seeds), r.steps, r.takeovers, r.pauses, r.crashes, r.fenced);
    printf("# %" PRIu64 " roots, %" PRIu64 " acknowledgements, %" PRIu64 " reads, %" PRIu64
           " branches deleted, trimmed %" PRIu64 " times\n",
           r.roots, r.acks, r.reads, r.deleted, r.trims);
    seeds_tell_failure(&seeds, r.failure);
    printf("%sok 1 - whoever has the volume, all that was promised is there\n1..1\n",
           r.failure[0] ? "not " : "");
    return r.failure[0] ? EXIT_FAILURE : EXIT_SUCCESS;
}
