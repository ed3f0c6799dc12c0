// Package gcpacer starts a garbage collection after an amount of garbage that is constant, except in a large heap.
//
// By default, Go waits for as much garbage as there is live data. That is another 200 MB in a node with a million resident
// agents, and a collection every few hundred calls in a sidecar. The allocation rate depends on neither, and the cells of a
// node contain few pointers, so its more frequent collections are cheap.
//
// The setting applies to the whole process. A Pacer is not safe for concurrent use.
package gcpacer
