package edge

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/ratelimit"
)

// version is the first byte of each message.
const version = 1

// Bounds of messages.
const (
	// MaxMessage is the size of the largest message in bytes.
	MaxMessage = 16 << 20

	maxEntries  = 16384 // changes of a report, notices of an answer
	maxText     = 512
	maxKey      = 2048
	maxAmount   = 1 << 62
	configBytes = 1 << 20 // after which the registers of an answer end
)

// Self describes an edge node to operators.
type Self struct {
	Name, HTTP, Version string
	Home                string // name of the full node that it reports to
	Revision            int    // see membership.Revision; it travels beside a report, not in it
}

// Counts are the allowed and the denied decisions since the start of a process, and their whole tokens.
type Counts = [4]uint64

// Cursor is what an edge node has received from its home. It is valid for one run of one home.
type Cursor struct {
	Run    crdt.Origin
	Notice uint64 // number of the last notice
	Config uint64 // number of the last change of the configuration
	Scan   string // key after which the listing of all configuration continues; "" = it has ended
}

// Report is a message of an edge node to a full node.
type Report struct {
	Session uint64 // random for each process
	Self    Self
	Counts  Counts
	// Number counts the messages to this full node; a repetition keeps its number. Confirmed is the last one whose answer has arrived.
	// A message that skips an unconfirmed one withdraws it: its changes go to another home.
	Number, Confirmed uint64
	// Follows is set in messages to the home. The others only show that both nodes are alive, and have no cursor and no changes.
	Follows bool
	Cursor  Cursor
	Changes []bucket.Admitted
	// Denials are the first calls that budgets have denied, with their names and amounts. The home announces them.
	Denials []ratelimit.Request
}

// Address is where a full node answers.
type Address struct {
	Node crdt.NodeID
	Name string
	Peer string // host:port
}

// Condition is a set of reasons to prefer another home. A greater value is worse.
type Condition uint8

// The conditions of a full node.
const (
	Loading  Condition = 1 << iota // it has yet to find all notices in its store
	Crowded                        // it has no room for all notices
	Stalled                        // its disk accepts nothing
	Minority                       // it does not reach a majority, and may lack a revocation
	Leaving                        // it is about to stop
)

// Notice states the use of a bucket. It is a hint: no node stores, counts or relays it.
type Notice struct {
	bucket.Gauge
	AgeMS     int64
	Early     bool // it was read before the home booked the report that it answers
	Contended bool // edge nodes together admit too much of it, so a full node must confirm what they would allow
}

// Setting is a register of the configuration.
type Setting struct {
	Key      string
	Register crdt.Register
}

// Answer is the answer to a report.
type Answer struct {
	Condition Condition
	Members   []Address // the full nodes that are alive
	Edges     int       // edge nodes in contact with this node
	Defaults  string    // hash of the default policy
	WallMS    int64
	// HasOlderMember reports that the answer lacks UpgradedField, which travels beside it.
	HasOlderMember bool

	// For a report that follows.
	Cursor  Cursor
	More    bool // the next report gets the rest
	Config  []Setting
	Notices []Notice
}

func appendText[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}

func (c *Cursor) append(b []byte) []byte {
	return appendText(appendNumbers(b, uint64(c.Run), c.Notice, c.Config), c.Scan)
}

func readCursor(r *crdt.Reader) Cursor {
	return Cursor{Run: crdt.Origin(r.Uvarint()), Notice: r.Uvarint(), Config: r.Uvarint(), Scan: r.String(maxKey)}
}

func newReader(b []byte) *crdt.Reader {
	r := crdt.NewReader(b)
	if r.Byte() != version {
		r.Fail(crdt.ErrVersion)
	}
	return r
}

func readAmount(r *crdt.Reader) int64 {
	n := r.Uvarint()
	if n > maxAmount {
		r.Fail(crdt.ErrTooLarge)
	}
	return int64(n)
}

func readBucket(r *crdt.Reader) string {
	key := r.String(maxKey)
	if _, err := crdt.ParseBucketKey(key); err != nil {
		r.Fail(err)
	}
	return key
}

// readList reads a number of elements of at least size bytes, and each of them.
func readList[T any](r *crdt.Reader, size int, read func() T) []T {
	n := r.Count(size)
	list := make([]T, 0, min(n, 1024))
	for ; n > 0 && r.Err() == nil; n-- {
		list = append(list, read())
	}
	return list
}

// Append appends the encoded report.
func (m *Report) Append(b []byte) []byte {
	b = appendNumbers(append(b, version), m.Session, m.Number, m.Confirmed, bit(m.Follows))
	for _, text := range [...]string{m.Self.Name, m.Self.HTTP, m.Self.Version, m.Self.Home} {
		b = appendText(b, text[:min(len(text), maxText)])
	}
	b = appendNumbers(m.Cursor.append(appendNumbers(b, m.Counts[:]...)), uint64(len(m.Changes)))
	for i := range m.Changes {
		c := &m.Changes[i]
		b = appendNumbers(appendText(b, c.Key), uint64(min(c.Amount, maxAmount)), uint64(min(c.Used, maxAmount)))
	}
	b = appendNumbers(b, uint64(len(m.Denials)))
	for i := range m.Denials {
		q := &m.Denials[i]
		b = appendText(appendText(appendText(appendText(b, q.Tenant), q.Agent), q.Session), q.ModelName)
		for _, n := range [...]int64{q.Tokens, q.Calls, q.Money, q.Classes.Input, q.Classes.Cached, q.Classes.Output} {
			b = appendNumbers(b, min(uint64(n), maxAmount))
		}
	}
	return b
}

