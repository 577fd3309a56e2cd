/**
 * Measures each subject `turns` times per round, starting each turn with the next subject. Discards a warm-up round.
 * Returns each subject's samples by round.
 */
export async function alternateInTurns<Subject, Sample>(
    rounds: number,
    turns: number,
    subjects: readonly Subject[],
    measure: (subject: Subject) => Promise<Sample>,
): Promise<Sample[][][]> {
    const series = subjects.map((subject) => ({ subject, samples: new Array<Sample>() }));
    for (let turn = 0; turn < (rounds + 1) * turns; turn++) {
        const first = turn % series.length;
        for (const { subject, samples } of [...series.slice(first), ...series.slice(0, first)]) {
            samples.push(await measure(subject));
        }
    }
    return series.map(({ samples }) =>
        Array.from({ length: rounds }, (_, round) => samples.slice((round + 1) * turns, (round + 2) * turns)),
    );
}

/** Measures each subject once per round. */
export async function alternate<Subject, Sample>(
    rounds: number,
    subjects: readonly Subject[],
    measure: (subject: Subject) => Promise<Sample>,
): Promise<Sample[][]> {
    return (await alternateInTurns(rounds, 1, subjects, measure)).map((samples) => samples.flat());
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
