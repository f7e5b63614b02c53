"""Runs one command of `redlatch`."""

import base64
import json
import tempfile
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

DOCUMENTATION = """
module: tool
short_description: Run one command of redlatch
description: Returns its JSON as C(answer), and its messages as C(advice). A failure has the cause and the hint.
options:
  words:
    description:
      - The command. A dictionary stands for options, and its key C(FILE) for a file without an option.
      - A file with a relative path is sent from the inventory's folder, and deleted after the command.
    type: list
    required: true
  reads:
    description: The command changes nothing, so it also runs in check mode. Each answer is a success.
    type: bool
    default: false
"""


def main() -> None:
    options = {
        "words": {"type": "list", "elements": "raw", "required": True},
        "reads": {"type": "bool", "default": False},
        "files": {"type": "dict", "default": {}, "no_log": True},
    }
    module = AnsibleModule(options, supports_check_mode=True)
    reads = module.params["reads"]
    if module.check_mode and not reads:
        module.exit_json(changed=True, answer={}, advice=[])
    command = [module.get_bin_path("redlatch", required=True), "-o", "json", *module.params["words"]]
    with tempfile.TemporaryDirectory() as folder:
        for name, content in module.params["files"].items():
            Path(folder, name).parent.mkdir()
            Path(folder, name).touch(mode=0o600)
            Path(folder, name).write_bytes(base64.b64decode(content))
        code, output, messages = module.run_command(command, cwd=folder, expand_user_and_vars=False)
    answer = json.loads(output.splitlines()[-1]) if output else {}
    advice = messages.splitlines()
    if code != 0 and not (reads and answer and "error" not in answer):
        troubles = [f"{it['place']}: {it['what']}; {it['next']}" for it in answer.get("troubles", [])]
        module.fail_json(msg="\n".join(answer.get("problems") or troubles or advice) or output, rc=code)
    module.exit_json(changed=not reads and answer.get("written") != [], answer=answer, advice=advice)


if __name__ == "__main__":
    main()
