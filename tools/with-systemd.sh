#!/usr/bin/env bash
# Runs a script as root on a small machine whose init is the real systemd, and exits with its status. Needs root.
#   tools/with-systemd.sh DIRECTORY SCRIPT
# The machine is an overlay of this one with the files of DIRECTORY on top. It has its own processes, control group and loopback network, and no
# units except those in DIRECTORY/etc/systemd/system. It has the user clawd. The script can call: eventually COMMAND...
# With KEEP_NETWORK=yes, it uses the network of the caller, which should be a namespace of the test.
set -euo pipefail

files=$(realpath "$1") script=$(realpath "$2")
"$(dirname "$0")/need.sh" systemctl=systemd ip=iproute2 unshare=util-linux
hierarchy=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || { echo "with-systemd: MISSING: mount a cgroup2 file system" >&2 && exit 1; }
work=$(mktemp -d)
group=$hierarchy/clawd-test-$$
mkdir "$group"
trap 'find "$group" -depth -type d -delete; rm -rf "$work"' EXIT

units=$work/top/etc/systemd/system
mkdir -p "$units" "$work/mnt" "$work/result"
cp -a "$files/." "$work/top/"
cp "$script" "$work/top/test.sh"
for target in sysinit basic network-online multi-user timers shutdown; do printf '[Unit]\nDefaultDependencies=no\n' >"$units/$target.target"; done
for unit in systemd-journald.socket systemd-journald.service; do cp "$(find /lib/systemd/system/ -name "$unit" -print -quit)" "$units/"; done
cat >"$units/test.service" <<'UNIT'
[Unit]
Wants=systemd-journald.socket systemd-journald.service
After=systemd-journald.service
SuccessAction=exit-force
FailureAction=exit-force

[Service]
Type=oneshot
TimeoutStartSec=15min
ExecStart=/bin/bash /run-test.sh
StandardOutput=append:/result/log
UNIT
cat >"$work/top/run-test.sh" <<'INSIDE'
set -euo pipefail
eventually() {
	local deadline=$((SECONDS + 180))
	until "$@"; do
		[ "$SECONDS" -lt "$deadline" ] || { echo "not within 180 s: $*" && return 1; }
		sleep 0.2
	done
}
trap 'journalctl --no-pager | grep -v "\]: *\(goroutine\|created by\|runtime\.\|/\|$\)" | tail -n 80' EXIT
systemd-sysusers --inline 'u clawd - "clawd node" /var/lib/clawd' 2>/dev/null
. /test.sh
trap - EXIT
touch /result/passed
INSIDE

cat >"$work/boot" <<'BOOT'
set -euo pipefail
work=$1 root=$1/mnt/root
mount -t tmpfs tmpfs "$work/mnt"
mkdir "$work/mnt/work" "$root"
cp -a "$work/top" "$work/mnt/upper"
chmod 0755 "$work/mnt/upper"
mount -t overlay overlay -o "lowerdir=/,upperdir=$work/mnt/upper,workdir=$work/mnt/work" "$root"
cd "$root"
mkdir -p result old
mount --bind "$work/result" result
mount -t proc proc proc
# The kernel's settings are shared with the real machine, so systemd must not change them.
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=0755 tmpfs dev
for device in null zero full random urandom tty; do cp -a "/dev/$device" dev/; done
# Loop devices stand in for disks. The kernel may create a new one for the next caller.
cp -a /dev/loop-control dev/ 2>/dev/null || true
for minor in {0..63}; do mknod "dev/loop$minor" b 7 "$minor"; done
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ip link set lo up
pivot_root . old
umount --lazy /old
# Credentials need this, as on a real machine. unshare has separated these mounts from those of the host.
mount --make-rshared /
exec env -i container=other SYSTEMD_UNIT_PATH=/etc/systemd/system SYSTEMD_GENERATOR_PATH=/none /lib/systemd/systemd --unit=test.service
BOOT
# The overlay shows the units that this machine has enabled unless the directory is marked as opaque.
python3 -c 'import os, sys; os.setxattr(sys.argv[1], "trusted.overlay.opaque", b"y")' "$units"

network=(--net)
if [ -n "${KEEP_NETWORK:-}" ]; then network=(); fi
(
	echo "$BASHPID" >"$group/cgroup.procs"
	exec unshare --cgroup --mount "${network[@]}" --ipc --uts --pid --fork --kill-child bash "$work/boot" "$work" </dev/null
) || true
cat "$work/result/log" >&2
[ -e "$work/result/passed" ]
