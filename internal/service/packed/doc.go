// Package packed compresses the stored response to a reservation, which every node receives and
// writes to its disk. All calls may be concurrent.
package packed
