# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates random tcpdump filters that use all of our grammar, and the addresses and ports to try them on."""

from itertools import product

IPV4_HOSTS, IPV6_HOSTS = ["10.0.0.1", "10.0.1.2", "192.168.0.3"], ["fd00::1", "fd00:1::2", "::ffff:10.0.0.1"]
PORTS = [0, 7280, 7282, 65535]
FLOWS = [flow for hosts in (IPV4_HOSTS, IPV6_HOSTS) for flow in product(hosts, hosts, PORTS, PORTS)]
IPV4_NETS = ["10", "10.0.1", "10.0/23", "10.0.0.0/24", "10.0.0.0", "10.0.0.1", "0.0.0.0/0"]
IPV6_NETS = ["fd00::/16", "fd00:1::/32", "fd00::1", "::/0"]
RANGES = ["0-7280", "7281-65535", "7282-7280", "7280"]
VALUES = {
    "host": {"": IPV4_HOSTS + IPV6_HOSTS, "ip": IPV4_HOSTS, "ip6": IPV6_HOSTS, "arp": IPV4_HOSTS},
    "net": {"": IPV4_NETS + IPV6_NETS, "ip": IPV4_NETS, "ip6": IPV6_NETS},
    "port": dict.fromkeys(["", "udp", "tcp"], PORTS),
    "portrange": dict.fromkeys(["", "udp"], RANGES),
}
OPERATORS = [" and ", " or ", " or ", "&&", " || "]
NEGATIONS = ["", "", "", "not ", "!"]


def random_expression(random, depth=0):
    text = random_term(random, depth)
    for _ in range(random.randrange(3)):
        text += random.choice(OPERATORS) + random_term(random, depth)
    return text


def random_term(random, depth):
    negation = random.choice(NEGATIONS)
    if depth < 2 and random.random() < 0.2:
        return f"{negation}({random_expression(random, depth + 1)})"
    if random.random() < 0.2:
        return negation + random.choice(["udp", "udp", "ip", "ip6", "tcp", "icmp", "icmp6", "arp"])
    kind = random.choice(list(VALUES))
    protocol, values = random.choice(list(VALUES[kind].items()))
    side = random.choice(["", "src", "dst"])
    if side and kind == "host":
        kind = random.choice(["host", ""])
    first, second = (f"{random.choice(NEGATIONS)}{value}" for value in random.choices(values, k=2))
    pair = first + random.choice(OPERATORS) + second
    shape = random.choice([first, first, pair, f"({pair})", f"{first} or (src port 7282) and {second}"])
    return f"{negation}{protocol} {side} {kind} {shape}"
