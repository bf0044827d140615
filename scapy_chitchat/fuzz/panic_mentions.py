# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizes where a log line uses the word "panic" without reporting one, as in ``panics=0``.

Missing a real panic is worse than reporting a false one, so a mention that no rule here explains still counts. The
rules only mask single mentions, so a real panic is found even if its line also has a harmless one.
"""

import re

_FLAGS = re.IGNORECASE | re.VERBOSE

_GOSSIPED_TEXT = re.compile(
    r"""
    (?<![a-z:])
    (?: (?:key|value|node_id|cluster_id) (?:=|(?:\\?")?:[ ]?|[ ])
      | (?:node|member|peer|cluster|addr|address) (?:=|\\?":[ ]?|[ ])  # not "node: ", which may be the logger's name
    )
    (?:Some\()? (?P<quote>\\?["'`]) (?![:, ])  # that would be a closing quote
    (?: (?!(?P=quote)) (?:\\.|[^\\]) )* (?P=quote)
    """,
    _FLAGS,
)
"""A quoted key, value or name. It may have come from the wire, so it can say anything."""

_ASSIGNMENT = r"""(?:\\?")? [ ]?[=:][ ]? (?:\\?")?"""
_END_OF_VALUE = r"""(?= \\?" | [ ]?[,;)}\]] | \s*$ | [ ][\w.]{1,40}[=:] )"""
"""What follows the value of a field. This tells ``panics: 0,`` from ``panic: 0 is not a port``."""

_SETTING = re.compile(
    rf"""
    panic [\w.]{{0,40}} (?:[ ]count)? {_ASSIGNMENT}
        (?:0|false|no|none|null|off|disabled|abort|unwind|\[\]) {_END_OF_VALUE}
    | (?: (?<![a-z])on[_-]panic | panic[ _.-](?:strategy|policy|mode|action|behaviou?r) )
        {_ASSIGNMENT} [\w-]{{1,40}} {_END_OF_VALUE}
    """,
    _FLAGS,
)
"""A setting, or a counter that is zero."""

_DENIAL = re.compile(
    r"""
    (?: \b(?:no|zero|none[ ]of(?:[ ]the)?)[ ](?:[\w-]{1,40}[ ]){1,2}
      | (?<![^\s"(])0[ ](?:of[ ]\d{1,9}[ ])? (?:\w{1,40}[ ])? \w{2,40}[^\Wsau]s[ ]  # a plural, unlike "worker 0 has"
      | \b(?:none|nothing|nobody|never|not)[ ] | n't[ ] | ,[ ]0[ ]
    )
    (?:ha(?:s|ve|d)[ ])? panicked\b (?!=|[ ]at[ ](?:['/]|\S{1,1024}\.rs:))  # a source location overrules a denial
    | (?: \b(?:no|zero|not|without)[ ](?:(?:a|any|new|more)[ ])? panic(?:s|king)? | (?<![^\s"(])0[ ]panics )
        (?![\w=]|\.\w)
    """,
    _FLAGS,
)
"""A statement that nothing has panicked."""

_HOOK = r"panic[ _-](?:hook|handler|handling|guard|logger|reporter|reporting|recovery)s?"
_HOOK_SETUP = re.compile(
    rf"""
    \b(?:install|register|set|initiali[sz]|configur|enabl|disabl|restor|remov|using)\w{{0,4}}
        [ ](?:[\w-]{{1,40}}[ ]){{0,2}} {_HOOK}
    | {_HOOK}[ ](?:(?:is|was|has[ ]been)[ ])?
        (?:installed|registered|set|initiali[sz]ed|configured|enabled|disabled|ready)\b
    """,
    _FLAGS,
)
"""A message about installing or removing a panic hook."""

_ROUTINE_LEVEL = re.compile(r"\b(?:TRACE|DEBUG|INFO)\b|(?i:level\W{1,4}(?:trace|debug|info))")
_ERROR_LEVEL = re.compile(r"\b(?:WARN|ERRO|FATAL|CRIT)|(?i:(?:level|severity)\W{1,4}(?:warn|error|fatal|crit))")

_NAME = re.compile(
    r"""
    panic (?!ked|[._](?:payload|location|message|msg|info|caught|occurred)) (?<!task_panic) (?<!thread_panic)
        (?: (?<=[_/-]panic) | (?<=::panic) | (?=[_/s-]|\.\w|(?:king)?::|king\.rs) )
    | panic(?:ked)? \"?[=:][ ]? \d{1,20} (?=[,}]|[ ]\w{1,40}=)
    """,
    _FLAGS,
)
"""The name of a module, file or counter. In a warning or an error, it may be the only sign of a panic hook."""

_PANIC = re.compile("panic", re.IGNORECASE)


def mask_harmless_mentions(line: str) -> str:
    """Return the line with the word "panic" overwritten wherever it doesn't report one. The length stays the same."""
    rules = [_GOSSIPED_TEXT, _SETTING, _DENIAL, _HOOK_SETUP]
    is_routine = _ROUTINE_LEVEL.search(line) or _HOOK_SETUP.search(line)
    if is_routine and not _ERROR_LEVEL.search(line):
        rules.append(_NAME)
    for rule in rules:
        line = rule.sub(lambda mention: _PANIC.sub("xxxxx", mention[0]), line)
    return line
