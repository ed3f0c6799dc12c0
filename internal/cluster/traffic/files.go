package traffic

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/platform/atomicfile"
)

// DirName is the name of the history's directory in the data directory. The name of a file in it is
// the start of its segment in unix seconds, a hyphen, a random text, and one of two extensions.
const DirName = "traffic"

const (
	slotsExtension = ".slots"
	sumsExtension  = ".sums"

	tidyEvery = 10 * time.Minute
)

// Save writes the slots that have ended, and deletes old files from time to time. Call it about once
// a second. After an error, the next call writes the same slots again.
func (h *History) Save(now crdt.Instant) error {
	h.mu.Lock()
	h.advanceLocked(slotOf(now.Wall))
	h.mu.Unlock()
	var tidyErr error
	if since := time.Duration(now.Wall/1000-h.tidied) * time.Second; since.Abs() >= tidyEvery {
		h.tidied = now.Wall / 1000
		tidyErr = h.tidy(now.Proven() / 1000)
	}
	return errors.Join(h.write(), tidyErr)
}

// Close also writes the running slot.
func (h *History) Close() error {
	h.mu.Lock()
	if h.running != nil {
		h.endSegmentLocked()
	}
	h.mu.Unlock()
	return h.write()
}

func (h *History) write() error {
	h.mu.Lock()
	ended, running := slices.Clone(h.ended), h.running
	var runningFrames []byte
	if running != nil {
		runningFrames = running.frames
	}
	h.mu.Unlock()
	for _, g := range ended {
		if err := h.writeSlots(g, g.frames); err != nil {
			return err
		}
		if err := h.writeSums(g.name, g.frames); err != nil {
			return err
		}
		h.mu.Lock()
		h.ended = slices.DeleteFunc(h.ended, func(other *segment) bool { return other == g })
		h.mu.Unlock()
	}
	if running == nil {
		return nil
	}
	return h.writeSlots(running, runningFrames)
}

// writeSlots writes the frames that the file lacks, over whatever a failed attempt has left.
func (h *History) writeSlots(g *segment, frames []byte) error {
	if g.saved == len(frames) {
		return nil
	}
	if err := os.MkdirAll(h.dir, 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(h.dir, g.name+slotsExtension), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if info, err := f.Stat(); err != nil || info.Size() < int64(g.saved) { // Somebody has deleted the file.
		g.saved = 0
	}
	_, err = f.WriteAt(frames[g.saved:], int64(g.saved))
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if g.saved == 0 {
		if err := syncDir(h.dir); err != nil {
			return err
		}
	}
	g.saved = len(frames)
	return nil
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// writeSums adds up the slots of a segment. It writes nothing if they are damaged.
func (h *History) writeSums(name string, frames []byte) error {
	var s sums
	if err := (&decoder{to: &s}).read(frames); errors.Is(err, errDamaged) {
		return fmt.Errorf("%s: %w", filepath.Join(h.dir, name+slotsExtension), err)
	}
	start, _ := startOf(name)
	return atomicfile.Write(filepath.Join(h.dir, name+sumsExtension), appendFrame(nil, start, s.series, s.counts), 0o600)
}

// sums is the visitor that adds up each series of a file.
type sums struct {
	series []Series
	counts []Counts
}

func (s *sums) name(tenant, label, pool []byte) {
	s.series = append(s.series, Series{Tenant: string(tenant), Kind: Kind(label[0]), Name: string(label[1:]), Pool: string(pool)})
	s.counts = append(s.counts, Counts{})
}

func (*sums) slot(int64) bool { return true }

func (s *sums) record(number int, c *Counts) { s.counts[number].Add(c) }

// storedSegment describes the files of a segment.
type storedSegment struct {
	name              string
	start             int64 // unix seconds
	hasSlots, hasSums bool
}

func (s *storedSegment) hourEnd() int64 { return (s.start/hourSeconds + 1) * hourSeconds }

func startOf(name string) (start int64, isSegment bool) {
	digits, _, hasHyphen := strings.Cut(name, "-")
	start, err := strconv.ParseInt(digits, 10, 64)
	return start, hasHyphen && err == nil
}

// list returns the segments on the disk, and the files that a killed process was writing.
func (h *History) list() (stored []storedSegment, drafts []string, err error) {
	entries, err := os.ReadDir(h.dir) // sorted, so the files of a segment are neighbours
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	for _, e := range entries {
		extension := filepath.Ext(e.Name())
		name := strings.TrimSuffix(e.Name(), extension)
		start, isSegment := startOf(name)
		if isSegment && extension == atomicfile.DraftSuffix {
			drafts = append(drafts, e.Name())
		}
		if !isSegment || extension != slotsExtension && extension != sumsExtension {
			continue
		}
		if len(stored) == 0 || stored[len(stored)-1].name != name {
			stored = append(stored, storedSegment{name: name, start: start})
		}
		s := &stored[len(stored)-1]
		s.hasSlots, s.hasSums = s.hasSlots || extension == slotsExtension, s.hasSums || extension == sumsExtension
	}
	return stored, drafts, err
}

// tidy deletes old files, and adds up the segments that a crash has ended. now is in unix seconds.
func (h *History) tidy(now int64) error {
	stored, expired, err := h.list()
	failures := []error{err}
	inMemory, _ := h.segmentsInMemory()
	for _, s := range stored {
		if _, isOpen := inMemory[s.name]; isOpen {
			continue
		}
		age := time.Duration(now-s.hourEnd()) * time.Second
		if !s.hasSums && age < SumsAge {
			frames, err := os.ReadFile(filepath.Join(h.dir, s.name+slotsExtension))
			if err == nil {
				err = h.writeSums(s.name, frames)
			}
			if err != nil { // The slots stay, and queries read what they can of them.
				failures = append(failures, err)
				continue
			}
		}
		if s.hasSlots && age >= SlotsAge {
			expired = append(expired, s.name+slotsExtension)
		}
		if s.hasSums && age >= SumsAge {
			expired = append(expired, s.name+sumsExtension)
		}
	}
	for _, name := range expired {
		failures = append(failures, os.Remove(filepath.Join(h.dir, name)))
	}
	return errors.Join(failures...)
}
