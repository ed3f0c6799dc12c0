package ratelimit

// Classes are the parts of a call's tokens whose class the caller states, in µtok. As in the responses of common model APIs,
// cached tokens are part of the input.
type Classes struct{ Input, Cached, Output int64 }

// Split is a number of whole tokens in parts that do not overlap. What a limit counts of it is linear in the parts, so nodes can
// book differences in any order.
type Split struct{ Uncached, Cached, Output, Unclassified int64 }

// Split divides the µtok of a call by the classes.
func (c Classes) Split(tokens int64) Split {
	return Split{
		Uncached: (c.Input - c.Cached) / Token, Cached: c.Cached / Token, Output: c.Output / Token,
		Unclassified: max(tokens-c.Input-c.Output, 0) / Token,
	}
}

// Classes is the reverse of Classes.Split.
func (s Split) Classes() Classes {
	return Classes{Input: (s.Uncached + s.Cached) * Token, Cached: s.Cached * Token, Output: s.Output * Token}
}

// Weights are what a token of each class counts for a limit, as users write them. The default is 1.
type Weights struct {
	Input  *Decimal `json:"input,omitempty"` // input tokens that were not cached
	Cached *Decimal `json:"cached,omitempty"`
	Output *Decimal `json:"output,omitempty"`
}

// MaxWeight bounds each weight, so that the weighted amount of the largest call fits into an int64.
const MaxWeight Decimal = 100 * decimalOne

// Factors are the compiled unit and weights of a limit: the µtok that it counts for one token of each part of a Split.
type Factors Split

// Of returns the µtok that the limit counts.
func (f *Factors) Of(s Split) int64 {
	return f.Uncached*s.Uncached + f.Cached*s.Cached + f.Output*s.Output + f.Unclassified*s.Unclassified
}

// unitFactors are the factors of limits without weights.
var unitFactors = [unitCount]Factors{
	Tokens:       {Uncached: Token, Cached: Token, Output: Token, Unclassified: Token},
	InputTokens:  {Uncached: Token, Cached: Token},
	CachedTokens: {Cached: Token},
	OutputTokens: {Output: Token},
}

// IsClass reports whether the unit counts only one class of tokens.
func (u Unit) IsClass() bool { return u == InputTokens || u == CachedTokens || u == OutputTokens }

// factors compiles the unit and the weights. It returns nil for a limit that does not distinguish classes.
func (s *LimitSpec) factors() (*Factors, error) {
	f := unitFactors[s.Unit]
	for _, w := range [...]struct {
		field  string
		weight *Decimal
		factor *int64
	}{
		{"weights.input", s.Weights.Input, &f.Uncached},
		{"weights.cached", s.Weights.Cached, &f.Cached},
		{"weights.output", s.Weights.Output, &f.Output},
	} {
		switch {
		case w.weight == nil:
		case *w.factor == 0:
			return nil, fieldError(w.field, "is for tokens that the unit %v does not count: remove it, or use the unit tokens", s.Unit)
		case *w.weight < 0 || *w.weight > MaxWeight:
			return nil, fieldError(w.field, "must be between 0 and %v", MaxWeight)
		default:
			*w.factor = w.weight.Millionths()
		}
	}
	if !s.Unit.IsClass() && s.Weights == (Weights{}) {
		return nil, nil
	}
	return &f, nil
}

// MayCount reports whether the call has tokens of an unknown class, which may turn out to be of the class that the rule counts,
// or is a hold, whose settlement may cost money.
func (r *Rule) MayCount(q *Request) bool {
	return r.Unit == Money && q.Holds > 0 && !q.Free || r.Unit.IsClass() && q.Tokens > q.Classes.Input+q.Classes.Output
}
