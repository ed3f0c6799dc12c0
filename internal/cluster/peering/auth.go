package peering

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
)

// Header fields of a signed request between nodes. The MAC covers all of them, the method, the target
// and the hash of the body.
const (
	FieldNode  = "X-Clawd-Node"
	FieldTo    = "X-Clawd-To"   // the node that is called
	FieldTime  = "X-Clawd-Time" // unix ms
	FieldNonce = "X-Clawd-Nonce"
	FieldBody  = "X-Clawd-Body" // SHA-256 of it
	FieldMAC   = "X-Clawd-Mac"
)

// MacAge is the maximum difference between the clocks of two nodes, and how long a nonce is stored:
// an older request is rejected because of its age.
const MacAge = 30 * time.Second

// Auth signs requests to other nodes and responses to theirs with a secret that all nodes share, and
// verifies both. It authenticates members, but trusts the node id that a member claims, and does not
// encrypt. If this is not enough, the nodes need certificates.
type Auth struct {
	secret []byte
	Self   crdt.NodeID
	now    func() time.Time
	// Generated is whether the secret is the owner secret and not a configured one.
	Generated bool
	Owner     func(c net.Conn, accepted bool) (uid int, known bool) // of the other end
	Metrics   *Metrics                                              // counts requests without a valid signature; may be nil

	mu       sync.Mutex
	fresh    map[string]struct{} // nonces of this period,
	stale    map[string]struct{} // and of the one before
	rotateAt time.Time
}

// NewAuth returns nil, which neither signs nor verifies, if there is no secret.
func NewAuth(secret []byte, now func() time.Time) *Auth {
	if len(secret) == 0 {
		return nil
	}
	return &Auth{secret: secret, now: now, fresh: map[string]struct{}{}}
}

// Sign adds the header fields to a request with the given body.
func (a *Auth) Sign(req *http.Request, to crdt.NodeID, body []byte) {
	if a == nil {
		return
	}
	var nonce [16]byte
	_, _ = rand.Read(nonce[:]) // never fails
	hash := sha256.Sum256(body)
	h := req.Header
	h.Set(FieldNode, a.Self.String())
	h.Set(FieldTo, to.String())
	h.Set(FieldTime, strconv.FormatInt(a.now().UnixMilli(), 10))
	h.Set(FieldNonce, hex.EncodeToString(nonce[:]))
	h.Set(FieldBody, hex.EncodeToString(hash[:]))
	h.Set(FieldMAC, hex.EncodeToString(a.mac(req.Method, req.URL.RequestURI(), h)))
}

func (a *Auth) mac(method, target string, h http.Header) []byte {
	m := hmac.New(sha256.New, a.secret)
	for _, part := range []string{
		"clawd peer 2", method, target, h.Get(FieldNode), h.Get(FieldTo), h.Get(FieldTime), h.Get(FieldNonce), h.Get(FieldBody),
	} {
		_, _ = io.WriteString(m, strconv.Itoa(len(part))+":"+part)
	}
	return m.Sum(nil)
}

var (
	ErrNotSigned = errors.New("the call is not signed with this cluster's peer secret")
	errNotForUs  = errors.New("the call was signed for another node")
	errOldCall   = errors.New("the call is too old, or from a clock that is not within 30 s of this one")
	errReplayed  = errors.New("the call was made before")
	errOtherBody = errors.New("the body is not the one that was signed")
	errOtherUser = errors.New("the request does not come from a node of the same user with the same state directory; " +
		"to connect such nodes, set --peer-secret-file on all of them")
)

// Check verifies the header of a request and returns the node that sent it.
func (a *Auth) Check(r *http.Request) (crdt.NodeID, error) {
	sent, err := hex.DecodeString(r.Header.Get(FieldMAC))
	if err != nil || !hmac.Equal(sent, a.mac(r.Method, r.URL.RequestURI(), r.Header)) {
		return 0, ErrNotSigned
	}
	if r.Header.Get(FieldTo) != a.Self.String() {
		return 0, errNotForUs
	}
	ms, err := strconv.ParseInt(r.Header.Get(FieldTime), 10, 64)
	now := a.now()
	untimely := now.Sub(time.UnixMilli(ms)).Abs() > MacAge
	if err != nil || untimely && !asksForTime(r) {
		return 0, errOldCall
	}
	node, err := crdt.ParseNodeID(r.Header.Get(FieldNode))
	if err != nil {
		return 0, ErrNotSigned
	}
	if !untimely && !a.first(r.Header.Get(FieldNonce), now) {
		return 0, errReplayed
	}
	return node, nil
}

// first reports whether the nonce is new. Only signed requests get here, so that others cannot fill
// the table.
func (a *Auth) first(nonce string, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	wentBack := a.rotateAt.Sub(now) > 4*MacAge
	if now.After(a.rotateAt) || wentBack {
		a.stale, a.fresh = a.fresh, map[string]struct{}{}
		a.rotateAt = now.Add(2 * MacAge) // a call may be ahead by MacAge and then age as much
	}
	_, seen := a.fresh[nonce]
	_, before := a.stale[nonce]
	a.fresh[nonce] = struct{}{}
	return !seen && !before
}

// Require passes only signed requests to h, with the id of the calling node in their context.
func (a *Auth) Require(h http.Handler) http.Handler {
	if a == nil {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		node, err := a.Check(r)
		if err != nil && a.trustsUnsigned(r) {
			h.ServeHTTP(w, r)
			return
		}
		if errors.Is(err, ErrNotSigned) && a.Metrics != nil {
			a.Metrics.rejected(err)
		}
		// After any other error, the signature has shown that the caller has the secret.
		if errors.Is(err, ErrNotSigned) && a.Generated {
			err = fmt.Errorf("%w: %w", errOtherUser, err)
		}
		if err != nil {
			api.Refuse(w, fmt.Errorf("%w: %w", api.ErrForbidden, err))
			return
		}
		if err := checkBody(w, r); err != nil {
			api.Refuse(w, err)
			return
		}
		out := a.signAnswer(w, r)
		h.ServeHTTP(out, r.WithContext(api.WithPeer(r.Context(), node.String())))
		out.end()
	})
}

// trustsUnsigned reports whether to serve a request without a valid signature. The digest has checksums and no data, so the user
// of the node can always read it to compare nodes.
func (a *Auth) trustsUnsigned(r *http.Request) bool {
	end, ok := r.Context().Value(connKey{}).(*otherEnd)
	digest := r.Method == http.MethodGet && r.URL.Path == "/v1/digest" && r.Header.Get(FieldMAC) == ""
	return a.Generated && ok && digest && end.isOurs(a)
}

// otherEnd is the client of an accepted connection. Its user is looked up once, when a request depends
// on it.
type otherEnd struct {
	conn net.Conn
	once sync.Once
	ours bool
}

func (e *otherEnd) isOurs(a *Auth) bool {
	e.once.Do(func() {
		uid, known := a.Owner(e.conn, true)
		e.ours = known && uid == os.Geteuid()
	})
	return e.ours
}

// checkBody reads the body, and checks that it is the one that was signed.
func checkBody(w http.ResponseWriter, r *http.Request) error {
	body, err := api.PeekPeerBody(w, r)
	if err != nil {
		return err
	}
	hash := sha256.Sum256(body)
	if hex.EncodeToString(hash[:]) != r.Header.Get(FieldBody) {
		return fmt.Errorf("%w: %w", api.ErrForbidden, errOtherBody)
	}
	return nil
}
