package replica

// PoolGather is what a Gather of a pool has in addition.
type PoolGather struct{}

// noPoolWaits marks a request that does not wait for transfers of pools.
var noPoolWaits any = pendingRights{{Pool: new(PoolGather)}}

func forbidPoolWaits(q *Request) {
	if q.Pending == nil {
		q.Pending = noPoolWaits
	}
}
