package sidecar

import (
	"log/slog"
	"regexp"
	"strings"

	"github.com/openclaw/clawd/ratelimit"
)

var (
	// modelInPath matches a method of a model in Google's style.
	modelInPath = regexp.MustCompile(`(?i)/models/([^/:]+):\w+$`)
	// bulkJob matches the routes that train or run a model on whole files. No allowance comes near their cost.
	bulkJob = regexp.MustCompile(`/(batchpredictionjobs|tuningjobs|fine-tunes|model-invocation-job|model-customization-jobs)$`)
)

// unknownEndpoint is that of a route which no reader knows.
func unknownEndpoint(p routePath) endpoint {
	e := endpoint{cost: unknown, read: readUnknown}
	if m := modelInPath.FindStringSubmatch(p.clean); m != nil {
		e.model = m[1]
	}
	if bulkJob.MatchString(p.own) {
		e.read = func(r *request) {
			readUnknown(r)
			r.unmetered("the provider bills this job by files that clawd does not see: " + withoutClawd)
		}
	}
	return e
}

// readUnknown estimates a request by the members that most interfaces have.
func readUnknown(r *request) {
	r.treatAsUnknown("clawd does not know this route, so it cannot tell what the call costs: use a route that the guide of the sidecar lists")
	if strings.HasPrefix(r.contentType, "multipart/") {
		r.readFields()
	} else {
		r.members(r.readUnknownMember)
	}
	if r.unreadable && r.call.Model == "" { // such as an upload, or no body at all
		r.unreadable = false
		r.attached = len(r.body)
	}
}

// treatAsUnknown has a node apply the assumptions for an unknown route, if the agent's limits allow that.
func (r *request) treatAsUnknown(why string) {
	r.call.Route = ratelimit.RouteUnknown
	r.expects.anything = true
	r.hasFee(why)
}

func (r *request) readUnknownMember(name []byte) {
	switch string(name) {
	case "model":
		r.readModel()
	case "parameters":
		r.s.Object(r.readUnknownSetting)
	default:
		r.readUnknownSetting(name)
	}
}

func (r *request) readUnknownSetting(name []byte) {
	switch string(name) {
	case "max_tokens", "max_completion_tokens", "max_output_tokens", "max_tokens_to_sample":
		r.readMaximum()
	case "n":
		r.readChoices()
	default:
		r.content()
	}
}

// reportUncapped reports a call that the provider has accepted without stating a cost, so that it may have started paid work.
func (c *call) reportUncapped() {
	if c.to.free {
		return
	}
	c.to.metrics.uncapped.Inc()
	if c.onUncapped != nil {
		c.onUncapped(c.route.upstream + c.route.escaped)
		return
	}
	s := c.server
	s.lines.Log(s.opts.API.Logger, slog.LevelWarn, s.gateway.Now(), "a call may have started paid work at the provider, which is not capped",
		"agent", c.hold.Agent, "upstream", c.to.name, "path", c.route.escaped)
}
