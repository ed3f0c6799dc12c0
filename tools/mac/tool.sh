#!/bin/bash
# Stands for the tool of macOS with the name of this script. It rejects what only GNU's tool accepts.
set -eu

tool=${0##*/}
case $tool in
base64) only_gnu='^-w|^--wrap' ;;
cp | ln | mv) only_gnu='^--.|^-[a-zA-Z]*[tTu]' ;;
date) only_gnu='^--.|^-u?d|%[0-9]*N' ;;
du) only_gnu='^--.|^-[a-z]*b' ;;
find) only_gnu='^-(printf|regextype|executable|readable)$' ;;
grep) only_gnu='^-[a-zA-Z]*P|^--perl' ;;
install) only_gnu='^--.|^-[Dt]' ;;
sed) only_gnu='^--.|^-[nE]*[isz]$' ;;
stat) only_gnu='^--.|^-c' ;;
tar) only_gnu='^--(sort|mtime|transform|wildcards)' ;;
xargs) only_gnu='^-[ad]' ;;
flock | nproc | setsid | tac | timeout | zcat) # Apple's zcat reads only files that end with .Z.
	echo "$tool: macOS lacks this command" >&2
	exit 127
	;;
*) only_gnu='^--.' ;;
esac
for word in "$@"; do
	if [[ $word =~ $only_gnu ]]; then
		echo "$tool: macOS does not accept $word" >&2
		exit 64
	fi
done
exec "$(command -pv "$tool")" "$@"
