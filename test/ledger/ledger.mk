# The tests with the build tag accidents take minutes.
.PHONY: year alert-drills recovery-cost
YEARS ?= 4
HISTORIES ?= 10

year: ## Real nodes live through YEARS (4) years of accidents, and HISTORIES (10) generated histories of operation
	@$(GO) test -vet=off -count=1 -parallel 5 -timeout 60m -tags accidents -run 'TestAYear|TestGenerated' ./test/ledger \
		-years $(YEARS) -histories $(HISTORIES) $(YEARARGS)

alert-drills: ## Real faults raise the alerts in a real Prometheus, and the remedies end them (root)
	@tools/need.sh prometheus=prometheus strace=strace prlimit=util-linux
	@$(GO) test -vet=off -count=1 -parallel 3 -timeout 30m -tags accidents -run TestEachAlert -v ./test/ledger

recovery-cost: ## Processor time of a late node, of a list of budgets and of a consistency check, with 600,000 agents
	@$(GO) test -vet=off -count=1 -timeout 30m -tags accidents -run TestCostFollows -v ./test/ledger
