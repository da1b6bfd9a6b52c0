/* The life of claims and snapshots while several controllers work on them. This file stands in for
 * fs/client with a model of pageservers. A seed decides whose request comes next, and which ones
 * fail before or after their effect, as when a controller crashes. SEED=n replays one. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "apps/csi/csi_claim_impl.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "base/timetext.h"

/* Only this file of the driver sends requests. */
#define pfs_client_open_served model_open
#define pfs_client_open_prefix model_open_prefix
#define pfs_client_close       model_close
#define pfs_client_call        model_call
#include "apps/csi/csi_record.c" /* NOLINT(bugprone-suspicious-include) */

#define SEEDS  600
#define ACTORS 3

#define CHECK(condition)                                                                           \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fprintf(stderr, "SEED=%u, line %d: %s (%s)\n", seed, __LINE__, #condition,             \
                    pfs_err_message());                                                            \
            abort();                                                                               \
        }                                                                                          \
    } while (0)

static unsigned seed, random_state;
static json_t *records; /* by kind and key: {version, value} */
static json_t *volumes; /* the live ones, by name; in each, by name: {parent, quota_bytes, from} */
static json_int_t last_version;
static bool has_faults;
static bool is_replaced; /* the pageserver knows only main, and finds that out when it confirms */
static unsigned refused_deletions, requests;
static const char *refused_op;

static unsigned pick(unsigned n)
{
    return (unsigned)rand_r(&random_state) / 16 % n;
}

