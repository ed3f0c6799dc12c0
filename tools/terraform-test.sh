#!/usr/bin/env bash
# Checks terraform/ without a cloud: see terraform/README.md.
set -euo pipefail

cd "$(dirname "$0")/.."
root=$PWD
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
passed=0

# Terraform warns of the override at every command; what fails is shown whole.
quietly() { "$@" >"$work/log" 2>&1 || { cat "$work/log" >&2 && return 1; }; }
step() { echo "terraform-test: $*" >&2; }
ok() { passed=$((passed + 1)); }

tf=$(tools/terraform.sh)
provider=$(tools/conda-tool.sh terraform-provider-aws terraform-provider-aws 6.46.0)
tools/need.sh cloud-init=cloud-init shellcheck=shellcheck promtool=prometheus systemd-analyze=systemd

step "the boot scripts"
(cd terraform/test && go mod tidy -diff && go vet ./... && go test -count=1 ./...)
ok

# Everything happens in a copy: nothing of Terraform's is left in the tree, and no state or lock file of the tree is used.
mkdir "$work/terraform" "$work/plugins"
ln -s "$provider" "$work/plugins/terraform-provider-aws"
tar -C terraform --exclude=.terraform --exclude='*.tfstate*' --exclude=credentials -cf - modules examples | tar -C "$work/terraform" -xf -
cat >"$work/terraform.rc" <<RC
provider_installation {
  dev_overrides {
    "hashicorp/aws" = "$work/plugins"
  }
}
disable_checkpoint = true
RC
# The tests replace the calls of the provider. Should one be missed, it finds no account and no endpoint.
terraform() {
	env -i PATH="$PATH" HOME="$work" TF_CLI_CONFIG_FILE="$work/terraform.rc" TF_IN_AUTOMATION=1 CHECKPOINT_DISABLE=1 \
		AWS_ACCESS_KEY_ID=testing AWS_SECRET_ACCESS_KEY=testing AWS_EC2_METADATA_DISABLED=true AWS_ENDPOINT_URL=http://127.0.0.1:1 "$tf" "$@"
}

step "fmt and documentation"
terraform fmt -check -diff -recursive terraform
ok
(cd terraform/test && go run ./docs -check "$root"/terraform/modules/{cluster,network,observability})
ok

# The examples read what the script beside them makes.
step "credentials"
mkdir "$work/bin"
CGO_ENABLED=0 go build -o "$work/bin/clawd" ./cmd/clawd
credentials=$work/terraform/examples/complete/credentials
zones=(eu-central-1a eu-central-1b eu-central-1c)
for _ in made kept; do PATH=$work/bin:$PATH quietly terraform/credentials "$credentials" --nodes-per-zone 3 --host clawd.internal "${zones[@]}"; done
cp -r "$credentials" "$work/terraform/examples/minimal/credentials"
cp "$credentials/peers/eu-central-1a-0.crt" "$work/before.crt"
PATH=$work/bin:$PATH quietly terraform/credentials "$credentials" --renew --nodes-per-zone 3 --host clawd.internal "${zones[@]}"
node_of() { "$work/bin/clawd" ca show "$1" -o json | sed -n 's/.*"node": *"\([0-9a-f]*\)".*/\1/p'; }
if [ -z "$(node_of "$work/before.crt")" ] || [ "$(node_of "$work/before.crt")" != "$(node_of "$credentials/peers/eu-central-1a-0.crt")" ] ||
	cmp -s "$work/before.crt" "$credentials/peers/eu-central-1a-0.crt"; then
	echo "terraform-test: a renewed certificate is not a new one of the same node" >&2
	exit 1
fi
ok

# The provider starts several times for each run of a test. The refusals need only the variables, so they run without it.
step "refused inputs"
for module in cluster network observability; do
	mkdir -p "$work/refusals/$module/tests"
	cp "$work/terraform/modules/$module/variables.tf" "$work/refusals/$module/"
	grep -v '^mock_provider' "$work/terraform/modules/$module/tests/refusals.tftest.hcl" >"$work/refusals/$module/tests/refusals.tftest.hcl"
	rm "$work/terraform/modules/$module/tests/refusals.tftest.hcl"
	(cd "$work/refusals/$module" && quietly terraform test -no-color && grep '^Success' "$work/log")
	ok
