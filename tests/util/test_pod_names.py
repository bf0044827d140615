# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which node IDs are taken for the pods of a Kubernetes Deployment."""

import pytest

from scapy_chitchat.util.pod_names import deployment_of


@pytest.mark.parametrize(
    ("node_id", "deployment"),
    [
        ("qw-api-5d8f7c-x2k4p", "qw-api"),
        ("qw-api-5d8f7-x2k4p", ""),
        ("qw-api-5d8f7c9b6b-x2k4p", "qw-api"),
        ("qw-api-5d8f7c9b6bb-x2k4p", ""),
        ("qw-api-5d8f7c9b6-x2k4", ""),
        ("qw-api-5d8f7c9b6-x2k4a", ""),
        (f"{'a' * 54}-5d8x2k4p", "a" * 54),
        (f"{'a' * 58}x2k4p", "a" * 58),
        (f"{'a' * 57}x2k4p", ""),
    ],
)
def test_deployment_is_recognized_by_its_hash_and_random_suffix(node_id, deployment):
    assert deployment_of(node_id) == deployment
