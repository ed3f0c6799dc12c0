// Package adapter keeps the calls of a known agent inside its run.
//
// An adapter reads the settings of its agent, and changes the arguments and the variables with
// which the agent starts. If that is not enough, the adapter warns. It never writes the user's
// files. A Program is not safe for concurrent use until it is prepared.
package adapter
