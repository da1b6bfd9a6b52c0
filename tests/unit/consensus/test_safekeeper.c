/* Safekeepers at work: elections, appends, restarts, changes of members, over real connections. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "tests/lib/conn_pair.h"
#include "tests/lib/sknodes.h"

#define BRANCH 1

static void start(struct sknodes *nodes, unsigned n)
{
    sknodes_begin(nodes);
    for (unsigned id = 1; id <= n; id++)
        sknode_start(nodes, id);
}

/* The first writer of a branch, on safekeepers 1 to last. */
static struct skwriter *first_writer_of(struct sknodes *nodes, uint32_t branch, unsigned last)
{
    struct skwriter *w = sknodes_writer(nodes, pair_volume, branch, 1, last);
    struct pfs_members members = skwriter_members(w);

    skwriter_start(w, &members, 1);
    sknodes_until(sk_leads, NULL, w, NULL);
    return w;
}

static struct skwriter *first_writer(struct sknodes *nodes, uint32_t branch)
{
    return first_writer_of(nodes, branch, 3);
}

/* One that comes to safekeepers first to last and knows nothing. */
static struct skwriter *next_writer(struct sknodes *nodes, unsigned first, unsigned last)
{
    struct skwriter *w = sknodes_writer(nodes, pair_volume, BRANCH, first, last);
    struct pfs_members hint = skwriter_members(w);

    skwriter_start(w, &hint, 0);
    sknodes_until(sk_leads, NULL, w, NULL);
    return w;
}

static void append(struct skwriter *w, unsigned n, uint32_t len)
{
    for (unsigned i = 0; i < n; i++)
        skwriter_append(w, len + i);
    sknodes_until(sk_committed, NULL, w, NULL);
}

static void assert_same_journal(const struct skwriter *w, const struct skwriter *like)
{
    assert_int_equal(w->end, like->end);
    assert_memory_equal(w->bytes, like->bytes, w->end - PFS_LSN_FIRST);
}

struct at_node {
    struct sknodes *nodes;
    unsigned id;
};

/* Has the safekeeper everything, and knows it? */
static bool has_all(struct skwriter *w, void *ctx)
{
    const struct at_node *at = ctx;
    json_t *report = sknode_report(at->nodes, at->id);
    json_t *branch = sknode_branch(report, w->whose.branch);
    bool all =
        branch && sknode_lsn(branch, "flush") == w->end && sknode_lsn(branch, "commit") == w->end;

    json_decref(report);
    return all;
}

static void until_all_have(struct sknodes *nodes, struct skwriter *w, unsigned first, unsigned last)
{
    for (unsigned id = first; id <= last; id++) {
        struct at_node at = {nodes, id};

        sknodes_until(has_all, &at, w, NULL);
    }
}

/* --- the usual -------------------------------------------------------------------------------- */

static void check_report(struct sknodes *nodes, const struct skwriter *w, unsigned id)
{
    json_t *report = sknode_report(nodes, id), *branch = sknode_branch(report, BRANCH), *config;
    json_t *volume = json_array_get(json_object_get(report, "volumes"), 0);

    assert_int_equal(json_integer_value(json_object_get(report, "id")), id);
    assert_string_equal(json_string_value(json_object_get(report, "address")),
                        nodes->at[id].address);
    assert_string_equal(json_string_value(json_object_get(volume, "uuid")), PAIR_VOLUME);
    assert_int_equal(json_integer_value(json_object_get(volume, "bytes")), w->end - PFS_LSN_FIRST);
    assert_int_equal(json_integer_value(json_object_get(branch, "term")), w->core.term);
    assert_int_equal(sknode_lsn(branch, "first"), PFS_LSN_FIRST);
    assert_in_range(json_integer_value(json_object_get(branch, "heard_ms")), 0, 20000);
    config = json_object_get(branch, "config");
    assert_int_equal(json_integer_value(json_object_get(config, "generation")), 1);
    assert_int_equal(json_array_size(json_object_get(config, "now")), 3);
    json_decref(report);
}

