// Package episode remembers the denials of one node for seven days, so that an operator can answer
// "why was this customer denied last night?".
//
// A log of all denials would grow with the traffic, and a flood is nearly all denials. The node
// therefore keeps episodes: the denials of one agent by one limit for one cause, with no long gap
// between them. An agent that is denied 40,000 times from 02:00 to 02:30 has one episode.
//
// The number of episodes is fixed. When the table is full, the tenant with the most episodes loses
// one, of its policy with the most episodes. Suppose that a policy for customers has 200 episodes,
// and a million addresses are then denied by a policy for logins. The logins fill the rest of the
// table, and from then on displace only each other. The table remembers up to which time a policy
// has lost episodes, so that an explanation can say that it is incomplete.
//
// Episodes are not replicated. A [Table] is safe for concurrent use, and lives in memory; its node
// saves it to one file from time to time.
package episode
