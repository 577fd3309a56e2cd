package com.example.rewards;

import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.ledger.Claim;
import leasestore.ledger.ClaimVoidedException;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerEntry;
import leasestore.ledger.LedgerTransaction;

/** Rewards, purchases and refunds without Spring. */
public final class PlainRewards {
    private final Ledger ledger;

    public PlainRewards(FenceClient client, DataSource database) {
        ledger = Ledger.create(client, database);
    }

    public boolean grant(long player, String event) {
        return ledger.transaction("lock:player-" + player, tx -> {
            boolean applied = tx.claim(Claim.of(player, event).item("gold", 500).credited()).applied();
            if (applied) {
                credit(tx, player, "gold", 500);
            }
            return applied;
        });
    }

    private static void credit(LedgerTransaction tx, long player, String item, long amount) {
        tx.update("INSERT INTO wallet VALUES (?, ?, ?) ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + excluded.balance",
            player, item, amount);
    }

    public boolean purchase(long player, String purchase, Map<String, Long> items) {
        Claim claim = Claim.of(player, "purchase:" + purchase).items(items).credited().sourceKey(purchase).sourceOnce().allowRandomLook();
        try {
            return ledger.transaction("lock:player-" + player, tx -> {
                boolean applied = tx.claim(claim).applied();
                if (applied) {
                    items.forEach((item, amount) -> credit(tx, player, item, amount));
                }
                return applied;
            });
        } catch (ClaimVoidedException refundedFirst) {
            return false;
        }
    }

    public List<LedgerEntry> refund(String purchase) {
        return ledger.withoutLease(tx -> {
            List<LedgerEntry> reversed = tx.voidSource(purchase, "refunded by the store", true);
            reversed.forEach(entry -> credit(tx, Long.parseLong(entry.player()), entry.item(), entry.amount()));
            return reversed;
        });
    }
}
