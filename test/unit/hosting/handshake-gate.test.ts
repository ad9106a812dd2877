// Tests the limits on unauthenticated connections to a host.

import { expect, test } from "vitest";
import { HandshakeGate } from "../../../src/hosting/host/handshake-gate.ts";

function open(gate: HandshakeGate, nowMs: number): { isOpen: boolean; close(): void } {
  const connection = { isOpen: true, close: () => void Object.assign(connection, { isOpen: false }) };
  gate.open(connection, nowMs);
  return connection;
}

test("HandshakeGate.open closes the oldest connections beyond 512", () => {
  const gate = new HandshakeGate();

  const connections = Array.from({ length: 600 }, () => open(gate, 0));

  expect(connections.map(({ isOpen }) => isOpen)).toEqual(connections.map((_, index) => index >= 88));
});

test("HandshakeGate.sweep closes a connection after 4.5 s, unless it has authenticated", () => {
  const gate = new HandshakeGate();
  const connections = [open(gate, 0), open(gate, 0), open(gate, 1)];
  gate.forget(connections[0]!);

  gate.sweep(4_500);

  expect(connections.map(({ isOpen }) => isOpen)).toEqual([true, false, true]);
});

test("HandshakeGate.open drops connections after 100 failures, until one is forgiven", () => {
  const gate = new HandshakeGate();

  for (let count = 0; count < 100; count++) gate.failed(1_000);

  expect([open(gate, 1_049).isOpen, open(gate, 1_050).isOpen]).toEqual([false, true]);
});
