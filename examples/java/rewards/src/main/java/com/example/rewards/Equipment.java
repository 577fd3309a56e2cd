package com.example.rewards;

import leasestore.ledger.Ledger;
import leasestore.spring.WithLease;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** Writes other than balances, in both forms of a fenced transaction. */
@Service
public class Equipment {
    private final Ledger ledger;
    private final Wallets wallets;

    Equipment(Ledger ledger, Wallets wallets) {
        this.ledger = ledger;
        this.wallets = wallets;
    }

    public boolean equip(long player, String item) {
        return ledger.playerTransaction(player, tx -> {
            Wallet wallet = wallets.findById(new Wallet.Key(player, item)).orElseThrow();
            wallet.equipped = wallet.balance > 0;
            return wallet.equipped;
        });
    }

    @WithLease(name = "lock:player-#{#player}", waitUpTo = "10s")
    @Transactional
    public void unequip(long player, String item) {
        wallets.findById(new Wallet.Key(player, item)).orElseThrow().equipped = false;
    }
}
