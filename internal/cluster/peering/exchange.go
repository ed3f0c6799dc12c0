package peering

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
)

// gapRest is the minimum time between two pulls because of gaps, so that one pull repairs a
// burst of gaps after a lost push. It doubles up to PullInterval while pulls do not help: a
// peer with a full disk pushes rows that it cannot return to a pull yet.
const (
	gapRest  = 50 * time.Millisecond
	gapQuiet = time.Second // without a gap for so long, the last pull has helped
)

// Exchange synchronises the replica of this node with those of its peers.
type Exchange struct {
	Client      *Client
	Peers       *Peers
	Gaps        *Gaps
	PushRates   *PushRates
	Metrics     *Metrics
	Replica     *replica.Replica
	Activity    *telemetry.Activity
	Now         func() crdt.Instant
	OwnClock    func() wire.PeerPulses                   // returns the times, without samples
	Started     func() error                             // nil once the fields above are set
	Wait        func(context.Context, commit.Wait) error // returns when the wait is over
	Phase       func() health.Phase
	WritesFail  func() bool
	OnForgotten func(error) // is called when a peer answers that this node was removed from the cluster
	Restored    atomic.Bool // the store comes from a backup, and no peer has judged it yet
	RebuildDue  atomic.Bool // this node is too old, and has a donor that does not wait for it
	Membership  *membership.Membership
	Log         *slog.Logger

	PullInterval  time.Duration
	FlushInterval time.Duration // after which a peer acknowledges what it has received
	IdleInterval  time.Duration // after which a peer gets an empty page

	// AwaitRoom is called before a page is merged, and delays that while too many rows wait for the disk.
	AwaitRoom     func()
	AuditInterval time.Duration // between consistency checks

	// decodingJSON admits one page in JSON at a time, because decoding it takes several times its size. Nodes send the binary form.
	decodingJSON sync.Mutex

	rightsRoundTrip atomic.Int64 // ns; a decaying maximum

	restUntil atomic.Int64 // mono ns; see restAfter

	mergeFailures      mergeFailures
	relations          sync.Map    // the knownRelation of each node
	catchingUp         atomic.Bool // CatchUp pulls, so other pulls would fetch the same rows again
	fetchingRelayed    atomic.Bool
	comparing          atomic.Bool // catchUpOnDeletions is reading the snapshots of a peer
	comparisonFailures report.LogLimiter

	closingGap atomic.Pointer[crdt.Origin] // the peer from which pullGaps is pulling, or nil
}

// PullLoop pulls missing rows from a random peer at an interval, and at once from a peer
// whose page revealed a gap.
func (x *Exchange) PullLoop(ctx context.Context) error {
	ticker := time.NewTicker(x.PullInterval)
	defer ticker.Stop()
	pause, last := gapRest, int64(0)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			x.mergeEarly() // pages also expire without a peer
			// A pending tick must not overtake the gap that has just cancelled the previous pull.
			x.pullGaps(ctx)
			x.pullRandom(ctx)
		case m := <-x.Gaps.deletions:
			x.catchUpOnDeletions(ctx, m)
		case <-x.Gaps.wake:
			x.pullGaps(ctx)
			now := x.Now().Mono
			pause = min(2*pause, x.PullInterval)
			if now-last > gapQuiet.Nanoseconds() {
				pause = gapRest
			}
			last = now
			task.Sleep(ctx, pause)
		}
	}
}

func (x *Exchange) pullGaps(ctx context.Context) {
	if x.catchingUp.Load() {
		return
	}
	defer x.closingGap.Store(nil)
	for _, run := range x.Gaps.runs() {
		// The pull for one run usually closes the gaps of the others, too.
		if m, ok := x.Peers.Find(run); x.Gaps.take(run) && ok {
			x.closingGap.Store(&run)
			x.LogPull(m, x.Pull(ctx, m))
		}
	}
}

func (x *Exchange) pullRandom(ctx context.Context) {
	if x.catchingUp.Load() {
		return
	}
	ctx, cancel := x.Gaps.untilGap(ctx)
	defer cancel()
	if m, ok := x.Peers.Random(); ok && x.Now().Mono >= x.restUntil.Load() {
		x.LogPull(m, x.Pull(ctx, m))
	}
	if m, ok := x.Peers.randomSilent(); ok {
		_ = x.Pull(ctx, m) // it is known to be silent
	}
}

// LogPull counts and logs the error of a pull, and reports if this node was forgotten.
func (x *Exchange) LogPull(m membership.Member, err error) {
	if errors.Is(err, api.ErrGone) {
		x.OnForgotten(err)
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		x.Metrics.pullErrors.Inc()
		x.Log.Debug("a pull failed", "peer", m.Name, "error", err)
	}
}

// Pull loads all pages of all runs that this node lacks from a peer, and informs the peer what
// this node has.
func (x *Exchange) Pull(ctx context.Context, m membership.Member) error {
	_, err := x.pull(ctx, m, pullPath, PullSilence)
	if errors.Is(err, ErrTooOld) {
		_, _ = x.pull(ctx, m, priorityPath, PullSilence) // the next pull repeats it
	}
	return err
}

// pull returns the number of entries that it has merged. patience limits the time until the answer
// begins. Afterwards, only silence ends the pull.
func (x *Exchange) pull(ctx context.Context, m membership.Member, path string, patience time.Duration) (merged int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchdog := time.AfterFunc(x.Client.Distances.Timeout(m.Node, patience), cancel)
	defer watchdog.Stop()
	x.Metrics.pulls.Inc()
	if path != priorityPath { // revoked keys and stops also reach a node that is too old
		if err := x.checkAge(ctx, m); err != nil {
			return 0, err
		}
	}
	body, err := x.Client.call(ctx, http.MethodPost, m, path, x.Replica.Peers.PullRequest(x.Now()).Append(nil))
	if err != nil {
		return 0, err
	}
	defer func() { _ = body.Close() }()
	defer x.mergeEarly()
	return x.mergeAnswer(&m, bufio.NewReaderSize(watchedBody{body, watchdog}, 64<<10))
}

func (x *Exchange) takePulled(from *membership.Member, page *antientropy.Page) error {
	if err := PageOf(page, from); err != nil {
		return err
	}
	x.AwaitRoom()
	err := x.Replica.Peers.MergePulled(x.Now(), page)
	var gap *antientropy.GapError
	if errors.As(err, &gap) {
		return nil // of this origin; the others may fit
	}
	if errors.Is(err, keyvalue.ErrMissedDeletions) {
		select {
		case x.Gaps.deletions <- *from:
		default: // a comparison is due already
		}
	} else if err != nil && x.mergeFailures.add() {
		x.Log.Warn("cannot merge the changes of a peer", "peer", from.Name, "error", err)
	}
	return err
}

// PageOf compares the sender that a page names with the node that was asked.
func PageOf(p *antientropy.Page, m *membership.Member) error {
	if p.From != m.Node {
		return fmt.Errorf("node %s answers in the name of %s", m.Node, p.From)
	}
	return nil
}

func (x *Exchange) endPull(from *membership.Member, message []byte) error {
	ack, err := antientropy.DecodeAck(message)
	if err == nil {
		err = AckOf(ack, from)
	}
	if err != nil {
		return err
	}
	x.Replica.Peers.NoteAck(x.Now(), ack)
	x.mergeFailures.end()
	return nil
}
