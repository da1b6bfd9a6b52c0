/* pagefs objstore key: manages the key ring of an encrypted object store. */
#include <stdio.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "apps/cli/table.h"
#include "base/err.h"
#include "base/human_text.h"
#include "objstore/crypt/keyring_store.h"

/* The parsed command line, with the store opened and its secret read. */
struct order {
    const char *url, *options, *new_key_file, *new_passphrase_file;
    const char *operand; /* the operand after the store, or NULL */
    bool json, script;
    struct pfs_objstore *store;
    struct pfs_key_secret secret;
};

static void release(struct order *o)
{
    pfs_objstore_close(o->store);
    pfs_key_secret_release(&o->secret);
}

static int open_store(const struct cmd *cmd, char **argv, struct order *o, bool secret)
{
    int err = pfs_objstore_open_plain(o->url, o->options, &o->store, &o->secret);

    if (err)
        return cmd_fail(argv, err == PFS_EINVAL ? CMD_USAGE : CMD_FAILED);
    if (!secret || o->secret.kind != PFS_SECRET_NONE)
        return -1;
    release(o);
    return cmd_usage_error(cmd, argv,
                           "-o must name the secret: key_file=FILE or passphrase_file=FILE");
}

/* Parse the command line. The first operand is the store; `second` describes another one, or is
 * NULL. own: at most two options besides -o and --json, or NULL. secret: the options must name a
 * secret. Returns an exit code, or -1 to continue; the caller then releases *out. */
static int read_line(const struct cmd *cmd, int argc, char **argv, const struct pfs_option own[2],
                     const char *second, bool secret, struct order *out)
{
    struct pfs_option options[5] = {
        {"options", 'o', "OPTIONS",
         "the store's options, as for `pagefs objstore check`, and the secret that opens its key "
         "ring: key_file=FILE, with 32 bytes or 64 hexadecimal digits (openssl rand -out FILE 32), "
         "or passphrase_file=FILE, whose first line is a passphrase. Only their owner may have "
         "access to these files",
         .text = &out->options},
        CMD_JSON(&out->json)};
    int code;

    memset(out, 0, sizeof(*out));
    if (own)
        memcpy(options + 2, own, 2 * sizeof(*own));
    code = cmd_options_and_operands(
        cmd, argc, argv, options, 1, second ? 2 : 1,
        "one store is needed: s3://BUCKET/PREFIX (or az://, gs://), or a directory");
    if (code >= 0)
        return code;
    if (second && optind + 1 == argc)
        return cmd_usage_error(cmd, argv, "%s is missing", second);
    out->url = argv[optind];
    out->operand = second ? argv[optind + 1] : NULL;
    return open_store(cmd, argv, out, secret);
}

static int list_slots(char **argv, const struct order *o);

/* End a command that changes the key ring. Its JSON is that of `objstore key list`. */
static int finish(char **argv, struct order *o, int err)
{
    const int code = err ? cmd_fail(argv, CMD_FAILED) : o->json ? list_slots(argv, o) : CMD_OK;

    release(o);
    return code;
}

static const char *kind_text(enum pfs_secret_kind kind)
{
    return kind == PFS_SECRET_PASSPHRASE ? "passphrase" : "key file";
}

/* --- create ----------------------------------------------------------------------------------- */

static int run_create(const struct cmd *cmd, int argc, char **argv)
{
    struct order o;
    int code = read_line(cmd, argc, argv, NULL, NULL, true, &o), err;

    if (code >= 0)
        return code;
    err = pfs_obj_keyring_create(o.store, &o.secret);
    if (!err && !o.json)
        printf("%s: encrypted from now on, and this %s opens it. If everything that opens\n"
               "it is lost, or the object `" PFS_KEYRING_NAME
               "` there, its data is lost, too: keep copies of both.\n",
               pfs_shown(o.url), kind_text(o.secret.kind));
    return finish(argv, &o, err);
}

static const struct cmd key_create = {
    .name = "objstore key create",
    .summary = "encrypt an empty object store",
    .usage = "STORE -o OPTIONS",
    .help = "Create a random key for STORE, s3://BUCKET/PREFIX or a directory, which must be\n"
            "empty. The key is stored there in the object `" PFS_KEYRING_NAME "`, wrapped by the\n"
            "secret that OPTIONS names. All other objects are encrypted with it before they\n"
            "leave this machine.\n"
            "Buckets of Azure and Google begin with az:// and gs://.\n",
    .run = run_create,
};