static void test_safekeeper__elects_and_commits(void **state)
{
    struct sknodes nodes;
    struct skwriter *w;

    (void)state;
    start(&nodes, 3);
    w = first_writer(&nodes, BRANCH);
    append(w, 50, 3000);
    append(w, 1, 1 << 20);
    until_all_have(&nodes, w, 1, 3);
    for (unsigned id = 1; id <= 3; id++) {
        check_report(&nodes, w, id);
        sknode_until_metric(&nodes, id, w, "pagefs_safekeeper_append_bytes_total",
                            (double)(w->end - PFS_LSN_FIRST), INFINITY);
        assert_true(sknode_metric(&nodes, id, "pagefs_safekeeper_sync_seconds_count") > 0);
        assert_true(sknode_metric(&nodes, id, "pagefs_safekeeper_branches_open") == 1);
        assert_true(sknode_metric(&nodes, id, "pagefs_safekeeper_sync_errors_total") == 0);
        assert_true(pfs_safekeeper_healthy(nodes.at[id].sk));
    }
    skwriter_destroy(w);
    sknodes_end(&nodes);
}

static void test_safekeeper__fills_segments(void **state)
{
    struct sknodes nodes;
    struct skwriter *w, *next;

    (void)state;
    start(&nodes, 3);
    w = first_writer(&nodes, BRANCH);
    for (unsigned i = 0; i < 5; i++)
        append(w, 10, (1 << 20) - 100);
    assert_true(w->end > PFS_LSN_FIRST + 3 * PFS_SEGMENT_SIZE);
    next = next_writer(&nodes, 1, 3);
    assert_same_journal(next, w);
    skwriter_destroy(w);
    skwriter_destroy(next);
    sknodes_end(&nodes);
}

static void test_safekeeper__many_branches(void **state)
{
    enum { N = 6 };
    struct sknodes nodes;
    struct skwriter *w[N];

    (void)state;
    start(&nodes, 3);
    for (uint32_t i = 0; i < N; i++)
        w[i] = first_writer(&nodes, i);
    for (int round = 0; round < 20; round++) {
        for (int i = 0; i < N; i++)
            skwriter_append(w[i], 500);
        for (int i = 0; i < N; i++)
            sknodes_until(sk_committed, NULL, w[i], w[(i + 1) % N], w[(i + 2) % N], w[(i + 3) % N],
                          w[(i + 4) % N], w[(i + 5) % N], NULL);
    }
    until_all_have(&nodes, w[N - 1], 1, 3);
    for (int i = 0; i < N; i++)
        skwriter_destroy(w[i]);
    sknodes_end(&nodes);
}

/* One connection, many proposers: each gets its own answers. */
static void test_safekeeper__one_connection_for_all(void **state)
{
    struct pfs_greeting own = pair_writer();
    bool answered[20] = {false};
    struct sknodes nodes;
    struct pfs_conn *conn;
    unsigned n = 0;

    (void)state;
    start(&nodes, 1);
    assert_int_equal(pfs_conn_connect(nodes.at[1].address, NULL, &own, &conn), 0);
    while (pfs_conn_state(conn) == PFS_CONN_CONNECTING)
        pfs_conn_step(conn, 1);
    for (unsigned i = 0; i < 20; i++) {
        struct pfs_message m = {
            .type = PFS_MSG_HELLO, .from = {.id = 1000 + i}, .to = pfs_conn_greeting(conn)->node};
        struct pfs_segment_id whose = {.branch = i};

        memcpy(whose.uuid, pair_volume, 16);
        pfs_conn_send(conn, &whose, &m);
    }
    while (n < 20) {
        struct pfs_segment_id whose;
        struct pfs_message m;

        assert_int_equal(pfs_conn_state(conn), PFS_CONN_OPEN);
        pfs_conn_step(conn, 1);
        while (pfs_conn_next(conn, &whose, &m)) {
            assert_int_equal(m.type, PFS_MSG_WELCOME);
            assert_int_equal(m.to.id, 1000 + whose.branch);
            assert_false(answered[whose.branch]);
            answered[whose.branch] = true;
            n++;
        }
    }
    pfs_conn_free(conn);
    sknodes_end(&nodes);
}

/* Is nothing of the branch on the disk, and in the report? */
static bool lacks(struct skwriter *w, void *ctx)
{
    static const char *const names[] = {"%s/volumes/%s/%u", "%s/made/%s.%u"};
    const struct at_node *at = ctx;
    json_t *report = sknode_report(at->nodes, at->id);
    bool gone = !sknode_branch(report, w->whose.branch);
    char path[512];

    for (unsigned i = 0; i < 2; i++) {
        snprintf(path, sizeof(path), names[i], at->nodes->at[at->id].dir, PAIR_VOLUME,
                 (unsigned)w->whose.branch);
        gone &= access(path, F_OK) != 0;
    }
    json_decref(report);
    return gone;
}

