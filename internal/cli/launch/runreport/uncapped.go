package runreport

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

// Add counts a call.
func (u *Uncapped) Add(route string) {
	u.Calls++
	if len(u.Routes) < namedRoutes && !slices.Contains(u.Routes, route) {
		u.Routes = append(u.Routes, route)
	}
}

func (u *Uncapped) line() string {
	return fmt.Sprintf("%s may have started paid work or storage at the provider, which is not capped: %s",
		calls(u.Calls), strings.Join(u.Routes, ", "))
}