/* --- list ------------------------------------------------------------------------------------- */

static void key_id_text(const struct pfs_keyring *ring, char out[2 * PFS_VOLUME_KEY_ID_BYTES + 1])
{
    for (unsigned i = 0; i < PFS_VOLUME_KEY_ID_BYTES; i++)
        snprintf(out + 2 * (size_t)i, 3, "%02x", ring->key_id[i]);
}

static uint64_t memory_bytes(const struct pfs_kek_cost *cost)
{
    return (UINT64_C(128) * cost->r) << cost->log2_n;
}

/* opened: the slot that the secret opens, or PFS_KEY_SLOTS_MAX. */
static json_t *slots_json(const struct pfs_keyring *ring, unsigned opened)
{
    json_t *slots = json_array();

    for (unsigned i = 0; i < ring->n; i++) {
        const struct pfs_key_slot *slot = &ring->slots[i];
        char id[PFS_KEY_SLOT_ID_TEXT];
        json_t *one;

        pfs_key_slot_id(slot, id);
        one = json_pack("{s:s, s:s, s:b}", "slot", id, "kind", kind_text(slot->kind), "opened",
                        i == opened);

        if (slot->kind == PFS_SECRET_PASSPHRASE)
            json_object_set_new(one, "scrypt",
                                json_pack("{s:i, s:i, s:i}", "log2_n", (int)slot->cost.log2_n, "r",
                                          (int)slot->cost.r, "p", (int)slot->cost.p));
        json_array_append_new(slots, one);
    }
    return slots;
}

static int print_list(char **argv, const struct order *o, const struct pfs_keyring *ring,
                      const struct pfs_obj_info *info, unsigned opened)
{
    static const char *const titles[] = {"SLOT", "KIND", ">SCRYPT MEMORY", "OPENED", NULL};
    char id[2 * PFS_VOLUME_KEY_ID_BYTES + 1], slot_id[PFS_KEY_SLOT_ID_TEXT];
    struct cmd_table t;

    key_id_text(ring, id);
    if (o->json)
        return cmd_print_json(argv,
                              json_pack("{s:s, s:s, s:I, s:o}", "store", o->url, "key", id,
                                        "changed_ns", (json_int_t)info->modified_ns, "slots",
                                        slots_json(ring, opened)),
                              false);
    cmd_table_init(&t, o->script, titles);
    for (unsigned i = 0; i < ring->n; i++) {
        const struct pfs_key_slot *slot = &ring->slots[i];

        pfs_key_slot_id(slot, slot_id);
        cmd_table_text(&t, slot_id);
        cmd_table_text(&t, kind_text(slot->kind));
        if (slot->kind == PFS_SECRET_PASSPHRASE)
            cmd_table_bytes(&t, memory_bytes(&slot->cost));
        else
            cmd_table_text(&t, "");
        cmd_table_text(&t, i == opened ? "yes" : "");
    }
    if (!o->script) {
        printf("key %s", id);
        if (info->modified_ns)
            printf(", key ring changed %s", pfs_when(info->modified_ns, t.now_ns).s);
        putchar('\n');
    }
    cmd_table_print(&t);
    return CMD_OK;
}

static int list_slots(char **argv, const struct order *o)
{
    unsigned opened = PFS_KEY_SLOTS_MAX;
    struct pfs_volume_key key;
    struct pfs_obj_info info;
    struct pfs_keyring ring;
    int err = pfs_obj_keyring_get(o->store, &ring, &info);

    if (!err && o->secret.kind != PFS_SECRET_NONE) {
        err = pfs_keyring_open(&ring, &o->secret, &key, &opened);
        pfs_volume_key_wipe(&key);
    }
    return err ? cmd_fail(argv, CMD_FAILED) : print_list(argv, o, &ring, &info, opened);
}

static int run_list(const struct cmd *cmd, int argc, char **argv)
{
    struct order o;
    const struct pfs_option own[2] = {CMD_SCRIPT(&o.script)};
    int code = read_line(cmd, argc, argv, own, NULL, false, &o);

    if (code >= 0)
        return code;
    code = list_slots(argv, &o);
    release(&o);
    return code;
}

