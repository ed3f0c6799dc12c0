package crash

import (
	"errors"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

const forever = 1 << 40

// Any file operation may fail once, several times or permanently. The replica must respond and acknowledge only durable
// writes, and a restart must find all of them.
func TestFaultAtEachKindOfOperation(t *testing.T) {
	t.Parallel()
	for name, match := range map[string]func(errorfs.Op) bool{
		"create":  kinds(errorfs.OpCreate, errorfs.OpReuseForWrite),
		"write":   kinds(errorfs.OpFileWrite, errorfs.OpFileWriteAt),
		"sync":    kinds(errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo, errorfs.OpFileFlush),
		"close":   kinds(errorfs.OpFileClose),
		"name":    kinds(errorfs.OpRename, errorfs.OpLink, errorfs.OpMkdirAll, errorfs.OpOpenDir),
		"remove":  kinds(errorfs.OpRemove, errorfs.OpRemoveAll),
		"read":    kinds(errorfs.OpFileRead, errorfs.OpFileReadAt),
		"open":    kinds(errorfs.OpOpen),
		"inspect": kinds(errorfs.OpStat, errorfs.OpFileStat, errorfs.OpList, errorfs.OpGetDiskUsage, errorfs.OpFilePreallocate),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var sum tally
			need := func() map[string]int {
				switch name {
				case "write", "sync":
					return map[string]int{"failed commits": sum.faults, "crashes": sum.crashes}
				case "create", "read":
					return map[string]int{"faults": sum.struck}
				}
				return nil
			}
			eachSeedUntil(t, 2, need, func(t *testing.T, seed uint64) {
				w := newWorld(t, seed, newConfig(seed))
				w.strikes(match, syscall.EIO, 6)
				w.settle()
				sum.add(w)
			})
			sum.need(t, need())
		})
	}
}

// strikes runs schedules with intermittent faults.
func (w *world) strikes(match func(errorfs.Op) bool, cause error, rounds int) {
	for range rounds {
		for _, n := range w.nodes {
			n.faults.err, n.faults.match = cause, match
			n.faults.arm(1+w.rng.Int64N([]int64{1, 4, 40}[w.rng.IntN(3)]), []int64{1, 3, forever}[w.rng.IntN(3)])
		}
		w.play(60)
		for _, n := range w.nodes {
			w.count.struck += int(n.faults.hit.Swap(0))
		}
		w.quiet()
	}
}

// A full file system stops the store. Acknowledged writes are present once there is space.
func TestDiskWithoutRoom(t *testing.T) {
	t.Parallel()
	var sum tally
	eachSeed(t, 3, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, newConfig(seed))
		w.strikes(kinds(errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpCreate, errorfs.OpReuseForWrite), syscall.ENOSPC, 6)
		w.settle()
		sum.add(w)
	})
	sum.need(t, map[string]int{"failed commits": sum.faults, "crashes": sum.crashes})
}

// The store rejects writes before the disk is full. The replica continues in memory, acknowledges no durable write, and
// stores everything once there is space. A crash before then loses only unacknowledged writes.
func TestStoreThatRefusesWrites(t *testing.T) {
	t.Parallel()
	var sum tally
	eachSeed(t, 3, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, newConfig(seed))
		for range 6 {
			full := w.nodes[w.rng.IntN(len(w.nodes))]
			full.proc.store.SetFull(true)
			w.play(60)
			if w.chance(50) && full.alive() {
				full.crash(percents[w.rng.IntN(3)])
			}
			full.proc.store.SetFull(false)
			w.play(60)
		}
		w.settle()
		sum.add(w)
	})
	sum.need(t, map[string]int{"refused commits": sum.faults, "crashes": sum.crashes})
}

// A start that fails after it has opened the store changes nothing. Only the first successful start charges the reserve
// marks.
func TestFaultsAtTheStart(t *testing.T) {
	t.Parallel()
	starts, failed := 0, 0
	eachSeed(t, 1, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, newConfig(seed))
		for range 3 {
			w.play(60)
			w.quiet()
			n := w.nodes[w.rng.IntN(len(w.nodes))]
			for range 2 { // leave a mark
				_ = n.proc.consume(request{agents: []string{"r1"}, tokens: []int64{3}})
				n.proc.wholeFlush()
			}
			disk := n.clone(percents[w.rng.IntN(3)])
			n.shut()
			n.disk = disk
			for at := int64(1); ; at += 1 + w.rng.Int64N(30) {
				starts++
				if n.startUnderFault(at) == nil {
					break
				}
				failed++
			}
			w.must(n.start())
		}
		w.settle()
	})
	t.Logf("%d of %d starts failed", failed, starts)
	if failed == 0 {
		t.Error("no start met its fault")
	}
}

// startUnderFault starts on a disk that fails from the n-th operation of the run, and then crashes it.
func (n *node) startUnderFault(from int64) error {
	fault := &strike{err: syscall.EIO, match: func(op errorfs.Op) bool { return op.Kind != errorfs.OpFileClose }}
	n.w.opened = func() { fault.arm(from, forever) }
	p, err := n.open(errorfs.Wrap(n.disk, fault))
	n.w.opened = nil
	disk := n.clone(percents[n.w.rng.IntN(3)])
	if err == nil {
		_ = p.store.Close() // meets the fault, too
	} else if !errors.Is(err, syscall.EIO) {
		n.w.must(err)
	}
	n.disk = disk
	return err
}
