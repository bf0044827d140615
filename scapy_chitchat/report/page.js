// SPDX-License-Identifier: GPL-2.0-or-later
// Draws the figures that are embedded in the page. Names come off the wire: what Plotly would take for markup is escaped.
"use strict";
(() => {
  const BLUE = "#0072b2", ORANGE = "#d55e00", GREEN = "#009e73", PINK = "#b85f94", GREY = "#7f7f7f";
  const STATES = [
    { name: "considered alive by all", color: BLUE, shape: "" },
    { name: "by some", color: ORANGE, shape: "/" },
    { name: "by none", color: PINK, shape: "x" },
    { name: "not judged yet", color: GREY, shape: "." },
  ];
  const MARKS = {
    split: "line-ns-open", dead: "x", unreachable: "x-open", paused: "circle-open", restarted: "star", stuck: "square",
    "same-name": "diamond", "bad-address": "triangle-up", "address-taken": "triangle-down", "digest-limit": "hexagon",
    "other-cluster": "diamond-open", slow: "hourglass", lossy: "cross", alone: "circle", apart: "bowtie",
    behind: "triangle-left", ignored: "cross-open", removed: "square-open", "not-ready": "pentagon",
  };
  const rowHeight = (rows) => rows > 40 ? 14 : 20;

  const safe = (text) => String(text).replace(/&/g, "&amp;").replace(/</g, "&lt;").replace(/>/g, "&gt;");
  const counted = (number, word) => `${number} ${word}${number === 1 ? "" : "s"}`;
  const narrow = () => window.innerWidth < 600;
  const fitted = (text, data, most = narrow() ? 16 : 40) => safe(text.length > most ? data.short[text] : text);
  const style = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  const isDate = (axis) => typeof axis.at[0] === "string";

  function layout(more) {
    const axis = { gridcolor: style("--line"), zerolinecolor: style("--line"), automargin: true };
    const made = {
      paper_bgcolor: "rgba(0,0,0,0)", plot_bgcolor: "rgba(0,0,0,0)", autosize: true,
      font: { color: style("--ink"), size: narrow() ? 11 : 13, family: "system-ui, sans-serif" },
      margin: { l: 8, r: 16, t: 8, b: 8, pad: 2 }, height: 320, hovermode: "closest",
      hoverlabel: { bgcolor: style("--box"), bordercolor: style("--ink"), font: { color: style("--ink") } },
      legend: { orientation: "h", y: 1.02, yanchor: "bottom", x: 0 },
      ...more,
    };
    made.xaxis = { ...axis, ...more.xaxis };
    made.yaxis = { ...axis, ...more.yaxis };
    return made;
  }

  const timeAxis = (axis) => ({
    title: { text: isDate(axis) ? "time" : "seconds since the first message" }, type: isDate(axis) ? "date" : "linear",
  });

  function draw(chart, traces, more) {
    return Plotly.react(chart, traces, layout(more), { responsive: true, displayModeBar: false });
  }

  function showText(chart, text) {
    Plotly.purge(chart);
    chart.textContent = text;
    chart.style.minHeight = "0";
  }

  // --- the charts ---

  const CHARTS = {
    members(chart, data) {
      const { rows, segments, marks } = data.members;
      if (!rows.length) return showText(chart, "No nodes were seen.");
      const unit = isDate(data.phi.axis) ? 1000 : 1;
      const label = (row) => data.names[rows[row]];
      const traces = STATES.map((state, number) => {
        const shown = segments.filter(([, , , , verdict]) => verdict === number);
        return {
          type: "bar", orientation: "h", name: state.name, width: 0.7,
          y: shown.map(([row]) => row), base: shown.map(([, from]) => from), x: shown.map(([, , , seconds]) => seconds * unit),
          marker: { color: state.color, pattern: { shape: state.shape, solidity: 0.35, size: 7, fillmode: "overlay" } },
          hoverinfo: "text", textposition: "none",
          hovertext: shown.map(([row, from, , seconds, , alive, judged]) => `${safe(label(row))}<br>${state.name}` +
            (judged ? `: ${alive} of ${judged} observers` : "") + `<br>from ${from} for ${seconds} s`),
        };
      });
      for (const kind of new Set(marks.map(([, , , problem]) => problem))) {
        const shown = marks.filter(([, , , problem]) => problem === kind);
        const text = ([row, , , , when]) => `${safe(label(row))}<br>${safe(kind)}: ${safe(when)}`;
        traces.push({
          type: "scatter", mode: "lines+markers", name: safe(kind), line: { color: style("--ink"), width: 2 },
          x: shown.flatMap(([, from, to]) => [from, to, null]), y: shown.flatMap(([row]) => [row, row, null]),
          marker: { symbol: MARKS[kind], size: 11, color: style("--ink"), line: { color: style("--paper"), width: 1.5 } },
          hoverinfo: "text", hovertext: shown.flatMap((mark) => [text(mark), text(mark), null]),
        });
      }
      return draw(chart, traces, {
        barmode: "overlay", height: 130 + rowHeight(rows.length) * rows.length, xaxis: timeAxis(data.phi.axis),
        yaxis: {
          tickvals: rows.map((_, row) => row), ticktext: rows.map((_, row) => fitted(label(row), data)),
          range: [rows.length - 0.5, -0.5], showgrid: false, zeroline: false,
        },
      });
    },

    phi(chart, data, picked) {
      const { axis, threshold, worst, pairs } = data.phi;
      const subject = Number(picked.subject), observer = picked.observer;
      const pair = pairs.find(([from, about]) => about === subject && String(from) === observer);
      const values = pair ? pair[2] : worst[subject];
      if (!values) return showText(chart, "phi is unknown: the capture is too short.");
      const name = pair ? data.names[pair[0]] : "highest across all observers";
      const ends = [axis.at[0], axis.at[axis.at.length - 1]];
      return draw(chart, [
        {
          type: "scatter", mode: "lines+markers", name: safe(name), line: { color: BLUE, width: 2 }, marker: { size: 4 },
          connectgaps: true, x: axis.at, y: values.map((tenths) => tenths === null ? null : tenths / 10), hoverinfo: "text",
          hovertext: values.map((tenths, at) => `phi ${tenths === null ? "unknown" : (tenths / 10).toFixed(1)} at ${axis.at[at]}`),
        },
        {
          type: "scatter", mode: "lines", name: `threshold ${threshold}`, x: ends, y: [threshold, threshold],
          line: { color: ORANGE, dash: "dash", width: 2 }, hoverinfo: "name",
        },
      ], { xaxis: timeAxis(axis), yaxis: { title: { text: "phi" }, rangemode: "tozero" } });
    },

    matrix(chart, data) {
      const { observers, subjects, behind } = data.matrix;
      if (observers.length === 0 || subjects.length < 2) return showText(chart, "Fewer than two nodes.");
      return matrix(chart, data, {
        rows: observers.map((node) => data.names[node]), columns: subjects.map((node) => data.names[node]),
        values: behind,
        hover: (row, column, value) => value === null ? `${row} and ${column}: the same node, or unknown`
          : `${row} is ${counted(value, "version")} behind ${column}`,
      });
    },

    spread(chart, data) {
      const { edges, counts } = data.spread;
      if (!counts.some((count) => count)) return showText(chart, "No version reached all nodes during the capture.");
      const names = counts.map((_, at) => at < edges.length ? `≤ ${edges[at]} s` : `> ${edges[at - 1]} s`);
      return draw(chart, [{
        type: "bar", x: names, y: counts, marker: { color: BLUE }, hoverinfo: "text",
        hovertext: counts.map((count, at) => `${counted(count, "version")} took ${safe(names[at])}`), text: counts.map(String), textposition: "auto",
      }], { height: 280, showlegend: false, xaxis: { type: "category" }, yaxis: { title: { text: "versions" } } });
    },

    ladder(chart, data, picked, block) {
      const ladder = data.spread.ladders[Number(picked.ladder)];
      const summary = block.querySelector("[data-summary=ladder]");
      if (!ladder) {
        summary.textContent = "";
        return showText(chart, "No changes were seen.");
      }
      const lacking = ladder.lacking.map(([node, reason]) => `${data.names[node]}: ${reason}`);
      summary.textContent = lacking.length ? `Still behind: ${lacking.join("; ")}.` : "No observer is behind.";
      if (data.spread.ladders_left_out) {
        summary.textContent += ` ${counted(data.spread.ladders_left_out, "more change")} not shown; run 'scapy-chitchat follow' to see them all.`;
      }
      const there = ladder.there;
      if (!there.length) return showText(chart, "No observer has it.");
      return draw(chart, [{
        type: "bar", orientation: "h", marker: { color: GREEN }, width: 0.6, hoverinfo: "text",
        x: there.map(([, milliseconds]) => milliseconds / 1000), y: there.map((_, at) => at),
        hovertext: there.map(([node, milliseconds]) => `${safe(data.names[node])} after ${milliseconds / 1000} s`),
        text: there.map(([, milliseconds]) => `${(milliseconds / 1000).toFixed(2)} s`), textposition: "auto", constraintext: "none",
      }], {
        height: 100 + rowHeight(there.length) * there.length, showlegend: false, xaxis: { title: { text: "seconds after the owner announced it" } },
        yaxis: {
          tickvals: there.map((_, at) => at), ticktext: there.map(([node]) => fitted(data.names[node], data)),
          range: [there.length - 0.5, -0.5], showgrid: false, zeroline: false,
        },
      });
    },

    types(chart, data) {
      const { axis, types } = data.load;
      const lines = { Syn: [BLUE, "solid"], SynAck: [GREEN, "dash"], Ack: [ORANGE, "dot"], BadCluster: [PINK, "dashdot"], cut: [GREY, "dot"], refused: [GREY, "longdash"] };
      return draw(chart, Object.entries(types).map(([kind, counts]) => ({
        type: "scatter", mode: "lines", name: kind, x: axis.at, y: counts.map((count) => count / axis.width),
        line: { color: lines[kind][0], dash: lines[kind][1], width: 2 }, hoverinfo: "text",
        hovertext: counts.map((count, at) => `${kind}: ${count} in ${axis.width} s at ${axis.at[at]}`),
      })), { xaxis: timeAxis(axis), yaxis: { title: { text: "messages per second" }, rangemode: "tozero" } });
    },

    prefixes(chart, data) {
      const rows = data.load.prefixes;
      if (!rows.length) return showText(chart, "No keys were sent.");
      return draw(chart, [{
        type: "bar", orientation: "h", marker: { color: BLUE }, x: rows.map(([, bytes]) => bytes), y: rows.map((_, at) => at),
        width: 0.7, hoverinfo: "text", hovertext: rows.map(([prefix, bytes, count]) => `${safe(prefix)}: ${bytes} bytes in ${counted(count, "key-value pair")}`),
      }], {
        height: 90 + rowHeight(rows.length) * rows.length, showlegend: false, xaxis: { title: { text: "bytes" } },
        yaxis: {
          tickvals: rows.map((_, at) => at), ticktext: rows.map(([prefix]) => fitted(prefix, data)), range: [rows.length - 0.5, -0.5],
          showgrid: false,
        },
      });
    },

    unanswered(chart, data) {
      const { senders, receivers, unanswered } = data.load;
      if (!senders.length) return showText(chart, "None.");
      return matrix(chart, data, {
        rows: senders, columns: receivers, values: unanswered,
        hover: (row, column, value) => `${value} unanswered from ${row} to ${column}`,
      });
    },

    digest(chart, data) {
      const { axis, sizes, entries, limit } = data.digest;
      if (!axis.at.length) return showText(chart, "No Syns were seen.");
      const most = Math.max(...sizes);
      const traces = [{
        type: "scatter", mode: "lines+markers", name: "largest Syn", x: axis.at, y: sizes, line: { color: BLUE, width: 2 },
        marker: { size: 4 }, hoverinfo: "text", connectgaps: true,
        hovertext: sizes.map((size, at) => `${size} bytes, ${entries[at] ?? "unknown"} entries at ${axis.at[at]}`),
      }, {
        type: "scatter", mode: "lines", name: "nodes can panic above this", x: [axis.at[0], axis.at[axis.at.length - 1]],
        y: [limit, limit], line: { color: ORANGE, dash: "dash", width: 2 }, hoverinfo: "name",
      }];
      return draw(chart, traces, {
        xaxis: timeAxis(axis), yaxis: { title: { text: "bytes" }, type: "log", range: [Math.log10(Math.max(1, most / 4)), 5.1] },
      });
    },
  };

  function matrix(chart, data, { rows, columns, values, hover }) {
    const small = rows.length * columns.length <= 400 && !narrow();
    const grid = columns.length > 60 ? 0 : 1;
    const ticks = (names, most) => names.length > 60 ? { showticklabels: false } : {
      tickvals: names.map((_, at) => at), ticktext: names.map((name) => fitted(name, data, most)),
    };
    const below = columns.length > 60 ? 0 : 5 * Math.min(16, Math.max(...columns.map((name) => name.length)));
    return draw(chart, [{
      type: "heatmap", z: values, xgap: grid, ygap: grid, zmin: 0,
      zmax: Math.max(1, ...values.map((row) => Math.max(0, ...row.filter((value) => value !== null)))),
      colorscale: [[0, "rgba(127,127,127,0.15)"], [0.001, "#fdd0a2"], [1, ORANGE]],
      colorbar: { thickness: 12, outlinewidth: 0 }, hoverinfo: "text", hoverongaps: false,
      text: small ? values.map((row) => row.map((value) => value ? String(value) : "")) : undefined,
      texttemplate: small ? "%{text}" : undefined,
      hovertext: values.map((row, at) => row.map((value, to) => safe(hover(rows[at], columns[to], value)))),
    }], {
      height: Math.min(1600, 60 + below + (rows.length > 60 ? 5 : rowHeight(rows.length)) * rows.length),
      xaxis: { ...ticks(columns, 16), showgrid: false, zeroline: false, tickangle: -45, side: "bottom" },
      yaxis: { ...ticks(rows), showgrid: false, zeroline: false, range: [rows.length - 0.5, -0.5] },
    });
  }

  // --- picking ---

  function options(select, entries) {
    select.replaceChildren(...entries.map(([value, text]) => {
      const option = document.createElement("option");
      option.value = value;
      option.textContent = text;
      return option;
    }));
  }

  class Block {
    constructor(element) {
      this.element = element;
      this.data = JSON.parse(element.querySelector(".figures").textContent);
      this.selects = Object.fromEntries([...element.querySelectorAll("[data-pick]")].map((select) => [select.dataset.pick, select]));
      this.drawn = false;
      const { subject, observer, ladder } = this.selects;
      if (ladder) {
        options(ladder, this.data.spread.ladders.map(({ title }, at) => [at, title]));
        ladder.addEventListener("change", () => this.draw("ladder"));
      }
      if (!subject) return;
      const score = {};
      for (const [, number, values] of this.data.phi.pairs) score[number] = (score[number] || 0) + Math.max(0, ...values);
      const subjects = Object.entries(this.data.phi.worst).sort((one, other) => (score[other[0]] || 0) - (score[one[0]] || 0));
      options(subject, subjects.map(([number]) => [number, this.data.names[number]]));
      this.offerObservers();
      subject.addEventListener("change", () => {
        this.offerObservers();
        this.draw("phi");
      });
      observer.addEventListener("change", () => this.draw("phi"));
    }

    offerObservers() {
      const subject = Number(this.selects.subject.value);
      const kept = this.data.phi.pairs.filter(([, about]) => about === subject)
        .map(([node]) => [node, this.data.names[node]]);
      options(this.selects.observer, [["", "all (highest phi)"], ...kept]);
    }

    draw(name) {
      const picked = Object.fromEntries(Object.entries(this.selects).map(([key, select]) => [key, select.value]));
      const chart = this.element.querySelector(`[data-chart=${name}]`);
      if (chart) CHARTS[name](chart, this.data, picked, this.element);
    }

    drawAll() {
      this.drawn = true;
      Object.keys(CHARTS).forEach((name) => this.draw(name));
    }
  }

  // --- the page ---

  const blocks = [...document.querySelectorAll("section.cluster")].map((section) => new Block(section));
  const buttons = [...document.querySelectorAll("button[data-cluster]")];

  function show(number) {
    blocks.forEach((block, at) => { block.element.hidden = at !== number; });
    buttons.forEach((button, at) => button.setAttribute("aria-pressed", String(at === number)));
    if (blocks[number] && !blocks[number].drawn) blocks[number].drawAll();
  }

  const redraw = () => blocks.filter((block) => block.drawn).forEach((block) => block.drawAll());
  buttons.forEach((button, at) => button.addEventListener("click", () => show(at)));
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
  matchMedia("(max-width: 599px)").addEventListener("change", redraw);
  addEventListener("beforeprint", () => {
    blocks.filter((block) => !block.drawn).forEach((block) => block.drawAll());
    document.querySelectorAll(".chart.js-plotly-plot").forEach((chart) => Plotly.relayout(chart, { width: 680 }));
  });
  addEventListener("afterprint", () => {
    document.querySelectorAll(".chart.js-plotly-plot").forEach((chart) => Plotly.relayout(chart, { width: null, autosize: true }));
  });
  show(0);
  document.documentElement.dataset.drawn = "yes";
})();
