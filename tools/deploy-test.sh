#!/usr/bin/env bash
# Checks what is for containers, without an engine: the Helm chart is linted and rendered, its configuration and the compose file's are read by clawd, clusters run
# with the chart's; and what a release says it is made of.
#   tools/deploy-test.sh HELM
set -euo pipefail

cd "$(dirname "$0")/.."
helm=$1 chart=deploy/helm/clawd
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
/usr/bin/python3 -c 'import yaml' 2>/dev/null || tools/need.sh python3-yaml=python3-yaml
CGO_ENABLED=0 go build -o "$work/clawd" ./cmd/clawd
for file in gossip.key peer.secret; do head -c 32 /dev/zero | base64 >"$work/$file"; done
"$work/clawd" key new --out "$work/admin.key" >/dev/null
"$work/clawd" ca init --dir "$work" >/dev/null
"$work/clawd" ca issue prod-0 --dir "$work" --out "$work" >/dev/null
"$work/clawd" ca issue tls --dir "$work" --out "$work" --for server --host clawd.example --host 127.0.0.1 >/dev/null
passed=0
ok() { passed=$((passed + 1)); }

"$helm" lint --strict --quiet "$chart"
ok
"$helm" template prod "$chart" --set insecure=true >"$work/plain.yaml"
"$helm" template prod "$chart" --set insecure=true,replicas=5 >"$work/scaled.yaml"
"$helm" template prod "$chart" --set secrets.name=k,tls.elsewhere=true,probes.liveness.timeoutSeconds=9 >"$work/shared.yaml"
"$helm" template prod "$chart" --set secrets.name=k,secrets.authentication=certificates,tls.secretName=t,serviceMonitor.enabled=true,serviceMonitor.keySecret.name=m,prometheusRule.enabled=true,dashboards.enabled=true,replicas=5,settings.default_policy=50/1m >"$work/full.yaml"
"$helm" template prod "$chart" --values deploy/sidecar/helm-values.yaml --set gateways.redis=6379,gateways.check=8090,gateways.envoy=8083 >"$work/gateways.yaml"
idle_timeout() { # FLAG...: prints how long the gateway's load balancer on EKS waits
	"$helm" template prod "$chart" --set secrets.name=k,tls.secretName=t,gateway.url=https://llm.example.com "$@" | sed -n 's/.*connection-idle-timeout: //p'
}
[ "$(idle_timeout --set gateway.service.annotations.team=agents)" = '"900"' ]
[ "$(idle_timeout --set-json 'gateway.service.annotations={"service.beta.kubernetes.io/aws-load-balancer-connection-idle-timeout":"77"}')" = '"77"' ]
ok
for bad in insecure=true,gateways.{redis=8081,check=80,smtp=2525,redis=7000\,gateways.check=7000} insecure=true,{replicas=0,storage.size=big,image.pullPolicy=Sometimes,replica=3,probes.liveness.timeout=9,secrets.authentication=none} tls.elsewhere=true secrets.name=k; do
	if "$helm" template prod "$chart" --set "$bad" >/dev/null 2>&1; then
		echo "deploy-test: the chart takes $bad" >&2
		exit 1
	fi
	ok
done

/usr/bin/python3 tools/check_deploy.py "$work"
ok
for config in plain shared full gateways; do
	sed -i "s|/secrets/|$work/|; s|/tls/|$work/|" "$work/$config.clawd.yaml"
	# What the pod's environment adds.
	pair=()
	if [ "$config" = full ]; then pair=(--peer-cert-file "$work/prod-0.crt" --peer-key-file "$work/prod-0.key"); fi
	"$work/clawd" config check --config "$work/$config.clawd.yaml" "${pair[@]}" >/dev/null
	ok
done
# The clusters below use every *.clawd.yaml. This one has fixed ports and real providers, which check_sidecar_examples.py replaces.
mv "$work/gateways.clawd.yaml" "$work/example.yaml"
# Clusters with these settings, and everybody who may try to use them.
TEST_CLAWD_BINARY=$work/clawd go test -tags system -count=1 ./test/abuse -run TestDeployedSettings -rendered "$work"
ok
# The nodes of the compose file, by their environment.
# shellcheck disable=SC2046 # one variable a word
env -i $(cat "$work/compose.env") "$work/clawd" config check >/dev/null
ok
/usr/bin/python3 tools/check_sidecar_examples.py "$work"
ok
go run ./tools/release sbom "$work/clawd" >"$work/clawd.cdx.json"
tools/sbom-test.sh "$work/clawd.cdx.json"
ok
echo "deploy-test: $passed passed, 0 failed"
