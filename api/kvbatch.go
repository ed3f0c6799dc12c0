package api

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/openclaw/clawd/api/wire"
)

// serveBatch answers POST /v1/kv. An invalid operation rejects the whole batch before any is applied. An operation that fails
// later does not affect the others.
func (k keys) serveBatch(w http.ResponseWriter, r *http.Request) error {
	q, err := query(r, replicasParam)
	if err != nil {
		return err
	}
	var body wire.KVBatchRequest
	if err := readValues(w, r, &body); err != nil {
		return err
	}
	if n := len(body.Operations); n == 0 || n > wire.MaxBatchOperations {
		return Invalid("operations", "must have from 1 to %d elements", wire.MaxBatchOperations)
	}
	ops := make([]Operation, len(body.Operations))
	for i := range body.Operations {
		var err error
		if ops[i], err = operation(tenantOf(w), &body.Operations[i]); err != nil {
			return within(fmt.Sprintf("operations[%d]", i), err)
		}
		if err := PermitKey(callerOf(w), ops[i].Put.Key, useOf(ops[i].Op)); err != nil {
			return err
		}
	}
	if err := meterMore(callerOf(w), monoOf(w), len(ops)-1); err != nil {
		return err
	}
	if slices.ContainsFunc(ops, func(op Operation) bool { return op.Op == wire.OpGet }) {
		if q.Get(replicasParam) == wire.ReplicasMajority {
			if err := k.fetchMajority(r.Context()); err != nil {
				return err
			}
		}
		if err := acquirePage(r.Context(), w); err != nil {
			return err
		}
	}
	out := make([]Outcome, len(ops))
	answer := sync.OnceValue(func() any {
		results := make([]wire.KVResult, len(ops))
		for i := range ops {
			results[i] = result(&ops[i], &out[i])
		}
		return wire.KVBatchResponse{Results: results}
	})
	if err := k.apply(r, tenantOf(w), ops, out, answer); err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, answer())
	return nil
}

// apply runs operations. With an idempotency key, it stores the response together with their writes. answer returns the body of that
// response when out is filled, or nil if nothing has changed.
func (k keys) apply(r *http.Request, tenant string, ops []Operation, out []Outcome, answer func() any) error {
	o := onceOf(r)
	if o == nil {
		return k.BatchKeys(r.Context(), tenant, ops, out)
	}
	return k.BatchKeysOnce(r.Context(), o, ops, out, func() []byte {
		body := answer()
		if body == nil {
			return nil
		}
		if stored := o.JSON(http.StatusOK, body); len(stored) <= maxOnceAnswer {
			return stored
		}
		return unkeptAnswer()
	})
}

// unkeptAnswer is stored instead of a response that is too large, so that a repetition of its batch still changes nothing.
var unkeptAnswer = sync.OnceValue(func() []byte {
	p := blank(http.StatusConflict)
	p.Field = "Idempotency-Key"
	p.Detail = fmt.Sprintf("the batch with this Idempotency-Key has taken effect, but its response exceeded the %d bytes that "+
		"are stored: read the keys to learn the results", maxOnceAnswer)
	return encodeAnswer(p.Status, http.Header{"Content-Type": typeProblem}, appendLine(nil, p))
})

// operation validates one operation, and rejects members that belong to other kinds of operations.
func operation(tenant string, in *wire.KVOperation) (op Operation, err error) {
	op = Operation{Op: in.Op, Put: Put{Tenant: tenant, Key: in.Key}}
	check := checkNewName
	if in.Op == wire.OpGet || in.Op == wire.OpDelete {
		check = checkName
	}
	if err := check("key", in.Key, wire.MaxKeyBytes); err != nil {
		return op, err
	}
	if err := foreignMember(in); err != nil {
		return op, err
	}
	switch in.Op {
	case wire.OpGet:
		return op, nil
	case wire.OpIncrement:
		if op.By, err = checkBy(in.By); err != nil {
			return op, err
		}
		op.Put.TTL, err = checkTTL(in.TTLSeconds)
		return op, err
	case wire.OpPut:
		if err := putOperation(in, &op.Put); err != nil {
			return op, err
		}
	case wire.OpDelete:
	default:
		return op, Invalid("op", "must be get, put, delete or increment")
	}
	if op.Put.Cond.Match, err = memberTags("if_match", in.IfMatch); err != nil {
		return op, err
	}
	op.Put.Cond.NoneMatch, err = memberTags("if_none_match", in.IfNoneMatch)
	return op, err
}

