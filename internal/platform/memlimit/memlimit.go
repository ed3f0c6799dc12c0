// Package memlimit derives the memory bounds of a node from the limit of its control group.
//
// It reads the limit once. All functions are safe for concurrent use.
package memlimit

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Bytes returns the memory that this process may use: the lowest limit of its control group and of those above it, or
// else the memory of the machine. GOMEMLIMIT lowers it, see withHeap. It returns 0 where all of these are unknown.
func Bytes() int64 { return once() }

var once = sync.OnceValue(func() int64 {
	limit := read(os.DirFS("/"))
	if os.Getenv("GOMEMLIMIT") == "" {
		return limit
	}
	return withHeap(limit, debug.SetMemoryLimit(-1))
})

// maxReserve bounds the memory that stays free beside Go's limit.
const maxReserve = 512 << 20

// withHeap lowers a limit to the one for which LimitHeap would choose a given limit of Go. With higher bounds, the garbage collector
// would run all the time, and still fail.
func withHeap(limit, heap int64) int64 {
	if heap <= 0 || heap >= 1<<50 {
		return limit
	}
	implied := heap + min(heap/3, maxReserve)
	if limit <= 0 {
		return implied
	}
	return min(limit, implied)
}

func read(root fs.FS) int64 {
	var limits []int64
	for _, line := range lines(root, "proc/meminfo") {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "MemTotal:" {
			limits = appendLimit(limits, f[1], 1<<10)
		}
	}
	for _, line := range lines(root, "proc/self/cgroup") {
		f := strings.SplitN(line, ":", 3) // ID, controllers, path
		if len(f) < 3 {
			continue
		}
		mount, files := "sys/fs/cgroup", []string{"memory.max", "memory.high"}
		if slices.Contains(strings.Split(f[1], ","), "memory") {
			mount, files = "sys/fs/cgroup/memory", []string{"memory.limit_in_bytes"}
		} else if f[1] != "" {
			continue
		}
		// A container may see its own group at the mount point although the path is that of the host, so the walk
		// goes on where a directory is missing.
		for dir := path.Join("/", f[2]); ; dir = path.Dir(dir) {
			for _, file := range files {
				limits = appendLimit(limits, lines(root, path.Join(mount, dir, file))[0], 1)
			}
			if dir == "/" {
				break
			}
		}
	}
	if len(limits) == 0 {
		return 0
	}
	return slices.Min(limits)
}

// lines returns the lines of a file; one empty line if it cannot be read.
func lines(root fs.FS, name string) []string {
	text, _ := fs.ReadFile(root, name)
	return strings.Split(string(text), "\n")
}

// appendLimit ignores "max", and the huge number by which version 1 says the same.
func appendLimit(limits []int64, text string, unit int64) []int64 {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n > 0 && n < 1<<50 {
		return append(limits, n*unit)
	}
	return limits
}

// Bounds are the settings that determine the memory of a node.
type Bounds struct {
	HotAgents    int
	CacheBytes   int64
	HeapHeadroom int64
	MaxHeldBytes int64
	HoldBytes    int64 // for open holds
	WaitingBytes int64 // for values that wait for a flush
	SpareBytes   int64 // of a flush whose buffers are kept; they take up to six times as much
}

const (
	// fixedBytes are needed whatever the bounds are: the program, memtables, write buffers and compactions.
	fixedBytes = 160 << 20
	// largestCallBytes must be free whatever the bounds are: the largest call of a model, or the items of the largest statement.
	largestCallBytes = 32 << 20
	// agentBytes is the memory to allow for an agent: its bucket, its rows on their way to the disk, and garbage.
	agentBytes = 800
	// smallest is the lowest limit that is tested.
	smallest = 256 << 20
)

// Within lowers the bounds so that a node fits into limit bytes. From 4 GiB on, or with the limit 0, they stay as they are.
func (b Bounds) Within(limit int64) Bounds {
	if limit <= 0 {
		return b
	}
	forAgents := max(limit/2-fixedBytes-largestCallBytes, limit/8) // Requests, statements and holds need the other half.
	beyondAgents := limit - fixedBytes - int64(b.HotAgents)*agentBytes
	// The store is only slower with less. It leaves room for requests of the largest sizes, which a node of 512 MiB must not refuse.
	forStore := max(limit/2, min(limit, smallest))
	return Bounds{
		HotAgents:    int(min(int64(b.HotAgents), max(forAgents/agentBytes, 20_000))),
		CacheBytes:   min(b.CacheBytes, max(forStore/16, 4<<20)>>20<<20),
		HeapHeadroom: min(b.HeapHeadroom, max(limit/8, 8<<20)>>20<<20),
		MaxHeldBytes: min(b.MaxHeldBytes, max(limit/8, 16<<20)>>20<<20),
		HoldBytes:    min(b.HoldBytes, max(limit/8, beyondAgents/2)),
		WaitingBytes: min(b.WaitingBytes, max(forStore/8, 16<<20)>>20<<20),
		SpareBytes:   min(b.SpareBytes, max(forAgents/48, 1<<20)>>20<<20), // With its buffers, an eighth of what the agents take.
	}
}

// KeyCacheBytes returns the memory for copies of the store's keys. It includes a quarter of the
// memory beyond 2 GiB, so that a t3.medium keeps a million values of 256 bytes.
func (b Bounds) KeyCacheBytes(limit int64) int64 {
	const others, most = 2 << 30, 512 << 20
	return min(b.WaitingBytes/3+max(limit-others, 0)/4, most)
}

// ExtraCacheBytes returns what a node that has the process to itself adds to its block cache: a
// fifth of the memory beyond 2 GiB. A t3.medium then keeps the Bloom filters of the calls on its default disk.
func ExtraCacheBytes(limit int64) int64 {
	const others, most = 2 << 30, 1 << 30
	return min(max(limit-others, 0)/5, most) >> 20 << 20
}

// LimitHeap makes the garbage collector keep the process below its limit, unless GOMEMLIMIT is set. A quarter, and at most
// 512 MiB, stays free for the program's code and the kernel's buffers.
func LimitHeap() {
	if limit := Bytes(); limit > 0 && os.Getenv("GOMEMLIMIT") == "" && debug.SetMemoryLimit(-1) == math.MaxInt64 {
		debug.SetMemoryLimit(limit - min(limit/4, maxReserve) - cacheBesideHeap(limit))
	}
}

// cacheBesideHeap returns the part of ExtraCacheBytes that Go's limit does not cover. Without cgo, as
// in all releases, Pebble keeps its cache on the heap.
func cacheBesideHeap(limit int64) int64 {
	build, ok := debug.ReadBuildInfo()
	if ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"}) {
		return ExtraCacheBytes(limit)
	}
	return 0
}
