//go:build system

package abuse

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// neighbour is the well-behaved client of another tenant. It makes a call every few milliseconds on a persistent
// connection, and sometimes on a new one.
type neighbour struct {
	addr, key   string
	kept, fresh *http.Client
}

// visit has the results of the neighbour in a period.
type visit struct {
	calls  int
	took   []time.Duration
	failed error
}

const (
	neighbourEvery = 4 * time.Millisecond
	freshEvery     = 25 // calls
)

func newNeighbour(addr, key string) *neighbour {
	dial := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(neighbourAt)}, Timeout: time.Minute}).DialContext
	return &neighbour{
		addr: addr, key: key,
		kept:  &http.Client{Transport: &http.Transport{DialContext: dial}, Timeout: time.Minute},
		fresh: &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: time.Minute},
	}
}

// during makes calls while what runs.
func (n *neighbour) during(what func()) *visit {
	v := &visit{}
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	group.Go(func() {
		tick := time.NewTicker(neighbourEvery)
		defer tick.Stop()
		for {
			n.call(v)
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	})
	what()
	cancel()
	group.Wait()
	return v
}

func (n *neighbour) call(v *visit) {
	c := n.kept
	if v.calls%freshEvery == freshEvery-1 {
		c = n.fresh
	}
	began := time.Now()
	err := n.ask(c)
	v.calls++
	v.took = append(v.took, time.Since(began))
	if err != nil && v.failed == nil {
		v.failed = fmt.Errorf("call %d: %w", v.calls, err)
	}
}

func (n *neighbour) ask(c *http.Client) error {
	url := "http://" + n.addr + "/v1/agents/polite/consume?deny_status=200"
	req, err := http.NewRequest(http.MethodPost, url, strings.NewReader(`{"tokens":1}`))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+n.key)
	req.Header.Set("Content-Type", "application/json")
	res, err := c.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", res.Status, body)
	}
	return err
}

func (v *visit) add(more *visit) {
	v.took = append(v.took, more.took...)
	v.failed = cmp.Or(v.failed, more.failed)
}

func (v *visit) p99() time.Duration {
	if len(v.took) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(v.took))
	return sorted[(len(sorted)-1)*99/100]
}
