// Package decide admits calls, and ends their holds.
package decide
