/*
 * A model of the voters (lib/cluster/primary/VOTERS.md) for the model checker Spin. searches.ts lists the bounds that are searched, and
 * `npm run model` runs them. Spin tries every order of the steps in `voter`, at the end of this file, and fails at an `assert`.
 *
 * The model begins after the first election: node 0 leads, and all voters count.
 *
 * Claims     are numbers in their order: by term, then by id. A node may take any unused number above its own, which covers every order
 *            of ids. 2 and 3 share a term, so a node that accepts both has voted twice in it.
 * Data       is a set of writes, one bit each. A point is a claim and its primary's data, which stands for position and digest.
 * Messages   Any claim, write, point, epoch or list that was ever sent may arrive at any later time, again, or never. A candidate or
 *            primary holds one heartbeat of each peer, and may act on it however old it is.
 * Elections  Any voter with a point may claim at any time. No pre-vote, ranking or promise holds it back.
 * A step     is one durable batch, because nothing is sent before it is synced. A node that is down takes no steps.
 *
 * Promela in brief: `d_step { guard -> ... }` is one atomic step, which is possible while its guard holds. `(c -> x : y)` is `c ? x : y`.
 * `_pid` is the number of the node that takes the step. A `skip` after a loop only gives that loop a place to end.
 */

/* ---- The bounds. Each can be set with -D. ---- */

#ifndef N
#define N 3 /* nodes: 3, 4 or 5 */
#endif
#ifndef CLAIMS
#define CLAIMS 3 /* with that of the first primary; at most 4, and 3 with a new list */
#endif
#ifndef WRITES
#define WRITES 1 /* at most 3 */
#endif
#ifndef WIPES
#define WIPES 0 /* emptied disks */
#endif
#ifndef TEARS
#define TEARS 0 /* broken last records */
#endif
#ifndef OLD_LIST
#define OLD_LIST ((1 << N) - 1) /* the voters at the start, one bit for each node */
#endif
#ifndef NEW_LIST
#define NEW_LIST 0 /* the voters that a primary may change to; 0 for no change */
#endif
#ifndef EPOCHS
#define EPOCHS (WIPES + 1) /* the highest epoch of a name in one list */
#endif

/* ---- The rules. -DOFF=NAME switches one off, and Spin must then find a violation. ---- */

#define RESTRICTION  1 /* a vote counts only if the voter's point is not later */
#define MONOTONE     2 /* a node's claim never decreases */
#define RECORD       3 /* a vote survives a restart */
#define ID_ORDER     4 /* within a term, the id orders the points */
#define DIGEST       5 /* a follower stores a point only if its data equals it */
#define UNDO         6 /* a torn winner undoes */
#define KEEP_POINT   7 /* a rewind keeps the point */
#define MAJORITY     8 /* a reply waits for a quorum */
#define OWN_CLAIM    9 /* a follower stores the new claim, and only that confirms */
#define EMPTY       10 /* an emptied voter does not count */
#define CATCH_UP    11 /* it is admitted only when it has caught up */
#define STORED      12 /* and only when a quorum has stored its epoch */
#define EPOCH       13 /* a vote of an older epoch does not count in a majority */
#define VOID_VOTE   14 /* nor among all voters */
#define DOUBT       15 /* a vote in doubt needs more proof */
#define OWN_DOUBT   16 /* so does the candidate's own */
#define FRESH       17 /* only a point that is younger than the process ends a doubt */
#define LIST_QUORUM 18 /* a new list keeps a quorum of the old one */
#define LIST_WRITES 19 /* and that quorum holds all acknowledged writes */
#define LIST_ADMITS 20 /* a new list admits every voter anew */
/* Two assumptions, which no code enforces. */
#define MINORITY    21 /* only a minority of the disks is lost at a time */
#define NO_LATE_LIST 22 /* no disk is lost if a primary has stored a new list, and the old list elects a later one */

#ifndef OFF
#define OFF 0
#endif
#define ON(rule) (OFF != rule)

/* ---- The witnesses. -DWITNESS=NAME asserts that a good run is impossible, so a violation shows that the model is not stuck. ---- */

