package com.example.rewards;

import java.util.Map;
import leasestore.ledger.Grant;
import leasestore.ledger.GrantResult;
import leasestore.ledger.History;
import leasestore.ledger.HistoryPage;
import leasestore.ledger.Ledger;
import leasestore.ledger.Spend;
import leasestore.ledger.SpendResult;
import leasestore.ledger.VoidResult;
import org.springframework.stereotype.Service;

@Service
public class Shop {
    private final Ledger ledger;

    public Shop(Ledger ledger) {
        this.ledger = ledger;
    }

    public GrantResult reward(long player, String event) {
        return ledger.grant(Grant.of(player, event).item("gold", 500));
    }

    public SpendResult sellSword(long player, String order) {
        return ledger.spend(Spend.of(player, "shop:" + order).cost("gold", 100).item("sword", 1));
    }

    public VoidResult takeBack(long player, String order) {
        return ledger.voidEvent(player, "shop:" + order, "returned to the shop");
    }

    public GrantResult purchase(long player, String purchase, Map<String, Long> items) {
        return ledger.grant(Grant.of(player, "purchase:" + purchase).items(items).sourceKey(purchase));
    }

    public VoidResult refund(String purchase) {
        return ledger.voidSource(purchase, "refunded by the seller");
    }

    public HistoryPage history(long player, Long before) {
        return ledger.history(History.of(player).before(before).limit(20));
    }
}
