package com.example.rewards;

import static org.mockito.Mockito.mock;
import static org.mockito.Mockito.never;
import static org.mockito.Mockito.verify;

import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.Spend;
import org.junit.jupiter.api.Test;

class MockedLedgerTest {
    @Test
    void requestsMatchByValue() {
        Ledger ledger = mock(Ledger.class);
        new Shop(ledger).reward(42, "quest-1");
        verify(ledger).grant(Grant.of(42, "quest-1").item("gold", 500));

        new Shop(ledger).sellSword(42, "order-1");
        verify(ledger).spend(Spend.of(42, "shop:order-1").item("sword", 1).cost("gold", 100));
        verify(ledger, never()).spend(Spend.of(42, "shop:order-1").item("sword", 1).cost("gold", 99));
    }
}
