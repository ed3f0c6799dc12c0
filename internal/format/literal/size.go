package literal

import (
	"errors"
	"math"
	"math/big"
	"strings"
)

// ErrSize is the kind of every error of Size.
var ErrSize = errors.New("want a size such as 64MiB or 500MB")

// sizeUnits are in the order in which they are tried: a unit comes before the ones that it ends with.
// The B is optional, as in Kubernetes: 64M is 64 million bytes, 64Mi is 64 MiB.
var sizeUnits = []struct {
	suffix string
	bytes  int64
}{
	{"tib", 1 << 40},
	{"gib", 1 << 30},
	{"mib", 1 << 20},
	{"kib", 1 << 10},
	{"tb", 1e12},
	{"gb", 1e9},
	{"mb", 1e6},
	{"kb", 1e3},
	{"ti", 1 << 40},
	{"gi", 1 << 30},
	{"mi", 1 << 20},
	{"ki", 1 << 10},
	{"t", 1e12},
	{"g", 1e9},
	{"m", 1e6},
	{"k", 1e3},
	{"b", 1},
	{"", 1},
}

// Size parses a number of bytes, which must be whole: 64MiB, 64Mi, 1.5 GB, 1024.
func Size(s string) (int64, error) {
	text := strings.ToLower(trim(s))
	for _, u := range sizeUnits {
		amount, ok := strings.CutSuffix(text, u.suffix)
		if !ok {
			continue
		}
		n, _, err := parse(amount)
		if errors.Is(err, ErrSeparator) {
			return 0, err
		}
		if err != nil || n.IsNegative && n.Digits != "" {
			return 0, ErrSize
		}
		bytes, _ := new(big.Rat).SetString(n.String())
		bytes.Mul(bytes, new(big.Rat).SetInt64(u.bytes))
		if !bytes.IsInt() || bytes.Cmp(new(big.Rat).SetInt64(math.MaxInt64)) > 0 {
			return 0, ErrSize
		}
		return bytes.Num().Int64(), nil
	}
	return 0, ErrSize
}
