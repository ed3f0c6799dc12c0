package storage

import (
	"bytes"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

func largeRegister(version crdt.HLC) crdt.Register {
	return crdt.Register{Value: bytes.Repeat([]byte{'v'}, largeValueBytes+1), Meta: "a/b", Version: version, Writer: 1, Origin: 2, Seq: 3}
}

// An earlier release has written the register "old", and reads only whole registers in a transfer.
func TestLargeRegistersOfBothFormatsAreWholeInATransfer(t *testing.T) {
	donor, errDonor := New(NewMemory())
	receiver, errReceiver := New(NewMemory())
	want, space := largeRegister(7), string(crdt.SpaceKV)
	var b Batch
	b.PutRegister(space+"new", want)
	b.putNamed(registerSpace, space+"old", appendRegister(nil, want))
	errCommit := donor.Commit(&b, true)
	view, errView := donor.View()
	var transfer bytes.Buffer
	if err := errors.Join(errDonor, errReceiver, errCommit, errView, Export(view, &transfer), view.Close()); err != nil {
		t.Fatal(err)
	}
	whole := 0
	count := func(_ string, r crdt.Register) bool {
		if r.Equal(want) {
			whole++
		}
		return true
	}
	err := ReadTransfer(bytes.NewReader(transfer.Bytes()), TransferVisitor{Register: func(key string, r crdt.Register) error {
		count(key, r)
		return nil
	}})
	err = errors.Join(err, Import(receiver, 1, &transfer, nil), donor.Registers("", "", count), receiver.Registers("", "", count))
	if err != nil || whole != 6 {
		t.Fatalf("%d of 6 registers are whole: %v", whole, err)
	}
	if head, _, err := receiver.Head(space + "old"); err != nil || len(head.Value) != 0 || head.Size() != want.Size() {
		t.Errorf("the imported head has %d of %d bytes: %v", len(head.Value), head.Size(), err)
	}
}

func TestAHeadWithoutItsValueIsDamage(t *testing.T) {
	s, err := New(NewMemory())
	key := string(crdt.SpaceKV) + "k"
	var b Batch
	b.PutRegister(key, largeRegister(7))
	b.DeleteLargeValue(key)
	if err := errors.Join(err, s.Commit(&b, true)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Register(key); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the read returns %v", err)
	}
}

// Later versions read these bytes.
func TestHeadFormat(t *testing.T) {
	const golden = "48000000000000400100000000000000070000000000000001000003612f620000000000000000020003400d24a9"
	if got := hex.EncodeToString(appendHead(nil, largeRegister(7))); got != golden {
		t.Errorf("the head is %s", got)
	}
}
