// Package dashboards writes clawd's Grafana dashboards.
//
// Each dashboard is a Go value: rows of panels, each with its questions in
// PromQL. [All] lists them, [Dashboard.JSON] is the file that Grafana imports
// as it is. `make generate` writes deploy/grafana and the Helm chart's copy;
// a test fails when those are not what this package writes.
//
// The metrics a question names are held against real nodes by test/observability.
// Everything here is immutable once made; nothing is durable and nothing starts.
package dashboards
