// Base class of node mutants.

import type { NodeBoot } from "../../../src/core/membership/namesake.ts";
import type { NodeCoreOptions } from "../../../src/core/options.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import type { NodeMachine, NodePorts } from "../world/node-process.ts";
import { createCoreNode } from "../world/subjects.ts";

/** Passes everything through to a real node; variants override what they break. */
export class WrappedNode implements NodeMachine {
  protected readonly core: NodeMachine;

  constructor(options: NodeCoreOptions, ports: NodePorts, now: Now) {
    this.core = createCoreNode(options, ports, now);
  }

  get clusterId(): string {
    return this.core.clusterId;
  }

  get view() {
    return this.core.view;
  }

  get lineage() {
    return this.core.lineage;
  }

  get mayExit(): boolean {
    return this.core.mayExit ?? true;
  }

  get isMerging() {
    return this.core.isMerging;
  }

  get stopKind() {
    return this.core.stopKind;
  }

  get linkGeneration() {
    return this.core.linkGeneration;
  }

  get isWarm() {
    return this.core.isWarm;
  }

  get lastRun() {
    return this.core.lastRun;
  }

  noticeIfSuperseded(peer: NodeBoot, isLaterLinked: boolean) {
    return this.core.noticeIfSuperseded?.(peer, isLaterLinked);
  }

  standing(now: Now) {
    return this.core.standing?.(now);
  }

  wouldJoin(clusterId: string, now: Now): boolean {
    return this.core.wouldJoin?.(clusterId, now) ?? true;
  }

  deadline(): number {
    return this.core.deadline();
  }

  status(now: Now) {
    return this.core.status(now);
  }

  safety(askedMs: number, now: Now) {
    return this.core.safety?.(askedMs, now);
  }

  step(input: Input, now: Now): readonly Effect[] {
    return this.core.step(input, now);
  }
}
