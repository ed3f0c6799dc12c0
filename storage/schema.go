package storage

import (
	"fmt"

	"github.com/openclaw/clawd/crdt"
)

// The layout of a store is the same under all schemas. A higher one only makes earlier releases
// refuse data that they would misread. The schema of a store never falls.
const (
	// assignmentSchema replaces SchemaVersion when a store gets its first assignment. Releases up
	// to 0.7.0 would give the agents the wrong policies.
	assignmentSchema = 5
	// compactSchema states that the node writes the compact formats of bills and reservations.
	// Releases up to 0.9.0 would show bills that are too small.
	compactSchema = 6
)

func isKnownSchema(schema uint64) bool {
	return schema == SchemaVersion || schema == assignmentSchema || schema == compactSchema
}

func (s *Store) checkSchema() error {
	val, found, err := s.engine.Get([]byte(selfKey), nil)
	if err != nil || !found {
		return err
	}
	_, schema, err := decodeSelf(val)
	if err != nil {
		return decodeError([]byte(selfKey), err)
	}
	if !isKnownSchema(schema) {
		return fmt.Errorf("storage: data schema %d is not supported, this version of clawd reads schemas %d, %d and %d: %w",
			schema, SchemaVersion, assignmentSchema, compactSchema, ErrUnreadable)
	}
	s.schema.Store(schema)
	return nil
}

// neededSchema returns the schema for what the store contains.
func (s *Store) neededSchema() (schema uint64, err error) {
	if s.HasCompactFormats() {
		return compactSchema, nil
	}
	schema = SchemaVersion
	err = s.Registers(string(crdt.SpaceAssignment), "", func(string, crdt.Register) bool {
		schema = assignmentSchema
		return false
	})
	return schema, err
}

// raiseSchema precedes the first batch that needs a schema. A crash that loses it also loses that
// batch. A store without an identity has no place for a schema yet, and InitSelf writes it later.
func (s *Store) raiseSchema(schema uint64, sync bool) error {
	s.raising.Lock()
	defer s.raising.Unlock()
	if s.schema.Load() >= schema {
		return nil
	}
	self, found, err := s.Self()
	if found && err == nil {
		b := NewBatch()
		b.putSelf(self, schema)
		err = s.engine.Apply(b, sync)
	}
	if err == nil {
		s.schema.Store(schema)
	}
	return err
}

// HasCompactFormats reports whether BeginCompactFormats was ever called on this store.
func (s *Store) HasCompactFormats() bool { return s.schema.Load() == compactSchema }

// BeginCompactFormats durably notes that the store may contain the compact formats. Release 0.9.0
// refuses the store and its backups from then on. It must not be concurrent with a commit of the
// identity.
func (s *Store) BeginCompactFormats() error {
	if s.HasCompactFormats() {
		return nil
	}
	if err := s.Err(); err != nil {
		return err
	}
	if s.Full() {
		return fmt.Errorf("storage: commit refused: %w", ErrFull)
	}
	return s.raiseSchema(compactSchema, true)
}
