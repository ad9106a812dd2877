// Connects seed discovery (seed-discovery.ts) to a running node: its member table and its peer links.

import type { Input, Introduction } from "../../core/machine.ts";
import type { NodeStatus } from "../../core/status.ts";
import type { LinkEndpoint } from "./link-endpoint.ts";
import type { PeerLinks } from "./peer-links.ts";
import type { SeedDiscoveryPorts } from "./seed-discovery.ts";

export interface SeedWiring {
  readonly peers: PeerLinks;
  readonly endpoint: LinkEndpoint;
  /** The cluster ID; "" while unknown. */
  genesisId(): string;
  status(): NodeStatus;
  feed(input: Input): void;
}

/** Returns the ports of seed discovery for the node at `ownAddress`. */
export function seedPorts(ownAddress: string, wiring: SeedWiring): SeedDiscoveryPorts {
  return {
    ownAddress,
    hasCluster: () => wiring.genesisId() !== "",
    liveMembers: () => liveMembers(wiring.genesisId(), wiring.status()),
    async meet(at: string, ip: string): Promise<Introduction | undefined> {
      try {
        return await wiring.peers.meet(at, ip);
      } catch (error) {
        if (wiring.endpoint.isSelfDial(error)) return undefined;
        throw error;
      }
    },
    feed: wiring.feed,
  };
}

/** The live members by address; empty while this node has no cluster. */
function liveMembers(genesisId: string, { members }: NodeStatus): ReadonlyMap<string, Introduction> {
  const live = members.filter(({ liveness }) => liveness !== "dead");
  const rest = { generation: 0, genesisId, founds: true };
  return new Map(genesisId === "" ? [] : live.map(({ id, address }) => [address, { id, address, ...rest }]));
}
