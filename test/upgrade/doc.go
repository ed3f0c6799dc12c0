// Package upgrade tests that this version of clawd is compatible with the releases, which the file
// "releases" lists. The package contains only tests.
//
//   - The data of every release must open. Each release has written a small data set into testdata,
//     so these tests need no old binary, and `make unit` runs them.
//   - The last release must work in one cluster with this version. `make upgrade-test` builds it, and
//     upgrades real processes one by one under load, as docs/operate/upgrade.md describes. No
//     acknowledged write may be lost, and no call may fail if it is repeated at another node.
//   - The clients since 0.11.0 must work with this version, and the nodes of older releases must
//     be refused. `make upgrade-test FORM=long` builds all releases for that. It also lets each of
//     them write more data than we want to commit.
package upgrade
