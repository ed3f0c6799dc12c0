package storage

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// DiskLevel classifies the free space of a disk.
type DiskLevel byte

// Disk levels in ascending order of severity.
const (
	DiskOK       DiskLevel = iota
	DiskLow                // warn the operator
	DiskCritical           // reject commits: Store.SetFull(true)
)

// String returns the name of the level for logs and metrics.
func (l DiskLevel) String() string {
	switch l {
	case DiskLow:
		return "low"
	case DiskCritical:
		return "critical"
	}
	return "ok"
}

// DiskLimits are the thresholds of the disk levels. Zero fields have defaults.
type DiskLimits struct {
	Low      float64 // minimum fraction of free space, 0..1, at level OK; default 0.10
	Critical float64 // minimum fraction of free space at level low; default 0.05
	// ReserveBytes is the space that the store needs to flush its memory and to compact. It
	// raises the thresholds of a small disk. Default: 96 MiB, at most 1/5 of the disk. Negative
	// = none.
	ReserveBytes int64
	// BallastBytes is the size of a file that is deleted at level critical, so that Pebble can
	// complete running operations. Default: 64 MiB, at most 2 % of the disk. Negative = none.
	BallastBytes int64
}

const (
	defaultLow      = 0.10
	defaultCritical = 0.05
	defaultReserve  = 96 << 20
	reserveShare    = 0.2
	defaultBallast  = 64 << 20
	ballastShare    = 50 // at most 1/50 of the disk
	// leaveFactor is the hysteresis of the levels: to leave a level, the free fraction must
	// rise above the threshold times this factor.
	leaveFactor = 1.2
)

func (l DiskLimits) withDefaults() DiskLimits {
	if l.Low <= 0 {
		l.Low = defaultLow
	}
	if l.Critical <= 0 {
		l.Critical = defaultCritical
	}
	if l.ReserveBytes == 0 {
		l.ReserveBytes = defaultReserve
	}
	if l.BallastBytes == 0 {
		l.BallastBytes = defaultBallast
	}
	return l
}

// reserved is ReserveBytes as a fraction of a disk of total bytes.
func (l DiskLimits) reserved(total uint64) float64 {
	return min(float64(max(l.ReserveBytes, 0))/float64(total), reserveShare)
}

// Level returns the level of a disk with free of total bytes, given its previous level. A disk
// of unknown size is OK.
func (l DiskLimits) Level(was DiskLevel, free, total uint64) DiskLevel {
	if total == 0 {
		return DiskOK
	}
	l = l.withDefaults()
	reserved := l.reserved(total)
	l.Critical = max(l.Critical, reserved)
	l.Low = max(l.Low, leaveFactor*reserved)
	share := float64(free) / float64(total)
	below := func(watermark float64, level DiskLevel) bool {
		if was >= level {
			watermark *= leaveFactor
		}
		return share < watermark
	}
	switch {
	case below(l.Critical, DiskCritical):
		return DiskCritical
	case below(l.Low, DiskLow):
		return DiskLow
	}
	return DiskOK
}

// ballastBytes is the size of the ballast on a disk of total bytes.
func (l DiskLimits) ballastBytes(total uint64) uint64 {
	if l.BallastBytes <= 0 {
		return 0
	}
	return min(uint64(l.BallastBytes), total/ballastShare)
}

// diskUsage returns the size of the disk of dir and the bytes that this process may still write
// to it.
func diskUsage(fsys vfs.FS, dir string) (free, total uint64, err error) {
	u, err := fsys.GetDiskUsage(dir)
	if err != nil {
		return 0, 0, fmt.Errorf("storage: disk usage of %s: %w", dir, err)
	}
	return u.AvailBytes, u.TotalBytes, nil
}

// FreeBytes returns the free space on the disk of a directory.
func FreeBytes(dir string) (uint64, error) {
	free, _, err := diskUsage(vfs.Default, dir)
	return free, err
}
