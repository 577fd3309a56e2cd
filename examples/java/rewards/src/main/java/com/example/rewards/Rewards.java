package com.example.rewards;

import leasestore.ledger.Claim;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerTransaction;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

@Service
public class Rewards {
    private final Ledger ledger;
    private final JdbcClient jdbc;

    Rewards(Ledger ledger, JdbcClient jdbc) {
        this.ledger = ledger;
        this.jdbc = jdbc;
    }

    @WithLease(name = "lock:player-#{#player}", waitUpTo = "10s")
    @Transactional
    public boolean grant(long player, String event) {
        LedgerTransaction tx = ledger.fence(Leases.current());
        boolean applied = tx.claim(Claim.of(player, event).item("gold", 500).credited()).applied();
        if (applied) {
            jdbc.sql("INSERT INTO wallet VALUES (?, 'gold', 500) ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + 500")
                .param(player).update();
        }
        return applied;
    }
}
