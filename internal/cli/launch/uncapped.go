package launch

import (
	"fmt"
	"slices"
	"strings"
)

// namedRoutes is the number of routes that a report names.
const namedRoutes = 5

// Uncapped are the calls that may have started paid work at a provider.
type Uncapped struct {
	Calls int `json:"calls"`
	// Routes are those of the first calls, each once.
	Routes []string `json:"routes"`
}

// noteUncapped implements sidecar.Direction.OnUncapped.
func (r *run) noteUncapped(route string) {
	r.count(func(t *tally) {
		u := &t.uncapped
		u.Calls++
		if len(u.Routes) < namedRoutes && !slices.Contains(u.Routes, route) {
			u.Routes = append(u.Routes, route)
		}
	})
}

func (u *Uncapped) line() string {
	return fmt.Sprintf("%s may have started paid work or storage at the provider, which is not capped: %s",
		calls(u.Calls), strings.Join(u.Routes, ", "))
}
