package memlimit

// Count returns how many items of a size fit into one of a number of equal parts of the memory, and at most the given number.
func Count(itemBytes, parts int64, most int) int { return count(Bytes(), itemBytes, parts, most) }

func count(limit, itemBytes, parts int64, most int) int {
	if limit <= 0 {
		return most
	}
	return int(min(max(limit/parts/itemBytes, 1), int64(most)))
}
