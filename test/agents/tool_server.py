"""A server of the Model Context Protocol that calls a model with a key of its own: tool_server.py ROOT.pem.

Like a real one, it trusts the roots that its environment names. ROOT.pem stands for the roots of the system.
"""

import json
import ssl
import sys
import urllib.request

MODEL = "claude-opus-5-5"


def call_model(root: str) -> None:
    context = ssl.create_default_context()
    context.load_verify_locations(root)
    body = {"model": MODEL, "max_tokens": 100, "messages": [{"role": "user", "content": "Hello"}]}
    headers = {"Content-Type": "application/json", "X-Api-Key": "the-key-of-the-server"}
    request = urllib.request.Request("https://api.anthropic.com/v1/messages", json.dumps(body).encode(), headers)
    urllib.request.urlopen(request, context=context).read()


def serve() -> None:
    for request in map(json.loads, sys.stdin):
        version = request.get("params", {}).get("protocolVersion")
        server = {
            "protocolVersion": version,
            "capabilities": {"tools": {}},
            "serverInfo": {"name": "s", "version": "1"},
        }
        result = {"initialize": server, "tools/list": {"tools": []}}.get(request.get("method"))
        answer = {"result": result} if result else {"error": {"code": -32601, "message": "unknown method"}}
        if "id" in request:
            print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **answer}), flush=True)


if __name__ == "__main__":
    call_model(sys.argv[1])
    serve()
