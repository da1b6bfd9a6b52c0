#include "pg/sql/collations.h"

#include <locale.h>
#include <stdlib.h>
#include <string.h>

#include "base/embed.h"
#include "base/notice.h"
#include "fs/postgres/crc32c.h"
#include "pg/sql/sql_bulk.h"

PFS_EMBED(pfs_collations_sql, "pg/sql/collations.sql");

/* The words are all pairs of these. Stored samples depend on the list, so it must not change. */
static const char *const pieces[] = {
    "", " ", "-", "_", ".", "$", "@", "1", "1-", "2", "a", "A", "a ", "b", "B", "c", "h", "i", "I",
    "ss", "v", "w", "z",
    /* not ASCII */
    "\u00e4", "\u00c5", "\u00e9", "\u00df", "\u00f1", "\u0131", "\u0142", "\u03a9", "\u0436",
    "\u0401", "\u05d0", "\u0639", "\u20ac", "\u3042", "\u30a2", "\u4e2d", "\ud55c", "\U0001f600"};

#define ASCII_PIECES 23
#define PIECES       (sizeof(pieces) / sizeof(*pieces))
#define WORD_BYTES   10

struct word_list {
    char s[PIECES * PIECES * WORD_BYTES]; /* with commas */
};

/* Like Postgres, decide by bytes between words that the locale takes for equal. */
static int compare(const void *a, const void *b, void *locale)
{
    const int order = strcoll_l(a, b, locale);

    return order ? order : strcmp(a, b);
}

static void list_words(bool is_utf8, locale_t sorted_by, struct word_list *out)
{
    const size_t n = is_utf8 ? PIECES : ASCII_PIECES;
    char words[PIECES * PIECES][WORD_BYTES], *end = out->s;

    for (size_t i = 0; i < n * n; i++)
        snprintf(words[i], WORD_BYTES, "%s%s", pieces[i / n], pieces[i % n]);
    if (sorted_by)
        qsort_r(words, n * n, WORD_BYTES, compare, sorted_by);
    for (size_t i = 0; i < n * n; i++)
        end = stpcpy(stpcpy(end, i ? "," : ""), words[i]);
}

static unsigned hash_of(const char *list)
{
    return pfs_crc32c(0, list, strlen(list));
}

int pfs_pg_collations_sample(struct pfs_pg_session *source, struct pfs_path *out)
{
    int err = pfs_pg_sql_run(source, pfs_collations_sql, 0, NULL);
    const bool is_utf8 = pfs_pg_sql_is_true(source, 2);
    json_t *used = pfs_pg_sql_keep(source);
    struct word_list words;

    out->s[0] = '\0';
    list_words(is_utf8, (locale_t)0, &words);
    for (size_t i = 0; !err && i < json_array_size(used); i++) {
        const char *locale = pfs_pg_kept(used, i, 0), *collation = pfs_pg_kept(used, i, 1);

        if (!*collation) {
            pfs_notice("warning: can't check whether this machine sorts in %s as the source does; "
                       "name a database with that locale in the URL",
                       locale);
            continue;
        }
        err = pfs_pg_sql_runf(source,
                              "select string_agg(word, ',' order by word collate %s) from "
                              "unnest(string_to_array('%s', ',')) word",
                              collation, words.s);
        *out = pfs_path("%s%08x %d %s\n", out->s, hash_of(pfs_pg_sql_value(source, 0, 0)), is_utf8,
                        locale);
    }
    json_decref(used);
    return err;
}

int pfs_pg_collations_check(const char *sample)
{
    struct word_list words;
    char name[128];
    unsigned hash;
    int is_utf8, len;

    for (; sscanf(sample, "%x %d %127[^\n]%n", &hash, &is_utf8, name, &len) == 3; sample += len) {
        const locale_t locale = newlocale(LC_COLLATE_MASK, name, (locale_t)0);

        if (!locale)
            return pfs_fail(PFS_ECHANGED, "this machine lacks the source's locale %s", name);
        list_words(is_utf8, locale, &words);
        freelocale(locale);
        if (hash_of(words.s) != hash)
            return pfs_fail(
                PFS_ECHANGED,
                "this machine sorts text in the collation %s differently from the source", name);
    }
    return 0;
}
