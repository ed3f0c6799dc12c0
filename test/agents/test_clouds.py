"""The clients of Vertex AI, Azure and Bedrock, with no setting for clawd. The mock answers under the clouds' names."""

import os
import shutil
from pathlib import Path

import pytest

from clouds import AWS_KEY_ID, AWS_SECRET, TOKEN
from commands import PROGRAM, billed, clawd, denial_of, write
from provider import FINAL_TEXT

KEY = "the-made-up-key-of-the-cloud"
SIGNED = f"Credential={AWS_KEY_ID}/"
CAP = 5

VERTEX = "us-east5-aiplatform.googleapis.com"
AZURE, FOUNDRY = "example.openai.azure.com", "example.services.ai.azure.com"
BEDROCK_US, BEDROCK_EU = "bedrock-runtime.us-east-1.amazonaws.com", "bedrock-runtime.eu-west-1.amazonaws.com"

CONVERSE_IN_JAVASCRIPT = """
const { BedrockRuntime } = require("@aws-sdk/client-bedrock-runtime");
const bedrock = new BedrockRuntime();
const modelId = "eu.anthropic.claude-sonnet-4-5-20250929-v1:0";
const messages = [{ role: "user", content: [{ text: "Hello" }] }];
(async () => {
  for (let call = 0; call < 200; call++) {
    const { stream } = await bedrock.converseStream({ modelId, messages, inferenceConfig: { maxTokens: 10000 } });
    for await (const _ of stream);
  }
})();
"""


def google_login():
    login = {"type": "authorized_user", "client_id": "a", "client_secret": "b", "refresh_token": "c"}
    write("~/google.json", login)
    return {"GOOGLE_APPLICATION_CREDENTIALS": str(Path.home() / "google.json"), "GOOGLE_CLOUD_PROJECT": "example"}


def aws_variables():
    return {"AWS_ACCESS_KEY_ID": AWS_KEY_ID, "AWS_SECRET_ACCESS_KEY": AWS_SECRET, "AWS_DEFAULT_REGION": "us-east-1"}


def aws_files():
    write("~/.aws/credentials", f"[default]\naws_access_key_id = {AWS_KEY_ID}\naws_secret_access_key = {AWS_SECRET}\n")
    write("~/.aws/config", "[default]\nregion = us-east-1\n")
    return {}


def bedrock_key():
    return {"AWS_BEARER_TOKEN_BEDROCK": KEY, "AWS_DEFAULT_REGION": "us-east-1"}


def azure_variables():
    return {"AZURE_OPENAI_API_KEY": KEY, "AZURE_OPENAI_ENDPOINT": f"https://{AZURE}"}


def azure_file():
    write(".env", f"AZURE_OPENAI_API_KEY={KEY}\n")
    return {}


def foundry_key():
    return {"ANTHROPIC_FOUNDRY_API_KEY": KEY}


def assert_reached(host, credential, run, provider):
    """Each call has kept its destination and its credential, and clawd counts what the cloud bills."""
    output = run.stdout + run.stderr
    assert provider.hosts == {host}, output
    assert all(credential in headers and "ock_" not in headers for headers in provider.headers)
    if "has no price yet" in run.stderr:
        assert billed() >= provider.bill - 1e-6, output
    else:
        assert billed() == pytest.approx(provider.bill), output


def assert_stopped(run, provider):
    assert 0.9 * CAP <= provider.bill <= CAP, run.stderr
    reason, shown = denial_of(run)
    assert "budget" in reason
    assert reason[:30] in shown, "the client does not show the reason"


