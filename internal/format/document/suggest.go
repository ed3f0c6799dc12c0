package document

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// maxEdits is the number of wrong letters in a name that is still recognised.
const maxEdits = 2

// Suggest returns a question about the name that was probably meant, which completes the error about an
// unknown name. It is empty if no known name is similar.
func Suggest(name string, known iter.Seq[string]) string {
	best, distance := "", min(maxEdits+1, len(bare(name))) // any two names of two letters are two edits apart
	for k := range known {
		if d := EditDistance(bare(k), bare(name)); d < distance || d == distance && k < best {
			best, distance = k, d
		}
	}
	if best == "" {
		return suggestByMeaning(name, slices.Collect(known))
	}
	return fmt.Sprintf(" (did you mean %q?)", best)
}

// otherWords has the fields that people mean by a word of a flag, or of another rate limiter.
var otherWords = map[string][]string{
	"capacity":    {"max_calls"},
	"slots":       {"max_calls"},
	"concurrency": {"max_calls"},
	"burst":       {"capacity"},
	"max":         {"capacity"},
	"limit":       {"capacity"},
	"pattern":     {"match"},
	"strategy":    {"algorithm"},
}

// suggestByMeaning proposes the fields that begin or end with a name, or that otherWords lists for it.
func suggestByMeaning(name string, known []string) string {
	word := strings.ToLower(name)
	var meant []string
	for _, k := range known {
		isPart := strings.HasPrefix(k, word+"_") || strings.HasSuffix(k, "_"+word)
		if isPart || slices.Contains(otherWords[word], k) {
			meant = append(meant, strconv.Quote(k))
		}
	}
	if len(meant) == 0 {
		return ""
	}
	slices.Sort(meant)
	return " (did you mean " + strings.Join(meant, " or ") + "?)"
}

// bare removes what programs and people write differently.
func bare(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "").Replace(name))
}

// EditDistance counts the letters that are added, left out or replaced, and the neighbours that are swapped.
func EditDistance(a, b string) int {
	d := make([][]int, len(a)+1) // d[i][k] is the distance between a[:i] and b[:k]
	for i := range d {
		d[i] = make([]int, len(b)+1)
		for k := range d[i] {
			if i == 0 || k == 0 {
				d[i][k] = i + k
				continue
			}
			replaced := d[i-1][k-1]
			if a[i-1] != b[k-1] {
				replaced++
			}
			d[i][k] = min(replaced, d[i-1][k]+1, d[i][k-1]+1)
			if i > 1 && k > 1 && a[i-1] == b[k-2] && a[i-2] == b[k-1] {
				d[i][k] = min(d[i][k], d[i-2][k-2]+1)
			}
		}
	}
	return d[len(a)][len(b)]
}
