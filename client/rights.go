package client

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/api/wire"
)

// Values of LimitState.Reason.
const (
	ReasonRightsElsewhere = wire.ReasonRightsElsewhere
	ReasonNoRights        = wire.ReasonNoRights
)

// LackOfRights describes why a strict limit denied the call although it may not be exhausted, so that another node may
// allow it. It returns "" for all other decisions.
func (d Decision) LackOfRights() string {
	for i := range d.Limits {
		l := &d.Limits[i]
		if l.Remedy != "" {
			return fmt.Sprintf("limit %s/%s is locked: %s", l.Policy, l.Name, l.Remedy)
		}
		switch l.Reason {
		case ReasonNoRights:
			return fmt.Sprintf("the node has no rights to limit %s/%s", l.Policy, l.Name)
		case ReasonRightsElsewhere:
			nodes := make([]string, len(l.Elsewhere))
			for j, h := range l.Elsewhere {
				nodes[j] = h.Node + " (no answer)"
				if h.Remedy != "" {
					nodes[j] = fmt.Sprintf("%s (forgotten: %s)", h.Node, h.Remedy)
				}
				if h.Remaining != nil {
					nodes[j] = fmt.Sprintf("%s (%s left)", h.Node, h.Remaining)
				}
			}
			return fmt.Sprintf("other nodes have the rights to limit %s/%s: %s", l.Policy, l.Name, strings.Join(nodes, ", "))
		}
	}
	return ""
}