#define FAILOVER   1 /* two terms each acknowledge a write of their own */
#define SAME_TERM  2 /* two primaries of one term do */
#define RECOVERY   3 /* a node that has lost data counts again, and acknowledges a write as a later primary */
#define NEW_VOTERS 4 /* a primary that was elected under the new list counts, and acknowledges a write */

#ifndef WITNESS
#define WITNESS 0
#endif

/* ---- The state ---- */

#define FOLLOWER  0
#define CANDIDATE 1
#define PRIMARY   2

typedef Heartbeat {
  bit isHeld;
  bit counts;
  unsigned doubt : 3;
  unsigned list : 3;
  byte point;
  byte epoch[N]
}

typedef Node {
  unsigned claim : 3;   /* the one that it has accepted */
  unsigned role : 2;
  unsigned data : 3;
  unsigned undo : 3;    /* its data when it took its point */
  unsigned doubt : 3;   /* its claim when its last record broke; 0 for no doubt */
  unsigned list : 3;    /* the claim that made its list; 0 for the old list */
  unsigned granted : 2; /* the epoch of an admission that is on its way to it */
  bit counts;
  bit hasLost;          /* its disk has lost data. Only the checks know that */
  byte point;           /* 0 for none */
  byte endOfDoubt;      /* the point that ends its doubt */
  byte epoch[N];
  byte begun[N];        /* of a primary: its point when it began to admit that node */
  Heartbeat peer[N]
}

/* What was sent and acknowledged under one claim. It stands for the network and the clients. */
typedef Term {
  unsigned owner : 3;        /* the candidate's number plus 1; 0 while the claim is unused */
  bit hasLed;
  unsigned first : 3;        /* the data with which it won */
  unsigned last : 3;         /* its latest data */
  unsigned acknowledged : 3;
  bit wonByOldList;
  bit hasList;               /* it has made a new list */
  byte topEpoch[N]           /* the highest epochs of that list; in term[0], of the old list */
}

Node node[N];
Term term[CLAIMS + 1];
unsigned writes : 2, wipes : 2, tears : 2; /* used so far */
hidden byte i, k, value;                   /* scratch, within one step */

#define me node[_pid]

#define POINT(claim, data) ((claim) * 8 + (data))
#define CLAIM_OF(point)    ((point) / 8)
#define DATA_OF(point)     ((point) % 8)
#define RANK(point)        (ON(ID_ORDER) -> (point) : POINT(CLAIM_OF(point) / 2, DATA_OF(point)))

/* The data without the writes from number n on. */
#define FIRST(n, data)  ((data) & ((1 << (n)) - 1))
#define IS_PREFIX(a, b) ((a) == FIRST(0, b) || (a) == FIRST(1, b) || (a) == FIRST(2, b) || (a) == FIRST(3, b))
/* The point that the primary of claim c had before write number n. */
#define SENT(c, n)      POINT(c, term[c].first | FIRST(n, term[c].last))

/* ---- Quorums: voters.ts ---- */

/* The number of nodes j for which both f(j) and g(j) hold. */
#define BOTH(j, f, g) (j < N && f(j % N) && g(j % N))
#define COUNT(f, g)   (BOTH(0, f, g) + BOTH(1, f, g) + BOTH(2, f, g) + BOTH(3, f, g) + BOTH(4, f, g))

#define IS_OLD(j)    ((OLD_LIST >> (j)) & 1)
#define IS_NEW(j)    ((NEW_LIST >> (j)) & 1)
#define IS_LISTED(j) (NEW_LIST && me.list -> IS_NEW(j) : IS_OLD(j))
#define SEATS        (NEW_LIST && me.list -> COUNT(IS_NEW, IS_NEW) : COUNT(IS_OLD, IS_OLD))

#define AGREES_ON(j, name) (me.peer[j].list == me.list && me.peer[j].epoch[name] == me.epoch[name])
#define IS_HEARD(j)   (IS_LISTED(j) && (j == _pid || me.peer[j].isHeld))
#define IS_COUNTED(j) (IS_LISTED(j) && (j == _pid -> me.counts : me.peer[j].counts && (AGREES_ON(j, j) || !ON(EPOCH))))
#define EVERYONE(f)   (COUNT(IS_HEARD, f) == SEATS)
#define QUORUM(f)     (COUNT(IS_COUNTED, f) > SEATS / 2 || EVERYONE(f))

