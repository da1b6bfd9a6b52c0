/* Safekeepers that have to refuse: no space, damage, lost files, wrong settings, slow and wrong
 * clients. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/io.h"
#include "tests/lib/conn_pair.h"
#include "tests/lib/sknodes.h"

#define BRANCH 1

static void append(struct skwriter *w, unsigned n, uint32_t len)
{
    for (unsigned i = 0; i < n; i++)
        skwriter_append(w, len);
    sknodes_until(sk_committed, NULL, w, NULL);
}

/* A writer that leads a branch of a volume on safekeeper 1 alone. */
static struct skwriter *lead(struct sknodes *nodes, const uint8_t uuid[16], uint32_t branch)
{
    struct skwriter *w = sknodes_writer(nodes, uuid, branch, 1, 1);
    struct pfs_members members = skwriter_members(w);

    skwriter_start(w, &members, 1);
    sknodes_until(sk_leads, NULL, w, NULL);
    return w;
}

static void until_metric(struct sknodes *nodes, struct skwriter *w, const char *name, double least)
{
    sknode_until_metric(nodes, 1, w, name, least, INFINITY);
}

/* --- space ------------------------------------------------------------------------------------ */

static void test_safekeeper__quota(void **state)
{
    struct sknodes nodes;
    struct skwriter *w, *other;
    json_t *report, *volume;

    (void)state;
    sknodes_begin(&nodes);
    nodes.at[1].config.quota_bytes = 1 << 20;
    sknode_start(&nodes, 1);
    w = lead(&nodes, pair_volume, BRANCH);
    append(w, 9, 100000);
    other = lead(&nodes, pair_volume, BRANCH + 1);
    skwriter_append(other, 200000); /* the quota is the volume's */
    until_metric(&nodes, other, "pagefs_safekeeper_dropped_total{reason=\"quota\"}", 2);
    until_metric(&nodes, other, "pagefs_safekeeper_volume_over_quota{volume=\"" PAIR_VOLUME "\"}",
                 1);
    assert_int_equal(other->core.commit, PFS_LSN_FIRST);
    append(w, 1, 1000); /* what fits is taken */
    report = sknode_report(&nodes, 1);
    volume = json_array_get(json_object_get(report, "volumes"), 0);
    assert_int_equal(json_integer_value(json_object_get(volume, "quota_bytes")), 1 << 20);
    assert_in_range(json_integer_value(json_object_get(volume, "bytes")), 900000, 1 << 20);
    json_decref(report);

    /* More is allowed from now on. */
    sknode_stop(&nodes, 1);
    nodes.at[1].config.quota_bytes = 2 << 20;
    sknode_start(&nodes, 1);
    sknodes_until(sk_committed, NULL, other, NULL);
    append(w, 1, 1000);
    until_metric(&nodes, w, "pagefs_safekeeper_volume_bytes{volume=\"" PAIR_VOLUME "\"}", 1000000);
    skwriter_destroy(other);
    other = lead(&nodes, pair_other_volume, BRANCH);
    append(other, 19, 100000);
    skwriter_destroy(other);
    skwriter_destroy(w);
    sknodes_end(&nodes);
}

static void test_safekeeper__reserve(void **state)
{
    struct sknodes nodes;
    struct skwriter *w;
    json_t *report, *disk;

    (void)state;
    sknodes_begin(&nodes);
    nodes.at[1].config.reserve_bytes = UINT64_C(1) << 60;
    sknode_start(&nodes, 1);
    w = lead(&nodes, pair_volume, BRANCH); /* promises are kept even now */
    skwriter_append(w, 1000);
    until_metric(&nodes, w, "pagefs_safekeeper_dropped_total{reason=\"disk full\"}", 2);
    until_metric(&nodes, w, "pagefs_safekeeper_disk_full", 1);
    assert_int_equal(w->core.commit, PFS_LSN_FIRST);
    report = sknode_report(&nodes, 1);
    disk = json_object_get(report, "disk");
    assert_true(json_is_true(json_object_get(disk, "full")));
    json_decref(report);
    assert_true(pfs_safekeeper_healthy(nodes.at[1].sk)); /* it is full, and doesn't fail */
    sknode_until_unready(&nodes, 1, w, "disk is full");
    sknode_stop(&nodes, 1);
    nodes.at[1].config.reserve_bytes = 0;
    sknode_start(&nodes, 1);
    sknodes_until(sk_committed, NULL, w, NULL);
    skwriter_destroy(w);
    sknodes_end(&nodes);
}

