/* What an acceptor says that it has flushed is on its disk after a power cut. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "consensus/safekeeper/disk_acceptor.h"
#include "tests/lib/wal_fixture.h"
#include "tests/sim/simdisk.h"

#define ME    ((struct pfs_peer_id){1, 1})
#define SEEDS 16

static pfs_lsn told_flush;

static void note_flush(void *ctx, struct pfs_disk_acceptor *hosted, const struct pfs_message *m)
{
    (void)ctx;
    (void)hosted;
    told_flush = m->flush;
}

static void give(struct pfs_disk_acceptor *hosted, struct pfs_message m)
{
    m.from = (struct pfs_peer_id){70, 1};
    m.to = ME;
    m.first = m.trim = m.commit = PFS_LSN_FIRST;
    assert_int_equal(pfs_disk_acceptor_receive(hosted, &m, false), 0);
}

static void elect_and_append(struct pfs_disk_acceptor *hosted, struct wal *w)
{
    const struct pfs_terms history = {1, {{1, PFS_LSN_FIRST}}};
    const struct pfs_config config = {.term = 1, .generation = 1, .now = {1, {{.node = ME}}}};
    const pfs_lsn end = w->records[0].end;

    give(hosted, (struct pfs_message){
                     .type = PFS_MSG_ELECTED, .term = 1, .history = &history, .config = &config});
    give(hosted, (struct pfs_message){.type = PFS_MSG_APPEND,
                                      .term = 1,
                                      .begin = PFS_LSN_FIRST,
                                      .end = end,
                                      .data = wal_byte(w, PFS_LSN_FIRST),
                                      .data_len = (uint32_t)(end - PFS_LSN_FIRST)});
}

static void survives(void (*make_it_tell)(struct pfs_disk_acceptor *hosted))
{
    static struct wal w;

    wal_init(&w, 64 << 10);
    wal_add_len(&w, 1, 4000);
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        const struct pfs_disk_acceptor_config config = {.io = simdisk_create(seed, SIMDISK_HONEST),
                                                        .dir = "1",
                                                        .whose = w.id,
                                                        .node = ME,
                                                        .create = true,
                                                        .send = note_flush};
        struct pfs_disk_acceptor *hosted;

        assert_int_equal(pfs_disk_acceptor_open(&config, &hosted), 0);
        assert_int_equal(config.io->ops->sync_dir(config.io, "."), 0);
        elect_and_append(hosted, &w);
        told_flush = 0;
        make_it_tell(hosted);
        assert_int_equal(told_flush, w.records[0].end);
        pfs_disk_acceptor_close(hosted);

        simdisk_power_on(config.io, SIMDISK_POWER);
        assert_int_equal(pfs_disk_acceptor_open(&config, &hosted), 0);
        assert_int_equal(pfs_disk_acceptor_core(hosted)->flush, told_flush);
        pfs_disk_acceptor_close(hosted);
        config.io->ops->destroy(config.io);
    }
    wal_release(&w);
}

static void acknowledge(struct pfs_disk_acceptor *hosted)
{
    assert_int_equal(pfs_disk_acceptor_sync(hosted), 0);
}

static void vote(struct pfs_disk_acceptor *hosted)
{
    give(hosted, (struct pfs_message){
                     .type = PFS_MSG_VOTE_REQUEST, .term = 2, .config_term = 1, .generation = 1});
}

static void test_disk_acceptor__keeps_what_it_has_acknowledged(void **state)
{
    (void)state;
    survives(acknowledge);
}

static void test_disk_acceptor__keeps_what_it_has_voted_with(void **state)
{
    (void)state;
    survives(vote);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_disk_acceptor__keeps_what_it_has_acknowledged),
        cmocka_unit_test(test_disk_acceptor__keeps_what_it_has_voted_with),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
