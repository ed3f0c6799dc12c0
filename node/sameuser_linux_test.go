//go:build !otheros

package node

import (
	"net/http"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

// The user of a node may compare digests without a signature, but gets no data.
func TestUnsignedRequestsOfTheSameUser(t *testing.T) {
	t.Parallel()
	n := open(t, peered(t, "a"))
	waitReady(t, n)
	for path, want := range map[string]int{"/v1/snapshot": http.StatusForbidden, "/v1/digest": http.StatusOK} {
		if got := statusFor(t, "GET", "http://"+n.PeerAddr()+path, "", "", "Accept", wire.ContentTypeMerge); got != want {
			t.Errorf("%s: %d, want %d", path, got, want)
		}
	}
}
