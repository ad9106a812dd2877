// Credential rotation on a running node: applies reloaded certificates, secrets and users to its servers and
// connections, and exchanges secret fingerprints with the other members.

import type { Server } from "node:http";
import type { Server as SecureServer } from "node:https";
import type { MemberId } from "../../base/ids.ts";
import type { Secrets } from "../../core/messages/node-info.ts";
import type { MemberStatus, NodeStatus, SecretsStatus } from "../../core/status.ts";
import type { Access } from "../../io/links/link.ts";
import type { RedisServerHandle } from "../../redis/redis-server.ts";
import type { ClientLinks } from "../links/client-links.ts";
import type { PeerLinks } from "../links/peer-links.ts";
import type { NodeLogger } from "../observability/logger.ts";
import type { CertificateExpiry } from "./certificate-expiry.ts";
import type { CredentialPart, Credentials } from "./credentials.ts";
import { SecretRotationTracker } from "./secret-rotation-tracker.ts";
import { secureContext } from "./tls.ts";

export interface CredentialRotationPorts {
  readonly peers: PeerLinks;
  readonly clients: ClientLinks;
  /** `undefined` when the Redis server is disabled. */
  redis(): RedisServerHandle | undefined;
  status(): NodeStatus;
  readonly logger: NodeLogger;
}

/** Applies reloaded credentials to a node's connections, and reports members whose secrets differ. */
export class CredentialRotation {
  readonly #credentials: Credentials;
  readonly #ports: CredentialRotationPorts;
  readonly #tracker: SecretRotationTracker;
  #behindLogged = "[]";

  constructor(self: MemberId, credentials: Credentials, ports: CredentialRotationPorts) {
    this.#credentials = credentials;
    this.#ports = ports;
    this.#tracker = new SecretRotationTracker(self);
  }

  /** Starts to watch the credentials for changes. */
  start(server: Server): void {
    this.#credentials.start((part) => this.#onCredentials(part, server));
  }

  stop(): void {
    this.#credentials.stop();
  }

  get certificateExpiry(): CertificateExpiry | undefined {
    return this.#credentials.certificateExpiry;
  }

  /** The state of secret rotation; `undefined` when the node is not secured. */
  status(members: readonly MemberStatus[]): SecretsStatus | undefined {
    if (!this.#credentials.isSecured) return undefined;
    return this.#tracker.status(this.#credentials.fingerprints, members);
  }

  /** Sends the fingerprints (hashes) of this node's secrets to a member that has just connected. */
  linkUp(member: MemberId): void {
    if (this.#credentials.isSecured) this.#ports.peers.tell(member, this.#secretsMessage());
  }

  /** Records a member's fingerprints. Logs which members differ from the majority, if that has changed. */
  noteSecrets(member: MemberId, fingerprints: readonly string[]): void {
    this.#tracker.record(member, fingerprints);
    const behind = this.#ports.status().secrets?.behind ?? [];
    const text = JSON.stringify(behind);
    if (text === this.#behindLogged) return;
    this.#behindLogged = text;
    if (behind.length === 0) this.#ports.logger.info({}, "all members have the same secrets");
    else this.#ports.logger.warn({ behind }, "members have secrets that differ from the majority's");
  }

  /** Applies reloaded credentials, and closes the connections whose credentials were revoked. */
  #onCredentials(part: CredentialPart, server: Server): void {
    if (part === "certificates") {
      const { tls } = this.#credentials;
      // A server created with certificates is a TLS server.
      if (tls !== undefined) (server as unknown as SecureServer).setSecureContext(secureContext(tls));
      this.#ports.redis()?.renewCertificates();
      return;
    }
    const isInvalid = (access: Access) => !this.#credentials.isValid(access);
    if (part === "secrets") {
      this.#ports.peers.renew((access) => !isInvalid(access));
      this.#ports.peers.tellAll(this.#secretsMessage());
    }
    this.#ports.clients.closeWhere(isInvalid);
    this.#ports.redis()?.closeWhere(isInvalid);
  }

  #secretsMessage(): Secrets {
    return { kind: "secrets", fingerprints: this.#credentials.fingerprints };
  }
}
