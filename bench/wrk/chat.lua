-- Chat completions with the body BENCH_BODY for the sidecar, from BENCH_AGENTS agents named BENCH_PREFIX and a number.
dofile("bench/wrk/report.lua")

local agents = tonumber(os.getenv("BENCH_AGENTS"))
local requests, at = {}, 0

function init(args)
  local headers = { ["Content-Type"] = "application/json", ["Authorization"] = "Bearer sk-bench" }
  for i = 0, agents - 1 do
    local path = string.format("/agent/%s-%05d/openai/v1/chat/completions", os.getenv("BENCH_PREFIX"), i)
    requests[i] = wrk.format("POST", path, headers, os.getenv("BENCH_BODY"))
  end
end

function request()
  at = (at + 1) % agents
  return requests[at]
end
