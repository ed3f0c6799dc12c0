package api

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"mime"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// PeerBackend answers the other nodes. A method with a Writer writes its answer in the request's
// encoding. The first Write commits to status 200: an error before it becomes a problem, one after it closes the connection.
type PeerBackend interface {
	// Merge applies a whole pushed page or none of it, and returns the answer in the request's encoding: the
	// acknowledgement, or with ErrGap the position to resume from. Other errors: ErrInvalid (does not decode, wrong
	// checksum, breaks a rule), ErrForbidden (another cluster, another node's origin, forgotten), ErrTooLarge, ErrThrottled,
	// ErrUnavailable.
	Merge(ctx context.Context, r PeerRequest) (answer []byte, err error)
	Pull(ctx context.Context, r PeerRequest, w io.Writer) error
	// Snapshot streams the state for a bootstrapping node from one consistent view.
	Snapshot(ctx context.Context, r PeerRequest, w io.Writer) error
	// Digest sums the data of the node, so that a program can see whether two nodes have converged.
	Digest(ctx context.Context, r PeerRequest, w io.Writer) error
	// PeerPulses returns the samples with a number above after, for consoles that are open on other nodes.
	PeerPulses(after uint64) wire.PeerPulses

	// History tells a node whether a pull can bring all that the node lacks. Like Priority and
	// Compare, it has only the binary form.
	History(ctx context.Context, r PeerRequest, w io.Writer) error
	// Priority is Pull for API keys, stops and policies alone.
	Priority(ctx context.Context, r PeerRequest, w io.Writer) error
	// Compare returns the records of a range of keys that differ from the node's records.
	Compare(ctx context.Context, r PeerRequest, w io.Writer) error

	// AuditLog returns a page of the audit log of this node.
	AuditLog(ctx context.Context, r PeerRequest, w io.Writer) error
	// PeerTraffic tells how many calls this node has decided.
	PeerTraffic(ctx context.Context, r PeerRequest, w io.Writer) error
	// Refusals tells which calls this node has refused.
	Refusals(ctx context.Context, r PeerRequest, w io.Writer) error

	// Rights answers a question for rights to strict limits, or for tokens of pools. Like Decide
	// and Queue, it takes and returns JSON.
	Rights(ctx context.Context, r PeerRequest) (answer []byte, err error)
	// Decide executes conditional writes on their deciding node.
	Decide(ctx context.Context, r PeerRequest) (answer []byte, err error)
	// Queue takes the state of a call in a pool.
	Queue(ctx context.Context, r PeerRequest) (answer []byte, err error)
}

// Encoding is the form of a message between peers.
type Encoding int

// Every peer route accepts both, and answers in the encoding of the request (GET: by Accept, else binary).
const (
	Binary Encoding = iota // wire.ContentTypeMerge
	JSON                   // application/json
)

// PeerRequest is a message from a peer, as bytes. Body is valid until the call returns.
type PeerRequest struct {
	Peer     string // node ID or certificate name, as verified by the listener; "" when peers are not authenticated
	Encoding Encoding
	Body     []byte
}

// peer serves the requests of other nodes. It passes messages on as bytes.
type peer struct {
	PeerBackend
	piece time.Duration // longest time for which a write may block
}

// mergeType is the media type of the binary form without its version parameter.
var mergeType, _, _ = strings.Cut(wire.ContentTypeMerge, ";")

// merge answers POST /v1/merge. A gap gets 409 with the answer as its body, which contains the position to resume from. Other
// errors become problems.
func (p peer) merge(w http.ResponseWriter, r *http.Request) error {
	return withMessage(w, r, func(m PeerRequest) error {
		answer, err := p.Merge(r.Context(), m)
		status := http.StatusOK
		if errors.Is(err, ErrGap) && answer != nil {
			status, err = http.StatusConflict, nil
		}
		if err != nil {
			return err
		}
		w.Header().Set("Content-Type", mediaType(m.Encoding))
		w.WriteHeader(status)
		_, _ = w.Write(answer) // the page is merged even if the peer has disconnected
		return nil
	})
}

func (p peer) pull(w http.ResponseWriter, r *http.Request) error {
	return withMessage(w, r, func(m PeerRequest) error { return p.stream(w, r, m, p.Pull) })
}

func (p peer) digest(w http.ResponseWriter, r *http.Request) error {
	return withoutMessage(r, func(m PeerRequest) error { return p.stream(w, r, m, p.Digest) })
}

func (p peer) snapshot(w http.ResponseWriter, r *http.Request) error {
	source := p.Snapshot
	if r.Header.Get("Accept-Encoding") == "gzip" {
		source = func(ctx context.Context, m PeerRequest, out io.Writer) error {
			w.Header().Set("Content-Encoding", "gzip")
			packed, _ := gzip.NewWriterLevel(out, gzip.BestSpeed) // the level is valid
			if err := p.Snapshot(ctx, m, packed); err != nil {
				w.Header().Del("Content-Encoding") // the answer may still become a problem
				return err
			}
			return packed.Close()
		}
	}
	return withoutMessage(r, func(m PeerRequest) error { return p.stream(w, r, m, source) })
}

// pulse answers GET /v1/pulse.
func (p peer) pulse(w http.ResponseWriter, r *http.Request) error {
	q, err := query(r, "after")
	if err != nil {
		return err
	}
	after, err := sampleNumber("after", q.Get("after"))
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, p.PeerPulses(after))
	return nil
}

