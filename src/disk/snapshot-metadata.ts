// Parses the JSON frames of a snapshot: the head (node, cluster and ring members) and the invalidation rules.
// Unknown fields are ignored.

import { isMemberId, isZone, type MemberId } from "../base/ids.ts";
import { TRANSIT_ROLES, type Transit } from "../core/messages/transit.ts";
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
  const { id, address, generation, configuredZone, transit } = objectOf(raw);
  checkFormat(typeof id === "string" && isMemberId(id) && typeof address === "string" && isCount(generation));
  const place = { ...parsePlace(raw), ...(transit !== undefined && { transit: parseTransit(transit) }) };
  if (configuredZone === undefined) return { id, address, ...place, generation };
  checkFormat(typeof configuredZone === "string" && isZone(configuredZone));
  return { id, address, ...place, generation, configuredZone };
}

function parsePlace(raw: unknown): Pick<FormerMember, "zone" | "weight"> {
  const { zone, weight } = objectOf(raw);
  checkFormat(typeof zone === "string" && isZone(zone) && isCount(weight) && weight >= 1 && weight <= 64);
  return { zone, weight };
}

function parseTransit(raw: unknown): Transit {
  const { step, role: name } = objectOf(raw);
  const role = TRANSIT_ROLES.find((each) => each === name);
  checkFormat(isCount(step) && step > 0 && role !== undefined);
  return { step, role, ...parsePlace(raw) };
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
