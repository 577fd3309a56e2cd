// Draws charts. Each has one slot on its horizontal axis for each step, with the step's exact values as a tooltip.

import { make, number } from "./elements.js";

/** @typedef {{ label: string, tip: string }} Step */

const HEIGHT = 100;

/** @type {(values: bigint[]) => { low: bigint, high: bigint, y: (value: bigint) => number }} */
const scale = (values) => {
    const low = values.reduce((a, b) => (b < a ? b : a), 0n);
    const high = values.reduce((a, b) => (b > a ? b : a), 0n);
    return { low, high, y: (value) => (HEIGHT * Number(high - value)) / Number(high - low || 1n) };
};

/** @type {(title: string, steps: Step[], axis: ReturnType<typeof scale>, shapes: Element[]) => Element} */
const chart = (title, steps, { low, high, y }, shapes) => {
    const slots = steps.map(({ tip }, x) =>
        make("rect", { class: "slot", x, y: 0, width: 1, height: HEIGHT }, make("title", {}, tip)),
    );
    const zero = make("line", { x1: 0, x2: steps.length, y1: y(0n), y2: y(0n) });
    const box = { viewBox: `0 0 ${steps.length} ${HEIGHT}`, preserveAspectRatio: "none" };
    /** @type {(axis: string, labels: (string | undefined)[]) => Element} */
    const ends = (axis, labels) => make("div", { class: axis }, ...labels.map((it) => make("span", {}, it)));
    return make(
        "div",
        { class: "chart" },
        ends("values", [number(high), number(low)]),
        make("svg", { ...box, role: "img", "aria-label": title }, zero, ...shapes, ...slots),
        ends("times", [steps.at(0)?.label, steps.at(-1)?.label]),
    );
};

/**
 * A value that stays level until the next step.
 * @type {(title: string, steps: (Step & { value: bigint })[]) => Element}
 */
export const stepChart = (title, steps) => {
    const axis = scale(steps.map((step) => step.value));
    const points = steps.map(({ value }, x) => `${x},${axis.y(value)} ${x + 1},${axis.y(value)}`).join(" ");
    const area = make("polygon", { points: `0,${axis.y(0n)} ${points} ${steps.length},${axis.y(0n)}` });
    return chart(title, steps, axis, [area, make("polyline", { points })]);
};

/**
 * Bars whose positive parts are stacked upward, and negative ones downward. A part's name is its CSS class.
 * @type {(title: string, steps: (Step & { parts: [string, bigint][] })[]) => Element}
 */
export const barChart = (title, steps) => {
    const bars = steps.flatMap(({ parts }, x) => {
        let [top, bottom] = [0n, 0n];
        return parts.map(([series, value]) => {
            if (value > 0n) top += value;
            else bottom += value;
            const low = value > 0n ? top - value : bottom;
            return { series, x, low, high: value > 0n ? top : bottom - value };
        });
    });
    const axis = scale(bars.flatMap(({ low, high }) => [low, high]));
    const shapes = bars.map(({ series, x, low, high }) =>
        make("rect", {
            class: series,
            x: x + 0.1,
            width: 0.8,
            y: axis.y(high),
            height: axis.y(low) - axis.y(high),
        }),
    );
    return chart(title, steps, axis, shapes);
};
