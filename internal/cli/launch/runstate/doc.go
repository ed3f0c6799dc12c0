// Package runstate runs the node that the runs of one user share.
//
// Several processes may call Open with one directory at the same time. A hold is on the disk of
// the node before the node grants it.
package runstate
