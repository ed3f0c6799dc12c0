-- Settles a reservation of reserve.lua, and adds its usage to the bills of the day and of the hour, once within 48 hours.
-- KEYS: the customer, its open reservations, the event, the price, the bill of the day, the bill of the hour.
-- ARGV: the ID of the reservation, reserved tokens, input tokens, output tokens, the month.
local input, output = tonumber(ARGV[3]), tonumber(ARGV[4])
local price = redis.call('HMGET', KEYS[4], 'input', 'output')
local charge = input * price[1] + output * price[2]
local event = table.concat({ KEYS[6], ARGV[3], ARGV[4] }, ' ') -- what a later correction needs
if not redis.call('SET', KEYS[3], event, 'NX', 'EX', '172800') then
  return string.format('repeated %d', charge)
end
redis.call('ZREM', KEYS[2], ARGV[1])
redis.call('HINCRBY', KEYS[1], ARGV[5], input + output - ARGV[2])

local function add(bill, days)
  redis.call('HINCRBY', bill, 'input', ARGV[3])
  redis.call('HINCRBY', bill, 'output', ARGV[4])
  if redis.call('HINCRBY', bill, 'requests', '1') == 1 then
    redis.call('EXPIRE', bill, days * 86400)
  end
end
add(KEYS[5], 400)
add(KEYS[6], 100)
return string.format('billed %d', charge)
