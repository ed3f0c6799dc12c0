package storage

import (
	"bytes"
	"errors"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

func TestAnImportRefusesAHeadWithoutItsValue(t *testing.T) {
	transfer := bytes.NewBufferString(transferMagic)
	x := exporter{w: transfer, chunk: []byte{chunkVersion}}
	head := appendHead(nil, crdt.Register{Value: make([]byte, 2*largeValueBytes)})
	s, err := New(NewMemory())
	if err := errors.Join(err, x.add(appendNamedKey(nil, registerSpace, "k"), head), x.close()); err != nil {
		t.Fatal(err)
	}
	if err := Import(s, 1, transfer, nil); !errors.Is(err, ErrUnreadable) {
		t.Errorf("the import ended with %v", err)
	}
}
