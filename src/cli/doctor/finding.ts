// The result of a health check of `ringhold doctor`.

/** A problem or risk that needs an operator's attention. */
export interface Finding {
  /** Severity: `wrong` is a current problem; `risk` will become one later, or at the next node failure. */
  readonly degree: "wrong" | "risk";
  readonly what: string;
  readonly cure: string;
  /** The `ringhold` commands that fix the problem, without connection flags. */
  readonly commands?: readonly string[];
}

export function wrong(what: string, cure: string): Finding {
  return { degree: "wrong", what, cure };
}

export function risk(what: string, cure: string, commands?: readonly string[]): Finding {
  return { degree: "risk", what, cure, ...(commands && { commands }) };
}
