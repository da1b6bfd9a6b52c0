#include "tools/move/move_note.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "apps/servers/cmd_pg.h"
#include "base/json.h"
#include "base/replace_file.h"
#include "fs/client/compute_mount.h"
#include "fs/layout/home.h"
#include "fs/node/mountpoint.h"

/* The note is stored under two keys: the source's name, and its mount point. */
static struct pfs_path path_of(const char *key)
{
    return pfs_runtime_path("move", key);
}

/* The caller releases the result, which is NULL if there is no note. */
static json_t *read_note(const char *key)
{
    return json_load_file(path_of(key).s, 0, NULL);
}

static bool has_mount(const char *dir)
{
    return pfs_mountpoint_device(dir, (char[32]){0}, 32);
}

struct pfs_path move_note_find_source(const char *given, struct pfs_path *destination)
{
    const struct pfs_path dir = pfs_home_real_name(given);
    json_t *note = has_mount(dir.s) ? NULL : read_note(dir.s);
    const struct pfs_path source = pfs_path("%s", note ? pfs_json_string(note, "source") : given);

    *destination = pfs_path("%s", pfs_json_string(note, "destination"));
    json_decref(note);
    return source;
}

int move_note_lock(const struct move_place *source)
{
    const struct pfs_path key = pfs_path(
        "%s %llx", source->name.s, source->store ? (unsigned long long)source->store->place : 0);
    const int fd = open(pfs_runtime_path("moving", key.s).s, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) == 0)
        return 0;
    close(fd);
    return pfs_fail(PFS_EBUSY, "another `pagefs move` is moving %s", source->name.s);
}

static void store(const char *key, const json_t *note)
{
    const struct pfs_replace_options options = {.access.mode = 0600, .skips_sync = true};
    struct pfs_path dir = path_of(key);
    char *slash = strrchr(dir.s, '/');

    *slash = '\0';
    (void)!pfs_replace_json_file(dir.s, slash + 1, note, JSON_COMPACT, &options);
}

void move_note_write(const struct move_place *from, const struct move_place *to,
                     const struct move_mount *m)
{
    json_t *note = json_pack("{s:s, s:s, s:s, s:O, s:o}", "source", from->name.s, "destination",
                             to->name.s, "served", from->served.s, "status", m->status, "servers",
                             pfs_pg_pause_describe(m->pause));

    if (note) {
        store(from->name.s, note);
        store(m->dir.s, note);
    }
    json_decref(note);
}

void move_note_remove(const struct move_place *from, const struct move_mount *m)
{
    (void)unlink(path_of(m->dir.s).s);
    (void)unlink(path_of(from->name.s).s);
}

void move_note_recall(struct move_place *from, const struct move_place *to, struct move_mount *m)
{
    json_t *note = read_note(from->name.s), *status = json_object_get(note, "status");
    const struct pfs_path dir = pfs_path("%s", pfs_json_string(status, "mountpoint"));
    const bool is_unmounted = !m->status;
    const bool is_current = is_unmounted
                                ? !has_mount(dir.s)
                                : pfs_json_uint(m->status, "pid") == pfs_json_uint(status, "pid");
    struct pfs_pg_pause *pause;

    if (strcmp(pfs_json_string(note, "destination"), to->name.s) == 0 && is_current &&
        !pfs_pg_pause_recall(json_object_get(note, "servers"), &cmd_pg_restart_report, &pause)) {
        move_mount_release(m);
        *m = (struct move_mount){.status = json_incref(status),
                                 .dir = dir,
                                 .pause = pause,
                                 .is_unmounted = is_unmounted,
                                 .is_recalled = true};
        if (!*from->served.s)
            from->served = pfs_path("%s", pfs_json_string(note, "served"));
    }
    json_decref(note);
}
