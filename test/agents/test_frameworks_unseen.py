"""Some clients do not send with the HTTP libraries of Python. After `use_sidecar`, their calls are billed or fail."""

import pytest

from guide import billed, run_program, started_node
from provider import Provider

SETUP = """
from openclaw_rating import metered, use_sidecar
use_sidecar("http://127.0.0.1:8088")
"""
DRIVER = """
import asyncio, inspect, json, pathlib

async def ending(call):
    with metered(agent="user:ada", session="run"):
        try:
            result = call()
            if inspect.isawaitable(result):
                await result
        except Exception as error:
            return str(error)

async def main():
    pathlib.Path("result.json").write_text(json.dumps({name: await ending(call) for name, call in calls.items()}))

asyncio.run(main())
"""

GRPC_CALLS = """
import os
import vertexai, xai_sdk
from google.ai import generativelanguage as gemini
from google.auth.credentials import AnonymousCredentials
from google.cloud import aiplatform_v1 as vertex
from vertexai.generative_models import GenerativeModel

login = {"credentials": AnonymousCredentials()}
vertexai.init(project="example", location="us-east5", **login)
question = {"model": "models/gemini-3.5-flash", "contents": [{"parts": [{"text": "Hi"}]}]}
place = "projects/example/locations/us-east5"

def predict(endpoint):
    return vertex.PredictionServiceClient(**login).predict(endpoint=f"{place}/{endpoint}", timeout=5)

async def read_stream():
    stream = await gemini.GenerativeServiceAsyncClient(**login).stream_generate_content(question, retry=None)
    return [chunk async for chunk in stream]

def ask_with_rest():
    key = {"api_key": os.environ["APP_KEY"]}
    return gemini.GenerativeServiceClient(client_options=key, transport="rest").generate_content(question)

calls = {
    "vertex": lambda: GenerativeModel("gemini-3.5-flash").generate_content("Hi"),
    "vertex-stream": lambda: list(GenerativeModel("gemini-3.5-flash").generate_content("Hi", stream=True)),
    "vertex-awaited": lambda: GenerativeModel("gemini-3.5-flash").generate_content_async("Hi"),
    "vertex-embedding": lambda: predict("publishers/google/models/gemini-embedding-001"),
    "gemini": lambda: gemini.GenerativeServiceClient(**login).generate_content(question, retry=None),
    "gemini-awaited-stream": read_stream,
    "xai": lambda: xai_sdk.Client("made-up").chat.create("grok-4", messages=[xai_sdk.chat.user("Hi")]).sample(),
    "own-endpoint": lambda: predict("endpoints/1"),
    "rest": ask_with_rest,
}
"""


@pytest.mark.parametrize("first_import", ["", "import grpc"])
def test_a_model_call_with_grpc_fails_with_its_cause_and_a_remedy(providers: Provider, first_import: str) -> None:
    providers.output = 100

    endings, _ = run_program("grpc", first_import + SETUP + GRPC_CALLS + DRIVER)

    assert endings.pop("rest") is None
    # A program's own deployment is no provider's model. Its call goes to the mock, which does not speak gRPC.
    assert "failed to connect" in endings.pop("own-endpoint")
    for name, ending in endings.items():
        assert "with gRPC, which use_sidecar cannot send through the sidecar" in ending, name
        assert ("https://api.x.ai/v1" if name == "xai" else 'transport="rest"') in ending, name
    assert len(providers.costs) == 1
    assert billed("user:ada", providers.bill) == pytest.approx(providers.bill)


LITELLM_CALLS = """
import os, sys
assert "litellm" not in sys.modules
import litellm

key = os.environ["APP_KEY"]
question = {"max_tokens": 100, "messages": [{"role": "user", "content": "Hi"}]}
page = {"type": "image_url", "image_url": "data:image/png;base64,AAAA"}
ask = lambda **options: litellm.anthropic.messages.acreate(model="anthropic/claude-haiku-4-5", **question, **options)
read = lambda **options: litellm.ocr(model="mistral/mistral-ocr-latest", document=page, api_key=key, **options)

async def read_stream():
    return [chunk async for chunk in await ask(stream=True)]

calls = {
    "messages": ask,
    "stream": read_stream,
    "own-base": lambda: ask(api_base="https://api.anthropic.com"),
    "gemini": lambda: litellm.completion(model="gemini/gemini-3.5-flash", api_key=key, **question),
    "ocr": read,
    "ocr-awaited": lambda: litellm.aocr(model="mistral/mistral-ocr-latest", document=page, api_key=key),
    "ocr-at-provider": lambda: read(api_base="https://api.mistral.ai/v1"),
    "ocr-without-labels": lambda: read(api_base="http://127.0.0.1:8088/mistral/v1"),
    "remedy": lambda: read(api_base="http://127.0.0.1:8088/agent/user:ada/session/run/mistral/v1"),
}
"""


def test_the_native_code_of_litellm_is_billed_or_names_its_cause(hosted: Provider) -> None:
    with started_node("--sidecar-model mistral --sidecar-credential mistral=env:OPENAI_API_KEY"):
        program = SETUP + LITELLM_CALLS + DRIVER
        endings, _ = run_program("litellm", program, LITELLM_LOCAL_MODEL_COST_MAP="True")

        for name, ending in endings.items():
            if name.startswith("ocr"):
                assert "native code, which use_sidecar cannot see" in ending, name
            else:
                assert ending is None, name
        assert (len(hosted.costs), hosted.pages) == (4, 1)
        assert billed("user:ada", hosted.bill) == pytest.approx(hosted.bill)
