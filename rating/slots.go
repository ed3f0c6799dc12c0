package rating

import (
	"slices"
	"time"
)

// Slot is a part of a UTC day within which no time zone has its midnight: the quarter of an hour at which it begins. A day has 37
// slots.
type Slot uint8

const (
	quarterMS      = 15 * 60 * 1000
	quartersPerDay = dayMS / quarterMS
)

// oddOffsets are the offsets of time zones that are not whole hours, in minutes.
var oddOffsets = []int{-570, -210, -150, 210, 270, 330, 345, 390, 525, 570, 630, 765, 825}

// slots has the slot of each quarter of an hour.
var slots = func() (of [quartersPerDay]Slot) {
	for q := range of {
		if q%4 == 0 || slices.ContainsFunc(oddOffsets, func(m int) bool { return (q+m/15)%quartersPerDay == 0 }) {
			of[q] = Slot(q)
		} else {
			of[q] = of[q-1]
		}
	}
	return of
}()

// SlotOf returns the slot of an instant in unix ms, which must not be before 1970.
func SlotOf(ms int64) Slot { return slots[uint64(ms)%dayMS/quarterMS] }

// DayIn returns the date of an instant in a zone, in days since 1970-01-01.
func DayIn(ms int64, zone *time.Location) uint32 {
	_, offset := time.UnixMilli(ms).In(zone).Zone()
	return DayOf(max(ms+int64(offset)*1000, 0))
}

// dayIn returns the date in a zone at which the slot of a UTC day begins, and whether it ends at that date, too.
func (s Slot) dayIn(day uint32, zone *time.Location) (local uint32, exact bool) {
	end := int64(s) + 1
	for end < quartersPerDay && slots[end] == s {
		end++
	}
	local = DayIn(DayStart(day)+int64(s)*quarterMS, zone)
	return local, local == DayIn(DayStart(day)+end*quarterMS-1, zone)
}
