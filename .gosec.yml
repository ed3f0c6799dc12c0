# `make lint PART=gosec` checks the shipped code, without tests and tools. Each exception has its reason here and in
# test/abuse/README.md.
version: "2"

run:
  timeout: 40m # the first run of a machine compiles every dependency for its export data
  tests: false

linters:
  default: none
  enable: [gosec]
  settings:
    gosec:
      excludes:
        - G115 # conversions between integers: codecs and arithmetic check their ranges, and fuzz tests cover them
        - G304 # the paths of files come from flags and arguments of the operator
        - G404 # math/rand/v2 is used for jitter and the choice of peers; keys, IDs and nonces come from crypto/rand
  exclusions:
    rules:
      # Tests and tools of this repository are not shipped.
      - path: ^(internal|test|tools|bench|deploy|docs|terraform)/
        linters: [gosec]
      # Strings that share the buffer of a connection until the response; see text.
      - path: ^api/
        text: G103
      # The go command of the operator displays the profile.
      - path: ^cmd/clawd/debug\.go$
        text: G204
      # Signed bytes between nodes, with a content type that browsers do not display.
      - path: ^node/
        text: G705

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
