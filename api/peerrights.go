package api

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/access"
	"github.com/openclaw/clawd/api/wire"
)

// PeerRights answers the questions of other nodes for rights to strict limits and for tokens of pools. A [PeerBackend] may implement it.
type PeerRights interface {
	// Rights returns the answer to a question, both as JSON.
	Rights(ctx context.Context, r PeerRequest) (answer []byte, err error)
}

// rightsRoute returns the route for such questions.
func rightsRoute(b PeerRights) route {
	return route{http.MethodPost, "/v1/rights", access.Open, func(w http.ResponseWriter, r *http.Request) error {
		return withMessage(w, r, func(m PeerRequest) error {
			answer, err := b.Rights(r.Context(), m)
			if err != nil {
				return err
			}
			w.Header().Set("Content-Type", wire.ContentTypeJSON)
			_, _ = w.Write(answer) // if the node has disconnected, the next answer repeats a budget, and a bucket refills
			return nil
		})
	}}
}
