// The types of page.js. Reports do not embed this file.

/** One value per point in time; null means unknown. */
type Values = (number | null)[];
type Format = (v: number | null) => string;

interface Span { name: string; from: number; to: number }
interface Named { key: string; values: Values }
interface Part { name: string; group: boolean; rate: Values; p99: Values }

/** One scenario: plotData in pagedata.go. */
interface PlotData {
  name: string;
  warmup: number;
  end: number;
  reads: boolean;
  writes: boolean;
  clock: number;
  stages: Span[];
  faults: Span[];
  marks: { name: string; at: number }[];
  silences: Span[];
  hidden: number;
  t: number[];
  series: Named[];
  lags: Named[];
  watched: { name: string; rate: Values; lagTime: Values }[];
  parts: Part[];
  brokers: { name: string; series: Named[] }[];
  curves: { metric: string; stage: string; x: number[]; y: Values }[];
  heat: { edges: number[]; width: number; counts: number[] } | null;
  heatMaps: { unit: "rate" | "latency" | "count"; times: number[]; rows: { name: string; note: string; values: Values }[] }[] | null;
  bucket: number;
  /** The scenario's position in the page, which page.js adds. */
  index?: string;
}

/** The scale and the axis of a plot's values. */
interface YAxis { scales: uPlot.Scales; axes: uPlot.Axis[] }

/** The arguments of uPlot's constructor. */
interface Plot { options: uPlot.Options; values: uPlot.AlignedData }

/** Makes one kind of plot, or returns null if there is nothing to draw. */
type Maker = (d: PlotData, el: HTMLElement) => Plot | null;