/* The writer says that more is committed than it has sent. */
static void test_safekeeper__is_unready_while_it_lags(void **state)
{
    struct sknodes nodes;
    struct skwriter *w;
    struct pfs_message ahead = {.type = PFS_MSG_APPEND};

    (void)state;
    sknodes_begin(&nodes);
    sknode_start(&nodes, 1);
    w = lead(&nodes, pair_volume, BRANCH);
    append(w, 1, 1000);
    ahead.from.id = w->core.id;
    ahead.to = w->core.config.now.at[0].node;
    ahead.term = w->core.term;
    ahead.begin = ahead.end = ahead.commit = w->core.commit + 1000;
    skwriter_send(w, nodes.at[1].address, &ahead);
    sknode_until_unready(&nodes, 1, w, "catching up");
    append(w, 1, 2000);
    sknode_until_unready(&nodes, 1, w, NULL);
    skwriter_destroy(w);
    sknodes_end(&nodes);
}

/* --- damage ----------------------------------------------------------------------------------- */

static void branch_path(struct sknodes *nodes, const char *name, char path[256])
{
    snprintf(path, 256, "%s/volumes/" PAIR_VOLUME "/%s", nodes->at[1].dir, name);
}

static void flip_byte(const char *path, long off)
{
    FILE *f = fopen(path, "r+");
    int c;

    assert_non_null(f);
    assert_int_equal(fseek(f, off, SEEK_SET), 0);
    c = fgetc(f);
    assert_int_equal(fseek(f, off, SEEK_SET), 0);
    assert_int_equal(fputc(c ^ 1, f), c ^ 1);
    assert_int_equal(fclose(f), 0);
}

/* Branch 1 is out of service and says why; branch 2 isn't. */
static void assert_one_damaged(struct sknodes *nodes, struct skwriter *w, struct skwriter *other,
                               const char *why)
{
    json_t *report, *volume, *damaged;

    skwriter_append(w, 1000);
    until_metric(nodes, w, "pagefs_safekeeper_branches_out_of_service", 1);
    until_metric(nodes, w, "pagefs_safekeeper_dropped_total{reason=\"out of service\"}", 2);
    append(other, 10, 1000);
    assert_false(skwriter_committed(w));
    report = sknode_report(nodes, 1);
    volume = json_array_get(json_object_get(report, "volumes"), 0);
    damaged = json_object_get(volume, "damaged");
    assert_int_equal(json_array_size(damaged), 1);
    damaged = json_array_get(damaged, 0);
    assert_int_equal(json_integer_value(json_object_get(damaged, "branch")), BRANCH);
    if (!strstr(json_string_value(json_object_get(damaged, "why")), why))
        fail_msg("'%s' doesn't say '%s'", json_string_value(json_object_get(damaged, "why")), why);
    assert_null(sknode_branch(report, BRANCH));
    assert_non_null(sknode_branch(report, BRANCH + 1));
    json_decref(report);
}

static void test_safekeeper__damage(void **state)
{
    char path[256], away[300];
    struct sknodes nodes;
    struct skwriter *w, *other;

    (void)state;
    sknodes_begin(&nodes);
    sknode_start(&nodes, 1);
    w = lead(&nodes, pair_volume, BRANCH);
    other = lead(&nodes, pair_volume, BRANCH + 1);
    append(w, 10, 1000);
    append(other, 10, 1000);

    branch_path(&nodes, "1/control", path);
    sknode_stop(&nodes, 1);
    flip_byte(path, 70);
    sknode_start(&nodes, 1);
    assert_one_damaged(&nodes, w, other, "control");
    sknode_stop(&nodes, 1);
    flip_byte(path, 70);
    sknode_start(&nodes, 1);
    sknodes_until(sk_committed, NULL, w, NULL);

    /* Its promises must not be forgotten: it isn't made anew. */
    branch_path(&nodes, "1", path);
    snprintf(away, sizeof(away), "%s/away", nodes.at[1].dir);
    sknode_stop(&nodes, 1);
    assert_int_equal(rename(path, away), 0);
    sknode_start(&nodes, 1);
    assert_one_damaged(&nodes, w, other, "is gone");
    assert_int_not_equal(access(path, F_OK), 0);
    sknode_stop(&nodes, 1);
    assert_int_equal(rename(away, path), 0);
    sknode_start(&nodes, 1);
    sknodes_until(sk_committed, NULL, w, NULL);
    skwriter_destroy(w);
    skwriter_destroy(other);
    sknodes_end(&nodes);
}

