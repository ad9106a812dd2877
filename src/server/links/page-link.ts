// Serves a link on which a command reads one of the node's HTTP pages (`local/admin-command.ts`). Such a
// link does not count as a client, and gets only one reply.

import type { Access, Link, LinkHandlers } from "../../io/links/link.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";
import type { Answer } from "../observability/http.ts";

/** The command closes the link when it has the reply. After this long, the node does. */
const OPEN_MS_MAX = 30_000;

export type AnswerPage = (target: string, access: Access) => Promise<Answer>;

export function servePageLink(link: Link, answer: AnswerPage): LinkHandlers {
  const timer = setTimeout(() => link.close(), OPEN_MS_MAX).unref();
  let isAsked = false;
  return {
    onMessages: ([query]) => {
      if (isAsked || query?.kind !== "pageQuery") return;
      isAsked = true;
      answer(query.target, link.remote.access).then(
        ({ status, body }) => link.send({ kind: "pageReply", status, body: Buffer.from(body) }),
        // The handler fails only on a bug.
        () => link.terminate(),
      );
    },
    onClose: () => clearTimeout(timer),
  };
}
