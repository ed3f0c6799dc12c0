// Package ledger tests that the built binary, with its default options, keeps what it has confirmed.
//
// A seeded client writes all kinds of data, from nothing to several times the write buffer, and notes each confirmation in a
// ledger of its own. Nodes are then stopped, killed, or restored from a backup. After each start, they must agree with the ledger.
//
// With -short, the tests take a few fixed steps. Otherwise, -starts random steps follow, which -seed selects.
// TEST_CLAWD_BINARY names another binary to test.
//
// With the build tag accidents, nodes also live through a year of a settable clock, and real faults
// raise the alerts. The package contains only tests.
package ledger
