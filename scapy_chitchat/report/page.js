// SPDX-License-Identifier: GPL-2.0-or-later
// Draws the figures that are embedded in the page. Names come off the wire: what Plotly would take for markup is escaped.
///
/// Lines that start with three slashes, like this one, are for maintainers. page.py leaves them out of the report.
///
/// How it works. page.html.jinja writes one <section class="cluster"> per cluster. A section contains the cluster's
/// data as JSON, an empty <div data-chart="NAME"> for each chart, and some <select data-pick="NAME"> menus. This script
/// wraps each section in a `Block`, which parses the JSON, fills the menus, and calls `CHARTS[NAME]` for each div.
/// Read from the bottom up: `show`, then `Block`, then the chart that you want to change.
///
/// The data is the `Charts` struct in charts.py. To keep it small, a node (strictly, one generation of a node) is an
/// index into `data.names`, and many records are arrays whose fields are listed above each chart. An *observer* is a node
/// whose view we show, and a *subject* is the node that it is looking at. A time is either a number of seconds since
/// the first message or a date string, depending on which the user asked for.
///
/// To add a chart, add its struct to charts.py, its div to the template, and a function with the div's name to CHARTS.
/// tests/report/test_browser.py checks the result in a real browser.
"use strict";
(() => {
  const BLUE = "#0072b2", ORANGE = "#d55e00", GREEN = "#009e73", PINK = "#b85f94", GREY = "#7f7f7f";
  /// The charts with a time axis. They share their margins and their zoom, so that a moment is in the same place in all.
  const TIME_CHARTS = ["members", "phi", "types", "digest"];
  const TOOLTIP_SIZE = 13;
  /// Set while the page is being printed, because the charts then need a fixed width that fits the paper.
  let printWidth = null;
  /// Pixels per row in a chart with this many rows.
  const rowHeight = (rows) => rows > 40 ? 14 : 20;

  /// Plotly interprets HTML-like tags in labels, so any string from a capture must go through `safe`, `fitted` or `tooltip`.
  const safe = (text) => String(text).replace(/&/g, "&amp;").replace(/</g, "&lt;").replace(/>/g, "&gt;");
  const counted = (number, word) => `${number} ${word}${number === 1 ? "" : "s"}`;
  const narrow = () => window.innerWidth < 600;
  /// Returns an escaped axis label. A name with more than `most` characters is replaced by its short form.
  const fitted = (text, data, most = narrow() ? 16 : 40) => safe(text.length > most ? data.short[text] : text);
  /// Returns the escaped text of a tooltip. Plotly doesn't wrap long lines, which would run off the side of the chart.
  const tooltip = (text) => timelineLayout.wrapped(text, Math.min(600, window.innerWidth - 120), TOOLTIP_SIZE).map(safe).join("<br>");
  const { timeText } = timelineLayout;
  /// All panels are equally wide.
  function chartWidth() {
    const panel = document.querySelector(".cluster:not([hidden]) .panel");
    return printWidth ?? Math.floor(panel.firstElementChild.getBoundingClientRect().width);
  }
  /// Reads a color variable from page.css, so that the charts follow the light or dark theme.
  const style = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

  /// Returns the Plotly layout that all charts share, overridden by the chart's own settings in `more`.
  function layout(more) {
    const axis = { gridcolor: style("--line"), zerolinecolor: style("--line"), automargin: true };
    const made = {
      paper_bgcolor: "rgba(0,0,0,0)", plot_bgcolor: "rgba(0,0,0,0)", width: chartWidth(),
      font: { color: style("--ink"), size: narrow() ? 11 : 12, family: "system-ui, sans-serif" },
      margin: { l: 8, r: 16, t: 8, b: 8, pad: 2 }, height: 320, hovermode: "closest",
      hoverlabel: {
        bgcolor: style("--box"), bordercolor: style("--ink"), align: "left",
        font: { color: style("--ink"), size: TOOLTIP_SIZE, family: "system-ui, sans-serif" },
      },
      /// On a touch screen, dragging has to scroll the page.
      dragmode: matchMedia("(pointer: coarse)").matches ? false : "zoom",
      legend: { orientation: "h", y: 1.02, yanchor: "bottom", x: 0 },
      ...more,
    };
    /// Spreading is shallow, so the two axes have to be merged separately.
    made.xaxis = { ...axis, ...more.xaxis };
    made.yaxis = { ...axis, ...more.yaxis };
    return made;
  }

  /// Returns the layout of a time chart. `frame` is from `Block.frame`, and `more` has the chart's own settings.
  function overTime(frame, more) {
    const title = { text: frame.title, standoff: 6, font: { size: 12, color: style("--soft") } };
    return {
      height: 260, ...more, margin: { t: 8, b: 44, ...more.margin, ...frame.margin },
      xaxis: { ...timelineLayout.timeAxis(frame), title, automargin: false, ...more.xaxis },
      yaxis: { ...more.yaxis, fixedrange: true, automargin: false },
    };
  }

  /// Draws or redraws the div `chart`. A *trace* is Plotly's word for one data series.
  function draw(chart, traces, more) {
    /// A time chart is redrawn on every zoom, so "reset" would only take it back to the zoomed range.
    const doubleClick = TIME_CHARTS.includes(chart.closest(".chart").dataset.chart) ? "autosize" : "reset";
    chart.querySelector(":scope > .instead")?.remove();
    return Plotly.react(chart, traces, layout(more), { displayModeBar: false, doubleClick, showTips: false });
  }

  /// Replaces a chart with a sentence that says why there is nothing to draw.
  function showText(chart, text) {
    Plotly.purge(chart);
    chart.replaceChildren(Object.assign(document.createElement("div"), { className: "instead", textContent: text }));
  }

  // --- the charts ---

  /// Each function is called with its div, the cluster's data, the current value of each menu (`picked`, always
  /// strings), and the cluster's `Block`. Several charts give the y axis a descending range, such as
  /// [rows.length - 0.5, -0.5]. That puts row 0 at the top, and leaves half a row of margin at each end.
  const CHARTS = {
    /// Each member's condition over time. The div also holds the legend, and page.timeline.js does the layout.
    members(chart, data, picked, block) {
      const frame = block.frame();
      const figure = timelineLayout.figure(data.members, frame, { safe, tooltip, style });
      return draw(chart.querySelector(".plot"), figure.traces, overTime(frame, figure.layout));
    },

    /// The phi (level of suspicion) of the selected subject over time (PhiChart). Values are in tenths: 83 means 8.3.
    ///   pairs:  [observer, subject, phi at each point of the axis]
    ///   worst:  for each subject, the highest phi of any observer at each point
    phi(chart, data, picked, block) {
      const { axis, threshold, worst, pairs } = data.phi;
      const subject = Number(picked.subject), observer = picked.observer;
      /// `from` is the pair's observer, and `about` is its subject. The menu entry "all" has the value "", which matches
      /// no pair and so selects `worst`. Observers are compared as strings because Number("") is 0, a valid node.
      const pair = pairs.find(([from, about]) => about === subject && String(from) === observer);
      const values = pair ? pair[2] : worst[subject];
      if (!values) return showText(chart, "phi is unknown: the capture is too short.");
      const name = pair ? data.names[pair[0]] : "highest known phi";
      /// An observer stops calculating phi for a dead node, so a gap in the curve keeps the verdict that came before it.
      let isDead = false;
      const deadHeights = values.map((tenths, at) => {
        if (tenths !== null) isDead = tenths >= threshold * 10 && values[at + 1] === null;
        return isDead ? threshold : 0;
      });
      return draw(chart, [
        {
          type: "scatter", mode: "lines+markers", name: safe(name), line: { color: BLUE, width: 2 }, marker: { size: 4 },
          x: axis.at, y: values.map((tenths) => tenths === null ? null : tenths / 10), hoverinfo: "text",
          hovertext: values.map((tenths, at) => tooltip(`phi ${tenths === null ? "unknown" : (tenths / 10).toFixed(1)} at ${timeText(axis.at[at])}`)),
        },
        {
          type: "scatter", mode: "lines", name: `threshold ${threshold}`, x: data.members.range, y: [threshold, threshold],
          line: { color: ORANGE, dash: "dash", width: 2 }, hoverinfo: "name",
        },
        {
          type: "scatter", mode: "lines", name: "last seen as dead", x: axis.at, y: deadHeights, visible: deadHeights.some(Boolean),
          line: { shape: "hv", width: 0 }, fill: "tozeroy", fillcolor: `${ORANGE}40`, hoverinfo: "skip",
        },
      ], overTime(block.frame(), { yaxis: { title: { text: "phi" }, rangemode: "tozero" } }));
    },

    /// A heatmap of how many versions each observer (row) is behind each subject (column) (MatrixChart).
    matrix(chart, data) {
      const { observers, subjects, behind } = data.matrix;
      if (observers.length === 0 || subjects.length < 2) return showText(chart, "Fewer than two nodes.");
      const isUpToDate = (row, at) => row.every((versions, to) => versions === 0 || subjects[to] === observers[at]);
      if (behind.every(isUpToDate)) return showText(chart, "No captured observer is behind.");
      /// This is not recursion: it calls the shared heatmap function below CHARTS, which has the same name.
      return matrix(chart, data, {
        rows: observers.map((node) => data.names[node]), columns: subjects.map((node) => data.names[node]),
        values: behind,
        hover: (row, column, value) => value === null ? `${row} and ${column}: the same node, or unknown`
          : `${row} is ${counted(value, "version")} behind ${column}`,
      });
    },

    /// A histogram of how long versions took to spread (SpreadingChart). `edges` has the upper limit of each
    /// bucket in seconds. `counts` has one more element, for everything slower.
    spread(chart, data) {
      const { edges, counts } = data.spread;
      if (!counts.some((count) => count)) return showText(chart, "No version finished spreading during the capture.");
      const names = counts.map((_, at) => at < edges.length ? `≤ ${edges[at]} s` : `> ${edges[at - 1]} s`);
      return draw(chart, [{
        type: "bar", x: names, y: counts, marker: { color: BLUE }, hoverinfo: "text",
        hovertext: counts.map((count, at) => `${counted(count, "version")} took ${safe(names[at])}`), text: counts.map(String), textposition: "auto",
      }], { height: 280, showlegend: false, xaxis: { type: "category", tickangle: narrow() ? -60 : 0 }, yaxis: { title: { text: "versions" } } });
    },

    /// How the selected version spread, with one bar per observer (LadderChart).
    ///   there:    [observer, seconds until it caught up with the version]
    ///   late:     the same, for observers that the histogram didn't wait for. They are drawn in grey.
    ///   lacking:  [observer, why it doesn't have the version]. These are listed in a sentence instead of being drawn.
    ///   skipped:  the observers that caught up by going straight to a later value.
    ladder(chart, data, picked, block) {
      const ladder = data.spread.ladders[Number(picked.ladder)];
      const summary = block.element.querySelector("[data-summary=ladder]");
      if (!ladder) {
        summary.textContent = "";
        return showText(chart, "No changes were seen.");
      }
      /// A closed menu can't wrap its text, so the title is repeated below it.
      block.element.querySelector("[data-title=ladder]").textContent = ladder.title;
      /// A reset goes back to the ranges that the chart was first drawn with, which would be another change's.
      Plotly.purge(chart);
      const byReason = {};
      for (const [node, reason] of ladder.lacking) (byReason[reason] ??= []).push(data.names[node]);
      const lacking = Object.entries(byReason).map(([reason, names]) => `${names.join(", ")} (${reason})`);
      summary.textContent = lacking.length ? `Not confirmed on ${lacking.join("; ")}.` : "No captured observer is behind.";
      const skippers = ladder.skipped.map((node) => data.names[node]).join(", ");
      if (skippers) summary.textContent += ` ${skippers} skipped this value, and went straight to a later one.`;
      for (const note of ladder.notes) summary.textContent += ` ${note}`;
      const there = [...ladder.there, ...ladder.late];
      if (!there.length) return showText(chart, "The capture doesn't confirm that any observer has it.");
      const skip = (node) => ladder.skipped.includes(node) ? ", skipped this value" : "";
      return draw(chart, [{
        type: "bar", orientation: "h", width: 0.7, hoverinfo: "text",
        marker: { color: there.map((_, at) => at < ladder.there.length ? BLUE : GREY) },
        x: there.map(([, seconds]) => seconds), y: there.map((_, at) => at),
        hovertext: there.map(([node, seconds]) => tooltip(`${data.names[node]} caught up after ${seconds.toFixed(3)} s${skip(node)}`)),
        text: there.map(([node, seconds]) => `${seconds.toFixed(2)} s${skip(node)}`), constraintext: "none",
        /// "auto" would leave a bar of length 0 without a label.
        textposition: there.map(([, seconds]) => seconds ? "auto" : "outside"),
      }], {
        height: 100 + rowHeight(there.length) * there.length, showlegend: false,
        /// Otherwise, a delay that rounds to 0.00 s could fill the whole width.
        xaxis: { title: { text: "seconds after it was first seen" }, autorangeoptions: { include: [0, 0.1] } },
        yaxis: {
          tickvals: there.map((_, at) => at), ticktext: there.map(([node]) => fitted(data.names[node], data)),
          range: [there.length - 0.5, -0.5], showgrid: false, zeroline: false,
        },
      });
    },

    /// Messages per second, with one line per message type (TrafficChart). `types` has each type's count at each point.
    types(chart, data, picked, block) {
      const { axis, types } = data.load;
      if (!Object.keys(types).length) return showText(chart, "The capture is too short to show a rate.");
      /// The color and dash pattern for each of the TYPES in traffic.py.
      const lines = { Syn: [BLUE, "solid"], SynAck: [GREEN, "dash"], Ack: [ORANGE, "dot"], BadCluster: [PINK, "dashdot"], cut: [GREY, "dot"], refused: [GREY, "longdash"] };
      return draw(chart, Object.entries(types).map(([kind, counts]) => ({
        type: "scatter", mode: "lines", name: kind, x: axis.at, y: counts.map((count) => count / axis.width),
        line: { color: lines[kind][0], dash: lines[kind][1], width: 2 }, hoverinfo: "text",
        hovertext: counts.map((count, at) => tooltip(`${kind}: ${count} in ${axis.width} s at ${timeText(axis.at[at])}`)),
      })), overTime(block.frame(), { showlegend: true, yaxis: { title: { text: "messages per second" }, rangemode: "tozero" } }));
    },

    /// The bytes sent for each key prefix, largest first (TrafficChart).
    ///   prefixes:  [prefix, bytes, number of key-value pairs]
    prefixes(chart, data) {
      const rows = data.load.prefixes;
      if (!rows.length) return showText(chart, "No keys were sent.");
      return draw(chart, [{
        type: "bar", orientation: "h", marker: { color: BLUE }, x: rows.map(([, bytes]) => bytes), y: rows.map((_, at) => at),
        width: 0.7, hoverinfo: "text", hovertext: rows.map(([prefix, bytes, count]) => tooltip(`${prefix}: ${bytes} bytes in ${counted(count, "key-value pair")}`)),
      }], {
        height: 90 + rowHeight(rows.length) * rows.length, showlegend: false, xaxis: { title: { text: "bytes" } },
        yaxis: {
          tickvals: rows.map((_, at) => at), ticktext: rows.map(([prefix]) => fitted(prefix, data)), range: [rows.length - 0.5, -0.5],
          showgrid: false,
        },
      });
    },

    /// A heatmap of unanswered messages (TrafficChart). `senders` and `receivers` are names here, not indices.
    unanswered(chart, data) {
      const { senders, receivers, unanswered } = data.load;
      if (!senders.length) return showText(chart, "None were found in this capture.");
      return matrix(chart, data, {
        rows: senders, columns: receivers, values: unanswered,
        hover: (row, column, value) => `${value} unanswered from ${row} to ${column}`,
      });
    },

    /// The size of the largest Syn over time, compared with the size at which nodes can panic (DigestChart).
    digest(chart, data, picked, block) {
      const { axis, sizes, entries, limit } = data.digest;
      if (!axis.at.length) return showText(chart, "No Syns were seen.");
      const most = Math.max(...sizes);
      const traces = [{
        type: "scatter", mode: "lines+markers", name: "largest Syn", x: axis.at, y: sizes, line: { color: BLUE, width: 2 },
        marker: { size: 4 }, hoverinfo: "text",
        hovertext: sizes.map((size, at) => tooltip(`${size} bytes, ${entries[at] ?? "unknown"} entries at ${timeText(axis.at[at])}`)),
      }, {
        type: "scatter", mode: "lines", name: "nodes can panic above this", x: data.members.range,
        y: [limit, limit], line: { color: ORANGE, dash: "dash", width: 2 }, hoverinfo: "name",
      }];
      const ticks = [10, 100, 1000, 10000, 100000];
      return draw(chart, traces, overTime(block.frame(), {
        /// Plotly takes the range of a log axis as exponents. It runs from a tenth of the largest Syn up to
        /// 10^5.1 (about 126,000 bytes), which is above any datagram, so the limit is always in view.
        yaxis: {
          type: "log", range: [Math.log10(Math.max(1, most / 10)), 5.1],
          tickvals: ticks, ticktext: ticks.map((bytes) => bytes < 1000 ? `${bytes} B` : `${bytes / 1000} kB`),
        },
      }));
    },
  };

  /// Draws a heatmap. `rows` and `columns` are names, `values[row][column]` is a number or null for an empty cell,
  /// and `hover(rowName, columnName, value)` returns a cell's tooltip. The more cells there are, the less detail fits:
  ///   over 400 cells, or narrow ones  a colour bar instead of a number in each cell
  ///   over 60 columns                 no column labels, and no gaps between cells
  ///   over 60 rows                    no row labels, and rows are only 5 pixels high
  function matrix(chart, data, { rows, columns, values, hover }) {
    const hasNumbers = rows.length * columns.length <= 400 && columns.length <= (narrow() ? 7 : 30);
    const grid = columns.length > 60 ? 0 : 2;
    const ticks = (names, most) => names.length > 60 ? { showticklabels: false } : {
      tickvals: names.map((_, at) => at), ticktext: names.map((name) => fitted(name, data, most)),
    };
    /// The pixels to reserve for the slanted column labels: 6 per character, for up to 16 characters.
    const isSlanted = columns.length > (narrow() ? 1 : 5);
    const below = columns.length > 60 || !isSlanted ? 0 : 6 * Math.min(16, Math.max(...columns.map((name) => name.length)));
    const above = hasNumbers ? 8 : 56;
    /// A 1 or a 2 is normal, so it has to stay pale even if it is the largest number in the chart.
    const scaleEnd = Math.max(20, ...values.map((row) => Math.max(...row)));
    const only = (isWanted) => values.map((row) => row.map((value) => value !== null && isWanted(value) ? value : null));
    const shared = {
      type: "heatmap", xgap: grid, ygap: grid, hoverinfo: "text", hoverongaps: false,
      hovertext: values.map((row, at) => row.map((value, to) => tooltip(hover(rows[at], columns[to], value)))),
    };
    const zeroGrey = "rgba(127,127,127,0.15)";
    /// Zeros have a trace of their own, so that the colour bar only covers the coloured cells.
    return draw(chart, [
      { ...shared, z: only((value) => value === 0), colorscale: [[0, zeroGrey], [1, zeroGrey]], showscale: false },
      {
        ...shared, z: only((value) => value > 0), zmin: 1, zmax: scaleEnd,
        colorscale: [[0, style("--few")], [1, style("--many")]], showscale: !hasNumbers,
        colorbar: {
          orientation: "h", x: 1, xanchor: "right", y: 1, yanchor: "bottom", lenmode: "pixels", len: 160, thickness: 10,
          outlinewidth: 0, tickvals: [1, scaleEnd],
        },
        text: hasNumbers ? values.map((row) => row.map((value) => value ? String(value) : "")) : undefined,
        texttemplate: hasNumbers ? "%{text}" : undefined, textfont: { color: style("--on-heat"), size: 12 },
      },
    ], {
      /// Margins, column labels and rows, up to a maximum of 1600 pixels.
      height: Math.min(1600, 30 + above + below + (rows.length > 60 ? 5 : rowHeight(rows.length) + 2) * rows.length),
      margin: { l: 8, r: 16, t: above, b: 22 + below, pad: 2 },
      xaxis: { ...ticks(columns, 16), showgrid: false, zeroline: false, tickangle: isSlanted ? -45 : 0, side: "bottom" },
      yaxis: { ...ticks(rows), showgrid: false, zeroline: false, range: [rows.length - 0.5, -0.5] },
    });
  }

  // --- picking ---

  /// Replaces the entries of a <select> menu. Each entry is [value, label].
  function options(select, entries) {
    select.replaceChildren(...entries.map(([value, text]) => {
      const option = document.createElement("option");
      option.value = value;
      option.textContent = text;
      return option;
    }));
  }

  /// One cluster's section of the page: its data, its menus and its charts.
  class Block {
    constructor(element) {
      this.element = element;
      this.data = JSON.parse(element.querySelector(".figures").textContent);
      this.selects = Object.fromEntries([...element.querySelectorAll("[data-pick]")].map((select) => [select.dataset.pick, select]));
      this.drawn = false;
      /// The range of time that the user has zoomed in on, if any.
      this.zoom = null;
      this.zoomable = new WeakSet();
      for (const chart of element.querySelectorAll("details .chart")) {
        chart.closest("details").addEventListener("toggle", () => this.draw(chart.dataset.chart));
      }
      /// The template leaves out the menus of charts that have no data, so any of these can be undefined.
      const { subject, observer, ladder } = this.selects;
      if (ladder) {
        options(ladder, this.data.spread.ladders.map(({ title }, at) => [at, title]));
        ladder.addEventListener("change", () => this.draw("ladder"));
      }
      if (!subject) return;
      /// List the most suspected of the current members first, so that the phi chart opens on an interesting one.
      /// A subject's score is the sum of its observers' peak phis.
      const score = {};
      for (const [, number, values] of this.data.phi.pairs) score[number] = (score[number] || 0) + Math.max(0, ...values);
      const former = new Set(this.data.phi.former);
      const subjects = Object.keys(this.data.phi.worst).map(Number)
        .sort((one, other) => former.has(one) - former.has(other) || (score[other] || 0) - (score[one] || 0));
      options(subject, subjects.map((number) => [number, this.data.names[number] + (former.has(number) ? ", exited" : "")]));
      this.offerObservers();
      subject.addEventListener("change", () => {
        this.offerObservers();
        this.draw("phi");
      });
      observer.addEventListener("change", () => this.draw("phi"));
    }

    /// Fills the observer menu with the observers that have a phi curve for the selected subject (see phi.py).
    offerObservers() {
      const subject = Number(this.selects.subject.value);
      const kept = this.data.phi.pairs.filter(([, about]) => about === subject)
        .map(([node]) => [node, this.data.names[node]]);
      options(this.selects.observer, [["", "all (highest phi)"], ...kept]);
    }

    /// Draws the chart called `name` with the current menu values, unless the template left it out or it is folded away.
    draw(name) {
      const picked = Object.fromEntries(Object.entries(this.selects).map(([key, select]) => [key, select.value]));
      const chart = this.element.querySelector(`[data-chart=${name}]`);
      if (!chart || chart.closest("details:not([open])")) return;
      CHARTS[name](chart, this.data, picked, this);
      const plot = chart.querySelector(".plot") ?? chart;
      /// A chart that was replaced by a sentence has lost its listener.
      if (!plot.on) this.zoomable.delete(plot);
      if (TIME_CHARTS.includes(name) && plot.on && !this.zoomable.has(plot)) {
        this.zoomable.add(plot);
        plot.on("plotly_relayout", (change) => this.followZoom(change));
      }
    }

    /// Returns what the time charts have in common: their width, their side margins, the visible range of time and its title.
    frame() {
      const { members } = this.data, width = chartWidth();
      const margin = timelineLayout.margins(members, width, narrow());
      return { width, margin, range: this.zoom ?? members.range, title: this.data.time_title, narrow: narrow() };
    }

    /// Applies a zoom in one time chart to all of them. `change` has the layout attributes that the user changed.
    followZoom(change) {
      /// xaxis2 is the copy of the time axis at the top of a tall chart.
      const changed = (attribute) => change[`xaxis.${attribute}`] ?? change[`xaxis2.${attribute}`];
      if ((changed("range[0]") ?? changed("range[1]")) !== undefined) {
        const [start, end] = this.frame().range;
        this.zoom = [changed("range[0]") ?? start, changed("range[1]") ?? end];
      } else if (changed("autorange")) {
        this.zoom = null;
      } else {
        return;
      }
      TIME_CHARTS.forEach((name) => this.draw(name));
    }

    drawAll() {
      this.drawn = true;
      Object.keys(CHARTS).forEach((name) => this.draw(name));
    }
  }

  // --- the page ---

  const blocks = [...document.querySelectorAll("section.cluster")].map((section) => new Block(section));
  const buttons = [...document.querySelectorAll("button[data-cluster]")];

  /// Shows the cluster with this index and hides the others. A cluster's charts are drawn when it is first shown.
  function show(number) {
    blocks.forEach((block, at) => { block.element.hidden = at !== number; });
    buttons.forEach((button, at) => button.setAttribute("aria-pressed", String(at === number)));
    if (blocks[number] && !blocks[number].drawn) blocks[number].drawAll();
  }

  /// Shows the target of a link such as "#c1-traffic", even if it is in another cluster's tab or in a folded section.
  function reveal(hash) {
    const target = document.getElementById(hash.slice(1));
    const block = blocks.find(({ element }) => element.contains(target));
    if (!block) return;
    show(blocks.indexOf(block));
    target.closest("details")?.setAttribute("open", "");
    /// The page can't scroll all the way to the target until the charts below it take up their space.
    for (const chart of target.closest("details")?.querySelectorAll(".chart") ?? []) block.draw(chart.dataset.chart);
    target.scrollIntoView();
    /// After a reload, the browser would scroll back to a position from when other sections were open.
    history.scrollRestoration = "manual";
  }

  /// Colours and labels are fixed when a chart is drawn, so redraw when the theme or the width changes. Hidden
  /// clusters have no width, so they wait until they are shown.
  function redraw() {
    blocks.forEach((block) => { block.drawn = false; });
    show(blocks.findIndex((block) => !block.element.hidden));
  }
  let drawnWidth = window.innerWidth, resizeTimer;
  addEventListener("resize", () => {
    if (window.innerWidth === drawnWidth) return;
    drawnWidth = window.innerWidth;
    clearTimeout(resizeTimer);
    resizeTimer = setTimeout(redraw, 150);
  });
  buttons.forEach((button, at) => button.addEventListener("click", () => show(at)));
  addEventListener("hashchange", () => reveal(location.hash));
  /// Clicking a link for the second time doesn't change the hash.
  for (const link of document.querySelectorAll("a[href^='#']")) {
    link.addEventListener("click", () => reveal(link.hash));
  }
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
  /// A printout includes the clusters that were never opened, and everything that is folded away.
  addEventListener("beforeprint", () => {
    printWidth = 680;
    document.querySelectorAll("details").forEach((details) => { details.open = true; });
    blocks.forEach((block) => block.drawAll());
  });
  addEventListener("afterprint", () => {
    printWidth = null;
    redraw();
  });
  show(0);
  reveal(location.hash);
  /// Tells the browser tests that the first charts have been handed to Plotly. We don't wait for it to draw them.
  document.documentElement.dataset.drawn = "yes";
})();
