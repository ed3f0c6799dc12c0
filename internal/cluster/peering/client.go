package peering

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/internal/net/readloop"
)

// Timeouts of requests to near peers; see Distances. A pull replaces a lost push. The others
// are streams, so only the time without data is limited.
const (
	peerDialTimeout = time.Second
	pushTimeout     = 3 * time.Second
	PullSilence     = 10 * time.Second
)

// maxAnswer limits the responses that are not streams.
const maxAnswer = 4 << 20

// FieldClusterID is the header field with the cluster id of the node that calls.
const FieldClusterID = "X-Clawd-Cluster"

// Client sends the requests of the synchronisation protocol. It does not decode messages.
type Client struct {
	http      *http.Client
	clusterID *membership.ClusterID
	Auth      *Auth                  // nil = calls are not signed
	Certs     *listener.Certificates // nil = calls are not encrypted
	Distances Distances
}

// NewClient returns a client that signs its requests with auth, unless auth is nil.
func NewClient(network network.Network, cluster *membership.ClusterID, auth *Auth) *Client {
	c := &Client{clusterID: cluster, Auth: auth}
	network = directNetwork{network}
	c.http = &http.Client{CheckRedirect: noRedirect, Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return c.dial(ctx, network, addr) },
		DialTLSContext: func(ctx context.Context, _, name string) (net.Conn, error) {
			addr, _ := ctx.Value(addrKey{}).(string)
			host, _, err := net.SplitHostPort(name)
			if err != nil {
				return nil, err
			}
			ctx, cancel := context.WithTimeout(ctx, c.Distances.TimeoutForAll(2*peerDialTimeout))
			defer cancel()
			return c.Certs.Dial(ctx, network, addr, host)
		},
		DisableCompression:    true, // pages are varints already
		MaxIdleConnsPerHost:   32,   // questions for rights come many at a time; all peers together must fit into the peer listener
		IdleConnTimeout:       time.Minute,
		ResponseHeaderTimeout: 10 * time.Second,
	}}
	return c
}

// directNetwork dials connections whose small messages are cheap.
type directNetwork struct{ network.Network }

// Dial implements network.Network.
func (n directNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return readloop.Direct(c), nil
}

// noRedirect treats a redirect as a normal response, so that a peer cannot redirect the data of
// this node elsewhere.
func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// addrKey is where in the context of a call the address is that its node is at.
// The URL has the node's name, so that a connection is used again for the node
// that it was verified for, and for no other that has got its address.
type addrKey struct{}

// url is where a path of a node is.
func (c *Client) url(ctx context.Context, m membership.Member, path string) (context.Context, string) {
	if c.Certs == nil {
		return context.WithValue(ctx, nodeKey{}, m.Node), "http://" + m.Peer + path
	}
	_, port, _ := net.SplitHostPort(m.Peer) // the dial complains
	return context.WithValue(ctx, addrKey{}, m.Peer), "https://" + net.JoinHostPort(pki.NodeName(m.Node.String()), port) + path
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Merge pushes pages and returns the peer's acknowledgement. An api.ErrGap means that the peer lacks earlier rows, which
// it will pull.
func (c *Client) Merge(ctx context.Context, m membership.Member, frames []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeoutOfPush(m.Node, len(frames)))
	defer cancel()
	body, err := c.call(ctx, http.MethodPost, m, "/v1/merge", frames)
	if err != nil {
		return nil, err
	}
	return readAll(body)
}

// Pull asks for what the peer has and this node lacks; the caller reads the
// stream and closes it.
func (c *Client) Pull(ctx context.Context, m membership.Member, request []byte) (io.ReadCloser, error) {
	return c.call(ctx, http.MethodPost, m, pullPath, request)
}

const (
	pullPath     = "/v1/pull"
	priorityPath = "/v1/priority"
)

// AuditLog asks a peer for a page of its audit log.
func (c *Client) AuditLog(ctx context.Context, m membership.Member, query []byte) ([]byte, error) {
	return c.ask(ctx, m, "/v1/audit-log", query)
}

// Refusals asks a peer which calls it has refused.
func (c *Client) Refusals(ctx context.Context, m membership.Member, query []byte) ([]byte, error) {
	return c.ask(ctx, m, "/v1/refusals", query)
}

// Traffic asks a peer for a part of its history of calls.
func (c *Client) Traffic(ctx context.Context, m membership.Member, query []byte) ([]byte, error) {
	return c.ask(ctx, m, "/v1/traffic", query)
}

// ask sends a request whose answer is one message.
func (c *Client) ask(ctx context.Context, m membership.Member, path string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, PullSilence)
	defer cancel()
	body, err := c.call(ctx, http.MethodPost, m, path, request)
	if err != nil {
		return nil, err
	}
	return readAll(body)
}

// samples asks for the peer's samples numbered above after, and measures the round trip.
func (c *Client) samples(ctx context.Context, m membership.Member, after uint64) ([]byte, error) {
	var connected time.Time // the transport calls GotConn in this goroutine
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected = time.Now() }})
	body, err := c.call(ctx, http.MethodGet, m, "/v1/pulse?after="+strconv.FormatUint(after, 10), nil)
	if err != nil {
		return nil, err
	}
	c.Distances.note(m.Node, time.Since(connected))
	return readAll(body)
}

