package main

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/client"
)

// namesShown is the number of edge nodes that a row names.
const namesShown = 3

// edgeTable has one row for the edge nodes with the same home and version, so that a hundred of them stay readable.
func edgeTable(info client.ClusterInfo) *table {
	groups := make(map[[2]string][]string)
	for _, e := range info.Edges {
		key := [2]string{cmp.Or(e.Home, "-"), cmp.Or(e.Version, "-")}
		if e.Name == info.Self {
			groups[key] = slices.Insert(groups[key], 0, e.Name+" *")
		} else {
			groups[key] = append(groups[key], e.Name)
		}
	}
	t := newTable("edge nodes", "home", "version", "names")
	for _, key := range slices.SortedFunc(maps.Keys(groups), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		names := groups[key]
		shown := strings.Join(names[:min(len(names), namesShown)], ", ")
		if len(names) > namesShown {
			shown += " and " + itoa(int64(len(names)-namesShown)) + " more"
		}
		t.add(num(itoa(int64(len(names)))), text(key[0]), text(key[1]), text(shown))
	}
	return t
}
