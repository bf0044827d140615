# SPDX-License-Identifier: GPL-2.0-or-later
"""Opens reports in Chromium, to test the charts that page.js draws and the page's defences against hostile input."""

import re
import socket
from itertools import pairwise

import pytest

from scapy_chitchat.util.text import printable
from tests.support import PCAPS
from tests.support.browser import browser_skip_reason, chromium, open_page
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import output_of
from tests.support.hostile_strings import HOSTILE_NAMES, write_hostile_capture
from tests.support.member_views import METASTORE_KILLED_PCAP, RESTARTS_THEN_DEATH_PCAP
from tests.support.trust.reactions import ReactionStory, seed_of
from tests.support.trust.simulation import Simulation, write_simulated_capture
from tests.support.waiting import wait_until, wait_until_equal

pytestmark = pytest.mark.long

ALL_CHARTS = {"members", "phi", "matrix", "spread", "ladder", "types", "prefixes", "unanswered", "digest"}


@pytest.fixture(scope="module")
def browser():
    if reason := browser_skip_reason():
        pytest.skip(reason)
    with chromium() as browser:
        yield browser


def expand_sections(page):
    """Expand all the sections of the visible cluster, and wait for the last chart."""
    cluster = page.locator("section:not([hidden])")
    cluster.locator("details.panel").evaluate_all("sections => sections.forEach(section => { section.open = true; })")
    cluster.locator("[data-chart=digest] .main-svg").first.wait_for()


def test_healthy_report_fits_on_two_screens_and_a_link_expands_its_section(browser, tmp_path):
    output_of("report", PCAPS / "quickwit-healthy.pcap.gz", "-o", tmp_path / "report.html")
    with open_page(browser, tmp_path / "report.html") as tab:
        assert tab.page.evaluate("document.documentElement.scrollHeight / window.innerHeight") <= 2
        tab.page.click("a[href='#c0-unknown']")
        assert tab.page.is_visible("text=To check its accuracy")


def test_tall_members_chart_has_a_top_axis_that_follows_the_zoom(browser, tmp_path):
    output_of("report", RESTARTS_THEN_DEATH_PCAP, "-o", tmp_path / "report.html")
    with open_page(browser, tmp_path / "report.html") as tab:
        plot = tab.page.locator("[data-chart=members] .plot")
        top, bottom = plot.locator(".x2tick").all_text_contents, plot.locator(".xtick").all_text_contents
        whole_capture = bottom()
        assert top() == whole_capture

        height = plot.bounding_box()["y"] + 60
        tab.page.mouse.move(500, height)
        tab.page.mouse.down()
        tab.page.mouse.move(700, height, steps=3)
        tab.page.mouse.up()
        wait_until(lambda: top() == bottom() != whole_capture, evidence=top)
        tab.page.mouse.dblclick(600, height)
        wait_until_equal(lambda: [top(), bottom()], [whole_capture] * 2)


@pytest.mark.parametrize(
    ("width", "scheme"), [pytest.param(1280, "light", id="desktop"), pytest.param(390, "dark", id="phone")]
)
def test_every_chart_is_drawn_without_errors_or_network_requests(browser, story_report, width, scheme):
    with open_page(browser, story_report, width, scheme) as tab:
        page = tab.page
        expand_sections(page)
        drawn_charts = page.locator("section:not([hidden]) .chart:has(.main-svg)")
        assert set(drawn_charts.evaluate_all("charts => charts.map(chart => chart.dataset.chart)")) == ALL_CHARTS
        assert page.evaluate("document.documentElement.scrollWidth") <= width
        assert page.locator(".modebar-btn").count() == 0, "a toolbar would cover the legend"

        page.click("button[data-cluster='1']")
        expand_sections(page)
        assert page.is_visible("section[data-cluster='1'] [data-chart=types] .main-svg")
        assert page.is_hidden("section[data-cluster='0']")
        assert tab.errors == []
        assert tab.requests == []


