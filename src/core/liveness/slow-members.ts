// Decides from one node's heartbeat round trips which members are slow. A round trip does not say which of
// its ends is slow, so a node whose peers all seem slow takes itself for the slow one.

export interface SlowMember {
  readonly id: string;
  /** A sentence for operators. */
  readonly text: string;
}

interface Member {
  readonly id: string;
  readonly isReachable: boolean;
  readonly slowRoundTripMs?: number;
}

/** Returns the slow members, given the member list of the node `self`. */
export function findSlowMembers(self: string, members: readonly Member[]): readonly SlowMember[] {
  const peers = members.filter(({ id, isReachable }) => id !== self && isReachable);
  const slow = peers.flatMap(({ id, slowRoundTripMs: ms }) => (ms === undefined ? [] : [{ id, ms }]));
  if (slow.length > 1 && slow.length === peers.length) {
    const quickestMs = Math.min(...slow.map(({ ms }) => ms));
    return [{ id: self, text: `${self} is slow: a round trip to any other node takes ${quickestMs} ms` }];
  }
  const orSelf = peers.length === 1 ? ` or ${self}` : "";
  return slow.map(({ id, ms }) => ({ id, text: `${id}${orSelf} is slow: a round trip takes ${ms} ms` }));
}
