// Package doorkeeper bounds the connections of a listener, in all and from one address, so that whoever opens them
// without end exhausts neither the process's descriptors nor what others need.
//
// A [Door] is a net.Listener around another. A connection beyond a bound gets an error response, where the listener
// speaks plain HTTP, and closed; it is never kept waiting, and it is counted. The package decides by numbers alone: it
// never looks at what is sent, and knows no callers.
//
// All methods may be called concurrently.
package doorkeeper
