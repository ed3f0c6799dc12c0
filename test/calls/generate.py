"""Generates calls of models with their answers, in the forms that the providers document.

A call has a `number`, an `agent`, a `provider`, a `path`, a `body` and perhaps a `file` in base64. Its answer has a
`status`, a `type` and the text `answer`.
"""

import base64
import struct
from random import Random
from typing import Any

from world import Json, compact

LIMITS: dict[str, Json] = {
    "eventual": {"dollars": "5"},
    "strict": {"dollars": "20", "mode": "strict"},
    "tight": {"dollars": "0.05", "mode": "strict"},
    "assume": {"dollars": "2", "mode": "strict", "unknown_cost": "assume"},
    "allow": {"dollars": "5", "unknown_cost": "allow"},
}
CHAT_MODELS = {
    "openai": ["gpt-4o", "gpt-4o-mini", "gpt-5", "gpt-4o-search-preview", "gpt-4o-audio-preview", "gpt-9", "acme-1"],
    "openrouter": ["openai/gpt-4o", "openai/gpt-oss-120b", "anthropic/claude-sonnet-4.6", "openai/gpt-4o:online"],
    "groq": ["llama-3.3-70b-versatile", "groq/compound"],
    "xai": ["grok-4"],
    "deepseek": ["deepseek-chat"],
    "mistral": ["mistral-large-latest"],
    "gemini": ["gemini-2.5-flash"],
}
UNHURRIED = "gpt-4o", "gpt-4o-mini", "deepseek-chat", "llama-3.3-70b-versatile"
"""Only these models answer without usage. The sidecar alone estimates hidden reasoning from the duration of a call."""
FUNCTION = {"name": "look_up", "description": "Looks a word up.", "parameters": {"type": "object"}}
PICTURE = "aGVsbG8=" * 800