/* What a crash leaves of a branch that was being made is no damage. */
static void test_safekeeper__half_made(void **state)
{
    char path[256];
    struct sknodes nodes;
    struct skwriter *w;

    (void)state;
    sknodes_begin(&nodes);
    sknode_start(&nodes, 1);
    sknode_stop(&nodes, 1);
    snprintf(path, sizeof(path), "%s/volumes/" PAIR_VOLUME, nodes.at[1].dir);
    assert_int_equal(mkdir(path, 0700), 0);
    branch_path(&nodes, "1", path);
    assert_int_equal(mkdir(path, 0700), 0);
    branch_path(&nodes, "1/journal", path);
    assert_int_equal(mkdir(path, 0700), 0);
    sknode_start(&nodes, 1);
    w = lead(&nodes, pair_volume, BRANCH);
    append(w, 10, 1000);
    skwriter_destroy(w);
    sknodes_end(&nodes);
}

struct health {
    struct sknodes *nodes;
    bool wanted;
};

static bool has_health(struct skwriter *w, void *ctx)
{
    const struct health *h = ctx;

    (void)w;
    return pfs_safekeeper_healthy(h->nodes->at[1].sk) == h->wanted;
}

/* Nothing is acknowledged that a failed sync was for; it goes on from what is on disk. */
static void test_safekeeper__failing_disk(void **state)
{
    struct sknodes nodes;
    struct health ill = {&nodes, false}, well = {&nodes, true};
    struct skwriter *w, *next;
    struct pfs_members hint;

    (void)state;
    sknodes_begin(&nodes);
    pfs_failpoint_set("safekeeper-sync", 5, PFS_EIO);
    sknode_start(&nodes, 1);
    w = lead(&nodes, pair_volume, BRANCH);
    for (int i = 0; i < 4; i++)
        append(w, 1, 1000);
    skwriter_append(w, 1000);
    sknodes_until(has_health, &ill, w, NULL);
    assert_true(pfs_failpoint_met());
    assert_false(skwriter_committed(w));
    sknodes_until(sk_committed, NULL, w, NULL);
    sknodes_until(has_health, &well, w, NULL);
    append(w, 10, 1000);
    until_metric(&nodes, w, "pagefs_safekeeper_sync_errors_total", 1);
    sknode_until_metric(&nodes, 1, w, "pagefs_safekeeper_branches_out_of_service", 0, 0);
    next = sknodes_writer(&nodes, pair_volume, BRANCH, 1, 1);
    hint = skwriter_members(next);
    skwriter_start(next, &hint, 0);
    sknodes_until(sk_leads, NULL, next, NULL);
    assert_int_equal(next->end, w->end);
    assert_true(skwriter_whole(next));
    skwriter_destroy(w);
    skwriter_destroy(next);
    sknodes_end(&nodes);
    pfs_failpoint_set(NULL, 0, 0);
}

/* What is to be noted at the end can't be, and that isn't passed over. */
static void test_safekeeper__failing_disk_at_the_end(void **state)
{
    struct sknodes nodes;
    struct sknode *n = &nodes.at[1];
    struct skwriter *w;
    int err;

    (void)state;
    sknodes_begin(&nodes);
    sknode_start(&nodes, 1);
    w = lead(&nodes, pair_volume, BRANCH);
    append(w, 1, 1000);
    pfs_safekeeper_stop(n->sk);
    assert_int_equal(pthread_join(n->thread, NULL), 0);
    pfs_failpoint_set("control-written", 1, PFS_EIO);
    err = pfs_safekeeper_destroy(n->sk);
    assert_int_equal(err, pfs_failpoint_met() ? PFS_EIO : 0); /* else it had been noted already */
    n->sk = NULL;
    pfs_failpoint_set(NULL, 0, 0);
    skwriter_destroy(w);
    sknodes_end(&nodes);
}

/* --- set-up ----------------------------------------------------------------------------------- */

#define assert_refuses(nodes, wanted, text)                                                        \
    do {                                                                                           \
        assert_int_equal(sknode_try((nodes), 1), (wanted));                                        \
        if (!strstr(pfs_err_message(), (text)))                                                    \
            fail_msg("'%s' doesn't say '%s'", pfs_err_message(), (text));                          \
    } while (0)

