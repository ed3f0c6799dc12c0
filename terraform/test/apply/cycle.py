"""Applies examples/quickstart to a mock of AWS, upgrades it, boots a node of each role, and destroys it. run.sh calls it."""

import base64
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import sys
import time
from typing import Any

import cloud

ROOT = pathlib.Path.cwd()
WORK, TERRAFORM, PROVIDER, AWS = map(pathlib.Path, sys.argv[1:])
EXAMPLE = WORK / "terraform/examples/quickstart"
ZONES = [cloud.REGION + letter for letter in "abc"]
POLICY = {"name": "bots", "match": "bot-*", "capacity": 500, "refill_rate": 500, "interval_seconds": 3600}
STARTED = time.monotonic()
passed = 0


def step(text: str) -> None:
    global passed
    passed += 1
    print(f"terraform-apply-test: {time.monotonic() - STARTED:3.0f} s: {text}", file=sys.stderr, flush=True)


def run(*args: object, **options: Any) -> str:
    return subprocess.run([str(arg) for arg in args], check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def guide(command: str, page: str = "docs/guide/aws.md") -> str:
    """Returns the line of the guide that begins with a command."""
    [line] = [line for line in (ROOT / page).read_text().splitlines() if line.startswith(command + " ")]
    return line.replace("eu-central-1", cloud.REGION)


def terraform(*args: str, fails_with: str = "") -> str:
    # The proxy catches the endpoints that the provider prefixes with an account.
    environment = {
        **os.environ,
        **cloud.ENVIRONMENT,
        "HTTP_PROXY": cloud.URL,
        "CHECKPOINT_DISABLE": "1",
        "TF_CLI_CONFIG_FILE": f"{WORK}/terraform.rc",
    }
    done = subprocess.run(
        [TERRAFORM, args[0], "-no-color", *args[1:]], cwd=EXAMPLE, env=environment, capture_output=True, text=True, timeout=1200
    )
    assert bool(done.returncode) == bool(fails_with) and fails_with in " ".join(done.stderr.split()), done.stdout[-3000:] + done.stderr
    return done.stdout


def apply(fails_with: str = "", **changes: object) -> None:
    variables.update(changes)
    (EXAMPLE / "terraform.tfvars.json").write_text(json.dumps(variables))
    terraform("apply", "-auto-approve", "-input=false", "-parallelism=30", fails_with=fails_with)


def output(name: str) -> Any:
    return json.loads((EXAMPLE / "terraform.tfstate").read_text())["outputs"][name]["value"]


def group(name: str = "clawd") -> dict[str, Any]:
    [found] = cloud.client("autoscaling").describe_auto_scaling_groups(AutoScalingGroupNames=[name])["AutoScalingGroups"]
    return found


def only_instance(name: str) -> dict[str, Any]:
    [instance] = group(name)["Instances"]
    return cloud.client("ec2").describe_instances(InstanceIds=[instance["InstanceId"]])["Reservations"][0]["Instances"][0]


def listener_ports() -> set[int]:
    listeners = cloud.client("elbv2").describe_listeners(LoadBalancerArn=balancer["LoadBalancerArn"])["Listeners"]
    return {listener["Port"] for listener in listeners}


def volumes() -> dict[str, dict[str, Any]]:
    found = cloud.client("ec2").describe_volumes(Filters=[{"Name": "tag:clawd-role", "Values": ["data"]}])["Volumes"]
    return {tag["Value"]: volume for volume in found for tag in volume["Tags"] if tag["Key"] == "clawd-slot"}


def write(path: pathlib.Path, text: str, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


def boot(name: str, script: str) -> None:
    """Runs a script on a machine with the user data of a group, and with the real systemd, cloud-init and AWS CLI."""
    instance, root = only_instance(name), WORK / f"machine-{name}"
    zone = instance["Placement"]["AvailabilityZone"]
    aws.values |= {"instance-id": instance["InstanceId"], "placement/availability-zone": zone}
    aws.values |= {"autoscaling/target-lifecycle-state": "InService", "hook-ready": "", "hook-drained": ""}
    aws.values |= {"lifecycle-state": "Pending:Wait", "described": ""}

    write(root / "seed/meta-data", f"instance-id: {instance['InstanceId']}\n")
    # cloud-init gets the compressed bytes, as from EC2.
    (root / "seed/user-data").write_bytes(base64.b64decode(cloud.launch_template(group(name))["UserData"]))
    environment = {**cloud.ENVIRONMENT, "IMDS": cloud.URL, "PAUSE": "1"}
    write(
        root / "etc/systemd/system.conf",
        "[Manager]\nDefaultEnvironment=" + " ".join(f"{key}={value}" for key, value in environment.items()),
    )
    write(root / "usr/local/bin/aws", f'#!/bin/sh\nexec {AWS} "$@"\n', 0o755)
    # The database of rpm is empty on this machine, and systemd reads only one directory.
    write(
        root / "usr/local/bin/rpm",
        '#!/bin/sh\n/usr/bin/rpm --nodeps "$@" && cp /usr/lib/systemd/system/clawd.service /etc/systemd/system/\n',
        0o755,
    )
    for file in ("docs/operate/gateway.md", "deploy/gateway/test/people.sh", "terraform/test/apply/cloud-init.sh"):
        shutil.copy(ROOT / file, root)
    write(root / "test.env", f"VOLUME={volumes()[zone + '-0']['VolumeId']} SLOT={zone}-0 BACKUPS={output('backups')}\n")
    run(ROOT / "tools/with-systemd.sh", root, ROOT / "terraform/test/apply" / script, env={**os.environ, "KEEP_NETWORK": "yes"})


def boot_edge_node() -> None:
    """The machines share one network and its ports, so a plain process stands in for the full node, at the address of its instance."""
    keys, address = EXAMPLE / "credentials", only_instance("clawd")["PrivateIpAddress"]
    settings = {
        "cluster": "clawd",
        "data-dir": WORK / "full",
        "http-addr": "127.0.0.1:9080",
        "peer-addr": f"{address}:8081",
        "gossip-addr": f"{address}:7946",
        "gossip-key-file": keys / "gossip.key",
        "admin-key-file": keys / "admin.key",
        "peer-ca-file": keys / "ca/ca.crt",
        "peer-cert-file": keys / f"peers/{ZONES[0]}-0.crt",
        "peer-key-file": keys / f"peers/{ZONES[0]}-0.key",
        "log-level": "warn",
    }
    with subprocess.Popen([ROOT / "bin/clawd", "serve", *(f"--{flag}={value}" for flag, value in settings.items())]) as full:
        try:
            boot("clawd-edge", "edge.sh")
            peek = run(ROOT / "bin/clawd", "peek", "bot", "-ojson", "--addr=http://127.0.0.1:9080", f"--api-key-file={keys}/admin.key")
            assert json.loads(peek)["consumed"] == 7, peek
        finally:
            full.kill()


run("ip", "link", "set", "lo", "up")
os.environ |= {"MOTO_IAM_LOAD_MANAGED_POLICIES": "true"}
aws = cloud.Mock()
for directory in ("modules", "examples"):
    shutil.copytree(
        ROOT / "terraform" / directory,
        WORK / "terraform" / directory,
        ignore=shutil.ignore_patterns(".terraform*", "*.tfstate*", "*.tfvars*", "credentials"),
    )
(WORK / "plugins").mkdir()
(WORK / "plugins/terraform-provider-aws").symlink_to(PROVIDER)
write(WORK / "terraform.rc", f'provider_installation {{\n  dev_overrides {{ "hashicorp/aws" = "{WORK}/plugins" }}\n}}\n')
[package] = (WORK / "dist").glob("*.rpm")
variables: dict[str, object] = {"api_cidrs": ["203.0.113.7/32"], "package": str(WORK / "earlier.rpm"), "gateways": {"sidecar": 8088}}
write(WORK / "earlier.rpm", "an earlier version")

step("in a new account with a low quota, the first apply ends with the cause of its failed launch")
_, directory, *options = shlex.split(guide("terraform/credentials"))
run(ROOT / "terraform/credentials", WORK / directory, "--nodes-per-zone", 2, "--edge", *options)
terraform("get")
aws.launch_failure = "You have requested more vCPU capacity than your current vCPU limit of 5 allows"
apply(size={"min": 3, "max": 6}, fails_with=aws.launch_failure)
assert aws.created == ["empty group", "load balancer", "group"], "nodes may launch before IAM knows the role of Auto Scaling"

step("with a higher quota, the next apply succeeds")
aws.launch_failure = ""
apply()
template = cloud.launch_template(group())
assert (
    len(group()["Instances"]) == 3
    and len(volumes()) == 6
    and template["InstanceType"] == "t3.medium"
    and template["ImageId"].startswith("ami-")
)
assert all({"Key": "project", "Value": "clawd"} in tags["Tags"] for tags in template["TagSpecifications"]), (
    "default_tags do not reach the instances"
)
[balancer] = cloud.client("elbv2").describe_load_balancers()["LoadBalancers"]
assert listener_ports() == {443, 8088}
key = (EXAMPLE / "credentials/admin.key").read_text().strip()
script = f'terraform() {{ "{TERRAFORM}" "$@"; }}; {guide("eval")}; echo "$CLAWD_ADDR $OPENCLAW_API_KEY"'
assert run("bash", "-c", script, cwd=WORK, env={**os.environ, "CHECKPOINT_DISABLE": "1"}).split() == [
    f"https://{balancer['DNSName']}",
    key,
]
assert key not in (EXAMPLE / "terraform.tfstate").read_text()

step("a smaller size.max is refused while a node uses a slot that it would remove")
instance, last = group()["Instances"][0]["InstanceId"], volumes()[f"{ZONES[0]}-1"]["VolumeId"]
cloud.client("ec2").attach_volume(VolumeId=last, InstanceId=instance, Device="/dev/sdf")
apply(size={"min": 3, "max": 3}, fails_with=f"volumes that nodes still use ({last})")
cloud.client("ec2").detach_volume(VolumeId=last, InstanceId=instance, Device="/dev/sdf")

step("upgrade while an alarm is raised, and add edge nodes and a company's gateway")
cloud.client("ssm").put_parameter(Name="/llm/openai", Type="SecureString", Value="sk-example")
variables.update(gateways={})
write(EXAMPLE / "terraform.tfvars", guide("gateway", "docs/operate/gateway.md"))
cloud.client("cloudwatch").set_alarm_state(AlarmName="clawd-node-not-ready", StateValue="ALARM", StateReason="a node is not ready")
apply(package=str(package), size={"min": 1, "max": 6}, policies=[POLICY], edge={"min": 1, "max": 4}, preserve_client_ip=False)
[refresh] = aws.calls["StartInstanceRefresh"]
assert refresh["Preferences.MaxHealthyPercentage"] == "100", "the old instance must release its volume first"
assert listener_ports() == {443, 8443}
assert len(cloud.client("ec2").describe_nat_gateways()["NatGateways"]) == 3, "the loss of one zone would stop all model calls"
assert output("gateway_url") == f"https://{balancer['DNSName']}"
[targets] = [found for found in cloud.client("elbv2").describe_target_groups()["TargetGroups"] if found["Port"] == 8088]
assert targets["HealthCheckPort"] == "traffic-port", "instances without the gateway get its calls"
for arn in group()["TargetGroupARNs"]:
    attributes = cloud.client("elbv2").describe_target_group_attributes(TargetGroupArn=arn)["Attributes"]
    assert {"Key": "preserve_client_ip.enabled", "Value": "false"} in attributes

step("boot a node")
for command in (
    "link add eth0 type veth peer name wire",
    f"address add {only_instance('clawd')['PrivateIpAddress']}/16 dev eth0",
    "link set eth0 up",
    "link set wire up",
):
    run("ip", *command.split())
boot("clawd", "node.sh")

step("boot an edge node")
assert len(group()["TargetGroupARNs"]) == 2 and set(group("clawd-edge")["TargetGroupARNs"]) < set(group()["TargetGroupARNs"])
boot_edge_node()
assert {call["AutoScalingGroupName"] for call in aws.calls["CompleteLifecycleAction"][-2:]} == {"clawd-edge"}

step("destroy")
for volume in volumes().values():
    for attachment in volume["Attachments"]:  # AWS does this when the instance ends
        cloud.client("ec2").detach_volume(VolumeId=volume["VolumeId"], InstanceId=attachment["InstanceId"], Device=attachment["Device"])
terraform("destroy", "-auto-approve", "-input=false", "-parallelism=30")
assert (
    not volumes()
    and not cloud.client("s3").list_buckets()["Buckets"]
    and not cloud.client("autoscaling").describe_auto_scaling_groups()["AutoScalingGroups"]
)
print(f"terraform-apply-test: {passed} passed, 0 failed")
