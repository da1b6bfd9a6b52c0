#include "base/task_queue.h"

#include <assert.h>
#include <stdlib.h>

#include "base/bytes.h"

/* --- lists ------------------------------------------------------------------------------------ */

static void list_add(struct pfs_task_list *list, struct pfs_task *t)
{
    t->list = list;
    t->next = NULL;
    t->prev = list->last;
    *(list->last ? &list->last->next : &list->first) = t;
    list->last = t;
    list->n++;
}

static void list_remove(struct pfs_task *t)
{
    struct pfs_task_list *list = t->list;

    *(t->prev ? &t->prev->next : &list->first) = t->next;
    *(t->next ? &t->next->prev : &list->last) = t->prev;
    list->n--;
    t->list = NULL;
}

/* --- timers; a task's `timer` is its index plus one ------------------------------------------- */

static void place(struct pfs_task_queue *q, unsigned i, struct pfs_task *t)
{
    q->timers[i] = t;
    t->timer = i + 1;
}

/* Fill the gap at index i, and move the task to where it belongs. */
static void sift(struct pfs_task_queue *q, unsigned i, struct pfs_task *t)
{
    for (; i > 0 && q->timers[(i - 1) / 2]->due_ns > t->due_ns; i = (i - 1) / 2)
        place(q, i, q->timers[(i - 1) / 2]);
    for (unsigned child; (child = 2 * i + 1) < q->n_timers; i = child) {
        child += child + 1 < q->n_timers && q->timers[child + 1]->due_ns < q->timers[child]->due_ns;
        if (q->timers[child]->due_ns >= t->due_ns)
            break;
        place(q, i, q->timers[child]);
    }
    place(q, i, t);
}

static void timer_remove(struct pfs_task_queue *q, struct pfs_task *t)
{
    struct pfs_task *last = q->timers[--q->n_timers];

    if (last != t)
        sift(q, t->timer - 1, last);
    t->timer = 0;
}

int pfs_task_queue_reserve(struct pfs_task_queue *q, unsigned tasks)
{
    struct pfs_task **timers = NULL;

    if (tasks > 0 && tasks <= q->capacity)
        return 0;
    if (tasks == 0)
        free(q->timers);
    else if (!(timers = reallocarray(q->timers, 2 * (size_t)tasks, sizeof(*timers))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    q->timers = timers;
    q->capacity = 2 * tasks;
    return 0;
}

/* --- turns ------------------------------------------------------------------------------------ */

static void line_up(struct pfs_task_queue *q, struct pfs_lane_share *share)
{
    if (!q->turn)
        q->turn = share->prev = share;
    share->next = q->turn;
    share->prev = q->turn->prev;
    share->prev->next = share->next->prev = share;
}

static void leave_line(struct pfs_task_queue *q, struct pfs_lane_share *share)
{
    share->prev->next = share->next;
    share->next->prev = share->prev;
    if (q->turn == share)
        q->turn = share->next == share ? NULL : share->next;
}

static void make_due(struct pfs_task_queue *q, struct pfs_task *t)
{
    if (!t->hurried && t->share->due.n == 0)
        line_up(q, t->share);
    list_add(t->hurried ? &q->hurried : &t->share->due, t);
}

static void advance(struct pfs_task_queue *q, uint64_t now_ns)
{
    struct pfs_task *t;

    while (q->n_timers > 0 && (t = q->timers[0])->due_ns <= now_ns) {
        timer_remove(q, t);
        make_due(q, t);
    }
    while (q->rules.patience_ns && (t = q->counted.first) != NULL &&
           t->began_ns + q->rules.patience_ns <= now_ns)
        pfs_task_queue_end(t);
}

void pfs_task_queue_add(struct pfs_task_queue *q, struct pfs_task *t, uint64_t now_ns)
{
    assert(!t->list && !t->timer && q->n_timers < q->capacity);
    advance(q, now_ns);
    if (t->due_ns <= now_ns)
        make_due(q, t);
    else
        sift(q, q->n_timers++, t);
}

void pfs_task_queue_remove(struct pfs_task_queue *q, struct pfs_task *t)
{
    const bool in_line = t->list == &t->share->due;

    if (t->timer)
        timer_remove(q, t);
    if (in_line || t->list == &q->hurried)
        list_remove(t);
    if (in_line && t->share->due.n == 0)
        leave_line(q, t->share);
}

static struct pfs_lane_share *next_share(const struct pfs_task_queue *q)
{
    struct pfs_lane_share *share = q->turn;

    if (!share || q->counted.n >= q->rules.most)
        return NULL;
    while (q->counted.n >= q->rules.limit && share->counted > 0)
        if ((share = share->next) == q->turn)
            return NULL;
    return share;
}

struct pfs_task *pfs_task_queue_next(struct pfs_task_queue *q, uint64_t now_ns, uint64_t *poll_ns)
{
    const struct pfs_lane_share *share;

    advance(q, now_ns);
    *poll_ns = now_ns;
    if (q->hurried.first)
        return q->hurried.first;
    share = next_share(q);
    if (share)
        return share->due.first;
    *poll_ns = q->n_timers > 0 ? q->timers[0]->due_ns : PFS_NEVER;
    if (q->turn && q->rules.patience_ns && q->counted.first)
        *poll_ns = pfs_min64(*poll_ns, q->counted.first->began_ns + q->rules.patience_ns);
    return NULL;
}

void pfs_task_queue_begin(struct pfs_task_queue *q, struct pfs_task *t, uint64_t now_ns)
{
    pfs_task_queue_remove(q, t);
    if (t->share->due.n > 0) { /* the others come first */
        leave_line(q, t->share);
        line_up(q, t->share);
    }
    t->share->counted++;
    t->began_ns = now_ns;
    list_add(&q->counted, t);
}

void pfs_task_queue_end(struct pfs_task *t)
{
    if (!t->list) /* it has lasted too long to count */
        return;
    t->share->counted--;
    list_remove(t);
}
