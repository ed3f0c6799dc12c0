package peering

import (
	"bufio"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
)

// The response to a signed request is signed in pieces, so that the client verifies a stream of any
// length while it reads it. A piece is
//
//	4 bytes  length, with the top bit set in the last piece
//	n bytes  of the answer
//	32 bytes MAC over the nonce of the call, the node that answers, the status, the piece's
//	         number, whether it is the last, and the bytes
//
// The nonce binds a response to its request, so that an older response cannot be replayed. The number and the end flag
// reveal missing, repeated and reordered pieces.
const (
	fieldAnswer = "X-Clawd-Answer" // "1": the body is in pieces
	answerForm  = "1"
	pieceBytes  = 32 << 10 // of answers that are long
	maxPiece    = 1 << 20  // the largest piece that is read
	lastPiece   = 1 << 31
	macBytes    = sha256.Size
)

// answerMAC calculates the MACs of the pieces of one response.
type answerMAC struct {
	auth   *Auth
	nonce  string
	node   crdt.NodeID // the node that answers
	status int
	number uint64
}

func (m *answerMAC) next(piece []byte, last bool) []byte {
	h := hmac.New(sha256.New, m.auth.secret)
	for _, part := range []string{"clawd answer 1", m.nonce, m.node.String(), strconv.Itoa(m.status)} {
		_, _ = io.WriteString(h, strconv.Itoa(len(part))+":"+part)
	}
	var tail [9]byte
	binary.BigEndian.PutUint64(tail[:], m.number)
	if last {
		tail[8] = 1
	}
	_, _ = h.Write(tail[:])
	_, _ = h.Write(piece)
	m.number++
	return h.Sum(nil)
}

// signedAnswer signs what a handler writes.
type signedAnswer struct {
	http.ResponseWriter
	mac      answerMAC
	begun    bool
	hijacked bool
	pending  []byte
}

func (a *Auth) signAnswer(w http.ResponseWriter, r *http.Request) *signedAnswer {
	return &signedAnswer{ResponseWriter: w, mac: answerMAC{auth: a, nonce: r.Header.Get(FieldNonce), node: a.Self}}
}

// WriteHeader implements http.ResponseWriter.
func (s *signedAnswer) WriteHeader(status int) {
	if s.begun {
		return
	}
	s.begun, s.mac.status = true, status
	h := s.Header()
	h.Del("Content-Length") // the pieces make it longer
	h.Set(fieldAnswer, answerForm)
	s.ResponseWriter.WriteHeader(status)
}

// Write implements io.Writer.
func (s *signedAnswer) Write(b []byte) (int, error) {
	s.WriteHeader(http.StatusOK)
	s.pending = append(s.pending, b...)
	for len(s.pending) >= pieceBytes {
		if err := s.piece(s.pending[:pieceBytes], false); err != nil {
			return 0, err
		}
		s.pending = append(s.pending[:0], s.pending[pieceBytes:]...)
	}
	return len(b), nil
}

// Unwrap is for http.ResponseController.
func (s *signedAnswer) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// Hijack implements http.Hijacker, for a stream, which signs its own messages.
func (s *signedAnswer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(s.ResponseWriter).Hijack()
	s.hijacked = err == nil
	return conn, buffered, err
}

// end writes the last piece. It is not called if the handler aborts its response with a panic.
func (s *signedAnswer) end() {
	if s.hijacked {
		return
	}
	s.WriteHeader(http.StatusOK)
	_ = s.piece(s.pending, true) // an error means that the peer has disconnected
}

func (s *signedAnswer) piece(b []byte, last bool) error {
	length := uint32(len(b)) //nolint:gosec // at most pieceBytes
	if last {
		length |= lastPiece
	}
	out := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(b)+macBytes), length)
	out = append(append(out, b...), s.mac.next(b, last)...)
	_, err := s.ResponseWriter.Write(out)
	return err
}

var (
	errAnswerNotSigned = errors.New("the answer is not signed with this cluster's peer secret")
	errAnswerForged    = errors.New("the answer was changed on its way, or is another call's")
)

// verifyAnswer replaces the body of a response by one that is verified while it is read. An unsigned response is
// accepted only if it is a rejection, because an attacker could also cut the connection.
func (a *Auth) verifyAnswer(resp *http.Response, from crdt.NodeID) error {
	if a == nil {
		return nil
	}
	if resp.Header.Get(fieldAnswer) != answerForm {
		defer discard(resp.Body)
		err := fmt.Errorf("%w: %s", errAnswerNotSigned, answerText(resp))
		if resp.StatusCode == http.StatusForbidden {
			return fmt.Errorf("%w: %w", api.ErrForbidden, err)
		}
		return err
	}
	resp.Body = &checkedAnswer{
		body: resp.Body, in: bufio.NewReader(resp.Body),
		mac: answerMAC{auth: a, nonce: resp.Request.Header.Get(FieldNonce), node: from, status: resp.StatusCode},
	}
	return nil
}

// checkedAnswer verifies and reads the format of signedAnswer.
type checkedAnswer struct {
	body io.ReadCloser
	in   *bufio.Reader
	mac  answerMAC
	rest []byte // of a chunk that was checked
	last bool
	err  error // the first error; every later Read returns it
}

// Read implements io.Reader.
func (c *checkedAnswer) Read(b []byte) (int, error) {
	for len(c.rest) == 0 && c.err == nil {
		if c.last {
			return 0, io.EOF
		}
		c.rest, c.last, c.err = c.piece()
	}
	if c.err != nil {
		return 0, c.err
	}
	n := copy(b, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

func (c *checkedAnswer) piece() (piece []byte, last bool, err error) {
	var head [4]byte
	if _, err := io.ReadFull(c.in, head[:]); err != nil {
		return nil, false, cutOff(err)
	}
	length := binary.BigEndian.Uint32(head[:])
	last = length&lastPiece != 0
	if length &^= lastPiece; length > maxPiece {
		return nil, false, errAnswerForged
	}
	piece = make([]byte, length+macBytes)
	if _, err := io.ReadFull(c.in, piece); err != nil {
		return nil, false, cutOff(err)
	}
	piece, sent := piece[:length], piece[length:]
	if !hmac.Equal(sent, c.mac.next(piece, last)) {
		return nil, false, errAnswerForged
	}
	return piece, last, nil
}

// cutOff is the error of an incomplete response.
func cutOff(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Close implements io.Closer.
func (c *checkedAnswer) Close() error { return c.body.Close() }
