package dashboards

// Dashboard is a page of rows.
type Dashboard struct {
	UID   string // in links and in the name of the file; never changes
	Title string
	About string
	// Variables beside the data source, job and instance.
	Variables []Variable
	Rows      []Row
}

// Row is a titled group of panels.
type Row struct {
	Title  string
	Height int // of its panels; default 8
	Panels []Panel
}

// Variable is a choice at the top of a page.
type Variable struct{ Name, Label, Query string }

// All lists the dashboards in the order in which they are linked.
func All() []Dashboard {
	return []Dashboard{overview(), cluster(), adaptive(), money(), machine()}
}

// Panels lists all panels of a dashboard.
func (d Dashboard) Panels() []Panel {
	var all []Panel
	for _, r := range d.Rows {
		all = append(all, r.Panels...)
	}
	return all
}

// The latency of decisions is that of these routes.
const decisionLatency = `clawd_http_request_duration_seconds_bucket{route=~".*/(consume|reservations)",method!="GET"}`
