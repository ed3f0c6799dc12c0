package crdt

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
)

// UsageKey identifies a usage row: what an agent used of a model on one day, under one price and by one meter. The
// keys of an agent are adjacent, in the order of the days:
//
//	tenant 0x00 agent 0x00 day(4) meter(1) from(8) model 0x00 price
//
// The key of a line row, which has all quantities instead of one, continues with 0x00 run(8).
type UsageKey struct {
	Tenant, Agent string
	Day           uint32 // days since 1970-01-01 UTC
	Meter         byte
	Model         string
	// Price is the pattern of the price that applied, From the instant in unix ms from which that version
	// is valid. Both are zero if there was no price.
	Price string
	From  int64
	// Run is the only writer of a line row, and 0 for the row of one quantity; see LineMeter.
	Run Origin
}

const (
	usageKeyFixed = 4 + 1 + 8
	usageKeyRun   = 1 + 8
)

// Append appends the key's bytes.
func (k UsageKey) Append(b []byte) []byte {
	b = appendNames(b, k.Tenant, k.Agent)
	b = binary.BigEndian.AppendUint32(b, k.Day)
	b = append(b, k.Meter)
	b = binary.BigEndian.AppendUint64(b, uint64(k.From))
	b = append(b, k.Model...)
	b = append(b, 0)
	b = append(b, k.Price...)
	if IsLineMeter(k.Meter) {
		b = binary.BigEndian.AppendUint64(append(b, 0), uint64(k.Run))
	}
	return b
}

// Encode returns the key's bytes as a string, fit for a map.
func (k UsageKey) Encode() string { return string(k.Append(nil)) }

// UsagePrefix returns a lower bound of an agent's usage keys from a day on. For day 0, it is their common prefix.
func UsagePrefix(tenant, agent string, day uint32) string {
	b := appendNames(nil, tenant, agent)
	if day != 0 {
		b = binary.BigEndian.AppendUint32(b, day)
	}
	return string(b)
}

// UsageTenantPrefix returns the common prefix of a tenant's usage keys.
func UsageTenantPrefix(tenant string) string { return tenant + "\x00" }

// UsagePrefixAfter returns a string between the usage keys of an agent and those of the next agents.
func UsagePrefixAfter(tenant, agent string) string {
	return UsagePrefix(tenant, agent, math.MaxUint32)
}

// ParseUsageKey is the inverse of Encode. The error is ErrBadKey if Encode cannot have written s from valid names.
func ParseUsageKey(s string) (UsageKey, error) {
	var k UsageKey
	var rest string
	var err error
	if k.Tenant, k.Agent, rest, err = cutNames(s, ValidName); err != nil {
		return UsageKey{}, err
	}
	if len(rest) < usageKeyFixed {
		return UsageKey{}, fmt.Errorf("%w: no day, meter and price", ErrBadKey)
	}
	fixed := []byte(rest[:usageKeyFixed])
	k.Day = binary.BigEndian.Uint32(fixed)
	k.Meter = fixed[4]
	k.From = int64(binary.BigEndian.Uint64(fixed[5:]))
	if IsLineMeter(k.Meter) {
		end := len(rest) - usageKeyRun
		if end < usageKeyFixed || rest[end] != 0 {
			return UsageKey{}, fmt.Errorf("%w: no run", ErrBadKey)
		}
		k.Run = Origin(binary.BigEndian.Uint64([]byte(rest[end+1:])))
		rest = rest[:end]
	}
	var found bool
	if k.Model, k.Price, found = strings.Cut(rest[usageKeyFixed:], "\x00"); !found {
		return UsageKey{}, fmt.Errorf("%w: no price", ErrBadKey)
	}
	if err := ValidName(k.Model); err != nil {
		return UsageKey{}, fmt.Errorf("%w: model: %w", ErrBadKey, err)
	}
	if k.Price != "" {
		if err := ValidName(k.Price); err != nil {
			return UsageKey{}, fmt.Errorf("%w: price: %w", ErrBadKey, err)
		}
	}
	return k, nil
}

// CutUsageKey splits what follows the names in a usage key. Rows with the same day and line differ
// only in their meter and their run. Unlike ParseUsageKey, it does not validate the line.
func CutUsageKey(s string) (day uint32, meter byte, line string, ok bool) {
	if len(s) >= usageKeyFixed && IsLineMeter(s[4]) {
		s = s[:len(s)-usageKeyRun]
	}
	if len(s) < usageKeyFixed {
		return 0, 0, "", false
	}
	return binary.BigEndian.Uint32([]byte(s[:4])), s[4], s[5:], true
}
