// Carries out the Dockerfile's instructions without a container engine. Each stage is a folder, and the base
// image is this machine, with the Node.js of its PATH.

import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../../../support/ensure-built.ts";

const run = promisify(execFile);

/** What a container needs from its image. */
export interface Image {
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly workdir: string;
  /** The numeric user. */
  readonly user: number;
}

/** Builds cluster/deploy/Dockerfile below `folder`. @throws {Error} for an instruction that it cannot run */
export async function buildImage(folder: string): Promise<Image> {
  const context = await copyContext(join(folder, "context"));
  const text = readFileSync(join(ROOT, "cluster/deploy/Dockerfile"), "utf8").replaceAll("\\\n", "");
  const image = { command: [] as string[], env: {} as Record<string, string>, workdir: "", user: 0 };
  let root = "";
  for (const [, instruction, rest = ""] of text.matchAll(/^([A-Z]+) (.*)$/gm)) {
    const words = rest.split(" ");
    const [name = "", value = ""] = rest.split("=");
    if (instruction === "FROM") {
      root = image.workdir = join(folder, words[2] ?? "image");
      mkdirSync(join(root, "usr/local/bin"), { recursive: true });
    } else if (instruction === "WORKDIR") {
      image.workdir = join(root, rest);
      mkdirSync(image.workdir);
    } else if (instruction === "COPY") {
      const stage = /^--from=(\w+)/.exec(rest)?.[1];
      const target = words.pop()!;
      for (const source of words.slice(stage === undefined ? 0 : 1)) {
        const from = join(stage === undefined ? context : join(folder, stage), source);
        const to = join(target.startsWith("/") ? root : image.workdir, target);
        cpSync(from, statSync(from).isFile() ? join(to, basename(from)) : to, COPY_OPTIONS);
      }
    } else if (instruction === "RUN") {
      await run("sh", ["-c", rest.replaceAll(" /", ` ${root}/`)], { cwd: image.workdir });
    } else if (instruction === "ENV") image.env[name] = value;
    else if (instruction === "USER") image.user = Number(rest.split(":")[0]);
    else if (instruction === "ENTRYPOINT" || instruction === "CMD") image.command.push(...JSON.parse(rest));
    else if (instruction !== "EXPOSE" && instruction !== "ARG") throw new Error(`Cannot run ${instruction}`);
  }
  return { ...image, env: { ...image.env, PATH: `${root}/usr/local/bin:${process.env.PATH}` } };
}

const COPY_OPTIONS = { recursive: true, verbatimSymlinks: true };

/** Copies the files that git does not ignore, which are those that .dockerignore lets through. */
async function copyContext(context: string): Promise<string> {
  const { stdout } = await run("git", ["ls-files", "-z", "-co", "--exclude-standard"], { cwd: ROOT });
  for (const path of stdout.split("\0").filter((each) => each !== "" && existsSync(join(ROOT, each))))
    cpSync(join(ROOT, path), join(context, path));
  return context;
}