class Generator(Random):
    def sometimes(self, chance: float, **members: Any) -> Json:
        return members if self.random() < chance else {}

    def text(self) -> str:
        return self.choice(["word ", "数", 'a "b"\n']) * self.choice([1, 20, 300, 2000])

    def maximum(self) -> int:
        return self.choice([16, 200, 1000, 4096, 16_000])

    def counts(self) -> tuple[int, int]:
        return self.choice([self.randrange(8, 4000)] * 5 + [300_000]), self.randrange(2, 1000)

    def call(self, number: int) -> Json:
        kinds = self.chat, self.response, self.message, self.embedding, self.transcription, self.media, self.unknown
        call = self.choices((*kinds, self.decision), [8, 6, 6, 1, 2, 1, 1, 1])[0]()
        answer, kind, status = call.pop("answer"), "application/json", 200
        if self.random() < 0.03:
            answer, status = {"error": {"message": "overloaded"}}, self.choice([400, 429, 500])
        if isinstance(answer, list):
            kind = "text/event-stream"
            text = "".join(f"data: {one if isinstance(one, str) else compact(one)}\n\n" for one in answer)
        elif isinstance(answer, str):
            kind, text = "text/plain", answer
        else:
            text = compact(answer)
        agent = f"{self.choice([*LIMITS, 'unlimited'])}-{number}"
        return call | {"number": number, "agent": agent, "status": status, "type": kind, "answer": text}

    def chat(self) -> Json:
        provider = self.choice([*CHAT_MODELS, "openai", "openai", "openrouter"])
        model = self.choice(CHAT_MODELS[provider])
        image = {"type": "image_url", "image_url": {"url": "data:image/png;base64," + PICTURE}}
        document = {"type": "file", "file": {"file_id": "file-1"}}
        content = self.choice([self.text()] * 6 + [[{"type": "text", "text": self.text()}, image], [document]])
        body = {"model": model, "messages": [{"role": "user", "content": content}]}
        body |= self.sometimes(0.8, **{self.choice(["max_tokens", "max_completion_tokens"]): self.maximum()})
        body |= self.sometimes(0.1, n=2) | self.sometimes(0.2, tools=[{"type": "function", "function": FUNCTION}])
        body |= self.sometimes(0.05, web_search_options={}) | self.sometimes(0.03, plugins=[{"id": "web"}])
        tier = self.sometimes(0.15, service_tier=self.choice(["priority", "flex", "default"]))
        body |= tier | self.sometimes(0.3, stream=True)
        inputs, outputs = self.counts()
        usage: Json = {"prompt_tokens": inputs, "completion_tokens": outputs, "total_tokens": inputs + outputs}
        audio = self.sometimes(0.3, audio_tokens=inputs // 4)
        usage |= self.sometimes(0.4, prompt_tokens_details={"cached_tokens": inputs // 2, **audio})
        usage |= self.sometimes(0.3, completion_tokens_details={"reasoning_tokens": outputs // 2})
        if provider == "xai":
            usage["total_tokens"] += 77
            usage |= self.sometimes(0.8, cost_in_usd_ticks=self.randrange(1, 10**9))
        if provider == "deepseek":
            usage["prompt_cache_hit_tokens"] = inputs // 2
        if provider == "openrouter":
            own_key = self.sometimes(0.2, is_byok=True, cost_details={"upstream_inference_cost": 0.004})
            usage |= self.sometimes(0.9, cost=self.randrange(1, 9999) / 1e6, **own_key)
            body |= self.sometimes(0.1, models=["anthropic/claude-opus-4.6"])
            own_price = self.sometimes(0.6, max_price={"prompt": self.choice([0.01, "0.01", 500])})
            body |= self.sometimes(0.3, provider={"sort": "price", **own_price})
        stated = self.sometimes(0.8 if model in UNHURRIED else 1, usage=usage)
        head = {"id": "chat-1", "model": model, **tier}
        said = {"role": "assistant", "content": self.text()}
        answer: Any = head | {"choices": [{"message": said, "finish_reason": "stop"}]} | stated
        if body.get("stream"):
            last = {"x_groq": stated} if provider == "groq" else stated
            answer = [head | {"choices": [{"delta": said}]}, head | {"choices": [], **last}, "[DONE]"]
        return {"provider": provider, "path": "/chat/completions", "body": body, "answer": answer}

    def response(self) -> Json:
        model = self.choice(["gpt-5", "gpt-4.1", "gpt-5.4", "o3", "gpt-9"])
        body: Json = {"model": model, "input": self.text()} | self.sometimes(0.8, max_output_tokens=self.maximum())
        body |= self.sometimes(0.1, previous_response_id="resp_0") | self.sometimes(0.3, stream=True)
        body |= self.sometimes(0.03, reasoning={"mode": "pro"}) | self.sometimes(0.03, multi_agent={"enabled": True})
        kinds = ["function", "web_search", "web_search", "code_interpreter", "file_search", "image_generation", "mcp"]
        tools = self.sample([*kinds, "apply_patch", "new_tool"], self.choice([0, 0, 1, 1, 2]))
        if tools:
            body["tools"] = [{"type": kind} for kind in dict.fromkeys(tools)]
            body |= self.sometimes(0.6, max_tool_calls=self.choice([1, 3]))
        output: list[Json] = [{"type": "message", "content": [{"type": "output_text", "text": self.text()}]}]
        used: Json = {}
        for kind in tools * self.randrange(3):
            action = {"action": {"type": self.choice(["search", "open_page"])}} if kind == "web_search" else {}
            output.append({"type": f"{kind}_call", **action})
        if "web_search" in tools:
            used |= self.sometimes(0.5, web_search={"num_requests": self.randrange(3)})
        if "image_generation" in tools:
            used |= self.sometimes(0.5, image_gen={"input_tokens": 50, "output_tokens": 1056})
        inputs, outputs = self.counts()
        usage = {"input_tokens": inputs, "output_tokens": outputs, "total_tokens": inputs + outputs}
        usage |= self.sometimes(0.5, input_tokens_details={"cached_tokens": inputs // 3})
        usage |= self.sometimes(0.5, output_tokens_details={"reasoning_tokens": outputs // 2})
        head = {"id": "resp_1", "model": model, "service_tier": self.choice(["default", "default", "flex"])}
        answer: Any = head | {"status": "completed", "output": output, "usage": usage, "tool_usage": used}
        if body.get("stream"):
            answer = [
                {"type": "response.created", "response": head | {"status": "in_progress", "output": [], "usage": None}},
                {"type": "response.output_text.delta", "delta": self.text()},
                {"type": "response.completed", "response": answer},
            ]
        return {"provider": "openai", "path": "/responses", "body": body, "answer": answer}

    def message(self) -> Json:
        model = self.choice(["claude-sonnet-4-6", "claude-haiku-4-5", "claude-opus-4-6", "claude-opus-9"])
        cache = self.sometimes(0.4, cache_control={"type": "ephemeral", **self.sometimes(0.4, ttl="1h")})
        image = {"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": PICTURE}}
        document = {"type": "document", "source": {"type": "file", "file_id": "file-1"}}
        content = [{"type": "text", "text": self.text(), **cache}, *self.choice([[]] * 6 + [[image], [document]])]
        body: Json = {"model": model, "messages": [{"role": "user", "content": content}]}
        body["max_tokens"] = self.maximum() if self.random() < 0.95 else 0
        region = self.sometimes(0.1, inference_geo="us") | self.sometimes(0.05, speed="fast")
        body |= region | self.sometimes(0.4, stream=True)
        search = {"type": "web_search_20250305", "name": "web_search", **self.sometimes(0.7, max_uses=2)}
        others = "bash_20250124", "wait_20261101", "code_execution_20250825", "tool_search_tool_bm25_20251119"
        advisor = {"type": "advisor_20260301", "name": "advisor", "model": "claude-opus-4-7"}
        advisor |= self.sometimes(0.5, max_uses=2)
        tool = self.choice(
            [search, search, advisor, {"name": "look_up"}, {"type": self.choice(others), "name": "tool"}]
        )
        body |= self.sometimes(0.4, tools=[tool])
        inputs, outputs = self.counts()
        usage: Json = {"input_tokens": inputs, "output_tokens": outputs, **region}
        if cache:
            hour = 500 if "ttl" in cache["cache_control"] else 0
            usage |= {"cache_read_input_tokens": 2000, "cache_creation_input_tokens": 700}
            usage["cache_creation"] = {"ephemeral_1h_input_tokens": hour, "ephemeral_5m_input_tokens": 700 - hour}
        end: Json = {"output_tokens": outputs}
        if body.get("tools") == [search]:
            end["server_tool_use"] = {"web_search_requests": self.randrange(3)}
        step = {"input_tokens": inputs, "output_tokens": outputs}
        end |= self.sometimes(0.05, iterations=[step, step])
        if body.get("tools") == [advisor]:
            end["iterations"] = [step, step | {"type": "advisor_message", "model": advisor["model"]}]
        head = {"id": "msg_1", "type": "message", "model": model}
        answer: Any = head | {"content": [{"type": "text", "text": self.text()}], "usage": usage | end}
        if body.get("stream"):
            answer = [
                {"type": "message_start", "message": head | {"content": [], "usage": usage | {"output_tokens": 1}}},
                {"type": "content_block_delta", "delta": {"type": "text_delta", "text": self.text()}},
                {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": end},
                {"type": "message_stop"},
            ]
            if self.random() < 0.1:
                answer[2:] = [{"type": "error", "error": {"type": "overloaded_error"}}]
        return {"provider": "anthropic", "path": "/messages", "body": body, "answer": answer}

    def embedding(self) -> Json:
        body = {"model": "text-embedding-3-small", "input": [self.text(), self.text()]}
        usage = {"total_tokens": 900} | self.sometimes(0.7, prompt_tokens=900)
        answer = {"data": [{"embedding": [0.5] * 20}]} | self.sometimes(0.9, usage=usage)
        return {"provider": "openai", "path": "/embeddings", "body": body, "answer": answer}

    def transcription(self) -> Json:
        model, seconds = self.choice(["whisper-1", "whisper-1", "gpt-4o-transcribe"]), self.randrange(1, 20)
        stated = {"usage": {"type": "duration", "seconds": seconds + 1}}
        answer = self.choice(["Hello.", {"text": "Hello."}, stated, {"text": "Hello.", "duration": seconds + 0.5}])
        if model != "whisper-1":
            answer = {"usage": {"input_tokens": 90, "output_tokens": 9, "input_token_details": {"audio_tokens": 80}}}
        file = base64.b64encode(self.choice(recordings(seconds))).decode()
        call = {"provider": "openai", "path": "/audio/transcriptions", "body": {"model": model}}
        return call | {"file": file, "answer": answer}

    def media(self) -> Json:
        image = {"data": [{"b64_json": PICTURE}]}
        tokens = self.sometimes(0.7, usage={"input_tokens": 30, "output_tokens": 1056})
        path, body, answer = self.choice(
            [
                ("/images/generations", {"model": "dall-e-3", "prompt": "A cat.", "n": 2}, image),
                ("/images/generations", {"model": "gpt-image-1", "prompt": "A cat."}, image | tokens),
                ("/audio/speech", {"model": "tts-1", "input": self.text()}, "sound"),
                ("/audio/speech", {"model": "gpt-4o-mini-tts", "input": self.text()}, "sound"),
                ("/videos", {"model": "sora-2", "prompt": "A cat.", "seconds": "8"}, {"id": "video_1"}),
                ("/videos/video_1/remix", {"prompt": "A dog."}, {"id": "video_2"}),
                ("/videos/generations", {"model": "grok-imagine-video", "duration": 4}, {"request_id": "1"}),
            ]
        )
        return {"provider": "openai", "path": path, "body": body, "answer": answer}

    def decision(self) -> Json:
        image = {"type": "input_image", "image_url": "data:image/png;base64," + PICTURE}
        parts = [{"type": "input_text", "text": self.text()}, *self.choice([[], [image]])]
        questions = [{"type": "predicate", "instructions": self.text()} for _ in range(self.choice([1, 3]))]
        content = self.choice([self.text(), [{"role": "user", "content": parts}]])
        body = {"model": "gpt-6-luna", "input": content, "questions": questions}
        inputs, outputs = self.counts()
        usage = {"input_tokens": inputs, "output_tokens": outputs, "total_tokens": inputs + outputs}
        answer = {"model": "gpt-6-luna", "answers": [], "usage": usage}
        return {"provider": "openai", "path": "/decisions", "body": body, "answer": answer}

    def unknown(self) -> Json:
        body = {"query": self.text()} | self.sometimes(0.6, model=self.choice(["gpt-4o", "gpt-4o", "dall-e-3"]))
        body |= self.sometimes(0.3, parameters={"max_tokens": self.maximum()})
        answer = {"id": "1"} | self.sometimes(0.5, usage={"total_tokens": 40})
        return {"provider": "openai", "path": "/rerank", "body": body, "answer": answer}


def recordings(seconds: int) -> list[bytes]:
    """Files of a length in each format, and two whose length is unknown."""
    sound = bytes(3000)
    wave = b"RIFF\xff\xff\xff\xffWAVEfmt " + struct.pack("<IHHIIHH", 16, 1, 2, 500, 2000, 4, 16)
    wave += b"LIST\x01\0\0\0x\0data\0\0\0\0" + bytes(2000 * seconds)
    mp3 = b"ID3\x04\0\0\0\0\x01\x02" + bytes(130) + (b"\xff\xf3\x14\0" + bytes(20)) * (seconds * 41)
    flac = b"fLaC" + bytes(14) + struct.pack(">Q", 44_100 << 44 | 1 << 41 | 15 << 36 | 44_100 * seconds) + sound
    opus = b"OggS" + bytes(24) + b"OpusHead" + sound + b"OggS\0\x04" + struct.pack("<Q", 48_000 * seconds) + bytes(20)
    vorbis = b"OggS" + bytes(24) + b"\x01vorbis" + struct.pack("<IBI", 0, 1, 8000) + sound
    vorbis += b"OggS\0\x04" + struct.pack("<Q", 8000 * seconds)
    mp4 = b"\0\0\0\x10ftypM4A \0\0\0\0" + struct.pack(">I4sQ", 1, b"mdat", 3016) + sound
    mp4 += struct.pack(">I4sI4s12xII80x", 116, b"moov", 108, b"mvhd", 600, 600 * seconds)
    webm = b"\x1a\x45\xdf\xa3" + bytes(40) + b"\x44\x89\x88" + struct.pack(">d", 1000 * seconds) + sound
    return [wave, mp3, flac, opus, vorbis, mp4, webm, wave[:30], b"\x1a\x45\xdf\xa3" + sound * seconds]


def generated(count: int, seed: int) -> list[Json]:
    generator = Generator(seed)
    return [generator.call(number) for number in range(count)]


def greeting(number: int, agent: str, model: str) -> Json:
    """A chat of 20 tokens of input and 100 of output."""
    body = {"model": model, "max_tokens": 200, "messages": [{"role": "user", "content": "Say hello."}]}
    answer = compact({"model": model, "choices": [], "usage": {"prompt_tokens": 20, "completion_tokens": 100}})
    call = {"number": number, "agent": agent, "provider": "openai", "path": "/chat/completions", "body": body}
    return call | {"status": 200, "type": "application/json", "answer": answer}
