package register

// The tests that run whole replicas are in an external package. This file gives them the private state that they check.

const WalkPerRound, WalkBatch = walkPerRound, walkBatch

var TombstoneOf = tombstoneOf

func (s *Store) Walks() int       { return len(s.walks) }
func (s *Store) CachedBytes() int { return s.buffer.cache.bytes() }
