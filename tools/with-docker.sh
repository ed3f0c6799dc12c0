#!/usr/bin/env bash
# Runs a command as root on a private machine that has its own Docker engine, and exits with its status. Needs root.
#   tools/with-docker.sh PROGRAM... -- COMMAND...
# The machine is Debian 13, with each PROGRAM on its PATH. The command starts in a copy of bin/clawd, deploy/ and docs/,
# and a Python program can import the modules of deploy/test.
# The machine has its own processes, mounts, control groups and network, without a route out. It sees no socket and no file of
# this machine, so it cannot use another engine. All that runs in it ends with the command.
set -euo pipefail

cd "$(dirname "$0")/.."

# debian SUITE NAME PACKAGES prints the path of a Debian system in .tools/, and installs it at the first use.
# A NAME that ends with .tar gives an archive.
debian() {
	local path
	path=$PWD/.tools/$1-$(cksum <<<"$3" | cut -d ' ' -f 1)-$2
	exec 8>"$path.lock" # steps that run at the same time may need the same system
	flock 8
	if [ ! -e "$path.made" ]; then
		echo "tools: installing Debian $1 into .tools/" >&2
		rm -rf --one-file-system "$path"
		# Without package sources, apt-get works offline, and finds only the installed packages. The mounts of an
		# interrupted installation end with its namespace.
		# shellcheck disable=SC2016 # mmdebstrap expands the argument of its hook
		unshare --mount mmdebstrap --quiet --variant=apt --include="$3" --dpkgopt=force-unsafe-io \
			--dpkgopt='path-exclude=/usr/share/'{doc,locale,man}'/*' \
			--customize-hook=': >"$1/etc/apt/sources.list" && : >"$1/etc/resolv.conf"' "$1" "$path" >&2 </dev/null || return
		touch "$path.made"
	fi
	echo "$path"
}

# hierarchies prints a line for each hierarchy of control groups: its mount point, and its controllers if it has version 1.
hierarchies() {
	local controllers
	while IFS=: read -r _ controllers _; do
		[ -z "$controllers" ] || echo "$(findmnt -nf -o TARGET -t cgroup -O "$controllers") $controllers"
	done </proc/self/cgroup
	findmnt -nf -o TARGET -t cgroup2 || true
}

# create_groups creates the control groups of the machine. In version 1 they are below ours, so our limits apply to them.
# In version 2, a group with processes cannot pass controllers on, so the new group is below the root.
create_groups() {
	local top controllers group
	while read -r top controllers; do
		group=$top
		[ -z "$controllers" ] || group+=$(grep -F ":$controllers:" /proc/self/cgroup | cut -d : -f 3-)
		group+=/clawd-test-$$
		mkdir "$group"
		groups+=("$group")
		if [ -e "$group/cpuset.cpus" ] && [ -n "$controllers" ]; then
			cat "$group/../cpuset.cpus" >"$group/cpuset.cpus"
			cat "$group/../cpuset.mems" >"$group/cpuset.mems"
		fi
		# On a busy machine, the whole group would otherwise get as much processor time as one process outside it.
		[ ! -e "$group/cpu.shares" ] || echo 4096 >"$group/cpu.shares"
	done <"$work/hierarchies"
}

# shellcheck disable=SC2317 # a trap calls it
clean_up() {
	local group deadline=$((SECONDS + 60))
	trap '' INT TERM HUP
	# The kernel ends all processes of the machine with its first one, and then removes its mounts and its network.
	if [ -n "$machine" ]; then
		kill -KILL "$machine"
		wait "$machine" 2>/dev/null || true
	fi
	for group in "${groups[@]}"; do
		until find "$group" -depth -type d -delete 2>/dev/null; do
			if [ "$SECONDS" -ge "$deadline" ]; then
				echo "with-docker: cannot remove the control group $group: end the processes in it, and remove it with rmdir" >&2
				exit 1
			fi
			sleep 0.2
		done
	done
	rm -rf --one-file-system "$work"
}

mount_control_groups() {
	local top controllers
	if ! grep -q ' ' "$work/hierarchies"; then
		mount -t cgroup2 cgroup2 sys/fs/cgroup
		mkdir sys/fs/cgroup/init
		echo $$ >sys/fs/cgroup/init/cgroup.procs
		sed 's/[^ ]\+/+&/g' sys/fs/cgroup/cgroup.controllers >sys/fs/cgroup/cgroup.subtree_control
		return
	fi
	mount -t tmpfs -o mode=0755 tmpfs sys/fs/cgroup
	while read -r top controllers; do
		[ -z "$controllers" ] || mount --mkdir -t cgroup -o "${controllers/#name=/none,name=}" cgroup "sys/fs/cgroup/${top##*/}"
	done <"$work/hierarchies"
}

