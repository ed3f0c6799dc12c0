// Package launch runs a program under a budget of money, for `clawd run`.
//
// Run starts the program, and a keeper serves its calls. The keeper is a process of its own, so that it can stay for the
// processes that outlive the program. A run inside another run uses the keeper of the outer one.
//
// This package connects the packages below it. At the start, adapter reads the settings of the
// program, wiring finds its providers, and terms stores its budgets. A call then passes proxy, the
// front, and the sidecar, which asks the account for a hold. At the end, runreport tells the cost.
//
// All budgets are strict limits on a node: either a cluster, or the node of a State, which all runs of one user share. A hold is
// on the disk of that node before its call is sent, and the usage of a run is there when Run returns. Several processes may call
// Run and runstate.Open with one directory at the same time.
//
// The package does not isolate the program: a program that has a key of its own and ignores the proxy can call the provider.
package launch
