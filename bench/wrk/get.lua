-- GET /v1/kv/{key}, spread evenly over the keys that redis-benchmark uses.
-- BENCH_AGENTS (100000) keys named BENCH_PREFIX (key:) and a number of twelve digits.
dofile("bench/wrk/report.lua")
dofile("bench/wrk/stride.lua")

local keys = tonumber(os.getenv("BENCH_AGENTS") or "100000")
local prefix = os.getenv("BENCH_PREFIX") or "key:"
local requests, at, stride = {}, 0, 1

function init(args)
  for i = 0, keys - 1 do
    requests[i] = wrk.format("GET", string.format("/v1/kv/%s%012d", prefix, i))
  end
  stride = stride_for(keys)
end

function request()
  at = (at + stride) % keys
  return requests[at]
end
