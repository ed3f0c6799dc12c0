// Package glob matches names against patterns with '*' and '?', and selects one of several
// matching patterns. The selection depends only on the patterns, not on their order, so that
// all nodes select the same one.
//
// It selects the policy of an agent and the price of a model. All types are immutable and safe
// for concurrent use.
package glob
