# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the windows under Tools > Chitchat, by running the dissector in tshark with a mock of the GUI's functions."""

import pytest

from tests.support import PCAPS
from tests.support.tsharks import current_lua_dissector, every_tshark

pytestmark = every_tshark

CAPTURE = PCAPS / "v0-bad-cluster.pcap"

MOCK_GUI = """
-- `-z menu,NAME` chooses an item from the menu.
local actions = {}
register_menu = function(name, action) actions[name] = action end
register_stat_cmd_arg("menu", function(argument) actions[string.sub(argument, #"menu," + 1)]() end)

-- A window prints its title and text, and presses each of its buttons at once. A button's filter is printed too.
TextWindow = { new = function(title)
  local window = {}
  function window:set(text) print(title) print(text) end
  function window:set_atclose() end
  function window:add_button(label, action) action() end
  return window
end }
set_filter = print
get_filter = function() return display_filter end
apply_filter = function() end

-- The dissector uses a listener without a filter to find out whether retap_packets() delivers any packets.
local RealListener, probe = Listener, nil
Listener = { new = function(tap, filter)
  probe = not filter and { remove = function() end } or nil
  return probe or RealListener.new(tap, filter)
end }
retap_packets = function()
  if probe and not is_loading then probe.packet() end
end
"""


@pytest.fixture
def open_window(tshark, tmp_path):
    """A function that chooses a menu item, and returns what the mock GUI prints."""

    def choose(title, *, display_filter="", is_loading=False):
        state = f'display_filter, is_loading = "{display_filter}", {str(is_loading).lower()}'
        script = tmp_path / "with_mock_gui.lua"
        script.write_text(state + MOCK_GUI + current_lua_dissector().read_text("utf-8"), "utf-8")
        return tshark.run(CAPTURE, "-q", "-z", f"menu,Chitchat/{title}", script=script)

    return choose


def words_by_line(text):
    """Return the sorted words of each line, since a window puts the numbers before the labels rather than after."""
    return [sorted(line.split()) for line in text.splitlines() if line.strip(" -")]


@pytest.mark.long
def test_window_shows_the_same_table_as_tshark_and_has_a_filter_button(tshark, open_window):
    table = tshark.run(CAPTURE, "-q", "-z", "chitchat,answers")

    button_filter, title, text = open_window("Answers and response times").split("\n", 2)

    assert button_filter.startswith("chitchat.no_response ||")
    assert title == "Chitchat: Answers and response times"
    assert words_by_line(text) == words_by_line(table)


def test_window_only_counts_frames_that_match_the_display_filter(tshark, open_window):
    table = tshark.run(CAPTURE, "-q", "-z", "chitchat,messages,frame.number < 5")

    _title, heading, text = open_window("Messages and bytes", display_filter="frame.number < 5").split("\n", 2)

    assert heading == "Display filter: frame.number < 5"
    assert words_by_line(text) == words_by_line(table)


@pytest.mark.long
def test_window_reports_an_invalid_display_filter(open_window):
    assert "This filter is invalid" in open_window("Messages and bytes", display_filter="frame.number <")


@pytest.mark.long
def test_window_shows_no_table_while_a_capture_is_loading(open_window):
    """Wireshark would abort if it met a filtered tap halfway through its first pass."""
    output = open_window("Resets", is_loading=True)
    assert "Chitchat: Resets\nNo capture is open, or Wireshark is still reading it" in output
    assert "node" not in output
