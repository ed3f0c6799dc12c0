package service

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
)

// AskPeer sends a query in JSON to a peer, and returns its answer in JSON.
type AskPeer = func(ctx context.Context, m membership.Member, query []byte) ([]byte, error)

// askOthers asks all other full nodes at once for something that is not replicated. It returns their
// answers, and the names of the members that gave none. Without ask, the node is alone.
func askOthers[Answer any](ctx context.Context, s *Service, ask AskPeer, q any) (answers []*Answer, unanswered []string) {
	if ask == nil {
		return nil, nil
	}
	query, _ := json.Marshal(q) // a query has a JSON form
	others := slices.DeleteFunc(s.Others(), func(m membership.Member) bool { return m.Presence != membership.Alive })
	ofOthers := make([]*Answer, len(others))
	var asking sync.WaitGroup
	for i, m := range others {
		asking.Go(func() {
			answer := new(Answer)
			body, err := ask(ctx, m, query)
			if err == nil {
				err = json.Unmarshal(body, answer)
			}
			if err != nil {
				s.Logger.Debug("a peer has not answered a query", "peer", m.Name, "error", err)
				return
			}
			ofOthers[i] = answer
		})
	}
	asking.Wait()
	hasAnswered := make(map[crdt.NodeID]bool)
	for i, m := range others {
		if ofOthers[i] != nil {
			hasAnswered[m.Node] = true
			answers = append(answers, ofOthers[i])
		}
	}
	for _, m := range s.recordedMembers() {
		if !m.Self && m.Gone == "" && !hasAnswered[m.Node] {
			unanswered = append(unanswered, cmp.Or(m.Name, m.Node.String()))
		}
	}
	return answers, unanswered
}

// edgeNames lists the edge nodes that are in touch with this node.
func (s *Service) edgeNames() (names []string) {
	if s.Edges == nil {
		return nil
	}
	for _, e := range s.Edges() {
		names = append(names, e.Name)
	}
	return names
}
