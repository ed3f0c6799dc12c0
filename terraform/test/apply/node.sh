# shellcheck shell=bash
# The life of an instance, on the machine that cycle.py boots. A loop device is its data volume.
# shellcheck source=/dev/null
. /test.env
say() { echo "terraform-apply-test:   $*"; }
mock() { curl -fsS "$IMDS/mock/$1"; }
set_mock() { curl -fsS -o /dev/null -X POST "$IMDS/mock/$1?$2"; }
mock_has() { [ "$(mock "$1")" = "$2" ]; }

truncate --size 1G /result/volume
loop=$(losetup --find --show /result/volume)
mkdir -p /dev/disk/by-id
ln -s "$loop" "/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_${VOLUME/-/}"

say "cloud-init runs the user data, which waits for the parameter store"
set_mock refuse-parameters yes
/cloud-init.sh &
eventually mock_has refused yes
# The kernel now releases the device when its file system is unmounted, also if this test fails.
losetup --detach "$loop"
set_mock refuse-parameters ''
wait $!
[ "$(cat /run/clawd-aws/slot)" = "$SLOT" ]
eventually mock_has hook-ready CONTINUE

say "the policies of the module are stored, and a backup is in S3"
has_policy() { clawd-local policy get bots >/dev/null 2>&1; }
eventually has_policy
has_backup() { clawd backup --list "$BACKUPS" | grep '\.tar\.gz' >/dev/null; }
eventually has_backup

say "people are imported, and the module's policies are stored again with prune"
cd /result || exit
certificate=/run/clawd-aws/server.crt
clawd healthcheck --addr https://127.0.0.1:8088 --ca-file $certificate
CLAWD_ADDR=https://127.0.0.1:8080 CLAWD_CA_FILE=$certificate CLAWD_API_KEY_FILE=/run/clawd-aws/admin.key /people.sh import /gateway.md
clawd-local apply -f /run/clawd-aws/limits.json --prune

say "a crashed node starts again while the parameter store fails"
set_mock refuse-parameters yes
before=$(systemctl show clawd --value --property NRestarts)
systemctl kill --signal SIGKILL clawd
restarted() { [ "$(systemctl show clawd --value --property NRestarts)" -gt "$before" ] && systemctl is-active --quiet clawd; }
eventually restarted
set_mock refuse-parameters ''

say "the people use the gateway"
/people.sh use https://127.0.0.1:8088 $certificate

say "the job that extends the file system finds its device"
systemctl start clawd-volume
if setpriv --dump | grep 'bounding set.*sys_resource' >/dev/null; then
	truncate --size 2G /result/volume
	losetup --set-capacity "$loop"
	systemctl start clawd-volume
	[ "$(df --output=size --block-size=1M /var/lib/clawd | tail -n 1)" -gt 1800 ]
else
	say "NOT TESTED: a larger volume gives more space. The kernel extends a mounted file system only with CAP_SYS_RESOURCE, which is missing here"
fi

say "the node drains before the instance ends"
set_mock lifecycle-state Terminating
set_mock autoscaling/target-lifecycle-state Terminated
eventually mock_has described Terminating
systemctl is-active --quiet clawd
set_mock lifecycle-state Terminating:Wait
eventually mock_has hook-drained CONTINUE
if systemctl is-active --quiet clawd || mountpoint -q /var/lib/clawd; then exit 1; fi
