#include "tests/lib/remote_machine.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/backup/clone.h"
#include "tests/lib/faultstore.h"
#include "tests/lib/history_fixture.h"

void machine_make_volume(struct pfs_objstore *store, bool keep_journal)
{
    struct pfs_clone_stats stats;
    struct hist x = {.io = memio_create()};

    assert_int_equal(hist_format(x.io), 0);
    hist_open(&x);
    assert_int_equal(pfs_volume_set_retention(x.volume, 0, 0), 0);
    assert_int_equal(pfs_volume_set(x.volume, "keep_journal", keep_journal), 0);
    assert_int_equal(
        pfs_clone_out(x.volume, store, &(struct pfs_clone_how){.flags = PFS_CLONE_NEW}, &stats), 0);
    hist_close(&x);
    x.io->ops->destroy(x.io);
}

static int start_history(struct machine *m, const struct pfs_remote_config *how)
{
    struct pfs_volume_config config = m->how;
    int err;

    config.volume_dir = m->volume_dir;
    if (how->readonly)
        config.role = PFS_AS_READER;
    config.background = how->interval_ns != UINT64_MAX && !how->readonly;
    config.segment_bytes = MACHINE_SEGMENT;
    config.remote_branches = pfs_remote_branches(m->remote);
    err = pfs_volume_open(&config, &m->volume);
    if (err)
        return err;
    err = pfs_remote_start(m->remote, m->volume);
    if (err)
        pfs_volume_abandon(m->volume);
    return err;
}

int machine_start(struct machine *m, const struct pfs_remote_config *how)
{
    struct pfs_remote_config config = *how;
    int err;

    config.dir = m->dir;
    config.accepts_loss = !config.commits_wait;
    err = pfs_remote_open(&config, &m->remote);
    if (err)
        return err;
    err = pfs_remote_volume(m->remote, 0, -1, &m->volume_dir);
    if (!err) {
        err = start_history(m, how);
        if (err)
            pfs_volume_dir_close(m->volume_dir);
    }
    if (err) {
        pfs_remote_close(m->remote);
        m->volume = NULL;
    }
    return err;
}

static void end(struct machine *m)
{
    pfs_volume_dir_close(m->volume_dir);
    pfs_remote_close(m->remote);
    m->volume = NULL;
}

void machine_leave(struct machine *m)
{
    int err;

    pfs_remote_stop(m->remote);
    err = pfs_volume_close(m->volume);
    if (err != PFS_EFENCED) /* it was put out, and had written */
        assert_int_equal(err, 0);
    end(m);
}

void machine_crash(struct machine *m)
{
    char home[sizeof(m->dir) + 8], as_it_was[sizeof(home) + 8];

    snprintf(home, sizeof(home), "%s/home", m->dir);
    snprintf(as_it_was, sizeof(as_it_was), "%s.crash", home);
    assert_int_equal(link(home, as_it_was), 0); /* it is replaced, not written to */
    faultstore_cut(m->store, true);
    pfs_remote_stop(m->remote);
    pfs_volume_abandon(m->volume);
    end(m);
    faultstore_cut(m->store, false);
    assert_int_equal(rename(as_it_was, home), 0);
}
