#include "fs/serve/state_lease.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "consensus/message.h"
#include "fs/volume/branch/served_pins.h"

#define RENEW_NS  (PFS_SERVED_KEEP_S * PFS_NS_PER_S / 4)
#define CHANGE_NS (PFS_NS_PER_S / 4) /* the pageserver hears of a new pin after this at most */
#define LIST_MAX  (PFS_MESSAGE_DATA_MAX - PFS_CALL_BYTES)

void pfs_state_lease_init(struct pfs_state_lease *l, struct pfs_caller *caller)
{
    *l = (struct pfs_state_lease){.caller = caller, .id = pfs_random_id()};
    pthread_mutex_init(&l->mu, NULL);
    pfs_buf_init(&l->sent, LIST_MAX);
}

void pfs_state_lease_release(struct pfs_state_lease *l)
{
    pfs_buf_release(&l->sent);
    pthread_mutex_destroy(&l->mu);
}

/* --- the states of stores --------------------------------------------------------------------- */

void pfs_state_lease_asks(struct pfs_state_lease *l, struct pfs_call *call)
{
    pthread_mutex_lock(&l->mu);
    l->asking++;
    call->from = (struct pfs_key){.a = l->id, .b = l->epoch};
    pthread_mutex_unlock(&l->mu);
}

void pfs_state_lease_asked(struct pfs_state_lease *l, struct pfs_leased *state)
{
    pthread_mutex_lock(&l->mu);
    l->asking--;
    if (state) {
        state->next = l->states;
        state->prev = &l->states;
        if (state->next)
            state->next->prev = &state->next;
        l->states = state;
    }
    pthread_mutex_unlock(&l->mu);
}

void pfs_state_lease_drop(struct pfs_state_lease *l, struct pfs_leased *state)
{
    pthread_mutex_lock(&l->mu);
    *state->prev = state->next;
    if (state->next)
        state->next->prev = state->prev;
    pthread_mutex_unlock(&l->mu);
    pfs_state_lease_changed(l);
}

/* --- the list --------------------------------------------------------------------------------- */

static int add_state(void *list, uint32_t branch, pfs_lsn lsn)
{
    unsigned char entry[PFS_KEEP_ENTRY];

    pfs_put32(entry, branch);
    pfs_put64(entry + 4, lsn);
    return pfs_buf_add(list, entry, sizeof(entry));
}

static int add_name(struct pfs_buf *list)
{
    char host[40] = "", name[PFS_KEEP_NAME] = "";

    (void)!gethostname(host, sizeof(host) - 1);
    snprintf(name, sizeof(name), "process %d on %s", (int)getpid(), host);
    return pfs_buf_add(list, name, sizeof(name));
}

/* Begin an epoch, and list its states. A STATE call that is under way may bring one more, so the
 * pageserver must go on keeping what was asked for since the last list without such a call. */
static int make_list(struct pfs_state_lease *l, struct pfs_buf *list, struct pfs_call *call)
{
    int err = add_name(list);

    pthread_mutex_lock(&l->mu);
    l->epoch++;
    if (l->asking == 0)
        l->settled = l->epoch;
    *call = (struct pfs_call){
        .kind = PFS_CALL_KEEP, .from = {.a = l->id, .b = l->epoch}, .to.b = l->settled};
    for (const struct pfs_leased *s = l->states; s && !err; s = s->next)
        err = add_state(list, s->branch, s->lsn);
    pthread_mutex_unlock(&l->mu);
    if (!err)
        err = pfs_volume_each_pin(l->volume, add_state, list);
    call->text = (const char *)list->data;
    call->text_len = list->len;
    return err;
}

/* --- renewing --------------------------------------------------------------------------------- */

static void log_lost(const char *why, int len)
{
    pfs_log_error("mount", "a state that is read here is no longer kept: %.*s", len, why);
}

static int send_list(struct pfs_state_lease *l, const struct pfs_call *call)
{
    struct pfs_reply reply;
    struct pfs_version v;
    unsigned lost = 0;
    int err = l->caller->call(l->caller, 0, call, &reply);

    if (err)
        return err;
    if (pfs_answer_next(&reply.answer, &v) == 0 && v.lsn < l->sent_epoch)
        pfs_log_info("mount", "the pageserver no longer had this mount's lease; the states that "
                              "are read here were registered again");
    while (pfs_answer_next(&reply.answer, &v) == 0)
        if (++lost > l->lost)
            log_lost(v.data, (int)v.len);
    pfs_buf_release(&reply.bytes);
    l->lost = lost;
    l->sent_epoch = call->from.b;
    return 0;
}

uint64_t pfs_state_lease_renew(struct pfs_state_lease *l)
{
    const uint64_t now_ns = pfs_mono_ns();
    const bool due = now_ns >= l->renew_ns;
    struct pfs_call call;
    struct pfs_buf list;
    int err;

    pfs_buf_init(&list, LIST_MAX);
    err = make_list(l, &list, &call);
    if (!err && (due || list.len != l->sent.len || memcmp(list.data, l->sent.data, list.len) != 0))
        err = send_list(l, &call);
    if (err && err != PFS_ECANCELED)
        pfs_log_warn("mount", "can't tell the pageserver which states are read here: %s",
                     pfs_err_message());
    pfs_buf_release(err ? &list : &l->sent);
    if (!err)
        l->sent = list;
    if (due)
        l->renew_ns = now_ns + RENEW_NS;
    return l->renew_ns;
}

void pfs_state_lease_begin(struct pfs_state_lease *l, struct pfs_volume *vol)
{
    l->volume = vol;
}

static uint64_t run(void *lease)
{
    struct pfs_state_lease *l = lease;

    pfs_cancel_by(&l->task.stopping);
    return pfs_state_lease_renew(l);
}

int pfs_state_lease_start(struct pfs_state_lease *l, struct pfs_volume *vol,
                          struct pfs_workers *workers)
{
    const struct pfs_task_config config = {workers, PFS_LANE_VOLUME, run, l, CHANGE_NS};

    pfs_state_lease_begin(l, vol);
    return pfs_task_start(&l->task, &config, pfs_mono_ns() + CHANGE_NS);
}

void pfs_state_lease_stop(struct pfs_state_lease *l)
{
    pfs_task_stop(&l->task);
}

void pfs_state_lease_changed(struct pfs_state_lease *l)
{
    pfs_task_nudge(&l->task);
}
