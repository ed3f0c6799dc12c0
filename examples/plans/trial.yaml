# The free plan with one more limit, which denies nothing yet.
policies:
  - name: free
    match: "customer:*"
    limits:
      - {name: rate, unit: requests, capacity: 60, refill_rate: 60, interval_seconds: 60}
      - {name: monthly, capacity: 1000, window: {unit: month}}
      - {name: parallel, unit: concurrency, capacity: 1}
      - {name: hourly, capacity: 100, refill_rate: 100, interval_seconds: 3600, shadow: true}