// foreignMember rejects members that have no meaning for the operation.
func foreignMember(in *wire.KVOperation) error {
	put := in.Op == wire.OpPut
	del := in.Op == wire.OpDelete
	inc := in.Op == wire.OpIncrement
	for _, m := range []struct {
		name    string
		present bool
		allowed bool
	}{
		{"value", in.Text != nil, put},
		{"value_base64", in.Base64 != nil, put},
		{"content_type", in.ContentType != "", put},
		{"ttl_seconds", in.TTLSeconds != nil, put || inc},
		{"by", in.By != nil, inc},
		{"if_match", in.IfMatch != "", put || del},
		{"if_none_match", in.IfNoneMatch != "", put || del},
	} {
		if m.present && !m.allowed && knownOp(in.Op) {
			return Invalid(m.name, "has no meaning for %s", in.Op)
		}
	}
	return nil
}

func useOf(op string) KeyUse {
	switch op {
	case wire.OpGet:
		return Reading
	case wire.OpDelete:
		return Deleting
	}
	return Writing
}

func knownOp(op string) bool {
	return op == wire.OpGet || op == wire.OpPut || op == wire.OpDelete || op == wire.OpIncrement
}

// putOperation parses the value and metadata of a put.
func putOperation(in *wire.KVOperation, p *Put) (err error) {
	switch {
	case in.Text != nil && in.Base64 != nil:
		return Invalid("value_base64", "does not go with value")
	case in.Text != nil:
		p.Value = []byte(*in.Text)
	case in.Base64 != nil:
		if p.Value, err = base64.StdEncoding.DecodeString(*in.Base64); err != nil {
			return Invalid("value_base64", "is not base64")
		}
	default:
		return Invalid("value", "is missing")
	}
	if len(p.Value) > wire.MaxValueBytes {
		return &FieldError{Field: "value", Reason: fmt.Sprintf("is larger than %d bytes", wire.MaxValueBytes), Kind: ErrTooLarge}
	}
	if p.TTL, err = checkTTL(in.TTLSeconds); err != nil {
		return err
	}
	p.ContentType = in.ContentType
	if in.Text != nil && p.ContentType == "" {
		p.ContentType = "text/plain; charset=utf-8"
	}
	p.ContentType, err = storedType("content_type", p.ContentType)
	return err
}

func memberTags(field, value string) ([]string, error) {
	if value == "" {
		return nil, nil
	}
	return parseTags(field, []string{value})
}

// result is the response that the same request would get alone.
func result(op *Operation, out *Outcome) wire.KVResult {
	res := wire.KVResult{Key: op.Put.Key}
	if out.Err != nil {
		p, _ := problemOf(out.Err)
		res.Status, res.Problem = p.Status, &p
		return res
	}
	switch op.Op {
	case wire.OpGet:
		presentSet(&out.Record)
		res.Status, res.Value, res.ExpiresAt = http.StatusOK, content(&out.Record), instant(out.Record.ExpiresAt)
		if !out.Record.Counter {
			res.ContentType, res.ETag = typeOf(&out.Record), tagOf(&out.Record)
		}
	case wire.OpIncrement:
		res.Status = http.StatusOK
		res.Value = wire.Value{Counter: &out.Record.Number}
	case wire.OpPut:
		res.Status, res.ETag = createdOr(http.StatusNoContent, out.Written), etag(out.Written.Version)
	case wire.OpDelete:
		res.Status = http.StatusNoContent
	}
	return res
}
