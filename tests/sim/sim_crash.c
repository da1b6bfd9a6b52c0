/* Power cuts, kills and failing disks under the journal, the store and the tree: crash.h says what
 * must hold.
 *
 * seeds.h says which seeds are run.
 * With PLANT=name, it runs on a disk with that fault: the simulation must fail */
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/seeds.h"

static enum simdisk_plant plant(void)
{
    const char *name = getenv("PLANT");

    if (!name || !*name)
        return SIMDISK_HONEST;
    for (int i = 0; i < SIMDISK_PLANTS; i++)
        if (strcmp(name, simdisk_plant_name((enum simdisk_plant)i)) == 0)
            return (enum simdisk_plant)i;
    printf("Bail out! There is no PLANT=%s\n", name);
    exit(2);
}

int main(void)
{
    struct crash_result result = {0};

    mallopt(M_MMAP_THRESHOLD, 64 << 20);
    mallopt(M_TRIM_THRESHOLD, 512 << 20);
    seeds_run(crash_run, 180, plant(), &result);
    printf("%sok 1 - what was synced survives, and nothing else is there\n1..1\n",
           result.failure[0] ? "not " : "");
    return result.failure[0] ? EXIT_FAILURE : EXIT_SUCCESS;
}
