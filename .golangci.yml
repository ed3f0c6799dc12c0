# Each rule has a reason. `make lint` runs them; `make fmt` applies the formatters.
version: "2"

run:
  timeout: 40m # the first run of a machine compiles every dependency for its export data
  build-tags: [accidents, aws, root, system, upgrade] # tests that need minutes, a substitute for AWS, root, real processes, an older binary
  allow-parallel-runners: true # two checkouts on one machine may run at the same time

linters:
  default: none
  enable:
    - depguard     # packages that have a better replacement; test/archtest tests all other import rules
    - errcheck     # an ignored error can hide a lost write
    - errorlint    # errors are compared with errors.Is/As, because every layer wraps them
    - forbidigo    # identifiers that this repository does not use
    - govet        # mistakes that compile: copied locks, wrong format verbs
    - ineffassign  # an unused value usually means a wrong variable
    - nolintlint   # an exception names its linter and its reason
    - revive       # documentation of exported names; conventions for receivers and contexts
    - sloglint     # consistent log keys in snake_case
    - staticcheck  # deprecated APIs, impossible conditions, misuse of the standard library
    - unparam      # a parameter that always has one value is a constant
    - unused       # dead code misleads
  settings:
    depguard:
      rules:
        everywhere:
          deny:
            - pkg: log$
              desc: use the log/slog logger that was passed as an argument
            - pkg: math/rand$
              desc: use math/rand/v2 with a generator that was passed as an argument
            - pkg: github.com/pkg/errors
              desc: use errors and fmt.Errorf with %w
    errcheck:
      exclude-functions:
        - (*strings.Builder).WriteString # never fails
        - (*bytes.Buffer).Write          # never fails
        - fmt.Fprint                     # terminal output: the reader may close the pipe
        - fmt.Fprintf
        - fmt.Fprintln
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.Sleep$
          msg: poll with a deadline, or use virtual time (testing/synctest)
        - pattern: ^testing\.(common|T|B|F|TB)\.Skip(f|Now)?$
          msg: a skipped test proves nothing; make it run or fail
    govet:
      enable: [nilness]
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
          # Errors and constants are documented in groups, each with its meaning rather than its name first.
          arguments: [disableChecksOnVariables, disableChecksOnConstants]
        - name: receiver-naming
        - name: context-as-argument
          arguments: [{allow-types-before: "*testing.T"}]
        - name: error-naming
        - name: error-strings
        - name: time-naming
        - name: unexported-return
    staticcheck:
      checks:
        - all
        - -QF*     # suggestions for an editor, not faults
        - -ST1000  # doc.go is a habit of ours that needs no fixed wording
        - -ST1003  # the names of standards keep their case
        - -ST1016  # revive's receiver-naming says the same
        - -ST1020  # revive's exported says the same, here and in the next two
        - -ST1021
        - -ST1022
    sloglint:
      no-mixed-args: true
      key-naming-case: snake
  exclusions:
    generated: strict
    rules:
      # Sleeping is forbidden in tests only: a program may pace its load.
      - path-except: _test\.go$
        linters: [forbidigo]
        text: time\.Sleep
      # The response was read or is discarded, so the error of Close is irrelevant.
      - linters: [errcheck]
        source: defer .*\.Body\.Close\(\)
      # Aliases are declared in groups with one comment; each is documented where it is defined.
      - path: ^client/
        linters: [revive]
        text: "exported: comment on exported type"
      # A case that receives from a channel of errors without a variable discards them on purpose.
      - linters: [errcheck]
        source: ^\s*case <-
      # Time is virtual in a bubble of testing/synctest.
      - linters: [forbidigo]
        source: time\.Sleep\(.*// of the bubble
      # Serf logs through a *log.Logger; slog makes one.
      - path: ^internal/cluster/membership
        linters: [depguard]
        text: import 'log'
      # Examples use log.Fatal, as a main function would.
      - path: example_test\.go$
        linters: [depguard]
        text: import 'log'
      # In a test, the error of a deferred Close is irrelevant.
      - path: _test\.go$
        linters: [errcheck]
        source: (defer .*\.Close\(|Cleanup\(.*\.Close\()

formatters:
  enable:
    - gofumpt
    - goimports
  settings:
    goimports:
      local-prefixes: [github.com/openclaw/clawd]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
