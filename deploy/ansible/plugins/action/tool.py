"""Turns the options of the module `tool` into words, and reads the files that must travel with the command."""

import base64
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

# `ssh-key` is absent, because a private key stays on its server.
FILE_OPTIONS = {"token-file", "admin-token-file", "key-file", "authority", "known-hosts", "action", "credential"}


class ActionModule(ActionBase):  # type: ignore[misc]
    def run(self, tmp: None = None, task_vars: Any = None) -> Any:
        arguments = dict(self._task.args)
        words: list[str] = []
        files: dict[str, str] = {}

        def send(name: str) -> str:
            source = Path(task_vars["inventory_dir"], name)
            if not source.is_file():
                raise AnsibleActionFail(f"{source} is missing: put it there, or correct the inventory")
            # The loader decrypts a file of Ansible Vault.
            plain = self._loader.get_real_file(str(source))
            copy = f"{len(files)}/{source.name}"
            files[copy] = base64.b64encode(Path(plain).read_bytes()).decode()
            self._loader.cleanup_tmp_file(plain)
            return copy

        def option(name: str, value: object) -> list[str]:
            if isinstance(value, list):
                return [word for it in value for word in option(name, it)]
            if value is None or isinstance(value, bool):
                return [f"--{name}"] if value else []
            text = str(value)
            is_file = name in FILE_OPTIONS | {"FILE"} or (name in {"worker", "reviewer"} and text.endswith(".toml"))
            text = send(text) if is_file and not text.startswith("/") else text
            return [text if name == "FILE" else f"--{name}={text}"]

        for part in arguments["words"]:
            if isinstance(part, dict):
                words += [word for name, value in part.items() for word in option(name, value)]
            else:
                words += map(str, part if isinstance(part, list) else [part])
        return self._execute_module(module_args={**arguments, "words": words, "files": files}, task_vars=task_vars)
