"""Describes the action `inventory_check`, which runs on the operator's machine."""

DOCUMENTATION = """
module: inventory_check
short_description: Refuse slips in the inventory
description: Names each unknown variable or group, empty value, host without a role, and version without quotes.
options:
  roles: {description: The groups that are roles., type: list, elements: str, required: true}
"""
