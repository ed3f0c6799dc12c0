package waiting

// Occupied reports whether a call waits in a line.
func (l *Lines) Occupied(line Line) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiters[line]) > 0
}