/* ---- Who wins: points.ts, and `#asCandidate` in election.ts ---- */

#define IS_OUTDATED(j) (ON(VOID_VOTE) && ON(EPOCH) && me.peer[j].epoch[j] < me.epoch[j])
#define NOT_AHEAD(j)   (j == _pid || (!IS_OUTDATED(j) && (RANK(me.peer[j].point) <= RANK(me.point) || !ON(RESTRICTION))))
#define COVERS(c)      (CLAIM_OF(me.point) > c || (CLAIM_OF(me.point) == c && term[c].owner == _pid + 1 && !me.doubt))
#define HAS_PROOF(j)   (!me.peer[j].doubt || COVERS(me.peer[j].doubt) || !ON(DOUBT))
#define IS_SURE(j)     (j == _pid -> !me.doubt || !ON(OWN_DOUBT) : NOT_AHEAD(j) && HAS_PROOF(j))
#define HAS_WON        (me.point && (QUORUM(IS_SURE) || EVERYONE(NOT_AHEAD)))

/* ---- What a primary knows of node j. `value` is the data or the name in question. ---- */

#define FOLLOWS(j)       (j == _pid || CLAIM_OF(me.peer[j].point) == me.claim)
#define HOLDS(j)         (j == _pid || ((FOLLOWS(j) || !ON(OWN_CLAIM)) && (DATA_OF(me.peer[j].point) & value) == value))
#define HAS_EPOCH(j)     (j == _pid || AGREES_ON(j, value))
#define STAYS_WITH_ALL(j) (IS_NEW(j) && (HOLDS(j) || !ON(LIST_WRITES)))

/* ---- Which faults may happen ---- */

#define IS_WHOLE(j)   (node[j].counts && !node[j].doubt)
#define IS_OTHER(j)   (j != _pid)
#define IS_DAMAGED(j) (node[j].hasLost && !IS_WHOLE(j))
#define MAY_LOSE      (COUNT(IS_OTHER, IS_DAMAGED) < COUNT(IS_OLD, IS_OLD) / 2 || !ON(MINORITY))

/*
 * Five voters have too many states for a full search, so each gets a part, and takes only the steps of that part. 0 is the primary, and
 * 1 the only candidate. 2 and 3 follow the primary, and 4 does not. 3 may lose its disk, and 0 and 2 their last records.
 */
#define PART(condition) (N < 5 || (condition))

/* ---- The promise ---- */

#define HAS_OWN_WRITE(c) (term[c].acknowledged > term[c].first)
#define OWNER(c)         (term[c].owner - 1)
#define IS_LATE(a, b)    (term[a].hasList && b <= CLAIMS && term[b].wonByOldList)
#define HAS_LATE_LIST    (IS_LATE(1, 2) || IS_LATE(1, 3) || IS_LATE(2, 3))
#define IS_ASSUMED_AWAY  (ON(NO_LATE_LIST) && wipes + tears > 0 && HAS_LATE_LIST)

inline check() {
  for (i : 1 .. CLAIMS) {
    for (k : i + 1 .. CLAIMS) {
      /* No acknowledged write is missing at a later primary, whether that won before or after the reply. */
      assert(!term[k].hasLed || (term[i].acknowledged & ~term[k].first) == 0 || IS_ASSUMED_AWAY);
      /* No two primaries acknowledge histories that diverge. */
      assert(!term[k].acknowledged || IS_PREFIX(term[i].acknowledged, term[k].acknowledged) || IS_ASSUMED_AWAY);

      assert(!(WITNESS == FAILOVER && HAS_OWN_WRITE(i) && HAS_OWN_WRITE(k) && i / 2 != k / 2));
      assert(!(WITNESS == SAME_TERM && HAS_OWN_WRITE(i) && HAS_OWN_WRITE(k) && i / 2 == k / 2));
      assert(!(WITNESS == RECOVERY && HAS_OWN_WRITE(k) && node[OWNER(k)].hasLost && IS_WHOLE(OWNER(k))));
      assert(!(WITNESS == NEW_VOTERS && HAS_OWN_WRITE(k) && node[OWNER(k)].list == i && IS_WHOLE(OWNER(k))))
    }
  }
}

/* ---- Parts of steps ---- */

