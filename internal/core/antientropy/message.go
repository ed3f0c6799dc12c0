package antientropy

import (
	"errors"
	"fmt"
	"math"

	"github.com/openclaw/clawd/crdt"
)

// This file defines the messages by which nodes replicate their changes, and checks a page before a
// receiver merges any of it. A node pushes its own changes in pages. A receiver that lacks earlier
// changes asks for them with a Pull. Suppose that B has the changes of a run of A up to seq 10, and
// a push begins after seq 15. B reports a GapError and pulls the changes after 10. If it moved its
// vector to the end of the push, it would never ask for 11 to 15.

// Limits of one message. A message that exceeds them is rejected, so that its length bounds the
// memory that it can take.
const (
	// MaxPageEntries is the maximum number of entries in a page.
	MaxPageEntries = 4096
	// MaxOrigins is the maximum number of runs in a version vector.
	MaxOrigins = 65536
	// MaxName bounds cluster and replica names.
	MaxName = 255
	// MaxFrame is the longest encoded message.
	MaxFrame = 4 << 20
)

// Errors of the protocol. A page that is rejected with one of them has changed nothing.
var (
	// ErrForeignCluster reports that the message belongs to another cluster.
	ErrForeignCluster = errors.New("message of another cluster")
	// ErrMalformed reports that the bytes are not a message of this protocol, or its fields
	// contradict each other.
	ErrMalformed = errors.New("malformed message")
	// ErrOwnOrigin reports that a peer sent rows of the receiving process's own run.
	ErrOwnOrigin = errors.New("rows of the receiver's own run")
	// ErrForeignOrigin reports that a push has rows of a run of another node than the sender. Only
	// answers to pulls may relay rows.
	ErrForeignOrigin = errors.New("push of a run of another node than the sender")
	// ErrForgotten reports that the cluster has forgotten the sender, which must start again under
	// a new identity.
	ErrForgotten = errors.New("sender was forgotten by the cluster")
	// ErrCollected rejects a push from a run that was collected, because a newer run of the
	// sender's node exists.
	ErrCollected = errors.New("push of a collected run: a newer process of the sender's node exists")
	// ErrTooManyRuns reports that a peer has sent more new runs than processes can start.
	ErrTooManyRuns = errors.New("too many new runs from one peer")
)

// GapError reports that changes between the receiver's vector and the page are missing. The
// receiver has all changes of Origin up to Have, and requests the others with a pull.
type GapError struct {
	Origin crdt.Origin
	Have   uint64
	From   uint64
	// Relayed is set if the page is not from the run's own node, which keeps the receiver up to
	// date. There may be no gap. See Receiver.NeedsNoRelay.
	Relayed bool
}

func (e *GapError) Error() string {
	if e.Relayed {
		return fmt.Sprintf("relayed page of origin %s, whose own node is reachable", e.Origin)
	}
	return fmt.Sprintf("gap in origin %s: have %d, page starts at %d", e.Origin, e.Have, e.From)
}

// PrefaceSession is the session of a page that precedes the answer to a pull. The receiver examines
// its registers for a reason to refuse the answer, such as deletions that it has missed and that
// the sender has dropped. It need not merge the page, whose entries follow again in the same
// answer. Earlier releases merge it as the first page of a session that never ends.
const PrefaceSession = math.MaxUint64

// Page has consecutive changes of one run: all with a seq after AfterSeq, up to the last entry, or
// up to Upto if it is Complete.
type Page struct {
	Cluster string
	From    crdt.NodeID // the sender: the run's node, or a relay
	Clock   crdt.HLC    // the sender's clock when it was built
	Run     crdt.Run    // the description of the run

	// Session identifies a series of pages that the sender has read from one consistent state of
	// its data. Its first page has AfterSeq == FromSeq; for each further one, AfterSeq is the last
	// seq of the page before.
	Session  uint64
	FromSeq  uint64
	AfterSeq uint64
	// Upto and Stable are valid if the page is Complete: the receiver then has all changes of the
	// run up to the seq Upto, and up to the time Stable by the run's clock (unix ms). Entries may
	// have a seq beyond Upto: a sender that received only the first pages of a session has rows
	// beyond its vector, and may be the only node that has them.
	Upto     uint64
	Stable   int64
	Complete bool
	// Collected is set if every member has all of this sealed run, and the sender has collected
	// it. The receiver may do the same.
	Collected bool

	Entries []crdt.Entry
}

// LastSeq returns the seq of the last entry, or AfterSeq if the page has none.
func (p *Page) LastSeq() uint64 {
	if len(p.Entries) == 0 {
		return p.AfterSeq
	}
	return p.Entries[len(p.Entries)-1].Seq()
}

// Check returns an error if the fields of the page contradict each other.
func (p *Page) Check() error {
	switch {
	case p.Run.Origin == 0 || p.Run.Node == 0 || p.From == 0:
		return fmt.Errorf("%w: origin, node and sender must be set", ErrMalformed)
	case len(p.Entries) > MaxPageEntries:
		return fmt.Errorf("%w: %d entries, at most %d", ErrMalformed, len(p.Entries), MaxPageEntries)
	case p.AfterSeq < p.FromSeq:
		return fmt.Errorf("%w: after_seq %d before from_seq %d", ErrMalformed, p.AfterSeq, p.FromSeq)
	}
	last := p.AfterSeq
	for i := range p.Entries {
		e := &p.Entries[i]
		if e.Seq() <= last {
			return fmt.Errorf("%w: entry %d is out of order", ErrMalformed, i)
		}
		last = e.Seq()
		if err := checkEntry(e); err != nil {
			return fmt.Errorf("%w: entry %d: %w", ErrMalformed, i, err)
		}
	}
	return nil
}

func checkEntry(e *crdt.Entry) error {
	switch e.Kind {
	case crdt.KindBucket:
		if _, err := crdt.ParseBucketKey(e.Key); err != nil {
			return err
		}
	case crdt.KindCounter:
		if _, err := crdt.ParseCounterKey(e.Key); err != nil {
			return err
		}
	case crdt.KindUsage:
		if _, err := crdt.ParseUsageKey(e.Key); err != nil {
			return err
		}
	case crdt.KindRegister:
		if _, err := crdt.ParseRegisterKey(e.Key); err != nil {
			return err
		}
		return nil
	default:
		return fmt.Errorf("unknown kind %q", byte(e.Kind))
	}
	if e.Row.Birth > e.Row.Seq {
		return fmt.Errorf("birth %d after seq %d", e.Row.Birth, e.Row.Seq)
	}
	return nil
}

// Ack is an acknowledgement: the version vector that the sender has on disk.
type Ack struct {
	From    crdt.NodeID
	Clock   crdt.HLC
	Durable crdt.VersionVector
}

// Pull requests all changes that the sender lacks.
type Pull struct {
	Cluster string
	Run     crdt.Run // the run of the sender
	Clock   crdt.HLC
	Have    crdt.VersionVector // in memory: these changes need not be sent
	Durable crdt.VersionVector // on disk: an acknowledgement
}

// Digest sums everything that a replica has. If two replicas have equal vectors, their buckets
// must be equal, too.
type Digest struct {
	From    crdt.NodeID
	Vector  crdt.VersionVector
	Buckets []DigestBucket
}

// DigestBucket is the sum of one 1024th of the key space, independent of the order.
type DigestBucket = crdt.DigestBucket
