# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``answers()``, which decides by type and version whether a message could be the response to another.

test_pairing.py tests it inside Scapy's ``sr()``, where there are several requests to choose from.
"""

import random

import pytest
from scapy.layers.inet import IP, UDP
from scapy.packet import Raw, fuzz
from scapy.volatile import RandBin, RandChoice, RandNum

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatBadCluster, ChitchatSyn, ChitchatSynAck, KeyValueOp
from tests.support.packets import SYN, redissect
from tests.wire.samples import UNKNOWN, in_udp

BODIES = [ChitchatSyn, ChitchatSynAck, ChitchatAck, ChitchatBadCluster]


def in_reply(message, dport=7281):
    """Return the message in a packet that goes in the opposite direction to ``in_udp``."""
    return IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7280, dport=dport) / message


@pytest.mark.parametrize(
    "prepare", [lambda frame: frame, lambda frame: IP(bytes(frame))], ids=["handmade", "dissected"]
)
def test_answers_pairs_the_steps_of_a_handshake(prepare):
    requests = {body: prepare(in_udp(Chitchat() / body())) for body in BODIES}
    responses = {body: prepare(in_reply(Chitchat() / body())) for body in BODIES}
    pairs = [(first, second) for first in BODIES for second in BODIES if responses[second].answers(requests[first])]
    assert pairs == [(ChitchatSyn, ChitchatSynAck), (ChitchatSyn, ChitchatBadCluster), (ChitchatSynAck, ChitchatAck)]
    assert len({frame.hashret() for frame in (*requests.values(), *responses.values())}) == 1


def test_response_to_another_port_does_not_answer():
    assert not in_reply(Chitchat() / ChitchatSynAck(), dport=9999).answers(in_udp(Chitchat() / ChitchatSyn()))


@pytest.mark.parametrize(
    "convert",
    [
        pytest.param(lambda syn: syn, id="layers"),
        pytest.param(lambda syn: Raw(bytes(syn)), id="raw message"),
        pytest.param(lambda syn: Chitchat(version=1, type="Syn") / Raw(bytes(syn.payload)), id="raw body"),
        pytest.param(lambda syn: Chitchat(version=1) / Raw(bytes(syn.payload)), id="raw body without a type"),
        pytest.param(lambda syn: syn / b"trailing", id="trailing bytes"),
    ],
)
def test_answers_compares_type_and_version(convert):
    v1_syn = convert(Chitchat(version=1) / ChitchatSyn())
    assert (Chitchat(version=1) / ChitchatSynAck()).answers(v1_syn)
    assert not (Chitchat(version=1) / ChitchatAck()).answers(v1_syn)
    assert not (Chitchat(version=0) / ChitchatSynAck()).answers(v1_syn)


@pytest.mark.parametrize(
    "make_request",
    [
        pytest.param(lambda: Chitchat(type="SynAck") / Raw(b"x"), id="garbage body"),
        pytest.param(lambda: Chitchat() / ChitchatSynAck(digest_count=1), id="wrong count"),
        pytest.param(lambda: Chitchat() / ChitchatSynAck(delta=[KeyValueOp()]), id="no NodeOp"),
        pytest.param(lambda: Chitchat(magic=0, version=1) / ChitchatSynAck(), id="wrong magic number"),
        pytest.param(lambda: Chitchat(version=UNKNOWN) / ChitchatSynAck(), id="unknown version"),
        pytest.param(lambda: Chitchat(type=UNKNOWN) / ChitchatSynAck(), id="unknown type"),
        pytest.param(lambda: Raw(b"x"), id="not chitchat"),
    ],
)
def test_ack_answers_an_invalid_syn_ack(make_request):
    """If a node responds to something that it should have dropped, the user needs to see that."""
    ack, request = Chitchat() / ChitchatAck(), make_request()
    assert ack.answers(request)
    assert ack.answers(Raw(bytes(request)))


@pytest.mark.parametrize(
    "make_request", [lambda: Raw(load=RandChoice(SYN)), ChitchatSyn], ids=["random bytes", "body without a header"]
)
def test_request_of_unknown_type_matches_any_response(make_request):
    assert (Chitchat() / ChitchatAck()).answers(make_request())


def test_response_of_unknown_type_answers_a_syn():
    assert redissect(Chitchat(version=1, type=UNKNOWN)).answers(Chitchat(version=1) / ChitchatSyn())


def test_syn_never_answers_anything():
    """It's the node's own gossip, which arrives whatever we send."""
    assert not (Chitchat() / ChitchatSyn()).answers(Raw(b"not gossip"))


@pytest.mark.parametrize(
    "make_message",
    [lambda: Chitchat(type=UNKNOWN), lambda: IP() / UDP(sport=7280, dport=7280) / Chitchat(type=UNKNOWN)],
    ids=["alone", "in UDP"],
)
def test_message_of_unknown_type_does_not_answer_itself(make_message):
    message = make_message()
    assert not message.answers(message)
    assert not type(message)(bytes(message)).answers(message)


def test_request_that_cannot_be_built_can_still_be_answered():
    assert (Chitchat() / ChitchatAck()).answers(Chitchat(type=UNKNOWN) / ChitchatSyn(cluster_id=5))


@pytest.mark.parametrize(
    "make_request",
    [
        pytest.param(lambda: Chitchat(version=RandNum(0, 1), type=RandNum(0, 3)) / ChitchatSynAck(), id="header"),
        pytest.param(lambda: fuzz(Chitchat() / ChitchatSynAck()), id="fuzzed"),
        pytest.param(lambda: Raw(load=RandBin(9)), id="raw"),
    ],
)
def test_answers_and_hashret_draw_no_random_values(make_request):
    """Otherwise, which messages a seeded script sends would depend on the responses that it gets."""
    request, response = in_udp(make_request()), IP(bytes(in_reply(Chitchat() / ChitchatAck())))
    random_state = random.getstate()
    assert response.hashret() == request.hashret()
    assert response.answers(request)
    assert random.getstate() == random_state
