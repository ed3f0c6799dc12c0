"""AWS on loopback: moto, with the calls that it lacks, the refusals that the guide of EC2 Auto Scaling documents, and instance metadata."""

import datetime
import io
import logging
import threading
import urllib.parse
from typing import Any

import boto3
from moto.ec2.models.launch_templates import LaunchTemplateVersion
from moto.ec2.utils import parse_user_data
from moto.server import DomainDispatcherApplication, create_backend_app
from werkzeug.serving import make_server

REGION = "eu-central-1"
URL = "http://127.0.0.1:5000"
ENVIRONMENT = {
    "AWS_ACCESS_KEY_ID": "testing",
    "AWS_SECRET_ACCESS_KEY": "testing",
    "AWS_REGION": REGION,
    "AWS_DEFAULT_REGION": REGION,
    "AWS_ENDPOINT_URL": URL,
    "AWS_EC2_METADATA_DISABLED": "true",
}
# The state in which each hook waits, and the state that its completion leads to.
HOOK_STATES = {"ready": ("Pending:Wait", "InService"), "drained": ("Terminating:Wait", "Terminating:Proceed")}

# moto parses the user data only for the first version of a launch template, and fails to launch from the others.
LaunchTemplateVersion.user_data = property(lambda version: parse_user_data(str(version.data.get("UserData") or "")))


def client(service: str) -> Any:
    return boto3.client(service, REGION, endpoint_url=URL, aws_access_key_id="testing", aws_secret_access_key="testing")


class Mock:
    def __init__(self) -> None:
        self.moto = DomainDispatcherApplication(create_backend_app)
        self.lock = threading.RLock()  # moto is not safe for concurrent calls
        self.calls: dict[str, list[dict[str, str]]] = {"StartInstanceRefresh": [], "CompleteLifecycleAction": []}
        self.created: list[str] = []  # the groups and load balancers, in the order of their creation
        self.launch_failure = ""  # why the launches of each group fail, if they do
        # The test and the booted machine share these through /mock/NAME; instance metadata is among them.
        self.values = {
            "placement/region": REGION,
            "autoscaling/target-lifecycle-state": "InService",
            # The metadata changes first. This state follows when the load balancer has drained the instance.
            "lifecycle-state": "Pending:Wait",
            "refuse-parameters": "",
            "refused": "",
        }
        logging.getLogger("werkzeug").setLevel(logging.ERROR)
        threading.Thread(target=make_server("127.0.0.1", 5000, self, threaded=True).serve_forever, daemon=True).start()

    def __call__(self, request: dict[str, Any], respond: Any) -> Any:
        def answer(status: str, text: str) -> list[bytes]:
            respond(status, [("Content-Type", "text/xml")])
            return [text.encode()]

        path, form = request["PATH_INFO"], {}
        if path == "/latest/api/token":
            return answer("200 OK", "token")
        if path.startswith(("/latest/meta-data/", "/mock/")):
            name = path.removeprefix("/latest/meta-data/").removeprefix("/mock/")
            if request["REQUEST_METHOD"] == "POST":
                self.values[name] = request["QUERY_STRING"]
            return answer("200 OK", self.values.get(name, ""))
        if self.values["refuse-parameters"] and request.get("HTTP_X_AMZ_TARGET", "").startswith("AmazonSSM"):
            self.values["refused"] = "yes"
            return answer("400 Bad Request", '{"__type":"AccessDeniedException"}')
        if request.get("CONTENT_TYPE", "").startswith("application/x-www-form-urlencoded"):
            body = request["wsgi.input"].read(int(request["CONTENT_LENGTH"]))
            request["wsgi.input"], form = io.BytesIO(body), dict(urllib.parse.parse_qsl(body.decode()))

        action = form.get("Action", "")
        if action == "CreateAutoScalingGroup":
            self.created.append("empty group" if "-empty-" in form["AutoScalingGroupName"] else "group")
        if action == "CreateLoadBalancer":
            self.created.append("load balancer")
        if action == "DescribeScalingActivities" and self.launch_failure and "group" in self.created:
            activities = f"<Activities><member>{failed_activity(self.launch_failure)}</member></Activities>"
            return answer("200 OK", f"<{action}Response><{action}Result>{activities}</{action}Result></{action}Response>")
        if action == "StartInstanceRefresh" and (reason := refusal(form)):
            return answer(
                "400 Bad Request", f"<ErrorResponse><Error><Code>ValidationError</Code><Message>{reason}</Message></Error></ErrorResponse>"
            )
        if action == "DescribeAutoScalingInstances" and form.get("InstanceIds.member.1") == self.values.get("instance-id", ""):
            self.values["described"] = state = self.values["lifecycle-state"]
            instances = f"<AutoScalingInstances><member><LifecycleState>{state}</LifecycleState></member></AutoScalingInstances>"
            return answer("200 OK", f"<{action}Response><{action}Result>{instances}</{action}Result></{action}Response>")
        if action == "CompleteLifecycleAction":
            waiting, following = HOOK_STATES[form["LifecycleHookName"]]
            if self.values["lifecycle-state"] != waiting:
                error = "<Code>ValidationError</Code><Message>No active Lifecycle Action found</Message>"
                return answer("400 Bad Request", f"<ErrorResponse><Error>{error}</Error></ErrorResponse>")
            self.values["lifecycle-state"] = following
        if action == "RecordLifecycleActionHeartbeat":
            return answer("200 OK", f"<{action}Response><{action}Result/></{action}Response>")
        if action in self.calls:
            self.calls[action].append(form)
            self.values[f"hook-{form.get('LifecycleHookName')}"] = form.get("LifecycleActionResult", "")
            return answer("200 OK", f"<{action}Response><{action}Result/></{action}Response>")
        with self.lock:
            return list(self.moto(request, respond))


def failed_activity(cause: str) -> str:
    now = datetime.datetime.now(datetime.UTC).isoformat().replace("+00:00", "Z")
    fields = {"ActivityId": "1", "StartTime": now, "Progress": 100, "StatusCode": "Failed", "StatusMessage": cause}
    return "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())


def refusal(form: dict[str, str]) -> str:
    """Why AWS would not start this instance refresh."""
    [group] = client("autoscaling").describe_auto_scaling_groups(AutoScalingGroupNames=[form["AutoScalingGroupName"]])["AutoScalingGroups"]
    if launch_template(group)["ImageId"].startswith("resolve:ssm:") and form.get("Preferences.SkipMatching") == "true":
        return "skip matching is not supported with a Systems Manager parameter"
    alarms = [name for key, name in form.items() if key.startswith("Preferences.AlarmSpecification.Alarms")]
    if alarms and any(alarm["StateValue"] != "OK" for alarm in client("cloudwatch").describe_alarms(AlarmNames=alarms)["MetricAlarms"]):
        return "an alarm is not in the state OK"
    return ""


def launch_template(group: dict[str, Any]) -> dict[str, Any]:
    named = group["LaunchTemplate"]
    versions = client("ec2").describe_launch_template_versions(LaunchTemplateId=named["LaunchTemplateId"], Versions=[named["Version"]])
    return versions["LaunchTemplateVersions"][0]["LaunchTemplateData"]
