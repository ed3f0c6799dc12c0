#!/usr/bin/env bash
# Prints the hand-written words of each page of the manual, beside those of the last release.
# Text between the markers of a generator does not count.
set -euo pipefail
cd "$(dirname "$0")/.."

# words prints a line with a column, a page and its words, for each page below the working directory.
words() {
	find README.md CONTRIBUTING.md CHANGELOG.md docs bench -name '*.md' -not -path '*/node_modules/*' -exec awk -v column="$1" '
		/:begin -->$/ { generated = 1 }
		!generated { count[FILENAME] += NF }
		/:end -->$/ { generated = 0 }
		END { for (page in count) print column, page, count[page] }' {} +
}

if ! release=$(tools/previous-source.sh); then
	echo "The words of the manual are not compared, because this checkout lacks the last release." >&2
	exit 0
fi
printf '%7s %7s %7s  %s\n' now release change page
{ words now && cd "$release" && words release; } | awk '
	function row(now, release, name) { printf "%7d %7d %+7d  %s\n", now, release, now - release, name }
	{ count[$1, $2] = $3; sum[$1] += $3; pages[$1]++; all[$2] }
	END {
		for (page in all) printf "%7d %7d %+7d  %s\n", count["now", page], count["release", page],
			count["now", page] - count["release", page], page | "sort -k4"
		close("sort -k4")
		row(sum["now"], sum["release"], "all words")
		row(pages["now"], pages["release"], "all pages")
	}'
