#!/usr/bin/env bash
# Adapters of the package, and programs written for Redis at the nodes' Redis servers, against a cluster of three nodes.
# Installs the libraries first, the current major versions beside this file and the preceding ones in previous/: they
# are no dependencies of the project. Arguments go to vitest: `keyv` for those files, `--project current` for one version.
# `--install` only installs the libraries, and needs no build. `--oldest` tests the versions that each package.json lists
# under "oldest", which are those that the manual names. Either must be the first argument.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
versions=("$here")
[[ " $* " == *" --project current "* ]] || versions+=("$here/previous")
for folder in "${versions[@]}" "$here/recipes" "$here/shops"; do
  rm -rf "$folder/node_modules/ringhold"
  # npm writes this file last, so without it an installation was interrupted.
  [ -f "$folder/node_modules/.package-lock.json" ] || rm -rf "$folder/node_modules"
  if [ ! "$folder/node_modules/.package-lock.json" -nt "$folder/package.json" ]; then
    (cd "$folder" && npm install --ignore-scripts --no-audit --no-fund && npm run --silent --if-present unpack &&
      touch node_modules/.package-lock.json)
  fi
done
[ "${1:-}" != --install ] || exit 0
if [ "${1:-}" = --oldest ]; then
  shift
  for folder in "${versions[@]}" "$here/recipes"; do
    # --force: an old library may not allow the pinned versions of its peers. The next run restores the pins.
    (cd "$folder" && node -p 'Object.entries(require("./package.json").oldest).map((pair) => pair.join("@")).join(" ")' |
      xargs npm install --no-save --force --ignore-scripts --no-audit --no-fund && rm node_modules/.package-lock.json)
  done
fi
[ -f "$root/dist/src/adapters/express-session.js" ] || (cd "$root" && npm run build)
for folder in "${versions[@]}"; do
  installed="$folder/node_modules/ringhold"
  # Copy the package: through a symlink, Node would look for these libraries in the project's own folder.
  mkdir "$installed"
  cp -r "$root/package.json" "$root/dist" "$installed"
  ln -s "$root/node_modules" "$installed/node_modules"
done
state=$(mktemp -d)
main="$root/dist/src/cli/main.js"
trap 'node "$main" cluster stop --state "$state" >/dev/null' EXIT
node "$main" cluster start --nodes 3 --port 0 --redis-port 0 --state "$state" --detach --log-level warn --json >"$state/ready.json"
# Each node looks like one Redis server that holds everything.
REDIS_ADDRESSES=$(grep -o '"redisAddress":"[0-9.:]*"' "$state/ready.json" | cut -d'"' -f4 | paste -sd,)
RINGHOLD_URL=$(grep -o 'ringhold://[0-9.:,]*' "$state/ready.json")
export REDIS_ADDRESSES RINGHOLD_URL RINGHOLD_STATE="$state"
cd "$here" && npx vitest run --root "$here" --config "$here/vitest.config.mjs" "$@"
