package catalog

import (
	"cmp"
	_ "embed"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/llm/modelname"
)

// Facts are what determines the cost of a model's calls beside its price.
type Facts struct {
	// Searches is the number of searches that the provider bills for every call, whatever the request and the answer say.
	Searches int64
	// SearchesPerPrompt reports that the provider bills one search for a call, however many queries the model makes.
	SearchesPerPrompt bool
	// MaximumExcludesReasoning reports that the maximum of a request does not bound the output.
	MaximumExcludesReasoning bool
	// AddsInput reports that the provider runs tools or chooses a model by itself.
	AddsInput bool
	// StatesCost reports that the usage in an answer has the cost of the call in US dollars.
	StatesCost bool
	// HostPercent is how much a router may charge, in percent of the listed price, which is that of only one host. 0 = no router.
	HostPercent int64
	// Percent is what the server charges, in percent of the listed price, as at a regional endpoint. 0 = the listed price.
	Percent int64
	// OffPeakPercent replaces Percent during the hours of OffPeak.
	OffPeakPercent int64
	OffPeak        WeekHours
	// Like is the model whose price to assume, if the name does not tell.
	Like string

	// ImageTokens bounds the input tokens of one image, if the model counts more than others. 0 = the usual bound.
	ImageTokens int64
	// MediaByTokens reports that images, speech and transcriptions are priced by tokens, not by images, characters or seconds.
	MediaByTokens bool
	// ZeroFillsCache reports that a message with a maximum of 0 only fills the cache. Other servers read 0 as no limit.
	ZeroFillsCache bool
	// OnlyMaxTokens reports that the provider may ignore max_completion_tokens.
	OnlyMaxTokens bool
}

// The list has comments that begin with "#", and rows with fields that tabs separate:
//
//	PROVIDER  MODEL  NAME=VALUE...
//
// PROVIDER and MODEL are patterns in lower case. PROVIDER also matches a host, and MODEL what follows the last slash of a name.
// All matching rows apply, and a later row replaces the values of an earlier one. Facts.set has the names.
//
//go:embed facts.tsv
var embeddedFacts string

// embeddedFactors are the rows that `make prices` generates.
//
//go:embed factors.tsv
var embeddedFactors string

// IncludedFacts is the list in this binary.
var IncludedFacts = mustParseFacts(embeddedFactors + embeddedFacts)

// FactList is a list of facts about models.
type FactList []factRow

type factRow struct {
	provider, model string
	facts           Facts
}

func mustParseFacts(text string) FactList {
	list, err := ParseFacts(text)
	if err != nil {
		panic(err)
	}
	return list
}

// ParseFacts reads a list.
func ParseFacts(text string) (list FactList, err error) {
	for line := range strings.Lines(text) {
		fields := strings.Split(strings.TrimRight(line, "\r\n"), "\t")
		if fields[0] == "" || fields[0][0] == '#' {
			continue
		}
		if len(fields) < 3 {
			return nil, fmt.Errorf("the row %q needs a provider, a model and a fact", line)
		}
		row := factRow{provider: fields[0], model: fields[1]}
		for _, fact := range fields[2:] {
			if err := row.facts.set(fact); err != nil {
				return nil, fmt.Errorf("the row of %s: %w", row.model, err)
			}
		}
		list = append(list, row)
	}
	return list, nil
}

func (f *Facts) set(fact string) (err error) {
	switch name, value, _ := strings.Cut(fact, "="); {
	case name == "searches":
		f.Searches, err = strconv.ParseInt(value, 10, 32)
	case name == "host-factor":
		f.HostPercent, err = parseFactor(value)
	case name == "price-factor":
		f.Percent, err = parseFactor(value)
	case name == "off-peak-factor":
		f.OffPeakPercent, err = parseFactor(value)
	case name == "off-peak":
		err = f.OffPeak.add(value)
	case name == "image-tokens":
		f.ImageTokens, err = strconv.ParseInt(value, 10, 32)
	case name == "like":
		f.Like = value
	case fact == "search-unit=prompt":
		f.SearchesPerPrompt = true
	case fact == "maximum=excludes-reasoning":
		f.MaximumExcludesReasoning = true
	case fact == "adds=input":
		f.AddsInput = true
	case fact == "cost=stated":
		f.StatesCost = true
	case fact == "media-unit=token":
		f.MediaByTokens = true
	case fact == "zero-maximum=fills-cache":
		f.ZeroFillsCache = true
	case fact == "maximum-member=max_tokens":
		f.OnlyMaxTokens = true
	default:
		return fmt.Errorf("unknown fact %q", fact)
	}
	return err
}

func parseFactor(text string) (percent int64, err error) {
	factor, err := strconv.ParseFloat(text, 64)
	return int64(math.Round(factor * 100)), err
}

// Of returns the facts about a model at a provider, which is a name or a host.
func (list FactList) Of(provider, model string) (f Facts) {
	host := strings.ToLower(provider)
	provider, model = modelname.Provider(provider), strings.ToLower(model)
	tail := model[strings.LastIndexByte(model, '/')+1:]
	var isProvider bool
	for i := range list {
		row := &list[i]
		if i == 0 || row.provider != list[i-1].provider { // most rows repeat their provider
			isProvider = glob.Match(row.provider, provider) || glob.Match(row.provider, host)
		}
		if !isProvider {
			continue
		}
		if glob.Match(row.model, model) || tail != model && glob.Match(row.model, tail) {
			f.add(&row.facts)
		}
	}
	return f
}

// HasFactorFor reports whether prices depend on a host, so that a node needs to know it.
func (list FactList) HasFactorFor(host string) bool {
	host = strings.ToLower(host)
	return slices.ContainsFunc(list, func(row factRow) bool { return row.facts.Percent != 0 && glob.Match(row.provider, host) })
}

func (f *Facts) add(later *Facts) {
	f.Searches = cmp.Or(later.Searches, f.Searches)
	f.SearchesPerPrompt = later.SearchesPerPrompt || f.SearchesPerPrompt
	f.MaximumExcludesReasoning = later.MaximumExcludesReasoning || f.MaximumExcludesReasoning
	f.AddsInput = later.AddsInput || f.AddsInput
	f.StatesCost = later.StatesCost || f.StatesCost
	f.HostPercent = cmp.Or(later.HostPercent, f.HostPercent)
	f.Percent = cmp.Or(later.Percent, f.Percent)
	f.OffPeakPercent = cmp.Or(later.OffPeakPercent, f.OffPeakPercent)
	f.OffPeak = cmp.Or(later.OffPeak, f.OffPeak)
	f.Like = cmp.Or(later.Like, f.Like)
	f.ImageTokens = cmp.Or(later.ImageTokens, f.ImageTokens)
	f.MediaByTokens = later.MediaByTokens || f.MediaByTokens
	f.ZeroFillsCache = later.ZeroFillsCache || f.ZeroFillsCache
	f.OnlyMaxTokens = later.OnlyMaxTokens || f.OnlyMaxTokens
}
