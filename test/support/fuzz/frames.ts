// Fuzzes a node's endpoints over real sockets. After a valid handshake, it sends intact and damaged frames
// whose fields have boundary values. The node must answer each request that it can decode, and close the
// connection on any other frame. Between connections, it must still serve a normal client. The same seed
// sends the same frames.

import { once } from "node:events";
import fc from "fast-check";
import WebSocket from "ws";
import { Prng } from "../../../src/base/hashing/prng.ts";
import type { Message, Path } from "../../../src/core/messages/message.ts";
import { clientIdentity, type LocalIdentity } from "../../../src/io/links/link.ts";
import { DialerHandshake } from "../../../src/io/links/link-handshake.ts";
import { decodeFrame, encodeFrame } from "../../../src/wire/codec.ts";
import {
  clientRequestArbitrary,
  gossipMessageArbitrary,
  peerMessageArbitrary,
} from "../../unit/wire/arbitraries.ts";
import { closedAddress } from "../closed-address.ts";
import { mutate } from "./mutate.ts";

/** The options of a frame fuzzing run. */
export interface FrameFuzz {
  /** The `host:port` of the node. It must have no secret, and its cluster must keep one replica per key. */
  readonly address: string;
  readonly path: Path;
  readonly seed: number;
  readonly frames: number;
  /** The cluster ID, which the handshake on node-to-node endpoints requires. */
  readonly clusterId: string;
  /** Makes a normal client call. Returns a description of the problem, or `undefined` on success. */
  honest(): Promise<string | undefined>;
}

/** The result of a frame fuzzing run. */
export interface FrameReport {
  readonly frames: number;
  readonly connections: number;
  /** The number of requests that the node could decode. `closed` counts the connections that it closed. */
  readonly requests: number;
  readonly closed: number;
  /**
   * The problems found: unanswered requests, invalid frames that did not close the connection, and failed
   * normal calls.
   */
  readonly wrong: readonly string[];
}

const CORPUS = 400;
const FRAMES_PER_CONNECTION = 24;
const CONNECTIONS_BETWEEN = 8;
const WRONG_MAX = 5;
/** The polling interval while waiting for replies. All polls together outlast a node's request timeout. */
const LOOK_MS = 100;
const LOOKS_MAX = 80;

/**
 * Generates frames for an endpoint, with every message kind and the full range of each field. It omits
 * `leave` and `evict`, which would remove the node under test.
 */
export function corpusOf(path: Path, seed: number, size = CORPUS): readonly Uint8Array[] {
  const arbitrary: fc.Arbitrary<Message> =
    path === "client"
      ? clientRequestArbitrary.filter(({ kind }) => kind !== "command")
      : path === "peer"
        ? peerMessageArbitrary
        : gossipMessageArbitrary;
  return fc
    .sample(fc.array(arbitrary, { minLength: 1, maxLength: 6 }), { numRuns: size, seed })
    .map((messages) => encodeFrame(messages));
}

/** Feeds damaged frames directly to the decoder, which is far faster than sockets. Throws if it throws. */
export function fuzzDecoder(
  seed: number,
  frames: number,
): { readonly frames: number; readonly read: number } {
  const prng = new Prng(seed);
  const paths = ["client", "peer", "gossip"] as const;
  const corpora = paths.map((path) => corpusOf(path, seed));
  let read = 0;
  for (let sent = 0; sent < frames; sent++) {
    const index = prng.below(paths.length);
    const corpus = corpora[index]!;
    const frame = mutate(prng.pick(corpus)!, prng.pick(corpus)!, prng);
    const path = paths[index]!;
    if (decodeFrame(frame, { path, from: path === "client" ? "client" : "node" }).ok) read++;
  }
  return { frames, read };
}

