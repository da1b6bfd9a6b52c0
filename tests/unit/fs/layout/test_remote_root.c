/* The root of a volume in object storage, and the names of its objects. golden/remote_root_v2 holds
 * the text fast (WRITE_GOLDEN=1 replaces it, for a new version). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/layout/root.h"
#include "fs/store/manifest.h"
#include "fs/store/sealed.h"
#include "tests/lib/golden.h"
#include "tests/lib/jsonfail.h"

#define GOLDEN     "remote_root_v2"
#define OLD_GOLDEN "remote_root_v1"
#define MAGIC      "pagefs-root"

/* --- the text --------------------------------------------------------------------------------- */

static void add_branch(struct pfs_root *root, uint32_t id, pfs_lsn flushed, unsigned n_pieces)
{
    struct pfs_root_branch b = {.id = id, .flushed = flushed, .n_pieces = n_pieces};
    pfs_lsn at = flushed - (n_pieces > 1 ? 100 : 0); /* the first may begin below */

    snprintf(b.manifest, sizeof(b.manifest), "%x-00000000deadbeef", id);
    b.pieces = calloc(n_pieces + 1, sizeof(*b.pieces));
    assert_non_null(b.pieces);
    for (unsigned i = 0; i < n_pieces; i++, at += 1000)
        b.pieces[i] = (struct pfs_piece_ref){at, at + 1000, UINT64_MAX - i, 0};
    assert_int_equal(pfs_root_add(root, &b), 0);
}

static void make(struct pfs_root *root)
{
    *root = (struct pfs_root){.uuid = "71756f72-756d-2d6f-662d-612d74657374",
                              .sequence = 12345,
                              .vouched = 12345,
                              .generation = 7,
                              .writer_id = UINT64_C(0xfedcba9876543211),
                              .written_ns = UINT64_C(1700000000000000000),
                              .refs = "3038-0123456789abcdef",
                              .catalog = 42};
    root->writer = strdup("{\"host\":\"db1\",\"mount\":\"/srv/pg\",\"pid\":4711}");
    assert_non_null(root->writer);
    add_branch(root, 1, 0x1002000, 0);
    add_branch(root, 2, 0x2000000, 1);
    add_branch(root, 70, 0x3000000, 3);
}

static void same_branch(const struct pfs_root_branch *a, const struct pfs_root_branch *b)
{
    assert_int_equal(a->id, b->id);
    assert_string_equal(a->manifest, b->manifest);
    assert_int_equal(a->flushed, b->flushed);
    assert_int_equal(a->tail, b->tail);
    assert_int_equal(a->n_pieces, b->n_pieces);
    assert_memory_equal(a->pieces, b->pieces, a->n_pieces * sizeof(*a->pieces));
}

static void same(const struct pfs_root *a, const struct pfs_root *b)
{
    assert_string_equal(a->uuid, b->uuid);
    assert_int_equal(a->sequence, b->sequence);
    assert_int_equal(a->vouched, b->vouched);
    assert_int_equal(a->generation, b->generation);
    assert_int_equal(a->writer_id, b->writer_id);
    assert_int_equal(a->written_ns, b->written_ns);
    assert_string_equal(a->refs, b->refs);
    assert_int_equal(a->catalog, b->catalog);
    assert_int_equal(a->has_all_commits, b->has_all_commits);
    assert_int_equal(a->writer == NULL, b->writer == NULL);
    if (a->writer)
        assert_string_equal(a->writer, b->writer);
    assert_int_equal(a->n_branches, b->n_branches);
    for (unsigned i = 0; i < a->n_branches; i++)
        same_branch(&a->branches[i], &b->branches[i]);
}

static void reads_the_same(const struct pfs_root *root)
{
    struct pfs_root again, copy;
    char *text;
    size_t len;

    assert_int_equal(pfs_root_text(root, &text, &len), 0);
    assert_int_equal(pfs_root_parse("root", text, len, &again), 0);
    free(text);
    same(root, &again);
    assert_int_equal(pfs_root_copy(&again, &copy), 0);
    pfs_root_release(&again);
    same(root, &copy);
    pfs_root_release(&copy);
}

