package main

import (
	"strconv"

	"github.com/openclaw/clawd/internal/format/literal"
)

// sizeValue is a number of bytes such as 64MiB, 1GiB, 500MB or 1024.
type sizeValue int64

// Type implements pflag.Value.
func (v *sizeValue) Type() string { return "size" }

func (v *sizeValue) String() string { return size(int64(*v)) }

// Set parses s.
func (v *sizeValue) Set(s string) error {
	n, err := literal.Size(s)
	if err == nil {
		*v = sizeValue(n)
	}
	return err
}

// shownSizes are the units in which sizes are shown, the largest first.
var shownSizes = []struct {
	suffix string
	bytes  int64
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}}

// size formats n exactly, with the largest binary unit that divides it.
func size(n int64) string {
	for _, u := range shownSizes {
		if n != 0 && n%u.bytes == 0 {
			return strconv.FormatInt(n/u.bytes, 10) + u.suffix
		}
	}
	return strconv.FormatInt(n, 10) + "B"
}

// roundedSize formats n for a table: 12.3 MiB.
func roundedSize(n int64) string {
	for _, u := range shownSizes {
		if n >= u.bytes {
			return strconv.FormatFloat(float64(n)/float64(u.bytes), 'f', 1, 64) + " " + u.suffix
		}
	}
	return strconv.FormatInt(n, 10) + " B"
}
