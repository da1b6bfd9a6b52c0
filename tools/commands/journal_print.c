/* Prints journal records for people and as JSON. */
#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/human_text.h"
#include "fs/store/marks/marks.h"
#include "fs/store/stats_json.h"
#include "fs/tree/ivalue.h"
#include "fs/tree/name.h"
#include "tools/commands/journal_print.h"

#define NAME_TEXT (4 * PFS_NAME_MAX + 1)

static const char *kind_name(unsigned kind)
{
    static const char *const names[] = {"?", "value", "zero", "delta", "delete"};

    return names[kind < sizeof(names) / sizeof(names[0]) ? kind : 0];
}

static char type_letter(unsigned type)
{
    static const char letters[] = {
        [PFS_KEY_INODE] = 'I', [PFS_KEY_ORPHAN] = 'O', [PFS_KEY_DENTRY] = 'D',
        [PFS_KEY_XATTR] = 'X', [PFS_KEY_PAGE] = 'P',   [PFS_KEY_MARK] = 'M',
        [PFS_KEY_VOLUME] = 'V'};

    return (char)(type < sizeof(letters) && letters[type] ? letters[type] : '?');
}

static const char *file_type(unsigned type)
{
    static const char *const names[16] = {
        [DT_REG] = "file",        [DT_DIR] = "directory", [DT_LNK] = "symlink",
        [DT_FIFO] = "fifo",       [DT_SOCK] = "socket",   [DT_CHR] = "character device",
        [DT_BLK] = "block device"};

    return type < 16 && names[type] ? names[type] : "?";
}

/* Escape control characters and everything that isn't ASCII, and so may not be UTF-8, as \xHH. */
static const char *name_text(char out[NAME_TEXT], const char *name, size_t len)
{
    char *at = out;

    for (size_t i = 0; i < len && i < PFS_NAME_MAX; i++) {
        unsigned char c = (unsigned char)name[i];

        if (c < 0x20 || c >= 0x7f || c == '"' || c == '\\')
            at += sprintf(at, "\\x%02x", c);
        else
            *at++ = (char)c;
    }
    *at = '\0';
    return out;
}

/* Get the name of an attribute; false if the value is malformed. */
static bool xattr_name(const struct pfs_entry *e, const char **name, size_t *len)
{
    const unsigned char *p = e->data;

    if (e->kind != PFS_KIND_VALUE || e->len < 1 || e->len < 1 + (uint32_t)p[0])
        return false;
    *name = (const char *)p + 1;
    *len = p[0];
    return true;
}

static bool dentry(const struct pfs_entry *e, struct pfs_dentry *d)
{
    return e->kind == PFS_KIND_VALUE && pfs_dentry_decode(e->data, e->len, d) == 0;
}

static bool time_mark(const struct pfs_entry *e, struct pfs_time_mark *m)
{
    return e->key.a == PFS_MARK_TIME && e->kind == PFS_KIND_VALUE &&
           pfs_time_mark_decode(e->data, e->len, PFS_LSN_MAX, m) == 0;
}

/* --- one line per record ---------------------------------------------------------------------- */

void cmd_journal_print_head(const struct cmd_journal_form *form)
{
    if (!form->json)
        printf("%-17s %-24s %-11s %9s %7s\n", "LSN", "TIME", "OPERATION", "BYTES", "ENTRIES");
}

static void print_inode(const struct pfs_entry *e)
{
    struct pfs_ivalue v;

    if (e->kind != PFS_KIND_VALUE)
        return;
    if (pfs_ivalue_decode(e->data, e->len, PFS_LSN_MAX, &v)) {
        printf(" (malformed)");
        return;
    }
    printf(" %s mode %04o nlink %u uid %u gid %u size %" PRIu64, file_type(v.mode >> 12),
           (unsigned)v.mode & 07777, (unsigned)v.nlink, (unsigned)v.uid, (unsigned)v.gid, v.size);
    if (S_ISDIR(v.mode))
        printf(" parent %" PRIu64, v.parent);
    else
        printf(" pages %" PRIu64, v.pages);
    if (v.n_xattrs)
        printf(" xattrs %u", (unsigned)v.n_xattrs);
    if (v.n_truncations)
        printf(" marks %u", v.n_truncations);
    pfs_ivalue_release(&v);
}

