#!/usr/bin/env bash
# Makes sure that commands from Debian packages are there; installs only what is missing.
#   tools/need.sh COMMAND=PACKAGE...
# As root with apt-get it installs. Anywhere else it names the package and fails, rather than going on without.
set -euo pipefail

missing=()
for pair in "$@"; do
	PATH=$PATH:/usr/sbin:/sbin command -v "${pair%%=*}" >/dev/null || missing+=("${pair#*=}")
done
[ ${#missing[@]} -gt 0 ] || exit 0

if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null; then
	echo "need: MISSING: install the packages ${missing[*]} (commands: $*)" >&2
	exit 1
fi
exec 8>"${TMPDIR:-/tmp}/clawd-need.lock" # steps that run at the same time share one package manager
flock 8
echo "need: installing ${missing[*]}" >&2
export DEBIAN_FRONTEND=noninteractive
# The package list of a new machine is empty or old, and an install before may have been
# interrupted, so a first failure only means: refresh the one, and finish the other.
apt-get install -y -qq "${missing[@]}" >/dev/null 2>&1 && exit 0
dpkg --configure -a >&2 || true
apt-get update -qq >&2 || true
if ! apt-get install -y -qq "${missing[@]}" >&2; then
	echo "need: CANNOT INSTALL ${missing[*]}: the step that needs them fails here" >&2
	exit 1
fi
