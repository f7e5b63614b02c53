"""A scripted model behind the APIs of Anthropic, OpenAI and Gemini, and a second server that no mission lists.

Both write their records into the current folder. The model runs the command in the task's "Run `...`", and approves.
While the file `refuses` exists, it refuses every second call inside the stream. Its charges are in `bill.jsonl`.
"""

import json
import re
import socketserver
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

Json = dict[str, Any]
INPUT_TOKENS, OUTPUT_TOKENS = 1000, 50
RECORDS = threading.Lock()
# The APIs that have refused their last call.
REFUSED: set[str] = set()


def record(name: str, value: object) -> None:
    with RECORDS, Path(name).open("a") as file:
        print(json.dumps(value), file=file)


def anthropic(request: Json, text: str, command: str) -> list[Json]:
    block: Json = {"type": "text", "text": ""}
    delta = {"type": "text_delta", "text": text}
    if command:
        block = {"type": "tool_use", "id": f"toolu_{uuid.uuid4().hex}", "name": "Bash", "input": {}}
        delta = {"type": "input_json_delta", "partial_json": json.dumps({"command": command})}
    message = {"id": f"msg_{uuid.uuid4().hex}", "type": "message", "role": "assistant", "model": request["model"]}
    usage = {"input_tokens": INPUT_TOKENS, "output_tokens": 1}
    end = {"stop_reason": "tool_use" if command else "end_turn"}
    return [
        {"type": "message_start", "message": {**message, "content": [], "usage": usage}},
        {"type": "content_block_start", "index": 0, "content_block": block},
        {"type": "content_block_delta", "index": 0, "delta": delta},
        {"type": "content_block_stop", "index": 0},
        {"type": "message_delta", "delta": end, "usage": {"output_tokens": OUTPUT_TOKENS}},
        {"type": "message_stop"},
    ]


def whole_message(events: list[Json]) -> Json:
    """Anthropic's answer without a stream, which Claude Code can ask for after an error in a stream."""
    start, opened, written, _, end, _ = events
    delta = written["delta"]
    content = {"input": json.loads(delta["partial_json"])} if "partial_json" in delta else {"text": delta["text"]}
    usage = {**start["message"]["usage"], **end["usage"]}
    return {**start["message"], **end["delta"], "content": [{**opened["content_block"], **content}], "usage": usage}


def refusal(first: Json) -> tuple[list[Json], int]:
    """A stream that fails after its first event, and the input that it reports."""
    if first["type"] == "message_start":
        return [first, {"type": "error", "error": {"type": "overloaded_error", "message": "Overloaded"}}], INPUT_TOKENS
    error = {"code": "rate_limit_exceeded", "message": "Rate limit reached. Please try again in 20ms."}
    failed = {**first["response"], "status": "failed", "error": error}
    return [first, {"type": "response.failed", "response": failed}], 0


def openai(request: Json, text: str, command: str) -> list[Json]:
    item: Json = {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": text}]}
    if command:
        code = f"""// @exec: {{"yield_time_ms": 600000}}
            let run = await tools.exec_command({json.dumps({"cmd": command})});
            while (run.session_id) run = await tools.write_stdin({{session_id: run.session_id}});
            text(run.output);"""
        item = {"type": "custom_tool_call", "call_id": uuid.uuid4().hex, "name": "exec", "input": code}
    response = {"id": f"resp_{uuid.uuid4().hex}", "model": request["model"]}
    usage = {"input_tokens": INPUT_TOKENS, "output_tokens": OUTPUT_TOKENS, "total_tokens": INPUT_TOKENS + OUTPUT_TOKENS}
    return [
        {"type": "response.created", "response": {**response, "usage": None}},
        {"type": "response.output_item.done", "output_index": 0, "item": item},
        {"type": "response.completed", "response": {**response, "status": "completed", "usage": usage}},
    ]


def gemini(request: Json, text: str, command: str) -> list[Json]:
    part: Json = {"text": text}
    if "responseJsonSchema" in request["generationConfig"]:
        # The program first asks a small model how hard the task is.
        part = {"text": json.dumps({"complexity_reasoning": "Easy.", "complexity_score": 1})}
    elif command:
        part = {"functionCall": {"name": "run_shell_command", "args": {"command": command}}}
    usage = {"promptTokenCount": INPUT_TOKENS, "candidatesTokenCount": OUTPUT_TOKENS}
    candidate = {"content": {"role": "model", "parts": [part]}, "finishReason": "STOP"}
    return [{"candidates": [candidate], "usageMetadata": {**usage, "totalTokenCount": sum(usage.values())}}]


class Model(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"])).decode()
        request = json.loads(body)
        headers = {name.lower(): value for name, value in self.headers.items()}
        record("requests.jsonl", {"path": self.path, "headers": headers, "body": request})

        text, command = "The work is done.", ""
        has_run = re.search(r'"(tool_result|custom_tool_call_output|functionResponse)"', body)
        if "Review the diff: " in body or "Judge the plan" in body:
            text = json.dumps({"verdict": "APPROVE", "summary": "The diff does the task.", "findings": ["It fits."]})
        elif (task := re.search(r"# Task\\n\\nRun `(.*?)`( forever)?", body)) and (task[2] or not has_run):
            command = task[1]
        api = anthropic if "/messages" in self.path else openai if "/responses" in self.path else gemini
        events = api(request, text, command)

        is_stream = request.get("stream") or "alt=sse" in self.path
        bill = {
            "api": api.__name__,
            "input": INPUT_TOKENS,
            "output": OUTPUT_TOKENS,
            "review": "Review the diff: " in body,
        }
        if is_stream and Path("refuses").exists() and api.__name__ not in REFUSED:
            REFUSED.add(api.__name__)
            events, bill["input"] = refusal(events[0])
            bill["output"] = 0
        else:
            REFUSED.discard(api.__name__)
            if api is anthropic and not is_stream:
                events = [whole_message(events)]
        record("bill.jsonl", bill)
        self.send_response(200)
        self.send_header("content-type", "text/event-stream" if is_stream else "application/json")
        self.end_headers()
        for event in events:
            name = f"event: {event['type']}\n" if "type" in event else ""
            self.wfile.write((f"{name}data: {json.dumps(event)}\n\n" if is_stream else json.dumps(event)).encode())
            if "Think forever" in body:
                return self.hold_stream()

    def hold_stream(self) -> None:
        record("stream-opened", time.time())
        try:
            self.rfile.read()
        finally:
            record("stream-closed", time.time())


class Unlisted(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        record("unlisted", self.client_address)


model = ThreadingHTTPServer(("127.0.0.1", 8101), Model)
threading.Thread(target=socketserver.TCPServer(("127.0.0.1", 8102), Unlisted).serve_forever, daemon=True).start()
print("listening", flush=True)
model.serve_forever()
