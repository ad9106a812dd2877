// The `ringhold doctor` check for links that stay unencrypted beside the previous release. Pure.

import { hostOf, isLoopbackHost } from "../../base/connection/address.ts";
import type { NodeStatus } from "../../core/status.ts";
import { type Finding, risk } from "./finding.ts";

const CURE = "upgrade every node and client to 0.12.0 or later; until then, use a network that you trust";

export function checkEncryption(status: NodeStatus, usesTls: boolean): readonly Finding[] {
  const { id, address, secrets, plainPeers } = status;
  if (secrets === undefined || usesTls || plainPeers?.length === 0) return [];
  if (plainPeers !== undefined) {
    const what = `the links of ${id} to the previous release are not encrypted: ${plainPeers.join(", ")}`;
    return [risk(what, CURE)];
  }
  if (isLoopbackHost(hostOf(address))) return [];
  return [risk(`${id} runs the previous release, so its links are not encrypted`, CURE)];
}