done

# terraform/test/apply applies the example quickstart.
for module in modules/{user-data,network,cluster,observability} examples/{minimal,complete}; do
	step "$module"
	# With the override, only modules need to be initialised.
	(cd "$work/terraform/$module" && quietly terraform get && quietly terraform test -no-color && grep '^Success' "$work/log")
	ok
done

# The modules that render user data have no provider, so they can be applied for real.
render() { # MODULE VARIABLES: prints the user data
	(
		cd "$work/terraform/modules/$1"
		printf '%s\n' "$2" >check.auto.tfvars
		quietly terraform init -input=false
		quietly terraform apply -auto-approve -input=false
		terraform output -raw text
	)
}
sum=$(printf 0%.0s {1..64})
step "user data, by cloud-init's schema"
render user-data "
name = \"prod\"
group = \"prod\"
package_url = \"https://packages.example.com/clawd.rpm\"
package_sha256 = \"$sum\"
secrets = {
$(printf '  "%s" = "/clawd/prod/secret"\n' gossip.key admin.key peer-ca.crt peer.crt peer.key server.crt server.key)
}
limits_parameter = \"/clawd/prod/limits\"
settings = { default_policy = { capacity = 5, refill_rate = 5, interval_seconds = 60 } }" >"$work/node.yaml"
render observability/user-data "
name = \"prod\"
region = \"eu-central-1\"
volume_id = \"vol-0123456789abcdef0\"
package_url = \"https://packages.example.com/clawd.rpm\"
package_sha256 = \"$sum\"
prometheus_image = \"prom/prometheus:v3.5.0\"
grafana_image = \"grafana/grafana:13.1.1\"
api_port = 8080
retention = \"30d\"
grafana_password_parameter = \"/clawd/prod/grafana\"
scrape_secrets = { \"metrics.key\" = \"/clawd/prod/metrics-key\", \"ca.crt\" = \"/clawd/prod/peer-ca\" }
alertmanagers = [\"https://alerts.example.com:9093\"]
server_name = \"clawd.internal\"" >"$work/monitoring.yaml"
for file in node monitoring; do
	cloud-init schema --config-file "$work/$file.yaml"
	ok
done

step "what the user data writes: units, scripts, clawd.yaml"
/usr/bin/python3 tools/unpack_user_data.py "$work/node.yaml" "$work/files"
/usr/bin/python3 tools/unpack_user_data.py "$work/monitoring.yaml" "$work/monitoring"
cp deploy/systemd/clawd.service "$work/files/etc/systemd/system/"
tools/verify-units.sh "$work"/files/etc/systemd/system/*.service "$work"/files/etc/systemd/system/*.timer
(cd "$work/files/usr/local/lib/clawd" && shellcheck -x -P SCRIPTDIR ./* "$work/files/usr/bin/clawd-local")
# What clawd is told, with the files that a node would have fetched.
run=$work/run
mkdir "$run"
cp "$credentials"/{gossip.key,admin.key,server.crt,server.key} "$run/"
cp "$credentials/ca/ca.crt" "$run/peer-ca.crt"
for kind in crt key; do cp "$credentials/peers/eu-central-1b-2.$kind" "$run/peer.$kind"; done
sed -i "s|/run/clawd-aws|$run|" "$work/files/etc/clawd/clawd.yaml"
"$work/bin/clawd" config check --config "$work/files/etc/clawd/clawd.yaml" >/dev/null
promtool check config --syntax-only "$work/monitoring/etc/clawd/monitoring/prometheus.yml" >/dev/null
ok

step "checkov"
checkov=$(tools/pytool.sh checkov "$CHECKOV_VERSION" "checkov==$CHECKOV_VERSION")
"$checkov/bin/checkov" --directory terraform/modules --framework terraform --skip-download --quiet --compact
ok

echo "terraform-test: $passed passed, 0 failed"
