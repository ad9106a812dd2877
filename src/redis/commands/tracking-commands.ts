// CLIENT TRACKING, CACHING, TRACKINGINFO and GETREDIR: the commands that control client-side caching.
// Options, checks and error texts follow Redis 7.0.

import { PREFIXES_MAX } from "../caching/tracking.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context } from "../calls/command-context.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { checkPattern } from "../protocol/glob.ts";
import { MapReply, OK, type Reply, SetReply } from "../protocol/reply.ts";
import type { Session, Tracking } from "../session/session.ts";

interface Options {
  isBroadcast: boolean;
  isOptIn: boolean;
  isOptOut: boolean;
  skipsOwn: boolean;
  redirect: number;
  readonly prefixes: string[];
}

/** CLIENT TRACKING ON|OFF with its options. */
export async function tracking(call: Call, context: Context): Promise<Reply> {
  const options = optionsOf(call, context);
  const mode = call.option(2);
  const { tracker } = context.services;
  if (mode === "off") tracker.turnOff(context.session);
  else if (mode === "on") {
    const current = context.session.tracking;
    checkModes(options, current);
    const prefixes = options.isBroadcast ? prefixesOf(options, current) : [];
    await tracker.turnOn(context.session, {
      ...options,
      prefixes,
      isExcepted: false,
      isRedirectBroken: false,
    });
  } else throw new CommandError(SYNTAX_ERROR);
  return OK;
}

function optionsOf(call: Call, { services }: Context): Options {
  const options: Options = {
    isBroadcast: false,
    isOptIn: false,
    isOptOut: false,
    skipsOwn: false,
    redirect: 0,
    prefixes: [],
  };
  for (let index = 3; index < call.count; index++) {
    const word = call.option(index);
    const hasMore = index + 1 < call.count;
    if (word === "redirect" && hasMore) {
      if (options.redirect !== 0)
        throw new CommandError("ERR A client can only redirect to a single other client");
      const id = call.integer(++index);
      if (services.session(Number(id)) === undefined)
        throw new CommandError("ERR The client ID you want redirect to does not exist");
      options.redirect = Number(id);
    } else if (word === "bcast") options.isBroadcast = true;
    else if (word === "optin") options.isOptIn = true;
    else if (word === "optout") options.isOptOut = true;
    else if (word === "noloop") options.skipsOwn = true;
    else if (word === "prefix" && hasMore) {
      checkPattern(call.args[++index]!);
      options.prefixes.push(call.word(index));
    } else throw new CommandError(SYNTAX_ERROR);
  }
  return options;
}

/** Checks that the options are compatible with each other and with the connection's current mode. */
function checkModes(options: Options, current: Tracking | undefined): void {
  const refuse = (text: string): never => {
    throw new CommandError(`ERR ${text}`);
  };
  if (!options.isBroadcast && options.prefixes.length > 0)
    refuse("PREFIX option requires BCAST mode to be enabled");
  if (current !== undefined && current.isBroadcast !== options.isBroadcast)
    refuse(
      "You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.",
    );
  if (options.isBroadcast && (options.isOptIn || options.isOptOut))
    refuse("OPTIN and OPTOUT are not compatible with BCAST");
  if (options.isOptIn && options.isOptOut) refuse("You can't specify both OPTIN mode and OPTOUT mode");
  if ((options.isOptIn && current?.isOptOut) || (options.isOptOut && current?.isOptIn))
    refuse(
      "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.",
    );
}

/** Merges the requested BCAST prefixes with the connection's current ones. `[""]` matches every key. */
function prefixesOf({ prefixes }: Options, current: Tracking | undefined): readonly string[] {
  const before = current?.prefixes ?? [];
  // Check the count first, because the overlap check is quadratic.
  if (before.length + prefixes.length > PREFIXES_MAX)
    throw new CommandError(`ERR a connection may have at most ${PREFIXES_MAX} prefixes`);
  const overlaps = (a: string, b: string) => a.startsWith(b) || b.startsWith(a);
  for (const [index, prefix] of prefixes.entries()) {
    const other = before.find((one) => overlaps(one, prefix));
    if (other !== undefined)
      throw new CommandError(
        `ERR Prefix '${prefix}' overlaps with an existing prefix '${other}'. Prefixes for a single client must not overlap.`,
      );
    const twin = prefixes.slice(index + 1).find((one) => overlaps(one, prefix));
    if (twin !== undefined)
      throw new CommandError(
        `ERR Prefix '${prefix}' overlaps with another provided prefix '${twin}'. Prefixes for a single client must not overlap.`,
      );
  }
  const all = [...before, ...prefixes];
  return all.length === 0 ? [""] : all;
}

/** CLIENT CACHING YES|NO: overrides the OPTIN or OPTOUT default for the connection's next command. */
export function caching(call: Call, { session }: Context): Reply {
  const { tracking: current } = session;
  if (current === undefined)
    throw new CommandError(
      "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
    );
  const word = call.option(2);
  if (word !== "yes" && word !== "no") throw new CommandError(SYNTAX_ERROR);
  if (word === "yes" && !current.isOptIn)
    throw new CommandError("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
  if (word === "no" && !current.isOptOut)
    throw new CommandError("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  current.isExcepted = true;
  return OK;
}

/** CLIENT GETREDIR: the redirect target's ID; 0 without a redirect, -1 without tracking. */
export function redirection({ tracking: current }: Session): number {
  return current === undefined ? -1 : current.redirect;
}

export function trackingInfo(session: Session): Reply {
  const { tracking: current } = session;
  const flags = [current === undefined ? "off" : "on"];
  if (current?.isBroadcast) flags.push("bcast");
  if (current?.isOptIn) flags.push("optin");
  if (current?.isOptIn && current.isExcepted) flags.push("caching-yes");
  if (current?.isOptOut) flags.push("optout");
  if (current?.isOptOut && current.isExcepted) flags.push("caching-no");
  if (current?.skipsOwn) flags.push("noloop");
  if (current?.isRedirectBroken) flags.push("broken_redirect");
  const prefixes = (current?.prefixes ?? []).map((prefix) => Buffer.from(prefix, "latin1"));
  return new MapReply(["flags", new SetReply(flags), "redirect", redirection(session), "prefixes", prefixes]);
}

/** The tracking letters in the `flags` field of CLIENT INFO. */
export function trackingFlags({ tracking: current }: Session): string {
  if (current === undefined) return "";
  return `t${current.isRedirectBroken ? "R" : ""}${current.isBroadcast ? "B" : ""}`;
}