static void test_safekeeper__identity(void **state)
{
    struct sknodes nodes;
    char path[256];

    (void)state;
    sknodes_begin(&nodes);
    nodes.at[1].config.id = 0;
    assert_refuses(&nodes, PFS_EINVAL, "--id");
    nodes.at[1].config.id = 7;
    assert_int_equal(sknode_try(&nodes, 1), 0);
    nodes.at[1].config.id = 0; /* it is known now */
    assert_int_equal(sknode_try(&nodes, 1), 0);
    nodes.at[1].config.id = 8;
    assert_refuses(&nodes, PFS_EINVAL, "belongs to safekeeper 7");
    nodes.at[1].config.id = 7;

    sknode_start(&nodes, 1);
    assert_refuses(&nodes, PFS_EBUSY, "in use by another safekeeper (process ");
    sknode_stop(&nodes, 1);

    snprintf(path, sizeof(path), "%s/identity", nodes.at[1].dir);
    flip_byte(path, 30);
    assert_refuses(&nodes, PFS_ECORRUPT, "identity");
    assert_int_equal(truncate(path, 10), 0);
    assert_refuses(&nodes, PFS_ECORRUPT, "identity");
    assert_int_equal(unlink(path), 0);
    assert_refuses(&nodes, PFS_ENOTEMPTY, "safekeeper replace");
    sknode_wipe(&nodes, 1);
    assert_int_equal(sknode_try(&nodes, 1), 0);
    sknodes_end(&nodes);
}

static void test_safekeeper__settings(void **state)
{
    struct sknodes nodes;
    struct pfs_safekeeper_config *c = &nodes.at[1].config;

    (void)state;
    sknodes_begin(&nodes);
    c->listen = "*:0";
    assert_refuses(&nodes, PFS_EINVAL, "without TLS");
    c->listen = "0.0.0.0:0";
    assert_refuses(&nodes, PFS_EINVAL, "--insecure");
    c->insecure = true;
    assert_int_equal(sknode_try(&nodes, 1), 0);
    c->insecure = false;
    c->listen = "nonsense";
    assert_refuses(&nodes, PFS_EINVAL, "nonsense");
    c->listen = "127.0.0.1:0";
    c->cert_file = "x.pem";
    assert_refuses(&nodes, PFS_EINVAL, "--ca, --cert and --key");
    c->ca_file = c->key_file = "x.pem";
    assert_refuses(&nodes, PFS_ENOENT, "x.pem");
    c->ca_file = c->cert_file = c->key_file = NULL;
    c->data_dir = "/dev/null";
    assert_refuses(&nodes, PFS_ENOTDIR, "/dev/null");
    sknodes_end(&nodes);
}

/* --- clients ---------------------------------------------------------------------------------- */

static void test_safekeeper__wrong_messages(void **state)
{
    struct sknodes nodes;
    struct skwriter *w;
    struct pfs_message m = {.type = PFS_MSG_POSITION, .from = {5, 9}};
    struct pfs_message read = {.type = PFS_MSG_READ, .from = {.id = 5}, .term = 1};

    (void)state;
    sknodes_begin(&nodes);
    sknode_start(&nodes, 1);
    w = lead(&nodes, pair_volume, BRANCH);
    append(w, 1, 1000);
    m.to = read.to = skwriter_members(w).at[0].node;
    m.term = m.config_term = 1; /* of an acceptor: a writer can't say that */
    skwriter_send(w, nodes.at[1].address, &m);
    until_metric(&nodes, w, "pagefs_safekeeper_dropped_total{reason=\"not allowed\"}", 1);
    w->whose.branch = 77; /* who reads makes no branch */
    skwriter_send(w, nodes.at[1].address, &read);
    w->whose.branch = BRANCH;
    until_metric(&nodes, w, "pagefs_safekeeper_dropped_total{reason=\"unknown branch\"}", 1);
    assert_true(sknode_metric(&nodes, 1, "pagefs_safekeeper_branches") == 1);
    read.term = w->core.term;
    read.begin = PFS_LSN_FIRST + 8; /* no record begins there: nobody else hears of it */
    read.end = w->end;
    skwriter_send(w, nodes.at[1].address, &read);
    append(w, 1, 1000);
    until_metric(&nodes, w, "pagefs_safekeeper_append_bytes_total",
                 (double)(w->end - PFS_LSN_FIRST));
    assert_true(sknode_metric(&nodes, 1, "pagefs_safekeeper_branches_out_of_service") == 0);
    skwriter_destroy(w);
    sknodes_end(&nodes);
}

