/* Metrics: every number that `status --json` says has a row, docs/metrics.md or the manual says the
 * same as the row, and Prometheus could have it. */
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

#define MANUAL   "man/pagefs.5"
#define METRICS  "docs/metrics.md"
#define PAGE_MAX (1 << 20)

static char *read_page(const char *path)
{
    char *page = calloc(1, PAGE_MAX);
    FILE *f = fopen(path, "re");

    assert_non_null(page);
    assert_non_null(f);
    assert_true(fread(page, 1, PAGE_MAX - 1, f) > 0);
    fclose(f);
    return page;
}

__attribute__((format(printf, 2, 3))) static bool has(const char *page, const char *format, ...)
{
    char text[1024];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    return strstr(page, text) != NULL;
}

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
    static const struct pfs_metric *const tables[] = {pfs_volume_settings, pfs_stage_metrics};
    char *page = read_page(MANUAL);

    (void)state;
    for (unsigned i = 0; i < sizeof(tables) / sizeof(*tables); i++) {
        char *list = manual_list(tables[i]);

        if (!strstr(page, list)) {
            fprintf(stderr, "%s", list); /* too long for a message */
            fail_msg("%s must have the list above, as it stands there", MANUAL);
        }
        free(list);
    }
    free(page);
}

/* Whether docs/metrics.md has a row's text, under the name that follows from the manual's rule. */
static bool is_metric(const char *metrics, const char *prefix, const struct pfs_metric *m)
{
    const bool is_counter = m->kind == PFS_COUNTER;
    int len = (int)strlen(m->name);
    const char *unit = "";

    if (m->unit == PFS_UNIT_LSN) {
        unit = "_lsn";
    } else if (m->unit == PFS_UNIT_NS) {
        len -= (int)strlen("_ns");
        unit = "_seconds";
    } else if (m->unit == PFS_UNIT_BYTES && !strstr(m->name, "bytes")) {
        unit = "_bytes";
    }
    return has(metrics, "| %s%.*s%s%s | %s | %s |\n", prefix, len, m->name, unit,
               is_counter ? "_total" : "", is_counter ? "counter" : "gauge", m->help);
}

static void test_metrics__each_field_is_a_metric_or_in_the_manual(void **state)
{
    static const struct {
        const char *object, *prefix;
        const struct pfs_metric *rows;
    } tables[] = {
        {"store", "pagefs_branch_", pfs_store_metrics},
        {"tree", "pagefs_tree_", pfs_tree_metrics},
        {"redo", "pagefs_redo_", pfs_redo_metrics},
        {"scratch", "pagefs_scratch_", pfs_scratch_metrics},
        {"home", "pagefs_home_", pfs_home_metrics},
        {"pageservers", "pagefs_client_", pfs_pageserver_metrics},
        {"disk_cache", "pagefs_disk_cache_", pfs_disk_pages_metrics},
        {"followed", "pagefs_ingest_", pfs_ingest_metrics},
        {"pageserver", "pagefs_pageserver_", pfs_serving_metrics},
    };
    char *manual = read_page(MANUAL), *metrics = read_page(METRICS);

    (void)state;
    for (unsigned i = 0; i < sizeof(tables) / sizeof(*tables); i++) {
        const char *object = tables[i].object, *prefix = tables[i].prefix;

        if (!has(manual, " Va %s Ta %s\n", object, prefix))
            fail_msg("%s must say that %s has the metrics %s", MANUAL, object, prefix);
        for (const struct pfs_metric *m = tables[i].rows; m->name; m++)
            if (!is_metric(metrics, prefix, m) && !has(manual, ".It Va %s\n%s\n", m->name, m->help))
                fail_msg("%s.%s must be in %s (see monitoring.t) or, if it has no metric, in %s, "
                         "with the text \"%s\"",
                         object, m->name, METRICS, MANUAL, m->help);
    }
    free(metrics);
    free(manual);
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
        cmocka_unit_test(test_metrics__each_field_is_a_metric_or_in_the_manual),
        cmocka_unit_test(test_metrics__each_field_of_a_store_has_a_row),
        cmocka_unit_test(test_metrics__json_keeps_what_it_had),
        cmocka_unit_test(test_metrics__prometheus_has_names_with_units),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