/* A new role begins without heartbeats and admissions. */
inline become(next) {
  me.role = next;
  for (i : 0 .. N - 1) {
    me.begun[i] = 0;
    me.peer[i].isHeld = 0; me.peer[i].counts = 0; me.peer[i].doubt = 0; me.peer[i].list = 0; me.peer[i].point = 0;
    for (k : 0 .. N - 1) { me.peer[i].epoch[k] = 0 }
  }
}

#define setPoint(next) me.point = next; me.undo = me.data

/* Takes over the epoch in `value`, if it is higher. A node whose own name gets a new epoch stops counting. */
inline mergeEpoch(name) {
  if
  :: value > me.epoch[name] -> me.epoch[name] = value; me.begun[name] = 0; me.counts = me.counts && name != _pid
  :: else
  fi
}

inline setList(made) {
  me.list = made;
  me.counts = !ON(LIST_ADMITS);
  me.granted = 0;
  for (i : 0 .. N - 1) { me.epoch[i] = 0; me.begun[i] = 0 }
}

/* An admission names a process, so it ends with it. */
inline newProcess() {
  become(FOLLOWER);
  me.endOfDoubt = 0;
  me.granted = 0;
  for (i : 0 .. N - 1) { node[i].begun[_pid] = 0 }
}

/* `update` in peer.ts, and `merge` in voters.ts. Point, doubt and list come from one message. */
inline holdHeartbeat(j) {
  me.peer[j].isHeld = 1; me.peer[j].counts = node[j].counts; me.peer[j].doubt = node[j].doubt;
  me.peer[j].list = node[j].list; me.peer[j].point = node[j].point;
  for (i : 0 .. N - 1) {
    me.peer[j].epoch[i] = node[j].epoch[i];
    value = (node[j].list == me.list -> node[j].epoch[i] : 0);
    mergeEpoch(i)
  }
}

/* ---- Elections: election.ts, vote.ts, campaigns.ts ---- */

inline campaign(c) {
  d_step {
    c <= CLAIMS && c > me.claim && !term[c].owner && me.point && IS_LISTED(_pid) && PART(_pid == 1) ->
    printf("%d makes claim %d\n", _pid, c);
    term[c].owner = _pid + 1;
    me.claim = c;
    become(CANDIDATE); skip
  }
}

inline vote(c) {
  d_step {
    c <= CLAIMS && term[c].owner && (c > me.claim || (!ON(MONOTONE) && c != me.claim)) ->
    printf("%d accepts claim %d\n", _pid, c);
    me.claim = c;
    become(FOLLOWER); skip
  }
}

/* A heartbeat with a newer list would end the claim first: see `learnList`. */
#define HAS_VOTED(j) (node[j].claim == me.claim && node[j].list <= me.list)

inline hear(j) {
  d_step {
    j < N && j != _pid && me.role != FOLLOWER && HAS_VOTED(j) && PART(me.role == CANDIDATE || _pid == 0) ->
    printf("%d gets a heartbeat of %d\n", _pid, j);
    holdHeartbeat(j); skip
  }
}

inline win() {
  d_step {
    me.role == CANDIDATE && HAS_WON ->
    printf("%d wins with data %d\n", _pid, me.undo);
    me.data = (ON(UNDO) -> me.undo : me.data);
    /* It goes on from a whole state of an earlier primary. */
    assert(IS_PREFIX(me.data, term[CLAIM_OF(me.point)].last) || !ON(OWN_CLAIM));
    setPoint(POINT(me.claim, me.data));
    me.doubt = 0; me.endOfDoubt = 0;
    term[me.claim].wonByOldList = !me.list;
    term[me.claim].hasLed = 1; term[me.claim].first = me.data; term[me.claim].last = me.data;
    become(PRIMARY);
    check(); skip
  }
}

/* A crash, or a candidate or primary that resigns. */
inline restart() {
  d_step {
    PART(false) ->
    printf("%d restarts\n", _pid);
    newProcess();
    me.claim = (ON(RECORD) -> me.claim : CLAIM_OF(me.point))
  }
}

/* ---- Writes: leader-state.ts, one-history.ts, rewind.ts, history.ts ---- */

