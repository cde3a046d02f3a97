// Draws each element that has a data-chart attribute (chart.go), and redraws it when that changes.
(() => {
  "use strict";
  /** @typedef {{ Label: string, Values: (number | null)[] }} Line */
  /** @typedef {{ unit: string, end: number, step: number, lines: Line[] }} Chart */

  const height = 176;
  const wholeSteps = Array.from({ length: 19 }, (_, i) => [1, 2, 2.5, 5].map((n) => n * 10 ** i)).flat().filter(Number.isInteger); // of an axis of counts
  /** @type {Map<HTMLElement, { labels: string, plot: uPlot }>} */
  const plots = new Map(); // by element
  /** @type {(name: string) => string} */
  const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  /** @type {(v: number) => string} */
  const digits = (v) => String(Number(v.toPrecision(3)));
  /** @type {(seconds: number, length: number) => string} */
  const clock = (seconds, length) => new Date(seconds * 1000).toISOString().slice(11, 11 + length);

  /** @type {(v: number | null, unit: string) => string} */
  function format(v, unit) {
    if (v == null) return "–";
    if (unit === "s" && v < 1) return `${digits(v * 1000)} ms`;
    if (unit === "s") return v < 120 ? `${digits(v)} s` : v < 7200 ? `${digits(v / 60)} min` : `${digits(v / 3600)} h`;
    if (unit === "%") return `${digits(v)}%`;
    const power = Math.min(Math.max(Math.floor(Math.log10(v) / 3), 0), 4);
    return digits(v / 1000 ** power) + (unit.startsWith("B") ? " " : "") + ["", "k", "M", "G", "T"][power] + unit;
  }

  /** @type {(chart: Chart) => uPlot.AlignedData} */
  function columns({ end, step, lines }) {
    const n = Math.max(0, ...lines.map((line) => line.Values.length));
    /** @type {(line: Line) => Line["Values"]} */
    const padded = ({ Values }) => Array(n - Values.length).fill(null).concat(Values);
    return [Array.from({ length: n }, (_, i) => end - (n - 1 - i) * step), ...lines.map(padded)];
  }

  /** @type {(element: HTMLElement, chart: Chart) => uPlot} */
  function draw(element, chart) {
    const axis = { stroke: colour("--soft"), font: `11px ${getComputedStyle(element).fontFamily}`, ticks: { show: false } };
    // The legend shows the latest value while there is no cursor.
    /** @type {(u: uPlot, i: number) => number} */
    const latest = (u, i) => /** @type {Line["Values"]} */ (u.data[i]).findLast((v) => v != null);
    /** @type {uPlot.Series[]} */
    const series = chart.lines.map(({ Label }, i) => {
      const stroke = colour(`--k${(i % 6) + 1}`);
      return {
        label: Label, stroke, width: 1.75, fill: chart.lines.length < 3 ? stroke + "1c" : undefined,
        points: { show: false }, value: (u, v, s, at) => format(at == null ? latest(u, s) : v, chart.unit),
      };
    });
    return new uPlot({
      width: element.clientWidth, height, padding: [18, 14, 0, 0],
      tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), "UTC"),
      cursor: { y: false, drag: { x: false, y: false } },
      legend: { markers: { width: 0, fill: (u, i) => /** @type {string} */ (series[i - 1]?.stroke) } },
      scales: { y: { range: (u, min, max) => [0, max > 0 ? max * 1.1 : 1] } },
      series: [{ label: "UTC", value: (u, v) => clock(v ?? u.data[0].at(-1) ?? chart.end, 8) }, ...series],
      axes: [
        { ...axis, size: 28, space: 70, incrs: [60, 120, 300, 600, 900, 1800], grid: { show: false }, values: (u, ticks) => ticks.map((t) => clock(t, 5)) },
        { ...axis, size: 68, space: 34, ...(chart.unit ? {} : { incrs: wholeSteps }),
          grid: { stroke: colour("--line"), width: 1 }, values: (u, ticks) => ticks.map((v) => format(v, chart.unit)) },
      ],
    }, columns(chart), element);
  }

  /** @type {(rebuild: boolean) => void} */
  function update(rebuild) {
    for (const [element, { plot }] of plots) {
      if (rebuild || !element.isConnected) {
        plot.destroy();
        plots.delete(element);
      }
    }
    for (const element of document.querySelectorAll("[data-chart]")) {
      /** @type {Chart} */
      const chart = JSON.parse(element.dataset.chart);
      const old = plots.get(element);
      chart.lines ??= [];
      const labels = JSON.stringify(chart.lines.map((line) => line.Label));
      if (old?.labels === labels) {
        old.plot.setData(columns(chart));
        continue;
      }
      old?.plot.destroy();
      plots.set(element, { labels, plot: draw(element, chart) });
    }
  }

  document.addEventListener("page:updated", () => update(false));
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => update(true));
  addEventListener("resize", () => plots.forEach(({ plot }, element) => plot.setSize({ width: element.clientWidth, height })));
})();