@pytest.mark.parametrize(("capture", "width"), [(STORY_PCAP, 390), (RESTARTS_THEN_DEATH_PCAP, 1280)])
def test_top_axis_has_the_same_dates_as_the_bottom_one_and_they_do_not_overlap(browser, tmp_path, capture, width):
    output_of("report", capture, "--utc", "-o", tmp_path / "report.html")
    with open_page(browser, tmp_path / "report.html", width) as tab:
        plot = tab.page.locator("[data-chart=members] .plot").first
        top, bottom = (" ".join(plot.locator(ticks).all_text_contents()) for ticks in (".x2tick", ".xtick"))
        time_of_day = re.compile(r"\d+:[\d:]+")
        assert time_of_day.findall(top) == time_of_day.findall(bottom) != []
        boxes = [label.bounding_box() for label in plot.locator(".x2tick text").all()]
        assert all(left["x"] + left["width"] < right["x"] for left, right in pairwise(boxes))
        assert plot.locator(".xtitle").text_content() == "time (UTC)"


def test_tooltips_with_long_names_fit_on_a_phone(browser, tmp_path):
    hover_over_everything = """plot => plot.calcdata.flatMap((points, curveNumber) => {
        const { type, z, hoverinfo } = plot.data[curveNumber];
        if (hoverinfo !== "text") return [];
        const targets = type === "heatmap"
            ? z.flatMap((row, yval) => row.map((_, xval) => ({ xval, yval })))
            : points.map((_, pointNumber) => [{ curveNumber, pointNumber }]);
        return targets.flatMap(target => {
            Plotly.Fx.unhover(plot);
            Plotly.Fx.hover(plot, target);
            const chart = plot.getBoundingClientRect();
            return [...plot.querySelectorAll(".hovertext text")].map(text => {
                const box = text.getBoundingClientRect();
                return [text.textContent, chart.left <= box.left && box.right <= chart.right];
            });
        });
    })"""
    output_of("report", METASTORE_KILLED_PCAP, "-o", tmp_path / "report.html")
    with open_page(browser, tmp_path / "report.html", 390) as tab:
        expand_sections(tab.page)
        menu = tab.page.locator("[data-pick=ladder]")
        menu.select_option(label=menu.locator("option", has_text="quickwit-searcher-1: readiness").text_content())
        assert "0.00 s" in tab.page.locator("[data-chart=ladder] .bartext").all_text_contents()
        for chart in ("members", "ladder", "prefixes", "unanswered"):
            plot = tab.page.locator(f"[data-chart={chart}].js-plotly-plot, [data-chart={chart}] .js-plotly-plot")
            tooltips = plot.evaluate(hover_over_everything)
            assert tooltips, chart
            assert [text for text, fits in tooltips if not fits] == []


def test_address_with_a_link_opens_its_tab_and_section(browser, story_report):
    with open_page(browser, story_report) as tab:
        page = tab.page
        page.evaluate("location.hash = '#c1-traffic'")
        wait_until(lambda: page.is_visible("section[data-cluster='1'] [data-chart=types] .main-svg"))
        page.reload()
        wait_until(lambda: page.is_visible("section[data-cluster='1'] [data-chart=types] .main-svg"))
        assert 0 <= round(page.locator("#c1-traffic").bounding_box()["y"]) < 450

        page.evaluate("location.hash = '#%no such section'")
        page.reload()
        assert page.is_visible("#c0-title")
        assert tab.errors == []


