//go:build system

package abuse

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

func handshakes(s *stage, _ time.Duration) (string, error) {
	starts := []string{"", "\x16\x03\x01", "\x16\x03\x01\x40\x00" + strings.Repeat("\x01", 1000), "GET / HTTP/1.1\r\nHost: x\r\n\r\n", strings.Repeat("\x00", 1000)}
	words, err := s.horde(perAddress-20, s.tls, func(i int, c *raw) (string, error) {
		c.say(starts[i%len(starts)])
		if !c.ended(patience + slack) {
			return "", errors.New("a handshake that stopped is still waited for")
		}
		return "closed", nil
	})
	return fmt.Sprintf("%d of %d closed by `header-timeout`", words["closed"], perAddress-20), err
}

// h2 is an HTTP/2 connection to the node with TLS.
type h2 struct {
	net.Conn
	*http2.Framer
	head bytes.Buffer
	enc  *hpack.Encoder
}

func (s *stage) h2() (*h2, error) {
	d := &tls.Dialer{NetDialer: &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(enemyAt)}, Timeout: time.Minute}, Config: s.trust}
	c, err := d.Dial("tcp", s.tls)
	if err != nil {
		return nil, err
	}
	h := &h2{Conn: c, Framer: http2.NewFramer(c, c)}
	h.AllowIllegalReads, h.AllowIllegalWrites = true, true
	h.enc = hpack.NewEncoder(&h.head)
	_, err = io.WriteString(c, http2.ClientPreface)
	return h, errors.Join(err, c.SetDeadline(time.Now().Add(3*time.Minute)))
}

// fields are the head of a request, with more fields.
func (h *h2) fields(path string, more int) []byte {
	h.head.Reset()
	for _, f := range []hpack.HeaderField{{Name: ":method", Value: "GET"}, {Name: ":scheme", Value: "https"}, {Name: ":authority", Value: "x"}, {Name: ":path", Value: path}} {
		_ = h.enc.WriteField(f)
	}
	for i := range more {
		_ = h.enc.WriteField(hpack.HeaderField{Name: fmt.Sprintf("x-%d", i), Value: strings.Repeat("v", 100)})
	}
	return bytes.Clone(h.head.Bytes())
}

// ended reads to the end and reports whether the other side closed within d.
func (h *h2) ended(d time.Duration) bool {
	_ = h.SetReadDeadline(time.Now().Add(d))
	_, err := io.Copy(io.Discard, h.Conn)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// brokenHTTP2 violates HTTP/2 in several ways, each on its own connection. The node must stop answering floods, and
// close a connection after a protocol error.
func brokenHTTP2(s *stage, long time.Duration) (string, error) {
	flood := func(n int, one func(i int) error) {
		end := time.Now().Add(max(long, time.Second))
		for i := 0; i < n && time.Now().Before(end); i++ {
			if one(i) != nil {
				return // cut
			}
		}
	}
	tricks := map[string]func(h *h2) error{
		"junk":         func(h *h2) error { _, err := h.Write(bytes.Repeat([]byte{0xff}, 100_000)); return ignore(err) },
		"a long frame": func(h *h2) error { return ignore(h.WriteRawFrame(http2.FrameData, 0, 1, make([]byte, 1<<20))) },
		"settings": func(h *h2) error {
			flood(20_000, func(int) error { return h.WriteSettings(http2.Setting{ID: http2.SettingHeaderTableSize, Val: 1 << 30}) })
			return nil
		},
		"pings": func(h *h2) error {
			flood(20_000, func(i int) error { return h.WritePing(false, [8]byte{byte(i)}) })
			return nil
		},
		"resets": func(h *h2) error {
			head := h.fields("/v1/kv", 0)
			flood(20_000, func(i int) error {
				id := uint32(2*i + 1)
				return errors.Join(h.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: head, EndHeaders: true, EndStream: true}), h.WriteRSTStream(id, http2.ErrCodeCancel))
			})
			return nil
		},
		"continuations": func(h *h2) error {
			if err := h.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: h.fields("/", 0)}); err != nil {
				return err
			}
			flood(20_000, func(int) error { return h.WriteContinuation(1, false, h.fields("/", 50)) })
			return nil
		},
		"even streams": func(h *h2) error {
			return ignore(h.WriteHeaders(http2.HeadersFrameParam{StreamID: 2, BlockFragment: h.fields("/", 0), EndHeaders: true}))
		},
		"broken fields": func(h *h2) error {
			return ignore(h.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: bytes.Repeat([]byte{0x80}, 100), EndHeaders: true}))
		},
		"windows": func(h *h2) error {
			flood(3, func(int) error { return h.WriteWindowUpdate(0, 1<<31-1) })
			return nil
		},
		"closed windows": func(h *h2) error {
			if err := h.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0}); err != nil {
				return err
			}
			for i := range 100 {
				if err := h.WriteHeaders(http2.HeadersFrameParam{StreamID: uint32(2*i + 1), BlockFragment: h.fields("/openapi.yaml", 0), EndHeaders: true, EndStream: true}); err != nil {
					return ignore(err)
				}
			}
			return nil
		},
		"many streams": func(h *h2) error {
			head := h.fields("/v1/kv/x", 0)
			flood(5000, func(i int) error {
				return h.WriteHeaders(http2.HeadersFrameParam{StreamID: uint32(2*i + 1), BlockFragment: head, EndHeaders: true})
			})
			return nil
		},
	}
	var mu sync.Mutex
	var group sync.WaitGroup
	var failed error
	cut := 0
	for name, trick := range tricks {
		group.Go(func() {
			h, err := s.h2()
			closed := false
			if err == nil {
				defer func() { _ = h.Close() }()
				err = trick(h)
				closed = h.ended(patience + time.Second)
			}
			mu.Lock()
			defer mu.Unlock()
			if closed {
				cut++
			}
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s: %w", name, err))
			}
		})
	}
	group.Wait()
	if failed == nil {
		failed = s.stillSpeaksHTTP2()
	}
	return fmt.Sprintf("%d of %d connections cut, the others wait within their bounds; others are served over TLS", cut, len(tricks)), failed
}

// ignore is for writes after which the other side may have closed.
func ignore(error) error { return nil }

func (s *stage) stillSpeaksHTTP2() error {
	h, err := s.h2()
	if err != nil {
		return err
	}
	defer func() { _ = h.Close() }()
	if err := errors.Join(h.WriteSettings(), h.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: h.fields("/livez", 0), EndHeaders: true, EndStream: true})); err != nil {
		return err
	}
	for {
		f, err := h.ReadFrame()
		if err != nil {
			return fmt.Errorf("after all that: %w", err)
		}
		if d, ok := f.(*http2.DataFrame); ok && d.StreamEnded() {
			return nil
		}
	}
}
