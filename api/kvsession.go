package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/literal"
)

// replicasParam is the query parameter with which a write waits for other nodes.
const replicasParam = "replicas"

// errUnconfirmed reports that a write has taken effect, but that too few nodes have confirmed it.
var errUnconfirmed = errors.New("too few replicas")

// fetchAsked prepares a read that asks for a majority.
func (k keys) fetchAsked(ctx context.Context, q url.Values) error {
	if !q.Has(replicasParam) {
		return nil
	}
	if q.Get(replicasParam) != wire.ReplicasMajority {
		return Invalid(replicasParam, "must be majority for a read")
	}
	return k.fetchMajority(ctx)
}

func (k keys) fetchMajority(ctx context.Context) error {
	if err := k.FetchMajority(ctx); err != nil {
		return &FieldError{Field: replicasParam, Kind: ErrUnavailable, Reason: "is out of reach: " + err.Error()}
	}
	return nil
}

// begin waits until this node has reached the position of a client. Its errors name the header, so that clients can tell a position
// that is out of reach from a node that is.
func (k keys) begin(ctx context.Context, after string) (Session, error) {
	s, err := k.BeginSession(ctx, after)
	if !errors.Is(err, ErrUnavailable) {
		return s, err
	}
	if _, err := k.BeginSession(ctx, ""); err != nil {
		return nil, err // the position is not the cause, so the client must keep it
	}
	return nil, &FieldError{Field: wire.HeaderAfter, Kind: ErrUnavailable, Reason: "names changes that this node has not received: " +
		"ask another node, or repeat the request without the header to use what this node has"}
}

// inSession runs h after the position of the request, and adds the new position to any response.
func (k keys) inSession(h handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		s, err := k.begin(r.Context(), strings.Join(r.Header[wire.HeaderAfter], ","))
		if err != nil {
			return err
		}
		recorderOf(w).session = s
		return h(w, r.WithContext(s))
	}
}

// replicated holds the response of h back until as many nodes have its write as the request asks for.
func (k keys) replicated(h handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		want, err := k.askedReplicas(r)
		if err != nil {
			return err
		}
		if want == 0 {
			return h(w, r)
		}
		recorderOf(w).session.WantReplicas(want)
		held := &capture{ResponseWriter: w}
		refusal := h(held, r)
		if refusal != nil && !errors.Is(refusal, ErrNotFound) { // a deletion or an expiry also applies to a key that arrives later
			return refusal
		}
		endTurn(w)
		if err := k.confirm(r.Context(), want); err != nil {
			return err
		}
		if refusal != nil {
			return refusal
		}
		w.WriteHeader(held.status)
		_, _ = w.Write(held.body.Bytes()) // the client may be gone
		return nil
	}
}

// confirm waits until as many nodes have the writes of a session as it wants.
func (k keys) confirm(session context.Context, want Replicas) error {
	have, err := k.AwaitReplicas(session, want, wire.MaxReplicasWait)
	if errors.Is(err, ErrOutcomeUnknown) {
		return &FieldError{Field: replicasParam, Kind: ErrOutcomeUnknown, Reason: "was not reached: " + err.Error()}
	}
	if err != nil {
		return &FieldError{Field: replicasParam, Kind: errUnconfirmed, Reason: fmt.Sprintf(
			"was not reached in time: the write is in effect and on the disks of %d node(s); the others receive it when they can", have)}
	}
	return nil
}

// askedReplicas returns the number of nodes that a write asks for, or 0. It refuses a number that the cluster cannot provide now.
func (k keys) askedReplicas(r *http.Request) (want Replicas, err error) {
	if r.URL.RawQuery == "" {
		return 0, nil
	}
	q := r.URL.Query() // the handler rejects a malformed query
	if !q.Has(replicasParam) {
		return 0, nil
	}
	return k.parseReplicas(q.Get(replicasParam))
}

// parseReplicas is askedReplicas for the value of the parameter.
func (k keys) parseReplicas(text string) (want Replicas, err error) {
	switch text {
	case wire.ReplicasMajority:
		want = ReplicasMajority
	case wire.ReplicasAll:
		want = ReplicasAll
	default:
		n, err := literal.Whole(text)
		if err != nil || n < 1 || n > maxReplicas {
			return 0, Invalid(replicasParam, "must be majority, all, or a number of nodes from 1 to %d", maxReplicas)
		}
		want = Replicas(n)
	}
	if err = k.CheckReplicas(want); errors.Is(err, ErrUnavailable) {
		return 0, &FieldError{Field: replicasParam, Kind: ErrUnavailable, Reason: "is out of reach: " + err.Error()}
	}
	return want, err
}

// maxReplicas is more than the nodes of any cluster.
const maxReplicas = 1000