def test_dropdowns_redraw_charts_and_hovering_shows_a_tooltip(browser, story_report):
    with open_page(browser, story_report) as tab:
        page = tab.page
        expand_sections(page)
        phi_legend = "[data-chart=phi] .legendtext"
        assert page.text_content(phi_legend) == "highest known phi"
        page.select_option("select[data-pick=subject] >> nth=0", label="indexer-0")
        page.select_option("select[data-pick=observer] >> nth=0", label="metastore-0")
        assert page.text_content(phi_legend) == "metastore-0"

        ladder = page.locator("[data-chart=ladder]").first
        assert ladder.locator(".ytick text").count() > 0
        page.select_option("select[data-pick=ladder] >> nth=0", index=5)
        assert ladder.locator(".bars .point").count() > 0

        ladder.scroll_into_view_if_needed()
        ladder.locator(".bars .point path").first.hover(force=True)
        ladder.locator(".hoverlayer .hovertext").first.wait_for()
        assert tab.errors == []
        assert tab.requests == []


def test_phi_chart_shades_the_time_after_a_death(browser, tmp_path):
    output_of("report", PCAPS / "quickwit-metastore-killed.pcap.gz", "-o", tmp_path / "report.html")
    with open_page(browser, tmp_path / "report.html") as tab:
        expand_sections(tab.page)
        chart = tab.page.locator("[data-chart=phi]")
        assert "last seen as dead" in chart.locator(".legendtext").all_text_contents()
        shading = chart.evaluate("chart => chart.data.at(-1).y")
        assert (shading[0], shading[-1]) == (0, 8)

        tab.page.select_option("select[data-pick=subject]", label="quickwit-indexer-0")
        assert "last seen as dead" not in chart.locator(".legendtext").all_text_contents()


def test_heat_map_keeps_its_strongest_color_for_large_numbers(browser, story_report):
    with open_page(browser, story_report) as tab:
        expand_sections(tab.page)
        assert tab.page.locator("[data-chart=matrix]").first.evaluate("chart => chart.data.at(-1).zmax") >= 20


def test_time_charts_line_up_and_zoom_together(browser, story_report):
    axes = """() => [...document.querySelectorAll("section:not([hidden]) .js-plotly-plot")]
        .map(plot => [plot._fullLayout.xaxis, plot.getBoundingClientRect().left])
        .filter(([axis]) => axis.title.text === "seconds since the first message")
        .map(([axis, left]) => [left + axis._offset, axis._length, ...axis.range])"""
    with open_page(browser, story_report) as tab:
        page = tab.page
        expand_sections(page)
        whole_capture, *others = page.evaluate(axes)
        assert others == [whole_capture] * 3

        left, width, _, end = whole_capture
        plot = page.locator("[data-chart=members] .plot").first
        plot.scroll_into_view_if_needed()
        height = plot.bounding_box()["y"] + 60
        page.mouse.move(left + width / 4, height)
        page.mouse.down()
        page.mouse.move(left + width / 2, height, steps=3)
        page.mouse.up()
        zoomed = [left, width, pytest.approx(end / 4, abs=0.2), pytest.approx(end / 2, abs=0.2)]
        wait_until_equal(lambda: page.evaluate(axes), [zoomed] * 4)

        page.mouse.dblclick(left + width / 2, height)
        wait_until_equal(lambda: page.evaluate(axes), [whole_capture] * 4)
        assert tab.errors == []


@pytest.mark.parametrize("width", [1280, 390])
def test_members_chart_names_each_fault_in_words(browser, story_report, width):
    with open_page(browser, story_report, width) as tab:
        labels = " ".join(tab.page.locator("section:not([hidden]) [data-chart=members] svg text").all_text_contents())
    assert [fault for fault in ("stalled", "side A", "side B", "oversized value") if fault not in labels] == [], labels


