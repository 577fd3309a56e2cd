package com.example.rewards;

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
        jdbc.sql("SELECT ledger.ledger_take_over(?, ?)").params(lease.name(), lease.token()).query().singleValue();
        String outcome = jdbc.sql("SELECT outcome FROM ledger.ledger_claim_items(?, ?, ?, ?, ?::jsonb, credited => true)")
            .params(lease.name(), lease.token(), player, event, "{\"gold\": 500}")
            .query(String.class).single();
        if (outcome.equals("applied")) {
            jdbc.sql("INSERT INTO wallet VALUES (?, 'gold', 500) ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + 500")
                .param(player).update();
        }
        return outcome;
    }
}
