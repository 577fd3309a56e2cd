package com.example.rewards;

import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;

/** Rewards without Spring. */
public final class PlainRewards {
    private final Ledger ledger;

    public PlainRewards(FenceClient client, DataSource database) {
        ledger = Ledger.create(client, database);
    }

    public boolean grant(long player, String event) {
        return ledger.grant(Grant.of(player, event).item("gold", 500)).applied();
    }
}