static void test_remote_root__reads_what_it_wrote(void **state)
{
    struct pfs_root root;

    (void)state;
    make(&root);
    reads_the_same(&root);
    free(root.writer);
    root.writer = NULL;
    root.writer_id = 0;
    reads_the_same(&root);
    root.vouched = 12340;
    reads_the_same(&root);
    pfs_root_release(&root);
    make(&root);
    while (root.n_branches > 0)
        free(root.branches[--root.n_branches].pieces);
    reads_the_same(&root);
    pfs_root_release(&root);
}

static int text_of(const void *root, char **text, size_t *len)
{
    return pfs_root_text(root, text, len);
}

static void test_remote_root__without_memory(void **state)
{
    struct pfs_root root;

    (void)state;
    make(&root);
    jsonfail_each(text_of, &root);
    pfs_root_release(&root);
}

/* Programs that don't know tails must refuse such a root, so it has a version of its own. */
static void test_remote_root__golden_with_tails(void **state)
{
    char golden[4096], *text;
    struct pfs_root root;
    size_t len;

    (void)state;
    make(&root);
    root.has_all_commits = true;
    root.branches[2].pieces[2].tail = root.branches[0].tail = UINT64_C(0x9f00000000000001);
    reads_the_same(&root);
    assert_int_equal(pfs_root_text(&root, &text, &len), 0);
    if (getenv("WRITE_GOLDEN"))
        assert_int_equal(golden_write("remote_root_v3", text, len), 0);
    assert_int_equal(golden_read("remote_root_v3", golden, sizeof(golden)), len);
    assert_memory_equal(golden, text, len);
    free(text);
    pfs_root_release(&root);
}

static void test_remote_root__golden(void **state)
{
    char golden[4096], *text;
    struct pfs_root root, again;
    size_t len, golden_len;

    (void)state;
    make(&root);
    assert_int_equal(pfs_root_text(&root, &text, &len), 0);
    if (getenv("WRITE_GOLDEN"))
        assert_int_equal(golden_write(GOLDEN, text, len), 0);
    golden_len = golden_read(GOLDEN, golden, sizeof(golden));
    assert_int_equal(golden_len, len);
    assert_memory_equal(golden, text, len);
    golden_len = golden_read(OLD_GOLDEN, golden, sizeof(golden));
    assert_int_equal(pfs_root_parse("root", golden, golden_len, &again), 0);
    same(&root, &again);
    free(text);
    pfs_root_release(&again);
    pfs_root_release(&root);
}

/* --- what is wrong with it -------------------------------------------------------------------- */

/* The root's JSON, with the value of one key another one (NULL: without it). With `branch` it is
 * one of branch 70. */
static int parse_with(bool branch, const char *key, const char *value)
{
    struct pfs_root root;
    json_t *doc, *in;
    char *text;
    size_t len;
    int err;

    make(&root);
    assert_int_equal(pfs_root_text(&root, &text, &len), 0);
    pfs_root_release(&root);
    assert_int_equal(pfs_sealed_parse("root", text, len, MAGIC, 2, &doc), 0);
    free(text);
    in = branch ? json_array_get(json_object_get(doc, "branches"), 2) : doc;
    assert_non_null(json_object_get(in, key));
    if (value)
        assert_int_equal(json_object_set_new(in, key, json_loads(value, JSON_DECODE_ANY, NULL)), 0);
    else
        assert_int_equal(json_object_del(in, key), 0);
    assert_int_equal(pfs_sealed_text("root", MAGIC, 1, doc, &text, &len), 0);
    json_decref(doc);
    err = pfs_root_parse("root", text, len, &root);
    free(text);
    if (!err)
        pfs_root_release(&root);
    return err;
}

struct wrong {
    bool branch;
    const char *key, *value;
};

