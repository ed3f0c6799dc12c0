# The plugin for a route of APISIX 3.18; see docs/guide/gateways.md. No automated test covers this file.
#
# The route needs an authentication plugin that sets the consumer; without a consumer, clawd answers 400. forward-auth asks one
# address. To use several nodes, name a load balancer that checks /readyz on their port 8080.
plugins:
  forward-auth:
    uri: http://127.0.0.2:8090/
    timeout: 1000  # ms
    allow_degradation: false  # without clawd: true allows
    status_on_error: 503
    extra_headers:
      Authorization: Bearer ock_KEY
      X-Clawd-Agent: $consumer_name
    client_headers: [Retry-After, RateLimit, RateLimit-Policy, Content-Type]
