/* project.json and dev.json, as releases 0.5 and 0.6 have stored them. In the texts here, an
 * apostrophe stands for a double quote. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "apps/dev/config/dev_metadata.h"
#include "apps/dev/dev_state.h"
#include "base/json.h"

static const char state_0_6[] =
    "{'token':'12ab34cd','databases':{"
    "'2':{'first_name':'wip','tie':1,'ended':{'2':1700000000123456789},"
    "'sleeper':{'worktree':'first','branch':'main','pid':77}},"
    "'4':{'visit':'17 main abc','git_dir':'/shop/.git'},'5':{'run':true},'6':{'tie':0},'7':{}},"
    "'addresses':{'first':{'secret':'0123456789abcdef0123456789abcdef','host':'::1','idle_ns':9,"
    "'port':15500,'dir':'/shop','git_dir':'/shop/.git','roles':{'web':true,'the app':true}}},"
    "'retention':{'keep_ns':8,'keep_bytes':0,'keep_strict':true}}";

static const char choices_0_6[] =
    "{'options':{'bindir':'/pg','database':'shop','role':'web','locale':'C',"
    "'excluded_schemas':'a,b','excluded_extensions':'c','superuser':true,'keep-going':true,"
    "'settings':{'work_mem':'7MB','a.b':'c=d'}},'empty':false,"
    "'secret':'0123456789abcdef0123456789abcdef','bindir':'/pg','role':'web','database':'shop'}";

static struct pfs_path dir; /* the working directory */

static struct pfs_path with_quotes(const char *text)
{
    struct pfs_path json = pfs_path("%s", text);

    for (char *c = strchr(json.s, '\''); c; c = strchr(c, '\''))
        *c = '"';
    return json;
}

static void put(const char *file, const char *text)
{
    FILE *f = fopen(file, "we");

    assert_non_null(f);
    fputs(with_quotes(text).s, f);
    assert_int_equal(fclose(f), 0);
}

/* Compares the order of the keys, too. */
static void expect(const char *file, const char *text)
{
    json_t *json = json_load_file(file, 0, NULL);
    char *compact = json_dumps(json, JSON_COMPACT);

    assert_non_null(compact);
    assert_string_equal(compact, with_quotes(text).s);
    free(compact);
    json_decref(json);
}

/* So that a save has only the struct to go by. */
static void forget(json_t **stored, const char *file)
{
    json_decref(*stored);
    *stored = NULL;
    assert_int_equal(unlink(file), 0);
}

/* --- project.json ----------------------------------------------------------------------------- */

static struct pfs_dev_state state_from(const char *text)
{
    struct pfs_dev_state s;

    put("project.json", text);
    assert_int_equal(pfs_dev_state_read(".", &s), 0);
    return s;
}

static void save_state(struct pfs_dev_state *s)
{
    assert_int_equal(pfs_dev_state_save(".", s), 0);
    pfs_dev_state_release(s);
}

static void test_dev_files__the_state_has_every_stored_field(void **state)
{
    struct pfs_dev_state s = state_from(state_0_6);

    (void)state;
    assert_int_equal(pfs_dev_record_find(&s, 2)->tie, PFS_DEV_TIED);
    forget(&s.stored, "project.json");
    save_state(&s);
    expect("project.json", state_0_6);
}

static void test_dev_files__an_unchanged_state_is_not_written(void **state)
{
    struct pfs_dev_state s = state_from(state_0_6);

    (void)state;
    assert_int_equal(unlink("project.json"), 0);
    save_state(&s);
    assert_int_equal(pfs_dev_state_read(".", &s), 0); /* as in a project of 0.5 */
    save_state(&s);
    assert_false(pfs_exists(".", "project.json"));
}

static void test_dev_files__a_damaged_state_is_not_replaced(void **state)
{
    struct pfs_dev_state s;

    (void)state;
    put("project.json", "{'token':");
    assert_int_equal(pfs_dev_state_read(".", &s), PFS_ECORRUPT);
    save_state(&s);
    assert_int_equal(pfs_dev_state_read(".", &s), PFS_ECORRUPT);
}