// DecodeReport is the inverse of Report.Append.
func DecodeReport(b []byte) (*Report, error) {
	r := newReader(b)
	m := &Report{Session: r.Uvarint(), Number: r.Uvarint(), Confirmed: r.Uvarint(), Follows: r.Uvarint() != 0}
	m.Self = Self{Name: r.String(maxText), HTTP: r.String(maxText), Version: r.String(maxText), Home: r.String(maxText)}
	m.Counts, m.Cursor = Counts{r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()}, readCursor(r)
	m.Changes = readList(r, 8, func() bucket.Admitted {
		return bucket.Admitted{Key: readBucket(r), Amount: readAmount(r), Used: readAmount(r)}
	})
	m.Denials = readList(r, 12, func() ratelimit.Request {
		q := ratelimit.Request{
			Tenant: r.String(maxText), Agent: r.String(maxText), Session: r.String(crdt.MaxSessionBytes), ModelName: r.String(maxText),
			Tokens: readAmount(r), Calls: readAmount(r), Money: readAmount(r),
			Classes: ratelimit.Classes{Input: readAmount(r), Cached: readAmount(r), Output: readAmount(r)},
		}
		if err := errors.Join(crdt.ValidName(q.Tenant), crdt.ValidName(q.Agent)); err != nil {
			r.Fail(err)
		}
		return q
	})
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("report of an edge node: %w", err)
	}
	return m, nil
}

// Append appends the encoded answer.
func (m *Answer) Append(b []byte) []byte {
	b = appendNumbers(append(b, version, byte(m.Condition)), uint64(m.Edges), uint64(m.WallMS), bit(m.More))
	b = appendNumbers(m.Cursor.append(appendText(b, m.Defaults)), uint64(len(m.Members)))
	for _, a := range m.Members {
		b = appendText(appendText(appendNumbers(b, uint64(a.Node)), a.Name), a.Peer)
	}
	b = appendNumbers(b, uint64(len(m.Config)))
	for i := range m.Config {
		reg := &m.Config[i].Register
		b = appendText(appendText(appendText(b, m.Config[i].Key), reg.Value), reg.Meta)
		b = appendNumbers(b, bit(reg.Deleted), uint64(reg.Version), uint64(reg.Writer), uint64(reg.ExpiresAt))
		b = appendNumbers(b, uint64(reg.Origin), uint64(reg.Gen), reg.Seq)
	}
	b = appendNumbers(b, uint64(len(m.Notices)))
	for i := range m.Notices {
		n := &m.Notices[i]
		b = appendNumbers(appendText(b, n.Key), uint64(min(n.Used, maxAmount)), uint64(n.Reset), uint64(n.AgeMS))
		b = appendNumbers(b, bit(n.Early), bit(n.Contended))
	}
	return b
}

// DecodeAnswer is the inverse of Answer.Append. The values of registers are parts of b.
func DecodeAnswer(b []byte) (*Answer, error) {
	r := newReader(b)
	m := &Answer{Condition: Condition(r.Byte()), Edges: int(min(r.Uvarint(), maxSessions)), WallMS: readAmount(r), More: r.Uvarint() != 0}
	m.Defaults, m.Cursor = r.String(maxText), readCursor(r)
	m.Members = readList(r, 3, func() Address { return Address{crdt.NodeID(r.Uvarint()), r.String(maxText), r.String(maxText)} })
	m.Config = readList(r, 13, func() Setting {
		s := Setting{r.String(maxKey), crdt.Register{
			Value: r.Bytes(MaxMessage), Meta: r.String(maxKey), Deleted: r.Uvarint() != 0, Version: crdt.HLC(r.Uvarint()),
			Writer: crdt.NodeID(r.Uvarint()), ExpiresAt: int64(r.Uvarint()),
			Origin: crdt.Origin(r.Uvarint()), Gen: uint32(r.Uvarint()), Seq: r.Uvarint(),
		}}
		if _, err := crdt.ParseRegisterKey(s.Key); err != nil {
			r.Fail(err)
		}
		return s
	})
	m.Notices = readList(r, 11, func() Notice {
		g := bucket.Gauge{Key: readBucket(r), Used: readAmount(r), Reset: crdt.HLC(r.Uvarint())}
		return Notice{Gauge: g, AgeMS: readAmount(r), Early: r.Uvarint() != 0, Contended: r.Uvarint() != 0}
	})
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("answer of a full node: %w", err)
	}
	return m, nil
}

// What both ends agree on, beside the messages.
const (
	// ReportPath is the route of reports in a tunnel.
	ReportPath = "/report"
	// RevisionField has the membership.Revision of an edge node in its reports.
	RevisionField = "X-Clawd-Revision"
	// UpgradedField is in an answer if no member of the cluster runs the previous release.
	UpgradedField = "X-Clawd-Upgraded"
	// TickInterval is the interval of the background work, in both roles.
	TickInterval = 100 * time.Millisecond
	// MaxSilence is the age of the last contact at which a node may have missed a revocation.
	MaxSilence = 3 * time.Second
)
