# The tests with the build tag accidents take minutes.
.PHONY: year alert-drills recovery-cost
YEARS ?= 4

year: ## Real nodes live through a year of absences, wrong clocks and damaged blocks; YEARS=20 is the number of seeds
	@$(GO) test -vet=off -count=1 -parallel 5 -timeout 60m -tags accidents -run TestAYear ./test/ledger -years $(YEARS) $(YEARARGS)

alert-drills: ## Real faults raise the alerts in a real Prometheus, and the remedies end them (root)
	@tools/need.sh prometheus=prometheus strace=strace prlimit=util-linux
	@$(GO) test -vet=off -count=1 -parallel 3 -timeout 30m -tags accidents -run TestEachAlert -v ./test/ledger

recovery-cost: ## Processor time of a late node, of a list of budgets and of a consistency check, with 600,000 agents
	@$(GO) test -vet=off -count=1 -timeout 30m -tags accidents -run TestCostFollows -v ./test/ledger
