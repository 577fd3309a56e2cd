package com.example.rewards;

import java.util.Map;
import leasestore.ledger.Grant;
import leasestore.ledger.GrantResult;
import leasestore.ledger.Ledger;
import leasestore.ledger.VoidResult;
import org.springframework.stereotype.Service;

@Service
public record Rewards(Ledger ledger) {
    public GrantResult grant(long player, String event) {
        return ledger.grant(Grant.of(player, event).item("gold", 500));
    }

    public GrantResult purchase(long player, String purchase, Map<String, Long> items) {
        return ledger.grant(Grant.of(player, "purchase:" + purchase).items(items).sourceKey(purchase));
    }

    public VoidResult refund(String purchase) {
        return ledger.voidSource(purchase, "refunded by the store");
    }
}
