#!/usr/bin/env bash
# Installs the tools, builds the package, and runs cycle.py in a network namespace that reaches nothing else. Needs root.
#   terraform/test/apply/run.sh NFPM
set -euo pipefail

cd "$(dirname "$0")/../../.."
tools/need.sh rpm=rpm ip=iproute2 unshare=util-linux losetup=mount resize2fs=e2fsprogs curl=curl systemctl=systemd cloud-init=cloud-init
terraform=$(tools/terraform.sh)
provider=$(tools/conda-tool.sh terraform-provider-aws terraform-provider-aws 6.46.0)
moto=$(tools/moto.sh)
aws=$(tools/pytool.sh awscli 1.45.11 awscli==1.45.11)/bin/aws
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

go run ./tools/release package -nfpm "$1" -version v0.0.0-test -binary bin/clawd -out "$work/dist" -platforms "linux/$(go env GOARCH)" -formats rpm
unshare --net env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME="$work" \
	"$(dirname "$moto")/python" -B terraform/test/apply/cycle.py "$work" "$terraform" "$provider" "$aws"