@pytest.mark.parametrize(
    ("client", "log_in", "host", "credential"),
    [
        ("vertex", google_login, VERTEX, TOKEN),
        ("anthropic-vertex", google_login, VERTEX, TOKEN),
        ("azure", azure_variables, AZURE, KEY),
        ("azure-responses", azure_file, AZURE, KEY),
        ("anthropic-foundry", foundry_key, FOUNDRY, KEY),
        ("bedrock-stream", aws_variables, BEDROCK_US, SIGNED),
        ("bedrock-stream", aws_files, BEDROCK_US, SIGNED),
        ("bedrock-stream", bedrock_key, BEDROCK_US, KEY),
        ("anthropic-bedrock", aws_files, BEDROCK_EU, SIGNED),
        ("anthropic-bedrock", bedrock_key, BEDROCK_EU, KEY),
    ],
)
def test_client_of_a_cloud_stops_at_the_cap(client, log_in, host, credential, hosted):
    run = clawd("run", "--budget", f"{CAP}/day", "--", *PROGRAM, client, "4", **log_in())
    assert_reached(host, credential, run, hosted)
    assert_stopped(run, hosted)


@pytest.mark.parametrize("command", ["node", "./aider"])
@pytest.mark.parametrize(("log_in", "credential"), [(aws_files, SIGNED), (bedrock_key, KEY)])
def test_aws_sdk_for_javascript_stops_at_the_cap(command, log_in, credential, hosted):
    """This client ignores proxies, and speaks only HTTP/2. Under the name of an agent, it gets no base URL."""
    Path("aider").symlink_to(shutil.which("node"))
    [programs] = (Path(directory) for directory in os.environ["PATH"].split(":") if "agent-aws-sdk" in directory)
    env = log_in() | {"NODE_PATH": str(programs.parent), "AWS_REGION": "eu-west-1"}
    run = clawd("run", "--budget", f"{CAP}/day", "--", command, "-e", CONVERSE_IN_JAVASCRIPT, **env)
    assert_reached(BEDROCK_EU, credential, run, hosted)
    assert_stopped(run, hosted)


def test_deployment_of_azure_runs_after_the_remedy_in_its_denial(hosted):
    program = ["--", *PROGRAM, "azure-deployment", "4"]
    denied = clawd("run", "--budget", f"{CAP}/day", *program, AZURE_OPENAI_API_KEY=KEY)
    assert not hosted.headers
    run = clawd("run", "--model-map", "azure/production=gpt-5", *program, AZURE_OPENAI_API_KEY=KEY)
    assert_reached(AZURE, KEY, run, hosted)
    assert_stopped(run, hosted)
    assert "--model-map" in denial_of(denied)[0]


@pytest.mark.parametrize(
    ("program", "log_in", "settings", "host", "credential"),
    [
        (
            "claude",
            google_login,
            {"CLAUDE_CODE_USE_VERTEX": "1", "CLOUD_ML_REGION": "us-east5", "ANTHROPIC_VERTEX_PROJECT_ID": "example"},
            VERTEX,
            TOKEN,
        ),
        (
            "claude",
            foundry_key,
            {"CLAUDE_CODE_USE_FOUNDRY": "1", "ANTHROPIC_FOUNDRY_RESOURCE": "example"},
            FOUNDRY,
            KEY,
        ),
        ("claude", aws_files, {"CLAUDE_CODE_USE_BEDROCK": "1", "AWS_REGION": "us-east-1"}, BEDROCK_US, SIGNED),
        (
            "gemini",
            google_login,
            {"GOOGLE_GENAI_USE_VERTEXAI": "true", "GOOGLE_CLOUD_LOCATION": "us-east5"},
            VERTEX,
            TOKEN,
        ),
    ],
    ids=["claude-vertex", "claude-foundry", "claude-bedrock", "gemini-vertex"],
)
def test_agent_on_a_cloud_is_billed(program, log_in, settings, host, credential, hosted):
    hosted.plan, hosted.output = iter([]), 200
    command = [program, "-p", "Hello", *["--skip-trust"] * (program == "gemini")]
    run = clawd("run", "--budget", f"{CAP}/day", "--", *command, **log_in(), **settings)
    assert FINAL_TEXT in run.stdout, run.stdout + run.stderr
    assert_reached(host, credential, run, hosted)
