// Package terms has the rules for what an agent may spend: its budgets and its share of a plan.
//
// A node keeps the budgets durably. The readings of plans are a cache that all runs of a user
// share.
package terms
