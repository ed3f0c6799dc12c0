// Package owner distinguishes the user that runs a node from the other users of the machine.
//
// A listener on loopback is open to every user and every program of the machine.
// What would make one of them an administrator, or give it a copy of the store,
// therefore requires the owner secret, which only the user that runs the node can
// read: creating the first API key, and requests between nodes where neither a
// peer secret nor certificates are configured.
//
// Until a key exists, the node also asks the system for the user of each client, and lets
// other users only spend; see [Clients].
//
// All nodes of a user share the secret, so that a second node joins the first one
// without any setting. It is in the state directory of the user. A copy in each
// data directory serves the administrator's tools when the node runs as a system
// user, and the node itself when its user has no home directory.
package owner
