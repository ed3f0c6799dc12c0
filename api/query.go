package api

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/literal"
)

// query returns the query parameters. It rejects unknown and repeated ones, because a misspelt parameter would otherwise be
// ignored silently.
func query(r *http.Request, known ...string) (url.Values, error) {
	if r.URL.RawQuery == "" {
		return nil, nil
	}
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, Invalid("query", "is not percent-encoded properly")
	}
	for name, values := range q {
		if !slices.Contains(known, name) {
			return nil, unknown("query", name, "parameter")
		}
		if len(values) > 1 {
			return nil, Invalid(name, "is given %d times", len(values))
		}
		if r.Method != http.MethodGet && r.Method != http.MethodDelete { // The value may be stored.
			values[0] = access.Mask(values[0])
		}
	}
	return q, nil
}

// queryInt returns a whole number from 1 to highest, or def when the parameter is absent.
func queryInt(q url.Values, name string, highest, def int64) (int64, error) {
	if !q.Has(name) {
		return def, nil
	}
	return parseInt(name, q.Get(name), 1, highest)
}

func parseInt(field, s string, lowest, highest int64) (int64, error) {
	n, err := literal.Whole(s)
	if err != nil || n < lowest || n > highest {
		return 0, Invalid(field, "must be a whole number from %d to %d", lowest, highest)
	}
	return n, nil
}

// queryFlag returns whether a switch is on. ?verbose and ?verbose=1 are on, =0 and =no are off.
func queryFlag(q url.Values, name string) (bool, error) {
	if !q.Has(name) {
		return false, nil
	}
	if q.Get(name) == "" {
		return true, nil
	}
	on, err := literal.Bool(q.Get(name))
	if err != nil {
		return false, Invalid(name, "must be 1 or 0")
	}
	return on, nil
}

// page reads prefix, after and limit.
func page(tenant string, q url.Values, maxBytes int) (Page, error) {
	p := Page{Tenant: tenant, Prefix: q.Get("prefix"), After: q.Get("after")}
	if err := checkPrefix("prefix", p.Prefix, maxBytes); err != nil {
		return Page{}, err
	}
	if err := checkPrefix("after", p.After, maxBytes); err != nil {
		return Page{}, err
	}
	limit, err := queryInt(q, "limit", maxPage, defaultPage)
	p.Limit = int(limit)
	return p, err
}

// pageParams are the parameters page reads.
var pageParams = []string{"prefix", "after", "limit"}

// askedPage parses the page that a request selects. It rejects all other parameters.
func askedPage(w http.ResponseWriter, r *http.Request, params ...string) (Page, error) {
	q, err := query(r, params...)
	if err != nil {
		return Page{}, err
	}
	return page(tenantOf(w), q, MaxNameBytes)
}

// namedPage reads a page of items that are listed by name. next is the after parameter of the following page.
func namedPage[T any](w http.ResponseWriter, r *http.Request,
	read func(context.Context, Page) ([]T, bool, error), name func(*T) string,
) (list []T, next string, err error) {
	which, err := askedPage(w, r, pageParams...)
	if err != nil {
		return nil, "", err
	}
	list, more, err := read(r.Context(), which)
	if more && err == nil {
		next = name(&list[len(list)-1])
	}
	return orEmpty(list), next, err
}

// nothingElse rejects query parameters and a body. It accepts an empty JSON object.
func nothingElse(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	return readJSON(w, r, maxJSONBody, &struct{}{}, true)
}

// nameAlone returns a path parameter of a request that has nothing else: no query parameters and no body.
func nameAlone(w http.ResponseWriter, r *http.Request, param string) (string, error) {
	name, err := pathName(r, param, MaxNameBytes)
	if err != nil {
		return "", err
	}
	return name, nothingElse(w, r)
}
