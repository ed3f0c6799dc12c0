package peering

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// recording is a connection that keeps each write.
type recording struct {
	io.ReadCloser
	writes [][]byte
}

func (r *recording) Write(b []byte) (int, error) {
	r.writes = append(r.writes, bytes.Clone(b))
	return len(b), nil
}

func TestAStreamRejectsMessagesThatWereChanged(t *testing.T) {
	auth := NewAuth([]byte("the secret of the cluster"), time.Now)
	var conn recording
	sender := newStream(&conn, nil, auth, false, "nonces")
	for _, text := range []string{"\x00first", "\x00second"} {
		sender.message = []byte(text)
		if err := sender.write(); err != nil {
			t.Fatal(err)
		}
	}
	first, second := conn.writes[0], conn.writes[1]
	for name, c := range map[string]struct {
		sent   []byte
		auth   *Auth
		server bool
		nonces string
		want   error
	}{
		"unchanged":         {slices.Concat(first, second), auth, true, "nonces", io.EOF},
		"changed":           {bytes.Replace(first, []byte("first"), []byte("fir5t"), 1), auth, true, "nonces", errMessageForged},
		"repeated":          {slices.Concat(first, first), auth, true, "nonces", errMessageForged},
		"omitted":           {second, auth, true, "nonces", errMessageForged},
		"reflected":         {first, auth, false, "nonces", errMessageForged},
		"of another stream": {first, auth, true, "others", errMessageForged},
		"of another secret": {first, NewAuth([]byte("another one"), time.Now), true, "nonces", errMessageForged},
		"too short":         {[]byte{1, 0}, auth, true, "nonces", errMessageForged},
	} {
		receiver := newStream(nil, bufio.NewReader(bytes.NewReader(c.sent)), c.auth, c.server, c.nonces)
		var err error
		for err == nil {
			_, _, err = receiver.read()
		}
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestAPushToASilentPeerEnds(t *testing.T) {
	for lasts, want := range map[time.Duration]error{time.Hour: errPushTimeout, time.Second: io.ErrClosedPipe} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), lasts)
			defer cancel()
			conn, _ := net.Pipe()
			s, began := newStream(conn, bufio.NewReader(conn), nil, false, ""), time.Now()
			s.closeWith(ctx)
			if _, _, err := s.push(nil, flagAsk, pushTimeout); !errors.Is(err, want) || time.Since(began) != min(lasts, pushTimeout) {
				t.Errorf("with a context of %v: %v after %v, want %v", lasts, err, time.Since(began), want)
			}
		})
	}
}
