-- The action with which haproxy.cfg asks clawd. Replace ock_KEY by an API key with the role consumer.
local function field(answer, name)
  return answer.headers and answer.headers[name] and answer.headers[name][0]
end

core.register_action("clawd", {"http-req"}, function(txn)
  local answer = core.httpclient():get{
    url = "http://127.0.0.1:8099/",
    headers = { authorization = {"Bearer ock_KEY"}, ["x-clawd-agent"] = {txn:get_var("txn.user")} },
  }
  txn:set_var("txn.clawd", answer.status or 0)
  txn:set_var("txn.clawd_left", field(answer, "ratelimit") or "")
  txn:set_var("txn.clawd_wait", field(answer, "retry-after") or "1")
end)
