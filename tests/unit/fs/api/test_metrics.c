/* Metrics: every number that `status --json` says has a row, the manual says the same as the row,
 * and Prometheus could have it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/api/cluster_status.h"
#include "fs/api/status.h"
#include "fs/serve/disk_pages.h"
#include "fs/serve/ingest.h"
#include "fs/serve/pageserver.h"
#include "fs/serve/pageserver_client.h"
#include "fs/store/stats_json.h"
#include "fs/volume/volume_settings.h"
#include "tests/lib/golden.h"

#define MANUAL "man/pagefs.5"

/* The list that the manual has of a table. */
static char *manual_list(const struct pfs_metric *m)
{
    size_t len;
    char *text = NULL;
    FILE *f = open_memstream(&text, &len);

    assert_non_null(f);
    fputs(".Bl -tag -width \"journal_bytes_sent\" -compact\n", f);
    for (; m->name; m++)
        fprintf(f, ".It Va %s\n%s\n", m->name, m->help);
    fputs(".El\n", f);
    assert_int_equal(fclose(f), 0);
    return text;
}

static void test_metrics__the_manual_has_the_tables(void **state)
{
    static const struct pfs_metric *const tables[] = {
        pfs_store_metrics,   pfs_tree_metrics,       pfs_scratch_metrics,    pfs_home_metrics,
        pfs_volume_settings, pfs_ingest_metrics,     pfs_pageserver_metrics, pfs_stage_metrics,
        pfs_serving_metrics, pfs_disk_pages_metrics, pfs_redo_metrics};
    static char page[1 << 20];
    FILE *f = fopen(MANUAL, "re");

    (void)state;
    assert_non_null(f);
    page[fread(page, 1, sizeof(page) - 1, f)] = 0;
    fclose(f);
    for (unsigned i = 0; i < sizeof(tables) / sizeof(*tables); i++) {
        char *list = manual_list(tables[i]);

        if (!strstr(page, list)) {
            fprintf(stderr, "%s", list); /* too long for a message */
            fail_msg("%s must have the list above, as it stands there", MANUAL);
        }
        free(list);
    }
}

static void test_metrics__each_field_of_a_store_has_a_row(void **state)
{
    static const struct pfs_store_stats none;
    unsigned char seen[sizeof(none)] = {0};

    (void)state;
    for (const struct pfs_metric *m = pfs_store_metrics; m->name; m++)
        for (size_t i = 0; i < m->size; i++)
            assert_int_equal(seen[m->offset + i]++, 0);
    for (size_t i = 0; i <= offsetof(struct pfs_store_stats, poisoned); i++) /* the last one */
        if (!seen[i])
            fail_msg("what is at offset %zu of struct pfs_store_stats has no row", i);
}

/* Programs read it: what was there stays, in its order and form. There may be more. */
static void test_metrics__json_keeps_what_it_had(void **state)
{
    struct pfs_store_stats s;
    uint64_t numbers[sizeof(s) / sizeof(uint64_t)];
    char golden[8192], *text, *at, *rest = golden, *line;
    json_t *j = json_object();

    (void)state;
    for (size_t i = 0; i < sizeof(numbers) / sizeof(*numbers); i++)
        numbers[i] = 1;
    memcpy(&s, numbers, sizeof(s));
    s.poisoned = true;
    pfs_json_set_metrics(j, pfs_store_metrics, &s);
    at = text = json_dumps(j, JSON_INDENT(2));
    json_decref(j);
    golden[golden_read("store_stats.json", golden, sizeof(golden) - 1)] = 0;
    while ((line = strsep(&rest, "\n")) != NULL) {
        at = strstr(at, line);
        if (!at)
            fail_msg("\"%s\" is missing, or not where it was, in:\n%s", line, text);
        at += strlen(line);
    }
    free(text);
}

static void test_metrics__prometheus_has_names_with_units(void **state)
{
    static const char *const wanted[] = {
        "# HELP pagefs_head_lsn end of the last commit\n# TYPE pagefs_head_lsn gauge\n",
        "# TYPE pagefs_head_lsn gauge\npagefs_head_lsn{branch=\"main\"} 7\n",
        "# TYPE pagefs_payload_bytes_total counter\npagefs_payload_bytes_total{",
        "# TYPE pagefs_disk_free_bytes gauge\npagefs_disk_free_bytes{",
        "# TYPE pagefs_commits_total counter\n",
        "pagefs_sync_wait_seconds_total{branch=\"main\"} 0.000000007\n",
        "# TYPE pagefs_poisoned gauge\n"};
    char *text = NULL;
    size_t len;
    FILE *f = open_memstream(&text, &len);

    (void)state;
    assert_non_null(f);
    for (const struct pfs_metric *m = pfs_store_metrics; m->name; m++) {
        pfs_metric_head(f, "pagefs_", m);
        pfs_metric_sample(f, "pagefs_", m, 7, "branch=\"%s\"", "main");
    }
    assert_int_equal(fclose(f), 0);
    for (unsigned i = 0; i < sizeof(wanted) / sizeof(*wanted); i++)
        if (!strstr(text, wanted[i]))
            fail_msg("no \"%s\" in:\n%s", wanted[i], text);
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_metrics__the_manual_has_the_tables),
        cmocka_unit_test(test_metrics__each_field_of_a_store_has_a_row),
        cmocka_unit_test(test_metrics__json_keeps_what_it_had),
        cmocka_unit_test(test_metrics__prometheus_has_names_with_units),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
