// Package sizing forecasts how many tokens a model will return for a call, so that a hold need
// not cover the longest possible answer.
//
// A [Book] keeps a small record per agent and model, and one per tenant and model for agents
// without a history. A record tracks the mean and the deviation of the logarithm of the answer
// sizes. The bound lies a variable number of deviations above the mean: each answer that
// exceeds the bound raises it, and each answer within the bound lowers it by much less
// (adaptive conformal inference). In the long run, the bound covers the stated fraction of
// answers, whatever their distribution is.
//
// The package only computes: it has no clock, randomness or I/O. Any input is valid; a forecast
// is between 0 and the limit that the caller passes, and memory is bounded by the number of
// records. A Book is not safe for concurrent use.
package sizing