static void test_dev_files__removals_are_stored_and_unknown_keys_stay(void **state)
{
    struct pfs_dev_state s = state_from("{'new':1,'retention':{},'addresses':{'ab':{}},'databases':"
                                        "{'2':{'tie':1,'new':2,'sleeper':{'pid':7}},'3':{}}}");

    (void)state;
    s.history_is_off = false;
    s.records->tie = PFS_DEV_UNTIED;
    s.records->on_demand.pid = 0;
    pfs_dev_record_remove(&s, pfs_dev_record_find(&s, 3));
    pfs_dev_address_remove(&s, 0);
    save_state(&s);
    expect("project.json", "{'new':1,'addresses':{},'databases':{'2':{'new':2}}}");
    assert_int_equal(pfs_dev_state_read(".", &s), 0);
    assert_true(s.goes_by_identity);
    pfs_dev_state_release(&s);
}

/* --- dev.json --------------------------------------------------------------------------------- */

static void choices_from(const char *text, struct pfs_dev_metadata *c)
{
    put("dev.json", text);
    assert_int_equal(pfs_dev_metadata_read(".", c), 0);
}

static void expect_saved(struct pfs_dev_metadata *c, const char *text)
{
    assert_int_equal(pfs_dev_metadata_save(".", c), 0);
    pfs_dev_metadata_release(c);
    expect("dev.json", text);
}

static void test_dev_files__the_choices_have_every_stored_field(void **state)
{
    struct pfs_dev_metadata c;

    (void)state;
    choices_from(choices_0_6, &c);
    forget(&c.stored, "dev.json");
    expect_saved(&c, choices_0_6);
}

static void test_dev_files__the_choices_of_0_5_become_options(void **state)
{
    struct pfs_dev_metadata c;

    (void)state;
    choices_from("{'secret':'s','role':'web'}", &c);
    assert_true(pfs_dev_metadata_has_dump(&c));
    assert_string_equal(pfs_dev_metadata_options(&c)->role, "web");
    expect_saved(&c, "{'secret':'s','role':'web','options':{'role':'web'}}");
}

static void test_dev_files__a_setting_replaces_that_of_its_name(void **state)
{
    struct pfs_dev_metadata c;

    (void)state;
    choices_from("{'secret':'s','options':{'settings':{'ab':'1','a':'2'}}}", &c);
    assert_int_equal(pfs_dev_options_set(&c.options, "a=3"), 0);
    assert_int_equal(c.options.settings.n, 2);
    expect_saved(&c, "{'secret':'s','options':{'settings':{'ab':'1','a':'3'}}}");
}

static int enter_directory(void **state)
{
    const char *tmp = getenv("TMPDIR");

    (void)state;
    dir = pfs_path("%s/pagefs-dev-XXXXXX", tmp ? tmp : "/tmp");
    return mkdtemp(dir.s) ? chdir(dir.s) : -1;
}

static int remove_directory(void **state)
{
    (void)state;
    (void)unlink(pfs_path("%s/project.json", dir.s).s);
    (void)unlink(pfs_path("%s/dev.json", dir.s).s);
    return chdir("/") == 0 ? rmdir(dir.s) : -1;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_dev_files__the_state_has_every_stored_field),
        cmocka_unit_test(test_dev_files__an_unchanged_state_is_not_written),
        cmocka_unit_test(test_dev_files__a_damaged_state_is_not_replaced),
        cmocka_unit_test(test_dev_files__removals_are_stored_and_unknown_keys_stay),
        cmocka_unit_test(test_dev_files__the_choices_have_every_stored_field),
        cmocka_unit_test(test_dev_files__the_choices_of_0_5_become_options),
        cmocka_unit_test(test_dev_files__a_setting_replaces_that_of_its_name),
    };

    return cmocka_run_group_tests(tests, enter_directory, remove_directory);
}