static void print_mark(const struct pfs_entry *e)
{
    struct pfs_time_mark m;

    if (e->key.a == PFS_MARK_PIDFILE) {
        printf("postmaster.pid in %" PRIu64, e->key.b);
    } else if (time_mark(e, &m)) {
        printf("time %s", pfs_time(m.time_ns).s);
        if (m.pg_lsn)
            printf(" Postgres %s", pfs_lsn_print(m.pg_lsn).s);
    } else {
        printf("%" PRIu64 " %s", e->key.a, kind_name(e->kind));
    }
}

static void print_entry(const struct pfs_entry *e)
{
    char text[NAME_TEXT];
    struct pfs_dentry d;
    const char *name;
    size_t len;

    printf("    %c ", type_letter(e->key.type));
    switch (e->key.type) {
    case PFS_KEY_PAGE:
        printf("%" PRIu64 " page %" PRIu64 " %s %u", e->key.a, e->key.b, kind_name(e->kind),
               (unsigned)e->len);
        if (e->kind == PFS_KIND_DELTA)
            printf(" depth %u", e->depth);
        break;
    case PFS_KEY_INODE:
        printf("%" PRIu64 " %s", e->key.a, kind_name(e->kind));
        print_inode(e);
        break;
    case PFS_KEY_DENTRY:
        printf("%" PRIu64 " slot %016" PRIx64 " %s", e->key.a, e->key.b, kind_name(e->kind));
        if (dentry(e, &d) && d.child)
            printf(" \"%s\" is %s %" PRIu64, name_text(text, d.name, d.name_len), file_type(d.type),
                   d.child);
        break;
    case PFS_KEY_XATTR:
        printf("%" PRIu64 " slot %016" PRIx64 " %s", e->key.a, e->key.b, kind_name(e->kind));
        if (xattr_name(e, &name, &len) && len)
            printf(" \"%s\" %zu", name_text(text, name, len), e->len - 1 - len);
        break;
    case PFS_KEY_MARK:
        print_mark(e);
        break;
    default:
        printf("%" PRIu64 " %s", e->key.a, kind_name(e->kind));
        break;
    }
    putchar('\n');
}

static void print_text(const struct cmd_journal_form *form, const struct pfs_record *rec,
                       const struct pfs_entry *entries)
{
    printf("%-17s %s %-11s %9u %7u\n", pfs_lsn_print(rec->lsn).s, pfs_time(rec->time_ns).s,
           pfs_op_name(rec->op), (unsigned)rec->len, (unsigned)rec->n_entries);
    for (unsigned i = 0; form->entries && i < rec->n_entries; i++)
        print_entry(&entries[i]);
}

/* --- JSON lines ------------------------------------------------------------------------------- */

/* Names are bytes, but JSON is UTF-8. A name that isn't UTF-8 is escaped, and its field has another
 * name. */
static void set_name(json_t *j, const char *name, size_t len)
{
    json_t *string = json_stringn(name, len);
    char text[NAME_TEXT];

    if (string)
        json_object_set_new(j, "name", string);
    else
        pfs_json_set_text(j, "name_escaped", name_text(text, name, len));
}