/* Tell node 1 that of the branches below `end` only `only` is left. */
static void tell_live(struct sknodes *nodes, struct skwriter *w, uint32_t only, uint32_t end)
{
    unsigned char ids[4];
    struct pfs_message m = {.type = PFS_MSG_LIVE,
                            .from = {.id = w->core.id},
                            .to = w->core.config.now.at[0].node,
                            .term = 1,
                            .end = end,
                            .data = ids,
                            .data_len = sizeof(ids)};

    pfs_put32(ids, only);
    skwriter_send(w, nodes->at[1].address, &m);
}

/* What the volume has deleted goes, from the disk too; what it doesn't speak of stays. */
static void test_safekeeper__deleted_branches_go(void **state)
{
    struct skwriter *volume, *gone, *kept, *newer;
    struct at_node at;
    struct sknodes nodes;
    pfs_lsn end;

    (void)state;
    start(&nodes, 1);
    at = (struct at_node){&nodes, 1};
    volume = first_writer_of(&nodes, 0, 1);
    gone = first_writer_of(&nodes, 3, 1);
    kept = first_writer_of(&nodes, 4, 1);
    newer = first_writer_of(&nodes, 5, 1);
    append(gone, 10, 1000);
    append(kept, 10, 1000);
    append(newer, 10, 1000);
    end = kept->end;
    skwriter_destroy(gone); /* else it would be made anew */
    tell_live(&nodes, volume, 4, 5);
    gone = sknodes_writer(&nodes, pair_volume, 3, 1, 1);
    sknodes_until(lacks, &at, gone, volume, NULL);
    sknode_stop(&nodes, 1);
    sknode_start(&nodes, 1);
    append(kept, 3, 100);
    append(newer, 3, 100);
    assert_true(kept->end > end);
    until_all_have(&nodes, kept, 1, 1);
    assert_true(lacks(gone, &at));
    skwriter_destroy(volume);
    skwriter_destroy(gone);
    skwriter_destroy(kept);
    skwriter_destroy(newer);
    sknodes_end(&nodes);
}

/* --- restarts and successors ------------------------------------------------------------------ */

static void test_safekeeper__restarts(void **state)
{
    struct sknodes nodes;
    struct skwriter *w, *next;

    (void)state;
    start(&nodes, 3);
    w = first_writer(&nodes, BRANCH);
    append(w, 100, 1000);
    for (unsigned id = 1; id <= 3; id++) {
        sknode_stop(&nodes, id);
        sknode_start(&nodes, id);
    }
    append(w, 10, 1000); /* the writer finds them again */
    next = next_writer(&nodes, 1, 3);
    assert_same_journal(next, w);
    append(next, 10, 1000);
    until_all_have(&nodes, next, 1, 3);
    skwriter_destroy(w);
    skwriter_destroy(next);
    sknodes_end(&nodes);
}

static bool is_fenced(struct skwriter *w, void *ctx)
{
    (void)ctx;
    return w->core.phase == PFS_PROPOSER_FENCED;
}

static void test_safekeeper__fences_the_older_writer(void **state)
{
    struct sknodes nodes;
    struct skwriter *w, *next;

    (void)state;
    start(&nodes, 3);
    w = first_writer(&nodes, BRANCH);
    append(w, 10, 1000);
    next = next_writer(&nodes, 1, 3);
    skwriter_append(w, 1000);
    sknodes_until(is_fenced, NULL, w, NULL);
    assert_true(w->n_refused > 0);
    assert_int_equal(w->reason, PFS_REFUSED_TERM);
    append(next, 10, 1000);
    skwriter_destroy(w);
    skwriter_destroy(next);
    sknodes_end(&nodes);
}

static void test_safekeeper__lags_and_catches_up(void **state)
{
    struct sknodes nodes;
    struct skwriter *w;

    (void)state;
    start(&nodes, 3);
    w = first_writer(&nodes, BRANCH);
    append(w, 10, 1000);
    sknode_stop(&nodes, 3);
    append(w, 10, 1 << 20); /* two of three are enough */
    sknode_start(&nodes, 3);
    until_all_have(&nodes, w, 3, 3);
    sknode_stop(&nodes, 2);
    sknode_stop(&nodes, 1);
    skwriter_append(w, 1000);
    for (int i = 0; i < 50; i++)
        skwriter_turn(w);
    assert_false(skwriter_committed(w)); /* one of three is not */
    sknode_start(&nodes, 1);
    sknodes_until(sk_committed, NULL, w, NULL);
    skwriter_destroy(w);
    sknodes_end(&nodes);
}

