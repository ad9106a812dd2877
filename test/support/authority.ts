// A certificate authority for TLS tests, created with the openssl command when a test begins. It issues
// elliptic curve certificates, which take some 20 ms each.

import { execFileSync, spawnSync } from "node:child_process";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The contents of a certificate to issue. */
export interface Subject {
  /** @default ["IP:127.0.0.1", "DNS:localhost"] */
  readonly names?: readonly string[];
  /** @default ["serverAuth", "clientAuth"], for both sides of a connection */
  readonly usages?: readonly string[];
  /** The days of validity from now. A negative number gives an expired certificate. @default 30 */
  readonly days?: number;
  /** Additional lines for the certificate's X.509 extensions. */
  readonly extensions?: readonly string[];
}

/** The paths of a certificate's PEM files. */
export interface Certificate {
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile: string;
}

const KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];

/** A certificate authority. It keeps its files in the given folder, prefixed with its name. */
export class Authority {
  readonly #folder: string;
  readonly #name: string;
  #serial = 0;

  /** @param signedBy The parent authority. Without one, this authority is self-signed. */
  constructor(folder: string, name = "ca", signedBy?: Authority, subject: Subject = {}) {
    this.#folder = folder;
    this.#name = name;
    if (signedBy !== undefined) {
      const extensions = ["basicConstraints=critical,CA:TRUE", ...(subject.extensions ?? [])];
      const { certFile, keyFile } = signedBy.issue(name, { usages: [], ...subject, extensions });
      copyFileSync(certFile, this.caFile);
      copyFileSync(keyFile, this.#path("key"));
      return;
    }
    openssl(
      "req",
      "-x509",
      ...KEY,
      "-days",
      "30",
      "-subj",
      `/CN=${name}`,
      "-keyout",
      this.#path("key"),
      "-out",
      this.caFile,
    );
  }

  get caFile(): string {
    return this.#path("pem");
  }

  /** Issues a certificate with a new key. Reusing a name replaces that certificate's files. */
  issue(
    name: string,
    { names = ["IP:127.0.0.1", "DNS:localhost"], usages, days = 30, extensions: further = [] }: Subject = {},
  ): Certificate {
    const file = (suffix: string) => join(this.#folder, `${this.#name}-${name}.${suffix}`);
    const [keyFile, certFile, request, extensions] = ["key", "pem", "csr", "ext"].map(file) as [
      string,
      string,
      string,
      string,
    ];
    openssl("req", ...KEY, "-subj", `/CN=${name}`, "-keyout", `${keyFile}.new`, "-out", request);
    const usage = (usages ?? ["serverAuth", "clientAuth"]).join(",");
    const lines = [`subjectAltName=${names.join(",")}`, ...further];
    if (usage !== "") lines.push(`extendedKeyUsage=${usage}`);
    writeFileSync(extensions, `${lines.join("\n")}\n`);
    const signed = ["-CA", this.caFile, "-CAkey", this.#path("key"), "-set_serial", String(++this.#serial)];
    openssl(
      "x509",
      "-req",
      "-in",
      request,
      ...signed,
      ...validity(days),
      "-extfile",
      extensions,
      "-out",
      certFile,
    );
    // Write the key last, so that a file watcher briefly sees a mismatched pair, as in a real renewal.
    writeFileSync(keyFile, readFileSync(`${keyFile}.new`));
    return { certFile, keyFile, caFile: this.caFile };
  }

  #path(suffix: string): string {
    return join(this.#folder, `${this.#name}.${suffix}`);
  }
}

/** The PEM texts of a certificate's files. */
export function pemOf({ certFile, keyFile, caFile }: Certificate): { cert: string; key: string; ca: string } {
  const text = (file: string) => readFileSync(file, "utf8");
  return { cert: text(certFile), key: text(keyFile), ca: text(caFile) };
}

/** The flags for a certificate's lifetime. OpenSSL 3.4 refuses negative days, and takes dates instead. */
function validity(days: number): readonly string[] {
  const takesDates = () => String(spawnSync("openssl", ["x509", "-help"]).output).includes("-not_after");
  if (days >= 0 || !takesDates()) return ["-days", String(days)];
  return ["-not_before", "20200101000000Z", "-not_after", "20200102000000Z"];
}

function openssl(...args: readonly string[]): void {
  execFileSync("openssl", args, { stdio: ["ignore", "ignore", "pipe"] });
}