static void set_inode(json_t *j, const struct pfs_entry *e)
{
    struct pfs_ivalue v;

    if (e->kind != PFS_KIND_VALUE || pfs_ivalue_decode(e->data, e->len, PFS_LSN_MAX, &v))
        return;
    pfs_json_set_text(j, "type", file_type(v.mode >> 12));
    pfs_json_set_uint(j, "mode", v.mode & 07777);
    pfs_json_set_uint(j, "nlink", v.nlink);
    pfs_json_set_uint(j, "uid", v.uid);
    pfs_json_set_uint(j, "gid", v.gid);
    pfs_json_set_uint(j, "size", v.size);
    pfs_json_set_uint(j, "pages", v.pages);
    pfs_json_set_uint(j, "mtime_ns", v.mtime_ns);
    pfs_json_set_uint(j, "parent", v.parent);
    pfs_json_set_uint(j, "xattrs", v.n_xattrs);
    pfs_json_set_uint(j, "marks", v.n_truncations);
    pfs_ivalue_release(&v);
}

static void set_mark(json_t *j, const struct pfs_entry *e)
{
    struct pfs_time_mark m;

    if (e->key.a == PFS_MARK_PIDFILE) {
        pfs_json_set_text(j, "mark", "postmaster.pid");
        pfs_json_set_uint(j, "ino", e->key.b);
    } else if (time_mark(e, &m)) {
        pfs_json_set_text(j, "mark", "time");
        pfs_json_set_uint(j, "time_ns", m.time_ns);
        pfs_json_set_lsn(j, "before", m.before);
        pfs_json_set_lsn(j, "pg_lsn", m.pg_lsn);
    }
}

static json_t *entry_json(const struct pfs_entry *e)
{
    const char letter[2] = {type_letter(e->key.type), '\0'};
    json_t *j = json_object();
    struct pfs_dentry d;
    const char *name;
    size_t len;

    pfs_json_set_text(j, "key", letter);
    if (e->key.type == PFS_KEY_VOLUME)
        pfs_json_set_uint(j, "file", e->key.a);
    else if (e->key.type != PFS_KEY_MARK)
        pfs_json_set_uint(j, e->key.type == PFS_KEY_DENTRY ? "parent" : "ino", e->key.a);
    pfs_json_set_text(j, "kind", kind_name(e->kind));
    pfs_json_set_uint(j, "len", e->len);
    if (e->key.type == PFS_KEY_PAGE) {
        pfs_json_set_uint(j, "page", e->key.b);
        pfs_json_set_uint(j, "depth", e->depth);
    } else if (e->key.type == PFS_KEY_INODE) {
        set_inode(j, e);
    } else if (e->key.type == PFS_KEY_DENTRY && dentry(e, &d) && d.child) {
        set_name(j, d.name, d.name_len);
        pfs_json_set_uint(j, "child", d.child);
        pfs_json_set_text(j, "type", file_type(d.type));
    } else if (e->key.type == PFS_KEY_XATTR && xattr_name(e, &name, &len) && len) {
        set_name(j, name, len);
    } else if (e->key.type == PFS_KEY_MARK) {
        set_mark(j, e);
    }
    return j;
}

static void print_json(const struct cmd_journal_form *form, const struct pfs_record *rec,
                       const struct pfs_entry *entries)
{
    json_t *j = json_object(), *list;

    pfs_json_set_lsn(j, "lsn", rec->lsn);
    pfs_json_set_text(j, "time", pfs_time(rec->time_ns).s);
    pfs_json_set_uint(j, "time_ns", rec->time_ns);
    pfs_json_set_text(j, "op", pfs_op_name(rec->op));
    pfs_json_set_uint(j, "len", rec->len);
    pfs_json_set_uint(j, "n_entries", rec->n_entries);
    pfs_json_set_lsn(j, "durable", rec->durable);
    if (form->entries) {
        list = json_array();
        for (unsigned i = 0; i < rec->n_entries; i++)
            json_array_append_new(list, entry_json(&entries[i]));
        json_object_set_new(j, "entries", list);
    }
    json_dumpf(j, stdout, JSON_COMPACT);
    putchar('\n');
    json_decref(j);
}

void cmd_journal_print(const struct cmd_journal_form *form, const struct pfs_record *rec,
                       const struct pfs_entry *entries)
{
    if (form->json)
        print_json(form, rec, entries);
    else
        print_text(form, rec, entries);
}