/* Who only asks and never listens is held up, and nobody else; and memory stays where it is. */
static void test_safekeeper__slow_reader(void **state)
{
    struct pfs_greeting own = pair_writer();
    struct sknodes nodes;
    struct skwriter *w;
    struct pfs_conn *conn;
    struct pfs_message read = {.type = PFS_MSG_READ, .from = {.id = 5}};

    (void)state;
    sknodes_begin(&nodes);
    sknode_start(&nodes, 1);
    w = lead(&nodes, pair_volume, BRANCH);
    append(w, 8, 1 << 20);
    assert_int_equal(pfs_conn_connect(nodes.at[1].address, NULL, &own, &conn), 0);
    while (pfs_conn_state(conn) == PFS_CONN_CONNECTING)
        pfs_conn_step(conn, 1);
    read.to = pfs_conn_greeting(conn)->node;
    read.term = w->core.term;
    read.begin = PFS_LSN_FIRST;
    read.end = w->end;
    for (int i = 0; i < 500; i++) /* 2 GB, if it were to be answered */
        pfs_conn_send(conn, &w->whose, &read);
    append(w, 20, 1000);
    for (uint64_t end = pfs_mono_ns() + 2 * PFS_NS_PER_S; pfs_mono_ns() < end;)
        append(w, 1, 1000);
    until_metric(&nodes, w, "pagefs_safekeeper_append_bytes_total",
                 (double)(w->end - PFS_LSN_FIRST));
    until_metric(&nodes, w, "pagefs_safekeeper_messages_total{type=\"read\"}", 1);
    assert_in_range(
        (uint64_t)sknode_metric(&nodes, 1, "pagefs_safekeeper_messages_total{type=\"read\"}"), 1,
        20);
    pfs_conn_free(conn);
    sknode_until_metric(&nodes, 1, w, "pagefs_safekeeper_connections", 1, 1);
    skwriter_destroy(w);
    sknodes_end(&nodes);
}

/* More connections than it takes: those that have not greeted give way, who is at work stays. */
static void test_safekeeper__crowded(void **state)
{
    enum { N = 1100 };
    struct sknodes nodes;
    struct skwriter *w, *late;
    struct pfs_greeting own = pair_writer();
    struct pfs_conn **idle = calloc(N, sizeof(struct pfs_conn *));

    (void)state;
    sknodes_begin(&nodes);
    sknode_start(&nodes, 1);
    w = lead(&nodes, pair_volume, BRANCH);
    append(w, 1, 1000);
    for (int i = 0; i < N; i++) {
        assert_int_equal(pfs_conn_connect(nodes.at[1].address, NULL, &own, &idle[i]), 0);
        if (i % 100 == 0)
            append(w, 1, 1000);
    }
    until_metric(&nodes, w, "pagefs_safekeeper_accepted_total", N + 1);
    assert_true(sknode_metric(&nodes, 1, "pagefs_safekeeper_connections") <= 1024);
    late = lead(&nodes, pair_volume, BRANCH + 1);
    append(late, 1, 1000);
    append(w, 1, 1000);
    for (int i = 0; i < N; i++)
        pfs_conn_free(idle[i]);
    free(idle);
    skwriter_destroy(w);
    skwriter_destroy(late);
    sknodes_end(&nodes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_safekeeper__quota),
        cmocka_unit_test(test_safekeeper__reserve),
        cmocka_unit_test(test_safekeeper__is_unready_while_it_lags),
        cmocka_unit_test(test_safekeeper__damage),
        cmocka_unit_test(test_safekeeper__half_made),
        cmocka_unit_test(test_safekeeper__failing_disk),
        cmocka_unit_test(test_safekeeper__failing_disk_at_the_end),
        cmocka_unit_test(test_safekeeper__identity),
        cmocka_unit_test(test_safekeeper__settings),
        cmocka_unit_test(test_safekeeper__wrong_messages),
        cmocka_unit_test(test_safekeeper__slow_reader),
        cmocka_unit_test(test_safekeeper__crowded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
