// Package shadow counts the calls that shadow limits would have denied, by limit and by agent.
//
// The counts cover one process, and their memory and their labels are bounded. All calls may be
// concurrent.
package shadow
