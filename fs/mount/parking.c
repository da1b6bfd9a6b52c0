#include "fs/mount/parking.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/array.h"
#include "base/beneath.h"
#include "base/epoch.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/handover.h"
#include "fs/mount/spare_fds.h"
#include "fs/mount/uring.h"

#define LIMIT_STEP 16 /* parked requests between two changes of the kernel's limit */
#define NO_NOTE    UINT32_MAX

struct pfs_parked_request {
    struct pfs_uring_entry *entry; /* NULL: it came from /dev/fuse */
    uint32_t note;                 /* its place in the handover */
    uint64_t began_ns;
    size_t len;
    char bytes[];
};

static struct pfs_mount *mount;
static char device[32];

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER; /* guards the rest */
static pthread_cond_t emptied = PTHREAD_COND_INITIALIZER;
static unsigned n_parked;
static uint32_t n_notes, n_free_notes, *free_notes;
static unsigned exempted; /* from the kernel's limit */
static int limit_fd = -1, threshold_fd = -1;

static _Thread_local struct pfs_parked_request *resumed;
static _Thread_local uint64_t parked_unique;

/* --- the kernel's limit ----------------------------------------------------------------------- */

static void write_setting(int *fd, const char *name, unsigned value)
{
    const struct pfs_path text = pfs_path("%u", value);

    if (*fd < 0)
        *fd = pfs_connection_open(device, name);
    (void)!write(*fd, text.s, strlen(text.s));
}

static void exempt(unsigned n)
{
    exempted = n;
    write_setting(&limit_fd, "max_background", PFS_BACKGROUND_MAX + n);
    write_setting(&threshold_fd, "congestion_threshold", PFS_BACKGROUND_MAX * 3 / 4 + n);
}

static void set_count(unsigned n)
{
    n_parked = n;
    if (n - n % LIMIT_STEP != exempted)
        exempt(n - n % LIMIT_STEP);
    if (n == 0)
        pthread_cond_broadcast(&emptied);
}

/* --- notes for the next process --------------------------------------------------------------- */

static struct pfs_parked_note *note_at(uint32_t nth)
{
    return &pfs_handover->requests[nth / PFS_SLOT_NOTES].parked[nth % PFS_SLOT_NOTES];
}

static uint32_t notes_max(void)
{
    return mount->node->opt->threads * PFS_SLOT_NOTES;
}

/* A note isn't erased: the kernel refuses a second answer. */
static uint32_t add_note(const struct fuse_in_header *header)
{
    uint32_t nth;

    if (n_free_notes > 0)
        nth = free_notes[--n_free_notes];
    else if (n_notes < notes_max() && !pfs_array_grow(&free_notes, n_notes, 1, sizeof(nth)))
        nth = n_notes++;
    else
        return NO_NOTE;
    note_at(nth)->nodeid = header->nodeid;
    note_at(nth)->unique = header->unique;
    return nth;
}

/* The kernel may keep the bytes of a write that has failed. */
static void fail_noted_requests(void)
{
    uint32_t nth;

    for (nth = 0; nth < notes_max() && note_at(nth)->unique; nth++) {
        const struct fuse_out_header answer = {
            .len = sizeof(answer), .error = -EIO, .unique = note_at(nth)->unique};

        if (write(fuse_session_fd(mount->se), &answer, sizeof(answer)) > 0)
            pfs_notifier_forget_range(&mount->notifier, note_at(nth)->nodeid, 0, PFS_FILE_MAX, 0);
    }
    if (nth >= LIMIT_STEP)
        exempt(0);
}

/* --- requests --------------------------------------------------------------------------------- */

void pfs_parking_start(struct pfs_mount *m, const char *of)
{
    mount = m;
    snprintf(device, sizeof(device), "%s", of);
    if (m->node->opt->resumes)
        fail_noted_requests();
}

void pfs_parking_await_empty(void)
{
    pthread_mutex_lock(&mu);
    while (n_parked > 0)
        pthread_cond_wait(&emptied, &mu);
    pthread_mutex_unlock(&mu);
}

void pfs_parking_stop(void)
{
    pfs_close_quietly(limit_fd);
    pfs_close_quietly(threshold_fd);
    limit_fd = threshold_fd = -1;
    free(free_notes);
    free_notes = NULL;
    n_notes = n_free_notes = 0;
}

static struct pfs_parked_request *copy_request(const struct pfs_wire_request *request)
{
    struct pfs_parked_request *r = malloc(sizeof(*r) + request->len);
    bool is_parked;

    if (!r)
        return NULL;
    *r = (struct pfs_parked_request){.began_ns = request->began_ns, .len = request->len};
    memcpy(r->bytes, request->bytes, request->len);
    pthread_mutex_lock(&mu);
    r->note = pfs_handover ? add_note((const void *)r->bytes) : 0;
    is_parked = r->note != NO_NOTE;
    set_count(n_parked + is_parked);
    pthread_mutex_unlock(&mu);
    if (!is_parked) {
        free(r);
        return NULL;
    }
    r->entry = pfs_uring_park();
    return r;
}

static void free_request(struct pfs_parked_request *r)
{
    if (r->entry)
        pfs_uring_unpark(r->entry);
    pthread_mutex_lock(&mu);
    if (pfs_handover)
        free_notes[n_free_notes++] = r->note;
    set_count(n_parked - 1);
    pthread_mutex_unlock(&mu);
    free(r);
}

struct pfs_parked_request *pfs_request_park(void)
{
    struct pfs_parked_request *r = resumed ? resumed : copy_request(pfs_wire_request());

    parked_unique = r ? pfs_wire_request()->unique : 0;
    return r;
}

bool pfs_request_is_parked(void)
{
    return parked_unique && parked_unique == pfs_wire_request()->unique;
}

void pfs_request_resume(struct pfs_parked_request *r, char *buffer)
{
    const struct fuse_buf request = {.mem = memcpy(buffer, r->bytes, r->len), .size = r->len};

    resumed = r;
    parked_unique = 0;
    pfs_uring_answer_for(r->entry);
    pfs_wire_take_again(buffer, r->len, PFS_REQUEST_BYTES, r->began_ns);
    pfs_epoch_begin();
    fuse_session_process_buf(mount->se, &request);
    pfs_epoch_end();
    pfs_uring_answer_for(NULL);
    resumed = NULL;
    if (!pfs_request_is_parked())
        free_request(r);
}

unsigned pfs_parking_count(void)
{
    unsigned n;

    pthread_mutex_lock(&mu);
    n = n_parked;
    pthread_mutex_unlock(&mu);
    return n;
}
