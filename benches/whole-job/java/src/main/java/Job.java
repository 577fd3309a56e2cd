/** One reward, with the same scattered keys as in the Node.js benchmark. No player repeats. */
record Job(long player, String event) {
    static final long GOLD = 500;
    /** The lowest Steam id of a person. */
    private static final long FIRST_PLAYER = 76_561_197_960_265_728L;

    static Job number(int number) {
        long player = FIRST_PLAYER + Integer.toUnsignedLong(number * 0x9e37_79b9);
        return new Job(player, "season-2026-week-34:player-" + player + ":rank-3");
    }
}
