// Processes that run much like containers: each has its own network namespace and IP address, an unprivileged
// user, and a hosts file in place of DNS. Volumes are folders, whose paths replace the mount points in the
// environment.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { HostNetwork } from "../../../../cluster/namespaces.ts";
import type { Image } from "./image.ts";

/** Every container gets a new address, so this bounds the starts in one test. */
const CONTAINERS_MAX = 16;

export interface ContainerSpec {
  readonly image: Image;
  readonly env: Readonly<Record<string, string>>;
  /** Volume names by mount point. */
  readonly volumes: Readonly<Record<string, string>>;
}

export interface Container {
  readonly ip: string;
  readonly process: ChildProcess;
  /** Resolves to the exit code, or to null after a signal. */
  readonly exited: Promise<number | null>;
  /** Runs another command in the container, and resolves to its output. */
  exec(...command: string[]): Promise<string>;
}

export class Containers {
  /** The output of all containers. */
  log = "";
  readonly #network: HostNetwork;
  readonly #folder: string;
  #count = 0;
  #hosts: string | undefined;

  constructor(parent: string, { isIpv6 = false } = {}) {
    this.#network = HostNetwork.create(CONTAINERS_MAX, { isIpv6 });
    this.#folder = join(parent, `containers-${crypto.randomUUID()}`);
    mkdirSync(this.#folder);
    this.setNames([]);
  }

  /** The address of the container that starts next. */
  get nextIp(): string {
    return this.#network.address(this.#count + 1);
  }

  /** Replaces the names that containers can resolve. They have no route to a name server. */
  setNames(names: readonly (readonly [ip: string, name: string])[]): void {
    const hosts = names.map((line) => `${line.join(" ")}\n`).join("");
    if (hosts !== this.#hosts) writeFileSync(join(this.#folder, "hosts"), hosts);
    this.#hosts = hosts;
  }

  /** Returns the folder of a volume, which is created on first use. */
  volume(name: string): string {
    const folder = join(this.#folder, name);
    mkdirSync(folder, { recursive: true });
    return folder;
  }

  start({ image, env, volumes }: ContainerSpec): Container {
    const ip = this.nextIp;
    const variables = { TMPDIR: "/tmp", ...image.env, ...env };
    // Without a volume at /tmp, the temp folder is read-only.
    const mounts = new Map([["/tmp", this.#folder]]);
    for (const [path, name] of Object.entries(volumes)) {
      mounts.set(path, this.volume(name));
      chownSync(this.volume(name), image.user, image.user);
    }
    const mapped = Object.entries(variables).map(([name, value]) => {
      const mount = [...mounts].find(([path]) => name !== "PATH" && value.startsWith(path));
      return [name, mount === undefined ? value : value.replace(...mount)];
    });
    const options = { cwd: image.workdir, env: Object.fromEntries(mapped) };
    // `ip netns exec` also makes a mount namespace, so only this process sees the hosts file.
    const user = `--reuid ${image.user} --regid ${image.user} --clear-groups --no-new-privs`;
    const script = `mount --bind "$0" /etc/hosts && exec setpriv ${user} "$@"`;
    const [launcher = "", ...words] = this.#network.launcher(++this.#count);
    const prefix = [...words, "sh", "-c", script, join(this.#folder, "hosts")];
    const child = spawn(launcher, [...prefix, ...image.command], options);
    for (const output of [child.stdout, child.stderr]) output.on("data", (text) => (this.log += text));
    return {
      ip,
      process: child,
      exited: once(child, "close").then(([code]) => code),
      exec: async (...command) =>
        (await promisify(execFile)(launcher, [...prefix, ...command], options)).stdout,
    };
  }

  /** Kills all containers, and removes their network. */
  [Symbol.dispose](): void {
    this.#network.remove();
  }
}
