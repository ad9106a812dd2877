// All collection commands by name, for client connections and for scripts.

import type { CollectionCommands } from "./collection-command-runner.ts";
import { FIELD_EXPIRY_COMMANDS } from "./field-expiry-commands.ts";
import { HASH_COMMANDS } from "./hash-commands.ts";
import { LIST_COMMANDS } from "./list-commands.ts";
import { SET_COMMANDS } from "./set-commands.ts";
import { SET_OPERATION_COMMANDS } from "./set-operation-commands.ts";
import { SORTED_SET_COMMANDS } from "./sorted-set-commands.ts";
import { RANGE_COMMANDS } from "./sorted-set-range-commands.ts";

export const COLLECTION_COMMANDS: CollectionCommands = {
  ...HASH_COMMANDS,
  ...FIELD_EXPIRY_COMMANDS,
  ...LIST_COMMANDS,
  ...SET_COMMANDS,
  ...SORTED_SET_COMMANDS,
  ...RANGE_COMMANDS,
  ...SET_OPERATION_COMMANDS,
};
