package api

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
)

// add answers POST /v1/kv/{key}/add.
func (k keys) add(w http.ResponseWriter, r *http.Request) error {
	key, body, err := readMembers(w, r)
	if err != nil {
		return err
	}
	ttl, err := checkTTL(body.TTLSeconds)
	if err != nil {
		return err
	}
	added, err := k.AddMembers(r.Context(), tenantOf(w), key, body.Members, ttl)
	return respond(w, http.StatusOK, wire.SetChange{Key: key, Changed: added}, err)
}

// remove answers POST /v1/kv/{key}/remove.
func (k keys) remove(w http.ResponseWriter, r *http.Request) error {
	key, body, err := readMembers(w, r)
	if err != nil {
		return err
	}
	if body.TTLSeconds != nil {
		return Invalid("ttl_seconds", "has no meaning for remove")
	}
	removed, err := k.RemoveMembers(r.Context(), tenantOf(w), key, body.Members)
	return respond(w, http.StatusOK, wire.SetChange{Key: key, Changed: removed}, err)
}

func readMembers(w http.ResponseWriter, r *http.Request) (key string, body wire.MembersRequest, err error) {
	if key, err = writtenKey(w, r); err != nil {
		return "", body, err
	}
	if err := readValues(w, r, &body); err != nil {
		return "", body, err
	}
	if body.Members == nil {
		return "", body, Invalid("members", "is missing")
	}
	return key, body, nil
}

// presentSet gives a set the form of a register: see wire.ContentTypeSet. It leaves other records as they are.
func presentSet(rec *Record) {
	if !rec.Set {
		return
	}
	buf := jsonBuffers.Get().(*jsonBuffer)
	defer buf.release()
	buf.encode(orEmpty(rec.Members))
	rec.Value = bytes.Clone(bytes.TrimSpace(buf.Bytes()))
	sum := sha256.Sum256(rec.Value)
	rec.Version = hex.EncodeToString(sum[:12])
}

// tagOf returns the entity tag of a register or a set. That of a set is weak, because it cannot be the condition of a write.
func tagOf(rec *Record) string {
	switch {
	case rec.Version == "":
		return ""
	case rec.Set:
		return "W/" + etag(rec.Version)
	}
	return etag(rec.Version)
}
