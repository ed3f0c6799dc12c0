package api

import (
	"fmt"
	"time"

	"github.com/openclaw/clawd/internal/access"
)

// The key of a suspended person stays valid, so that the person can see why calls are denied, and so
// that the calls from before are billed. It changes nothing else.

var errSuspended = fmt.Errorf("%w: the holder of this API key is suspended, so it can only read, and settle earlier calls: ask an administrator",
	ErrForbidden)

// lateReports is how long a node takes such a key's word that a call came before the suspension.
const lateReports = time.Hour

// PermitChange returns an error if the holder of the caller's key is suspended.
func PermitChange(c *access.Caller) error {
	if c.SuspendedAt() != 0 {
		return errSuspended
	}
	return nil
}

// permitReport is PermitChange for the usage of a call at a time in unix ms; 0 is now.
func permitReport(c *access.Caller, calledAt int64, now func() time.Time) error {
	since := c.SuspendedAt()
	if since == 0 {
		return nil
	}
	isEarlier := calledAt != 0 && calledAt <= since
	if isEarlier && now().Sub(time.UnixMilli(since)) < lateReports {
		return nil
	}
	return errSuspended
}