inline write() {
  d_step {
    me.role == PRIMARY && writes < WRITES && PART(_pid == 0) ->
    printf("%d stores write %d\n", _pid, writes);
    me.data = me.data | (1 << writes);
    writes++;
    setPoint(POINT(me.claim, me.data));
    term[me.claim].last = me.data
  }
}

/* The primary replies to the requests that have seen the writes before number n. */
inline acknowledge(n) {
  d_step {
    n <= WRITES && me.role == PRIMARY && FIRST(n, me.data) > term[me.claim].acknowledged ->
    value = DATA_OF(SENT(me.claim, n));
    if
    :: QUORUM(HOLDS) || !ON(MAJORITY) ->
       printf("%d acknowledges data %d\n", _pid, value);
       term[me.claim].acknowledged = value;
       check()
    :: else
    fi; skip
  }
}

#define HAS_PRIMARY (me.role == FOLLOWER && term[me.claim].hasLed && PART(me.claim == 1 && (_pid == 2 || _pid == 3)))

/* A part of a push or of a repair, which may tear the copy. */
inline fetch(w) {
  d_step {
    HAS_PRIMARY && (term[me.claim].last & ~me.data & (1 << w)) ->
    printf("%d fetches write %d\n", _pid, w);
    me.data = me.data | (1 << w)
  }
}

inline rewind(w) {
  d_step {
    HAS_PRIMARY && (me.data & ~term[me.claim].last & (1 << w)) ->
    printf("%d discards write %d\n", _pid, w);
    me.data = me.data & ~(1 << w);
    me.point = (ON(KEEP_POINT) -> me.point : 0)
  }
}

inline takePoint(n) {
  d_step {
    n <= WRITES && HAS_PRIMARY && SENT(me.claim, n) > me.point && (me.data == DATA_OF(SENT(me.claim, n)) || !ON(DIGEST)) ->
    printf("%d stores a point with data %d\n", _pid, me.data);
    setPoint((ON(OWN_CLAIM) -> SENT(me.claim, n) : POINT(CLAIM_OF(me.point), me.data)))
  }
}

/* ---- Emptied disks and admissions: admissions.ts, voters.ts ---- */

inline wipe() {
  d_step {
    wipes < WIPES && MAY_LOSE && PART(_pid == 3) ->
    printf("%d loses its disk\n", _pid);
    wipes++;
    me.hasLost = 1;
    newProcess();
    setList(0);
    me.claim = 0; me.data = 0; me.doubt = 0;
    setPoint(0);
    me.counts = !ON(EMPTY)
  }
}

#define NEEDS_ADMISSION(j) (IS_LISTED(j) && (!node[j].counts || node[j].list < me.list || node[j].epoch[j] < me.epoch[j]))
#define HAS_EPOCHS_LEFT(j) (me.epoch[j] < EPOCHS && (node[j].epoch[j] < EPOCHS || node[j].list < me.list))

inline raiseEpoch(j) {
  d_step {
    j < N && me.role == PRIMARY && HAS_VOTED(j) && !me.begun[j] && NEEDS_ADMISSION(j) && HAS_EPOCHS_LEFT(j) && PART(_pid == 0) ->
    printf("%d raises the epoch of %d\n", _pid, j);
    if
    :: j != _pid -> holdHeartbeat(j)
    :: else
    fi;
    me.epoch[j]++;
    me.begun[j] = me.point;
    term[me.list].topEpoch[j] = (me.epoch[j] > term[me.list].topEpoch[j] -> me.epoch[j] : term[me.list].topEpoch[j])
  }
}

inline learnEpoch(j) {
  d_step {
    j < N && me.epoch[j] < term[me.list].topEpoch[j] && PART(_pid == 2 || _pid == 4) ->
    printf("%d learns an epoch of %d\n", _pid, j);
    value = me.epoch[j] + 1;
    mergeEpoch(j); skip
  }
}

/* The admission travels with its list, which the node therefore has when it arrives. */
inline grant(j) {
  d_step {
    j < N && me.begun[j] && node[j].list == me.list && (j == _pid || me.peer[j].point >= me.begun[j] || !ON(CATCH_UP)) ->
    value = j;
    if
    :: !node[j].counts && (QUORUM(HAS_EPOCH) || !ON(STORED)) ->
       printf("%d admits %d\n", _pid, j);
       node[j].granted = me.epoch[j]
    :: else
    fi; skip
  }
}

