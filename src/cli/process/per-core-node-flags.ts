// Derives the flags of each node process that `ringhold node --cores` starts.
//
// To form a new cluster, nodes elect one node to create it. The election requires that all candidates list
// each other as seeds (`core/membership/bootstrap-election.ts`). Without `--join`, each node gets all the
// others as seeds, and all start together. With `--join`, only the node on the lowest port and the nodes
// listed in `--join` start at once. The others wait until one of those nodes is part of a cluster.

import { join as joinPath } from "node:path";
import {
  type Address,
  DEFAULT_PORT,
  formatAddress,
  PORT_MAX,
  parseAddress,
} from "../../base/connection/address.ts";
import { advertisedAddress } from "../../server/links/listen.ts";
import { UsageError } from "../errors.ts";
import type { NodeFlags } from "../node-options.ts";

/** One of the nodes that a supervisor runs. */
export interface CoreNode {
  /** The advertised `host:port`. */
  readonly address: string;
  /** The flags to start this node with once another node of the same supervisor is part of a cluster. */
  readonly joining: NodeFlags;
  /** The flags to use while no supervised node is in a cluster; `undefined` if this node cannot start yet. */
  readonly founding: NodeFlags | undefined;
}

/** Returns the flags for `count` nodes on consecutive ports. @throws {UsageError} if the ports do not fit */
export function coreNodes(flags: NodeFlags, count: number): CoreNode[] {
  const listen = parse(flags.listen) ?? { host: "127.0.0.1", port: DEFAULT_PORT };
  const [advertise, redis] = [parse(flags.advertise), parse(flags.redis)];
  checkPorts({ listen, advertise, redis }, count);
  const first = advertisedAddress(listen, advertise);
  const addresses = Array.from({ length: count }, (_, index) => numbered(first, index));
  const seeds = flags.join ?? [];
  return addresses.map((address, index) => {
    const own: NodeFlags = {
      ...flags,
      listen: numbered(listen, index),
      ...(advertise === undefined ? {} : { advertise: address }),
      ...(redis === undefined ? {} : { redis: numbered(redis, index) }),
      ...(flags.name === undefined ? {} : { name: `${flags.name}-${index + 1}` }),
      ...(flags.data === undefined ? {} : { data: joinPath(flags.data, `node-${index + 1}`) }),
    };
    const joining = { ...own, bootstrap: false, join: [...new Set([...seeds, ...addresses])] };
    if (flags.bootstrap) return { address, joining, founding: index === 0 ? own : undefined };
    if (seeds.length === 0) return { address, joining, founding: joining };
    const isSeed = index === 0 || seeds.some((seed) => parse(seed)?.port === first.port + index);
    return { address, joining, founding: isSeed ? own : undefined };
  });
}

function checkPorts(
  addresses: { listen: Address; advertise: Address | undefined; redis: Address | undefined },
  count: number,
): void {
  const { listen, redis } = addresses;
  if (listen.port === 0)
    throw new UsageError("--cores needs a fixed port in --listen, because the nodes use consecutive ports");
  for (const [flag, address] of Object.entries(addresses)) {
    if (address !== undefined && address.port + count - 1 > PORT_MAX)
      throw new UsageError(
        `${count} consecutive ports starting at --${flag} ${address.port} do not fit below ${PORT_MAX + 1}: choose a lower port`,
      );
  }
  if (redis !== undefined && redis.port !== 0 && Math.abs(listen.port - redis.port) < count) {
    throw new UsageError(
      `${count} nodes (first port ${listen.port}) and their Redis servers (first port ${redis.port}) would share ports: choose ports further apart`,
    );
  }
}

function parse(text: string | undefined): Address | undefined {
  return text === undefined ? undefined : parseAddress(text);
}

/** Formats the address with `index` added to its port. Port 0, which means any free port, stays 0. */
function numbered({ host, port }: Address, index: number): string {
  return formatAddress({ host, port: port === 0 ? 0 : port + index });
}
