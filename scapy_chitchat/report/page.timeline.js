// Lays out the chart of the members over time. page.js draws the result.
///
/// The data is the `Timeline` struct in timeline.py. Plotly's own bar labels shrink or vanish when they don't fit, so
/// we measure and place the words ourselves. They have to be laid out again whenever the width or the zoom changes.
"use strict";
const timelineLayout = (() => {
  const FONT = "system-ui, sans-serif";
  /// In pixels: the narrowest bar for trouble, so that a short outage shows in a long capture, and a label's padding.
  const MIN_TROUBLE_WIDTH = 4, PADDING = 6;
  /// On a phone there is no room beside the bars, so each row has a line of text above it.
  const CAPTION_HEIGHT = 20;

  const canvas = document.createElement("canvas").getContext("2d");
  function textWidth(text, size, bold = false) {
    canvas.font = `${bold ? "bold " : ""}${size}px ${FONT}`;
    return canvas.measureText(text).width;
  }

  /// Returns the first of the strings that fits in `room` pixels, or else a truncated copy of the last.
  function squeezed(texts, room, size, bold) {
    const fits = (text) => textWidth(text, size, bold) <= room;
    const characters = [...texts.at(-1)];
    if (texts.some(fits)) return texts.find(fits);
    while (characters.length > 1 && !fits(`${characters.join("")}…`)) characters.pop();
    return `${characters.join("")}…`;
  }

  /// A large heatmap has tens of thousands of tooltips, but they share a few hundred words.
  const wordWidths = new Map();
  function wordWidth(word, size) {
    const key = `${size} ${word}`;
    if (!wordWidths.has(key)) wordWidths.set(key, textWidth(word, size, true));
    return wordWidths.get(key);
  }

  /// Splits a string into lines that fit in `room` pixels, even in bold. A word that is too wide by itself is split at
  /// its punctuation, or as a last resort between any two characters.
  function wrapped(text, room, size) {
    const splitIfTooWide = (pattern) => (piece) => wordWidth(piece, size) <= room ? [piece] : piece.split(pattern);
    const pieces = text.split(/(?<= )/).flatMap(splitIfTooWide(/(?<=[-.:/])/)).flatMap(splitIfTooWide(/(?:)/u));
    const lines = [""];
    let used = 0;
    for (const piece of pieces) {
      const width = wordWidth(piece, size);
      if (used + width > room) {
        lines.push("");
        used = 0;
      }
      lines[lines.length - 1] += piece;
      used += width;
    }
    return lines;
  }

  const timeText = (time) => typeof time === "string" ? time : `+${time.toFixed(1)} s`;

  /// Returns the settings that all time axes share, so that they put the same ticks in the same places.
  function timeAxis(frame) {
    const isDated = typeof frame.range[0] === "string";
    const plotWidth = frame.width - frame.margin.l - frame.margin.r;
    return {
      type: isDated ? "date" : "linear", range: [...frame.range], zeroline: false, tickangle: 0,
      /// An overlaid axis would default to "sync", which derives its ticks from pixels and can be a second off.
      tickmode: "auto",
      /// On a top axis, Plotly repeats the date with every time, so fewer labels fit. 0 leaves the number up to it.
      nticks: isDated ? Math.max(2, Math.floor(plotWidth / 90)) : 0,
    };
  }

  /// Converts between the axis's times, which may be date strings, and numbers that we can calculate with.
  const toNumber = (time) => typeof time === "string" ? Date.parse(`${time.slice(0, 23).replace(" ", "T")}Z`) : time;
  const toDate = (number) => new Date(number).toISOString().slice(0, -1).replace("T", " ");

  /// Returns the margins that fit the names on the left and the outcomes on the right. All time charts use them.
  function margins(timeline, width, narrow) {
    if (narrow) return { l: 44, r: 12 };
    const widest = (texts, bold) => Math.max(0, ...texts.map((text) => textWidth(text, 13, bold))) + 14;
    const left = widest(timeline.rows.map((row) => row.name), true);
    const right = widest(timeline.rows.map((row) => row.outcome), true);
    const within = (value, low, high) => Math.round(Math.max(low, Math.min(value, high)));
    const shortLeft = widest(timeline.rows.map((row) => row.short_name), true);
    return { l: within(left > width / 4 ? shortLeft : left, 64, width * 0.3), r: within(right, 72, width / 4) };
  }

  /// Returns a bar's faults, each with its whole length: "cut off (side B) · 50.0 s, NOT_READY · 25.0 s".
  function withTotals(bar, faults = Object.keys(bar.totals)) {
    return faults.map((fault) => `${fault} · ${bar.totals[fault]}`).join(", ");
  }

  /// Returns the ways to label a bar, best first. `named` has its faults that an earlier bar's label already shows.
  function wordings(bar, named) {
    const needsDetail = bar.look === "unknown" || bar.look === "retired";
    if (!bar.is_trouble) return needsDetail ? [`${bar.label} · ${bar.detail}`, bar.label] : [bar.label];
    const timed = withTotals(bar);
    const added = Object.keys(bar.totals).filter((fault) => !named.includes(fault));
    const addedLabel = added.join(", ");
    const additions = named.length && addedLabel ? [`+ ${withTotals(bar, added)}`, `+ ${addedLabel}`, addedLabel] : [];
    const [mainLabel] = bar.label.split(", ");
    const [, side, letter] = mainLabel.match(/\((\w+ (\w+))\)/) ?? [];
    const detailed = bar.detail && bar.label === mainLabel && `${timed} · ${bar.detail}`;
    return [detailed, timed, ...additions, bar.label, mainLabel, side, letter].filter(Boolean);
  }

  /// Returns a row's labels as {at, text, look, bold}, where `at` is in pixels from the left edge of the plot.
  /// If there is no room to name a fault or a restart where it happened, the next calm bar points back at it.
  function labelsOf(row, pixel, plotWidth, size) {
    const labels = [];
    const restarts = row.restarts.map((restart) => pixel(restart.time));
    let unlabelled = null, previousLabelAt = -1, named = [];
    for (const bar of row.bars) {
      const left = Math.max(0, pixel(bar.since)), right = Math.min(plotWidth, pixel(bar.until));
      if (right <= left) continue;
      named = named.filter((fault) => fault in bar.totals);
      const followsRestart = restarts.some((at) => previousLabelAt < at && at <= left + 1);
      const pointsBack = [];
      if (!bar.is_trouble && unlabelled) {
        pointsBack.push(`◂ ${withTotals(unlabelled)}, then ${bar.label}`, `◂ ${unlabelled.label}`);
      } else if (bar.look === "healthy" && followsRestart) {
        pointsBack.push(`◂ restarted, then ${bar.label}`, "◂ restarted");
      } else if (bar.look === "healthy" && row.has_joined && previousLabelAt < 0 && pixel(row.bars[0].since) >= 0) {
        pointsBack.push(`◂ joined, then ${bar.label}`);
      }
      const isBold = (text) => bar.is_trouble || (unlabelled !== null && pointsBack.includes(text));
      const fits = (text) => textWidth(text, size, isBold(text)) <= right - left - PADDING - 2;
      const text = [...pointsBack, ...wordings(bar, named)].find(fits);
      if (text) {
        labels.push({ at: left + PADDING, text, look: bar.look, bold: isBold(text) });
        named.push(...Object.keys(bar.totals).filter((fault) => text.includes(fault)));
        unlabelled = null;
        if (bar.look !== "routine") previousLabelAt = left + 1;
        // A restart in the middle of a fault didn't cure it, so the next bar mustn't give it the credit.
        if (bar.is_trouble) previousLabelAt = Math.max(previousLabelAt, right - 1);
      } else if (bar.is_trouble) {
        unlabelled = bar;
      }
    }
    return labels;
  }

  /// Returns Plotly's traces and layout. `frame` has the chart's `width`, its `margin`, the visible `range` of time and
  /// `narrow`. `page` has the helpers `safe`, `tooltip` and `style` from page.js.
  function figure(timeline, frame, { safe, tooltip, style }) {
    const { rows } = timeline;
    const [start, end] = frame.range.map(toNumber);
    const plotWidth = frame.width - frame.margin.l - frame.margin.r;
    const perPixel = (end - start) / plotWidth;
    const pixel = (time) => (toNumber(time) - start) / perPixel;
    const isDated = typeof timeline.range[0] === "string";
    const timeAt = (at) => isDated ? toDate(start + at * perPixel) : start + at * perPixel;
    const bold = (text, isBold) => isBold ? `<b>${safe(text)}</b>` : safe(text);

    const isCrowded = rows.length > 24;
    const barHeight = isCrowded ? 16 : frame.narrow ? 20 : 26;
    const rowHeight = barHeight + (isCrowded ? 3 : 7) + (frame.narrow ? CAPTION_HEIGHT : 0);
    const size = isCrowded || frame.narrow ? 11 : 12;

    const bars = rows.flatMap((row, index) => row.bars.map((bar) => ({ ...bar, index, name: row.name })));
    /// Trouble goes last, so that a bar that we have widened covers its neighbour.
    bars.sort((one, other) => one.is_trouble - other.is_trouble);
    const traces = [...new Set(bars.map((bar) => bar.look))].map((look) => {
      const shown = bars.filter((bar) => bar.look === look);
      const length = (bar) => toNumber(bar.until) - toNumber(bar.since);
      const isPiece = (bar) => Object.values(bar.totals).some((total) => total !== bar.length);
      const hatching = { shape: "/", fgcolor: style("--hatch"), bgcolor: style(`--${look}`), size: 7, solidity: 0.15 };
      return {
        type: "bar", orientation: "h", name: look, width: barHeight / rowHeight,
        y: shown.map((bar) => bar.index), base: shown.map((bar) => bar.since),
        x: shown.map((bar) => Math.max(length(bar), bar.is_trouble ? MIN_TROUBLE_WIDTH * perPixel : 0)),
        marker: { color: style(`--${look}`), line: { width: 0 }, pattern: look === "unknown" ? hatching : {} },
        hoverinfo: "text", textposition: "none",
        hovertext: shown.map((bar) => [
          `<b>${tooltip(bar.name)}</b>`, tooltip(isPiece(bar) ? withTotals(bar) : bar.label), tooltip(bar.detail),
          tooltip(`${timeText(bar.since)} to ${timeText(bar.until)} (${bar.length})`),
        ].filter(Boolean).join("<br>")),
      };
    });

    const labels = rows.flatMap((row, index) => labelsOf(row, pixel, plotWidth, size).map((label) => ({ ...label, index })));
    traces.push({
      type: "scatter", mode: "text", name: "labels", textposition: "middle right", hoverinfo: "skip",
      x: labels.map((label) => timeAt(label.at)), y: labels.map((label) => label.index),
      /// Only the part before the first dot is bold.
      text: labels.map((label) => label.text.split(/(?= · )/).map((part, at) => bold(part, label.bold && at === 0)).join("")),
      textfont: { size, color: labels.map((label) => style(`--on-${label.look}`)) },
    });

    const restarts = rows.flatMap((row, index) => row.restarts.map((restart) => ({ ...restart, index, name: row.name })));
    traces.push({
      type: "scatter", mode: "markers", name: "restarts", hoverinfo: "text",
      x: restarts.map((restart) => restart.time), y: restarts.map((restart) => restart.index - 0.42 * barHeight / rowHeight),
      marker: {
        symbol: restarts.map((restart) => restart.is_trouble ? "x" : "triangle-down"), size: isCrowded ? 10 : 13,
        color: restarts.map((restart) => style(restart.is_trouble ? "--ink" : "--link")),
        line: { color: style("--panel"), width: 1 },
      },
      hovertext: restarts.map((restart) => `<b>${tooltip(restart.name)}</b><br>${tooltip(`restarted at ${timeText(restart.time)}`)}`),
    });

    const nameSize = isCrowded || frame.narrow ? 12 : 13;
    const annotations = rows.flatMap((row, index) => {
      const isBold = row.ends_in_trouble;
      const outcomeRoom = frame.narrow ? plotWidth * 0.55 : frame.margin.r - 10;
      const outcome = squeezed([row.outcome], outcomeRoom, nameSize, isBold);
      const besideOutcome = frame.width - frame.margin.r - textWidth(outcome, nameSize, isBold) - 16;
      const nameRoom = frame.narrow ? besideOutcome : frame.margin.l - 12;
      /// If one name has to be shortened, they all are, so that they are easy to compare.
      const allFit = rows.every(({ name }) => textWidth(name, nameSize, true) <= (frame.narrow ? plotWidth / 2 : nameRoom));
      const name = squeezed([allFit ? row.name : row.short_name], nameRoom, nameSize, isBold);
      const shared = { xref: "paper", y: index, showarrow: false, borderpad: 0 };
      const [left, right] = frame.narrow
        ? [{ xanchor: "left" }, { xanchor: "right" }].map((side) => ({ ...side, yanchor: "bottom", yshift: barHeight / 2 + 2 }))
        : [{ xanchor: "right", xshift: -8 }, { xanchor: "left", xshift: 8 }];
      return [
        { ...shared, ...left, x: 0, text: bold(name, isBold), font: { size: nameSize } },
        { ...shared, ...right, x: 1, text: bold(outcome, isBold), font: { size: nameSize, color: style(isBold ? "--ink" : "--soft") } },
      ];
    });
    if (!frame.narrow) {
      const font = { size: 11, color: style("--soft") };
      annotations.push({ xref: "paper", yref: "paper", x: 1, y: 1, xanchor: "left", yanchor: "bottom", xshift: 8, borderpad: 0, showarrow: false, text: "at the end", font });
    }

    const top = frame.narrow ? -0.5 - CAPTION_HEIGHT / 2 / rowHeight : -0.5;
    /// A tall chart repeats its time axis at the top. Plotly only draws an axis that has a trace.
    const isTall = rowHeight * rows.length > 400;
    if (isTall) traces.push({ type: "scatter", xaxis: "x2", x: [frame.range[0]], y: [null], hoverinfo: "skip" });
    const topAxisHeight = isDated ? 36 : 20;
    const margin = { ...frame.margin, t: isTall ? topAxisHeight : frame.narrow ? 4 : 20, b: 44 };
    return {
      traces,
      layout: {
        barmode: "overlay", showlegend: false, annotations, margin,
        height: margin.t + margin.b + rowHeight * rows.length,
        /// Grid lines would run through the captions.
        xaxis: { showgrid: !frame.narrow },
        xaxis2: { ...timeAxis(frame), overlaying: "x", side: "top", showgrid: false },
        yaxis: { visible: false, fixedrange: true, range: [top + rows.length, top] },
      },
    };
  }

  return { margins, figure, timeAxis, timeText, wrapped };
})();
