package archtest

import (
	"fmt"
	"slices"
	"strings"
)

// importable are the packages of the product outside internal/: the stable ones, and the main parts of a node.
var importable = []string{
	"api", "api/wire", "client", "cmd/clawd", "crdt", "mlrefill", "node", "ratelimit", "rating", "sidecar", "storage",
}

func onlyStablePackagesAreImportable() rule {
	return rule{"only stable packages can be imported", func(files []source) (lines []string) {
		for _, f := range files {
			exempt := within(f.pkg, "internal") || slices.ContainsFunc(unrestricted, func(tree string) bool { return within(f.pkg, tree) })
			if !exempt && !slices.Contains(importable, f.pkg) {
				lines = append(lines, fmt.Sprintf("%s: other modules could import package %s; move it under internal/", f.path, f.pkg))
			}
		}
		return lines
	}}
}

// groupOf returns the top-level directory of a package. Each directory directly under internal/ counts as one.
func groupOf(pkg string) string {
	first, rest, _ := strings.Cut(pkg, "/")
	if first != "internal" {
		return first
	}
	second, _, _ := strings.Cut(rest, "/")
	return first + "/" + second
}

func noGroupsImportEachOther() rule {
	return rule{"no two top-level directories import each other", func(files []source) (lines []string) {
		witnesses := make(map[[2]string]string) // by importer and imported group: a file with such an import
		for _, f := range files {
			if f.test {
				continue
			}
			for _, imp := range f.ours() {
				witnesses[[2]string{groupOf(f.pkg), groupOf(imp)}] = f.path
			}
		}
		for pair := range witnesses {
			back, exists := witnesses[[2]string{pair[1], pair[0]}]
			if exists && pair[0] < pair[1] {
				lines = append(lines, fmt.Sprintf("%s and %s import each other, in %s and %s", pair[0], pair[1], witnesses[pair], back))
			}
		}
		slices.Sort(lines)
		return lines
	}}
}
