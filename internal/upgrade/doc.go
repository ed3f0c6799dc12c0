// Package upgrade tests that this version of clawd is compatible with the previous one: on the wire, and on the same
// data, in both directions. Real processes of both binaries form one cluster, which is upgraded node by node under load,
// as docs/operate/operations.md describes. No acknowledged write may be lost, and no call may fail if it is retried at
// another node.
//
// `make upgrade-test` builds the previous version (scripts/previous.sh) and passes its binary to the test. The package
// contains only tests.
package upgrade
