// Draws charts with uPlot, which is loaded on first use.

import { useEffect, useRef, useState } from "./view.js";

/** Returns a function that reads a color of the current theme. */
export const color = (name) => () =>
  getComputedStyle(document.documentElement).getPropertyValue(name);

export const AXIS = {
  stroke: color("--muted"),
  grid: { stroke: color("--line"), width: 1 },
  ticks: { show: false },
  font: "11px system-ui",
};

/**
 * Returns a ref for the element of a chart that follows its width and the theme. options and data
 * are functions of the uPlot class. A new shape rebuilds the chart, and a new version updates its
 * data.
 */
export function usePlot({ options, shape, data, version }) {
  const box = useRef(null);
  const plot = useRef(null);
  const [library, setLibrary] = useState(null);
  const Plot = library?.default;
  useEffect(() => {
    import("./vendor/uplot.js").then(setLibrary, () => {});
  }, []);
  useEffect(() => {
    if (!Plot) return undefined;
    const element = box.current;
    const chart = new Plot({ ...options(Plot), width: element.clientWidth }, data(Plot), element);
    plot.current = chart;
    const resizeObserver = new ResizeObserver(() =>
      chart.setSize({ width: element.clientWidth, height: chart.height }),
    );
    resizeObserver.observe(element);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    const redraw = () => chart.redraw();
    scheme.addEventListener("change", redraw);
    return () => {
      scheme.removeEventListener("change", redraw);
      resizeObserver.disconnect();
      chart.destroy();
      plot.current = null;
    };
  }, [Plot, shape]);
  useEffect(() => {
    plot.current?.setData(data(Plot));
  }, [version]);
  return box;
}
