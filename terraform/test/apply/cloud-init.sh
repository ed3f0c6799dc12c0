#!/usr/bin/env bash
# Runs the four stages of the real cloud-init with the user data in /seed, on the machine that cycle.py boots.
set -euo pipefail

# The machine is an overlay of the real one, whose own settings could name a real metadata service.
mount --mkdir -t tmpfs tmpfs /etc/cloud
mount --mkdir -t tmpfs tmpfs /var/lib/cloud
# These modules read the keys of our user data. The others would change disks, users and SSH.
cat >/etc/cloud/cloud.cfg <<'CONFIG'
datasource_list: [NoCloud]
datasource: {NoCloud: {seedfrom: /seed/, fs_label: null}}
network: {config: disabled}
system_info: {distro: debian}
cloud_init_modules: [write-files]
cloud_config_modules: [runcmd]
cloud_final_modules: [package-update-upgrade-install, scripts-user]
CONFIG

log=/result/cloud-init.log
trap 'tail -n 40 "$log"' ERR
{
	cloud-init init --local
	cloud-init init
	cloud-init modules --mode config
	cloud-init modules --mode final
} >"$log" 2>&1
cloud-init status | grep -x 'status: done' >/dev/null
# cloud-init only warns about user data that it does not understand.
if grep -F WARNING "$log"; then exit 1; fi
