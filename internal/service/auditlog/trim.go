package auditlog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/platform/atomicfile"
)

// All tenants write into the same files, but each has an allowance of bytes, and displaces only its own
// entries. When a tenant exceeds its allowance, the log rewrites its oldest files without that tenant's
// lines, and joins the files that have become small.
//
// Entries about API keys show who can do what, and are few and short. So they outlast the other entries
// of their tenant, whose objects only serve undo, until they alone fill a part of the allowance.

const (
	// allowances bounds the whole log. Beyond that many allowances, the tenant with the most bytes loses entries.
	allowances = 4
	// keysShare is the part of an allowance in which entries about keys outlast others: one in this many bytes.
	keysShare = 4
)

// usage counts the bytes of one tenant.
type usage struct{ all, ofKeys int64 }

// fileUsage has the usage of one file, by tenant.
type fileUsage map[string]usage

// isAboutKeys reports whether a call has issued, rotated or revoked an API key.
func isAboutKeys(e *wire.AuditEntry) bool {
	_, route, _ := strings.Cut(e.Action, " ")
	return e.Result != wire.AuditRefused && (e.ChangesKeys || strings.HasPrefix(route, "/v1/keys"))
}

// trim removes entries until each tenant, and the whole log, have room for another file. It first counts
// files, because reading them takes time.
func (l *Log) trim() error {
	allowance := l.opts.FileBytes * int64(l.opts.Files)
	if len(l.first) <= l.opts.Files {
		return nil
	}
	for {
		tenant, its, total, err := l.largestTenant()
		excess := max(its.all-allowance, total-allowances*allowance) + l.opts.FileBytes
		if err != nil || excess <= 0 {
			return errors.Join(err, l.joinSmallFiles())
		}
		freed, err := l.displace(tenant, excess, its.ofKeys > allowance/keysShare)
		if err == nil && freed <= 0 { // The tenant has only entries about keys left.
			freed, err = l.displace(tenant, excess, true)
		}
		if err != nil || freed <= 0 {
			return err
		}
	}
}

// fullFiles returns the first seqs of the files that get no more lines.
func (l *Log) fullFiles() []uint64 { return slices.Clone(l.first[:len(l.first)-1]) }

// largestTenant returns the tenant with the most bytes in the full files, and the bytes of all tenants.
func (l *Log) largestTenant() (tenant string, its usage, total int64, err error) {
	sums := make(fileUsage)
	for _, first := range l.fullFiles() {
		if l.usage[first] == nil {
			entries, lines, err := l.read(first)
			if err != nil {
				return "", its, 0, err
			}
			l.usage[first] = usageOf(entries, lines)
		}
		for name, u := range l.usage[first] {
			sums[name] = usage{sums[name].all + u.all, sums[name].ofKeys + u.ofKeys}
			total += u.all
		}
	}
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		if sums[name].all > its.all {
			tenant, its = name, sums[name]
		}
	}
	return tenant, its, total, nil
}

func usageOf(entries []entry, lines [][]byte) fileUsage {
	sums := make(fileUsage)
	for i := range entries {
		u := sums[entries[i].Tenant]
		u.all += int64(len(lines[i]))
		if isAboutKeys(&entries[i].AuditEntry) {
			u.ofKeys += int64(len(lines[i]))
		}
		sums[entries[i].Tenant] = u
	}
	return sums
}

// displace removes a tenant's entries from the oldest files, until it has freed some bytes.
//
// One request can have many entries, and undo must not take the later ones for the whole change. So the
// newest entry with objects that would be removed stays without them, which undo refuses.
func (l *Log) displace(tenant string, wanted int64, dropsKeys bool) (freed int64, err error) {
	for _, first := range l.fullFiles() {
		had := l.usage[first][tenant]
		removable := had.all
		if !dropsKeys {
			removable -= had.ofKeys
		}
		if removable == 0 {
			continue
		}
		entries, lines, err := l.read(first)
		if err != nil {
			return freed, err
		}
		needsMark := freed+removable >= wanted
		for i := range slices.Backward(entries) {
			switch e := &entries[i]; {
			case e.Tenant != tenant:
			case !dropsKeys && isAboutKeys(&e.AuditEntry):
				lines[i] = withoutObjects(e)
			case needsMark && len(e.ChangedObjects())+e.ObjectsOmitted > 0:
				lines[i], needsMark = withoutObjects(e), false
			default:
				lines[i] = nil
			}
		}
		if err := l.rewrite(first, entries, lines); err != nil {
			return freed, err
		}
		if freed += had.all - l.usage[first][tenant].all; freed >= wanted {
			break
		}
	}
	return freed, nil
}

func withoutObjects(e *entry) []byte {
	if n := len(e.ChangedObjects()); n > 0 {
		e.Objects, e.ObjectsOmitted = nil, n
	}
	line, _ := json.Marshal(e) // it was read from JSON
	return append(line, '\n')
}

// joinSmallFiles appends each full file to the one before, if both fit into one.
func (l *Log) joinSmallFiles() error {
	sizeOf := func(first uint64) (size int64) {
		for _, u := range l.usage[first] {
			size += u.all
		}
		return size
	}
	for i := len(l.first) - 2; i > 0; i-- {
		earlier, later := l.first[i-1], l.first[i]
		if sizeOf(earlier)+sizeOf(later) > l.opts.FileBytes {
			continue
		}
		entries, lines, errEarlier := l.read(earlier)
		moreEntries, moreLines, errLater := l.read(later)
		if err := cmp.Or(errEarlier, errLater); err != nil {
			return err
		}
		if err := l.rewrite(earlier, append(entries, moreEntries...), append(lines, moreLines...)); err != nil {
			return err
		}
		if err := l.rewrite(later, nil, nil); err != nil {
			return err
		}
	}
	return nil
}

// DeleteBefore removes the entries that are older than an instant, including those about keys.
func (l *Log) DeleteBefore(instant time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	isOld := func(e entry) bool { return int64(microseconds(&e.AuditEntry)) < instant.UnixMicro() }
	for _, first := range slices.Clone(l.first) {
		entries, lines, err := l.read(first)
		if err != nil || l.file == nil || !slices.ContainsFunc(entries, isOld) {
			return err
		}
		if first == l.first[len(l.first)-1] {
			if err := l.startFile(); err != nil {
				return err
			}
		}
		for i := range entries {
			if isOld(entries[i]) {
				lines[i] = nil
			}
		}
		if err := l.rewrite(first, entries, lines); err != nil {
			return err
		}
	}
	return nil
}

// read returns the lines of a file, and the entry of each. The entry of a damaged line is empty.
func (l *Log) read(first uint64) (entries []entry, lines [][]byte, err error) {
	content, err := os.ReadFile(l.path(first))
	if errors.Is(err, os.ErrNotExist) { // An operator may delete old files.
		return nil, nil, nil
	}
	lines = slices.Collect(bytes.Lines(content))
	entries = make([]entry, len(lines))
	for i, line := range lines {
		_ = json.Unmarshal(line, &entries[i])
	}
	return entries, lines, err
}

// rewrite replaces a full file by some lines, or deletes it if they are all empty.
func (l *Log) rewrite(first uint64, entries []entry, lines [][]byte) error {
	content := slices.Concat(lines...)
	if len(content) > 0 {
		if err := atomicfile.Write(l.path(first), content, 0o600); err != nil {
			return err
		}
		l.usage[first] = usageOf(entries, lines)
		return nil
	}
	if err := os.Remove(l.path(first)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	delete(l.usage, first)
	l.first = slices.DeleteFunc(l.first, func(other uint64) bool { return other == first })
	return nil
}