/* --- members ---------------------------------------------------------------------------------- */

static bool is_settled(struct skwriter *w, void *ctx)
{
    (void)ctx;
    return !w->core.changing && w->core.config.next.n == 0 && w->core.target.n == 0 &&
           w->core.config.generation == 3;
}

/* Does safekeeper 3 answer, and is it another than before? */
static bool is_another(struct skwriter *w, void *ctx)
{
    const struct pfs_peer_id *before = ctx;
    struct pfs_members members = skwriter_members(w);

    for (unsigned i = 0; i < members.n; i++)
        if (members.at[i].node.id == before->id)
            return members.n == 3 && members.at[i].node.incarnation != before->incarnation;
    return false;
}

/* The disk of one is lost: it comes back as another and is put in the place of what it was. What
 * the writer has let go of it gets from its peers. */
static void replace_lost_disk(struct sknodes *nodes, bool writer_has_all)
{
    struct pfs_actions *actions = calloc(1, sizeof(*actions));
    struct skwriter *w = first_writer(nodes, BRANCH), *next;
    struct pfs_members members = w->core.config.now;
    struct pfs_peer_id before = members.at[2].node;

    append(w, 20, 1 << 20);
    until_all_have(nodes, w, 1, 3);
    if (!writer_has_all)
        pfs_proposer_trim(&w->core, w->core.commit, w->core.trim);
    sknode_stop(nodes, 3);
    sknode_wipe(nodes, 3);
    sknode_start(nodes, 3);
    sknodes_until(is_another, &before, w, NULL);
    append(w, 1, 100); /* by the other two */
    if (writer_has_all)
        sknode_until_unready(nodes, 3, w, "former disk");
    members = skwriter_members(w);
    assert_int_equal(pfs_proposer_change(&w->core, &members, actions), 0);
    for (unsigned i = 0; i < actions->n; i++)
        if (actions->at[i].kind == PFS_ACT_SEND)
            skwriter_send(w, nodes->at[actions->at[i].msg.to.id].address, &actions->at[i].msg);
    sknodes_until(is_settled, NULL, w, NULL);
    until_all_have(nodes, w, 3, 3);
    if (writer_has_all)
        sknode_until_unready(nodes, 3, w, NULL);
    sknode_stop(nodes, 1);
    append(w, 1, 100); /* with the new one */
    skwriter_disconnect(w, nodes->at[1].address);
    next = next_writer(nodes, 2, 3);
    assert_same_journal(next, w);
    skwriter_destroy(w);
    skwriter_destroy(next);
    free(actions);
}

static void test_safekeeper__replaces_a_lost_disk(void **state)
{
    struct sknodes nodes;

    (void)state;
    start(&nodes, 3);
    replace_lost_disk(&nodes, true);
    sknodes_end(&nodes);
}

static void test_safekeeper__fetches_from_peers(void **state)
{
    struct sknodes nodes;

    (void)state;
    start(&nodes, 3);
    replace_lost_disk(&nodes, false);
    sknodes_end(&nodes);
}

/* Two of five are dead. Another, which lags, is needed for a quorum, and gets what the writer no
 * longer has from the two that are left. The dead ones come first in its list. */
static void test_safekeeper__asks_peers_that_are_there(void **state)
{
    struct sknodes nodes;
    struct skwriter *w;

    (void)state;
    start(&nodes, 5);
    w = first_writer_of(&nodes, BRANCH, 5);
    append(w, 1, 100);
    until_all_have(&nodes, w, 1, 5);
    sknode_stop(&nodes, 5);
    append(w, 20, 1 << 10);
    until_all_have(&nodes, w, 1, 4);
    pfs_proposer_trim(&w->core, w->core.commit, w->core.trim);
    sknode_stop(&nodes, 1);
    sknode_stop(&nodes, 2);
    sknode_start(&nodes, 5);
    append(w, 1, 100);
    until_all_have(&nodes, w, 3, 5);
    skwriter_destroy(w);
    sknodes_end(&nodes);
}

/* --- certificates ----------------------------------------------------------------------------- */

