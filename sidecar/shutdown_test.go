package sidecar_test

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"
)

func TestShutdownLetsStreamsEnd(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		finish := make(chan struct{})
		stream := w.openStream("", finish)
		stopped := make(chan error, 1)
		go func() { stopped <- w.stopSidecar(time.Minute) }()
		// A lone node keeps its port, and holds the request.
		impatient := &http.Client{Transport: w.http.Transport, Timeout: 200 * time.Millisecond}
		if !eventually(func() bool { _, err := impatient.Head(w.url); return err != nil }) {
			t.Error("the sidecar still serves")
		}
		close(finish)
		if rest, err := io.ReadAll(stream); err != nil || string(rest) != event {
			t.Errorf("the stream ended with %q, %v", rest, err)
		}
		w.check(<-stopped)
		if w.alone == nil {
			w.startNode("http://", "")
		}
		w.charged("a", chatPrompt+4)
	})
}

// urgent always has little time left, and does not end for that: a busy machine cannot miss its deadline.
type urgent struct{ context.Context }

func (urgent) Deadline() (time.Time, bool) { return time.Now().Add(200 * time.Millisecond), true }

func TestShutdownCutsOffStreamsInTimeToStoreTheirUsage(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		stream := w.openStream("", nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		w.check(w.stop(urgent{ctx}))
		if _, err := io.ReadAll(stream); err == nil {
			t.Error("the stream looks complete")
		}
		if w.alone == nil {
			w.startNode("http://", "")
		}
		w.charged("a", chatPrompt+2)
	})
}

func TestATunnelToAServiceEndsWithTheSidecar(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		w.answerWith(func(w http.ResponseWriter, _ *http.Request) {
			c, _, err := http.NewResponseController(w).Hijack()
			defer must(c, err).Close()
			_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
			_, _ = io.Copy(c, c)
		})
		upgrade := w.request(http.MethodGet, "/search/", "a", "", "Connection", "Upgrade", "Upgrade", "echo")
		tunnel := must(w.http.Do(upgrade)).Body.(io.ReadWriteCloser)
		defer tunnel.Close()
		must(io.WriteString(tunnel, "hi"))
		must(io.ReadFull(tunnel, make([]byte, 2)))
		w.charged("a", 1)
		w.check(w.stopSidecar(time.Minute))
		if _, err := tunnel.Read(make([]byte, 1)); err == nil {
			t.Error("the tunnel is open")
		}
	})
}
