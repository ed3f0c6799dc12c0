package admin

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

var errNoMajority = fmt.Errorf("%w: issuing an API key needs a majority of the nodes, because this node may have missed the revocation of "+
	"your key; nothing was changed: try another node, remove lost members with 'clawd members forget', or use a key from this node's "+
	"--admin-key-file", api.ErrUnavailable)

// confirmIssuer returns an error unless a majority of the nodes takes the caller's key for valid. Call it
// before the first write of a change that issues a key.
//
// A node that has missed a revocation serves the revoked key until it reconnects, which is the price
// of availability. A key that it issued meanwhile would stay valid for good, on all nodes.
//
// The first key of a cluster has no issuer, and no peer can revoke a key from a file.
func (s *Admin) confirmIssuer(ctx context.Context, by *access.Caller) error {
	if by.Key == "" || by.HasFileKey() {
		return nil
	}
	if s.node.FetchFromMajority(ctx) != nil {
		return errNoMajority
	}
	if by.Recheck(s.node.Now().Wall) == access.Unknown {
		return api.ErrUnauthorized
	}
	return nil
}
