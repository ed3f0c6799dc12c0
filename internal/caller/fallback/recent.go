package fallback

import "container/list"

// recent is a map of at most MaxAgents values, in which the one that was used longest ago makes
// room. The zero value is empty.
type recent[T any] struct {
	byKey map[string]*recentEntry[T]
	keys  list.List // the most recently used one first
}

type recentEntry[T any] struct {
	value T
	place *list.Element
}

// get returns the value of a key, or nil.
func (r *recent[T]) get(key string) *T {
	if found := r.byKey[key]; found != nil {
		return &found.value
	}
	return nil
}

// use returns the value of a key, which it adds if necessary.
func (r *recent[T]) use(key string) *T {
	if found := r.byKey[key]; found != nil {
		r.keys.MoveToFront(found.place)
		return &found.value
	}
	if r.byKey == nil {
		r.byKey = make(map[string]*recentEntry[T])
	}
	if len(r.byKey) >= MaxAgents {
		oldest, _ := r.keys.Remove(r.keys.Back()).(string)
		delete(r.byKey, oldest)
	}
	added := &recentEntry[T]{place: r.keys.PushFront(key)}
	r.byKey[key] = added
	return &added.value
}
