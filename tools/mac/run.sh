#!/usr/bin/env bash
# Runs a command on Linux under restrictions of macOS: tools/mac/run.sh COMMAND...
#   - The build tag otheros selects the code for other systems.
#   - The only address of IPv4 is 127.0.0.1.
#   - TMPDIR is as long as on a Mac, ends with a slash, and is behind a symbolic link.
#   - Tools reject the options that only GNU has, and zsh runs the commands of the manual.
set -euo pipefail
cd "$(dirname "$0")/../.."

work=$(mktemp -d /tmp/mac.XXXXXX)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
folder=zz/0123456789abcdefghijklmnopqr/T
mkdir -p "$work/private/$folder" "$work/bin"
ln -s private "$work/var"
for tool in base64 chmod cp cut date du find flock grep head install ln ls mkdir mktemp mv nproc rm sed setsid stat tac tar timeout xargs zcat; do
	ln -s "$PWD/tools/mac/tool.sh" "$work/bin/$tool"
done

go mod download
go -C bench/baseline mod download
network='ip link set lo up && ip address del 127.0.0.1/8 dev lo && ip address add 127.0.0.1/32 dev lo'
unshare --net --pid --fork --kill-child --mount-proc bash -c "$network"' && env "$@"; exit $?' isolated \
	PATH="$work/bin:$PATH" TMPDIR="$work/var/$folder/" GOFLAGS="${GOFLAGS:-} -tags=otheros" TEST_SHELL=zsh "$@"
