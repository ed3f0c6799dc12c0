"""How Vertex AI, Azure and Bedrock differ from the makers of their models: credentials, names and prices."""

import re
from email.message import Message

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

GOOGLE_LOGIN = "oauth2.googleapis.com"
TOKEN = "ya29.the-made-up-token-of-google"
AWS_KEY_ID, AWS_SECRET = "AKIAOFTHETEST", "the-made-up-secret-of-aws"
DEPLOYMENTS = {"production": "gpt-5"}
"""A user of Azure calls a model by the name of its deployment."""


def premium(host: str, model: str) -> float:
    """Bedrock and Vertex AI charge a tenth more for new models at an endpoint that is not global."""
    is_regional = host.endswith("-aiplatform.googleapis.com") or model.startswith(("us.", "eu."))
    is_new = "claude" in model or "gemini-3.5" in model
    return 1.1 if is_regional and is_new else 1


def has_valid_signature(target: str, headers: Message, body: bytes) -> bool:
    """Checks a signature of AWS, if the request has one. It covers the host, the region, the path and the body."""
    pattern = r"AWS4-\S+ Credential=(\w+)/\d+/([\w-]+)/bedrock/aws4_request, ?SignedHeaders=(\S+), ?Signature=(\w+)"
    authorization = headers.get("Authorization", "")
    if not authorization.startswith("AWS4"):
        return True
    match = re.fullmatch(pattern, authorization)
    if not match:
        return False
    key_id, region, names, signature = match.groups()
    host = headers["Host"]
    if key_id != AWS_KEY_ID or (host.startswith("bedrock") and region not in host):
        return False
    signed = {name: host if name == ":authority" else headers.get(name, "") for name in names.split(";")}
    request = AWSRequest("POST", f"https://{host}{target}", signed, body)
    request.context["timestamp"] = headers["X-Amz-Date"]
    signer = SigV4Auth(Credentials(AWS_KEY_ID, AWS_SECRET), "bedrock", region)
    signer.headers_to_sign = lambda _: request.headers  # Other clients sign headers that botocore leaves out.
    canonical = signer.canonical_request(request)
    return signature == signer.signature(signer.string_to_sign(request, canonical), request)
