"""Four agents as a person has them after their first start, and where their settings name gateways and tool servers."""

import base64
import json
import os
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from commands import write
from provider import FINAL_TEXT
from terminal import ENDED, Terminal

KEY = "sk-ant-api03-made-up-" + "0123456789" * 8
GATEWAY = "https://gateway.test"


def set_up_claude(gateway: str = "", server: list[str] | None = None, **settings: object) -> None:
    os.environ["ANTHROPIC_API_KEY"] = KEY
    state = {
        "hasCompletedOnboarding": True,
        "customApiKeyResponses": {"approved": [KEY[-20:]]},
        "projects": {str(Path.cwd()): {"hasTrustDialogAccepted": True}},
        "mcpServers": {"opinion": {"command": server[0], "args": server[1:]}} if server else {},
    }
    write("~/.claude.json", state)
    env = {"ANTHROPIC_BASE_URL": gateway} if gateway else {}
    write("~/.claude/settings.json", {"model": "claude-sonnet-4-6", "env": env, **settings})


def set_up_codex(gateway: str = "", server: list[str] | None = None) -> None:
    lines = ["check_for_update_on_startup = false"]
    if gateway:
        lines += ['model_provider = "company"', "[model_providers.company]", 'name = "company"']
        lines += [f'base_url = "{gateway}/v1"', 'env_key = "KEY_OF_THE_GATEWAY"']
        os.environ["KEY_OF_THE_GATEWAY"] = KEY
    if server:
        lines += ["[mcp_servers.opinion]", f"command = {json.dumps(server[0])}", f"args = {json.dumps(server[1:])}"]
    write("~/.codex/config.toml", "\n".join([*lines, f'[projects."{Path.cwd()}"]', 'trust_level = "trusted"\n']))
    subprocess.run(["codex", "login", "--with-api-key"], input=KEY, text=True, check=True, capture_output=True)


def set_up_gemini(gateway: str = "", server: list[str] | None = None) -> None:
    os.environ["GEMINI_API_KEY"] = KEY
    settings = {
        "security": {"auth": {"selectedType": "gemini-api-key"}},
        "model": {"name": "gemini-2.5-pro"},
        "mcpServers": {"opinion": {"command": server[0], "args": server[1:]}} if server else {},
    }
    write("~/.gemini/settings.json", settings)
    write("~/.gemini/trustedFolders.json", {str(Path.cwd()): "TRUST_FOLDER"})
    write("~/.gemini/.env", f"GOOGLE_GEMINI_BASE_URL={gateway}\n" if gateway else "")


def set_up_opencode(gateway: str = "", server: list[str] | None = None) -> None:
    os.environ.update(ANTHROPIC_API_KEY=KEY, OPENCODE_DISABLE_MODELS_FETCH="1", npm_config_offline="true")
    config = {
        "model": "anthropic/claude-sonnet-4-6",
        "provider": {"anthropic": {"options": {"baseURL": f"{gateway}/v1"}}} if gateway else {},
        "mcp": {"opinion": {"type": "local", "command": server}} if server else {},
    }
    write("~/.config/opencode/opencode.json", config)


def log_in_to_claude(**settings: object) -> None:
    set_up_claude(**settings)
    del os.environ["ANTHROPIC_API_KEY"]
    login = {
        "accessToken": "sk-ant-oat01-made-up",
        "expiresAt": int(time.time() + 86400) * 1000,
        "subscriptionType": "max",
        "scopes": ["user:inference", "user:profile"],
    }
    write("~/.claude/.credentials.json", {"claudeAiOauth": login})


def log_in_to_chatgpt() -> None:
    set_up_codex()
    account = {"chatgpt_plan_type": "plus", "chatgpt_account_id": "made-up", "chatgpt_user_id": "made-up"}
    claims = {"email": "user@example.com", "exp": int(time.time() + 86400), "https://api.openai.com/auth": account}
    parts = (json.dumps(part).encode() for part in ({"alg": "none"}, claims, "no signature"))
    token = ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in parts)
    tokens = {"id_token": token, "access_token": token, "refresh_token": "made-up", "account_id": "made-up"}
    refreshed = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    write("~/.codex/auth.json", {"auth_mode": "chatgpt", "tokens": tokens, "last_refresh": refreshed})


@dataclass
class Agent:
    set_up: Callable[..., None]
    ready: str  # what the screen shows when the agent takes a prompt
    leave: str = "/exit"

    def ask(self, terminal: Terminal) -> None:
        terminal.wait_for(self.ready)
        terminal.enter("Say hello.", FINAL_TEXT)

    def quit(self, terminal: Terminal) -> None:
        terminal.enter(self.leave, ENDED)


AGENTS = {
    "claude": Agent(set_up_claude, "❯"),  # noqa: RUF001
    "codex": Agent(set_up_codex, "Ask Codex"),
    "gemini": Agent(set_up_gemini, "Type your message", "/quit"),
    "opencode": Agent(set_up_opencode, "Ask anything"),
}
