-- Metered calls as the clients send them: a reservation with an idempotency key, then its settlement with usage. A call is two requests.
--   wrk -t1 -c64 -d10s --latency -s bench/wrk/metered.lua http://127.0.0.1:8080      (from the root of the repository)
-- BENCH_AGENTS (10000) agents named BENCH_PREFIX (bench) and a number use BENCH_MODEL (bench). The node bills these calls.
-- BENCH_KEY is an API key.
dofile("bench/wrk/report.lua")
dofile("bench/wrk/stride.lua")

local agents = tonumber(os.getenv("BENCH_AGENTS") or "10000")
local prefix = os.getenv("BENCH_PREFIX") or "bench"
local model = os.getenv("BENCH_MODEL") or "bench"

local at, stride = 0, stride_for(agents)
local run, calls = "", 0 -- Each key is new, also for another thread or a later run.
local settlements, first, last = {}, 1, 0

function init(args)
  local random = assert(io.open("/dev/urandom", "rb"))
  run = string.format(string.rep("%02x", 8), random:read(8):byte(1, 8))
  random:close()
  at = tonumber(run:sub(1, 6), 16) % agents
  wrk.headers["Content-Type"] = "application/json"
  if os.getenv("BENCH_KEY") then
    wrk.headers["Authorization"] = "Bearer " .. os.getenv("BENCH_KEY")
  end
end

function request()
  if first <= last then
    local settlement = settlements[first]
    settlements[first] = nil
    first = first + 1
    return settlement
  end
  at = (at + stride) % agents
  calls = calls + 1
  wrk.headers["Idempotency-Key"] = string.format("clawd-retry:%s%010d", run, calls)
  return wrk.format("POST", string.format("/v1/agents/%s-%05d/reservations", prefix, at), nil, '{"tokens":500,"lease":true}')
end

function response(status, headers, body)
  if status ~= 201 then
    return
  end
  local usage = string.format('{"agent":"%s","usage":{"model":"%s","input_tokens":%d,"output_tokens":%d}}',
    body:match('"agent":"(.-)"'), model, math.random(300), math.random(200))
  wrk.headers["Idempotency-Key"] = nil
  last = last + 1
  settlements[last] = wrk.format("POST", "/v1/reservations/" .. body:match('"id":"(.-)"') .. "/settle", nil, usage)
end
