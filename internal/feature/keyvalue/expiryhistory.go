package keyvalue

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/crdt"
)

// history is what the node of a change of an expiry had seen of the earlier changes. Versions cannot tell that, because a clock that is
// behind gives a later change the lower version.
type history struct {
	// covered is a version up to which all changes count as seen.
	covered crdt.HLC
	// latest has the last later expiry of each node, the oldest first. It is never changed in place.
	latest []historyEntry
}

type historyEntry struct {
	node    crdt.NodeID
	version crdt.HLC
}

// maxHistoryEntries keeps a note below crdt.MaxMetaBytes. Older entries count as seen.
const maxHistoryEntries = 16

// isEmpty is true for the changes of earlier releases, which state only the version that they follow.
func (h history) isEmpty() bool { return len(h.latest) == 0 }

// of returns the version up to which the history has the expiries of a node.
func (h history) of(node crdt.NodeID) crdt.HLC {
	for _, entry := range h.latest {
		if entry.node == node {
			return entry.version
		}
	}
	return h.covered
}

// lacks returns the version of a node's expiry that only the other history has, or 0.
func (h history) lacks(other history, node crdt.NodeID) crdt.HLC {
	if version := other.of(node); version > max(other.covered, h.of(node)) {
		return version
	}
	return 0
}

// includes reports whether the history has each entry of another one.
func (h history) includes(other history) bool {
	return !slices.ContainsFunc(other.latest, func(entry historyEntry) bool { return entry.version > h.of(entry.node) })
}

// with returns the history with a later expiry of a node.
func (h history) with(node crdt.NodeID, version crdt.HLC) history {
	latest := slices.DeleteFunc(slices.Clone(h.latest), func(entry historyEntry) bool { return entry.node == node })
	latest = append(latest, historyEntry{node, version})
	slices.SortStableFunc(latest, func(a, b historyEntry) int { return cmp.Compare(a.version, b.version) })
	h.latest = latest
	if len(latest) > maxHistoryEntries {
		return h.covering(latest[0].version)
	}
	return h
}

// covering returns the history in which all changes up to a version count as seen.
func (h history) covering(version crdt.HLC) history {
	h.covered = max(h.covered, version)
	for len(h.latest) > 0 && h.latest[0].version <= h.covered {
		h.latest = h.latest[1:]
	}
	return h
}

// appendTo appends the numbers of the history to the text of a note.
func (h history) appendTo(text []byte) []byte {
	text = strconv.AppendUint(text, uint64(h.covered), 10)
	for _, entry := range h.latest {
		text = strconv.AppendUint(append(text, ' '), uint64(entry.node), 10)
		text = strconv.AppendUint(append(text, ' '), uint64(entry.version), 10)
	}
	return text
}

// parseHistory reads what appendTo has written, and ignores what follows the last pair of numbers.
func parseHistory(text string) (h history, ok bool) {
	next := func() (uint64, bool) {
		var word string
		word, text, _ = strings.Cut(text, " ")
		n, err := strconv.ParseUint(word, 10, 64)
		return n, err == nil
	}
	covered, ok := next()
	h.covered = crdt.HLC(covered)
	for ok && text != "" && len(h.latest) < maxHistoryEntries {
		node, hasNode := next()
		version, hasVersion := next()
		if !hasNode || !hasVersion {
			break
		}
		h.latest = append(h.latest, historyEntry{crdt.NodeID(node), crdt.HLC(version)})
	}
	return h, ok
}
