// Package guarantee checks the guarantees of docs/guide/concepts.md for connected nodes, as the
// guide words them. Real replicas run in virtual time, on up to nine nodes and with capacities from 1.
package guarantee
