/* The consensus of consensus/, small: three acceptors, two proposers, which may die and come again,
 * T terms, a journal of L bytes. All that can happen, in any order, is tried by spin
 * (tests/sh/fs/safekeeper/consensus_model.t).
 *
 * One process makes one step after the other; a step is what a node does with one message. A
 * message may be late: it then says what its sender said some time ago. Where that makes a
 * difference, what was said is kept (a vote is a copy of what the acceptor held); where it doesn't,
 * a step looks at the sender itself: a leader's history and the bytes it has written never change
 * in its term, and what an acceptor has on disk only grows in one. A message is lost if its step is
 * not made (an answer to a vote, if it comes too late). An acceptor may lose what it hasn't synced at any time, and stop between cutting its
 * journal and adopting a history.
 *
 * A byte of the journal is the term of its writer: one leader a term, so that is all there is to
 * know. A history is the start of each term + 1, or 0.
 *
 * Left out: members don't change, nothing is trimmed. That is the simulator's (tests/sim/quorum_world.h),
 * and so are faults that take more terms and bytes than can be searched to the end.
 *
 * PLANT=n breaks a rule, and the model must fail: the test has the list. */

#ifndef T
#define T 3
#endif
#ifndef L
#define L 2
#endif
#ifndef PLANT
#define PLANT 0
#endif
#define A 3
#define P 2

#define IDLE     0
#define CAMPAIGN 1
#define LEAD     2

typedef history { byte start[T] };
typedef journal { byte at[L] };

/* acceptors */
byte aterm[A], alen[A], aflush[A];
history ahist[A];
journal alog[A];

/* proposers */
byte phase[P], pterm[P], votes[P], plen[P], pstart[P], plast[P];
history phist[P];
journal plog[P];
typedef acks { byte flush[A] }; /* + 1; 0: doesn't follow */
acks packs[P];

/* what is true for ever: who led, what was committed, and in which term */
bit led[T];
byte clen;
journal clog, cterm;

hidden byte i, k, d, e, last;

#define adopted(a) (aterm[a] > 0 && ahist[a].start[aterm[a] - 1] > 0)
#define granted(p) ((votes[p] & 1) + (votes[p] >> 1 & 1) + (votes[p] >> 2 & 1))

/* last = the last term of acceptor a's journal */
inline last_term(a)
{
    last = T;
    do
    :: last > 0 && (ahist[a].start[last - 1] == 0 || ahist[a].start[last - 1] - 1 > aflush[a]) ->
        last--
    :: else -> break
    od
}

/* d = where acceptor a's journal leaves that of leader p */
inline divergence(a, p)
{
    k = T;
    do
    :: k > 0 && (ahist[a].start[k - 1] == 0 || ahist[a].start[k - 1] - 1 > alen[a] ||
                 phist[p].start[k - 1] == 0) -> k--
    :: else -> break
    od;
    if
    :: k == 0 -> d = 0 /* the product knows what is committed, and stops there */
    :: else ->
        assert(ahist[a].start[k - 1] == phist[p].start[k - 1]);
        d = alen[a];
        /* the first term after it, here and there */
        e = k;
        do
        :: e < T && ahist[a].start[e] == 0 -> e++
        :: else -> break
        od;
        if
        :: e < T && ahist[a].start[e] - 1 < d -> d = ahist[a].start[e] - 1
        :: else
        fi;
        e = k;
        do
        :: e < T && phist[p].start[e] == 0 -> e++
        :: else -> break
        od;
        if
        :: e < T && phist[p].start[e] - 1 < d -> d = phist[p].start[e] - 1
        :: else
        fi
    fi
}

inline cut(a)
{
    i = d;
    do
    :: i < alen[a] ->
        assert(!(i < clen && alog[a].at[i] == clog.at[i])); /* nothing committed is cut off */
        alog[a].at[i] = 0;
        i++
    :: else -> break
    od;
    alen[a] = d;
    aflush[a] = d
}

/* --- proposers ------------------------------------------------------------------------------- */

inline forget(p)
{
    votes[p] = 0; plen[p] = 0; pstart[p] = 0; plast[p] = 0;
    for (i : 0 .. T - 1) { phist[p].start[i] = 0 }
    for (i : 0 .. L - 1) { plog[p].at[i] = 0 }
    for (i : 0 .. A - 1) { packs[p].flush[i] = 0 }
}

/* Two acceptors have been asked, and it is the highest term of these + 1. */
#define next_term(a, b) ((aterm[a] > aterm[b] -> aterm[a] : aterm[b]) + 1)

inline campaign(p, a, b)
{
    d = next_term(a, b);
    forget(p);
    phase[p] = CAMPAIGN;
    pterm[p] = d
}

/* The vote of acceptor a, which is on disk before it is told. */
inline promise(a, p)
{
    aflush[a] = alen[a];
#if PLANT == 1 /* it isn't, and nobody remembers */
    skip
#else
    aterm[a] = pterm[p]
#endif
}

/* And the answer, if it isn't lost. */
inline receive_vote(a, p)
{
    last_term(a);
    if
    :: votes[p] == 0 || last > plast[p] || (last == plast[p] && aflush[a] > plen[p]) ->
        plast[p] = last;
        plen[p] = aflush[a];
        for (i : 0 .. T - 1) {
            phist[p].start[i] = (ahist[a].start[i] > 0 && ahist[a].start[i] - 1 <= aflush[a] ->
                                 ahist[a].start[i] : 0)
        }
        for (i : 0 .. L - 1) { plog[p].at[i] = (i < plen[p] -> alog[a].at[i] : 0) }
    :: else
    fi;
    votes[p] = votes[p] | (1 << a)
}

