// A real Kubernetes control plane on loopback: etcd, the API server, and the controllers of StatefulSets and
// Deployments. It has no scheduler and no kubelet; kubelet.ts stands in for both.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { vi } from "vitest";
import { findFreePorts } from "../../../../src/local/free-port.ts";
import { ROOT } from "../../../support/ensure-built.ts";

/** Helm 4 and Helm 3. */
export type Helm = "helm" | "helm3";

export class ControlPlane {
  readonly #folder: string;
  readonly #token = randomUUID();
  readonly #processes: ChildProcess[] = [];
  #server = "";

  constructor(folder: string) {
    this.#folder = folder;
  }

  async start(): Promise<void> {
    const [etcd, peers, api] = await findFreePorts(3);
    const [etcdUrl, peersUrl] = [etcd, peers].map((port) => `http://127.0.0.1:${port}`);
    this.#server = `https://127.0.0.1:${api}`;
    this.#writeCredentials();
    this.#spawn("etcd", {
      ...{ "listen-client-urls": etcdUrl, "advertise-client-urls": etcdUrl, "listen-peer-urls": peersUrl },
      ...{ "initial-advertise-peer-urls": peersUrl, "initial-cluster": `default=${peersUrl}` },
    });
    this.#spawn("kube-apiserver", {
      ...{ "bind-address": "127.0.0.1", "advertise-address": "127.0.0.1", "secure-port": api },
      ...{ "etcd-servers": etcdUrl, "cert-dir": ".", "token-auth-file": "tokens.csv" },
      ...{ "service-account-key-file": "key.pem", "service-account-signing-key-file": "key.pem" },
      ...{ "service-account-issuer": this.#server, "disable-admission-plugins": "ServiceAccount" },
      ...{ "service-cluster-ip-range": "10.96.0.0/24", "endpoint-reconciler-type": "none" },
    });
    await vi.waitFor(() => this.api("GET", "namespaces/default"), { timeout: 180_000, interval: 500 });
    this.#spawn("kube-controller-manager", {
      ...{ kubeconfig: "kubeconfig", controllers: "statefulset,deployment,replicaset,garbagecollector" },
      ...{ "leader-elect": false, "secure-port": 0 },
    });
  }

  /** Runs `helm` or `kubectl` against this control plane, in the project's folder. */
  async run(program: Helm | "kubectl", ...args: string[]): Promise<{ stdout: string; stderr: string }> {
    const env = { PATH: process.env.PATH, HOME: this.#folder, KUBECONFIG: join(this.#folder, "kubeconfig") };
    return promisify(execFile)(program, args, { cwd: ROOT, env });
  }

  /** Sends a request below /api/v1. @throws {Error} if the response is not a success */
  async api<T>(method: string, path: string, body?: object): Promise<T> {
    const json = body === undefined ? "" : JSON.stringify(body);
    const headers = {
      authorization: `Bearer ${this.#token}`,
      "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json",
      "content-length": Buffer.byteLength(json),
    };
    const ca = readFileSync(join(this.#folder, "apiserver.crt"));
    const sent = request(`${this.#server}/api/v1/${path}`, { method, headers, ca }).end(json);
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    const answer = await text(response);
    if (response.statusCode! >= 300) throw new Error(`${method} ${path}: ${answer}`);
    return JSON.parse(answer) as T;
  }

  async stop(): Promise<void> {
    for (const child of this.#processes.reverse()) if (child.kill("SIGKILL")) await once(child, "exit");
  }

  #writeCredentials(): void {
    const write = (name: string, content: string | Buffer) =>
      writeFileSync(join(this.#folder, name), content);
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    write("key.pem", privateKey.export({ type: "sec1", format: "pem" }));
    write("tokens.csv", `${this.#token},test,test,system:masters\n`);
    const config = {
      ...{ apiVersion: "v1", kind: "Config", "current-context": "test" },
      clusters: [
        { name: "test", cluster: { server: this.#server, "certificate-authority": "apiserver.crt" } },
      ],
      users: [{ name: "test", user: { token: this.#token } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    };
    write("kubeconfig", JSON.stringify(config));
  }

  #spawn(program: string, flags: Readonly<Record<string, unknown>>): void {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    const env = { PATH: process.env.PATH };
    this.#processes.push(spawn(program, args, { cwd: this.#folder, env, stdio: "ignore" }));
  }
}
