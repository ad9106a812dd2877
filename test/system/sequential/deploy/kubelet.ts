// Stands in for the scheduler, the kubelet and DNS: runs the pods of one namespace as processes, reports
// their readiness to the API server, and stops them with SIGTERM when they are deleted.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { formatAddress } from "../../../../src/base/connection/address.ts";
import type { Container, Containers } from "./containers.ts";
import type { ControlPlane } from "./control-plane.ts";
import type { Image } from "./image.ts";

type Texts = Readonly<Record<string, string>>;

interface Pod {
  readonly metadata: { name: string; uid: string; labels: Texts; deletionTimestamp?: string };
  readonly spec: {
    readonly nodeName?: string;
    readonly securityContext: { runAsUser: number };
    readonly volumes: { name: string; secret?: { secretName: string }; persistentVolumeClaim?: Texts }[];
    readonly containers: readonly [PodContainer];
  };
}

interface PodContainer {
  readonly env: { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[];
  readonly envFrom?: { secretRef: { name: string } }[];
  readonly ports: { name: string; containerPort: number }[];
  readonly readinessProbe: { httpGet: { path: string; port: string } };
  readonly volumeMounts: { name: string; mountPath: string }[];
}

interface Service {
  readonly metadata: { name: string };
  readonly spec: { clusterIP: string; selector: Texts; publishNotReadyAddresses?: boolean };
}

interface Running extends Container {
  readonly pod: Pod;
  isReady: boolean;
}

export interface KubeletParts {
  readonly controlPlane: ControlPlane;
  readonly containers: Containers;
  readonly namespace: string;
  readonly image: Image;
}

export class Kubelet {
  /** Pods that exited unexpectedly or with an error, and failed requests to the API server. */
  readonly faults: string[] = [];
  readonly #parts: KubeletParts;
  /** The running containers, by the UID of their pod. */
  readonly #running = new Map<string, Running>();
  readonly #loop: Promise<void>;
  #machineCount = 0;
  #isStopped = false;

  constructor(parts: KubeletParts) {
    this.#parts = parts;
    this.#loop = this.#run();
  }

  /** The containers that have not been removed yet, including those that are starting or stopping. */
  get pods(): readonly Running[] {
    return [...this.#running.values()];
  }

  async secret(name: string): Promise<Texts> {
    const { data } = await this.#api<{ data: Texts }>("GET", `secrets/${name}`);
    return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, atob(value)]));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#loop;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      try {
        for (const pod of (await this.#api<{ items: Pod[] }>("GET", "pods")).items) await this.#sync(pod);
        await this.#publishNames();
      } catch (error) {
        this.faults.push(String(error));
      }
      await setTimeout(500);
    }
  }

  async #sync(pod: Pod): Promise<void> {
    const { name, uid, deletionTimestamp } = pod.metadata;
    const running = this.#running.get(uid);
    const code = running?.process.exitCode ?? running?.process.signalCode ?? undefined;
    if (deletionTimestamp !== undefined && (running === undefined || code !== undefined)) {
      if (code) this.faults.push(`${name} stopped with ${code}`);
      this.#running.delete(uid);
      await this.#api("DELETE", `pods/${name}`, { gracePeriodSeconds: 0, preconditions: { uid } });
    } else if (pod.spec.nodeName === undefined) {
      // Three machine names that are too long for a zone name, and differ only after the 64th character.
      const machine = `${"machine.".repeat(10)}${this.#machineCount++ % 3}.${"pool.".repeat(10)}internal`;
      await this.#api("POST", `pods/${name}/binding`, { metadata: { name }, target: { name: machine } });
    } else if (running === undefined)
      this.#running.set(uid, { ...(await this.#start(pod)), pod, isReady: false });
    else if (code !== undefined) throw new Error(`${name} crashed with ${code}`);
    else if (deletionTimestamp === undefined) await this.#probe(running);
    else if (!running.process.killed) running.process.kill("SIGTERM");
  }

  async #start({ metadata, spec }: Pod): Promise<Container> {
    const { containers, image } = this.#parts;
    const [container] = spec.containers;
    const env: Record<string, string> = {};
    for (const { secretRef } of container.envFrom ?? [])
      Object.assign(env, await this.secret(secretRef.name));
    const fields = {
      "metadata.name": metadata.name,
      "spec.nodeName": spec.nodeName,
      "status.podIP": containers.nextIp,
    };
    for (const { name, value, valueFrom } of container.env) {
      const field = fields[valueFrom?.fieldRef.fieldPath as keyof typeof fields];
      env[name] = field ?? value!.replaceAll(/\$\((\w+)\)/g, (text, other) => env[other] ?? text);
    }
    const volumes: Record<string, string> = {};
    for (const { name, mountPath } of container.volumeMounts) {
      const { secret, persistentVolumeClaim } = spec.volumes.find((volume) => volume.name === name)!;
      const volume = persistentVolumeClaim?.claimName ?? `${metadata.uid}-${name}`;
      const files = secret === undefined ? {} : await this.secret(secret.secretName);
      for (const [file, text] of Object.entries(files))
        writeFileSync(join(containers.volume(volume), file), text);
      volumes[mountPath] = volume;
    }
    return containers.start({ image: { ...image, user: spec.securityContext.runAsUser }, env, volumes });
  }

  async #probe(running: Running): Promise<void> {
    const [{ readinessProbe, ports }] = running.pod.spec.containers;
    const port = ports.find(({ name }) => name === readinessProbe.httpGet.port)!.containerPort;
    const url = `http://${formatAddress({ host: running.ip, port })}${readinessProbe.httpGet.path}`;
    const response = await fetch(url, { signal: AbortSignal.timeout(5_000) }).catch(() => undefined);
    await response?.body?.cancel();
    const isReady = response?.ok ?? false;
    if (isReady === running.isReady) return;
    running.isReady = isReady;
    const ready = { type: "Ready", status: isReady ? "True" : "False", lastTransitionTime: new Date() };
    const status = { phase: "Running", conditions: [ready] };
    await this.#api("PATCH", `pods/${running.pod.metadata.name}/status`, { status });
  }

  /** The name of a headless Service resolves to the addresses of its pods. */
  async #publishNames(): Promise<void> {
    const { items } = await this.#api<{ items: Service[] }>("GET", "services");
    const names = items.flatMap(({ metadata, spec }) =>
      this.pods
        .filter(({ isReady }) => spec.clusterIP === "None" && (isReady || spec.publishNotReadyAddresses))
        .filter(({ pod }) =>
          Object.entries(spec.selector).every(([key, value]) => pod.metadata.labels[key] === value),
        )
        .map(({ ip }) => [ip, metadata.name] as const),
    );
    this.#parts.containers.setNames(names);
  }

  #api<T>(method: string, path: string, body?: object): Promise<T> {
    return this.#parts.controlPlane.api<T>(method, `namespaces/${this.#parts.namespace}/${path}`, body);
  }
}
