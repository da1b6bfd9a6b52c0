/* The registry, in a directory, a store and an encrypted store. Two registry objects stand for two
 * pageservers. */
#include <fcntl.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/human_text.h"
#include "fs/node/node.h"
#include "fs/registry/registry_impl.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/golden.h"

#define OK(call)                                                                                   \
    do {                                                                                           \
        if ((call) != 0)                                                                           \
            fail_msg("%s: %s", #call, pfs_err_message());                                          \
    } while (0)

enum kind { DIRECTORY, STORE, ENCRYPTED };

struct world {
    enum kind kind;
    char top[64];
    struct pfs_path dir, prefix, options;
    struct pfs_registry *a, *b;
    unsigned forgotten;
    int forget_err;
};

static int set_up(void **state)
{
    struct world *w = calloc(1, sizeof(*w));

    w->kind = *(const enum kind *)*state;
    strcpy(w->top, access("/dev/shm", W_OK) == 0 ? "/dev/shm/pagefs-XXXXXX" : "/tmp/pagefs-XXXXXX");
    assert_non_null(mkdtemp(w->top));
    w->dir = pfs_path("%s/prefix", w->top);
    assert_int_equal(mkdir(w->dir.s, 0700), 0);
    w->prefix = pfs_path("%s%s", w->kind == DIRECTORY ? "" : "file://", w->dir.s);
    if (w->kind == ENCRYPTED) {
        const int fd = open(pfs_path("%s/key", w->top).s, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

        assert_int_equal(dprintf(fd, "%064d\n", 31), 65);
        close(fd);
        w->options = pfs_path("key_file=%s/key", w->top);
    }
    OK(pfs_registry_open(w->prefix.s, w->options.s, NULL, &w->a));
    OK(pfs_registry_open(w->prefix.s, w->options.s, NULL, &w->b));
    *state = w;
    return 0;
}

static void remove_path(const char *path)
{
    struct pfs_io *io;

    OK(pfs_io_posix_create(pfs_path("%s/..", path).s, &io));
    OK(pfs_io_remove_tree(io, strrchr(path, '/') + 1));
    io->ops->destroy(io);
}

static int tear_down(void **state)
{
    struct world *w = *state;

    pfs_registry_close(w->a);
    pfs_registry_close(w->b);
    remove_path(w->top);
    free(w);
    return 0;
}

static struct pfs_registry_entry create(struct pfs_registry *r, const char *name, bool is_new)
{
    struct pfs_registry_entry e;
    bool made;

    OK(pfs_registry_create(r, name, 0, &e, &made));
    assert_int_equal(made, is_new);
    assert_int_equal(e.state, PFS_REGISTRY_LIVE);
    return e;
}

static unsigned count(struct pfs_registry *r)
{
    struct pfs_registry_entry *entries;
    unsigned n;

    OK(pfs_registry_refresh(r));
    OK(pfs_registry_list(r, &entries, &n));
    free(entries);
    return n;
}

/* Open the volume as any command does, and change it. */
static void use(struct world *w, const struct pfs_registry_entry *e)
{
    const struct pfs_path place = pfs_registry_place(w->a, e), local = pfs_path("%s/l", w->top);
    struct pfs_registry_facts facts;
    struct pfs_node *node;

    if (w->kind == DIRECTORY)
        OK(pfs_node_open_dir(place.s, NULL, NULL, true, &node));
    else
        OK(pfs_node_open_dir(local.s, place.s, w->options.s, true, &node));
    assert_memory_equal(pfs_volume_dir_info(node->volume_dir)->uuid, e->uuid, 16);
    OK(pfs_volume_set(node->volume, "keep_ns", 77));
    OK(pfs_node_close(node));
    if (w->kind != DIRECTORY)
        remove_path(local.s);
    OK(pfs_registry_inspect(w->b, e, &facts));
    assert_int_equal(facts.retention_ns, 77);
    assert_string_equal(facts.mount, "");
}

static int forget(void *ctx, const struct pfs_registry_entry *entry)
{
    struct world *w = ctx;

    (void)entry;
    w->forgotten++;
    return w->forget_err ? pfs_fail(w->forget_err, "a safekeeper is away") : 0;
}

static void test_registry__two_make_one_volume(void **state)
{
    struct world *w = *state;
    struct pfs_registry_entry e = create(w->a, "shop", true), again = create(w->b, "shop", false);
    struct pfs_registry_facts facts;
    bool made;

    assert_memory_equal(e.uuid, again.uuid, 16);
    assert_string_equal(pfs_registry_place(w->a, &e).s, pfs_path("%s/shop", w->prefix.s).s);
    (void)create(w->b, "blog", true);
    (void)create(w->a, "wiki", true); /* with a copy that is out of date */
    assert_int_equal(count(w->b), 3);
    assert_int_equal(pfs_registry_create(w->a, "shop", 4096, &again, &made), PFS_EEXIST);
    use(w, &e);

    e.state = PFS_REGISTRY_CREATING; /* a creator that has paused until now */
    OK(pfs_registry_complete(w->b, &e));
    OK(pfs_registry_inspect(w->b, &e, &facts));
    assert_int_equal(facts.retention_ns, 77);
}

static void test_registry__creation_is_taken_up_after_each_step(void **state)
{
    static const char *const steps[] = {"registry-begun", "registry-object-put", "registry-filled"};
    struct world *w = *state;
    unsigned n = 0;

    for (unsigned i = 0; i < 3; i++)
        for (unsigned nth = 1; nth <= (i == 1 && w->kind != DIRECTORY ? 3 : 1); nth++) {
            const struct pfs_path name = pfs_path("v%u", n++);
            struct pfs_registry_entry e, begun;
            bool made;

            pfs_failpoint_set(steps[i], nth, PFS_EIO);
            assert_int_equal(pfs_registry_create(w->a, name.s, 0, &e, &made), PFS_EIO);
            pfs_failpoint_set(NULL, 0, 0);
            assert_true(pfs_registry_by_name(w->a, name.s, &begun));
            assert_int_equal(begun.state, PFS_REGISTRY_CREATING);
            e = create(w->b, name.s, true);
            assert_memory_equal(e.uuid, begun.uuid, 16);
            use(w, &e);
        }
    assert_int_equal(count(w->a), n);
}

static void test_registry__a_lost_answer_changes_nothing(void **state)
{
    struct world *w = *state;
    struct pfs_objstore *real = w->a->store;
    struct pfs_registry_entry e;
    bool made;

    (void)create(w->a, "first", true);
    w->a->store = faultstore_create(real, 1);
    for (unsigned i = 0; i < 2 * FAULTSTORE_FAULTS; i++) {
        const struct pfs_path name = pfs_path("v%u", i);

        faultstore_at(w->a->store, 1 + i % 2, "volumes", i / 2);
        if (pfs_registry_create(w->a, name.s, 0, &e, &made))
            OK(pfs_registry_create(w->a, name.s, 0, &e, &made));
        assert_true(faultstore_met(w->a->store));
        faultstore_settle(w->a->store);
        assert_int_equal(count(w->b), i + 2);
        assert_true(pfs_registry_by_uuid(w->b, e.uuid, &e));
        assert_int_equal(e.state, PFS_REGISTRY_LIVE);
    }
    pfs_objstore_close(w->a->store);
    w->a->store = real;
}

static void test_registry__deleting_can_be_undone_until_it_is_due(void **state)
{
    struct world *w = *state;
    const struct pfs_registry_entry old = create(w->a, "shop", true);
    struct pfs_registry_entry e, first, next;

    OK(pfs_registry_delete(w->b, old.uuid, 150, &e));
    OK(pfs_registry_delete(w->a, old.uuid, 50, &first));
    assert_int_equal(first.purge_ns, 150);
    OK(pfs_registry_advance_purge(w->a, &first, 100));
    OK(pfs_registry_advance_purge(w->b, &first, 200));
    assert_int_equal(first.purge_ns, 100);
    assert_int_equal(pfs_registry_purge(w->a, old.uuid, 99, forget, w), PFS_EAGAIN);
    OK(pfs_registry_scan(w->a));
    assert_int_equal(count(w->a), 1);

    next = create(w->a, "shop", true);
    assert_memory_not_equal(next.uuid, old.uuid, 16);
    assert_int_equal(pfs_registry_undelete(w->b, old.uuid, &e), PFS_EEXIST);
    OK(pfs_registry_delete(w->a, next.uuid, 100, &e));
    OK(pfs_registry_undelete(w->b, old.uuid, &e));
    /* The copy of this one still says that it is deleted. */
    assert_int_equal(pfs_registry_purge(w->a, old.uuid, 100, forget, w), PFS_EAGAIN);
    assert_int_equal(pfs_registry_advance_purge(w->a, &first, 0), PFS_EBUSY);
    assert_false(pfs_registry_was_purged(w->a, pfs_registry_place(w->a, &old).s, old.uuid));
    assert_false(pfs_registry_was_purged(w->a, pfs_registry_place(w->a, &next).s, next.uuid));
    assert_int_equal(w->forgotten, 0);
    use(w, &old);
}

static void test_registry__purging_spares_the_next_of_that_name(void **state)
{
    struct world *w = *state;
    struct pfs_registry_entry old = create(w->a, "shop", true), next, e;

    use(w, &old);
    OK(pfs_registry_delete(w->a, old.uuid, 0, &e));
    w->forget_err = PFS_EIO;
    assert_int_equal(pfs_registry_purge(w->a, old.uuid, 1, forget, w), PFS_EIO);
    assert_false(pfs_exists(w->dir.s, "shop/branches"));
    assert_int_equal(pfs_registry_undelete(w->b, old.uuid, &e), PFS_ENOENT);
    w->forget_err = 0;
    pfs_failpoint_set("registry-removed", 1, PFS_EIO);
    assert_int_equal(pfs_registry_purge(w->a, old.uuid, 1, forget, w), PFS_EIO);
    pfs_failpoint_set(NULL, 0, 0);
    OK(pfs_registry_purge(w->b, old.uuid, 1, forget, w));
    assert_int_equal(count(w->b), 0);
    assert_false(pfs_exists(w->dir.s, "shop/volume"));

    next = create(w->b, "shop", true);
    OK(pfs_place_remove(w->a, &old, true)); /* a purge that has paused until now */
    use(w, &next);
    OK(pfs_registry_delete(w->a, next.uuid, 0, &e));
    OK(pfs_registry_purge(w->a, next.uuid, 1, forget, w));
    assert_false(pfs_exists(w->dir.s, pfs_place_name(&next).s));
    assert_true(pfs_registry_was_purged(w->a, pfs_registry_place(w->a, &old).s, old.uuid));
    assert_true(pfs_registry_was_purged(w->a, pfs_registry_place(w->a, &next).s, next.uuid));
    assert_false(pfs_registry_was_purged(w->a, "file:///elsewhere/shop", old.uuid));
}

static void test_registry__finds_volumes_of_other_commands(void **state)
{
    struct world *w = *state;
    struct pfs_registry_entry e;
    bool made;

    OK(pfs_volume_dir_create(pfs_path("%s/one", w->dir.s).s, 4096));
    OK(pfs_volume_dir_create(pfs_path("%s/two", w->dir.s).s, 8192));
    assert_int_equal(symlink("two", pfs_path("%s/twin", w->dir.s).s), 0);
    assert_int_equal(mkdir(pfs_path("%s/junk", w->dir.s).s, 0700), 0);
    assert_int_equal(mkdir(pfs_path("%s/junk/x", w->dir.s).s, 0700), 0);
    assert_int_equal(pfs_registry_adopt(w->a, "none"), PFS_ENOENT);
    assert_int_equal(pfs_registry_create(w->a, "junk", 0, &e, &made), PFS_ENOTEMPTY);
    (void)create(w->a, "two", false);
    assert_int_equal(pfs_registry_adopt(w->b, "twin"), PFS_EEXIST);
    OK(pfs_registry_scan(w->a));
    assert_int_equal(count(w->b), 2);
    assert_true(pfs_registry_by_name(w->b, "one", &e));
    assert_int_equal(e.page_size, 4096);

    /* One that was replaced by hand is no longer the one that was deleted. */
    OK(pfs_registry_delete(w->a, e.uuid, 0, &e));
    remove_path(pfs_path("%s/one", w->dir.s).s);
    OK(pfs_volume_dir_create(pfs_path("%s/one", w->dir.s).s, 8192));
    OK(pfs_registry_purge(w->a, e.uuid, 1, forget, w));
    e = create(w->a, "one", false);
    use(w, &e);
}

static void test_registry__a_wrong_clock_purges_nothing(void **state)
{
    struct world *w = *state;
    const uint64_t hour_ns = 3600 * PFS_NS_PER_S;
    const struct timespec earlier[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = time(NULL) - 3600}};
    struct pfs_registry_entry e = create(w->a, "shop", true);
    char uuid[PFS_UUID_TEXT];
    struct pfs_path mark;

    OK(pfs_registry_delete(w->a, e.uuid, pfs_wall_ns() + hour_ns, &e));
    pfs_uuid_print(e.uuid, uuid);
    mark = pfs_path("%s/.registry/deleted/%s.%" PRIu64, w->dir.s, uuid, e.deleted_ns);
    assert_int_equal(pfs_registry_purge(w->b, e.uuid, INT64_MAX, forget, w), PFS_EAGAIN);
    assert_int_equal(unlink(mark.s), 0);
    assert_int_equal(pfs_registry_purge(w->b, e.uuid, INT64_MAX, forget, w), PFS_EAGAIN);
    assert_int_equal(utimensat(AT_FDCWD, mark.s, earlier, 0), 0);
    OK(pfs_registry_purge(w->b, e.uuid, INT64_MAX, forget, w));
    assert_int_equal(access(mark.s, F_OK), -1);
}

static void test_registry__purging_spares_volumes_further_down(void **state)
{
    struct world *w = *state;
    struct pfs_registry_entry e = create(w->a, "shop", true), inner;
    struct pfs_registry *below;
    bool made;

    assert_int_equal(mkdir(pfs_path("%s/shop/tests", w->dir.s).s, 0700), 0);
    OK(pfs_registry_open(pfs_path("%s/shop/tests", w->prefix.s).s, w->options.s, NULL, &below));
    inner = create(below, "inner", true);
    OK(pfs_registry_delete(w->a, e.uuid, 0, &e));
    OK(pfs_registry_purge(w->a, e.uuid, 1, forget, w));
    OK(pfs_registry_inspect(below, &inner, &(struct pfs_registry_facts){0}));
    pfs_registry_close(below);

    assert_int_equal(mkdir(pfs_path("%s/staging", w->dir.s).s, 0700), 0);
    OK(pfs_registry_open(pfs_path("%s/staging", w->prefix.s).s, w->options.s, NULL, &below));
    assert_int_equal(pfs_registry_create(w->a, "staging", 0, &e, &made), PFS_ENOTEMPTY);
    pfs_registry_close(below);
}

static void reopen(struct world *w)
{
    pfs_registry_close(w->a);
    OK(pfs_registry_open(w->prefix.s, w->options.s, NULL, &w->a));
}

static enum pfs_registry_state state_of(struct pfs_registry *r, const struct pfs_registry_entry *e)
{
    struct pfs_registry_entry now;

    assert_true(pfs_registry_by_uuid(r, e->uuid, &now));
    assert_string_equal(pfs_place_name(&now).s, pfs_place_name(e).s);
    return now.state;
}

static void test_registry__a_lost_list_is_made_anew(void **state)
{
    struct world *w = *state;
    const struct pfs_path list = pfs_path("%s/.registry/volumes", w->dir.s);
    struct pfs_registry_entry blog = create(w->a, "blog", true), old = create(w->a, "shop", true);
    struct pfs_registry_entry next, e;

    OK(pfs_registry_delete(w->a, blog.uuid, 0, &e));
    OK(pfs_registry_undelete(w->b, blog.uuid, &e));
    OK(pfs_registry_delete(w->a, old.uuid, 0, &e));
    next = create(w->a, "shop", true);
    assert_int_equal(truncate(list.s, 100), 0);
    assert_int_equal(pfs_registry_refresh(w->b), PFS_ECORRUPT);
    assert_int_equal(unlink(list.s), 0);
    reopen(w);
    assert_int_equal(count(w->b), 3);
    assert_int_equal(state_of(w->b, &blog), PFS_REGISTRY_LIVE);
    assert_int_equal(state_of(w->b, &old), PFS_REGISTRY_DELETED);
    assert_int_equal(state_of(w->b, &next), PFS_REGISTRY_LIVE);
    assert_int_equal(pfs_registry_purge(w->a, old.uuid, pfs_wall_ns(), forget, w), PFS_EAGAIN);

    (void)create(w->a, "wiki", true); /* the copy of the other one lacks this */
    assert_int_equal(unlink(list.s), 0);
    assert_int_equal(count(w->b), 4);

    /* Without the marks, nothing tells which volume has the name, or which one is the clone. */
    remove_path(pfs_path("%s/.registry", w->dir.s).s);
    assert_int_equal(symlink("blog", pfs_path("%s/backup", w->dir.s).s), 0);
    reopen(w);
    assert_int_equal(state_of(w->a, &old), PFS_REGISTRY_DELETED);
    assert_int_equal(state_of(w->a, &next), PFS_REGISTRY_DELETED);
    assert_false(pfs_registry_by_uuid(w->a, blog.uuid, &e));
    OK(pfs_registry_adopt(w->a, "blog"));
    OK(pfs_registry_undelete(w->a, next.uuid, &e));
    assert_int_equal(count(w->a), 4);
}

static void test_registry__keeps_as_long_as_any_branch(void **state)
{
    struct world *w = *state;
    const struct pfs_registry_entry e = create(w->a, "shop", true);
    const struct pfs_branch_ref forever = {.retention_ns = PFS_FOREVER_NS};
    struct pfs_registry_facts facts;
    struct pfs_node *node;

    OK(pfs_node_open_dir(pfs_registry_place(w->a, &e).s, NULL, NULL, true, &node));
    OK(pfs_volume_set_retention(node->volume, 0, 0));
    OK(pfs_branch_set(node->volume, "main", PFS_BRANCH_SET_RETENTION, &forever));
    OK(pfs_node_close(node));
    OK(pfs_registry_inspect(w->a, &e, &facts));
    assert_int_equal(facts.retention_ns, PFS_FOREVER_NS);
}

static void test_registry__needs_its_key(void **state)
{
    struct world *w = *state;
    struct pfs_registry *r;

    (void)create(w->a, "shop", true);
    assert_true(pfs_exists(w->dir.s, "shop/keyring"));
    assert_int_equal(pfs_registry_open(w->prefix.s, NULL, NULL, &r), PFS_EPERM);
    assert_int_equal(pfs_registry_open(pfs_path("%s/shop", w->prefix.s).s, w->options.s, NULL, &r),
                     PFS_EEXIST);
}

static void test_registry__names(void **state)
{
    static const char *const bad[] = {
        "",    ".registry", "..",       "-a",
        "a/b", "a b",       "\xc3\xa4", "a.01234567-89ab-cdef-0123-456789abcdef"};

    (void)state;
    OK(pfs_volume_name_check("Shop_2.eu-west"));
    OK(pfs_volume_name_check(pfs_path("%063d", 0).s));
    assert_int_equal(pfs_volume_name_check(pfs_path("%032d", 1).s), PFS_EINVAL);
    assert_int_equal(pfs_volume_name_check(pfs_path("%064d", 0).s), PFS_EINVAL);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        assert_int_equal(pfs_volume_name_check(bad[i]), PFS_EINVAL);
}

static void test_registry__format(void **state)
{
    struct pfs_registry_entry entries[] = {
        {"blog", {1}, PFS_REGISTRY_CREATING, false, 4096, 1, 0, 0},
        {"shop", {2}, PFS_REGISTRY_PURGING, false, 8192, 2, 3, 4},
        {"shop", {3}, PFS_REGISTRY_DELETED, true, 8192, 5, 6, 7},
        {"shop", {4}, PFS_REGISTRY_LIVE, true, 8192, 8, 0, 0}};
    struct pfs_volume_list list = {9, 4, entries}, read;
    char golden[2048], *text;
    size_t len;

    (void)state;
    OK(pfs_volume_list_text(&list, 10, &text, &len));
    if (getenv("WRITE_GOLDEN"))
        assert_int_equal(golden_write("registry-1", text, len), 0);
    assert_int_equal(golden_read("registry-1", golden, sizeof(golden)), len);
    assert_memory_equal(golden, text, len);
    OK(pfs_volume_list_parse("list", text, len, &read));
    assert_int_equal(pfs_volume_list_by_name(&read, "shop")->uuid[0], 4);
    free(read.entries);
    free(text);

    entries[2].state = PFS_REGISTRY_LIVE;
    OK(pfs_volume_list_text(&list, 10, &text, &len));
    assert_int_equal(pfs_volume_list_parse("list", text, len, &read), PFS_ECORRUPT);
    free(text);
}

struct changer {
    struct pfs_registry *r;
    pthread_t thread;
    uint8_t number;
    atomic_bool waits;
    int err;
};

/* Number 1 fails after it has altered its draft. */
static int add_numbered(void *ctx, struct pfs_volume_list *draft)
{
    const struct changer *c = ctx;
    const struct pfs_registry_entry e = {.name = {(char)('a' + c->number)},
                                         .uuid = {1, c->number},
                                         .page_size = 8192,
                                         .created_ns = 1};

    if (!pfs_volume_list_by_uuid(draft, e.uuid))
        pfs_volume_list_insert(draft, &e);
    return c->number == 1 ? pfs_fail(PFS_EBUSY, "refused") : 0;
}

/* Number 2 gives up while it waits. */
static bool note_waiting(void *ctx)
{
    struct changer *c = ctx;

    c->waits = true;
    return c->number == 2;
}

static void *run_changer(void *arg)
{
    struct changer *c = arg;

    pfs_cancel_if(note_waiting, c);
    c->err = pfs_registry_change(c->r, add_numbered, c);
    return NULL;
}

static void change_together(struct world *w)
{
    static const int outcomes[8] = {[1] = PFS_EBUSY, [2] = PFS_ECANCELED};
    struct changer all[8];
    struct pfs_registry_entry e;

    w->a->has_turn = true;
    for (uint8_t i = 0; i < 8; i++) {
        all[i] = (struct changer){.r = w->a, .number = i};
        assert_int_equal(pthread_create(&all[i].thread, NULL, run_changer, &all[i]), 0);
        while (!all[i].waits)
            usleep(1000);
    }
    pfs_registry_end_turn(w->a, false);
    for (uint8_t i = 0; i < 8; i++)
        pthread_join(all[i].thread, NULL);
    OK(pfs_registry_refresh(w->b));
    for (uint8_t i = 0; i < 8; i++) {
        assert_int_equal(all[i].err, outcomes[i]);
        assert_int_equal(pfs_registry_by_uuid(w->b, (uint8_t[16]){1, i}, &e), !outcomes[i]);
    }
}

static void test_registry__waiting_changes_share_a_write(void **state)
{
    struct world *w = *state;
    const uint64_t before = pfs_registry_sequence(w->a);

    change_together(w);
    assert_int_equal(pfs_registry_sequence(w->b), before + 1);
}

static void test_registry__a_shared_write_may_lose_a_race(void **state)
{
    struct world *w = *state;

    create(w->b, "first", true);
    change_together(w);
}

#define IN(kind, test)                                                                             \
    {                                                                                              \
#test " " #kind, test, set_up, tear_down, &kinds[kind]                                     \
    }
#define IN_ALL(test) IN(DIRECTORY, test), IN(STORE, test), IN(ENCRYPTED, test)

int main(void)
{
    static enum kind kinds[] = {DIRECTORY, STORE, ENCRYPTED};
    const struct CMUnitTest tests[] = {
        IN_ALL(test_registry__two_make_one_volume),
        IN_ALL(test_registry__creation_is_taken_up_after_each_step),
        IN(STORE, test_registry__a_lost_answer_changes_nothing),
        IN_ALL(test_registry__deleting_can_be_undone_until_it_is_due),
        IN_ALL(test_registry__purging_spares_the_next_of_that_name),
        IN(DIRECTORY, test_registry__finds_volumes_of_other_commands),
        IN(STORE, test_registry__a_wrong_clock_purges_nothing),
        IN_ALL(test_registry__purging_spares_volumes_further_down),
        IN_ALL(test_registry__a_lost_list_is_made_anew),
        IN(DIRECTORY, test_registry__keeps_as_long_as_any_branch),
        IN(STORE, test_registry__waiting_changes_share_a_write),
        IN(STORE, test_registry__a_shared_write_may_lose_a_race),
        IN(ENCRYPTED, test_registry__needs_its_key),
        cmocka_unit_test(test_registry__names),
        cmocka_unit_test(test_registry__format),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
