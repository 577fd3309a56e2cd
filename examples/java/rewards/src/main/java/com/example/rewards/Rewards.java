package com.example.rewards;

import java.util.UUID;
import leasestore.client.Lease;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

@Service
public class Rewards {
    private final JdbcClient jdbc;

    Rewards(JdbcClient jdbc) {
        this.jdbc = jdbc;
    }

    @WithLease(name = "lock:player-#{#player}", waitUpTo = "10s")
    @Transactional
    public String grant(long player, String event) {
        Lease lease = Leases.current();
        String outcome = jdbc.sql("SELECT outcome FROM ledger.ledger_claim(?, ?, ?, ?, 'gold', 500, ?)")
            .params(lease.name(), lease.token(), player, event, UUID.randomUUID())
            .query(String.class).single();
        if (outcome.equals("applied")) {
            jdbc.sql("INSERT INTO wallet VALUES (?, 500) ON CONFLICT (player) DO UPDATE SET gold = wallet.gold + 500")
                .param(player).update();
        }
        return outcome;
    }
}
