// Package connlimit limits the connections of a listener, in total and per client address, so that one client can
// exhaust neither the file descriptors of the process nor the capacity for other clients.
//
// A [Listener] wraps another one. It counts and closes a connection above a limit at once, after an error response if
// the listener serves plain HTTP. It reads nothing from connections.
//
// All methods may be called concurrently.
package connlimit
