package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/cluster/discovery"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/platform/report"
)

// Search finds nodes to join: until there is a first one, again when the last one is lost,
// and regularly, so that two halves of a cluster that started separately find each other.
// AddressBook looks for the members that this node has known.
type Search struct {
	Sources   []discovery.Source
	Members   seekable
	Network   network.Network // for ConfirmAlone
	Self      string          // this node's gossip address, which every source may name
	Every     time.Duration
	Now       func() time.Time
	Log       *slog.Logger
	OnFailure func(what string) // is called with what went wrong while no peer is known, if it is not nil

	Attempted chan struct{}     // closed when the first attempt has ended, if it is not nil
	alone     report.LogLimiter // limits the warning that no peer was found

	looking sync.Mutex           // a source has one caller at a time
	due     []time.Time          // when to look at each source again though peers are known
	tried   map[string]time.Time // strangers that did not answer
}

// seekable is the part of Membership that Search uses.
type seekable interface {
	Alive() []Member
	Join(addrs []string) (int, error)
}

const (
	lookupTimeout = 30 * time.Second
	// strangersAtOnce limits the addresses that are tried while peers are known: each
	// unreachable address costs a timeout, and is not tried again for strangerRest.
	strangersAtOnce = 8
	strangerRest    = time.Minute
)

var errNobodyYet = errors.New("nobody to join yet")

// Run searches until ctx ends.
func (s *Search) Run(ctx context.Context) error {
	if len(s.Sources) == 0 {
		return nil
	}
	s.due = make([]time.Time, len(s.Sources))
	s.tried = make(map[string]time.Time)
	wait := s.Every
	for attempts := 0; ; attempts++ {
		if len(s.Members.Alive()) > 0 {
			s.meetStrangers(ctx)
			wait, s.alone = s.Every, report.LogLimiter{}
		} else if err := s.joinAny(ctx); err != nil && ctx.Err() == nil {
			if s.OnFailure != nil {
				s.OnFailure("no peer found yet: " + report.OneLine(err))
			}
			s.alone.Log(s.Log, slog.LevelInfo, s.Now(), "no peer found yet; still trying", "reason", report.OneLine(err))
			wait = min(2*wait, 10*s.Every)
		}
		if attempts == 0 && s.Attempted != nil {
			close(s.Attempted)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(jittered(wait)):
		}
	}
}

// jittered shortens d by up to a quarter, so that nodes that started at the same time spread
// their requests.
func jittered(d time.Duration) time.Duration { return d - rand.N(d/4+1) }

// joinAny joins the nodes that the sources return.
func (s *Search) joinAny(ctx context.Context) error {
	var addrs []string
	var errs []error
	for _, source := range s.Sources {
		found, err := s.lookup(ctx, source)
		addrs = append(addrs, found...)
		errs = append(errs, err)
	}
	err := errors.Join(errs...)
	if len(addrs) == 0 {
		return cmp.Or(err, errNobodyYet)
	}
	if _, joinErr := s.Members.Join(addrs); joinErr != nil {
		return errors.Join(joinErr, err)
	}
	if err != nil {
		s.Log.Warn("joined, though not everything could be looked up", "error", err)
	}
	return nil
}

// meetStrangers queries the sources that are due, and joins nodes that are not members yet.
func (s *Search) meetStrangers(ctx context.Context) {
	now := s.Now()
	var strangers []string
	for i, source := range s.Sources {
		if now.Before(s.due[i]) {
			continue
		}
		s.due[i] = now.Add(jittered(source.Every()))
		found, err := s.lookup(ctx, source)
		if err != nil && ctx.Err() == nil {
			s.Log.Warn("nodes to join could not be looked up", "source", source.String(), "error", err)
		}
		strangers = append(strangers, found...)
	}
	if strangers = s.unknown(strangers, now); len(strangers) == 0 {
		return
	}
	for _, a := range strangers {
		s.tried[a] = now
	}
	before := len(s.Members.Alive())
	if n, err := s.Members.Join(strangers); err != nil {
		s.Log.Debug("strangers did not answer", "addresses", strangers, "error", err)
	} else if len(s.Members.Alive()) > before { // else a member that is written down by another name
		s.Log.Info("joined nodes that were not known", "answered", n, "addresses", strangers)
	}
}

// unknown returns the addresses that no live member has and that were not tried recently.
func (s *Search) unknown(addrs []string, now time.Time) []string {
	for a, at := range s.tried {
		if now.Sub(at) >= strangerRest {
			delete(s.tried, a)
		}
	}
	known := make(map[string]bool)
	for _, m := range s.Members.Alive() {
		known[m.Gossip] = true
	}
	addrs = slices.DeleteFunc(addrs, func(a string) bool {
		_, tried := s.tried[a]
		return tried || known[a]
	})
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	return addrs[:min(len(addrs), strangersAtOnce)]
}

// lookup queries one source, with a timeout, and leaves out this node.
func (s *Search) lookup(ctx context.Context, source discovery.Source) ([]string, error) {
	s.looking.Lock()
	defer s.looking.Unlock()
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := source.Addresses(ctx)
	found = slices.DeleteFunc(slices.Clone(found), func(a string) bool { return a == s.Self })
	if err != nil {
		err = fmt.Errorf("%s: %w", source, err)
	}
	return found, err
}
