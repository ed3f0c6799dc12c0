// Package pki creates and reads the certificates of a cluster without an external authority: one authority, and a certificate
// for each node, server and client.
//
// The certificate of a node contains its node ID as the DNS name "<16 hex digits>.node.clawd". A node takes its identity
// from its certificate, and its peers accept messages under this identity only. The name cannot be resolved, so that no
// server certificate is accidentally valid for a node. Edge nodes share a certificate with the name "edge.clawd".
//
// The package never contacts a node, and only [Replace] overwrites a private key. Its functions are safe for concurrent use.
// The files that they write are on disk when they return.
package pki
