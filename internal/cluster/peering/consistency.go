package peering

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
)

const (
	// maxSuspects bounds the keys with unequal totals that a node follows.
	maxSuspects = 32
	// looks is how often a total must differ before the status reports it.
	looks = 3
	// checkAgain is the time until a failed check is repeated, or a reported difference examined.
	checkAgain = time.Minute
	// stepTimeout is how long a step waits for a peer that is behind or slow.
	stepTimeout = 20 * time.Second
	// freshAnswer is the age up to which an answer may cause repairs. A tombstone lasts longer.
	freshAnswer = 4 * time.Second
	// billSteps bounds the steps over bills in one check, to about ten million sums. A year of bills
	// would otherwise keep a quarter of a processor busy for most of each hour.
	billSteps = 3000
)

var errSlowAnswer = errors.New("the peer answers too slowly")

// Consistency compares the content of this node with the content of its peers. No pull brings an
// entry that the version vector covers, so the check repairs lost entries. If totals still differ,
// the status says so. Equal copies are no votes.
type Consistency struct {
	*Exchange
	Health *health.Status

	suspects []antientropy.Range // each is one key
	compared atomic.Int64        // mono ns of the last complete comparison

	bills cursor

	lostValues report.LogLimiter
}

// Age returns the time since the last complete comparison, or since the start. It is 0 for a node
// without other serving members.
func (c *Consistency) Age() time.Duration {
	tx := c.Replica.Node.Read()
	defer tx.End()
	now := c.Now().Mono
	if c.Replica.Peers.Census(tx).Serving() == 1 {
		c.compared.Store(now)
	}
	return time.Duration(now - c.compared.Load())
}

// Run checks with one peer after the other, every AuditInterval and after a storm of gaps.
func (c *Consistency) Run(ctx context.Context) error {
	soon := min(checkAgain, c.AuditInterval)
	due := time.Now().Add(c.AuditInterval)
	for turn := 0; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(min(soon, time.Until(due))):
		case <-c.Gaps.Storm:
			c.Log.Warn("many pages of peers had gaps: starting a consistency check")
			due = time.Now()
		case key := <-c.Replica.Node.Store.MissingValues():
			c.fetchValue(ctx, key)
		}
		if time.Until(due) <= 0 {
			turn++
			pause := max(soon, c.AuditInterval/6)
			if c.checkInTurn(ctx, turn) {
				pause = c.AuditInterval
			}
			due = time.Now().Add(pause)
		}
		c.Review(ctx)
	}
}

func (c *Consistency) readyPeers() []membership.Member {
	peers := inPhase(c.introduced(c.Membership.Alive()), health.Ready)
	slices.SortFunc(peers, func(a, b membership.Member) int { return strings.Compare(a.Name, b.Name) })
	return peers
}

func (c *Consistency) checkInTurn(ctx context.Context, turn int) (done bool) {
	peers := c.readyPeers()
	if len(peers) == 0 {
		return false
	}
	return c.checkAndLog(ctx, peers[turn%len(peers)])
}

func (c *Consistency) checkAndLog(ctx context.Context, m membership.Member) (done bool) {
	if c.checkComparable() != nil {
		return false
	}
	err := c.Check(ctx, m)
	if err != nil && ctx.Err() == nil {
		c.Metrics.AuditErrors.Inc()
		c.Log.Warn("consistency check failed", "peer", m.Name, "error", err)
	}
	return err == nil
}

// cursor is the key after which a walk continues; "" is the beginning.
type cursor string

// advance takes steps until the walk ends, but at most the given number. A step returns its last
// key, or "" at the end.
func (c *cursor) advance(steps int, step func(after string) (upto string, err error)) error {
	for range steps {
		upto, err := step(string(*c))
		if err != nil {
			return err
		}
		*c = cursor(upto)
		if upto == "" {
			break
		}
	}
	return nil
}

// Check compares all keys with one peer, but of very many bills only the next part. Pauses limit it
// to a quarter of a processor.
func (c *Consistency) Check(ctx context.Context, m membership.Member) error {
	floor := c.Replica.Peers.Stored()
	for _, r := range c.Replica.Peers.Ranges() {
		at, steps := new(cursor), math.MaxInt
		if r.Kind == crdt.KindUsage {
			at, steps = &c.bills, billSteps
		}
		err := at.advance(steps, func(after string) (string, error) {
			r.After = after
			found, upto, err := c.step(ctx, m, r, floor)
			for _, key := range found.Unequal {
				c.suspect(antientropy.Range{Kind: r.Kind, Prefix: key, Upto: key})
			}
			return upto, err
		})
		if err != nil {
			return err
		}
	}
	c.Metrics.Audits.Inc()
	c.compared.Store(c.Now().Mono)
	return nil
}

// suspect notes a key. Counters are deleted all the time, so each kind has its own bound.
func (c *Consistency) suspect(key antientropy.Range) {
	ofKind := 0
	for _, other := range c.suspects {
		if other.Kind == key.Kind {
			ofKind++
		}
	}
	if ofKind < maxSuspects && !slices.Contains(c.suspects, key) {
		c.suspects = append(c.suspects, key)
	}
}

