// `ringhold secret`: creates a secret file, and rotates the secret in three steps (install, use, remove).
// Apply each step to every node's file before starting the next step. Nodes reload the file within two
// seconds. The command prints only fingerprints of secrets, the same as in `ringhold status --json`, and the
// passwords that are derived from the active secret.

import { existsSync } from "node:fs";
import { Argument, Command } from "commander";
import { readText } from "../../io/os/text-file.ts";
import {
  derivePassword,
  PASSWORD_PURPOSES,
  type PasswordPurpose,
} from "../../io/security/derived-passwords.ts";
import { newSecret, readSecretFile, secretLines } from "../../server/security/secret.ts";
import { readSecrets } from "../connection.ts";
import { UsageError } from "../errors.ts";
import { option } from "../options.ts";
import { printResult } from "../output/output.ts";
import { namedCommand } from "../parse-command-signature.ts";
import { replaceFile } from "../write-secret-file.ts";

export function secretCommand(): Command {
  const command = new Command("secret").description("make a secret file, and change the secret in it");
  const steps: readonly (readonly [usage: string, description: string, step: (file: string) => void])[] = [
    ["new <file>", "make a file with a new random secret", create],
    ["install <file>", "step 1: add a new random secret, which is accepted but not yet used", install],
    ["use <file>", "step 2: use the installed secret, and still accept the old one", use],
    ["remove <file>", "step 3: accept only the secret in use", remove],
    ["show <file>", "print the secrets' fingerprints, the active one first", () => {}],
  ];
  for (const [usage, description, step] of steps) {
    command.addCommand(
      namedCommand(usage, description)
        .addOption(option("--json", "print JSON"))
        .action((file: string, options: { readonly json?: boolean }) => {
          step(file);
          const fingerprints = readSecretFile(file).fingerprints();
          printResult(options, { file, fingerprints }, ...fingerprints);
        }),
    );
  }
  return command.addCommand(
    new Command("password")
      .description(
        "print a password for Redis clients, Prometheus or a browser, which cannot join the cluster",
      )
      .addArgument(new Argument("<purpose>").choices(PASSWORD_PURPOSES))
      .addOption(option("--secret-file <file>", "file with the cluster's secret (or RINGHOLD_SECRET)"))
      .addOption(option("--json", "print JSON"))
      .action(printPassword),
  );
}

function printPassword(
  purpose: PasswordPurpose,
  options: { readonly secretFile?: string; readonly json?: boolean },
): void {
  const [secret] = readSecrets(options.secretFile) ?? [];
  if (secret === undefined)
    throw new UsageError("give the cluster's secret in --secret-file or RINGHOLD_SECRET");
  const password = derivePassword(secret, purpose);
  printResult(options, { password }, password);
}

function create(file: string): void {
  if (existsSync(file))
    throw new UsageError(`${file} exists: \`ringhold secret install\` adds a secret to it`);
  write(file, [newSecret()]);
}

function install(file: string): void {
  const secrets = read(file);
  if (secrets.length > 1)
    throw new UsageError(`${file} has ${secrets.length} secrets: remove the old one first`);
  write(file, [...secrets, newSecret()]);
}

function use(file: string): void {
  const [old, next, ...more] = read(file);
  if (old === undefined || next === undefined || more.length > 0)
    throw new UsageError(`${file} must have two secrets to choose from: install one first`);
  write(file, [next, old]);
}

function remove(file: string): void {
  const secrets = read(file);
  if (secrets.length < 2) throw new UsageError(`${file} has one secret: there is none to remove`);
  write(file, secrets.slice(0, 1));
}

function read(file: string): readonly string[] {
  readSecretFile(file);
  return secretLines(readText(file));
}

function write(file: string, secrets: readonly string[]): void {
  replaceFile(file, `${secrets.join("\n")}\n`);
}
