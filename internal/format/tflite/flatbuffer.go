package tflite

import (
	"encoding/binary"
	"math"
)

// flatBuffer reads a FlatBuffer. Reads beyond its end set damaged and return 0, so a caller can
// read a whole table and check once.
type flatBuffer struct {
	data    []byte
	damaged bool
}

// table is the offset of a table; 0 = none.
type table int

func (f *flatBuffer) fail() int {
	f.damaged = true
	return 0
}

func (f *flatBuffer) u16(at int) int {
	if at < 0 || at+2 > len(f.data) {
		return f.fail()
	}
	return int(binary.LittleEndian.Uint16(f.data[at:]))
}

func (f *flatBuffer) u32(at int) int {
	if at < 0 || at+4 > len(f.data) {
		return f.fail()
	}
	return int(binary.LittleEndian.Uint32(f.data[at:]))
}

func (f *flatBuffer) i32(at int) int { return int(int32(uint32(f.u32(at)))) }

func (f *flatBuffer) u8(at int) int {
	if at < 0 || at >= len(f.data) {
		return f.fail()
	}
	return int(f.data[at])
}

// follow returns the target of the relative offset stored at at.
func (f *flatBuffer) follow(at int) int {
	off := f.u32(at)
	if f.damaged || off == 0 || off > len(f.data)-at {
		return f.fail()
	}
	return at + off
}

func (f *flatBuffer) root() table { return table(f.follow(0)) }

// field returns the offset of a field; 0 = it is absent and has its default value.
func (f *flatBuffer) field(t table, id int) int {
	if t == 0 {
		return 0
	}
	vtable := int(t) - f.i32(int(t))
	size := f.u16(vtable)
	slot := 4 + 2*id
	if f.damaged || slot+2 > size {
		return 0
	}
	off := f.u16(vtable + slot)
	if off == 0 {
		return 0
	}
	if off >= len(f.data)-int(t) {
		return f.fail()
	}
	return int(t) + off
}

func (f *flatBuffer) subtable(t table, id int) table {
	at := f.field(t, id)
	if at == 0 {
		return 0
	}
	return table(f.follow(at))
}

// vector returns the offset of the first element and the number of elements of a vector with
// elements of size bytes.
func (f *flatBuffer) vector(t table, id, size int) (at, n int) {
	at = f.field(t, id)
	if at == 0 {
		return 0, 0
	}
	at = f.follow(at)
	n = f.u32(at)
	if f.damaged || n > (len(f.data)-at-4)/size {
		return f.fail(), 0
	}
	return at + 4, n
}

// tables returns the elements of a vector of at limit limit tables.
func (f *flatBuffer) tables(t table, id, limit int) []table {
	at, n := f.vector(t, id, 4)
	if n > limit {
		f.fail()
		return nil
	}
	list := make([]table, 0, n)
	for i := range n {
		list = append(list, table(f.follow(at+4*i)))
	}
	return list
}

func (f *flatBuffer) ints(t table, id, limit int) []int {
	at, n := f.vector(t, id, 4)
	if n > limit {
		f.fail()
		return nil
	}
	list := make([]int, 0, n)
	for i := range n {
		list = append(list, f.i32(at+4*i))
	}
	return list
}

// floats returns the n float32 values of a vector of bytes.
func (f *flatBuffer) floats(t table, id, n int) []float32 {
	at, size := f.vector(t, id, 1)
	if f.damaged || size != 4*n {
		f.fail()
		return nil
	}
	list := make([]float32, n)
	for i := range list {
		list[i] = math.Float32frombits(uint32(f.u32(at + 4*i)))
	}
	return list
}
