# shellcheck shell=bash
# The life of an edge instance, on the machine that cycle.py boots. It has no data volume.
say() { echo "terraform-apply-test:   $*"; }
mock_has() { [ "$(curl -fsS "$IMDS/mock/$1")" = "$2" ]; }

say "the node finds the full node by its tag, and decides"
/cloud-init.sh
eventually mock_has hook-ready CONTINUE
clawd-local consume bot --tokens 7 >/dev/null
[ -z "$(find /var/lib/clawd -mindepth 1 -newer /seed/user-data)" ]

say "the node sends its last report before the instance ends"
curl -fsS -o /dev/null -X POST "$IMDS/mock/lifecycle-state?Terminating"
curl -fsS -o /dev/null -X POST "$IMDS/mock/autoscaling/target-lifecycle-state?Terminated"
eventually mock_has described Terminating
systemctl is-active --quiet clawd
curl -fsS -o /dev/null -X POST "$IMDS/mock/lifecycle-state?Terminating:Wait"
eventually mock_has hook-drained CONTINUE
[ "$(systemctl show clawd --value --property ActiveState)" = inactive ]
