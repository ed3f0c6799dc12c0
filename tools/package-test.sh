#!/usr/bin/env bash
# Checks what is in dist/, and lives with it: the packages of the version before are installed, started and asked, upgraded to these, removed and purged,
# the deb by dpkg and the rpm by rpm. That happens on overlays of this machine's files, so nothing of it stays; it needs root.
#   tools/package-test.sh NFPM
set -euo pipefail

cd "$(dirname "$0")/.."
root=$PWD nfpm=$1
tools/need.sh curl=curl lintian=lintian rpm=rpm mandoc=mandoc man=man-db systemd-analyze=systemd python3=python3
passed=0
step() { echo "package-test: $*" >&2; }
ok() { passed=$((passed + 1)); }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

step "sums, lintian, manual"
(cd dist && sha256sum --check --quiet SHA256SUMS)
ok
for deb in dist/*.deb; do
	lintian --allow-root --fail-on error,warning "$deb"
	ok
done
for rpm in dist/*.rpm; do
	rpm -qp --requires --scripts "$rpm" >/dev/null 2>&1
	rpm -qpl "$rpm" 2>/dev/null | grep -x /usr/lib/systemd/system/clawd.service >/dev/null
	ok
done

step "unit: understood by systemd, exposure at most 2.0"
tools/verify-units.sh deploy/systemd/clawd.service
systemd-analyze security --offline=true --threshold=20 deploy/systemd/clawd.service | tail -n 1
ok

# Without tags, the previous version has no name, so it gets one below all others. previous.sh names the remedy when the clone lacks its commit.
binary=$(tools/previous.sh)
before=$(tools/previous.sh --name)
case $before in v*) ;; *) before=v0.0.0-before ;; esac
arch=$(dpkg --print-architecture)
go run ./tools/release package -nfpm "$nfpm" -version "$before" -binary "$binary" -out "$work/before" -platforms "linux/$arch"

# pair KIND: the package before and the one of today, for this machine.
pair() {
	case $1 in
	deb) name="_$arch.deb" ;;
	rpm) name=".$(rpm --eval '%{_arch}').rpm" ;;
	esac
	before_package=$(echo "$work"/before/*"$name")
	package=$(echo "$root"/dist/*"$name")
}

step "versions: a later one is later to dpkg and to rpm"
pair deb
dpkg --compare-versions "$(dpkg-deb -f "$before_package" Version)" lt "$(dpkg-deb -f "$package" Version)"
ok
while read -r older newer; do
	dpkg --compare-versions "$older-1" lt "$newer-1"
	[ "$(rpm --eval "%{lua: print(rpm.vercmp('$older', '$newer'))}")" = -1 ]
	ok
done <<'VERSIONS'
0.1.0 0.1.0+dev
0.1.0~rc.1 0.1.0
0.1.0 0.1.0+5.gabc1234
0.1.0+5.gabc1234 0.1.0+12.g0123456
0.1.0+256.gabc1234 0.1.1~rc.1
0.1.1~rc.1 0.1.1~rc.1+3.gabc1234
VERSIONS

cat >"$work/life" <<'INSIDE'
set -euo pipefail
say() { echo "package-test:   $KIND: $*" >&2; }
put() { # PACKAGE
	case $KIND in
	deb) dpkg -i "$1" >/dev/null ;;
	# What it needs are a shell and the C library's users, which rpm's own database knows nothing of here.
	rpm) rpm --upgrade --nodeps --quiet "$1" ;;
	esac
}
say "install the version before"
if [ "$KIND" = rpm ]; then rpm --initdb; fi
put "$BEFORE"
getent passwd clawd >/dev/null
[ "$(stat -c %U:%a /etc/clawd/clawd.yaml)" = root:644 ]
bash -c '. /usr/share/bash-completion/completions/clawd'
before=$(clawd version)
install -d -o clawd -g clawd -m 0750 /var/lib/clawd # what StateDirectory= does
# The unit's view of /proc, which the process metrics are read from.
subset=$(sed -n 's/^ProcSubset=//p' "$ROOT/deploy/systemd/clawd.service")
if [ "$subset" = pid ]; then mount -t proc -o subset=pid proc /proc; fi
serve() { # CHECKS: as the unit starts it
	/usr/bin/python3 "$ROOT/tools/notified.py" 30 setpriv --reuid clawd --regid clawd --clear-groups --no-new-privs --bounding-set=-all \
		/usr/bin/clawd serve --config /etc/clawd/clawd.yaml --http-addr 127.0.0.1:18080 --peer-addr 127.0.0.1:18081 --gossip-addr 127.0.0.1:17946 \
		--log-level warn
}
export CLAWD_ADDR=http://127.0.0.1:18080
say "start, limit, stop ($before)"
serve <<'CHECKS'
clawd healthcheck >/dev/null
curl -fsS "$CLAWD_ADDR/metrics" | grep -q '^process_start_time_seconds '
clawd consume packaged --tokens 900 >/dev/null
code=0
clawd consume packaged --tokens 900 >/dev/null 2>&1 || code=$?
[ "$code" = 3 ] # denied
CHECKS
echo '# mine' >>/etc/clawd/clawd.yaml
put "$PACKAGE"
say "upgrade: configuration and data stay ($(clawd version))"
[ "$(clawd version)" != "$before" ]
man -w clawd-serve >/dev/null
for page in /usr/share/man/man1/clawd*.1.gz; do zcat "$page" | mandoc -T lint -W error; done
grep -qx '# mine' /etc/clawd/clawd.yaml
serve <<'CHECKS'
clawd peek packaged -o json | grep -Eq '"consumed": *900'
CHECKS
say "remove: the data stays"
case $KIND in
deb)
	# systemd cannot run here: a stand-in records what the scripts ask of it.
	mkdir -p /run/systemd/system /usr/local/sbin
	printf '#!/bin/sh\necho "$*" >>/run/systemctl.log\n' >/usr/local/sbin/systemctl
	chmod 0755 /usr/local/sbin/systemctl
	export PATH=/usr/local/sbin:$PATH
	dpkg -r clawd >/dev/null
	[ -e /etc/clawd/clawd.yaml ]
	grep -qx 'disable --now clawd.service' /run/systemctl.log
	: >/run/systemctl.log
	say "install again: the service starts as at first"
	put "$PACKAGE"
	grep -qx 'enable --now clawd.service' /run/systemctl.log
	: >/run/systemctl.log
	say "upgrade: the service restarts only if it runs"
	put "$PACKAGE"
	grep -qx 'try-restart clawd.service' /run/systemctl.log
	if grep -q enable /run/systemctl.log; then exit 1; fi
	dpkg -r clawd >/dev/null
	dpkg -P clawd >/dev/null 2>&1
	;;
rpm)
	rpm --erase clawd 2>/dev/null
	[ -e /etc/clawd/clawd.yaml.rpmsave ] # it was altered, so rpm keeps it under this name
	;;
esac
[ ! -e /usr/bin/clawd ] && [ ! -e /etc/clawd/clawd.yaml ]
[ -n "$(ls -A /var/lib/clawd)" ]
INSIDE

for kind in deb rpm; do
	step "the $kind, on an overlay of this machine"
	pair $kind
	# The lower layer is read only through the overlay; everything is gone with the namespace.
	# shellcheck disable=SC2016 # the inner shell expands it
	KIND=$kind BEFORE=$before_package PACKAGE=$package ROOT=$root unshare --mount bash -euo pipefail -c '
		mount -t tmpfs tmpfs /mnt
		mkdir /mnt/upper /mnt/work /mnt/root
		mount -t overlay overlay -o lowerdir=/,upperdir=/mnt/upper,workdir=/mnt/work /mnt/root
		mount -t proc proc /mnt/root/proc
		mount --rbind /dev /mnt/root/dev
		PATH=/usr/sbin:/usr/bin:/sbin:/bin exec chroot /mnt/root bash "$0"' "$work/life"
	ok
done

echo "package-test: $passed passed, 0 failed"
