package admin

import (
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/feature/replica"
)

// checkReleases refuses a change that a node of the previous release would misread.
func (s *Admin) checkReleases(d *replica.Draft) error {
	for _, name := range d.Names {
		if is := d.Later(name); is != nil && is.StatesWindow() {
			return s.node.NeedRevision(membership.RevisionWindows, "would apply a window as a token bucket")
		}
	}
	return nil
}
