package peering

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/net/network"
)

// Gossip supplies the addresses of peers, and everybody with the gossip key can
// advertise any address. So the client authenticates the server at the other end
// of each new connection before it sends anything on it: with certificates by
// the TLS handshake, with a peer secret by one signed request that contains no
// data. Only a node with the secret can sign the answer. Connections are kept
// open, so the proof costs one round trip per connection, not per request.

// AddressPath confirms an address: a node answers 200 if it advertises the
// address in the query, and 421 if it does not. The second answer exposes a
// server that passes the proof on to a member and returns the member's answer.
const AddressPath = "/v1/address"

// proofTimeout limits the proof on a new connection, also to a busy peer.
const proofTimeout = pushTimeout

var (
	errMisdirected = errors.New("the server passes requests on to another node")
	errLeftOver    = errors.New("the server sent more than one answer, or closes the connection")
)

// nodeKey is the context key of the node that a request is for.
type nodeKey struct{}

// dial connects to a peer and returns after the peer has proved that it knows
// the peer secret. Without a secret there is nothing to prove.
func (c *Client) dial(ctx context.Context, network network.Network, addr string) (net.Conn, error) {
	dialing, cancel := context.WithTimeout(ctx, c.Distances.TimeoutForAll(peerDialTimeout))
	defer cancel()
	conn, err := network.Dial(dialing, addr)
	if err != nil || c.Auth == nil {
		return conn, err
	}
	node, _ := ctx.Value(nodeKey{}).(crdt.NodeID)
	if err := c.Auth.proveServer(ctx, conn, node, addr); err != nil {
		return nil, errors.Join(fmt.Errorf("authenticate node %s at %s: %w", node, addr, err), conn.Close())
	}
	return conn, nil
}

// proveServer makes the signed request on a new connection and checks the
// answer. The connection can be used for other requests afterwards.
func (a *Auth) proveServer(ctx context.Context, conn net.Conn, node crdt.NodeID, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, proofTimeout)
	defer cancel()
	unhook := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	resp, in, err := a.askAddress(conn, node, addr)
	if !unhook() {
		return errors.Join(ctx.Err(), err)
	}
	if err != nil {
		return err
	}
	if resp.Close || in.Buffered() > 0 {
		return errLeftOver
	}
	if resp.StatusCode == http.StatusMisdirectedRequest {
		return errMisdirected
	}
	return nil
}

func (a *Auth) askAddress(conn net.Conn, node crdt.NodeID, addr string) (*http.Response, *bufio.Reader, error) {
	req, err := http.NewRequest(http.MethodGet, "http://"+addr+AddressPath+"?is="+url.QueryEscape(addr), http.NoBody)
	if err != nil {
		return nil, nil, err
	}
	a.Sign(req, node, nil)
	if err := req.Write(conn); err != nil {
		return nil, nil, err
	}
	in := bufio.NewReader(io.LimitReader(conn, maxProof))
	resp, err := http.ReadResponse(in, req)
	if err != nil {
		return nil, nil, err
	}
	if err := a.verifyAnswer(resp, node); err != nil {
		return nil, nil, err
	}
	_, err = io.Copy(io.Discard, resp.Body) // checks the signature
	return resp, in, errors.Join(err, resp.Body.Close())
}

// maxProof bounds what the client reads before the server is authenticated.
const maxProof = 64 << 10

// Authenticates reports whether connections to peers are authenticated.
func (c *Client) Authenticates() bool { return c.Auth != nil || c.Certs != nil }

// Greet returns nil if the peer at the address of m is authentic and answers.
func (c *Client) Greet(ctx context.Context, m membership.Member) error {
	ctx, cancel := context.WithTimeout(ctx, peerDialTimeout+proofTimeout)
	defer cancel()
	_, err := c.samples(ctx, m, newestPulse)
	if errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrGone) {
		return nil // a signed refusal is authentic; what it says concerns the pushes that follow
	}
	return err
}

// newestPulse is above the number of every sample, so the answer has none.
const newestPulse = 1<<53 - 1
