package peering

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

// A node pushes to each peer ten times per second, and an HTTP request costs several times as much as the few rows in it. So pushes
// use a stream: a connection that was upgraded by an authenticated request. A message on it is a frame of
//
//	1 byte    flags
//	n bytes   framed pages, or an acknowledgement, both shortened by antientropy.Stream
//	16 bytes  MAC over the direction, the number of the message and the above; only with a peer secret
//
// The receiver answers only if the sender asks for it. It closes the stream after every error but a gap. The sender then pushes by
// requests, whose answers name the cause, until one succeeds.
const (
	streamPath     = "/v1/merge/stream"
	streamProtocol = "clawd.pages.2"
	streamMACBytes = 16
	streamSilence  = time.Minute // after which the receiver closes it

	flagAsk        = 1 // of a push: the sender waits for an acknowledgement
	flagConfirm    = 2 // of a push with flagAsk: the receiver is to write the pages to its disk first
	flagCompressed = 4 // of a push: the shortened pages are a block of MinLZ; see compression.go

	flagGap       = 1 // of an answer: there was a gap since the previous one
	flagConfirmed = 2 // of an answer: the push had flagConfirm, so the acknowledgement says what its disk has
)

var (
	errMessageForged = errors.New("a message of the stream was changed on its way")
	errPushTimeout   = fmt.Errorf("push on a stream: %w", context.DeadlineExceeded)
)

// stream is one end of such a connection.
type stream struct {
	conn   io.ReadWriteCloser
	in     *bufio.Reader
	mac    hash.Hash // nil without a peer secret
	server bool
	// Numbers of the next message in each direction.
	sent, received uint64

	repeats                 antientropy.Stream
	message, frame, scratch []byte
	block                   []byte // for compressing and decompressing

	// Only the sender has these. A context for each push would cost more than encoding it.
	watchdog   *time.Timer // closes the connection if a push takes too long
	unhook     func() bool // keeps the end of the context from closing it
	unanswered int         // bytes that may still be on their way
	saved      int         // bytes by which compression has shortened the last push
}

// newStream derives the key of the MACs from a nonce of each end, so that no message is valid on another stream.
func newStream(conn io.ReadWriteCloser, in *bufio.Reader, auth *Auth, server bool, nonces string) *stream {
	s := &stream{conn: conn, in: in, server: server}
	if auth != nil {
		key := hmac.New(sha256.New, auth.secret)
		_, _ = io.WriteString(key, streamProtocol+" "+nonces)
		s.mac = hmac.New(sha256.New, key.Sum(nil))
	}
	return s
}

// sum returns the MAC of a message. It is valid until the next call.
func (s *stream) sum(message []byte, fromServer bool, number *uint64) []byte {
	if s.mac == nil {
		return nil
	}
	counter := *number << 1
	*number++
	if fromServer {
		counter |= 1
	}
	s.mac.Reset()
	s.scratch = binary.BigEndian.AppendUint64(s.scratch[:0], counter)
	_, _ = s.mac.Write(s.scratch)
	_, _ = s.mac.Write(message)
	s.scratch = s.mac.Sum(s.scratch[:0])
	return s.scratch[:streamMACBytes]
}

// write sends s.message.
func (s *stream) write() error {
	s.message = append(s.message, s.sum(s.message, s.server, &s.sent)...)
	s.frame = antientropy.AppendFrame(s.frame[:0], s.message)
	_, err := s.conn.Write(s.frame)
	return err
}

// read returns the next message. Its content is valid until the next read or write.
func (s *stream) read() (flags byte, content []byte, err error) {
	if s.frame, err = antientropy.ReadFrame(s.in, s.frame); err != nil {
		return 0, nil, err
	}
	end := len(s.frame)
	if s.mac != nil {
		end -= streamMACBytes
	}
	if end < 1 || !hmac.Equal(s.frame[end:], s.sum(s.frame[:end], !s.server, &s.received)) {
		return 0, nil, errMessageForged
	}
	return s.frame[0], s.frame[1:end], nil
}

// trim frees the buffers of a large message. It keeps room for the flush of a busy node, which sends ten of them per second.
func (s *stream) trim() {
	const keep = OutboxBody
	if cap(s.frame) > keep || cap(s.message) > keep {
		s.frame, s.message = nil, nil
	}
	if cap(s.block) > keep {
		s.block = nil
	}
}

// closeWith prepares a stream for pushes. It closes the stream when ctx ends.
func (s *stream) closeWith(ctx context.Context) {
	end := func() { _ = s.conn.Close() }
	s.watchdog, s.unhook = time.AfterFunc(pushTimeout, end), context.AfterFunc(ctx, end)
	s.watchdog.Stop()
}

