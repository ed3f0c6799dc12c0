package sidecar

import (
	"cmp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/ratelimit"
)

// reach records a further model that the provider may run.
func (r *request) reach(name []byte) {
	model := cmp.Or(r.aliases[string(name)], string(name))
	reached := strings.Fields(r.call.Reaches)
	switch {
	case slices.Contains(reached, model):
	case len(reached) == ratelimit.MaxReached || !isModelName(model) || len(strings.Fields(model)) != 1:
		r.call.OtherModels = true
		r.unmetered("the request names an invalid further model, or too many: correct its fallbacks and advisors")
	default:
		r.call.Reaches = strings.Join(append(reached, model), " ")
	}
}

// advisor records a tool with which the model consults another one.
func (r *request) advisor(tool jsonlex.Scanner) {
	r.reachModelOf(&tool)
	r.unbounded("the maximum of the request does not apply to its advisor: remove that tool")
}

// reachFallbacks looks ahead at a list of such models, each a name or an object.
func (r *request) reachFallbacks() {
	s := r.s
	s.Array(func() {
		if s.Peek() == '"' {
			r.reach(s.Text())
		} else {
			r.reachModelOf(&s)
		}
	})
}

// reachModelOf reads an object that names such a model, directly or in its parameters.
func (r *request) reachModelOf(s *jsonlex.Scanner) {
	s.Object(func(name []byte) {
		switch {
		case string(name) == "model" && s.Peek() == '"':
			r.reach(s.Text())
		case string(name) == "parameters":
			r.reachModelOf(s)
		}
	})
}
