// Parses the JSON frames of a snapshot: the head (node, cluster and ring members) and the invalidation rules.
// Unknown fields are ignored.

import { isMemberId, isZone, type MemberId } from "../base/ids.ts";
import type { FormerMember } from "../core/shared/warm-start.ts";
import type { InvalidationRules } from "../core/store/invalidation-table.ts";
import { checkFormat, isCount } from "./snapshot-format.ts";

/** Which node wrote the snapshot, and when. */
export interface SnapshotHead {
  readonly cluster: string;
  readonly genesisId: string;
  readonly node: MemberId;
  /** When writing began, in Unix milliseconds by the cluster's clock. */
  readonly wallMs: number;
  /** The members of the ring when the snapshot was written. */
  readonly members: readonly FormerMember[];
  /** The folder that the file was written to (`folder-id.ts`). Releases up to 0.8.0 omit it. */
  readonly folderId?: string;
}

/** Parses the snapshot's first frame. @throws {DamagedSnapshot} when a field is missing or invalid */
export function parseHead(raw: unknown): SnapshotHead {
  const { cluster, genesisId, node, wallMs, members, folderId } = objectOf(raw);
  checkFormat(typeof cluster === "string" && typeof genesisId === "string");
  checkFormat(typeof node === "string" && isMemberId(node) && isCount(wallMs));
  checkFormat(Array.isArray(members));
  return {
    cluster,
    genesisId,
    node,
    wallMs,
    members: members.map(parseMember),
    ...(typeof folderId === "string" && { folderId }),
  };
}

function parseMember(raw: unknown): FormerMember {
  const { id, address, zone, weight, generation, configuredZone } = objectOf(raw);
  checkFormat(typeof id === "string" && isMemberId(id) && typeof address === "string");
  checkFormat(typeof zone === "string" && isZone(zone) && isCount(weight) && isCount(generation));
  checkFormat(weight >= 1 && weight <= 64);
  if (configuredZone === undefined) return { id, address, zone, weight, generation };
  checkFormat(typeof configuredZone === "string" && isZone(configuredZone));
  return { id, address, zone, weight, generation, configuredZone };
}

/** @throws {DamagedSnapshot} when an invalidation rule is malformed */
export function parseRules(raw: unknown): InvalidationRules {
  const { tags, prefixes, taggedVersion, checksums = [], retiredVersion = 0 } = objectOf(raw);
  checkFormat(Array.isArray(checksums) && checksums.every(isCount) && isCount(retiredVersion));
  checkFormat(isCount(taggedVersion) && Array.isArray(tags) && Array.isArray(prefixes));
  return {
    tags: tags.map((rule) => parseRule(rule, isCount)),
    prefixes: prefixes.map((rule) => parseRule(rule, (name) => typeof name === "string")),
    taggedVersion,
    checksums,
    retiredVersion,
  };
}

function parseRule<T>(raw: unknown, isName: (name: unknown) => name is T): readonly [T, number] {
  checkFormat(Array.isArray(raw) && raw.length === 2);
  const [name, version] = raw as readonly unknown[];
  checkFormat(isName(name) && isCount(version));
  return [name, version];
}

function objectOf(raw: unknown): Readonly<Record<string, unknown>> {
  checkFormat(typeof raw === "object" && raw !== null);
  return raw as Readonly<Record<string, unknown>>;
}
