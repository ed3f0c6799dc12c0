// Package rawstore reads a store with Pebble alone, so that a test also sees the records that package storage has no query for.
package rawstore
