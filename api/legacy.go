package api

import "strings"

// withoutWriter returns the version as nodes of the first release write it, for clients with such a tag. The tag is the same
// for two writes that two nodes made at the same instant. So it protects a write as well as in the first release, but it does
// not prove that a client has the current content.
func withoutWriter(version string) string {
	instant, _, _ := strings.Cut(version, "-")
	return instant
}
