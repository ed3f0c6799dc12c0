// Package launch runs a program under a budget of money, for `clawd run`.
//
// Run starts the program, and a keeper serves its calls. The keeper is a process of its own, so that it can stay for the
// processes that outlive the program. A run inside another run uses the keeper of the outer one.
//
// Calls reach the sidecar of the keeper in three ways: through base URLs, through an HTTPS proxy that ends TLS for the hosts of
// providers and tunnels all other connections, and through a port to which a script redirects Node.js. Each way serves only the
// user of the run. The program gets stand-ins for the providers' keys, which the keeper replaces in the calls that it forwards.
// An adapter reads the settings of a known agent, and adds what keeps its calls inside the run. It never writes the user's files.
// An agent that the program starts gets its adapter through a shim in PATH.
//
// All budgets are strict limits on a node: either a cluster, or the node of a State, which all runs of one user share. A hold is
// on the disk of that node before its call is sent, and the usage of a run is there when Run returns. Several processes may call
// Run and OpenState with one directory at the same time.
//
// The package does not isolate the program: a program that has a key of its own and ignores the proxy can call the provider.
package launch
