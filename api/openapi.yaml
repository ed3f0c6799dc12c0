openapi: 3.1.0
info:
  title: clawd
  version: "1"
  summary: A distributed key-value store with a rate limiter for AI agents.
  description: |
    All nodes are equal and respond from memory. Limits are token buckets that the nodes synchronise by CRDTs: in a healthy
    cluster, a node is a fraction of a second behind its peers, and `GET /v1/agents/{agent}` returns the possible
    deviation.

    **Numbers.** Tokens and capacities are whole numbers up to 9007199254, budgets up to 10¹². Rates and intervals are decimals, exact to six
    digits after the point.

    **Names** are 1 to 128 bytes of UTF-8 (keys of the store: 1 to 1024) without control characters, percent-encoded in
    a path: `agent:42:tokens` unchanged, `a/b` as `a%2Fb`. A key of the store may keep its slashes, unless it begins with one or has
    an empty part, `.` or `..` between them.

    **Requests** with unknown fields or unknown query parameters get a 400 that names the field. Bodies are
    `application/json` unless stated otherwise, also without a Content-Type. The names of members are case-sensitive, and
    each member may occur once. A whole number may be written as `5.0`.

    **Problems.** Every error response is an RFC 9457 problem document. An unknown path is 404, a known path without the
    method is 405 with `Allow`. `HEAD` works for every `GET`.

    **Denials** are decisions, not errors: 429 means that a limit of *this agent* denied the call, 503 that *this node*
    cannot decide at present.

    **Keys.** As long as no API key exists, requests from the node's own machine need none and belong to tenant
    `default`. On Linux, users other than the node's user and root may then only consume, reserve and settle.
    Afterwards, every request except probes and this document needs `Authorization: Bearer ock_…`: 401 without a
    valid key, 403 if its role lacks the right. A key reads and changes only data of its own tenant.

    **Browsers.** Pages of other origins cannot call a node, because it sends no CORS headers. A node without keys also
    rejects them, and requests for foreign host names, with 403.

    **X-Request-Id** of a request is repeated in the response; problems always have one.
  license:
    name: Apache-2.0
    identifier: Apache-2.0
servers:
  - url: http://127.0.0.1:8080
    description: The public listener of a node started without arguments.
tags:
  - name: limiter
    description: Consume tokens, and explain decisions.
  - name: policies
    description: |
      Limits of agents. All nodes select the same policy for an agent: the one with exactly this name, else the one whose
      match has the longest literal prefix, then the fewest wildcards, then the smallest name; else the node's default. A
      change takes effect on each node when it arrives there.
  - name: teams
    description: |
      Teams and their members, as a view of policies and API keys, and what a change of policies does in money.
  - name: pools
    description: |
      Shared capacities of downstreams. Agents whose policies name a pool have a guaranteed part of it, and borrow unused
      capacity request by request. Reports about the downstream determine its size.
  - name: holds
    description: |
      Limits for calls whose cost is unknown until they end: a hold takes tokens before the call, and is settled after it on
      any node.
  - name: rating
    description: |
      Usage and prices. Prices have versions per model, which are selected like policies: by the exact name, else by the glob
      with the longest literal prefix. Money is a decimal string with at most nine digits after the point.
  - name: store
    description: |
      A key-value store. Registers contain bytes: the last write wins, by hybrid logical clock. Counters sum the increments
      of all nodes. Both are eventually consistent, reads are local, and conditions (If-Match, If-None-Match) compare with
      this node's state: they are not a linearisable compare-and-set. A deleted key is remembered until all nodes have
      known of the deletion for 5 seconds to 2 days. A page of keys may be short or empty and still have `next`.
  - name: cluster
    description: Members, gossip keys and backups.
  - name: access
    description: API keys, tenants and quotas.
  - name: operations
    description: Probes, metrics and this document.
  - name: peers
    description: |
      Requests between nodes, on the peer listener. Messages have a binary form, and a JSON form with the same content for
      debugging with curl.
