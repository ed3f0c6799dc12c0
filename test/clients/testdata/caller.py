"""Calls the node at the URL of its argument through the client of openapi-python-client."""

import importlib
import io
import pkgutil
import sys

import clawd_client
from clawd_client.api.holds import hold, settle_hold
from clawd_client.api.limiter import consume
from clawd_client.api.store import get_key, put_key
from clawd_client.models import ConsumeRequest, HoldRequest, SettleRequest
from clawd_client.types import File

for module in pkgutil.walk_packages(clawd_client.__path__, "clawd_client."):
    importlib.import_module(module.name)

client = clawd_client.Client(sys.argv[1])
print("remaining", consume.sync("a", client=client, body=ConsumeRequest(tokens=900)).remaining)
denial = consume.sync("a", client=client, body=ConsumeRequest(tokens=900))
assert denial.retry_after_ms > 0
print("denied by", denial.violated_policies[0])
held = hold.sync("b", client=client, body=HoldRequest(tokens=50))
print("returned", settle_hold.sync(held.id, client=client, body=SettleRequest(tokens=20)).returned)
put_key.sync("a/b", client=client, body=File(io.BytesIO(b"hello")))
print("value", get_key.sync("a/b", client=client).payload.read().decode())
