package catalog

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/llm/modelname"
	"github.com/openclaw/clawd/rating"
)

// families are the first words of models whose successors cost about as much as they do.
var families = []string{
	"gpt", "o", "claude", "gemini", "gemma", "grok", "mistral", "ministral", "magistral", "codestral", "devstral", "pixtral", "deepseek",
	"kimi", "glm", "minimax", "qwen", "llama", "nova", "command", "sonar",
}

// specialWords mark models whose price says nothing about the ordinary ones of their family.
var specialWords = []string{
	"ft", "image", "audio", "tts", "live", "realtime", "transcribe", "translate", "embedding", "embed", "search", "research", "cyber",
	"oss", "guard", "ocr", "robotics", "computer", "fast", "video",
}

// relative is a listed model whose price may stand in for that of another one.
type relative struct {
	key, provider string
	identity
	weight rating.Nano // of a typical call, to compare prices
}

// identity is what the name of a model says about it.
type identity struct {
	name       string   // the same at every host
	family     string   // "" = none of families
	generation int      // the first number after the family; 0 = none
	revision   int      // the number that follows the generation
	kinds      []string // the other words, such as mini or 70b
}

// spelledPoint matches a version as Fireworks writes it: 4p6 is 4.6.
var spelledPoint = regexp.MustCompile(`(\d)p(\d)`)

func identityOf(model string) (id identity) {
	words := modelname.Words(spelledPoint.ReplaceAllString(model, "$1.$2"))
	id.name = strings.Join(words, "-")
	for i, word := range words {
		n, err := strconv.Atoi(strings.TrimSuffix(word, "o")) // as in gpt-4o
		isFamily := slices.Contains(families, word) && (word != "o" || i == 0 && len(words) > 1)
		switch {
		case isFamily && id.family == "":
			id.family = word
		case err != nil:
			id.kinds = append(id.kinds, word)
		case id.family != "" && id.generation == 0:
			id.generation = n
			id.revision = revisionIn(words[i+1:])
		}
	}
	return id
}

// latest is the highest number of a version. Larger numbers are sizes or dates.
const latest = 20

// revisionIn returns the number with which the words after a generation begin, or 0.
func revisionIn(words []string) int {
	if len(words) > 0 {
		if n, err := strconv.Atoi(words[0]); err == nil && n <= latest {
			return n
		}
	}
	return 0
}

// isSpecialFor reports whether a listed model has a speciality that another model lacks.
func (id *identity) isSpecialFor(other *identity) bool {
	return slices.ContainsFunc(id.kinds, func(word string) bool {
		premium := word == "pro" && (id.family == "gpt" || id.family == "o") // it costs ten times as much
		return (premium || slices.Contains(specialWords, word)) && !slices.Contains(other.kinds, word)
	})
}

func (x *index) listRelatives() (list []relative) {
	for _, key := range x.keys {
		line := x.lines[key]
		p, err := parsePrice(line[strings.LastIndexByte(line, '\t')+1:])
		provider, model, _ := strings.Cut(key, "/")
		r := relative{key, provider, identityOf(model), 4*p.InputPerMillion + p.OutputPerMillion}
		if p.InputPerMillion == 0 {
			r.weight = 0
			if r.isSpecialFor(&identity{}) { // so that a new model for OCR or video is priced by units, and no chat is
				r.weight = highestUnitPrice(line)
			}
		}
		if err == nil && r.weight > 0 {
			list = append(list, r)
		}
	}
	return list
}

func highestUnitPrice(line string) (highest rating.Nano) {
	for field := range strings.SplitSeq(line, "\t") {
		if p, err := parsePrice(field); err == nil && (p.Model == rating.Image || p.Model == rating.Second) {
			highest = max(highest, p.PerRequest)
		}
	}
	return highest
}