static void test_remote_root__each_field_is_checked(void **state)
{
    static const struct wrong all[] = {
        {false, "uuid", NULL},
        {false, "uuid", "\"71756f72\""},
        {false, "uuid", "7"},
        {false, "sequence", NULL},
        {false, "sequence", "-1"},
        {false, "sequence", "\"1\""},
        {false, "generation", NULL},
        {false, "generation", "1.5"},
        {false, "owner", NULL},
        {false, "owner", "12"},
        {false, "owner", "\"nobody\""},
        {false, "written_ns", NULL},
        {false, "refs", NULL},
        {false, "refs", "\"\""},
        {false, "refs", "\"../volume\""},
        {false, "refs", "\"0123456789abcdef0123456789abcdef0123456789abcdef\""},
        {false, "catalog", NULL},
        {false, "writer", "\"somebody\""},
        {false, "branches", NULL},
        {false, "branches", "{}"},
        {false, "branches", "[1]"},
        {true, "id", NULL},
        {true, "id", "0"},
        {true, "id", "2"}, /* the one before has it */
        {true, "id", "4294967297"},
        {true, "manifest", NULL},
        {true, "manifest", "\"a/b\""},
        {true, "flushed", NULL},
        {true, "flushed", "50331648"},
        {true, "flushed", "\"0/\""},
        {true, "journal", NULL},
        {true, "journal", "{}"},
    };

    (void)state;
    assert_int_equal(parse_with(false, "sequence", "1"), 0);
    for (unsigned i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        const int err = parse_with(all[i].branch, all[i].key, all[i].value);

        if (err != PFS_ECORRUPT)
            fail_msg("%s: %s gives %d", all[i].key, all[i].value ? all[i].value : "(none)", err);
    }
}

static void test_remote_root__journal_has_an_order_and_no_gap(void **state)
{
#define SUM "\"00000000000000aa\""
    static const char *const wrong[] = {
        "[[\"0/3000001\", \"0/3000100\", " SUM "]]", /* behind `flushed` */
        "[[\"0/2000000\", \"0/3000000\", " SUM "]]", /* nothing that layers don't have */
        "[[\"0/3000000\", \"0/3000000\", " SUM "]]",
        "[[\"0/3000100\", \"0/3000000\", " SUM "]]",
        "[[\"0/3000000\", \"0/3000100\", " SUM "], [\"0/3000101\", \"0/3000200\", " SUM "]]",
        "[[\"0/3000000\", \"0/3000100\", " SUM "], [\"0/3000080\", \"0/3000200\", " SUM "]]",
        "[[\"0/3000000\", \"0/3000100\", " SUM "], [\"0/3000000\", \"0/3000100\", " SUM "]]",
        "[[\"0/3000000\", \"0/3000100\", \"\"]]",
        "[[\"0/3000000\", \"0/3000100\", \"aa\"]]",
        "[[\"0/3000000\", \"0/3000100\", \"-0000000000000aa\"]]",
        "[[\"0/3000000\", \"0/3000100\", 170]]",
        "[[\"0/3000000\", \"0/3000100\"]]",
        "[[\"0/3000000\"]]",
        "[7]",
    };

    (void)state;
    assert_int_equal(parse_with(true, "journal", "[]"), 0);
    assert_int_equal(parse_with(true, "journal", "[[\"0/2FFFF00\", \"0/3000100\", " SUM "]]"), 0);
    for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        const int err = parse_with(true, "journal", wrong[i]);

        if (err != PFS_ECORRUPT)
            fail_msg("%s gives %d", wrong[i], err);
    }
#undef SUM
}

static void test_remote_root__damaged_or_newer(void **state)
{
    struct pfs_root root, out;
    char *text, *newer;
    size_t len;

    (void)state;
    make(&root);
    assert_int_equal(pfs_root_text(&root, &text, &len), 0);
    pfs_root_release(&root);
    for (size_t i = 0; i < len; i += 7) {
        text[i] ^= 4;
        assert_int_not_equal(pfs_root_parse("root", text, len, &out), 0);
        text[i] ^= 4;
        assert_int_equal(pfs_root_parse("root", text, i, &out), PFS_ECORRUPT);
    }
    newer = strstr(text, " 2 ");
    newer[1] = '4';
    assert_int_equal(pfs_root_parse("root", text, len, &out), PFS_EVERSION);
    free(text);
}