inline win(p)
{
    assert(!led[pterm[p] - 1]); /* one leader a term */
    led[pterm[p] - 1] = 1;
    phase[p] = LEAD;
    votes[p] = 0;
    plast[p] = 0;
    pstart[p] = plen[p];
    for (i : 0 .. T - 1) { /* a term without a byte leaves no entry */
        if
        :: phist[p].start[i] - 1 == pstart[p] && phist[p].start[i] > 0 -> phist[p].start[i] = 0
        :: else
        fi
    }
    phist[p].start[pterm[p] - 1] = pstart[p] + 1;
    for (i : 0 .. L - 1) { /* what was committed in earlier terms is here */
        assert(!(i < clen && cterm.at[i] < pterm[p]) ||
               (i < plen[p] && plog[p].at[i] == clog.at[i]))
    }
}

inline write(p)
{
    plog[p].at[plen[p]] = pterm[p];
    plen[p]++
}

/* d = what a quorum has on disk */
inline agreed(p)
{
    d = 0;
    for (k : 0 .. L) {
        e = 0;
        for (i : 0 .. A - 1) { e = e + (packs[p].flush[i] > k -> 1 : 0) }
        d = (e >= 2 -> k : d)
    }
}

inline commit(p)
{
    agreed(p);
    if
    :: d > 0 && d >= pstart[p] ->
        i = 0;
        do
        :: i < d ->
            if
            :: i < clen -> assert(clog.at[i] == plog[p].at[i])
            :: else -> clog.at[i] = plog[p].at[i]; cterm.at[i] = pterm[p]
            fi;
            i++
        :: else -> break
        od;
        clen = (d > clen -> d : clen)
    :: else
    fi
}

/* --- acceptors -------------------------------------------------------------------------------- */

inline leave(a, p)
{
    divergence(a, p);
#if PLANT == 2 /* what is too much stays */
    d = alen[a];
#endif
    aflush[a] = alen[a];
    cut(a)
}

inline adopt(a, p)
{
    aterm[a] = pterm[p];
    for (i : 0 .. T - 1) { ahist[a].start[i] = phist[p].start[i] }
}

inline append(a, p)
{
    assert(alen[a] == 0 || alog[a].at[alen[a] - 1] <= plog[p].at[alen[a]]);
    alog[a].at[alen[a]] = plog[p].at[alen[a]];
    alen[a]++
}

inline ack(a, p)
{
#if PLANT == 3 /* before the sync */
    packs[p].flush[a] = alen[a] + 1
#else
    packs[p].flush[a] = aflush[a] + 1
#endif
}

inline crash(a)
{
    i = aflush[a];
    do
    :: i < alen[a] -> alog[a].at[i] = 0; i++
    :: else -> break
    od;
    alen[a] = aflush[a]
}

/* --- all that can happen ----------------------------------------------------------------------- */

#if PLANT == 4 /* in the own term once more */
#define may_vote(a, p) (phase[p] == CAMPAIGN && pterm[p] >= aterm[a] && !adopted(a))
#else
#define may_vote(a, p) (phase[p] == CAMPAIGN && pterm[p] > aterm[a])
#endif
#define may_follow(a, p)                                                                           \
    (phase[p] == LEAD && pterm[p] >= aterm[a] && !(pterm[p] == aterm[a] && adopted(a)))
#define follows(a, p) (phase[p] == LEAD && pterm[p] == aterm[a] && adopted(a))

#define WITH(a, p)                                                                                 \
    :: d_step { may_vote(a, p) -> promise(a, p); receive_vote(a, p); skip }                        \
    :: d_step { phase[p] == LEAD && pterm[p] > aterm[a] -> promise(a, p); skip } /* too late */    \
    :: d_step { may_follow(a, p) -> leave(a, p); skip } /* and stops there */                      \
    :: d_step { may_follow(a, p) -> leave(a, p); adopt(a, p); skip }                               \
    :: d_step { follows(a, p) && alen[a] < plen[p] -> append(a, p); skip }                         \
    :: d_step { follows(a, p) && packs[p].flush[a] < aflush[a] + 1 -> ack(a, p); skip }

#define DISK(a)                                                                                    \
    :: d_step { aflush[a] < alen[a] -> aflush[a] = alen[a] }                                       \
    :: d_step { aflush[a] < alen[a] -> crash(a); skip }

#define MAY_ASK(p, a, b)                                                                           \
    :: d_step { phase[p] < LEAD && next_term(a, b) > pterm[p] && next_term(a, b) <= T ->           \
                campaign(p, a, b); skip }

#define WRITER(p)                                                                                  \
    MAY_ASK(p, 0, 1)                                                                               \
    MAY_ASK(p, 0, 2)                                                                               \
    MAY_ASK(p, 1, 2)                                                                               \
    :: d_step { phase[p] == CAMPAIGN && granted(p) >= 2 -> win(p); skip }                          \
    :: d_step { phase[p] == LEAD && plen[p] < L -> write(p); skip }                                \
    :: d_step { phase[p] == LEAD -> commit(p); skip }                                              \
    :: d_step { phase[p] == LEAD -> forget(p); phase[p] = IDLE; pterm[p] = 0; skip }

active proctype world()
{
end:
    do
    WITH(0, 0)
    WITH(1, 0)
    WITH(2, 0)
    WITH(0, 1)
    WITH(1, 1)
    WITH(2, 1)
    DISK(0)
    DISK(1)
    DISK(2)
    WRITER(0)
    WRITER(1)
    od
}