static void with_certificates(struct sknodes *nodes, struct pair_certs *certs, char files[3][128])
{
    static const char *const names[3] = {"ca.pem", "sk.pem", "sk.key"};

    pair_certs_begin(certs);
    pfs_tls_free(pair_tls_safekeeper(certs, "sk", "127.0.0.1"));
    sknodes_begin(nodes);
    for (int i = 0; i < 3; i++)
        snprintf(files[i], 128, "%s/%s", certs->dir, names[i]);
    for (unsigned id = 1; id <= 3; id++) {
        nodes->at[id].config.ca_file = files[0];
        nodes->at[id].config.cert_file = files[1];
        nodes->at[id].config.key_file = files[2];
        sknode_start(nodes, id);
    }
    nodes->tls = pair_tls_writer(certs, "writer", PAIR_VOLUME);
}

static void test_safekeeper__with_certificates(void **state)
{
    struct pfs_greeting stranger = pair_writer();
    struct pair_certs certs;
    struct sknodes nodes;
    struct pfs_conn *conn;
    char files[3][128];

    (void)state;
    with_certificates(&nodes, &certs, files);
    replace_lost_disk(&nodes, false); /* peers show theirs, too */

    /* Another volume's name. */
    memcpy(stranger.uuid, pair_other_volume, 16);
    assert_int_equal(pfs_conn_connect(nodes.at[2].address, nodes.tls, &stranger, &conn), 0);
    while (pfs_conn_state(conn) == PFS_CONN_CONNECTING)
        pfs_conn_step(conn, 1);
    assert_int_equal(pfs_conn_state(conn), PFS_CONN_CLOSED);
    assert_non_null(strstr(pfs_conn_why(conn), PAIR_OTHER_VOLUME));
    pfs_conn_free(conn);
    pfs_tls_free(nodes.tls);
    sknodes_end(&nodes);
    pair_certs_end(&certs);
}

struct reload {
    struct sknodes *nodes;
    struct pfs_tls *tls;
};

/* Is the certificate, of a CA that was unknown before, good now? */
static bool takes_new(struct skwriter *w, void *ctx)
{
    static const uint8_t any[16];
    struct reload *r = ctx;
    char *text = NULL;
    int err = pfs_conn_ask_report(r->nodes->at[1].address, r->tls, any, 20000, &text);

    (void)w;
    free(text);
    return err == 0;
}

static void test_safekeeper__reloads_certificates(void **state)
{
    struct pair_certs certs;
    struct sknodes nodes;
    struct skwriter *w;
    char files[3][128];
    const char *const hosts[] = {"127.0.0.1", NULL};
    const struct pfs_cert_request order = {
        .name = "sk", .safekeeper = true, .hosts = hosts, .replace = true};
    struct reload r = {.nodes = &nodes};

    (void)state;
    with_certificates(&nodes, &certs, files);
    w = first_writer(&nodes, BRANCH);
    append(w, 10, 1000);
    /* Another CA, in the place of the old one. */
    assert_int_equal(pfs_cert_make_ca(certs.dir, 0, true), 0);
    assert_int_equal(pfs_cert_make(certs.dir, &order), 0);
    r.tls = pair_tls_writer(&certs, "new", PAIR_VOLUME);
    sknodes_until(takes_new, &r, w, NULL);
    append(w, 10, 1000); /* connections that are there stay */
    skwriter_destroy(w);
    pfs_tls_free(r.tls);
    pfs_tls_free(nodes.tls);
    sknodes_end(&nodes);
    pair_certs_end(&certs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_safekeeper__elects_and_commits),
        cmocka_unit_test(test_safekeeper__fills_segments),
        cmocka_unit_test(test_safekeeper__many_branches),
        cmocka_unit_test(test_safekeeper__one_connection_for_all),
        cmocka_unit_test(test_safekeeper__deleted_branches_go),
        cmocka_unit_test(test_safekeeper__restarts),
        cmocka_unit_test(test_safekeeper__fences_the_older_writer),
        cmocka_unit_test(test_safekeeper__lags_and_catches_up),
        cmocka_unit_test(test_safekeeper__replaces_a_lost_disk),
        cmocka_unit_test(test_safekeeper__fetches_from_peers),
        cmocka_unit_test(test_safekeeper__asks_peers_that_are_there),
        cmocka_unit_test(test_safekeeper__with_certificates),
        cmocka_unit_test(test_safekeeper__reloads_certificates),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