def test_hostile_strings_are_shown_as_text(browser, tmp_path):
    write_hostile_capture(tmp_path / "hostile.pcap")
    output_of("report", tmp_path / "hostile.pcap", "-o", tmp_path / "report.html")
    injected_elements = (
        "main script:not(.figures), img[src=x], svg[onload], .chart b, [href^='javascript:'], .chart a[href]"
    )
    with open_page(browser, tmp_path / "report.html") as tab:
        expand_sections(tab.page)
        page_text = tab.page.inner_text("body")
        for name in HOSTILE_NAMES:
            assert printable(name)[:47] in page_text  # the page truncates longer names

        chart_text = "\n".join(tab.page.locator(".chart svg text").all_text_contents())
        assert "<script>alert(1)</script>" in chart_text
        assert "<b>bold</b>" in chart_text  # Plotly would interpret this tag if it weren't escaped
        assert tab.page.locator(injected_elements).count() == 0
        assert tab.errors == []
        assert tab.requests == []


def test_content_security_policy_blocks_injected_scripts_and_fetch(browser, tmp_path):
    report = tmp_path / "report.html"
    output_of("report", THREE_NODES_PCAP, "-o", report)
    inject_script = """() => {
        const script = document.createElement('script');
        script.textContent = 'window.ran = true';
        document.body.append(script);
    }"""
    with socket.create_server(("127.0.0.1", 0)) as server, open_page(browser, report) as tab:
        tab.page.evaluate(inject_script)
        assert tab.page.evaluate("window.ran") is None

        url = f"http://127.0.0.1:{server.getsockname()[1]}/"
        assert tab.page.evaluate("url => fetch(url).then(() => 'sent', () => 'blocked')", url) == "blocked"
        assert tab.requests == []
        assert "Content Security Policy" in "\n".join(tab.errors)


@pytest.mark.usefixtures("peer")
def test_chart_does_not_credit_a_restart_with_a_cure_that_came_later(browser, tmp_path):
    simulation = Simulation(ReactionStory(seed_of("unplugged", "restart", "later")))
    capture = write_simulated_capture(tmp_path / "network.pcap", simulation.captured())
    output_of("report", capture, "-o", tmp_path / "report.html")
    with open_page(browser, tmp_path / "report.html") as tab:
        labels = tab.page.locator("[data-chart=members] .plot").text_content()
    assert "cut off (side B)" in labels
    assert "◂ restarted" not in labels


def each_ladder(page):
    """Select each change in turn, and yield the element of its chart."""
    expand_sections(page)
    cluster = page.locator("section:not([hidden])")
    menu = cluster.locator("[data-pick=ladder]")
    for index in range(menu.locator("option").count()):
        menu.select_option(index=index)
        yield cluster.locator("[data-chart=ladder]")


def test_sentence_in_place_of_a_chart_goes_away_with_the_next_chart(browser, tmp_path):
    output_of("report", DIAGNOSIS_CAPTURES / "renamed-cluster.pcap.xz", "-o", tmp_path / "report.html")
    with open_page(browser, tmp_path / "report.html") as tab:
        shown = {
            ("doesn't confirm" in chart.text_content(), chart.locator(".main-svg").count() > 0)
            for chart in each_ladder(tab.page)
        }
    assert shown == {(True, False), (False, True)}


def test_delay_that_rounds_to_zero_has_a_short_bar(browser, tmp_path):
    output_of("report", PCAPS / "quickwit-rolling-restart.pcap.gz", "-o", tmp_path / "report.html")
    shares = "plot => (plot.data?.[0].x ?? []).filter(x => x < 0.005).map(x => x / plot.layout.xaxis.range[1])"
    with open_page(browser, tmp_path / "report.html") as tab:
        assert max(*chart.evaluate(shares) for chart in each_ladder(tab.page)) < 0.1


def test_bar_of_an_observer_that_skipped_a_value_says_so(browser, story_report):
    with open_page(browser, story_report) as tab:
        expand_sections(tab.page)
        menu = tab.page.locator("section:not([hidden]) [data-pick=ladder]")
        title = menu.locator("option", has_text=re.compile("indexer-1: readiness, version 10")).text_content()
        menu.select_option(label=title)
        assert tab.page.locator(".bartext", has_text="skipped this value").count() == 1
        assert tab.page.is_visible("text=searcher-0 skipped this value")


