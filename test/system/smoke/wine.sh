#!/usr/bin/env bash
# Runs the smoke test of a built checkout under Wine. FOLDER holds the Windows build of Node.js, with npm.
#
# Wine is not Windows. It has no PowerShell, access control or virus scanner, and uses Linux's sockets. Two
# servers can listen on one named pipe, so it does not test the election of a background node.
set -euo pipefail
nodejs=$(realpath "${1:?usage: test/system/smoke/wine.sh FOLDER}")
cd "$(dirname "$0")/../../.."

WINEPREFIX=$(mktemp -d)
export WINEPREFIX WINEPATH='C:\nodejs' WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe=' LC_ALL=C.UTF-8
trap 'wineserver -k || true; wineserver -w; rm -rf "$WINEPREFIX"' EXIT
wine winecfg -v win10
wineserver -w
# Drive Z: would show Linux's /proc and /dev/fd.
rm "$WINEPREFIX/dosdevices/z:"

drive=$WINEPREFIX/drive_c
cp -r "$nodejs" "$drive/nodejs"
mkdir "$drive/ringhold"
cp -r --parents dist test/system/smoke package.json package-lock.json "$drive/ringhold"
cd "$drive/ringhold"
npm ci --omit=dev --ignore-scripts --no-audit --no-bin-links --os=win32 --cpu=x64

# Under Wine, Node.js cannot write to a pipe of Linux.
status=0
wine 'C:\nodejs\node.exe' --test-reporter=spec test/system/smoke/run.mjs < /dev/null > output 2>&1 || status=$?
cat output
exit "$status"
