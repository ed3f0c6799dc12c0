package api_test

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
)

type onceName struct{ tenant, key string }

// remembered is what the double keeps of a call with an idempotency key.
type remembered struct {
	digest [16]byte
	answer []byte // nil while the call is under way
}

func (d *double) BeginOnce(_ context.Context, o *api.Once) ([]byte, error) {
	leave, err := d.enter(false)
	defer leave()
	if err != nil {
		return nil, err
	}
	was, ok := d.once[onceName{o.Tenant, o.Key}]
	if !ok {
		d.keepOnce(o, nil)
	} else if was.answer == nil {
		return nil, api.ErrUnderWay
	}
	if ok && was.digest != o.Digest {
		return nil, fmt.Errorf("%w: another request", api.ErrUnprocessable)
	}
	return was.answer, nil
}

func (d *double) EndOnce(o *api.Once) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !o.Kept {
		delete(d.once, onceName{o.Tenant, o.Key})
	}
}

func (d *double) KeepOnce(_ context.Context, o *api.Once, answer []byte) error {
	leave, err := d.enter(true)
	defer leave()
	d.keepOnce(o, answer)
	return err
}

func (d *double) keepOnce(o *api.Once, answer []byte) {
	if d.once == nil {
		d.once = make(map[onceName]remembered)
	}
	d.once[onceName{o.Tenant, o.Key}] = remembered{o.Digest, answer}
	o.Kept = answer != nil
}