static bool is(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

/* --- the model -------------------------------------------------------------------------------- */

static json_t *of_kind(const char *kind)
{
    if (!json_object_get(records, kind))
        json_object_set_new(records, kind, json_object());
    return json_object_get(records, kind);
}

static int serve_record(const char *op, const json_t *request, json_t *reply)
{
    json_t *all = of_kind(pfs_json_string(request, "kind")), *list, *record;
    const char *key = pfs_json_string(request, "key"), *group = pfs_json_string(request, "group");
    json_t *value = json_object_get(request, "value");

    record = json_object_get(all, key);
    if (is(op, "record.get")) {
        json_object_update(reply, record);
    } else if (is(op, "record.list")) {
        json_object_set_new(reply, "records", list = json_array());
        json_object_foreach(all, key, record) {
            if (strncmp(key, group, strlen(group)) == 0)
                json_array_append(list, record);
        }
    } else if (pfs_json_uint(record, "version") != pfs_json_uint(request, "version")) {
        return pfs_fail(PFS_ECHANGED, "changed");
    } else if (json_is_object(value)) {
        record =
            json_pack("{s:s, s:I, s:O}", "key", key, "version", ++last_version, "value", value);
        json_object_update(reply, record);
        json_object_set_new(all, key, record);
    } else {
        json_object_del(all, key);
    }
    return 0;
}

static int serve_prefix(const char *op, const char *name)
{
    if (is(op, "volume.create") && !json_object_get(volumes, name))
        json_object_set_new(volumes, name, json_pack("{s:{}}", "main"));
    if (!json_object_get(volumes, name))
        return pfs_fail(PFS_ENOENT, "no such volume");
    return is(op, "volume.delete") ? json_object_del(volumes, name) : 0;
}

static void list_refs(json_t *volume, bool snapshots, json_t *reply)
{
    json_t *list = json_array(), *ref, *other;
    const char *name, *other_name;

    json_object_foreach(volume, name, ref) {
        json_t *its = json_array();

        json_object_foreach(volume, other_name, other) {
            if (pfs_json_bool(other, "snapshot") && is(pfs_json_string(other, "parent"), name))
                json_array_append_new(its, json_string(other_name));
        }
        if (pfs_json_bool(ref, "snapshot") == snapshots)
            json_array_append_new(list, json_pack("{s:s, s:O, s:s}", "name", name, "snapshots", its,
                                                  "branch", pfs_json_string(ref, "parent")));
        json_decref(its);
    }
    json_object_set_new(reply, snapshots ? "snapshots" : "branches", list);
}

static int create_ref(json_t *volume, const char *name, const char *from, bool is_snapshot)
{
    const struct pfs_path source = pfs_path("%.*s", (int)strcspn(from, "@"), from);
    const json_t *of = json_object_get(volume, source.s);

    if (!of || json_object_get(volume, name))
        return pfs_fail(of ? PFS_EEXIST : PFS_ENOENT, "can't create it");
    return json_object_set_new(
        volume, name,
        json_pack("{s:s, s:s, s:b}", "from", from, "parent",
                  pfs_json_bool(of, "snapshot") ? pfs_json_string(of, "parent") : source.s,
                  "snapshot", is_snapshot));
}

static int serve_volume(json_t *volume, const char *op, const json_t *request, json_t *reply)
{
    const char *name = pfs_json_string(request, "name"), *key;
    json_t *ref = json_object_get(volume, name), *other;
    bool needed = false;

    if (is_replaced && pfs_json_bool(request, "confirmed"))
        return pfs_fail(PFS_EAGAIN, "another pageserver may have taken the volume over");
    if (is_replaced && !*name)
        return json_object_set_new(reply, "branches", json_pack("[{s:s}]", "name", "main"));
    if (!*name) {
        list_refs(volume, is(op, "snapshot.list"), reply);
        return 0;
    }
    if (strstr(op, ".create"))
        return create_ref(volume, name, pfs_json_string(request, *op == 's' ? "of" : "from"),
                          *op == 's');
    if (!ref)
        return pfs_fail(PFS_ENOENT, "no such branch");
    if (is(op, "branch.set"))
        return json_object_set(ref, "quota_bytes", json_object_get(request, "quota_bytes"));
    json_object_foreach(volume, key, other)
        needed |= is(pfs_json_string(other, "parent"), name);
    if (is(op, "branch.lineage")) /* with a nameless ancestor, as a restore leaves one */
        return json_object_update(reply, ref) |
               json_object_update_new(reply,
                                      json_pack("{s:[{s:s}, {s:n}, {s:s}], s:b}", "lineage", "name",
                                                name, "name", "name",
                                                pfs_json_string(ref, "parent"), "needed", needed));
    refused_deletions += needed;
    return needed ? pfs_fail(PFS_EBUSY, "it is needed") : json_object_del(volume, name);
}

static json_t *ref_of(const struct csi_id *id)
{
    return json_object_get(json_object_get(volumes, id->volume), id->name);
}

/* The rule that holds after every request: what is ready has its data. */
static void check_ready(const char *kind)
{
    const json_t *record;
    struct csi_id id;
    const char *key;

    json_object_foreach(of_kind(kind), key, record) {
        const json_t *value = json_object_get(record, "value");

        CHECK(csi_id_parse(pfs_json_string(value, "id"), &id) == 0);
        CHECK(ref_of(&id) || !is(pfs_json_string(value, "state"), "ready"));
    }
}

/* --- taking turns ----------------------------------------------------------------------------- */

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER; /* held by the actor that runs */
static pthread_cond_t turned = PTHREAD_COND_INITIALIZER;
static unsigned turn, running; /* an actor; and a bit for each that hasn't ended */
static _Thread_local unsigned me;

static void pass_turn(void)
{
    do
        turn = pick(ACTORS);
    while (running && !(running & 1u << turn));
    pthread_cond_broadcast(&turned);
}

static void await_turn(void)
{
    while (turn != me)
        pthread_cond_wait(&turned, &mu);
}

/* --- instead of fs/client --------------------------------------------------------------------- */

/* A client is just the name of its volume. */
int pfs_client_open_served(const char *volume, struct pfs_client **out)
{
    *out = (void *)strdup(strrchr(volume, '/') + 1);
    return 0;
}

int pfs_client_open_prefix(const char *volume, struct pfs_client **out)
{
    (void)volume;
    return pfs_client_open_served("/", out);
}

void pfs_client_close(struct pfs_client *client)
{
    free(client);
}

int pfs_client_call(struct pfs_client *client, const json_t *request, unsigned timeout_s,
                    json_t **reply)
{
    const char *op = pfs_json_string(request, "op");
    const unsigned fault = has_faults ? pick(40) : 2;
    json_t *answer, *volume;
    int err;

    (void)timeout_s;
    *reply = NULL;
    requests++;
    if (running && pick(2 + seed % 8) == 0) {
        pass_turn();
        await_turn();
    }
    if (fault == 0 || (refused_op && is(op, refused_op)))
        return pfs_fail(PFS_EIO, "the request is lost");
    answer = json_object();
    volume = json_object_get(volumes, (const char *)client);
    if (*(const char *)client)
        err =
            volume ? serve_volume(volume, op, request, answer) : pfs_fail(PFS_ENOENT, "no volume");
    else
        err = *op == 'r' ? serve_record(op, request, answer)
                         : serve_prefix(op, pfs_json_string(request, "name"));
    check_ready(CSI_CLAIMS);
    check_ready(CSI_SNAPSHOTS);
    if (fault == 1)
        err = pfs_fail(PFS_EIO, "the answer is lost");
    *reply = err ? NULL : json_incref(answer);
    json_decref(answer);
    return err;
}

/* --- controllers ------------------------------------------------------------------------------ */

static struct csi_id ids[3]; /* a claim, its clone, and a snapshot of either */

enum deed { CREATE, SNAPSHOT, DELETE_NEW, DELETE, EXPAND_NEW, EXPAND, SWEEP, DEEDS };
static struct actor {
    enum deed deed;
    unsigned which; /* of the ids */
    pthread_t thread;
} actors[ACTORS];

static int create(struct csi_item_spec spec, struct csi_id *id)
{
    struct csi_session s = {.volumes = "/no-such-prefix"};
    struct csi_item item;
    const int err = csi_item_create(&s, &spec, &item);

    *id = item.id;
    csi_item_release(&item);
    csi_session_release(&s);
    return err;
}

/* All actors of a seed mean the same by the name "new". */
static int act(const struct actor *a, struct csi_session *s)
{
    const char *source = seed % 4 < 3 ? ids[seed % 4].text : NULL;
    const json_t *made = json_object_get(json_object_get(of_kind(CSI_CLAIMS), "new"), "value");
    struct csi_id id;
    uint64_t bytes;

    switch (a->deed) {
    case CREATE:
        return create((struct csi_item_spec){.name = "new", .source = source, .required_bytes = 9},
                      &id);
    case SNAPSHOT:
        return create((struct csi_item_spec){.name = "new",
                                             .is_snapshot = true,
                                             .source = ids[seed % 2].text},
                      &id);
    case DELETE_NEW:
        return csi_claim_delete_named(s, "new");
    case DELETE:
        return csi_item_delete(s, ids[a->which].text);
    case EXPAND_NEW:
        return csi_claim_expand(s, pfs_path("%s", pfs_json_string(made, "id")).s, 99, 0, &bytes);
    case EXPAND:
        return csi_claim_expand(s, ids[0].text, 20 + me, 0, &bytes);
    default:
        return csi_sweep(s);
    }
}

/* As CSI's callers do, it repeats a call until the result is final. */
static void *run_actor(void *arg)
{
    struct csi_session s = {.volumes = "/no-such-prefix"};
    int err;

    me = (unsigned)((struct actor *)arg - actors);
    pthread_mutex_lock(&mu);
    await_turn();
    do
        err = act(arg, &s);
    while (err == PFS_EIO || err == PFS_EAGAIN || err == PFS_ECHANGED);
    CHECK(!err || err == PFS_ENOENT);
    csi_session_release(&s);
    running &= ~(1u << me);
    pass_turn();
    pthread_mutex_unlock(&mu);
    return NULL;
}

/* Crashes, and several calls about one item, are tested apart: csi.md has the limit of both. */
static bool is_about_same(const struct actor *a, const struct actor *b)
{
    const bool a_new = a->deed == CREATE || a->deed == DELETE_NEW || a->deed == EXPAND_NEW;

    if (a_new || b->deed == CREATE)
        return a_new && (b->deed == CREATE || b->deed == DELETE_NEW || b->deed == EXPAND_NEW);
    return a->deed == SWEEP || b->deed == SWEEP || (a->deed == b->deed && a->deed != DELETE) ||
           (a->deed == DELETE && b->deed == DELETE && a->which == b->which);
}

static int delete_if_ready(void *session, const struct csi_item *item)
{
    CHECK(item->state == CSI_READY);
    CHECK(item->id.is_snapshot ||
          pfs_json_uint(ref_of(&item->id), "quota_bytes") == item->capacity_bytes);
    return csi_item_delete(session, item->id.text);
}

static int set_up(void **state)
{
    (void)state;
    records = json_object();
    volumes = json_object();
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    json_decref(records);
    json_decref(volumes);
    return 0;
}

static void run_seed(void)
{
    struct csi_session s = {.volumes = "/no-such-prefix"};
    const char *kind;
    json_t *all;

    random_state = seed;
    CHECK(!create((struct csi_item_spec){.name = "root", .required_bytes = 5}, &ids[0]));
    CHECK(!create((struct csi_item_spec){.name = "clone", .source = ids[0].text}, &ids[1]));
    CHECK(!create(
        (struct csi_item_spec){.name = "s", .is_snapshot = true, .source = ids[pick(2)].text},
        &ids[2]));
    for (unsigned i = 0; i < 3; i++) /* often the source is the last user of its volume */
        CHECK(i == seed % 4 || pick(3) == 0 || !csi_item_delete(&s, ids[i].text));
    has_faults = true;
    for (unsigned i = 0; i < ACTORS; i++) {
        const unsigned n = pick(DEEDS + 4);

        actors[i].deed = n < DEEDS ? (enum deed)n : n % 2 ? CREATE : DELETE;
        actors[i].which = pick(2) ? seed % 4 % 3 : pick(3);
        for (unsigned k = 0; k < i; k++)
            has_faults &= !is_about_same(&actors[i], &actors[k]);
    }
    running = (1u << ACTORS) - 1;
    pass_turn();
    for (unsigned i = 0; i < ACTORS; i++)
        CHECK(pthread_create(&actors[i].thread, NULL, run_actor, &actors[i]) == 0);
    for (unsigned i = 0; i < ACTORS; i++)
        pthread_join(actors[i].thread, NULL);
    has_faults = false;
    CHECK(!csi_item_each(&s, CSI_CLAIMS, NULL, delete_if_ready, &s));
    CHECK(!csi_item_each(&s, CSI_SNAPSHOTS, NULL, delete_if_ready, &s));
    CHECK(json_object_size(volumes) == 0);
    json_object_foreach(records, kind, all)
        CHECK(json_object_size(all) == 0);
    csi_session_release(&s);
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_csi_claim__nothing_is_lost_or_left_in_any_order(void **state)
{
    const char *only = getenv("SEED"), *seeds = getenv("SEEDS");
    const unsigned first = only ? (unsigned)strtoul(only, NULL, 10) : 0;
    const unsigned n = only ? 1 : seeds ? (unsigned)strtoul(seeds, NULL, 10) : SEEDS;

    (void)state;
    for (seed = first; seed < first + n; seed++)
        run_seed();
}

static void test_csi_claim__a_while_ago_counts_from_the_first_call(void **state)
{
    struct csi_item_spec spec = {.name = "past", .source = ids[0].text, .class.point = "-5min"};
    const uint64_t ago_ns = 300 * PFS_NS_PER_S, before_ns = pfs_wall_ns();
    uint64_t after_ns, ns;

    (void)state;
    assert_int_equal(create((struct csi_item_spec){.name = "root"}, &ids[0]), 0);
    refused_op = "branch.create";
    assert_int_equal(create(spec, &ids[1]), PFS_EAGAIN);
    refused_op = NULL;
    after_ns = pfs_wall_ns();
    assert_int_equal(create(spec, &ids[1]), 0);
    assert_int_equal(pfs_time_parse(pfs_json_string(ref_of(&ids[1]), "from") + 5, &ns), 0);
    assert_in_range(ns + ago_ns, before_ns, after_ns);
}

static void test_csi_claim__any_name_gives_an_id_that_finds_it(void **state)
{
    char longest[CSI_NAME_MAX + 1] = {0};
    const char *const names[] = {"a",
                                 "A",
                                 "a_",
                                 "-",
                                 ".a",
                                 "../..",
                                 "ä@",
                                 "main",
                                 "a.",
                                 "a\nb",
                                 longest + 128,
                                 longest,
                                 "0123456789abcdef01234567"};
    struct csi_key key;

    (void)state;
    memset(longest, 'x', CSI_NAME_MAX);
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
        assert_int_equal(create((struct csi_item_spec){.name = names[i]}, &ids[0]), 0);
        assert_true(csi_key_of_id(&ids[0], &key));
        assert_string_equal(key.s, csi_key_of_name(names[i]).s);
        csi_id_make(&key, ids[0].volume, false, &ids[1]);
        assert_in_range(strlen(ids[1].text), 1, 128);
    }
}

static void test_csi_claim__a_replaced_pageserver_costs_no_clone(void **state)
{
    struct csi_session s = {.volumes = "pagefs://model"};

    (void)state;
    assert_int_equal(create((struct csi_item_spec){.name = "root"}, &ids[0]), 0);
    assert_int_equal(
        create((struct csi_item_spec){.name = "clone", .source = ids[0].text}, &ids[1]), 0);
    is_replaced = true;
    assert_int_equal(csi_item_delete(&s, ids[0].text), PFS_EAGAIN);
    is_replaced = false;
    assert_int_equal(csi_item_delete(&s, ids[0].text), 0);
    assert_non_null(ref_of(&ids[1]));
    csi_session_release(&s);
}

static void test_csi_claim__a_chain_goes_without_refused_deletions(void **state)
{
    struct csi_session s = {.volumes = "pagefs://model"};

    (void)state;
    refused_deletions = 0;
    assert_int_equal(create((struct csi_item_spec){.name = "root"}, &ids[0]), 0);
    for (unsigned i = 0; i < 10; i++, ids[0] = ids[1]) {
        const struct pfs_path name = pfs_path("clone%u", i);

        assert_int_equal(
            create((struct csi_item_spec){.name = name.s, .source = ids[0].text}, &ids[1]), 0);
        assert_int_equal(csi_item_delete(&s, ids[0].text), 0);
    }
    assert_int_equal(csi_item_delete(&s, ids[0].text), 0);
    assert_int_equal(json_object_size(volumes), 0);
    assert_int_equal(refused_deletions, 0);
    csi_session_release(&s);
}

static unsigned requests_to_delete(const struct csi_id *id)
{
    struct csi_session s = {.volumes = "pagefs://model"};

    requests = 0;
    assert_int_equal(csi_item_delete(&s, id->text), 0);
    csi_session_release(&s);
    return requests;
}

/* Each round leaves a deleted claim that its clone still needs. */
static void test_csi_claim__a_deletion_costs_the_same_among_many(void **state)
{
    struct csi_id root, kept, clones[8];
    unsigned first = 0;

    (void)state;
    assert_int_equal(create((struct csi_item_spec){.name = "root"}, &root), 0);
    for (unsigned i = 0; i < 8; i++) {
        const struct pfs_path name = pfs_path("clone%u", i);

        assert_int_equal(create((struct csi_item_spec){.name = "kept", .source = root.text}, &kept),
                         0);
        assert_int_equal(
            create((struct csi_item_spec){.name = name.s, .source = kept.text}, &clones[i]), 0);
        assert_in_range(requests_to_delete(&kept), 1, 8);
    }
    assert_in_range(requests_to_delete(&root), 1, 8);
    for (unsigned i = 0; i < 7; i++) {
        const unsigned n = requests_to_delete(&clones[i]);

        first = first ? first : n;
        assert_int_equal(n, first);
    }
    (void)requests_to_delete(&clones[7]);
    assert_int_equal(json_object_size(volumes), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_csi_claim__##name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(nothing_is_lost_or_left_in_any_order),   TEST(a_while_ago_counts_from_the_first_call),
        TEST(any_name_gives_an_id_that_finds_it),     TEST(a_replaced_pageserver_costs_no_clone),
        TEST(a_chain_goes_without_refused_deletions), TEST(a_deletion_costs_the_same_among_many),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
