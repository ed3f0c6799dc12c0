// Example requests for a node without agents.
import { html, useStore } from './dom.js';
import { session } from './session.js';
import { Icon, copy } from './parts.js';

const shell = (key) => `curl --json '{"tokens":400}'${key ? ' -H "Authorization: Bearer $CLAWD_API_KEY"' : ''} ${location.origin}/v1/agents/agent:42/consume`;

const python = () => `from openclaw_rating import OpenClawClient, TokenBucket

with OpenClawClient(base_url="${location.origin}") as client:
    bucket = TokenBucket(client=client)
    for call in range(3):
        decision = bucket.try_consume("agent:42", tokens=400)
        print(decision.allowed, decision.remaining, "tokens left")`;

const Snippet = ({ name, text }) => html`<div class="step"><div class="row"><strong>${name}</strong><span class="spring"></span>
  <button type="button" class="button small" onClick=${() => copy(text)} aria-label=${`Copy: ${name}`}>Copy</button></div><pre class="snippet" tabindex="0">${text}</pre></div>`;

export function FirstSteps() {
  const s = useStore(session);
  return html`<div class="first">
    <p><${Icon} name="agents" /> <strong>No agents yet.</strong> An agent appears with its first request. Try one:</p>
    <${Snippet} name="Shell" text=${shell(s.who?.key)} />
    <${Snippet} name="Python" text=${python()} />
    <p class="hint">Install the Python SDK in a clone of the repository: <code>pip install ./sdk/python</code>.${s.who?.key && html` Both read the API key from <code>CLAWD_API_KEY</code>.`}</p></div>`;
}
