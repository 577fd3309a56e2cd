package com.example.rewards;

import leasestore.ledger.Grant;
import leasestore.ledger.GrantResult;
import leasestore.ledger.Ledger;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** Writes other than rewards, in both forms of a fenced transaction. */
@Service
public class Shop {
    private final Ledger ledger;
    private final JdbcClient jdbc;

    Shop(Ledger ledger, JdbcClient jdbc) {
        this.ledger = ledger;
        this.jdbc = jdbc;
    }

    public GrantResult buySword(long player, String order) {
        return ledger.transaction(Ledger.playerLease(player), tx -> {
            GrantResult sword = tx.grant(Grant.of(player, "shop:" + order).item("sword", 1));
            if (sword.applied()) {
                takeGold(player, 100);
            }
            return sword;
        });
    }

    @WithLease(name = "lock:player-#{#player}", waitUpTo = "10s")
    @Transactional
    public void spend(long player, long gold) {
        ledger.fence(Leases.current());
        takeGold(player, gold);
    }

    private void takeGold(long player, long gold) {
        int changed = jdbc.sql("UPDATE wallet SET balance = balance - :gold WHERE player = :player AND item = 'gold' AND balance >= :gold")
            .param("player", player).param("gold", gold).update();
        if (changed == 0) {
            throw new IllegalStateException("player " + player + " has less than " + gold + " gold");
        }
    }
}
