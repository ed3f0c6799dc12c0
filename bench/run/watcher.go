package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// The requests of an open console and of Prometheus, and their intervals.
const (
	scrapeEvery = 5 * time.Second
	listEvery   = 2 * time.Second // the overview's busiest agents
)

// watcher imitates open consoles and Prometheus servers.
type watcher struct {
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	mu     sync.Mutex
	seen   map[string]int // what was answered
	failed error
}

func newWatcher(ctx context.Context) *watcher {
	ctx, cancel := context.WithCancel(ctx)
	return &watcher{ctx: ctx, cancel: cancel, seen: map[string]int{}}
}

func (w *watcher) stop() error {
	w.cancel()
	w.wg.Wait()
	return w.failed
}

// lookAt opens consoles on the first node and starts to scrape all nodes, evenly spread over time. The returned function
// stops them, and returns an error if a request failed.
func lookAt(ctx context.Context, nodes []*node) (func() error, error) {
	w := newWatcher(ctx)
	for i := range lookers {
		share := (float64(i) + 0.5) / lookers
		if err := w.console(nodes[0], time.Duration(share*float64(listEvery))); err != nil {
			return nil, errors.Join(err, w.stop())
		}
		for _, n := range nodes {
			w.again("metrics", n.url+"/metrics", time.Duration(share*float64(scrapeEvery)), scrapeEvery)
		}
	}
	return func() error {
		err := w.stop()
		for _, what := range []string{"stream", "agents", "metrics"} {
			if err == nil && w.seen[what] == 0 {
				err = fmt.Errorf("nobody was served: no answer of %s", what)
			}
		}
		return err
	}, nil
}

// console opens the overview of a node, and polls its most active agents after an initial delay.
func (w *watcher) console(n *node, first time.Duration) error {
	stream, err := w.open(n.url + "/v1/stream/stats")
	if err != nil {
		return err
	}
	events := bufio.NewReader(stream)
	if err := nextEvent(events); err != nil { // the history, which the page requests once when it opens
		return errors.Join(err, stream.Close())
	}
	w.wg.Go(func() {
		for {
			if err := nextEvent(events); err != nil {
				w.tell("stream", errors.Join(err, stream.Close()))
				return
			}
			w.tell("stream", nil)
		}
	})
	w.again("agents", n.url+"/v1/agents?top=8", first, listEvery)
	return nil
}

// nextEvent reads to the end of a server-sent event.
func nextEvent(r *bufio.Reader) error {
	for data := false; ; {
		line, err := r.ReadString('\n')
		if err != nil {
			return err
		}
		data = data || strings.HasPrefix(line, "data:")
		if line == "\n" && data {
			return nil
		}
	}
}

// again requests a page repeatedly, after an initial delay.
func (w *watcher) again(what, url string, first, every time.Duration) {
	w.wg.Go(func() {
		timer := time.NewTimer(first)
		defer timer.Stop()
		for {
			select {
			case <-w.ctx.Done():
				return
			case <-timer.C:
			}
			timer.Reset(every)
			w.tell(what, w.read(url))
		}
	})
}

func (w *watcher) read(url string) error {
	body, err := w.open(url)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, body)
	return errors.Join(err, body.Close())
}

func (w *watcher) open(url string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(w.ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("GET %s: %s", url, resp.Status), resp.Body.Close())
	}
	return resp.Body, nil
}

func (w *watcher) tell(what string, err error) {
	if w.ctx.Err() != nil {
		return // the watcher was stopped
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.failed = errors.Join(w.failed, fmt.Errorf("%s: %w", what, err))
		return
	}
	w.seen[what]++
}
