// Package control knows what operators have done to agents: which agents are stopped, suspended,
// reset, deleted or topped up, and for which limits enforcement is off. It keeps these facts in
// registers. It never touches the buckets of agents; package bucket applies the facts to them.
//
// All methods are safe for concurrent use. Those that a decision calls take no lock. A change is
// durable after the commit.Wait that its call returns.
package control
