policies:
  - name: free
    match: "customer:*"
    limits:
      - {name: rate, unit: requests, capacity: 60, refill_rate: 60, interval_seconds: 60}
      - {name: monthly, capacity: 1000, window: {unit: month}}
      - {name: parallel, unit: concurrency, capacity: 1}
  - name: pro
    limits:
      - {name: rate, unit: requests, capacity: 600, refill_rate: 600, interval_seconds: 60}
      - {name: monthly, capacity: 1000000, window: {unit: month}}
      - {name: parallel, unit: concurrency, capacity: 10}
prices:
  - {model: primes, currency: USD, input_per_million: "0", output_per_million: "100"}