// Similar returns the name of the listed model whose price stands in for a model that Find does not know, or "" if
// the name resembles none. It takes
//
//  1. the model that an ARN or a path ends in;
//  2. the highest price of the same model at any host;
//  3. its closest predecessor: the model of its family with the same words and the nearest earlier version;
//  4. the highest price in the nearest generation of the models of its family that share the most words with it.
func (t *Table) Similar(provider, model string) string {
	x := t.index()
	provider = modelname.Provider(provider)
	if key := x.keyAt(provider, model[strings.LastIndexByte(model, '/')+1:]); key != "" {
		return x.shortName(key)
	}
	wanted := identityOf(model)
	maker := modelname.Maker(wanted.name)
	var best *relative
	var bestRank [7]int64
	relatives := t.relatives()
	for i := range relatives {
		r := &relatives[i]
		same := r.name == wanted.name
		related := wanted.family != "" && r.family == wanted.family && !r.isSpecialFor(&wanted)
		if !same && !related {
			continue
		}
		rank := [...]int64{1, 0, 0, 0, 0, 0, int64(r.weight)}
		if !same {
			rank = [...]int64{
				0, sharedKinds(&wanted, &r.identity), nearness(&wanted, &r.identity), sameKinds(&wanted, &r.identity),
				r.closeness(provider, maker), precedence(&wanted, &r.identity), int64(r.weight),
			}
		}
		if best == nil || slices.Compare(rank[:], bestRank[:]) > 0 {
			best, bestRank = r, rank
		}
	}
	if best == nil {
		return ""
	}
	return x.shortName(best.key)
}

func sharedKinds(a, b *identity) (n int64) {
	for _, word := range a.kinds {
		if slices.Contains(b.kinds, word) {
			n++
		}
	}
	return n
}

// nearness is highest for the generation of the wanted model. A name without one stands for the latest.
func nearness(wanted, listed *identity) int64 {
	if listed.generation == 0 || listed.generation > latest {
		return -2 * latest
	}
	distance := min(cmp.Or(wanted.generation, latest), latest) - listed.generation
	return -int64(max(distance, -distance))
}

// sameKinds is 1 if two names differ only in their versions, and otherwise 0.
func sameKinds(a, b *identity) int64 {
	if slices.Equal(a.kinds, b.kinds) {
		return 1
	}
	return 0
}

// precedence orders the revisions of one kind of model. It is highest for the last revision that is
// not newer than the wanted model.
func precedence(wanted, listed *identity) int64 {
	isNewer := cmp.Or(listed.generation-cmp.Or(wanted.generation, latest), listed.revision-wanted.revision) > 0
	if isNewer {
		return -int64(listed.revision+1) * sameKinds(wanted, listed)
	}
	return int64(listed.revision) * sameKinds(wanted, listed)
}

// closeness prefers the provider of the call, and then the maker of the model.
func (r *relative) closeness(provider, maker string) int64 {
	switch r.provider {
	case provider:
		return 2
	case maker:
		return 1
	}
	return 0
}

// shortName returns the name of a listing without its provider, if the name has the same price that way.
func (x *index) shortName(key string) string {
	if _, model, _ := strings.Cut(key, "/"); x.keyOf(model) == key {
		return model
	}
	return key
}

// closedMakers are the makers whose models have the same limits at every host. Hosts of open weights have their own.
var closedMakers = []string{"anthropic", "openai", "gemini", "xai"}

// listOutputs returns the largest output of the models of closedMakers, by the names that are the same at every host.
func (x *index) listOutputs() map[string]uint64 {
	outputs := make(map[string]uint64)
	for _, key := range x.keys {
		maker, model, _ := strings.Cut(key, "/")
		open := strings.Contains(model, "gemma") || strings.Contains(model, "-oss")
		fields := strings.SplitN(x.lines[key], "\t", 4)
		if !slices.Contains(closedMakers, maker) || open || len(fields) < 4 {
			continue
		}
		most, _ := strconv.ParseUint(fields[2], 10, 64) // Check reports an invalid line
		name := identityOf(model).name
		outputs[name] = max(outputs[name], most)
	}
	return outputs
}
