/* A large table of pages that compress very well, whose content follows from their numbers:
 *
 *     bigpages fill   DIRECTORY MIB
 *     bigpages update DIRECTORY MIB ROUND           read and change one page in 128, in no order
 *     bigpages sample DIRECTORY MIB ROUNDS COUNT    compare pages at random, after so many rounds
 *     bigpages check  DIRECTORY MIB ROUNDS          compare all
 *
 * Like Postgres, it keeps the table in files of 1 GiB. Rounds count from 1. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PAGE = 8192, MIB_PAGES = 128, FILE_PAGES = 1024 * MIB_PAGES, UPDATED_PART = 128 };

#define PRIME UINT64_C(2654435761) /* larger than any number of pages, so its multiples hit each */

static int *files;
static unsigned char expected[MIB_PAGES][PAGE], found[MIB_PAGES][PAGE];

static _Noreturn void fail(const char *what, uint64_t page)
{
    fprintf(stderr, "bigpages: page %" PRIu64 ": %s\n", page, what);
    exit(EXIT_FAILURE);
}

/* The finalizer of SplitMix64. */
static uint64_t mix(uint64_t page, uint64_t round)
{
    uint64_t h = page + (round + 1) * UINT64_C(0x9e3779b97f4a7c15);

    h = (h ^ h >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    h = (h ^ h >> 27) * UINT64_C(0x94d049bb133111eb);
    return h ^ h >> 31;
}

static bool is_updated(uint64_t page, uint64_t round)
{
    return mix(page, round) % UPDATED_PART == 0;
}

static void make_page(unsigned char *out, uint64_t page, uint64_t rounds)
{
    memset(out, 'x', PAGE);
    for (uint64_t round = 0; round <= rounds; round++) {
        const uint64_t row[2] = {page, mix(page, round)};

        if (round == 0 || is_updated(page, round))
            memcpy(out + round * 256 % PAGE, row, sizeof(row));
    }
}

static void write_pages(uint64_t first, size_t n, uint64_t rounds)
{
    const off_t offset = (off_t)(first % FILE_PAGES * PAGE);

    for (size_t i = 0; i < n; i++)
        make_page(expected[i], first + i, rounds);
    if (pwrite(files[first / FILE_PAGES], expected, n * PAGE, offset) != (ssize_t)(n * PAGE))
        fail(strerror(errno), first);
}

static void check_pages(uint64_t first, size_t n, uint64_t rounds)
{
    const off_t offset = (off_t)(first % FILE_PAGES * PAGE);
    const ssize_t len = pread(files[first / FILE_PAGES], found, n * PAGE, offset);

    if (len != (ssize_t)(n * PAGE))
        fail(len < 0 ? strerror(errno) : "the file is too short", first);
    for (size_t i = 0; i < n; i++) {
        make_page(expected[0], first + i, rounds);
        if (memcmp(found[i], expected[0], PAGE) != 0)
            fail("wrong content", first + i);
    }
}

static void update(uint64_t pages, uint64_t round)
{
    for (uint64_t i = 0; i < pages; i++) {
        const uint64_t page = i * PRIME % pages;

        if (is_updated(page, round)) {
            check_pages(page, 1, round - 1);
            write_pages(page, 1, round);
        }
    }
}

int main(int argc, char **argv)
{
    const char *verb = argc > 3 ? argv[1] : "";
    const uint64_t pages = argc > 3 ? strtoull(argv[3], NULL, 10) * MIB_PAGES : 0;
    const uint64_t rounds = argc > 4 ? strtoull(argv[4], NULL, 10) : 0;
    const uint64_t count = argc > 5 ? strtoull(argv[5], NULL, 10) : 0;
    const uint64_t n_files = (pages + FILE_PAGES - 1) / FILE_PAGES;
    const bool fills = strcmp(verb, "fill") == 0, updates = strcmp(verb, "update") == 0;
    const bool checks = strcmp(verb, "check") == 0;

    if (pages == 0 || !(fills || updates || checks || (strcmp(verb, "sample") == 0 && count))) {
        fputs("usage: bigpages fill|update|sample|check DIRECTORY MIB [ROUNDS [COUNT]]\n", stderr);
        return 2;
    }
    files = calloc(n_files, sizeof(*files));
    for (uint64_t i = 0; i < n_files; i++) {
        char path[4096];

        snprintf(path, sizeof(path), "%s/table.%" PRIu64, argv[2], i);
        if (!files ||
            (files[i] = open(path, fills || updates ? O_RDWR | O_CREAT : O_RDONLY, 0644)) < 0)
            fail(strerror(errno), i * FILE_PAGES);
    }
    for (uint64_t page = 0; page < pages && fills; page += MIB_PAGES)
        write_pages(page, MIB_PAGES, 0);
    if (updates)
        update(pages, rounds);
    for (uint64_t page = 0; page < pages && checks; page += MIB_PAGES)
        check_pages(page, MIB_PAGES, rounds);
    for (uint64_t i = 0; i < count; i++) /* another count gives other pages */
        check_pages(mix(i, count) % pages, 1, rounds);
    for (uint64_t i = 0; i < n_files && (fills || updates); i++)
        if (fsync(files[i]) != 0)
            fail(strerror(errno), i * FILE_PAGES);
    return 0;
}