# boot WORK SYSTEM COMMAND... is the first process of the machine.
boot() {
	local work=$1 system=$2 device
	shift 2
	mount --mkdir -t tmpfs -o mode=0755 tmpfs "$work/memory"
	mkdir "$work"/memory/{upper,work,root}
	mount -t overlay -o "lowerdir=$system,upperdir=$work/memory/upper,workdir=$work/memory/work" overlay "$work/memory/root"
	cd "$work/memory/root"
	# Volumes need a disk, because files in memory count against the memory limit of a container.
	mount --mkdir --bind "$work/disk" disk
	mount -t tmpfs -o mode=0755 tmpfs run
	mount -t proc proc proc
	# Only the settings of the network belong to this machine. The others are shared with the real one, and must not change.
	mount --bind -o ro proc/sys proc/sys
	mount --mkdir -t proc proc run/proc
	mount --bind run/proc/sys/net proc/sys/net
	umount run/proc
	mount -t sysfs -o ro sysfs sys
	mount_control_groups
	mount -t tmpfs -o mode=0755 tmpfs dev
	for device in null zero full random urandom tty; do cp -a "/dev/$device" dev/; done
	mount --mkdir -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
	mkdir dev/shm
	ln -s pts/ptmx dev/ptmx
	ln -s /proc/self/fd dev/fd
	mkdir old
	pivot_root . old
	hash -r
	umount --lazy /old
	mount --make-rshared /
	hostname machine
	echo '127.0.0.1 localhost machine' >/etc/hosts
	ip link set lo up

	# Without CAP_SYS_RESOURCE, a container cannot have a higher limit of open files than we have.
	dockerd --data-root /disk/docker --default-ulimit "nofile=$(ulimit -Hn)" >/disk/logs/dockerd 2>&1 &
	until docker version >/dev/null 2>&1; do
		if ! kill -0 $! 2>/dev/null || [ "$SECONDS" -gt 300 ]; then
			tail -n 20 /disk/logs/dockerd >&2
			echo "with-docker: the Docker engine does not start; its log is above" >&2
			exit 1
		fi
		sleep 0.5
	done
	cd /disk/source
	# This shell stays the first process, because it collects the processes that have lost their parent.
	"$@"
}

if [ "${1:-}" = --boot ]; then
	[ $$ -eq 1 ] || { echo "with-docker: --boot is only for the script itself" >&2 && exit 2; }
	boot "${@:2}"
	exit
fi

[ "$(id -u)" -eq 0 ] || { echo "with-docker: MISSING: a Docker engine needs root" >&2 && exit 1; }
tools/need.sh mmdebstrap=mmdebstrap unshare=util-linux setpriv=util-linux git=git
[ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || tools/need.sh debian-archive-keyring=debian-archive-keyring
mkdir -p .tools
engine=docker.io,docker-cli,docker-buildx,docker-compose,containernetworking-plugins,conntrack,iproute2,iptables,mount
system=$(debian trixie machine "$engine,ca-certificates,curl,dnsmasq-base,haproxy,openssl,prometheus,python3,python3-yaml")
base=$(debian bookworm base.tar ca-certificates)

work=$(mktemp -d)
groups=()
machine=
trap clean_up EXIT
trap 'exit 1' INT TERM HUP
mkdir -p "$work"/disk/{bin,logs,source}
cp "$base" "$work/disk/debian.tar"
while [ "$1" != -- ]; do
	cp "$1" "$work/disk/bin/"
	shift
done
shift
# Ignored files stay outside, because deploy/gateway/secrets may have real keys.
git ls-files -z --cached --others --exclude-standard deploy docs | xargs -0 cp --parents -t "$work/disk/source" bin/clawd
hierarchies >"$work/hierarchies"
create_groups

(
	for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
	# The machine also ends if this script is killed, and cannot clean up.
	exec setpriv --pdeathsig KILL unshare --cgroup --ipc --mount --net --pid --uts --fork --kill-child \
		env -i HOME=/root PATH=/disk/source/bin:/disk/bin:/usr/sbin:/usr/bin:/sbin:/bin PYTHONPATH=/disk/source/deploy/test \
		AWS_EC2_METADATA_DISABLED=true tools/with-docker.sh --boot "$work" "$system" "$@" </dev/null
) &
machine=$!
status=0
wait "$machine" || status=$?
machine=
exit "$status"
