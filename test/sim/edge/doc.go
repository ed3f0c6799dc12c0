// Package edge runs edge nodes and full nodes with real replicas in virtual time. Every message is encoded, delayed and decoded.
//
// The tests compare what all nodes admit with the documented bounds, and the totals of the full nodes with a count of their own.
package edge
