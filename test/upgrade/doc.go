// Package upgrade tests that this version of clawd is compatible with the releases: on the wire, and on the same
// data, in both directions. Real processes of both binaries form one cluster, which is upgraded node by node under load,
// as docs/operate/operations.md describes. No acknowledged write may be lost, and no call may fail if it is retried at
// another node.
//
// `make upgrade-test` builds each release (tools/previous.sh), and passes their binaries to the tests.
// The package contains only tests.
package upgrade
