package membership

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/serf/serf"

	"github.com/openclaw/clawd/internal/platform/errkind"
)

// keyAttempts is the number of requests after which a member that does not respond counts as unreachable. Each response is a
// single packet, which can be lost.
const keyAttempts = 3

// ListKeys returns which members have which gossip keys. Keys are in base64.
func (m *Membership) ListKeys() (*serf.KeyResponse, error) {
	return m.requestKeys((*serf.KeyManager).ListKeys)
}

// InstallKey adds a gossip key to all members.
func (m *Membership) InstallKey(key string) (*serf.KeyResponse, error) {
	return m.requestKeys(func(k *serf.KeyManager) (*serf.KeyResponse, error) { return k.InstallKey(key) })
}

// UseKey makes all members encrypt gossip with an installed key.
func (m *Membership) UseKey(key string) (*serf.KeyResponse, error) {
	return m.requestKeys(func(k *serf.KeyManager) (*serf.KeyResponse, error) { return k.UseKey(key) })
}

// RemoveKey removes a gossip key from all members.
func (m *Membership) RemoveKey(key string) (*serf.KeyResponse, error) {
	return m.requestKeys(func(k *serf.KeyManager) (*serf.KeyResponse, error) { return k.RemoveKey(key) })
}

// requestKeys sends a request about keys to all members, and repeats it if one does not respond: all these requests are
// idempotent. It fails unless all members have executed it; the response contains their number.
func (m *Membership) requestKeys(request func(*serf.KeyManager) (*serf.KeyResponse, error)) (r *serf.KeyResponse, err error) {
	for range keyAttempts {
		if r, err = request(m.Serf.KeyManager()); err == nil {
			return r, nil
		}
	}
	if r == nil || r.NumNodes == 0 {
		return nil, fmt.Errorf("%w: the members were not asked: %w", errkind.Unavailable, err)
	}
	var refusals []string
	for name, text := range r.Messages {
		refusals = append(refusals, name+": "+text)
	}
	slices.Sort(refusals)
	detail := errors.New(strings.Join(refusals, "; "))
	return r, fmt.Errorf("%w: %d of %d members have done it %w", errkind.Unavailable, r.NumResp-r.NumErr, r.NumNodes, detail)
}
