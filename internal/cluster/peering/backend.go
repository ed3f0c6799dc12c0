package peering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// Backend is the part of an api.PeerBackend that exchanges data and rights.
type Backend struct{ *Exchange }

// Merge implements api.PeerBackend. A binary body is one framed page or
// several; a JSON body is one page.
func (p Backend) Merge(_ context.Context, r api.PeerRequest) ([]byte, error) {
	err := p.mergeAll(r)
	if err != nil && !errors.Is(err, api.ErrGap) {
		return nil, err
	}
	ack := p.Replica.Peers.Ack(p.Now())
	if r.Encoding == api.JSON {
		answer, jsonErr := ack.JSON()
		return answer, errors.Join(err, jsonErr)
	}
	return ack.Append(nil), err
}

// mergeAll merges the pages of a push, up to the first that it rejects. Pages after a gap wait.
func (p Backend) mergeAll(r api.PeerRequest) error {
	if err := p.Started(); err != nil {
		return err
	}
	pages, err := p.decodePages(r)
	if err != nil {
		p.Metrics.rejected(err)
		return peerError(err)
	}
	var gap error
	for _, page := range pages {
		if err := p.mayPush(r.Peer, page); err != nil {
			return err
		}
		switch err := p.mergeOne(page); {
		case errors.Is(err, api.ErrGap):
			gap = cmp.Or(gap, err)
		case err != nil:
			return err
		case r.Peer != "":
			p.Peers.heardFrom(page.Run.Origin)
		}
	}
	return gap
}

// mayPush checks the sender of a page and its rate.
func (p Backend) mayPush(peer string, page *antientropy.Page) error {
	if err := pushedBy(peer, page); err != nil {
		return err
	}
	if err := p.refuseOutdated(page.From); err != nil {
		return err
	}
	err := p.PushRates.take(p.Now().Mono, peer, page)
	if err != nil {
		p.Metrics.rejected(err)
	}
	return err
}

// errPushedTooFast is a bound on pushes, not a limit's denial.
var errPushedTooFast = fmt.Errorf("%w: too many rows", api.ErrThrottled)

// pushedBy checks that a node pushes pages of its own only.
func pushedBy(peer string, page *antientropy.Page) error {
	if peer != "" && page.From.String() != peer {
		return fmt.Errorf("%w: node %s pushes in the name of %s", api.ErrForbidden, peer, page.From)
	}
	return nil
}

func (p Backend) mergeOne(page *antientropy.Page) error {
	p.AwaitRoom()
	err := p.mergeOrKeep(page)
	var gap *antientropy.GapError
	if errors.As(err, &gap) {
		p.Metrics.Gaps.Inc()
		return fmt.Errorf("%w: %w", api.ErrGap, err)
	}
	if err != nil {
		p.Metrics.rejected(err)
	}
	return peerError(err)
}

func (p Backend) decodePages(r api.PeerRequest) ([]*antientropy.Page, error) {
	if r.Encoding == api.JSON {
		p.decodingJSON.Lock()
		defer p.decodingJSON.Unlock()
		page, err := antientropy.DecodePageJSON(r.Body)
		return []*antientropy.Page{page}, err
	}
	return decodeFrames(r.Body)
}

func decodeFrames(frames []byte) (pages []*antientropy.Page, err error) {
	err = antientropy.EachFrame(frames, func(message []byte) error {
		page, err := antientropy.DecodePage(message)
		pages = append(pages, page)
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(pages) == 0 {
		return nil, fmt.Errorf("%w: no page", antientropy.ErrMalformed)
	}
	return pages, nil
}

// peerError gives an error of the sync protocol the kind the api knows.
func peerError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, antientropy.ErrForeignCluster),
		errors.Is(err, antientropy.ErrForeignOrigin),
		errors.Is(err, antientropy.ErrCollected),
		errors.Is(err, antientropy.ErrOwnOrigin):
		return fmt.Errorf("%w: %w", api.ErrForbidden, err)
	case errors.Is(err, antientropy.ErrTooManyRuns):
		return fmt.Errorf("%w: %w", api.ErrThrottled, err)
	case errors.Is(err, antientropy.ErrForgotten):
		return fmt.Errorf("%w: %w", api.ErrGone, err)
	case errors.Is(err, antientropy.ErrMalformed):
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	case errors.Is(err, storage.ErrFull), errors.Is(err, storage.ErrFailed), errors.Is(err, storage.ErrClosed),
		errors.Is(err, commit.ErrBacklog):
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	return err
}

