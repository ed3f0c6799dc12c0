# Targets for deploy/ and terraform/; included by the Makefile.

NFPM_VERSION := v2.45.0
NFPM = $$(tools/tool.sh nfpm github.com/goreleaser/nfpm/v2/cmd/nfpm $(NFPM_VERSION))
HELM = $$(tools/conda-tool.sh helm kubernetes-helm 4.2.0)
pack = $(GO) run ./tools/release $(1) -go "$$(command -v $(GO))" -version '$(VERSION)' -ldflags '$(LDFLAGS)'

##@ Ship

# The debug pages of gRPC are never served. Their templates would keep the linker from removing unused methods, 7 MB in all.
package dist release: export GOFLAGS += -tags=grpcnotrace

package: ## dist/*.deb and *.rpm for amd64 and arm64, with checksums
	@rm -rf dist
	@nfpm=$(NFPM); $(call pack,package) -nfpm "$$nfpm" -platforms '$(addprefix linux/,$(PACKAGE_ARCHS))' -formats '$(or $(PACKAGE_FORMATS),deb rpm)'

dist: ## Archives, wheels, npm packages and the Homebrew formula in dist/; PLATFORMS=darwin/arm64 builds only that one
	@rm -rf dist
	@$(call pack,dist) -platforms '$(PLATFORMS)'

sdk-pack: ## The npm package of the TypeScript SDK, in dist/
	@tools/need.sh node=nodejs npm=npm
	@mkdir -p dist && cd sdk/typescript && npm pack --silent --pack-destination ../../dist

release: ## All files of make package and make dist, with bills of materials (CycloneDX) and checksums, built twice and compared
	@nfpm=$(NFPM); tools/release.sh "$$nfpm" '$(VERSION)' '$(LDFLAGS)'

##@ Check what is shipped

# Nothing runs these binaries, so the build saves the time for optimisation and for debug information.
CROSS_BUILD = CGO_ENABLED=0 $(GO) build -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' -o /dev/null ./cmd/clawd
build-test: ## Builds in two directories give the same binary, its licenses are known, and it links for Windows and macOS
	@tools/repro-test.sh '$(LDFLAGS)'
	@$(GOTEST) $(call under,$(RELEASE))
	@GOOS=windows GOARCH=amd64 $(CROSS_BUILD)
	@GOOS=darwin GOARCH=arm64 $(CROSS_BUILD)

install-test: dist ## Install the files of make dist with uv, pip, pipx and npm, and use each installation (root)
	@test/install/run.sh $(INSTALLARGS)

package-test: export PACKAGE_ARCHS ?= $(if $(short),$(shell dpkg --print-architecture))
package-test: build package ## Install, start, upgrade and remove the packages, and crash a node under systemd (root). long: both architectures
	@tools/systemd-test.sh bin/clawd
	@nfpm=$(NFPM); tools/package-test.sh "$$nfpm"

image-test: build ## Run the image, each Compose file and the remedies on a private Docker engine; TASKS=gateway selects a task (root)
	@tools/with-docker.sh -- python3 deploy/docker/test/tasks.py $(TASKS)

deploy-test: ## Lint and render the Helm chart; check the compose file, the sidecar's examples and the bill of materials
	@helm=$(HELM); tools/deploy-test.sh "$$helm"

helm-test: build ## Install, upgrade, scale and restore the chart on two real kubelets (root)
	@helm=$(HELM); deploy/helm/test/run.sh "$$helm"

STREAM ?= 300
restart-test: build ## A rolling restart of the gateway with each platform's settings, during streams of STREAM (300) seconds (root)
	@helm=$(HELM); deploy/gateway/test/run.sh "$$helm" $(STREAM)

aws-test: ## Nodes find each other by EC2 tag, with a local substitute for EC2
	@moto=$$(tools/moto.sh); MOTO_SERVER=$$moto $(GO) test -tags aws -count=1 ./test/aws

CHECKOV_VERSION := 3.3.30
terraform-test: build ## Validate and test all modules; apply, upgrade and destroy the example against a mock of AWS (root)
	@CHECKOV_VERSION=$(CHECKOV_VERSION) tools/terraform-test.sh
	@nfpm=$(NFPM); terraform/test/apply/run.sh "$$nfpm"

UPGRADE_TEST = $(GOTEST) -tags upgrade -count=1 ./test/upgrade
upgrade-test: ## A rolling upgrade from the last release under load, and back. long: builds all releases, and runs their clients; UPGRADEARGS="-load 10m"
	@tools/need.sh curl=curl python3=python3 node=nodejs npm=npm
	@$(UPGRADE_TEST) $(short) -parallel 4 -skip TheDataOfEachRelease $(UPGRADEARGS)
