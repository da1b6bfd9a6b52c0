/* Any bytes as a pageserver's answers to a mount that reads a branch. Whatever the mount passes on
 * is what it has asked for: the right key, no later LSN, and a scan that moves forward.
 *
 *   byte 0  what is read: a value, its older versions, pages, a range of keys, or a record's end;
 *           from WITH_DISK on, the mount has a disk cache with a copy of the first page
 *   then answers, each: length u16, and the answer (fs/serve/calls.h). The first is the state. */
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/path.h"
#include "fs/serve/served_layers.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define LSN       1000 /* at which everything is read */
#define WITH_DISK 200

struct script {
    struct pfs_caller base;
    const uint8_t *at, *end;
    pthread_t reader; /* the threads of read-ahead would take answers in any order */
};

static int next_answer(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                       struct pfs_reply *reply)
{
    struct script *s = (struct script *)caller;
    size_t len;
    int err;

    (void)branch, (void)call;
    if (!pthread_equal(pthread_self(), s->reader) || s->end - s->at < 3)
        return pfs_fail(PFS_ECANCELED, "there are no more answers");
    len = pfs_min64(pfs_max64(pfs_get16(s->at), 1), (size_t)(s->end - s->at - 2));
    pfs_buf_init(&reply->bytes, len); /* so that a read past its end is seen */
    if (pfs_buf_add(&reply->bytes, s->at + 2, len))
        abort();
    s->at += 2 + len;
    err = pfs_answer_read(reply->bytes.data, len, &reply->answer);
    if (err)
        pfs_buf_release(&reply->bytes);
    return err;
}

static void use(const struct pfs_version *v)
{
    volatile uint64_t sum = v->len ? pfs_checksum(v->data, v->len) : 0;

    (void)sum;
    assert(v->lsn <= LSN);
}

static void find(const struct pfs_layers *layers, struct pfs_key key, bool older)
{
    struct pfs_layers_found found = {0};
    pfs_lsn below = LSN + 1;
    unsigned touched = 0;
    int err = layers->ops->find(layers, &key, LSN, &found, &touched);

    while (!err) {
        use(&found.at);
        assert(pfs_key_cmp(&found.at.key, &key) == 0 && found.at.lsn < below);
        below = found.at.lsn;
        if (!older) {
            layers->ops->let_go(&found);
            return;
        }
        err = layers->ops->find_older(layers, &found, &touched);
    }
}

static const struct pfs_key first = {.type = PFS_KEY_INODE, .a = 2};
static const struct pfs_key last = {.type = PFS_KEY_INODE, .a = 100};

static int read_stream(void *ctx, struct pfs_layers_stream *stream)
{
    struct pfs_key before = {.type = PFS_KEY_INODE, .a = 1, .b = UINT64_MAX};
    int err = stream->ops->seek(stream, &first, LSN);

    (void)ctx;
    for (; !err && stream->valid; err = stream->ops->next(stream)) {
        use(&stream->at);
        assert(pfs_key_cmp(&before, &stream->at.key) < 0);
        before = stream->at.key;
    }
    stream->ops->end(stream);
    return err;
}

static void read_branch(const struct pfs_layers *layers, unsigned what)
{
    pfs_lsn lsn;

    switch (what % 5) {
    case 0:
    case 1:
        find(layers, first, what % 5 == 1);
        break;
    case 2:
        find(layers, pfs_key(PFS_KEY_PAGE, 2, 0), false);
        find(layers, pfs_key(PFS_KEY_PAGE, 2, 0), true);
        find(layers, pfs_key(PFS_KEY_PAGE, 2, 1), false);
        break;
    case 3:
        (void)layers->ops->scan(layers, 0, LSN, &last, read_stream, NULL);
        break;
    default:
        (void)layers->ops->round(layers, LSN, &lsn);
    }
}

static void use_disk(struct pfs_served *served, char *dir)
{
    static const unsigned char zeros[4096];
    const struct pfs_disk_pages_config config = {
        .dir = mkdtemp(dir), .bytes = 1 << 20, .page_size = sizeof(zeros)};
    const struct pfs_key key = pfs_key(PFS_KEY_PAGE, 2, 0);
    struct pfs_disk_pages *disk;

    if (!config.dir || pfs_disk_pages_open(&config, &disk))
        abort();
    disk->base.put(&disk->base, 1, &key, 1, zeros);
    pfs_disk_pages_close(disk);
    if (pfs_served_use_disk(served, &config))
        abort();
    served->source.mac_key = 1;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char dir[] = "/dev/shm/pagefs-fuzz.XXXXXX";
    struct script script = {.base.call = next_answer, .reader = pthread_self()};
    struct pfs_layers_state state;
    struct pfs_served served;

    if (size < 1)
        return 0;
    script.at = data + 1;
    script.end = data + size;
    if (pfs_served_init(&served, &script.base))
        abort();
    if (data[0] >= WITH_DISK)
        use_disk(&served, dir);
    if (served.base.state(&served.base, 1, PFS_LSN_MAX, true, &state) == 0) {
        read_branch(state.layers, data[0]);
        pfs_layers_put(state.layers);
    }
    pfs_served_release(&served);
    if (data[0] >= WITH_DISK && (unlink(pfs_path("%s/served/objects", dir).s) ||
                                 rmdir(pfs_path("%s/served", dir).s) || rmdir(dir)))
        abort();
    return 0;
}