static const struct cmd key_list = {
    .name = "objstore key list",
    .summary = "list the secrets that open an encrypted object store",
    .usage = "STORE [-o OPTIONS] [-j | -H]",
    .help = "List the slots of the key ring in STORE: each holds the store's key, wrapped by\n"
            "a passphrase or by a key file. If OPTIONS names one, the slot that it opens is\n"
            "marked, and it is an error if it opens none.\n",
    .run = run_list,
};

/* --- add -------------------------------------------------------------------------------------- */

static int read_new(const struct order *o, struct pfs_key_secret *secret)
{
    return o->new_key_file ? pfs_key_secret_read(o->new_key_file, secret)
                           : pfs_key_secret_read_passphrase(o->new_passphrase_file, secret);
}

static int run_add(const struct cmd *cmd, int argc, char **argv)
{
    char id[PFS_KEY_SLOT_ID_TEXT];
    struct pfs_key_secret added;
    struct pfs_keyring ring;
    struct order o;
    const struct pfs_option own[] = {
        {"new-key-file", 0, "FILE", "the new secret is a key", .text = &o.new_key_file},
        {"new-passphrase-file", 0, "FILE", "the new secret is a passphrase",
         .text = &o.new_passphrase_file}};
    int code = read_line(cmd, argc, argv, own, NULL, true, &o), err;

    if (code >= 0)
        return code;
    if (!o.new_key_file == !o.new_passphrase_file) {
        release(&o);
        return cmd_usage_error(
            cmd, argv,
            "the new secret is missing: --new-key-file FILE or --new-passphrase-file FILE");
    }
    err = read_new(&o, &added);
    if (!err)
        err = pfs_obj_keyring_add(o.store, &o.secret, &added, &ring);
    if (!err && !o.json) {
        pfs_key_slot_id(&ring.slots[ring.n - 1], id);
        printf("%s: the %s now opens it, too (slot %s)\n", pfs_shown(o.url), kind_text(added.kind),
               id);
    }
    pfs_key_secret_release(&added);
    return finish(argv, &o, err);
}

static const struct cmd key_add = {
    .name = "objstore key add",
    .summary = "add a secret that opens an encrypted object store",
    .usage = "STORE -o OPTIONS --new-key-file FILE | --new-passphrase-file FILE",
    .help = "Add a slot to the key ring in STORE, which can have up to 8. Objects stay as\n"
            "they are.\n",
    .run = run_add,
};

/* --- remove ----------------------------------------------------------------------------------- */

static int run_remove(const struct cmd *cmd, int argc, char **argv)
{
    struct pfs_keyring ring;
    struct order o;
    int code = read_line(cmd, argc, argv, NULL, "the slot's id", true, &o), err;

    if (code >= 0)
        return code;
    if (strlen(o.operand) != PFS_KEY_SLOT_ID_TEXT - 1 ||
        strspn(o.operand, "0123456789abcdef") != PFS_KEY_SLOT_ID_TEXT - 1) {
        code = cmd_usage_error(cmd, argv,
                               "slot '%s': must be an id of %d hexadecimal digits, as shown by "
                               "`pagefs objstore key list`",
                               o.operand, PFS_KEY_SLOT_ID_TEXT - 1);
        release(&o);
        return code;
    }
    err = pfs_obj_keyring_remove(o.store, &o.secret, o.operand, &ring);
    if (!err && !o.json)
        printf("%s: slot %s is removed; there %s %u left\n", pfs_shown(o.url), o.operand,
               ring.n == 1 ? "is" : "are", ring.n);
    return finish(argv, &o, err);
}

static const struct cmd key_remove = {
    .name = "objstore key remove",
    .summary = "remove a secret from an encrypted object store",
    .usage = "STORE -o OPTIONS SLOT",
    .help = "Remove a slot, named as in `pagefs objstore key list`, from the key ring in\n"
            "STORE. The secret in OPTIONS must open another slot. This doesn't lock out\n"
            "anyone who already had the key, or who kept an old key ring and a secret that\n"
            "opens it.\n",
    .run = run_remove,
};

const struct cmd *const cmd_objstore_key[] = {&key_create, &key_list, &key_add, &key_remove, NULL};