export async function fuzzFrames(options: FrameFuzz): Promise<FrameReport> {
  const { path, seed, frames } = options;
  const prng = new Prng(seed);
  const corpus = corpusOf(path, seed);
  const wrong: string[] = [];
  let sent = 0;
  let connections = 0;
  let requests = 0;
  let closed = 0;
  while (sent < frames && wrong.length < WRONG_MAX) {
    const batch: Uint8Array[] = [];
    let isReadable = true;
    // An invalid frame closes the connection, so it ends the batch. The node then processes all earlier
    // frames.
    while (isReadable && batch.length < FRAMES_PER_CONNECTION && sent < frames) {
      const whole = prng.pick(corpus)!;
      const frame = prng.below(4) === 0 ? whole : mutate(whole, prng.pick(corpus)!, prng);
      isReadable = decodeFrame(frame, { path, from: path === "client" ? "client" : "node" }).ok;
      batch.push(frame);
      sent++;
    }
    const before = sent - batch.length;
    const outcome = await converse(options, batch, isReadable);
    connections++;
    requests += outcome.requests;
    closed += Number(outcome.isClosed);
    if (outcome.wrong !== undefined)
      wrong.push(`seed ${seed}, frames ${before} to ${sent}: ${outcome.wrong}`);
    if (connections % CONNECTIONS_BETWEEN !== 0) continue;
    const problem = await options.honest();
    if (problem !== undefined) wrong.push(`seed ${seed}, after frame ${sent}: ${problem}`);
  }
  return { frames: sent, connections, requests, closed, wrong };
}

interface Outcome {
  readonly requests: number;
  readonly isClosed: boolean;
  readonly wrong: string | undefined;
}

async function converse(
  options: FrameFuzz,
  batch: readonly Uint8Array[],
  isReadable: boolean,
): Promise<Outcome> {
  const { path } = options;
  const expected = new Set<number>();
  let webSocket: WebSocket;
  try {
    webSocket = await greet(options);
  } catch (error) {
    return { requests: 0, isClosed: true, wrong: `no handshake: ${String(error)}` };
  }
  for (const frame of batch) {
    const decoded = decodeFrame(frame, { path, from: path === "client" ? "client" : "node" });
    if (decoded.ok && path === "client") {
      for (const message of decoded.messages) if (message.kind !== "ping") expected.add(idOf(message));
    }
    webSocket.send(frame);
  }
  const requests = expected.size;
  let timer: NodeJS.Timeout | undefined;
  const ended = await new Promise<boolean>((resolve) => {
    // Count polls instead of measuring time, so that a stall of the test process is not blamed on the node.
    let looks = 0;
    timer = setInterval(() => {
      if (++looks >= LOOKS_MAX) resolve(false);
    }, LOOK_MS);
    const done = () => {
      resolve(true);
    };
    webSocket.on("close", done);
    webSocket.on("message", (data: Buffer) => {
      for (const id of answeredIn(data)) expected.delete(id);
      if (isReadable && expected.size === 0) done();
    });
    if (isReadable && expected.size === 0) done();
  }).finally(() => clearInterval(timer));
  const isClosed = webSocket.readyState >= WebSocket.CLOSING;
  webSocket.terminate();
  if (ended) return { requests, isClosed, wrong: undefined };
  const wrong = isReadable
    ? `no answer to requests ${[...expected].slice(0, 5).join(", ")}`
    : "a frame that cannot be read closed nothing";
  return { requests, isClosed, wrong };
}

function idOf(message: Message): number {
  return "id" in message ? message.id : -1;
}

function answeredIn(data: Buffer): readonly number[] {
  const decoded = decodeFrame(new Uint8Array(data), { path: "client", from: "node" });
  if (!decoded.ok) return [];
  return decoded.messages.flatMap((message) =>
    message.kind === "overloaded" ? message.ids : "id" in message ? [message.id] : [],
  );
}

/** Opens a connection and completes the handshake. The caller then sends raw frames on it. */
async function greet({ address, path, clusterId }: FrameFuzz): Promise<WebSocket> {
  const webSocket = new WebSocket(`ws://${address}/${path}`, { perMessageDeflate: false });
  webSocket.on("error", () => {});
  await once(webSocket, "open");
  const clusterName = "ringhold";
  const place = { id: "hostile", generation: 1, address: await closedAddress(), replicas: 1 };
  const identity: LocalIdentity =
    path === "client"
      ? clientIdentity({ clusterName, clientId: 7 })
      : { role: "node", clusterName, clusterId, clientId: 0, ...place };
  const handshake = new DialerHandshake(identity, path);
  webSocket.send(handshake.hello);
  const [data] = (await once(webSocket, "message")) as [Buffer];
  const step = handshake.receive(new Uint8Array(data));
  if (step.kind !== "done") throw new Error(JSON.stringify(step));
  return webSocket;
}