/* --- names ------------------------------------------------------------------------------------ */

static void test_remote_root__names_and_back(void **state)
{
    const struct pfs_piece_ref piece = {0x1000000, 0x1000abc, UINT64_MAX, 0};
    const struct pfs_manifest_layer layer = {.number = 255, .info.checksum = 1};
    char name[256], tag[PFS_TAG_MAX], other[PFS_TAG_MAX];
    struct pfs_object_id id;

    (void)state;
    assert_int_equal(pfs_tag_make(tag, UINT64_MAX), 0);
    assert_int_equal(pfs_tag_make(other, UINT64_MAX), 0);
    assert_string_not_equal(tag, other);
    pfs_object_refs(name, tag);
    pfs_object_parse(name, &id);
    assert_int_equal(id.kind, PFS_OBJECT_REFS);
    assert_int_equal(id.branch, 0);
    assert_string_equal(id.tag, tag);

    pfs_object_manifest(name, 12, tag);
    pfs_object_parse(name, &id);
    assert_int_equal(id.kind, PFS_OBJECT_MANIFEST);
    assert_int_equal(id.branch, 12);
    assert_string_equal(id.tag, tag);

    pfs_object_piece(name, UINT32_MAX, &piece);
    pfs_object_parse(name, &id);
    assert_int_equal(id.kind, PFS_OBJECT_PIECE);
    assert_int_equal(id.branch, UINT32_MAX);
    assert_memory_equal(&id.piece, &piece, sizeof(piece));

    pfs_manifest_object_name(name, 3, &layer);
    pfs_object_parse(name, &id);
    assert_int_equal(id.kind, PFS_OBJECT_LAYER);
    assert_int_equal(id.branch, 3);
    assert_int_equal(id.number, 255);
    assert_int_equal(id.checksum, 1);
}

static void test_remote_root__other_names(void **state)
{
    static const char *const fixed[] = {"root", "volume", "keyring"};
    static const char *const others[] = {
        "",
        "roots",
        "refs",
        "refs-",
        "refs-0G",
        "refs-0/1",
        "branches",
        "branches/1",
        "branches/1/",
        "branches/01/manifest-0",
        "branches/-1/manifest-0",
        "branches/4294967297/manifest-0",
        "branches/1/manifest-0.bak",
        "branches/1/layers/00000000000000ff-0000000000000001",
        "branches/1/layers/00000000000000FF-0000000000000001.delta",
        "branches/1/layers/ff-1.delta",
        "branches/1/layers/00000000000000ff-0000000000000001.delta.bak",
        "branches/1/journal/0000000000000000-0000000001000abc", /* no tail has the id 0 */
        "branches/1/journal/0000000001000000-0000000001000abc-00000000000000001",
        "x/branches/1/manifest-0",
    };
    struct pfs_object_id id;

    (void)state;
    for (unsigned i = 0; i < sizeof(fixed) / sizeof(fixed[0]); i++) {
        pfs_object_parse(fixed[i], &id);
        assert_int_equal(id.kind, PFS_OBJECT_FIXED);
    }
    for (unsigned i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        pfs_object_parse(others[i], &id);
        if (id.kind != PFS_OBJECT_OTHER || id.branch)
            fail_msg("'%s' is taken for one of ours", others[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_remote_root__reads_what_it_wrote),
        cmocka_unit_test(test_remote_root__golden),
        cmocka_unit_test(test_remote_root__golden_with_tails),
        cmocka_unit_test(test_remote_root__without_memory),
        cmocka_unit_test(test_remote_root__each_field_is_checked),
        cmocka_unit_test(test_remote_root__journal_has_an_order_and_no_gap),
        cmocka_unit_test(test_remote_root__damaged_or_newer),
        cmocka_unit_test(test_remote_root__names_and_back),
        cmocka_unit_test(test_remote_root__other_names),
    };

    return cmocka_run_group_tests_name("remote root", tests, NULL, NULL);
}