// pulse asks for the state of the peer's clock and disk, without samples.
func (c *Client) pulse(ctx context.Context, m membership.Member) (pulse wire.PeerPulses, err error) {
	answer, err := c.samples(ctx, m, newestPulse)
	if err == nil {
		err = decodeJSON(answer, &pulse)
	}
	return pulse, err
}

// Digest asks for the peer's sums.
func (c *Client) Digest(ctx context.Context, m membership.Member) ([]byte, error) {
	body, err := c.call(ctx, http.MethodGet, m, "/v1/digest", nil)
	if err != nil {
		return nil, err
	}
	return readAll(body)
}

// Snapshot asks for everything the peer has; the caller closes the stream. A near peer sends it
// uncompressed, because compression is slower than a local network.
func (c *Client) Snapshot(ctx context.Context, m membership.Member) (io.ReadCloser, error) {
	req, err := c.request(ctx, http.MethodGet, m, "/v1/snapshot", nil)
	if err != nil {
		return nil, err
	}
	if roundTrip, known := c.Distances.RoundTrip(m.Node); !known || roundTrip > nearEnough {
		req.Header.Set("Accept-Encoding", "gzip")
	}
	body, header, err := c.do(req, m.Node)
	if err != nil || header.Get("Content-Encoding") != "gzip" {
		return body, err
	}
	plain, err := gzip.NewReader(body)
	if err != nil {
		return nil, errors.Join(err, body.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{plain, body}, nil
}

// request returns a signed request to a peer.
func (c *Client) request(ctx context.Context, method string, m membership.Member, path string, body []byte) (*http.Request, error) {
	var content io.Reader
	if body != nil {
		content = bytes.NewReader(body)
	}
	ctx, url := c.url(ctx, m, path)
	req, err := http.NewRequestWithContext(ctx, method, url, content)
	if err != nil {
		return nil, err
	}
	if body != nil {
		req.Header.Set("Content-Type", wire.ContentTypeMerge)
	}
	req.Header.Set("Accept", wire.ContentTypeMerge)
	if id := c.clusterID.Get(); id != 0 {
		req.Header.Set(FieldClusterID, id.String())
	}
	c.Auth.Sign(req, m.Node, body)
	return req, nil
}

func (c *Client) call(ctx context.Context, method string, m membership.Member, path string, body []byte) (io.ReadCloser, error) {
	req, err := c.request(ctx, method, m, path, body)
	if err != nil {
		return nil, err
	}
	answer, _, err := c.do(req, m.Node)
	return answer, err
}

func (c *Client) do(req *http.Request, to crdt.NodeID) (io.ReadCloser, http.Header, error) {
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, nil, err
	}
	if err := c.Auth.verifyAnswer(resp, to); err != nil {
		return nil, nil, err
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, resp.Header, nil
	}
	defer discard(resp.Body)
	return nil, nil, refusal(req.URL.RequestURI(), resp)
}

// refusal makes an answer that is not a success an error of the kind the peer
// had.
func refusal(path string, resp *http.Response) error {
	err := fmt.Errorf("%s answered %s", path, answerText(resp))
	switch resp.StatusCode {
	case http.StatusBadRequest:
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	case http.StatusConflict:
		return fmt.Errorf("%w: %w", api.ErrGap, err)
	case http.StatusForbidden:
		return fmt.Errorf("%w: %w", api.ErrForbidden, err)
	case http.StatusNotFound:
		return fmt.Errorf("%w: %w", api.ErrNotFound, err)
	case http.StatusGone:
		return fmt.Errorf("%w: %w", api.ErrGone, err)
	case http.StatusServiceUnavailable:
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	return err
}

// answerText is the status of an answer and the reason it states, quoted and
// shortened, for the log of this node. It is text of another server: no API
// response may contain it.
func answerText(resp *http.Response) string {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
	text := string(bytes.TrimSpace(body))
	var problem wire.Problem
	if json.Unmarshal(body, &problem) == nil && cmp.Or(problem.Detail, problem.Title) != "" {
		text = cmp.Or(problem.Detail, problem.Title)
	}
	if len(text) > maxReason {
		text = strings.ToValidUTF8(text[:maxReason], "") + "…"
	}
	return fmt.Sprintf("%d %q", resp.StatusCode, text)
}

// maxReason is how much text of another server goes to the log.
const maxReason = 200

func readAll(body io.ReadCloser) ([]byte, error) {
	defer discard(body)
	b, err := io.ReadAll(io.LimitReader(body, maxAnswer+1))
	if err == nil && len(b) > maxAnswer {
		err = errors.New("the answer is too long")
	}
	return b, err
}

// discard reads a short rest so that the connection can be used again.
func discard(body io.ReadCloser) {
	_, _ = io.CopyN(io.Discard, body, 64<<10)
	_ = body.Close()
}
