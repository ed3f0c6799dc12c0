// Package observability compares dashboards, alert rules and the table of metrics in docs/reference/metrics.md with
// what nodes export.
//
// A real Prometheus scrapes three nodes under a load that uses every feature, and evaluates each query of each panel and
// rule. A query without a result is a mistake, unless the test lists the reason. `make observe-test` installs Prometheus
// and runs the tests.
package observability
