// Package callers tests what a service sees while nodes and workers fail. A small program for each
// client serves customers, through a list of addresses and through HAProxy. The mock model keeps the
// ledger, with which the bills and the prepaid balances must agree. Another test runs such a program
// under real servers, and also counts their sockets and threads.
//
// run.sh prepares the programs, and runs the test in a network namespace that has only loopback.
package callers
