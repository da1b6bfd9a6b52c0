/* What a safekeeper does for a branch's writer, but not for one that doesn't own the volume. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/conn_pair.h"
#include "tests/lib/sknodes.h"

struct expected {
    struct sknodes *nodes;
    pfs_lsn first;
    bool deleted;
};

static void start(struct sknodes *nodes, const struct pair_certs *certs, char files[3][128])
{
    static const char *const names[3] = {"ca.pem", "sk.pem", "sk.key"};

    sknodes_begin(nodes);
    for (int i = 0; i < 3; i++)
        snprintf(files[i], 128, "%s/%s", certs->dir, names[i]);
    nodes->at[1].config.ca_file = files[0];
    nodes->at[1].config.cert_file = files[1];
    nodes->at[1].config.key_file = files[2];
    nodes->at[1].config.keep_all = false;
    sknode_start(nodes, 1);
}

/* Has the safekeeper heard all of the writer, and what came of it? */
static bool is_so(struct skwriter *w, void *ctx)
{
    const struct expected *want = ctx;
    json_t *report = sknode_report(want->nodes, 1), *branch = sknode_branch(report, 1);
    const bool so = want->deleted ? !branch
                                  : branch && sknode_lsn(branch, "commit") == w->end &&
                                        sknode_lsn(branch, "first") == want->first;

    json_decref(report);
    return so;
}

/* The leader of a branch lets go of its journal, and declares the branch deleted. */
static void writes_and_trims(enum pfs_right right)
{
    const char *const volumes[] = {PAIR_VOLUME, NULL};
    const struct pfs_cert_request order = {.name = "writer", .volumes = volumes, .right = right};
    const bool owns = right == PFS_MAY_OWN;
    struct pfs_message live = {.type = PFS_MSG_LIVE, .term = 1, .end = 9};
    struct pair_certs certs;
    struct pfs_members members;
    struct sknodes nodes;
    struct skwriter *w;
    struct expected want = {.nodes = &nodes};
    char files[3][128];

    pair_certs_begin(&certs);
    pfs_tls_free(pair_tls_safekeeper(&certs, "sk", "127.0.0.1"));
    assert_int_equal(pfs_cert_make(certs.dir, &order), 0);
    start(&nodes, &certs, files);
    nodes.tls = pair_tls(&certs, &certs, "writer");
    w = sknodes_writer(&nodes, pair_volume, 1, 1, 1);
    members = skwriter_members(w);
    skwriter_start(w, &members, 1);
    sknodes_until(sk_leads, NULL, w, NULL);
    want.first = w->core.first;
    skwriter_append(w, 1000);
    sknodes_until(sk_committed, NULL, w, NULL);
    sknodes_until(is_so, &want, w, NULL);

    if (owns)
        want.first = w->core.commit;
    pfs_proposer_trim(&w->core, w->core.commit, w->core.commit);
    skwriter_append(w, 1000);
    sknodes_until(is_so, &want, w, NULL);

    live.from.id = w->core.id;
    live.to = members.at[0].node;
    skwriter_send(w, nodes.at[1].address, &live);
    skwriter_append(w, owns ? 0 : 1000); /* comes after it */
    want.deleted = owns;
    sknodes_until(is_so, &want, w, NULL);
    skwriter_destroy(w);
    pfs_tls_free(nodes.tls);
    sknodes_end(&nodes);
    pair_certs_end(&certs);
}

static void test_rights__an_owner_trims_and_deletes(void **state)
{
    (void)state;
    writes_and_trims(PFS_MAY_OWN);
}

static void test_rights__a_writer_only_writes(void **state)
{
    (void)state;
    writes_and_trims(PFS_MAY_MANAGE);
    writes_and_trims(PFS_MAY_WRITE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rights__an_owner_trims_and_deletes),
        cmocka_unit_test(test_rights__a_writer_only_writes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
