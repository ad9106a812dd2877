// Seeds that once violated an invariant, each with its cause. A change to the core alters what happens in
// them, but they are cheap to keep running, and they record which kinds of fault have mattered.

export interface Regression {
  readonly scenario: string;
  readonly seed: number;
  readonly cause: string;
  /** Whether the fault shows only when a frame is encoded. */
  readonly needsCodec?: boolean;
}

export const REGRESSIONS: readonly Regression[] = [
  {
    scenario: "behind",
    seed: 7103,
    cause:
      "a replica that was emptied and filled again vouched that it did not know a write: a repeat applied it twice",
  },
  {
    scenario: "behind",
    seed: 7207,
    cause:
      "a write that began before the process that it was repeated at was taken for younger than that process",
  },
  {
    scenario: "behind",
    seed: 7241,
    cause: "the clock offset of a process that was replaced without a word was used for the next one",
  },
  {
    scenario: "dense",
    seed: 11,
    cause:
      "a write that a read had completed was told to the newcomers of a rehearsal without the name of its ring",
  },
  {
    scenario: "dense",
    seed: 7239,
    cause: "a reader completed a first attempt after a majority had told the repeat that nobody knows it",
  },
  {
    scenario: "pause",
    seed: 7225,
    cause:
      "an increment was built on a version that another write had left on one replica, and that write was repeated",
  },
  {
    scenario: "swarm",
    seed: 8037,
    cause: "a node that had just been cut off evicted two that were well, and both threw away what they held",
  },
  {
    scenario: "pressure",
    seed: 40,
    cause:
      "a delete found nothing on a majority that had evicted the value, and an older one came back from the third replica",
  },
  {
    scenario: "pressure",
    seed: 10,
    cause:
      "two replicas evicted the newest value and took back the one before from the third, which had missed it",
  },
  {
    scenario: "swarm",
    seed: 106,
    cause:
      "a node whose clock was set back while it was cut off stored versions an hour ahead, which all others refused for good",
  },
  {
    scenario: "swarm",
    seed: 1032,
    cause:
      "a write that was completed by reading was told to the newcomers of a ring change without a ring id, which breaks the link",
  },
  {
    scenario: "swarm",
    seed: 1915,
    cause:
      "a write without an answer reached one replica, and its hints named the version before it: two replicas differed, and nobody asked",
  },
  {
    scenario: "ring-changes",
    seed: 3368,
    cause:
      "two replicas that a change of the ring had just made vouched that nobody knew a write, which was then applied twice",
  },
  {
    scenario: "ring-changes",
    seed: 154,
    cause:
      "a second attempt left its version on one replica and completed the first one's older version, and both lived",
  },
  {
    scenario: "swarm",
    seed: 3598,
    cause:
      "a first attempt that came too late was stored by a replica that had just gained the slot, and its repair did not wait for that one",
  },
  {
    scenario: "swarm",
    seed: 30001,
    cause:
      "a write that was completed by reading left no hint for the replica that had refused it: the copies never agreed",
  },
  {
    scenario: "clearing",
    seed: 2,
    cause:
      "a clear was given a version by a clock behind the one of a write acknowledged before it, which survived",
  },
  {
    scenario: "clearing",
    seed: 32001,
    cause: "a first attempt at a clear was given its version after its caller had repeated it and moved on",
  },
  {
    scenario: "forgetful",
    seed: 30044,
    cause:
      "a replica that a change of the ring had made, and one that had missed it, vouched that nobody knew a write; the answer of the third was lost",
  },
  {
    scenario: "dense",
    seed: 20059,
    cause:
      "a first issue of a delete was completed and shown by a reader while its coordinator asked who knows it, and was then issued anew",
  },
  {
    scenario: "dense",
    seed: 30214,
    cause:
      "the first replica counted on from an old value under a new ring while two others acknowledged under the ring before; a hint then put its newer version over theirs",
  },
  {
    scenario: "swarm",
    seed: 70012,
    cause:
      "a walk over all keys asked one replica of each slot, and that one had missed an acknowledged write",
  },
  {
    scenario: "ring-changes",
    seed: 72043,
    cause: "a walk over all keys believed a first replica that was cut off from those who acknowledged",
  },
  {
    scenario: "ring-changes",
    seed: 41671,
    cause:
      "a reader that had met a dead version spread the next one as if it were a write of its own; the fence refused that, and the reader took it for dead as well",
  },
  {
    scenario: "swarm",
    seed: 50148,
    cause:
      "a conditional write that all replicas had refused was told to the newcomers of a rehearsal when its answer was no",
  },
  {
    scenario: "swarm",
    seed: 102165,
    cause:
      "a process that had just started with a wrong clock gave times to live by it until the next round of upkeep",
  },
  {
    scenario: "ring-changes",
    seed: 110275,
    cause:
      "a member that had left while it was cut off waited for members that it suspected, and asked none of them whether they had taken over",
  },
  {
    scenario: "swarm",
    seed: 200110,
    cause:
      "a member left while another stood still, and took along the hints that it kept for it; that one went by its own copy",
  },
  {
    scenario: "swarm",
    seed: 401628,
    cause:
      "a first replica built an increment on another node's that was there only; a repeat of that one, which two others did not know, was applied on top",
  },
  {
    scenario: "swarm",
    seed: 630259,
    cause:
      "a process that had just started with its clock hours ahead took in what expires, forgot it by its own time, and others believed its floor",
  },
  {
    scenario: "swarm",
    seed: 653192,
    cause:
      "a process started with a wrong clock that was set right before it was compared; for the second after that jump it went on with the wrong time",
  },
  {
    scenario: "swarm",
    seed: 684810,
    cause:
      "a node whose clock jumped stood still and was cut off; by what it had measured before the jump it took the hour for the cluster's time",
  },
  {
    scenario: "swarm",
    seed: 711095,
    cause:
      "a write was handed on to a node whose clock was not known yet, without its last instant; that one stood still, and did it when the caller had long given up",
  },
  {
    scenario: "swarm",
    seed: 728275,
    cause:
      "a dead attempt hid what an earlier one had left and a later one had completed; a reader wrote that again as the earlier one's, which all refused",
  },
  {
    scenario: "swarm",
    seed: 728987,
    cause:
      "an increment that had waited for answers decided under the next ring, among newcomers who did not know that another attempt of it had been made",
  },
  {
    scenario: "swarm",
    seed: 801429,
    cause:
      "a delete found a value that had just expired by its node's clock, and wrote nothing; by another's the value had some moments to live, and was read",
  },
  {
    scenario: "ring-changes",
    seed: 942379,
    cause:
      "a replica called a version stored over which a copy had laid that of another attempt; the write was acknowledged with a single holder, and a read found nothing",
  },
  {
    scenario: "forgetful",
    seed: 9220176,
    cause:
      "a replica refused a delete because its ring had just changed, and trusted its copy on; of the two that acknowledged it one left before it had told of it, and the other died",
  },
  {
    scenario: "swarm",
    seed: 100272,
    cause:
      "what a transaction had prepared was stored again on one replica alone; when the transaction was given up, its copy stayed newer than the others",
  },
  {
    scenario: "swarm",
    seed: 120038,
    cause:
      "a doubtful slot was compared while the replicas that held a write were still filling it and could not tell; nobody asked them again",
  },
  {
    scenario: "swarm",
    seed: 220504,
    cause:
      "a repeat came to a node that was still at work on the first attempt, and was told that this had done nothing; another attempt had meanwhile set the value elsewhere",
  },
  {
    scenario: "swarm",
    seed: 500025,
    cause:
      "a node whose clocks had stood still decided increments from before, among replicas that had come meanwhile and did not know that they were done",
  },
  {
    scenario: "swarm",
    seed: 520190,
    cause:
      "a conditional set came twice; the first was told that nothing was done, and the second set out again and found its condition met",
  },
  {
    scenario: "swarm",
    seed: 600338,
    cause:
      "a repeated set that was to change nothing stored again what was there, and reached one replica; when its time was over nobody saw to the others",
  },
  {
    scenario: "swarm",
    seed: 920166,
    cause:
      "a node whose clocks had stood still did an increment again that had waited for it, and a replica that had just started took it",
  },
  {
    scenario: "swarm",
    seed: 1000415,
    cause:
      "a read wrote a value again above an abandoned attempt's, at first into its own copy; a majority had gone on meanwhile, and lost what it had acknowledged",
  },
  {
    scenario: "swarm",
    seed: 1101119,
    cause:
      "a client whose clocks had stood still sent a set to all replicas itself, with an end that was past by theirs",
  },
  {
    scenario: "swarm",
    seed: 1200169,
    cause:
      "a replica called a version abandoned that the two others were just storing again, and a read found nothing",
  },
  {
    scenario: "swarm",
    seed: 1320348,
    cause:
      "a hint met a promise that led to nothing; the replica said that it held something newer, and nobody brought the version again",
  },
  {
    scenario: "swarm",
    seed: 1420091,
    cause:
      "a node that started with its clock ahead stood still for most of the second in which it was to compare it, then went by it and took for expired what it was sent",
  },
  {
    scenario: "swarm",
    seed: 1501759,
    cause:
      "a node's clock was set right and compared, but as another node was gone a second later it went on by the time from before, and gave a set an end that was past by the others' clocks",
  },
  {
    scenario: "swarm",
    seed: 1620993,
    cause:
      "two of three clocks had been wrong, each in its own way, and a node followed the middle one an hour ahead; what was prepared for a transaction passed for forgotten",
  },
  {
    scenario: "swarm",
    seed: 1700753,
    cause:
      "an increment was stored over a delete that the other replicas had never had; the delete was repeated, passed for not done, and removed what came after it",
  },
  {
    scenario: "swarm",
    seed: 1800318,
    cause:
      "a delete that had found nothing at first was decided again and removed a value, and answered that there was none",
  },
  {
    scenario: "swarm",
    seed: 1901041,
    cause:
      "a replica stored a value between two rounds of a read; its refusal of the older one passed for a floor, and the read found nothing",
  },
  {
    scenario: "swarm",
    seed: 2002153,
    cause:
      "in a ring of two a node went by its clock at once when that leapt ahead, and took what was prepared for a transaction for forgotten",
  },
  {
    scenario: "swarm",
    seed: 3100515,
    cause:
      "a node that started with its clock ahead used up the time for a comparison before it knew anybody, and took for expired what it was sent",
  },
  {
    scenario: "locks",
    seed: 4000098,
    cause: "the clocks of two nodes had stood still, and a lock expired on the third while it was held",
  },
  {
    scenario: "locks",
    seed: 6000378,
    cause:
      "a sleep during which the wall clock was set back was counted later, and a waiter took the holder for gone",
  },
  {
    scenario: "swarm",
    seed: 4009362,
    cause:
      "a client named a set that a replica lacked, that message was lost, and the next one confirmed the set",
  },
  {
    scenario: "swarm",
    seed: 9000161,
    cause:
      "a node that had met only one other clock followed its own when that leapt ahead, and took what was prepared for a transaction for forgotten",
  },
  {
    scenario: "swarm",
    seed: 9001913,
    cause:
      "the checker missed that a replica crashed during a write, for it looked at the second attempt alone",
  },
  {
    scenario: "swarm",
    seed: 9002673,
    cause: "the checker went by the dead first version of a set that was then decided together with others",
  },
  {
    scenario: "swarm",
    seed: 9002920,
    cause: "the checker went by the new version of a set that a majority had stored under its first one",
  },
  {
    scenario: "changes",
    seed: 46008,
    cause:
      "a hinted tombstone that was older than a purged version started a comparison, which hinted it again",
  },
  {
    scenario: "platform",
    seed: 46022,
    cause: "leaving members built a ring that never existed, and could not answer for their former slots",
  },
  {
    scenario: "swarm",
    seed: 48104,
    cause: "a node that was cut off took the others for a lost majority, and cleared slots that had a copy",
  },
  {
    scenario: "platform",
    seed: 51012,
    cause: "a survivor stored a new lock before it heard that restarted replicas had cleared the slot",
  },
  {
    scenario: "platform",
    seed: 55050,
    cause: "a slot that had to be pulled a second time waited for 1.5 s, although a write was waiting for it",
  },
  {
    scenario: "collections",
    seed: 59005,
    cause:
      "a resend of an earlier batch replaced a later batch's operation list, so a retry was applied twice",
  },
  {
    scenario: "collections",
    seed: 62078,
    cause:
      "a read repair stopped without rewriting a value, because the replica that lacked it answered last",
  },
  {
    scenario: "collections",
    seed: 70128,
    cause: "a new replica had copied a write without recording it, and told its retry that it never happened",
  },
  {
    scenario: "platform",
    seed: 12290000,
    cause: "a node on probation was not told which keys are read, and evicted a hot one",
  },
  {
    scenario: "platform",
    seed: 12300013,
    cause: "stopping members had no link to the new nodes yet, and exited as if all nodes were stopping",
  },
  {
    scenario: "reconnect-reset",
    seed: 26,
    cause: "a deduplicated retry was acknowledged without a hint for the unreachable first replica",
  },
  {
    scenario: "warm-transfers",
    seed: 14,
    cause: "warm-up waited for a transaction whose record was in a slot that it would merge only afterwards",
  },
  {
    scenario: "warm-resize",
    seed: 10,
    cause: "the founder evicted its former members early, and served without the other nodes' snapshots",
  },
  {
    scenario: "warm-late",
    seed: 21,
    cause: "evicted nodes took their old places from a queued member table, and a slot was emptied",
  },
  {
    scenario: "warm-late",
    seed: 112,
    cause:
      "a node returned just after its eviction, and did not ask the member that had held its slots since",
  },
  {
    scenario: "warm-late",
    seed: 30,
    cause: "a late node dropped its snapshot's entries although their hints had overflowed",
  },
  {
    scenario: "warm-late",
    seed: 17000095,
    cause: "a node that rejoined after its eviction counted as a lost copy, and a slot was emptied",
  },
  {
    scenario: "platform",
    seed: 18000055,
    cause: "a node that gave way twice listed its changed slots out of order, which the winner refused",
    needsCodec: true,
  },
  {
    scenario: "platform",
    seed: 19000157,
    cause: "a former replica that saw a ring change in two steps refused to answer, and a write timed out",
  },
  {
    scenario: "platform",
    seed: 19000059,
    cause: "new keys skipped the small eviction queue of a joining node, and pushed out a key in use",
  },
  {
    scenario: "outlived-ring",
    seed: 5,
    cause: "nodes on probation outlived the only member, and the new cluster granted a held lock at once",
  },
  {
    scenario: "serving-scale-down",
    seed: 22000075,
    cause: "a new replica could not rule out a retried write, although its missing source had long stopped",
  },
  {
    scenario: "blue-green",
    seed: 4,
    cause: "a node saw the switch in several steps, took it for a full restart, and emptied its slots",
  },
  {
    scenario: "contended-kill",
    seed: 27,
    cause: "a set of unknown outcome waited until its timeout for a later write to settle it",
  },
];
