package claim

import (
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
)

// neededUntil returns the time after which a claim is of no use to a member that lacks it. That
// member may have accepted the same ID just before the claim expired, and can reverse its duplicate
// for one lifetime. longest stands in for the lifetime of a withdrawn claim, which has no value.
func neededUntil(key string, reg *crdt.Register, longest func() time.Duration) int64 {
	const formatAndFlags, timeBytes = 2, 8 // begin the value of every call and event
	switch {
	case strings.HasSuffix(key, ChargeMark):
		return reg.ExpiresAt + (reg.ExpiresAt - reg.Version.WallMS()) // a charge stays with its event
	case len(reg.Value) < formatAndFlags+timeBytes:
		return reg.ExpiresAt + longest().Milliseconds()
	}
	made := crdt.HLC(crdt.NewReader(reg.Value[formatAndFlags:]).Uint64()) // the version changes when the claim is rewritten
	return reg.ExpiresAt + (reg.ExpiresAt - made.WallMS())
}
