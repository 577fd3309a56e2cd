/** Measures each subject once per round, starting each round with the next subject. Discards a warm-up round. */
export async function alternate<Subject, Sample>(
    rounds: number,
    subjects: readonly Subject[],
    measure: (subject: Subject) => Promise<Sample>,
): Promise<Sample[][]> {
    const series = subjects.map((subject) => ({ subject, samples: new Array<Sample>() }));
    for (let round = 0; round <= rounds; round++) {
        const first = round % series.length;
        for (const { subject, samples } of [...series.slice(first), ...series.slice(0, first)]) {
            samples.push(await measure(subject));
        }
    }
    return series.map(({ samples }) => samples.slice(1));
}

export function median(values: readonly number[]): number {
    const sorted = values.toSorted((a, b) => a - b);
    const middle = (sorted.length - 1) / 2;
    return ((sorted[Math.floor(middle)] ?? NaN) + (sorted[Math.ceil(middle)] ?? NaN)) / 2;
}

/** Prints the median and the range of the rounds' ratios, and returns the median. */
export function reportRatio(title: string, numerators: readonly number[], denominators: readonly number[]): number {
    const ratios = numerators.map((value, round) => value / (denominators[round] ?? NaN));
    const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
    console.log(`${title}: ${median(ratios).toFixed(2)} (${range})`);
    return median(ratios);
}
