/** The lowest Steam id of a person. */
const FIRST_PLAYER = 76_561_197_960_265_728n;

export const GOLD = 500;
export const CREDIT_WALLET =
    "INSERT INTO wallet VALUES ($1, $2) ON CONFLICT (player) DO UPDATE SET gold = wallet.gold + $2";

export interface Reward {
    readonly player: string;
    readonly resource: string;
    readonly event: string;
}

/** The same scattered keys as in benches/src/rewards.rs. No player repeats. */
export function rewardNumber(number: number): Reward {
    const player = String(FIRST_PLAYER + BigInt(Math.imul(number, 0x9e37_79b9) >>> 0));
    return { player, resource: `lock:reward:${player}`, event: `season-2026-week-34:player-${player}:rank-3` };
}