def test_dragging_the_top_axis_moves_the_bottom_one_too(browser, tmp_path):
    output_of("report", STORY_PCAP, "--utc", "-o", tmp_path / "report.html")
    with open_page(browser, tmp_path / "report.html", 390) as tab:
        plot = tab.page.locator("[data-chart=members] .plot").first
        handle = plot.locator("[data-subplot=x2y].ewdrag")
        handle.scroll_into_view_if_needed()

        def ranges():
            return plot.evaluate("plot => [plot.layout.xaxis.range, plot.layout.xaxis2.range]")

        (whole_capture, _), box = ranges(), handle.bounding_box()
        tab.page.mouse.move(box["x"] + 50, box["y"] + box["height"] / 2)
        tab.page.mouse.down()
        tab.page.mouse.move(box["x"] + 150, box["y"] + box["height"] / 2, steps=3)
        tab.page.mouse.up()
        wait_until(lambda: ranges()[0] == ranges()[1] != whole_capture, evidence=ranges)


@pytest.fixture(scope="module")
def story_page(tmp_path_factory):
    path = tmp_path_factory.mktemp("story") / "report.html"
    output_of("report", "--cluster-id", "prod", STORY_PCAP, "-o", path)
    return path


def test_resetting_the_change_chart_shows_all_of_the_current_change(browser, story_page):
    ranges = "chart => [chart._fullLayout.xaxis.range, chart._fullLayout.yaxis.range]"
    with open_page(browser, story_page) as tab:
        expand_sections(tab.page)
        chart = tab.page.locator("[data-chart=ladder]")
        for choice in ("1", "2", "7"):
            tab.page.select_option("[data-pick=ladder]", choice)
            whole = chart.evaluate(ranges)
            chart.evaluate("chart => Plotly.relayout(chart, {'xaxis.range': [0, 0.01], 'yaxis.range': [1, 0]})")
            chart.locator(".nsewdrag").dblclick(force=True, delay=20)
            wait_until(lambda: chart.evaluate(ranges)[0][1] != 0.01)
            assert chart.evaluate(ranges) == whole
        assert tab.errors == []


def test_swipe_over_any_chart_scrolls_the_page(browser, story_page):
    ranges = "plot => JSON.stringify([plot._fullLayout.xaxis.range, plot._fullLayout.yaxis.range])"
    with open_page(browser, story_page, width=390, touch=True) as tab:
        expand_sections(tab.page)
        touch = tab.page.context.new_cdp_session(tab.page)
        swiped = set()
        for plot in tab.page.locator(".js-plotly-plot").all():
            area = plot.locator(".nsewdrag").first
            area.evaluate("area => area.scrollIntoView({block: 'center'})")
            box, before, top = area.bounding_box(), plot.evaluate(ranges), tab.page.evaluate("scrollY")
            x, y = box["x"] + box["width"] / 2, box["y"] + box["height"] / 2
            for step, kind in enumerate(["touchStart", *["touchMove"] * 6, "touchEnd"]):
                points = [] if kind == "touchEnd" else [{"x": x + 3 * step, "y": y + 15 * step}]
                touch.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": points})
            name = plot.evaluate("plot => plot.closest('.chart').dataset.chart")
            assert (tab.page.evaluate("scrollY") < top, plot.evaluate(ranges)) == (True, before), name
            swiped.add(name)
        assert swiped == ALL_CHARTS


@pytest.mark.parametrize("width", [390, 1280])
def test_chosen_changes_title_can_be_read_in_full(browser, story_page, width):
    with open_page(browser, story_page, width=width) as tab:
        expand_sections(tab.page)
        tab.page.select_option("[data-pick=ladder]", "1")
        title = tab.page.locator("[data-title=ladder]")
        assert title.text_content(timeout=2000) == tab.page.locator("[data-pick=ladder] option:checked").text_content()
        assert title.evaluate("title => title.scrollWidth <= title.clientWidth")