inline beAdmitted() {
  d_step {
    me.granted ->
    printf("%d learns of its admission\n", _pid);
    value = me.granted;
    mergeEpoch(_pid);
    me.counts = me.counts || me.granted == me.epoch[_pid];
    me.granted = 0
  }
}

/* ---- Broken last records: `doubtRowsFor` in history.ts, `#reviewDoubt` in one-history.ts ---- */

inline beginDoubt() {
  printf("%d restarts with a broken last record\n", _pid);
  tears++;
  newProcess();
  me.doubt = (me.counts -> me.claim : me.doubt)
}

/* A crash has interrupted the record, so nothing that was synced is lost. */
inline tearUnsynced() {
  d_step { tears < TEARS && PART(false) -> beginDoubt() }
}

/* Damage has broken it. The copy falls back to any earlier point. */
inline fallBack(c, n) {
  d_step {
    c <= CLAIMS && n <= WRITES && tears < TEARS && MAY_LOSE && term[c].hasLed && SENT(c, n) < me.point && PART(_pid == 0 || _pid == 2) ->
    printf("%d falls back to a point of claim %d\n", _pid, c);
    me.hasLost = 1;
    me.data = DATA_OF(SENT(c, n));
    setPoint(SENT(c, n));
    beginDoubt()
  }
}

inline tearSynced(c) {
  if :: fallBack(c, 0) :: fallBack(c, 1) :: fallBack(c, 2) :: fallBack(c, 3) fi
}

inline hearPrimary(j) {
  d_step {
    j < N && me.doubt && !me.endOfDoubt && node[j].role == PRIMARY && node[j].claim == me.claim && PART(false) ->
    printf("%d hears its primary\n", _pid);
    me.endOfDoubt = (ON(FRESH) -> node[j].point : SENT(me.claim, 0))
  }
}

inline endDoubt() {
  d_step {
    me.endOfDoubt && me.point >= me.endOfDoubt ->
    printf("%d ends its doubt\n", _pid);
    me.doubt = 0; me.endOfDoubt = 0
  }
}

/* ---- A change of the list: `review` in admissions.ts, `onVoterState` in election.ts ---- */

/* Each primary with the old list may do this, because an earlier one may have crashed before it told anybody. */
inline changeList() {
  d_step {
    me.role == PRIMARY && !me.list && COUNT(IS_NEW, FOLLOWS) == COUNT(IS_NEW, IS_NEW) ->
    value = term[me.claim].acknowledged;
    if
    :: QUORUM(STAYS_WITH_ALL) || !ON(LIST_QUORUM) ->
       printf("%d changes the list\n", _pid);
       term[me.claim].hasList = 1;
       setList(me.claim)
    :: else
    fi; skip
  }
}

/* A claim does not outlast the list under which it was made. */
inline learnList(c) {
  d_step {
    c <= CLAIMS && c > me.list && term[c].hasList ->
    printf("%d learns the list of claim %d\n", _pid, c);
    setList(c);
    become(FOLLOWER); skip
  }
}

/* ---- Each node takes any possible step, for ever ---- */

#define EACH(step) :: step(0) :: step(1) :: step(2) :: step(3) :: step(4)

active [N] proctype voter() {
  if
  :: d_step {
       _pid == 0 ->
       for (i : 0 .. N - 1) { node[i].claim = 1; node[i].counts = IS_OLD(i); node[i].point = POINT(1, 0) }
       me.role = PRIMARY; term[1].owner = 1; term[1].hasLed = 1
     }
  :: _pid > 0 && term[1].hasLed
  fi;
  do
  EACH(campaign) EACH(vote) EACH(hear) :: win() :: restart()
  :: write() EACH(acknowledge) EACH(fetch) EACH(rewind) EACH(takePoint)
#if WIPES
  :: wipe()
#endif
#if WIPES || NEW_LIST
  EACH(raiseEpoch) EACH(learnEpoch) EACH(grant) :: beAdmitted()
#endif
#if TEARS
  :: tearUnsynced() EACH(tearSynced) EACH(hearPrimary) :: endDoubt()
#endif
#if NEW_LIST
  :: changeList() EACH(learnList)
#endif
  od
}
