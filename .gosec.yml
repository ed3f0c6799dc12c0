# `make lint PART=gosec` checks the shipped code, without tests and tools. Each exception has its reason.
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
      - path: ^(test|tools|bench|deploy|docs|terraform)/
        linters: [gosec]
      # Strings that share the buffer of a connection until the response; see text.
      - path: ^(api/|internal/protocol/resp/throttle\.go$)
        text: G103
      # A name that is stored inside its cell, and the buffers of system calls.
      - path: ^internal/(core/bucket/cell|net/readloop/\w+_linux)\.go$
        text: G103
      # clawd run takes commands, paths and its own address from the user who calls it, and has only that user's rights.
      - path: ^internal/cli/launch/
        text: G204|G702|G703|G704
      # Other users may enter these directories and read these scripts. Files with secrets have mode 0600.
      - path: ^internal/cli/launch/(runstate/scratch|shim/shim|shim/startup|wiring/preload)\.go$
        text: G301|G302
      # A strings.Builder returns no errors.
      - path: ^internal/cli/replay/plot\.go$
        text: G104
      # The go command of the operator displays the profile.
      - path: ^cmd/clawd/debug\.go$
        text: G204
      # Signed bytes between nodes, with a content type that browsers do not display.
      - path: ^internal/cluster/peering/signedanswer\.go$
        text: G705

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
