package keyvalue

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// Position names the changes that a client has read or written: for some runs, the seq up to which it depends on them. A node that
// has reached it has each key in that state or a later one, and its next write of the key gets a later version whatever its clock shows.
type Position struct {
	dots []dot
	// unsaved reports that the client also depends on changes of this node that have no seq yet. Store.Saved adds them.
	unsaved bool
}

type dot struct {
	run crdt.Origin
	seq uint64
}

// MaxPositionRuns bounds the items of a position that a client sends.
const MaxPositionRuns = 256

// ErrPosition reports a text that no node has issued as a position.
var ErrPosition = errors.New("not a position")

// noPosition is the text of a position without runs.
const noPosition = "0.0"

// Note adds the changes of a run up to a seq.
func (p *Position) Note(run crdt.Origin, seq uint64) {
	if i := slices.IndexFunc(p.dots, func(d dot) bool { return d.run == run }); i >= 0 {
		p.dots[i].seq = max(p.dots[i].seq, seq)
	} else if seq > 0 {
		p.dots = append(p.dots, dot{run, seq})
	}
}

// noteRegister adds a register that was read. p may be nil.
func (p *Position) noteRegister(reg *crdt.Register) {
	switch {
	case p == nil || reg.Version == 0:
	case reg.Seq == 0:
		p.unsaved = true
	default:
		p.Note(reg.Origin, reg.Seq)
	}
}

// Parse adds the items of a text. Commas separate them, and each is a run in base64url, a dot, and a seq in base 36.
func (p *Position) Parse(text string) error {
	if strings.Count(text, ",") >= MaxPositionRuns {
		return ErrPosition
	}
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item == noPosition || item == "" {
			continue
		}
		name, number, _ := strings.Cut(item, ".")
		var run [8]byte
		if len(name) != base64.RawURLEncoding.EncodedLen(len(run)) {
			return ErrPosition
		}
		n, errRun := base64.RawURLEncoding.Decode(run[:], []byte(name))
		seq, errSeq := strconv.ParseUint(number, 36, 64)
		if errRun != nil || errSeq != nil || n != len(run) {
			return ErrPosition
		}
		p.Note(crdt.Origin(binary.BigEndian.Uint64(run[:])), seq)
	}
	return nil
}

// Text returns a position for a client. It leaves out what every member has, so that it does not grow with the life of the client.
func (s *Store) Text(p *Position) string {
	var space [128]byte
	text, settled := space[:0], *s.settled.Load()
	for _, d := range p.dots {
		if d.seq <= settled[d.run] {
			continue
		}
		var run [8]byte
		binary.BigEndian.PutUint64(run[:], uint64(d.run))
		text = append(base64.RawURLEncoding.AppendEncode(text, run[:]), '.')
		text = append(strconv.AppendUint(text, d.seq, 36), ',')
	}
	if len(text) == 0 {
		return noPosition
	}
	return string(text[:len(text)-1])
}

// Unsaved reports whether a position depends on changes of this node that are not on its disk yet. A crash would undo them, and no
// node would ever reach the position. So the caller waits for a flush, and then calls Saved.
func (s *Store) Unsaved(p *Position) bool {
	inFlush := func(d dot) bool { return d.run == s.node.Run && d.seq > s.written.Load() }
	return p.unsaved || slices.ContainsFunc(p.dots, inFlush)
}

// Saved adds all that this node has written to its disk. Call it after the wait for a flush.
func (s *Store) Saved(p *Position) {
	tx := s.node.Read()
	defer tx.End()
	p.Note(s.node.Run, s.peers.Written(tx))
	for _, run := range slices.Sorted(maps.Keys(s.displaced)) {
		p.Note(run, s.displaced[run])
	}
	p.unsaved = false
}

// NoteOwn adds what this process has written to its disk. Unlike Saved, it adds no change of a peer,
// so every node can reach the position by a pull from this one, even if that peer has failed.
func (s *Store) NoteOwn(p *Position) {
	tx := s.node.Read()
	defer tx.End()
	p.Note(s.node.Run, s.peers.Written(tx))
}

// noteDisplaced records a register of a peer that replaces a write of this node before its flush. No seq of this node stands for that
// write, so positions need the register.
func (s *Store) noteDisplaced(have, next *crdt.Register) {
	if have.Version != 0 && have.Seq == 0 && next.Seq != 0 {
		s.displaced[next.Origin] = max(s.displaced[next.Origin], next.Seq)
	}
}

// NoteAll adds all that a reader can see on this node, for a call that has read too many keys to name them.
func (s *Store) NoteAll(p *Position) {
	tx := s.node.Read()
	version := s.peers.Visible(tx)
	tx.End()
	settled := *s.settled.Load()
	for _, run := range slices.Sorted(maps.Keys(version)) {
		if version[run] > settled[run] {
			p.Note(run, version[run])
		}
	}
}

// NoteComplete adds all that this node has stored or acknowledged. Unlike NoteAll, it leaves out
// unfinished pushes and flushes, so a peer can reach the position by a pull from this node.
func (s *Store) NoteComplete(p *Position) {
	tx := s.node.Read()
	version := s.peers.Complete(tx)
	tx.End()
	for _, run := range slices.Sorted(maps.Keys(version)) {
		p.Note(run, version[run])
	}
	s.Saved(p)
}

// Missing returns nil if this node has reached a position. Otherwise, it returns the members that have what it lacks, and a channel
// that is closed when something has arrived.
func (s *Store) Missing(p *Position) (from []crdt.NodeID, arrival <-chan struct{}) {
	settled := *s.settled.Load()
	if !slices.ContainsFunc(p.dots, func(d dot) bool { return d.seq > settled[d.run] }) {
		return nil, nil
	}
	tx := s.node.Read()
	defer tx.End()
	for _, d := range p.dots {
		if s.peers.Reached(tx, d.run, d.seq) {
			continue
		}
		if s.arrivals == nil {
			s.arrivals = make(chan struct{})
		}
		arrival = s.arrivals
		writer := s.peers.NodeOf(tx, d.run)
		if _, alive, _ := s.peers.Heard(tx, writer); !alive {
			return s.peers.Others(tx), arrival
		}
		from = append(from, writer)
		from = append(from, s.peers.Awaited(tx)...)
	}
	return from, arrival
}

// Lost reports whether this node can never reach a position; see replication.State.Lost.
func (s *Store) Lost(p *Position, since int64) bool {
	tx := s.node.Read()
	defer tx.End()
	return slices.ContainsFunc(p.dots, func(d dot) bool { return s.peers.Lost(tx, d.run, d.seq, since) })
}

// Lacking returns the number of serving members, and the other ones that have not acknowledged a position as on their disks.
func (s *Store) Lacking(p *Position) (members int, lacking []crdt.NodeID) {
	tx := s.node.Read()
	defer tx.End()
	others := s.peers.Serving(tx)
	return len(others) + 1, slices.DeleteFunc(others, func(n crdt.NodeID) bool { return s.hasOnDisk(tx, n, p) })
}

func (s *Store) hasOnDisk(tx commit.Tx, member crdt.NodeID, p *Position) bool {
	return !slices.ContainsFunc(p.dots, func(d dot) bool { return !s.peers.Acknowledged(tx, member, d.run, d.seq) })
}

// noteRow adds the row of a counter, unless p is nil.
func (p *Position) noteRow(run crdt.Origin, row crdt.Row) {
	if p != nil {
		p.Note(run, row.Seq)
	}
}
