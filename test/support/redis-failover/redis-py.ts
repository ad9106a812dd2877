// Finds a Python with redis-py 6 or later: PYTHON, or else `python3`.

import { hasProgram } from "../programs.ts";

export const PYTHON = process.env.PYTHON ?? "python3";
export const HAS_REDIS_PY = await hasProgram(PYTHON, ["-c", "import redis; assert redis.VERSION >= (6,)"]);

if (!HAS_REDIS_PY) console.warn("redis-py 6 or later is missing (pip install redis): its tests are skipped");
