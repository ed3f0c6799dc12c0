package storage

import (
	"fmt"

	"github.com/openclaw/clawd/crdt"
)

// assignmentSchema replaces SchemaVersion when a store gets its first assignment. The layout is the
// same, but earlier releases would give the agents the wrong policies, so they must refuse the data.
const assignmentSchema = 5

func isKnownSchema(schema uint64) bool { return schema == SchemaVersion || schema == assignmentSchema }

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
		return fmt.Errorf("storage: data schema %d is not supported, this version of clawd reads schemas %d and %d: %w",
			schema, SchemaVersion, assignmentSchema, ErrUnreadable)
	}
	s.raised.Store(schema == assignmentSchema)
	return nil
}

// neededSchema returns the schema for what the store contains.
func (s *Store) neededSchema() (schema uint64, err error) {
	schema = SchemaVersion
	err = s.Registers(string(crdt.SpaceAssignment), "", func(string, crdt.Register) bool {
		schema = assignmentSchema
		return false
	})
	return schema, err
}

// raiseSchema precedes the first batch with an assignment. A crash that loses it also loses that batch.
func (s *Store) raiseSchema() error {
	self, found, err := s.Self()
	if err != nil || !found {
		return err // InitSelf will find the assignment
	}
	b := NewBatch()
	b.putSelf(self, assignmentSchema)
	err = s.engine.Apply(b, false)
	s.raised.Store(err == nil)
	return err
}
