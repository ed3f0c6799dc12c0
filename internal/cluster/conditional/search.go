package conditional

import (
	"context"
	"time"

	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/internal/platform/task"
)

const (
	// searchTimeout is how long a write follows a key from node to node. The sender and the next
	// node may notice one after the other that a member is silent.
	searchTimeout = answerTimeout + greetingTimeout + time.Second
	// The pause between two attempts doubles from the first to the second value.
	firstSearchPause, longestSearchPause = 5 * time.Millisecond, 100 * time.Millisecond
	// provenSilence is longer than a probe takes after this node itself was paused.
	provenSilence = time.Second
	// standInTerm is how long a node decides despite a slow disk, because no member has a better one.
	standInTerm = int64(10 * time.Second)
)

// ErrNoDecider is the failure of a write that has found no deciding node.
var ErrNoDecider = errkind.New(errkind.Unavailable,
	"no node can decide the condition at present, so nothing was written: repeat the request, or try another node")

// Write has the deciding node of its key execute a write. After the verdict Undecided, no node has
// executed the write or ever will, and the caller may decide it alone.
func (n *Node) Write(ctx context.Context, w *Write) Result {
	end := n.Now().Mono + searchTimeout.Nanoseconds()
	for pause := firstSearchPause; ctx.Err() == nil; pause = min(2*pause, longestSearchPause) {
		r := n.offer(ctx, w)
		if r.Verdict == Decided || r.Verdict == Undecided {
			return r
		}
		isLate := n.Now().Mono >= end
		lacksMember, isMinority := n.isolation()
		isCutOff := lacksMember && (isMinority || isLate)
		if isCutOff && !w.NeedsVoters() {
			return Result{Verdict: Undecided}
		}
		if isCutOff || isLate || (r.Verdict == unable && !n.standIn()) {
			break
		}
		task.Sleep(ctx, pause)
	}
	return Result{Verdict: Decided, Failure: FailureOf(ErrNoDecider)}
}

// offer sends a write to the candidates in turn, while they leave it to the next one. The verdict
// is unable if only their disks keep the running members from deciding.
func (n *Node) offer(ctx context.Context, w *Write) Result {
	var sawUnable, sawRefused bool
	for _, m := range n.Candidates(w.name()) {
		switch r := n.send(ctx, m, w); {
		case r.Verdict == skipped:
		case r.Verdict == unable:
			sawUnable = true
		case r.Verdict == refused:
			sawRefused = true
		default:
			return r
		}
	}
	switch {
	case sawRefused:
		return Result{Verdict: Again}
	case sawUnable:
		return Result{Verdict: unable}
	case n.lacksAnyMember():
		return Result{Verdict: Again}
	}
	return Result{Verdict: Undecided} // all members are starting or stopping
}

func (n *Node) lacksAnyMember() bool {
	now := n.lock()
	defer n.mu.Unlock()
	return n.table.LongestSilence(now) > 0
}

func (n *Node) isolation() (lacksMember, isMinority bool) {
	now := n.lock()
	defer n.mu.Unlock()
	return n.table.LongestSilence(now) >= provenSilence, !n.table.HasMajority()
}

// standIn lets this node decide despite a slow disk. It reports false if the disk fails.
func (n *Node) standIn() bool {
	now := n.lock()
	defer n.mu.Unlock()
	n.standsInUntil = now + standInTerm
	return n.canStoreLocked(now)
}