// Pull implements api.PeerBackend: framed pages, and an acknowledgement at the
// end, without which the answer counts as cut off.
func (p Backend) Pull(ctx context.Context, r api.PeerRequest, w io.Writer) error {
	return p.answerPull(r, w, func(q *antientropy.Pull, emit func(*antientropy.Page) error) error {
		p.fetchRelayed(ctx, q)
		return p.Replica.Peers.AnswerPull(p.Now(), q, emit)
	})
}

func (p Backend) answerPull(r api.PeerRequest, w io.Writer, pages func(*antientropy.Pull, func(*antientropy.Page) error) error) error {
	if err := p.Started(); err != nil {
		return err
	}
	q, err := decodePull(r)
	if err != nil {
		return peerError(err)
	}
	// The version vector of a pull counts as an acknowledgement.
	if r.Peer != "" && q.Run.Node.String() != r.Peer {
		return fmt.Errorf("%w: node %s pulls in the name of %s", api.ErrForbidden, r.Peer, q.Run.Node)
	}
	if err := p.refuseOutdated(q.Run.Node); err != nil {
		return err
	}
	out := framer{w: w, json: r.Encoding == api.JSON}
	if err := pages(q, out.page); err != nil {
		return peerError(err)
	}
	ack := p.Replica.Peers.Ack(p.Now())
	return out.ack(&ack)
}

func decodePull(r api.PeerRequest) (*antientropy.Pull, error) {
	if r.Encoding == api.JSON {
		return antientropy.DecodePullJSON(r.Body)
	}
	return antientropy.DecodePull(r.Body)
}

// framer writes the messages of one response: framed, or as one JSON document per line.
type framer struct {
	w       io.Writer
	json    bool
	message []byte
	frame   []byte
}

func (f *framer) page(p *antientropy.Page) error {
	if f.json {
		return f.line(p.JSON())
	}
	f.message = p.Append(f.message[:0])
	return f.flush()
}

func (f *framer) ack(a *antientropy.Ack) error {
	if f.json {
		return f.line(a.JSON())
	}
	f.message = a.Append(f.message[:0])
	return f.flush()
}

func (f *framer) flush() error {
	f.frame = antientropy.AppendFrame(f.frame[:0], f.message)
	_, err := f.w.Write(f.frame)
	return err
}

func (f *framer) line(b []byte, err error) error {
	if err != nil {
		return err
	}
	_, err = f.w.Write(append(b, '\n'))
	return err
}

// Snapshot implements api.PeerBackend. A node that is not ready may lack data, so it sends no
// snapshot.
func (p Backend) Snapshot(_ context.Context, r api.PeerRequest, w io.Writer) error {
	if phase := p.Phase(); phase != health.Ready {
		return fmt.Errorf("%w: this node is %s", api.ErrUnavailable, phase)
	}
	if r.Peer == "" { // Without credentials, any joining process may be the caller.
		for _, m := range inPhase(p.Membership.Outdated(), health.Joining) {
			if err := p.refuseOutdated(m.Node); err != nil {
				return err
			}
		}
	}
	return p.Replica.Peers.WriteSnapshot(w)
}

// Digest implements api.PeerBackend.
func (p Backend) Digest(_ context.Context, r api.PeerRequest, w io.Writer) error {
	if err := p.Started(); err != nil {
		return err
	}
	d, err := p.Replica.Peers.Digest(p.Now())
	if err != nil {
		return peerError(err)
	}
	out := framer{w: w}
	if r.Encoding == api.JSON {
		return out.line(d.JSON())
	}
	_, err = w.Write(d.Append(nil))
	return err
}

// PeerPulses implements api.PeerBackend.
func (p Backend) PeerPulses(after uint64) wire.PeerPulses {
	list, _ := p.Activity.Since(after)
	out := p.OwnClock()
	out.WritesFail = p.WritesFail()
	out.Pulses = make([]wire.Pulse, 0, len(list))
	for i := range list {
		figures := *list[i].Limiter
		if i < len(list)-2 { // A peer shows only the newest counts, and bounds the size of this answer.
			figures.Sidecar = nil
		}
		out.Pulses = append(out.Pulses, wire.Pulse{Seq: list[i].Seq, AtMS: list[i].AtMS, Limiter: &figures})
	}
	return out
}
