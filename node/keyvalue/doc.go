// Package keyvalue is the key-value store of a node, with the feed of its changes.
//
// A value is a register, and a counter is the sum of rows in the epoch that its register names. [Feed] keeps the changes of
// the latest flushes. A [Watch] that falls behind, or resumes with a token, reads the by-sequence index instead, which is
// complete. So watchers need no queue of their own, and each receives the last state of every key.
package keyvalue
