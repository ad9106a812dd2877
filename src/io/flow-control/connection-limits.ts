// The limits for which a node refuses a connection, in the words that clients and the log use.

/** The response header that names the limit when an upgrade is refused. */
export const LIMIT_HEADER = "ringhold-limit";
/** The request header of an operator's link, which may use the reserve. It grants nothing else. */
export const OPERATOR_HEADER = "ringhold-operator";

export const CONNECTION_LIMITS = Object.freeze({
  total: "the node is at its connection limit: close leaked clients, or raise ulimit -n and connectionsMax",
  address:
    "the node is at its connection limit for one address: close leaked clients, or raise ulimit -n and connectionsPerAddressMax",
  "back-off": "too many failed logins from one address: find the client with a wrong secret",
});

export type ConnectionLimit = keyof typeof CONNECTION_LIMITS;

export function isConnectionLimit(name: string | undefined): name is ConnectionLimit {
  return name !== undefined && Object.hasOwn(CONNECTION_LIMITS, name);
}
