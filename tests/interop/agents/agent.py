"""An agent that knows only what the tools answer, on the official Python client. The script also plays the persons."""

import asyncio
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

from mcp import Client, StdioServerParameters

Json = dict[str, Any]

BRIEF = """
goal = "Add a test"
[[steps]]
land = "main"
[[steps]]
command = "sh check.sh"
"""


def commit(file: str, content: str) -> None:
    Path(file).write_text(content + "\n")
    subprocess.run(["git", "add", file], check=True)
    subprocess.run(["git", "commit", "--quiet", "-m", file], check=True)


def person(*words: str) -> None:
    done = subprocess.run(["redlatch", "--dir", sys.argv[1], *words], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done


class Agent:
    def __init__(self, client: Client, listed: set[str]) -> None:
        self.client = client
        self.listed = listed
        self.called: set[str] = set()

    async def call(self, tool: str, arguments: Json) -> Json:
        if tool not in self.listed:
            return await self.call("more", {"tool": tool, "arguments": arguments})
        self.called |= {tool, arguments.get("tool", tool)}
        reply = (await self.client.call_tool(tool, arguments)).structured_content
        assert isinstance(reply, dict)
        assert reply["next"].get("tool", tool) in self.listed, reply
        print(f"agents: {tool} {reply['state']}: {reply['next']['text']}")
        return reply

    async def follow(self, tool: str, arguments: Json) -> Json:
        """Makes the next call until an answer names none. Does the work that the answers ask for."""
        while True:
            reply = await self.call(tool, arguments)
            data = reply.get("untrusted_data", {})
            if data.get("check_failed"):
                log = await self.call("check_log", {})
                assert (reply["code"], log["untrusted_data"]["outcome"]) == ("check_missing", "failed"), reply
                commit(re.findall(r"FAILED (\S+)", log["untrusted_data"]["end"])[0], "true")
            elif data.get("waits_for") == "land" and not Path("mission.test").exists():
                commit("mission.test", "true")
            elif data.get("waits_for") == "confirm":
                assert data["waiting"].endswith(" to confirm its scope"), data
                person("mission", "confirm", data["mission"], "--yes")
            elif data.get("waits_for") == "judge":
                person("mission", "answer", data["mission"], "--yes")
            elif data.get("state") == "undecided" and data.get("decided_by") == "HUMAN":
                person("approve", data["intent"], "--yes")
            if "tool" not in reply["next"]:
                return reply
            tool, arguments = reply["next"]["tool"], reply["next"]["arguments"]


async def lands_after_a_repair(agent: Agent) -> None:
    commit("python.test", "false")
    landed = await agent.follow("status", {})
    assert landed["state"] == "done" and "check_log" in agent.called, landed
    proof = await agent.call("receipt", {"intent": landed["untrusted_data"]["intent"]})
    Path("../receipt").write_text(proof["untrusted_data"]["receipt"])
    person("receipt", "verify", "../receipt", "--policy", f"{sys.argv[1]}/trust-policy.txt")
    assert (await agent.call("journal", {}))["untrusted_data"]["events"]
    assert (await agent.call("autonomy", {}))["untrusted_data"]["is_measured"] is False


async def finishes_a_mission(agent: Agent) -> None:
    ended = await agent.follow("mission_new", {"brief": BRIEF})
    assert ended["untrusted_data"]["outcome"] == "complete", ended


async def makes_a_guarded_call(agent: Agent) -> None:
    (action,) = (await agent.call("actions", {}))["untrusted_data"]["actions"]
    inputs = dict.fromkeys(action["inputs"], "check.sh")
    called = await agent.follow("call", {"action": action["action"], "inputs": inputs})
    assert called["untrusted_data"]["output"].startswith("1 "), called
    same = {"action": action["action"], "inputs": inputs, "arguments": {"unused": None}}
    repeat = await agent.call("call", same)
    assert (repeat["state"], repeat["code"]) == ("refused", "repeated_call"), repeat
    assert repeat["untrusted_data"] == called["untrusted_data"], repeat
    second = await agent.call("call", {**same, "again": True})
    assert second["untrusted_data"]["repeats"] == called["untrusted_data"]["intent"], second
    assert "second call" in second["next"]["text"], second
    await agent.call("withdraw", {"intent": second["untrusted_data"]["intent"]})


def fast_forward(candidate: str) -> None:
    subprocess.run(["git", "merge", "--quiet", "--ff-only", candidate], check=True)


async def lands_a_proven_patch(agent: Agent) -> None:
    read = await agent.follow("north", {"task": "first.test"})
    path = read["untrusted_data"]["hits"][0]["anchor"]["path"]
    assert (await agent.follow("seek", {"words": path}))["state"] == "done"
    assert (await agent.follow("impact", {"target": path}))["state"] == "done"
    await agent.follow("remember", {"text": "It always passes.", "on": [path]})
    assert (await agent.follow("jobs", {}))["state"] == "done"
    await agent.follow("prove", {"target": path})
    patch = f"diff --git a/{path} b/{path}\n--- a/{path}\n+++ b/{path}\n@@ -1 +1 @@\n-true\n+exit 0\n"
    applied = await agent.follow("apply", {"patch": patch, "message": "Exit with 0"})
    candidate = applied["untrusted_data"]["candidate"]["commit"]
    assert (await agent.follow("land", {"commit": candidate}))["state"] == "done"
    fast_forward(candidate)
    notes = (await agent.follow("recall", {}))["untrusted_data"]["records"]
    assert [it["state"] for it in notes if it["text"] == "It always passes."] == ["stale"], notes


async def withdraws_what_waits_for_persons(agent: Agent) -> None:
    commit("check.sh", "echo changed")
    reply = await agent.call("land", {})
    while not reply["untrusted_data"]["intent"]:
        assert reply["state"] == "waiting", reply
        reply = await agent.call("wait", reply["next"]["arguments"])
    [entry] = (await agent.call("queue", {}))["untrusted_data"]["entries"]
    assert (entry["request"], entry["state"]) == (reply["untrusted_data"]["request"], "persons"), entry
    await agent.call("withdraw", {"request": entry["request"]})
    assert (await agent.follow("wait", reply["next"]["arguments"]))["state"] == "refused"


async def stops_at_a_red(agent: Agent) -> None:
    person("red", "raise", "--scope", "subject:claude", "--reason", "drill")
    commit("late.test", "true")
    assert (await agent.follow("land", {}))["state"] == "stopped"
    assert (await agent.follow("status", {}))["state"] == "stopped"


async def main() -> None:
    server = json.loads(Path(".mcp.json").read_text())["mcpServers"]["redlatch"]
    server["args"] += ["--wait", "2"]
    async with Client(StdioServerParameters(**server)) as client:
        assert client.protocol_version == "2026-07-28"
        tools = {it.name: it.model_dump(by_alias=True) for it in (await client.list_tools()).tools}
        others = set(tools["more"]["inputSchema"]["properties"]["tool"]["enum"])
        agent = Agent(client, set(tools))
        parts = (lands_after_a_repair, finishes_a_mission, makes_a_guarded_call, lands_a_proven_patch)
        for part in (*parts, withdraws_what_waits_for_persons, stops_at_a_red):
            await part(agent)
        await agent.call("wait", {"mission": "m1"})
        assert agent.called == agent.listed | others, agent.called


asyncio.run(main())
