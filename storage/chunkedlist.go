package storage

import "sort"

// listChunkLen is the number of elements in a chunk of a chunkedList.
const listChunkLen = 4096

// chunkedList is a list that grows without copying. The lists of a write buffer reach tens of
// megabytes, and a commit that copied one delayed its callers by up to 70 ms.
type chunkedList[T any] struct {
	chunks [][]T
	len    int
}

// at returns element i. The pointer is valid until the next push.
func (l *chunkedList[T]) at(i int) *T { return &l.chunks[uint(i)/listChunkLen][uint(i)%listChunkLen] }

func (l *chunkedList[T]) push(v T) {
	switch {
	case l.len == 0:
		l.chunks = [][]T{nil} // the first chunk grows like a slice, because most lists stay short
	case l.len%listChunkLen == 0:
		l.chunks = append(l.chunks, make([]T, 0, listChunkLen))
	}
	last := &l.chunks[len(l.chunks)-1]
	*last = append(*last, v)
	l.len++
}

// search returns the position of the first element for which reached is true, as sort.Search does.
func (l *chunkedList[T]) search(reached func(*T) bool) int {
	return sort.Search(l.len, func(i int) bool { return reached(l.at(i)) })
}

// merge adds sorted elements to a sorted list. On a tie, the elements of the list come first.
func (l *chunkedList[T]) merge(added []T, inOrder func(a, b *T) bool) {
	old := l.len - 1
	for _, v := range added {
		l.push(v)
	}
	if len(added) == 0 || old < 0 || inOrder(l.at(old), &added[0]) {
		return
	}
	for to, next := l.len-1, len(added)-1; next >= 0; to-- {
		if old >= 0 && !inOrder(l.at(old), &added[next]) {
			*l.at(to) = *l.at(old)
			old--
		} else {
			*l.at(to) = added[next]
			next--
		}
	}
}
