// Package network opens the sockets of a node, and reads and chooses its addresses.
package network