paths:
  /v1/agents/{agent}/consume:
    parameters:
      - $ref: "#/components/parameters/agent"
    post:
      operationId: consume
      tags: [limiter]
      summary: Take tokens from an agent's bucket, if they can be had now.
      description: |
        Without a body and without `tokens`, it consumes one token. More than the capacity is a 400, since no
        wait would help. A denial takes nothing.
      parameters:
        - name: tokens
          in: query
          description: Tokens to take; not together with tokens in the body.
          schema: { $ref: "#/components/schemas/Tokens" }
        - $ref: "#/components/parameters/wait_ms"
        - $ref: "#/components/parameters/deny_status"
        - $ref: "#/components/parameters/idempotency_key"
        - $ref: "#/components/parameters/attempt"
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: "#/components/schemas/ConsumeRequest" }
            examples:
              tokens: { value: { tokens: 5 } }
              inline: { value: { tokens: 5, policy: { capacity: 1000, refill_rate: 1000, interval_seconds: 3600 } } }
      responses:
        "200":
          description: Allowed; or denied, when `deny_status` is 200.
          headers:
            Idempotent-Replayed: { $ref: "#/components/headers/Idempotent-Replayed" }
            RateLimit-Policy: { $ref: "#/components/headers/RateLimit-Policy" }
            RateLimit: { $ref: "#/components/headers/RateLimit" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Decision" }
        "400": { $ref: "#/components/responses/Invalid" }
        "403":
          description: Denied, when `deny_status` is 403; or the key's role may not do this.
          headers:
            RateLimit-Policy: { $ref: "#/components/headers/RateLimit-Policy" }
            RateLimit: { $ref: "#/components/headers/RateLimit" }
            Retry-After: { $ref: "#/components/headers/Retry-After" }
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Refusal" }
        "409":
          description: The agent has too many live inline policies, or sessions, on this node already; or a call with the same Idempotency-Key is under way.
          headers:
            Retry-After:
              description: Seconds, when it is known.
              schema: { type: string }
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429":
          description: Denied; or the tenant has reached a quota, then without a decision.
          headers:
            RateLimit-Policy: { $ref: "#/components/headers/RateLimit-Policy" }
            RateLimit: { $ref: "#/components/headers/RateLimit" }
            Retry-After: { $ref: "#/components/headers/Retry-After" }
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Refusal" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/consume:
    post:
      operationId: consumeBatch
      tags: [limiter]
      summary: Decide many checks in one call, separately or atomically.
      description: |
        The RateLimit headers describe the binding check, or if all were allowed, the one with the least remaining. An invalid
        check rejects the whole batch before anything is consumed.
      parameters:
        - $ref: "#/components/parameters/deny_status"
        - $ref: "#/components/parameters/idempotency_key"
        - $ref: "#/components/parameters/usage_age"
        - $ref: "#/components/parameters/attempt"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/BatchRequest" }
            examples:
              checks: { value: { checks: [{ agent: "agent:42", tokens: 5 }, { agent: "agent:43", tokens: 8 }] } }
      responses:
        "200":
          description: One decision for each check. An atomic batch was allowed, or denied with `deny_status` 200.
          headers:
            Idempotent-Replayed: { $ref: "#/components/headers/Idempotent-Replayed" }
            RateLimit-Policy: { $ref: "#/components/headers/RateLimit-Policy" }
            RateLimit: { $ref: "#/components/headers/RateLimit" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/BatchResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "403":
          description: The atomic batch was denied, when `deny_status` is 403.
          headers:
            RateLimit-Policy: { $ref: "#/components/headers/RateLimit-Policy" }
            RateLimit: { $ref: "#/components/headers/RateLimit" }
            Retry-After: { $ref: "#/components/headers/Retry-After" }
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/BatchRefusal" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429":
          description: The atomic batch was denied; nothing was taken.
          headers:
            RateLimit-Policy: { $ref: "#/components/headers/RateLimit-Policy" }
            RateLimit: { $ref: "#/components/headers/RateLimit" }
            Retry-After: { $ref: "#/components/headers/Retry-After" }
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/BatchRefusal" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents:
    get:
      operationId: listAgents
      tags: [limiter]
      summary: List agents by name, or the busiest ones.
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/limit"
        - name: top
          in: query
          description: |
            Return this number of agents instead: the busiest of this node, busiest first. It excludes the other parameters.
            Agents that are mostly denied have up to a quarter of the places, at the end.
          schema: { type: integer, minimum: 1, maximum: 1000 }
      responses:
        "200":
          description: Agents in order of their names, or by how much they were admitted.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/AgentList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents/{agent}:
    parameters:
      - $ref: "#/components/parameters/agent"
    get:
      operationId: explainAgent
      tags: [limiter]
      summary: Tell everything that decides an agent's answers on this node. Consumes nothing.
      description: An unknown agent is not an error; it has consumed 0.
      parameters:
        - name: tokens
          in: query
          description: Also return whether this number of tokens could be consumed now (`would_allow`).
          schema: { $ref: "#/components/schemas/Tokens" }
        - name: money
          in: query
          description: The same for an amount of money, for agents whose limits count it.
          schema: { type: string, examples: ["0.10"] }
        - name: session
          in: query
          description: Of which session, for limits that count sessions. They are left out without it.
          schema: { type: string, maxLength: 64 }
        - name: model
          in: query
          description: The model of the call, for limits for certain models.
          schema: { $ref: "#/components/schemas/Name" }
      responses:
        "200":
          description: The agent as this node sees it.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Agent" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    delete:
      operationId: deleteAgent
      tags: [limiter]
      summary: Forget an agent and its totals.
      description: |
        The agent also loses its prepaid credit and its top-ups. `Clawd-Effects` and the audit log name them. To see them first,
        send `reset` with `deletes` to `POST /v1/effects`.
      parameters:
        - $ref: "#/components/parameters/prefer"
      responses:
        "204":
          description: "Forgotten, or never known."
          headers:
            Clawd-Effects: { $ref: "#/components/headers/Clawd-Effects" }
        "400": { $ref: "#/components/responses/Invalid" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents/{agent}/explain:
    parameters:
      - $ref: "#/components/parameters/agent"
    get:
      operationId: whyAgent
      tags: [limiter]
      summary: Tell why an agent gets the answers it gets on this node, in words and in numbers. Consumes nothing.
      description: |
        Sentences for people, the agent as `GET /v1/agents/{agent}` shows it, the policies that match its name, and the last
        denial this node remembers with the time at which the same request passes.
      parameters:
        - name: tokens
          in: query
          description: Also return whether this number of tokens could be consumed now (`state.would_allow`).
          schema: { $ref: "#/components/schemas/Tokens" }
        - name: money
          in: query
          description: The same for an amount of money, for agents whose limits count it.
          schema: { type: string, examples: ["0.10"] }
        - name: session
          in: query
          description: Of which session, for limits that count sessions. They are left out without it.
          schema: { type: string, maxLength: 64 }
        - name: model
          in: query
          description: The model of the call, for limits for certain models.
          schema: { $ref: "#/components/schemas/Name" }
      responses:
        "200":
          description: Why, as this node sees it.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Explanation" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents/{agent}/refund:
    parameters:
      - $ref: "#/components/parameters/agent"
    post:
      operationId: refund
      tags: [limiter]
      summary: Give tokens back, at most what was consumed as far as this node knows.
      parameters:
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/RefundRequest" }
            examples:
              tokens: { value: { tokens: 2 } }
      responses:
        "200":
          description: How many were given back.
          headers:
            Idempotent-Replayed: { $ref: "#/components/headers/Idempotent-Replayed" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/RefundResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents/{agent}/reset:
    parameters:
      - $ref: "#/components/parameters/agent"
    post:
      operationId: resetAgent
      tags: [limiter]
      summary: Fill the limits of an agent or of a team, on all nodes. Totals stay, and so do the teams above.
      parameters:
        - $ref: "#/components/parameters/prefer"
      responses:
        "200":
          description: Full again.
          headers:
            Clawd-Effects: { $ref: "#/components/headers/Clawd-Effects" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/ResetResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents/{agent}/stop:
    parameters:
      - $ref: "#/components/parameters/agent"
    post:
      operationId: stopAgent
      tags: [limiter]
      summary: Stop an agent on all nodes until it is resumed.
      description: |
        Every call of the agent is denied at once, whatever its limits allow, also calls for 0 tokens. The denials contain the
        reason. Open holds can still be settled and cancelled; an interim report counts, and gets the denial. The name can be a
        pattern such as `research-*`. A repeated call replaces the reason.
      requestBody:
        content:
          application/json:
            schema: { $ref: "#/components/schemas/StopRequest" }
            examples:
              reason: { value: { reason: "loops since 14:00" } }
      responses:
        "200":
          description: The agent is stopped.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Stop" }
        "400": { $ref: "#/components/responses/Invalid" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents/{agent}/resume:
    parameters:
      - $ref: "#/components/parameters/agent"
    post:
      operationId: resumeAgent
      tags: [limiter]
      summary: Let a stopped agent continue.
      responses:
        "200":
          description: The limits of the agent decide again.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/ResumeResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/stops:
    get:
      operationId: listStops
      tags: [limiter]
      summary: List the stopped agents and patterns by name.
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/limit"
      responses:
        "200":
          description: What is stopped.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/StopList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/refusals:
    get:
      operationId: listRefusals
      tags: [limiter]
      summary: Show which calls all nodes have refused in the last five minutes, and why.
      responses:
        "200":
          description: The causes, the limits that deny, and the ended API keys that are still in use.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Refusals" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/traffic:
    get:
      operationId: getTraffic
      tags: [limiter]
      summary: Show how many calls all nodes have allowed and denied, for up to 30 days.
      description: >-
        The node widens the time to whole steps, and cuts it to the last 30 days. The answer states the
        resulting time. A key with a scope gets 403.
      parameters:
        - { name: last, in: query, schema: { type: string, default: 24h, example: 1h }, description: "The length of the time before `to`, such as `1h` or `7d`. It does not go with `from`." }
        - { name: from, in: query, schema: { type: string, format: date-time }, description: "The start of the time. A date stands for its first instant in UTC." }
        - { name: to, in: query, schema: { type: string, format: date-time }, description: "The end of the time. The default is now." }
        - { name: step, in: query, schema: { type: string, example: 1h }, description: "The length of a step: whole minutes, or whole hours if the time begins more than two days ago. By default, the node chooses the shortest of `1m`, `10m`, `1h` and `4h` that gives at most about 200 steps." }
        - { name: policy, in: query, schema: { type: string, maxLength: 128 }, description: "Only the calls under this policy or team." }
        - { name: inline, in: query, schema: { type: string, maxLength: 128 }, description: "Only the calls that have sent a limit with this name. An empty value selects the limits without a name." }
        - { name: pool, in: query, schema: { type: string, maxLength: 128 }, description: "Only the calls under the policies of this rate pool." }
        - { name: policies, in: query, schema: { type: integer, minimum: 1, maximum: 1000, default: 20 }, description: "The number of policies to name." }
        - { name: agents, in: query, schema: { type: integer, minimum: 1, maximum: 100, default: 20 }, description: "The number of denied agents to name." }
      responses:
        "200":
          description: The calls by time and by policy, and the agents with the most denials.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Traffic" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/enforcement:
    get:
      operationId: getEnforcement
      tags: [limiter]
      summary: Show for which policies enforcement is off.
      responses:
        "200":
          description: Where enforcement is off.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Enforcement" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/enforcement/off:
    post:
      operationId: turnEnforcementOff
      tags: [limiter]
      summary: Let calls pass their limits for a stated time.
      description: |
        Calls pass although they exceed a limit, and are still counted and billed. Stops, limits of 0, allowed models and pools stay
        in force. So do strict limits, limits of money and prepaid credit, unless `also` names them. When the time is over, each rate
        limit that was off starts full. A repeated call replaces the time.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/EnforcementOffRequest" }
            examples:
              tenant: { value: { for_seconds: 1800, reason: "wrong limit since 14:00" } }
      responses:
        "200":
          description: Where enforcement is off now.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Enforcement" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/enforcement/on:
    post:
      operationId: turnEnforcementOn
      tags: [limiter]
      summary: Enforce limits again before the stated time is over.
      description: While enforcement is off for the whole tenant, a request that names policies gets 409.
      requestBody:
        content:
          application/json:
            schema: { $ref: "#/components/schemas/EnforcementOnRequest" }
            examples:
              tenant: { value: {} }
      responses:
        "200":
          description: Where enforcement is still off.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Enforcement" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents/{agent}/policy:
    parameters:
      - $ref: "#/components/parameters/agent"
    put:
      operationId: assignPolicy
      tags: [limiter]
      summary: Give an agent a policy, such as a customer's plan.
      description: |
        The policy applies as if its pattern matched the agent, and wins over all patterns. The agent keeps what it has used. The call
        replaces an earlier assignment as a whole. An unknown policy or limit gets 400. The answer is 409 if a policy for exactly this
        name would apply first, or if the agent would change its team or escape the budget of an API key.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Assignment" }
            examples:
              upgrade: { value: { policy: pro } }
      responses:
        "200":
          description: The new assignment and the previous one.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Assigned" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    get:
      operationId: getAssignment
      tags: [limiter]
      summary: Read the assignment of an agent.
      responses:
        "200":
          description: The assignment.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Assignment" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    delete:
      operationId: unassignPolicy
      tags: [limiter]
      summary: Return an agent to the policy that matches its name.
      description: The agent keeps what it has used. The call also succeeds if the agent has no assignment.
      responses:
        "200":
          description: The agent has no assignment.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Assigned" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/assignments:
    get:
      operationId: listAssignments
      tags: [limiter]
      summary: List the assignments by agent.
      parameters:
        - { name: policy, in: query, description: Only the assignments of this policy., schema: { type: string } }
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/limit"
      responses:
        "200":
          description: One page of assignments.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/AssignmentList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    post:
      operationId: assignPolicies
      tags: [limiter]
      summary: Replace the assignments of up to 1,000 agents, all or none.
      description: Each element names its agent. An empty `policy` ends an assignment. The `field` of an error names the element.
      parameters:
        - $ref: "#/components/parameters/dry_run"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [assignments]
              additionalProperties: false
              properties:
                assignments: { type: array, minItems: 1, maxItems: 1000, items: { $ref: "#/components/schemas/Assignment" } }
            examples:
              two: { value: { assignments: [{ agent: "customer:42", policy: pro }, { agent: "customer:43", policy: "" }] } }
      responses:
        "200":
          description: The results, in the order of the request.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/AssignedList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/budgets:
    get:
      operationId: listBudgets
      tags: [limiter]
      summary: List the budgets of agents and teams, with used, left, forecast and period.
      description: |
        A budget is a limit with a window, or a prepaid one. An agent is listed once it has consumed something, has a top-up, or has a
        policy with its name. Budgets of sessions are not listed. A key with a scope sees the budgets of its agents, and with `agent`
        those of that agent's teams.
      parameters:
        - name: agent
          in: query
          description: Only the budgets of this agent or team, and those of the teams above it.
          schema: { $ref: "#/components/schemas/NamePrefix" }
        - name: policy
          in: query
          description: Only the budgets that this policy defines.
          schema: { $ref: "#/components/schemas/NamePrefix" }
        - name: unit
          in: query
          description: Only the budgets with this unit.
          schema: { $ref: "#/components/schemas/Unit" }
        - name: sort
          in: query
          description: "`nearest` lists the largest `used_fraction` first. A budget that changes between two such pages may be left out."
          schema: { type: string, enum: [name, nearest], default: name }
        - name: after
          in: query
          description: The `next` of the previous page.
          schema: { type: string, maxLength: 256 }
        - $ref: "#/components/parameters/limit"
      responses:
        "200":
          description: A page of budgets, as this node knows them.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/BudgetList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/budgets/top-ups:
    post:
      operationId: topUpBudget
      tags: [limiter]
      summary: Add an amount to a budget for its running period, or to a prepaid balance.
      description: |
        A top-up counts once for each `id`, however often and at however many nodes it is sent. The nodes remember the ID until 35 days
        after the period, and for ever in a prepaid balance. A key with a scope can top up only its agents.
      parameters:
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/TopUpRequest" }
            examples:
              team: { value: { id: ticket-4711, owner: research, amount: "50" } }
      responses:
        "200":
          description: An earlier call with this ID has added the amount.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/TopUp" }
        "201":
          description: The amount was added.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/TopUp" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/budgets/balance:
    get:
      operationId: getBalance
      tags: [limiter]
      summary: Show the lines that add up to a prepaid balance, with its top-ups and its expired reservations.
      description: |
        `credit` is `starting_credit`, `topped_up` and `paid_by_allowances`, less `used`, `reserved` and `expired`. A key with a scope can
        read only its agents.
      parameters:
        - name: owner
          in: query
          required: true
          description: The agent or the team.
          schema: { $ref: "#/components/schemas/Name" }
          example: payer
        - name: name
          in: query
          description: The name of the limit, if the owner has several prepaid balances.
          schema: { $ref: "#/components/schemas/NamePrefix" }
        - name: scope
          in: query
          description: Needed only if an agent has the name of a team.
          schema: { type: string, enum: ["", agent, group] }
        - name: after
          in: query
          description: The `next` of the previous page of entries.
          schema: { type: string, maxLength: 256 }
        - name: entries
          in: query
          description: With `false`, the answer has no entries, and the node need not read all top-ups of the tenant.
          schema: { type: boolean, default: true }
        - $ref: "#/components/parameters/limit"
      responses:
        "200":
          description: The balance, as this node knows it.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Balance" }
        "404": { $ref: "#/components/responses/NotFound" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/budgets/returns:
    post:
      operationId: returnExpiredReservation
      tags: [limiter]
      summary: Give back what an expired reservation has cost its prepaid balances.
      description: |
        The amount returns once, however often and at however many nodes this is sent. Usage that was reported before the expiry
        still counts. If the call is settled later, it costs its real usage. A key with a scope can name only its agents.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/ReturnRequest" }
            examples:
              crashed: { value: { agent: payer, reservation: EXPIRED_ID } }
      responses:
        "200":
          description: The amounts were returned, by this call or an earlier one.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Returned" }
        "404": { $ref: "#/components/responses/NotFound" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/budgets/redivide:
    post:
      operationId: redivideBudgets
      tags: [cluster]
      summary: Divide the rest of all tenants' strict budgets among the nodes again.
      description: This frees a balance to which no node has the rights. All members must run.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/RedivideRequest" }
            examples:
              accepted: { value: { accept_risk: true } }
      responses:
        "200":
          description: The node has asked for a new division.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Redivided" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/teams:
    get:
      operationId: listTeams
      tags: [teams]
      summary: List teams by name, with their budgets and this month's spending.
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/limit"
      responses:
        "200":
          description: Teams in order of their names, without their members.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/TeamList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/teams/{team}:
    parameters:
      - $ref: "#/components/parameters/team"
    get:
      operationId: getTeam
      tags: [teams]
      summary: Get a team with its members, and what each has spent this month.
      responses:
        "200":
          description: The team.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Team" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putTeam
      tags: [teams]
      summary: Create, change or rename a team.
      description: |
        A renamed team keeps its members, its spending and its history. `If-None-Match: *` only creates, and `If-Match: *` only
        changes.
      parameters:
        - $ref: "#/components/parameters/dry_run"
        - $ref: "#/components/parameters/confirm"
        - $ref: "#/components/parameters/if_match"
        - $ref: "#/components/parameters/if_none_match"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/TeamSettings" }
            examples:
              budget: { value: { budget: 1500/month, models: ["anthropic/*", "openai/gpt-5*"] } }
      responses:
        "200":
          description: The effects of the change.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Changed" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Precondition" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    delete:
      operationId: deleteTeam
      tags: [teams]
      summary: Delete a team that has no members. Its past usage stays in statements.
      parameters:
        - $ref: "#/components/parameters/dry_run"
        - $ref: "#/components/parameters/confirm"
      responses:
        "200":
          description: The effects of the change.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Changed" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/teams/{team}/members/{member}:
    parameters:
      - $ref: "#/components/parameters/team"
      - name: member
        in: path
        required: true
        description: Name of a member, or a pattern of agents, percent-encoded.
        example: ada
        schema: { $ref: "#/components/schemas/Name" }
    put:
      operationId: putTeamMember
      tags: [teams]
      summary: Add a member to a team, move it there, or change it.
      description: |
        Usage stays with the team that the member had when the usage occurred. `new_key` needs a role that may create keys. `If-
        None-Match: *` only adds a new member, and `If-Match: *` only moves or changes one.
      parameters:
        - $ref: "#/components/parameters/dry_run"
        - $ref: "#/components/parameters/confirm"
        - $ref: "#/components/parameters/if_match"
        - $ref: "#/components/parameters/if_none_match"
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/MemberSettings" }
            examples:
              budget: { value: { budget: 250/month } }
      responses:
        "200":
          description: The effects of the change.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Changed" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Precondition" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    delete:
      operationId: removeTeamMember
      tags: [teams]
      summary: Remove a member, and revoke its keys. Its past usage stays with its teams.
      parameters:
        - $ref: "#/components/parameters/dry_run"
        - $ref: "#/components/parameters/confirm"
      responses:
        "200":
          description: The effects of the change.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Changed" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/lineup:
    post:
      operationId: applyLineup
      tags: [teams]
      summary: Add, move, change and remove many members as a whole, or replace their keys.
      description: |
        If one entry cannot be applied, nothing changes, and the problem names the entry, such as `members[3]`. `keys` needs a role that
        may create keys.
      parameters:
        - $ref: "#/components/parameters/dry_run"
        - $ref: "#/components/parameters/confirm"
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Lineup" }
            examples:
              people: { value: { teams: [{ name: design, budget: 900/month }], members: [{ name: grace, team: design, budget: 250/month }], add: true } }
      responses:
        "200":
          description: The effects of the change.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Changed" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/changes:
    post:
      operationId: makeChange
      tags: [teams]
      summary: Change several policies as a whole, or reset the budgets of one owner.
      description: |
        The answer says what the change does in money. A change that would free a live API key from its budget gets 409, as it
        does on every other route.
      parameters:
        - $ref: "#/components/parameters/confirm"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Change" }
            examples:
              budget: { value: { put: [{ name: reports, limits: [{ name: month, unit: money, capacity: "100", window: { unit: month } }] }] } }
      responses:
        "200":
          description: The effects of the change.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Changed" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/effects:
    post:
      operationId: getEffects
      tags: [teams]
      summary: Say what a change would do in money, and change nothing.
      parameters:
        - name: Prefer
          in: header
          description: With `effects=brief`, the node reads usage for at most a second. An effect of the kind `not_shown` replaces those that need longer.
          schema: { type: string }
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Change" }
            examples:
              rate: { value: { put: [{ name: reports, capacity: 1000, refill_rate: 1000, interval_seconds: 60 }] } }
      responses:
        "200":
          description: The effects of the change.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Changed" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/policies:
    get:
      operationId: listPolicies
      tags: [policies]
      summary: List policies by name.
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/limit"
      responses:
        "200":
          description: Policies in order of their names.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/PolicyList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/policies/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: Name of a policy, percent-encoded.
        example: chats
        schema: { $ref: "#/components/schemas/Name" }
    get:
      operationId: getPolicy
      tags: [policies]
      summary: Get a policy.
      parameters:
        - $ref: "#/components/parameters/read_if_match"
        - $ref: "#/components/parameters/read_if_none_match"
      responses:
        "200":
          description: The policy.
          headers:
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Policy" }
        "304": { description: "Unchanged." }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "412": { $ref: "#/components/responses/Precondition" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putPolicy
      tags: [policies]
      summary: Create or replace a policy. Answered after it is on disk.
      parameters:
        - $ref: "#/components/parameters/if_match"
        - $ref: "#/components/parameters/if_none_match"
        - $ref: "#/components/parameters/prefer"
        - $ref: "#/components/parameters/confirm"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Policy" }
            examples:
              glob: { value: { match: "chat:*", capacity: 1000, refill_rate: 50, interval_seconds: 1 } }
      responses:
        "200":
          description: Replaced.
          headers:
            Clawd-Effects: { $ref: "#/components/headers/Clawd-Effects" }
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Policy" }
        "201":
          description: Created.
          headers:
            Clawd-Effects: { $ref: "#/components/headers/Clawd-Effects" }
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Policy" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Precondition" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    delete:
      operationId: deletePolicy
      tags: [policies]
      summary: Delete a policy. Its agents fall to the next policy that fits.
      parameters:
        - $ref: "#/components/parameters/if_match"
        - $ref: "#/components/parameters/if_none_match"
        - $ref: "#/components/parameters/prefer"
        - $ref: "#/components/parameters/confirm"
      responses:
        "204":
          description: "Deleted."
          headers:
            Clawd-Effects: { $ref: "#/components/headers/Clawd-Effects" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Precondition" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/pools:
    get:
      operationId: listPools
      tags: [pools]
      summary: List pools by name.
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/limit"
      responses:
        "200":
          description: Pools in order of their names.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/PoolList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/pools/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: Name of a pool, percent-encoded.
        example: gpt-4o
        schema: { $ref: "#/components/schemas/Name" }
    get:
      operationId: getPool
      tags: [pools]
      summary: Get a pool and its state on this node.
      parameters:
        - name: top
          in: query
          description: Include this number of its agents, those with the highest forecast first.
          schema: { type: integer, minimum: 1, maximum: 1000 }
      responses:
        "200":
          description: The pool.
          headers:
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/PoolState" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putPool
      tags: [pools]
      summary: Create or replace a pool. Answered after it is on disk.
      parameters:
        - $ref: "#/components/parameters/if_match"
        - $ref: "#/components/parameters/if_none_match"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Pool" }
            examples:
              downstream: { value: { capacity_per_second: 500, hard_max: 800 } }
      responses:
        "200":
          description: Replaced.
          headers:
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Pool" }
        "201":
          description: Created.
          headers:
            ETag: { $ref: "#/components/headers/ETag" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Pool" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Precondition" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    delete:
      operationId: deletePool
      tags: [pools]
      summary: Delete a pool. Agents whose policy names it have their policy's own rate.
      parameters:
        - $ref: "#/components/parameters/if_match"
        - $ref: "#/components/parameters/if_none_match"
      responses:
        "204": { description: "Deleted." }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "412": { $ref: "#/components/responses/Precondition" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents/{agent}/turns:
    parameters:
      - $ref: "#/components/parameters/agent"
    put:
      operationId: takeTurn
      tags: [pools]
      summary: Wait for the turn of a model call in its pool, and report what the upstream does.
      description: |
        The sidecar and the SDKs' wrappers do this for you. A call needs a turn if its hold names a `pool`. Send `waiting` until the
        answer is another state, and open the hold after that. Then send each change, and repeat the state every 2 s: after 8 s
        without a message, the call counts as ended. Any node takes each message.
      parameters:
        - name: wait_ms
          in: query
          description: How long the node may delay the answer `waiting`.
          schema: { type: integer, minimum: 1, maximum: 2000 }
        - $ref: "#/components/parameters/turn_counts"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Turn" }
            examples:
              waiting: { value: { id: c1, state: waiting, upstream: ollama, model: llama3.2, input_tokens: 900 } }
      responses:
        "200":
          description: The state of the call in the queue.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/TurnAnswer" }
        "400": { $ref: "#/components/responses/Invalid" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/feedback:
    post:
      operationId: feedback
      tags: [pools]
      summary: Report outcomes of calls to downstreams.
      description: |
        Queue delay and errors lower the estimate of what a pool's downstream takes; it rises again slowly. Reports may
        go to any node; once a second a sidecar is often enough. As `application/x-ndjson`, one report a line, a
        connection may stay open: each line counts when it has come, and the answer comes when the body ends.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/FeedbackRequest" }
            examples:
              report: { value: { reports: [{ pool: gpt-4o, requests: 40, errors: 0, latency_ms_sum: 9200, window_seconds: 1 }] } }
          application/x-ndjson:
            schema: { type: string }
      responses:
        "200":
          description: Number of accepted reports.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/FeedbackResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents/{agent}/reservations:
    parameters:
      - $ref: "#/components/parameters/agent"
    post:
      operationId: hold
      tags: [holds]
      summary: Take tokens before it is known how many will be used.
      description: |
        Held tokens are consumed at once; settling corrects that to what was used. Either `tokens` is given, or `estimate:
        auto` with `model`, `input_tokens` and `max_tokens`: then the input is held, and as much output as 95 % of the
        agent's calls of the model stay within, by what this node has learnt from settled holds; `max_tokens` as long as
        that is little. An estimate takes at most a quarter of what a limit has left, but at least the input and 512 tokens.
        A denial takes nothing. Answered as the policy's `durability` says.
      parameters:
        - $ref: "#/components/parameters/wait_ms"
        - $ref: "#/components/parameters/idempotency_key"
        - $ref: "#/components/parameters/replay_only"
        - $ref: "#/components/parameters/patience"
        - $ref: "#/components/parameters/turn_counts"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/HoldRequest" }
            examples:
              tokens: { value: { tokens: 300, ttl_seconds: 60 } }
      responses:
        "201":
          description: Held.
          headers:
            RateLimit-Policy: { $ref: "#/components/headers/RateLimit-Policy" }
            RateLimit: { $ref: "#/components/headers/RateLimit" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/HoldGranted" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429":
          description: |
            Denied: the bucket has too few tokens, or the agent has the maximum number of open holds. Without a decision: the
            tenant has reached a quota.
          headers:
            RateLimit-Policy: { $ref: "#/components/headers/RateLimit-Policy" }
            RateLimit: { $ref: "#/components/headers/RateLimit" }
            Retry-After: { $ref: "#/components/headers/Retry-After" }
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Refusal" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    get:
      operationId: listHolds
      tags: [holds]
      summary: The agent's open holds, in the order in which they were opened.
      parameters:
        - name: after
          in: query
          description: Only holds after this id, the `next` of the page before.
          schema: { type: string }
        - $ref: "#/components/parameters/limit"
      responses:
        "200":
          description: Open holds of all nodes, as far as they are known here.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/HoldList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/hold-batch:
    post:
      operationId: shareHoldCalls
      tags: [holds]
      summary: Open and settle several unrelated holds with one request.
      description: |
        The clients for Go and Node.js use this for calls that are ready at the same moment. Each call has the path, the
        idempotency key and the body of the request that would make it alone. A reservation needs a key that begins with
        `clawd-retry:`. A settlement must be final, and has no key. The response leaves when all settlements are on disk.

        A call that has an error, or that could wait for another node, gets `deferred: true`. Send that call alone, with the
        same path, key and body. Do the same with all calls if the response is lost. No call then takes effect twice.
        Keys and quotas apply to each call.
      parameters:
        - $ref: "#/components/parameters/patience"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/SharedRequest" }
            examples:
              two:
                value:
                  calls:
                    - { path: /v1/agents/support-bot/reservations, key: "clawd-retry:3f2a", body: { tokens: 5 } }
                    - { path: /v1/agents/search-bot/reservations, key: "clawd-retry:91c7", body: { tokens: 2 } }
      responses:
        "200":
          description: A result for each call, in the order of the calls.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/SharedResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/reservations/{id}:
    parameters:
      - $ref: "#/components/parameters/hold"
    get:
      operationId: getHold
      tags: [holds]
      summary: One hold, open or ended. Ended ones are forgotten after a quarter of an hour or so.
      responses:
        "200":
          description: The hold.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Hold" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    delete:
      operationId: cancelHold
      tags: [holds]
      summary: Close a hold without a use of it beyond what was reported so far.
      description: Any node may; again is answered as the first time.
      responses:
        "200":
          description: The hold.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Hold" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "410": { $ref: "#/components/responses/TooLate" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/reservations/{id}/settle:
    parameters:
      - $ref: "#/components/parameters/hold"
    post:
      operationId: settleHold
      tags: [holds]
      summary: Settle a hold, or report its use so far.
      description: |
        `tokens` is the total so far. So settlements can be repeated, and a stream can report its progress with `final:
        false`. The final settlement returns the unused part of the hold. Use beyond the hold is charged immediately, into
        debt down to the policy's floor. Any node can settle, also if the node that opened the hold has failed.

        A repeated final settlement gets the first response (`repeated`). Another amount is a 409, and less than was reported
        before is a 400. A hold can be settled until five minutes after its expiry (`late`); then it is 410.
        Of two settlements at nodes that did not know of each other the greater amount counts. With `usage` the
        settlement is billed as an event whose id is the hold's, or neither happens.

        A final settlement that names its `agent` counts once even if the node does not know the hold, or if the hold was
        cancelled or expired long ago. The response then shows the used tokens as the held ones.
      parameters:
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/SettleRequest" }
            examples:
              final: { value: { tokens: 180 } }
      responses:
        "200":
          description: The hold as it is now.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/SettleResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "410": { $ref: "#/components/responses/TooLate" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/hold-stream:
    get:
      operationId: streamHolds
      tags: [holds]
      summary: Open and end holds over one WebSocket, as the standalone sidecar does.
      description: |
        The subprotocol is `clawd.holds.1`. Text messages carry lines, and each line of at most 8 KiB is a call: `NUMBER open
        AGENT JSON` with a `HoldRequest`, or `NUMBER end ID JSON` with a final `SettleRequest`. The client chooses the number,
        and percent-encodes the name. `open:KEY` is `open` with an idempotency key, which a request with the same body can repeat.
        `end` cancels a hold of which nothing was used. Keys and quotas apply to each call.

        Calls start in their order, and their answers can have another one: `NUMBER STATUS JSON`, with the status and body of
        the request that the call replaces. `end` gets 204 without a body, after the next flush. A node that stops answers all
        calls that it has started, and then closes the connection. An invalid line closes it, too.
      responses:
        "101":
          description: The connection is a WebSocket now.
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/usage:
    get:
      operationId: getTenantStatement
      tags: [rating]
      summary: Usage and cost of all agents of the tenant.
      description: |
        As the statement of an agent, for each agent of the tenant or summed up over all of them. Without `limit`, CSV
        has all agents, and JSON has up to 20,000 agents or items. If `next` is set, the answer is a page. A page of agents has the
        total of its own items, and may be short, because it leaves out agents without usage in those days.
        A sum over all agents is made one at a time on a node. Tiers of prices are each agent's own.
      parameters:
        - name: from
          in: query
          description: First day. The first of the month of `to` when absent.
          schema: { $ref: "#/components/schemas/Day" }
        - name: to
          in: query
          description: Last day, included; at most 400 days from the first. Today when absent.
          schema: { $ref: "#/components/schemas/Day" }
        - $ref: "#/components/parameters/period_start"
        - $ref: "#/components/parameters/period_end"
        - name: group_by
          in: query
          description: "One dimension, or two with a comma, as in `team,provider`. With `agent`, `limit` counts agents."
          schema:
            type: string
            default: agent
            enum: [agent, model, day, team, provider, parent, session, tag, "agent,model", "agent,day", "agent,team", "agent,provider",
              "agent,parent", "agent,session", "agent,tag", "model,agent", "model,day", "model,team", "model,provider", "model,parent",
              "model,session", "model,tag", "day,agent", "day,model", "day,team", "day,provider", "day,parent", "day,session", "day,tag",
              "team,agent", "team,model", "team,day", "team,provider", "team,parent", "team,session", "team,tag", "provider,agent",
              "provider,model", "provider,day", "provider,team", "provider,parent", "provider,session", "provider,tag", "parent,agent",
              "parent,model", "parent,day", "parent,team", "parent,provider", "parent,session", "parent,tag", "session,agent",
              "session,model", "session,day", "session,team", "session,provider", "session,parent", "session,tag", "tag,agent", "tag,model",
              "tag,day", "tag,team", "tag,provider", "tag,parent", "tag,session"]
        - $ref: "#/components/parameters/of_team"
        - $ref: "#/components/parameters/of_provider"
        - $ref: "#/components/parameters/of_session"
        - name: zone
          in: query
          description: Time zone of the days, such as Asia/Tokyo. UTC when absent.
          schema: { type: string }
        - name: after
          in: query
          description: "Only items after this, the `next` of the page before; the header field `Link` has the address of the page after."
          schema: { type: string, maxLength: 260 }
        - name: limit
          in: query
          description: Asks for a page with at most this number of items.
          schema: { type: integer, minimum: 1, maximum: 1000 }
      responses:
        "200":
          description: The statement, or a page of it.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/TenantStatement" }
            text/csv: {}
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    post:
      operationId: recordUsage
      tags: [rating]
      summary: Bill what calls of models used, each event once.
      description: |
        One event, several under `events` (at most 1000), or CloudEvents 1.0: in structured mode, alone or as a batch, or in
        binary mode, with the attributes as header fields (`ce-id`). Their data is an event; without an `event_id` of its
        own, source and id stand for it. An `event_id` counts once, however often it is sent and to whichever node; between
        nodes that cannot reach each other it may count twice until they can. It is remembered for 48 hours, and an event older than 24 hours is refused, so that no late duplicate slips through. A
        retry may leave out `occurred_at`. Nothing is taken from any bucket.

        A request with something malformed in it is refused whole. After that an event of several is refused alone: its
        result has the status and the problem that it would have had alone. Answered when it is on disk.
      parameters:
        - $ref: "#/components/parameters/idempotency_key"
        - $ref: "#/components/parameters/usage_age"
        - $ref: "#/components/parameters/consume_money"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              anyOf:
                - $ref: "#/components/schemas/UsageEvent"
                - $ref: "#/components/schemas/UsageRequest"
            examples:
              event: { value: { event_id: call-7f3a, agent: "agent:42", model: gpt-4o, input_tokens: 1200, output_tokens: 300 } }
          application/cloudevents+json: {}
          application/cloudevents-batch+json: {}
      responses:
        "200":
          description: The rated event, or the results in the order of the events.
          headers:
            Idempotent-Replayed: { $ref: "#/components/headers/Idempotent-Replayed" }
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/UsageResult"
                  - $ref: "#/components/schemas/UsageResponse"
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/usage/summary:
    get:
      operationId: getUsageSummary
      tags: [rating]
      summary: What the tenant has spent by day, and its leading teams, agents and models.
      description: |
        The amounts are those of the statements. Usage belongs to the team that its agent had when it occurred. `unpriced` ranks the usage
        that the total lacks.
      parameters:
        - name: from
          in: query
          description: First day. The first of the month of `to` when absent.
          schema: { $ref: "#/components/schemas/Day" }
        - name: to
          in: query
          description: Last day, included; at most 400 days from the first. Today when absent.
          schema: { $ref: "#/components/schemas/Day" }
        - $ref: "#/components/parameters/period_start"
        - $ref: "#/components/parameters/period_end"
        - $ref: "#/components/parameters/of_team"
        - $ref: "#/components/parameters/of_provider"
        - name: zone
          in: query
          description: Time zone of the days, such as Asia/Tokyo. UTC when absent.
          schema: { type: string }
        - name: limit
          in: query
          description: The length of each ranking.
          schema: { type: integer, minimum: 1, maximum: 100, default: 10 }
        - name: Prefer
          in: header
          description: With `agents=few`, the node adds up the usage of at most 10,000 agents.
          schema: { type: string }
      responses:
        "200":
          description: The summary.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/UsageSummary" }
        "204":
          description: The request has `agents=few`, and more agents have usage or an assignment.
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/usage/corrections:
    post:
      operationId: correctUsage
      tags: [rating]
      summary: Void a usage event, or replace its quantities.
      description: |
        An event can be corrected once, at any node, within 48 hours after it was first reported. Statements and budgets follow on
        all nodes. A repeated call changes nothing.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/UsageCorrectionRequest" }
            examples:
              void: { value: { event_id: call-7f3a, reason: "test run", void: true } }
      responses:
        "200":
          description: The correction.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Correction" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/message-batches/{id}:
    parameters:
      - { name: id, in: path, required: true, description: "A sidecar uses a hash of the URL of the batch.", example: 9f2c, schema: { type: string, minLength: 1 } }
    get:
      operationId: getMessageBatch
      tags: [rating]
      summary: Read a sidecar's record of a batch of calls at a provider.
      responses:
        "200":
          description: The record.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/MessageBatch" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putMessageBatch
      tags: [rating]
      summary: Record the batch of an open hold, or bill its results.
      description: |
        For sidecars. The first call with `ended` settles the hold, or corrects the usage event with which it has ended. Later calls
        change nothing. The caller needs the right to end the hold.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/MessageBatch" }
            examples:
              sent: { value: { reservation: HOLD_ID, agent: bot, usage: { model: claude-haiku-4-5, requests: 2, service_tier: batch } } }
      responses:
        "200":
          description: The record.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/MessageBatch" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
  /v1/usage/closing:
    get:
      operationId: getUsageClosing
      tags: [rating]
      summary: For how many days usage is accepted after it occurred.
      responses:
        "200":
          description: The closing period.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/UsageClosing" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putUsageClosing
      tags: [rating]
      summary: Set the closing period on all nodes.
      description: |
        Usage is billed on the day on which it occurred. Nodes remember the IDs of events for a day longer. A longer period
        applies to usage that occurs from now on, unless the tenant has no usage yet or `backfill` is set.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/UsageClosing" }
            examples:
              week: { value: { days: 7 } }
      responses:
        "200":
          description: The closing period.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/UsageClosing" }
        "400": { $ref: "#/components/responses/Invalid" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/usage/ages:
    get:
      operationId: getUsageAges
      tags: [rating]
      summary: For how many days the cluster keeps bills and their details.
      responses:
        "200":
          description: The ages.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/UsageAges" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putUsageAges
      tags: [rating]
      summary: Set those ages for all tenants, on all nodes.
      description: |
        If the ages delete any usage at once, the answer is 409 unless `accept_deletion` is set.
        A longer age does not bring deleted usage back.
      parameters:
        - $ref: "#/components/parameters/dry_run"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/UsageAgesRequest" }
            examples:
              quarter: { value: { bill_days: 120, detail_days: 30 } }
      responses:
        "200":
          description: The ages, and what they delete.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/UsageAges" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/usage/conflicts:
    get:
      operationId: listUsageConflicts
      tags: [rating]
      summary: Events that nodes accepted with different contents, or that two of them bill.
      description: |
        During a partition, two nodes may accept different contents for one event ID. Afterwards, one claim remains billed; this
        list shows both. Each call examines a bounded number of events, so that a page may be short or empty before the last
        one. Events that are not yet on disk are missing. A node gives an event without a time the time of its arrival, so reports
        that differ only in their times are not listed if one of those times lies in the minute before its report.
      parameters:
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/limit"
      responses:
        "200":
          description: A page of conflicts.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/UsageConflictList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/agents/{agent}/usage:
    parameters:
      - $ref: "#/components/parameters/agent"
    get:
      operationId: getStatement
      tags: [rating]
      summary: Usage and cost of an agent.
      description: |
        A local view: equal on all nodes once they are quiet. Amounts follow from the quantities, so a total may differ
        from the sum of the events' answers by the rounding of each, below half of 10⁻⁹ of a unit an item. With `Accept:
        text/csv` the items are lines of CSV.
      parameters:
        - name: from
          in: query
          description: First day. The first of the month of `to` when absent.
          schema: { $ref: "#/components/schemas/Day" }
        - name: to
          in: query
          description: Last day, included; at most 400 days from the first. Today when absent.
          schema: { $ref: "#/components/schemas/Day" }
        - $ref: "#/components/parameters/period_start"
        - $ref: "#/components/parameters/period_end"
        - name: group_by
          in: query
          description: One dimension, or two with a comma. The default is an item for each model and day.
          schema:
            type: string
            enum: [model, day, team, provider, session, tag, "model,day", "model,team", "model,provider", "model,session", "model,tag",
              "day,model", "day,team", "day,provider", "day,session", "day,tag", "team,model", "team,day", "team,provider", "team,session",
              "team,tag", "provider,model", "provider,day", "provider,team", "provider,session", "provider,tag", "session,model",
              "session,day", "session,team", "session,provider", "session,tag", "tag,model", "tag,day", "tag,team", "tag,provider",
              "tag,session"]
        - $ref: "#/components/parameters/of_team"
        - $ref: "#/components/parameters/of_provider"
        - $ref: "#/components/parameters/of_session"
        - name: zone
          in: query
          description: Time zone of the days, such as Asia/Tokyo. UTC when absent.
          schema: { type: string }
        - name: after
          in: query
          description: "Only items after this, the `next` of the page before; the header field `Link` has the address of the page after."
          schema: { type: string, maxLength: 260 }
        - name: limit
          in: query
          description: The maximum number of items; all of them when absent.
          schema: { type: integer, minimum: 1, maximum: 1000 }
      responses:
        "200":
          description: The statement.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Statement" }
            text/csv: {}
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/prices:
    get:
      operationId: listPrices
      tags: [rating]
      summary: List the versions of prices by model, then by the time from which they hold.
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/limit"
      responses:
        "200":
          description: Versions in order. Those of one model are never parted, so a page may be longer than its limit.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/PriceList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/prices/{model}:
    parameters:
      - name: model
        in: path
        required: true
        description: Name of a model, or to write a glob over such names, percent-encoded.
        example: gpt-4o
        schema: { $ref: "#/components/schemas/Name" }
    get:
      operationId: getPrice
      tags: [rating]
      summary: The version that rates a model, now or at an instant.
      parameters:
        - name: at
          in: query
          schema: { type: string, format: date-time }
      responses:
        "200":
          description: The version.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Price" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putPrice
      tags: [rating]
      summary: Publish a version of a price. Answered after it is on disk.
      description: |
        Without `effective_from` it holds from now on. A version that holds is never changed: give the new price a later
        `effective_from`. The past can be priced only where nothing had a price. A tenant has one currency.

        The price inherits the parts that it omits from the included price of its model, in the same proportion to input and output:
        cached tokens, cache writes, searches and long contexts.
      parameters:
        - name: source
          in: query
          description: Names the public list of the price, and makes it an included one, over which the prices of the operator take precedence.
          schema: { type: string, maxLength: 128 }
        - name: inherit
          in: query
          description: Has no effect, because a price always inherits. The value false is refused.
          schema: { type: boolean }
        - $ref: "#/components/parameters/prefer"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/PriceInput" }
            examples:
              price: { value: { currency: USD, input_per_million: "2.50", output_per_million: "10" } }
      responses:
        "200":
          description: It was there already, or replaced one that does not hold yet.
          headers:
            Clawd-Effects: { $ref: "#/components/headers/Clawd-Effects" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Price" }
        "201":
          description: Published.
          headers:
            Clawd-Effects: { $ref: "#/components/headers/Clawd-Effects" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Price" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    delete:
      operationId: deletePrice
      tags: [rating]
      summary: Withdraw the versions of a model that do not hold yet.
      responses:
        "204": { description: "Withdrawn." }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/prices/{model}/corrections:
    parameters:
      - name: model
        in: path
        required: true
        description: Name or pattern of the price.
        example: gpt-4o
        schema: { $ref: "#/components/schemas/Name" }
    post:
      operationId: correctPrice
      tags: [rating]
      summary: Replace the amounts of a price from its beginning, and rate its usage again.
      description: |
        The body is the complete correct price. `effective_from` selects the version; without it, the one that holds is corrected.
        Statements follow at once. Budgets of money follow for the events of the last 48 hours.
      parameters:
        - $ref: "#/components/parameters/prefer"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/PriceCorrectionRequest" }
            examples:
              typo: { value: { reason: "typing error", input_per_million: "2.60", output_per_million: "10" } }
      responses:
        "200":
          description: The corrected price with its former amounts.
          headers:
            Clawd-Effects: { $ref: "#/components/headers/Clawd-Effects" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Price" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/kv:
    get:
      operationId: listKeys
      tags: [store]
      summary: List keys, or watch them change.
      description: |
        With `watch=1` the answer is a stream of server-sent events that does not end. Each event has an `id`; a client
        that resumes with the last one as `Last-Event-ID`, on any node, misses nothing, but may receive a change twice. Quick
        successive changes may arrive as one. Data is a `WatchEvent`; the event is

        - `open`: the first event, with an `id` to resume from;
        - `put`: the key has this content now;
        - `delete`: the key was deleted or has expired;
        - `reset`: the node cannot continue from the given id. The content of every watched key follows as `put` events;
          a key that does not follow no longer exists;
        - `synced`, only with `initial`: the stream has caught up with the store.

        With `initial` and without `Last-Event-ID`, the stream begins with `reset` and the present content, and `open` has no `id`.

        With `Clawd-Heartbeat`, the stream has a comment every second: `: current`, or `: stale` if the node does not hear from a
        majority or cannot store changes. After `stale`, or four seconds of silence, resume on another node. A `HEAD` with the
        same header tells the state of a node without opening a stream.
      parameters:
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/read_replicas"
        - name: prefix
          in: query
          description: Only keys that begin with this.
          schema: { $ref: "#/components/schemas/KeyPrefix" }
        - name: after
          in: query
          description: Only keys greater than this, the `next` of the page before; not with watch.
          schema: { $ref: "#/components/schemas/KeyPrefix" }
        - $ref: "#/components/parameters/limit"
        - name: values
          in: query
          description: With their contents. The page then ends early when contents reach 4 MiB. Not with watch.
          allowEmptyValue: true
          schema: { $ref: "#/components/schemas/Switch" }
        - name: watch
          in: query
          description: A change stream instead.
          allowEmptyValue: true
          schema: { $ref: "#/components/schemas/Switch" }
        - name: initial
          in: query
          description: Begin the change stream with the present content, and mark its end with the event `synced`. Only with watch.
          allowEmptyValue: true
          schema: { $ref: "#/components/schemas/Switch" }
        - name: Last-Event-ID
          in: header
          description: Resume a change stream after this event.
          schema: { type: string, maxLength: 1024, pattern: "^[!-~]*$" }
        - name: Clawd-Heartbeat
          in: header
          description: Any value, such as `1`, asks a change stream for heartbeats with the state of the node.
          schema: { type: string }
      responses:
        "200":
          description: Keys in order, or a stream of events.
          headers:
            Clawd-Heartbeat:
              description: The state of the node, if a change stream was asked for heartbeats.
              schema: { type: string, enum: [current, stale] }
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/KeyList" }
            text/event-stream: {}
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    post:
      operationId: batchKeys
      tags: [store]
      summary: Do up to 1000 operations in order, each on its own.
      description: |
        A batch with something invalid in it is refused whole. After that an operation fails alone: its result has the
        status and the problem the same request alone would have had. The body can have 8 MiB.

        Each condition has one winner on its own, so two batches with conditions on the same keys can each win some of them.

        With an `Idempotency-Key`, a batch takes effect once. If its response exceeded 64 KiB, a repetition gets 409 instead of that response.
      parameters:
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/replicas"
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/KVBatchRequest" }
            examples:
              operations: { value: { operations: [{ op: put, key: notes/one, value: first }, { op: increment, key: "count:notes", by: 1 }] } }
      responses:
        "200":
          description: One result for each operation.
          headers:
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
            Clawd-Decided: { $ref: "#/components/headers/Clawd-Decided" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/KVBatchResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "409": { $ref: "#/components/responses/Conflict" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
    delete:
      operationId: deleteKeys
      tags: [store]
      summary: Delete up to 10,000 keys that begin with a prefix.
      description: |
        Repeat the request while `more` is true. It deletes the keys that this node knows; with `Clawd-After`, these include all
        that the client has written. An API key with a scope needs a prefix inside that scope. A prefix that includes `clawd/`
        needs a role that manages policies.
      parameters:
        - name: prefix
          in: query
          required: true
          description: The beginning of the keys; not empty.
          example: scratch/
          schema: { $ref: "#/components/schemas/Key" }
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/replicas"
        - $ref: "#/components/parameters/idempotency_key"
      responses:
        "200":
          description: How many keys were deleted.
          headers:
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/DeletedKeys" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
  /v1/kv/{key}:
    parameters:
      - $ref: "#/components/parameters/key"
    get:
      operationId: getKey
      tags: [store]
      summary: Get the value of a key.
      description: |
        A register returns its bytes, its content type and an ETag. Every key with an expiry has Expires. A counter returns
        `{"key","value"}` as JSON, without an ETag. A set returns the JSON array of its members in the order of their addition,
        with the content type `application/vnd.clawd.set+json` and a weak ETag. A value can change at any time, so Cache-Control makes caches revalidate
        it, whatever Expires says.
      parameters:
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/read_replicas"
        - $ref: "#/components/parameters/read_if_match"
        - $ref: "#/components/parameters/read_if_none_match"
      responses:
        "200":
          description: The content.
          headers:
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
            ETag:
              description: Version of the register; absent for a counter.
              schema: { type: string }
            Expires:
              description: When the key expires; absent when it does not.
              schema: { type: string }
          content:
            application/octet-stream:
              schema: { type: string, format: binary }
            "*/*": {}
        "304": { description: "Unchanged." }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "412": { $ref: "#/components/responses/Precondition" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putKey
      tags: [store]
      summary: Store at most 1 MiB. The response is sent after the value is on disk.
      parameters:
        - name: ttl_seconds
          in: query
          description: The key expires after this time.
          schema: { type: integer, minimum: 1, maximum: 315360000 }
        - $ref: "#/components/parameters/if_match"
        - $ref: "#/components/parameters/if_none_match"
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/replicas"
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: false
        description: The value, of any content type; application/octet-stream when none is given.
        content:
          application/octet-stream:
            schema: { type: string, format: binary }
          "*/*":
            examples:
              text: { value: Good morning }
      responses:
        "201":
          description: Created.
          headers:
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
            Clawd-Decided: { $ref: "#/components/headers/Clawd-Decided" }
            ETag: { $ref: "#/components/headers/ETag" }
        "204":
          description: Replaced.
          headers:
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
            Clawd-Decided: { $ref: "#/components/headers/Clawd-Decided" }
            ETag: { $ref: "#/components/headers/ETag" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "412": { $ref: "#/components/responses/Precondition" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
    delete:
      operationId: deleteKey
      tags: [store]
      summary: Delete a key of any kind.
      description: The deletion also applies to an earlier write that has not reached this node yet, although the response is then 404.
      parameters:
        - $ref: "#/components/parameters/if_match"
        - $ref: "#/components/parameters/if_none_match"
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/replicas"
        - $ref: "#/components/parameters/idempotency_key"
      responses:
        "204": { description: "Deleted." }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "412": { $ref: "#/components/responses/Precondition" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "409": { $ref: "#/components/responses/Conflict" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
  /v1/kv/{key}/increment:
    parameters:
      - name: key
        in: path
        required: true
        description: A key of the store, percent-encoded except for slashes.
        example: count:sessions
        schema: { $ref: "#/components/schemas/Key" }
    post:
      operationId: incrementKey
      tags: [store]
      summary: Add to a counter, creating it at 0. Without a body and without `by` it adds one.
      parameters:
        - name: by
          in: query
          description: What to add, not 0; not together with by in the body.
          schema: { $ref: "#/components/schemas/By" }
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/replicas"
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: "#/components/schemas/IncrementRequest" }
            examples:
              by: { value: { by: 3 } }
      responses:
        "200":
          description: The value as this node sees it now.
          headers:
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Counter" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
  /v1/kv/{key}/add:
    parameters:
      - name: key
        in: path
        required: true
        description: A key of the store, percent-encoded except for slashes.
        example: seen:jobs
        schema: { $ref: "#/components/schemas/Key" }
    post:
      operationId: addMembers
      tags: [store]
      summary: Add members to a set, creating it if necessary.
      description: |
        An addition wins over a concurrent removal on another node. A set can have 10,000 members of 64 KiB each and 1 MiB in
        all; a request beyond that gets 413 and adds nothing.
      parameters:
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/replicas"
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/MembersRequest" }
            examples:
              add: { value: { members: [job-1, job-2] } }
      responses:
        "200":
          description: How many members were new.
          headers:
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/SetChange" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
  /v1/kv/{key}/remove:
    parameters:
      - name: key
        in: path
        required: true
        description: A key of the store, percent-encoded except for slashes.
        example: seen:jobs
        schema: { $ref: "#/components/schemas/Key" }
    post:
      operationId: removeMembers
      tags: [store]
      summary: Remove members from a set.
      description: |
        A set without members exists until it is deleted or expires.
      parameters:
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/replicas"
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/MembersRequest" }
            examples:
              remove: { value: { members: [job-1] } }
      responses:
        "200":
          description: How many of the members the set had.
          headers:
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/SetChange" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
  /v1/kv/{key}/expire:
    parameters:
      - name: key
        in: path
        required: true
        description: A key of the store, percent-encoded except for slashes.
        example: count:sessions
        schema: { $ref: "#/components/schemas/Key" }
    post:
      operationId: expireKey
      tags: [store]
      summary: Set the expiry of a key of any kind, without writing its value again.
      description: |
        It also applies to an earlier write that has not reached this node yet, although the response is then 404.
      parameters:
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/replicas"
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/ExpireRequest" }
            examples:
              expire: { value: { ttl_seconds: 3600 } }
      responses:
        "204":
          description: The expiry is set.
          headers:
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
  /v1/kv/{key}/persist:
    parameters:
      - name: key
        in: path
        required: true
        description: A key of the store, percent-encoded except for slashes.
        example: count:sessions
        schema: { $ref: "#/components/schemas/Key" }
    post:
      operationId: persistKey
      tags: [store]
      summary: Remove the expiry of a key.
      description: |
        It also applies to an earlier write that has not reached this node yet, although the response is then 404.
      parameters:
        - $ref: "#/components/parameters/position"
        - $ref: "#/components/parameters/replicas"
        - $ref: "#/components/parameters/idempotency_key"
      responses:
        "204":
          description: The key does not expire.
          headers:
            Clawd-Position: { $ref: "#/components/headers/Clawd-Position" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
  /v1/cluster:
    get:
      operationId: getCluster
      tags: [cluster]
      summary: List the members as this node sees them, itself included.
      responses:
        "200":
          description: The cluster.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Cluster" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/cluster/join:
    post:
      operationId: joinCluster
      tags: [cluster]
      summary: Make this node contact others.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/JoinRequest" }
            examples:
              address: { value: { addresses: ["127.0.0.1:7946"] } }
      responses:
        "200":
          description: How many answered.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/JoinResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/cluster/leave:
    post:
      operationId: leaveCluster
      tags: [cluster]
      summary: Make this node drain, leave the cluster and stop.
      description: The node first waits up to a minute until a member that stays has its data. Otherwise it answers 409, and keeps serving.
      responses:
        "202":
          description: It leaves after this answer.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/LeaveResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/cluster/forget:
    post:
      operationId: forgetMember
      tags: [cluster]
      summary: Declare a member lost for good.
      description: |
        Nothing is held back for it any more. Should it come back with its old identity, it is refused. A member that is
        alive cannot be forgotten; let it leave.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/ForgetRequest" }
            examples:
              member: { value: { member: node-b } }
      responses:
        "200":
          description: Forgotten.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/ForgetResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/cluster/gossip-keys:
    get:
      operationId: listGossipKeys
      tags: [cluster]
      summary: The keys that gossip is encrypted with, by fingerprint, and how many members have each.
      responses:
        "200":
          description: Asked of all members that are reached.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/GossipKeys" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    post:
      operationId: rotateGossipKey
      tags: [cluster]
      summary: Replace the key that encrypts gossip on all members.
      description: |
        All members receive the key, then use it, then remove the others, so that they always have a common one. After a 503,
        repeat the call to continue. If a member is unreachable, the call is rejected (409) unless `without_absent` is set:
        that member then needs the new key in its gossip key file to return. So does each node that is added later.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/RotateGossipKey" }
            examples:
              key: { value: { key: "w5GyIx4bUr4kWVSU1aB5XlBpNHnoIWk8sZ3jvSZ5WJk=" } }
      responses:
        "200":
          description: All members that are reached have this key alone.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/GossipKeys" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/backup:
    post:
      operationId: backup
      tags: [cluster]
      summary: Write a consistent checkpoint of this node's store into a directory on the node.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/BackupRequest" }
            examples:
              directory: { value: { directory: /var/backups/clawd/monday } }
      responses:
        "200":
          description: Written.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/BackupResponse" }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/Unprocessable" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/backup/archive:
    post:
      operationId: backupArchive
      tags: [cluster]
      summary: Download a consistent checkpoint of this node's store, with the data of all tenants. Needs the role admin.
      responses:
        "200":
          description: An archive for `clawd restore`. If the node fails meanwhile, it closes the connection before the end.
          content:
            application/gzip: {}
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/keys:
    get:
      operationId: listAPIKeys
      tags: [access]
      summary: List API keys by id; a tenant's administrator sees those of the tenant.
      parameters:
        - { name: after, in: query, description: The last id seen., schema: { $ref: "#/components/schemas/NamePrefix" } }
        - { name: limit, in: query, schema: { type: integer, minimum: 1, maximum: 1000, default: 100 } }
      responses:
        "200":
          description: One page.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/APIKeyList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    post:
      operationId: createAPIKey
      tags: [access]
      summary: Make an API key. The answer is the only time it is shown.
      description: |
        The first key must be of role admin, without an end, and is made on the node's own machine by the user that runs the
        node; others get 403. Nobody makes a key that may do more than their own. At the maximum number of keys, the answer is
        409.
      parameters:
        - $ref: "#/components/parameters/confirm"
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/APIKeyRequest" }
            examples:
              consumer: { value: { role: consumer, name: checkout, expires_in_seconds: 2592000 } }
      responses: &newkey
        "201":
          description: Made.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/APIKeyRecord" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/keys/{id}/rotate:
    parameters:
      - &keyid
        name: id
        in: path
        required: true
        description: The 16 hex digits between ock_ and the secret.
        example: "0123456789abcdef"
        schema: { type: string, pattern: "^[0-9a-f]{16}$" }
    post:
      operationId: rotateAPIKey
      tags: [access]
      summary: Make a key of the same role, tenant and lifetime, and let this one end after a grace.
      description: A person in a team may replace the own key, without a grace. The new key keeps the expiry.
      parameters:
        - $ref: "#/components/parameters/idempotency_key"
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: "#/components/schemas/RotateAPIKey" }
            examples:
              grace: { value: { grace_seconds: 3600 } }
      responses: *newkey
  /v1/keys/{id}:
    parameters:
      - *keyid
    delete:
      operationId: revokeAPIKey
      tags: [access]
      summary: End a key for good, on every node within a second.
      responses:
        "204": { description: Revoked; or it was already. }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/tenants:
    get:
      operationId: listTenants
      tags: [access]
      summary: List tenants by name; a key of one tenant sees that one.
      parameters:
        - { name: prefix, in: query, schema: { $ref: "#/components/schemas/NamePrefix" } }
        - { name: after, in: query, schema: { $ref: "#/components/schemas/NamePrefix" } }
        - { name: limit, in: query, schema: { type: integer, minimum: 1, maximum: 1000, default: 100 } }
      responses:
        "200":
          description: One page.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/TenantList" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/tenants/{tenant}:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Name of a tenant, percent-encoded.
        example: acme
        schema: { $ref: "#/components/schemas/Name" }
    get:
      operationId: getTenant
      tags: [access]
      summary: Get a tenant's quotas, and what of them is in use on this node.
      responses:
        "200":
          description: The tenant.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Tenant" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    put:
      operationId: putTenant
      tags: [access]
      summary: Make a tenant, or replace its quotas.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/TenantRequest" }
            examples:
              quota: { value: { quota: { requests_per_second: 500, agents: 1000 } } }
      responses:
        "200": &tenant
          description: Stored.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Tenant" }
        "201": *tenant
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
    delete:
      operationId: deleteTenant
      tags: [access]
      summary: Drop a tenant's quotas. Its keys must have been revoked.
      responses:
        "204": { description: Dropped. }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/whoami:
    get:
      operationId: whoAmI
      tags: [access]
      summary: Get the tenant, role and rights of the caller.
      responses:
        "200":
          description: The caller.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Identity" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/stream/stats:
    get:
      operationId: streamStats
      tags: [cluster]
      summary: Stream the activity of this node, second by second.
      description: |
        A stream of server-sent events that does not end. It begins with an event `history`, whose data is a
        `PulseHistory` of up to five minutes, and goes on with an event `pulse` a second, whose data is a `Pulse`. A client
        that resumes with the last `id` as `Last-Event-ID` gets the samples that it missed. Only tenant `default` and
        cluster-wide roles see the sums of the node and of the cluster. A node has at most 64 such streams, and requests the
        samples of its peers only while one is open.
      parameters:
        - name: once
          in: query
          description: End after the history.
          allowEmptyValue: true
          schema: { $ref: "#/components/schemas/Switch" }
        - name: Last-Event-ID
          in: header
          description: Go on after this event.
          schema: { type: string, pattern: "^[0-9]*$", maxLength: 20 }
      responses:
        "200":
          description: A stream of events.
          content:
            text/event-stream: {}
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /livez:
    get:
      operationId: livez
      tags: [operations]
      summary: Is the process alive? 503 means that only a restart helps.
      parameters: &probe
        - name: verbose
          in: query
          description: With everything that was looked at.
          allowEmptyValue: true
          schema: { $ref: "#/components/schemas/Switch" }
        - name: exclude
          in: query
          description: Checks to leave out; may be repeated, or list names with commas.
          schema: { type: array, items: { type: string } }
      responses: &health
        "200":
          description: Well, or degraded.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Health" }
        "400": { $ref: "#/components/responses/Invalid" }
        "500": { $ref: "#/components/responses/Internal" }
        "503":
          description: Not well. The checks that failed are given without verbose, too.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Health" }
  /readyz:
    get:
      operationId: readyz
      tags: [operations]
      summary: Should this node get traffic? A degraded node should.
      parameters: *probe
      responses: *health
  /metrics:
    get:
      operationId: metrics
      tags: [operations]
      summary: Metrics for Prometheus.
      responses:
        "200":
          description: Prometheus text or OpenMetrics, by Accept.
          content:
            "*/*": {}
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/audit:
    get:
      operationId: listAudit
      tags: [access]
      summary: Get the audit log of this node or of the cluster, newest first.
      description: |
        Each call that changes configuration, access or membership has an entry, also if it was rejected. A tenant's administrator sees those of the
        tenant. Each node has its own log of bounded size, without calls of consume and usage. Of the store, it has only deletions by prefix.
        A page may have fewer entries than `limit` although more follow.
      parameters:
        - { name: cursor, in: query, description: "Asks all nodes: `newest`, or `next` of the page before. Not with `before`.", schema: { type: string } }
        - { name: before, in: query, description: Entries before this seq; `next` of the page before., schema: { type: integer, minimum: 1 } }
        - { name: request, in: query, description: Only the entries with this request ID., schema: { type: string } }
        - { name: search, in: query, description: "Only the entries that contain this text, in capitals or not.", schema: { type: string } }
        - { name: result, in: query, description: Only the entries with this result., schema: { type: string, enum: [done, refused, failed] } }
        - { name: limit, in: query, schema: { type: integer, minimum: 1, maximum: 1000, default: 100 } }
      responses:
        "200":
          description: A page.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/AuditPage" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/audit/{request}/undo:
    post:
      operationId: undo
      tags: [access]
      summary: Reverse the changes of policies, pools, prices, teams and assignments that have one request ID.
      description: |
        The node reads the entries of the caller's tenant from all nodes. Requests that have sent the same `Clawd-Request-Id`,
        or else the same `X-Request-Id`, are reversed together.
        If an object has changed since, or if nothing can be reversed, the answer is 409 and nothing changes. An object that has its earlier value
        already is skipped, so the call can be repeated.
      parameters:
        - { name: request, in: path, required: true, description: The `request_id` of the entries., schema: { type: string }, example: 5c1f0a9e77b2 }
        - { name: dry_run, in: query, description: Only say what would change., schema: { type: boolean } }
        - $ref: "#/components/parameters/confirm"
      responses:
        "200":
          description: What the undo changes, and what stays.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Undone" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Denied" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/Conflict" }
        "429": { $ref: "#/components/responses/Quota" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /openapi.yaml:
    get:
      operationId: contract
      tags: [operations]
      summary: This document.
      responses:
        "200":
          description: OpenAPI 3.1.
          content:
            application/yaml: {}
  /v1/merge:
    servers: &peer
      - url: http://127.0.0.1:8081
        description: The peer listener of a node started without arguments.
    post:
      operationId: merge
      tags: [peers]
      summary: Push one page of rows.
      description: |
        Merges the state of one replica into this node, which passes it on. Of each count, the node keeps the greater value, so a page
        that arrives twice has no further effect. A page is taken whole or refused whole. Only the peer listener has this route, and the
        sender needs the credentials of a node. The guide "Merge a state" (docs/guide/merge.md) sends a page with curl.
      requestBody:
        required: true
        content:
          application/x-clawd-merge: {}
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                cluster: { type: string, description: "The name of the cluster." }
                from: { type: string, pattern: &hex16 "^[0-9a-f]{16}$", description: "The node ID of the sender, as in its certificate." }
                clock: { type: string, description: "The sender's clock: Unix milliseconds, a dot and a count." }
                run:
                  type: object
                  description: The replica, which is one start of one node.
                  required: [origin, node, started]
                  properties:
                    origin: { type: string, pattern: *hex16, description: "The replica's key in each G-Counter." }
                    node: { type: string, pattern: *hex16 }
                    name: { type: string }
                    started: { type: string, description: "The clock at the start." }
                    sealed_at_ms: { type: integer, format: int64, description: "When the replica ended." }
                    final: { type: integer, format: int64, description: "The last `seq` of a replica that has ended." }
                session: { type: string, pattern: *hex16, description: "The same in all pages of one transfer." }
                from_seq: { type: integer, format: int64, description: "The transfer has all changes after this `seq`." }
                after_seq: { type: integer, format: int64, description: "This page continues after this `seq`." }
                upto: { type: integer, format: int64, description: "In the last page: the transfer has all changes up to this `seq`." }
                stable_ms: { type: integer, format: int64, description: "The time up to which the replica's changes are known." }
                complete: { type: boolean, description: "This is the last page of the transfer." }
                collected: { type: boolean, description: "The replica has ended, and every member has all of its changes." }
                entries:
                  type: array
                  description: In the order of `seq`. A register has `key` and `register`. The other kinds have `row`, and the member that `kind` names.
                  items:
                    type: object
                    required: [kind]
                    properties:
                      kind: { type: string, description: "Such as `bucket`, `counter`, `usage` or `register`." }
                      bucket: { type: object, description: "`tenant` and `agent`; optionally `epoch`, `inline` and `limit`." }
                      counter: { type: object, description: "`tenant` and `name`; optionally `epoch`." }
                      usage: { type: object, description: "`tenant`, `agent`, `day`, `meter` and `model`; optionally `price` and `from_ms`." }
                      key: { type: object, description: "`space`, `tenant` and `name`." }
                      register: { type: object, description: "`value` in base64 or `deleted`, `version`, `writer` and `seq`; optionally `meta`, `expires_at_ms` and `gen`." }
                      row:
                        type: object
                        description: The replica's entry in the G-Counter.
                        required: [birth, consumed, ts_ms, seq]
                        properties:
                          birth: { type: integer, format: int64, description: "The `seq` of the row's first change." }
                          consumed: { type: integer, format: int64, description: "The total so far; in a bucket, in millionths of a token." }
                          refunded: { type: integer, format: int64, description: "The total that was given back." }
                          ts_ms: { type: integer, format: int64, description: "The time of the last change." }
                          seq: { type: integer, format: int64, description: "The number of that change among all changes of the replica." }
            examples:
              seven_tokens:
                value:
                  cluster: clawd
                  from: "00000000000000c1"
                  clock: "1790000000000.0"
                  run: { origin: "00000000000000c1", node: "00000000000000c1", name: c, started: "1790000000000.0" }
                  session: "0000000000000001"
                  upto: 1
                  complete: true
                  entries:
                    - kind: bucket
                      bucket: { tenant: default, agent: agent-42 }
                      row: { birth: 1, consumed: 7000000, ts_ms: 1790000000000, seq: 1 }
      responses:
        "200":
          description: The acknowledgement.
          content:
            application/x-clawd-merge: {}
            application/json:
              schema:
                type: object
                properties:
                  from: { type: string, description: "The node ID of the receiver." }
                  clock: { type: string }
                  durable:
                    type: object
                    additionalProperties: { type: integer, format: int64 }
                    description: For each replica, the `seq` up to which the receiver has its changes on disk.
        "400": { $ref: "#/components/responses/Invalid" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409":
          description: A gap. The body contains the position to resume from.
          content:
            application/x-clawd-merge: {}
            application/json:
              schema: { type: object }
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429":
          description: This peer pushes more than this node takes in.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/pull:
    servers: *peer
    post:
      operationId: pull
      tags: [peers]
      summary: Ask for the rows the given version vector does not cover.
      requestBody: { $ref: "#/components/requestBodies/Message" }
      responses: &answers
        "200":
          description: The answer, streamed. One that was cut off ends the connection with an error.
          content: &message
            application/x-clawd-merge: {}
            application/json:
              schema: { type: object }
        "400": { $ref: "#/components/responses/Invalid" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Unsupported" }
        "429":
          description: The peer requests more data than this node permits.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /v1/digest:
    servers: *peer
    get:
      operationId: digest
      tags: [peers]
      summary: Get the digest of all rows by bucket, with the version vector it was taken at.
      responses: *answers
  /v1/snapshot:
    servers: *peer
    get:
      operationId: snapshot
      tags: [peers]
      summary: Get everything a node without data needs, from one consistent view.
      responses: *answers
  /v1/pulse:
    servers: *peer
    get:
      operationId: peerPulses
      tags: [peers]
      summary: Get the recent activity of a node, second by second.
      description: Consoles show the sums of the cluster. A node requests the samples of its peers only while a console is open.
      parameters:
        - name: after
          in: query
          description: The samples numbered above this.
          schema: { type: integer, minimum: 0 }
      responses:
        "200":
          description: Up to five minutes of samples.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/PeerPulses" }
        "400": { $ref: "#/components/responses/Invalid" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "500": { $ref: "#/components/responses/Internal" }
        "503": { $ref: "#/components/responses/Unavailable" }
security:
  - {}
  - key: []
components:
  securitySchemes:
    key:
      type: http
      scheme: bearer
  parameters:
    team:
      name: team
      in: path
      required: true
      description: Name of a team, percent-encoded.
      example: science
      schema: { $ref: "#/components/schemas/Name" }
    confirm:
      name: Clawd-Confirm
      in: header
      description: With `credit`, the change may take or hide prepaid credit that customers have bought. Otherwise, such a change gets 409.
      schema: { type: string }
    prefer:
      name: Prefer
      in: header
      description: With `effects=none`, the node does not look for the effects of the change, and the response has no `Clawd-Effects`.
      schema: { type: string }
    dry_run:
      name: dry_run
      in: query
      description: Returns the effects and the errors of the change, and changes nothing.
      schema: { type: boolean }
    period_start:
      name: period_start
      in: query
      description: The start of a budget's period. With `period_end`, it replaces `from` and `to`. It must be midnight in `zone`.
      schema: { type: string, format: date-time }
    period_end:
      name: period_end
      in: query
      description: The end of that period, which is excluded. It must be midnight in `zone`.
      schema: { type: string, format: date-time }
    of_team:
      name: team
      in: query
      description: Only the usage that occurred in this team, or in one below it.
      schema: { $ref: "#/components/schemas/NamePrefix" }
    of_session:
      name: session
      in: query
      description: Only the usage of this session, such as one run of an agent. Usage whose details are off or have expired has no session.
      schema: { type: string, maxLength: 64 }
    of_provider:
      name: provider
      in: query
      description: Only the models of this provider. The prefix of a billed name says who that is, or else the maker of the model.
      schema: { $ref: "#/components/schemas/NamePrefix" }
    agent:
      name: agent
      in: path
      required: true
      description: Name of an agent, percent-encoded.
      example: agent:42
      schema: { $ref: "#/components/schemas/Name" }
    hold:
      name: id
      in: path
      required: true
      description: The id of a hold.
      example: HOLD_ID
      schema: { type: string, minLength: 1, maxLength: 128 }
    key:
      name: key
      in: path
      required: true
      description: A key of the store, percent-encoded except for slashes.
      example: config/models
      schema: { $ref: "#/components/schemas/Key" }
    prefix:
      name: prefix
      in: query
      description: Only names that begin with this.
      schema: { $ref: "#/components/schemas/NamePrefix" }
    after:
      name: after
      in: query
      description: Only names greater than this, the `next` of the page before.
      schema: { $ref: "#/components/schemas/NamePrefix" }
    limit:
      name: limit
      in: query
      description: Maximum number of entries.
      schema: { type: integer, minimum: 1, maximum: 1000, default: 100 }
    position:
      name: Clawd-After
      in: header
      description: |
        The `Clawd-Position` of the client's last response, or of several with commas between them. The node first fetches what it
        lacks of that position, so that the request sees everything that the client has written or seen, and a write wins over it.
        After a second, it answers 503 with the field `Clawd-After`, and the request has had no effect.
      schema: { type: string }
    replicas:
      name: replicas
      in: query
      description: |
        Answer when this many nodes, this one included, have the write on disk: a number, `majority` or `all`. If the cluster has too
        few members (400) or too few of them are alive (503), nothing is written. If they do not confirm within 5 seconds, the
        response is 504. With `majority`, the gets of a batch also read from a majority. A conditional write needs a majority
        in any case, unless the number is 1, which accepts a winner on each side of a partition.
      schema: { type: string, pattern: "^([0-9]+|majority|all)$" }
    read_replicas:
      name: replicas
      in: query
      description: |
        See each write that a majority of the nodes has confirmed. If too few nodes answer within 5 seconds, the response is 503. Not with watch.
      schema: { type: string, enum: [majority] }
    replay_only:
      name: Clawd-Replay-Only
      in: header
      description: |
        Asks only for the stored answer to the `Idempotency-Key`, for example to cancel a reservation whose answer was lost. If the
        node has no such answer, it responds with 404 and does nothing.
      schema: { type: string, enum: ["true"] }
    patience:
      name: Clawd-Patience
      in: header
      description: |
        States that a reservation with `call` can wait: for so many milliseconds if a rate denies it, and for 50 seconds if the
        open calls of a budget are in its way. The request itself waits only for its `wait_ms`. If the call has to wait longer,
        its denial has `wait_ms`, and does not count. Repeat the request with that parameter.
      schema: { type: integer, minimum: 0, maximum: 86400000 }
    turn_counts:
      name: Clawd-Turn-Counts
      in: header
      description: |
        For a model call that gets its reservation before its turn in a pool. Send it with both requests. The node then counts the
        call when the pool starts or refuses it, and not when it grants the reservation.
      schema: { type: string, enum: ["true"] }
    usage_age:
      name: Clawd-Usage-Age
      in: header
      description: |
        Marks a report of calls that have already happened, for example during an outage. The list has one item for each check or
        event: the milliseconds since the first call, a hyphen, and the milliseconds since the last call. Budgets take the whole
        amount, and a rate takes only what it has not refilled since. A batch with this header is never denied. It needs an
        `Idempotency-Key`, and must not be atomic.
      schema: { type: string, pattern: "^[0-9]+-[0-9]+( *, *[0-9]+-[0-9]+)*$" }
      example: 60000-250
    consume_money:
      name: Clawd-Consume
      in: header
      description: |
        Makes the events without `consume` take their prices from the agent's limits of money. Send it if you report their tokens
        yourself, with a limit of your own.
      schema: { type: string, enum: [money] }
    idempotency_key:
      name: Idempotency-Key
      in: header
      description: |
        Makes the call take effect once in the cluster, however often and at however many nodes it is made. What was
        answered with 2xx is remembered for 24 hours and given again, with `Idempotent-Replayed: true`; a denial or an
        error took nothing and is not remembered. Another request with the same key is a 422, one under way at this
        node a 409 with `Retry-After`. While two nodes cannot hear each other both may take; one takes it back later,
        both answers stay valid. The key is of the tenant; quotes around it are not part of it. The key of
        a reservation that begins with `clawd-retry:` lasts only ten minutes, or the first lifetime of the hold if that is longer.
        An answer with a new API key is not stored, so a repetition gets 409 instead.
      schema: { type: string, minLength: 1, maxLength: 257, pattern: '^([!-~]+|"[ -~]+")$' }
    attempt:
      name: attempt
      in: query
      description: |
        Which attempt this is, beginning with 1. A request that is tried again after a denial is the same wish: a pool
        counts it as demand once. It changes nothing else.
      schema: { type: integer, minimum: 1, maximum: 1000000 }
    wait_ms:
      name: wait_ms
      in: query
      description: |
        How long the call may wait for its tokens. The response is sent when they are available, or at once as a denial if they
        cannot be available in time. The calls of an agent that wait for the same limit pass in the order of their arrival.
      schema: { type: integer, minimum: 1, maximum: 60000 }
    deny_status:
      name: deny_status
      in: query
      description: Status of a denial, for gateways that take any other for a fault.
      schema: { type: integer, enum: [200, 403, 429], default: 429 }
    if_match:
      name: If-Match
      in: header
      description: |
        Write only if the current value has one of these entity tags; `*` = any value exists. A write to the store that
        does not list this header answers 400 to it, and to `If-None-Match`.
      schema: { type: string }
    if_none_match:
      name: If-None-Match
      in: header
      description: Write only if the current value has none of these entity tags; `*` = no value exists.
      schema: { type: string }
    read_if_match:
      name: If-Match
      in: header
      description: Return 412 if the current value has none of these entity tags.
      schema: { type: string }
    read_if_none_match:
      name: If-None-Match
      in: header
      description: Return 304 if the current value has one of these entity tags.
      schema: { type: string }
  headers:
    Clawd-Effects:
      description: |
        What the change has done in money, as a JSON array of `Effect` in ASCII. The header is absent if the change has no effects.
        An effect of the kind `not_shown` ends the array if the effects exceed 2 KiB, or if the node had no time to find them: a write
        waits at most a second for its effects, and a long series of writes spends a tenth of its time on them.
      schema: { type: string }
    Clawd-Decided:
      description: |
        In a cluster, `cluster` if the deciding node of each key has checked its condition, which then has one winner. `local` if such
        a node is out of reach: the condition of a write with `replicas=1` can then have several winners.
      schema: { type: string, enum: [cluster, local] }
    Clawd-Position:
      description: |
        What this response depends on, for `Clawd-After`; errors such as 404 and 412 have it, too. It is valid on every node. It consists
        of items `NAME.NUMBER` with commas between them. A client with parallel calls can join positions: of two items with one
        name, keep the longer one, or else the one that sorts later.
      schema: { type: string }
    Idempotent-Replayed:
      description: The answer is that of an earlier call with the same Idempotency-Key; nothing was taken.
      schema: { type: string, enum: ["true"] }
    RateLimit-Policy:
      required: true
      description: |
        The policy, by draft-ietf-httpapi-ratelimit-headers-11: `q` the capacity, `w` the seconds in which it refills.
        `clawd-unit` says that these are tokens and not requests.
      schema: { type: string }
      example: '"default";q=1000;w=3600;clawd-unit="llm-tokens"'
    RateLimit:
      required: true
      description: |
        `r` is the number of remaining tokens, and `t` the seconds in which this number is refilled: a client that spreads `r`
        over `t` stays within the rate. With `r=0`, `t` is the time until the next token.
      schema: { type: string }
      example: '"default";r=995;t=3582'
    Retry-After:
      required: true
      description: Seconds until the same call can pass, rounded up. `retry_after_ms` in the body is exact.
      schema: { type: string, pattern: "^[1-9][0-9]*$" }
    ETag:
      required: true
      description: Names the content, for If-Match and If-None-Match. Different contents have different entity tags.
      schema: { type: string }
  requestBodies:
    Message:
      required: true
      content:
        application/x-clawd-merge: {}
        application/json:
          schema: { type: object }
  responses:
    Unconfirmed:
      description: |
        The write is in effect, but fewer nodes than `replicas` asks for have confirmed it in time. The others receive it when they can.
        With the code `outcome_unknown`, a conditional write may or may not take effect.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    KeyReused:
      description: The Idempotency-Key was used for another request.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Invalid:
      description: Something in the request is wrong; `field` names it. Nothing was changed.
      content:
        application/problem+json:
          schema:
            allOf:
              - $ref: "#/components/schemas/Problem"
              - required: [detail, field]
    Forbidden:
      description: Not this peer, or not this message from it.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Unauthorized:
      description: |
        A valid API key is needed, and there was none in the request. The text is the same for no key, a wrong one, one
        that has expired and one that was revoked. A node that is not ready yet answers 503 instead, because it may not know the key.
      headers:
        WWW-Authenticate:
          description: Bearer.
          schema: { type: string }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Denied:
      description: The key's role may not do this; without keys, the request is from another user of the machine, from a page of another origin, or for a foreign host name.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Quota:
      description: The tenant has reached one of its quotas. No agent's limit was asked.
      headers:
        Retry-After:
          description: Seconds, when it is known.
          schema: { type: string }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    NotFound:
      description: Not found.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Conflict:
      description: The state of the thing forbids it.
      headers:
        Retry-After:
          description: Seconds, when it is known.
          schema: { type: string }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Unprocessable:
      description: Well-formed, but not as things are, an event too old or a currency other than the tenant's.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    TooLate:
      description: It expired more than five minutes ago.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Precondition:
      description: If-Match or If-None-Match does not hold.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    TooLarge:
      description: The body is larger than this route takes.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Unsupported:
      description: The body has a Content-Type or a Content-Encoding this route does not take.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Internal:
      description: An internal error. The log contains the cause under the request ID.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Unavailable:
      description: This node cannot do it now; another may.
      headers:
        Retry-After:
          description: Seconds.
          schema: { type: string }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
  # Each integer needs a format: generators assume 32 bits, which the milliseconds of a month exceed.
  # A choice of required members is in words: for anyOf beside properties, they generate no class.
  schemas:
    Name:
      type: string
      minLength: 1
      maxLength: 128
      pattern: '^[^\x00-\x1f\x7f]+$'
      description: |
        1 to 128 bytes of UTF-8 without control characters. Nothing new can be named `.` or `..`, which clients remove from
        paths.
    NamePrefix:
      type: string
      maxLength: 128
      pattern: '^[^\x00-\x1f\x7f]*$'
    Key:
      type: string
      minLength: 1
      maxLength: 1024
      pattern: '^[^\x00-\x1f\x7f]+$'
      description: 1 to 1024 bytes of UTF-8 without control characters.
    KeyPrefix:
      type: string
      maxLength: 1024
      pattern: '^[^\x00-\x1f\x7f]*$'
    Switch:
      type: string
      enum: ["", "1", "0", "true", "false"]
      description: Present without a value means on.
    Tokens:
      type: integer
      format: int64
      minimum: 1
      maximum: 9007199254
    By:
      oneOf:
        - { type: integer, format: int64, minimum: 1, maximum: 9007199254740992 }
        - { type: integer, format: int64, minimum: -9007199254740992, maximum: -1 }
    Instant:
      type: string
      format: date-time
    Problem:
      type: object
      required: [type, title, status]
      properties:
        type:
          type: string
          format: uri-reference
          description: about:blank, where the title says all; or a type of the RateLimit draft.
        title: { type: string }
        status: { type: integer, format: int64 }
        detail: { type: string }
        code:
          type: string
          description: |
            The cause, for programs: `event_too_old`, `event_in_future`, or `outcome_unknown` for a write that may take effect despite the error.
            `postponed` marks a 503 about one request, from a healthy node. `above_limit` marks a 400 for more than a limit ever allows.
            `takes_credit` marks a 409 for a change that needs the header `Clawd-Confirm`.
            Most problems have none, and later versions add values.
            The text of `detail` can change with any version.
        field:
          type: string
          description: What in the request was wrong, as a path into the body (`checks[3].tokens`), or the name of a parameter or a header.
        violated-policies:
          type: array
          items: { type: string }
          description: The policies that denied.
        request_id: { type: string }
    InlinePolicy:
      type: object
      additionalProperties: false
      required: [capacity, interval_seconds]
      description: |
        A limit that the caller sends. If a stored policy matches the agent, the call must fit both, unless the policy's field `inline`
        says otherwise. A token bucket needs `refill_rate`, and a window does not. Limits with the same `name` share their
        consumption, so a caller that changes the numbers keeps its level. Limits without a name count apart if their numbers differ,
        but fixed windows of one length count together. On a node, an agent has at most 8 limits for each name, 256 names, and 256
        limits without a name. `RateLimit-Policy` names the limit that decided.
      properties:
        capacity: { $ref: "#/components/schemas/Capacity" }
        refill_rate: { $ref: "#/components/schemas/RefillRate" }
        interval_seconds: { $ref: "#/components/schemas/IntervalSeconds" }
        algorithm: { $ref: "#/components/schemas/Algorithm" }
        name:
          type: string
          maxLength: 128
          description: |
            The limit counts only the calls that state this name, such as the name of a route. A node shows a name of more than 39
            bytes in a short form, which ends with a hash. If the name begins with `forget-idle:`, the nodes delete the limit's idle
            buckets, and their totals.
        independent:
          type: boolean
          description: |
            The agent's policy neither counts the call nor replaces the limit. Stops still apply. It needs a
            `name`, and goes neither with money, a model nor a reservation.
    Algorithm:
      type: string
      enum: [token-bucket, fixed-window, sliding-window]
      description: |
        How a limit returns its tokens. A `token-bucket`, the default, refills continuously. A `fixed-window` allows `capacity` in
        each interval, and intervals count from 1970. A `sliding-window` allows `capacity` in any span of `interval_seconds`.
        The two kinds of windows need no `refill_rate`. You cannot combine them with the mode `strict`, with a pool, or with
        `min_rate` and `max_rate`.
    Capacity:
      type: integer
      format: int64
      minimum: 1
      maximum: 9007199254
      description: Tokens the bucket holds, the largest burst.
    RefillRate:
      type: number
      exclusiveMinimum: 0
      maximum: 9007199254.740992
      description: |
        The number of tokens that refill in each `interval_seconds`, with up to six decimal places.
    IntervalSeconds:
      type: number
      exclusiveMinimum: 0
      maximum: 9007199254.740992
      description: |
        The time in which `refill_rate` refills, in seconds, with up to six decimal places.
    ConsumeRequest:
      type: object
      additionalProperties: false
      properties:
        tokens:
          oneOf:
            - $ref: "#/components/schemas/Tokens"
            - type: "null"
          description: Absent or null means 1.
        policy:
          oneOf:
            - $ref: "#/components/schemas/InlinePolicy"
            - type: "null"
        amounts:
          oneOf:
            - $ref: "#/components/schemas/Amounts"
            - type: "null"
        session:
          type: [string, "null"]
          maxLength: 64
          description: Whose call it is within the agent. Limits that count sessions need it.
        budget: { $ref: "#/components/schemas/RunBudget" }
        model: { type: [string, "null"], maxLength: 128, description: "The model of the call. Limits for certain models count only calls that name one." }
    Decision:
      type: object
      required: [allowed, agent, tokens, limit, remaining, retry_after_ms, reset_ms]
      properties:
        allowed: { type: boolean }
        agent: { type: string }
        tokens: { type: integer, format: int64, description: "Requested tokens." }
        limit: { type: integer, format: int64, description: "Capacity of the policy that answered." }
        remaining: { type: integer, format: int64, minimum: 0, description: "Whole tokens left." }
        retry_after_ms: { type: integer, format: int64, minimum: 0, description: "Until the same question can pass; 0 when allowed." }
        reset_ms: { type: integer, format: int64, minimum: 0, description: "Until the bucket is full." }
        next_token_ms: { $ref: "#/components/schemas/NextTokenMS" }
        reason: { type: string, description: "Why an operator stopped the agent; absent when a limit decided." }
        limits:
          type: array
          items: { $ref: "#/components/schemas/LimitState" }
          description: |
            Of an agent with several limits, what each says. `limit`, `remaining` and `reset_ms` are then those of the one that
            denied for longest, else of the one with the least left, in its unit and rounded down.
        binding:
          type: string
          description: The limit that denied for longest, as policy, slash, name.
    Denial:
      description: A problem of the type `quota-exceeded` that carries the decision, in which `allowed` is false.
      allOf:
        - $ref: "#/components/schemas/Problem"
        - $ref: "#/components/schemas/Decision"
        - type: object
          required: [detail, violated-policies]
          properties:
            retry_after_ms: { type: integer, format: int64, minimum: 1 }
            cause:
              type: string
              enum: [rate, holds, rights, budget, too_large, stopped, unpriced, unbounded, uncovered]
              description: |
                Why the hold of a model call or of a sidecar was denied; `detail` is then a message for the user. `rate`, `holds` (open
                holds are in the way) and `rights` can end at any moment. The others need the next period, another request or an operator.
            model_denial: { $ref: "#/components/schemas/ModelDenial" }
            wait_ms: { type: integer, format: int64, minimum: 1, description: "See the header `Clawd-Patience`." }
    ModelDenial:
      type: object
      required: [cause]
      description: What a program needs to act on the denial of a model call. A sidecar passes it on as `error.clawd`.
      properties:
        cause:
          type: string
          description: |
            The `cause` of the denial, or a more exact one: `run` and `credit` for those kinds of budgets, or `pool`. Later
            versions may add causes.
        agent: { type: string }
        limit: { type: string, description: "The limit that has denied the call, such as `pro/monthly`, or the name of a pool." }
        unit: { type: string, description: "The unit of that limit." }
        left: { type: string, description: "What that limit has left, as a decimal number." }
        renews_at: { type: string, format: date-time, description: "When a budget begins its next period, or when a rate has room." }
    Refusal:
      description: A decision, or a plain problem when no agent's limit was asked.
      anyOf:
        - $ref: "#/components/schemas/Denial"
        - $ref: "#/components/schemas/Problem"
    BatchRequest:
      type: object
      additionalProperties: false
      required: [checks]
      properties:
        atomic:
          type: boolean
          default: false
          description: All are taken, or none is.
        shared:
          type: boolean
          description: |
            The checks are unrelated calls. A check that has an error, or that could wait for a disk or a peer, takes nothing and gets
            `deferred: true`: send that call alone. Each other result has `window_seconds`, the `w` of RateLimit-Policy, and a denial
            has `violated-policies`.
        checks:
          type: array
          minItems: 1
          maxItems: 10000
          items: { $ref: "#/components/schemas/BatchCheck" }
    BatchCheck:
      type: object
      additionalProperties: false
      required: [agent]
      properties:
        agent: { $ref: "#/components/schemas/Name" }
        tokens:
          oneOf:
            - $ref: "#/components/schemas/Tokens"
            - type: "null"
          description: Absent or null means 1.
        policy:
          oneOf:
            - $ref: "#/components/schemas/InlinePolicy"
            - type: "null"
        amounts:
          oneOf:
            - $ref: "#/components/schemas/Amounts"
            - type: "null"
        session:
          type: [string, "null"]
          maxLength: 64
          description: Whose call it is within the agent. Limits that count sessions need it.
        budget: { $ref: "#/components/schemas/RunBudget" }
        model: { type: [string, "null"], maxLength: 128, description: "The model of the call. Limits for certain models count only calls that name one." }
    BatchResponse:
      type: object
      required: [allowed, results]
      properties:
        allowed:
          type: boolean
          description: Every check was allowed.
        results:
          type: array
          description: |
            In the order of the checks. When an atomic batch is denied nothing was taken, and every result says so; those
            whose limits all had room for the whole batch have `retry_after_ms` 0.
          items: { $ref: "#/components/schemas/Decision" }
        binding:
          type: integer
          format: int64
          minimum: 0
          description: Index of the denied check that will be grantable last, the limit to wait for. Absent when all were allowed.
    BatchRefusal:
      description: The decisions, or a plain problem when no agent's limit was asked.
      anyOf:
        - $ref: "#/components/schemas/BatchDenial"
        - $ref: "#/components/schemas/Problem"
    BatchDenial:
      description: A problem that carries the decisions.
      allOf:
        - $ref: "#/components/schemas/Problem"
        - $ref: "#/components/schemas/BatchResponse"
        - type: object
          required: [detail, violated-policies, binding]
    TeamSettings:
      type: object
      additionalProperties: false
      description: What is absent stays as it is.
      properties:
        budget:
          type: string
          description: |
            Budgets as `[UNIT=]AMOUNT/PERIOD[@ZONE]`, separated by commas, such as `1500/month`. They replace the present ones, and keep
            what was spent. A new budget is strict. The empty text is no budget.
        models: { type: array, maxItems: 64, items: { type: string }, description: "The only models that may be called. An empty list allows all." }
        ignore_usage: { type: boolean, description: "A new budget of money begins at zero, and not with what was billed in its period." }
        parent: { type: string, description: "The team above. The empty text is none." }
        renamed_from: { type: string, description: "The name that the team has so far." }
    MemberSettings:
      type: object
      additionalProperties: false
      description: What is absent stays as it is.
      properties:
        budget:
          type: string
          description: |
            Budgets as `[UNIT=]AMOUNT/PERIOD[@ZONE]`, separated by commas, such as `1500/month`. They replace the present ones, and keep
            what was spent. A new budget is strict. The empty text is no budget.
        models: { type: array, maxItems: 64, items: { type: string }, description: "The only models that may be called. An empty list allows all." }
        ignore_usage: { type: boolean, description: "A new budget of money begins at zero, and not with what was billed in its period." }
        new_key: { type: boolean, description: "Creates an API key of role `agent` for the member." }
        lead:
          type: boolean
          description: |
            Makes the new key that of the team's lead. Such a key reads the team and its usage, adds people with unused names with this
            route, and changes the budgets and the keys of its people with this route or a lineup. It calls no model.
    Team:
      type: object
      required: [name, budgets, spent, member_count]
      properties:
        name: { type: string }
        budget: { type: string, description: "The budgets of its policy, in the form that sets them." }
        models: { type: array, items: { type: string }, description: "The only models that it may call." }
        budgets: { type: array, items: { $ref: "#/components/schemas/Budget" } }
        spent: { $ref: "#/components/schemas/Money", description: "Billed in the team in this month of UTC." }
        incomplete: { type: boolean, description: "`spent` lacks usage that has no price." }
        parent: { type: string }
        currency: { type: string }
        member_count: { type: integer, format: int64 }
        members: { type: array, items: { $ref: "#/components/schemas/TeamMember" }, description: "Their spending adds up to that of the team." }
    TeamMember:
      type: object
      required: [name, budgets, spent, kind, keys]
      properties:
        name: { type: string }
        budget: { type: string, description: "The budgets of its policy, in the form that sets them." }
        models: { type: array, items: { type: string }, description: "The only models that it may call." }
        budgets: { type: array, items: { $ref: "#/components/schemas/Budget" } }
        spent: { $ref: "#/components/schemas/Money", description: "Billed in the team in this month of UTC." }
        incomplete: { type: boolean, description: "`spent` lacks usage that has no price." }
        kind: { type: string, enum: [agent, pattern, team, former], description: "A `former` member has left in this month." }
        match: { type: string }
        keys: { type: integer, format: int64, description: "The live API keys for just this member." }
        removal_at: { type: string, format: date-time, description: "The member is suspended, and is removed at this time." }
        spent_outside: { $ref: "#/components/schemas/Money", description: "What a team has spent this month while it was not below this one." }
    TeamList:
      type: object
      required: [teams]
      properties:
        teams: { type: array, items: { $ref: "#/components/schemas/Team" } }
        next: { $ref: "#/components/schemas/Next" }
        without_budget: { type: array, items: { type: string }, description: "The members that no budget limits although others have one." }
        broken_references:
          type: array
          description: The first 100 members and API keys that simultaneous changes have left without their team or budget. Their calls are denied.
          items: { $ref: "#/components/schemas/BrokenReference" }
    BrokenReference:
      type: object
      required: [name, cause, repair]
      properties:
        name: { type: string, description: "The member, or the agents of the key." }
        key: { type: string, description: "The ID of the API key, if the reference is that of a key." }
        cause: { type: string }
        repair: { type: string, description: A command of clawd that ends the denial. }
    Change:
      type: object
      additionalProperties: false
      properties:
        rename:
          type: object
          additionalProperties: { type: string }
          description: New names of policies by their old ones. A renamed policy keeps its children, and what they have spent together.
        put: { type: array, items: { $ref: "#/components/schemas/Policy" } }
        delete: { type: array, items: { $ref: "#/components/schemas/Name" } }
        recount: { type: boolean, description: "Adds to each budget of money what it lacks of the bill of its period. It goes with nothing else." }
        revoke_keys: { type: boolean, description: "Revokes the API keys of each deleted member." }
        reset:
          type: object
          additionalProperties: false
          required: [owner]
          description: Makes the budgets of one agent or team forget what was spent in their period. It goes with nothing else.
          properties:
            owner: { $ref: "#/components/schemas/Name" }
            scope: { type: string, enum: [agent, group], description: "Default: `group` for the name of a team." }
            teams: { type: boolean, description: "Resets the owner as an agent and, if it is a team, as that team." }
            deletes: { type: boolean, description: "Asks for the effects of deleting the agent instead. Only for dry runs, with the scope `agent`." }
        prices:
          type: array
          items: { $ref: "#/components/schemas/PriceInput" }
          description: Versions of prices to publish, each with its `model`. Only for `/v1/effects`, and not with policies or a reset.
        corrected_prices:
          type: array
          items: { $ref: "#/components/schemas/PriceInput" }
          description: Corrections of versions, under the same conditions as `prices`.
    Changed:
      type: object
      required: [effects]
      properties:
        effects: { type: array, items: { $ref: "#/components/schemas/Effect" } }
        key: { $ref: "#/components/schemas/APIKeyRecord", description: "The new key of a member. It is not shown again." }
        keys: { type: array, items: { $ref: "#/components/schemas/APIKeyRecord" }, description: "The new keys of a lineup. They are not shown again." }
        sidecar: { $ref: "#/components/schemas/Sidecar" }
        key_file: { type: string, description: "If there is just one new key: that key with its base URLs, as lines for a shell." }
        edits: { type: array, items: { $ref: "#/components/schemas/Edit" }, description: "Each policy that differs afterwards." }
    Sidecar:
      type: object
      description: Where new keys work. Absent if the node knows of no sidecar.
      properties:
        url: { type: string, description: "The node's setting `advertise_sidecar`." }
        port: { type: integer, format: int64, description: "The port of the sidecar on the node's host." }
        console: { type: boolean, description: "The sidecar serves the console to members." }
        contact: { type: string, description: "The node's setting `sidecar_contact`." }
        providers: { type: array, items: { type: string } }
    Edit:
      type: object
      required: [kind, name]
      properties:
        kind: { type: string, description: "`created`, `added`, `moved`, `renamed`, `changed`, `suspended`, `resumed` or `removed`. Later versions may add others." }
        name: { type: string }
        detail: { type: string, description: "The values before and after the change, for people." }
    Lineup:
      type: object
      additionalProperties: false
      description: What is absent stays as it is.
      properties:
        teams: { type: array, maxItems: 10000, items: { $ref: "#/components/schemas/LineupTeam" }, description: "They are created if they do not exist." }
        members: { type: array, maxItems: 10000, items: { $ref: "#/components/schemas/LineupMember" } }
        add: { type: boolean, description: "`members` may name people who are no members yet." }
        remove: { type: array, maxItems: 10000, items: { $ref: "#/components/schemas/Name" }, description: "Members to remove with their keys." }
        suspend: { type: array, maxItems: 10000, items: { $ref: "#/components/schemas/Name" }, description: "People to suspend, as with `prune`. Only `POST /v1/agents/{agent}/resume` ends such a suspension." }
        prune: { type: boolean, description: "Suspends all people of all teams that `members` lacks, and removes them after seven days. Patterns stay." }
        default_budget: { type: string, description: "The budget of each new member for which `members` states none." }
        keys:
          type: string
          enum: ["", added, all, replace]
          description: Who among `members` gets an API key. `replace` is like `all`, and revokes their other keys. By default, nobody does.
        currency: { type: string, maxLength: 3, description: "The currency of the budgets. It must be that of the prices." }
    LineupTeam:
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name: { $ref: "#/components/schemas/Name" }
        budget: { type: string, description: "As in `TeamSettings`." }
    LineupMember:
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name: { $ref: "#/components/schemas/Name" }
        team: { type: string }
        budget: { type: string, description: "As in `MemberSettings`." }
        models: { type: array, maxItems: 64, items: { type: string }, description: "As in `MemberSettings`." }
    Effect:
      type: object
      required: [kind, owner, text]
      properties:
        kind:
          type: string
          description: |
            `leaves_team`, `limit_ends`, `limit_changes`, `more_models`, `usage_ignored`, `usage_counted`, `forgets`, `revokes_keys`,
            `no_key`, `bill_rises`, `bill_falls`, `bill_stays`, `stops`, `no_effect`, `no_budget`, `key_stays`,
            `destroys_credit`, `takes_credit`, `causes_debt`, `not_shown`, `not_undone`, `moves_agents`, `other_limit`, `denies` or `replaces_inline`.
            Later versions may add others.
        owner: { type: string, description: "The agent, the policy, the team or the model that the effect is about." }
        team: { type: string, description: "The team that it leaves, or whose spending a reset forgets." }
        text: { type: string, description: "One sentence for people." }
        amount: { $ref: "#/components/schemas/Money", description: "The money that the text names as spent or destroyed, or the new amount of a bill." }
        lifts: { type: boolean, description: "Calls can pass afterwards that a limit would have denied." }
    Policy:
      type: object
      additionalProperties: false
      description: |
        A policy sets the limits of the agents whose names it matches. `capacity` with `refill_rate` defines a bucket that refills,
        and `capacity` with `window` defines a budget. A policy that has `limits` or a `parent` needs no `capacity`. A call must
        pass all limits of the policy and of its parent policies. If one limit denies the call, the call takes nothing from any
        limit.
      properties:
        name:
          allOf: [{ $ref: "#/components/schemas/Name" }]
          description: |
            The same name as in the path of the URL. You can leave it out of the body of a request.
        match:
          type: string
          maxLength: 128
          description: |
            The pattern for the names of agents. `*` matches any sequence of bytes, including `:` and `/`, and `?` matches one byte.
            Without a pattern, the policy matches the agent that has the same name as the policy.
        capacity:
          type: integer
          format: int64
          minimum: 0
          maximum: 1000000000000
          description: |
            The size of the bucket in tokens, at most 9007199254. If the policy has a `window`, this is instead the budget for
            each period, and can be larger. A capacity of 0 with a `refill_rate` or a `window` denies every call. Without those
            two fields, 0 is the same as leaving the capacity out, provided that the policy has `limits` or a `parent`.
            Otherwise, it denies every call, too.
        refill_rate: { $ref: "#/components/schemas/RefillRate" }
        interval_seconds: { $ref: "#/components/schemas/IntervalSeconds" }
        algorithm:
          allOf: [{ $ref: "#/components/schemas/Algorithm" }]
          description: |
            The algorithm for the policy's `capacity`. It is also the default for each entry of `limits` that refills.
        durability:
          type: string
          enum: [async, reserve, sync]
          description: |
            What a crash of a node can lose. With `async`, the default, a crash loses about 100 ms of consumption. With `reserve`,
            it loses nothing, but the node may count a little too much afterwards. With `sync`, it loses nothing, but each answer
            waits for the disk. A limit with the mode `strict` never uses `async`. Its default is `reserve`, or `sync` if the
            limit is `prepaid`.
        floor:
          type: integer
          format: int64
          minimum: 0
          maximum: 9007199254
          description: |
            The maximum debt in tokens. Debt arises when a node learns of consumption too late to deny it. The default is the
            capacity, and in a cluster about one capacity for each other node. 0 forgives all debt.
        forget_idle:
          type: boolean
          description: >-
            Whether the nodes delete an agent and its lifetime total once it has been idle for a day and its bucket is
            full. Use it for limits per address or per request. Bills and running budgets stay. Default: false.
        inline:
          type: string
          enum: [both, policy, request]
          description: >-
            What applies if a request brings its own limit. With `both`, the call must fit that limit and this policy. With `policy`,
            this policy replaces the limit, and with `request`, the limit replaces this policy. Answers omit `both`. A write that
            omits the field keeps `policy`, which a new policy also takes from its parent. Otherwise, the write stores `both`.
        allow_inline:
          type: boolean
          description: "`true` is another spelling of `inline: request`. Answers have both spellings."
        minority:
          type: string
          enum: ["", hold]
          description: |
            In a network partition, the smaller side at first uses only its own share of the limit. By default, it begins to use the
            whole limit after 5 minutes. With `hold`, it keeps to its share until the partition ends.
        pool:
          type: string
          maxLength: 128
          description: |
            The pool from which the agents of this policy refill. `capacity` is then the largest burst of one agent, and the pool
            sets each agent's rate, up to `max_rate`. If no pool has this name, the policy's own rate applies.
        guarantee:
          allOf: [{ $ref: "#/components/schemas/PerSecond" }]
          description: |
            The tokens per second that an agent can always get from a pool. If the policy names a `pool`, the default is the
            rate at which the policy's bucket refills. If it names none, a stated guarantee applies in each pool that has an
            `upstream`, and by default there is no guarantee.
        weight:
          allOf: [{ $ref: "#/components/schemas/PerSecond" }]
          description: |
            How much of a pool's spare capacity an agent gets, compared with other agents. An agent with the weight 2 gets twice
            as much as one with the weight 1. If the policy names a `pool`, the default is the policy's `guarantee`. If it names
            none, the default is 1, and the weight applies in each pool that has an `upstream`.
        min_rate:
          allOf: [{ $ref: "#/components/schemas/PerSecond" }]
          description: |
            The lowest refill rate of an agent whose rate adapts to demand. Without a pool, `min_rate` cannot exceed the policy's
            own rate, which is also the default.
        max_rate:
          allOf: [{ $ref: "#/components/schemas/PerSecond" }]
          description: |
            The highest refill rate of an agent whose rate adapts to demand. Without a pool, `max_rate` cannot be below the policy's
            own rate, which is also the default.
        max_holds:
          type: integer
          format: int64
          minimum: 0
          maximum: 10000
          description: How many reservations of one agent may be open at once; 10,000 when absent or 0.
        on_expiry:
          type: string
          enum: ["", estimate, cancel]
          description: |
            What happens to the tokens of a reservation that expires. With `estimate`, all reserved tokens count as used. With
            `cancel`, the tokens that were not reported as used are returned. The default is `cancel` for a reservation of prepaid
            credit, except for batches and background calls, and otherwise `estimate`. A request for a reservation can override this field.
        window: { $ref: "#/components/schemas/Window" }
        rollover:
          allOf: [{ $ref: "#/components/schemas/LimitAmount" }]
          description: |
            The largest unused amount that a budget carries over into the next period. The unused amounts of the last three periods
            add up, to at most this amount. The field requires a `window`.
        since:
          type: string
          format: date-time
          description: |
            The time from which unused amounts carry over. The node sets this field when it first stores the limit with a
            `rollover`, and keeps it when you change the limit.
        warn_at:
          type: array
          maxItems: 4
          items: { type: number, exclusiveMinimum: 0, maximum: 1 }
          description: |
            The fractions of the limit at which the node warns, in ascending order, such as 0.8. A warning appears in the field
            `warned` of responses. Once per period, it also appears as a key under `clawd/warnings/` on the change stream. If the
            list contains 1, a budget also reports its first denial.
        on_exhaustion:
          type: string
          enum: ["", deny, throttle, allow_and_flag]
          description: |
            What happens to calls once the limit is exhausted. With `deny`, the default, the node denies them. With `throttle`,
            calls still pass at the rate `throttle_rate`, and count as debt. With `allow_and_flag`, all calls pass and count as
            debt, and the response has the field `flagged`.
        throttle_rate:
          allOf: [{ $ref: "#/components/schemas/LimitAmount" }]
          description: |
            The amount per second that still passes once the limit is exhausted, if `on_exhaustion` is `throttle`.
        shadow:
          type: boolean
          description: |
            The limit records which calls it would deny, but allows them. If you set this field on a policy, it applies to all
            limits of the policy.
        mode:
          type: string
          enum: [eventual, strict]
          default: eventual
          description: |
            With `strict`, the nodes divide the limit among themselves, so that together they admit no more than the limit, even
            during a partition or after a crash. A node admits a call only from its own part, called its rights. If the remaining
            rights are on nodes that it cannot reach, it denies the call with the reason `rights_elsewhere`. If you set this field
            on a policy, it applies to all limits of the policy. You cannot combine `strict` with `shadow`, `on_exhaustion`, pools,
            adaptive rates or `inline: request`.
        limits:
          type: array
          maxItems: 8
          items: { $ref: "#/components/schemas/Limit" }
          description: |
            Further limits, in addition to `capacity`.
        parent:
          type: string
          maxLength: 128
          description: |
            The name of the parent policy, which must exist. The limits of the parent count all agents below the parent together,
            unless a limit has the scope `agent` or `session`. A policy and its chain of parents can be at most 6 policies, with 16
            limits in all.
        team:
          type: boolean
          description: Makes the policy a team even while it is the parent of no other policy. A team needs no limit.
        allowed_models:
          type: array
          minItems: 1
          maxItems: 64
          items: { type: string, minLength: 1, maxLength: 128 }
          description: |
            The only models that the agents of this policy, and of those below it, may call: patterns such as `openai/gpt-5*`. A call
            that names another model gets 403.
        envoy:
          type: object
          additionalProperties: false
          description: |
            Marks a policy for descriptors of Envoy. The wildcards in `match` then do not match `/`. If several such patterns match
            a descriptor, the node finds the first entry in which the patterns differ, and uses the pattern that is more specific in
            that entry.
          properties:
            always:
              type: string
              enum: [allow, deny]
              description: |
                The node always allows, or always denies, the matching descriptors, and does not count them.
            replaces:
              type: array
              maxItems: 64
              items: { type: string, minLength: 1, maxLength: 128 }
              description: |
                The names of other policies. If this policy matches a descriptor of a request, those policies do not apply to the
                request.
            fixed_window:
              type: boolean
              description: |
                An older spelling of `algorithm: fixed-window`, which turns each refilling limit into a fixed window: the whole `refill_rate` arrives at once, at each multiple of
                `interval_seconds` since 1970. For windows of up to a minute, the default `floor` is four times the capacity. You
                cannot combine this field with a strict limit, a pool or an adaptive rate.
            alias:
              type: string
              maxLength: 2048
              description: |
                A second pattern, which `clawd policy import` sets if a descriptor is too long for the name of an agent. The
                node abbreviates such names, so the policy needs one pattern for the descriptors and one for the abbreviated
                names. You do not need to set this field.
            imported:
              type: boolean
              description: |
                Makes the node respond as envoyproxy/ratelimit does: the response adds no HTTP headers, and gives the limit the name
                in `envoy.name`. An import with `--prune` deletes such a policy if the files of its domain no longer contain it.
            name:
              type: string
              maxLength: 128
              description: The name of an imported limit in its file.
    TokenClasses:
      type: object
      additionalProperties: false
      description: Parts of the tokens, for limits that distinguish classes.
      properties:
        input_tokens: { type: [integer, "null"], format: int64, minimum: 0, maximum: 9007199254, description: "Of the tokens, including cached ones." }
        cached_input_tokens: { type: [integer, "null"], format: int64, minimum: 0, maximum: 9007199254, description: "Of the input tokens." }
        output_tokens: { type: [integer, "null"], format: int64, minimum: 0, maximum: 9007199254, description: "Of the tokens." }
    Weights:
      type: object
      additionalProperties: false
      description: |
        How much one token of each class counts against a limit. You can give a weight only to the classes that the limit's unit
        counts.
      properties:
        input: { type: number, minimum: 0, maximum: 100, default: 1, description: "An input token that was not cached." }
        cached: { type: number, minimum: 0, maximum: 100, default: 1 }
        output: { type: number, minimum: 0, maximum: 100, default: 1 }
    Limit:
      type: object
      additionalProperties: false
      required: [name, capacity]
      description: One limit of a policy. It refills, has a window, is prepaid, or counts open reservations.
      properties:
        name:
          type: string
          pattern: "^[A-Za-z0-9._-]{1,32}$"
          description: |
            The name of the limit within its policy. The name `capacity` is reserved: responses use it to show that the policy's own
            capacity is 0.
        unit: { $ref: "#/components/schemas/Unit" }
        scope:
          type: string
          enum: ["", agent, session, group]
          description: |
            Whom the limit counts: each agent separately, each session of an agent separately, or all agents under the policy
            together (`group`). The default is `agent` in the policy that matches the agent, and `group` in its parent policies.
        capacity:
          allOf: [{ $ref: "#/components/schemas/LimitAmount" }]
          description: |
            The size of the bucket or, with `window`, the budget for each period. The amount must be a whole number, unless the unit
            is money. A capacity of 0 denies every call, and needs no refill or window.
        refill_rate:
          allOf: [{ $ref: "#/components/schemas/LimitAmount" }]
          description: |
            The amount that refills in each `interval_seconds`.
        interval_seconds: { $ref: "#/components/schemas/IntervalSeconds" }
        algorithm: { $ref: "#/components/schemas/Algorithm" }
        weights: { $ref: "#/components/schemas/Weights" }
        unknown_cost:
          type: string
          enum: ["", deny, assume, allow]
          description: |
            What a limit of money does with a model call whose cost is unknown. That is the case if the model has no price.
            Under a strict limit, it is also the case if the call's cost has no upper bound.
            The default is `deny`. With `assume`, the node allows such a call, and reserves a cautious guess of its cost. With
            `allow`, the node lets it pass, so it can exceed the limit.
        prepaid:
          type: boolean
          description: Makes the limit a balance without a window or a refill. It begins with `capacity`, and top-ups add to it.
        allowance:
          type: boolean
          description: |
            Makes a monthly budget of money pay before the prepaid limit of money in the same policy. Only the two together deny a call.
            It does not go with `rollover`, `models` or the mode `strict`.
        per_run:
          type: boolean
          description: |
            Makes the limit a budget that each run of an agent gets once. A run is a session of up to 24 hours. The node adds the scope
            `session` and a daily window. The limit cannot be strict.
        models:
          type: array
          maxItems: 16
          items: { type: string, minLength: 1, maxLength: 128 }
          description: |
            Patterns such as `gpt-5*`. The limit then counts only calls of these models, in any letter case and with any prefix of a provider.
        window: { $ref: "#/components/schemas/Window" }
        rollover:
          allOf: [{ $ref: "#/components/schemas/LimitAmount" }]
          description: As `rollover` of a policy, for this limit only.
        since:
          type: string
          format: date-time
          description: |
            The time from which unused amounts carry over. The node sets this field when it first stores the limit with a
            `rollover`, and keeps it when you change the limit.
        warn_at:
          type: array
          maxItems: 4
          items: { type: number, exclusiveMinimum: 0, maximum: 1 }
          description: As `warn_at` of a policy, for this limit only.
        on_exhaustion:
          type: string
          enum: ["", deny, throttle, allow_and_flag]
          description: As `on_exhaustion` of a policy, for this limit only.
        throttle_rate:
          allOf: [{ $ref: "#/components/schemas/LimitAmount" }]
          description: |
            The amount per second that still passes once the limit is exhausted, if `on_exhaustion` is `throttle`.
        shadow:
          type: boolean
          description: |
            The limit records which calls it would deny, but allows them. If you set this field on a policy, it applies to all
            limits of the policy.
        mode:
          type: string
          enum: [eventual, strict]
          default: eventual
          description: As `mode` of a policy, for this limit only.
    Window:
      type: object
      additionalProperties: false
      required: [unit]
      description: |
        A calendar period. In a time zone with daylight saving time, a day can have 23 or 25 hours. When the clocks go back, one
        local hour occurs twice, and an hourly budget renews for each of the two.
      properties:
        unit: { type: string, enum: [hour, day, week, month] }
        zone: { type: string, description: "IANA time zone such as Europe/Berlin; UTC when absent." }
        anchor: { $ref: "#/components/schemas/WindowAnchor" }
    WindowAnchor:
      type: object
      additionalProperties: false
      description: |
        When periods begin. Default: midnight, Monday, the first of the month. You can state only what is shorter than the
        period: a daily window can have an `hour` and a `minute`, but no `day`.
      properties:
        day: { type: integer, format: int64, minimum: 0, maximum: 31, description: "The day of the month. In a month that has fewer days, the period begins on the last day." }
        weekday: { type: integer, format: int64, minimum: 0, maximum: 7, description: "1 is Monday." }
        hour: { type: integer, format: int64, minimum: 0, maximum: 23 }
        minute: { type: integer, format: int64, minimum: 0, maximum: 59 }
    Unit:
      type: string
      enum: [tokens, requests, money, concurrency, input_tokens, cached_tokens, output_tokens]
      description: |
        What a limit counts. The default is `tokens`. `requests` counts calls, `money` counts the tenant's currency, and
        `concurrency` counts open reservations.
    LimitAmount:
      oneOf:
        - { type: number, minimum: 0 }
        - { type: string, pattern: "^[0-9]+(\\.[0-9]+)?$" }
      description: |
        An amount with up to nine decimal places. In responses, an amount of money is a decimal string.
    NextTokenMS:
      type: integer
      format: int64
      minimum: 1
      description: The time until `remaining` rises. Only a sliding window that is not full has it.
    LimitState:
      type: object
      required: [policy, name, scope, unit, limit, remaining, retry_after_ms, reset_ms, would_allow]
      description: What one of several limits says to a call.
      properties:
        policy: { type: string, description: "The policy that the limit is of." }
        name: { type: string, description: "`capacity` is the policy's own." }
        scope: { type: string, enum: [agent, session, group] }
        unit: { $ref: "#/components/schemas/Unit" }
        limit:
          allOf: [{ $ref: "#/components/schemas/LimitAmount" }]
          description: With what earlier periods left.
        remaining: { $ref: "#/components/schemas/LimitAmount" }
        retry_after_ms: { type: integer, format: int64, minimum: 0, description: "Until the limit alone lets the call pass." }
        reset_ms: { type: integer, format: int64, minimum: 0, description: "Until all of it is there again." }
        window_ms: { type: integer, format: int64, minimum: 1, description: "The time in which the whole limit refills. Absent if it never does." }
        fixed: { type: boolean, description: "The limit refills at once: after `reset_ms`, and then after each window." }
        next_token_ms: { $ref: "#/components/schemas/NextTokenMS" }
        currency: { type: string, description: "Of a limit of money." }
        period: { type: string, description: "Of a budget: `hour`, `day`, `week`, `month`, `run`, or `none` if it is prepaid. Only views of agents and warnings have it." }
        topped_up: { $ref: "#/components/schemas/BudgetAmount" }
        models: { type: array, items: { type: string }, description: "The limit counts only calls of these models." }
        exhausted_at:
          type: string
          format: date-time
          description: When a budget is exhausted at its recent average rate, if that is before its period ends. Only views of agents and warnings have it.
        would_allow: { type: boolean, description: "The limit alone lets the call pass." }
        mode: { type: string, enum: [strict], description: "The limit is never exceeded. A client must not grant its tokens while no node responds." }
        shadow: { type: boolean, description: "The limit decides and records, and never denies." }
        flagged: { type: boolean, description: "The call passed beyond the limit, as debt." }
        throttled: { type: boolean, description: "The call passed beyond the limit, within the throttle's rate." }
        shadow_denied: { type: boolean, description: "The call passed only since the limit is a shadow." }
        warned: { type: number, description: "The greatest fraction of `warn_at` that is consumed." }
        reason:
          type: string
          enum: [rights_elsewhere, no_rights]
          description: |
            Why a strict limit denied the call although it may not be exhausted. `rights_elsewhere`: other nodes have the rights.
            `no_rights`: this node may not use the limit, because its data directory was copied or restored, or the members are changing.
        remedy: { type: string, description: "Only in explanations: what to do if a strict budget has more left than the nodes have rights to." }
        elsewhere:
          type: array
          description: The nodes that may have the rights that the call lacks.
          items: { $ref: "#/components/schemas/RightsHolder" }
        rights:
          type: array
          description: The rights of each node to a strict limit, the responding node first. Only explanations have them.
          items: { $ref: "#/components/schemas/RightsHolder" }
    RightsHolder:
      type: object
      required: [node]
      properties:
        node: { type: string, description: The node's ID. }
        name: { type: string, description: "The node's name, in explanations." }
        remaining:
          allOf: [{ $ref: "#/components/schemas/LimitAmount" }]
          description: What it had left when it was asked; missing if it did not answer.
        remedy: { type: string, description: Present if the node was forgotten with its rights. It says how to make them usable again. }
    Amounts:
      type: object
      additionalProperties: false
      description: What a call takes, by what limits count. What an agent has no limit for is counted nowhere.
      properties:
        tokens:
          type: [integer, "null"]
          format: int64
          minimum: 0
          maximum: 9007199254
          description: Instead of `tokens` beside it; may be 0. The default is the sum of input and output.
        input_tokens: { type: [integer, "null"], format: int64, minimum: 0, maximum: 9007199254, description: "Of the tokens, including cached ones." }
        cached_input_tokens: { type: [integer, "null"], format: int64, minimum: 0, maximum: 9007199254, description: "Of the input tokens." }
        output_tokens: { type: [integer, "null"], format: int64, minimum: 0, maximum: 9007199254, description: "Of the tokens." }
        requests:
          type: [integer, "null"]
          format: int64
          minimum: 0
          maximum: 1000000
          description: Absent means 1.
        money:
          oneOf:
            - $ref: "#/components/schemas/LimitAmount"
            - type: "null"
          description: Of the tenant's currency, as a decimal string; absent means 0.
    PerSecond:
      type: number
      minimum: 0
      maximum: 9007199254.740992
      description: Tokens a second, exact to six digits after the point.
    Pool:
      type: object
      additionalProperties: false
      description: Needs `capacity_per_second`, `hard_max`, or `upstream`.
      properties:
        name:
          allOf: [{ $ref: "#/components/schemas/Name" }]
          description: |
            The same name as in the path of the URL. You can leave it out of the body of a request.
        capacity_per_second:
          allOf: [{ $ref: "#/components/schemas/PerSecond" }]
          description: |
            The tokens per second that the downstream service can process. Without this field, the nodes estimate the capacity from
            your reports of latency and errors, up to `hard_max`.
        max_queue_delay_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 60000
          description: |
            How long a request may wait in the queue of the downstream service. The default is 500. With a lower value, the pool
            throttles more. If several agents use the pool, requests within their agent's guarantee may always wait 30 ms.
        hard_max:
          allOf: [{ $ref: "#/components/schemas/PerSecond" }]
          description: |
            Reports of latency and errors can raise the estimated capacity above `capacity_per_second`, up to this value.
        tuner:
          type: string
          enum: ["", "off", shadow, "on"]
          description: Whether the pool adjusts its own settings within fixed bounds; `shadow` only reports what it would choose.
        upstream:
          type: string
          maxLength: 128
          description: |
            Makes the pool a queue in front of a server. Give the name by which a sidecar, an SDK or a middleware calls that
            server, such as `ollama`. The pool finds out by itself how many model calls the server can take. Two other fields
            then have another meaning. `capacity_per_second` is an upper bound on the tokens, and the tokens of a whole minute
            may be used at once. `max_queue_delay_ms` is the longest time that a call waits in this queue. By default, a call
            waits until its client gives up.
        models:
          type: string
          description: |
            Patterns of the upstream's models, with spaces between them. The pool then queues only calls of these models. A pool
            without this field queues the upstream's other calls.
        max_calls: { type: integer, format: int64, minimum: 0, maximum: 4096, description: An upper bound of the calls that are open at the upstream. }
        learn_slots:
          type: boolean
          description: |
            The pool learns how many requests of middlewares may be open at once, as with `--capacity auto`. Without
            `max_queue_delay_ms`, those requests wait for 500 ms. The field needs `upstream`, and you cannot combine it with
            `max_calls` or `models`.
        lend_all: { type: boolean, description: "By default, the queue keeps some capacity free for agents that call rarely, such as chats. With this field, any call can use that capacity." }
    Turn:
      type: object
      additionalProperties: false
      required: [id, state]
      properties:
        id: { type: string, minLength: 1, maxLength: 64, description: Differs between the calls of the agent. }
        state: { type: string, enum: [waiting, running, ended] }
        upstream: { type: string, maxLength: 128 }
        model: { type: string, maxLength: 128 }
        stream: { type: boolean }
        input_tokens:
          type: integer
          format: int64
          minimum: 0
          maximum: 9007199254
          description: An estimate until the call ends, and then its input without cached tokens.
        output_tokens: { type: integer, format: int64, minimum: 0, maximum: 9007199254 }
        bytes: { type: integer, format: int64, minimum: 0, maximum: 1073741824, description: The memory that the waiting call occupies in a proxy. }
        generating: { type: boolean, description: The first token of the stream has arrived. Send this at once. }
        status: { type: integer, format: int64, minimum: 0, maximum: 999, description: The status of the upstream's answer. }
        headers:
          type: object
          maxProperties: 64
          additionalProperties: { type: string }
          description: That answer's `retry-after` and its headers with `ratelimit` in their names, in lower case.
    TurnAnswer:
      type: object
      additionalProperties: false
      required: [state]
      properties:
        state:
          type: string
          enum: [waiting, running, ended, busy, no_pool]
          description: With `busy`, the call cannot start in time. With `no_pool`, it needs no turn.
        pool: { type: string }
        detail: { type: string }
        retry_after_ms: { type: integer, format: int64 }
    PoolQueue:
      type: object
      additionalProperties: false
      description: The state of a pool with an upstream. A capacity of 0 means that no limit is known.
      properties:
        node: { type: string, description: The node that keeps the queue. The totals begin when it takes the queue over. }
        slots: { type: integer, format: int64 }
        tokens_per_minute: { type: number }
        requests_per_minute: { type: number }
        keeps_room: { type: boolean, description: A slot stays free for light users. }
        learned_slots:
          type: object
          additionalProperties: false
          description: The present limit for the requests of middlewares, if the pool has `learn_slots`. The `slots` above include it.
          properties:
            slots: { type: integer, format: int64, description: 0 means that there is no limit yet. }
            reason:
              type: string
              description: "Why the slots have last changed: `starting`, `watching`, `overload`, `measuring`, `measured`, `raised` or `lowered`."
            detail: { type: string, description: The reason in words. }
        limits_nothing:
          type: boolean
          description: The pool has had requests of middlewares in the last 15 minutes, and neither states a capacity nor learns one.
        running: { type: integer, format: int64 }
        waiting: { type: integer, format: int64 }
        longest_wait_ms: { type: integer, format: int64 }
        started: { type: integer, format: int64 }
        refused: { type: integer, format: int64, description: By the pool. }
        rejected: { type: integer, format: int64, description: "By the upstream, with 429 or 503." }
        waited_seconds: { type: number }
        agents:
          type: array
          description: The `top` agents with the most calls.
          items:
            type: object
            additionalProperties: false
            properties:
              agent: { type: string }
              team: { type: string }
              running: { type: integer, format: int64 }
              waiting: { type: integer, format: int64 }
              longest_wait_ms: { type: integer, format: int64 }
        models:
          type: array
          description: What the pool has learned about each model. The capacities above are their sums, within what the pool states.
          items:
            type: object
            additionalProperties: false
            properties:
              model: { type: string }
              slots: { type: integer, format: int64 }
              keeps_room: { type: boolean }
              tokens_per_minute: { type: number }
              input_tokens_per_minute: { type: number }
              output_tokens_per_minute: { type: number }
              requests_per_minute: { type: number }
              running: { type: integer, format: int64 }
              waiting: { type: integer, format: int64 }
    PoolList:
      type: object
      required: [pools]
      properties:
        pools:
          type: array
          items: { $ref: "#/components/schemas/Pool" }
        next: { $ref: "#/components/schemas/Next" }
    PoolState:
      type: object
      additionalProperties: false
      required: [status]
      properties:
        name: { $ref: "#/components/schemas/Name" }
        capacity_per_second: { $ref: "#/components/schemas/PerSecond" }
        max_queue_delay_ms: { type: integer, format: int64, minimum: 0 }
        hard_max: { $ref: "#/components/schemas/PerSecond" }
        tuner: { type: string }
        upstream: { type: string }
        models: { type: string }
        max_calls: { type: integer, format: int64 }
        learn_slots: { type: boolean }
        lend_all: { type: boolean }
        queue: { $ref: "#/components/schemas/PoolQueue" }
        status: { $ref: "#/components/schemas/PoolStatus" }
    PoolStatus:
      type: object
      additionalProperties: false
      description: How the pool stands on this node. Rates are tokens a second, of the last second.
      required: [estimate, agreed, share, part, settled, level, depth, refill, guarantee_scale, offered, admitted, borrowed, forecast, totals, feedback, agents, nodes]
      properties:
        estimate: { type: number, description: "What the downstream is thought to take, by this node." }
        agreed: { type: number, description: "The least of what all nodes think." }
        share: { type: number, minimum: 0, maximum: 1, description: "Of the pool, that this node holds." }
        part: { type: number, description: "What that is now." }
        settled: { type: boolean, description: "False until the nodes agree on the members of the pool; each then uses less than its share." }
        level: { type: number, description: "Tokens that could be had now." }
        depth: { type: number, description: "Tokens that may wait downstream." }
        refill: { type: number, description: "Sum of the planned rates of its agents." }
        guarantee_scale: { type: number, minimum: 0, maximum: 1, description: "Fraction of the guarantees that the pool can fulfil; below 1, they exceed its capacity." }
        offered: { type: number }
        admitted: { type: number }
        borrowed: { type: number, description: "Admitted beyond guarantees." }
        forecast: { $ref: "#/components/schemas/Forecast" }
        totals:
          type: object
          additionalProperties: false
          description: Since the node started. Throttled requests are avoidable when the pool held the tokens and kept them for guarantees, ceiling when the agent's own bucket refused.
          required: [offered, admitted, borrowed, throttled_avoidable, throttled_unavoidable, throttled_ceiling, fallbacks]
          properties:
            offered: { type: number }
            admitted: { type: number }
            borrowed: { type: number }
            throttled_avoidable: { type: integer, format: int64 }
            throttled_unavoidable: { type: integer, format: int64 }
            throttled_ceiling: { type: integer, format: int64 }
            fallbacks:
              type: object
              description: How often the model ceased to be used, by reason.
              additionalProperties: { type: integer, format: int64 }
        feedback:
          type: object
          additionalProperties: false
          description: What was reported last.
          required: [reports, refused, queue_delay_ms, latency_ms, error_rate, cuts, cuts_undone]
          properties:
            reports: { type: integer, format: int64 }
            refused: { type: integer, format: int64 }
            age_ms: { type: integer, format: int64, description: "Absent: never." }
            queue_delay_ms: { type: number }
            latency_ms: { type: number }
            error_rate: { type: number }
            cuts: { type: integer, format: int64, description: "How often congestion lowered the estimate." }
            cuts_undone: { type: integer, format: int64, description: "How often lowering it was undone, since it changed nothing downstream." }
        agents: { type: integer, format: int64, description: "Active ones." }
        top:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [agent, tenant, rate, guarantee, forecast]
            properties:
              agent: { type: string }
              tenant: { type: string }
              rate: { type: number }
              guarantee: { type: number }
              forecast: { $ref: "#/components/schemas/Forecast" }
        nodes:
          type: array
          description: What the other nodes said of the pool last.
          items:
            type: object
            additionalProperties: false
            required: [node, forecast, offered, admitted, estimate]
            properties:
              node: { type: string }
              age_ms: { type: integer, format: int64, description: "Absent: not heard since this node started." }
              forecast: { type: number }
              offered: { type: number }
              admitted: { type: number }
              estimate: { type: number, description: "0 = it receives no reports." }
        tuner:
          type: object
          additionalProperties: false
          required: ["on", chosen, changes, arms]
          properties:
            "on": { type: boolean }
            chosen: { type: integer, format: int64 }
            changes: { type: integer, format: int64 }
            arms:
              type: array
              items:
                type: object
                additionalProperties: false
                required: [headroom, depth, weight]
                properties:
                  headroom: { type: number, description: "Multiplies the reserve for guarantees." }
                  depth: { type: number, description: "Multiplies what may wait." }
                  slew: { type: number, description: "Bounds how many times the part may grow in a second." }
                  weight: { type: number, minimum: 0, maximum: 1 }
    Forecast:
      type: object
      additionalProperties: false
      description: A demand model and how far it can be trusted. Rates are tokens a second.
      required: [mean, bound, window, coverage, skill, confidence, fallback]
      properties:
        mean: { type: number, description: "Of the current second." }
        bound: { type: number, description: "Its 95 % bound." }
        window: { type: number, description: "Of the current half minute." }
        window_bound: { type: number, description: "Its 95 % bound, for autoscalers; of pools only." }
        network_weight: { type: number, description: "What say the network of --refill-model has earned in the mean, 0 to 1; of pools only." }
        adapts_in_seconds: { type: integer, format: int64, description: "For how long the model must see further demand before it changes a rate." }
        coverage: { type: number, description: "Share of seconds within the bound." }
        skill: { type: number, description: "0: as good as a slow average; 1: perfect." }
        confidence: { type: number, minimum: 0, maximum: 1 }
        fallback: { type: boolean, description: "The model is not used." }
        reason: { type: string, description: "Why: low_confidence, warming_up, clock_jump or no_feedback." }
    FeedbackRequest:
      type: object
      additionalProperties: false
      required: [reports]
      properties:
        reports:
          type: array
          minItems: 1
          maxItems: 10000
          items: { $ref: "#/components/schemas/FeedbackReport" }
    FeedbackReport:
      type: object
      additionalProperties: false
      required: [requests]
      description: What a caller saw of one downstream in a window. Either `pool` or `agent` names it; latency is a sum or a histogram.
      properties:
        pool: { type: string, maxLength: 128 }
        agent: { type: string, maxLength: 128, description: "Its policy's pool, or without one its own rate, is concerned." }
        requests: { type: integer, format: int64, minimum: 0, description: "That have ended, errors included." }
        errors: { type: integer, format: int64, minimum: 0 }
        rate_limited: { type: integer, format: int64, minimum: 0, description: "The errors with status 429, from which the node estimates a quota. The default is 0 in a report with a latency, and `errors` in one without." }
        latency_ms_sum: { type: number, minimum: 0, description: "Sum over all requests." }
        latency_histogram:
          type: object
          additionalProperties: false
          required: [bounds_ms, counts]
          properties:
            bounds_ms: { type: array, minItems: 1, maxItems: 256, items: { type: number } }
            counts:
              type: array
              description: One more than the bounds, not cumulative.
              items: { type: integer, format: int64, minimum: 0 }
        window_seconds: { type: number, minimum: 0, maximum: 3600 }
    FeedbackResponse:
      type: object
      required: [accepted]
      properties:
        accepted: { type: integer, format: int64 }
        not_found:
          type: array
          description: Pools that are not there; the reports about others count. When there are no others, the answer is 404.
          items: { type: string }
    PolicyList:
      type: object
      required: [policies]
      properties:
        policies:
          type: array
          items: { $ref: "#/components/schemas/Policy" }
        next: { $ref: "#/components/schemas/Next" }
    Money:
      type: string
      description: Units of the currency, with at most nine digits after the point.
      pattern: "^-?[0-9]{1,10}(\\.[0-9]{1,9})?$"
      examples: ["0.0045"]
    MoneyInput:
      anyOf:
        - $ref: "#/components/schemas/Money"
        - { type: number }
      description: A request may also have a number, with an exponent if need be. Answers have the string.
    Day:
      type: string
      format: date
      examples: ["2026-01-31"]
    Quantity:
      type: integer
      format: int64
      minimum: 0
      maximum: 1000000000000
    Tier:
      type: object
      required: [price]
      additionalProperties: false
      properties:
        up_to: { type: integer, format: int64, minimum: 1, description: "The tier applies up to and including this quantity. The last tier has no `up_to`." }
        price: { $ref: "#/components/schemas/Money" }
    Ladder:
      type: array
      maxItems: 16
      items: { $ref: "#/components/schemas/Tier" }
    Tiers:
      type: object
      description: |
        Prices that depend on how much an agent has used in the calendar month (UTC). They replace the flat prices. Each price is
        for a million tokens, or for one request.
      additionalProperties: false
      properties:
        input: { $ref: "#/components/schemas/Ladder" }
        cached_input: { $ref: "#/components/schemas/Ladder" }
        output: { $ref: "#/components/schemas/Ladder" }
        reasoning: { $ref: "#/components/schemas/Ladder" }
        requests: { $ref: "#/components/schemas/Ladder" }
    Price:
      type: object
      required: [currency]
      additionalProperties: false
      properties:
        model: { $ref: "#/components/schemas/Name" }
        currency: { type: string, pattern: "^[A-Z]{3}$", examples: [USD] }
        input_per_million: { $ref: "#/components/schemas/Money" }
        output_per_million: { $ref: "#/components/schemas/Money" }
        cached_input_per_million: { $ref: "#/components/schemas/Money", description: "The price of cached input tokens. The default is the price of input." }
        reasoning_per_million: { $ref: "#/components/schemas/Money", description: "The price of reasoning tokens. The default is the price of output." }
        per_request: { $ref: "#/components/schemas/Money" }
        cache_write_per_million: { $ref: "#/components/schemas/Money", description: "The price of input tokens that are written to a cache. The default is the price of input." }
        cache_write_1h_per_million: { $ref: "#/components/schemas/Money", description: "The price of input tokens that are written to a cache for an hour. The default is the price of other cache writes." }
        per_search: { $ref: "#/components/schemas/Money", description: "The price of one web search. Without this field, searches have no price." }
        long_context: { type: array, maxItems: 8, items: { $ref: "#/components/schemas/ContextPrice" }, description: "In ascending order." }
        tiers: { $ref: "#/components/schemas/Tiers" }
        context_window: { type: integer, format: int64, minimum: 0, description: "The maximum number of input tokens of a call. The node uses it to compute how much to reserve." }
        max_output_tokens: { type: integer, format: int64, minimum: 0, description: "The maximum number of output tokens of a call. The node uses it to compute how much to reserve." }
        source: { type: string, description: "The list that an included price comes from. Ignored in a request." }
        inherited: { type: array, items: { type: string }, description: "The fields that the node has derived from the included price." }
        effective_from: { type: string, format: date-time, description: "Now when absent." }
        corrections:
          type: array
          readOnly: true
          items: { $ref: "#/components/schemas/PriceCorrection" }
          description: Former amounts, the oldest first.
    ContextPrice:
      type: object
      description: |
        The prices for a call with a long input. They apply to all tokens of such a call. The entry must state every amount that the
        model's ordinary price states.
      required: [above]
      additionalProperties: false
      properties:
        above: { type: integer, format: int64, minimum: 1, description: "It applies to calls with more input tokens than this." }
        input_per_million: { $ref: "#/components/schemas/Money" }
        output_per_million: { $ref: "#/components/schemas/Money" }
        cached_input_per_million: { $ref: "#/components/schemas/Money" }
        reasoning_per_million: { $ref: "#/components/schemas/Money" }
        cache_write_per_million: { $ref: "#/components/schemas/Money" }
        cache_write_1h_per_million: { $ref: "#/components/schemas/Money" }
    ContextPriceInput:
      type: object
      description: The amounts for all tokens of a call with a long input. It must state each amount that its price has.
      required: [above]
      additionalProperties: false
      properties:
        above: { type: integer, format: int64, minimum: 1, description: "It applies to calls with more input tokens than this." }
        input_per_million: { $ref: "#/components/schemas/MoneyInput" }
        output_per_million: { $ref: "#/components/schemas/MoneyInput" }
        cached_input_per_million: { $ref: "#/components/schemas/MoneyInput" }
        reasoning_per_million: { $ref: "#/components/schemas/MoneyInput" }
        cache_write_per_million: { $ref: "#/components/schemas/MoneyInput" }
        cache_write_1h_per_million: { $ref: "#/components/schemas/MoneyInput" }
    TierInput:
      type: object
      required: [price]
      additionalProperties: false
      properties:
        up_to: { type: integer, format: int64, minimum: 1, description: "The last quantity at this price; absent in the last tier." }
        price: { $ref: "#/components/schemas/MoneyInput" }
    LadderInput:
      type: array
      maxItems: 16
      items: { $ref: "#/components/schemas/TierInput" }
    TiersInput:
      type: object
      description: Tiers in a request.
      additionalProperties: false
      properties:
        input: { $ref: "#/components/schemas/LadderInput" }
        cached_input: { $ref: "#/components/schemas/LadderInput" }
        output: { $ref: "#/components/schemas/LadderInput" }
        reasoning: { $ref: "#/components/schemas/LadderInput" }
        requests: { $ref: "#/components/schemas/LadderInput" }
    PriceInput:
      type: object
      description: A price in a request, where amounts can also be numbers.
      required: [currency]
      additionalProperties: false
      properties:
        model: { $ref: "#/components/schemas/Name" }
        currency: { type: string, pattern: "^[A-Z]{3}$", examples: [USD] }
        input_per_million: { $ref: "#/components/schemas/MoneyInput" }
        output_per_million: { $ref: "#/components/schemas/MoneyInput" }
        cached_input_per_million: { $ref: "#/components/schemas/MoneyInput", description: "That of the input when absent." }
        reasoning_per_million: { $ref: "#/components/schemas/MoneyInput", description: "That of the output when absent." }
        per_request: { $ref: "#/components/schemas/MoneyInput" }
        cache_write_per_million: { $ref: "#/components/schemas/MoneyInput", description: "Input tokens written to a cache. That of the input when absent." }
        cache_write_1h_per_million: { $ref: "#/components/schemas/MoneyInput", description: "Those that are kept for an hour. That of other cache writes when absent." }
        per_search: { $ref: "#/components/schemas/MoneyInput", description: "One web search. Searches have no price when absent." }
        long_context: { type: array, maxItems: 8, items: { $ref: "#/components/schemas/ContextPriceInput" }, description: "In ascending order." }
        tiers: { $ref: "#/components/schemas/TiersInput" }
        context_window: { type: integer, format: int64, minimum: 0, description: "The most input tokens of a call, for holds." }
        max_output_tokens: { type: integer, format: int64, minimum: 0, description: "The most output tokens of a call, for holds." }
        source: { type: string, description: "The list that an included price comes from. Ignored in a request." }
        inherited: { type: array, items: { type: string }, description: "Ignored, so that you can send back a price that you have read." }
        effective_from: { type: string, format: date-time, description: "Now when absent." }
        corrections:
          type: array
          readOnly: true
          items: { $ref: "#/components/schemas/PriceCorrection" }
          description: Former amounts, the oldest first.
    UsageAges:
      type: object
      properties:
        bill_days: { type: integer, format: int64, description: "The age of the daily sums of each agent and model." }
        detail_days: { type: integer, format: int64, description: "The age of their division by time of day, session and tag." }
        deletes:
          type: array
          items: { type: string }
          description: In the answer to a change, what it deletes at once, in sentences.
    UsageAgesRequest:
      type: object
      additionalProperties: false
      description: An absent age stays as it is.
      properties:
        bill_days: { type: integer, format: int64, minimum: 62, maximum: 400 }
        detail_days: { type: integer, format: int64, minimum: 2, maximum: 100 }
        accept_deletion: { type: boolean, description: "Must be true if the ages delete any usage at once." }
    UsageClosing:
      type: object
      additionalProperties: false
      required: [days]
      properties:
        days: { type: integer, format: int64, minimum: 1, maximum: 35 }
        details:
          type: boolean
          description: |
            Whether nodes record time of day, session and tag of new usage for 100 days. Statements in a time zone, by session and by
            tag need them. Absent in a request means no change.
        backfill:
          type: boolean
          description: |
            In a request: accept usage that occurred before the period was lengthened, too. An event that was reported before is
            billed again if it is sent after its `dedupe_until`.
        included_prices:
          type: boolean
          description: Whether included prices apply to all usage, and not only under limits of money. Absent in a request means no change.
    PriceCorrection:
      type: object
      required: [at, reason, former]
      properties:
        at: { type: string, format: date-time }
        by: { type: string, description: "Prefix of the caller's API key, as in the audit log." }
        reason: { type: string }
        former: { type: object, description: "The amounts that were replaced." }
    PriceCorrectionRequest:
      type: object
      additionalProperties: false
      required: [reason]
      properties:
        reason: { type: string, minLength: 1, maxLength: 512 }
        model: { $ref: "#/components/schemas/Name" }
        currency: { type: string, pattern: "^[A-Z]{3}$", description: "That of the price when absent." }
        input_per_million: { $ref: "#/components/schemas/MoneyInput" }
        output_per_million: { $ref: "#/components/schemas/MoneyInput" }
        cached_input_per_million: { $ref: "#/components/schemas/MoneyInput" }
        reasoning_per_million: { $ref: "#/components/schemas/MoneyInput" }
        per_request: { $ref: "#/components/schemas/MoneyInput" }
        cache_write_per_million: { $ref: "#/components/schemas/MoneyInput", description: "Input tokens written to a cache. That of the input when absent." }
        cache_write_1h_per_million: { $ref: "#/components/schemas/MoneyInput", description: "Those that are kept for an hour. That of other cache writes when absent." }
        per_search: { $ref: "#/components/schemas/MoneyInput", description: "One web search. Searches have no price when absent." }
        long_context: { type: array, maxItems: 8, items: { $ref: "#/components/schemas/ContextPriceInput" }, description: "In ascending order." }
        tiers: { $ref: "#/components/schemas/TiersInput" }
        context_window: { type: integer, format: int64, minimum: 0, description: "The most input tokens of a call, for holds." }
        max_output_tokens: { type: integer, format: int64, minimum: 0, description: "The most output tokens of a call, for holds." }
        source: { type: string, description: "The list that an included price comes from. Ignored in a request." }
        inherited: { type: array, items: { type: string }, description: "Ignored, so that you can send back a price that you have read." }
        effective_from: { type: string, format: date-time }
        corrections:
          type: array
          readOnly: true
          items: { $ref: "#/components/schemas/PriceCorrection" }
          description: Former amounts, the oldest first.
    UsageCorrectionRequest:
      type: object
      additionalProperties: false
      required: [event_id, reason]
      description: Needs either `void` or `usage`.
      properties:
        event_id: { type: string, minLength: 1, maxLength: 512 }
        reason: { type: string, minLength: 1, maxLength: 512 }
        void: { type: boolean, description: "If present, true: the event counts nothing." }
        usage: { $ref: "#/components/schemas/Quantities" }
    Quantities:
      type: object
      properties:
        input_tokens: { type: integer, format: int64, minimum: 0, description: "Cached ones included." }
        cached_input_tokens: { type: integer, format: int64, minimum: 0 }
        output_tokens: { type: integer, format: int64, minimum: 0, description: "Reasoning included." }
        reasoning_tokens: { type: integer, format: int64, minimum: 0 }
        requests: { type: integer, format: int64, minimum: 0 }
        cache_write_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens, written to a cache." }
        cache_write_1h_tokens: { type: integer, format: int64, minimum: 0, description: "Of the tokens written to a cache, kept for an hour." }
        image_input_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens." }
        image_output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the output tokens." }
        audio_input_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens." }
        audio_output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the output tokens." }
        service_tier: { type: string, maxLength: 32, description: "How the provider processed the call, such as batch or priority." }
        images: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#image`." }
        seconds: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#second`." }
        characters: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#character`." }
        searches: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#search`." }
    Correction:
      type: object
      required: [kind, at, reason, model]
      properties:
        kind: { type: string, enum: [price, amend, void] }
        at: { type: string, format: date-time }
        by: { type: string, description: "Prefix of the caller's API key, as in the audit log." }
        reason: { type: string }
        model: { type: string, description: "Of a price, its pattern." }
        effective_from: { type: string, format: date-time, description: "The version of a price." }
        event_id: { type: string }
        agent: { type: string }
        occurred_at: { type: string, format: date-time }
        original_usage: { $ref: "#/components/schemas/Quantities" }
        usage: { $ref: "#/components/schemas/Quantities" }
        original: { $ref: "#/components/schemas/Money" }
        amount: { $ref: "#/components/schemas/Money" }
        repeated: { type: boolean, description: "The same correction was made before." }
    PriceList:
      type: object
      required: [prices]
      properties:
        prices:
          type: array
          items: { $ref: "#/components/schemas/Price" }
        next: { $ref: "#/components/schemas/Next" }
    HoldRequest:
      type: object
      additionalProperties: false
      description: Needs `tokens`, `amounts`, `estimate` with `model` and `max_tokens`, or `call`.
      properties:
        call: { $ref: "#/components/schemas/ModelCall" }
        sidecar: { type: boolean, description: "A sidecar opens the hold for an agent, whose own key must not end it. A key of role agent gets 403." }
        tokens: { $ref: "#/components/schemas/Tokens" }
        amounts:
          type: object
          additionalProperties: false
          description: What the hold takes of limits that do not count tokens. A settlement corrects the money; requests stay taken.
          properties:
            requests: { type: integer, format: int64, minimum: 0, maximum: 1000000, default: 1 }
            money: { type: [string, number], description: "A decimal string or a number, at most 9000000.", examples: ["0.10"] }
        estimate: { type: string, enum: [auto] }
        model: { $ref: "#/components/schemas/Name" }
        input_tokens: { type: integer, format: int64, minimum: 0, maximum: 9007199254, description: "Known before the call; held whole." }
        max_tokens: { type: integer, format: int64, minimum: 1, maximum: 9007199254, description: "What the answer can have at most." }
        ttl_seconds: { type: integer, format: int64, minimum: 1, maximum: 86400, default: 300 }
        model_requests:
          type: integer
          format: int64
          minimum: 0
          maximum: 1000000
          description: The least that the hold counts in limits of requests that have `models`, even if `amounts.requests` is 0.
        lease: { type: boolean, description: "The caller renews the hold if the response has `lease_seconds`." }
        on_expiry:
          type: string
          enum: ["", estimate, cancel]
          description: "`estimate` keeps the tokens as used, `cancel` returns what was not reported; what the policy says when absent."
        policy: { $ref: "#/components/schemas/InlinePolicy" }
        session:
          type: string
          maxLength: 64
          description: Whose hold it is within the agent. Limits that count sessions need it.
        budget: { $ref: "#/components/schemas/RunBudget" }
    RunBudget:
      type: [string, number, "null"]
      description: |
        An amount of money above 0, such as `"2.00"`, that lowers the limit of money per run for this call. It needs `session`, and a
        policy with such a limit. The node does not store it, so send it with each call of the run.
    HoldGranted:
      type: object
      required: [id, allowed, agent, tokens, limit, remaining, retry_after_ms, reset_ms, expires_at, on_expiry]
      properties:
        id: { type: string, description: "Names the hold in the whole cluster." }
        allowed: { type: boolean, description: "Always true." }
        agent: { type: string }
        tokens: { type: integer, format: int64, description: "Tokens held." }
        limit: { type: integer, format: int64 }
        remaining: { type: integer, format: int64, minimum: 0 }
        retry_after_ms: { type: integer, format: int64, minimum: 0 }
        reset_ms: { type: integer, format: int64, minimum: 0 }
        next_token_ms: { $ref: "#/components/schemas/NextTokenMS" }
        reason: { type: string }
        limits: { type: array, items: { $ref: "#/components/schemas/LimitState" } }
        binding: { type: string }
        expires_at: { type: string, format: date-time }
        on_expiry: { type: string, enum: [estimate, cancel] }
        estimate: { $ref: "#/components/schemas/HoldEstimate" }
        call: { $ref: "#/components/schemas/HeldCall" }
        lease_seconds: { type: integer, format: int64, description: "The lifetime of a hold that takes a slot of concurrency, or that cancels on expiry. Renew it after each fifth of that time." }
    ModelCall:
      type: object
      additionalProperties: false
      description: A call of a model before it is sent. The node holds an estimate under eventual limits, and an upper bound under strict ones.
      properties:
        model: { type: string, description: "The name in the request." }
        provider: { type: string, description: "A price of `PROVIDER/MODEL` takes precedence over one of `MODEL`." }
        host: { type: string, maxLength: 253, description: "The host of the provider, if its name does not tell the company. It selects the included prices." }
        free: { type: boolean, description: "The provider charges nothing." }
        input_tokens: { type: integer, format: int64, minimum: 0, maximum: 9007199254, description: "An estimate of the input." }
        max_input_tokens: { type: integer, format: int64, minimum: 0, maximum: 9007199254, description: "Its upper bound; `input_tokens` when absent." }
        stored_input: { type: boolean, description: "The provider adds input, so that the context window is the bound." }
        max_output_tokens: { type: integer, format: int64, minimum: 0, maximum: 9007199254, description: "The maximum that the request states for each choice; that of the model when absent." }
        min_output_tokens: { type: integer, format: int64, minimum: 0, maximum: 9007199254, description: "Lets the node lower the maximum down to this number." }
        default_output_tokens: { type: integer, format: int64, minimum: 0, maximum: 9007199254, description: "The estimate for a request without a maximum, until the node has a forecast; 512 when absent." }
        no_output: { type: boolean, description: "The call generates no tokens." }
        choices: { type: integer, format: int64, minimum: 0, maximum: 1000000, description: "Answers that the call generates; 1 when absent." }
        requests: { type: integer, format: int64, minimum: 0, maximum: 1000000, description: "Runs of the model, as in a batch; 1 when absent." }
        service_tier: { type: string, description: "The tier that the request asks for." }
        cache_write: { type: boolean, description: "Input may be written to a cache." }
        long_cache_write: { type: boolean, description: "Input may be written to a cache for an hour." }
        audio: { type: boolean, description: "Tokens may be audio." }
        image_tokens: { type: boolean, description: "Tokens may be images." }
        images: { type: integer, format: int64, minimum: 0, maximum: 9007199254, description: "An upper bound." }
        seconds: { type: integer, format: int64, minimum: 0, maximum: 9007199254, description: "An upper bound." }
        characters: { type: integer, format: int64, minimum: 0, maximum: 9007199254, description: "An upper bound." }
        searches: { type: integer, format: int64, minimum: 0, maximum: 9007199254, description: "An upper bound." }
        max_money: { type: [string, number], description: "A strict limit of the caller for this call." }
        unbounded: { type: string, maxLength: 1024, description: "Why the call has no upper bound. A strict limit of money denies it." }
        unmetered: { type: string, maxLength: 1024, description: "Why its cost cannot be known. Any limit of money denies it." }
        other_models: { type: boolean, description: "The provider may run another model, because the request has fallback models or cannot be read. An allow list refuses such a call." }
        reaches: { type: string, description: "Up to 16 further models that the provider may run, such as an advisor, with spaces between them. The hold covers the most expensive one." }
        route: { type: string, enum: [unknown, storage], description: "With `unknown`, `unknown_cost=assume` admits a call without a model. With `storage`, the call runs no model, and needs a budget that is not spent." }
        tool_fees: { type: boolean, description: "`unmetered` is only about the fees of tools, which `unknown_cost=assume` estimates." }
    HeldCall:
      type: object
      required: [money, input_tokens, output_tokens]
      properties:
        model: { type: string, description: "The name under which the node bills the call." }
        money: { $ref: "#/components/schemas/Money" }
        input_tokens: { type: integer, format: int64, minimum: 0 }
        output_tokens: { type: integer, format: int64, minimum: 0 }
        bounded: { type: boolean, description: "These amounts are upper bounds, and not estimates." }
        unpriced: { type: boolean, description: "The call passes although its cost is unknown." }
        max_output_tokens: { type: integer, format: int64, minimum: 1, description: "The lowered maximum for each choice. The caller must put it into the request." }
        max_input_price: { allOf: [{ $ref: "#/components/schemas/Money" }], description: "The highest price of a million input tokens that `money` covers. The caller must pass it to a router." }
        max_output_price: { allOf: [{ $ref: "#/components/schemas/Money" }], description: "The same for output tokens." }
        assumed: { type: string, description: "What `unknown_cost=assume` has assumed, as a clause for users." }
        allowance: { type: boolean, description: "`money` is an allowance, which the call can exceed." }
        priced_like: { type: string, description: "The model whose price replaces a missing one." }
        pool: { type: string, description: "The pool of the call, which then needs a turn." }
    HoldEstimate:
      type: object
      required: [output_tokens, source, samples]
      properties:
        output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the tokens held." }
        source:
          type: string
          enum: [agent, tenant, max_tokens]
          description: Whose calls of the model it was learnt from; `max_tokens` when there were fewer than 20.
        samples: { type: integer, format: int64, minimum: 0, description: "Calls it was learnt from." }
        coverage: { type: number, minimum: 0, maximum: 1, description: "Share of them that stayed within their estimate." }
    Hold:
      type: object
      required: [id, agent, state, tokens, used, charged, returned, overrun, expires_at, on_expiry]
      properties: &hold
        id: { type: string }
        agent: { type: string }
        state: { type: string, enum: [open, settled, cancelled, expired] }
        tokens: { type: integer, format: int64, description: "Tokens held." }
        used: { type: integer, format: int64, minimum: 0, description: "Reported so far." }
        charged: { type: integer, format: int64, minimum: 0, description: "What it counts as consumption." }
        returned: { type: integer, format: int64, minimum: 0, description: "Of the tokens held." }
        overrun: { type: integer, format: int64, minimum: 0, description: "Charged beyond the tokens held." }
        expires_at: { type: string, format: date-time }
        on_expiry: { type: string, enum: [estimate, cancel] }
        late: { type: boolean, description: "It was closed after its expiry." }
        money: { $ref: "#/components/schemas/HoldMoney" }
    HoldMoney:
      type: object
      description: Of limits of money; absent when the agent had none.
      required: [held, used, charged, returned, overrun]
      properties:
        held: { $ref: "#/components/schemas/Money" }
        used: { $ref: "#/components/schemas/Money" }
        charged: { $ref: "#/components/schemas/Money" }
        returned: { $ref: "#/components/schemas/Money" }
        overrun: { $ref: "#/components/schemas/Money" }
    HoldList:
      type: object
      required: [holds]
      properties:
        holds:
          type: array
          items: { $ref: "#/components/schemas/Hold" }
        next: { type: string }
    MessageBatch:
      type: object
      additionalProperties: false
      required: [reservation, agent, usage]
      properties:
        reservation: { type: string, description: The ID of the hold. }
        agent: { type: string, description: The agent of the hold. }
        ended: { type: boolean, description: "`usage` and `tools` are what the results state, and no estimates." }
        usage: { $ref: "#/components/schemas/HoldUsage" }
        tools: { $ref: "#/components/schemas/ToolUse" }
        provider: { type: string, description: As in a settlement. }
        host: { type: string, description: As in a settlement. }
        free: { type: boolean, description: As in a settlement. }
    SharedRequest:
      type: object
      additionalProperties: false
      required: [calls]
      properties:
        calls:
          type: array
          minItems: 1
          maxItems: 64
          items: { $ref: "#/components/schemas/SharedCall" }
    SharedCall:
      type: object
      additionalProperties: false
      required: [path, body]
      properties:
        path:
          type: string
          description: "`/v1/agents/{agent}/reservations` or `/v1/reservations/{id}/settle`, with the name percent-encoded."
        key: { type: string, description: The idempotency key of a reservation. }
        body: { description: "A `HoldRequest` or a `SettleRequest`." }
    SharedResponse:
      type: object
      required: [results]
      properties:
        results:
          type: array
          items: { $ref: "#/components/schemas/SharedResult" }
    SharedResult:
      type: object
      properties:
        status: { type: integer, description: "201 or 429 for a reservation, 200 for a settlement." }
        body: { description: The body of the response that the call would have got alone. }
        ratelimit: { type: string, description: The header field RateLimit of a reservation. }
        ratelimit_policy: { type: string, description: The header field RateLimit-Policy of a reservation. }
        deferred: { type: boolean, description: Send the call alone. The result then has no other member. }
    SettleRequest:
      type: object
      additionalProperties: false
      description: Needs `tokens`, `amounts`, or `usage`.
      properties:
        tokens:
          type: integer
          format: int64
          minimum: 0
          maximum: 9007199254
          description: Used in all. When absent the input and output of `usage`, and with `amounts` alone what was held.
        amounts: { $ref: "#/components/schemas/SettleAmounts" }
        agent: { type: string, description: "The agent of the hold. With it, a final settlement needs no open hold. Another agent gets 403." }
        final: { type: boolean, default: true, description: "Closes the hold." }
        ttl_seconds: { type: integer, format: int64, minimum: 1, maximum: 86400, description: "The hold stays open for at least this time from now." }
        usage: { $ref: "#/components/schemas/HoldUsage" }
        provider: { type: string, description: "As in the `call` of the hold." }
        free: { type: boolean, description: "As in the `call` of the hold." }
        answer_model: { type: string, description: "The model that the answer names. It is billed if that of `usage` has no price." }
        host: { type: string, maxLength: 253, description: "As in the `call` of the hold." }
        estimated: { type: boolean, description: "The provider has not stated all of `usage`. Statements count its amount as estimated." }
        provider_usage:
          description: >-
            The member `usage` or `usageMetadata` of the answer as it is, or a list of answers or events without their content. What it
            states replaces the counts of `tokens`, `amounts` and `usage`, so `usage` needs only `model`.
          oneOf: [{ type: object }, { type: array, items: { type: object } }]
        partial_usage: { type: boolean, description: "The model has generated more than `provider_usage` states, as in a stream that was cut off. The larger output counts, as an estimate." }
        tools: { $ref: "#/components/schemas/ToolUse" }
    ToolUse:
      type: object
      additionalProperties: false
      description: What the provider's tools have used, beside searches. The node adds their estimated fees.
      properties:
        code_sessions: { type: integer, format: int64, minimum: 0, maximum: 100000000 }
        file_searches: { type: integer, format: int64, minimum: 0, maximum: 100000000 }
        images: { type: integer, format: int64, minimum: 0, maximum: 100000000, description: "Counts only without `image_output_tokens`." }
        image_input_tokens: { type: integer, format: int64, minimum: 0, maximum: 100000000 }
        image_output_tokens: { type: integer, format: int64, minimum: 0, maximum: 100000000 }
        other: { type: integer, format: int64, minimum: 0, maximum: 100000000, description: "Tools whose use the answer does not show." }
        runs:
          type: array
          maxItems: 32
          description: Parts of `usage` that are priced separately. Each has a `model`, by default that of the call, and the quantities of a usage.
          items: { type: object }
    SettleAmounts:
      type: object
      additionalProperties: false
      properties:
        input_tokens: { type: [integer, "null"], format: int64, minimum: 0, maximum: 9007199254, description: "Of the tokens, including cached ones." }
        cached_input_tokens: { type: [integer, "null"], format: int64, minimum: 0, maximum: 9007199254, description: "Of the input tokens." }
        output_tokens: { type: [integer, "null"], format: int64, minimum: 0, maximum: 9007199254, description: "Of the tokens." }
        money:
          type: [string, number]
          description: What the call cost in all, a decimal string or a number. When absent the price of `usage`, and without one what was held.
          examples: ["0.0325"]
    HoldUsage:
      type: object
      required: [model]
      additionalProperties: false
      properties:
        event_id: { type: string, maxLength: 512, description: "The hold's id when absent." }
        model: { $ref: "#/components/schemas/Name" }
        input_tokens: { $ref: "#/components/schemas/Quantity" }
        cached_input_tokens: { $ref: "#/components/schemas/Quantity", description: "Of the input tokens." }
        output_tokens: { $ref: "#/components/schemas/Quantity" }
        reasoning_tokens: { $ref: "#/components/schemas/Quantity", description: "Of the output tokens." }
        requests: { $ref: "#/components/schemas/Quantity", description: "1 when absent." }
        cache_write_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens, written to a cache." }
        cache_write_1h_tokens: { type: integer, format: int64, minimum: 0, description: "Of the tokens written to a cache, kept for an hour." }
        image_input_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens." }
        image_output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the output tokens." }
        audio_input_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens." }
        audio_output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the output tokens." }
        service_tier: { type: string, maxLength: 32, description: "How the provider processed the call, such as batch or priority." }
        images: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#image`." }
        seconds: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#second`." }
        characters: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#character`." }
        searches: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#search`." }
        session: { type: string, maxLength: 64, description: "For statements." }
        tag: { type: string, maxLength: 64, description: "A label by which statements can group usage, such as a project." }
        cost: { $ref: "#/components/schemas/Cost" }
        occurred_at: { type: string, format: date-time, description: "Now when absent." }
    SettleResponse:
      type: object
      required: [id, agent, state, tokens, used, charged, returned, overrun, expires_at, on_expiry]
      properties:
        <<: *hold
        repeated: { type: boolean, description: "The same was settled before; nothing changed." }
        detached: { type: boolean, description: "The settlement has counted without an open hold." }
        usage: { $ref: "#/components/schemas/UsageResult" }
    UsageEvent:
      type: object
      required: [agent, model]
      additionalProperties: false
      properties:
        event_id: { type: string, minLength: 1, maxLength: 512, description: "Required, but in the data of a CloudEvent." }
        agent: { $ref: "#/components/schemas/Name" }
        model: { $ref: "#/components/schemas/Name" }
        input_tokens: { $ref: "#/components/schemas/Quantity" }
        cached_input_tokens: { $ref: "#/components/schemas/Quantity", description: "Of the input tokens." }
        output_tokens: { $ref: "#/components/schemas/Quantity" }
        reasoning_tokens: { $ref: "#/components/schemas/Quantity", description: "Of the output tokens." }
        requests: { $ref: "#/components/schemas/Quantity", description: "1 when absent." }
        cache_write_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens, written to a cache." }
        cache_write_1h_tokens: { type: integer, format: int64, minimum: 0, description: "Of the tokens written to a cache, kept for an hour." }
        image_input_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens." }
        image_output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the output tokens." }
        audio_input_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens." }
        audio_output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the output tokens." }
        service_tier: { type: string, maxLength: 32, description: "How the provider processed the call, such as batch or priority." }
        images: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#image`." }
        seconds: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#second`." }
        characters: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#character`." }
        searches: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#search`." }
        input_tokens_per_call:
          $ref: "#/components/schemas/Quantity"
          description: For the sum of an unknown number of calls, the length of one of them. Prices for longer contexts then do not apply.
        occurred_at: { type: string, format: date-time, description: "Now when absent." }
        consume:
          type: boolean
          default: false
          description: |
            Takes the event's tokens, requests and price from the agent's limits, too, as debt where they are used up: what
            happened is never denied. Once, as the bill.
        session: { type: string, maxLength: 64, description: "Whose call it was, for limits and statements." }
        tag: { type: string, maxLength: 64, description: "A label by which statements can group usage, such as a project." }
        cost: { $ref: "#/components/schemas/Cost" }
    Cost:
      type: object
      description: What the provider reported as the cost of the call. It is billed instead of the price of the usage.
      required: [amount, currency]
      additionalProperties: false
      properties:
        amount: { $ref: "#/components/schemas/MoneyInput" }
        currency: { type: string, pattern: "^[A-Z]{3}$", description: "Another one than that of the tenant gets 422." }
        unless_priced: { type: boolean, description: "Ignore the cost if the operator has a price for the model, or the tenant has another currency." }
    UsageRequest:
      type: object
      required: [events]
      additionalProperties: false
      properties:
        events:
          type: array
          minItems: 1
          maxItems: 1000
          items: { $ref: "#/components/schemas/UsageEvent" }
    Item:
      type: object
      required: [meter, quantity, amount]
      properties:
        meter: { type: string, enum: [input, cached_input, output, reasoning, requests, cache_write_input, audio_input, audio_output, images, seconds, characters, searches] }
        quantity: { type: integer, format: int64 }
        unit_price: { $ref: "#/components/schemas/Money", description: "The amount of the price that applies, per million or per request; absent with tiers." }
        amount: { $ref: "#/components/schemas/Money" }
    Standing:
      type: object
      description: Where an agent stands against its limits at the node that answers; as in the answer to a consume call.
      required: [agent, policy, limit, remaining, reset_ms]
      properties:
        agent: { type: string }
        policy: { type: string }
        limit: { type: integer, format: int64 }
        remaining: { type: integer, format: int64, minimum: 0 }
        reset_ms: { type: integer, format: int64, minimum: 0 }
        limits: { type: array, items: { $ref: "#/components/schemas/LimitState" } }
    PriceVersion:
      type: object
      required: [model, effective_from]
      properties:
        model: { type: string, description: "The glob." }
        effective_from: { type: string, format: date-time }
    UsageResult:
      type: object
      description: Without a price, total, currency and price_version are absent. The event is rated when a price exists.
      required: [event_id, items]
      properties:
        event_id: { type: string }
        total: { $ref: "#/components/schemas/Money" }
        currency: { type: string }
        items:
          type: array
          items: { $ref: "#/components/schemas/Item" }
        price_version: { $ref: "#/components/schemas/PriceVersion" }
        provisional: { type: boolean, description: "With tiers: the bill of the month decides." }
        reported: { type: boolean, description: "The total is the `cost` of the event. There are no items." }
        duplicate: { type: boolean, description: "Billed before; nothing was added." }
        dedupe_until: { type: string, format: date-time }
        standing: { $ref: "#/components/schemas/Standing", description: "After the event; of several events see standings." }
        status: { type: integer, format: int64, description: "Of an event of several." }
        problem: { $ref: "#/components/schemas/Problem" }
    UsageResponse:
      type: object
      required: [results, accepted, duplicates, rejected, standings]
      properties:
        standings:
          type: array
          description: Each agent of the events that were not refused, once, after all of them.
          items: { $ref: "#/components/schemas/Standing" }
        results:
          type: array
          items: { $ref: "#/components/schemas/UsageResult" }
        accepted: { type: integer, format: int64 }
        duplicates: { type: integer, format: int64 }
        rejected: { type: integer, format: int64 }
    Statement:
      type: object
      required: [agent, from, to, total, items]
      properties:
        agent: { type: string }
        from: { $ref: "#/components/schemas/Day" }
        to: { $ref: "#/components/schemas/Day" }
        currency: { type: string }
        total: { $ref: "#/components/schemas/Money" }
        items:
          type: array
          items: { $ref: "#/components/schemas/StatementItem" }
        unpriced: { type: boolean, description: "Some items have no amount, since their model has no price." }
        zone: { type: string, description: "Of the days, if the request names one." }
        approximate: { type: boolean, description: "Some usage has no details: it counts on its UTC day, without session and tag." }
        kept_from: { type: string, format: date, description: "The first day whose usage the nodes still have. It is set only if `from` is earlier." }
        excessive: { type: boolean, description: "An amount is above 10^9. Sums stop there, and a line that is above it on its own has no amount." }
        estimated: { $ref: "#/components/schemas/Money", description: "The part of the amount that rests on estimated usage or on an assumed price." }
        corrections:
          type: array
          items: { $ref: "#/components/schemas/Correction" }
          description: Of the usage and the prices in the statement, at most the latest 1000.
        next: { $ref: "#/components/schemas/Next" }
    TenantStatement:
      type: object
      required: [tenant, from, to, total, items]
      properties:
        tenant: { type: string }
        from: { $ref: "#/components/schemas/Day" }
        to: { $ref: "#/components/schemas/Day" }
        currency: { type: string }
        total: { $ref: "#/components/schemas/Money" }
        items:
          type: array
          items: { $ref: "#/components/schemas/StatementItem" }
        unpriced: { type: boolean, description: "Some items have no amount, since their model has no price." }
        zone: { type: string, description: "Of the days, if the request names one." }
        approximate: { type: boolean, description: "Some usage has no details: it counts on its UTC day, without session and tag." }
        kept_from: { type: string, format: date, description: "The first day whose usage the nodes still have. It is set only if `from` is earlier." }
        excessive: { type: boolean, description: "An amount is above 10^9. Sums stop there, and a line that is above it on its own has no amount." }
        estimated: { $ref: "#/components/schemas/Money", description: "The part of the amount that rests on estimated usage or on an assumed price." }
        corrections:
          type: array
          items: { $ref: "#/components/schemas/Correction" }
          description: Of the usage and the prices in the statement, at most the latest 1000.
        next: { $ref: "#/components/schemas/Next" }
    UsageSummary:
      type: object
      required: [tenant, from, to, total, usage, daily, parents, agents, models, unpriced]
      properties:
        tenant: { type: string }
        zone: { type: string, description: "Of the days, if the request names one." }
        from: { $ref: "#/components/schemas/Day" }
        to: { $ref: "#/components/schemas/Day" }
        currency: { type: string }
        total: { $ref: "#/components/schemas/Money" }
        usage: { $ref: "#/components/schemas/Quantities" }
        daily: { type: array, items: { $ref: "#/components/schemas/Money" }, description: "The amount of each day from `from` to `to`." }
        parents: { $ref: "#/components/schemas/Ranking", description: "The teams. The item without a name has the agents without one." }
        agents: { $ref: "#/components/schemas/Ranking" }
        providers: { $ref: "#/components/schemas/Ranking", description: "The item without a name has the models of unknown providers." }
        models: { $ref: "#/components/schemas/Ranking", description: "Each with all parts of its usage, such as cache writes." }
        unpriced: { $ref: "#/components/schemas/Ranking", description: "The usage that the total lacks, by the name that needs a price." }
        approximate: { type: boolean, description: "Some usage has no details: it counts on its UTC day." }
        excessive: { type: boolean, description: "An amount is above 10^9. Sums stop there, and a line that is above it on its own has no amount." }
        estimated: { $ref: "#/components/schemas/Money", description: "The part of the amount that rests on estimated usage or on an assumed price." }
    Ranking:
      type: object
      required: [count, items]
      properties:
        count: { type: integer, format: int64, description: "Of all items, also of those that are left out." }
        items: { type: array, items: { $ref: "#/components/schemas/RankedItem" }, description: "The highest amount first." }
        day_leaders: { type: array, items: { $ref: "#/components/schemas/DayLeader" }, description: "One for each day, if items are left out." }
    DayLeader:
      type: object
      description: The item with the largest amount of a day. The amount is 0 if the day has none.
      required: [name, amount]
      properties:
        name: { type: string }
        amount: { $ref: "#/components/schemas/Money" }
    RankedItem:
      type: object
      required: [name, input_tokens, output_tokens]
      properties:
        name: { type: string }
        input_tokens: { type: integer, format: int64 }
        cached_input_tokens: { type: integer, format: int64 }
        output_tokens: { type: integer, format: int64 }
        reasoning_tokens: { type: integer, format: int64 }
        requests: { type: integer, format: int64 }
        cache_write_tokens: { type: integer, format: int64 }
        cache_write_1h_tokens: { type: integer, format: int64 }
        image_input_tokens: { type: integer, format: int64 }
        image_output_tokens: { type: integer, format: int64 }
        audio_input_tokens: { type: integer, format: int64 }
        audio_output_tokens: { type: integer, format: int64 }
        service_tier: { type: string }
        images: { type: integer, format: int64 }
        seconds: { type: integer, format: int64 }
        characters: { type: integer, format: int64 }
        searches: { type: integer, format: int64 }
        amount: { $ref: "#/components/schemas/Money", description: "Absent if no part of the usage has a price." }
        incomplete: { type: boolean, description: "The amount lacks a part of the usage, which has no price." }
        daily: { type: array, items: { $ref: "#/components/schemas/Money" } }
    UsageConflictList:
      type: object
      required: [conflicts]
      properties:
        conflicts:
          type: array
          items:
            type: object
            required: [event, claims]
            properties:
              event: { type: string, description: "The first 16 bytes of the SHA-256 of the event's id, in base64 for URLs without padding." }
              claims:
                type: array
                items: { $ref: "#/components/schemas/UsageClaim" }
        next: { $ref: "#/components/schemas/Next" }
    UsageClaim:
      type: object
      required: [node, accepted_at, billed, agent, model, input_tokens, output_tokens, occurred_at]
      properties:
        node: { type: string, description: "The node that accepted it, by its id." }
        accepted_at: { type: string, format: date-time }
        billed: { type: boolean }
        agent: { type: string }
        model: { type: string }
        input_tokens: { type: integer, format: int64 }
        cached_input_tokens: { type: integer, format: int64 }
        output_tokens: { type: integer, format: int64 }
        reasoning_tokens: { type: integer, format: int64 }
        requests: { type: integer, format: int64 }
        cache_write_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens, written to a cache." }
        cache_write_1h_tokens: { type: integer, format: int64, minimum: 0, description: "Of the tokens written to a cache, kept for an hour." }
        image_input_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens." }
        image_output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the output tokens." }
        audio_input_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens." }
        audio_output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the output tokens." }
        service_tier: { type: string, maxLength: 32, description: "How the provider processed the call, such as batch or priority." }
        images: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#image`." }
        seconds: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#second`." }
        characters: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#character`." }
        searches: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#search`." }
        occurred_at: { type: string, format: date-time }
    StatementItem:
      type: object
      required: [input_tokens, output_tokens]
      properties:
        agent: { type: string, description: "In the statement of a tenant." }
        day: { $ref: "#/components/schemas/Day" }
        model: { type: string }
        team: { type: string, description: "If grouped by it: the team when the usage occurred. The item without one has the rest." }
        parent: { type: string, description: "If grouped by it: the same as `team`." }
        provider: { type: string, description: "If grouped by it; the item without one has the rest." }
        excessive: { type: boolean, description: "The amount is above 10^9, which only a wrong report can cause." }
        estimated: { $ref: "#/components/schemas/Money", description: "The part of the amount that rests on estimated usage or on an assumed price." }
        session: { type: string, description: "If grouped by it; the item without one has the rest." }
        tag: { type: string, description: "If grouped by it; the item without one has the rest." }
        input_tokens: { type: integer, format: int64 }
        cached_input_tokens: { type: integer, format: int64 }
        output_tokens: { type: integer, format: int64 }
        reasoning_tokens: { type: integer, format: int64 }
        requests: { type: integer, format: int64 }
        cache_write_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens, written to a cache." }
        cache_write_1h_tokens: { type: integer, format: int64, minimum: 0, description: "Of the tokens written to a cache, kept for an hour." }
        image_input_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens." }
        image_output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the output tokens." }
        audio_input_tokens: { type: integer, format: int64, minimum: 0, description: "Of the input tokens." }
        audio_output_tokens: { type: integer, format: int64, minimum: 0, description: "Of the output tokens." }
        service_tier: { type: string, maxLength: 32, description: "How the provider processed the call, such as batch or priority." }
        images: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#image`." }
        seconds: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#second`." }
        characters: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#character`." }
        searches: { type: integer, format: int64, minimum: 0, description: "Each costs `per_request` of `MODEL#search`." }
        amount: { $ref: "#/components/schemas/Money" }
        incomplete: { type: boolean, description: "The amount lacks a part of the usage, which has no price." }
    Next:
      type: string
      description: The `after` of the following page; absent on the last.
    Agent:
      type: object
      required: [agent, tenant, policy, policy_source, level, limit, consumed, refunded, retry_after_ms, reset_ms, overshoot_bound, staleness_ms, origins, buckets, refill]
      properties:
        agent: { type: string }
        tenant: { type: string }
        policy: { $ref: "#/components/schemas/Policy" }
        policy_source:
          type: string
          enum: [exact, match, default, inline, pool]
          description: What made it this policy.
        level: { type: integer, format: int64, description: "Of the limit that denies, else of the one with the least remaining, in whole units of the limit; negative in debt." }
        limit: { type: integer, format: int64, description: "Of the same limit." }
        consumed: { type: integer, format: int64, minimum: 0, description: "Lifetime total of all origins and buckets, in whole tokens rounded down. Equal on all nodes once they are quiet." }
        refunded: { type: integer, format: int64, minimum: 0 }
        retry_after_ms: { type: integer, format: int64, minimum: 0, description: "Until one token, or the requested number, can be consumed." }
        reset_ms: { type: integer, format: int64, minimum: 0 }
        overshoot_bound: { type: integer, format: int64, minimum: 0, description: "Estimate of the tokens that peers have not reported yet, from their recent rates. A burst can exceed it." }
        staleness_ms: { type: integer, format: int64, minimum: 0, description: "Age of the oldest view of a peer that matters." }
        origins:
          type: array
          items: { $ref: "#/components/schemas/Origin" }
        buckets:
          type: array
          items: { $ref: "#/components/schemas/Bucket" }
        refill: { $ref: "#/components/schemas/Refill" }
        chain:
          type: array
          items: { type: string }
          description: Of an agent with several limits, the policies whose limits count, the one that matches first.
        limits:
          type: array
          items: { $ref: "#/components/schemas/LimitState" }
          description: What each limit says. `level` and `limit` are those of the one that denies, else of the one with the least left.
        binding: { type: string, description: "The limit that would deny for longest." }
        unit: { $ref: "#/components/schemas/Unit" }
        currency: { type: string, description: "If `unit`, that of `limit`, is money." }
        exact_level: { $ref: "#/components/schemas/BudgetAmount" }
        exact_limit: { $ref: "#/components/schemas/BudgetAmount" }
        team:
          type: array
          items: { $ref: "#/components/schemas/Budget" }
          description: The budgets that the agents below a policy of this name share. All other members describe an agent of that name.
        allow_lists:
          type: array
          items: { type: array, items: { type: string } }
          description: The `allowed_models` of its policy and of those above it. A model must be in each of them.
        broken: { type: string, description: "What is wrong with the chain: a policy above that does not exist, or a circle." }
        would_allow: { type: boolean, description: "Answer to `tokens=`; absent when not asked." }
        stopped: { $ref: "#/components/schemas/Stop" }
        assignment: { $ref: "#/components/schemas/Assignment" }
        assigned: { type: boolean, description: "Whether `policy` applies because of the assignment. `policy_source` is then `match`." }
    BudgetAmount:
      type: string
      pattern: "^-?[0-9]+(\\.[0-9]+)?$"
      description: A decimal number in the unit of the budget.
    Budget:
      type: object
      required: [owner, scope, policy, name, unit, limit, used, left, used_fraction, exhausted, period]
      properties:
        owner: { type: string, description: "The agent, or with the scope `group` the team: the policy whose agents share the budget." }
        scope: { type: string, enum: [agent, group] }
        policy: { type: string, description: "The policy that defines the limit." }
        name: { type: string, description: "Of the limit." }
        unit: { $ref: "#/components/schemas/Unit" }
        currency: { type: string, description: "Of a budget of money." }
        limit:
          allOf: [{ $ref: "#/components/schemas/BudgetAmount" }]
          description: With the rollover and the top-ups. For a prepaid balance, what it had after its last top-up.
        used:
          allOf: [{ $ref: "#/components/schemas/BudgetAmount" }]
          description: In this period, with open holds. For a prepaid balance, since its last top-up.
        left:
          allOf: [{ $ref: "#/components/schemas/BudgetAmount" }]
          description: Negative in debt.
        held:
          allOf: [{ $ref: "#/components/schemas/BudgetAmount" }]
          description: The part of `used` that open holds take.
        topped_up: { $ref: "#/components/schemas/BudgetAmount" }
        used_fraction: { type: number, minimum: 0, description: "At least 1 if the budget is exhausted." }
        exhausted: { type: boolean }
        period: { type: string, enum: [hour, day, week, month, none], description: "`none` is a prepaid balance." }
        period_start: { type: string, format: date-time }
        period_end: { type: string, format: date-time }
        forecast:
          allOf: [{ $ref: "#/components/schemas/BudgetAmount" }]
          description: What `used` would be at the end of the period at the recent rate.
        exhausted_at: { type: string, format: date-time, description: "When nothing is left at the recent rate, if that is within the period." }
        allowance: { type: boolean, description: "The budget pays before a prepaid balance. It denies no call, and takes no top-ups." }
        strict: { type: boolean }
        models: { type: array, items: { type: string } }
    BudgetList:
      type: object
      required: [budgets]
      properties:
        budgets:
          type: array
          items: { $ref: "#/components/schemas/Budget" }
        next: { $ref: "#/components/schemas/Next" }
    RedivideRequest:
      type: object
      additionalProperties: false
      required: [accept_risk]
      properties:
        accept_risk: { const: true, description: "What a lost node has admitted without telling a peer can be spent again." }
    Redivided:
      type: object
      required: [pending]
      properties:
        pending: { type: boolean, description: "The members have not agreed on the new division yet." }
    Balance:
      type: object
      required: [owner, scope, policy, name, unit, starting_credit, topped_up, paid_by_allowances, used, reserved, expired, credit, left, entries]
      properties:
        owner: { type: string }
        scope: { type: string, enum: [agent, group] }
        policy: { type: string }
        name: { type: string, description: "The name of the limit." }
        unit: { $ref: "#/components/schemas/Unit" }
        currency: { type: string }
        starting_credit: { $ref: "#/components/schemas/BudgetAmount", description: "The plan's starting credit, or what the owner keeps of an earlier plan if that is more." }
        topped_up: { $ref: "#/components/schemas/BudgetAmount" }
        paid_by_allowances: { $ref: "#/components/schemas/BudgetAmount", description: "The part of `used`, `reserved` and `expired` that has cost no credit." }
        used: { $ref: "#/components/schemas/BudgetAmount", description: "What calls have consumed or reported, less refunds and voids." }
        reserved: { $ref: "#/components/schemas/BudgetAmount", description: "What the open reservations hold." }
        expired: { $ref: "#/components/schemas/BudgetAmount", description: "What the expired reservations among the entries cost, unless they were returned." }
        credit: { $ref: "#/components/schemas/BudgetAmount", description: "The sum of the lines above. It is negative in debt." }
        allowance:
          type: object
          description: The allowance of the present policy, if it has one.
          required: [amount, left, renews_at]
          properties:
            amount: { $ref: "#/components/schemas/BudgetAmount" }
            left: { $ref: "#/components/schemas/BudgetAmount" }
            renews_at: { type: string, format: date-time }
        left: { $ref: "#/components/schemas/BudgetAmount", description: "What calls can spend. With an allowance, that is what the allowance has left, plus `credit` if that is positive. Otherwise, it equals `credit`." }
        periods:
          type: array
          description: What the allowance and the credit have paid in each period with calls, the latest first.
          items:
            type: object
            required: [start, by_allowance, by_credit]
            properties:
              start: { type: string, format: date-time }
              by_allowance: { $ref: "#/components/schemas/BudgetAmount" }
              by_credit: { $ref: "#/components/schemas/BudgetAmount" }
        entries: { type: array, items: { $ref: "#/components/schemas/BalanceEntry" }, description: "One page, the newest entry first." }
        next: { type: string, description: "The `after` of the next page. The last page has none." }
    BalanceEntry:
      type: object
      required: [kind, at, amount]
      properties:
        kind: { type: string, enum: [top_up, expired_reservation] }
        id: { type: string, description: "The ID of the top-up or the reservation. A top-up of release 0.10.0 or earlier has none." }
        at: { type: string, format: date-time }
        amount: { $ref: "#/components/schemas/BudgetAmount", description: "What a top-up has added or, if negative, taken back, or what a reservation has cost beyond its reported usage." }
        agent: { type: string, description: "The agent that has made the reservation." }
        returned_at: { type: string, format: date-time, description: "Present if an operator has returned the amount." }
    ReturnRequest:
      type: object
      additionalProperties: false
      required: [agent, reservation]
      properties:
        agent: { $ref: "#/components/schemas/Name" }
        reservation: { type: string, description: "The ID of the expired reservation." }
    Returned:
      type: object
      required: [agent, reservation, at, repeated, amounts]
      properties:
        agent: { type: string }
        reservation: { type: string }
        at: { type: string, format: date-time }
        repeated: { type: boolean, description: "An earlier call has returned the amounts." }
        amounts: { type: array, items: { $ref: "#/components/schemas/ReturnedAmount" }, description: "One item for each prepaid balance." }
    ReturnedAmount:
      type: object
      required: [owner, unit, amount]
      properties:
        owner: { type: string }
        unit: { $ref: "#/components/schemas/Unit" }
        currency: { type: string }
        amount: { $ref: "#/components/schemas/BudgetAmount" }
    TopUpRequest:
      type: object
      additionalProperties: false
      required: [owner, amount]
      properties:
        id: { type: string, maxLength: 255, description: "Names the top-up. It or the header `Idempotency-Key` is required." }
        owner: { $ref: "#/components/schemas/Name" }
        name: { type: string, description: "Of the limit, if the owner has several budgets." }
        scope: { type: string, enum: ["", agent, group], description: "Needed only if an agent has the name of a team." }
        amount: { type: [string, number], description: "In the unit of the budget. A negative amount takes earlier top-ups back." }
    TopUp:
      type: object
      required: [id, amount, at, repeated, budget]
      properties:
        id: { type: string }
        amount: { $ref: "#/components/schemas/BudgetAmount" }
        at: { type: string, format: date-time }
        repeated: { type: boolean }
        budget: { $ref: "#/components/schemas/Budget" }
        effect: { $ref: "#/components/schemas/Effect", description: "Present if the calls of the owner stay denied." }
    Stop:
      type: object
      required: [agent, reason, stopped_at]
      properties:
        agent: { type: string, description: "Name, or pattern for several agents." }
        reason: { type: string }
        stopped_at: { type: string, format: date-time }
        stopped_by: { type: string, description: "Prefix of the caller's API key, as in the audit log." }
        team: { type: boolean, description: "`agent` names a team, whose members are stopped." }
        removal_at: { type: string, format: date-time, description: "The stop is a suspension, which removes the person at this time." }
        effect: { $ref: "#/components/schemas/Effect", description: "Whom a new stop affects, unless that is just the agent." }
    StopRequest:
      type: object
      additionalProperties: false
      properties:
        reason: { type: string, maxLength: 512, description: "The agent receives it in its denials." }
    ResumeResponse:
      type: object
      required: [agent, resumed]
      properties:
        agent: { type: string }
        resumed: { const: true }
        effect: { $ref: "#/components/schemas/Effect", description: "What still denies the calls, if anything does." }
    Assignment:
      type: object
      required: [policy]
      properties:
        agent: { type: string, description: A request can leave it out if the path names the agent. }
        policy: { type: string, description: The name of the policy. It is empty if the agent has no assignment. }
        limits:
          type: object
          additionalProperties: { $ref: "#/components/schemas/LimitAmount" }
          description: |
            The agent's own capacities, by the names of the policy's limits; `capacity` names the policy's own. The refill of a rate
            changes in proportion. A limit that agents share cannot be changed.
        month_start:
          type: integer
          minimum: 0
          maximum: 31
          description: The day on which the agent's monthly budgets begin. 0 is the policy's day.
        period_start:
          type: string
          format: date
          description: |
            Only in requests: the date on which the paid period began, in the zone of the limit. If the running month began earlier,
            it ends on that date, and the usage so far stays in it. Otherwise, no period changes. Its day is the default of
            `month_start`. A date after tomorrow in UTC is refused.
        keep_limits:
          type: boolean
          description: |
            Only in requests: if the agent has this policy already, it keeps the own amounts that `limits` does not name. Without
            this member, the request replaces all amounts.
        problem: { type: string, description: "Why the assignment, or a part of it, has no effect. The node ignores it in requests." }
    Assigned:
      type: object
      required: [agent, policy, changed]
      description: The members of the new assignment, and what it has replaced.
      properties:
        agent: { type: string }
        policy: { type: string }
        limits: { type: object, additionalProperties: { $ref: "#/components/schemas/LimitAmount" } }
        month_start: { type: integer }
        period_start: { type: string, description: Never in a response. }
        keep_limits: { type: boolean, description: Never in a response. }
        problem: { type: string }
        previous: { $ref: "#/components/schemas/Assignment" }
        changed: { type: boolean, description: "False if the agent had exactly this assignment already, and no period has ended." }
        period_ended: { type: boolean, description: "True if `period_start` has ended a running month." }
        replaced_limits:
          type: array
          items: { type: string }
          description: The limits in the agent's requests that the assignment switches off, in words, unless they are independent.
        effects:
          type: array
          items: { $ref: "#/components/schemas/Effect" }
          description: The bought credit that the assignment hides or takes (`takes_credit`), and the debts that it causes (`causes_debt`).
    AssignmentList:
      type: object
      required: [assignments]
      properties:
        assignments: { type: array, items: { $ref: "#/components/schemas/Assignment" } }
        next: { type: string }
        counts:
          type: array
          description: Each assigned policy of the tenant. Only the first page of a list without filters has this field.
          items: { $ref: "#/components/schemas/AssignedCount" }
    AssignedCount:
      type: object
      required: [policy, agents]
      properties:
        policy: { type: string }
        agents: { type: integer, minimum: 1 }
    AssignedList:
      type: object
      required: [results]
      properties:
        results: { type: array, items: { $ref: "#/components/schemas/Assigned" } }
    StopList:
      type: object
      required: [stops]
      properties:
        stops: { type: array, items: { $ref: "#/components/schemas/Stop" } }
        next: { type: string }
    Origin:
      type: object
      required: [node, run, consumed, refunded, age_ms]
      description: What one run of one node consumed, as far as rows are still kept.
      properties:
        node: { type: string }
        run: { type: string }
        consumed: { type: integer, format: int64, minimum: 0 }
        refunded: { type: integer, format: int64, minimum: 0 }
        age_ms: { type: integer, format: int64, minimum: 0 }
    Bucket:
      type: object
      required: [policy, source, level, limit, consumed, refunded]
      properties:
        policy: { $ref: "#/components/schemas/Policy" }
        source: { type: string, enum: [exact, match, default, inline, pool] }
        level: { type: integer, format: int64 }
        limit: { type: integer, format: int64 }
        consumed: { type: integer, format: int64, minimum: 0 }
        refunded: { type: integer, format: int64, minimum: 0 }
        name: { type: string, description: "The name of a limit that a caller sent." }
        beside:
          type: boolean
          description: The limit of a request has this bucket beside a policy. The agent's totals omit it, because the policy's bucket has the same calls.
        reset_ms: { type: integer, format: int64, minimum: 1, description: "Until the bucket is full. Absent if it is." }
        next_token_ms: { $ref: "#/components/schemas/NextTokenMS" }
    Refill:
      type: object
      additionalProperties: false
      required: [tokens_per_second, source]
      properties:
        tokens_per_second:
          type: number
          minimum: 0
          description: With a pool, the planned rate, up to which the agent is lent to before others.
        source: { type: string, description: "What decided the rate: policy, plan, owner (another node) or fallback." }
        pool: { type: string }
        guarantee: { type: number, description: "What it has of the pool in any case." }
        forecast:
          allOf: [{ $ref: "#/components/schemas/Forecast" }]
          description: Of its requests to this node.
    Explanation:
      type: object
      required: [node, at, why, state, policies, degraded]
      properties:
        node: { type: string, description: "The node that answers." }
        at: { type: string, format: date-time, description: "Its wall clock." }
        why:
          type: array
          items: { type: string }
          description: Sentences, most important first. Their wording may change.
        state: { $ref: "#/components/schemas/Agent" }
        policies:
          type: array
          items: { $ref: "#/components/schemas/PolicyMatch" }
          description: Those that match the name, the one in force first, at most 20.
        last_denial: { $ref: "#/components/schemas/LastDenial" }
        episodes:
          type: array
          items: { $ref: "#/components/schemas/Episode" }
          description: The denials and expired reservations of the last seven days on all nodes, the latest first, at most 1,000.
        episodes_lost_until: { type: string, format: date-time, description: "Earlier episodes may have been displaced by those of other agents." }
        unanswered: { type: array, items: { type: string }, description: "The nodes whose episodes are missing." }
        degraded:
          type: array
          items: { type: string }
          description: Why the node answers less well at present, as `/readyz?verbose` says it.
    PolicyMatch:
      type: object
      required: [name, match, in_force, reason]
      properties:
        name: { type: string }
        match: { type: string, description: "The pattern; empty for a policy that is for just its name." }
        in_force: { type: boolean }
        reason: { type: string }
    LastDenial:
      type: object
      required: [at, age_ms, tokens, remaining, policy, retry_after_ms, count]
      description: |
        The last time this node denied the agent. A node remembers some thousand agents, in memory. If this one has no such
        denial, the object stands for the latest episode on any node.
      properties:
        at: { type: string, format: date-time }
        age_ms: { type: integer, format: int64, minimum: 0 }
        tokens: { type: integer, format: int64, minimum: 0, description: "Asked for." }
        remaining: { type: integer, format: int64, minimum: 0, description: "That were left." }
        policy: { type: string, description: "The limit that denied, such as `pro/monthly`." }
        pool: { type: string, description: "The pool that had no room, if the limits allowed the call." }
        retry_after_ms: { type: integer, format: int64, minimum: 0, description: "The wait that the denied caller received." }
        count: { type: integer, format: int64, minimum: 1, description: "Denials since this node remembers the agent." }
        cause:
          type: string
          description: |
            The rule that denied: `rate`, `budget`, `holds`, `rights`, `too_large`, `pool`, `queue`, `max_holds`, `max_money`,
            `max_sessions`, `max_inline`, `quota`, `stopped`, `model`, `unpriced`, `unbounded` or `uncovered`. Later versions may add causes.
        detail: { type: string, description: "The message that the caller received, if any." }
        from_episode: { type: boolean, description: "Only the time, the limit, the cause and the count are known." }
        passes: { type: boolean, description: "Would the same call pass now? Absent if the limit that denied cannot tell." }
        passes_in_ms: { type: integer, format: int64, minimum: 0, description: "When it passes, if no other call consumes tokens meanwhile." }
    Episode:
      type: object
      required: [cause, first, last, count]
      description: The denials of one agent by one limit for one cause. An episode ends after 15 minutes without a denial.
      properties:
        limit: { type: string, description: "The limit or the pool that denied, such as `pro/monthly`." }
        cause: { type: string, description: "As in `LastDenial`, or `expired` for reservations that nobody settled in time." }
        first: { type: string, format: date-time }
        last: { type: string, format: date-time }
        count: { type: integer, format: int64, minimum: 1 }
        tokens: { type: integer, format: int64, minimum: 0, description: "What the expired reservations were charged." }
        money: { type: string, description: "The same in money, if the agent has a limit of money." }
    Refusals:
      type: object
      required: [limits, ended_keys]
      properties:
        calls:
          type: object
          additionalProperties: { type: integer, format: int64, minimum: 0 }
          description: The refused calls of all tenants, by cause. Only the roles `admin` and `operator` get them.
        limits:
          type: array
          items: { $ref: "#/components/schemas/DenyingLimit" }
          description: What has denied agents of this tenant, with the most agents first, at most 20.
        ended_keys:
          type: array
          items: { $ref: "#/components/schemas/EndedKey" }
          description: The revoked and expired API keys of this tenant that are still in use.
        unanswered: { type: array, items: { type: string }, description: "The nodes whose refusals are missing." }
    Traffic:
      type: object
      required: [from, to, step_seconds, since, total, steps, policies, agents, causes, missing]
      properties:
        from: { type: string, format: date-time }
        to: { type: string, format: date-time }
        step_seconds: { type: integer, format: int64, minimum: 60 }
        since: { type: string, format: date-time, description: "When the history begins. Nothing is known about earlier calls, so `steps` leaves that time out." }
        total: { $ref: "#/components/schemas/TrafficCounts" }
        steps: { type: array, items: { $ref: "#/components/schemas/TrafficStep" } }
        policies:
          type: array
          items: { $ref: "#/components/schemas/PolicyTraffic" }
          description: The policies with the most denials first. A last entry of the kind `other` has all that are not named.
        agents:
          type: array
          items: { $ref: "#/components/schemas/DeniedAgent" }
          description: The agents with the most denials first.
        causes:
          type: object
          additionalProperties: { type: integer, format: int64, minimum: 0 }
          description: The denied calls by cause. They have the same source as `agents`, so they can add up to less than `total.denied`.
        agents_since: { type: string, format: date-time, description: "Present if `agents` may lack denials before this time. Nodes remember denied agents for at most seven days." }
        missing:
          type: array
          items: { $ref: "#/components/schemas/MissingNode" }
          description: The nodes whose calls are not included, or only in part.
    TrafficCounts:
      type: object
      required: [allowed, denied, allowed_tokens, denied_tokens, gained_tokens]
      properties:
        allowed: { type: integer, format: int64, minimum: 0, description: "The allowed calls." }
        denied: { type: integer, format: int64, minimum: 0, description: "The denied calls." }
        allowed_tokens: { type: integer, format: int64, minimum: 0, description: "The tokens of the allowed calls. A reservation counts with its real usage, when it ends." }
        denied_tokens: { type: integer, format: int64, minimum: 0, description: "The tokens for which the denied calls have asked." }
        gained_tokens: { type: integer, format: int64, minimum: 0, description: "An estimate of the allowed tokens that the fixed rates of adaptive policies would have denied." }
    TrafficStep:
      type: object
      description: The calls from `at` until the next step. The counts are as in `TrafficCounts`.
      required: [at, allowed, denied, allowed_tokens, denied_tokens, gained_tokens]
      properties:
        at: { type: string, format: date-time }
        allowed: { type: integer, format: int64, minimum: 0 }
        denied: { type: integer, format: int64, minimum: 0 }
        allowed_tokens: { type: integer, format: int64, minimum: 0 }
        denied_tokens: { type: integer, format: int64, minimum: 0 }
        gained_tokens: { type: integer, format: int64, minimum: 0 }
    PolicyTraffic:
      type: object
      description: The calls under one policy. The counts are as in `TrafficCounts`.
      required: [kind, allowed, denied, allowed_tokens, denied_tokens, gained_tokens]
      properties:
        kind: { type: string, enum: [policy, inline, other], description: "`inline` is a limit that callers send with their requests." }
        name: { type: string }
        allowed: { type: integer, format: int64, minimum: 0 }
        denied: { type: integer, format: int64, minimum: 0 }
        allowed_tokens: { type: integer, format: int64, minimum: 0 }
        denied_tokens: { type: integer, format: int64, minimum: 0 }
        gained_tokens: { type: integer, format: int64, minimum: 0 }
    DeniedAgent:
      type: object
      required: [agent, denied, cause]
      properties:
        agent: { type: string }
        denied: { type: integer, format: int64, minimum: 1 }
        estimated: { type: boolean, description: "`denied` is an estimate." }
        limit: { type: string, description: "The limit of the agent's largest episode of denials in this time." }
        cause: { type: string, description: "The cause of that episode, as in `LastDenial`." }
    MissingNode:
      type: object
      required: [node, reason]
      properties:
        node: { type: string }
        reason: { type: string, enum: [no_answer, edge, removed, incomplete] }
    DenyingLimit:
      type: object
      required: [cause, agents, example, since, last]
      properties:
        limit: { type: string }
        cause: { type: string, description: "As in `LastDenial`." }
        agents: { type: integer, minimum: 1, description: "The number of denied agents. Above 100, it is a lower bound." }
        example: { type: string, description: "One of these agents." }
        since: { type: string, format: date-time }
        last: { type: string, format: date-time }
    EndedKey:
      type: object
      required: [id, cause, calls, since, last]
      properties:
        id: { type: string }
        name: { type: string }
        cause: { type: string, description: "`revoked_key` or `expired_key`." }
        calls: { type: integer, format: int64, minimum: 1 }
        since: { type: string, format: date-time }
        last: { type: string, format: date-time }
    Enforcement:
      type: object
      required: ["off"]
      properties:
        "off":
          type: array
          items: { $ref: "#/components/schemas/EnforcementOff" }
          description: Empty while all limits are enforced.
    EnforcementOff:
      type: object
      required: [since, until]
      properties:
        policy: { type: string, description: "Absent for the whole tenant." }
        also: { type: array, items: { type: string } }
        reason: { type: string }
        by: { type: string, description: "Prefix of the caller's API key, as in the audit log." }
        since: { type: string, format: date-time }
        until: { type: string, format: date-time }
    EnforcementOffRequest:
      type: object
      additionalProperties: false
      required: [for_seconds]
      properties:
        for_seconds: { type: integer, format: int64, minimum: 1, maximum: 604800 }
        policies:
          type: array
          maxItems: 100
          items: { type: string, minLength: 1 }
          description: |
            The policies whose limits allow every call; without any, all limits of the tenant do. The name `default` selects the
            node's default policy, and `inline` the limits that callers send.
        also:
          type: array
          items: { type: string, enum: [strict, money, credit] }
          description: "`credit` adds prepaid balances, `money` the other limits of money, and `strict` the other strict limits."
        reason: { type: string, maxLength: 512 }
    EnforcementOnRequest:
      type: object
      additionalProperties: false
      properties:
        policies:
          type: array
          maxItems: 100
          items: { type: string, minLength: 1 }
          description: Without any, enforcement returns for the whole tenant.
    AgentSummary:
      type: object
      required: [agent, tenant, policy, level, limit, consumed, refunded]
      properties:
        pool: { type: string, description: The pool of the agent. `level` is then at most what the pool lends at once. }
        agent: { type: string }
        tenant: { type: string }
        policy: { type: string }
        level: { type: integer, format: int64 }
        limit: { type: integer, format: int64 }
        consumed: { type: integer, format: int64, minimum: 0 }
        refunded: { type: integer, format: int64, minimum: 0 }
        unit: { $ref: "#/components/schemas/Unit" }
        currency: { type: string, description: "If `unit`, that of `limit`, is money." }
        exact_level: { $ref: "#/components/schemas/BudgetAmount" }
        exact_limit: { $ref: "#/components/schemas/BudgetAmount" }
        stopped: { type: boolean, description: "A stop of the agent, of a pattern or of its team denies all its calls." }
        admitted: { type: integer, format: int64, minimum: 0, description: "With `top`: tokens this node admitted, never too low." }
        denied: { type: integer, format: int64, minimum: 0, description: "With `top`: how often this node denied it since it remembers." }
    AgentList:
      type: object
      required: [agents]
      properties:
        agents:
          type: array
          items: { $ref: "#/components/schemas/AgentSummary" }
        next: { $ref: "#/components/schemas/Next" }
    RefundRequest:
      type: object
      additionalProperties: false
      required: [tokens]
      properties:
        tokens: { $ref: "#/components/schemas/Tokens" }
        amounts: { $ref: "#/components/schemas/TokenClasses" }
        policy:
          oneOf:
            - $ref: "#/components/schemas/InlinePolicy"
            - type: "null"
          description: To refund the bucket of this inline policy.
        model: { type: string, maxLength: 128, description: "That of the consume call, for limits for certain models." }
        requests:
          type: integer
          format: int64
          minimum: 0
          maximum: 1000000
          description: How many calls the agent's limits of requests get back. By default, they get none.
    RefundResponse:
      type: object
      required: [agent, tokens, refunded, limit, remaining]
      properties:
        agent: { type: string }
        tokens: { type: integer, format: int64, description: "Asked for." }
        refunded: { type: integer, format: int64, minimum: 0, description: "Given back." }
        unit: { $ref: "#/components/schemas/Unit" }
        currency: { type: string, description: "If `unit`, that of `limit`, is money." }
        exact_level: { $ref: "#/components/schemas/BudgetAmount" }
        exact_limit: { $ref: "#/components/schemas/BudgetAmount" }
        limit: { type: integer, format: int64 }
        remaining: { type: integer, format: int64, minimum: 0 }
    ResetResponse:
      type: object
      required: [agent, reset]
      properties:
        agent: { type: string }
        reset: { const: true }
    KeyInfo:
      type: object
      required: [key, kind]
      properties:
        key: { type: string }
        kind: { type: string, enum: [register, counter] }
        content_type:
          type: string
          description: A set is listed as a register of the type `application/vnd.clawd.set+json`, whose value is the JSON array of its members.
        size: { type: integer, format: int64, minimum: 0, description: "Bytes of a register, or of the members of a set; absent means 0." }
        etag: { type: string, description: "Of a register, with its quotes." }
        expires_at: { $ref: "#/components/schemas/Instant" }
        value: { type: string, description: "Content of a register that is valid UTF-8." }
        value_base64: { type: string, contentEncoding: base64, description: "Content of any other register." }
        counter: { type: integer, format: int64, description: "Value of a counter." }
    KeyList:
      type: object
      required: [keys]
      properties:
        keys:
          type: array
          items: { $ref: "#/components/schemas/KeyInfo" }
        next: { $ref: "#/components/schemas/Next" }
    WatchEvent:
      type: object
      description: Data of an event of the change stream; empty for `open`, `reset` and `synced`.
      properties:
        key: { type: string }
        kind: { type: string, enum: [register, counter] }
        content_type: { type: string }
        etag: { type: string }
        expires_at: { $ref: "#/components/schemas/Instant" }
        value: { type: string }
        value_base64: { type: string, contentEncoding: base64 }
        counter: { type: integer, format: int64 }
    Counter:
      type: object
      required: [key, value]
      properties:
        key: { type: string }
        value: { type: integer, format: int64 }
    IncrementRequest:
      type: object
      additionalProperties: false
      properties:
        by:
          oneOf:
            - $ref: "#/components/schemas/By"
            - type: "null"
          description: Absent or null means 1.
        ttl_seconds: { type: integer, format: int64, minimum: 1, maximum: 315360000, description: "Sets the expiry if the counter has none." }
    MembersRequest:
      type: object
      additionalProperties: false
      required: [members]
      properties:
        members: { type: array, maxItems: 10000, items: { type: string } }
        ttl_seconds: { type: integer, format: int64, minimum: 1, maximum: 315360000, description: "Only for add: also sets the expiry of the whole set." }
    SetChange:
      type: object
      required: [key, changed]
      properties:
        key: { type: string }
        changed: { type: integer, format: int64, minimum: 0, description: "Members that were added or removed." }
    ExpireRequest:
      type: object
      additionalProperties: false
      required: [ttl_seconds]
      properties:
        ttl_seconds: { type: integer, format: int64, minimum: 1, maximum: 315360000 }
    DeletedKeys:
      type: object
      required: [deleted, more]
      properties:
        deleted: { type: integer, format: int64, minimum: 0 }
        more: { type: boolean, description: "Keys with the prefix remain." }
    KVBatchRequest:
      type: object
      additionalProperties: false
      required: [operations]
      properties:
        operations:
          type: array
          minItems: 1
          maxItems: 1000
          items: { $ref: "#/components/schemas/KVOperation" }
    KVOperation:
      type: object
      additionalProperties: false
      required: [op, key]
      properties:
        op: { type: string, enum: [get, put, delete, increment] }
        key: { $ref: "#/components/schemas/Key" }
        value: { type: string, description: "put: the content as text. Either this or value_base64." }
        value_base64: { type: string, contentEncoding: base64, description: "put: the content as bytes." }
        content_type: { type: string, maxLength: 255, description: "put: text/plain with value, application/octet-stream with value_base64, when absent." }
        ttl_seconds: { type: integer, format: int64, minimum: 1, maximum: 315360000, description: "put; increment: only if the counter has no expiry." }
        by: { allOf: [{ $ref: "#/components/schemas/By" }], description: "increment: 1 when absent." }
        if_match: { type: string, description: "put and delete: as the header If-Match." }
        if_none_match: { type: string, description: "put and delete: as the header If-None-Match." }
    KVBatchResponse:
      type: object
      required: [results]
      properties:
        results:
          type: array
          items: { $ref: "#/components/schemas/KVResult" }
    KVResult:
      type: object
      required: [key, status]
      properties:
        key: { type: string }
        status: { type: integer, format: int64 }
        content_type: { type: string }
        etag: { type: string }
        expires_at: { $ref: "#/components/schemas/Instant" }
        problem: { $ref: "#/components/schemas/Problem" }
        value: { type: string }
        value_base64: { type: string, contentEncoding: base64 }
        counter: { type: integer, format: int64 }
    Cluster:
      type: object
      required: [name, self, members]
      properties:
        name: { type: string }
        self: { type: string, description: "Name of this node. An edge node returns the view of its home, which is the first member." }
        unpriced_usage: { type: integer, format: int64, description: "Usage events that this node has recorded without a price since its start." }
        members:
          type: array
          items: { $ref: "#/components/schemas/Member" }
        edges:
          type: array
          description: The edge nodes that are in contact. They are no members. Omitted if there are none.
          items:
            type: object
            required: [name, http_addr, staleness_ms]
            properties:
              name: { type: string }
              http_addr: { type: string }
              version: { type: string }
              home: { type: string, description: "Name of the full node that it reports to." }
              staleness_ms: { type: integer, format: int64, minimum: 0, description: "Since its last message to this node." }
        strict: { $ref: "#/components/schemas/StrictState" }
        tolerated_failures: { type: integer, format: int64, description: "Further members that may fail before majority writes do. Negative while they fail; absent while the node loads." }
    StrictState:
      type: object
      description: Parts of the strict limits, from 0 to 1, that no node can use. Absent without strict limits.
      required: [lost_budgets, stranded, awaited, no_rights]
      properties:
        lost_budgets: { type: number, description: "Part of the running budgets that forgotten nodes had." }
        stranded: { type: number, description: "Part of refilling limits and of concurrency that stopped members have kept." }
        awaited: { type: integer, format: int64, description: "Members for which a new division waits." }
        no_rights: { type: boolean, description: "This node may not use its part." }
    Member:
      type: object
      required: [name, node, run, state, http_addr, peer_addr, staleness_ms, clock_skew_ms, lag_rows]
      properties:
        name: { type: string }
        node: { type: string }
        run: { type: string }
        state:
          type: string
          enum: [joining, ready, failed, leaving, left]
        http_addr: { type: string }
        peer_addr: { type: string }
        gossip_addr: { type: string }
        version: { type: string }
        staleness_ms: { type: integer, format: int64, minimum: 0, description: "Since this node last heard all of it." }
        clock_skew_ms: { type: integer, format: int64, description: "Its clock minus ours." }
        lag_rows: { type: integer, format: int64, minimum: 0, description: "Rows of ours it has not acknowledged." }
        round_trip_ms: { type: integer, format: int64, minimum: 0, description: "Round-trip time from this node. Only live peers have it." }
        delay_ms: { type: integer, format: int64, minimum: 0, description: "Time from a flush of this node until the member has its changes. Only live peers have it." }
        standing: { type: string, enum: [serving, stopped, removed], description: "A serving member runs or has failed. A stopped one has shut down cleanly, and may return. A removed one has left or was forgotten." }
        votes: { type: boolean, description: "Whether the member counts for majority reads and writes." }
    PulseHistory:
      type: object
      required: [node, pulses]
      properties:
        node: { type: string, description: "Name of the node." }
        pulses:
          type: array
          description: Oldest first.
          items: { $ref: "#/components/schemas/Pulse" }
    Pulse:
      type: object
      required: [seq, at_ms, staleness_ms, peers_alive, peers_silent]
      description: How one node fared in one second. Rates are of that second.
      properties:
        seq: { type: integer, format: int64, description: "Grows by one a sample; begins anew with the process." }
        at_ms: { type: integer, format: int64, description: "Unix time." }
        limiter:
          allOf: [{ $ref: "#/components/schemas/LimiterPulse" }]
          description: Decisions of the node for all tenants; absent for callers that see only one tenant.
        cluster:
          allOf: [{ $ref: "#/components/schemas/ClusterPulse" }]
          description: What all nodes answered, as far as this one has heard; absent where limiter is, and without peers.
        staleness_ms: { type: integer, format: int64, description: "Age of the oldest view of a peer." }
        peers_alive: { type: integer, format: int64 }
        peers_silent: { type: integer, format: int64 }
        down: { type: array, items: { type: string }, description: "The members that do not answer." }
        degraded:
          type: array
          items: { type: string }
        pools:
          type: array
          description: At most 16 pools of the caller's tenant.
          items: { $ref: "#/components/schemas/PoolPulse" }
    LimiterPulse:
      type: object
      required: [allowed, denied, allowed_tokens, denied_tokens, overshoot_bound, overshoot_debt, hot_agents, merged_rows, pushed_bytes, pulled_bytes]
      properties:
        allowed: { type: number, description: "Decisions a second." }
        denied: { type: number }
        allowed_tokens: { type: number, description: "Tokens a second." }
        denied_tokens: { type: number }
        p50_ms: { type: number, description: "Time to answer a consume call; absent without calls." }
        p99_ms: { type: number }
        overshoot_bound: { type: integer, format: int64, description: "Estimate of the tokens that peers have not reported yet: the largest among the busiest agents." }
        overshoot_debt: { type: integer, format: int64, description: "Tokens by which the deepest of their buckets is below zero." }
        hot_agents: { type: integer, format: int64, description: "Buckets and counters in memory." }
        merged_rows: { type: number, description: "News from peers a second." }
        pushed_bytes: { type: number }
        pulled_bytes: { type: number }
        sidecar: { $ref: "#/components/schemas/SidecarPulse" }
    SidecarPulse:
      type: object
      description: How the upstreams of the node's sidecar have answered in the last hour.
      required: [upstreams]
      properties:
        upstreams: { type: array, items: { $ref: "#/components/schemas/UpstreamPulse" } }
    UpstreamPulse:
      type: object
      required: [name, calls, errors]
      properties:
        name: { type: string }
        calls: { type: integer, format: int64 }
        errors: { type: integer, format: int64, description: "Calls without an answer, or with a status from 400." }
        last_error_status: { type: integer, format: int64, description: "Absent if that call got no answer." }
        last_error_at_ms: { type: integer, format: int64 }
    ClusterPulse:
      type: object
      required: [known, heard, allowed, denied, allowed_tokens, denied_tokens]
      properties:
        known: { type: integer, format: int64, description: "Nodes, silent ones included." }
        heard: { type: integer, format: int64, description: "How many of them are in the sums." }
        allowed: { type: number, description: "Decisions a second." }
        denied: { type: number }
        allowed_tokens: { type: number, description: "Tokens a second." }
        denied_tokens: { type: number }
        nodes:
          type: array
          description: By name; in the newest sample of an event only.
          items: { $ref: "#/components/schemas/NodePulse" }
    NodePulse:
      type: object
      required: [name]
      properties:
        name: { type: string }
        limiter:
          allOf: [{ $ref: "#/components/schemas/LimiterPulse" }]
          description: Absent for a node that was not heard of late.
    PeerPulses:
      type: object
      required: [now_ms, pulses]
      properties:
        now_ms: { type: integer, format: int64, description: "Unix time, by the clock of the samples." }
        clock_error_ms: { type: integer, format: int64, description: "The node's wall clock minus now_ms, while the node follows the time of its peers." }
        unproven_seconds: { type: integer, format: int64, description: "How far now_ms has jumped ahead within the last day." }
        clock: { type: string, description: "Only a clock that is steady is a witness for others. A doubtful one is started or jumped." }
        writes_fail: { type: boolean, description: "The disk is full, or the last flush has failed. No leaving member then hands over to this one." }
        pulses:
          type: array
          maxItems: 300
          description: Oldest first, with limiter and times alone.
          items: { $ref: "#/components/schemas/Pulse" }
    PoolPulse:
      type: object
      description: In tokens a second.
      required: [name, offered, admitted, forecast, bound, agreed, part]
      properties:
        name: { type: string }
        offered: { type: number }
        admitted: { type: number }
        forecast: { type: number }
        bound: { type: number, description: "95 % bound of the forecast." }
        agreed: { type: number }
        part: { type: number }
        fallback: { type: boolean }
    JoinRequest:
      type: object
      additionalProperties: false
      required: [addresses]
      properties:
        addresses:
          type: array
          minItems: 1
          maxItems: 64
          description: Gossip addresses, host:port.
          items: { type: string }
    JoinResponse:
      type: object
      required: [joined]
      properties:
        joined: { type: integer, format: int64, minimum: 0 }
    LeaveResponse:
      type: object
      required: [state]
      properties:
        state: { const: leaving }
    ForgetRequest:
      type: object
      additionalProperties: false
      required: [member]
      properties:
        member:
          allOf: [{ $ref: "#/components/schemas/Name" }]
          description: Name or node id.
        accept_risk:
          type: boolean
          description: |
            Divide the rest of all running strict budgets again. What a lost node had admitted without telling a peer can
            then be spent a second time. The member may have been forgotten before.
    Recovery:
      type: object
      description: What the removal of a member returns of the strict limits, as parts from 0 to 1. Absent without strict limits.
      required: [refill, recovered_budgets, lost_budgets]
      properties:
        refill: { type: number, description: "The member's part of refilling limits, of concurrency and of later periods." }
        recovered_budgets: { type: number, description: "Part of the running budgets that was divided again." }
        lost_budgets: { type: number, description: "Part of the running budgets that forgotten nodes keep." }
        pending: { type: boolean, description: "The members have not yet agreed on the new division." }
    ForgetResponse:
      type: object
      required: [member, node]
      properties:
        member: { type: string }
        node: { type: string }
        strict: { $ref: "#/components/schemas/Recovery" }
    AuditPage:
      type: object
      required: [node, entries]
      properties:
        node: { type: string, description: Name of the node whose log it is. }
        entries: { type: array, items: { $ref: "#/components/schemas/AuditEntry" } }
        next: { type: string, description: "The value of `before` or `cursor` that continues; absent at the end." }
        unreachable: { type: array, items: { type: string }, description: "With `cursor`: the nodes whose entries are missing." }
        lost: { type: array, items: { type: string }, description: "With `cursor`: the nodes that were removed or have lost their disks, with their entries." }
    AuditEntry:
      type: object
      required: [seq, at, remote, action, status, result, request_id]
      properties:
        seq: { type: integer, format: int64 }
        at: { type: string, format: date-time }
        key: { type: string, description: "Beginning of the caller's key; absent as long as no key exists." }
        role: { type: string }
        tenant: { type: string }
        remote: { type: string, description: Address of the caller. }
        action: { type: string, description: "Method and route, as in PUT /v1/policies/{name}." }
        target: { type: string, description: What it was done to. }
        detail: { type: string }
        status: { type: integer, format: int64 }
        result: { type: string, enum: [done, refused, failed] }
        request_id: { type: string }
        suppressed: { type: integer, format: int64, description: "Refused attempts, or small deletions by prefix, before this one that were too many to be written." }
        key_name: { type: string, description: "The name of the caller's key." }
        changes: { type: string, description: "What the call did, with one change on each line. A long list continues in further entries." }
        node: { type: string, description: "With `cursor`: the node that has logged the entry." }
        objects: { type: array, items: { $ref: "#/components/schemas/AuditObject" }, description: "What the call has changed. Absent for calls about other things, and in entries of release 0.9.0." }
        objects_omitted: { type: integer, description: "The number of objects of a call that has changed more than 8 MiB." }
        changes_keys: { type: boolean, description: A change of teams has also issued or revoked API keys. }
        deleted_keys: { type: integer, description: The number of keys that a deletion by prefix has removed. }
    AuditObject:
      type: object
      required: [kind, name]
      properties:
        kind: { type: string, description: "policy (also for teams and members), pool, price, assignment or suspension. Later versions may add others." }
        name: { type: string }
        before: { type: object, description: Absent if the change has created the object. }
        after: { type: object, description: Absent if the change has deleted the object. }
        state: { type: object, description: "What a node needs to find the object's usage and credit again. Its format is internal." }
        masked: { type: boolean, description: "The object contained the secret of an API key, which was removed." }
    Undone:
      type: object
      required: [objects, changes, effects]
      properties:
        objects: { type: array, items: { $ref: "#/components/schemas/AuditObject" }, description: Empty if everything is as before the change already. }
        changes: { type: array, items: { type: string }, description: One line for each object. }
        effects: { type: array, items: { $ref: "#/components/schemas/Effect" }, description: "The kind `not_undone` names a part that stays, with its remedy." }
    GossipKeys:
      type: object
      required: [keys, nodes, answered, absent]
      properties:
        keys:
          type: array
          items:
            type: object
            required: [id, nodes, in_use]
            properties:
              id: { type: string, description: "Eight hex digits of the SHA-256 of the key." }
              nodes: { type: integer, format: int64, description: Members that have it. }
              in_use: { type: integer, format: int64, description: Members that encrypt with it. }
        nodes: { type: integer, format: int64, description: Members that were asked. }
        answered: { type: integer, format: int64 }
        absent: { type: array, items: { type: string }, description: Members that were not reached. }
    RotateGossipKey:
      type: object
      additionalProperties: false
      required: [key]
      properties:
        key: { type: string, description: "Base64 of 16, 24 or 32 bytes." }
        without_absent: { type: boolean, default: false, description: Continue without unreachable members. }
    Health:
      type: object
      required: [status]
      properties:
        status: { type: string, enum: [ok, degraded, failed] }
        checks:
          type: array
          items: { $ref: "#/components/schemas/HealthCheck" }
    HealthCheck:
      type: object
      required: [name, status]
      properties:
        name: { type: string }
        status: { type: string, enum: [ok, degraded, failed] }
        detail: { type: string }
        not_configured: { type: boolean, description: "The node does not use what the check is about, such as scheduled backups." }
    Role:
      type: string
      enum: [admin, operator, tenant-admin, consumer, agent, read-only, metrics]
      description: |
        admin may do everything; operator looks after the cluster and its own tenant; tenant-admin does everything within
        the tenant; consumer takes tokens and uses the store; agent spends and reads within its scope, and lacks the right
        adjust; read-only sees; metrics scrapes.
    ScopeAgents:
      type: array
      minItems: 1
      maxItems: 32
      items: { $ref: "#/components/schemas/NamePrefix" }
      description: |
        The names and patterns (`*`, `?`) of the agents that the key reaches. A key with `agents` or `kv_prefix` has a scope,
        and reaches nothing that these do not name. The role agent requires `agents`; tenant-admin, consumer and read-only
        may have a scope.
    ScopePrefix:
      type: string
      description: The prefix of the keys of the store that the key reaches.
    APIKeyRequest:
      type: object
      additionalProperties: false
      required: [role]
      properties:
        role: { $ref: "#/components/schemas/Role" }
        tenant: { $ref: "#/components/schemas/NamePrefix", description: "Default: the caller's." }
        name: { $ref: "#/components/schemas/NamePrefix", description: "For people." }
        expires_in_seconds: { type: integer, format: int64, minimum: 0, maximum: 315360000, description: "0: it does not expire." }
        budget:
          type: string
          maxLength: 256
          description: |
            Strict budgets that all agents of the key share: `[UNIT=]AMOUNT/PERIOD[@ZONE]`, separated by commas, such as
            `5/day,tokens=2000000/month`. UNIT is money (default), tokens or requests. `agents` must have one element, and the
            policy with that name gets the budgets. 409 if another policy would take precedence for some of the agents.
        models:
          type: array
          minItems: 1
          maxItems: 64
          items: { type: string }
          description: The only models that the agents may call. The policy that `budget` describes gets them as `allowed_models`.
        agents: { $ref: "#/components/schemas/ScopeAgents" }
        kv_prefix: { $ref: "#/components/schemas/ScopePrefix" }
    RotateAPIKey:
      type: object
      additionalProperties: false
      properties:
        grace_seconds: { type: integer, format: int64, minimum: 0, maximum: 2592000, default: 0, description: "How long the old key lives on." }
    APIKeyRecord:
      type: object
      required: [id, prefix, role, tenant, state, created_at, expires_at]
      properties:
        id: { type: string }
        key: { type: string, description: "The key itself, only in the answer that made it." }
        prefix: { type: string, description: "How the key begins." }
        role: { $ref: "#/components/schemas/Role" }
        tenant: { type: string }
        name: { type: string }
        state: { type: string, enum: [live, expired, revoked] }
        created_at: { type: string, format: date-time }
        created_by: { type: string, description: "Id of the key that made it." }
        expires_at: { type: ["string", "null"], format: date-time, description: "When it ends or has ended; null: never." }
        replaces: { type: string, description: "Id of the key it was rotated from." }
        lead: { type: boolean, description: "The key is that of a team's lead." }
        policy: { type: string, description: "The policy with the budget, only in the answer that made both." }
        agents: { $ref: "#/components/schemas/ScopeAgents" }
        kv_prefix: { $ref: "#/components/schemas/ScopePrefix" }
    APIKeyList:
      type: object
      required: [keys]
      properties:
        keys:
          type: array
          items: { $ref: "#/components/schemas/APIKeyRecord" }
        next: { type: string }
    Quota:
      type: object
      additionalProperties: false
      description: Quotas of a tenant; absent or 0 = no bound.
      properties:
        requests_per_second:
          { type: integer, format: int64, minimum: 0, maximum: 1000000000, description: "Of the whole cluster; each node admits an equal part. Each check of a batch counts." }
        agents: { type: integer, format: int64, minimum: 0, maximum: 9007199254740992, description: "Agents used within the last day." }
        kv_bytes: { type: integer, format: int64, minimum: 0, maximum: 9007199254740992, description: "Keys, values and content types in the store; of a counter its key and 8 bytes." }
        holds: { type: integer, format: int64, minimum: 0, maximum: 9007199254740992, description: "Open holds." }
        watchers: { type: integer, format: int64, minimum: 0, maximum: 9007199254740992, description: "Open change streams on one node." }
        merge_share: { type: integer, format: int64, minimum: 0, maximum: 9007199254740992, description: "Buckets and keys changed a second on one node: what the other nodes have to merge." }
    Identity:
      type: object
      required: [tenant, role, rights]
      properties:
        tenant: { type: string }
        role: { $ref: "#/components/schemas/Role" }
        key: { type: string, description: "Id of the key; absent without one." }
        lead: { type: boolean, description: "The key is that of a team's lead." }
        contact: { type: string, description: "The node's setting `sidecar_contact`." }
        agents: { $ref: "#/components/schemas/ScopeAgents" }
        kv_prefix: { $ref: "#/components/schemas/ScopePrefix" }
        rights:
          type: array
          description: |
            consume: take tokens, report usage; unless the role is agent, also refund, send a limit, give feedback, open the hold stream.
            read: agents, policies, the store. store: write the store. manage:
            policies, resets. issue: keys. view: members. operate: join, leave, forget, backup. govern: tenants. scrape:
            metrics. inspect: the audit log.
          items: { type: string, enum: [consume, read, store, manage, issue, view, operate, govern, scrape, inspect] }
    TenantRequest:
      type: object
      additionalProperties: false
      required: [quota]
      properties:
        quota: { $ref: "#/components/schemas/Quota" }
    TenantUsage:
      type: object
      required: [agents, kv_bytes, holds, watchers, refused]
      properties:
        agents: { type: integer, format: int64, description: "Counted when the tenant has a quota of them." }
        kv_bytes: { type: integer, format: int64, description: "Counted when the tenant has a quota of them." }
        holds: { type: integer, format: int64 }
        watchers: { type: integer, format: int64 }
        refused: { type: integer, format: int64, description: "Requests refused by a quota since this node started." }
    Tenant:
      type: object
      required: [tenant, quota, usage]
      properties:
        tenant: { type: string }
        quota: { $ref: "#/components/schemas/Quota" }
        usage: { $ref: "#/components/schemas/TenantUsage" }
        created_at: { type: string, format: date-time }
    TenantList:
      type: object
      required: [tenants]
      properties:
        tenants:
          type: array
          items: { $ref: "#/components/schemas/Tenant" }
        next: { type: string }
    BackupRequest:
      type: object
      additionalProperties: false
      required: [directory]
      properties:
        directory: { type: string, pattern: "^/", description: "Absolute path on the node; must not exist or be empty." }
    BackupResponse:
      type: object
      required: [directory, bytes, files]
      properties:
        directory: { type: string }
        bytes: { type: integer, format: int64, minimum: 0 }
        files: { type: integer, format: int64, minimum: 0 }
