package replay

import (
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/trace"
)

// ErrFormat reports a file that is not a recording, or has another format than specified.
var ErrFormat = trace.ErrSource

// Formats lists the formats of recordings. Without a format, the content determines it.
var Formats = trace.Formats

// Source is a recording to read.
type Source = trace.Source

// Record reads the requests of a recording with their times and costs.
func Record(s Source) (*trace.Recording, error) {
	if s.Format != "" && !slices.Contains(Formats, s.Format) {
		return nil, fmt.Errorf("%w: unknown format %q: want one of %s", ErrOptions, s.Format, strings.Join(Formats, ", "))
	}
	setDefault(&s.Scale, 1)
	if !(s.Scale > 0 && s.Scale <= 1000) || s.Seconds < 0 {
		return nil, fmt.Errorf("%w: the scale must be between 0 and 1000, and the number of seconds must not be negative", ErrOptions)
	}
	return s.Read()
}

// Read reads the number of requests per second.
func Read(s Source) (*Load, error) {
	r, err := Record(s)
	if err != nil {
		return nil, err
	}
	l, err := FromRecording(r)
	if err == nil {
		l.Shorten(s.Seconds)
	}
	return l, err
}
