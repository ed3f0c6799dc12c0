package service

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// strictPatience is how long a new strict limit waits until all members have agreed on their parts.
const strictPatience = 5 * time.Second

// prepareStrict makes sure that the nodes have divided the strict limits before one is stored. A node that does not know
// strict limits would otherwise admit requests without rights.
func (s *Service) prepareStrict(ctx context.Context, p *ratelimit.Policy) error {
	if !p.Strict() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, strictPatience)
	defer cancel()
	retry := time.NewTicker(20 * time.Millisecond)
	defer retry.Stop()
	for {
		ready, missing, err := s.replica.Rights.Prepare(s.Now())
		if err != nil || ready {
			return apiError(err)
		}
		select {
		case <-retry.C:
			continue
		case <-ctx.Done():
		}
		if s.replica.Rights.Suspended() {
			return fmt.Errorf("%w: %s", api.ErrUnavailable, suspendedText)
		}
		if len(missing) == 0 {
			return fmt.Errorf("%w: a strict limit needs the agreement of all members, and this node does not reach a majority of them",
				api.ErrConflict)
		}
		names := make([]string, len(missing))
		for i, id := range missing {
			names[i] = id.String()
		}
		return fmt.Errorf("%w: a strict limit needs the agreement of all members, and these have not answered: %s; "+
			"start or upgrade them, or remove them with clawd members forget", api.ErrConflict, strings.Join(names, ", "))
	}
}

const suspendedText = "this node has no rights to strict limits, because its data directory was copied or restored from a backup"

// surveyRights asks the other nodes for their rights to the strict limits of an agent, for an explanation.
func (s *Service) surveyRights(ctx context.Context, q *ratelimit.Request) error {
	if err := s.loaded(); err != nil {
		return err
	}
	waits, err := s.replica.Buckets.SurveyRights(s.Now(), q)
	for i := 0; i < len(waits) && err == nil; i++ {
		err = s.Wait(ctx, waits[i])
	}
	return apiError(err)
}

// nameHolders adds the names of the nodes that have rights.
func (s *Service) nameHolders(l *wire.LimitState) {
	if len(l.Rights)+len(l.Elsewhere) == 0 {
		return
	}
	names := make(map[string]string)
	for _, m := range s.replica.Peers.Members(s.Now()) {
		names[m.Node.String()] = m.Name
	}
	for _, list := range [][]wire.RightsHolder{l.Rights, l.Elsewhere} {
		for i := range list {
			list[i].Name = names[list[i].Node]
		}
	}
}
