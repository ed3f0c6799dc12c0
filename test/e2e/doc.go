// Package e2e tests the clawd binary with real processes, sockets and disks, as an operator uses it. Clients record every
// response. With -short, loads and repetitions are smaller; no check is left out. Files whose tests need root, for network
// namespaces or mounts, have the build tag root; `make e2e-root` runs them.
package e2e
