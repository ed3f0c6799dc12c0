// Package sizing forecasts how many tokens a model will return for a call, so that a hold need
// not cover the longest possible answer.
//
// A [Book] keeps the lengths of the latest answers for each agent and model, and for each tenant
// and model, which serves agents without a history. The forecast is their 95th percentile. It is
// always the length of a real answer, and assumes nothing about the distribution: a mixture of
// titles and reports has no useful mean or deviation.
//
// The package only computes: it has no clock, randomness or I/O. Any input is valid; a forecast
// is between 0 and the limit that the caller passes, and memory is bounded by the number of
// records. A Book is not safe for concurrent use.
package sizing