// PeekPeerBody returns the body of a peer's request, and leaves it in the request for the handler. The result is valid until that
// handler is called. An oversized body is refused without waiting for it.
func PeekPeerBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	body := new(bufferedBody)
	if err := readBytes(w, r, MaxPeerBody, &body.Buffer); err != nil {
		return nil, err
	}
	r.Body = body
	return body.Bytes(), nil
}

// withMessage reads the message of a POST.
func withMessage(w http.ResponseWriter, r *http.Request, do func(PeerRequest) error) error {
	if _, err := query(r); err != nil {
		return err
	}
	enc, err := encodingOf(r.Header.Get("Content-Type"))
	if err != nil {
		return err
	}
	buf := buffers.Get().(*bytes.Buffer)
	defer releaseBuffer(buf)
	if err := readBytes(w, r, MaxPeerBody, buf); err != nil {
		return err
	}
	if buf.Len() == 0 {
		return Invalid("body", "is empty")
	}
	return do(PeerRequest{Peer: peerName(r), Encoding: enc, Body: buf.Bytes()})
}

// withoutMessage is for the GETs, which choose the form of the answer by Accept.
func withoutMessage(r *http.Request, do func(PeerRequest) error) error {
	if _, err := query(r); err != nil {
		return err
	}
	enc := Binary
	for accepted := range strings.SplitSeq(r.Header.Get("Accept"), ",") {
		base, _, err := mime.ParseMediaType(accepted)
		if err == nil && base == mergeType {
			break
		}
		if err == nil && base == wire.ContentTypeJSON {
			enc = JSON
			break
		}
	}
	return do(PeerRequest{Peer: peerName(r), Encoding: enc})
}

// encodingOf parses a content type. An unknown version of the binary form gets 415, so that the sender tries an older one.
func encodingOf(contentType string) (Encoding, error) {
	base, params, err := mime.ParseMediaType(contentType)
	switch {
	case err != nil:
	case base == wire.ContentTypeJSON:
		return JSON, nil
	case base == mergeType && (params["v"] == "" || params["v"] == "1"):
		return Binary, nil
	}
	return 0, &FieldError{
		Field: "Content-Type", Reason: "must be " + wire.ContentTypeMerge + " or " + wire.ContentTypeJSON, Kind: ErrUnsupported,
	}
}

func mediaType(e Encoding) string {
	if e == JSON {
		return wire.ContentTypeJSON
	}
	return wire.ContentTypeMerge
}

type peerKey struct{}

// WithPeer adds the authenticated node to the context of its request.
func WithPeer(ctx context.Context, node string) context.Context {
	return context.WithValue(ctx, peerKey{}, node)
}

// PeerOf returns the authenticated node that sent a request.
func PeerOf(ctx context.Context) (node string, known bool) {
	node, known = ctx.Value(peerKey{}).(string)
	return node, known
}

// peerName returns the authenticated node, "" without authentication.
func peerName(r *http.Request) string {
	name, _ := PeerOf(r.Context())
	return name
}

// stream writes the answer of source. An error after the first byte closes the connection, so that an incomplete answer is
// never mistaken for a complete one.
func (p peer) stream(
	w http.ResponseWriter, r *http.Request, m PeerRequest, source func(context.Context, PeerRequest, io.Writer) error,
) error {
	out := &lateHeader{w: w, contentType: mediaType(m.Encoding), piece: p.piece}
	err := source(r.Context(), m, out)
	if out.gone {
		return context.Canceled // the peer has disconnected
	}
	if err == nil {
		_, _ = out.Write(nil) // an empty answer has its content type, too
	}
	return err
}

// lateHeader sets the content type with the first byte. Until then, the response may still become a problem.
type lateHeader struct {
	w           http.ResponseWriter
	contentType string
	piece       time.Duration
	begun       bool
	gone        bool // a write failed
}

func (l *lateHeader) Write(b []byte) (int, error) {
	if !l.begun {
		l.begun = true
		l.w.Header().Set("Content-Type", l.contentType)
	}
	// Each write has its own deadline. The writer of a test has no deadlines.
	_ = http.NewResponseController(l.w).SetWriteDeadline(time.Now().Add(l.piece))
	n, err := l.w.Write(b)
	l.gone = l.gone || err != nil
	return n, err
}

// post returns a route that answers a message with what a source writes.
func (p peer) post(path string, source func(context.Context, PeerRequest, io.Writer) error) route {
	return route{http.MethodPost, path, needs(access.Open), everywhere, func(w http.ResponseWriter, r *http.Request) error {
		return withMessage(w, r, func(m PeerRequest) error { return p.stream(w, r, m, source) })
	}}
}

// questionRoute returns the route for one kind of such questions.
func questionRoute(path string, ask func(context.Context, PeerRequest) ([]byte, error)) route {
	return route{http.MethodPost, path, needs(access.Open), everywhere, func(w http.ResponseWriter, r *http.Request) error {
		return withMessage(w, r, func(m PeerRequest) error {
			answer, err := ask(r.Context(), m)
			if err != nil {
				return err
			}
			w.Header().Set("Content-Type", wire.ContentTypeJSON)
			_, _ = w.Write(answer) // each of these protocols allows for a lost answer
			return nil
		})
	}}
}
