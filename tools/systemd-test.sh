#!/usr/bin/env bash
# Crashes a node under the real systemd, with the unit and the configuration of the packages. Needs root.
#   tools/systemd-test.sh CLAWD
set -euo pipefail

cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
install -D -m 0755 "$1" "$work/root/usr/bin/clawd"
install -D -m 0644 deploy/systemd/clawd.service "$work/root/etc/systemd/system/clawd.service"
install -D -m 0644 deploy/package/clawd.yaml "$work/root/etc/clawd/clawd.yaml"
install -D -m 0644 deploy/systemd/gateway.conf "$work/root/gateway.conf"
cp docs/operate/gateway.md deploy/gateway/test/people.sh "$work/root/"

cat >"$work/test" <<'INSIDE'
property() { systemctl show clawd --value --property "$1"; }
is() { [ "$(property "$1")" = "$2" ]; }
restarted() { [ "$(property NRestarts)" -gt "$before" ] && is ActiveState active; }
crash() { # SIGNAL
	echo "systemd-test: $1 is followed by a restart"
	before=$(property NRestarts)
	systemctl kill --signal "$1" clawd
	eventually restarted
	[ "$(clawd kv get kept)" = yes ]
}

mkdir -p /var/lib/clawd
mount -t tmpfs tmpfs /var/lib/clawd
systemctl start clawd
clawd kv put kept yes >/dev/null
systemctl restart clawd

crash SIGABRT
crash SIGQUIT
crash SIGSEGV # a fatal error of the Go runtime, which ends the process as a panic does
crash SIGKILL
crash SIGSTOP # the watchdog ends the process
journalctl --unit clawd --grep 'Watchdog timeout' >/dev/null

echo "systemd-test: a series of failed starts does not leave the node down"
chmod 0 /var/lib/clawd/*
before=$(($(property NRestarts) + 10))
systemctl kill --signal SIGKILL clawd
failed_often() { [ "$(property NRestarts)" -gt "$before" ]; }
eventually failed_often
chmod u+rwX /var/lib/clawd/*
eventually restarted

echo "systemd-test: a gateway serves TLS on port 443, with keys that only root can read"
mkdir /etc/clawd/pki
cd /etc/clawd/pki
(umask 077 && echo sk-example | tee openai.key >anthropic.key)
clawd key new --out admin.key >/dev/null
clawd ca init --dir . >/dev/null
clawd ca issue server --dir . --out . --for server --host 127.0.0.1 >/dev/null
chgrp clawd server.*
chmod g+r server.*
cd /
eval "$(sed -n '/^## systemd/,/^```$/p' gateway.md | sed '1,/^```sh/d; $d')"
clawd healthcheck --addr https://127.0.0.1 --ca-file /etc/clawd/pki/ca.crt

echo "systemd-test: imported people outlast a change of policies and a restart"
./people.sh import gateway.md
echo '{"policies": [{"name": "bot", "capacity": 5, "refill_rate": 5, "interval_seconds": 60}]}' >policies.json
clawd apply -f policies.json --prune
systemctl restart clawd
./people.sh use https://127.0.0.1 /etc/clawd/pki/ca.crt

echo "systemd-test: a wrong configuration is not restarted"
echo 'cache_size: lots' >>/etc/clawd/clawd.yaml
if systemctl restart clawd 2>/dev/null; then exit 1; fi
eventually is ActiveState failed
is ExecMainStatus 2
is NRestarts 0
INSIDE
tools/with-systemd.sh "$work/root" "$work/test"
echo "systemd-test: 9 passed, 0 failed"
