#!/usr/bin/env bash
# What people do at a gateway, on any platform. The shell has the administrator's variables.
#   people.sh import PAGE     follows the section "Add people" of docs/operate/gateway.md
#   people.sh use URL CA      lets a member and a lead do their everyday tasks at the gateway
set -euo pipefail
trap 'echo "people.sh: line $LINENO has failed" >&2' ERR

if [ "$1" = import ]; then
	printf '%s\n' 'Person,Team,Budget,Team budget' ada,research,250,1500 bob,research,250, >people.csv
	eval "$(grep '^clawd team import' "$2")"
	clawd team key bob --lead >lead.env
	exit
fi

url=$2 ca=$3
as() { # FILE COMMAND...
	# The name in the files has no DNS record here.
	sed -i -E "s#https://[^/ ']+#$url#" "$1"
	# shellcheck disable=SC2016
	env -i PATH="$PATH" HOME="$PWD" CLAWD_CA_FILE="$ca" sh -c '. "./$0" && exec "$@"' "$@"
}
cp keys/ada.env leaked.env
as keys/ada.env clawd key rotate --file keys/ada.env
as keys/ada.env clawd budget list | grep -F '250.00'
if as leaked.env clawd budget list 2>/dev/null; then
	echo "people.sh: the replaced key still works" >&2
	exit 1
fi
as lead.env clawd team add research "colleague-$$" --budget 77/month >colleague.env
as colleague.env clawd budget list | grep -F '77.00'
as lead.env clawd usage | grep 'your team'
as lead.env clawd usage research | grep 'team research'
