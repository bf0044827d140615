# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizes the names that Kubernetes gives to the pods of a Deployment, which change whenever a pod is replaced."""

import re

RANDOM_CHARACTERS = "bcdfghjklmnpqrstvwxz2456789"
"""The characters that Kubernetes uses in generated names."""
_RANDOM = f"[{RANDOM_CHARACTERS}]"
_DEPLOYMENT_POD = re.compile(rf"(?P<deployment>.+)-{_RANDOM}{{6,10}}-{_RANDOM}{{5}}")
"""A Deployment's name, its ReplicaSet's hash and five random characters, as in quickwit-metastore-5d8f7c9b6-x2k4p."""
_TRUNCATED_POD = re.compile(rf"(?=.{{63}}$)(?P<deployment>.+?)(-{_RANDOM}{{,10}})?{_RANDOM}{{5}}")
"""A long name of that kind. Kubernetes truncates it to 58 characters before adding the five random ones."""


def deployment_of(node_id: str) -> str:
    """Return the name of a pod's Deployment, or "" if the node_id doesn't look like that of such a pod."""
    match = _DEPLOYMENT_POD.fullmatch(node_id) or _TRUNCATED_POD.fullmatch(node_id)
    return match["deployment"] if match else ""
