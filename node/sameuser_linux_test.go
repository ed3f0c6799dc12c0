//go:build !otheros

package node

import (
	"net/http"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

// A node of the first release does not sign. While it is a member, its user is trusted, but not
// everything that this user's processes pass on.
func TestUnsignedRequestsOfTheSameUser(t *testing.T) {
	t.Parallel()
	n := open(t, peered(t, "a"))
	waitReady(t, n)
	url := "http://" + n.PeerAddr() + "/v1/snapshot"
	if got := statusFor(t, "GET", url, "", "", "Accept", wire.ContentTypeMerge); got != http.StatusForbidden {
		t.Errorf("without a member of the first release: %d", got)
	}
	url = unsignedURL(n) + "/v1/snapshot"
	if got := statusFor(t, "GET", url, "", "", "Accept", wire.ContentTypeMerge); got != http.StatusOK {
		t.Errorf("an old node: %d", got)
	}
	if got := statusFor(t, "GET", url, "", ""); got != http.StatusForbidden {
		t.Errorf("a GET that a page can cause: %d", got)
	}
}
