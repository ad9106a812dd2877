// A certificate authority for TLS tests, created with the openssl command when a test begins. It issues
// elliptic curve certificates, which take some 20 ms each.

import { execFileSync } from "node:child_process";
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

const DAY_MS = 86_400_000;
/** Without `named_curve`, the LibreSSL of macOS writes keys that TLS refuses. */
const KEY = [
  "-newkey",
  "ec",
  "-pkeyopt",
  "ec_paramgen_curve:prime256v1",
  "-pkeyopt",
  "ec_param_enc:named_curve",
  "-nodes",
];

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
      "-sha256",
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
    this.#sign(["-in", request, "-extfile", extensions, "-out", certFile], days);
    // Write the key last, so that a file watcher briefly sees a mismatched pair, as in a real renewal.
    writeFileSync(keyFile, readFileSync(`${keyFile}.new`));
    return { certFile, keyFile, caFile: this.caFile };
  }

  /** Uses `openssl ca`, the only command that takes dates in LibreSSL and in every version of OpenSSL. */
  #sign(files: readonly string[], days: number): void {
    const [config, database, serial] = [this.#path("cnf"), this.#path("index"), this.#path("serial")];
    const quoted = (path: string): string => `"${path.replaceAll("\\", "/")}"`;
    writeFileSync(
      config,
      `[own]\ndatabase=${quoted(database)}\nserial=${quoted(serial)}\n[names]\ncommonName=supplied\n`,
    );
    writeFileSync(database, "");
    writeFileSync(serial, `${(0x1000 + ++this.#serial).toString(16)}\n`);
    const nowMs = Date.now();
    const endMs = nowMs + days * DAY_MS;
    openssl(
      ...["ca", "-batch", "-notext", "-md", "sha256", "-config", config, "-name", "own", "-policy", "names"],
      ...["-cert", this.caFile, "-keyfile", this.#path("key"), "-outdir", this.#folder, ...files],
      ...["-startdate", utcTime(days < 0 ? endMs - DAY_MS : nowMs), "-enddate", utcTime(endMs)],
    );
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

/** Formats a time as YYMMDDHHMMSSZ. */
function utcTime(ms: number): string {
  return new Date(ms).toISOString().replace(/^\d\d|[-:T]|\.\d+/g, "");
}

function openssl(...args: readonly string[]): void {
  execFileSync("openssl", args, { stdio: ["ignore", "ignore", "pipe"] });
}
