// Grants and a held lease through the loss of the store's leader. The test has its own three nodes.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { after, test } from "node:test";

import { FenceClient } from "fence-client";

import { open, PATIENT } from "./fixture.js";
import { createGame, goldOf, newPlayers, quest, until } from "./game.js";

interface Node {
    readonly address: string;
    readonly admin: string;
    readonly pid: number;
}

/** The nodes run until the file's tests have ended. */
async function startCluster(): Promise<Node[]> {
    const command = ["--cluster", "sh", "-c", 'echo "$LEASE_NODES"; cat'];
    const launcher = spawn(`${String(process.env.LEASE_TEST_PROGRAMS)}/with-servers`, command, {
        stdio: ["pipe", "pipe", "inherit"],
    });
    after(async () => {
        launcher.stdin.end();
        await once(launcher, "exit");
    });
    const nodes: Node[] = [];
    for await (const line of createInterface(launcher.stdout)) {
        const [address, admin, pid] = line.split(" ");
        if (nodes.push({ address, admin, pid: Number(pid) }) === 3) return nodes;
    }
    throw new Error("with-servers has exited");
}

async function leaderOf(nodes: Node[]): Promise<Node> {
    let id: number | null = null;
    await until(async () => {
        const reply = await fetch(`http://${nodes[0].admin}/v1/cluster`);
        ({ leader: id } = (await reply.json()) as { leader: number | null });
        return id !== null;
    });
    return nodes[Number(id) - 1];
}

const nodes = await startCluster();

test("each grant pays once, and a held lease keeps its token, when the leader is killed", async (t) => {
    await using client = await FenceClient.connect(nodes.map(({ address }) => address).join(), PATIENT);
    const game = await createGame();
    const ledger = open(t, game.url, { waitMs: Infinity }, client);
    const held = await client.acquire("held", { ttlMs: 600_000 });
    const leader = await leaderOf(nodes);

    const players = newPlayers(16);
    const quests = Array.from({ length: 10 }, (_, n) => `quest-${n}`);
    const play = async (player: string): Promise<void> => {
        for (const event of quests) {
            const granting = ledger.grant(quest(player, event));
            if (player === players[0] && event === "quest-3") process.kill(leader.pid, "SIGKILL");
            const { outcome, fenced } = await granting;
            assert.deepEqual([outcome, fenced], ["applied", true]);
        }
    };
    await Promise.all(players.map(play));
    assert.equal(await goldOf(game, ...players), players.length * quests.length * 500);

    assert.equal(await client.tryAcquire("held"), null);
    await held.release();
    assert.ok((await client.acquire("held")).token > held.token);
    await ledger.close();
});