// step compares the first keys of a range. upto is the last of them, or "" at the end of all keys.
func (c *Consistency) step(
	ctx context.Context, m membership.Member, r antientropy.Range, floor crdt.VersionVector,
) (found replication.Findings, upto string, err error) {
	for first := time.Now(); ; task.Sleep(ctx, c.FlushInterval) {
		began := time.Now()
		st, err := c.Replica.Peers.BeginStep(c.Now(), r)
		if err != nil {
			return found, "", err
		}
		found, err = c.compare(ctx, m, st, floor)
		task.Sleep(ctx, 3*time.Since(began))
		passing := errors.Is(err, replication.ErrBehind) || errors.Is(err, errSlowAnswer)
		if !passing || time.Since(first) >= stepTimeout {
			return found, st.Upto, err
		}
	}
}

func (c *Consistency) compare(
	ctx context.Context, m membership.Member, st *replication.Step, floor crdt.VersionVector,
) (found replication.Findings, err error) {
	asked := c.Now().Mono
	answer, err := c.Client.ask(ctx, m, "/v1/compare", st.Append(nil))
	if err != nil {
		return found, err
	}
	theirs, err := antientropy.DecodeDifferences(answer)
	if err != nil {
		return found, err
	}
	c.AwaitRoom()
	if c.Now().Mono-asked > freshAnswer.Nanoseconds() {
		return found, errSlowAnswer
	}
	found, err = c.Replica.Peers.EndStep(c.Now(), st, m.Node, theirs, floor)
	if found.Repaired > 0 {
		c.Metrics.AuditRepaired.Add(float64(found.Repaired))
		c.Log.Error("consistency check: repaired rows that were missing although the version vector covers them",
			"peer", m.Name, "rows", found.Repaired)
	}
	return found, err
}

// difference is how the suspects differ at one peer.
type difference struct {
	peer             string
	keys             []antientropy.Range
	hasMore, hasLess bool // this node has a greater, or a smaller total
}

// Review compares the suspects with all ready peers, and reports those that still differ.
func (c *Consistency) Review(ctx context.Context) {
	var found []difference
	for look := 0; look < looks && len(c.suspects) > 0; look++ {
		task.Sleep(ctx, c.PullInterval)
		if found = c.look(ctx); len(found) == 0 {
			return
		}
		c.suspects = slices.DeleteFunc(c.suspects, func(key antientropy.Range) bool {
			return !slices.ContainsFunc(found, func(d difference) bool { return slices.Contains(d.keys, key) })
		})
	}
	if len(c.suspects) > 0 && !c.Health.IsDegraded(health.ReasonTotals) { // the status needs no API key, so only the log has the name
		key := c.suspects[0]
		c.Log.Error("consistency check: a total differs", "key", strconv.Quote(string(rune(key.Kind))+key.Upto))
	}
	c.Health.Degrade(health.ReasonTotals, describeTotals(found))
}

// look returns the result of each peer that has answered.
func (c *Consistency) look(ctx context.Context) (found []difference) {
	floor := c.Replica.Peers.Stored()
	for _, m := range c.readyPeers() {
		if d, err := c.differenceTo(ctx, m, floor); err == nil {
			found = append(found, d)
		}
	}
	return found
}

func (c *Consistency) differenceTo(ctx context.Context, m membership.Member, floor crdt.VersionVector) (d difference, err error) {
	if err := c.Pull(ctx, m); err != nil { // for deletions that this node lacks
		return d, err
	}
	d.peer = m.Name
	for _, key := range c.suspects {
		found, _, err := c.step(ctx, m, key, floor)
		if err != nil {
			return d, err
		}
		if len(found.Unequal) > 0 {
			d.keys = append(d.keys, key)
		}
		d.hasMore = d.hasMore || found.HasMore
		d.hasLess = d.hasLess || found.HasLess
	}
	return d, nil
}

// describeTotals advises a rebuild only for a node that has nothing beyond its donor.
func describeTotals(found []difference) string {
	var parts []string
	for _, d := range found {
		switch {
		case d.hasMore && d.hasLess:
			parts = append(parts, fmt.Sprintf("this node and %s each have totals that the other lacks: compare their statements; "+
				"to give up the totals of this node, run 'clawd data rebuild --from %[1]s --accept-loss' on this node", d.peer))
		case d.hasMore:
			parts = append(parts, fmt.Sprintf("%s has lower totals than this node: follow the status of %[1]s, or, if this node has "+
				"counted too much, run 'clawd data rebuild --from %[1]s --accept-loss' on this node", d.peer))
		case d.hasLess:
			return fmt.Sprintf("this node has lower totals than %s; unless %[1]s has counted too much, rebuild this node: "+
				"run 'clawd data rebuild --from %[1]s' on it, and restart it", d.peer)
		}
	}
	return strings.Join(parts, "; ")
}

// checkComparable returns an error while this node knows that it lacks changes.
func (x *Exchange) checkComparable() error {
	if x.Phase() != health.Ready || x.Replica.KV.MissedDeletions() {
		return fmt.Errorf("%w: this node is not ready", api.ErrUnavailable)
	}
	return nil
}

// Compare implements api.PeerBackend.
func (p Backend) Compare(_ context.Context, r api.PeerRequest, w io.Writer) error {
	if err := p.checkComparable(); err != nil {
		return err
	}
	q, err := antientropy.DecodeComparison(r.Body)
	if err != nil {
		return peerError(err)
	}
	answer, err := p.Replica.Peers.AnswerStep(p.Now(), q)
	if err != nil {
		return peerError(err)
	}
	_, err = w.Write(answer.Append(nil))
	return err
}
