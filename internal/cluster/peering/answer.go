package peering

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
)

// mergeAnswer merges the answer to a pull, and returns the number of its entries. In a long answer,
// it reads as many pages ahead as it can merge in time at its speed so far.
func (x *Exchange) mergeAnswer(m *membership.Member, in *bufio.Reader) (merged int, err error) {
	budget, release := 0, func() {}
	defer func() { release() }()
	opened, pushed := time.Now(), 0
	bytes, busy := 0, time.Millisecond
	for {
		inTime := float64(bytes) * 2 * replication.AheadPatience.Seconds() / busy.Seconds()
		pages, ack, errRead := x.readPages(in, min(budget, int(inTime)))
		began := time.Now()
		if len(pages) > 1 {
			x.Replica.Peers.Prefetch(pages)
		}
		for _, page := range pages {
			if err := x.takePulled(m, page); err != nil {
				return merged, err
			}
			merged += len(page.Entries)
			if page.Run.Origin == m.Run {
				pushed += len(page.Entries)
			}
			bytes += replication.AheadBytes(page)
		}
		busy += time.Since(began)
		switch {
		case errors.Is(errRead, io.EOF):
			return merged, fmt.Errorf("incomplete response of %s: %w", m.Name, io.ErrUnexpectedEOF)
		case errRead != nil:
			return merged, errRead
		case ack != nil:
			x.restAfter(time.Since(opened) / time.Duration(max(merged, 1)) * time.Duration(pushed))
			return merged, x.endPull(m, ack)
		case budget == 0 && merged >= longPull:
			budget, release = x.Replica.Peers.ReadAhead()
		}
	}
}

// restAfter postpones the periodic pulls after a pull has spent time on rows that its peer also
// pushes. A pull repeats all pushes that are on their way, so it adds most to a link that is behind.
func (x *Exchange) restAfter(spent time.Duration) {
	const restFactor, mostIntervals = 20, 10
	until := x.Now().Mono + min(restFactor*spent, mostIntervals*x.PullInterval).Nanoseconds()
	x.restUntil.Store(max(until, x.restUntil.Load()))
}

// longPull is the number of entries after which a pull reads ahead.
const longPull = 1000

// readPages reads at least one message, and further ones until the pages take a number of bytes.
// ack is the last message of the answer.
func (x *Exchange) readPages(in *bufio.Reader, bytes int) (pages []*antientropy.Page, ack []byte, err error) {
	for len(pages) == 0 || bytes > 0 {
		message, err := antientropy.ReadFrame(in, nil)
		if err != nil {
			return pages, nil, err
		}
		x.Metrics.PullBytes.Add(float64(len(message)))
		if antientropy.IsAck(message) {
			return pages, message, nil
		}
		page, err := antientropy.DecodePage(message)
		if err != nil {
			return pages, nil, err
		}
		pages = append(pages, page)
		bytes -= replication.AheadBytes(page)
	}
	return pages, nil, nil
}
