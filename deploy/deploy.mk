# Targets for deploy/; included by the Makefile.

NFPM_VERSION := v2.45.0 # later ones need modules that the Go proxy does not have
NFPM = $$(tools/tool.sh nfpm github.com/goreleaser/nfpm/v2/cmd/nfpm $(strip $(NFPM_VERSION)))
HELM = $$(tools/conda-tool.sh helm kubernetes-helm 4.2.0)
pack = $(GO) run ./tools/release $(1) -go "$$(command -v $(GO))" -version '$(VERSION)' -ldflags '$(LDFLAGS)'

##@ Ship

.PHONY: package package-test deploy-test
package: ## dist/*.deb and *.rpm for amd64 and arm64, with checksums
	@rm -rf dist
	@nfpm=$(NFPM); $(call pack,package) -nfpm "$$nfpm" -platforms '$(addprefix linux/,$(PACKAGE_ARCHS))' -formats '$(or $(PACKAGE_FORMATS),deb rpm)'

package-test: package systemd-test ## Install, start, upgrade and remove the deb and rpm packages, with lintian and systemd checks (root)
	@nfpm=$(NFPM); tools/package-test.sh "$$nfpm"

.PHONY: systemd-test
systemd-test: build ## Crash a node under the real systemd, with the unit of the packages (root)
	@tools/systemd-test.sh bin/clawd

.PHONY: package-short
package-short: ## The same, only for the package format of this machine
	@PACKAGE_ARCHS=$$(dpkg --print-architecture) $(MAKE) package-test

.PHONY: deploy-check helm-test
deploy-test: deploy-check helm-test ## Both of the following

deploy-check: ## Lint and render the Helm chart; check the compose file, the sidecar's examples and the bill of materials
	@helm=$(HELM); tools/deploy-test.sh "$$helm"

helm-test: build ## Install, upgrade, scale and restore the chart against a real API server (root)
	@helm=$(HELM); deploy/helm/test/run.sh "$$helm"

STREAM ?= 300
.PHONY: restart-test
restart-test: build ## A rolling restart of the gateway with each platform's settings, during streams of STREAM (300) seconds (root)
	@helm=$(HELM); deploy/gateway/test/run.sh "$$helm" $(STREAM)

.PHONY: aws-test
aws-test: ## Nodes find each other by EC2 tag, with a local substitute for EC2
	@moto=$$(tools/moto.sh); MOTO_SERVER=$$moto $(GO) test -tags aws -count=1 ./test/aws

.PHONY: upgrade-test upgrade-full
upgrade-test: ## A rolling upgrade from the previous version under load, and back
	@tools/upgrade-test.sh -short

upgrade-full: ## The same with ten minutes of load
	@tools/upgrade-test.sh -v

CAPACITYARGS ?=
.PHONY: capacity
capacity: build ## Capacity of nodes with the resources of a t3.medium, next to no-op servers; CAPACITYARGS=-write updates bench/README.md (root, cgroup v1)
	@tools/need.sh wrk=wrk
	@$(GO) run ./bench/run -goals -only capacity $(CAPACITYARGS)

.PHONY: cost
cost: ## Update docs/operate/cost.md and clawd cost from the results of make bench and make bench-surge
	@$(GO) run ./tools/costpage

# The debug pages of gRPC are never served. Their templates would keep the linker from removing unused methods, 7 MB in all.
package dist release: export GOFLAGS += -tags=grpcnotrace

.PHONY: release licenses dist install-test dist-lint
PLATFORMS ?=
dist: ## Archives, wheels, npm packages and the Homebrew formula in dist/; PLATFORMS=darwin/arm64 builds only that one
	@rm -rf dist
	@$(call pack,dist) -platforms '$(PLATFORMS)'

INSTALLARGS ?=
install-test: dist ## Install the files of make dist with uv, pip, pipx and npm, and use each installation (root)
	@test/install/run.sh $(INSTALLARGS)

check: dist-lint
dist-lint:
	@tools/need.sh python3=python3 node=nodejs npm=npm
	@bin=$$(tools/pytool.sh ruff 0.17.8 ruff==0.17.8)/bin; \
		"$$bin/ruff" check --quiet --no-cache --config deploy/ruff.toml test/install && \
		"$$bin/ruff" format --check --quiet --no-cache --config deploy/ruff.toml test/install
	@PATH=$$(sdk/typescript/scripts/install.sh):$$PWD/sdk/typescript/node_modules/.bin:$$PATH; \
		biome check --error-on-warnings --config-path sdk/typescript/biome.json deploy/dist/clawd.js && \
		tsc --noEmit --allowJs --checkJs --strict --module node16 --skipLibCheck --typeRoots sdk/typescript/node_modules/@types --types node deploy/dist/clawd.js

release: ## All files of make package and make dist, with bills of materials (CycloneDX) and checksums, built twice and compared
	@nfpm=$(NFPM); tools/release.sh "$$nfpm" '$(VERSION)' '$(LDFLAGS)'

licenses: build ## The dependencies of bin/clawd with their licenses
	@$(GO) run ./tools/release licenses bin/clawd | sed -n '/^==/q;p'
