-- Reserves tokens under a rate of requests, a monthly budget and a limit of concurrency, once for each idempotency key.
-- KEYS: the customer, its open reservations, the idempotency key. ARGV: the ID of the reservation, tokens, unix ms, the month.
local earlier = redis.call('GET', KEYS[3])
if earlier then
  return earlier
end
local id, tokens, now, month = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4]
local customer = redis.call('HMGET', KEYS[1], 'plan', 'level', 'at', month)
local plan = redis.call('HMGET', customer[1], 'rate', 'monthly', 'parallel')
local rate, monthly, parallel = tonumber(plan[1]), tonumber(plan[2]), tonumber(plan[3])
local refill = math.max(0, now - (tonumber(customer[3]) or now)) * rate / 60000
local level = math.min(rate, (tonumber(customer[2]) or rate) + refill) - 1
local used = (tonumber(customer[4]) or 0) + tokens
local open = redis.call('ZCARD', KEYS[2])
if open >= parallel then
  open = open - redis.call('ZREMRANGEBYSCORE', KEYS[2], '-inf', now)
end
if level < 0 or used > monthly or open >= parallel then
  return 'denied'
end
redis.call('HSET', KEYS[1], 'level', level, 'at', ARGV[3], month, used)
redis.call('ZADD', KEYS[2], now + 100000, id)
local answer = string.format('allowed %s %d %d %d', id, level, monthly - used, parallel - open - 1)
redis.call('SET', KEYS[3], answer, 'EX', '600')
return answer
