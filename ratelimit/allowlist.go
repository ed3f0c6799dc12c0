package ratelimit

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/openclaw/clawd/internal/llm/modelname"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// MaxAllowedModels is the number of patterns that the allow list of a policy may have.
const MaxAllowedModels = 64

// AllowList has the models that the agents of a policy may call. A pattern that begins with ! excludes models, whatever its position.
// A list with only such patterns allows all other models.
type AllowList struct {
	Policy   string
	Patterns []string
}

// Split returns the patterns that allow models, and those that exclude models, without their mark.
func (l *AllowList) Split() (allowed, excluded []string) {
	for _, pattern := range l.Patterns {
		if rest, excludes := strings.CutPrefix(pattern, "!"); excludes {
			excluded = append(excluded, rest)
		} else {
			allowed = append(allowed, pattern)
		}
	}
	return allowed, excluded
}

// Describe returns the list in words. only precedes the patterns that allow models.
func (l *AllowList) Describe(only string) string {
	allowed, excluded := l.Split()
	text := "all models"
	if len(allowed) > 0 {
		text = only + strings.Join(allowed, ", ")
	}
	if len(excluded) > 0 {
		text += " except " + strings.Join(excluded, ", ")
	}
	return text
}

// permits reports whether the list has a model. A dated name counts as its model. An exclusion also applies to the names under which
// other hosts serve the model.
func (l *AllowList) permits(provider, model string) bool {
	undated, _ := modelname.Undated(model)
	isAllowed, allowsAll := false, true
	for _, pattern := range l.Patterns {
		pattern, excludes := strings.CutPrefix(pattern, "!")
		one := [...]string{pattern}
		matches := modelname.Matches(one[:], provider, model) || undated != model && modelname.Matches(one[:], provider, undated)
		if excludes && (matches || matchesElsewhere(pattern, provider, model)) {
			return false
		}
		allowsAll = allowsAll && excludes
		isAllowed = isAllowed || matches
	}
	return isAllowed || allowsAll
}

// matchesElsewhere reports whether a pattern has a model under the name that another host uses.
func matchesElsewhere(pattern, provider, model string) bool {
	provider = cmp.Or(provider, modelname.ProviderOfModel(model))
	bare := modelname.Bare(model)
	if modelname.Matches([]string{pattern}, provider, bare) {
		return true
	}
	// Hosts write the versions of Claude as 4.5 or as 4-5. In other families, the two differ.
	if !strings.Contains(strings.ToLower(bare), "claude") {
		return false
	}
	bare, _ = modelname.Undated(bare)
	return modelname.Matches([]string{strings.ReplaceAll(pattern, ".", "-")}, provider, strings.ReplaceAll(bare, ".", "-"))
}

// contextSuffix ends the names with which some programs ask for a longer context, such as claude-opus-4-6[1m].
var contextSuffix = regexp.MustCompile(`\[\d+[km]\]$`)

// CheckModelPatterns returns a *FieldError for a pattern that looks as if it meant something that a list of models cannot express. It is
// for new patterns: Validate accepts the stored ones.
func CheckModelPatterns(patterns []string) error {
	for _, pattern := range patterns {
		name := contextSuffix.ReplaceAllString(strings.TrimPrefix(pattern, "!"), "")
		if name == "" || name[0] == '-' || strings.ContainsAny(name, `!{}[]()|^$\,;#"' `) {
			return fieldError("allowed_models", "has %q: a pattern is a name with * for any text and ? for one character, "+
				"and ! before it excludes those models, as in openai/*,!gpt-4o*", pattern)
		}
	}
	return nil
}

func validateAllowList(patterns []string) error {
	if len(patterns) > MaxAllowedModels {
		return fieldError("allowed_models", "has more than %d patterns", MaxAllowedModels)
	}
	if patterns != nil && len(patterns) == 0 {
		return fieldError("allowed_models", "is empty: name the models that are allowed, or omit the list to allow all models")
	}
	for i := range patterns {
		if validateModels(patterns[i:i+1]) != nil {
			return fieldError("allowed_models", "must be names or patterns such as openai/gpt-5*, of 1 to %d bytes", maxMatchLen)
		}
	}
	return nil
}

// PermitModel returns a *FieldError of the kind errkind.Forbidden if a request names a model that an allow list of the plan lacks. Only the
// name in the request counts: a model is not allowed because it has the price of an allowed one.
func (p *Plan) PermitModel(q *Request) error {
	if q.ModelName == "" {
		return nil
	}
	for _, list := range p.AllowLists {
		if !list.permits(q.Provider, q.ModelName) {
			return list.refuse(fmt.Sprintf("%q is not allowed for %s", q.ModelName, q.Agent))
		}
	}
	return nil
}

// PermitCall is PermitModel for the description of a model call. An allow list also refuses a call that leaves the choice of the model
// to the provider.
func (p *Plan) PermitCall(agent string, call *ModelCall) error {
	switch {
	case len(p.AllowLists) == 0, call.Route == RouteStorage:
		return nil
	case call.Model == "":
		return p.AllowLists[0].refuse("is missing or invalid, and " + agent + " must name it")
	case call.OtherModels:
		return p.AllowLists[0].refuse("is not certain, so " + agent + " must send a readable request without fallback models")
	}
	q := Request{Agent: agent, ModelName: call.Model, Provider: cmp.Or(call.Host, call.Provider)}
	err := p.PermitModel(&q)
	for model := range strings.FieldsSeq(call.Reaches) {
		q.ModelName = model
		err = cmp.Or(err, p.PermitModel(&q))
	}
	return err
}

// ErrModelNotAllowed is the kind of the errors of allow lists.
var ErrModelNotAllowed = errkind.New(errkind.Forbidden, errkind.Forbidden.Error())

// refuse returns the error for a model. cause completes "model …".
func (l *AllowList) refuse(cause string) error {
	reason := fmt.Sprintf("%s: %s allows %s", cause, l.Policy, l.Describe("only "))
	return &FieldError{Field: "model", Reason: reason, kind: ErrModelNotAllowed}
}
