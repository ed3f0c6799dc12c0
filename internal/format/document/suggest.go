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
		if d := editDistance(bare(k), bare(name)); d < distance || d == distance && k < best {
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

// editDistance returns the number of insertions, deletions and replacements from a to b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, diagonal+1)
		}
	}
	return row[len(b)]
}
