-- Checks as a gateway sends them to --check-addr, spread evenly over many agents, with one thread of wrk.
-- BENCH_AGENTS (10000) agents named BENCH_PREFIX (bench) and a number.
dofile("bench/wrk/report.lua")
dofile("bench/wrk/stride.lua")

local agents = tonumber(os.getenv("BENCH_AGENTS") or "10000")
local prefix = os.getenv("BENCH_PREFIX") or "bench"
local requests, at, stride = {}, 0, stride_for(agents)

function init(args)
  for i = 0, agents - 1 do
    requests[i] = wrk.format("GET", "/", { ["X-Clawd-Agent"] = string.format("%s-%05d", prefix, i) })
  end
end

function request()
  at = (at + stride) % agents
  return requests[at]
end