// push sends framed pages. With flagAsk, it waits for the acknowledgement and the flags of the answer. The stream is useless after
// an error.
func (s *stream) push(frames []byte, flags byte, timeout time.Duration) (ack *antientropy.Ack, answer byte, err error) {
	s.unanswered += len(frames)
	s.saved = 0
	s.watchdog.Reset(timeout)
	defer func() {
		s.trim()
		if !s.watchdog.Stop() {
			err = errPushTimeout
		}
	}()
	if s.message, err = s.repeats.Shorten(append(s.message[:0], flags), frames); err != nil {
		return nil, 0, err
	}
	if flags&flagCompressed != 0 {
		if err := s.compress(); err != nil {
			return nil, 0, err
		}
	}
	if err := s.write(); err != nil || flags&flagAsk == 0 {
		return nil, 0, err
	}
	answer, content, err := s.read()
	if err != nil {
		return nil, 0, err
	}
	s.unanswered = 0
	ack, err = s.repeats.ReadAck(content)
	return ack, answer, err
}

// expand restores the framed pages of a push in s.message.
func (s *stream) expand(flags byte, pages []byte) (err error) {
	if flags&flagCompressed != 0 {
		if pages, err = s.decompress(pages); err != nil {
			return err
		}
	}
	s.message, err = s.repeats.Expand(s.message[:0], pages, api.MaxPeerBody)
	return err
}

// openStream opens a stream to a peer, which lasts until ctx ends.
func (c *Client) openStream(ctx context.Context, m membership.Member) (*stream, error) {
	opening, cancel := context.WithTimeout(ctx, c.timeoutOfPush(m.Node, 0))
	defer cancel()
	req, err := c.request(opening, http.MethodGet, m, streamPath, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", streamProtocol)
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	conn, upgraded := resp.Body.(io.ReadWriteCloser)
	if resp.StatusCode != http.StatusSwitchingProtocols || !upgraded {
		defer discard(resp.Body)
		return nil, refusal(streamPath, resp)
	}
	s := newStream(conn, bufio.NewReader(conn), c.Auth, false, req.Header.Get(FieldNonce)+" "+resp.Header.Get(FieldNonce))
	s.closeWith(ctx)
	return s, nil
}

// Streams receives the streams of peers. The HTTP server does not know these connections, so Close must end them.
type Streams struct {
	Backend Backend

	mu     sync.Mutex
	conns  map[net.Conn]bool
	closed bool
	served sync.WaitGroup
}

// Accept serves the requests for a stream, and passes all others to h. The listener has authenticated them.
func (s *Streams) Accept(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peer, known := api.PeerOf(r.Context())
		if r.URL.Path != streamPath || r.Header.Get("Upgrade") != streamProtocol || !known && s.Backend.Client.Authenticates() {
			h.ServeHTTP(w, r)
			return
		}
		conn, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			api.Refuse(w, err)
			return
		}
		defer func() { _ = conn.Close() }()
		if !s.add(conn) {
			return
		}
		defer s.remove(conn)
		nonce := rand.Text()
		_, err = fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n%s: %s\r\n\r\n",
			streamProtocol, FieldNonce, nonce)
		if err == nil && buffered.Reader.Buffered() == 0 { // a peer sends nothing before it has the nonce
			err = s.serve(conn, newStream(conn, bufio.NewReader(conn), s.Backend.Client.Auth, true, r.Header.Get(FieldNonce)+" "+nonce), peer)
		}
		s.Backend.Log.Debug("a stream of pushes ended", "peer", peer, "error", err)
	})
}

// serve merges the pages of a stream until it fails.
func (s *Streams) serve(conn net.Conn, st *stream, peer string) error {
	var answer byte
	if err := conn.SetDeadline(time.Now().Add(streamSilence)); err != nil {
		return err
	}
	for ; ; st.trim() {
		flags, content, err := st.read()
		if err != nil {
			return err
		}
		if err := st.expand(flags, content); err != nil {
			s.Backend.Metrics.rejected(err)
			return err
		}
		if err := s.Backend.mergeAll(api.PeerRequest{Peer: peer, Body: st.message}); errors.Is(err, api.ErrGap) {
			answer = flagGap
		} else if err != nil {
			return err
		}
		if flags&flagAsk == 0 {
			continue
		}
		if flags&flagConfirm != 0 {
			s.Backend.storeMerged()
			answer |= flagConfirmed
		}
		ack := s.Backend.Replica.Peers.Ack(s.Backend.Now())
		st.message, answer = st.repeats.AppendAck(append(st.message[:0], answer), &ack), 0
		if err := errors.Join(conn.SetDeadline(time.Now().Add(streamSilence)), st.write()); err != nil {
			return err
		}
	}
}

func (s *Streams) add(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if s.conns == nil {
		s.conns = make(map[net.Conn]bool)
	}
	s.conns[conn] = true
	s.served.Add(1)
	return true
}

func (s *Streams) remove(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, conn)
	s.served.Done()
}

// Close ends all streams, and returns when no page of them is being merged.
func (s *Streams) Close() {
	s.mu.Lock()
	s.closed = true
	for conn := range s.conns {
		_ = conn.Close()
	}
	s.mu.Unlock()
	s.served.Wait()
}
